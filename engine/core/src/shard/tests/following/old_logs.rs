//! A replica that is copied again keeps its old log until the new one has replaced it.

mod tiers;

use super::{Pair, batch, directory, header};
use crate::id::{Offset, Timestamp};
use crate::io::effect::Quarantine::{Conclude, Dropped, Release, Replica, Skipped, Trim};
use crate::io::event::Failure;
use crate::io::peer::PeerError;
use crate::metadata::Record;
use crate::metadata::record::{BrokerId, ConfigResource, LeaderRecovery, Value};
use crate::metadata::registration::Registration;
use crate::placement::offline_id;
use crate::record::retain::put_empty;
use crate::record::{BatchBuilder, BatchHeader, Codec, NewRecord};
use crate::shard::tests::Disk;
use crate::tiered;

impl Pair {
    /// An offline replica with four committed records, of which the next leader has so many.
    fn offline(survivors: i64) -> Pair {
        Pair::offline_at(None, survivors, LeaderRecovery::Recovered, false)
    }

    /// The same with a high watermark that may lag, and an election that may be unclean.
    fn offline_at(
        high_watermark: Option<Offset>,
        survivors: i64,
        recovery: LeaderRecovery,
        is_tiered: bool,
    ) -> Pair {
        let mut pair = Pair::new(1);
        if is_tiered {
            pair.configure(ConfigResource::Topic, tiered::ENABLE, Some("true"));
        }
        pair.produce(0, 4, 10);
        pair.theirs(0).high_watermark = high_watermark;
        pair.run(10);
        pair.world.disk = Disk::Refuses(Failure::Io(5));
        pair.world.pass(10_000);
        pair.world.disk = Disk::Works;
        pair.theirs(0).elect(Offset(survivors));
        let mut state = pair.state(0, 2, &[2, 1], &[2]);
        state.directories[1] = offline_id(directory(1));
        state.recovery = recovery;
        pair.publish(&[Record::Partition(state)]);
        pair
    }

    fn rejoin(&mut self) {
        self.run(1_000);
        assert!(!matches!(self.world.quarantine.last(), Some(Conclude(..))), "outside the ISR");
        assert!(self.world.shard.lanes.is_replacing(self.own[0]), "a handover must wait");
        self.assign(0, 2, &[2, 1], &[2, 1]);
        self.run(300);
        assert!(!self.world.shard.lanes.is_replacing(self.own[0]));
    }
}

#[test]
fn a_rebuild_replaces_the_old_log_only_after_a_clean_election() {
    for (survivors, later) in [(4, 0), (4, 3), (3, 0), (3, 3), (0, 0)] {
        let mut pair = Pair::offline(survivors);
        pair.produce(0, later, 10);
        pair.rejoin();
        let changes = &pair.world.quarantine[..];
        let [Replica(_, old), Conclude(_, new)] = changes else { panic!("{changes:?}") };
        assert_eq!(old.is_replaced_by(new), survivors == 4, "{changes:?}");
    }
}

#[test]
fn beside_an_earlier_release_a_tiered_isr_of_one_may_follow_an_unclean_election() {
    let mut pair = Pair::offline_at(Some(Offset(2)), 3, LeaderRecovery::Recovered, true);
    let record = Registration::default().record(&pair.image, 99, BrokerId(9), [9; 16], &[]);
    let Some(Record::Other(record)) = record else { panic!("no registration") };
    let feature = Value::Struct(vec![
        ("name", Value::Text("kraft.version".to_owned())),
        ("min_supported_version", Value::Int(0)),
        ("max_supported_version", Value::Int(1)),
    ]);
    let mut fields = record.fields().clone();
    let features = fields.iter_mut().find(|(name, _)| *name == "features").expect("the field");
    features.1 = Value::List(vec![feature]);
    pair.publish(&[Record::of_type("register_broker", fields)]);
    pair.produce(0, 3, 10);
    pair.rejoin();
    let changes = &pair.world.quarantine[..];
    let [Replica(_, old), Conclude(_, new)] = changes else { panic!("{changes:?}") };
    assert!(!old.is_replaced_by(new), "{changes:?}");
}

#[test]
fn records_above_the_old_high_watermark_are_kept_after_an_unclean_election() {
    use LeaderRecovery::{Recovered, Recovering, Released};
    for (recovery, is_tiered, survivors, is_replaced) in [
        (Recovered, false, 3, true),
        (Recovering, false, 3, false),
        (Recovering, false, 4, true),
        (Recovered, true, 3, true),
        (Released, true, 3, false),
        (Released, true, 4, true),
    ] {
        let mut pair = Pair::offline_at(Some(Offset(2)), survivors, recovery, is_tiered);
        pair.produce(0, 3, 10);
        pair.rejoin();
        let changes = &pair.world.quarantine[..];
        let [Replica(_, old), Conclude(_, new)] = changes else { panic!("{changes:?}") };
        assert_eq!(old.is_replaced_by(new), is_replaced, "{changes:?}");
    }
}

#[test]
fn records_that_a_damaged_leader_cannot_serve_are_kept_even_if_it_skips_them() {
    let mut pair = Pair::offline(4);
    pair.theirs(0).error = Some(PeerError::KafkaStorageError);
    pair.run(600);
    assert!(matches!(pair.world.quarantine[..], [Replica(..)]));
    let (leader, mut placeholder) = (pair.theirs(0), Vec::new());
    let last = BatchHeader { max_timestamp: Timestamp::NONE, ..header(&leader.batches.remove(2)) };
    put_empty(&last, &mut placeholder);
    (leader.batches[1], leader.error) = (placeholder.into(), None);
    pair.rejoin();
    let changes = &pair.world.quarantine[..];
    let [Replica(..), Skipped(_, offsets), Conclude(..)] = changes else { panic!("{changes:?}") };
    assert_eq!(*offsets, Offset(1)..Offset(3));
}

#[test]
fn a_log_below_the_purged_offset_is_kept_while_it_is_copied_again() {
    let mut pair = Pair::new(1);
    pair.configure(ConfigResource::Topic, "segment.bytes", Some("150"));
    pair.produce(0, 4, 10);
    pair.run(10);
    pair.assign(0, 2, &[2, 1], &[2]);
    pair.theirs(0).push(&batch(10));
    pair.theirs(0).purged = Offset(5);
    pair.rejoin();
    let changes = &pair.world.quarantine[..];
    let [Dropped(_, old), .., Trim(_, part), Conclude(_, new)] = changes else {
        panic!("{changes:?}")
    };
    assert!(old.is_segment_replaced_by(Offset::ZERO, part) && old.is_replaced_by(new));
    pair.assert_equal("copied again");
}

#[test]
fn a_candidate_keeps_its_log_unless_the_purged_records_are_known_to_be_committed() {
    // The follower ends at 4, and the purged offset is 5.
    for (name, isr, is_eligible, high_watermark, is_dropped) in [
        ("in sync", &[2, 1][..], false, 0, false),
        ("eligible", &[2], true, 4, false),
        ("eligible, and rolled back", &[2], true, 5, true),
        ("no candidate", &[2], false, 0, true),
    ] {
        let mut pair = Pair::new(1);
        pair.produce(0, 4, 10);
        pair.run(10);
        let mut state = pair.state(0, 2, &[2, 1], isr);
        state.eligible_leaders = is_eligible.then(|| vec![BrokerId(1)]);
        pair.publish(&[Record::Partition(state)]);
        pair.produce(0, 1, 10);
        let leader = pair.theirs(0);
        (leader.purged, leader.high_watermark) = (Offset(5), Some(Offset(high_watermark)));
        pair.run(1_000);
        assert_eq!(matches!(pair.world.quarantine[..], [Dropped(..), ..]), is_dropped, "{name}");
        pair.assert_equal(name);
    }
}

#[test]
fn a_purged_log_that_starts_within_a_batch_is_copied_once() {
    let mut pair = Pair::unassigned(1, |_| {});
    let mut first = BatchBuilder::new(Codec::None);
    (0..3).for_each(|_| _ = first.append(NewRecord::default()));
    pair.theirs(0).push(&first.build().expect("a small batch"));
    pair.produce(0, 3, 10);
    // The damage ends the first response below the purged offset.
    let leader = pair.theirs(0);
    (leader.start, leader.purged, leader.damaged) = (Offset(1), Offset(6), [4].into());
    pair.assign(0, 2, &[2, 1], &[2]);
    pair.run(100);
    assert_eq!((pair.end(0), pair.ours(0).purged_offset()), (4, Offset(6)));
    pair.theirs(0).damaged.clear();
    pair.run(5_000);
    assert!(pair.world.quarantine.is_empty(), "{:?}", pair.world.quarantine);
    pair.assert_equal("copied once");
}

#[test]
fn a_reassignment_removes_the_old_log_if_another_broker_leads() {
    for (leader, is_removed) in [(2, true), (-1, false)] {
        let mut pair = Pair::offline(4);
        pair.run(600);
        pair.assign(0, leader, &[2], &[2]);
        pair.run(10);
        let changes = &pair.world.quarantine[..];
        assert_eq!(matches!(changes, [Replica(..), Release(_)]), is_removed, "{changes:?}");
    }
}
