//! Changes of the voters, and the requests of brokers that our own never sends.

use corelog_core::id::{BrokerEpoch, Offset, TopicId};
use corelog_core::io::peer::{MetadataFetch, MetadataFetched};
use corelog_core::quorum::request::{ControllerError, VoterChange};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::add_raft_voter::{self, AddRaftVoterRequest};
use corelog_wire::messages::broker_registration::{BrokerRegistrationRequest, Feature, Listener};
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use corelog_wire::messages::remove_raft_voter::RemoveRaftVoterRequest;
use corelog_wire::uuid::Uuid;

use super::*;

type Edit<R> = fn(&mut R);

fn addition() -> AddRaftVoterRequest {
    let listener = |name: &str, port| add_raft_voter::Listener {
        name: name.into(),
        host: "host3".into(),
        port,
    };
    AddRaftVoterRequest {
        timeout_ms: 30_000,
        voter_id: 3,
        voter_directory_id: Uuid([3; 16]),
        listeners: vec![listener("other", 9094), listener("CONTROLLER", 9093)],
        ..Default::default()
    }
}

fn removal() -> RemoveRaftVoterRequest {
    RemoveRaftVoterRequest { cluster_id: None, voter_id: 3, voter_directory_id: Uuid([3; 16]) }
}

#[test]
fn a_change_of_voters_has_the_controllers_result() {
    let duplicate = Refused::new(ControllerError::DuplicateVoter, "Node 3 is a voter.");
    for (result, expected) in [
        (Ok(Response::ChangeVoters), ErrorCode::None),
        (Err(duplicate), ErrorCode::DuplicateVoter),
        (Err(PeerError::NotController.into()), ErrorCode::NotLeaderOrFollower),
    ] {
        let front = Front::giving(result);
        assert_eq!(front.call(1, &addition()).error_code, expected);
        assert_eq!(front.call(0, &removal()).error_code, expected);
        let changes = [
            Request::ChangeVoters(VoterChange::Add(voter(3)), 30_000),
            Request::ChangeVoters(VoterChange::Remove(voter(3).id), 20_000),
        ];
        let (listed, asked): (Vec<_>, Vec<_>) =
            front.received().into_iter().partition(|one| one.contains("RecordChanges"));
        assert_eq!(asked, changes.map(|one| format!("{one:?}")));
        let has = |words| listed.iter().any(|one| one.contains(words));
        assert_eq!(
            [has("added voter 3"), has("removed voter 3")],
            [expected == ErrorCode::None; 2]
        );
    }
}

#[test]
fn an_invalid_voter_is_refused() {
    use ErrorCode::{InconsistentClusterId, InvalidRequest};
    let front = Front::giving(Ok(Response::ChangeVoters));
    let cases: [(Edit<AddRaftVoterRequest>, _); 8] = [
        (|add| add.voter_directory_id = Uuid::ZERO, ErrorCode::None),
        (|add| add.cluster_id = Some("foreign".into()), InconsistentClusterId),
        (|add| add.voter_id = -1, InvalidRequest),
        (|add| add.listeners.clear(), InvalidRequest),
        (|add| add.listeners[0].name = "controller".into(), InvalidRequest),
        (|add| add.listeners[0].port = 0, InvalidRequest),
        (|add| add.listeners[0].host = "".into(), InvalidRequest),
        (|add| add.listeners[0].host = "a\nb".into(), InvalidRequest),
    ];
    for (edit, expected) in cases {
        let mut request = addition();
        edit(&mut request);
        assert_eq!(front.call(0, &request).error_code, expected, "{request:?}");
    }
    for (request, expected) in [
        (RemoveRaftVoterRequest { voter_directory_id: Uuid::ZERO, ..removal() }, InvalidRequest),
        (
            RemoveRaftVoterRequest { cluster_id: Some("x".into()), ..removal() },
            InconsistentClusterId,
        ),
    ] {
        assert_eq!(front.call(0, &request).error_code, expected);
    }
    // The one valid change, and its entry for the list of changes.
    assert_eq!(front.received().len(), 2);
}

#[test]
fn a_registration_that_brokers_could_not_replay_is_refused() {
    use ErrorCode::{BrokerIdNotRegistered, InconsistentClusterId, InvalidRegistration};
    let front = Front::giving(Ok(Response::Register(BrokerEpoch(5))));
    let cases: [(Edit<BrokerRegistrationRequest>, _); 11] = [
        (|one| one.listeners.clear(), ErrorCode::None),
        (|one| one.listeners[0].security_protocol = 3, ErrorCode::None),
        (|one| one.cluster_id = "foreign".into(), InconsistentClusterId),
        (|one| one.is_migrating_zk_broker = true, BrokerIdNotRegistered),
        (|one| one.broker_id = -1, InvalidRegistration),
        (|one| one.listeners[0].security_protocol = 4, InvalidRegistration),
        (|one| one.listeners[0].name = "".into(), InvalidRegistration),
        (|one| one.listeners[0].host = "h".repeat(256).into(), InvalidRegistration),
        (|one| one.listeners.extend_from_within(..), InvalidRegistration),
        (|one| one.features[0].min_supported_version = 1, InvalidRegistration),
        (|one| one.features.resize(65, Feature::default()), InvalidRegistration),
    ];
    for (edit, expected) in cases {
        let mut request = BrokerRegistrationRequest {
            cluster_id: "cluster".into(),
            listeners: vec![Listener { name: "IN".into(), ..Default::default() }],
            features: vec![Feature::default()],
            ..Default::default()
        };
        edit(&mut request);
        assert_eq!(front.call(4, &request).error_code, expected, "{request:?}");
    }
    assert_eq!(front.received().len(), 2);
}

fn fetch() -> FetchRequest {
    let partition = FetchPartition {
        current_leader_epoch: 5,
        fetch_offset: 9,
        last_fetched_epoch: 4,
        ..Default::default()
    };
    let topic_id = Uuid(TopicId::METADATA.0);
    let topic = FetchTopic { topic_id, partitions: vec![partition], ..Default::default() };
    FetchRequest { max_wait_ms: 500, topics: vec![topic], ..Default::default() }
}

fn serving() -> Front {
    let records = MetadataFetched::Records(Offset(9), Bytes::new());
    Front::giving(Ok(Response::Fetch(leader(), Ok(records))))
}

#[test]
fn a_fetch_without_a_high_watermark_waits_and_its_size_is_bounded() {
    let front = serving();
    for (version, request, replica) in
        [(13, FetchRequest { replica_id: 7, ..fetch() }, 7), (17, fetch(), -1)]
    {
        assert_eq!(front.call(version, &request).responses[0].partitions[0].high_watermark, 9);
        let expected = MetadataFetch {
            epoch: LeaderEpoch(5),
            offset: Offset(9),
            last_epoch: LeaderEpoch(4),
            high_watermark: Some(Offset(i64::MAX)),
            directory: DirectoryId([0; 16]),
            max_wait_ms: 500,
            max_bytes: 8 << 20,
        };
        assert_eq!(
            front.received(),
            [format!("{:?}", Request::Fetch(BrokerId(replica), expected))]
        );
    }
}

#[test]
fn an_invalid_fetch_has_kafkas_error_at_kafkas_level() {
    use ErrorCode::{InconsistentClusterId, InvalidRequest};
    let (front, in_partition) = (serving(), (ErrorCode::None, Some((InvalidRequest, 2))));
    let cases: [(Edit<FetchRequest>, _); 8] = [
        (|one| one.cluster_id = Some("foreign".into()), (InconsistentClusterId, None)),
        (|one| one.topics.clear(), (InvalidRequest, None)),
        (|one| one.topics[0].topic_id = Uuid::ZERO, (InvalidRequest, None)),
        (|one| one.topics[0].partitions[0].partition = 1, (InvalidRequest, None)),
        (|one| one.max_wait_ms = -1, in_partition),
        (|one| one.topics[0].partitions[0].fetch_offset = -1, in_partition),
        (|one| one.topics[0].partitions[0].last_fetched_epoch = -1, in_partition),
        (|one| one.topics[0].partitions[0].last_fetched_epoch = 6, in_partition),
    ];
    for (edit, expected) in cases {
        let mut request = fetch();
        edit(&mut request);
        let response = front.call(18, &request);
        let part = response.responses.first().map(|topic| &topic.partitions[0]);
        let part = part.map(|part| (part.error_code, part.current_leader.leader_id));
        assert_eq!((response.error_code, part), expected, "{request:?}");
    }
    assert_eq!(front.received().len(), 0);
}
