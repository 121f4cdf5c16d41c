//! The SASL mechanisms, as exchanges of tokens between a [`SaslServer`] and a [`SaslClient`].

mod client;
mod http_login;
mod jaas;
mod kerberos;
mod oauth;
mod plain;
pub mod scram;
mod server;
mod settings;
#[cfg(test)]
mod tests;

use std::fmt::{self, Display};

use ring::hmac;

use crate::principal::Principal;
pub use client::{ClientExchange, SaslClient};
pub use http_login::HttpLogin;
pub use jaas::Module as LoginModule;
pub use kerberos::Rules as KerberosRules;
pub use oauth::{IdToken, OpenIdProvider, ProviderError};
use scram::{ScramCredential, ScramMechanism};
pub use server::{SaslServer, ServerExchange};

/// A SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    /// A password in the clear (RFC 4616).
    Plain,
    /// Proof of a password or a delegation token (RFC 7677).
    ScramSha256,
    /// The same with SHA-512.
    ScramSha512,
    /// A signed JWT (RFC 7628).
    OauthBearer,
    /// Kerberos (RFC 4752).
    Gssapi,
}

impl Mechanism {
    /// All mechanisms.
    pub const ALL: [Self; 5] =
        [Self::Plain, Self::ScramSha256, Self::ScramSha512, Self::OauthBearer, Self::Gssapi];

    /// The registered name.
    #[must_use]
    pub fn name(self) -> &'static str {
        ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER", "GSSAPI"][self as usize]
    }

    /// Reads the registered name, which is in upper case.
    #[must_use]
    pub fn parse(name: &str) -> Option<Mechanism> {
        Self::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }

    /// The hash function, if this is SCRAM.
    #[must_use]
    pub fn scram(self) -> Option<ScramMechanism> {
        ScramMechanism::parse(self.name())
    }
}

impl Display for Mechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The log names only users that exist: any other name may be a password in the wrong field.
const UNKNOWN_USER: &str = "unknown user";

/// A failed login. Neither text contains a secret.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{for_log}")]
pub struct AuthError {
    /// For the response. It reveals no more than Kafka's.
    pub for_client: String,
    /// The cause, for the operator. Text from the peer is escaped and truncated.
    pub for_log: String,
}

impl AuthError {
    /// A failure whose cause the client must not learn.
    fn invalid(mechanism: impl Display, cause: impl Display) -> AuthError {
        let for_client = format!(
            "Authentication failed during authentication due to invalid credentials with SASL \
             mechanism {mechanism}"
        );
        AuthError { for_client, for_log: format!("{mechanism}: {cause}") }
    }

    /// A failure that the client is told about.
    fn disclosed(mechanism: impl Display, for_client: &str, cause: impl Display) -> AuthError {
        let for_client = format!("Authentication failed: {for_client}");
        AuthError { for_client, for_log: format!("{mechanism}: {cause}") }
    }

    /// A client asked to act as another user than the one that it authenticates as. `user` is
    /// given once it is proven.
    fn impersonation(mechanism: impl Display, user: Option<&str>) -> AuthError {
        let text = "Client requested an authorization id that is different from username";
        let who = user.map_or("the client".to_owned(), |user| format!("user {}", quoted(user)));
        let cause = format!("{who} asked to act as another user");
        AuthError::disclosed(mechanism, text, cause)
    }
}

/// The owner and the expiry of a delegation token.
#[derive(Clone, Debug)]
pub struct TokenOwner {
    /// The principal that the token's holder acts as.
    pub principal: Principal,
    /// In milliseconds since the epoch.
    pub expiry_ms: i64,
}

/// The credentials in the cluster's metadata.
pub trait Credentials: Send + Sync {
    /// A user's SCRAM credential.
    fn scram(&self, user: &str, mechanism: ScramMechanism) -> Option<ScramCredential>;

    /// A delegation token, also an expired one.
    fn token(&self, id: &str) -> Option<TokenOwner>;

    /// The secret for the salts of unknown users, which all nodes share.
    fn decoy_key(&self) -> Option<&str> {
        None
    }

    /// A number that rises when this user is removed. It may also rise for another user.
    fn removals(&self, _user: &str) -> u32 {
        0
    }
}

/// Metadata without any credentials.
#[derive(Clone, Copy, Debug)]
pub struct NoCredentials;

impl Credentials for NoCredentials {
    fn scram(&self, _: &str, _: ScramMechanism) -> Option<ScramCredential> {
        None
    }

    fn token(&self, _: &str) -> Option<TokenOwner> {
        None
    }
}

/// The HMAC of a delegation token. Its Base64 form is the token's password.
#[must_use]
pub fn token_hmac(secret_key: &str, token_id: &str) -> Vec<u8> {
    let key = hmac::Key::new(hmac::HMAC_SHA512, secret_key.as_bytes());
    hmac::sign(&key, token_id.as_bytes()).as_ref().to_vec()
}

/// A server's answer to a token.
pub enum ServerStep {
    /// Send this, and wait for the next token.
    Challenge(Vec<u8>),
    /// The client is authenticated.
    Done {
        /// The last token for the client, often empty.
        token: Vec<u8>,
        /// The client's identity.
        principal: Principal,
        /// The expiry of its JWT or delegation token, in milliseconds since the epoch.
        expiry_ms: Option<i64>,
    },
}

/// A client's next action.
pub enum ClientStep {
    /// Send this. The server answers, perhaps with an empty token.
    Send(Vec<u8>),
    /// The login is complete.
    Done,
}

impl fmt::Debug for ServerStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ServerStep::Challenge(_) => f.write_str("Challenge"),
            ServerStep::Done { principal, .. } => write!(f, "Done({:?})", principal.as_str()),
        }
    }
}

impl fmt::Debug for ClientStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if matches!(self, ClientStep::Done) { "Done" } else { "Send" })
    }
}

/// A peer's text for the log: in quotes, escaped, and at most 300 characters.
fn quoted(text: &str) -> String {
    match text.char_indices().nth(300) {
        Some((end, _)) => format!("{:?}...", &text[..end]),
        None => format!("{text:?}"),
    }
}

/// Splits a message into the authorization id of its GS2 header (RFC 5801), which may be empty, and
/// the rest. Channel binding is refused, as by Kafka.
fn split_gs2_header(message: &str) -> Option<(String, &str)> {
    let (id, rest) = message.strip_prefix("n,")?.split_once(',')?;
    let id = if id.is_empty() { String::new() } else { unescape_name(id.strip_prefix("a=")?)? };
    Some((id, rest))
}

/// Decodes a `saslname`, in which `=2C` stands for a comma and `=3D` for an equals sign.
fn unescape_name(name: &str) -> Option<String> {
    let has_bad_escape =
        name.split('=').skip(1).any(|rest| !rest.starts_with("2C") && !rest.starts_with("3D"));
    let is_valid = !name.is_empty() && !name.contains('\0') && !has_bad_escape;
    is_valid.then(|| name.replace("=2C", ",").replace("=3D", "="))
}

/// Whether `pair` is an extension: letters, an equals sign and a value.
fn is_extension(pair: &str) -> bool {
    pair.split_once('=').is_some_and(|(name, value)| {
        !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphabetic()) && !value.is_empty()
    })
}
