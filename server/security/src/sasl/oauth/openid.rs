//! An OpenID provider: its discovery document, its token endpoint, and the checks of its ID tokens.
//! The connections, the keys and the rules for claims are those of OAUTHBEARER.

use std::cell::Cell;
use std::fmt;
use std::sync::Arc;

use serde_json::Value;
use zeroize::Zeroizing;

use super::claims::ClaimRules;
use super::http::{self, Grant, Location};
use super::key::Key;
use super::{jwks, signed};
use crate::endpoint::EndpointSettings;
use crate::principal::Principal;
use crate::properties::{Properties, SettingError};
use crate::sasl::settings::Settings;
use crate::sasl::{Mechanism, quoted};

const ISSUER: &str = "console.oidc.issuer";
const CLIENT_ID: &str = "console.oidc.client.id";

/// Why a provider has given no identity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProviderError {
    /// It has given no usable answer, and may give one later.
    Unavailable(String),
    /// It has refused, or its answer is not accepted.
    Refused(String),
}

impl fmt::Display for ProviderError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (ProviderError::Unavailable(why) | ProviderError::Refused(why)) = self;
        f.write_str(why)
    }
}

impl std::error::Error for ProviderError {}

/// The content of a valid ID token.
#[derive(Clone, Debug)]
pub struct IdToken {
    /// The user, with its groups.
    pub principal: Principal,
    /// The claim `sub`, which need not be the user's name.
    pub subject: String,
    /// The claim `nonce`.
    pub nonce: Option<String>,
    /// The claim `exp`, in milliseconds.
    pub expiry_ms: i64,
}

/// A provider's endpoints and keys at one moment.
pub struct OpenIdProvider {
    /// Where a browser logs in.
    pub authorization_url: String,
    /// Where codes and refresh tokens are exchanged.
    pub token_url: String,
    /// Where a browser logs out, if the provider offers that.
    pub logout_url: Option<String>,
    /// Whether the client's secret belongs into the header `Authorization`, and not into the form.
    pub takes_basic: bool,
    token_endpoint: Location,
    key_endpoint: Location,
    keys: Arc<[Key]>,
    rules: ClaimRules,
    client_id: String,
}

impl OpenIdProvider {
    /// The checks of an issuer's URL that need no network.
    ///
    /// # Errors
    /// The listener with these settings may not call it.
    pub fn check(issuer: &str, properties: &Properties) -> Result<(), SettingError> {
        let url = document_url(issuer);
        let is_listed = http::is_listed(ISSUER, &url, properties)
            .map_err(|error| SettingError::new(ISSUER, error.fault, format!("add {url} there")))?;
        http::parse(&url, is_listed).map(drop).map_err(|fault| {
            SettingError::new(
                ISSUER,
                fault,
                format!("use https:, or add {url} to {}", http::ALLOWED),
            )
        })
    }

    /// Reads the discovery document and the keys, with a listener's settings for OAUTHBEARER. It
    /// blocks until each has come or has timed out.
    ///
    /// # Errors
    /// One cannot be read, or the document is not that of this issuer.
    pub fn discover(
        issuer: &str,
        client_id: &str,
        listener: &EndpointSettings,
    ) -> Result<OpenIdProvider, ProviderError> {
        let unusable = |error: SettingError| ProviderError::Unavailable(error.to_string());
        let settings = Settings::load(listener, Mechanism::OauthBearer).map_err(unusable)?;
        let locate = |url: &str| Location::new(url, url, &settings).map_err(unusable);
        let at = locate(&document_url(issuer))?;
        let text = at.get().map_err(|why| unread(&at, &why))?;
        let json = serde_json::from_str(&text).map_err(|_| unread(&at, "no JSON"))?;
        let document = Document::read(&json, issuer).map_err(ProviderError::Refused)?;
        let key_endpoint = locate(document.keys)?;
        let keys = read_keys(&key_endpoint)?;
        let expected = [(ISSUER, issuer), (CLIENT_ID, client_id)];
        Ok(OpenIdProvider {
            authorization_url: document.authorization.to_owned(),
            token_url: document.token.to_owned(),
            logout_url: document.logout.map(str::to_owned),
            takes_basic: document.takes_basic,
            token_endpoint: locate(document.token)?,
            key_endpoint,
            keys,
            rules: ClaimRules::of_client(&settings.properties, expected).map_err(unusable)?,
            client_id: client_id.to_owned(),
        })
    }

    /// Sends a form to the token endpoint, and returns the status and the body. It blocks.
    ///
    /// # Errors
    /// There is no response, or one that says to try again later.
    pub fn post(
        &self,
        authorization: Option<&str>,
        form: &[(&str, &str)],
    ) -> Result<(u16, Zeroizing<String>), ProviderError> {
        let at = &self.token_endpoint;
        let Location::Http(endpoint) = at else { unreachable!("a document names no file") };
        let response = endpoint.call(Grant { authorization, form }).and_then(|it| match it {
            (status @ (408 | 429 | 500..), _) => Err(http::bad_status(status)),
            response => Ok(response),
        });
        response.map_err(|why| unread(at, &why))
    }

    /// Checks an ID token, except for its nonce. If no known key has signed it, the provider may
    /// have a new one, so it reads the keys again, and blocks.
    ///
    /// # Errors
    /// It is not valid for this client, or the keys cannot be read.
    pub fn verify(&self, token: &str, now_ms: i64) -> Result<IdToken, ProviderError> {
        let is_unknown = Cell::new(false);
        let mut claims = signed::claims(token, &self.keys, &|| is_unknown.set(true));
        if is_unknown.get() {
            claims = signed::claims(token, &read_keys(&self.key_endpoint)?, &|| {});
        }
        let token = claims.and_then(|it| id_token(&it, &self.rules, &self.client_id, now_ms));
        token.map_err(ProviderError::Refused)
    }
}

fn read_keys(at: &Location) -> Result<Arc<[Key]>, ProviderError> {
    let keys = jwks::read(at).map_err(|why| unread(at, &why))?;
    if keys.is_empty() { Err(unread(at, "it has no public key for signatures")) } else { Ok(keys) }
}

fn unread(at: &Location, why: &str) -> ProviderError {
    ProviderError::Unavailable(format!("{at}: {why}"))
}

fn document_url(issuer: &str) -> String {
    format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'))
}

/// The parts of a discovery document that are used.
struct Document<'a> {
    authorization: &'a str,
    token: &'a str,
    keys: &'a str,
    logout: Option<&'a str>,
    takes_basic: bool,
}

impl<'a> Document<'a> {
    fn read(json: &'a Value, issuer: &str) -> Result<Document<'a>, String> {
        if json["issuer"] != issuer {
            let named = quoted(json["issuer"].as_str().unwrap_or_default());
            return Err(format!("the provider's issuer is {named}, but {ISSUER} is {issuer:?}"));
        }
        // A browser would run `javascript:`, and this node would read `file:`.
        let is_usable = |url: &&str| {
            url.starts_with("https://")
                || (url.starts_with("http://") && issuer.starts_with("http:"))
        };
        let url = |name: &str| {
            let found = json[name].as_str().filter(is_usable);
            found.ok_or_else(|| format!("the provider names no https: URL as its {name}"))
        };
        let methods = json["token_endpoint_auth_methods_supported"].as_array();
        Ok(Document {
            authorization: url("authorization_endpoint")?,
            token: url("token_endpoint")?,
            keys: url("jwks_uri")?,
            logout: url("end_session_endpoint").ok(),
            takes_basic: methods.is_none_or(|all| all.iter().any(|it| it == "client_secret_basic")),
        })
    }
}

fn id_token(
    claims: &Value,
    rules: &ClaimRules,
    client_id: &str,
    now_ms: i64,
) -> Result<IdToken, String> {
    let (principal, expiry_ms) = rules.check(claims, now_ms)?;
    if !claims["azp"].is_null() && claims["azp"] != client_id {
        return Err(format!("the token's azp claim is not {CLIENT_ID}"));
    }
    // A user could have entered another's address.
    let is_unverified = claims["email_verified"] == false || claims["email_verified"] == "false";
    if is_unverified && rules.subject_claim() == "email" {
        return Err(format!(
            "the provider has not verified the address {}",
            quoted(principal.name())
        ));
    }
    let text = |name: &str| claims[name].as_str().map(str::to_owned);
    let subject = text("sub").ok_or("the token has no sub claim")?;
    Ok(IdToken { principal, subject, nonce: text("nonce"), expiry_ms })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const OWN: &str = "https://idp.example";

    fn changed(mut json: Value, changes: &Value) -> Value {
        let members = json.as_object_mut().expect("an object");
        members.extend(changes.as_object().expect("an object").clone());
        json
    }

    #[test]
    fn a_document_is_of_its_issuer_and_names_only_safe_urls() {
        let valid = json!({"issuer": OWN, "authorization_endpoint": "https://a.example/a",
            "token_endpoint": "https://b.example/t", "jwks_uri": "https://b.example/k"});
        for (changes, expected) in [
            (json!({}), Ok((true, None))),
            (json!({"end_session_endpoint": OWN}), Ok((true, Some(OWN)))),
            (json!({"end_session_endpoint": "javascript:0"}), Ok((true, None))),
            (json!({"token_endpoint_auth_methods_supported": ["none"]}), Ok((false, None))),
            (json!({"issuer": "https://idp.example/"}), Err("console.oidc.issuer is")),
            (json!({"issuer": null}), Err("console.oidc.issuer is")),
            (json!({"authorization_endpoint": "javascript:0"}), Err("authorization_endpoint")),
            (json!({"token_endpoint": "http://b.example/t"}), Err("token_endpoint")),
            (json!({"jwks_uri": "file:keys.json"}), Err("jwks_uri")),
        ] {
            let json = changed(valid.clone(), &changes);
            match (Document::read(&json, OWN).map(|it| (it.takes_basic, it.logout)), expected) {
                (Err(why), Err(words)) => assert!(why.contains(words), "{why}"),
                (found, expected) => assert_eq!(found.ok(), expected.ok(), "{changes}"),
            }
        }
    }

    #[test]
    fn an_id_token_is_for_this_client() {
        let mut properties = Properties::default();
        properties.set("sasl.oauthbearer.sub.claim.name", "email");
        properties.set("sasl.oauthbearer.expected.audience", "kafka");
        let rules = ClaimRules::of_client(&properties, [(ISSUER, OWN), (CLIENT_ID, "console")]);
        let rules = rules.expect("valid settings");
        let valid = json!({"iss": OWN, "aud": "console", "sub": "7", "email": "a@b", "iat": 90,
            "exp": 200, "groups": ["ops"]});
        for (changes, words) in [
            (json!({}), ""),
            (json!({"aud": ["x", "console"], "azp": "console", "email_verified": true}), ""),
            (json!({"iss": "https://other.example"}), "is not console.oidc.issuer"),
            (json!({"aud": "kafka"}), "is not console.oidc.client.id"),
            (json!({"aud": ["x", "console"], "azp": "x"}), "azp"),
            (json!({"email_verified": false}), "not verified"),
            (json!({"sub": null}), "no sub claim"),
            (json!({"iat": 1, "exp": 2}), "expired"),
        ] {
            match id_token(&changed(valid.clone(), &changes), &rules, "console", 100_000) {
                // Without their setting, groups do not count.
                Ok(token) => assert_eq!((token.principal, words), (Principal::user("a@b"), "")),
                Err(why) => assert!(!words.is_empty() && why.contains(words), "{changes}: {why}"),
            }
        }
    }
}
