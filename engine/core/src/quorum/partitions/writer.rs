//! Writes planned changes into the draft, and counts and logs them.

use crate::metadata::record::{BrokerId, LeaderRecovery};
use crate::metadata::{Record, holds};
use crate::quorum::draft::Draft;
use crate::quorum::notice::{ChangeCause, ControllerNotice, PartitionNotice};
use crate::quorum::partitions::planner::Plan;
use crate::tiered;

/// The unclean elections of one decision that get a line each.
pub(super) const LOGGED_UNCLEAN_ELECTIONS: u64 = if cfg!(test) { 2 } else { 20 };

pub(super) fn write(draft: &mut Draft<'_>, plan: Plan) {
    write_after(draft, None, plan);
}

/// The same in one batch with a record that precedes the change.
pub(super) fn write_after(draft: &mut Draft<'_>, first: Option<Record>, mut plan: Plan) {
    if let Some((topic, leader)) = plan.unclean {
        if plan.built.leadership.is_unclean() {
            // The record says so even if the previous leader was still recovering.
            let replicas = plan.built.change.replicas.get_or_insert_default();
            replicas.recovery.get_or_insert(LeaderRecovery::Recovering);
        }
        holds::mark(draft.image(), &mut plan.built.change, LeaderRecovery::Recovering);
        // During a restore the store has all records of a tiered partition, so none is at risk.
        let (image, change) = (draft.image(), &plan.built.change);
        if !(tiered::is_restoring(image) && tiered::has_remote_log(image, change.topic)) {
            report(draft, PartitionNotice::UncleanElection { topic, index: change.index, leader });
        }
    }
    draft.write_together(first.into_iter().chain([Record::PartitionChange(plan.built.change)]));
}

fn report(draft: &mut Draft<'_>, unclean: PartitionNotice) {
    let count = draft.count_unclean_election();
    if count <= LOGGED_UNCLEAN_ELECTIONS {
        log(draft, unclean);
    } else if count == LOGGED_UNCLEAN_ELECTIONS + 1 {
        log(draft, PartitionNotice::MoreUncleanElections);
    }
}

/// Writes changes of distinct partitions, and logs their summary.
pub(super) fn write_all(draft: &mut Draft<'_>, cause: ChangeCause, plans: Vec<Plan>) {
    let mut summary = Summary::default();
    plans.into_iter().for_each(|plan| summary.write(draft, plan));
    summary.log(draft, cause);
}

/// The counts of [`PartitionNotice::Changed`].
#[derive(Default)]
pub(super) struct Summary {
    partitions: usize,
    elected: usize,
    offline: usize,
}

impl Summary {
    pub(super) fn write(&mut self, draft: &mut Draft<'_>, plan: Plan) {
        self.write_after(draft, None, plan);
    }

    pub(super) fn write_after(&mut self, draft: &mut Draft<'_>, first: Option<Record>, plan: Plan) {
        self.partitions += 1;
        match plan.built.change.leader.filter(|leader| *leader != plan.previous_leader) {
            Some(BrokerId::NONE) => self.offline += 1,
            Some(_) => self.elected += 1,
            None => {}
        }
        write_after(draft, first, plan);
    }

    pub(super) fn log(self, draft: &mut Draft<'_>, cause: ChangeCause) {
        let Summary { partitions, elected, offline } = self;
        if partitions > 0 {
            log(draft, PartitionNotice::Changed { cause, partitions, elected, offline });
        }
    }
}

fn log(draft: &mut Draft<'_>, notice: PartitionNotice) {
    draft.notice(ControllerNotice::Partitions(notice));
}
