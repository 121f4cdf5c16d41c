//! OAUTHBEARER (RFC 7628): the server's checks of a client's message and of its JWT's claims.

mod http;
mod jwks;
mod signature;
#[cfg(test)]
mod tests;
mod token;

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{AlgorithmFamily, Validation};
use serde_json::Value;

use super::settings::Settings;
use super::{AuthError, Mechanism, ServerStep, is_extension, quoted, split_gs2_header};
use crate::principal::Principal;
use crate::properties::{Properties, SettingError};
use jwks::KeySet;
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
    /// The issuer and the audiences. Times are checked here, against the caller's clock.
    validation: Validation,
    skew_ms: i64,
    subject_claim: String,
    scope_claim: String,
}

/// The URL of the JWKS, the issuer and the audiences.
pub(super) fn required(properties: &Properties) -> Result<(&str, &str, Vec<&str>), SettingError> {
    let required = |name: &str, value: &str| {
        SettingError::new(name, "OAUTHBEARER requires it", format!("set it to {value}"))
    };
    let url = properties.text(jwks::URL);
    let url = url.ok_or_else(|| required(jwks::URL, "the https: or file: URL of the JWKS"))?;
    let name = "sasl.oauthbearer.expected.issuer";
    let issuer = properties.text(name).ok_or_else(|| required(name, "the tokens' iss claim"))?;
    let name = "sasl.oauthbearer.expected.audience";
    let audiences = properties.list(name);
    if audiences.is_empty() {
        return Err(required(name, "the aud claim of the tokens for this cluster"));
    }
    Ok((url, issuer, audiences))
}

impl Validator {
    pub(super) fn new(settings: &Settings) -> Result<Validator, SettingError> {
        let properties = &settings.properties;
        let (url, issuer, audiences) = required(properties)?;
        let mut validation = Validation { validate_exp: false, ..Validation::default() };
        validation.set_required_spec_claims(&["iss", "aud"]);
        validation.set_issuer(&[issuer]);
        validation.set_audience(&audiences);
        let skew: u32 = properties.parse("sasl.oauthbearer.clock.skew.seconds", 30)?;
        let claim = |name: &str| {
            let setting = format!("sasl.oauthbearer.{name}.claim.name");
            properties.text(&setting).unwrap_or(name).to_owned()
        };
        signature::install();
        Ok(Validator {
            keys: KeySet::start(url, settings)?,
            validation,
            skew_ms: i64::from(skew) * 1000,
            subject_claim: claim("sub"),
            scope_claim: claim("scope"),
        })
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
        let checked = self.verify(token).and_then(|claims| self.check_claims(&claims, now_ms));
        checked.map_err(|cause| AuthError {
            for_client: INVALID_TOKEN.to_owned(),
            for_log: format!("OAUTHBEARER: {cause}"),
        })
    }

    /// The claims, if the signature, the issuer and the audience are right.
    fn verify(&self, token: &str) -> Result<Value, String> {
        if token.len() > MAX_TOKEN_BYTES {
            return Err("the token is longer than the limit of 64 KiB".to_owned());
        }
        let header = jsonwebtoken::decode_header(token).ok();
        let Some(header) = header.filter(|header| header.alg.family() != AlgorithmFamily::Hmac)
        else {
            return Err("the token is no JWT with a supported public-key signature".to_owned());
        };
        let mut validation = self.validation.clone();
        validation.algorithms = vec![header.alg];
        let keys = self.keys.current();
        let id = quoted(header.kid.as_deref().unwrap_or_default());
        let mut cause = format!("the JWKS has no {:?} key with the token's id {id}", header.alg);
        if keys.is_empty() {
            cause = format!("no key has been loaded from {}", jwks::URL);
        }
        for key in keys.iter().filter(|key| key.fits(&header)) {
            match jsonwebtoken::decode::<Value>(token, &key.key, &validation) {
                Ok(decoded) => return Ok(decoded.claims),
                Err(error) if matches!(error.kind(), ErrorKind::InvalidSignature) => {
                    cause = format!("the token's signature is not that of the key {id}");
                }
                Err(error) => return Err(explain(error.kind(), token)),
            }
        }
        self.keys.refresh_soon();
        Err(cause)
    }

    fn check_claims(&self, claims: &Value, now_ms: i64) -> Result<(Principal, i64), String> {
        let subject = claims[&self.subject_claim].as_str().map(str::trim);
        let subject = subject.filter(|subject| !subject.is_empty());
        let subject =
            subject.ok_or_else(|| format!("the token has no {} claim", self.subject_claim))?;
        let fault = |fault: String| format!("the token of {} {fault}", quoted(subject));
        let time = |name: &str| {
            time_ms(&claims[name]).ok_or_else(|| fault(format!("has no valid {name} claim")))
        };
        let expiry_ms = time("exp")?;
        time("iat")?;
        let late_ms = now_ms.saturating_sub(expiry_ms);
        if late_ms >= self.skew_ms {
            return Err(fault(format!("expired {} s ago", late_ms / 1000)));
        }
        if !claims["nbf"].is_null() && time("nbf")?.saturating_sub(now_ms) > self.skew_ms {
            return Err(fault("is not valid yet; compare the clocks".to_owned()));
        }
        let is_blank = |scope: &Value| scope.as_str().is_none_or(|scope| scope.trim().is_empty());
        if claims[&self.scope_claim].as_array().is_some_and(|scopes| scopes.iter().any(is_blank)) {
            return Err(fault(format!("has a malformed {} claim", self.scope_claim)));
        }
        Ok((Principal::user(subject), expiry_ms))
    }
}

/// A claim in seconds since the epoch, as milliseconds.
fn time_ms(claim: &Value) -> Option<i64> {
    claim.as_f64().filter(|seconds| *seconds >= 0.0).map(|seconds| (seconds * 1000.0) as i64)
}

/// The cause of a refusal. The library's own messages may quote any part of the token.
fn explain(error: &ErrorKind, token: &str) -> String {
    let unexpected = |claim: &str, setting: &str| {
        let claims = jsonwebtoken::dangerous::insecure_decode_claims::<Value>(token);
        let value = claims.map(|claims| match &claims[claim] {
            Value::String(text) => quoted(text),
            other => quoted(&other.to_string()),
        });
        let value = value.unwrap_or_default();
        format!("the token's {claim} claim {value} is not sasl.oauthbearer.expected.{setting}")
    };
    match error {
        ErrorKind::InvalidIssuer => unexpected("iss", "issuer"),
        ErrorKind::InvalidAudience => unexpected("aud", "audience"),
        ErrorKind::MissingRequiredClaim(claim) => format!("the token has no {claim} claim"),
        _ => "the token is malformed".to_owned(),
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
