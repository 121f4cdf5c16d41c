//! The autopilot's moves. They were planned on an earlier image, so each is checked again.

use crate::autopilot::round::Move;
use crate::id::Timestamp;
use crate::metadata::image::Reason;
use crate::metadata::record::BrokerId;
use crate::quorum::draft::Draft;
use crate::quorum::partitions::brokers::is_cordoned;
use crate::quorum::partitions::builder::{ElectionKind, Leadership, Target, without};
use crate::quorum::partitions::planner::{Partition, Plan, Planner};
use crate::quorum::partitions::reassignment::{cancel, check_memory, last_move};
use crate::quorum::partitions::writer::write_after;

/// Writes a move together with its record, unless it is no longer valid. Returns whether it has.
pub fn begin_move(draft: &mut Draft<'_>, one: &Move, now: Timestamp) -> bool {
    let is_clean = |it: &Plan| it.built.leadership == Leadership::Clean && it.unclean.is_none();
    let Some(plan) = plan(&Planner::new(draft), one).filter(is_clean) else { return false };
    let last = last_move(draft.image(), &plan, (one.reason, None), now);
    write_after(draft, Some(last), plan);
    true
}

fn plan(planner: &Planner<'_>, one: &Move) -> Option<Plan> {
    let partition = Partition::get(planner.image, one.partition).ok()?;
    let last = match partition.state.adding.first() {
        Some(new) => planner.image.move_to(one.partition, *new),
        None => planner.image.last_move(one.partition),
    };
    let is_others =
        partition.is_reassigning() && last.is_none_or(|it| it.reason == Reason::Operator);
    if partition.state.epochs.partition != one.partition_epoch
        || partition.is_offline()
        || is_others
    {
        return None;
    }
    match &one.replicas {
        Some(wanted) if is_allowed(planner, &partition, wanted) => {
            start(planner, &partition, wanted)
        }
        Some(_) => None,
        None => cancel(planner, &partition).ok()?,
    }
}

/// A move keeps the replication factor, and adds replicas only where they are welcome now. One that
/// stays may be on any broker.
fn is_allowed(planner: &Planner<'_>, partition: &Partition<'_>, wanted: &[BrokerId]) -> bool {
    let state = &partition.state;
    let is_welcome = |id: &BrokerId| {
        let broker = planner.image.broker(*id);
        broker.is_some_and(|it| it.is_active() && !is_cordoned(it)) && !planner.is_avoided(*id)
    };
    wanted.len() == without(state.replicas, state.removing).len()
        && wanted.iter().enumerate().all(|(at, id)| !wanted[..at].contains(id))
        && without(wanted, state.replicas).iter().all(is_welcome)
        && check_memory(planner, partition, wanted).is_ok()
}

/// Unlike an operator's request, a new target drops the unfinished copies that it does not want.
/// They would count as old replicas, and could raise the default `min.insync.replicas`.
fn start(planner: &Planner<'_>, partition: &Partition<'_>, wanted: &[BrokerId]) -> Option<Plan> {
    let state = &partition.state;
    let old = without(state.replicas, &without(state.adding, state.isr));
    let mut removing = without(&old, wanted);
    let mut adding = without(wanted, &without(state.replicas, state.adding));
    removing.sort_unstable();
    adding.sort_unstable();
    let is_reordering = removing.is_empty() && adding.is_empty();
    let election = if is_reordering { ElectionKind::Preferred } else { ElectionKind::Online };
    let (replicas, removing, adding) = (&[wanted, &removing].concat(), &removing, &adding);
    planner.plan(partition, Target { election, replicas, removing, adding, ..Target::of(state) })
}
