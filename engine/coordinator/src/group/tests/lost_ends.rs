//! Committed offsets whose log has lost its end.

use super::offsets::within;
use super::*;
use crate::group::lost_end::Evidence;
use crate::group::record::Committed;
use crate::group::request::CheckedOffset;
use crate::id::LeaderEpoch;
use crate::metadata::record::{self, ConfigRecord, ConfigResource};

fn stored(world: &mut World) -> Committed {
    let request = FetchRequest { group: GROUP.into(), member: None, stable: false, topics: None };
    let Reply::Fetch(Ok(topics)) = world.answer(Request::Fetch(request)) else { panic!() };
    topics[0].partitions[0].1.clone().expect("an offset")
}

#[test]
fn an_offset_is_lowered_unless_its_records_may_have_been_read() {
    for (high_watermark, first_newer, expected) in [
        (3, None, Some(3)),
        (20, None, Some(3)),
        (20, Some(9), Some(3)),
        (9, Some(20), Some(3)),
        (20, Some(10), Some(10)),
        (0, None, None),
    ] {
        let (high_watermark, first_newer) = (Offset(high_watermark), first_newer.map(Offset));
        let evidence = Evidence { epoch_end: Offset(3), high_watermark, first_newer };
        assert_eq!(evidence.resume_at(Offset(10)), expected.map(Offset), "{evidence:?}");
    }
}

#[test]
fn an_offset_is_checked_in_a_later_epoch_unless_a_mirror_writes_its_topic() {
    for (client, mirror, expected) in [
        (None, None, Some(0)),
        (Some(1), None, Some(1)),
        (Some(2), None, None),
        (None, Some("m"), None),
    ] {
        let mut world = World::new();
        world.topics.create("t", 1);
        world.topics.replay(record::Record::Config(ConfigRecord {
            resource: ConfigResource::Topic,
            resource_name: "t".to_owned(),
            name: "mirror.name".to_owned(),
            value: mirror.map(str::to_owned),
        }));
        let mut request = commit("t", 0, 10);
        request.offsets[0].epoch = client.map(LeaderEpoch);
        assert_eq!(world.commit(request), Ok(vec![Ok(())]));
        world.restart();
        let unchecked = stored(&mut world).unchecked_epoch(LeaderEpoch(2));
        assert_eq!(unchecked, expected.map(LeaderEpoch), "{client:?} {mirror:?}");
    }
}

#[test]
fn a_lowered_offset_is_stored_but_replaces_no_later_commit() {
    for (later, is_durable, expected) in [
        (None, true, 3),
        (Some(commit("t", 0, 12)), true, 12),
        (Some(commit("t", 0, 12)), false, 12),
        (Some(within(commit("t", 0, 12))), true, 10),
    ] {
        let mut world = World::new();
        world.topics.create("t", 1);
        assert_eq!(world.commit(commit("t", 0, 10)), Ok(vec![Ok(())]));
        let lowered =
            CheckedOffset::new(("t".into(), 0), stored(&mut world), Offset(3), LeaderEpoch(1));
        world.quick = is_durable;
        let is_alone = later.map(|request| world.ask(Request::Commit(request))).is_none();
        world.ask(Request::Checked(GROUP.into(), vec![lowered]));
        while !world.waiting.is_empty() {
            world.write();
        }
        if is_alone {
            world.restart();
        }
        assert_eq!(world.committed("t", 0), Some(expected));
    }
}
