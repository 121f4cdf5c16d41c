//! Tails, and copies of untiered logs.

use super::*;
use crate::metadata::name::{CONSUMER_OFFSETS, SHARE_GROUP_STATE};

pub(super) const COMPACT: [(&str, &str); 2] =
    [("min.cleanable.dirty.ratio", "0"), ("cleanup.policy", "compact")];

#[test]
fn a_tail_is_saved_each_interval_and_a_late_one_is_a_fault() {
    for configs in [&[ON][..], &[]] {
        let mut node = Node::with(with_backups(), configs);
        node.write(5);
        node.run(BACKUP_MS - 1_000);
        node.assert_stored(0..4, configs);
        assert!(node.facts().unsaved_ms >= BACKUP_MS - 2_000);
        node.requests.clear();
        node.run(2_000);
        node.assert_stored(0..5, configs);
        assert_eq!((node.facts().unsaved_ms, node.requests.len()), (0, 2));
        node.set_down(true);
        node.write(1);
        node.run(3 * BACKUP_MS);
        assert_eq!(node.findings(), ["backup_late", "remote_upload_stalled"]);
    }
}

/// A node with backups, and its partition of a second topic.
fn with_topic(name: &str) -> (Node, TopicPartition) {
    let (mut node, topic) = (Node::with(with_backups(), &[]), TopicId([8; 16]));
    let both = [0, 1].map(|index| TopicPartition { topic, index: PartitionIndex(index) });
    let [first, second] = both.map(|one| Record::Partition(state(one, 1, &[1], &[1])));
    node.cluster.publish(&[Record::Topic { name: name.into(), id: topic }, first, second]);
    (node, both[usize::from(owner(both[0], 2) == ShardId(0))])
}

#[test]
fn positions_are_listed_only_once_earlier_output_has_had_two_intervals() {
    for name in [CONSUMER_OFFSETS, SHARE_GROUP_STATE] {
        let (mut node, positions) = with_topic(name);
        // A commit follows each output, four times in an interval.
        for written in 1..=24 {
            node.write(1);
            node.write_to(positions, 1);
            node.run(BACKUP_MS / 4);
            let listed = node.manifest_of(positions).log.end.0;
            let expected = (written - 13).max(0)..=(written - 8).max(0);
            assert!(expected.contains(&listed), "{name}: {listed} of {written}");
            assert!(listed <= node.manifest().log.end.0 && node.findings().is_empty(), "{name}");
        }
        node.run(3 * BACKUP_MS);
        assert_eq!(node.manifest_of(positions).log.end.0, 24, "{name}");
    }
}

#[test]
fn positions_that_no_leader_lasts_long_enough_to_save_are_late() {
    for name in [CONSUMER_OFFSETS, SHARE_GROUP_STATE] {
        let (mut node, positions) = with_topic(name);
        node.write_to(positions, 1);
        // An idle log has an old copy, which lacks nothing.
        node.run(if name == CONSUMER_OFFSETS { 10 * BACKUP_MS } else { 3 * BACKUP_MS });
        for epoch in 1..=7 {
            node.write_to(positions, 1);
            if name == SHARE_GROUP_STATE {
                node.write_to(positions, 1);
                node.delete_in(positions, i64::from(2 * epoch));
            }
            node.run(BACKUP_MS);
            let (leader_epoch, state) = (LeaderEpoch(epoch), state(positions, 1, &[1], &[1]));
            let state = PartitionRecord { leader_epoch, partition_epoch: epoch, ..state };
            node.cluster.publish(&[Record::Partition(state)]);
            node.run(1_000);
            assert_eq!(node.manifest_of(positions).log.end.0, 1, "{name}");
            let first_late = if name == CONSUMER_OFFSETS { 6 } else { 4 };
            assert_eq!(node.findings() == ["backup_late"], epoch >= first_late, "{name} {epoch}");
        }
        node.run(3 * BACKUP_MS);
        assert_eq!(node.findings(), [""; 0], "{name}");
    }
}

#[test]
fn unlisted_positions_stay_until_a_new_leader_has_uploaded_them_again() {
    for name in [CONSUMER_OFFSETS, SHARE_GROUP_STATE] {
        let (mut node, positions) = with_topic(name);
        let stored = |node: &Node| {
            let found = node.store.objects.keys().filter_map(|key| match keys::parse(key) {
                Some(keys::Key::Object(_, name)) => Some(name.epoch.0),
                _ => None,
            });
            Vec::from_iter(found)
        };
        node.write_to(positions, 1);
        node.run(BACKUP_MS + 1_000);
        assert_eq!(stored(&node), [0], "{name}");
        node.refused = Some(".log");
        let (leader_epoch, state) = (LeaderEpoch(1), state(positions, 1, &[1], &[1]));
        let state = PartitionRecord { leader_epoch, partition_epoch: 1, ..state };
        node.cluster.publish(&[Record::Partition(state)]);
        node.run(5_000);
        assert_eq!(stored(&node), [0], "{name}");
        node.refused = None;
        node.run(5_000);
        assert_eq!(stored(&node), [1], "{name}");
    }
}

#[test]
fn a_pruned_share_state_stays_in_its_copy_until_a_newer_copy_is_listed() {
    let (mut node, partition) = with_topic(SHARE_GROUP_STATE);
    node.write_to(partition, 1);
    node.run(4 * BACKUP_MS);
    // Each record is a snapshot, which makes all earlier ones redundant.
    for newest in 1..=16 {
        node.write_to(partition, 1);
        node.delete_in(partition, newest);
        node.run(BACKUP_MS / 2);
        let RemoteLog { start, end, .. } = node.manifest_of(partition).log;
        assert!(start < end && end.0 >= newest - 10, "{start}..{end} at {newest}");
        assert_eq!(node.findings(), [""; 0]);
    }
    node.run(5 * BACKUP_MS);
    assert_eq!(node.manifest_of(partition).log.end.0, 17);
}

#[test]
fn a_share_state_gets_its_first_copy_although_it_is_pruned_all_the_time() {
    let (mut node, partition) = with_topic(SHARE_GROUP_STATE);
    node.write_to(partition, 1);
    for newest in 1..=16 {
        node.write_to(partition, 1);
        node.delete_in(partition, newest);
        node.run(BACKUP_MS / 2);
    }
    let RemoteLog { start, end, .. } = node.manifest_of(partition).log;
    assert!(start < end && end.0 >= 6, "{start}..{end}");
}

#[test]
fn a_partly_uploaded_backlog_is_saved_only_up_to_its_last_record() {
    let limits = RemoteLimits { copy_bytes_per_second: 2_000, ..with_backups() };
    let mut node = Node::without_owner(Some(limits), &[]);
    let first = node.cluster.world.now.wall;
    node.write(12);
    node.run(BACKUP_MS - 1_000);
    let last = node.cluster.world.now.wall;
    node.write(1);
    node.run(2_000);
    node.own(MemoryStore::default());
    node.run(3_000);
    let log = node.manifest().log;
    assert!((1..12).contains(&log.end.0) && log.saved == first, "{log:?}");
    node.run(10_000);
    let log = node.manifest().log;
    assert!(log.end.0 == 13 && log.saved > last, "{log:?}");
}

#[test]
fn schemas_are_saved_after_each_change() {
    let (mut node, schemas) = with_topic("_schemas");
    for end in 1..=3 {
        node.write_to(schemas, 1);
        node.run(limits().manifest_interval_ms);
        assert_eq!(node.manifest_of(schemas).log.end.0, end);
    }
}

#[test]
fn the_log_wins_and_a_copy_that_differs_stays_for_a_day() {
    let mut node = Node::with(with_backups(), &[]);
    node.write(9);
    node.run(BACKUP_MS + 1_000);
    for (epoch, batches) in [(1, 3), (2, 0), (3, 11)] {
        let store = node.store;
        node = Node::without_owner(Some(with_backups()), &[]);
        node.elect(epoch, LeaderRecovery::Recovered);
        node.write(batches);
        node.own(store);
        node.run(BACKUP_MS + 1_000);
        node.assert_stored(0..batches as i64, epoch);
        assert_eq!(node.changes().first().map(|change| change.before.end.0), Some(9));
    }
    node.run(DAY_MS + DAY_MS / 16);
    assert_eq!((node.changes(), node.orphans()), (vec![], 0));
}

#[test]
fn a_log_that_starts_at_the_end_of_another_history_keeps_its_epochs() {
    let mut node = Node::with(with_backups(), &[]);
    node.elect(1, LeaderRecovery::Recovered);
    node.write(9);
    node.run(BACKUP_MS + 1_000);
    let store = node.store;
    node = Node::without_owner(Some(with_backups()), &[]);
    node.write(14);
    node.delete_before(9);
    node.elect(2, LeaderRecovery::Recovered);
    node.run(BACKUP_MS);
    node.own(store);
    node.run(BACKUP_MS + 1_000);
    node.assert_stored(9..14, "continued");
    assert_eq!(node.manifest().log.epochs, [(LeaderEpoch(0), Offset(9))]);
}

#[test]
fn a_switch_begins_a_generation_once_that_has_caught_up() {
    let mut node = Node::with(with_backups(), &[]);
    node.write(9);
    node.run(BACKUP_MS + 1_000);
    for (configs, purpose, start) in [([ON, EVICT], Purpose::Tiered, 0), (OFF, Purpose::Backup, 8)]
    {
        let old = node.manifest();
        node.refused = Some(".log");
        node.configure(&configs);
        node.run(3_000);
        assert_eq!((node.manifest().purpose, &node.manifest().log), (old.purpose, &old.log));
        node.refused = None;
        node.run(5_000);
        node.assert_stored(start..9, purpose);
        let new = node.manifest();
        assert_eq!((new.purpose, node.starts()), (purpose, (start, 8)));
        assert_eq!(new.history.generation.number, old.history.generation.number + 1);
    }
}

#[test]
fn a_replacement_is_not_appended_to_a_new_tiered_manifest() {
    let (mut node, manifest) = (Node::with(with_backups(), &[]), keys::manifest(own()));
    node.write(9);
    node.run(BACKUP_MS + 1_000);
    node.requests.clear();
    node.is_hanging = true;
    node.configure(&[ON]);
    let swap = (0..100).find_map(|_| {
        node.run(100);
        let waiting = &mut node.cluster.world.fx.remote;
        let request = (!waiting.is_empty()).then(|| waiting.remove(0))?;
        let is_write = matches!(&request.operation, Operation::Put { key, .. } if *key == manifest);
        if is_write && node.puts(".log") > 0 {
            return Some(request);
        }
        node.perform(request);
        None
    });
    // The new manifest begins at 2, and the replacement at 0.
    node.delete_before(2);
    node.run(1_000);
    assert_eq!(node.starts(), (2, 2));
    node.store.objects.remove(&manifest);
    node.perform(swap.expect("the replacement is complete"));
    node.is_hanging = false;
    node.run(3_000);
    assert_eq!((node.manifest().purpose, node.uploaded()), (Purpose::Tiered, Vec::from_iter(2..9)));
}

#[test]
fn a_copy_without_its_last_object_is_replaced() {
    let mut node = Node::with(with_backups(), &[]);
    node.write(3);
    node.run(BACKUP_MS + 1_000);
    node.store.objects.remove(&keys::object(own(), node.manifest().log.objects[1].name));
    node.write(1);
    node.elect(1, LeaderRecovery::Recovered);
    node.run(1_000);
    assert_eq!(node.uploaded(), [0, 1, 2, 3]);
}

/// Writes a record for each key.
pub(super) fn write_keys(node: &mut Node, keys: impl IntoIterator<Item = u8>) {
    for key in keys {
        node.next_key = key;
        node.write(1);
    }
}

#[test]
fn compacted_records_do_not_return() {
    type Then = fn(&mut Node);
    // The number of distinct keys among nine records, what follows, and the first stored offset.
    let rows: [(&str, u8, Then, i64); 4] = [
        ("a little larger", 7, |_| {}, 0),
        ("twice as large", 1, |_| {}, 7),
        ("tiered", 7, |node| node.configure(&[("cleanup.policy", "delete"), ON]), 1),
        (
            "a missed tombstone",
            9,
            |node| {
                node.set_down(true);
                node.next_key = 0;
                node.append(own(), BatchBuilder::new(Codec::None), None);
                for first in [20, 30, 40] {
                    write_keys(node, first..first + 5);
                    node.run(2 * BACKUP_MS);
                }
                assert!(node.log().purged_offset() > Offset(9));
                node.set_down(false);
            },
            1,
        ),
    ];
    for (name, keys, then, first) in rows {
        let mut node = Node::with(with_backups(), &[("delete.retention.ms", "1")]);
        write_keys(&mut node, (0..9).map(|index| index % keys));
        node.run(BACKUP_MS + 1_000);
        node.configure(&COMPACT);
        node.run(BACKUP_MS);
        then(&mut node);
        node.run(BACKUP_MS);
        let uploaded = node.uploaded();
        let ends = (uploaded[0], uploaded[uploaded.len() - 1] + 1);
        assert_eq!((ends, node.orphans()), ((first, node.cluster.high()), 0), "{name}");
    }
}

#[test]
fn a_compacted_copy_is_listed_only_with_the_superseding_records() {
    let limits = RemoteLimits { copy_bytes_per_second: 2_000, ..with_backups() };
    let mut node = Node::without_owner(Some(limits), &COMPACT);
    write_keys(&mut node, (0..15).chain([0, 20]));
    node.run(BACKUP_MS);
    node.own(MemoryStore::default());
    for (ms, uploaded) in [(4_000, 0..0), (8_000, 1..17)] {
        node.run(ms);
        assert_eq!((node.uploaded(), node.puts(".log") > 2), (uploaded.collect(), true));
    }
}

#[test]
fn a_compacted_copy_has_no_record_that_is_later_than_its_time() {
    let mut node = Node::without_owner(Some(with_backups()), &COMPACT);
    write_keys(&mut node, (0..15).chain([0, 20]));
    // The target is set at the interval. The upload begins later, and reaches the newer records.
    node.run(BACKUP_MS + 5_000);
    write_keys(&mut node, [21]);
    node.own(MemoryStore::default());
    node.run(5_000);
    let log = node.manifest().log;
    let newest = log.objects.last().expect("an object").max_timestamp;
    assert_eq!(log.end.0, 18);
    assert!((newest..=node.cluster.world.now.wall).contains(&log.saved), "{log:?}");
}
