//! When the leader's periodic tasks are due. Those that scan all partitions to balance their
//! leaders run only after a change, so an idle cluster costs no such work.

use std::collections::{BTreeMap, BTreeSet};

use crate::autopilot::settings::{self as autopilot, Settings};
use crate::id::Instant;
use crate::metadata::record::BrokerId;
use crate::metadata::{Image, Record, changes};
use crate::quorum::partitions::avoided_nodes;
use crate::settings::controller::{ControllerSettings, MIN_ISR, UNCLEAN_ELECTION};
use crate::settings::throttle::{TEMPORARY_THROTTLE, THROTTLED_REPLICAS};

/// A periodic task of the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Task {
    /// Moves leaderships off drained and sidelined nodes.
    Drain,
    /// Acts on declined leaderships and broken links.
    HandOverUnfit,
    /// Moves leaderships to the preferred replicas.
    Balance,
    /// Elects leaders uncleanly, where topics allow it.
    ElectUncleanly,
    /// Elects leaders by the reported logs.
    CompareLogs,
    /// Hands the quorum's leadership over, if this node is drained or sidelined.
    HandOver,
    /// Removes expired delegation tokens.
    RemoveTokens,
    /// Removes old changes from the list.
    ExpireChanges,
    /// Stores the secret for the salts of unknown SCRAM users.
    AddDecoyKey,
    /// Completes the reassignments that a lower `min.insync.replicas` allows.
    CompleteMoves,
    /// Removes the throttle of a dead command.
    RemoveThrottle,
    /// Begins a round of the autopilot.
    Plan,
    /// Looks for silent voters, and for spares.
    CallRoll,
}

/// The tasks that are due at some time.
#[derive(Debug, Default)]
pub(super) struct Tasks {
    due: BTreeMap<Task, Instant>,
    drained: BTreeSet<BrokerId>,
    /// Whether any broker declines a leadership, or any link is cut.
    has_unfit: bool,
    /// Whether [`Task::RemoveThrottle`] has found nothing moving, and no config has changed since.
    pub(super) is_throttle_unused: bool,
}

/// Milliseconds between two runs of a task about drained nodes: a second by default.
pub(super) fn drain_interval_ms(settings: &ControllerSettings) -> u64 {
    (settings.short_session_ms / 3).clamp(1, 1_000)
}

/// Milliseconds between two checks whether a command's throttle is still used.
pub(super) fn throttle_grace_ms(image: &Image) -> u64 {
    (2 * Settings::of(image).interval_ms).max(10_000)
}

impl Tasks {
    /// Makes a task due at this time, unless it is due earlier.
    pub(super) fn schedule(&mut self, task: Task, at: Instant) {
        let due = self.due.entry(task).or_insert(at);
        *due = at.min(*due);
    }

    pub(super) fn is_scheduled(&self, task: Task) -> bool {
        self.due.contains_key(&task)
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.due.values().copied().min()
    }

    pub(super) fn take_due(&mut self, now: Instant) -> Option<Task> {
        let (task, _) = self.due.extract_if(.., |_, at| *at <= now).next()?;
        Some(task)
    }

    /// Schedules the tasks that a decision may have made work for. `image` is the one after it.
    pub(super) fn on_decision<'a>(
        &mut self,
        records: impl Iterator<Item = &'a Record>,
        image: &Image,
        settings: &ControllerSettings,
        now: Instant,
    ) {
        let mut has_changes = false;
        for record in records {
            match record {
                Record::Config(config) if config.name == UNCLEAN_ELECTION => {
                    self.schedule(Task::ElectUncleanly, now);
                }
                Record::ProducerIds { .. } | Record::ClientQuota(_) => {}
                Record::Other(other) if other.name() == "no_op" => {}
                Record::Config(config) => {
                    self.on_config(&config.name, image, settings, now);
                    has_changes = true;
                }
                _ => has_changes = true,
            }
        }
        if has_changes {
            self.on_change(image, settings, now);
        }
    }

    fn on_config(
        &mut self,
        name: &str,
        image: &Image,
        settings: &ControllerSettings,
        now: Instant,
    ) {
        if name == MIN_ISR {
            self.schedule(Task::CompleteMoves, now.plus_ms(drain_interval_ms(settings)));
        } else if name == TEMPORARY_THROTTLE || THROTTLED_REPLICAS.contains(&name) {
            self.is_throttle_unused = false;
            self.due.insert(Task::RemoveThrottle, now.plus_ms(throttle_grace_ms(image)));
        } else if autopilot::CONFIGS.contains(&name) {
            self.schedule(Task::Plan, now);
            self.schedule(Task::CallRoll, now);
        }
    }

    /// A leadership begins. Its predecessor may have left work for each of these tasks.
    pub(super) fn on_begin(&mut self, image: &Image, settings: &ControllerSettings, now: Instant) {
        // By then every broker that runs has found this leader.
        let soon = now.plus_ms(Settings::of(image).interval_ms.min(settings.short_session_ms));
        for task in [Task::Plan, Task::CallRoll, Task::CompleteMoves] {
            self.schedule(task, soon);
        }
        self.schedule(Task::RemoveThrottle, now.plus_ms(throttle_grace_ms(image)));
        self.on_change(image, settings, now);
    }

    /// The brokers' reports have changed, which may also allow a preferred election again.
    pub(super) fn on_fitness(
        &mut self,
        has_unfit: bool,
        image: &Image,
        settings: &ControllerSettings,
        now: Instant,
    ) {
        self.has_unfit = has_unfit;
        if has_unfit {
            self.schedule(Task::HandOverUnfit, now);
        }
        self.on_change(image, settings, now);
    }

    /// Partitions, brokers or configs may have changed.
    pub(super) fn on_change(&mut self, image: &Image, settings: &ControllerSettings, now: Instant) {
        if let Some(ms) = settings.balance_interval_ms {
            self.schedule(Task::Balance, now.plus_ms(ms));
        }
        if self.has_unfit {
            self.schedule(Task::HandOverUnfit, now.plus_ms(drain_interval_ms(settings) / 2));
        }
        if image.token_count() > 0 {
            self.schedule(Task::RemoveTokens, now.plus_ms(settings.token_check_ms.max(1)));
        }
        if image.has_changes() {
            self.schedule(Task::ExpireChanges, now.plus_ms(changes::EXPIRY_INTERVAL_MS));
        }
        let lacks_key = image.scram_credential_count() > 0 && image.decoy_key().is_none();
        if lacks_key && settings.decoy_key.is_some() {
            self.schedule(Task::AddDecoyKey, now);
        }
        let before = std::mem::replace(&mut self.drained, avoided_nodes(image));
        if !self.drained.is_empty() {
            let ms = if before == self.drained { drain_interval_ms(settings) } else { 0 };
            self.schedule(Task::Drain, now.plus_ms(ms));
        }
    }
}
