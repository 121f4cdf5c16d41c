//! The client's side of a login: its SaslHandshake and SaslAuthenticate requests.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use corelog_wire::api::{Request, Response};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::header::{encode_request, read_response};
use corelog_wire::messages::sasl_authenticate::{
    SaslAuthenticateRequest, SaslAuthenticateResponse,
};
use corelog_wire::messages::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use corelog_wire::reader::Reader;

use super::{failure, without_prefix};
use crate::sasl::{AuthError, ClientExchange, ClientStep, Mechanism, SaslClient};

/// The version of both APIs: the first with session lifetimes, served since Kafka 2.2.
const VERSION: i16 = 1;

/// Requests of one login, at most. Their correlation ids are the highest ones.
const MAX_REQUESTS: i32 = 16;

/// Bytes of arrays in a response.
const ARRAY_MEMORY: usize = 64 << 10;

/// The percentage of a session's lifetime after which it is renewed.
const RENEW_PERCENT: u64 = 85;

/// The next step of a login.
pub enum LoginStep {
    /// Send this frame, and pass the response to [`Login::step`].
    Send(Bytes),
    /// The connection is authenticated.
    Done {
        /// After this time another login must precede the next request.
        renew_after: Option<Duration>,
    },
}

/// One login, on a new connection or an idle one.
pub struct Login {
    mechanism: Mechanism,
    exchange: ClientExchange,
    client_id: String,
    /// Requests so far.
    sent: i32,
    authenticate_version: i16,
}

impl Login {
    /// For a connection to `host`, the name that Kerberos knows the server by.
    #[must_use]
    pub fn new(sasl: &Arc<SaslClient>, host: &str, client_id: &str) -> Login {
        let (mechanism, exchange) = (sasl.mechanism(), sasl.begin(host));
        Login {
            mechanism,
            exchange,
            client_id: client_id.to_owned(),
            sent: 0,
            authenticate_version: VERSION,
        }
    }

    /// For a server whose newest SaslAuthenticate has this version.
    #[must_use]
    pub fn up_to(self, version: i16) -> Login {
        Login { authenticate_version: version.min(VERSION), ..self }
    }

    /// Takes the last response, `None` at first. It may block on a KDC or a token endpoint.
    ///
    /// # Errors
    /// The server refuses the login or fails the mechanism's checks, or there is no credential.
    pub fn step(&mut self, response: Option<Bytes>) -> Result<LoginStep, AuthError> {
        let Some(response) = response else {
            return self.send(&SaslHandshakeRequest { mechanism: self.mechanism.name().into() });
        };
        let (challenge, lifetime_ms) = if self.sent == 1 {
            self.check_handshake(&self.read(response)?)?;
            (None, 0)
        } else {
            let response: SaslAuthenticateResponse = self.read(response)?;
            if response.error_code != ErrorCode::None {
                let message = response.error_message.as_deref().filter(|text| !text.is_empty());
                return Err(failure(message.unwrap_or(response.error_code.name())));
            }
            (Some(response.auth_bytes), u64::try_from(response.session_lifetime_ms).unwrap_or(0))
        };
        match self.exchange.step(challenge.as_deref())? {
            ClientStep::Send(token) => {
                self.send(&SaslAuthenticateRequest { auth_bytes: token.into() })
            }
            ClientStep::Done => {
                let renew_ms = lifetime_ms.saturating_mul(RENEW_PERCENT) / 100;
                let renew_after = (lifetime_ms > 0).then(|| Duration::from_millis(renew_ms));
                Ok(LoginStep::Done { renew_after })
            }
        }
    }

    fn check_handshake(&self, response: &SaslHandshakeResponse) -> Result<(), AuthError> {
        let why = match response.error_code {
            ErrorCode::None => return Ok(()),
            ErrorCode::UnsupportedSaslMechanism => format!(
                "the listener does not enable the SASL mechanism {}; it has {}",
                self.mechanism.name(),
                Vec::from_iter(response.mechanisms.iter().map(|name| &**name)).join(", ")
            ),
            ErrorCode::IllegalSaslState => "the listener expects no SASL handshake; check that \
                                            its protocol is SASL_SSL or SASL_PLAINTEXT"
                .to_owned(),
            other => format!("the SASL handshake is refused with {}", other.name()),
        };
        Err(failure(why))
    }

    /// Of the last request. The first is the handshake.
    fn version(&self) -> i16 {
        if self.sent == 1 { VERSION } else { self.authenticate_version }
    }

    fn correlation_id(&self) -> i32 {
        i32::MAX - MAX_REQUESTS + self.sent
    }

    fn send<R: Request>(&mut self, request: &R) -> Result<LoginStep, AuthError> {
        if self.sent == MAX_REQUESTS {
            return Err(failure(format!("the login has not ended after {MAX_REQUESTS} requests")));
        }
        self.sent += 1;
        let frame =
            encode_request(self.version(), self.correlation_id(), Some(&self.client_id), request);
        without_prefix(frame).map(LoginStep::Send)
    }

    fn read<R: Response>(&self, frame: Bytes) -> Result<R, AuthError> {
        match read_response(Reader::with_array_memory(frame, ARRAY_MEMORY), self.version()) {
            Ok((id, response)) if id == self.correlation_id() => Ok(response),
            Ok((id, _)) => Err(failure(format!("a {} has the correlation id {id}", R::NAME))),
            Err(error) => Err(failure(format!("a response is malformed: {error}"))),
        }
    }
}
