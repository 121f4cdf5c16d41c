//! Write caching: its configs, delayed commits, and the throttle.

use super::*;
use crate::io::message::Pressure;
use crate::io::request::{Delete, DeletedRange, Deletion};
use crate::limits::DirectLimits;
use crate::log::{Caching, LogConfig};
use crate::metadata::name::{CONSUMER_OFFSETS, TRANSACTION_STATE};

const DELAYED: &str = "log.write.caching=true log.write.delay.ms=10";

/// The delay ends, and the throttle begins, at so many bytes.
const STEP: usize = 100_000;

/// A leader with these configs of the topic or, if they start with `log.`, of all brokers.
fn leader(replicas: &[i32], configs: &str) -> Cluster {
    let mut plan = plan();
    (plan.limits.dirty_bytes, plan.limits.tail_bytes) = (40 * STEP as u64, 64 << 20);
    plan.limits.journal_file_bytes = 4 << 20;
    plan.limits.direct = DirectLimits { least: 16 << 10, room: 1 << 20, choice: None };
    let mut cluster = Cluster::with(plan, replicas, replicas);
    for (name, value) in configs.split(' ').filter_map(|config| config.split_once('=')) {
        let is_default = name.starts_with("log.");
        let resource = if is_default { ConfigResource::Broker } else { ConfigResource::Topic };
        cluster.configure(resource, name, value);
    }
    cluster.world.pass(100);
    cluster.world.disk = Disk::Hangs;
    cluster
}

fn commits(world: &World) -> usize {
    world.open.iter().filter(|(_, act)| matches!(act, Act::Journal)).count()
}

#[test]
fn the_configs_decide_what_waits_for_the_disk_and_when_it_is_written() {
    // Of three batches: those acknowledged and those readable; milliseconds until their commit.
    for (replicas, defaults, configs, expected) in [
        (1, "", "write.caching=true", (3, 3, 0)),
        (1, "", "write.caching=true flush.ms=5", (3, 3, 0)),
        (1, "", "write.delay.ms=5", (0, 0, 0)),
        (1, "log.write.caching=true", "", (3, 3, 0)),
        (1, DELAYED, "", (3, 3, 10)),
        (1, DELAYED, "write.delay.ms=15", (3, 3, 15)),
        (1, DELAYED, "log.write.delay.ms=1001", (3, 3, 0)),
        (1, DELAYED, "write.caching=false", (0, 0, 0)),
        (1, DELAYED, "flush.ms=4", (3, 3, 4)),
        (1, DELAYED, "log.flush.interval.ms=0", (3, 3, 0)),
        (1, DELAYED, "flush.messages=1", (0, 0, 0)),
        (1, DELAYED, "flush.messages=3", (2, 3, 0)),
        (1, DELAYED, "log.flush.interval.messages=1 write.caching=true", (0, 0, 0)),
        (1, DELAYED, "log.flush.interval.messages=1 flush.messages=4", (3, 3, 10)),
        (3, DELAYED, "", (3, 0, 0)),
        (3, DELAYED, "flush.messages=2", (1, 0, 0)),
    ] {
        let mut cluster = leader(&[1, 2, 3][..replicas], &format!("{defaults} {configs}"));
        let acks = (0..3).filter_map(|_| cluster.world.produce(batch(Acks::Leader, 10))).count();
        let mut ms = 0;
        while commits(&cluster.world) == 0 && ms < 100 {
            cluster.world.pass(1);
            ms += 1;
        }
        assert_eq!((acks, cluster.high(), ms), expected, "{replicas}: {defaults} {configs}");
    }
}

#[test]
fn whatever_waits_for_the_disk_ends_the_delay() {
    fn delete(cluster: &mut Cluster, range: DeletedRange) {
        let parts = vec![Deletion { partition: own(), range }];
        let deadline = cluster.world.now.instant.plus_ms(1_000);
        cluster.world.ask(Request::Delete(Delete { parts, deadline }));
    }
    type Cause = fn(&mut Cluster);
    let rows: &[(&str, Cause)] = &[
        ("a coordinator", |it| it.world.append_for_group(batch(Acks::All, 10))),
        ("a transaction", |it| _ = it.produce(acks::of_producer(true))),
        ("a deletion", |it| delete(it, DeletedRange::Before(None))),
        ("a stop", |it| it.world.step(Event::Stop(Ticket(99)))),
        ("a config", |it| it.configure(ConfigResource::Topic, "write.caching", "false")),
        ("a follower", |it| it.assign((1, 0), &[1, 2], &[1])),
        ("many bytes", |it| _ = it.produce(batch(Acks::All, STEP))),
        ("many logs", |it| _ = [2, 4].map(|by| it.produce(append(own().index.0 + by, 10)))),
        ("a move or a truncation", |it| {
            let slot = it.world.shard.partitions.slot(own()).expect("a log");
            it.world.shard.partitions.storage_mut().settle(slot);
        }),
    ];
    for (name, cause) in rows {
        let mut cluster = leader(&[1], DELAYED);
        assert_eq!(cluster.world.produce(batch(Acks::All, 10)), Some(Ok(())));
        assert_eq!(commits(&cluster.world), 0);
        cause(&mut cluster);
        cluster.world.pass(0);
        assert_eq!(commits(&cluster.world), 1, "{name}");
    }
}

#[test]
fn small_batches_coalesce_into_one_direct_write() {
    let mut world = leader(&[1], DELAYED).world;
    // The first run has the segment preallocated.
    for disk in [Disk::Works, Disk::Hangs] {
        world.disk = disk;
        for _ in 0..10 {
            let bytes = if disk == Disk::Works { 9_000 } else { 4_000 };
            assert_eq!(world.produce(batch(Acks::All, bytes)), Some(Ok(())));
            world.pass(1);
        }
    }
    let runs = world.open.iter().filter_map(|(_, act)| match act {
        Act::Segment(bytes, ..) => Some(bytes.len()),
        _ => None,
    });
    assert_eq!((commits(&world), Vec::from_iter(runs)), (1, vec![40_960]));
}

#[test]
fn a_backlog_slows_a_producer_gradually_until_the_disk_catches_up() {
    for replicas in [&[1][..], &[1, 2]] {
        let mut world = leader(replicas, "write.caching=true").world;
        let mut waits = Vec::new();
        while waits.last() < Some(&20) {
            let (ticket, mut ms) =
                (world.ask(Request::Produce(vec![batch(Acks::Leader, 20_000)])), 0);
            while world.answer(ticket).map(Result::unwrap).is_none() {
                world.pass(1);
                ms += 1;
            }
            waits.push(ms);
        }
        assert!(waits.windows(2).all(|pair| pair[1] <= pair[0] * 5 / 4 + 2), "{waits:?}");
        assert_eq!(world.shard.pressure(), Pressure::Open);
        let ticket = world.ask(Request::Produce(vec![batch(Acks::Leader, 20_000)]));
        world.disk = Disk::Works;
        world.settle();
        assert_eq!(world.answer(ticket), Some(Ok(())), "a durable batch is not held");
        world.disk = Disk::Hangs;
        assert_eq!(world.produce(batch(Acks::Leader, 20_000)), Some(Ok(())));
    }
}

#[test]
fn internal_topics_never_cache() {
    let defaults = LogConfig { caching: Caching::ON, ..LogConfig::default() };
    for (name, caches) in [("t", true), (CONSUMER_OFFSETS, false), (TRANSACTION_STATE, false)] {
        let plan = ShardSetup { defaults: defaults.clone().into(), ..plan() };
        let mut cluster = Cluster { world: World::new(plan), image: Image::default() };
        cluster.register(1, 1);
        let states = (0..2).map(|index| Record::Partition(state(partition(index), 1, &[1], &[1])));
        let topic = Record::Topic { name: name.into(), id: own().topic };
        cluster.publish(&Vec::from_iter([topic].into_iter().chain(states)));
        let logs = cluster.world.shard.partitions.storage().logs();
        assert_eq!(Vec::from_iter(logs.map(|log| log.config().caching.is_on())), [caches]);
    }
}
