//! Brokers, partitions and leader hints as tables.

use corelog_core::id::{LeaderEpoch, TopicId};
use corelog_core::metadata::record::{LeaderRecovery, PartitionRecord, Record};

use super::*;

const TOPIC: TopicId = TopicId([7; 16]);
const PARTITION: TopicPartition = TopicPartition { topic: TOPIC, index: PartitionIndex(0) };

/// A `RegisterBrokerRecord` of version 3 with one listener at `h:id`, and the directory `100 + id`.
fn registration(id: u8, listener: u8, is_fenced: bool) -> Record {
    let mut bytes = vec![1, 0, 3, 0, 0, 0, id, 0];
    bytes.extend([id; 16]);
    bytes.extend(i64::from(id).to_be_bytes());
    bytes.extend([2, 2, listener, 2, b'h', 0, id, 0, 0, 0]);
    bytes.extend([1, 0, is_fenced.into(), 0, 1, 0, 17, 2]);
    bytes.extend((100 + u128::from(id)).to_be_bytes());
    Record::decode(&bytes).expect("a registration")
}

/// Listener `A` has brokers 1 and 2, and 3, which is fenced. Broker 4 has another listener, and 5
/// is not registered.
fn view(leader: i32, replicas: &[i32], directories: &[u128]) -> ClusterView {
    let brokers = |ids: &[i32]| ids.iter().copied().map(BrokerId).collect::<Vec<_>>();
    let partition = PartitionRecord {
        topic: TOPIC,
        index: PARTITION.index,
        replicas: brokers(replicas),
        isr: brokers(replicas),
        removing: Vec::new(),
        adding: Vec::new(),
        leader: BrokerId(leader),
        recovery: LeaderRecovery::Recovered,
        leader_epoch: LeaderEpoch(9),
        partition_epoch: 0,
        directories: directories.iter().map(|id| DirectoryId(id.to_be_bytes())).collect(),
        eligible_leaders: Some(brokers(&[3])),
        last_eligible_leaders: Some(brokers(&[5])),
    };
    let mut image = Image::default();
    for record in [
        registration(1, b'A', false),
        registration(2, b'A', false),
        registration(3, b'A', true),
        registration(4, b'B', false),
        Record::Topic { name: "t".into(), id: TOPIC },
        Record::Partition(partition),
    ] {
        image.replay(&record).expect("consistent records");
    }
    ClusterView { image: image.into(), listener: "A".into() }
}

fn partition(view: &ClusterView) -> PartitionView {
    view.partition(view.image.topic("t").expect("the topic"), PARTITION.index)
}

#[test]
fn brokers_are_those_of_the_listener() {
    let view = view(1, &[1], &[]);
    let brokers = view.brokers().map(|(at, is_fenced)| (at.node_id, at.port, is_fenced));
    assert_eq!(brokers.collect::<Vec<_>>(), [(1, 1, false), (2, 2, false), (3, 3, true)]);
    for (own, controller) in [(1, 1), (2, 2), (3, 1), (4, 1), (5, 1)] {
        assert_eq!(view.controller_id(own), controller, "broker {own}");
    }
    assert_eq!(ClusterView { listener: "C".into(), ..view }.controller_id(1), -1);
}

#[test]
fn fenced_brokers_are_listed_only_if_all_are_fenced() {
    let rows: [([bool; 2], &[i32]); 3] =
        [([false, false], &[1, 2]), ([true, false], &[2]), ([true, true], &[1, 2])];
    for (fenced, expected) in rows {
        let mut image = Image::default();
        for (id, is_fenced) in (1..).zip(fenced) {
            image.replay(&registration(id, b'A', is_fenced)).expect("a new broker");
        }
        let view = ClusterView { image: image.into(), listener: "A".into() };
        let listed = Vec::from_iter(view.listed_brokers().map(|one| one.node_id));
        assert_eq!(listed, expected, "fenced: {fenced:?}");
    }
}

#[test]
fn a_replica_is_offline_without_its_broker_listener_or_directory() {
    let rows: [(&[i32], &[u128], &[i32]); 6] = [
        (&[1, 2], &[], &[]),
        (&[1, 2], &[101, 102], &[]),
        (&[1, 2], &[0, 1], &[]),
        (&[1, 2], &[101, 2], &[2]),
        (&[1, 2], &[102, 102], &[1]),
        (&[1, 3, 4, 5], &[101, 103, 104, 105], &[3, 4, 5]),
    ];
    for (replicas, directories, offline) in rows {
        let expected = PartitionView {
            error: ErrorCode::None,
            leader: 1,
            leader_epoch: 9,
            replicas: replicas.into(),
            isr: replicas.into(),
            offline: offline.into(),
            eligible_leaders: vec![3],
            last_eligible_leaders: vec![5],
        };
        assert_eq!(partition(&view(1, replicas, directories)), expected, "{directories:?}");
    }
}

#[test]
fn errors_depend_on_the_version_of_metadata() {
    use ErrorCode::{LeaderNotAvailable, ListenerNotFound, ReplicaNotAvailable};
    // The leader and the version; the error, the reported leader and the number of replicas.
    for (leader, version, expected) in [
        (2, 13, (ErrorCode::None, 2, 4)),
        (2, 1, (ErrorCode::None, 2, 4)),
        (2, 0, (ReplicaNotAvailable, 2, 2)),
        (-1, 13, (LeaderNotAvailable, -1, 4)),
        (-1, 0, (LeaderNotAvailable, -1, 2)),
        (5, 13, (LeaderNotAvailable, -1, 4)),
        (4, 6, (ListenerNotFound, -1, 4)),
        (4, 5, (LeaderNotAvailable, -1, 4)),
    ] {
        let view = view(leader, &[1, 2, 3, 4], &[]);
        let mut found = partition(&view);
        view.downgrade(&mut found, version);
        assert_eq!(
            (found.error, found.leader, found.replicas.len()),
            expected,
            "{leader} {version}"
        );
        assert_eq!(found.isr, found.replicas);
    }
}

#[test]
fn a_hint_has_an_endpoint_only_for_a_live_leader() {
    let rows: [(i32, &[i32]); 4] = [(2, &[2]), (3, &[]), (4, &[]), (-1, &[])];
    for (leader_id, ports) in rows {
        let (view, mut hints) = (view(leader_id, &[1, 2, 3, 4], &[]), LeaderHints::default());
        for _ in 0..2 {
            assert_eq!(hints.of(&view, PARTITION), LeaderIdAndEpoch { leader_id, leader_epoch: 9 });
        }
        let unknown = TopicPartition { index: PartitionIndex(1), ..PARTITION };
        assert_eq!(hints.of(&view, unknown), LeaderIdAndEpoch::default());
        assert_eq!(hints.endpoints().iter().map(|at| at.port).collect::<Vec<_>>(), ports);
        assert_eq!(view.leader_endpoint(PARTITION).map(|at| at.port), ports.first().copied());
    }
}
