//! DescribeQuorum: this broker keeps the metadata alone, and leads itself. Kafka's rules are in
//! `KafkaRaftClient.handleDescribeQuorumRequest`.

use corelog_core::id::TopicPartition;
use corelog_core::io::request::{Lookup, Target};
use corelog_core::io::setup::quorum_epoch;
use corelog_core::log::Isolation;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumResponse, Listener, Node, PartitionResponse, ReplicaState,
    TopicRequest, TopicResponse,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::forwarding::refusals::Refuse;
use crate::translate::ApiError;

const METADATA: &str = "__cluster_metadata";

impl Handler for DescribeQuorumRequest {
    const DENIAL: Option<Denial<Self>> =
        Denial::of_cluster(|request, _, error| request.refuse(error));

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        if !is_metadata(&self.topics) {
            let (shard, mut topics) = (&call.broker.shard, Vec::with_capacity(self.topics.len()));
            for topic in self.topics {
                shard.yield_if_needed().await;
                let partitions = shard.map(topic.partitions, |one| unknown(one.partition_index));
                topics.push(TopicResponse {
                    partitions: partitions.await,
                    topic_name: topic.topic_name,
                });
            }
            return call.respond(DescribeQuorumResponse { topics, ..Default::default() }).await;
        }
        let topic_name = Str::from_static(METADATA);
        let topics = vec![TopicResponse { topic_name, partitions: vec![described(&call).await] }];
        let (advertised, node_id) = (&call.client.advertised, call.broker.id());
        let listener = Listener {
            name: Str::from_static("PLAINTEXT"),
            host: Str::from(&*advertised.host),
            port: advertised.port,
        };
        let nodes = vec![Node { node_id, listeners: vec![listener] }];
        call.respond(DescribeQuorumResponse { topics, nodes, ..Default::default() }).await
    }
}

/// Whether it is about the one partition that has a quorum, and nothing else.
fn is_metadata(topics: &[TopicRequest]) -> bool {
    let [topic] = topics else { return false };
    let [partition] = &topic.partitions[..] else { return false };
    *topic.topic_name == *METADATA && partition.partition_index == 0
}

fn unknown(partition_index: i32) -> PartitionResponse {
    refused(partition_index, ErrorCode::UnknownTopicOrPartition)
}

fn refused(partition_index: i32, why: ErrorCode) -> PartitionResponse {
    let (error_code, error_message) = ApiError::fields(Some(why.into()));
    PartitionResponse { partition_index, error_code, error_message, ..PartitionResponse::default() }
}

async fn described(call: &Call) -> PartitionResponse {
    let lookup = Lookup {
        partition: TopicPartition::METADATA,
        epoch: None,
        target: Target::Latest,
        isolation: Isolation::ReadUncommitted,
        reader: Default::default(),
    };
    let found = call.broker.look_up(vec![lookup]).await.pop();
    let end = found.and_then(Result::ok).and_then(|found| found.record);
    let Some((end, _)) = end else { return refused(0, ErrorCode::NotLeaderOrFollower) };
    let (identity, now) = (call.broker.shard.identity(), call.broker.shard.now().wall.0);
    let voter = ReplicaState {
        replica_id: call.broker.id(),
        replica_directory_id: Uuid(identity.directory_id),
        log_end_offset: end.0,
        last_fetch_timestamp: now,
        last_caught_up_timestamp: now,
    };
    PartitionResponse {
        leader_id: call.broker.id(),
        leader_epoch: quorum_epoch(identity.start).0,
        high_watermark: end.0,
        current_voters: vec![voter],
        ..PartitionResponse::default()
    }
}
