//! TLS and SASL on an outbound connection. Their steps run on threads that may block.

use corelog_core::id::Instant;
use corelog_core::io::peer::{Channel, PeerFailure};
use corelog_drive::{AuthQueue, PeerLink, ShardHandle, TlsSettings};
use corelog_security::endpoint::{ClientSecurity, NodeSecurity};
use corelog_security::session::{Login, LoginStep, printable};
use corelog_security::tls;

use crate::peers::session::frame_bytes;

/// Bytes of a response during a login: the default of `sasl.server.max.receive.size`.
const RESPONSE_BYTES: usize = 512 << 10;

/// The security of one connection.
pub(super) struct PeerSecurity {
    shard: ShardHandle,
    client: ClientSecurity,
    queue: AuthQueue,
    watch: tls::RevocationWatch,
    client_id: String,
    /// When the next request needs a login first; `None` if it never does.
    login_at: Option<Instant>,
}

impl PeerSecurity {
    pub(super) fn new(
        shard: &ShardHandle,
        node: &NodeSecurity,
        channel: Channel,
        client_id: &str,
    ) -> PeerSecurity {
        let (client, queue) = match channel.broker() {
            None => (node.to_controllers.clone(), AuthQueue::Controllers),
            Some(_) => (node.to_brokers.clone(), AuthQueue::Brokers),
        };
        let login_at = client.sasl.as_ref().map(|_| Instant(0));
        let (shard, watch) = (shard.clone(), tls::RevocationWatch::default());
        PeerSecurity { shard, client, queue, watch, client_id: client_id.into(), login_at }
    }

    /// Performs the TLS handshake, if the protocol has one, and verifies the peer's host name.
    pub(super) async fn start_tls(&mut self, link: &mut PeerLink) -> Result<(), PeerFailure> {
        let Some(client) = &self.client.tls else { return Ok(()) };
        let name = tls::server_name(link.host());
        let name = name.map_err(|why| PeerFailure::Unreachable(why.into()))?;
        let settings = TlsSettings { config: client.config(), explain: tls::explain };
        link.start_tls(settings, name, |step| self.shard.authenticate(self.queue, step)).await?;
        self.watch = client.watch(link.peer_certificates().as_deref());
        Ok(())
    }

    /// Logs in if the connection has not yet, or if its session is about to expire (KIP-368).
    /// Fails once the peer's certificate is revoked.
    pub(super) async fn keep_logged_in(&mut self, link: &mut PeerLink) -> Result<(), PeerFailure> {
        self.watch.check().map_err(|why| PeerFailure::Unreachable(why.into()))?;
        if self.login_at.is_some_and(|at| at <= self.shard.instant()) {
            self.login_at = Box::pin(self.log_in(link)).await.map_err(|why| self.failure(&why))?;
        }
        Ok(())
    }

    /// Explains the failure of a connection's first request: a listener with SASL answers
    /// ApiVersions, and closes the connection at any other request before a login.
    pub(super) fn explain_first(&self, failure: PeerFailure) -> PeerFailure {
        match failure {
            PeerFailure::Disconnected(why) if self.client.sasl.is_none() => {
                let hint = "if its listener has SASL, correct listener.security.protocol.map";
                PeerFailure::Disconnected(format!("{why} at the first request ({hint})").into())
            }
            other => other,
        }
    }

    /// Returns the time of the next login.
    async fn log_in(&self, link: &mut PeerLink) -> Result<Option<Instant>, String> {
        let sasl = self.client.sasl.as_ref().expect("only SASL has a login");
        let (mut login, mut response) = (Login::new(sasl, link.host(), &self.client_id), None);
        loop {
            let step;
            (step, login) =
                self.shard.authenticate(self.queue, move || (login.step(response), login)).await;
            let frame = match step.map_err(|error| error.for_log)? {
                LoginStep::Send(frame) => frame,
                LoginStep::Done { renew_after } => {
                    let ms = renew_after.and_then(|after| u64::try_from(after.as_millis()).ok());
                    return Ok(ms.map(|ms| self.shard.instant().plus_ms(ms)));
                }
            };
            let size = u32::try_from(frame.len()).map_err(|_| "a token is too large")?;
            let request = vec![[&size.to_be_bytes()[..], &frame].concat().into()];
            let received = link.round_trip(request, |prefix| frame_bytes(prefix, RESPONSE_BYTES));
            response = Some(received.await.map_err(|failure| failure.to_string())?);
        }
    }

    /// No request was sent, so the peer is unreachable.
    fn failure(&self, why: &str) -> PeerFailure {
        let setting = match self.queue {
            AuthQueue::Controllers => "sasl.mechanism.controller.protocol",
            _ => "sasl.mechanism.inter.broker.protocol",
        };
        let why = format!(
            "the SASL login failed: {}; check {setting}, this node's credentials in that \
             mechanism's sasl.jaas.config, and the peer's log",
            printable(why)
        );
        PeerFailure::Unreachable(why.into())
    }
}
