//! Earlier states, and objects that are retired before they are deleted.

use super::backups::{COMPACT, write_keys};
use super::*;
use crate::record::Records;
use crate::remote::history::{self, Unresolved};
use crate::settings::cluster::{CORELOG_VERSION, HISTORY_LEVEL};
use crate::tiered::restores;

const KEEP_MS: u64 = 400_000;
/// The longest time from a retirement to the deletion.
const GONE_MS: u64 = KEEP_MS + KEEP_MS / 16 + 5_000;
const SAVE_MS: u64 = BACKUP_MS + 1_000;

fn keeping() -> RemoteLimits {
    RemoteLimits { backup_keep_ms: KEEP_MS, ..with_backups() }
}

/// A node that has saved so many records, and the time.
fn saved(configs: Configs<'_>, batches: usize) -> (Node, Timestamp) {
    let mut node = Node::with(keeping(), configs);
    node.write(batches);
    node.run(SAVE_MS);
    let time = node.wall();
    (node, time)
}

impl Node {
    fn wall(&self) -> Timestamp {
        self.cluster.world.now.wall
    }

    fn as_of(&self, time: Timestamp) -> Result<Vec<i64>, Unresolved> {
        let resolved = history::resolve(own(), &self.manifest(), time, &self.store.objects)?;
        Ok(self.offsets_in(&resolved.log))
    }

    /// The offsets of the records in any object, listed or not.
    fn anywhere(&self) -> BTreeSet<i64> {
        let mut offsets = BTreeSet::new();
        for (key, bytes) in &self.store.objects {
            let Some(keys::Key::Object(_, name)) = keys::parse(key) else { continue };
            let batches = object::verify_unlisted(name, bytes).expect("a sound object");
            for (header, batch) in split(&batches).flatten() {
                let records = Records::open(&header, &batch, 1 << 20).expect("records");
                offsets.extend(records.iter().map(|one| one.expect("a record").offset.0));
            }
        }
        offsets
    }

    /// Another run of the broker, whose log has the first so many batches.
    fn succeeded(self, limits: RemoteLimits, configs: Configs<'_>, batches: usize) -> Node {
        let limits = RemoteLimits { incarnation: [3; 16], ..limits };
        let mut node = Node::without_owner(Some(limits), configs);
        node.cluster.configure(ConfigResource::Broker, tiered::BACKED_UP, "true");
        node.write(batches);
        node.elect(1, LeaderRecovery::Recovered);
        node.run(self.wall().ms_since(node.wall()).unsigned_abs());
        node.own(self.store);
        node
    }

    fn set_level(&mut self, level: i16) {
        self.cluster.publish(&[Record::FeatureLevel { name: CORELOG_VERSION.into(), level }]);
    }

    /// Registers a broker of a cluster, which may be of any release.
    fn join_cluster(&mut self) {
        let (image, directories) = (&self.cluster.image, [directory(4)]);
        let record = Registration::default().record(image, 4, BrokerId(4), [4; 16], &directories);
        let mut bytes = record.expect("a new broker").encode().to_vec();
        let at = bytes.windows(13).position(|name| name == b"share.version").expect("a feature");
        bytes[at..at + 5].copy_from_slice(b"kraft");
        self.cluster.publish(&[Record::Other(AnyRecord::decode(&bytes).expect("a record"))]);
    }

    fn format(&self) -> u8 {
        self.store.objects[&keys::manifest(own())][4]
    }
}

#[test]
fn what_is_dropped_stays_for_the_keep_time_and_then_goes() {
    type Mistake = fn(&mut Node);
    // The configs, the mistake, and the first record that it leaves.
    let rows: [(&str, Configs<'_>, Mistake, i64); 6] = [
        ("deleted records", &[], |node| node.delete_before(20), 20),
        ("deleted remote records", &[ON, EVICT], |node| node.delete_before(20), 20),
        ("a retention", &[ON], |node| node.configure(&[("retention.bytes", "1")]), 20),
        ("tiering off", &[ON, EVICT], |node| node.configure(&OFF), 20),
        ("tiering on", &[], |node| node.configure(&[ON]), 0),
        ("everything", &[], |node| node.delete_before(21), 21),
    ];
    for (name, configs, mistake, first) in rows {
        let (mut node, before) = saved(configs, 21);
        node.run(1_000);
        mistake(&mut node);
        node.run(KEEP_MS - 1_000);
        node.assert_stored(first..21, name);
        assert_eq!(node.as_of(before), Ok(Vec::from_iter(0..21)), "{name}");
        assert_eq!(node.as_of(node.wall()), Ok(Vec::from_iter(first..21)), "{name}");
        let stored = node.store.objects.values().map(|bytes| bytes.len() as u64).sum::<u64>();
        let facts = node.facts();
        assert!(facts.stored_bytes.abs_diff(stored) < stored / 10, "{name}: {facts:?}, {stored}");
        assert!(facts.history_bytes >= 20 * BATCH_BYTES, "{name}: {facts:?}");

        node.run(GONE_MS - KEEP_MS + 5_000);
        node.assert_stored(first..21, name);
        assert!(matches!(node.as_of(before), Err(Unresolved::Before(_))), "{name}");
        assert_eq!((node.changes(), node.facts().history_bytes), (vec![], 0), "{name}");
    }
}

#[test]
fn nothing_expires_while_a_restore_reads_the_topic() {
    let (mut node, before) = saved(&[], 21);
    node.run(1_000);
    node.delete_before(20);
    let (id, source) = (crate::id::TopicId([77; 16]), own().topic);
    let origin = restores::Restore { source, source_name: "t".into(), ..Default::default() };
    let writer = |value: Option<&str>| {
        let (resource, resource_name) = (ConfigResource::Topic, "copy".to_owned());
        let (name, value) = (restores::WRITER.0.to_owned(), value.map(str::to_owned));
        Record::Config(ConfigRecord { resource, resource_name, name, value })
    };
    node.cluster.publish(&[
        Record::Topic { name: "copy".into(), id },
        writer(Some(restores::WRITER.1)),
        tiered::config_record(&restores::key(id), Some(&origin.to_string())),
    ]);
    node.run(GONE_MS + 5_000);
    node.write(1);
    node.run(SAVE_MS);
    assert_eq!(node.as_of(before), Ok(Vec::from_iter(0..21)));
    node.cluster.publish(&[writer(None)]);
    node.run(GONE_MS);
    assert!(matches!(node.as_of(before), Err(Unresolved::Before(_))));
}

#[test]
fn without_backups_a_tier_deletes_at_once() {
    let mut node = Node::with(RemoteLimits { backup_keep_ms: KEEP_MS, ..limits() }, &[ON]);
    node.write(13);
    node.run(3_000);
    node.delete_before(8);
    node.run(3_000);
    assert_eq!((node.anywhere(), node.changes()), (BTreeSet::from_iter(8..12), vec![]));
}

#[test]
fn a_topic_whose_copies_are_disabled_is_saved_and_keeps_its_segments() {
    let (mut node, _) = saved(&[ON], 5);
    node.configure(&[("remote.log.copy.disable", "true"), EVICT]);
    node.write(9);
    node.run(SAVE_MS);
    node.assert_stored(0..14, "saved");
    assert_eq!((node.starts(), node.findings()), ((0, 0), vec![]));
}

#[test]
fn a_compacted_value_leaves_the_copy_within_the_keep_time_and_the_store_that_much_later() {
    let mut node = Node::with(keeping(), &[]);
    write_keys(&mut node, (0..9).map(|index| index % 7));
    node.run(SAVE_MS);
    let before = node.wall();
    node.configure(&COMPACT);
    node.run(KEEP_MS);
    node.assert_stored(1..9, "renewed");
    assert_eq!(node.as_of(before), Ok(Vec::from_iter(0..9)));
    node.requests.clear();
    node.run(2 * GONE_MS);
    assert_eq!((node.anywhere(), node.puts(".log")), (BTreeSet::from_iter(1..9), 0));
}

#[test]
fn a_copy_from_which_compaction_has_removed_nothing_stays() {
    let (mut node, _) = saved(&[], 9);
    node.requests.clear();
    node.configure(&COMPACT);
    node.run(2 * KEEP_MS);
    assert!(node.log().cleaned_offset() > Offset::ZERO);
    assert_eq!(node.puts(".log"), 0);
}

#[test]
fn the_end_of_backups_retires_a_copy_for_its_own_keep_time() {
    let (old, before) = saved(&[], 9);
    let mut node = old.succeeded(limits(), &[], 9);
    node.run(KEEP_MS - 1_000);
    assert!(node.manifest().is_ended() && node.facts().history_bytes >= 9 * BATCH_BYTES);
    assert_eq!(node.as_of(before), Ok(Vec::from_iter(0..9)));
    assert_eq!(node.as_of(node.wall()), Err(Unresolved::NotSaved));
    node.run(GONE_MS - KEEP_MS);
    assert!(node.manifest().is_vacant());
    assert_eq!(node.store.objects.len(), 1);
}

#[test]
fn backups_that_are_on_again_count_as_ended_until_their_new_copy_is_complete() {
    for configs in [&[][..], &[ON]] {
        let (old, before) = saved(&[], 9);
        let mut off = old.succeeded(limits(), &[], 9);
        off.run(5_000);
        // A listing may follow each object.
        let limits = RemoteLimits { incarnation: [4; 16], manifest_interval_ms: 0, ..keeping() };
        let mut node = Node::without_owner(Some(limits), configs);
        node.write(21);
        node.elect(2, LeaderRecovery::Recovered);
        node.run(off.wall().ms_since(node.wall()).unsigned_abs());
        node.own(off.store);
        node.is_hanging = true;
        let mut during = node.wall();
        for _ in 0..2_000 {
            node.run(20);
            if node.puts(".log") <= 5 {
                during = node.wall();
            }
            if !node.manifest().is_ended() {
                assert_eq!(node.uploaded(), Vec::from_iter(0..21), "{configs:?}");
            }
            node.run(1);
            if !node.cluster.world.fx.remote.is_empty() {
                let request = node.cluster.world.fx.remote.remove(0);
                node.perform(request);
            }
        }
        assert_eq!(node.as_of(before), Ok(Vec::from_iter(0..9)), "{configs:?}");
        assert_eq!(node.as_of(during), Err(Unresolved::NotSaved), "{configs:?}");
        assert_eq!(node.as_of(node.wall()), Ok(Vec::from_iter(0..21)), "{configs:?}");
        assert_eq!((node.manifest().history.keep_ms, node.puts(".log")), (Some(KEEP_MS), 11));
    }
}

#[test]
fn a_leader_without_backups_keeps_a_tier_and_what_its_history_needs() {
    let (old, before) = saved(&[ON], 13);
    let mut node = old.succeeded(limits(), &[ON], 13);
    node.run(5_000);
    node.assert_stored(0..13, "live");
    node.delete_before(4);
    node.run(KEEP_MS - 10_000);
    assert_eq!(node.as_of(before), Ok(Vec::from_iter(0..13)));
    node.run(GONE_MS - KEEP_MS + 10_000);
    assert_eq!((node.anywhere(), node.changes()), (BTreeSet::from_iter(4..13), vec![]));
    node.delete_before(8);
    node.run(3_000);
    assert_eq!(node.anywhere(), BTreeSet::from_iter(8..13));
}

#[test]
fn the_objects_of_a_lost_or_rolled_back_manifest_stay_for_the_keep_time() {
    for is_lost in [true, false] {
        let (mut node, _) = saved(&[], 3);
        let (key, earlier) = (keys::manifest(own()), node.store.clone());
        node.write(18);
        node.run(SAVE_MS);
        let before = node.wall();
        node.run(1_000);
        node.delete_before(16);
        node.run(3_000);
        let last = node.store.objects.remove(&key).expect("a manifest");
        if !is_lost {
            node.store.objects.insert(key.clone(), earlier.objects[&key].clone());
        }
        node.elect(1, LeaderRecovery::Recovered);
        node.run(KEEP_MS - 1_000);
        node.assert_stored(16..21, is_lost);
        assert!(!is_lost || matches!(node.as_of(before), Err(Unresolved::Before(_))));
        let own = node.store.objects.insert(key.clone(), last).expect("a manifest");
        assert_eq!(node.as_of(before), Ok(Vec::from_iter(0..21)), "{is_lost}");

        node.store.objects.insert(key, own);
        node.run(GONE_MS - KEEP_MS + SAVE_MS);
        assert_eq!((node.anywhere(), node.orphans()), (BTreeSet::from_iter(16..21), 0));
    }
}

#[test]
fn the_history_of_an_older_log_begins_once_its_copy_is_complete() {
    let mut node = Node::without_owner(Some(keeping()), &[]);
    node.write(9);
    node.run(KEEP_MS);
    node.refused = Some(".log");
    node.own(MemoryStore::default());
    node.run(3_000);
    let early = node.wall();
    for time in [Timestamp(early.0 - 10_000), early] {
        assert_eq!(node.as_of(time), Err(Unresolved::Filling));
    }
    node.run(1_000);
    node.refused = None;
    node.run(SAVE_MS);
    assert!(matches!(node.as_of(early), Err(Unresolved::Before(_))));
    assert_eq!(node.as_of(node.wall()), Ok(Vec::from_iter(0..9)));
}

#[test]
fn a_new_log_is_empty_at_a_time_before_its_first_manifest() {
    for configs in [&[][..], &[ON]] {
        let mut node = Node::with(keeping(), configs);
        node.run(SAVE_MS);
        let idle = node.wall();
        assert!(node.store.objects.is_empty());
        node.refused = Some(".log");
        node.write(9);
        node.run(SAVE_MS);
        assert_eq!(node.as_of(idle), Ok(vec![]), "{configs:?}");
        node.refused = None;
        node.run(SAVE_MS);
        node.assert_stored(0..9, configs);
        assert_eq!(node.as_of(idle), Ok(vec![]), "{configs:?}");
    }
}

#[test]
fn a_clock_that_is_behind_hides_no_earlier_state() {
    let (mut node, before) = saved(&[], 9);
    node.run(1_000);
    node.delete_before(8);
    node.run(3_000);
    node.cluster.world.now.wall.0 -= 20_000;
    node.delete_before(9);
    node.run(3_000);
    assert_eq!(node.as_of(before), Ok(Vec::from_iter(0..9)));
}

#[test]
fn a_missing_page_keeps_only_its_own_objects_from_the_sweep() {
    let (mut node, _) = saved(&[], 21);
    let page = *node.manifest().log.pages.last().expect("a page");
    node.store.objects.remove(&keys::page(own(), page.name));
    node.elect(1, LeaderRecovery::Recovered);
    node.delete_before(6);
    node.run(GONE_MS + 10_000);
    assert_eq!(node.anywhere(), BTreeSet::from_iter(6..21));
    assert_eq!(node.findings(), ["remote_data_missing"]);
}

#[test]
fn a_deposed_leader_neither_retires_nor_deletes() {
    let (mut node, before) = saved(&[], 21);
    node.run(1_000);
    node.delete_before(8);
    node.run(3_000);
    node.edit_manifest(|manifest| manifest.claim.epoch = LeaderEpoch(1));
    let manifest = node.manifest();
    node.delete_before(16);
    node.run(2 * GONE_MS);
    assert_eq!((node.manifest(), node.as_of(before)), (manifest, Ok(Vec::from_iter(0..21))));
}

#[test]
fn a_wrong_clock_neither_shortens_the_keep_time_nor_ends_the_expiry() {
    const YEAR_MS: i64 = 365 * 86_400_000;
    for is_retired_first in [true, false] {
        let (mut node, _) = saved(&[("retention.ms", "-1")], 21);
        for is_jump in [!is_retired_first, is_retired_first] {
            match is_jump {
                true => node.cluster.world.now.wall.0 += YEAR_MS,
                false => node.delete_before(20),
            }
            node.run(3_000);
        }
        node.run(KEEP_MS / 2);
        node.cluster.world.now.wall.0 -= YEAR_MS;
        node.run(KEEP_MS / 4);
        assert_eq!(node.anywhere().len(), 21, "{is_retired_first}");
        node.run(2 * GONE_MS);
        assert_eq!(node.anywhere().len(), 1, "{is_retired_first}");
    }
}

#[test]
fn after_a_purge_no_object_has_a_deleted_record() {
    // The configs, the number of distinct keys, and the first record that is left. The first object
    // has the record before that one too; a page lists it, or else the manifest.
    let rows: [(Configs<'_>, u8, i64); 5] =
        [(&[], 21, 3), (&[], 21, 19), (&[ON, EVICT], 21, 3), (&[ON, EVICT], 21, 19), (&[], 19, 1)];
    for (configs, distinct, first) in rows {
        let (mut node, row) = (Node::with(keeping(), configs), (configs, distinct, first));
        write_keys(&mut node, (0..21).map(|index| index % distinct));
        node.run(SAVE_MS);
        let before = node.wall();
        match distinct {
            21 => node.delete_before(first),
            _ => node.configure(&COMPACT),
        }
        node.run(SAVE_MS);
        assert_eq!(node.anywhere().len(), 21, "{row:?}");
        let key = tiered::purge::key(own().topic, 7);
        node.cluster.configure(ConfigResource::Broker, &key, "t");
        node.faults = (node.requests.len() + 2..node.requests.len() + 4, Fault::Unconfirmed);
        for _ in 0..200 {
            node.run(100);
            assert!(node.manifest().purged == 0 || node.anywhere().first() == Some(&first));
        }
        assert_eq!((node.manifest().purged, node.facts().history_bytes), (7, 0), "{row:?}");
        assert!(matches!(node.as_of(before), Err(Unresolved::Before(_))), "{row:?}");
        node.elect(1, LeaderRecovery::Recovered);
        node.write(1);
        node.run(SAVE_MS);
        node.assert_stored(first..22, row);
        assert_eq!(node.findings(), [""; 0], "{row:?}");
    }
}

#[test]
fn the_old_format_is_written_until_all_nodes_read_the_new_one() {
    let mut node = Node::without_owner(Some(keeping()), &[]);
    node.join_cluster();
    node.own(MemoryStore::default());
    node.write(9);
    node.run(SAVE_MS);
    node.configure(&[ON]);
    node.run(3_000);
    node.delete_before(4);
    node.run(3_000);
    node.assert_stored(4..9, "old");
    assert_eq!((node.format(), node.changes().len()), (1, 1), "the replaced backup");

    node.set_level(HISTORY_LEVEL);
    node.run(3_000);
    let before = node.wall();
    node.run(1_000);
    node.delete_before(8);
    node.run(3_000);
    node.assert_stored(8..9, "new");
    assert_eq!((node.format(), node.as_of(before)), (2, Ok(Vec::from_iter(4..9))));

    node.set_level(0);
    node.run(3_000);
    assert_eq!((node.format(), node.anywhere()), (1, BTreeSet::from([8])));
}

#[test]
fn three_days_of_history_cost_few_requests_and_a_small_manifest() {
    // A second stands for an interval of ten minutes. The requests of one whole day count.
    const DAY: i64 = 144;
    let measure = |days: i64, trims: i64| {
        let limits = RemoteLimits {
            backup_interval_ms: Some(1_000),
            backup_keep_ms: (days * DAY * 1_000).unsigned_abs(),
            sweep_interval_ms: (DAY * 1_000).unsigned_abs(),
            page_entries: 256,
            listed_keys: 1_000,
            ..limits()
        };
        let mut node = Node::with(limits, &[("segment.bytes", "1000000")]);
        let first = days * DAY + 60;
        for end in 1..first + DAY {
            if end == first {
                node.requests.clear();
            }
            node.write(1);
            if end % trims == 0 {
                node.delete_before((end - 24).max(0));
            }
            node.run(1_000);
        }
        (node.requests.len(), node.store.objects[&keys::manifest(own())].len())
    };
    // The intervals between two deletions.
    for trims in [6, i64::MAX] {
        let [(none, _), (kept, bytes)] = [0, 3].map(|days| measure(days, trims));
        assert!(kept * 10 <= none * 12 && bytes < 24_000, "{trims}: {kept}, {none}, {bytes}");
    }
}
