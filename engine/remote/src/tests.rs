//! The formats. `tests/version-1.txt` has what stores hold, and never changes.

use bytes::Bytes;
use corelog_base::id::{
    LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, Timestamp, TopicId,
    TopicPartition,
};
use corelog_base::producer::AbortedTransaction;
use corelog_base::record::batch::stamp;
use corelog_base::record::{BatchBuilder, Codec, Marker, NewRecord, Sequence, TransactionEnd};
use proptest::prelude::{prop_assert_eq, proptest};

use crate::cluster::{ClusterObject, Revision, SnapshotRef, TopicObject};
use crate::history::Change;
use crate::keys::{self, Key};
use crate::manifest::{
    Claim, Located, Name, ObjectRef, PageRef, Purpose, RemoteLog, RemoteManifest,
};
use crate::object::{self, Builder, Built, EndState, Index, Interval, Outcome, Settings};
use crate::{Malformed, page};

const TOPIC: TopicId = TopicId([7; 16]);
const PARTITION: TopicPartition = TopicPartition { topic: TOPIC, index: PartitionIndex(1) };
const EPOCH: LeaderEpoch = LeaderEpoch(2);
const SETTINGS: Settings = Settings {
    interval_bytes: 100,
    max_producers: 10,
    producer_expiration_ms: 1_000,
    recent: Offset(i64::MAX),
};

fn name(base: i64) -> Name {
    Name { base: Offset(base), epoch: EPOCH, nonce: 3 }
}

fn entry(base: i64) -> ObjectRef {
    ObjectRef {
        name: name(base),
        end: Offset(base + 10),
        bytes: 100,
        index_bytes: 5,
        state_bytes: 6,
        max_timestamp: Timestamp(7),
        aged_from: Timestamp(8),
        last_crc: 9,
    }
}

fn first_page() -> PageRef {
    PageRef::of(&[entry(10)], EPOCH, 3).unwrap()
}

fn aborted(producer: ProducerId, first: i64, last: i64) -> AbortedTransaction {
    AbortedTransaction {
        producer,
        first: Offset(first),
        last: Offset(last),
        stable: Offset(last + 1),
    }
}

fn golden(format: &str) -> Vec<u8> {
    let mut lines = include_str!("tests/version-1.txt").lines();
    let hex = lines.find_map(|line| line.strip_prefix(format)).unwrap().trim();
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
}

#[test]
fn version_1_of_a_partition_is_stable() {
    let log = RemoteLog {
        start: Offset(12),
        end: Offset(30),
        bytes: 200,
        saved: Timestamp(99),
        dropped_until: Offset(11),
        compacted: Offset(14),
        epochs: vec![(EPOCH, Offset(12))],
        pages: vec![first_page()],
        objects: vec![entry(20)],
    };
    let claim = Claim { epoch: EPOCH, incarnation: [4; 16] };
    let mut manifest = RemoteManifest::new("me".into(), claim, Purpose::Backup, log);
    (manifest.writes, manifest.history.generation.reach) = (5, Offset(13));
    manifest
        .history
        .changes
        .push(Change::of_previous(RemoteLog::starting_at(Offset(1)), Timestamp(6)));
    assert_eq!(manifest.encode(PARTITION), golden("manifest"));
    assert_eq!(RemoteManifest::decode(PARTITION, &golden("manifest")), Ok(manifest));
    assert_eq!(page::encode(&first_page(), &[entry(10)]), golden("page"));
    let index = Index::decode(&entry(10), &golden("index")).unwrap();
    let interval = Interval {
        offset: Offset(10),
        end: Offset(20),
        position: 0,
        bytes: 100,
        max_timestamp: Timestamp(7),
        checksum: 11,
    };
    assert_eq!(index.intervals(), [interval]);
    assert!(index.aborted(Offset(10)..Offset(11)).eq([aborted(ProducerId(1), 5, 25)]));
    let marker = Marker { end: TransactionEnd::Committed, coordinator_epoch: 4 };
    let open =
        Outcome { producer: ProducerId(1), epoch: ProducerEpoch(2), first: Offset(5), marker };
    assert_eq!(EndState::decode(&entry(10), &golden("state")).unwrap().open, [open]);
}

#[test]
fn version_1_of_the_catalog_is_stable() {
    let revision = Revision { generation: 4, offset: 5 };
    let snapshot = SnapshotRef { revision, nonce: 6, taken: Timestamp(7), bytes: 8, checksum: 9 };
    let cluster = ClusterObject {
        owner: "me".into(),
        cluster_id: "id".into(),
        writes: 1,
        mark: 10,
        renewed: Timestamp(2),
        renew_ms: 3,
        revision,
        snapshot: Some(snapshot),
        defaults: [("k".into(), "v".into())].into(),
        ..ClusterObject::default()
    };
    assert_eq!(cluster.encode(), golden("cluster"));
    assert_eq!(ClusterObject::decode(&golden("cluster")), Ok(cluster));
    let topic = TopicObject {
        owner: "me".into(),
        revision,
        name: "t".into(),
        partitions: 2,
        replicas: 3,
        configs: [("k".into(), "v".into())].into(),
    };
    assert_eq!(topic.encode(TOPIC), golden("topic"));
    assert_eq!(TopicObject::decode(TOPIC, &golden("topic")), Ok(topic));
}

#[test]
fn damaged_misplaced_and_newer_objects_are_refused() {
    type Decode = fn(&[u8]) -> Option<Malformed>;
    let formats: [(&str, Vec<u8>, Decode); 6] = [
        ("manifest", [&TOPIC.0[..], &[1, 0, 0, 0][..]].concat(), |b| {
            RemoteManifest::decode(PARTITION, b).err()
        }),
        ("page", name(10).binding(), |b| page::decode(&first_page(), b).err()),
        ("index", name(10).binding(), |b| Index::decode(&entry(10), b).err()),
        ("state", name(10).binding(), |b| EndState::decode(&entry(10), b).err()),
        ("cluster", Vec::new(), |b| ClusterObject::decode(b).err()),
        ("topic", TOPIC.0.to_vec(), |b| TopicObject::decode(TOPIC, b).err()),
    ];
    let seal = |binding: &[u8], body: &[u8]| {
        [body, &crc32c::crc32c(&[binding, body].concat()).to_le_bytes()[..]].concat()
    };
    for (format, binding, decode) in formats {
        let bytes = golden(format);
        let len = bytes.len() - 4;
        assert_eq!(decode(&bytes), None, "{format}");
        assert_eq!(decode(&seal(b"other", &bytes[..len])), Some(Malformed::Checksum));
        for at in 0..len {
            let mut changed = bytes.clone();
            changed[at] ^= 0xff;
            assert_eq!(decode(&changed), Some(Malformed::Checksum), "{format} {at}");
            assert_eq!(decode(&seal(&binding, &bytes[..at])), Some(Malformed::Invalid));
            let resealed = decode(&seal(&binding, &changed[..len]));
            assert_eq!(matches!(resealed, Some(Malformed::Newer(_))), at == 4, "{format} {at}");
        }
    }
}

#[test]
fn only_our_own_keys_parse() {
    let object = keys::object(PARTITION, name(10));
    assert_eq!(object, "BwcHBwcHBwcHBwcHBwcHBw/1/00000000000000000010-2-0000000000000003.log");
    for (key, meaning) in [
        (format!("{object}.tmp"), None),
        (object.replace("/1/", "/01/"), None),
        (object.replace("/00", "/"), None),
        (object, Some(Key::Object(PARTITION, name(10)))),
        (keys::page(PARTITION, name(0)), Some(Key::Page(PARTITION, name(0)))),
        (keys::history(PARTITION, name(0)), Some(Key::History(PARTITION, name(0)))),
        (keys::manifest(PARTITION), Some(Key::Manifest(PARTITION))),
        (keys::kept(".t", TOPIC, "me"), Some(Key::Kept(TOPIC, "me"))),
        (keys::topic(TOPIC), Some(Key::Topic(TOPIC))),
        (keys::deleted(TOPIC, "me"), Some(Key::Deleted(TOPIC, "me"))),
    ] {
        assert_eq!(keys::parse(&key), meaning, "{key}");
    }
}

proptest! {
    #[test]
    fn a_paged_log_equals_a_list(steps in proptest::collection::vec(-90..35i64, 0..40)) {
        let (mut log, mut list) = (RemoteLog::default(), Vec::new());
        let mut pages = std::collections::BTreeMap::new();
        for step in steps {
            if step < 0 {
                list.push(entry(log.end.0));
                log.push(entry(log.end.0), &[(LeaderEpoch(log.end.0 as i32 / 30), log.end)]);
                let spilled = log.spill(3, EPOCH, || 0);
                pages.extend(spilled.into_iter().map(|(page, all)| (page.name, all)));
            } else {
                let start = log.start.plus(step);
                let trimmed = log.trim(start, &[]);
                trimmed.or_else(|page| log.trim(start, &pages[&page.name])).unwrap();
                list.retain(|one| one.end > start);
            }
            prop_assert_eq!((log.is_valid(), log.bytes), (true, 100 * list.len() as u64));
            for offset in (0..log.end.0 + 2).map(Offset) {
                let found = log.locate(offset).and_then(|found| match found {
                    Located::Object(object) => Some(object),
                    Located::Page(at) => page::locate(&pages[&at.name], offset),
                });
                let expected = list.iter().find(|one| one.end > offset && offset >= log.start);
                prop_assert_eq!(found.as_ref(), expected);
                let epoch = expected.map(|one| LeaderEpoch(one.name.base.0 as i32 / 30));
                prop_assert_eq!(log.epoch_at(offset), epoch);
            }
        }
    }
}

/// Two records of a transaction, with the first offset as their timestamp.
fn data(offset: i64, producer: ProducerId) -> Bytes {
    let batch = BatchBuilder::new(Codec::None).base_offset(Offset(offset)).leader_epoch(EPOCH);
    let mut batch = batch.producer(producer, ProducerEpoch(0), Sequence(0)).transactional();
    let record = NewRecord { timestamp: Timestamp(offset), ..NewRecord::default() };
    batch.append(record).append(record);
    batch.build().unwrap()
}

fn marker(offset: i64, producer: ProducerId, end: TransactionEnd) -> Bytes {
    let marker = Marker { end, coordinator_epoch: 1 };
    let mut batch = marker.batch(producer, ProducerEpoch(0), Timestamp(offset)).1.to_vec();
    stamp(&mut batch, Offset(offset), EPOCH);
    batch.into()
}

#[test]
fn the_end_state_is_the_same_however_objects_are_cut() {
    use TransactionEnd::{Aborted, Committed};
    let (a, b) = (ProducerId(1), ProducerId(1).mirrored());
    let batches =
        [data(0, a), data(2, b), marker(9, a, Committed), data(10, a), marker(20, b, Aborted)];
    let all_aborted = [aborted(b, 2, 20), aborted(a, 10, 30)];
    let build = |base: i64, previous: &EndState, batches: &[Bytes], now: i64| -> Built {
        let mut builder = Builder::new(name(base), previous, SETTINGS).unwrap();
        builder.push(batches.concat().into()).unwrap();
        builder.finish(&all_aborted, Timestamp(now)).unwrap()
    };
    let producers = |built: &Built| Vec::from_iter(built.state.producers(10).unwrap().iter());
    let whole = build(1, &EndState::default(), &batches, 0);
    for (cut, open) in [
        (1, vec![(0, Committed)]),
        (2, vec![(0, Committed), (2, Aborted)]),
        (3, vec![(2, Aborted)]),
        (4, vec![(10, Aborted), (2, Aborted)]),
    ] {
        let first = build(1, &EndState::default(), &batches[..cut], 0);
        let (_, state) = object::verify(&first.object, &first.parts.concat()).unwrap();
        assert_eq!(
            Vec::from_iter(state.open.iter().map(|one| (one.first.0, one.marker.end))),
            open
        );
        let second = build(first.object.end.0, &state, &batches[cut..], 0);
        assert_eq!(producers(&second), producers(&whole));
    }
    let later = build(1, &EndState::default(), &batches, 5_000);
    assert!(producers(&later).iter().map(|one| one.id).eq([a]), "an open one does not expire");
    let mut bytes = whole.parts.concat();
    let (index, _) = object::verify(&whole.object, &bytes).unwrap();
    assert_eq!(
        [3, 4, 12, 21].map(|at| index.locate(Offset(at))),
        [Some(0), Some(1), Some(2), None]
    );
    assert_eq!(index.locate_time(Timestamp(10), Offset(0)), Some(1));
    assert_eq!((index.span(1, 0), index.span(1, u64::MAX)), (1..2, 1..3));
    let unlisted = |bytes: &[u8]| object::verify_unlisted(name(1), &Bytes::copy_from_slice(bytes));
    assert_eq!(unlisted(&bytes), Ok(batches.concat().into()));
    for at in 0..bytes.len() {
        assert!(unlisted(&bytes[..at]).is_err(), "{at}");
        bytes[at] ^= 1;
        assert_eq!(object::verify(&whole.object, &bytes), Err(Malformed::Checksum), "{at}");
        assert!(unlisted(&bytes).is_err(), "{at}");
        bytes[at] ^= 1;
    }
}

#[test]
fn unsound_batches_are_not_uploaded() {
    let at = |offset| data(offset, ProducerId(1)).to_vec();
    let mut flipped = at(5);
    flipped[62] ^= 1;
    for (bytes, error) in [
        (flipped, Malformed::Checksum),
        (at(5)[..65].to_vec(), Malformed::Invalid),
        (at(3), Malformed::Invalid),
        ([at(5), at(6)].concat(), Malformed::Invalid),
    ] {
        let mut builder = Builder::new(name(5), &EndState::default(), SETTINGS).unwrap();
        assert_eq!(builder.push(bytes.into()), Err(error));
    }
}
