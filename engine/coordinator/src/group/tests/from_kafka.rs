//! Records that only Kafka's coordinators write.

use super::consumer::Consumer;
use super::*;
use crate::group::name::Epoch;
use crate::group::pattern::Pattern;
use crate::group::record::ResolvedRegex;
use crate::group::request::ConsumerHeartbeat;

/// A record of partition metadata, or its tombstone.
fn partition_metadata(is_tombstone: bool) -> Record {
    let key = [&[0, 4, 0, 1], GROUP.as_bytes()].concat();
    let value = (!is_tombstone).then_some(&[0, 0, 7][..]);
    Record::decode(&key, value).expect("a key").expect("a known type")
}

#[test]
fn the_partition_metadata_of_kafka_4_0_end_before_their_group() {
    for (records, is_ended) in [(&[][..], false), (&[false], true), (&[false, true], false)] {
        let (mut world, mut consumer) = (World::prompt(), Consumer::new("a"));
        world.enters(&mut consumer, &["t"]);
        world.log.extend(records.iter().map(|is_tombstone| partition_metadata(*is_tombstone)));
        world.restart();
        world.parts(&consumer, Epoch::LEFT).expect("it is a member");
        assert_eq!(world.answer(Request::Delete(GROUP.into())), Reply::Delete(Ok(())));
        let end = [partition_metadata(true), Record::GroupEpoch(GROUP.into(), None)];
        assert_eq!(world.log.ends_with(&end), is_ended, "{records:?}");
    }
}

/// Kafka stores the metadata offset, which may be above that of the last change to a topic.
#[test]
fn a_pattern_is_resolved_again_whatever_version_its_record_has() {
    for version in [0, 1_000, u64::MAX] {
        let (mut world, mut consumer) = (World::prompt(), Consumer::new("a"));
        world.topics.create("u", 3);
        let beat = ConsumerHeartbeat { regex: Some(Pattern::new("u.*")), ..consumer.joining(&[]) };
        world.hear(&mut consumer, beat).expect("joined");
        let resolved = ResolvedRegex { version, ..ResolvedRegex::default() };
        world.log.push(Record::Regex(GROUP.into(), "u.*".into(), Some(resolved)));
        world.restart();
        world.stays(&mut consumer);
        let last = world.log.iter().rev().find_map(|record| match record {
            Record::Regex(.., resolved) => resolved.as_ref(),
            _ => None,
        });
        assert_eq!(last.map(|last| last.topics.len()), Some(1), "version {version}");
    }
}
