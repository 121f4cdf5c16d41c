//! Leaders and followers whose logs or claims differ from the store's.

use super::*;
use crate::remote::manifest::Name;

/// A store with eight records of epoch 0.
pub(super) fn uploaded() -> Node {
    let mut node = Node::new(&[ON]);
    node.write(9);
    node.run(3_000);
    node
}

pub(super) fn other_run() -> Node {
    Node::without_owner(Some(RemoteLimits { incarnation: [2; 16], ..limits() }), &[ON])
}

pub(super) fn is_released(node: &mut Node) -> bool {
    node.cluster.proposals().iter().any(|change| change.recovery == LeaderRecovery::Recovered)
}

#[test]
fn a_fenced_leader_changes_and_deletes_nothing() {
    let rows: [fn(&mut RemoteManifest); 3] = [
        |manifest| manifest.owner = "them".into(),
        |manifest| manifest.claim.epoch = LeaderEpoch(1),
        |manifest| manifest.claim.incarnation = [2; 16],
    ];
    for edit in rows {
        let mut node = uploaded();
        node.edit_manifest(edit);
        let before = node.manifest();
        node.write(4);
        node.run(2_000);
        node.configure(&[EVICT, ("retention.bytes", "1")]);
        node.run(5_000);
        assert_eq!((node.manifest(), node.uploaded().len(), node.starts()), (before, 8, (0, 0)));
        assert_eq!(node.findings(), ["remote_conflict"]);
    }
}

#[test]
fn a_manifest_that_fails_once_is_sent_again_without_a_claim_or_a_listing() {
    let run = |faults| {
        let mut node = uploaded();
        node.requests.clear();
        node.faults = (faults, Fault::Refused);
        node.write(8);
        node.run(3_000);
        node.assert_stored(0..16, "uploaded");
        node.requests
    };
    let usual = run(0..0);
    let is_listing =
        |one: &Operation| matches!(one, Operation::Put { key, .. } if !key.ends_with(".log"));
    let writes = Vec::from_iter((0..usual.len()).filter(|at| is_listing(&usual[*at])));
    assert!(writes.len() > 1, "a page and a manifest: {usual:?}");
    for at in writes {
        let requests = run(at..at + 1);
        assert_eq!(requests.iter().filter(|one| **one == usual[at]).count(), 2);
        assert!(requests.iter().all(|one| matches!(one, Operation::Put { .. })), "{requests:?}");
    }
}

#[test]
fn a_manifest_that_is_too_long_is_reported_and_left_alone() {
    let (mut node, key) = (uploaded(), keys::manifest(own()));
    let long = Bytes::from(vec![0; keys::longest(&key) as usize + 1]);
    node.store.objects.insert(key.clone(), long.clone());
    node.elect(1, LeaderRecovery::Recovered);
    node.run(4_000);
    assert_eq!(node.findings(), ["remote_data_missing"]);
    assert_eq!(node.store.objects[&key].len(), long.len());
}

#[test]
fn only_a_held_leader_gives_way_to_the_store() {
    // The log's epoch, first key and length; its end after a hold, and whether records are kept.
    let rows = [
        ("the same", (0, 0, 9), 9, false),
        ("wiped", (0, 0, 0), 8, false),
        ("shorter", (0, 0, 5), 8, false),
        ("another epoch", (1, 0, 9), 8, true),
        ("a reused epoch", (0, 100, 9), 8, true),
    ];
    for (name, (epoch, key, batches), end, keeps) in rows {
        let mut node = other_run();
        (1..=epoch).for_each(|epoch| node.elect(epoch, LeaderRecovery::Recovered));
        node.next_key = key;
        node.write(batches);
        node.elect(2, LeaderRecovery::Recovered);
        node.own(uploaded().store);
        node.configure(&[EVICT]);
        node.run(5_000);
        let expected = if end == 9 { (8, vec![]) } else { (0, vec!["remote_conflict"]) };
        assert_eq!((node.starts().1, node.findings()), expected, "{name}");

        node.set_down(true);
        node.elect(3, LeaderRecovery::Recovering);
        node.run(5_000);
        assert!(!is_released(&mut node) && node.findings() == ["remote_recovery_stalled"]);
        node.set_down(false);
        node.run(3_000);
        assert!(is_released(&mut node), "{name}");
        let has_kept = !node.cluster.world.kept.is_empty();
        assert_eq!((node.starts(), node.cluster.high(), has_kept), ((0, 8), end, keeps), "{name}");

        node.elect(4, LeaderRecovery::Recovered);
        node.write(5);
        node.run(3_000);
        node.assert_stored(0..12, name);
    }
}

#[test]
fn a_held_leader_whose_log_is_offline_reports_the_storage_error() {
    let mut node = uploaded();
    node.set_down(true);
    node.write(1);
    node.elect(1, LeaderRecovery::Recovering);
    let request = || Append { partition: own(), ..crate::shard::tests::append(0, 10) };
    assert_eq!(node.cluster.world.produce(request()), Some(Err(AppendError::NotLeader)));
    node.cluster.world.disk = Disk::Refuses(Failure::Io(5));
    node.run(10_000);
    assert_eq!(node.cluster.world.produce(request()), Some(Err(AppendError::Offline)));
}

#[test]
fn a_transaction_is_uploaded_with_its_outcome_which_a_held_leader_repeats() {
    let ends = [(TransactionEnd::Committed, 0), (TransactionEnd::Aborted, 1)];
    for ((end, aborted), is_wiped) in ends.into_iter().flat_map(|end| [(end, true), (end, false)]) {
        let (mut old, mut new) = (Node::new(&[ON]), other_run());
        for node in [&mut old, &mut new].into_iter().take(if is_wiped { 1 } else { 2 }) {
            node.write(5);
            node.begin_transaction();
            node.write(3);
        }
        old.run(3_000);
        old.assert_stored(0..4, end);
        old.end_transaction(end);
        old.run(3_000);
        old.assert_stored(0..8, end);
        new.elect(1, LeaderRecovery::Recovered);
        new.own(old.store);
        new.elect(2, LeaderRecovery::Recovering);
        new.run(3_000);
        assert!(is_released(&mut new) && new.log().producers().oldest_open().is_none());
        assert_eq!(new.log().aborted(Offset(5), Offset(10)).len(), aborted, "{end:?}, {is_wiped}");
    }
}

#[test]
fn a_follower_deletes_only_what_equals_the_store() {
    for (key, local, findings) in [(0, 8, vec![]), (100, 0, vec!["remote_conflict"])] {
        let mut node = other_run();
        node.next_key = key;
        node.write(13);
        node.cluster.assign((2, 1), &[1, 2], &[1, 2]);
        node.own(uploaded().store);
        node.configure(&[EVICT]);
        node.run(10_000);
        assert_eq!((node.starts(), node.findings(), node.puts("")), ((0, local), findings, 0));
        node.requests.clear();
        node.run(100_000);
        assert!(local == 0 || node.requests.len() <= 4, "{:?}", node.requests);
    }
}

#[test]
fn orphans_go_after_a_claim_and_daily_unless_their_epoch_is_later() {
    for is_elected in [true, false] {
        let mut node = uploaded();
        let names = [(0, 0), (2, 0), (8, 0), (8, 5)].map(|(base, epoch)| Name {
            base: Offset(base),
            epoch: LeaderEpoch(epoch),
            nonce: 1,
        });
        let strays = names.map(|name| [keys::object(own(), name), keys::page(own(), name)]);
        node.store.objects.extend(strays.concat().into_iter().map(|key| (key, Bytes::new())));
        if is_elected {
            node.elect(1, LeaderRecovery::Recovered);
        }
        node.run(if is_elected { 1_000 } else { DAY_MS });
        assert!(strays[3].iter().all(|key| node.store.objects.remove(key).is_some()));
        assert_eq!(node.orphans(), 2, "the manifest has yet to reach offset 8");
        node.write(8);
        node.run(3_000);
        // The page that is listed in its place ends in the new epoch.
        assert_eq!(node.store.objects.remove(&strays[2][1]).is_some(), is_elected);
        node.assert_stored(0..16, is_elected);
    }
}

#[test]
fn a_lost_manifest_is_a_fault_until_its_records_are_given_up() {
    let mut node = uploaded();
    node.configure(&[EVICT]);
    node.run(1_000);
    node.store.objects.remove(&keys::manifest(own()));
    node.write(4);
    node.run(6_000);
    assert_eq!((node.starts(), node.findings()), ((0, 8), vec!["remote_data_missing"]));
    assert!(!node.requests.iter().any(|one| matches!(one, Operation::Delete(_))));
    node.delete_before(8);
    node.run(3_000);
    assert_eq!((node.uploaded(), node.findings()), (vec![8, 9, 10, 11], vec![]));
}

#[test]
fn a_rescanned_leader_takes_its_start_from_the_store() {
    // The local start, and the start of a store that ends at 8; then the log start.
    let rows = [
        (4, Some(0), 0, vec![]),
        (4, Some(2), 2, vec![]),
        (4, None, 4, vec![]),
        (12, Some(0), 0, vec!["remote_data_missing"]),
    ];
    for (local, stored, start, findings) in rows {
        let (mut node, mut old) = (Node::rescanned(local), uploaded());
        old.delete_before(stored.unwrap_or(0));
        old.run(3_000);
        node.elect(1, LeaderRecovery::Recovered);
        node.own(stored.map(|_| old.store).unwrap_or_default());
        // These logs have other timestamps, and so other checksums.
        if stored.is_some() {
            node.edit_manifest(|manifest| manifest.log.compacted = manifest.log.end);
        }
        node.run(5_000);
        assert_eq!((node.starts(), node.findings()), ((start, local), findings));
        assert_eq!((node.manifest().log.start.0, node.log().lacks_epochs()), (start, false));
    }
}

#[test]
fn a_replica_without_a_start_that_was_ahead_when_tiering_began_keeps_its_local_start() {
    let mut node = Node::rescanned(12);
    node.elect(1, LeaderRecovery::Recovered);
    node.own(uploaded().store);
    node.edit_manifest(|manifest| manifest.history.generation.reach = Offset(13));
    node.run(5_000);
    assert_eq!((node.starts(), node.findings()), ((12, 12), vec![]));
    assert_eq!(node.manifest().log.start.0, 12);
}

#[test]
fn turning_tiering_on_never_lowers_the_log_start() {
    for is_down in [true, false] {
        let mut node = Node::with_deleted();
        node.configure(&[ON]);
        node.elect(1, LeaderRecovery::Recovered);
        node.set_down(is_down);
        node.own(uploaded().store);
        for ms in [0, 5_000] {
            node.run(ms);
            assert_eq!(node.starts(), (8, 8));
        }
        assert_eq!(node.manifest().log.start.0, if is_down { 0 } else { 8 });
    }
}

#[test]
fn the_retention_of_a_copied_node_leaves_the_objects_of_the_original() {
    let mut node = other_run();
    node.next_key = 100;
    node.write(13);
    node.elect(1, LeaderRecovery::Recovered);
    node.own(uploaded().store);
    node.configure(&[("retention.bytes", "1")]);
    for epoch in [2, 3] {
        node.elect(epoch, LeaderRecovery::Recovered);
        node.run(5_000);
        assert_eq!((node.starts(), node.findings()), ((0, 0), vec!["remote_conflict"]));
        node.assert_stored(0..8, epoch);
    }
}

#[test]
fn objects_that_the_log_does_not_know_outlast_its_tiering_by_a_day() {
    let mut node = other_run();
    node.elect(1, LeaderRecovery::Recovered);
    node.own(uploaded().store);
    let objects = node.store.objects.len();
    node.configure(&OFF);
    // A page of the history lists them.
    for (ms, left) in [(3_000, objects + 1), (DAY_MS + DAY_MS / 16, 1)] {
        node.run(ms);
        assert_eq!((node.manifest().purpose, node.store.objects.len()), (Purpose::Backup, left));
    }
}

#[test]
fn a_held_leader_keeps_the_records_whose_object_is_missing() {
    let (mut node, mut old) = (other_run(), uploaded());
    let first = old.objects(&old.manifest().log)[0];
    old.store.objects.remove(&keys::object(own(), first.name));
    node.write(5);
    node.elect(1, LeaderRecovery::Recovered);
    node.own(old.store);
    node.elect(2, LeaderRecovery::Recovering);
    node.run(3_000);
    assert!(is_released(&mut node) && !node.cluster.world.kept.is_empty());
}

#[test]
fn a_held_leader_that_is_replaced_completes_its_restart() {
    // The restart waits for the flush, for keeping the records that differ, or for the manifest.
    for (batches, key, is_flushed) in [(5, 0, false), (5, 100, true), (0, 0, true)] {
        for leader in [2, -1] {
            let mut node = other_run();
            node.next_key = key;
            node.write(batches);
            node.run(if is_flushed { 10_000 } else { 0 });
            node.elect(1, LeaderRecovery::Recovered);
            node.is_hanging = true;
            node.own(uploaded().store);
            node.elect(2, LeaderRecovery::Recovering);
            (node.is_hanging, node.cluster.world.disk) = (false, Disk::Unsynced);
            node.run(3_000);
            let is_open = |node: &Node| {
                node.cluster.world.shard.partitions.follower_log(own()).expect("a log").is_durable
            };
            assert!(!is_open(&node) && !is_released(&mut node));

            node.cluster.assign((leader, 3), &[1, 2], &[2]);
            node.cluster.world.disk = Disk::Works;
            node.cluster.world.settle();
            node.run(3_000);
            assert_eq!((is_open(&node), node.starts()), (true, (0, 8)), "{batches}, {key}");
        }
    }
}
