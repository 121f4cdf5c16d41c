//! Reloads keystores and truststores when their files or dynamic configs change, and on SIGHUP.
//!
//! A thread compares the files' contents every second. That also sees a replaced symbolic link and
//! a network file system, which inotify does not.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use corelog_config::broker::Config;
use corelog_core::io::dynamic::DynamicConfigs;
use corelog_core::metadata::Image;
use corelog_core::metadata::record::BrokerId;
use corelog_kafka::{RestoreCertificates, TlsListener};
use corelog_metrics::monitor::{Certificates, Monitor};
use corelog_security::endpoint::NodeSecurity;
use corelog_security::tls::{Fingerprint, Reload, fingerprint};
use tokio::runtime;
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::refusal::Refusal;

const POLL: Duration = Duration::from_secs(1);
/// The interval until the stored dynamic configs are known.
const POLL_AT_START: Duration = Duration::from_millis(100);
/// Polls between attempts with refused files. A certificate may have become valid meanwhile.
const RETRY_POLLS: u32 = 60;

/// Asks for an immediate reload.
pub(crate) type Trigger = Arc<Notify>;

/// Starts the thread. `None` if the node uses no TLS.
///
/// # Errors
/// No thread can be started.
pub(crate) fn start(
    config: &Arc<Config>,
    security: &Arc<NodeSecurity>,
    monitor: &Arc<Monitor>,
) -> Result<Option<(Trigger, RestoreCertificates)>, Refusal> {
    if TlsListener::all(security, config).is_empty() {
        return Ok(None);
    }
    let reloader = Reloader {
        config: config.clone(),
        security: security.clone(),
        monitor: monitor.clone(),
        dynamic: None,
        has_started: false,
        watches: BTreeMap::new(),
        failures: 0,
    };
    reloader.publish();
    let trigger = Trigger::default();
    let reloader = Arc::new(Mutex::new(reloader));
    let (watched, notified) = (reloader.clone(), trigger.clone());
    let started =
        runtime::Builder::new_current_thread().enable_time().build().and_then(|runtime| {
            let run = move || runtime.block_on(run(&watched, &notified));
            thread::Builder::new().name("corelog-tls".to_owned()).spawn(run)
        });
    let restore: RestoreCertificates = Arc::new(move |image| {
        let mut reloader = lock(&reloader);
        if !reloader.has_started {
            reloader.follow(image, false);
        }
    });
    started.map(|_| Some((trigger, restore))).map_err(|error| {
        let remedy = "see what limits this process, such as its container";
        Refusal::new(format!("the thread that reloads certificates cannot start: {error}"), remedy)
    })
}

fn lock(reloader: &Mutex<Reloader>) -> MutexGuard<'_, Reloader> {
    reloader.lock().expect("a panic ends the process")
}

async fn run(reloader: &Mutex<Reloader>, trigger: &Trigger) {
    let monitor = lock(reloader).monitor.clone();
    let mut waited = Duration::ZERO;
    loop {
        let pause = if lock(reloader).dynamic.is_some() { POLL } else { POLL_AT_START };
        let is_signalled = timeout(pause, trigger.notified()).await.is_ok();
        let is_provisional = !monitor.has_started();
        let image = monitor.image().await;
        let mut reloader = lock(reloader);
        let has_polled = image.is_some_and(|image| reloader.follow(&image, is_provisional));
        waited = if has_polled { Duration::ZERO } else { waited + pause };
        if is_signalled || waited >= POLL {
            waited = Duration::ZERO;
            let config = reloader.config.clone();
            reloader.poll(&config, Reload::Change, is_signalled);
        }
    }
}

/// Decides when one listener's files are loaded.
#[derive(Default)]
struct Watch<F> {
    /// The files at the previous poll, and at the previous attempt.
    seen: F,
    tried: F,
    /// Polls since a refusal that still stands.
    refused_for: Option<u32>,
}

#[derive(Debug, PartialEq, Eq)]
enum Action {
    Wait,
    Load,
    /// Load files that were refused, and report no second refusal.
    Retry,
}

impl<F: Clone + PartialEq> Watch<F> {
    /// Files must be the same at two polls, so that none is read while it is being written.
    fn poll(&mut self, files: F, is_forced: bool) -> Action {
        let is_stable = files == self.seen;
        self.seen = files;
        if is_forced || (is_stable && self.seen != self.tried) {
            self.tried = self.seen.clone();
            return Action::Load;
        }
        self.refused_for = self.refused_for.map(|polls| polls + 1);
        match self.refused_for {
            Some(RETRY_POLLS..) if is_stable => Action::Retry,
            _ => Action::Wait,
        }
    }
}

struct Reloader {
    /// With the dynamic configs.
    config: Arc<Config>,
    security: Arc<NodeSecurity>,
    monitor: Arc<Monitor>,
    /// `None` until the metadata are loaded.
    dynamic: Option<DynamicConfigs>,
    /// Whether the dynamic configs of the start are applied.
    has_started: bool,
    watches: BTreeMap<String, Watch<Vec<Fingerprint>>>,
    failures: u64,
}

impl Reloader {
    /// Applies the dynamic configs of an image, and returns whether it has polled. The image of a
    /// node that has not started may be outdated, so its stores get all checks of a change.
    fn follow(&mut self, image: &Image, is_provisional: bool) -> bool {
        let dynamic = DynamicConfigs::of(image, BrokerId(self.config.node_id));
        let is_changed = self.dynamic.as_ref() != Some(&dynamic);
        let reload = match (self.has_started, is_provisional) {
            (false, false) => Reload::Start,
            (false, true) | (true, false) if is_changed => Reload::Change,
            _ => return false,
        };
        self.has_started |= !is_provisional;
        let restored = self.config.restore_dynamic(&dynamic.cluster, &dynamic.own).0;
        let before = std::mem::replace(&mut self.config, Arc::new(restored));
        self.dynamic = Some(dynamic);
        self.poll(&before, reload, false);
        true
    }

    fn poll(&mut self, before: &Config, reload: Reload, is_signalled: bool) {
        let before = TlsListener::all(&self.security, before);
        let mut is_attempted = false;
        for (name, listener) in TlsListener::all(&self.security, &self.config) {
            let files = listener.0.iter().map(|(settings, _)| fingerprint(&settings.properties));
            let watch = self.watches.entry(name.to_owned()).or_default();
            let is_forced = is_signalled
                || before[name].0[0].0 != listener.0[0].0
                || (reload == Reload::Start && watch.refused_for.is_some());
            let action = watch.poll(files.collect(), is_forced);
            if action == Action::Wait {
                continue;
            }
            is_attempted = true;
            let prepared = listener.prepare(&self.config, reload);
            watch.refused_for = prepared.is_err().then_some(0);
            match prepared {
                Ok(commits) if !commits.is_empty() => {
                    commits.into_iter().for_each(|commit| commit());
                    tracing::info!("listener {name} has reloaded its certificates");
                }
                Ok(_) if is_signalled => {
                    tracing::info!("the certificates of listener {name} are unchanged");
                }
                Err(problem) if action == Action::Load => {
                    self.failures += 1;
                    tracing::error!("listener {name} keeps its old certificates: {problem}");
                }
                Ok(_) | Err(_) => {}
            }
        }
        if is_attempted {
            self.publish();
        }
    }

    fn publish(&self) {
        let mut certificates = Certificates::default();
        certificates.reload_failures = self.failures;
        certificates.refused = self.watches.values().filter(|w| w.refused_for.is_some()).count();
        for (name, listener) in TlsListener::all(&self.security, &self.config) {
            for expiry in listener.0.iter().flat_map(|(_, tls)| tls.expiries()) {
                certificates.add(name, expiry);
            }
        }
        self.monitor.set_certificates(certificates);
    }
}

#[cfg(test)]
mod tests {
    use super::Action::{Load, Retry, Wait};
    use super::*;

    #[test]
    fn files_are_loaded_once_they_stop_changing_or_when_forced() {
        let mut watch = Watch::default();
        for (step, (files, is_forced, action)) in [
            (1, false, Wait),
            (2, false, Wait),
            (2, false, Load),
            (2, false, Wait),
            (3, false, Wait),
            (2, false, Wait),
            (2, false, Wait),
            (4, true, Load),
            (4, false, Wait),
            (4, true, Load),
        ]
        .into_iter()
        .enumerate()
        {
            assert_eq!(watch.poll(files, is_forced), action, "step {step}");
        }
    }

    #[test]
    fn refused_files_are_retried() {
        let mut watch = Watch { seen: 1, tried: 1, refused_for: Some(0) };
        assert!((1..RETRY_POLLS).all(|_| watch.poll(1, false) == Wait));
        assert_eq!(watch.poll(1, false), Retry);
    }
}
