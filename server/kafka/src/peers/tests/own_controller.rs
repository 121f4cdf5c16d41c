//! This broker's requests through the front of Corelog's own controller, and back.

use corelog_core::autopilot::slow::{Effort, Timings};
use corelog_core::file::SnapshotId;
use corelog_core::id::{BrokerEpoch, LeaderEpoch, Offset, ProducerId};
use corelog_core::io::fitness::Fitness;
use corelog_core::io::log_end::LogEnd;
use corelog_core::io::peer::{
    CommittedIsr, Heartbeat, HeartbeatReply, IsrChange, MetadataFetch, MetadataFetched, PeerError,
    QuorumLeader, Register, SnapshotFetch, SnapshotPiece,
};
use corelog_core::log::EpochEnd;
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::{BrokerId, DirectoryId, LeaderRecovery};
use corelog_core::metadata::registration::{Endpoint, Registration};
use corelog_core::quorum::request::{BrokerRegistration, Leader, Request, Response};

use super::*;
use crate::controller::tests::{Front, leader};
use crate::peer_versions::ControllerVersions;
use crate::peers::identity::Identity;

const BROKER: BrokerId = BrokerId(7);
const EPOCH: BrokerEpoch = BrokerEpoch(5);
const DIRECTORY: DirectoryId = DirectoryId([2; 16]);
const SNAPSHOT: SnapshotId = SnapshotId { end: Offset(8), epoch: LeaderEpoch(3) };

const FETCH: MetadataFetch = MetadataFetch {
    epoch: LeaderEpoch(5),
    offset: Offset(9),
    last_epoch: LeaderEpoch(4),
    high_watermark: None,
    directory: DIRECTORY,
    max_wait_ms: 500,
    max_bytes: 1_000,
};

impl Link for Front {
    async fn round_trip(&mut self, request: Vec<Bytes>, _: usize) -> Result<Bytes, PeerFailure> {
        let response = self.respond(Bytes::from(request.concat()).slice(4..));
        response.map_err(|why| PeerFailure::Disconnected(why.into()))
    }

    async fn offload<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        work()
    }
}

fn open(front: &mut Front, cluster_id: &str) -> Session {
    let sender = Sender { id: BROKER.0, cluster_id: cluster_id.into(), protocols: [].into() };
    ready(Session::open(sender, "c".into(), front)).unwrap()
}

fn send(front: &mut Front, request: PeerRequest) -> Outcome {
    ready(open(front, "cluster").send(request, front))
}

/// The broker sends `sent`, the controller gets `got` and gives `given`, the broker sees `seen`.
#[track_caller]
fn round_trip(sent: PeerRequest, got: Request, given: Response, seen: PeerResponse) {
    let mut front = Front::giving(Ok(given));
    assert_same(&send(&mut front, sent.clone()), &Ok(seen));
    assert_eq!(front.received(), [format!("{got:?}")]);
    let error = match got {
        Request::Fetch(..) | Request::FetchSnapshot(_) => PeerError::BrokerNotAvailable,
        _ => PeerError::NotController,
    };
    for mut front in [Front::standby(), Front::unformed()] {
        assert_same(&send(&mut front, sent.clone()), &Err(PeerFailure::Refused(error)));
    }
}

fn known_leader(port: u16) -> QuorumLeader {
    let address = Some(Address { host: "host2".into(), port });
    QuorumLeader { id: BrokerId(2), epoch: LeaderEpoch(5), address }
}

#[test]
fn the_broker_learns_the_controllers_apis_and_kraft_version() {
    let versions = ControllerVersions::default();
    assert_eq!(versions.kraft_version(), None);
    versions.set(open(&mut Front::unformed(), "cluster").versions().clone());
    assert_eq!(versions.kraft_version(), Some(1));
    assert_eq!(versions.common(ApiKey::AddRaftVoter, 0..=1), Some(0..=1));
    assert_eq!(versions.common(ApiKey::AlterUserScramCredentials, 0..=0), Some(0..=0));
    assert_eq!(versions.common(ApiKey::Vote, 0..=0), None);
}

#[test]
fn fetches_of_the_metadata_log() {
    for result in [
        Ok(MetadataFetched::Records(Offset(12), Bytes::from(vec![1; 5_000]))),
        Ok(MetadataFetched::Diverging(EpochEnd { epoch: LeaderEpoch(3), end: Offset(6) })),
        Ok(MetadataFetched::Snapshot(SNAPSHOT)),
        Err(PeerError::FencedLeaderEpoch),
    ] {
        round_trip(
            PeerRequest::FetchMetadata(FETCH),
            Request::Fetch(BROKER, FETCH),
            Response::Fetch(leader(), result.clone()),
            PeerResponse::FetchMetadata(known_leader(9093), result),
        );
    }
}

#[test]
fn a_fetch_names_the_leader_on_its_own_listener_or_none() {
    let unknown = QuorumLeader { id: BrokerId::NONE, epoch: LeaderEpoch(5), address: None };
    for (leader, seen, error) in [
        (leader(), known_leader(9094), PeerError::NotLeaderOrFollower),
        (Leader { voter: None, ..leader() }, unknown, PeerError::BrokerNotAvailable),
    ] {
        let mut front = Front::giving(Ok(Response::Fetch(leader, Err(error))));
        front.listener = 1;
        let outcome = send(&mut front, PeerRequest::FetchMetadata(FETCH));
        assert_same(&outcome, &Ok(PeerResponse::FetchMetadata(seen, Err(error))));
    }
}

#[test]
fn pieces_of_a_snapshot() {
    let fetch = SnapshotFetch {
        epoch: LeaderEpoch(5),
        snapshot: SNAPSHOT,
        position: 4,
        directory: DIRECTORY,
        max_bytes: 3,
    };
    let piece = SnapshotPiece { size: 10, position: 4, bytes: Bytes::from_static(b"abc") };
    for result in [Ok(piece), Err(PeerError::SnapshotNotFound)] {
        round_trip(
            PeerRequest::FetchSnapshot(fetch),
            Request::FetchSnapshot(fetch),
            Response::FetchSnapshot(leader(), result.clone()),
            PeerResponse::FetchSnapshot(known_leader(9093), result),
        );
    }
    let mut front = Front::standby();
    let outcome = ready(open(&mut front, "x").send(PeerRequest::FetchSnapshot(fetch), &mut front));
    assert_same(&outcome, &Err(PeerFailure::Refused(PeerError::InconsistentClusterId)));
}

fn log_end(has_stayed_up: bool) -> LogEnd {
    LogEnd {
        partition: corelog_core::id::TopicPartition::METADATA,
        leader_epoch: LeaderEpoch(5),
        end: Offset(8),
        high_watermark: Offset(7),
        epochs: vec![(LeaderEpoch(1), Offset(2)), (LeaderEpoch(3), Offset(6))],
        has_stayed_up,
    }
}

#[test]
fn registration() {
    let endpoint = Endpoint { name: "IN".into(), host: "h".into(), port: 9092 };
    for previous_epoch in [None, Some(BrokerEpoch(0))] {
        let sent = Register {
            registration: Registration {
                endpoints: vec![endpoint.clone()],
                rack: Some("r".into()),
            },
            incarnation: [1; 16],
            features: vec![("kraft.version", 0..=1)],
            directories: vec![DIRECTORY],
            previous_epoch,
            has_previous_ended: previous_epoch.is_some(),
        };
        let got = BrokerRegistration {
            id: BROKER,
            incarnation: [1; 16],
            endpoints: vec![(endpoint.clone(), 0)],
            rack: Some("r".into()),
            features: vec![("kraft.version".into(), 0..=1)],
            directories: vec![DIRECTORY],
            previous_epoch,
            has_previous_ended: previous_epoch.is_some(),
        };
        let (sent, got) = (PeerRequest::Register(Box::new(sent)), Request::Register(Box::new(got)));
        round_trip(sent, got, Response::Register(EPOCH), PeerResponse::Register(EPOCH));
    }
}

#[test]
fn heartbeat_and_producer_ids() {
    for flag in [false, true] {
        let heartbeat = Heartbeat {
            epoch: EPOCH,
            metadata_offset: Offset(9),
            wants_fence: flag,
            wants_shutdown: !flag,
            log_ends: vec![log_end(flag)],
            report: Some(Default::default()),
            timings: Timings {
                delays: vec![(BrokerId(2), 7), (BrokerId(3), u32::MAX)],
                effort: flag.then_some(Effort {
                    write_us: Some(0),
                    traffic: 9,
                    is_catching_up: true,
                }),
            },
            fitness: Fitness {
                declined: [Default::default()].into(),
                declines_all: flag,
                replica_memory: flag.then_some(1 << 40),
                unreachable: [2, 3].map(BrokerId).into(),
                stalled: [BrokerId(3)].into(),
            },
            offline_directories: vec![DIRECTORY],
            cordoned_directories: flag.then(Vec::new),
        };
        let reply = HeartbeatReply {
            is_caught_up: true,
            is_fenced: flag,
            should_shut_down: !flag,
            activation: flag.then_some(Offset(4)),
        };
        round_trip(
            PeerRequest::Heartbeat(heartbeat.clone()),
            Request::Heartbeat(BROKER, heartbeat),
            Response::Heartbeat(reply),
            PeerResponse::Heartbeat(reply),
        );
    }
    round_trip(
        PeerRequest::AllocateProducerIds(EPOCH),
        Request::AllocateProducerIds(BROKER, EPOCH),
        Response::AllocateProducerIds(ProducerId(20), 10),
        PeerResponse::AllocateProducerIds(ProducerId(20), 10),
    );
}

#[test]
fn each_partition_gets_its_own_result() {
    let partitions = [partition(1, 4), partition(1, 0), partition(2, 1)];
    let changes = partitions.map(|partition| IsrChange {
        partition,
        leader_epoch: LeaderEpoch(3),
        partition_epoch: 8,
        isr: vec![(BROKER, EPOCH), (BrokerId(2), BrokerEpoch::NONE)],
        recovery: LeaderRecovery::Recovering,
    });
    let committed = CommittedIsr {
        leader: BROKER,
        leader_epoch: LeaderEpoch(3),
        partition_epoch: 9,
        isr: vec![BROKER, BrokerId(2)],
        recovery: LeaderRecovery::Recovering,
    };
    let results =
        [Err(PeerError::IneligibleReplica), Ok(committed), Err(PeerError::UnknownTopicId)];
    round_trip(
        PeerRequest::AlterPartition(EPOCH, changes.to_vec()),
        Request::AlterPartition(BROKER, EPOCH, changes.to_vec()),
        Response::AlterPartition(results.to_vec()),
        PeerResponse::AlterPartition(partitions.into_iter().zip(results).collect()),
    );
    let replicas: Vec<_> =
        partitions.into_iter().zip([1, 2, 2].map(|id| DirectoryId([id; 16]))).collect();
    let results = [Ok(()), Err(PeerError::NotLeaderOrFollower), Ok(())];
    round_trip(
        PeerRequest::AssignDirectories(EPOCH, replicas.clone()),
        Request::AssignDirectories(BROKER, EPOCH, replicas),
        Response::AssignDirectories(results.to_vec()),
        PeerResponse::AssignDirectories(partitions.into_iter().zip(results).collect()),
    );
}

#[test]
fn a_controller_tells_its_node_id_only_to_its_own_cluster() {
    let mut front = Front::standby();
    assert!(matches!(open(&mut front, "cluster").identity(), Identity::Node(_)));
    assert_eq!(open(&mut front, "other").identity(), Identity::OtherCluster);
}
