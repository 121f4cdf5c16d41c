//! Connections with a pattern of traffic, on shards with fixed loads.

use super::Reason::{Balance, Follow, Shed, Vacate};
use super::*;
use crate::id::{PartitionIndex, TopicId};
use crate::placement::connections::ConnectionLoads;

const IDLE: ShardView = ShardView { accepts: true, is_reserved: false, load: 0 };
const RESERVED: ShardView = ShardView { is_reserved: true, ..IDLE };
const CLOSED: ShardView = ShardView { accepts: false, ..IDLE };

const SMALL: u32 = 170;
const LARGE: u32 = 16 << 10;

/// The owner and bytes of the request with a number; `None` for a request without records.
type Traffic = fn(u32) -> Option<(u16, u32)>;

/// The number of requests before a move, its target and its reason.
type Moves = [(u32, u16, Reason)];

const fn loaded(load: u8) -> ShardView {
    ShardView { load, ..IDLE }
}

fn partition(index: u16) -> TopicPartition {
    TopicPartition { topic: TopicId([9; 16]), index: PartitionIndex(index.into()) }
}

/// The moves of a connection that starts on shard 0 and sends a request each millisecond.
fn moves(views: &[ShardView], requests: u32, traffic: Traffic) -> Vec<(u32, u16, Reason)> {
    let view = |shard: ShardId| views[usize::from(shard.0)];
    let mut shards = Shards { home: ShardId(0), count: views.len() as u16, view };
    let (mut affinity, mut moves) = (Affinity::new(0), Vec::new());
    for number in 0..requests {
        if let Some((owner, bytes)) = traffic(number) {
            affinity.count_traffic(shards.home, (partition(owner), ShardId(owner)), bytes);
        }
        let now = Instant(0).plus_ms(number.into());
        if affinity.count_request()
            && let Some(Handoff { to, reason }) = affinity.decide(now, &shards, None)
        {
            affinity.moved(now, shards.home, Handoff { to, reason });
            moves.push((number + 1, to.0, reason));
            shards.home = to;
        }
    }
    moves
}

#[test]
fn a_connection_follows_most_of_its_traffic() {
    let rows: [(&str, Traffic, &Moves); 9] = [
        ("at its owner", |_| Some((0, SMALL)), &[]),
        ("one owner", |_| Some((2, SMALL)), &[(128, 2, Follow)]),
        ("no records", |_| None, &[]),
        ("two owners in turn", |n| Some((1 + n as u16 % 2, SMALL)), &[]),
        ("two thirds", |n| Some((u16::from(n % 3 > 0), SMALL)), &[]),
        ("seven eighths", |n| Some((u16::from(n % 8 > 0), SMALL)), &[(128, 1, Follow)]),
        ("most bytes", |n| Some([(0, SMALL), (1, LARGE)][n as usize % 2]), &[(128, 1, Follow)]),
        ("a short burst", |n| Some((u16::from((64..140).contains(&n)), SMALL)), &[]),
        (
            "a new target",
            |n| Some((1 + u16::from(n >= 512), SMALL)),
            &[(128, 1, Follow), (768, 2, Follow)],
        ),
    ];
    for (name, traffic, expected) in rows {
        assert_eq!(moves(&[IDLE; 3], 2_000, traffic), expected, "{name}");
    }
}

#[test]
fn a_producer_that_keeps_switching_partitions_settles() {
    let rows: [Traffic; 3] = [
        |n| Some(((n / 100 % 2) as u16, SMALL)),
        |n| Some(((n / 300 % 2) as u16, SMALL)),
        |n| Some(((n / 1_000 % 2) as u16, SMALL)),
    ];
    for traffic in rows {
        let moves = moves(&[IDLE; 2], 300_000, traffic);
        let late = moves.iter().filter(|(requests, ..)| *requests > 60_000).count();
        assert!(moves.len() - late <= 5 && late <= 4, "at most one a minute: {moves:?}");
    }
}

#[test]
fn a_busy_owner_lets_other_shards_decode() {
    let (small, large): (Traffic, Traffic) = (|_| Some((1, SMALL)), |_| Some((1, LARGE)));
    let (small_here, large_here): (Traffic, Traffic) = (|_| Some((0, SMALL)), |_| Some((0, LARGE)));
    let rows: [(&str, &[ShardView], Traffic, &Moves); 11] = [
        ("the owner has time", &[IDLE, loaded(80), IDLE], large, &[(128, 1, Follow)]),
        ("large requests", &[IDLE, loaded(90)], large, &[]),
        ("both are busy", &[loaded(90), loaded(90)], large, &[(128, 1, Follow)]),
        ("small requests, one spare core", &[IDLE, loaded(100)], small, &[(128, 1, Follow)]),
        ("small requests, two spare cores", &[IDLE, loaded(90), IDLE], small, &[]),
        ("another listener", &[IDLE, CLOSED], small, &[]),
        ("saturated", &[loaded(95), loaded(60), loaded(20)], large_here, &[(64, 2, Shed)]),
        ("saturated, small", &[loaded(95), IDLE, IDLE], small_here, &[(64, 1, Shed)]),
        ("nobody has time", &[loaded(100), loaded(80)], large_here, &[]),
        ("nobody may help", &[loaded(100), RESERVED, CLOSED], large_here, &[]),
        ("evenly spread", &[loaded(100), IDLE], |n| Some((n as u16 % 2, LARGE)), &[]),
    ];
    for (name, views, traffic, expected) in rows {
        assert_eq!(moves(views, 1_000, traffic), expected, "{name}");
    }
}

#[test]
fn a_shed_connection_does_not_return_at_once() {
    let shards = Shards { home: ShardId(1), count: 2, view: |_| IDLE };
    let mut affinity = Affinity::new(0);
    affinity.moved(Instant(0), ShardId(0), Handoff { to: shards.home, reason: Shed });
    for (ms, expected) in [(0, None), (CALM_MS - 1, None), (CALM_MS, Some(ShardId(0)))] {
        for _ in 0..MIN_WINDOW {
            affinity.count_traffic(shards.home, (partition(0), ShardId(0)), LARGE);
            affinity.count_request();
        }
        let decided = affinity.decide(Instant(0).plus_ms(ms), &shards, None);
        assert_eq!(decided.map(|handoff| handoff.to), expected, "{ms}");
    }
}

#[test]
fn only_traffic_for_a_reserved_core_stays_on_it() {
    let rows: [(&str, &[ShardView], Traffic, &Moves); 7] = [
        ("heartbeats", &[RESERVED, IDLE], |_| None, &[(8, 1, Vacate)]),
        ("its own traffic", &[RESERVED, IDLE], |_| Some((0, SMALL)), &[]),
        ("some of it", &[RESERVED, IDLE], |n| Some((n as u16 % 2, SMALL)), &[]),
        ("no longer", &[RESERVED, IDLE], |n| (n < 10).then_some((0, SMALL)), &[(128, 1, Vacate)]),
        ("the least load", &[RESERVED, loaded(50), RESERVED, IDLE], |_| None, &[(8, 3, Vacate)]),
        ("nowhere to go", &[RESERVED, RESERVED, CLOSED], |_| None, &[]),
        ("to a pinned topic", &[IDLE, RESERVED], |_| Some((1, SMALL)), &[(128, 1, Follow)]),
    ];
    for (name, views, traffic, expected) in rows {
        assert_eq!(moves(views, 1_000, traffic), expected, "{name}");
    }
}

#[test]
fn connections_spread_over_equally_loaded_shards() {
    let views = [RESERVED, loaded(5), loaded(40), IDLE];
    let shards =
        Shards { home: ShardId(0), count: 4, view: |id: ShardId| views[usize::from(id.0)] };
    let targets = [0, 1, 2].map(|seed| Affinity::new(seed).least_loaded(&shards));
    assert_eq!(targets, [1, 3, 1].map(|id| Some(ShardId(id))));
}

#[test]
fn a_connection_goes_with_its_log_and_stays_where_the_balancer_puts_it() {
    const LOG: Tie = Tie::Home(Some(TopicPartition { topic: TopicId([9; 16]), index: FIRST }));
    const FIRST: PartitionIndex = PartitionIndex(0);
    // The owner of its partition and an order; its moves in 1,000 requests, and then its tie.
    let steps: [(&str, u16, Option<u16>, &Moves, Tie); 8] = [
        ("at its owner", 0, None, &[], LOG),
        ("the log moves to a busy shard", 1, None, &[(1, 1, Follow)], LOG),
        ("and back", 0, None, &[(1, 0, Follow)], LOG),
        ("an order to a closed shard", 0, Some(3), &[], LOG),
        ("parted", 0, Some(2), &[(1, 2, Balance)], Tie::Parted(ShardId(0))),
        ("passed on", 0, Some(1), &[(1, 1, Balance)], Tie::Parted(ShardId(0))),
        ("returned", 0, Some(0), &[(1, 0, Balance)], LOG),
        ("parted again", 0, Some(2), &[(1, 2, Balance)], Tie::Parted(ShardId(0))),
    ];
    let views = [IDLE, loaded(90), IDLE, CLOSED];
    let view = |shard: ShardId| views[usize::from(shard.0)];
    let mut shards = Shards { home: ShardId(0), count: 4, view };
    let (mut affinity, mut loads) = (Affinity::new(0), ConnectionLoads::new(ShardId(0)));
    loads.end_round(1, 0, Vec::new());
    for (round, (name, owner, order, expected, tie)) in (2..).zip(steps) {
        if let Some(to) = order {
            loads.order(affinity.work.id.expect("it was counted"), ShardId(to));
        }
        let mut moves = Vec::new();
        for number in 1..=1_000 {
            affinity.count_traffic(shards.home, (partition(0), ShardId(owner)), SMALL);
            let now = Instant(0).plus_ms(round * CALM_MS);
            let order = affinity.count_request().then(|| loads.count(&mut affinity, 0));
            if let Some(handoff) = order.and_then(|order| affinity.decide(now, &shards, order)) {
                affinity.moved(now, shards.home, handoff);
                moves.push((number, handoff.to.0, handoff.reason));
                shards.home = handoff.to;
            }
        }
        let usage = loads.end_round(round, 0, Vec::new());
        assert_eq!((&moves[..], usage.connections[0].note.tie), (expected, tie), "{name}");
        let requests = usage.weight / (REQUEST_WEIGHT + transfer_weight(SMALL.into()));
        assert!(requests.abs_diff(1_000) < STEP.into(), "{name}: {requests}");
    }
}
