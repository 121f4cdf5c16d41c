//! Requests that meet a handover wait, and get the replies that they would have got without it.

use std::sync::Arc;

use corelog_core::group::name::{GroupId, MemberId};
use corelog_core::group::request::{
    self as group, HeartbeatRequest, JoinKnows, JoinRequest, Protocol, SyncRequest,
};
use corelog_core::id::{Instant, Offset, ProducerEpoch, ProducerId, ShardId, Ticket};
use corelog_core::io::event::Event;
use corelog_core::io::request::{
    Acks, Append, Delete, DeletedRange, Deletion, Fetch, FetchPart, GroupCall, Lookup, Reply,
    Request, Target,
};
use corelog_core::limits::CREDITS;
use corelog_core::record::{BatchBuilder, BatchHeader, Codec, NewRecord, Sequence};
use corelog_core::shard::Shard;
use corelog_core::shard::holdings::Holdings;

use super::broker::{Broker, numbered, partition};
use super::directory::Directory;
use super::pinning::{filled, index_on, order, pin, pinned, serving, write_manifest};

/// A deadline that no test reaches.
const NEVER: Instant = Instant(1 << 50);

fn append(index: u32, batch: bytes::Bytes) -> Append {
    Append::new(partition(index), BatchHeader::parse(&batch).expect("a batch"), batch)
}

fn produce(index: u32, number: i64, acks: Acks) -> Request {
    Request::Produce(vec![Append { acks, ..append(index, numbered(number)) }])
}

fn long_poll(index: u32, offset: i64) -> Request {
    let part = FetchPart {
        partition: partition(index),
        offset: Offset(offset),
        max_bytes: 1 << 20,
        epoch: None,
        last_epoch: None,
        log_start: Offset::ZERO,
    };
    let (isolation, reader) = Default::default();
    let parts = [part].into();
    let (max_bytes, min_bytes) = (1 << 20, 1);
    Request::Fetch(Fetch { max_bytes, min_bytes, deadline: NEVER, isolation, parts, reader })
}

/// The replies that have come late, in the order of their requests, as an offset each.
fn late_offsets(broker: &mut Broker) -> Vec<i64> {
    let offset = |reply: Reply| {
        match &reply {
            Reply::Produce(parts) => parts[0].as_ref().ok().map(|appended| appended.base.0),
            Reply::Fetch(parts) => parts[0].as_ref().ok().map(|read| read.high_watermark.0),
            Reply::Delete(parts) => parts[0].and_then(Result::ok).map(|start| start.0),
            Reply::Describe(parts) => parts[0].as_ref().ok().map(|log| log.core.into()),
            Reply::Lookup(parts) => parts[0].as_ref().ok().and_then(|it| Some(it.record?.0.0)),
            Reply::Producers(result) => result.as_ref().ok().map(|all| all.len() as i64),
            _ => None,
        }
        .unwrap_or_else(|| panic!("{reply:?}"))
    };
    std::mem::take(&mut broker.replies).into_values().map(offset).collect()
}

fn assert_at_rest(broker: &mut Broker) {
    broker.pass(20_000);
    broker.shards.iter().for_each(|shard| assert_eq!(shard.holdings(), Holdings::default()));
}

/// Lets the manifests be written again.
fn end_flushes(broker: &mut Broker) {
    (0..4).for_each(|turn| write_manifest(broker, turn % 2));
    assert_eq!(broker.held_appends.take().map(|held| held.len()), Some(0));
}

#[test]
fn requests_wait_for_a_log_that_is_flushed_whether_it_leaves_or_stays() {
    // The shard that has the log, the pin that follows during the flush, and where the log ends up.
    for (from, second_pin, to) in [(0, None, 1), (1, None, 0), (0, Some("0"), 0), (1, Some("1"), 1)]
    {
        let (mut broker, index) = (filled(Directory::default(), 3), index_on(from));
        assert!(broker.ask(long_poll(index, 3)).is_none());
        broker.held_appends = Some(Vec::new());
        broker.publish(&[pinned(&(1 - from).to_string())]);
        let parts = vec![Deletion {
            partition: partition(index),
            range: DeletedRange::Before(Some(Offset(2))),
        }];
        for request in [
            produce(index, 3, Acks::All),
            produce(index, 4, Acks::Leader),
            Request::Delete(Delete { parts, deadline: NEVER }),
            Request::Describe(vec![partition(index)]),
            Request::Producers(partition(index)),
        ] {
            assert!(broker.ask(request).is_none());
        }
        assert_eq!((serving(&broker, index), broker.read(index)), (vec![from], Ok(3)));
        second_pin.into_iter().for_each(|cores| broker.publish(&[pinned(cores)]));
        end_flushes(&mut broker);
        assert_eq!(serving(&broker, index), [to]);
        let replies = late_offsets(&mut broker);
        assert!(replies[0] > 3 && replies[1..] == [3, 4, 2, to.into(), 0], "{replies:?}");
        assert_at_rest(&mut broker);
    }
}

#[test]
fn a_request_whose_client_has_left_during_the_wait_is_not_carried_out() {
    let (mut broker, index) = (filled(Directory::default(), 3), index_on(0));
    broker.held_appends = Some(Vec::new());
    broker.publish(&[pinned("1")]);
    let before = |offset| DeletedRange::Before(Some(Offset(offset)));
    let parts = vec![Deletion { partition: partition(index), range: before(2) }];
    let (ticket, delete) = (Ticket(1 << 40), Request::Delete(Delete { parts, deadline: NEVER }));
    broker.settle([(0, Event::Request(ticket, delete)), (0, Event::Cancel(ticket))].into());
    end_flushes(&mut broker);
    assert_eq!(broker.delete(index, before(0)), Ok(Offset(0)));
    assert_at_rest(&mut broker);
}

#[test]
fn no_batch_overtakes_those_that_are_in_flight_or_wait_for_credits() {
    for early in [1, i64::from(CREDITS) + 5] {
        let (mut broker, index) = (filled(Directory::default(), 0), index_on(1));
        broker.stalled = Some((ShardId(1), Vec::new()));
        let tiny = || {
            let mut batch = BatchBuilder::new(Codec::None);
            batch.append(NewRecord::default());
            Request::Produce(vec![append(index, batch.build().expect("a batch"))])
        };
        (0..early).for_each(|_| assert!(broker.ask(tiny()).is_none()));
        broker.publish(&[pinned("0")]);
        let mut sent = early;
        // Each round lets shard 1 take the messages that it has got so far, and no later one.
        while serving(&broker, index) == [1] {
            assert!(broker.ask(tiny()).is_none() && sent < early + 10);
            sent += 1;
            let (_, events) = broker.stalled.replace((ShardId(1), Vec::new())).expect("stalled");
            broker.settle(events.into_iter().map(|event| (1, event)).collect());
        }
        let (_, events) = broker.stalled.take().expect("it is stalled");
        broker.settle(events.into_iter().map(|event| (1, event)).collect());
        assert_eq!(late_offsets(&mut broker), Vec::from_iter(0..sent));
        assert_at_rest(&mut broker);
    }
}

#[test]
fn a_handover_that_does_not_end_lets_its_requests_go_on_and_is_tried_again() {
    for is_shard_stalled in [false, true] {
        let (mut broker, index) = (filled(Directory::default(), 3), index_on(0));
        match is_shard_stalled {
            true => broker.stalled = Some((ShardId(1), Vec::new())),
            false => broker.held_appends = Some(Vec::new()),
        }
        broker.publish(&[pinned("1")]);
        let reply = broker.ask(produce(index, 3, Acks::All));
        assert_eq!(reply.is_some(), is_shard_stalled, "the first closure holds no plain batch");
        broker.pass(11_000);
        assert_eq!((serving(&broker, index), broker.read(index)), (vec![0], Ok(4)));
        match broker.stalled.take() {
            Some((_, events)) => broker.settle(events.into_iter().map(|it| (1, it)).collect()),
            None => end_flushes(&mut broker),
        }
        broker.pass(6_000);
        assert_eq!((serving(&broker, index), broker.read(index)), (vec![1], Ok(4)));
    }
}

/// Batches that make a long tail.
const TAIL: i64 = 100;

/// A broker whose segment writes do not end, and a partition of shard 0 with a long tail.
fn with_long_tail() -> (Broker, u32) {
    let directory = Directory { journal_bytes: Some(2 << 20), ..Directory::default() };
    let (mut broker, index) = (filled(directory, 0), index_on(0));
    broker.pass(20_000);
    broker.held_writes = Some([].into());
    assert!((0..TAIL).all(|number| broker.append(index, number)));
    (broker, index)
}

fn begin_handover(broker: &mut Broker, index: u32, is_ordered: bool) {
    match is_ordered {
        true => order(broker, index, 1),
        false => broker.publish(&[pinned("1")]),
    }
}

fn is_paused(broker: &mut Broker, index: u32) -> bool {
    broker.ask(Request::Producers(partition(index))).is_none()
}

#[test]
fn a_long_tail_is_flushed_while_its_log_is_served() {
    // Whether it is an order, and how long the disk stalls; whether requests wait then, and the
    // shard that has the log in the end.
    for row @ (is_ordered, ms, waits, to) in [
        (true, 4_000, false, 1),
        (false, 4_000, false, 1),
        (true, 6_000, false, 0),
        (false, 6_000, true, 1),
    ] {
        let (mut broker, index) = with_long_tail();
        begin_handover(&mut broker, index, is_ordered);
        for number in 0..40 {
            assert!(broker.append(index, TAIL + number), "{row:?}");
            broker.pass(100);
        }
        broker.pass(ms - 4_000);
        assert_eq!(is_paused(&mut broker, index), waits, "{row:?}");
        let held = broker.held_writes.take().expect("they are held");
        broker.settle(held);
        assert_eq!((serving(&broker, index), broker.read(index)), (vec![to], Ok(TAIL + 40)));
        assert!(!broker.shards.iter().any(Shard::is_moving), "{row:?}");
        assert_at_rest(&mut broker);
    }
}

#[test]
fn a_log_that_always_has_a_tail_pauses_once_the_disk_flushes_that_quickly() {
    for (ms_per_write, pauses) in [(1, true), (50, false)] {
        let (mut broker, index) = with_long_tail();
        order(&mut broker, index, 1);
        let (mut next, tail) = (TAIL, broker.shards[0].holdings().unflushed);
        let has_paused = (0..10).any(|_| {
            while broker.shards[0].holdings().unflushed < tail {
                assert!(broker.append(index, next));
                next += 1;
            }
            broker.leap(ms_per_write);
            let write = broker.held_writes.as_mut().and_then(|held| held.pop_front());
            broker.settle(write.into_iter().collect());
            is_paused(&mut broker, index)
        });
        assert_eq!(has_paused, pauses, "{ms_per_write} ms");
    }
}

#[test]
fn an_order_is_dropped_after_a_second_of_pause_and_a_pin_is_not() {
    for is_ordered in [true, false] {
        let (mut broker, index) = (filled(Directory::default(), 3), index_on(0));
        broker.held_appends = Some(Vec::new());
        begin_handover(&mut broker, index, is_ordered);
        broker.pass(900);
        assert!(broker.ask(produce(index, 3, Acks::All)).is_none());
        broker.pass(100);
        assert_eq!(late_offsets(&mut broker).len(), usize::from(is_ordered));
        assert_eq!(broker.shards.iter().any(Shard::is_moving), !is_ordered);
        end_flushes(&mut broker);
        assert_at_rest(&mut broker);
        let to = u16::from(!is_ordered);
        assert_eq!((serving(&broker, index), broker.read(index)), (vec![to], Ok(4)));
    }
}

#[test]
fn a_log_between_two_shards_is_looked_up_and_described_when_it_arrives() {
    let (mut broker, index) = (filled(Directory::default(), 3), index_on(0));
    broker.held_appends = Some(Vec::new());
    order(&mut broker, index, 1);
    broker.stalled = Some((ShardId(1), Vec::new()));
    write_manifest(&mut broker, 0);
    assert!(serving(&broker, index).is_empty());
    let (partition, target) = (partition(index), Target::Latest);
    let (epoch, isolation, reader) = Default::default();
    let lookup = Lookup { partition, epoch, target, isolation, reader };
    assert!(broker.ask(Request::Lookup(vec![lookup])).is_none());
    assert!(broker.ask(Request::Describe(vec![partition])).is_none());
    let (_, events) = broker.stalled.take().expect("it is stalled");
    broker.settle(events.into_iter().map(|event| (1, event)).collect());
    assert_eq!(late_offsets(&mut broker), [3, 1]);
}

#[test]
fn a_producer_whose_state_has_expired_need_not_confirm_its_order_after_a_handover() {
    let (mut broker, index) = (filled(Directory::default(), 0), index_on(0));
    let batch = |producer, sequence| {
        let builder = BatchBuilder::new(Codec::None);
        let mut batch =
            builder.producer(ProducerId(producer), ProducerEpoch(0), Sequence(sequence));
        batch.append(NewRecord::default());
        batch.build().expect("a batch")
    };
    assert_eq!(broker.produce(index, batch(1, 0)), Some(Offset(0)));
    assert_eq!(broker.produce(index, batch(2, 7)), None, "a start may have lost a refusal");
    broker.leap(300_000);
    assert!(pin(&mut broker, "1"));
    assert_eq!(broker.produce(index, batch(3, 7)), Some(Offset(1)));
}

#[test]
fn a_classic_group_keeps_its_members_and_their_waiting_joins() {
    let (mut broker, index) = (filled(Directory::default(), 0), index_on(0));
    let ask = |broker: &mut Broker, request| {
        let call = GroupCall { partition: partition(index), image: Arc::default(), request };
        broker.ask(Request::Group(Box::new(call)))
    };
    let group = GroupId("g".into());
    let join = JoinRequest {
        group: group.clone(),
        member: MemberId::default(),
        instance: None,
        client_id: "c".into(),
        client_host: "h".into(),
        client_software: "s".into(),
        session_ms: 30_000,
        rebalance_ms: 30_000,
        protocol_type: "other".into(),
        protocols: vec![Protocol { name: "p".into(), metadata: bytes::Bytes::new() }],
        fresh: [1; 16],
        knows: JoinKnows { member_id_required: false, skip_assignment: false },
    };
    assert!(ask(&mut broker, group::Request::Join(Box::new(join))).is_none(), "it awaits others");
    assert!(pin(&mut broker, "1") && serving(&broker, index) == [1] && broker.replies.is_empty());
    broker.pass(7_000);
    let Some((_, Reply::Group(Ok(group::Reply::Join(Ok(joined)))))) = broker.replies.pop_first()
    else {
        panic!("the join is not answered");
    };
    let (member, generation) = (joined.member, joined.generation);
    let sync = SyncRequest {
        group: group.clone(),
        member: member.clone(),
        instance: None,
        generation,
        protocol_type: None,
        protocol: None,
        assignments: Vec::new(),
    };
    assert!(pin(&mut broker, "0") && serving(&broker, index) == [0]);
    let synced = ask(&mut broker, group::Request::Sync(sync));
    assert!(matches!(synced, Some(Reply::Group(Ok(group::Reply::Sync(Ok(_)))))), "{synced:?}");

    broker.held_appends = Some(Vec::new());
    broker.publish(&[pinned("1")]);
    let heartbeat = HeartbeatRequest { group, member, instance: None, generation };
    assert!(ask(&mut broker, group::Request::Heartbeat(heartbeat)).is_none());
    end_flushes(&mut broker);
    let beat = broker.replies.pop_first().map(|(_, reply)| reply);
    assert!(matches!(beat, Some(Reply::Group(Ok(group::Reply::Heartbeat(Ok(())))))), "{beat:?}");
    assert_eq!(serving(&broker, index), [1]);
}
