//! A client's bearer token: from a file, or by the client credentials grant (RFC 6749, 4.4). A
//! thread renews an endpoint's token, so a login waits only if there is no valid one.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::http::{self, Endpoint, Grant, Location};
use super::jws::{self, Jws};
use super::{SEPARATOR, is_field, is_token};
use crate::clock::now_ms;
use crate::properties::SettingError;
use crate::sasl::quoted;
use crate::sasl::settings::Settings;
use crate::secret::Secret;

const URL: &str = "sasl.oauthbearer.token.endpoint.url";
/// The shortest time between two requests.
const RETRY_MS: i64 = 1000;
/// The time between two looks at the wall clock, which may jump.
const CHECK: Duration = Duration::from_millis(250);
/// Assumed for a token that states none.
const DEFAULT_LIFETIME_MS: i64 = 60_000;

/// Provides the token for each login.
pub(in crate::sasl) struct TokenSource {
    location: Location,
    /// The value of the HTTP header.
    authorization: Secret,
    scope: Option<String>,
    /// Each with its separator.
    extensions: String,
    /// The part of a token's lifetime after which it is replaced.
    refresh_factor: f64,
    cache: Mutex<Cache>,
    /// Held during a request, which the cache never is.
    requesting: Mutex<()>,
    has_thread: AtomicBool,
}

#[derive(Default)]
struct Cache {
    token: Secret,
    expiry_ms: i64,
    refresh_ms: i64,
    /// Of the last request.
    failure: Option<String>,
}

impl TokenSource {
    pub(in crate::sasl) fn new(settings: &Settings) -> Result<TokenSource, SettingError> {
        let properties = &settings.properties;
        let url = properties.text(URL).ok_or_else(|| {
            let remedy = "set it to the token endpoint, or to the file: URL of a token";
            SettingError::new(URL, "a login by OAUTHBEARER requires it", remedy)
        })?;
        let location = Location::new(URL, url, settings)?;
        let mut extensions = String::new();
        for (name, value) in settings.module().iter().flat_map(|m| m.prefixed("extension_")) {
            let field = format!("{name}={}", value.expose());
            if name == "auth" || !is_field(&field) {
                let fault = format!("the extension {name:?} is not valid");
                return Err(settings.module_error(&fault, "extension_LETTERS=\"ASCII\""));
            }
            extensions.extend(field.chars().chain([SEPARATOR]));
        }
        let factor: f64 = properties.parse("sasl.login.refresh.window.factor", 0.8)?;
        Ok(TokenSource {
            authorization: if location.is_file() {
                Secret::default()
            } else {
                client_header(settings)?
            },
            location,
            scope: settings.setting_or_option("sasl.oauthbearer.scope", "scope").map(str::to_owned),
            extensions,
            refresh_factor: factor.clamp(0.5, 1.0),
            cache: Mutex::default(),
            requesting: Mutex::default(),
            has_thread: AtomicBool::new(false),
        })
    }

    /// Starts the thread that renews the token, unless it runs. It ends with this source.
    pub(in crate::sasl) fn keep_renewed(self: &Arc<Self>) {
        if self.location.is_file() || self.has_thread.swap(true, Ordering::Relaxed) {
            return;
        }
        let weak = Arc::downgrade(self);
        let run = move || {
            while let Some(source) = weak.upgrade() {
                source.renew_if_due(&now_ms);
                drop(source);
                thread::sleep(CHECK);
            }
        };
        // Without a thread, the first login after the expiry renews the token.
        let spawned = thread::Builder::new().name("oauth-token".to_owned()).spawn(run);
        self.has_thread.store(spawned.is_ok(), Ordering::Relaxed);
    }

    /// `Bearer` and the token.
    pub(in crate::sasl) fn header(self: &Arc<Self>) -> Result<Secret, String> {
        self.keep_renewed();
        let token = self.token(&now_ms);
        let token = token.map_err(|cause| format!("no token from {}: {cause}", self.location))?;
        Ok(format!("Bearer {}", token.expose()).into())
    }

    /// The only message of a login.
    pub(in crate::sasl) fn first_message(self: &Arc<Self>) -> Result<Vec<u8>, String> {
        let (header, extensions) = (self.header()?, &self.extensions);
        Ok(format!("n,,\x01auth={}\x01{extensions}\x01", header.expose()).into_bytes())
    }

    /// A server has refused the token, perhaps because its key was revoked.
    pub(in crate::sasl) fn refresh_soon(&self) {
        let mut cache = self.lock();
        cache.refresh_ms = cache.refresh_ms.min(now_ms() + RETRY_MS);
    }

    fn lock(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A file is read each time. While an endpoint fails, the old token serves until it expires.
    pub(super) fn token(&self, clock: &dyn Fn() -> i64) -> Result<Secret, String> {
        if self.location.is_file() {
            return checked(self.location.get()?.trim());
        }
        if clock() >= self.lock().expiry_ms {
            self.renew_if_due(clock);
        }
        let cache = self.lock();
        match &cache.failure {
            Some(cause) if clock() >= cache.expiry_ms => Err(cause.clone()),
            _ => Ok(cache.token.clone()),
        }
    }

    pub(super) fn renew_if_due(&self, clock: &dyn Fn() -> i64) {
        let Location::Http(endpoint) = &self.location else { unreachable!("a file is not cached") };
        let _turn = self.requesting.lock().unwrap_or_else(PoisonError::into_inner);
        let started_ms = clock();
        if started_ms < self.lock().refresh_ms {
            return;
        }
        let response = self.request(endpoint);
        let (now_ms, mut cache) = (clock(), self.lock());
        match response.and_then(|response| self.entry(&response, now_ms)) {
            Ok(fresh) => {
                // The next request is taken to be as slow as this one.
                let refresh_ms = fresh.refresh_ms.saturating_sub(now_ms - started_ms);
                *cache = Cache { refresh_ms: refresh_ms.max(now_ms + RETRY_MS), ..fresh };
            }
            Err(why) => {
                if cache.failure.is_none() && now_ms < cache.expiry_ms {
                    tracing::warn!(
                        url = %self.location,
                        why,
                        "cannot renew the OAuth token, which expires in {} s; check the endpoint",
                        (cache.expiry_ms - now_ms) / 1000
                    );
                }
                (cache.failure, cache.refresh_ms) = (Some(why), now_ms + RETRY_MS);
            }
        }
    }

    fn request(&self, endpoint: &Endpoint) -> Result<Value, String> {
        let mut form = vec![("grant_type", "client_credentials")];
        form.extend(self.scope.as_deref().map(|scope| ("scope", scope)));
        let authorization = Some(self.authorization.expose());
        let (status, body) = endpoint.call(Grant { authorization, form: &form })?;
        let json: Value = serde_json::from_str(&body).unwrap_or_default();
        match (status, json["error"].as_str()) {
            (200 | 201, _) => Ok(json),
            (_, Some(error)) => Err(format!("{}: {}", http::bad_status(status), quoted(error))),
            (_, None) => Err(http::bad_status(status)),
        }
    }

    fn entry(&self, response: &Value, now_ms: i64) -> Result<Cache, String> {
        let token = response["access_token"].as_str().or_else(|| response["id_token"].as_str());
        let token = checked(token.ok_or("the response has no access_token")?)?;
        let claims = Jws::parse(token.expose()).and_then(|token| jws::object(&token.payload));
        let expiry_ms = claims.and_then(|claims| time_ms(&claims["exp"]));
        let lifetime_ms = expiry_ms.map(|expiry_ms| expiry_ms.saturating_sub(now_ms));
        let lifetime_ms = lifetime_ms.or_else(|| time_ms(&response["expires_in"]));
        let lifetime_ms = lifetime_ms.unwrap_or(DEFAULT_LIFETIME_MS);
        let refresh_ms = now_ms.saturating_add((lifetime_ms as f64 * self.refresh_factor) as i64);
        Ok(Cache {
            token,
            expiry_ms: now_ms.saturating_add(lifetime_ms),
            refresh_ms,
            failure: None,
        })
    }
}

/// Keeps other content of a file or a response from being sent to a server, or logged.
fn checked(token: &str) -> Result<Secret, String> {
    if is_token(token) { Ok(token.into()) } else { Err("this is not a bearer token".to_owned()) }
}

/// The `Authorization` header with the client's id and secret.
fn client_header(settings: &Settings) -> Result<Secret, SettingError> {
    let is_encoded = settings.properties.parse("sasl.oauthbearer.header.urlencode", false)?;
    let part = |name: &str, option: &str| -> Result<Secret, SettingError> {
        let kafka = format!("sasl.oauthbearer.client.credentials.client.{name}");
        let librdkafka = format!("sasl.oauthbearer.client.{name}");
        let value = settings.setting_or_option(&kafka, option);
        let value = value.or_else(|| settings.properties.text(&librdkafka)).ok_or_else(|| {
            let fault = "the token endpoint needs it, as client assertions are not supported";
            SettingError::new(&kafka, fault, format!("set it, or the login module's {option}"))
        })?;
        Ok(Secret::from(if is_encoded { form_encoded(value) } else { value.to_owned() }))
    };
    let (id, secret) = (part("id", "clientId")?, part("secret", "clientSecret")?);
    Ok(basic_header(id.expose(), secret.expose()))
}

/// The value of an `Authorization` header with a password (RFC 7617).
pub(in crate::sasl) fn basic_header(user: &str, password: &str) -> Secret {
    let pair = Secret::from(format!("{user}:{password}"));
    format!("Basic {}", STANDARD.encode(pair.expose())).into()
}

fn form_encoded(text: &str) -> String {
    let encode = |byte: u8| match byte {
        b' ' => "+".to_owned(),
        _ if byte.is_ascii_alphanumeric() || b"-._*".contains(&byte) => char::from(byte).into(),
        _ => format!("%{byte:02X}"),
    };
    text.bytes().map(encode).collect()
}

/// A number of seconds, as milliseconds.
fn time_ms(seconds: &Value) -> Option<i64> {
    seconds.as_f64().filter(|seconds| *seconds >= 0.0).map(|seconds| (seconds * 1000.0) as i64)
}
