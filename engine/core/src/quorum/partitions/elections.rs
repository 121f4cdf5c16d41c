//! Elections that no departure causes: for offline partitions, on request, and for balance.

use crate::id::TopicPartition;
use crate::metadata::Image;
use crate::metadata::record::BrokerId;
use crate::quorum::draft::Draft;
use crate::quorum::notice::ChangeCause;
use crate::quorum::partitions::brokers::is_active;
use crate::quorum::partitions::builder::{ElectionKind, Target};
use crate::quorum::partitions::planner::{Partition, Plan, Planner};
use crate::quorum::partitions::writer::{Summary, write_all};
use crate::quorum::request::{ControllerError, Election, Refused};

/// The changes of one periodic decision, as in Kafka.
pub(super) const PERIODIC_CHANGES: usize = if cfg!(test) { 4 } else { 1_000 };

/// Elects leaders for the partitions that have none, after a broker was unfenced in the draft.
pub fn elect_for_leaderless(draft: &mut Draft<'_>) {
    let planner = Planner::new(draft);
    let offline = Partition::all(planner.image).filter(|one| may_come_online(planner.image, one));
    let plans = offline.filter_map(|one| hold(&planner, &one, planner.election(one.topic)));
    let plans: Vec<_> = plans.collect();
    let ids = plans.iter().map(|plan| &plan.built.change);
    let ids = Vec::from_iter(ids.map(|one| TopicPartition { topic: one.topic, index: one.index }));
    write_all(draft, ChangeCause::Offline, plans);
    // A reassignment may have lacked only an ISR, and no later change need come to complete it.
    let planner = Planner::new(draft);
    let elected = ids.into_iter().filter_map(|id| Partition::get(planner.image, id).ok());
    let moving = elected.filter(|one| !one.state.removing.is_empty());
    let plans = moving.filter_map(|one| hold(&planner, &one, ElectionKind::Online)).collect();
    write_all(draft, ChangeCause::Offline, plans);
}

/// Elects a bounded number of leaders uncleanly, where topics allow it. Returns whether more
/// remain.
pub fn elect_uncleanly(draft: &mut Draft<'_>) -> bool {
    let planner = Planner::new(draft);
    let offline = Partition::all(planner.image).filter(|one| may_come_online(planner.image, one));
    let allowed = offline.filter(|one| planner.election(one.topic) == ElectionKind::Unclean);
    let (plans, has_more) =
        bounded(allowed.filter_map(|one| hold(&planner, &one, ElectionKind::Unclean)));
    write_all(draft, ChangeCause::Offline, plans);
    has_more
}

/// Moves a bounded number of leaderships off drained and sidelined nodes, and with `to_preferred`
/// also to the preferred replicas. Returns whether more remain.
pub fn balance_leaders(draft: &mut Draft<'_>, to_preferred: bool) -> bool {
    let planner = Planner::new(draft);
    let Planner { image, drained, .. } = &planner;
    let is_misplaced = |one: &Partition<'_>| {
        let (leader, isr) = (one.state.leader, one.state.isr);
        let is_better = |id: &BrokerId| *id != leader && isr.contains(id) && !drained.contains(id);
        let prefers_another = || one.state.replicas.first().is_some_and(is_better);
        planner.is_avoided(leader) && isr.iter().any(is_better)
            || to_preferred && (prefers_another() || may_come_online(image, one))
    };
    let election = if to_preferred { ElectionKind::Preferred } else { ElectionKind::Online };
    let misplaced = Partition::all(image).filter(is_misplaced);
    let (plans, has_more) = bounded(misplaced.filter_map(|one| hold(&planner, &one, election)));
    write_all(draft, ChangeCause::Balance, plans);
    has_more
}

/// ElectLeaders. Without `partitions`, the result has those that needed an election.
pub fn elect(
    draft: &mut Draft<'_>,
    election: Election,
    partitions: Option<&[TopicPartition]>,
) -> Vec<(TopicPartition, Result<(), Refused>)> {
    let needing = || {
        let all = Partition::all(draft.image());
        all.filter(|one| is_needed(election, one)).map(|one| one.id()).collect()
    };
    let partitions: Vec<TopicPartition> = partitions.map_or_else(needing, <[_]>::to_vec);
    let mut summary = Summary::default();
    let results = partitions.into_iter().map(|id| {
        let plan = requested(&Planner::new(draft), election, id);
        (id, plan.map(|plan| summary.write(draft, plan)))
    });
    let results = results.collect();
    summary.log(draft, ChangeCause::Election);
    results
}

fn requested(
    planner: &Planner<'_>,
    election: Election,
    id: TopicPartition,
) -> Result<Plan, Refused> {
    let partition = Partition::named(planner.image, id)?;
    if !is_needed(election, &partition) {
        return Err(Refused::new(ControllerError::ElectionNotNeeded, ""));
    }
    match election {
        Election::Preferred => {
            hold(planner, &partition, ElectionKind::Preferred).ok_or_else(|| {
                let message = match partition.state.replicas.first() {
                    Some(id) if planner.drained.contains(id) => "The preferred replica is drained.",
                    Some(id) if planner.is_avoided(*id) => {
                        "The preferred replica is sidelined as slow."
                    }
                    Some(id) if planner.is_unfit(&partition, *id) => {
                        "The preferred replica is damaged, or another replica cannot reach it."
                    }
                    _ => "The preferred replica is offline or not in the ISR.",
                };
                Refused::new(ControllerError::PreferredLeaderNotAvailable, message)
            })
        }
        Election::Unclean => hold(planner, &partition, ElectionKind::Unclean).ok_or_else(|| {
            Refused::new(ControllerError::EligibleLeadersNotAvailable, "No replica is online.")
        }),
    }
}

fn is_needed(election: Election, partition: &Partition<'_>) -> bool {
    match election {
        Election::Preferred => partition.state.replicas.first() != Some(&partition.state.leader),
        Election::Unclean => partition.is_offline(),
    }
}

fn may_come_online(image: &Image, partition: &Partition<'_>) -> bool {
    partition.is_offline() && partition.state.replicas.iter().any(|id| is_active(image, *id))
}

fn hold(planner: &Planner<'_>, partition: &Partition<'_>, election: ElectionKind) -> Option<Plan> {
    planner.plan(partition, Target { election, ..Target::of(&partition.state) })
}

/// The plans of one periodic decision, and whether there are more.
pub(super) fn bounded(mut plans: impl Iterator<Item = Plan>) -> (Vec<Plan>, bool) {
    let first = plans.by_ref().take(PERIODIC_CHANGES).collect();
    (first, plans.next().is_some())
}
