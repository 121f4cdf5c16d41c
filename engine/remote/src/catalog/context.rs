//! What the parts of the catalog share: settings, the image, and the way to the host.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use corelog_base::id::{AgingTime, EffectId, Instant, Now, Timestamp};
use corelog_base::steady_time::SteadyTime;
use corelog_metadata::metadata::Image;
use corelog_metadata::metadata::record::BrokerId;
use corelog_metadata::settings::cluster::finalized_level;
use corelog_metadata::tiered;

use super::problem::Problem;
use crate::store::{Operation, PutMode, StoreResult};

/// The cluster config that is set once `cluster` exists. From then on an empty store is a fault.
pub const CLAIMED: &str = "remote.log.storage.owner.claimed";

/// The default of `remote.log.backup.keep.ms`: three days, which cover a weekend.
pub const DEFAULT_KEEP_MS: u64 = 3 * 86_400_000;

/// The keys of one listing or deletion.
pub(super) const KEYS: usize = if cfg!(test) { 3 } else { 1_000 };

/// A catalog's broker and intervals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// This broker.
    pub broker: BrokerId,
    /// Its cluster.
    pub cluster_id: String,
    /// `remote.log.backup.interval.ms`.
    pub backup_interval_ms: Option<u64>,
    /// `remote.log.backup.keep.ms`.
    pub keep_ms: u64,
    /// This broker's static defaults of the topic configs that delete records.
    pub defaults: BTreeMap<String, String>,
    /// Between ticks. Snapshots are at least five ticks apart.
    pub settle_ms: u64,
    /// The first backoff. It doubles four times.
    pub retry_ms: u64,
    /// Between reads of `cluster`. Without backups, a renewal follows twelve of them.
    pub check_ms: u64,
    /// Between searches for deleted and unknown prefixes.
    pub audit_ms: u64,
}

impl Settings {
    /// The defaults, without backups.
    #[must_use]
    pub fn new(broker: BrokerId, cluster_id: String) -> Settings {
        Settings {
            broker,
            cluster_id,
            backup_interval_ms: None,
            keep_ms: DEFAULT_KEEP_MS,
            defaults: BTreeMap::new(),
            settle_ms: 1_000,
            retry_ms: 1_000,
            check_ms: 300_000,
            audit_ms: 86_400_000,
        }
    }

    pub(super) fn renew_ms(&self) -> u64 {
        self.backup_interval_ms.unwrap_or(self.check_ms.saturating_mul(12)).max(self.settle_ms)
    }
}

/// What the host tells a catalog.
#[derive(Clone, Debug)]
pub enum Input {
    /// The deadline has passed.
    Tick,
    /// The committed metadata.
    Image(Arc<Image>),
    /// The result of [`Output::Store`].
    Stored(EffectId, StoreResult),
    /// The result of [`Output::Configure`].
    Configured(EffectId, Result<(), String>),
    /// The result of [`Output::Encode`].
    Encoded(EffectId, Result<Bytes, String>),
}

/// What a catalog asks of its host.
#[derive(Clone, Debug)]
pub enum Output {
    /// Perform this operation, even while the gate is closed.
    Store(EffectId, Operation),
    /// Set or remove these reserved cluster configs.
    Configure(EffectId, Vec<(String, Option<String>)>),
    /// Call `encode_snapshot`, which is heavy.
    Encode(EffectId, Arc<Image>),
}

#[derive(Debug)]
pub(super) struct Context {
    pub(super) settings: Settings,
    pub(super) now: Now,
    pub(super) image: Arc<Image>,
    pub(super) outputs: Vec<Output>,
    pub(super) seed: u128,
    /// The marks that this run has committed, in order. The image may not have them yet.
    pub(super) marks: Vec<u64>,
    /// On the keeper: the store's generation, and how long it keeps what is deleted now.
    pub(super) generation: u32,
    pub(super) keep_ms: u64,
    /// The wall clock when the previous image and the present one took effect.
    pub(super) image_times: [Timestamp; 2],
    clock: SteadyTime,
    /// `None` until `cluster` has been read.
    time: Option<AgingTime>,
    requests: u64,
}

impl Context {
    pub(super) fn new(settings: Settings, seed: u128) -> Context {
        Context {
            settings,
            now: Now::default(),
            image: Arc::default(),
            outputs: Vec::new(),
            seed,
            marks: Vec::new(),
            generation: 0,
            keep_ms: 0,
            image_times: [Timestamp(0); 2],
            clock: SteadyTime::default(),
            time: None,
            requests: 0,
        }
    }

    /// Follows the clock. At a start, whatever it is beyond `plausible` counts as a jump.
    pub(super) fn read_clock(&mut self, plausible: Timestamp) {
        let running_ms = self.now.instant.ms_since(Instant(0));
        self.clock.was(Timestamp(plausible.0.saturating_sub_unsigned(running_ms)));
        self.time = Some(self.clock.at(self.now));
    }

    /// Whether so long has passed since a time, without the clock's recent jumps.
    pub(super) fn has_passed(&self, since: Timestamp, ms: u64) -> bool {
        let due = Timestamp(since.0.saturating_add_unsigned(ms));
        self.time.is_some_and(|time| time.for_delay(ms) >= due)
    }

    pub(super) fn has_backups(&self) -> bool {
        self.settings.backup_interval_ms.is_some()
    }

    pub(super) fn request(&mut self, output: impl FnOnce(EffectId) -> Output) -> EffectId {
        self.requests += 1;
        self.outputs.push(output(EffectId(self.requests)));
        EffectId(self.requests)
    }

    pub(super) fn get(&mut self, key: String) -> EffectId {
        self.request(|id| Output::Store(id, Operation::get(key, None)))
    }

    pub(super) fn put(&mut self, key: String, bytes: Bytes, mode: PutMode) -> EffectId {
        self.request(|id| Output::Store(id, Operation::Put { key, parts: vec![bytes], mode }))
    }

    pub(super) fn list(&mut self, folder: &str, after: Option<String>) -> EffectId {
        self.request(|id| {
            Output::Store(id, Operation::List { folder: folder.to_owned(), after, limit: KEYS })
        })
    }

    pub(super) fn delete(&mut self, keys: Vec<String>) -> EffectId {
        self.request(|id| Output::Store(id, Operation::Delete(keys)))
    }

    /// Differs after each request, and between runs.
    pub(super) fn nonce(&self) -> u64 {
        twox_hash::XxHash3_64::oneshot(&self.seed.to_le_bytes()).wrapping_add(self.requests)
    }

    pub(super) fn after(&self, ms: u64) -> Instant {
        self.now.instant.plus_ms(ms)
    }

    /// Empty before the cluster has one.
    pub(super) fn owner(&self) -> &str {
        tiered::owner(&self.image).unwrap_or_default()
    }

    pub(super) fn has_claimed(&self) -> bool {
        self.image.tiering_configs().contains_key(CLAIMED) || tiered::is_restoring(&self.image)
    }

    /// [`Settings::defaults`], with the dynamic configs over them.
    pub(super) fn defaults(&self) -> BTreeMap<String, String> {
        let dynamic = [Some(self.settings.broker), None].map(|of| self.image.broker_configs(of));
        let mut defaults = self.settings.defaults.clone();
        for (name, value) in &mut defaults {
            if let Some(set) = dynamic.iter().find_map(|one| one.get(&format!("log.{name}"))) {
                value.clone_from(set);
            }
        }
        defaults
    }

    pub(super) fn is_keeper(&self) -> bool {
        match self.image.brokers().find(|one| !one.is_fenced) {
            Some(lowest) => lowest.id == self.settings.broker,
            None => self.image.brokers().all(|one| one.id == self.settings.broker),
        }
    }

    /// The metadata that decide what this broker does about `cluster`.
    pub(super) fn standing(&self) -> (String, bool, bool, i16) {
        let level = finalized_level(&self.image);
        (self.owner().to_owned(), self.has_claimed(), self.is_keeper(), level)
    }
}

/// A sequence of requests, one at a time, with a backoff after a failure.
#[derive(Debug)]
pub(super) struct Task<Step> {
    waiting: Option<(EffectId, Step)>,
    resumes: Instant,
    failures: u32,
    problem: Option<Problem>,
}

impl<Step> Default for Task<Step> {
    fn default() -> Self {
        Task { waiting: None, resumes: Instant(0), failures: 0, problem: None }
    }
}

impl<Step> Task<Step> {
    pub(super) fn is_ready(&self, cx: &Context) -> bool {
        self.waiting.is_none() && cx.now.instant >= self.resumes
    }

    pub(super) fn wait(&mut self, id: EffectId, step: Step) {
        assert!(self.waiting.is_none(), "a task has one request at a time");
        self.waiting = Some((id, step));
    }

    pub(super) fn step(&self) -> Option<&Step> {
        self.waiting.as_ref().map(|(_, step)| step)
    }

    /// The step that has waited for this result.
    pub(super) fn take(&mut self, id: EffectId) -> Option<Step> {
        self.waiting.take_if(|(own, _)| *own == id).map(|(_, step)| step)
    }

    pub(super) fn pause(&mut self, until: Instant) {
        self.resumes = until;
    }

    pub(super) fn succeed(&mut self) {
        (self.failures, self.problem) = (0, None);
    }

    pub(super) fn fail(&mut self, problem: Problem, cx: &Context) {
        self.resumes = cx.after(cx.settings.retry_ms.max(1) << self.failures.min(4));
        (self.failures, self.problem) = (self.failures.saturating_add(1), Some(problem));
    }

    /// A single failure is not reported: a lost race is normal.
    pub(super) fn problem(&self) -> Option<Problem> {
        self.problem.clone().filter(|_| self.failures > 1)
    }
}
