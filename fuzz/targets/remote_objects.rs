//! The objects of a remote store, with a valid checksum: no decoder panics, and what decodes can be
//! searched.

#![no_main]

use corelog_core::id::{LeaderEpoch, Offset, Timestamp, TopicId, TopicPartition};
use corelog_core::remote::cluster::{ClusterObject, TopicObject};
use corelog_core::remote::manifest::{Name, ObjectRef, PageRef, RemoteManifest};
use corelog_core::remote::object::{EndState, Index};
use corelog_core::remote::{history, keys, page};

libfuzzer_sys::fuzz_target!(|body: &[u8]| check(body));

fn check(body: &[u8]) {
    let seal = |binding: &[u8]| {
        [body, &crc32c::crc32c(&[binding, body].concat()).to_le_bytes()[..]].concat()
    };
    let partition = TopicPartition::default();
    if let Ok(mut manifest) = RemoteManifest::decode(partition, &seal(&[0; 20])) {
        let again = RemoteManifest::decode(partition, &manifest.encode(partition));
        assert_eq!(again.as_ref(), Ok(&manifest));
        _ = history::resolve(partition, &manifest, manifest.log.saved, &history::Pages::new());
        _ = manifest.stored_bytes();
        _ = manifest.history.expire(history::Deadline { time: manifest.log.saved, count: 1 });
        let log = &mut manifest.log;
        assert_eq!(log.locate(log.start).is_some(), log.start < log.end);
        _ = log.trim(Offset(log.end.0 / 2), &[]);
        assert!(log.is_valid());
    }
    let name = Name { base: Offset(10), epoch: LeaderEpoch(2), nonce: 3 };
    let (named, end, max_timestamp) = (seal(name.to_string().as_bytes()), Offset(20), Timestamp(7));
    let object = ObjectRef {
        name,
        end,
        bytes: 100,
        index_bytes: 0,
        state_bytes: 0,
        max_timestamp,
        aged_from: max_timestamp,
        last_crc: 0,
    };
    if let Ok(index) = Index::decode(&object, &named) {
        assert_eq!(index.range(index.span(0, u64::MAX)), 0..100);
    }
    _ = EndState::decode(&object, &named).and_then(|state| state.producers(2));
    _ = page::decode(&PageRef { name, end, objects: 1, bytes: 100, max_timestamp }, &named);
    _ = ClusterObject::decode(&seal(&[]));
    _ = TopicObject::decode(TopicId::default(), &seal(&[0; 16]));
    _ = keys::parse(&String::from_utf8_lossy(body));
}
