//! Objects that are lost, and manifests that are lost or replaced by an earlier version.

use super::claims::{is_released, other_run, uploaded};
use super::*;
use crate::io::verify::Verify;

#[test]
fn an_earlier_manifest_deletes_nothing_and_is_a_fault_until_the_last_returns() {
    let rows: [fn(&mut RemoteManifest); 2] =
        [|_| {}, |manifest| manifest.purpose = Purpose::Backup];
    for (edit, is_elected) in rows.into_iter().flat_map(|edit| [(edit, true), (edit, false)]) {
        let mut node = Node::new(&[ON, EVICT]);
        node.write(5);
        node.run(3_000);
        let mut earlier = node.manifest();
        edit(&mut earlier);
        let row = (earlier.purpose, is_elected);
        node.write(8);
        node.run(3_000);
        let last = node.manifest();
        node.edit_manifest(|manifest| *manifest = earlier);
        if is_elected {
            node.elect(1, LeaderRecovery::Recovered);
        }
        node.write(4);
        node.run(5_000);
        let writes = node.puts("manifest");
        node.run(DAY_MS);
        let expected = ((0, 12), vec!["remote_data_missing"], writes);
        assert_eq!((node.starts(), node.findings(), node.puts("manifest")), expected, "{row:?}");
        assert!(!node.requests.iter().any(|one| matches!(one, Operation::Delete(_))), "{row:?}");

        node.edit_manifest(|manifest| *manifest = last);
        node.run(5_000);
        node.assert_stored(0..16, row);
        assert_eq!((node.starts(), node.findings()), ((0, 16), vec![]), "{row:?}");
    }
}

#[test]
fn a_replica_that_has_missed_the_end_of_tiering_gives_up_its_remote_records() {
    for purpose in [Purpose::Backup, Purpose::Tiered] {
        let (mut leader, mut node) = (uploaded(), uploaded());
        leader.configure(&OFF);
        leader.run(1_000);
        node.configure(&[EVICT]);
        node.run(1_000);
        node.store = leader.store;
        node.edit_manifest(|manifest| manifest.purpose = purpose);
        node.elect(1, LeaderRecovery::Recovered);
        node.run(5_000);
        assert_eq!((node.starts(), node.findings()), ((8, 8), vec![]), "{purpose:?}");
    }
}

#[test]
fn objects_without_a_manifest_stay_although_the_log_does_not_know_them() {
    // A log that has lost its start, and a held one that has lost everything.
    let rows = [(false, 8, "remote_data_missing", 12), (true, 0, "remote_recovery_stalled", 8)];
    for (is_held, local, finding, end) in rows {
        let mut node = if is_held { other_run() } else { Node::rescanned(local) };
        let (mut store, key) = (uploaded().store, keys::manifest(own()));
        let manifest = store.objects.remove(&key).expect("a manifest");
        node.elect(1, LeaderRecovery::Recovered);
        node.own(store.clone());
        if is_held {
            node.elect(2, LeaderRecovery::Recovering);
        }
        node.run(5_000);
        assert_eq!((node.starts(), node.findings()), ((0, local), vec![finding]));
        assert!(node.store == store && !is_released(&mut node), "{finding}");

        node.store.objects.insert(key, manifest);
        node.run(5_000);
        assert_eq!((node.starts(), is_released(&mut node)), ((0, 8), is_held));
        node.assert_stored(0..end, finding);
    }
}

/// A store with twelve records of epoch 0 whose manifest lists four, and the keys of the others.
fn rolled_back() -> (Node, Vec<String>) {
    let mut node = Node::new(&[ON]);
    node.write(5);
    node.run(3_000);
    let earlier = node.store.clone();
    node.write(8);
    node.run(3_000);
    let mut newer = Vec::from_iter(node.store.objects.keys().cloned());
    newer.retain(|key| !earlier.objects.contains_key(key));
    assert_eq!(newer.len(), 5, "four objects and a page");
    node.store.objects.extend(earlier.objects);
    (node, newer)
}

fn count_stored(node: &Node, keys: &[String]) -> usize {
    keys.iter().filter(|key| node.store.objects.contains_key(*key)).count()
}

#[test]
fn objects_whose_offsets_a_wiped_leader_reuses_stay_until_they_expire() {
    let (mut node, (old, newer)) = (other_run(), rolled_back());
    node.elect(1, LeaderRecovery::Recovered);
    node.own(old.store);
    node.elect(2, LeaderRecovery::Recovering);
    node.run(3_000);
    assert!(is_released(&mut node));
    node.elect(3, LeaderRecovery::Recovered);
    for (batches, end) in [(0, 4), (13, 16)] {
        node.write(batches);
        node.run(DAY_MS + 3_000);
        assert_eq!((node.manifest().log.end.0, count_stored(&node, &newer)), (end, 5));
    }
    node.delete_before(12);
    node.run(3_000);
    node.assert_stored(12..16, "expired");
}

#[test]
fn objects_that_an_earlier_manifest_lacks_stay_until_they_are_uploaded_again() {
    let (mut node, newer) = rolled_back();
    for (is_disabled, end, left) in [("true", 4, 5), ("false", 12, 0)] {
        node.configure(&[("remote.log.copy.disable", is_disabled)]);
        node.run(3_000);
        assert_eq!((node.manifest().log.end.0, count_stored(&node, &newer)), (end, left));
    }
    node.assert_stored(0..12, "uploaded again");
}

#[test]
fn uploads_continue_once_a_lost_last_object_is_given_up() {
    let mut node = uploaded();
    let last = *node.manifest().log.objects.last().expect("an object");
    node.store.objects.remove(&keys::object(own(), last.name));
    node.elect(1, LeaderRecovery::Recovered);
    node.write(4);
    node.run(6_000);
    assert_eq!((node.manifest().log.end.0, node.findings()), (8, vec!["remote_data_missing"]));
    node.delete_before(8);
    node.run(5_000);
    node.assert_stored(8..12, "given up");
    assert!(node.findings().is_empty());
}

#[test]
fn a_sweep_that_fails_after_its_first_listing_backs_off_and_is_a_fault() {
    let mut node = uploaded();
    node.write(16);
    node.run(3_000);
    let key = keys::page(own(), node.manifest().log.pages[2].name);
    let page = node.store.objects.remove(&key).expect("a page");
    node.elect(1, LeaderRecovery::Recovered);
    node.run(6_000);
    assert_eq!(node.findings(), ["remote_data_missing"]);
    node.requests.clear();
    node.run(10_000);
    assert!(node.requests.len() < 200, "{} requests", node.requests.len());

    node.store.objects.insert(key, page);
    node.run(5_000);
    assert!(node.findings().is_empty());
}

#[test]
fn clients_retry_at_local_damage_until_the_store_is_known_to_lack_the_offset() {
    let errors = |node: &mut Node| {
        node.run(3_000);
        let (target, isolation) = (Target::At(Timestamp(0)), Isolation::ReadUncommitted);
        let search = node.cluster.look_up(LookupReader::default(), target, isolation);
        [node.cluster.fetch(Reader::default(), 0).err(), search.err()]
    };
    let no_copies = ("remote.log.copy.disable", "true");
    for configs in [&[ON][..], &[no_copies, ON]] {
        let mut node = Node::with_cold_segments(&[]);
        assert_eq!(errors(&mut node), [None, None], "the index is read from a sound file");
        let file = node.log().segment_id(Offset::ZERO);
        node.cluster.world.stored.get_mut(&file).expect("a segment")[500] ^= 1;
        let (from, until, max_bytes) = (Offset::ZERO, Offset(4), u64::MAX);
        let verify = Verify { partition: own(), from, until, max_bytes, is_remote: false };
        node.cluster.world.ask(Request::Verify(verify));
        assert_eq!(errors(&mut node), [Some(ReadError::Damaged); 2], "untiered");
        node.set_down(true);
        node.configure(configs);
        assert_eq!(errors(&mut node), [Some(ReadError::Offline); 2], "{configs:?}");
        node.set_down(false);
        assert_eq!(errors(&mut node), [Some(ReadError::Damaged); 2], "{configs:?}");
    }
}

#[test]
fn retries_at_local_damage_end_if_the_manifest_or_the_object_is_unusable() {
    for is_manifest in [true, false] {
        let mut node = Node::with_cold_segments(if is_manifest { &[] } else { &[ON] });
        let error = |node: &mut Node| node.cluster.fetch(Reader::default(), 0).err();
        assert_eq!(error(&mut node), None, "the index is read from a sound file");
        let key = match is_manifest {
            true => keys::manifest(own()),
            false => keys::object(own(), node.objects(&node.manifest().log)[0].name),
        };
        let sound = node.store.objects.insert(key.clone(), Bytes::from_static(b"rubbish"));
        node.set_down(true);
        node.configure(&[ON]);
        let file = node.log().segment_id(Offset::ZERO);
        node.cluster.world.stored.get_mut(&file).expect("a segment")[500] ^= 1;
        let (from, until, max_bytes) = (Offset::ZERO, Offset(4), u64::MAX);
        let verify = Verify { partition: own(), from, until, max_bytes, is_remote: false };
        node.cluster.world.ask(Request::Verify(verify));
        for (is_down, expected) in [(true, ReadError::Offline), (false, ReadError::Damaged)] {
            node.set_down(is_down);
            node.run(20_000);
            assert_eq!(error(&mut node), Some(expected), "{key}");
        }
        if let Some(sound) = sound {
            node.store.objects.insert(key, sound);
            node.run(20_000);
            assert_eq!(error(&mut node), None, "the repair goes on");
        }
    }
}

#[test]
fn a_lost_manifest_is_not_replaced_by_an_empty_one_while_copies_are_disabled() {
    let mut node = Node::new(&[ON]);
    node.write(9);
    node.run(3_000);
    node.store.objects.remove(&keys::manifest(own())).expect("a manifest");
    let objects = node.store.objects.clone();
    node.configure(&[("remote.log.copy.disable", "true")]);
    node.run(5_000);
    assert_eq!((&node.store.objects, node.starts()), (&objects, (0, 0)));
}
