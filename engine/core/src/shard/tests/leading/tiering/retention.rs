//! What removes history.

use super::claims::uploaded;
use super::*;
use crate::id::Timestamp;
use crate::tiered::grace::Grace;

/// Eight records at 0 s and nine at 100 s. It is 103 s.
fn aged(configs: Configs<'_>) -> Node {
    let mut node = Node::new(&[configs, &[ON]].concat());
    node.write(8);
    node.run(100_000);
    node.write(9);
    node.run(3_000);
    node
}

#[test]
fn retention_covers_both_tiers_and_counts_each_byte_once() {
    let batches = |count: u64, more: u64| (count * BATCH_BYTES + more).to_string();
    // The limit; the start if only objects of two records are left, and with segments of four.
    let rows = [
        ("retention.bytes", batches(15, 1), [0, 0]),
        ("retention.bytes", batches(15, 0), [2, 0]),
        ("retention.bytes", batches(13, 1), [2, 0]),
        ("retention.bytes", batches(13, 0), [4, 4]),
        ("retention.bytes", batches(3, 0), [14, 12]),
        ("retention.ms", "50000".to_owned(), [8, 8]),
        ("retention.ms", "1000".to_owned(), [17, 17]),
    ];
    for (name, value, starts) in &rows {
        for (local, start) in [EVICT, ("local.retention.bytes", "-1")].into_iter().zip(starts) {
            let mut node = aged(&[local]);
            node.elect(1, LeaderRecovery::Recovered);
            node.configure(&[(name, value)]);
            node.run(5_000);
            assert_eq!(node.starts().0, *start, "{name}={value}, {local:?}");
            node.assert_stored(*start..16, (name, value, local));
        }
    }
}

#[test]
fn without_the_manifest_only_the_local_log_proves_expiry() {
    let local = ("local.retention.bytes", "6000");
    let rows: [(Configs<'_>, _, _); 3] = [
        (&[], ("retention.ms", "50000"), 8),
        (&[local], ("retention.ms", "1000"), 0),
        (&[local], ("retention.bytes", "5000"), 12),
    ];
    for (configs, limit, start) in rows {
        let mut node = aged(configs);
        node.set_down(true);
        node.elect(1, LeaderRecovery::Recovered);
        node.configure(&[limit]);
        node.run(5_000);
        assert_eq!(node.starts().0, start, "{limit:?}");
    }
}

#[test]
fn a_clock_jump_a_mirror_and_a_restore_expire_nothing() {
    let rows: [fn(&mut Node); 3] = [
        |node| node.cluster.world.now.wall.0 += 1 << 40,
        |node| node.configure(&[("mirror.name", "m"), ("retention.bytes", "1")]),
        |node| {
            node.cluster.configure(ConfigResource::Broker, tiered::RESTORING, "yes");
            node.configure(&[("retention.bytes", "1")]);
        },
    ];
    for (row, local) in rows.into_iter().zip([16, 16, 0]) {
        let mut node = aged(&[]);
        row(&mut node);
        node.configure(&[EVICT]);
        node.run(5_000);
        assert_eq!((node.starts(), node.uploaded().len()), ((0, local), 16));
    }
}

#[test]
fn a_grace_period_suspends_only_the_retention_by_age_that_it_was_given_for() {
    // The limit, and the log start during the period.
    let rows = [
        (("retention.ms", "1000"), 0),
        (("retention.ms", "2000"), 0),
        (("retention.ms", "999"), 9),
        (("retention.bytes", "1"), 8),
    ];
    for configs in [&[ON][..], &[]] {
        for (limit, start) in rows {
            let mut plan = plan();
            plan.limits.retention_check_ms = 1_000;
            let mut node = Node::of_plan(plan, Some(limits()), configs);
            node.own(MemoryStore::default());
            node.write(9);
            let until = Timestamp(node.cluster.world.now.wall.0 + 20_000);
            let (name, value) = Grace { until, retention_ms: 1_000 }.config(own().topic);
            node.cluster.configure(ConfigResource::Broker, &name, &value);
            node.configure(&[limit]);
            node.run(15_000);
            assert_eq!(node.starts().0, start, "{configs:?} {limit:?}");
            node.run(10_000);
            assert!(node.starts().0 >= 8, "{configs:?} {limit:?}");
        }
    }
}

#[test]
fn uploads_continue_after_any_deletion_of_records() {
    for before in [1, 6, 8, 11, 17] {
        let mut node = Node::new(&[ON, EVICT]);
        node.write(9);
        node.run(3_000);
        node.is_hanging = true;
        node.write(8);
        node.run(2_000);
        node.delete_before(before);
        node.write(4);
        node.is_hanging = false;
        node.run(3_000);
        node.assert_stored(before..20, before);
        assert_eq!(node.starts(), (before, 20));
    }
}

#[test]
fn tiering_goes_off_and_on_again() {
    // Whether the store is down while tiering is off; the log start, and the store meanwhile.
    let rows =
        [(&OFF[..], false, 8, 0..0), (&OFF[..], true, 8, 0..16), (&OFF[1..], false, 0, 0..16)];
    for (off, is_down, start, stored) in rows {
        let mut node = aged(&[("local.retention.bytes", "6000")]);
        node.set_down(is_down);
        node.configure(off);
        node.write(4);
        node.run(3_000);
        assert_eq!(node.starts(), (start, 8));
        node.assert_stored(stored, (off, is_down));
        node.configure(&[ON]);
        node.set_down(false);
        node.run(3_000);
        node.assert_stored(start..20, (off, is_down));
        assert_eq!((node.starts(), node.manifest().purpose), ((start, 12), Purpose::Tiered));
    }
}

const NO_COPIES: (&str, &str) = ("remote.log.copy.disable", "true");

/// The start that the node reports as a follower, once its leader has named one.
fn confirmed(node: &mut Node, leaders: i64) -> i64 {
    let slot = node.cluster.world.shard.partitions.slot(own()).expect("a log");
    node.cluster.world.act(|shard, _| shard.partitions.follow_log_start(slot, Offset(leaders)));
    node.run(2_000);
    node.cluster.world.shard.partitions.follower_log(own()).expect("a log").start.0
}

#[test]
fn a_deletion_that_a_follower_has_confirmed_survives_its_election() {
    for (is_rescanned, start) in [(false, 8), (true, 2)] {
        // The store is of no help before the election, and never learns of the deletion.
        let mut backed_up = Node::with(with_backups(), &[]);
        backed_up.write(5);
        backed_up.run(BACKUP_MS + 1_000);
        let mut node = if is_rescanned { Node::rescanned(8) } else { Node::with_deleted() };
        node.cluster.assign((2, 1), &[1, 2], &[1, 2]);
        node.configure(&[NO_COPIES, ON]);
        node.own(backed_up.store);
        assert_eq!(confirmed(&mut node, 2), start);

        node.store = uploaded().store;
        node.elect(2, LeaderRecovery::Recovered);
        node.run(3_000);
        assert_eq!((node.starts(), node.manifest().log.start.0), ((start, 8), start));
    }
}

#[test]
fn a_follower_keeps_its_history_beside_an_earlier_manifest_that_is_a_backup() {
    let (mut node, last) = (Node::rescanned(8), uploaded().store);
    node.cluster.assign((2, 1), &[1, 2], &[1, 2]);
    node.configure(&[NO_COPIES]);
    node.own(last.clone());
    node.edit_manifest(|manifest| manifest.purpose = Purpose::Backup);
    assert_eq!(confirmed(&mut node, 0), 0);

    node.store = last;
    node.run(10_000);
    assert_eq!((node.starts(), node.log().lacks_epochs()), ((0, 8), false));
}

#[test]
fn a_followers_own_retention_deletes_nothing_from_the_store() {
    let mut plan = plan();
    plan.limits.retention_check_ms = 1_000;
    let mut node = Node::of_plan(plan, Some(limits()), &[]);
    node.write(13);
    node.cluster.assign((2, 1), &[1, 2], &[1, 2]);
    // The leader has seen the longer retention and tiering before this broker does.
    node.own(uploaded().store);
    node.configure(&[("retention.ms", "1000")]);
    node.run(5_000);
    node.configure(&[("retention.ms", "-1"), ON]);
    node.elect(2, LeaderRecovery::Recovered);
    node.run(5_000);
    assert_eq!((node.starts().0, node.manifest().log.start.0), (0, 0));
}

#[test]
fn the_records_of_a_quiet_topic_expire_with_their_own_segment() {
    let limits = RemoteLimits { object_bytes: 100_000, ..limits() };
    let mut node = Node::with(limits, &[("segment.ms", "10000"), ("retention.ms", "100000")]);
    for _ in 0..4 {
        node.write(1);
        node.run(20_000);
    }
    node.configure(&[ON, EVICT]);
    node.run(5_000);
    assert_eq!(node.starts(), (0, 3));
    for start in 1..=3 {
        node.run(20_000);
        assert_eq!(node.starts().0, start);
    }
}
