//! Checks the signature of a JWT against a set of keys.

use serde_json::Value;

use super::jwks;
use super::jws::{self, Jws};
use super::key::Key;
use crate::sasl::quoted;

/// The longest JWT. One with 200 groups has about 10 KiB.
const MAX_TOKEN_BYTES: usize = 64 << 10;

/// The claims, if the signature is right. Calls `on_miss` if no key has signed the token.
pub(super) fn claims(token: &str, keys: &[Key], on_miss: &dyn Fn()) -> Result<Value, String> {
    if token.len() > MAX_TOKEN_BYTES {
        return Err("the token is longer than the limit of 64 KiB".to_owned());
    }
    let token = Jws::parse(token).ok_or("the token is no well-formed JWT")?;
    let fitting = Key::select(keys, &token.header);
    if !fitting.iter().any(|key| key.has_signed(&token)) {
        on_miss();
        let [algorithm, id] =
            ["alg", "kid"].map(|name| quoted(token.header[name].as_str().unwrap_or_default()));
        return Err(match (keys.len(), fitting.len()) {
            (0, _) => format!("no key has been loaded from {}", jwks::URL),
            (_, 0) => format!("the JWKS has no public key for {algorithm} with the id {id}"),
            _ => format!("the token's signature is not that of the key {id}"),
        });
    }
    if token.is_nested() {
        return claims(&token.payload, keys, on_miss);
    }
    let claims = jws::object(&token.payload);
    claims.ok_or_else(|| "the token's claims are no JSON object with unique names".to_owned())
}
