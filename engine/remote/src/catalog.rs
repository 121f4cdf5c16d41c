//! One broker's relation to the store as a whole: see `docs/design/tiering.md`.
//!
//! Every broker verifies the store (`probe`, `order`, `ownership`). The keeper, which is the lowest
//! unfenced broker, also writes `topics` and `snapshots`, and runs the `sweeper`. Two brokers may
//! both act as the keeper: every write is conditional or idempotent.

mod context;
mod marks;
mod order;
mod ownership;
mod probe;
mod problem;
mod snapshots;
mod sweeper;
mod topics;

use std::sync::Arc;

use corelog_base::id::{EffectId, Instant, Now};
use corelog_metadata::metadata::Image;
use corelog_metadata::tiered;

use self::context::Context;
pub use self::context::{CLAIMED, DEFAULT_KEEP_MS, Input, Output, Settings};
use self::order::OrderProbe;
use self::ownership::{Ownership, Progress};
use self::probe::Probe;
pub use self::problem::Problem;
use self::snapshots::Snapshots;
pub use self::snapshots::encode_snapshot;
use self::sweeper::Sweeper;
use self::topics::Topics;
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
    keeper: Option<Keeper>,
}

/// The keeper's work in one generation of the store.
#[derive(Debug, Default)]
struct Keeper {
    generation: u32,
    topics: Topics,
    snapshots: Snapshots,
    sweeper: Sweeper,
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
            all.extend(keeper.sweeper.problems(&self.cx));
        }
        all.dedup();
        all
    }

    /// The age of the oldest admin change that no snapshot has; 0 except on the keeper.
    #[must_use]
    pub fn unsaved_ms(&self, now: Now) -> u64 {
        let since = self.keeper.as_ref().and_then(|keeper| keeper.snapshots.unsaved_since());
        since.map_or(0, |since| now.instant.ms_since(since))
    }

    /// Takes one input, and returns what the host must do.
    pub fn handle(&mut self, now: Now, input: Input) -> Vec<Output> {
        self.cx.now = now;
        match input {
            Input::Tick => {}
            Input::Image(image) => self.latest = Some(image),
            Input::Stored(id, result) => self.on_stored(id, &result),
            Input::Configured(id, result) => {
                self.ownership.on_configured(id, &result, &mut self.cx);
                if let Some(keeper) = &mut self.keeper {
                    keeper.sweeper.on_configured(id, &result, &self.cx);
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

    fn set_image(&mut self, image: Arc<Image>) {
        let before = self.cx.standing();
        self.cx.image = image;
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
            keeper.topics.on_stored(id, result, keeper.generation, &mut self.cx);
            keeper.snapshots.on_stored(id, result, &mut self.cx);
            keeper.sweeper.on_stored(id, result, &mut self.cx);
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
            let generation = cluster.revision.generation;
            self.keeper.take_if(|keeper| keeper.generation != generation);
            let keeper =
                self.keeper.get_or_insert_with(|| Keeper { generation, ..Keeper::default() });
            keeper.topics.poll(&mut self.cx);
            keeper.snapshots.poll(cluster, &mut self.cx);
            keeper.sweeper.poll(&mut self.cx);
        } else {
            self.keeper = None;
        }
        let progress = self.progress();
        self.ownership.poll(progress, &mut self.cx);
    }
}

#[cfg(test)]
mod tests;
