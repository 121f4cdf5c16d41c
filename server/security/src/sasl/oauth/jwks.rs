//! The issuer's public keys, and the thread that keeps them current.

use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::sync::{Arc, PoisonError, RwLock, Weak};
use std::thread;
use std::time::Duration;

use serde_json::Value;

use super::http::Location;
use super::key::Key;
use crate::properties::SettingError;
use crate::sasl::settings::Settings;

pub(super) const URL: &str = "sasl.oauthbearer.jwks.endpoint.url";

type Shared = RwLock<Arc<[Key]>>;

/// The keys that were last loaded. Dropping it ends its thread.
pub(super) struct KeySet {
    keys: Arc<Shared>,
    requests: SyncSender<()>,
}

impl KeySet {
    /// Loads the keys. A bad file is an error; an unavailable provider is retried, so that its
    /// outage does not keep the node's other mechanisms and listeners down.
    pub(super) fn start(url: &str, settings: &Settings) -> Result<KeySet, SettingError> {
        let duration = |name: &str, default: u64| {
            let name = format!("sasl.oauthbearer.jwks.endpoint.{name}");
            settings.properties.parse(&name, default).map(|ms| Duration::from_millis(ms.max(10)))
        };
        let keys: Arc<Shared> = Arc::new(RwLock::new(Vec::new().into()));
        let refresher = Refresher {
            location: Location::new(URL, url, settings)?,
            keys: Arc::downgrade(&keys),
            period: duration("refresh.ms", 3_600_000)?,
            backoff: duration("retry.backoff.ms", 100)?,
            max_backoff: duration("retry.backoff.max.ms", 10_000)?,
        };
        let loaded = refresher.load();
        if refresher.location.is_file() {
            let remedy = "name a JWKS file with an EC or EdDSA key, or RSA of at least 2,048 bits";
            let error = |fault: &str| {
                SettingError::new(URL, format!("{}: {fault}", refresher.location), remedy)
            };
            if *loaded.as_ref().map_err(|fault| error(fault))? == 0 {
                return Err(error("it has no public key for signatures"));
            }
        }
        let (requests, requested) = mpsc::sync_channel(1);
        let spawned = thread::Builder::new().name("jwks".to_owned());
        spawned.spawn(move || refresher.run(loaded, &requested)).map_err(|error| {
            SettingError::new(URL, format!("no thread: {error}"), "raise the limit of processes")
        })?;
        Ok(KeySet { keys, requests })
    }

    pub(super) fn current(&self) -> Arc<[Key]> {
        self.keys.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Asks for a refresh without waiting for it. Requests during the pause after one count once.
    pub(super) fn refresh_soon(&self) {
        self.requests.try_send(()).ok();
    }
}

struct Refresher {
    location: Location,
    keys: Weak<Shared>,
    period: Duration,
    backoff: Duration,
    /// Also the pause after a refresh that a token has caused.
    max_backoff: Duration,
}

impl Refresher {
    fn run(&self, mut loaded: Result<usize, String>, requested: &Receiver<()>) {
        let (mut backoff, mut reported, url) = (self.backoff, None, &self.location);
        while self.keys.strong_count() > 0 {
            if reported.as_ref() != Some(&loaded) {
                match &loaded {
                    Ok(0) => tracing::warn!(%url, "the JWKS has no public key for signatures"),
                    Ok(keys) => tracing::info!(%url, keys, "loaded the JWKS"),
                    Err(why) => tracing::warn!(
                        %url,
                        why,
                        "cannot load the JWKS; OAUTHBEARER has only the keys loaded earlier, if any"
                    ),
                }
            }
            let mut pause = Duration::ZERO;
            if loaded.is_err() {
                thread::sleep(backoff.min(self.max_backoff));
                backoff = backoff.saturating_mul(2);
            } else {
                backoff = self.backoff;
                match requested.recv_timeout(self.period) {
                    Ok(()) => pause = self.max_backoff,
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => return,
                }
            }
            reported = Some(std::mem::replace(&mut loaded, self.load()));
            thread::sleep(pause);
        }
    }

    /// Replaces the keys and counts them. Any valid JWKS replaces them, so a key can be revoked.
    fn load(&self) -> Result<usize, String> {
        let keys = read(&self.location)?;
        let count = keys.len();
        if let Some(shared) = self.keys.upgrade() {
            *shared.write().unwrap_or_else(PoisonError::into_inner) = keys;
        }
        Ok(count)
    }
}

/// The keys for signatures in a JWKS.
pub(super) fn read(location: &Location) -> Result<Arc<[Key]>, String> {
    let text = location.get()?;
    let json: Value = serde_json::from_str(&text).map_err(|e| format!("it is not JSON: {e}"))?;
    let listed = json["keys"].as_array().ok_or("it has no array \"keys\"")?;
    Ok(listed.iter().filter_map(Key::parse).collect())
}
