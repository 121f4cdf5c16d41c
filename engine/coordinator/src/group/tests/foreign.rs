//! Records that only Kafka's coordinators write.

use super::consumer::Consumer;
use super::*;
use crate::group::name::Epoch;
use crate::group::pattern::Pattern;
use crate::group::record::ResolvedRegex;
use crate::group::request::ConsumerHeartbeat;

const YEAR: u64 = 365 * 24 * 3_600_000;

/// A record of this type for the group. Those of members have a member id.
fn foreign(kind: u8, is_tombstone: bool) -> Record {
    let member: &[u8] = if matches!(kind, 10 | 13 | 14 | 19 | 21 | 22) { b"\0\x01m" } else { b"" };
    let key = [&[0, kind, 0, 1], GROUP.as_bytes(), member].concat();
    let value = (!is_tombstone).then_some(&[0, 0, 7][..]);
    Record::decode(&key, value).expect("a key").expect("a known type")
}

/// The errors of a classic join, a consumer's join, a commit and a deletion.
fn errors(world: &mut World) -> [Option<GroupError>; 4] {
    let joining = world.join(&Member::new("a"));
    let Reply::Delete(deleted) = world.answer(Request::Delete(GROUP.into())) else { panic!() };
    [
        world.joined(joining).err().map(|refused| refused.error),
        world.beat(Consumer::new("a").joining(&["t"])).err().map(|refused| refused.error),
        world.commit(commit("t", 0, 2)).err(),
        deleted.err(),
    ]
}

#[test]
fn share_and_streams_groups_keep_their_ids_records_and_offsets() {
    use GroupError::{InconsistentProtocol, NonEmpty, NotFound};
    for kind in (10..=15).chain(17..=23) {
        let mut world =
            World::with(GroupSettings { expiry_interval_ms: YEAR, ..Default::default() });
        assert_eq!(world.commit(commit("t", 0, 1)).err(), None);
        // A member's tombstone does not end the group.
        world.log.extend([foreign(kind, false), foreign(10, true), foreign(19, true)]);
        let log = world.log.clone();
        world.restart();
        assert_eq!(
            errors(&mut world),
            [InconsistentProtocol, NotFound, NotFound, NonEmpty].map(Some)
        );
        assert_eq!(world.answer(Request::List(None)), Reply::List(Vec::new()), "type {kind}");
        world.pass(YEAR);
        assert_eq!(world.log, log, "type {kind}");

        world.log.push(foreign(if kind < 16 { 11 } else { 17 }, true));
        world.restart();
        assert_eq!(world.commit(commit("t", 0, 2)).err(), None, "type {kind} has ended");
    }
}

#[test]
fn the_partition_metadata_of_kafka_4_0_end_before_their_group() {
    for (records, is_ended) in [(&[][..], false), (&[false], true), (&[false, true], false)] {
        let (mut world, mut consumer) = (World::prompt(), Consumer::new("a"));
        world.enters(&mut consumer, &["t"]);
        world.log.extend(records.iter().map(|is_tombstone| foreign(4, *is_tombstone)));
        world.restart();
        world.parts(&consumer, Epoch::LEFT).expect("it is a member");
        assert_eq!(world.answer(Request::Delete(GROUP.into())), Reply::Delete(Ok(())));
        let end = [foreign(4, true), Record::GroupEpoch(GROUP.into(), None)];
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
