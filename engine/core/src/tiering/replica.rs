//! The state of one replica's duties, and what it reports.

use crate::finding::Finding;
use crate::id::{Instant, Offset, TopicPartition};
use crate::io::notice::remote::Stall;
use crate::io::remote::RemoteFacts;
use crate::io::role::Role;
use crate::log::Log;
use crate::metadata::image::Topic;
use crate::position::LogVersion;
use crate::storage::LogSlot;
use crate::tiered;
use crate::tiering::follower::Follower;
use crate::tiering::leader::Leader;
use crate::tiering::policy::{self, Policy};
use crate::tiering::troubles::{Duty, Troubles};
use crate::tiering::visit::Visit;

/// A shorter delay of a backup is no fault, whatever the interval.
const LEAST_LATE_MS: u64 = 10_000;

/// The longest pause between two rounds while a restore loads a tiered log.
const LOADING_ROUND_MS: u64 = 250;

/// What the duties assume. When any of it changes, they begin again, and abandon their requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Tenure {
    pub(super) slot: LogSlot,
    pub(super) version: LogVersion,
    pub(super) role: Role,
    pub(super) policy: Policy,
}

#[derive(Debug)]
enum Duties {
    Leader(Box<Leader>),
    Follower(Box<Follower>),
}

#[derive(Debug)]
pub(super) struct Replica {
    tenure: Tenure,
    duties: Duties,
    troubles: Troubles,
    next_round: Instant,
}

impl Replica {
    pub(super) fn new(tenure: Tenure) -> Replica {
        let duties = match tenure.role {
            Role::Leader { .. } | Role::Held { .. } => Duties::Leader(Box::default()),
            Role::Follower { .. } | Role::None => Duties::Follower(Box::default()),
        };
        Replica { tenure, duties, troubles: Troubles::default(), next_round: Instant(0) }
    }

    pub(super) fn tenure(&self) -> Tenure {
        self.tenure
    }

    pub(super) fn stall(&self) -> Option<&Stall> {
        self.troubles.lasting()
    }

    /// The next visit counts as a periodic one.
    pub(super) fn hasten(&mut self) {
        self.next_round = Instant(0);
    }

    pub(super) fn poll(&mut self, v: &mut Visit<'_, '_>) {
        v.is_round = self.next_round <= v.now();
        if v.is_round {
            let most = if v.policy.is_loading { LOADING_ROUND_MS } else { u64::MAX };
            self.next_round = v.now().plus_ms(v.limits().task_interval_ms.clamp(1, most));
        }
        v.wake_at(self.next_round);
        let local = v.local_start();
        if v.policy.drops_history && v.log().has_remote() {
            v.partitions.raise_start(v.slot, local);
        }
        let has_owner = tiered::owner(v.cx.placement.image()).is_some();
        match &mut self.duties {
            Duties::Leader(leader) => leader.poll(&mut self.troubles, v),
            Duties::Follower(follower) if has_owner && !v.policy.is_restoring => {
                self.troubles.attempt(Duty::Eviction, v, |v| follower.poll(v));
            }
            Duties::Follower(_) => {}
        }
        // Frees an active segment whose records are all deleted.
        if v.is_round && v.policy.is_tiered && local == v.log().watermarks().end().offset {
            v.close_segment();
        }
    }

    pub(super) fn facts(&self, log: &Log, now: Instant) -> Option<RemoteFacts> {
        let (manifest, position) = match &self.duties {
            Duties::Leader(leader) => (leader.manifest(), leader.position()),
            Duties::Follower(follower) => (follower.manifest(), None),
        };
        if !(log.is_tiered() || self.tenure.policy.uploads)
            && manifest.is_none_or(|manifest| manifest.is_vacant())
        {
            return None;
        }
        let mut facts = RemoteFacts {
            is_tiered: log.is_tiered(),
            log_start: log.log_start(),
            local_start: log.local_start(),
            total_bytes: log.size(),
            ..RemoteFacts::default()
        };
        if let Some(manifest) = manifest {
            let remote = &manifest.log;
            (facts.stored_bytes, facts.history_bytes) =
                (manifest.stored_bytes(), manifest.history.bytes());
            facts.end = Some(remote.end);
            (facts.bytes, facts.objects) = (remote.bytes, remote.object_count());
            if log.has_remote() {
                facts.total_bytes = remote.bytes + policy::bytes_from(log, remote.end, position);
            }
        }
        if let Duties::Leader(leader) = &self.duties {
            leader.add_facts(&mut facts, log, now);
        }
        Some(facts)
    }

    /// See [`Leader::unstored_from`].
    pub(super) fn unstored_from(&self) -> Option<Offset> {
        match &self.duties {
            Duties::Leader(leader) => leader.unstored_from(),
            Duties::Follower(_) => None,
        }
    }

    /// The problem and its remedy, if a change has been unsaved for two intervals, beyond the time
    /// that it must wait.
    pub(super) fn lateness(
        &self,
        interval_ms: u64,
        now: Instant,
    ) -> Option<(&'static str, &'static str)> {
        let Duties::Leader(leader) = &self.duties else { return None };
        let most = interval_ms.saturating_mul(2).max(LEAST_LATE_MS);
        let most = most.saturating_add(self.tenure.policy.longest_wait_ms());
        if leader.schedule().unsaved_ms(now) > most {
            let remedy = "follow any other finding about the store; otherwise raise \
                          remote.log.manager.copy.max.bytes.per.second or \
                          remote.log.backup.interval.ms";
            return Some(("the backup lacks records that are older than two intervals", remedy));
        }
        // Without this leader's own wait, so that a single election is no fault.
        (leader.backlog().inherited_ms() > most).then_some((
            "the backup's positions of groups or queues are older than six intervals, and each \
             new leader needs two intervals to save them",
            "let this leader run for two intervals; if restarts or elections come more often, \
             lower remote.log.backup.interval.ms",
        ))
    }

    /// The kind of its finding, if it has one.
    pub(super) fn finding_kind(&self) -> Option<&'static str> {
        Some(match self.stall()? {
            _ if matches!(self.tenure.role, Role::Held { .. }) => "remote_recovery_stalled",
            Stall::Store(..) | Stall::Unreadable(_) => "remote_upload_stalled",
            Stall::Foreign | Stall::Fenced(_) | Stall::Diverged(_) => "remote_conflict",
            Stall::Uncovered(_) | Stall::Object(..) => "remote_data_missing",
        })
    }

    pub(super) fn finding(
        &self,
        partition: TopicPartition,
        topic: Option<&Topic>,
    ) -> Option<Finding> {
        let (kind, stall) = (self.finding_kind()?, self.stall()?);
        let mut effect = "uploads or deletions wait".to_owned();
        let mut remedy = stall.remedy(topic.map_or("TOPIC", |one| &one.name), partition.index.0);
        if let Role::Held { .. } = self.tenure.role
            && let Some(state) = topic.and_then(|one| one.partition(partition.index))
        {
            effect = format!(
                "after {}, the leader serves no client until it has compared its log with the \
                 store",
                state.recovery.cause()
            );
            remedy += "; turning the topic's tiering off ends the wait, and deletes its history";
        }
        Some(Finding::fault(kind, format!("{effect}: {stall}"), remedy).of(partition))
    }
}
