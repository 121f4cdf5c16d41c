//! The server's side of one connection: its principal, and the frames that it may send.
//!
//! ```text
//! ApiVersions* → SaslHandshake → tokens → requests → SaslHandshake → tokens → requests …
//! ```
//!
//! After a handshake of version 0 the tokens are raw frames, otherwise SaslAuthenticate requests.
//! A session with a lifetime may re-authenticate (KIP-368). Kafka's clients match some of the
//! error messages, so those are Kafka's.

use std::mem;
use std::sync::Arc;

use bytes::Bytes;
use corelog_wire::api::{ApiKey, Message, Response};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::header::{RequestHeader, encode_response};
use corelog_wire::messages::api_versions::ApiVersionsResponse;
use corelog_wire::messages::sasl_authenticate::{
    SaslAuthenticateRequest, SaslAuthenticateResponse,
};
use corelog_wire::messages::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use corelog_wire::reader::Reader;
use corelog_wire::text::Str;
use rustls::pki_types::CertificateDer;

use super::password::Password;
use super::{failure, printable, without_prefix};
use crate::endpoint::ListenerSecurity;
use crate::principal::Principal;
use crate::sasl::{AuthError, Credentials, Mechanism, SaslServer, ServerExchange, ServerStep};
use crate::tls::RevocationWatch;

/// ApiVersions requests before the handshake. A client repeats one whose version is refused.
const MAX_VERSIONS_REQUESTS: u8 = 3;

/// Bytes of each of them. Real ones have about a hundred.
const MAX_VERSIONS_BYTES: usize = 8 << 10;

/// Milliseconds between the starts of two re-authentications, at least.
const MIN_REAUTH_INTERVAL_MS: i64 = 1_000;

/// The treatment of a frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Route {
    /// It is a request for the handler of its API.
    Serve,
    /// It goes to [`Authenticator::step`].
    Authenticate,
    /// The connection is closed without a response, for this reason.
    Close(String),
}

/// The result of [`Authenticator::step`].
pub struct Reply {
    /// The frame to send, which may be empty.
    pub frame: Option<Bytes>,
    /// If present: wait for `connection.failed.authentication.delay.ms`, send the frame, close.
    pub failure: Option<AuthError>,
}

impl From<AuthError> for Reply {
    fn from(failure: AuthError) -> Reply {
        Reply { frame: None, failure: Some(failure) }
    }
}

enum State {
    /// A handshake is expected, after so many ApiVersions requests.
    Handshake(u8),
    Tokens(Box<Tokens>),
    /// A re-authentication has named another mechanism. As in Kafka, its next frame fails.
    OtherMechanism(AuthError),
    Authenticated,
    Failed,
}

struct Tokens {
    mechanism: Mechanism,
    exchange: ServerExchange,
    are_raw: bool,
}

/// The authentication of one accepted connection, of any protocol.
pub struct Authenticator {
    sasl: Option<Arc<SaslServer>>,
    watch: RevocationWatch,
    state: State,
    principal: Option<Principal>,
    /// The mechanism of the first login.
    mechanism: Option<Mechanism>,
    /// The id and the expiry of the delegation token of the last login.
    token: Option<(String, i64)>,
    /// The SCRAM credential of the last login.
    password: Option<Password>,
    expiry_ms: Option<i64>,
    /// When the last re-authentication began.
    renewed_ms: Option<i64>,
}

impl Authenticator {
    /// For a connection whose TLS handshake, if any, has presented the certificates `peer`.
    ///
    /// # Errors
    /// No principal can be made of the certificate.
    pub fn new(
        listener: &ListenerSecurity,
        peer: Option<&[CertificateDer<'_>]>,
    ) -> Result<Authenticator, AuthError> {
        let (state, principal) = match (&listener.sasl, &listener.tls) {
            (Some(_), _) => (State::Handshake(0), None),
            (None, _) if listener.protocol.uses_sasl() => {
                return Err(failure("the listener has no SASL mechanism"));
            }
            (None, Some(tls)) => {
                (State::Authenticated, Some(tls.principal(peer).map_err(failure)?))
            }
            (None, None) => (State::Authenticated, Some(Principal::anonymous())),
        };
        let sasl = listener.sasl.clone();
        let watch = listener.tls.as_ref().map(|tls| tls.watch(peer)).unwrap_or_default();
        Ok(Self {
            sasl,
            watch,
            state,
            principal,
            mechanism: None,
            token: None,
            password: None,
            expiry_ms: None,
            renewed_ms: None,
        })
    }

    /// Without SASL, its check is all that [`Authenticator::route`] does.
    #[must_use]
    pub fn into_watch(self) -> RevocationWatch {
        self.watch
    }

    /// `None` until the first login has completed.
    #[must_use]
    pub fn principal(&self) -> Option<&Principal> {
        self.principal.as_ref()
    }

    /// Whether a login has completed, and no re-authentication is in progress or has failed.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        matches!(self.state, State::Authenticated)
    }

    /// The failure that the last challenge has told the client, which may leave without a reply.
    #[must_use]
    pub fn pending_failure(&self) -> Option<&AuthError> {
        match &self.state {
            State::Tokens(tokens) => tokens.exchange.pending_failure(),
            _ => None,
        }
    }

    /// Whether the session's lifetime is over.
    #[must_use]
    pub fn is_expired(&self, now_ms: i64) -> bool {
        self.expiry_ms.is_some_and(|expiry| now_ms > expiry)
    }

    /// Why the session must end: its SCRAM user has been removed, or its delegation token is gone,
    /// or ends sooner than the client was told. After a changed password, [`Authenticator::route`]
    /// ends it later.
    #[must_use]
    pub fn revocation(&mut self, credentials: &dyn Credentials) -> Option<&'static str> {
        if let Some((id, expiry_ms)) = &self.token {
            let is_cut = credentials.token(id).is_none_or(|token| token.expiry_ms < *expiry_ms);
            return is_cut.then_some("its delegation token has been removed or shortened");
        }
        self.password.as_mut()?.check(credentials).then_some("its user has been removed")
    }

    /// Decides on the next frame. It reads only the API key.
    pub fn route(&mut self, frame: &[u8], now_ms: i64) -> Route {
        if let Err(why) = self.watch.check() {
            return self.close(why);
        }
        let key = frame.first_chunk().map(|key| i16::from_be_bytes(*key));
        let api = key.and_then(ApiKey::from_i16);
        let is_outdated = self.password.as_mut().is_some_and(|it| it.is_outdated(now_ms));
        match (&self.state, api) {
            (State::Authenticated, Some(ApiKey::SaslHandshake)) if self.may_renew(now_ms) => {
                (self.state, self.renewed_ms) =
                    (State::Handshake(MAX_VERSIONS_REQUESTS), Some(now_ms));
                Route::Authenticate
            }
            (State::Authenticated, _) if self.is_expired(now_ms) => self.close(
                "its SASL session has expired and it did not re-authenticate; use a client that \
                 supports KIP-368, or raise connections.max.reauth.ms"
                    .to_owned(),
            ),
            (State::Authenticated, _) if is_outdated => self.close(
                "its SCRAM credential was replaced an hour ago, so it must log in again".to_owned(),
            ),
            (State::Authenticated, _) => Route::Serve,
            (State::Handshake(asked), Some(ApiKey::ApiVersions)) => {
                if *asked == MAX_VERSIONS_REQUESTS || frame.len() > MAX_VERSIONS_BYTES {
                    return self.close(format!(
                        "before authentication {MAX_VERSIONS_REQUESTS} ApiVersions requests of \
                         {MAX_VERSIONS_BYTES} bytes are allowed"
                    ));
                }
                self.state = State::Handshake(asked + 1);
                Route::Serve
            }
            (State::Handshake(_), Some(ApiKey::SaslHandshake))
            | (State::Tokens(_) | State::OtherMechanism(_), _) => Route::Authenticate,
            (State::Handshake(_), _) => self.close(format!(
                "it sent {} before the SASL handshake; set the client's security.protocol to \
                 this listener's",
                api.map_or("an unknown request", ApiKey::name)
            )),
            (State::Failed, _) => Route::Close("its authentication has failed".to_owned()),
        }
    }

    fn close(&mut self, why: String) -> Route {
        self.state = State::Failed;
        Route::Close(why)
    }

    fn may_renew(&self, now_ms: i64) -> bool {
        let is_recent = |at: i64| (0..MIN_REAUTH_INTERVAL_MS).contains(&now_ms.saturating_sub(at));
        self.expiry_ms.is_some() && !self.renewed_ms.is_some_and(is_recent)
    }

    /// Takes a frame after [`Route::Authenticate`]. It may block for milliseconds.
    pub fn step(&mut self, frame: Bytes, credentials: &dyn Credentials, now_ms: i64) -> Reply {
        let reply = match mem::replace(&mut self.state, State::Failed) {
            State::Handshake(_) => self.handshake(frame),
            State::Tokens(tokens) if tokens.are_raw => {
                self.raw_token(tokens, &frame, credentials, now_ms)
            }
            State::Tokens(tokens) => self.framed_token(tokens, frame, credentials, now_ms),
            State::OtherMechanism(failure) => Err(failure),
            State::Authenticated | State::Failed => Err(failure("no SASL frame is expected")),
        };
        let reply = reply.unwrap_or_else(Reply::from);
        if reply.failure.is_some() {
            self.state = State::Failed;
        }
        reply
    }

    fn handshake(&mut self, frame: Bytes) -> Result<Reply, AuthError> {
        let sasl = self.sasl.clone().expect("only a listener with SASL expects a handshake");
        let (header, mut body) = read_header(frame)?;
        let asked = read_body::<SaslHandshakeRequest>(&header, &mut body)?.mechanism;
        let enabled = sasl.mechanisms().iter().copied();
        let mechanisms = enabled.clone().map(|one| Str::from(one.name())).collect();
        let mut response = SaslHandshakeResponse { error_code: ErrorCode::None, mechanisms };
        let chosen = enabled.clone().find(|one| one.name() == &*asked);
        let Some((mechanism, exchange)) = chosen.and_then(|one| Some((one, sasl.begin(one)?)))
        else {
            response.error_code = ErrorCode::UnsupportedSaslMechanism;
            let why = format!(
                "the SASL mechanism \"{}\" is not enabled; use {}, or add it to \
                 sasl.enabled.mechanisms",
                printable(&asked),
                Vec::from_iter(enabled.map(|one| one.name())).join(" or ")
            );
            return respond(&header, &response, Some(failure(why)));
        };
        self.state = match self.mechanism.filter(|first| *first != mechanism) {
            None => State::Tokens(Box::new(Tokens {
                mechanism,
                exchange,
                are_raw: header.version == 0,
            })),
            Some(first) => State::OtherMechanism(failure(format!(
                "a session of {} cannot re-authenticate with {}",
                first.name(),
                mechanism.name()
            ))),
        };
        respond(&header, &response, None)
    }

    fn raw_token(
        &mut self,
        tokens: Box<Tokens>,
        token: &[u8],
        credentials: &dyn Credentials,
        now_ms: i64,
    ) -> Result<Reply, AuthError> {
        let mechanism = tokens.mechanism;
        let (token, _) = self.evaluate(tokens, token, credentials, now_ms)?;
        // GSSAPI ends with the client's token, PLAIN and OAUTHBEARER with an empty frame.
        let is_silent = mechanism == Mechanism::Gssapi && self.is_complete() && token.is_empty();
        Ok(Reply { frame: (!is_silent).then(|| token.into()), failure: None })
    }

    fn framed_token(
        &mut self,
        tokens: Box<Tokens>,
        frame: Bytes,
        credentials: &dyn Credentials,
        now_ms: i64,
    ) -> Result<Reply, AuthError> {
        let (header, mut body) = read_header(frame)?;
        if header.api != ApiKey::SaslAuthenticate {
            return unexpected(&header);
        }
        let token = read_body::<SaslAuthenticateRequest>(&header, &mut body)?.auth_bytes;
        // Kafka sends an empty message, not a null one.
        let mut response =
            SaslAuthenticateResponse { error_message: Some(Str::new()), ..Default::default() };
        match self.evaluate(tokens, &token, credentials, now_ms) {
            Ok((token, lifetime_ms)) => {
                (response.auth_bytes, response.session_lifetime_ms) = (token.into(), lifetime_ms);
                respond(&header, &response, None)
            }
            Err(error) => {
                response.error_code = ErrorCode::SaslAuthenticationFailed;
                let mut message = printable(&error.for_client);
                if self.principal.is_some() {
                    message =
                        message.replacen("during authentication", "during re-authentication", 1);
                }
                response.error_message = Some(message.into());
                respond(&header, &response, Some(error))
            }
        }
    }

    /// Returns the server's token and the session's lifetime in milliseconds, or 0.
    fn evaluate(
        &mut self,
        mut tokens: Box<Tokens>,
        token: &[u8],
        credentials: &dyn Credentials,
        now_ms: i64,
    ) -> Result<(Vec<u8>, i64), AuthError> {
        let token_id = tokens.exchange.token_id().map(str::to_owned);
        let (token, principal, expiry_ms) =
            match tokens.exchange.step(token, credentials, now_ms)? {
                ServerStep::Done { token, principal, expiry_ms } => (token, principal, expiry_ms),
                ServerStep::Challenge(token) => {
                    self.state = State::Tokens(tokens);
                    return Ok((token, 0));
                }
            };
        if let Some(old) = self.principal.as_ref().filter(|old| old.as_str() != principal.as_str())
        {
            return Err(failure(format!(
                "Cannot change principals during re-authentication from {}.{}: {}.{}",
                old.kind(),
                old.name(),
                principal.kind(),
                principal.name()
            )));
        }
        let max_ms = self.sasl.as_ref().map_or(0, |sasl| sasl.max_reauth_ms(tokens.mechanism));
        let by_setting = (max_ms > 0).then(|| i64::try_from(max_ms).unwrap_or(i64::MAX));
        let by_credential = expiry_ms.map(|expiry| expiry.saturating_sub(now_ms).max(1));
        let lifetime_ms = by_setting.into_iter().chain(by_credential).min();
        self.expiry_ms = lifetime_ms.map(|ms| now_ms.saturating_add(ms));
        self.password = Password::of(&principal, tokens.mechanism.scram(), credentials);
        (self.principal, self.mechanism) = (Some(principal), Some(tokens.mechanism));
        (self.token, self.state) = (token_id.zip(expiry_ms), State::Authenticated);
        Ok((token, lifetime_ms.unwrap_or(0)))
    }
}

/// Fails a request that has come in the place of a token.
fn unexpected(header: &RequestHeader) -> Result<Reply, AuthError> {
    let why = failure(format!("it sent {} during SASL authentication", header.api));
    let error_code = ErrorCode::IllegalSaslState;
    match header.api {
        ApiKey::SaslHandshake => {
            respond(header, &SaslHandshakeResponse { error_code, ..Default::default() }, Some(why))
        }
        ApiKey::ApiVersions => {
            respond(header, &ApiVersionsResponse { error_code, ..Default::default() }, Some(why))
        }
        // Their bodies are not decoded, and most errors are given for each element of the body.
        _ => Err(why),
    }
}

fn read_header(frame: Bytes) -> Result<(RequestHeader, Reader), AuthError> {
    let mut body = Reader::new(frame);
    // The error would repeat bytes of the frame, which may be a raw token.
    let header = RequestHeader::decode(&mut body)
        .map_err(|_| failure("it sent a frame that is no SASL request of a served version"))?;
    Ok((header, body))
}

fn read_body<M: Message>(header: &RequestHeader, body: &mut Reader) -> Result<M, AuthError> {
    M::decode(body, header.version)
        .map_err(|_| failure(format!("its {} request is malformed", header.api)))
}

fn respond<R: Response>(
    header: &RequestHeader,
    body: &R,
    failure: Option<AuthError>,
) -> Result<Reply, AuthError> {
    let frame = without_prefix(encode_response(header.version, header.correlation_id, body))?;
    Ok(Reply { frame: Some(frame), failure })
}
