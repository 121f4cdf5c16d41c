//! A broker's requests about its replicas: AlterPartition and AssignReplicasToDirs. A response has
//! the shape of its request.

use corelog_core::id::{BrokerEpoch, LeaderEpoch, PartitionIndex, TopicId, TopicPartition};
use corelog_core::io::peer::{CommittedIsr, IsrChange, PeerError};
use corelog_core::metadata::Command;
use corelog_core::metadata::record::{BrokerId, DirectoryId, LeaderRecovery};
use corelog_core::quorum::request::{Request, Response};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_partition::{
    self as alter, AlterPartitionRequest, AlterPartitionResponse,
};
use corelog_wire::messages::assign_replicas_to_dirs::{
    self as assign, AssignReplicasToDirsRequest, AssignReplicasToDirsResponse,
};
use corelog_wire::uuid::Uuid;

use crate::controller::call::{ControllerCall, ControllerHandler};
use crate::tiering_commands;
use crate::translate::ApiError;
use crate::translate::controller::peer_code;

const ONE_EACH: &str = "the controller has a result for each partition";

/// A negative index becomes one that no topic has.
pub(super) fn partition(topic: Uuid, index: i32) -> TopicPartition {
    TopicPartition { topic: TopicId(topic.0), index: PartitionIndex(index.cast_unsigned()) }
}

impl ControllerHandler for AlterPartitionRequest {
    fn sender(&self, _: i16) -> Option<i32> {
        Some(self.broker_id)
    }

    async fn answer(&self, call: &ControllerCall) -> Result<AlterPartitionResponse, ApiError> {
        if let Some(command) = &self.tiering {
            let command = Command::Tiering(tiering_commands::decode(command)?);
            let tiering = match call.ask(Request::Admin(command)).await? {
                Response::Admin(result) => Some(tiering_commands::verdict(result)),
                other => unreachable!("a command has the response {other:?}"),
            };
            return Ok(AlterPartitionResponse { tiering, ..Default::default() });
        }
        let mut changes = Vec::new();
        for topic in &self.topics {
            for part in &topic.partitions {
                changes.push(change(topic.topic_id, part)?);
            }
        }
        let (broker, epoch) = (BrokerId(self.broker_id), BrokerEpoch(self.broker_epoch));
        let mut results = match call.ask(Request::AlterPartition(broker, epoch, changes)).await? {
            Response::AlterPartition(results) => results.into_iter(),
            other => unreachable!("AlterPartition has the response {other:?}"),
        };
        let mut result = |part: &alter::PartitionRequest| {
            changed(part.partition_index, results.next().expect(ONE_EACH))
        };
        let topics = self.topics.iter().map(|topic| alter::TopicResponse {
            topic_id: topic.topic_id,
            partitions: topic.partitions.iter().map(&mut result).collect(),
        });
        Ok(AlterPartitionResponse { topics: topics.collect(), ..Default::default() })
    }

    fn refusal(self, error: ApiError) -> AlterPartitionResponse {
        AlterPartitionResponse { error_code: error.code, ..Default::default() }
    }
}

/// Each version has one of the two lists of members.
fn change(topic: Uuid, part: &alter::PartitionRequest) -> Result<IsrChange, ApiError> {
    let without_epochs = part.new_isr.iter().map(|id| (BrokerId(*id), BrokerEpoch::NONE));
    let members = part.new_isr_with_epochs.iter();
    let members = members.map(|one| (BrokerId(one.broker_id), BrokerEpoch(one.broker_epoch)));
    Ok(IsrChange {
        partition: partition(topic, part.partition_index),
        leader_epoch: LeaderEpoch(part.leader_epoch),
        partition_epoch: part.partition_epoch,
        isr: without_epochs.chain(members).collect(),
        recovery: match part.leader_recovery_state {
            0 => LeaderRecovery::Recovered,
            1 => LeaderRecovery::Recovering,
            _ => return Err(ErrorCode::InvalidRequest.into()),
        },
    })
}

fn changed(index: i32, result: Result<CommittedIsr, PeerError>) -> alter::PartitionResponse {
    match result {
        Ok(state) => alter::PartitionResponse {
            partition_index: index,
            error_code: ErrorCode::None,
            leader_id: state.leader.0,
            leader_epoch: state.leader_epoch.0,
            isr: state.isr.iter().map(|id| id.0).collect(),
            leader_recovery_state: i8::from(state.recovery.is_recovering()),
            partition_epoch: state.partition_epoch,
        },
        Err(error) => alter::PartitionResponse {
            partition_index: index,
            error_code: peer_code(error),
            ..Default::default()
        },
    }
}

impl ControllerHandler for AssignReplicasToDirsRequest {
    fn sender(&self, _: i16) -> Option<i32> {
        Some(self.broker_id)
    }

    async fn answer(&self, call: &ControllerCall) -> Result<Self::Response, ApiError> {
        let mut replicas = Vec::new();
        for directory in &self.directories {
            for topic in &directory.topics {
                replicas.extend(topic.partitions.iter().map(|part| {
                    (partition(topic.topic_id, part.partition_index), DirectoryId(directory.id.0))
                }));
            }
        }
        let (broker, epoch) = (BrokerId(self.broker_id), BrokerEpoch(self.broker_epoch));
        let request = Request::AssignDirectories(broker, epoch, replicas);
        let mut results = match call.ask(request).await? {
            Response::AssignDirectories(results) => results.into_iter(),
            other => unreachable!("AssignReplicasToDirs has the response {other:?}"),
        };
        let mut result = |part: &assign::PartitionRequest| assign::PartitionResponse {
            partition_index: part.partition_index,
            error_code: results
                .next()
                .expect(ONE_EACH)
                .map_or_else(peer_code, |()| ErrorCode::None),
        };
        let mut topic = |topic: &assign::TopicRequest| assign::TopicResponse {
            topic_id: topic.topic_id,
            partitions: topic.partitions.iter().map(&mut result).collect(),
        };
        let directories = self.directories.iter().map(|directory| assign::DirectoryResponse {
            id: directory.id,
            topics: directory.topics.iter().map(&mut topic).collect(),
        });
        Ok(AssignReplicasToDirsResponse {
            directories: directories.collect(),
            ..Default::default()
        })
    }

    fn refusal(self, error: ApiError) -> AssignReplicasToDirsResponse {
        AssignReplicasToDirsResponse { error_code: error.code, ..Default::default() }
    }
}
