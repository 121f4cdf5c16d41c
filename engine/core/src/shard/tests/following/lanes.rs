//! Sessions, lanes, memory and the throttle.

use super::{PORT, Pair, SHARD};
use crate::id::{Offset, ShardId};
use crate::io::event::Event;
use crate::io::message::{Message, Pressure, Spent};
use crate::io::notice::lane::{FollowerEvent, FollowerFault, LaneNotice};
use crate::io::peer::{LaneClass, PeerError, PeerResponse};
use crate::io::setup::ShardLimits;
use crate::metadata::record::{BrokerId, ConfigResource};
use crate::shard::tests::{Disk, append};
use crate::share::settings::DEAD_LETTER_TOPIC_CONFIG;

const RATE: &str = "follower.replication.throttled.rate";
const REPLICAS: &str = "follower.replication.throttled.replicas";

fn response_bytes(bytes: u32) -> impl FnOnce(&mut ShardLimits) {
    move |limits| {
        let cluster = limits.cluster.as_mut().expect("a cluster");
        std::sync::Arc::make_mut(cluster).replication.fetch_response_bytes = bytes;
    }
}

#[test]
fn idle_partitions_are_not_named_again() {
    let mut pair = Pair::new(30);
    pair.run(2_000);
    pair.fetches.clear();
    pair.run(2_000);
    let is_empty = |(class, fetch): &(_, super::ReplicaFetch)| {
        *class == LaneClass::InSync && fetch.parts.is_empty() && fetch.forgotten.is_empty()
    };
    assert!(pair.fetches.len() == 4 && pair.fetches.iter().all(is_empty), "{:?}", pair.fetches);
    pair.fetches.clear();
    pair.produce(7, 9, 10);
    pair.run(3);
    let named = pair.fetches.iter().flat_map(|(_, fetch)| &fetch.parts);
    let named: Vec<_> = named.map(|part| (part.partition, part.offset)).collect();
    assert_eq!(named, [(pair.own[7], Offset(9))]);
    let facts = pair.world.shard.followers();
    assert_eq!((facts.partitions, facts.fetched_bytes), (30, 9 * super::batch(10).len() as u64));
}

#[test]
fn replication_survives_whatever_happens_to_sessions() {
    type Trouble = fn(&mut Pair);
    let rows: [(&str, Trouble); 4] = [
        ("nothing", |_| {}),
        ("none granted", |pair| pair.leader.refuses_sessions = true),
        ("evicted", |pair| pair.leader.sessions.clear()),
        ("responses lost", Pair::disconnect),
    ];
    for (name, trouble) in rows {
        let mut pair = Pair::new(20);
        for round in 0..10 {
            (round..20).step_by(3).for_each(|at| pair.produce(at, 1 + round, 10));
            pair.run(1 + round as u64 % 3 * 20);
            trouble(&mut pair);
        }
        pair.run(1_000);
        for at in 0..20 {
            let end = pair.theirs(at).end;
            assert_eq!(pair.reported(at).0, end.0, "{name}");
            assert_eq!(pair.world.shard.high_watermark(pair.own[at]), Some(end), "{name}");
        }
        pair.assert_equal(name);
    }
}

#[test]
fn followers_without_a_session_are_a_finding_until_they_get_one() {
    let mut pair = Pair::new(2);
    for is_refused in [false, true, false] {
        pair.leader.refuses_sessions = is_refused;
        pair.leader.sessions.clear();
        pair.run(3_000);
        let mut findings = crate::finding::Findings::default();
        pair.world.shard.lanes.add_findings(&mut findings, ShardId(0));
        assert_eq!(findings.kinds().count(), usize::from(is_refused));
    }
}

#[test]
fn a_lane_without_partitions_closes_its_session() {
    let mut pair = Pair::new(2);
    pair.run(1_000);
    (0..2).for_each(|at| pair.assign(at, 2, &[2], &[2]));
    pair.run(7_000);
    pair.fetches.clear();
    pair.run(2_000);
    assert_eq!((pair.leader.sessions.len(), pair.fetches.len()), (0, 0));
    assert_eq!(pair.world.shard.lanes.next_deadline(), None);
    assert_eq!(pair.world.shard.followers().partitions, 0);
}

#[test]
fn a_new_partition_does_not_wait_for_a_long_poll() {
    for isr in [&[2, 1][..], &[2]] {
        let mut pair = Pair::unassigned(3, |_| {});
        pair.assign(0, 2, &[2, 1], &[2, 1]);
        pair.run(10);
        for at in [1, 2] {
            pair.assign(at, 2, &[2, 1], isr);
            pair.run(50);
            pair.produce(at, 2, 10);
            pair.run(25);
            assert_eq!(pair.reported(at).0, 2, "ISR {isr:?}");
        }
        pair.run(600);
        pair.fetches.clear();
        pair.run(1_000);
        assert!(pair.fetches.iter().all(|(class, _)| *class == LaneClass::InSync), "ISR {isr:?}");
    }
}

#[test]
fn a_high_watermark_in_an_ignored_response_is_fetched_again() {
    let mut pair = Pair::new(2);
    pair.theirs(0).high_watermark = Some(Offset(0));
    pair.produce(0, 3, 10);
    pair.run(1_100);
    // The response of the old epoch arrives after the metadata of the new one.
    pair.theirs(0).high_watermark = None;
    let (id, _, _, poll) = pair.polls.pop_front().expect("a long poll");
    let response = pair.leader.respond(&poll, true).expect("it is due");
    assert!(matches!(&response, PeerResponse::Fetch(_, parts) if parts.len() == 1));
    pair.elect(0, 3);
    pair.world.step(Event::Peer(id, Ok(response)));
    assert_eq!(pair.world.shard.high_watermark(pair.own[0]), Some(Offset(0)));
    pair.run(1_100);
    assert_eq!(pair.world.shard.high_watermark(pair.own[0]), Some(Offset(3)));
}

#[test]
fn a_high_watermark_that_a_new_epoch_discards_is_fetched_again() {
    type Change = fn(&mut Pair);
    let rows: [(&str, Change); 2] = [
        ("in a diverging response", |pair| {
            pair.theirs(0).high_watermark = Some(Offset(1));
            pair.produce(0, 5, 10);
            pair.run(10);
            pair.theirs(0).elect(Offset(3));
            pair.run(10);
            pair.assign(0, 2, &[2, 1], &[2, 1]);
        }),
        ("above the durable log end", |pair| {
            pair.world.disk = Disk::Hangs;
            pair.produce(0, 3, 10);
            pair.run(10);
            pair.elect(0, 3);
            pair.world.disk = Disk::Works;
            pair.world.settle();
        }),
    ];
    for (name, change) in rows {
        let mut pair = Pair::new(1);
        change(&mut pair);
        pair.run(1_100);
        assert_eq!(pair.world.shard.high_watermark(pair.own[0]), Some(Offset(3)), "{name}");
    }
}

#[test]
fn a_slow_partition_does_not_hold_up_its_lane() {
    type Slowness = fn(&mut Pair);
    let rows: [(&str, Slowness); 2] = [
        ("a batch waits for its copy", |pair| pair.produce(0, 1, 20_000)),
        ("a truncation waits for a flush", |pair| {
            pair.world.disk = Disk::Stuck;
            pair.elect(0, 1);
        }),
    ];
    for (name, slow_down) in rows {
        let mut pair = Pair::unassigned(2, |limits| limits.copy_slab_bytes = 8 << 10);
        (0..2).for_each(|at| pair.assign(at, 2, &[2, 1], &[2, 1]));
        pair.produce(0, 2, 10);
        pair.run(600);
        slow_down(&mut pair);
        pair.run(60);
        for end in 1..10 {
            pair.produce(1, 1, 10);
            pair.run(3);
            assert_eq!((pair.end(0), pair.reported(1).0), (2, end), "{name}");
        }
        pair.world.disk = Disk::Works;
        pair.world.settle();
        while !pair.world.jobs.is_empty() {
            pair.world.run_job();
        }
        pair.run(25);
        assert_eq!(pair.reported(0).0, pair.theirs(0).end.0, "{name}");
        pair.assert_equal(name);
    }
}

#[test]
fn partitions_share_the_response_limit() {
    for refuses_sessions in [false, true] {
        let mut pair = Pair::unassigned(6, response_bytes(250));
        pair.leader.refuses_sessions = refuses_sessions;
        (0..6).for_each(|at| pair.assign(at, 2, &[2, 1], &[2, 1]));
        pair.run(1_100);
        // The last has batches that come only if they are the first of a response.
        (0..6).for_each(|at| pair.produce(at, 50, if at == 5 { 400 } else { 100 }));
        pair.run(60);
        let ends: Vec<_> = (0..6).map(|at| pair.end(at)).collect();
        assert!(ends.iter().all(|end| (5..=15).contains(end)), "{refuses_sessions}: {ends:?}");
    }
}

#[test]
fn an_unreachable_leader_is_reported_once_and_found_at_its_new_address() {
    let mut pair = Pair::new(1);
    pair.run(10);
    pair.port = PORT + 1;
    pair.disconnect();
    pair.produce(0, 1, 10);
    pair.run(5_000);
    assert!((5..15).contains(&pair.failures), "{} attempts", pair.failures);
    assert!(matches!(pair.notices()[..], [LaneNotice::Unreachable(BrokerId(2), ..)]));
    assert_eq!(pair.world.shard.followers().unreachable_leaders, 1);
    pair.register(2, PORT + 1);
    pair.run(1_010);
    assert_eq!((pair.end(0), pair.notices()), (1, vec![LaneNotice::Reachable(BrokerId(2))]));
}

#[test]
fn errors_are_retried_with_a_backoff_and_reported_at_a_bounded_rate() {
    let mut pair = Pair::new(5);
    (0..5).for_each(|at| pair.theirs(at).error = Some(PeerError::KafkaStorageError));
    pair.run(3_000);
    assert!(pair.fetches.len() < 60, "{} requests", pair.fetches.len());
    assert_eq!(pair.world.shard.followers().failed, 5);
    let fault = FollowerFault::Refused(PeerError::KafkaStorageError);
    let notice = |at: usize| {
        LaneNotice::Follower(pair.own[at], BrokerId(2), FollowerEvent::Retrying(fault.clone()))
    };
    assert_eq!(Vec::from([0, 1, 2].map(notice)), pair.notices());
    (0..5).for_each(|at| pair.theirs(at).error = None);
    pair.run(2_000);
    assert_eq!(pair.world.shard.followers().failed, 0);
    pair.world.pass(60_000);
    assert_eq!(pair.notices(), [LaneNotice::Suppressed(2)]);
}

#[test]
fn a_fenced_follower_waits_for_the_next_epoch() {
    let mut pair = Pair::new(1);
    pair.theirs(0).elect(Offset(0));
    pair.produce(0, 1, 10);
    pair.run(3_000);
    assert_eq!((pair.fetches.len(), pair.end(0)), (1, 0));
    pair.assign(0, 2, &[2, 1], &[2, 1]);
    pair.run(3);
    assert_eq!(pair.reported(0).0, 1);
}

#[test]
fn a_leader_that_never_waits_does_not_make_the_lane_spin() {
    let mut pair = Pair::new(1);
    for _ in 0..200 {
        pair.run(1);
        pair.polls.iter_mut().for_each(|poll| poll.2 = pair.world.now.instant);
    }
    assert!(pair.fetches.len() < 30, "{} requests", pair.fetches.len());
}

/// Partition 0 is led here, 1 is in sync, and 2 catches up. No segment write ends.
fn short_of_memory() -> Pair {
    let mut pair = Pair::unassigned(3, |limits| limits.dirty_bytes = 160_000);
    pair.assign(0, 1, &[1], &[1]);
    pair.assign(1, 2, &[2, 1], &[2, 1]);
    pair.world.disk = Disk::Stuck;
    pair
}

/// Produces until producers are paused. Returns the number of batches.
fn fill(pair: &mut Pair) -> usize {
    let batch = super::super::Append { partition: pair.own[0], ..append(0, 1_000) };
    let mut count = 0;
    while pair.world.shard.pressure() == Pressure::Open {
        assert_eq!(pair.world.produce(batch.clone()), Some(Ok(())));
        count += 1;
    }
    count
}

#[test]
fn catching_up_leaves_memory_to_producers_and_in_sync_replicas() {
    let mut pair = short_of_memory();
    pair.produce(2, 400, 1_000);
    pair.assign(2, 2, &[2, 1], &[2]);
    pair.run(200);
    assert!((70..80).contains(&pair.end(2)), "{} batches", pair.end(2));
    assert_eq!(pair.world.shard.followers().max_lag, 400 - pair.end(2) as u64);
    pair.fetches.clear();
    assert!(fill(&mut pair) > 30);
    pair.produce(1, 30, 1_000);
    pair.run(200);
    assert_eq!(pair.reported(1).0, 30);
    assert!(pair.fetches.iter().all(|(class, _)| *class == LaneClass::InSync));
    pair.world.disk = Disk::Works;
    pair.world.settle();
    pair.run(200);
    assert_eq!((pair.end(2), pair.world.shard.followers().max_lag), (400, 0));
}

#[test]
fn producers_leave_memory_to_followers() {
    let mut pair = short_of_memory();
    fill(&mut pair);
    pair.run(600);
    (1..3).for_each(|at| pair.produce(at, 400, 1_000));
    pair.assign(2, 2, &[2, 1], &[2]);
    pair.run(200);
    let ends = (pair.end(1), pair.end(2));
    assert!((36..40).contains(&ends.0) && (18..21).contains(&ends.1), "{ends:?}");
}

#[test]
fn a_follower_with_a_full_disk_backs_off_and_recovers() {
    let mut pair = Pair::new(2);
    pair.produce(0, 4, 10);
    pair.run(600);
    pair.world.step(Event::DiskFree(0));
    pair.produce(1, 20, 10);
    pair.theirs(0).start = Offset(3);
    pair.run(2_000);
    pair.fetches.clear();
    pair.run(5_000);
    // Two long polls and one retry a second.
    assert!(pair.fetches.len() < 18, "{} requests", pair.fetches.len());
    assert_eq!((pair.end(1), pair.ours(0).watermarks().log_start()), (0, Offset(3)));
    pair.world.step(Event::DiskFree(1 << 40));
    pair.run(2_100);
    pair.assert_equal("after a full disk");
}

#[test]
fn each_kind_of_follower_has_its_part_of_the_reserve() {
    // The ISR, whether the topic takes dead letters, and the eighths that the follower leaves.
    let rows: [(&[i32], &str, u64); 3] =
        [(&[2], "false", 7), (&[2, 1], "false", 5), (&[2, 1], "true", 2)];
    for (isr, has_letters, eighths) in rows {
        let floor = ShardLimits::small().disk_reserve / 8 * eighths;
        let mut pair = Pair::unassigned(1, |_| {});
        pair.configure(ConfigResource::Topic, DEAD_LETTER_TOPIC_CONFIG, Some(has_letters));
        pair.produce(0, 3, 10);
        pair.world.step(Event::DiskFree(floor));
        pair.assign(0, 2, &[2, 1], isr);
        pair.run(3_000);
        assert_eq!(pair.end(0), 0, "{eighths}");
        pair.world.step(Event::DiskFree(floor + 10_000));
        pair.run(3_000);
        pair.assert_equal("within the reserve");
    }
}

#[test]
fn the_throttle_holds_the_brokers_rate_for_replicas_that_are_out_of_sync() {
    // The listed replicas, the ISR, the other shard's bytes per second, and the expected rate.
    let rows: [(&str, &[i32], u64, Option<u64>); 4] = [
        ("*", &[2], 0, Some(20_000)),
        ("*", &[2], 15_000, Some(5_000)),
        ("*", &[2, 1], 0, None),
        ("0:2,1:2,2:2,3:2", &[2], 0, None),
    ];
    for (replicas, isr, elsewhere, expected) in rows {
        let case = format!("{replicas}, ISR {isr:?}, {elsewhere} elsewhere");
        let mut pair = Pair::unassigned(2, |_| {});
        pair.configure(ConfigResource::Broker, RATE, Some("20000"));
        pair.configure(ConfigResource::Topic, REPLICAS, Some(replicas));
        for at in 0..2 {
            pair.produce(at, 150, 500);
            pair.assign(at, 2, &[2, 1], isr);
        }
        for _ in 0..50 {
            pair.run(100);
            let spent = Spent::out_of_sync(elsewhere / 10);
            pair.world.step(Event::Message(ShardId(0), Message::FollowerThrottle(spent)));
        }
        let fetched = pair.world.shard.followers().fetched_bytes;
        if let Some(rate) = expected {
            assert!((fetched / 5).abs_diff(rate) < rate / 5, "{case}: {fetched} bytes");
            pair.world.pass(50);
            let told = pair.world.fx.messages.iter().map(|message| match message {
                (to, Message::FollowerThrottle(spent)) if *to != SHARD => spent.bytes,
                _ => 0,
            });
            assert_eq!(told.sum::<u64>(), fetched, "{case}");
            pair.configure(ConfigResource::Broker, RATE, None);
            pair.run(150);
        }
        pair.assert_equal(&case);
    }
}
