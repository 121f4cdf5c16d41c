//! Starts, replaces and cancels reassignments (KIP-455). While one runs, a partition has its old
//! and its new replicas; the builder completes it in the change that makes it ready.

use crate::id::TopicPartition;
use crate::metadata::image::ReplicaLoad;
use crate::metadata::record::BrokerId;
use crate::metadata::refusal::PlacementFault;
use crate::quorum::draft::Draft;
use crate::quorum::notice::ChangeCause;
use crate::quorum::partitions::brokers::check_assignment;
use crate::quorum::partitions::builder::{ElectionKind, Target, without};
use crate::quorum::partitions::planner::{Partition, Plan, Planner};
use crate::quorum::partitions::writer::Summary;
use crate::quorum::request::{ControllerError, Reassignments, Refused};

/// AlterPartitionReassignments.
pub fn reassign(draft: &mut Draft<'_>, request: &Reassignments) -> Vec<Result<(), Refused>> {
    let mut summary = Summary::default();
    let results = request.targets.iter().map(|(id, replicas)| {
        let plan = plan(&Planner::new(draft), *id, replicas.as_deref(), request.may_change_factor);
        plan.map(|plan| plan.into_iter().for_each(|plan| summary.write(draft, plan)))
    });
    let results = results.collect();
    summary.log(draft, ChangeCause::Reassignment);
    results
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
    let bytes = ReplicaLoad::of_one(replicas.len()).bytes();
    for broker in without(replicas, partition.state.replicas) {
        let needed = planner.image.replica_load(broker).bytes() + bytes;
        let limit = planner.fitness.replica_memory(broker);
        if needed > limit && !partition.topic.is_internal() {
            let fault = PlacementFault::NoMemory { broker, needed, limit };
            return Err(Refused::new(ControllerError::PolicyViolation, fault.to_string()));
        }
    }
    Ok(start(planner, &partition, replicas))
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

fn cancel(planner: &Planner<'_>, partition: &Partition<'_>) -> Result<Option<Plan>, Refused> {
    let state = &partition.state;
    if state.adding.is_empty() && state.removing.is_empty() {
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
