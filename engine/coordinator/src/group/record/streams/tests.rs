//! The records of streams groups, against the bytes that Kafka 4.4.0's generated classes write.

use super::*;
use crate::group::record::Record;
use crate::group::record::tests::bytes;
use crate::group::tasks::{Copartition, InternalTopic, Subtopology};
use crate::id::Timestamp;

fn pair() -> Pairs {
    [("k".into(), "v".into())].into()
}

fn task(subtopology: &str, partition: i32) -> Task {
    Task { subtopology: subtopology.into(), partition }
}

fn subtopology() -> Subtopology {
    let changelog =
        InternalTopic { name: "c".into(), partitions: 0, replication_factor: 3, configs: pair() };
    let joined =
        Copartition { sources: vec![0], repartition_sources: vec![0], ..Default::default() };
    Subtopology {
        id: "0".into(),
        sources: vec!["a".into()],
        source_patterns: Vec::new(),
        changelogs: vec![changelog],
        repartition_sinks: vec!["s".into()],
        repartition_sources: vec![InternalTopic {
            name: "r".into(),
            partitions: 4,
            ..Default::default()
        }],
        copartitions: vec![joined],
    }
}

fn member() -> StreamsMetadata {
    StreamsMetadata {
        instance: Some("i".into()),
        rack: None,
        client_id: "c".into(),
        client_host: "h".into(),
        rebalance_ms: 9,
        topology_epoch: 1,
        process: "p".into(),
        endpoint: Some(UserEndpoint { host: "e".into(), port: 40_000 }),
        tags: pair(),
    }
}

fn current() -> CurrentTasks {
    CurrentTasks {
        epoch: Epoch(3),
        previous: Epoch(2),
        state: MemberState::Unrevoked,
        assigned: [(task("0", 1), (Role::Active, Epoch(2)))].into(),
        revoking: [(task("1", 2), (Role::Standby, Epoch(0)))].into(),
    }
}

#[test]
fn records_have_the_bytes_of_kafka() {
    let (id, configs) = (|| MemberId::from("m"), Some(pair()));
    let group = StreamsEpoch { epoch: Epoch(2), hash: 7, validated: 0, configs, described: [3, 4] };
    let plain = StreamsMetadata { rack: Some("r".into()), rebalance_ms: -1, ..Default::default() };
    let target = [(task("0", 1), Role::Active), (task("1", 2), Role::Warmup)];
    for (key, value, record) in [
        (
            "0011 000167",
            "000000000002000000000000000704000400000000010602026b0276000204000000030304000000
             04",
            StreamsRecord::Group(Some(group)),
        ),
        (
            "0013 000167 00016d",
            "000002690002630268000000090000000102700102659c400002026b02760000",
            StreamsRecord::Member(id(), Some(Arc::new(member()))),
        ),
        (
            "0013 000167 00016d",
            "00000002720101ffffffff0000000001ff0100",
            StreamsRecord::Member(id(), Some(Arc::new(plain))),
        ),
        (
            "0014 000167",
            "0000000000020100080000000000000005",
            StreamsRecord::TargetEpoch(Some(TargetEpoch { epoch: Epoch(2), time: Timestamp(5) })),
        ),
        (
            "0015 000167 00016d",
            "00000202300200000001000102023102000000020000",
            StreamsRecord::Target(id(), Some(Arc::new(target.into()))),
        ),
        (
            "0016 000167 00016d",
            "00000000000300000002020202300200000001010005020000000201010102023102000000020001
             00",
            StreamsRecord::Current(id(), Some(Arc::new(current()))),
        ),
        (
            "0017 000167",
            "0000000000010202300202610102026300000000000302026b027600000202730202720000000400
             0001000202000001020000000000",
            StreamsRecord::Topology(Some(Arc::new(Topology::new(1, vec![subtopology()])))),
        ),
    ] {
        let (key, value, record) = (bytes(key), bytes(value), Record::Streams("g".into(), record));
        let stored = record.encode();
        assert_eq!((&stored.key[..], stored.value.as_deref()), (&key[..], Some(&value[..])));
        assert_eq!(Record::decode(&key, Some(&value)), Ok(Some(record)));
        assert!(Record::decode(&key, Some(&value[..value.len() - 1])).is_err());
    }
}
