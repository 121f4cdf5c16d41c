//! OAUTHBEARER (RFC 7628): the server's checks of a client's message and of its JWT's claims.

mod claims;
mod group_claim;
mod http;
mod jwks;
mod jws;
mod key;
mod proxy;
mod route;
#[cfg(test)]
mod tests;
mod token;

use serde_json::Value;

use super::settings::Settings;
use super::{AuthError, Mechanism, ServerStep, is_extension, quoted, split_gs2_header};
use crate::principal::Principal;
use crate::properties::{Properties, SettingError};
use claims::ClaimRules;
use jwks::KeySet;
use jws::Jws;
use key::Key;
pub(super) use token::{TokenSource, basic_header};

/// Ends each field of the client's message. Alone, it acknowledges an error.
pub(super) const SEPARATOR: char = '\x01';
/// The longest JWT. One with 200 groups has about 10 KiB.
const MAX_TOKEN_BYTES: usize = 64 << 10;
/// All that a client learns about a refused token.
const INVALID_TOKEN: &str = r#"{"status":"invalid_token"}"#;

/// Accepts the JWTs of one issuer.
pub(super) struct Validator {
    keys: KeySet,
    rules: ClaimRules,
}

/// Checks the settings that need no file.
pub(super) fn check(properties: &Properties) -> Result<(), SettingError> {
    jwks_url(properties)?;
    ClaimRules::new(properties).map(drop)
}

fn jwks_url(properties: &Properties) -> Result<&str, SettingError> {
    let remedy = "set it to the https: or file: URL of the JWKS";
    let url = properties.text(jwks::URL);
    url.ok_or_else(|| SettingError::new(jwks::URL, "OAUTHBEARER requires it", remedy))
}

impl Validator {
    pub(super) fn new(settings: &Settings) -> Result<Validator, SettingError> {
        let url = jwks_url(&settings.properties)?;
        let rules = ClaimRules::new(&settings.properties)?;
        for (claim, setting) in rules.unverified() {
            tracing::warn!("OAUTHBEARER accepts tokens with any {claim} claim; set {setting}");
        }
        Ok(Validator { keys: KeySet::start(url, settings)?, rules })
    }

    /// Takes the client's message. A refused token gives a challenge, and the error that follows.
    pub(super) fn step(
        &self,
        message: &[u8],
        now_ms: i64,
    ) -> Result<(ServerStep, Option<AuthError>), AuthError> {
        let malformed = || AuthError::invalid(Mechanism::OauthBearer, "the message is malformed");
        let (acts_as, token) = parse_message(message).ok_or_else(malformed)?;
        match self.check(token, now_ms) {
            Ok((principal, _)) if !acts_as.is_empty() && acts_as != principal.name() => {
                Err(AuthError::impersonation(Mechanism::OauthBearer, principal.name(), &acts_as))
            }
            Ok((principal, expiry_ms)) => {
                let expiry_ms = Some(expiry_ms);
                Ok((ServerStep::Done { token: Vec::new(), principal, expiry_ms }, None))
            }
            Err(error) => Ok((ServerStep::Challenge(INVALID_TOKEN.into()), Some(error))),
        }
    }

    /// The subject and the expiry of a valid token.
    pub(super) fn check(&self, token: &str, now_ms: i64) -> Result<(Principal, i64), AuthError> {
        let checked = self.verify(token).and_then(|claims| self.rules.check(&claims, now_ms));
        checked.map_err(|cause| AuthError {
            for_client: INVALID_TOKEN.to_owned(),
            for_log: format!("OAUTHBEARER: {cause}"),
        })
    }

    /// The claims, if the signature is right.
    fn verify(&self, token: &str) -> Result<Value, String> {
        if token.len() > MAX_TOKEN_BYTES {
            return Err("the token is longer than the limit of 64 KiB".to_owned());
        }
        let token = Jws::parse(token).ok_or("the token is no well-formed JWT")?;
        let keys = self.keys.current();
        let fitting = Key::select(&keys, &token.header);
        if !fitting.iter().any(|key| key.has_signed(&token)) {
            self.keys.refresh_soon();
            let [algorithm, id] =
                ["alg", "kid"].map(|name| quoted(token.header[name].as_str().unwrap_or_default()));
            return Err(match (keys.len(), fitting.len()) {
                (0, _) => format!("no key has been loaded from {}", jwks::URL),
                (_, 0) => format!("the JWKS has no public key for {algorithm} with the id {id}"),
                _ => format!("the token's signature is not that of the key {id}"),
            });
        }
        if token.is_nested() {
            return self.verify(&token.payload);
        }
        let claims = jws::object(&token.payload);
        claims.ok_or_else(|| "the token's claims are no JSON object with unique names".to_owned())
    }
}

/// The authorization id and the token. Extensions are ignored, as by Kafka's own validator.
fn parse_message(message: &[u8]) -> Option<(String, &str)> {
    let (acts_as, rest) = split_gs2_header(str::from_utf8(message).ok()?)?;
    let fields = rest.strip_prefix(SEPARATOR)?.strip_suffix("\x01\x01")?.split(SEPARATOR);
    let mut values = fields.clone().filter_map(|field| field.strip_prefix("auth="));
    let (scheme, token) = values.next()?.split_once(' ')?;
    let token = token.trim_start_matches(' ');
    let is_valid = scheme.eq_ignore_ascii_case("bearer")
        && is_token(token)
        && values.next().is_none()
        && fields.clone().all(is_field);
    is_valid.then_some((acts_as, token))
}

fn is_field(field: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_graphic() || b" \t\r\n".contains(&byte);
    is_extension(field) && field.bytes().all(is_allowed)
}

/// Whether this is a `b64token` (RFC 6750).
fn is_token(token: &str) -> bool {
    let token = token.trim_end_matches('=');
    !token.is_empty() && token.bytes().all(|b| b.is_ascii_alphanumeric() || b"-._~+/".contains(&b))
}
