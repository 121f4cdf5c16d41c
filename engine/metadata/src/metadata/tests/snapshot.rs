//! A snapshot is read as the image that it was made of, or not at all.

use std::sync::Arc;

use bytes::Bytes;

use super::replay::{config, feature, id, image, named, partition, producer_ids};
use crate::file::SnapshotId;
use crate::id::{LeaderEpoch, Offset, Timestamp};
use crate::metadata::image::{Image, METADATA_VERSION};
use crate::metadata::record::{BrokerId, ClientQuotaRecord, ConfigResource, QuotaValue, Record};
use crate::metadata::registration::Registration;
use crate::metadata::snapshot::{Snapshot, decode};

fn file(image: &Image) -> (Option<SnapshotId>, Bytes) {
    let id = SnapshotId { end: Offset(image.version() as i64), epoch: LeaderEpoch(3) };
    let snapshot = Snapshot { id, image: Arc::new(image.clone()), timestamp: Timestamp(5) };
    (Some(id), snapshot.encode().unwrap())
}

fn log() -> Vec<Record> {
    let (entity, value) = ([("ip".to_owned(), None)].into(), Some(QuotaValue(2.0)));
    vec![
        Registration::default().record(&Image::default(), 0, BrokerId(1), [1; 16], &[]).unwrap(),
        feature(METADATA_VERSION, 30),
        feature("group.version", 0),
        feature("group.version", 1),
        named("a.b", 1),
        partition(1, 0),
        partition(1, 1),
        config(ConfigResource::Topic, "a.b", "x", Some("1")),
        named("gone", 2),
        config(ConfigResource::Topic, "gone", "x", Some("1")),
        Record::RemoveTopic(id(2)),
        Record::ClientQuota(ClientQuotaRecord { entity, key: "k".into(), value }),
        producer_ids(1000),
    ]
}

#[test]
fn the_image_at_every_offset_comes_back() {
    for end in 0..=log().len() {
        let image = image(&log()[..end]);
        let (id, file) = file(&image);
        assert_eq!(decode(id, &file), Ok(image));
    }
}

#[test]
fn configs_of_every_kind_of_resource_are_in_it_until_they_are_deleted() {
    for kind in [2, 4, 8, 16, 32, 64] {
        let config = |value| config(ConfigResource::Other(kind), "1", "x", value);
        let log = [named("1", 1), config(Some("1")), config(None)];
        for (end, is_set) in [(2, true), (3, false)] {
            let (id, file) = file(&image(&log[..end]));
            let read = decode(id, &file).unwrap();
            assert_eq!(read.records().any(|one| one.encode() == log[1].encode()), is_set, "{kind}");
        }
    }
}

#[test]
fn the_topics_that_were_deleted_last_are_remembered() {
    let ids = [4, 1, 5, 2, 3];
    let log = ids.map(|byte| [named("t", byte), Record::RemoveTopic(id(byte))]).concat();
    let (name, file) = file(&image(&log));
    let read = decode(name, &file).unwrap();
    assert_eq!(ids.map(|byte| read.was_removed(id(byte))), [false, false, true, true, true]);
}

#[test]
fn an_image_forgets_the_oldest_deletions_without_a_snapshot() {
    let ids = [4, 9, 1, 5, 8, 2, 7, 3, 6];
    let log = ids.map(|byte| [named("t", byte), Record::RemoveTopic(id(byte))]);
    for (deleted, forgotten) in [(5, 0), (6, 3), (8, 3), (9, 6)] {
        let image = image(&log[..deleted].concat());
        let known = Vec::from_iter(ids.into_iter().filter(|byte| image.was_removed(id(*byte))));
        assert_eq!(known, ids[forgotten..deleted]);
    }
}

#[test]
fn a_topic_that_a_snapshot_merely_lacks_is_not_known_to_be_deleted() {
    let earlier = image(&[named("a", 1), named("b", 2), named("c", 3)]);
    let fetched = image(&[named("a", 1), named("b", 2), Record::RemoveTopic(id(2))]);
    let (name, file) = file(&fetched.succeeding(&earlier));
    let read = decode(name, &file).unwrap();
    let found = [1, 2, 3].map(|byte| (read.was_removed(id(byte)), read.was_deleted(id(byte))));
    assert_eq!(found, [(false, false), (true, true), (true, false)]);
}

#[test]
fn no_damage_makes_another_image() {
    let image = image(&log());
    let (id, file) = file(&image);
    for at in 0..file.len() {
        assert!(decode(id, &file[..at]).is_err(), "cut at {at}");
        assert!(decode(id, &file[at + 1..]).is_err(), "begins behind {at}");
        for bit in [1, 0x80] {
            let mut flipped = file.to_vec();
            flipped[at] ^= bit;
            // No checksum covers the leader epoch of a batch, and nothing goes by it.
            assert!(decode(id, &flipped).ok().is_none_or(|read| read == image), "byte {at}");
        }
    }
    assert!(decode(id.map(|id| SnapshotId { end: Offset(3), ..id }), &file).is_err(), "renamed");
}
