//! Requests of brokers about one partition: AlterPartition and AssignReplicasToDirs.

use crate::id::{BrokerEpoch, TopicPartition};
use crate::io::peer::{CommittedIsr, IsrChange, PeerError};
use crate::metadata::image::PartitionState;
use crate::metadata::record::{
    BrokerId, ConfigResource, DirectoryId, LeaderRecovery, PartitionChange,
};
use crate::metadata::{Image, Record, holds};
use crate::quorum::draft::Draft;
use crate::quorum::partitions::brokers::is_online;
use crate::quorum::partitions::builder::Target;
use crate::quorum::partitions::planner::{Partition, Planner};
use crate::quorum::partitions::writer::write;
use crate::settings::controller::MIN_ISR;

/// One partition of AlterPartition.
///
/// # Errors
///
/// Kafka's error for the partition. With [`PeerError::NewLeaderElected`] the change is written: it
/// has completed a reassignment that removes the leader, or given a drained leader a successor.
pub fn alter_isr(
    draft: &mut Draft<'_>,
    leader: BrokerId,
    change: &IsrChange,
) -> Result<CommittedIsr, PeerError> {
    let planner = Planner::new(draft);
    let partition = Partition::get(planner.image, change.partition)?;
    check_epochs(&partition.state, leader, change)?;
    let isr = match checked_isr(planner.image, &partition.state, change) {
        Err(error @ PeerError::IneligibleReplica) => return Err(refuse_isr(draft, change, error)),
        checked => checked?,
    };
    let target = Target {
        election: planner.election(partition.topic),
        isr: &isr,
        recovery: change.recovery,
        ..Target::of(&partition.state)
    };
    if change.recovery == LeaderRecovery::Recovered
        && let Some(release) = holds::release(planner.image, change.partition, change.leader_epoch)
    {
        draft.write(release);
    } else if let Some(plan) = planner.plan(&partition, target) {
        write(draft, plan);
    }
    let state = Partition::get(draft.image(), change.partition)?.state;
    if state.leader != leader {
        return Err(PeerError::NewLeaderElected);
    }
    Ok(CommittedIsr {
        leader,
        leader_epoch: state.epochs.leader,
        partition_epoch: state.epochs.partition,
        isr: state.isr.to_vec(),
        recovery: state.recovery,
    })
}

/// Refuses a current change for a reason that can pass. Its leader then stops waiting for the
/// replicas that it adds, so a new partition epoch voids the attempts that are still on their way.
pub fn refuse_isr(draft: &mut Draft<'_>, change: &IsrChange, error: PeerError) -> PeerError {
    let TopicPartition { topic, index } = change.partition;
    let state = draft.image().partition(change.partition);
    if state.is_some_and(|state| change.isr.iter().any(|(id, _)| !state.isr.contains(id))) {
        draft.write(Record::PartitionChange(PartitionChange::of(topic, index)));
    }
    error
}

/// Whether a current change resizes an ISR to below its minimum, with replicas left in the ELR.
#[must_use]
pub fn relies_on_minimum(draft: &Draft<'_>, change: &IsrChange) -> bool {
    let planner = Planner::new(draft);
    let omits = |id: &BrokerId| change.isr.iter().all(|(kept, _)| kept != id);
    Partition::get(planner.image, change.partition).is_ok_and(|one| {
        let grows = change.isr.len() > one.state.isr.len();
        change.isr.len() < planner.min_isr(&one)
            && (one.state.isr.iter().any(omits)
                || grows && one.state.eligible_leaders.iter().any(omits))
            && one.state.epochs.partition == change.partition_epoch
    })
}

/// Whether a record may change `min.insync.replicas` of a partition of the image.
#[must_use]
pub fn changes_minimum(image: &Image, record: &Record) -> bool {
    match record {
        Record::Config(config) if config.name == MIN_ISR => {
            config.resource != ConfigResource::Topic || image.topic(&config.resource_name).is_some()
        }
        // An unset minimum can rise when a reassignment has added its replicas.
        Record::PartitionChange(change) => {
            let lists = change.replicas.as_ref().map(|change| &change.lists);
            matches!(lists, Some([_, _, _, Some(_adding), ..]))
                && !image.broker_configs(None).contains_key(MIN_ISR)
                && image
                    .topic_by_id(change.topic)
                    .is_some_and(|it| !it.configs.contains_key(MIN_ISR))
        }
        _ => false,
    }
}

fn check_epochs(
    state: &PartitionState<'_>,
    leader: BrokerId,
    change: &IsrChange,
) -> Result<(), PeerError> {
    let epochs = state.epochs;
    if change.leader_epoch > epochs.leader || change.partition_epoch > epochs.partition {
        // The broker has seen records of a newer active controller.
        Err(PeerError::NotController)
    } else if change.leader_epoch < epochs.leader {
        Err(PeerError::FencedLeaderEpoch)
    } else if leader != state.leader {
        Err(PeerError::InvalidRequest)
    } else if change.partition_epoch < epochs.partition {
        Err(PeerError::InvalidUpdateVersion)
    } else {
        Ok(())
    }
}

fn checked_isr(
    image: &Image,
    state: &PartitionState<'_>,
    change: &IsrChange,
) -> Result<Vec<BrokerId>, PeerError> {
    let mut isr = Vec::new();
    for (id, _) in &change.isr {
        if !state.replicas.contains(id) || isr.contains(id) {
            return Err(PeerError::InvalidRequest);
        }
        isr.push(*id);
    }
    // A recovering leader has no followers in its ISR, and a recovery cannot start again.
    let is_recovery_valid = change.recovery == LeaderRecovery::Recovered
        || state.recovery.is_recovering() && isr.len() == 1;
    if !isr.contains(&state.leader) || !is_recovery_valid {
        return Err(PeerError::InvalidRequest);
    }
    let is_eligible = |(id, epoch): &(BrokerId, BrokerEpoch)| {
        let broker = image.broker(*id).filter(|broker| broker.is_active());
        broker.is_some_and(|broker| *epoch == broker.epoch || *epoch == BrokerEpoch::NONE)
    };
    if change.isr.iter().all(is_eligible) { Ok(isr) } else { Err(PeerError::IneligibleReplica) }
}

/// One partition of AssignReplicasToDirs. A replica in a directory that its broker has not
/// registered is offline, and leaves the ISR.
///
/// # Errors
///
/// Kafka's error for the partition.
pub fn assign_directory(
    draft: &mut Draft<'_>,
    broker: BrokerId,
    partition: TopicPartition,
    directory: DirectoryId,
) -> Result<(), PeerError> {
    let before = Partition::get(draft.image(), partition)?;
    if !before.state.replicas.contains(&broker) {
        return Err(PeerError::NotLeaderOrFollower);
    }
    let target = Target { directory: Some((broker, directory)), ..Target::of(&before.state) };
    if let Some(plan) = Planner::new(draft).plan(&before, target) {
        write(draft, plan);
    }
    if !draft.image().broker(broker).is_some_and(|broker| is_online(broker, directory)) {
        let moved = Partition::get(draft.image(), partition)?;
        if let Some(plan) = Planner::new(draft).plan_removal(&moved, &[broker], false) {
            write(draft, plan);
        }
    }
    Ok(())
}
