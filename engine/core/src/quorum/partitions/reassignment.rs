//! Starts, replaces and cancels reassignments (KIP-455). While one runs, a partition has its old
//! and its new replicas; the builder completes it in the change that makes it ready. Each start and
//! each cancellation is recorded as the partition's [`LastMove`].

use crate::id::{Timestamp, TopicPartition};
use crate::metadata::image::{LastMove, Reason, ReplicaLoad};
use crate::metadata::record::BrokerId;
use crate::metadata::refusal::PlacementFault;
use crate::metadata::{Image, Record};
use crate::quorum::draft::Draft;
use crate::quorum::notice::ChangeCause;
use crate::quorum::partitions::brokers::check_assignment;
use crate::quorum::partitions::builder::{ElectionKind, Target, without};
use crate::quorum::partitions::elections::bounded;
use crate::quorum::partitions::planner::{Partition, Plan, Planner};
use crate::quorum::partitions::writer::{Summary, write_all};
use crate::quorum::request::{ControllerError, Reassignments, Refused};

/// Milliseconds within which a request for the present replicas counts as a repetition.
const REPETITION_MS: i64 = 3_600_000;

/// AlterPartitionReassignments.
pub fn reassign(
    draft: &mut Draft<'_>,
    request: &Reassignments,
    now: Timestamp,
) -> Vec<Result<(), Refused>> {
    let mut summary = Summary::default();
    let results = request.targets.iter().map(|(id, replicas)| {
        let plan = plan(&Planner::new(draft), *id, replicas.as_deref(), request.may_change_factor);
        if let Some(plan) = plan? {
            let last = last_move(draft.image(), &plan, (Reason::Operator, request.rate), now);
            summary.write_after(draft, Some(last), plan);
        } else if let Some(record) = confirmation(draft.image(), *id, request.rate, now) {
            draft.write(record);
        }
        Ok(())
    });
    let results = results.collect();
    summary.log(draft, ChangeCause::Reassignment);
    results
}

/// A request that changes nothing still says where an operator wants the partition, so the
/// autopilot must leave it there. A repetition writes nothing.
fn confirmation(
    image: &Image,
    id: TopicPartition,
    rate: Option<u64>,
    now: Timestamp,
) -> Option<Record> {
    let state = image.partition(id)?;
    let is_repeated = match state.adding.first() {
        Some(new) => image.move_to(id, *new).is_some_and(|last| last.reason == Reason::Operator),
        None => image.last_move(id).is_some_and(|last| {
            last.reason == Reason::Operator && now.0.saturating_sub(last.at.0) < REPETITION_MS
        }),
    };
    let rate = rate.filter(|_| !state.adding.is_empty());
    let (at, before) = (time_of(image, rate, now), without(state.replicas, state.adding));
    (!is_repeated).then(|| LastMove { reason: Reason::Operator, at, rate, before }.record(id))
}

/// Gives the operators' reassignments in progress this rate, or none.
pub fn throttle_moves(draft: &mut Draft<'_>, rate: Option<u64>, now: Timestamp) {
    let image = draft.image();
    let (at, shared) = (time_of(image, rate, now), image.move_rate().map(|(rate, _)| rate));
    let is_current = |last: &LastMove| last.rate == rate && (rate.is_none() || shared == rate);
    let records = Partition::all(image).filter_map(|one| {
        let before = match image.move_to(one.id(), *one.state.adding.first()?) {
            Some(last) if last.reason != Reason::Operator || is_current(last) => return None,
            Some(last) => last.before.clone(),
            // Another kind of controller has begun it.
            None => without(one.state.replicas, one.state.adding),
        };
        Some(LastMove { reason: Reason::Operator, at, rate, before }.record(one.id()))
    });
    Vec::from_iter(records).into_iter().for_each(|record| draft.write(record));
}

/// Completes a bounded number of the reassignments that have waited only for a higher
/// `min.insync.replicas` than the present one. Returns whether more remain.
pub fn complete_moves(draft: &mut Draft<'_>) -> bool {
    let planner = Planner::new(draft);
    let moving = Partition::all(planner.image).filter(|one| !one.state.removing.is_empty());
    let led = moving.filter(|one| !one.is_offline());
    let (plans, has_more) = bounded(led.filter_map(|it| planner.plan(&it, Target::of(&it.state))));
    write_all(draft, ChangeCause::Reassignment, plans);
    has_more
}

/// Whether any partition is being reassigned.
#[must_use]
pub fn has_reassignments(image: &Image) -> bool {
    Partition::all(image).any(|one| one.is_reassigning())
}

/// The record that goes with a planned start or cancellation. Only a move that copies has a rate.
pub(super) fn last_move(
    image: &Image,
    plan: &Plan,
    (reason, rate): (Reason, Option<u64>),
    now: Timestamp,
) -> Record {
    let change = &plan.built.change;
    let id = TopicPartition { topic: change.topic, index: change.index };
    let state = image.partition(id).expect("a planned partition exists");
    let (replicas, adding) = match change.replicas.as_ref().map(|change| &change.lists) {
        Some([_, replicas, _, adding, ..]) => (replicas.as_deref(), adding.as_deref()),
        None => (None, None),
    };
    let (replicas, adding) = (replicas.unwrap_or(state.replicas), adding.unwrap_or(state.adding));
    let mut before = without(state.replicas, if adding.is_empty() { state.adding } else { adding });
    before.retain(|id| adding.is_empty() || replicas.contains(id));
    let rate = rate.filter(|_| !adding.is_empty());
    LastMove { reason, at: time_of(image, rate, now), rate, before }.record(id)
}

/// Brokers apply the rate of the latest move, so a new rate must be the latest even if the previous
/// controller's clock was ahead.
fn time_of(image: &Image, rate: Option<u64>, now: Timestamp) -> Timestamp {
    match image.move_rate().zip(rate) {
        Some(((old, since), new)) if old != new => now.max(Timestamp(since.0.saturating_add(1))),
        _ => now,
    }
}

fn plan(
    planner: &Planner<'_>,
    id: TopicPartition,
    replicas: Option<&[BrokerId]>,
    may_change_factor: bool,
) -> Result<Option<Plan>, Refused> {
    let partition = Partition::named(planner.image, id)?;
    let Some(replicas) = replicas else { return cancel(planner, &partition) };
    check_assignment(planner.image, replicas).map_err(invalid)?;
    let factor = without(partition.state.replicas, partition.state.removing).len();
    if !may_change_factor && replicas.len() != factor {
        let message = format!(
            "The replication factor would change from {factor} to {}, which the request disallows.",
            replicas.len()
        );
        return Err(Refused::new(ControllerError::InvalidReplicationFactor, message));
    }
    check_memory(planner, &partition, replicas)?;
    Ok(start(planner, &partition, replicas))
}

/// Refuses new replicas beyond the `replica.memory.bytes` of their brokers.
pub(super) fn check_memory(
    planner: &Planner<'_>,
    partition: &Partition<'_>,
    replicas: &[BrokerId],
) -> Result<(), Refused> {
    let bytes = ReplicaLoad::of_one(replicas.len()).bytes();
    for broker in without(replicas, partition.state.replicas) {
        let needed = planner.image.replica_load(broker).bytes() + bytes;
        let limit = planner.fitness.replica_memory(broker);
        if needed > limit && !partition.topic.is_internal() {
            let fault = PlacementFault::NoMemory { broker, needed, limit };
            return Err(Refused::new(ControllerError::PolicyViolation, fault.to_string()));
        }
    }
    Ok(())
}

fn start(planner: &Planner<'_>, partition: &Partition<'_>, wanted: &[BrokerId]) -> Option<Plan> {
    let state = &partition.state;
    let mut removing = without(state.replicas, wanted);
    let mut adding = without(wanted, state.replicas);
    // Kafka keeps each list of a running reassignment whole if the new one is empty. It then
    // removes a wanted replica, or waits forever for one that it both adds and removes.
    if adding.is_empty() {
        adding = without(state.adding, &removing);
    }
    removing.sort_unstable();
    adding.sort_unstable();
    let replicas = &[wanted, &removing].concat();
    let target = Target { replicas, removing: &removing, adding: &adding, ..Target::of(state) };
    planner.plan(partition, target)
}

pub(super) fn cancel(
    planner: &Planner<'_>,
    partition: &Partition<'_>,
) -> Result<Option<Plan>, Refused> {
    let state = &partition.state;
    if !partition.is_reassigning() {
        return Err(Refused::new(ControllerError::NoReassignmentInProgress, ""));
    }
    let election = planner.election(partition.topic);
    let replicas = without(state.replicas, state.adding);
    let mut isr = without(state.isr, state.adding);
    let forced = match replicas.first() {
        None => return Err(invalid("The partition has only the replicas that are being added.")),
        Some(_) if !isr.is_empty() => None,
        Some(first) if election == ElectionKind::Unclean => Some(*first),
        Some(_) => {
            return Err(invalid(
                "No original replica is in the ISR, so cancelling needs an unclean election. Wait \
                 for one to catch up, or set unclean.leader.election.enable for the topic.",
            ));
        }
    };
    isr.extend(forced);
    let (isr, replicas) = (&isr[..], &replicas[..]);
    let target =
        Target { election, isr, replicas, removing: &[], adding: &[], ..Target::of(state) };
    let mut plan = planner.plan(partition, target);
    // The builder takes the forced member of the ISR for a complete replica.
    if let Some(plan) = &mut plan
        && let Some(forced) = forced.filter(|id| !state.eligible_leaders.contains(id))
    {
        plan.unclean.get_or_insert_with(|| (partition.topic.name.clone(), forced));
    }
    Ok(plan)
}

fn invalid(message: impl Into<String>) -> Refused {
    Refused::new(ControllerError::InvalidReplicaAssignment, message)
}
