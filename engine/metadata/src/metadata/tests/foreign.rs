//! Sequences of records that only Kafka's controllers write.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::replay::{config, id, image, named, partition, producer_ids};
use crate::file::SnapshotId;
use crate::id::{LeaderEpoch, Offset, Timestamp};
use crate::metadata::record::{BrokerId, ConfigResource};
use crate::metadata::snapshot::Snapshot;
use crate::metadata::{Image, Record};

/// Encoding fails unless the file decodes to the same image.
fn survives_a_snapshot(image: &Image) -> bool {
    let id = SnapshotId { end: Offset(image.version().cast_signed()), epoch: LeaderEpoch(1) };
    Snapshot { id, image: Arc::new(image.clone()), timestamp: Timestamp(1) }.encode().is_ok()
}

#[test]
fn partitions_come_in_any_order() {
    let replayed = |indexes: &[u32]| {
        let partitions = indexes.iter().map(|index| partition(1, *index));
        image(&Vec::from_iter([named("t", 1)].into_iter().chain(partitions)))
    };
    for order in [[3, 2, 1, 0], [0, 2, 1, 3], [1, 3, 0, 2]] {
        assert_eq!(replayed(&order), replayed(&[0, 1, 2, 3]), "{order:?}");
    }
    let incomplete = replayed(&[0, 3, 2]);
    assert!(incomplete.partition_count() == 1 && survives_a_snapshot(&incomplete));
}

#[test]
fn leftovers_in_a_snapshot_have_no_effect() {
    let stale = config(ConfigResource::Topic, "t", "retention.ms", Some("1"));
    let image = image(&[stale, producer_ids(0), named("t", 1)]);
    assert!(image.topic("t").expect("a topic").configs.is_empty() && survives_a_snapshot(&image));
}

#[test]
fn a_controller_has_the_address_of_its_latest_registration() {
    let registration = |port| {
        let endpoints: &[u8] = &[2, 2, b'C', 2, b'h', 0, port, 0, 0, 0];
        let fields: [&[u8]; 6] = [&[1, 27, 0], &[0, 0, 0, 9], &[7; 16], &[0], endpoints, &[1, 0]];
        Record::decode(&fields.concat()).expect("a RegisterControllerRecord")
    };
    let image = image(&[registration(1), registration(2)]);
    let address = image.controller(BrokerId(9)).and_then(|controller| controller.address("C"));
    assert_eq!(address.map(ToString::to_string).as_deref(), Some("h:2"));
    assert!(image.controllers().count() == 1 && !image.has_acls() && survives_a_snapshot(&image));
}

#[test]
fn only_topics_with_records_count_as_changed() {
    let old = image(&Vec::from_iter((1..40).map(|byte| named(&format!("t{byte}"), byte))));
    let mut new = old.clone();
    for record in [partition(7, 0), Record::RemoveTopic(id(20)), named("new", 50)] {
        new.replay(&record).expect("it fits");
    }
    assert_eq!(old.changed_topics(&new), BTreeSet::from([7, 20, 50].map(id)));
}
