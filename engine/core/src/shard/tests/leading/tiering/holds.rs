//! What a held leader does with its log, and what the seal of a mirrored topic owes to the store.

use super::claims::{is_released, other_run, uploaded};
use super::*;
use crate::io::mirrored::split_copy;
use crate::metadata::record::HoldReason;
use crate::mirror::NAME;
use crate::replica::Role;

const HELD: LeaderRecovery = LeaderRecovery::Held(HoldReason::LostFiles);

impl Node {
    /// Appends a batch as a mirror does.
    fn copy(&mut self, batch: &[u8]) {
        let mut batch = batch.to_vec();
        stamp(&mut batch, self.log().watermarks().end().offset, LeaderEpoch(0));
        let copy = split_copy(own(), &batch.into(), 1 << 20).expect("a valid batch");
        for append in copy.appends {
            assert_eq!(self.cluster.world.produce(append), Some(Ok(())));
        }
    }

    /// Nine records, of which the last four are an open transaction of the mirror's source.
    fn copy_transaction(&mut self) {
        self.write(5);
        self.configure(&[(NAME, "east")]);
        for sequence in (0..4).map(Sequence) {
            let (id, timestamp) = (PRODUCER.0.mirrored(), self.cluster.world.now.wall);
            let mut builder =
                BatchBuilder::new(Codec::None).producer(id, PRODUCER.1, sequence).transactional();
            builder.append(NewRecord { timestamp, value: Some(&[7; 1_000]), ..Default::default() });
            self.copy(&builder.build().expect("a batch"));
        }
    }

    fn role(&self) -> Role {
        self.cluster.world.shard.role(own())
    }
}

#[test]
fn a_held_leader_with_followers_commits_nothing_before_its_release() {
    let mut node = Node::new(&[ON]);
    node.set_down(true);
    node.cluster.assign((1, 1), &[1, 2], &[1, 2]);
    node.cluster.reach(2, 0);
    node.cluster.produce(batch(Acks::Leader, 10));
    for (epoch, recovery, high) in [(2, HELD, 0), (3, LeaderRecovery::Released, 1)] {
        let (epoch, state) = (LeaderEpoch(epoch), state(own(), 1, &[1, 2], &[1]));
        let state =
            PartitionRecord { leader_epoch: epoch, partition_epoch: epoch.0, recovery, ..state };
        node.cluster.publish(&[Record::Partition(state)]);
        node.run(1_000);
        let role = if recovery == HELD { Role::Held { epoch } } else { Role::Leader { epoch } };
        assert_eq!((node.role(), node.cluster.high()), (role, high));
    }
}

#[test]
fn a_held_leader_takes_a_start_above_its_high_watermark_before_its_release() {
    let mut node = Node::new(&[ON]);
    node.cluster.assign((1, 1), &[1, 2], &[1, 2]);
    node.cluster.reach(2, 0);
    for _ in 0..3 {
        node.cluster.produce(batch(Acks::Leader, 10));
    }
    node.run(3_000);
    node.edit_manifest(|manifest| manifest.log = RemoteLog::starting_at(Offset(2)));
    let (leader_epoch, state) = (LeaderEpoch(2), state(own(), 1, &[1, 2], &[1]));
    let state = PartitionRecord { leader_epoch, partition_epoch: 2, recovery: HELD, ..state };
    node.cluster.publish(&[Record::Partition(state)]);
    node.run(3_000);
    assert_eq!((is_released(&mut node), node.starts().0, node.cluster.high()), (true, 2, 2));
}

#[test]
fn a_hold_that_ends_during_a_restart_shows_no_old_record() {
    let mut node = other_run();
    node.next_key = 100;
    node.write(5);
    node.run(10_000);
    node.elect(1, LeaderRecovery::Recovered);
    node.is_hanging = true;
    node.own(uploaded().store);
    node.elect(2, HELD);
    (node.is_hanging, node.cluster.world.disk) = (false, Disk::Unsynced);
    node.run(3_000);

    node.elect(3, LeaderRecovery::Recovered);
    let epoch = LeaderEpoch(3);
    let read = node.cluster.fetch(Reader::default(), 0).err();
    assert_eq!((node.role(), read), (Role::Held { epoch }, Some(ReadError::NotLeader)));
    node.cluster.world.disk = Disk::Works;
    node.cluster.world.settle();
    assert_eq!((node.role(), node.starts()), (Role::Leader { epoch }, (0, 8)));
    node.write(5);
    node.run(3_000);
    node.assert_stored(0..12, "after the restart");
}

#[test]
fn a_seal_repeats_the_outcome_that_the_store_has_of_a_lost_marker() {
    use TransactionEnd::{Aborted, Committed};
    // Whether the log has the records, and whether the store is down at the seal. Then the number
    // of aborted transactions after 3 and after 15 seconds, or `None` while one is open.
    for (end, is_local, is_down, expected) in [
        (Committed, false, false, [Some(0); 2]),
        (Aborted, false, false, [Some(1); 2]),
        (Committed, true, false, [Some(0); 2]),
        (Aborted, true, false, [Some(1); 2]),
        (Committed, false, true, [None; 2]),
        (Committed, true, true, [None, Some(1)]),
    ] {
        let (mut old, mut new) = (Node::new(&[ON]), other_run());
        old.copy_transaction();
        let (marker, now) = (Marker { end, coordinator_epoch: 0 }, old.cluster.world.now.wall);
        old.copy(&marker.batch(PRODUCER.0.mirrored(), PRODUCER.1, now).1);
        old.run(3_000);
        old.assert_stored(0..8, end);
        if is_local {
            new.copy_transaction();
        }
        new.configure(&[(NAME, "east")]);
        new.elect(1, LeaderRecovery::Recovered);
        new.own(old.store);
        new.elect(2, HELD);
        new.run(3_000);
        assert!(is_released(&mut new) && new.log().producers().has_mirrored_open());

        new.set_down(is_down);
        new.elect(3, LeaderRecovery::Recovered);
        new.configure(&[(NAME, "")]);
        let found = [3_000, 12_000].map(|ms| {
            new.run(ms);
            let is_ended = !new.log().producers().has_mirrored_open();
            is_ended.then(|| new.log().aborted(Offset(5), Offset(10)).len())
        });
        assert_eq!(found, expected, "{end:?}, {is_local}, {is_down}");
    }
}
