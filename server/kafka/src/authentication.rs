//! The authentication of a client's connection: runs its authenticator off the shard, delays and
//! counts failures, and gives the client its principal.

use bytes::Bytes;
use corelog_core::log::Piece;
use corelog_drive::{AuthQueue, Close, Response};
use corelog_metrics::monitor::LoginEvent;
use corelog_security::endpoint::ListenerSecurity;
use corelog_security::session::{Authenticator, Reply, Route, printable};
use corelog_security::tls::RevocationWatch;
use corelog_security::tls::rustls::pki_types::CertificateDer;

use crate::broker::Broker;
use crate::client::Client;
use crate::credentials::ImageCredentials;

/// The state of a connection's authentication. It moves with the connection.
pub(crate) struct Authentication {
    /// Only on a listener with SASL.
    sasl: Option<Box<Authenticator>>,
    is_authenticated: bool,
    /// Only an image with a higher version is searched for the user or the token.
    checked_version: u64,
    /// Only on a listener without SASL.
    watch: RevocationWatch,
    /// Closes the connection once its responses have left.
    refusal: Option<Close>,
}

/// The receiver of a frame.
pub(crate) enum Receiver {
    Handler,
    Authenticator,
}

fn listener<'a>(broker: &'a Broker, client: &Client) -> &'a ListenerSecurity {
    &broker.security.listeners[client.listener_index]
}

/// Counts a failure, and words it for the log.
pub(crate) fn failed(client: &Client, event: LoginEvent, why: &str) -> Close {
    client.meter.login(event);
    let step = match event {
        LoginEvent::RenewalFailed => "re-authentication",
        _ => "authentication",
    };
    Close::because(format!("{step} failed on listener {}: {}", client.listener, printable(why)))
}

impl Authentication {
    /// For a new connection.
    pub(crate) fn new(broker: &Broker, client: &Client) -> Authentication {
        let watch = RevocationWatch::default();
        let mut new = Authentication {
            sasl: None,
            is_authenticated: false,
            checked_version: 0,
            watch,
            refusal: None,
        };
        if !client.protocol.uses_tls() {
            new.refusal = new.begin(broker, client, None).err();
        }
        new
    }

    /// For a local connection, whose client has its principal from the start.
    pub(crate) fn local() -> Authentication {
        let watch = RevocationWatch::default();
        Authentication {
            sasl: None,
            is_authenticated: true,
            checked_version: 0,
            watch,
            refusal: None,
        }
    }

    /// Begins after the TLS handshake, if there is one. Without SASL that gives the principal.
    pub(crate) fn begin(
        &mut self,
        broker: &Broker,
        client: &Client,
        peer: Option<&[CertificateDer<'_>]>,
    ) -> Result<(), Close> {
        let authenticator = Authenticator::new(listener(broker, client), peer)
            .map_err(|error| failed(client, LoginEvent::Failed, &error.for_log))?;
        match authenticator.principal() {
            Some(principal) => {
                client.set_principal(principal);
                client.meter.login(LoginEvent::Succeeded);
                self.is_authenticated = true;
                self.watch = authenticator.into_watch();
            }
            None => self.sasl = Some(Box::new(authenticator)),
        }
        Ok(())
    }

    /// Whether the first login has completed.
    pub(crate) fn is_authenticated(&self) -> bool {
        self.is_authenticated
    }

    /// Fails if the connection is to be closed.
    pub(crate) fn check(&self) -> Result<(), Close> {
        self.refusal.clone().map_or(Ok(()), Err)
    }

    /// The failure of a login whose client has left after an error in a challenge.
    pub(crate) fn abandoned(&self, client: &Client) -> Option<Close> {
        let error = self.sasl.as_ref()?.pending_failure()?;
        Some(failed(client, LoginEvent::Failed, &error.for_log))
    }

    /// Decides on a frame. Every frame passes here, in the order of arrival.
    pub(crate) fn route(
        &mut self,
        broker: &Broker,
        client: &Client,
        frame: &[u8],
    ) -> Result<Receiver, Close> {
        self.watch.check().map_err(|why| failed(client, LoginEvent::Failed, &why))?;
        let Some(sasl) = &mut self.sasl else {
            assert!(self.is_authenticated, "a frame before the TLS handshake");
            return Ok(Receiver::Handler);
        };
        // Another shard, to which the connection has moved, may have an older image.
        if broker.shard.image_version() > self.checked_version {
            if let Some(why) = sasl.revocation(&ImageCredentials(broker.image())) {
                client.meter.login(LoginEvent::Expired);
                return Err(Close::because(why.to_owned()));
            }
            self.checked_version = broker.shard.image_version();
        }
        let (now_ms, was_complete) = (broker.shard.now().wall.0, sasl.is_complete());
        match sasl.route(frame, now_ms) {
            Route::Serve => Ok(Receiver::Handler),
            Route::Authenticate => Ok(Receiver::Authenticator),
            Route::Close(why) if was_complete => {
                client.meter.login(LoginEvent::Expired);
                Err(Close::because(why))
            }
            Route::Close(why) => Err(failed(client, LoginEvent::Failed, &why)),
        }
    }

    /// Takes a frame for [`Receiver::Authenticator`].
    pub(crate) async fn step(
        &mut self,
        broker: &Broker,
        client: &Client,
        frame: Bytes,
    ) -> Result<Option<Response>, Close> {
        let (success, failure) = match self.is_authenticated {
            true => (LoginEvent::Renewed, LoginEvent::RenewalFailed),
            false => (LoginEvent::Succeeded, LoginEvent::Failed),
        };
        let (shard, limits) = (&broker.shard, &broker.config.security);
        if frame.len() > limits.max_unauthenticated_bytes as usize {
            let why =
                format!("a frame of {} bytes exceeds sasl.server.max.receive.size", frame.len());
            return Err(failed(client, failure, &why));
        }
        let mut sasl = self.sasl.take().expect("only SASL routes a frame here");
        let (credentials, now_ms) = (ImageCredentials(broker.image()), shard.now().wall.0);
        // The credential may be from an earlier step, so the next frame looks for it in this image.
        self.checked_version = credentials.0.version().saturating_sub(1);
        let step = move || (sasl.step(frame, &credentials, now_ms), sasl);
        let queue = AuthQueue::Listener(client.listener_index);
        let (Reply { frame, failure: error }, sasl) = shard.authenticate(queue, step).await;
        let sasl = self.sasl.insert(sasl);
        if let Some(error) = error {
            self.refusal = Some(failed(client, failure, &error.for_log));
            shard.sleep_until(shard.instant().plus_ms(limits.failed_authentication_delay_ms)).await;
        } else if let Some(principal) = sasl.principal().filter(|_| sasl.is_complete()) {
            let name = principal.as_str();
            tracing::debug!(peer = %client.peer, principal = name, "authenticated a connection");
            client.set_principal(principal);
            client.meter.login(success);
            self.is_authenticated = true;
        }
        Ok(frame.map(|frame| {
            let size = u32::try_from(frame.len()).expect("a token is small").to_be_bytes();
            let pieces = vec![Piece::Memory([&size[..], &frame].concat().into())];
            Box::pin(async { Ok(pieces.into()) }) as Response
        }))
    }
}
