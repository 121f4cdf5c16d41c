//! Moves leaderships off replicas that decline them or that their followers cannot reach, and takes
//! followers that cannot reach their leader out of the ISR.

use std::cmp::Reverse;

use crate::metadata::record::BrokerId;
use crate::quorum::draft::Draft;
use crate::quorum::notice::ChangeCause;
use crate::quorum::partitions::builder::{Leadership, Target, without};
use crate::quorum::partitions::elections::bounded;
use crate::quorum::partitions::planner::{Partition, Plan, Planner};
use crate::quorum::partitions::writer::write_all;

/// Changes a bounded number of partitions. Returns whether more remain.
pub fn hand_over_unfit(draft: &mut Draft<'_>) -> bool {
    let mut has_more = false;
    for cause in [ChangeCause::BrokenLinks, ChangeCause::Declined] {
        let plan = if cause == ChangeCause::Declined { replace_declining } else { avoid_cuts };
        let planner = Planner::new(draft);
        let plans = Partition::all(planner.image).filter_map(|one| plan(&planner, &one));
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
    let plan = |leader: BrokerId, isr: &[BrokerId]| {
        let (target, others) = (Target { isr, ..Target::of(state) }, without(isr, &[leader]));
        let plan = planner.plan_excluding(partition, target, &others);
        plan.filter(|plan| plan.built.leadership == Leadership::Clean)
    };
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
