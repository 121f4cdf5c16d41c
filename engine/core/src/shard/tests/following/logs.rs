//! A follower's log equals its leader's, through truncations, gaps and bad bytes.

use bytes::Bytes;

use super::{Pair, batch, directory, header};
use crate::file::SegmentId;
use crate::id::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use crate::io::event::{Failure, Health};
use crate::io::lifecycle::LifecycleMessage;
use crate::io::message::Message;
use crate::io::notice::lane::{FollowerEvent, FollowerFault, LaneNotice};
use crate::io::notice::repair::RepairNotice;
use crate::io::request::{Acks, Append, Request};
use crate::metadata::Record;
use crate::metadata::record::{BrokerId, ConfigResource};
use crate::placement::offline_id;
use crate::producer::ActiveProducer;
use crate::record::retain::put_empty;
use crate::record::{BatchBuilder, Codec, Marker, NewRecord, Sequence, TransactionEnd};
use crate::shard::tests::{Disk, append};

fn events(pair: &mut Pair) -> Vec<FollowerEvent> {
    let events = pair.notices().into_iter().filter_map(|notice| match notice {
        LaneNotice::Follower(_, BrokerId(2), event) => Some(event),
        LaneNotice::Kept(..) => None,
        other => panic!("{other:?}"),
    });
    events.collect()
}

fn truncated(from: i64, to: i64, high_watermark: i64) -> FollowerEvent {
    let (from, to, high_watermark) = (Offset(from), Offset(to), Offset(high_watermark));
    FollowerEvent::Truncated { from, to, high_watermark }
}

fn transactional(producer: i64, sequence: i32) -> Bytes {
    let builder = BatchBuilder::new(Codec::None).transactional();
    let mut builder = builder.producer(ProducerId(producer), ProducerEpoch(0), Sequence(sequence));
    builder.append(NewRecord::default());
    builder.build().expect("a small batch")
}

fn marker(producer: i64, end: TransactionEnd) -> Bytes {
    let marker = Marker { end, coordinator_epoch: 0 };
    marker.batch(ProducerId(producer), ProducerEpoch(0), Timestamp(1)).1
}

/// The batch as compaction leaves it without records.
fn emptied(batch: &[u8]) -> Bytes {
    let mut bytes = Vec::new();
    put_empty(&header(batch), &mut bytes);
    bytes.into()
}

#[test]
fn only_durable_offsets_are_reported() {
    let mut pair = Pair::new(1);
    pair.run(10);
    pair.world.disk = Disk::Hangs;
    pair.produce(0, 3, 10);
    pair.run(1_000);
    assert_eq!(pair.ours(0).watermarks().end().offset, Offset(3));
    assert_eq!(pair.reported(0), (0, None));
    assert_eq!(pair.world.shard.high_watermark(pair.own[0]), Some(Offset(0)));
    pair.world.disk = Disk::Works;
    pair.world.settle();
    pair.run(2);
    assert_eq!(pair.reported(0), (3, Some(LeaderEpoch(0))));
    assert_eq!(pair.world.shard.high_watermark(pair.own[0]), Some(Offset(3)));
}

#[test]
fn a_new_epoch_truncates_only_the_records_that_the_leader_lacks() {
    // Of 10 records with high watermark 4, the new leader has so many.
    for kept in [10, 7, 4, 2, 0] {
        let mut pair = Pair::new(1);
        pair.theirs(0).high_watermark = Some(Offset(4));
        pair.produce(0, 10, 10);
        pair.run(10);
        let end = pair.ours(0).watermarks().end().position.at;
        pair.elect(0, kept);
        pair.produce(0, 12, 20);
        pair.run(10);
        let aside = Vec::from_iter(pair.world.kept.iter().flat_map(|piece| piece.bytes.clone()));
        let first = if kept < 4 { end / 10 * kept as u64 } else { end };
        assert_eq!(aside, Vec::from_iter(first..end), "committed records are kept aside");
        let expected = Vec::from_iter((kept < 10).then(|| truncated(10, kept, 4)));
        assert_eq!(events(&mut pair), expected);
        assert_eq!(pair.reported(0), (kept + 12, Some(LeaderEpoch(1))));
        pair.assert_equal(&format!("{kept} kept"));
    }
}

#[test]
fn a_former_leader_drops_its_own_records_and_epochs() {
    for (own_records, disk) in [(0, Disk::Works), (2, Disk::Works), (2, Disk::Hangs)] {
        let mut pair = Pair::new(1);
        pair.produce(0, 3, 10);
        pair.run(10);
        // Broker 2 has more records of epoch 0, and none of epoch 1.
        pair.produce(0, 4, 10);
        pair.theirs(0).epoch = LeaderEpoch(1);
        // Below its minimum a leader neither commits nor waits for a fetch.
        pair.configure(ConfigResource::Topic, "min.insync.replicas", Some("2"));
        pair.assign(0, 1, &[2, 1], &[1]);
        pair.world.disk = disk;
        for _ in 0..own_records {
            let own = Append { partition: pair.own[0], acks: Acks::Leader, ..append(0, 30) };
            pair.world.ask(Request::Produce(vec![own]));
        }
        assert_eq!(pair.ours(0).watermarks().end().offset, Offset(3 + own_records));
        pair.elect(0, 7);
        pair.produce(0, 1, 10);
        pair.run(50);
        pair.world.disk = Disk::Works;
        pair.world.settle();
        pair.run(200);
        let epochs = [(LeaderEpoch(0), Offset(0)), (LeaderEpoch(2), Offset(7))];
        assert_eq!(pair.ours(0).epochs().all(), epochs);
        pair.assert_equal(&format!("{own_records} records, {disk:?}"));
    }
}

#[test]
fn a_replaced_leader_keeps_the_records_that_it_has_acknowledged_alone() {
    let mut pair = Pair::new(1);
    pair.produce(0, 3, 10);
    pair.run(10);
    let first = pair.ours(0).watermarks().end().position.at;
    pair.theirs(0).epoch = LeaderEpoch(1);
    pair.assign(0, 1, &[2, 1, 3], &[1]);
    let partition = pair.own[0];
    // Below its minimum it commits nothing.
    pair.configure(ConfigResource::Topic, "min.insync.replicas", Some("2"));
    for _ in 0..2 {
        pair.world.ask(Request::Produce(vec![Append {
            partition,
            acks: Acks::Leader,
            ..append(0, 30)
        }]));
    }
    pair.world.settle();
    let end = pair.ours(0).watermarks().end().position.at;
    pair.elect(0, 3);
    pair.produce(0, 1, 10);
    pair.run(200);
    let aside = Vec::from_iter(pair.world.kept.iter().flat_map(|piece| piece.bytes.clone()));
    assert_eq!(aside, Vec::from_iter(first..end));
    assert!(pair.world.kept.iter().all(|piece| piece.is_uncommitted));
    let notice = LaneNotice::KeptUnreplicated(partition, Offset(3)..Offset(5));
    assert!(pair.notices().contains(&notice));
    pair.assert_equal("a replaced leader");
}

#[test]
fn a_log_below_the_leaders_start_restarts_there() {
    let mut three = BatchBuilder::new(Codec::None);
    (0..3).for_each(|_| _ = three.append(NewRecord::default()));
    let three = three.build().expect("a small batch");
    // The leader's log starts with a batch, within one, or is empty.
    for start in [8, 9, 14] {
        let mut pair = Pair::new(1);
        pair.produce(0, 2, 10);
        pair.run(10);
        (0..4).for_each(|_| pair.theirs(0).push(&three));
        pair.theirs(0).start = Offset(start);
        pair.run(1_200);
        let restarted = FollowerEvent::Restarted { from: Offset(2), at: Offset(start) };
        assert_eq!(events(&mut pair), [restarted]);
        let asked = pair.theirs(0).asked.expect("it has fetched");
        assert_eq!((asked.log_start, asked.offset), (Offset(start), Offset(14)));
        assert_eq!(pair.world.shard.high_watermark(pair.own[0]), Some(Offset(14)));
        pair.assert_equal(&format!("start {start}"));
    }
}

#[test]
fn a_truncation_keeps_a_transaction_unstable_until_its_marker_is_committed() {
    let (producer, epoch) = (ProducerId(9), ProducerEpoch(0));
    let mut data = BatchBuilder::new(Codec::None).producer(producer, epoch, Sequence(0));
    data.append(NewRecord::default());
    let marker = Marker { end: TransactionEnd::Committed, coordinator_epoch: 0 };
    let mut pair = Pair::new(1);
    pair.theirs(0).push(&data.transactional().build().expect("a batch"));
    pair.theirs(0).push(&marker.batch(producer, epoch, Timestamp(1)).1);
    pair.produce(0, 1, 10);
    pair.theirs(0).high_watermark = Some(Offset(1));
    pair.run(100);
    pair.elect(0, 2);
    for (high_watermark, last_stable) in [(1, 0), (2, 2)] {
        pair.theirs(0).high_watermark = Some(Offset(high_watermark));
        pair.run(2_000);
        assert_eq!((pair.end(0), pair.ours(0).last_stable().offset.0), (2, last_stable));
    }
}

#[test]
fn the_leaders_log_start_is_followed_and_reported() {
    let mut pair = Pair::new(1);
    pair.produce(0, 6, 10);
    pair.run(10);
    for start in [2, 6] {
        pair.theirs(0).start = Offset(start);
        pair.run(1_100);
        assert_eq!(pair.ours(0).watermarks().log_start(), Offset(start));
        assert_eq!(pair.theirs(0).asked.expect("it has fetched").log_start, Offset(start));
    }
    // Without a batch it has no epoch to compare, so a shorter log shows as out of range.
    pair.theirs(0).start = Offset(0);
    pair.elect(0, 4);
    pair.run(10);
    assert_eq!((events(&mut pair), pair.reported(0).0), (vec![truncated(6, 4, 6)], 4));
}

#[test]
fn a_damaged_batch_is_reported_and_fetched_again() {
    // The second one is checked by the job that copies it.
    for bytes in [10, 20_000] {
        let mut pair = Pair::unassigned(1, |limits| limits.copy_slab_bytes = 8 << 10);
        pair.produce(0, 3, bytes);
        let intact = pair.theirs(0).batches[1].clone();
        let mut damaged = intact.to_vec();
        damaged[70] ^= 1;
        pair.theirs(0).batches[1] = damaged.into();
        pair.assign(0, 2, &[2, 1], &[2, 1]);
        let run = |pair: &mut Pair| {
            for _ in 0..30 {
                pair.run(50);
                while !pair.world.jobs.is_empty() {
                    pair.world.run_job();
                }
            }
        };
        run(&mut pair);
        let event = FollowerEvent::Retrying(FollowerFault::Damaged(Offset(1)));
        assert_eq!((pair.end(0), events(&mut pair)), (1, vec![event]), "{bytes}");
        pair.theirs(0).batches[1] = intact;
        run(&mut pair);
        assert_eq!(pair.world.shard.followers().failed, 0);
        pair.assert_equal("repaired");
    }
}

#[test]
fn no_header_field_of_a_leader_causes_a_panic() {
    // The position and length of each field behind the CRC.
    let fields = [(21, 2), (23, 4), (27, 8), (35, 8), (43, 8), (51, 2), (53, 4), (57, 4)];
    for original in [transactional(1, 1), marker(1, TransactionEnd::Aborted)] {
        for ((at, len), (first, rest)) in fields.into_iter().flat_map(|field| {
            [(0, 0), (0x7f, 0xff), (0x80, 0), (0xff, 0xff)].map(|value| (field, value))
        }) {
            let mut odd = original.to_vec();
            odd[at..at + len].fill(rest);
            odd[at] = first;
            let crc = crc32c::crc32c(&odd[21..]);
            odd[17..21].copy_from_slice(&crc.to_be_bytes());
            let mut pair = Pair::new(1);
            pair.theirs(0).push(&transactional(1, 0));
            pair.theirs(0).push(&odd);
            if pair.theirs(0).end < Offset(2) {
                pair.theirs(0).end = Offset(2);
            }
            pair.theirs(0).push(&transactional(1, 2));
            pair.run(5);
            pair.theirs(0).batches.truncate(1);
            pair.elect(0, 1);
            pair.produce(0, 1, 10);
            pair.run(40);
            pair.assert_equal(&format!("{first:#x} at byte {at}"));
        }
    }
}

/// The state that a log derives from its batches. A truncation forgets the coordinator's epoch.
fn derived(pair: &Pair) -> impl PartialEq + std::fmt::Debug + use<> {
    let log = pair.ours(0);
    let producers =
        log.producers().iter().map(|one| ActiveProducer { coordinator_epoch: 0, ..one });
    let aborted = log.aborted(Offset(0), log.watermarks().end().offset);
    (producers.collect::<Vec<_>>(), aborted, log.last_stable().offset, log.epochs().clone())
}

#[test]
fn a_truncated_follower_has_the_state_of_one_that_never_had_the_records() {
    let (aborted, committed) = (TransactionEnd::Aborted, TransactionEnd::Committed);
    let transactions = vec![
        transactional(1, 0),
        transactional(2, 0),
        marker(1, aborted),
        transactional(2, 1),
        transactional(1, 1),
        batch(10),
        marker(2, committed),
        marker(1, committed),
        transactional(2, 2),
    ];
    let compacted = vec![
        emptied(&marker(3, committed)),
        transactional(1, 0),
        marker(1, committed),
        emptied(&batch(10)),
        emptied(&marker(1, committed)),
        emptied(&marker(1, aborted)),
        emptied(&marker(3, aborted)),
        emptied(&transactional(2, 7)),
        marker(2, aborted),
    ];
    for (name, batches, gap) in [("transactions", transactions, 0), ("compacted", compacted, 2)] {
        for (kept, segment_bytes) in (0..batches.len()).flat_map(|at| [(at, "9999"), (at, "150")]) {
            let [long, short] = [batches.len(), kept].map(|count| {
                let mut pair = Pair::new(1);
                pair.configure(ConfigResource::Topic, "segment.bytes", Some(segment_bytes));
                for batch in &batches[..count] {
                    pair.theirs(0).end.0 += gap;
                    pair.theirs(0).push(batch);
                }
                pair.run(10);
                assert_eq!(pair.end(0), count as i64 * (gap + 1));
                pair.elect(0, kept as i64 * (gap + 1));
                pair.produce(0, 1, 10);
                pair.run(10);
                pair
            });
            let case = format!("{name}, {kept} kept, segments of {segment_bytes}");
            assert_eq!(derived(&long), derived(&short), "{case}");
            long.assert_equal(&case);
        }
    }
}

#[test]
fn a_replica_that_returns_shares_no_version_and_no_file_with_its_earlier_log() {
    for is_read in [false, true] {
        let mut pair = Pair::new(1);
        pair.produce(0, 3, 10);
        pair.run(10);
        pair.elect(0, 2);
        pair.run(10);
        let before = pair.ours(0).image();
        let files: Vec<SegmentId> = before.segments.iter().map(|one| one.id(pair.own[0])).collect();
        let lease = is_read.then(|| pair.ours(0).segment_of(Offset(0)).lease.clone());
        for replicas in [&[2][..], &[2, 1]] {
            pair.theirs(0).elect(Offset(2));
            pair.assign(0, 2, replicas, &[2]);
        }
        pair.run(100);
        assert_eq!(pair.end(0), if is_read { 0 } else { 2 }, "it waits for the removal");
        drop(lease);
        pair.run(8_000);
        let after = pair.ours(0).image();
        assert!(after.version > before.version, "{:?}", after.version);
        assert!(after.segments.iter().all(|one| !files.contains(&one.id(pair.own[0]))));
        pair.assert_equal("returned");
    }
}

#[test]
fn an_offline_replica_is_fetched_again_only_if_others_have_its_records() {
    // The leader, ISR and ELR, and whether the controller knows that the replica is offline.
    type Row<'a> = (&'a str, i32, &'a [i32], &'a [i32], bool);
    let rows: [Row; 6] = [
        ("redundant", 2, &[2, 3], &[], true),
        ("not recorded", 2, &[2, 3], &[], false),
        ("in the ISR", 2, &[2, 3, 1], &[], true),
        ("eligible", 2, &[2, 3], &[1], true),
        ("no leader", -1, &[2, 3], &[], true),
        ("only the leader in sync", 2, &[2], &[], true),
    ];
    for (name, leader, isr, eligible, is_recorded) in rows {
        let mut pair = Pair::new(1);
        pair.configure(ConfigResource::Topic, "min.insync.replicas", Some("2"));
        let fail = |pair: &mut Pair| {
            pair.produce(0, 3, 10);
            pair.run(600);
            pair.world.disk = Disk::Refuses(Failure::Io(5));
            pair.world.pass(10_000);
            pair.world.disk = Disk::Works;
        };
        fail(&mut pair);
        assert_eq!(pair.world.shard.high_watermark(pair.own[0]), None, "{name}");
        let mut state = pair.state(0, leader, &[2, 1, 3], isr);
        state.eligible_leaders = Some(eligible.iter().copied().map(BrokerId).collect());
        state.directories[1] = if is_recorded { offline_id(directory(1)) } else { directory(1) };
        pair.publish(&[Record::Partition(state)]);
        pair.world.pass(300);
        let told = |pair: &Pair| {
            Vec::from_iter(pair.world.fx.messages.iter().filter_map(|(_, message)| match message {
                Message::Lifecycle(LifecycleMessage::Partition(_, health)) => Some(*health),
                _ => None,
            }))
        };
        assert_eq!(told(&pair), [Health::Offline], "{name}: it has not caught up");
        pair.run(600);
        let is_replaced = ["redundant", "only the leader in sync"].contains(&name);
        let rebuild = [RepairNotice::Rebuilding, RepairNotice::Rebuilt];
        assert_eq!(pair.repairs(), if is_replaced { &rebuild[..] } else { &[] }, "{name}");
        let high_watermark = pair.world.shard.high_watermark(pair.own[0]);
        assert_eq!(high_watermark, is_replaced.then_some(Offset(3)), "{name}");
        if is_replaced {
            assert_eq!(told(&pair), [Health::Offline, Health::Online]);
            fail(&mut pair);
            pair.run(600);
            assert_eq!(pair.repairs(), rebuild, "a second failure heals too");
        }
    }
}

#[test]
fn an_emptied_log_reports_its_last_epoch() {
    let mut pair = Pair::new(1);
    pair.produce(0, 4, 10);
    pair.run(10);
    pair.theirs(0).start = Offset(4);
    pair.run(2_000);
    pair.elect(0, 4);
    pair.run(10);
    let wanted = [(pair.own[0], LeaderEpoch(2))];
    for is_tiered in ["false", "true"] {
        pair.configure(ConfigResource::Topic, crate::tiered::ENABLE, Some(is_tiered));
        let reports = crate::lifecycle::find_log_ends(&wanted, &pair.world.shard.partitions);
        assert_eq!(reports[0].epochs, [(LeaderEpoch(0), Offset(4))], "{is_tiered}");
    }
}

#[test]
fn a_new_manifest_has_the_last_epoch_of_an_emptied_log() {
    let mut pair = Pair::new(1);
    pair.produce(0, 4, 10);
    pair.run(10);
    pair.theirs(0).start = Offset(4);
    pair.run(2_000);
    let slot = pair.world.shard.partitions.slot(pair.own[0]).expect("it is hosted");
    let log = pair.world.shard.partitions.storage_mut().any_log_mut(slot);
    let records = log.records(log.recorded(), crate::log::ManifestUpdate::Whole);
    let epochs = records.into_iter().find_map(|record| match record {
        crate::manifest::record::Record::Synced(synced) => Some(synced.epochs),
        _ => None,
    });
    assert_eq!(epochs, Some(vec![(LeaderEpoch(0), Offset(3))]));
}
