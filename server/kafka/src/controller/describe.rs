//! DescribeQuorum, and DescribeCluster for controllers (KIP-919).

use corelog_core::finding::{Finding, Findings, LEADERLESS};
use corelog_core::metadata::name::CLUSTER_METADATA;
use corelog_core::quorum::forming::LASTING_OUTAGE_MS;
use corelog_core::quorum::request::{
    ControllerStatus, Leader, QuorumDescription, ReplicaProgress, Request, Response,
};
use corelog_core::quorum::voters::Voter;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_cluster::{
    DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse,
};
use corelog_wire::messages::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumResponse, Listener, Node, PartitionResponse, ReplicaState,
    TopicRequest, TopicResponse,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::controller::call::{ControllerCall, ControllerHandler};
use crate::translate::ApiError;
use crate::{autopilot, findings};

/// Kafka's `EndpointType`.
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

/// How long DescribeCluster waits for an election, and the time between two looks at it.
const ELECTION_WAIT_MS: u64 = 1_000;
const POLL_MS: u64 = 5;

impl ControllerHandler for DescribeQuorumRequest {
    async fn answer(&self, call: &ControllerCall) -> Result<DescribeQuorumResponse, ApiError> {
        let is_metadata = matches!(&self.topics[..], [topic] if topic.topic_name == CLUSTER_METADATA
            && matches!(&topic.partitions[..], [part] if part.partition_index == 0));
        if !is_metadata {
            let topics = self.topics.iter().map(unknown).collect();
            return Ok(DescribeQuorumResponse { topics, ..Default::default() });
        }
        match call.ask(Request::DescribeQuorum).await {
            Ok(Response::DescribeQuorum(quorum)) => {
                let (settings, lines) = &quorum.autopilot;
                let autopilot =
                    self.include_autopilot.then(|| autopilot::state(*settings, lines.iter()));
                Ok(DescribeQuorumResponse { autopilot, ..described(&quorum) })
            }
            Ok(other) => unreachable!("DescribeQuorum has the response {other:?}"),
            Err(error) if error.code == ErrorCode::NotController => {
                let status = call.status().await?;
                let findings = findings::rows(&lasting_outage(&status));
                Ok(DescribeQuorumResponse { findings, ..not_leader(Some(&status.leader)) })
            }
            Err(error) => Err(error),
        }
    }

    fn refusal(self, error: ApiError) -> DescribeQuorumResponse {
        match error.code {
            ErrorCode::NotController => not_leader(None),
            error_code => DescribeQuorumResponse {
                error_code,
                error_message: error.message,
                ..Default::default()
            },
        }
    }

    fn is_redirect(response: &DescribeQuorumResponse) -> bool {
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.any(|part| part.error_code == ErrorCode::NotLeaderOrFollower)
    }
}

fn unknown(topic: &TopicRequest) -> TopicResponse {
    let partitions = topic.partitions.iter().map(|part| PartitionResponse {
        partition_index: part.partition_index,
        error_code: ErrorCode::UnknownTopicOrPartition,
        error_message: Some(Str::from_static("Only __cluster_metadata-0 has a quorum.")),
        ..Default::default()
    });
    TopicResponse { topic_name: topic.topic_name.clone(), partitions: partitions.collect() }
}

fn described(quorum: &QuorumDescription) -> DescribeQuorumResponse {
    let part = PartitionResponse {
        leader_id: quorum.leader.0,
        leader_epoch: quorum.epoch.0,
        high_watermark: quorum.high_watermark.0,
        current_voters: quorum.voters.iter().map(|(_, progress)| replica(progress)).collect(),
        observers: quorum.observers.iter().map(replica).collect(),
        ..Default::default()
    };
    let response = of_metadata(part, quorum.voters.iter().map(|(voter, _)| voter));
    DescribeQuorumResponse { findings: findings::rows(&quorum.findings), ..response }
}

/// Lets `corelog cluster status` tell an outage from a failover.
fn lasting_outage(status: &ControllerStatus) -> Findings {
    let mut found = Findings::default();
    if status.leaderless_ms >= LASTING_OUTAGE_MS {
        let problem = format!("no leader has been known for {} s", status.leaderless_ms / 1_000);
        found.add(Finding::fault(LEADERLESS, problem, "start the missing voters"));
    }
    found
}

/// Unlike Kafka's, it names the leader, if this node knows one.
fn not_leader(leader: Option<&Leader>) -> DescribeQuorumResponse {
    let voter = leader.and_then(|leader| leader.voter.as_ref());
    let why = "This controller does not lead the quorum; ask the leader.";
    let part = PartitionResponse {
        error_code: ErrorCode::NotLeaderOrFollower,
        error_message: Some(Str::from_static(why)),
        leader_id: voter.map_or(-1, |voter| voter.id.node.0),
        leader_epoch: leader.map_or(-1, |leader| leader.epoch.0),
        high_watermark: -1,
        ..Default::default()
    };
    of_metadata(part, voter.into_iter())
}

fn of_metadata<'a>(
    part: PartitionResponse,
    voters: impl Iterator<Item = &'a Voter>,
) -> DescribeQuorumResponse {
    let topic_name = Str::from_static(CLUSTER_METADATA);
    let topics = vec![TopicResponse { topic_name, partitions: vec![part] }];
    DescribeQuorumResponse { topics, nodes: voters.map(node).collect(), ..Default::default() }
}

fn replica(progress: &ReplicaProgress) -> ReplicaState {
    ReplicaState {
        replica_id: progress.id.node.0,
        replica_directory_id: Uuid(progress.id.directory.0),
        log_end_offset: progress.end.0,
        last_fetch_timestamp: progress.last_contact.0,
        last_caught_up_timestamp: progress.last_caught_up.0,
    }
}

fn node(voter: &Voter) -> Node {
    let listeners = voter.endpoints.iter().map(|(name, address)| Listener {
        name: Str::from(&**name),
        host: Str::from(&*address.host),
        port: address.port,
    });
    Node { node_id: voter.id.node.0, listeners: listeners.collect() }
}

/// After a response without a leader, Java's admin client does not ask again, and its call times
/// out. It asks at just that moment when a leader has handed over.
async fn status_after_election(call: &ControllerCall) -> Result<Box<ControllerStatus>, ApiError> {
    let deadline = call.quorum.now().plus_ms(ELECTION_WAIT_MS);
    loop {
        let status = call.status().await?;
        if status.leader.voter.is_some() || call.quorum.now() >= deadline {
            return Ok(status);
        }
        call.quorum.sleep(POLL_MS).await;
    }
}

fn initial_voters(call: &ControllerCall) -> Vec<DescribeClusterBroker> {
    let voters = call.quorum.initial_voters().iter().map(|(id, address)| DescribeClusterBroker {
        broker_id: id.0,
        host: Str::from(&*address.host),
        port: address.port.into(),
        ..Default::default()
    });
    voters.collect()
}

impl ControllerHandler for DescribeClusterRequest {
    async fn answer(&self, call: &ControllerCall) -> Result<DescribeClusterResponse, ApiError> {
        let Some(cluster_id) = call.quorum.cluster_id() else {
            let why = "This controller has not joined a quorum yet; start the other voters.";
            let refusal = self.clone().refusal(ApiError::new(ErrorCode::UnsupportedVersion, why));
            return Ok(DescribeClusterResponse { initial_voters: initial_voters(call), ..refusal });
        };
        if self.endpoint_type != CONTROLLERS {
            let code = match (call.version, self.endpoint_type) {
                (0, _) => ErrorCode::InvalidRequest,
                (_, BROKERS) => ErrorCode::MismatchedEndpointType,
                _ => ErrorCode::UnsupportedEndpointType,
            };
            let why = "This is a controller; ask with endpoint type 2, or ask a broker.";
            return Err(ApiError::new(code, why));
        }
        let status = status_after_election(call).await?;
        // A node that is no voter may know only the leader.
        let leader = status.leader.voter.as_ref();
        let is_unformed = status.voters.is_empty() && leader.is_none();
        let is_listed = |leader: &Voter| status.voters.iter().any(|v| v.id.node == leader.id.node);
        let voters = status.voters.iter().chain(leader.filter(|leader| !is_listed(leader)));
        let nodes = voters.filter_map(|voter| {
            call.address_of(voter).map(|address| DescribeClusterBroker {
                broker_id: voter.id.node.0,
                host: Str::from(&*address.host),
                port: address.port.into(),
                ..Default::default()
            })
        });
        Ok(DescribeClusterResponse {
            endpoint_type: CONTROLLERS,
            cluster_id: Str::from(&*cluster_id),
            controller_id: leader.map_or(-1, |voter| voter.id.node.0),
            brokers: nodes.collect(),
            initial_voters: if is_unformed { initial_voters(call) } else { Vec::new() },
            cluster_authorized_operations: call
                .access()
                .cluster_operations(self.include_cluster_authorized_operations),
            ..Default::default()
        })
    }

    fn refusal(self, error: ApiError) -> DescribeClusterResponse {
        let ApiError { code: error_code, message: error_message } = error;
        DescribeClusterResponse { error_code, error_message, ..Default::default() }
    }
}
