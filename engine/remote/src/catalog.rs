//! One broker's relation to the store as a whole: see `docs/design/tiering.md`.
//!
//! Every broker verifies the store (`probe`, `order`, `ownership`). The keeper, which is the lowest
//! unfenced broker, also writes `topics` and `snapshots`, runs the `sweeper`, follows the `purges`
//! and asks for the feature `level`. Two brokers may both act as the keeper: every write is
//! conditional or idempotent.

mod backups;
mod context;
mod deletion;
mod kept;
mod level;
mod marks;
mod order;
mod ownership;
mod probe;
mod problem;
mod purges;
mod snapshots;
mod sweeper;
mod topics;

use std::sync::Arc;

use corelog_base::id::{EffectId, Instant, Now};
use corelog_metadata::metadata::Image;
use corelog_metadata::settings::cluster::was_lowered;
use corelog_metadata::tiered;

use self::context::Context;
pub use self::context::{CLAIMED, DEFAULT_KEEP_MS, Input, Output, Settings};
use self::level::Level;
use self::order::OrderProbe;
use self::ownership::{Ownership, Progress};
use self::probe::Probe;
pub use self::problem::Problem;
use self::purges::Purges;
pub use self::purges::needs_no_purge;
use self::snapshots::Snapshots;
pub use self::snapshots::encode_snapshot;
use self::sweeper::Sweeper;
use self::topics::Topics;
use crate::cluster::ClusterObject;
use crate::store::StoreResult;

/// The machine. Its host answers every [`Output`] once.
#[derive(Debug)]
pub struct Catalog {
    cx: Context,
    /// An image that takes effect at the next tick.
    latest: Option<Arc<Image>>,
    tick: Instant,
    probe: Probe,
    order: OrderProbe,
    ownership: Ownership,
    level: Level,
    keeper: Option<Keeper>,
}

/// What the store holds besides the partitions of live topics. Only the keeper knows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Costs {
    /// The deleted topics that are kept.
    pub deleted_topics: u64,
    /// Their bytes.
    pub deleted_bytes: u64,
    /// The bytes of all metadata snapshots.
    pub snapshot_bytes: u64,
    /// Those of the snapshots that only the history needs.
    pub old_snapshot_bytes: u64,
}

/// The keeper's work in one generation of the store.
#[derive(Debug, Default)]
struct Keeper {
    generation: u32,
    /// Whether it writes for older nodes.
    was_lowered: bool,
    topics: Topics,
    snapshots: Snapshots,
    sweeper: Sweeper,
    purges: Purges,
}

impl Catalog {
    /// Does nothing before its first image. `seed` must be random for each run of a broker.
    #[must_use]
    pub fn new(settings: Settings, seed: u128) -> Catalog {
        Catalog {
            cx: Context::new(settings, seed),
            latest: None,
            tick: Instant(0),
            probe: Probe::default(),
            order: OrderProbe::default(),
            ownership: Ownership::default(),
            level: Level::default(),
            keeper: None,
        }
    }

    /// Changes `remote.log.backup.interval.ms`.
    pub fn set_backup_interval(&mut self, ms: Option<u64>) {
        if std::mem::replace(&mut self.cx.settings.backup_interval_ms, ms) != ms {
            self.keeper = None;
        }
    }

    /// When [`Input::Tick`] is due.
    #[must_use]
    pub fn deadline(&self) -> Instant {
        self.tick
    }

    /// The gate: whether the store honours conditions, lists in order, and belongs to this cluster.
    /// An outage does not close the gate.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.order.has_passed() && self.ownership.owned(&self.cx).is_some() && self.cx.has_claimed()
    }

    /// What the operator should know now.
    #[must_use]
    pub fn problems(&self) -> Vec<Problem> {
        let probed = self.probe.problem().or_else(|| self.order.problem());
        let mut all = Vec::from_iter(probed.or_else(|| self.ownership.problem(&self.cx)));
        if let Some(keeper) = &self.keeper {
            all.extend(keeper.topics.problem());
            all.extend(keeper.snapshots.problem());
            all.extend(keeper.purges.problem());
            all.extend(keeper.sweeper.problems(&self.cx));
            let cluster = self.ownership.owned(&self.cx);
            all.extend(cluster.and_then(|cluster| backups::problem(cluster, &self.cx)));
        }
        all.extend(self.level.problem(&self.cx).filter(|_| self.is_open()));
        all.dedup();
        all
    }

    /// The age of the oldest admin change that no snapshot has; 0 except on the keeper.
    #[must_use]
    pub fn unsaved_ms(&self, now: Now) -> u64 {
        let since = self.keeper.as_ref().and_then(|keeper| keeper.snapshots.unsaved_since());
        since.map_or(0, |since| now.instant.ms_since(since))
    }

    /// All zeros, except on the keeper.
    #[must_use]
    pub fn costs(&self) -> Costs {
        let Some((keeper, cluster)) = self.keeper.as_ref().zip(self.ownership.owned(&self.cx))
        else {
            return Costs::default();
        };
        let (deleted_topics, deleted_bytes) = keeper.sweeper.totals();
        let (snapshot_bytes, old_snapshot_bytes) = cluster.snapshot_bytes();
        Costs { deleted_topics, deleted_bytes, snapshot_bytes, old_snapshot_bytes }
    }

    /// Takes one input, and returns what the host must do.
    pub fn handle(&mut self, now: Now, input: Input) -> Vec<Output> {
        self.cx.now = now;
        self.read_clock();
        match input {
            Input::Tick => {}
            Input::Image(image) => self.latest = Some(image),
            Input::Stored(id, result) => self.on_stored(id, &result),
            Input::Configured(id, result) => {
                self.ownership.on_configured(id, &result, &mut self.cx);
                self.level.on_configured(id, &result, &self.cx);
                if let Some(keeper) = &mut self.keeper {
                    keeper.sweeper.on_configured(id, &result, &self.cx);
                    keeper.purges.on_configured(id, &result, &self.cx);
                }
            }
            Input::Encoded(id, result) => {
                if let Some(keeper) = &mut self.keeper {
                    keeper.snapshots.on_encoded(id, result, &mut self.cx);
                }
            }
        }
        let is_tick = now.instant >= self.tick;
        if is_tick {
            self.tick = now.instant.plus_ms(self.cx.settings.settle_ms.max(1));
        }
        // Only the keeper's work grows with the number of topics.
        if let Some(image) = self.latest.take_if(|_| is_tick || self.keeper.is_none()) {
            self.set_image(image);
        }
        if self.cx.image.version() > 0 {
            self.poll();
        }
        std::mem::take(&mut self.cx.outputs)
    }

    /// A running owner renews `cluster` before it expires, so a later time at a start is in doubt.
    fn read_clock(&mut self) {
        if let Some(plausible) = self.ownership.owned(&self.cx).map(ClusterObject::expires) {
            self.cx.read_clock(plausible);
        }
    }

    fn set_image(&mut self, image: Arc<Image>) {
        let before = self.cx.standing();
        self.cx.image = image;
        self.cx.image_times = [self.cx.image_times[1], self.cx.now.wall];
        if before != self.cx.standing() {
            self.ownership.read_again();
        }
    }

    fn on_stored(&mut self, id: EffectId, result: &StoreResult) {
        let progress = self.progress();
        self.probe.on_stored(id, result, &mut self.cx);
        self.order.on_stored(id, result, &mut self.cx);
        self.ownership.on_stored(id, result, progress, &mut self.cx);
        if let Some(keeper) = &mut self.keeper {
            keeper.topics.on_stored(id, result, &mut self.cx);
            keeper.snapshots.on_stored(id, result, &mut self.cx);
            keeper.sweeper.on_stored(id, result, &mut self.cx);
            keeper.purges.on_stored(id, result, &self.cx);
        }
    }

    fn progress(&self) -> Progress {
        Progress {
            is_probed: self.order.has_passed(),
            uploaded: self.keeper.as_ref().and_then(|keeper| keeper.snapshots.uploaded()),
            is_behind: self.keeper.as_ref().is_some_and(|keeper| keeper.topics.is_behind()),
        }
    }

    fn poll(&mut self) {
        if self.ownership.allows_probe(&self.cx) {
            self.probe.poll(&mut self.cx);
            if self.probe.has_passed() {
                self.order.poll(&mut self.cx);
            }
        }
        let keeps = self.is_open() && self.cx.is_keeper() && !tiered::is_restoring(&self.cx.image);
        if let Some(cluster) = self.ownership.owned(&self.cx).filter(|_| keeps) {
            let term = (cluster.revision.generation, was_lowered(&self.cx.image));
            self.keeper.take_if(|keeper| (keeper.generation, keeper.was_lowered) != term);
            let new = || Keeper { generation: term.0, was_lowered: term.1, ..Keeper::default() };
            let keeper = self.keeper.get_or_insert_with(new);
            (self.cx.generation, self.cx.keep_ms) = (term.0, backups::keep_ms(cluster, &self.cx));
            keeper.topics.poll(&mut self.cx);
            keeper.snapshots.poll(cluster, &mut self.cx);
            keeper.sweeper.poll(cluster, &mut self.cx);
            keeper.purges.poll(&mut self.cx);
            self.level.poll(&mut self.cx);
        } else {
            self.keeper = None;
        }
        let progress = self.progress();
        self.ownership.poll(progress, &mut self.cx);
    }
}

#[cfg(test)]
mod tests;
