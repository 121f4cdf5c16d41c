//! OAUTHBEARER (RFC 7628): the server's checks of a client's message and of its JWT's claims.

mod claims;
mod group_claim;
mod http;
mod jwks;
mod jws;
mod key;
mod openid;
mod proxy;
mod route;
mod signed;
#[cfg(test)]
mod tests;
mod token;

use super::settings::Settings;
use super::{AuthError, Mechanism, ServerStep, is_extension, split_gs2_header};
use crate::principal::Principal;
use crate::properties::{Properties, SettingError};
use claims::ClaimRules;
use jwks::KeySet;
pub use openid::{IdToken, OpenIdProvider, ProviderError};
pub(super) use token::{TokenSource, basic_header};

/// Ends each field of the client's message. Alone, it acknowledges an error.
pub(super) const SEPARATOR: char = '\x01';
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
                Err(AuthError::impersonation(Mechanism::OauthBearer, Some(principal.name())))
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
        let claims = signed::claims(token, &self.keys.current(), &|| self.keys.refresh_soon());
        let checked = claims.and_then(|claims| self.rules.check(&claims, now_ms));
        checked.map_err(|cause| AuthError {
            for_client: INVALID_TOKEN.to_owned(),
            for_log: format!("OAUTHBEARER: {cause}"),
        })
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
