//! A broker, or some of its directories, leaves its partitions.

use crate::metadata::record::{BrokerId, DirectoryId, HoldReason, LeaderRecovery, PartitionChange};
use crate::metadata::{Image, Record, holds};
use crate::quorum::draft::Draft;
use crate::quorum::notice::ChangeCause;
use crate::quorum::partitions::planner::{Partition, Planner};
use crate::quorum::partitions::writer::write_all;
use crate::tiered;

/// Why a broker leaves its partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Departure {
    /// It is fenced, or shuts down, or has restarted without losing a record.
    Clean,
    /// It may have lost records, or is unregistered, so it leaves the ELRs too.
    Unclean,
}

/// Takes a broker out of its ISRs and moves its leaderships, whatever its registration says.
pub fn remove_broker(draft: &mut Draft<'_>, broker: BrokerId, departure: Departure) {
    remove_brokers(draft, &[broker], departure);
}

/// The same for brokers that leave at once, so that all of them stay eligible where none is left.
pub fn remove_brokers(draft: &mut Draft<'_>, brokers: &[BrokerId], departure: Departure) {
    assert!(departure == Departure::Clean || brokers.len() == 1, "{brokers:?} leave uncleanly");
    let has_any = |ids: &[BrokerId]| ids.iter().any(|id| brokers.contains(id));
    let (planner, is_unclean) = (Planner::new(draft), departure == Departure::Unclean);
    let affected = Partition::all(planner.image).filter(|Partition { state, .. }| {
        has_any(state.isr) || is_unclean && has_any(state.eligible_leaders)
    });
    let plans =
        affected.filter_map(|one| planner.plan_removal(&one, brokers, is_unclean)).collect();
    let cause = match brokers {
        [broker] => ChangeCause::Departure(*broker),
        _ => ChangeCause::Departures(brokers.len()),
    };
    write_all(draft, cause, plans);
    if is_unclean && tiered::owner(draft.image()).is_some() {
        hold_last_member(draft, brokers[0]);
    }
}

/// Without ELRs the last member stays in its ISR, and its next election looks clean.
fn hold_last_member(draft: &mut Draft<'_>, broker: BrokerId) {
    let kept = Partition::all(draft.image())
        .filter(|one| one.state.isr.contains(&broker) && tiered::is_tiered(one.topic));
    for mut change in Vec::from_iter(kept.map(|one| PartitionChange::of(one.topic.id, one.index))) {
        holds::mark(draft.image(), &mut change, LeaderRecovery::Held(HoldReason::LostFiles));
        draft.write(Record::PartitionChange(change));
    }
}

/// Takes a broker out of the ISRs of its replicas in directories that have failed.
pub fn remove_directories(draft: &mut Draft<'_>, broker: BrokerId, failed: &[DirectoryId]) {
    let planner = Planner::new(draft);
    let has_failed = |(id, directory): (BrokerId, Option<DirectoryId>)| {
        id == broker && directory.is_some_and(|directory| failed.contains(&directory))
    };
    let affected = Partition::all(planner.image).filter(|one| {
        one.state.isr.contains(&broker) && one.topic.replicas(one.index).any(has_failed)
    });
    let plans = affected.filter_map(|one| planner.plan_removal(&one, &[broker], false)).collect();
    write_all(draft, ChangeCause::FailedDirectories(broker), plans);
}

/// Whether a broker leads any partition.
#[must_use]
pub fn has_leaderships(image: &Image, broker: BrokerId) -> bool {
    Partition::all(image).any(|one| one.state.leader == broker)
}
