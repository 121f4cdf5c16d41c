//! Moves leaderships off replicas that decline them or that their followers cannot reach, and takes
//! followers that cannot reach their leader out of the ISR.

use std::cmp::Reverse;

use crate::id::Timestamp;
use crate::metadata::record::BrokerId;
use crate::quorum::draft::Draft;
use crate::quorum::notice::ChangeCause;
use crate::quorum::partitions::brokers::is_active;
use crate::quorum::partitions::builder::{Leadership, Target, without};
use crate::quorum::partitions::elections::bounded;
use crate::quorum::partitions::planner::{Partition, Plan, Planner};
use crate::quorum::partitions::shrinks::Shrinks;
use crate::quorum::partitions::writer::write_all;

/// Changes a bounded number of partitions. Returns whether more remain.
pub fn hand_over_unfit(draft: &mut Draft<'_>, shrinks: &Shrinks, now: Timestamp) -> bool {
    let mut has_more = false;
    for cause in [ChangeCause::BrokenLinks, ChangeCause::IsolatedLeaders, ChangeCause::Declined] {
        let planner = Planner::new(draft);
        let plans = Partition::all(planner.image).filter_map(|one| match cause {
            ChangeCause::Declined => replace_declining(&planner, &one),
            ChangeCause::BrokenLinks => avoid_cuts(&planner, &one),
            // The last resort waits until `avoid_cuts` has seen every partition.
            _ if has_more => None,
            _ => {
                let has_left = |id| shrinks.has_left((one.id(), id), planner.image, now);
                replace_isolated(&planner, &one, has_left)
            }
        });
        let (plans, is_partial) = bounded(plans);
        write_all(draft, cause, plans);
        has_more |= is_partial;
    }
    has_more
}

fn replace_declining(planner: &Planner<'_>, partition: &Partition<'_>) -> Option<Plan> {
    let declines = planner.fitness.declines(partition.state.leader, partition.id());
    declines.then(|| planner.plan(partition, Target::of(&partition.state)))?
}

/// A leader stays if a sufficient majority of the ISR reaches it. Otherwise it yields only to a
/// replica that more members reach, so the same reports never move a leadership back.
fn avoid_cuts(planner: &Planner<'_>, partition: &Partition<'_>) -> Option<Plan> {
    let (fitness, state) = (planner.fitness, &partition.state);
    let members = || state.isr.iter().copied();
    let cut_off = Vec::from_iter(members().filter(|id| fitness.is_cut(*id, state.leader)));
    if cut_off.is_empty() {
        return None;
    }
    let plan = |leader: BrokerId, isr: &[BrokerId]| elect(planner, partition, leader, isr);
    let reaching = |to| Vec::from_iter(members().filter(|id| fitness.reaches(*id, to)));
    let min_isr = planner.min_isr(partition);
    let current = members().filter(|id| !fitness.is_stalled(*id, state.leader)).count();
    let must_yield = current < planner.sufficient_majority(partition);
    let mut better =
        Vec::from_iter(members().filter(|id| must_yield && reaching(*id).len() > current));
    // Otherwise one follower would get all the leaderships of a broker.
    let turn = partition.index.0 as usize % better.len().max(1);
    better.rotate_left(turn);
    better.sort_by_key(|id| (Reverse(reaching(*id).len()), planner.handicap(partition, *id)));
    let handover = better.into_iter().find_map(|successor| {
        let all = reaching(successor);
        // The old leader may not have tried its own side of the link yet.
        match without(&all, &[state.leader]) {
            rest if rest.len() >= min_isr.max(2) => plan(successor, &rest),
            _ if all.len() >= min_isr => plan(successor, &all),
            _ => plan(successor, state.isr),
        }
    });
    // An ISR below its minimum takes no writes either, and has fewer candidates.
    let rest = without(state.isr, &cut_off);
    handover.or_else(|| (current >= min_isr).then(|| plan(state.leader, &rest))?)
}

/// Replaces a leader that too few replicas reach for its ISR to have the minimum. The ISR may have
/// shrunk before all links were reported, so the replicas outside the ISR count too.
fn replace_isolated(
    planner: &Planner<'_>,
    partition: &Partition<'_>,
    has_lately_left: impl Fn(BrokerId) -> bool,
) -> Option<Plan> {
    let (fitness, state) = (planner.fitness, &partition.state);
    state.replicas.iter().find(|id| fitness.is_cut(**id, state.leader))?;
    let active = || state.replicas.iter().copied().filter(|id| is_active(planner.image, *id));
    let min_isr = planner.min_isr(partition);
    if active().filter(|id| !fitness.is_cut(*id, state.leader)).count() >= min_isr {
        return None;
    }
    // The leader may not have tried its own side of the links, so it does not count.
    let reaching =
        |to| active().filter(|id| *id != state.leader && fitness.reaches(*id, to)).count();
    let mut successors = without(state.isr, &[state.leader]);
    successors.extend(state.eligible_leaders.iter().filter(|id| has_lately_left(**id)));
    successors.retain(|id| reaching(*id) >= min_isr && !fitness.declines(*id, partition.id()));
    let turn = partition.index.0 as usize % successors.len().max(1);
    successors.rotate_left(turn);
    successors.sort_by_key(|id| {
        (!state.isr.contains(id), Reverse(reaching(*id)), planner.handicap(partition, *id))
    });
    successors.into_iter().find_map(|id| match state.isr.contains(&id) {
        true => elect(planner, partition, id, state.isr),
        false => elect(planner, partition, id, &[id]),
    })
}

/// The change to this leader and ISR, if the leader is able to lead.
fn elect(
    planner: &Planner<'_>,
    partition: &Partition<'_>,
    leader: BrokerId,
    isr: &[BrokerId],
) -> Option<Plan> {
    let target = Target { isr, ..Target::of(&partition.state) };
    let plan = planner.plan_excluding(partition, target, &without(isr, &[leader]));
    plan.filter(|plan| plan.built.leadership == Leadership::Clean)
}
