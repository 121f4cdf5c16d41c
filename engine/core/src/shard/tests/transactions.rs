//! Batches of transactions and of coordinators, and markers, which nobody sends again.

use super::*;
use crate::id::LeaderEpoch;
use crate::id::{ProducerEpoch, ProducerId};
use crate::io::request::TransactionCall;
use crate::limits::Limit;
use crate::log::{Caching, LogConfig, Offsets};
use crate::metadata::record::{Broker, BrokerId, DirectoryId, Record as Metadata};
use crate::metadata::{Image, first_state};
use crate::producer::{Decision, Verification};
use crate::record::batch::stamp;
use crate::record::{Marker, Sequence, TransactionEnd};
use crate::transaction::record::Record;
use crate::transaction::request::{self as transaction, EndRequest};
use crate::transaction::state::{Transaction, TransactionalId};

const PRODUCER: ProducerId = ProducerId(5);
const EPOCH: ProducerEpoch = ProducerEpoch(0);

/// A batch that a coordinator has found to be part of a transaction.
fn within(first: i32, value: usize) -> Append {
    let builder = BatchBuilder::new(Codec::None).producer(PRODUCER, EPOCH, Sequence(first));
    let mut builder = builder.transactional();
    builder.append(NewRecord { value: Some(&vec![7; value]), ..NewRecord::default() });
    let batch = builder.build().expect("a batch");
    let header = BatchHeader::parse(&batch).expect("a header");
    let mut append = Append::new(partition(0), header, batch);
    append.decided = Decision::trusted();
    append
}

#[test]
fn a_batch_that_is_refused_for_the_moment_is_not_overtaken() {
    for why in [AppendError::Undecided, AppendError::Busy] {
        let mut world = World::new(setup(1, 1));
        let mut first = within(20, 1_000);
        if why == AppendError::Busy {
            world.disk = Disk::Hangs;
            while world.produce(append(0, 1_000)).is_none() {}
        } else {
            first.decided.verification = Verification::PutOff;
        }
        assert_eq!(world.produce(first), Some(Err(why)));
        world.disk = Disk::Works;
        world.pass(20_000);
        let early = AppendError::OutOfOrder { expected: Sequence(20), got: Sequence(21) };
        assert_eq!(world.produce(within(21, 1)), Some(Err(early)));
        assert_eq!(
            [20, 21].map(|first| world.produce(within(first, 1))),
            [const { Some(Ok(())) }; 2]
        );
    }
}

#[test]
fn a_transaction_is_told_that_its_partition_is_offline() {
    let mut world = World::new(setup(1, 1));
    world.act(|shard, cx| shard.partitions.storage_mut().go_offline(cx));
    let transaction = Some(TransactionalId("x".into()));
    let append = Append { transaction, decided: Decision::default(), ..within(0, 1) };
    assert_eq!(world.produce(append), Some(Err(AppendError::Offline)));
}

#[test]
fn transactions_wait_for_the_disk_though_other_records_do_not() {
    let mut plan = setup(1, 1);
    let cached = LogConfig { caching: Caching::ON, ..LogConfig::default() };
    plan.partitions[0].config = Arc::new(cached);
    let mut world = World::new(plan);
    world.disk = Disk::Hangs;
    assert_eq!(world.produce(append(0, 100)), Some(Ok(())));
    let marker = Marker { end: TransactionEnd::Committed, coordinator_epoch: 1 };
    let (header, batch) = marker.batch(PRODUCER, EPOCH, Timestamp(1));
    for append in [within(0, 1), Append::new(partition(0), header, batch)] {
        world.disk = Disk::Hangs;
        let ticket = world.ask(Request::Produce(vec![append]));
        assert_eq!(world.answer(ticket), None);
        world.disk = Disk::Works;
        world.settle();
        assert_eq!(world.answer(ticket), Some(Ok(())));
    }
}

#[test]
fn what_a_coordinator_has_parked_behind_a_refused_batch_is_refused_too() {
    let mut plan = setup(1, 1);
    plan.limits.tail_bytes = 0;
    let mut world = World::new(plan);
    let end = |world: &World| world.shard.high_watermark(partition(0)).map(|end| end.0);
    world.append_for_group(append(0, 100));
    world.pass(20_000);
    // The last block is no longer in memory, and does not come.
    world.disk = Disk::Hangs;
    let builder = BatchBuilder::new(Codec::None).producer(PRODUCER, EPOCH, Sequence(0));
    let mut builder = builder.transactional();
    builder.append(NewRecord::default());
    let batch = builder.build().expect("a batch");
    let header = BatchHeader::parse(&batch).expect("a header");
    // No transaction is open that it could be part of.
    let refused = Append::new(partition(0), header, batch);
    world.append_for_group(refused.clone());
    let client = world.ask(Request::Produce(vec![refused]));
    world.append_for_group(append(0, 100));
    world.disk = Disk::Works;
    world.settle();
    assert_eq!(world.answer(client), Some(Err(AppendError::NotInTransaction)));
    assert_eq!(end(&world), Some(1));
    world.append_for_group(append(0, 100));
    assert_eq!(end(&world), Some(2));
}

#[test]
fn a_marker_of_an_earlier_coordinator_is_refused_unless_that_is_ours() {
    let mut world = World::new(setup(1, 1));
    let fenced = Err(AppendError::CoordinatorFenced);
    for (coordinator_epoch, is_foreign, expected) in
        [(3, true, Ok(())), (3, true, Ok(())), (2, true, fenced), (2, false, Ok(()))]
    {
        let marker = Marker { end: TransactionEnd::Aborted, coordinator_epoch };
        let (header, batch) = marker.batch(PRODUCER, EPOCH, Timestamp(1));
        let mut append = Append::new(partition(0), header, batch);
        append.decided.is_foreign = is_foreign;
        assert_eq!(world.produce(append), Some(expected), "{coordinator_epoch}, {is_foreign}");
    }
}

/// A follower's batch at offset `base`, fetched when its log ended at `after`.
fn replicated(after: i64, base: i64, value: usize) -> Append {
    let mut batch = append(0, value).batch.to_vec();
    stamp(&mut batch, Offset(base), LeaderEpoch(0));
    let header = BatchHeader::parse(&batch).expect("a header");
    let offsets = Offsets::Kept { after: Offset(after) };
    Append { offsets, ..Append::new(partition(0), header, batch.into()) }
}

#[test]
fn a_refused_replica_batch_leaves_no_hole() {
    let mut world = World::new(setup(1, 1));
    assert_eq!(world.produce(replicated(0, 0, 10)), Some(Ok(())));
    let too_large = replicated(1, 1, 4 << 20);
    let ticket = world.ask(Request::Produce(vec![too_large, replicated(2, 2, 10)]));
    world.pass(0);
    assert_eq!(world.answer(ticket), Some(Err(AppendError::Misplaced { end: Offset(1) })));
    assert_eq!(world.produce(replicated(1, 7, 10)), Some(Ok(())), "a gap left by compaction");
}

fn idempotent(first: i32) -> Append {
    let mut builder = BatchBuilder::new(Codec::None).producer(PRODUCER, EPOCH, Sequence(first));
    builder.append(NewRecord::default());
    let batch = builder.build().expect("a batch");
    Append::new(partition(0), BatchHeader::parse(&batch).expect("a header"), batch)
}

/// The first batch was refused before this shard had the log: by the previous owner or leader.
#[test]
fn a_batch_refused_elsewhere_is_not_overtaken() {
    // A new producer, and one that this log has forgotten.
    for first in [0, 20] {
        let mut world = World::new(setup(1, 1));
        for later in [first + 1, first + 2] {
            assert_eq!(world.produce(idempotent(later)), Some(Err(AppendError::Unconfirmed)));
        }
        if first > 0 {
            assert_eq!(world.produce(idempotent(first)), Some(Err(AppendError::Unconfirmed)));
        }
        for sequence in first..first + 3 {
            assert_eq!(world.produce(idempotent(sequence)), Some(Ok(())), "{sequence}");
        }
    }
}

#[test]
fn a_retry_is_stored_once_however_many_producers_follow() {
    let mut plan = setup(1, 1);
    Arc::make_mut(&mut plan.partitions[0].config).producers.most = 1;
    let mut world = World::new(plan);
    let others = (100..120).map(ProducerId);
    for id in [PRODUCER].into_iter().chain(others).chain([PRODUCER]) {
        let mut batch = idempotent(0);
        batch.header.producer_id = id;
        assert_eq!(world.produce(batch), Some(Ok(())));
        world.pass(60_000);
    }
    let slot = world.shard.partitions.slot(partition(0)).expect("it is there");
    let log = world.shard.partitions.storage_mut().log(slot).expect("online");
    assert_eq!(log.watermarks().end().offset, Offset(21));
}

/// The shard has no memory for parked producers, so their log soon takes only 100 a second.
#[test]
fn too_many_new_producers_wait_and_are_forgotten_once_they_retry_no_more() {
    let mut plan = setup(1, 1);
    plan.limits.dirty_bytes = 64 << 10;
    Arc::make_mut(&mut plan.partitions[0].config).producers.most = 1;
    let mut world = World::new(plan);
    let (slot, first) = (world.shard.partitions.slot(partition(0)).expect("there"), idempotent(0));
    let of = |id| Append {
        header: BatchHeader { producer_id: ProducerId(id), ..first.header },
        ..first.clone()
    };
    let refused = (0..30_000).find(|id| {
        if *id == 2_000 {
            world.pass(2_000);
        }
        world.produce(of(*id)) == Some(Err(AppendError::TooManyProducers))
    });
    let refused = refused.expect("there is a bound");
    let notice = Notice::LimitReached(partition(0), Limit::Producers(refused as usize));
    assert!(refused > 20_000 && world.notices.contains(&notice), "{refused}");
    world.pass(10);
    assert_eq!(world.produce(of(refused)), Some(Ok(())));
    for (ms, parked) in [(590_000, refused as usize..usize::MAX), (20_000, 0..1_024)] {
        world.pass(ms);
        let log = world.shard.partitions.storage_mut().log(slot).expect("online");
        assert!(parked.contains(&log.producers().parked()), "{parked:?}");
    }
}

/// Partition 0 is the coordinator's. A marker before the decision is durable tears the transaction
/// in a crash.
#[test]
fn no_marker_precedes_the_durable_decision_although_the_transaction_log_caches() {
    let mut plan = setup(1, 2);
    let cached = LogConfig { caching: Caching::ON, ..LogConfig::default() };
    plan.partitions.iter_mut().for_each(|one| one.config = Arc::new(cached.clone()));
    let mut world = World::new(plan);
    let (mut image, topic) = (Image::default(), partition(0).topic);
    let broker = Broker { id: BrokerId(0), directory: DirectoryId([1; 16]) };
    let state = |index| Metadata::Partition(first_state(broker, topic, PartitionIndex(index)));
    for record in [Metadata::Topic { name: "t".into(), id: topic }, state(0), state(1)] {
        image.replay(&record).expect("a record that fits");
    }
    let (id, now) = (TransactionalId("x".into()), world.now.wall);
    let open = Transaction::new(PRODUCER, 60_000, now).with(&[("t".into(), 1)], false, now);
    let stored = Record { id: id.clone(), transaction: Some(open) }.encode();
    let mut builder = BatchBuilder::new(Codec::None);
    let (key, value) = (Some(&stored.key[..]), stored.value.as_deref());
    builder.append(NewRecord { key, value, ..NewRecord::default() });
    let batch = builder.build().expect("a batch");
    let header = BatchHeader::parse(&batch).expect("a header");
    world.append_for_group(Append::new(partition(0), header, batch));
    world.pass(0);

    world.disk = Disk::Hangs;
    let end = TransactionEnd::Committed;
    let request = EndRequest { id, producer: PRODUCER, epoch: EPOCH, end, raises_epoch: false };
    let request = transaction::Request::End(request);
    let call = TransactionCall { partition: partition(0), image: Arc::new(image), request };
    world.ask(Request::Transaction(Box::new(call)));
    world.pass(0);
    let end = |world: &World, index| world.shard.high_watermark(partition(index)).map(|end| end.0);
    assert_eq!([end(&world, 0), end(&world, 1)], [Some(2), Some(0)], "a decision, and no marker");
    assert!(world.replies.is_empty(), "{:?}", world.replies);
    world.disk = Disk::Works;
    world.settle();
    assert_eq!(end(&world, 1), Some(1), "the marker");
    assert!(matches!(
        world.replies[..],
        [(_, Reply::Transaction(Ok(transaction::Reply::Producer(Ok(_)))))]
    ));
}
