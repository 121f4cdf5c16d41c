//! AlterPartitionReassignments: with one broker, a partition can only stay where it is. Kafka's
//! rules are in `ReplicationControlManager.alterPartitionReassignments`.

use corelog_core::metadata::Image;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ReassignablePartition,
    ReassignablePartitionResponse, ReassignableTopicResponse,
};

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::forwarding::refusals::Refuse;
use crate::topics;
use crate::translate::ApiError;

impl Handler for AlterPartitionReassignmentsRequest {
    const DENIAL: Option<Denial<Self>> =
        Denial::of_cluster(|request, _, error| request.refuse(error));

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let (image, broker) = (call.broker.image(), call.broker.id());
        let mut responses = Vec::with_capacity(self.topics.len());
        for topic in self.topics {
            call.broker.shard.yield_if_needed().await;
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for partition in topic.partitions {
                call.broker.shard.yield_if_needed().await;
                let refused = reassign(&image, broker, &topic.name, &partition).err();
                let (error_code, error_message) = ApiError::fields(refused);
                partitions.push(ReassignablePartitionResponse {
                    partition_index: partition.partition_index,
                    error_code,
                    error_message,
                });
            }
            responses.push(ReassignableTopicResponse { name: topic.name, partitions });
        }
        let response = AlterPartitionReassignmentsResponse {
            allow_replication_factor_change: self.allow_replication_factor_change,
            responses,
            ..AlterPartitionReassignmentsResponse::default()
        };
        call.respond(response).await
    }
}

fn reassign(
    image: &Image,
    broker: i32,
    topic: &str,
    wanted: &ReassignablePartition,
) -> Result<(), ApiError> {
    let topic = image.topic(topic).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    topics::partition(topic, wanted.partition_index)?;
    let Some(replicas) = &wanted.replicas else {
        return Err(ErrorCode::NoReassignmentInProgress.into());
    };
    let why = match replicas[..] {
        [one] if one == broker => return Ok(()),
        [] => "A partition needs at least one replica: name its broker.".to_owned(),
        _ => match replicas.iter().find(|replica| **replica != broker) {
            Some(other) => format!("There is no broker {other}: the only one is {broker}."),
            None => format!("Name broker {broker} once."),
        },
    };
    Err(ApiError::new(ErrorCode::InvalidReplicaAssignment, why))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_stays_on_the_one_broker() {
        let image = crate::topics::tests::image_of(&[("t", 2)]);
        for (topic, partition_index, replicas, expected) in [
            ("t", 1, Some(vec![5]), None),
            ("t", 1, None, Some(ErrorCode::NoReassignmentInProgress)),
            ("t", 1, Some(vec![]), Some(ErrorCode::InvalidReplicaAssignment)),
            ("t", 1, Some(vec![5, 5]), Some(ErrorCode::InvalidReplicaAssignment)),
            ("t", 1, Some(vec![5, 6]), Some(ErrorCode::InvalidReplicaAssignment)),
            ("t", 2, Some(vec![5]), Some(ErrorCode::UnknownTopicOrPartition)),
            ("u", 0, None, Some(ErrorCode::UnknownTopicOrPartition)),
        ] {
            let wanted = ReassignablePartition { partition_index, replicas };
            let refused = reassign(&image, 5, topic, &wanted).err().map(|error| error.code);
            assert_eq!(refused, expected, "{topic} {wanted:?}");
        }
    }
}
