//! Reloads keystores and truststores when their files or dynamic configs change, and on SIGHUP.
//!
//! A thread compares the files' contents every second. That also sees a replaced symbolic link and
//! a network file system, which inotify does not.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use corelog_config::broker::Config;
use corelog_core::io::dynamic::DynamicConfigs;
use corelog_core::metadata::record::BrokerId;
use corelog_kafka::TlsListener;
use corelog_metrics::monitor::{Certificates, Monitor};
use corelog_security::endpoint::NodeSecurity;
use corelog_security::tls::{Fingerprint, fingerprint};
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
) -> Result<Option<Trigger>, Refusal> {
    if TlsListener::all(security, config).is_empty() {
        return Ok(None);
    }
    let reloader = Reloader {
        config: config.clone(),
        security: security.clone(),
        monitor: monitor.clone(),
        dynamic: None,
        watches: BTreeMap::new(),
        failures: 0,
    };
    reloader.publish();
    let trigger = Trigger::default();
    let notified = trigger.clone();
    let started =
        runtime::Builder::new_current_thread().enable_time().build().and_then(|runtime| {
            let run = move || runtime.block_on(reloader.run(notified));
            thread::Builder::new().name("corelog-tls".to_owned()).spawn(run)
        });
    started.map(|_| Some(trigger)).map_err(|error| {
        let remedy = "see what limits this process, such as its container";
        Refusal::new(format!("the thread that reloads certificates cannot start: {error}"), remedy)
    })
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
    watches: BTreeMap<String, Watch<Vec<Fingerprint>>>,
    failures: u64,
}

impl Reloader {
    async fn run(mut self, trigger: Trigger) {
        let mut waited = Duration::ZERO;
        loop {
            let pause = if self.dynamic.is_some() { POLL } else { POLL_AT_START };
            let is_signalled = timeout(pause, trigger.notified()).await.is_ok();
            let before = self.config.clone();
            let is_reconfigured = self.follow_dynamic_configs().await;
            waited += pause;
            if is_signalled || is_reconfigured || waited >= POLL {
                waited = Duration::ZERO;
                self.poll(&before, is_signalled);
            }
        }
    }

    /// Returns whether they have changed.
    async fn follow_dynamic_configs(&mut self) -> bool {
        let Some(image) = self.monitor.image().await else { return false };
        let dynamic = DynamicConfigs::of(&image, BrokerId(self.config.node_id));
        if self.dynamic.as_ref() == Some(&dynamic) {
            return false;
        }
        self.config = Arc::new(self.config.restore_dynamic(&dynamic.cluster, &dynamic.own).0);
        self.dynamic = Some(dynamic);
        true
    }

    fn poll(&mut self, before: &Config, is_signalled: bool) {
        let before = TlsListener::all(&self.security, before);
        let mut is_attempted = false;
        for (name, listener) in TlsListener::all(&self.security, &self.config) {
            let files = listener.0.iter().map(|(settings, _)| fingerprint(&settings.properties));
            let is_forced = is_signalled || before[name].0[0].0 != listener.0[0].0;
            let watch = self.watches.entry(name.to_owned()).or_default();
            let action = watch.poll(files.collect(), is_forced);
            if action == Action::Wait {
                continue;
            }
            is_attempted = true;
            let prepared = listener.prepare(&self.config);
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
