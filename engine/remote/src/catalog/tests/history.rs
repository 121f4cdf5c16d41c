//! What the catalog keeps with a keep time, and for how long.

use bytes::Bytes;
use corelog_base::id::{LeaderEpoch, PartitionIndex, Timestamp, TopicPartition};
use corelog_metadata::metadata::{Record, snapshot};
use corelog_metadata::tiered::{self, purge};

use super::world::{World, id};
use super::{HEALTHY, running_with};
use crate::catalog::{DEFAULT_KEEP_MS, Problem};
use crate::cluster::{ClusterObject, KEPT_SNAPSHOTS, Revision, SnapshotRef, TopicObject};
use crate::keys;
use crate::manifest::{Claim, Purpose, RemoteLog, RemoteManifest};
use crate::past::TopicPast;

const DAY: u64 = 86_400;

fn keeping() -> World {
    running_with(DEFAULT_KEEP_MS)
}

/// Whether the topic's five objects and its record exist; a part of them fails.
fn is_kept(world: &World, number: u64) -> bool {
    match (world.count(id(number)), world.record(number)) {
        (5, Some(_)) => true,
        (0, None) => false,
        other => panic!("{other:?}"),
    }
}

/// Lets time pass, with enough ticks for the catalog's work.
fn wait(world: &mut World, seconds: u64) {
    world.tick(seconds - 10);
    world.run(10);
}

#[test]
fn a_deleted_topic_stays_for_its_keep_time_whatever_later_keepers_are_told() {
    for (has_backups, keep_ms) in [(true, DEFAULT_KEEP_MS), (true, 0), (false, 0), (true, 1 << 40)]
    {
        let mut world = keeping();
        world.delete(0);
        world.run(5);
        let costs = world.catalogs[0].costs();
        assert_eq!((costs.deleted_topics, costs.deleted_bytes), (1, world.bytes(id(0))));
        (world.has_no_backups, world.keep_ms) = (!has_backups, keep_ms);
        // The first image of this keeper still has the deletion.
        world.set("", &tiered::deleted_key(id(0)), Some("0"));
        world.restart(1);
        world.run(20);
        wait(&mut world, 3 * DAY - 60);
        assert!(is_kept(&world, 0), "{has_backups} {keep_ms}");
        wait(&mut world, 60);
        assert!(!is_kept(&world, 0), "{has_backups} {keep_ms}");
        assert_eq!(world.catalogs[0].costs().deleted_topics, 0);
    }
}

#[test]
fn a_keeper_without_backups_keeps_a_deletion_as_its_predecessor_would() {
    let mut world = keeping();
    (world.has_no_backups, world.keep_ms) = (true, 0);
    world.restart(1);
    world.run(10);
    world.delete(0);
    world.run(10);
    assert_eq!(world.record(0).unwrap().keep_ms, DEFAULT_KEEP_MS);
}

#[test]
fn a_clock_that_jumps_ahead_expires_nothing_for_an_hour() {
    for restarts in [false, true] {
        let mut world = keeping();
        world.delete(0);
        world.run(20);
        let snapshots = world.count(keys::SNAPSHOTS);
        world.jump_ms = 10 * DEFAULT_KEEP_MS as i64;
        if restarts {
            world.restart(1);
        }
        (0..59).for_each(|_| world.tick(60));
        assert!(is_kept(&world, 0) && world.count(keys::SNAPSHOTS) >= snapshots);
        (0..10).for_each(|_| world.tick(60));
        assert!(!is_kept(&world, 0));
    }
}

#[test]
fn a_record_says_what_is_known_of_a_topic_that_lived_briefly() {
    for (ticks, uploads, expected) in
        [(0, false, (0, false)), (0, true, (4, false)), (1, true, (4, true))]
    {
        let mut world = keeping();
        world.create(1);
        world.run(ticks);
        if uploads {
            world.upload(1);
        }
        world.delete(1);
        world.run(3);
        let record = world.record(1).unwrap();
        assert_eq!((&*record.name, (record.partitions, record.last.is_some())), ("1", expected));
    }
}

#[test]
fn a_damaged_record_is_reported_and_keeps_its_topic() {
    let mut world = keeping();
    world.delete(0);
    world.run(5);
    let key = keys::kept("0", id(0), tiered::owner(&world.image).unwrap());
    world.store.objects.insert(key.clone(), Bytes::new());
    world.restart(1);
    world.run(10);
    wait(&mut world, 2 * DAY);
    assert_eq!((world.status().1, world.count(id(0))), (vec![Problem::DamagedRecord(key)], 5));
    wait(&mut world, 2 * DAY);
    assert_eq!((world.status(), world.count(id(0))), (HEALTHY, 0));
}

#[test]
fn the_purge_of_a_deleted_topic_survives_faults_and_restarts() {
    for seed in 0..20 {
        let mut world = keeping();
        world.create(1);
        world.upload(1);
        world.run(3);
        (0..2).for_each(|number| world.delete(number));
        (world.random, world.is_faulty) = (seed, true);
        world.run(seed);
        world.set("", &purge::key(id(0), 7), Some("0"));
        for _ in 0..1_000 {
            if purge::pending(&world.image, id(0)).is_none() {
                break;
            } else if world.below(20) == 0 {
                world.restart(1);
            }
            world.tick(1);
        }
        assert_eq!(world.count(id(0)), 0, "seed {seed}");
        world.is_faulty = false;
        world.run(30);
        assert!(is_kept(&world, 1), "seed {seed}");
    }
}

#[test]
fn the_purge_of_a_live_topic_ends_when_its_leaders_have_confirmed_the_latest_one() {
    let mut world = keeping();
    world.add_partition(0);
    let partition = TopicPartition { topic: id(0), index: PartitionIndex(0) };
    let claim = Claim { epoch: LeaderEpoch(0), incarnation: [1; 16] };
    let mut manifest =
        RemoteManifest::new("me".into(), claim, Purpose::Backup, RemoteLog::default());
    manifest.history.is_old_format = false;
    for number in [7, 8] {
        world.set("", &purge::key(id(0), number), Some("0"));
    }
    for (purged, left) in [(0, 2), (7, 2), (8, 0)] {
        manifest.purged = purged;
        world.store.objects.insert(keys::manifest(partition), manifest.encode(partition));
        world.run(10);
        assert_eq!((purge::all(&world.image).count(), world.count(id(0))), (left, 5));
    }
}

#[test]
fn snapshots_and_configs_are_found_by_time_also_after_a_restore() {
    let (mut world, mut times) = (keeping(), Vec::new());
    for round in 0..8 {
        if round == 4 {
            let taken = world.cluster().unwrap().taken_over("new", "other", world.now.wall);
            world.store.objects.insert(keys::CLUSTER.into(), taken.encode());
            world.set("", tiered::OWNER, Some("new"));
            world.restart(1);
        }
        world.set("0", "retention.ms", Some(&round.to_string()));
        world.run(20);
        times.push(world.now.wall);
    }
    let cluster = world.cluster().unwrap();
    let past = TopicPast::decode(id(0), &world.store.objects[&keys::topic(id(0))]).unwrap();
    for (round, time) in times.into_iter().enumerate() {
        let found = cluster.snapshot_at(time).unwrap();
        let image = snapshot::decode(None, &world.store.objects[&keys::snapshot(&found.snapshot)]);
        let configs =
            [(*image.unwrap().topic("0").unwrap().configs).clone(), past.at(time).unwrap().configs];
        assert!(found.is_exact && configs.iter().all(|it| it["retention.ms"] == round.to_string()));
    }
    assert_eq!(cluster.snapshot_at(Timestamp(5)), None);
    wait(&mut world, 4 * DAY);
    assert_eq!((world.count(keys::SNAPSHOTS), world.status()), (2, HEALTHY));
}

#[test]
fn the_deletion_of_a_revived_topic_is_known_while_an_earlier_snapshot_is_kept() {
    for is_deleted_again in [false, true] {
        let mut world = keeping();
        let before = world.image.clone();
        world.delete(0);
        world.run(5);
        let key = keys::kept("0", id(0), tiered::owner(&world.image).unwrap());
        // As if the cluster was lost before its next snapshot, and restored two days later.
        let mut lost = world.cluster().unwrap();
        (lost.snapshot, lost.previous) = (lost.previous, None);
        lost.kept.clear();
        world.catalogs.clear();
        world.tick(2 * DAY);
        let taken = lost.taken_over("new", "other", world.now.wall);
        world.store.objects.insert(keys::CLUSTER.into(), taken.encode());
        world.image = before;
        world.set("", tiered::OWNER, Some("new"));
        world.restart(1);
        world.run(20);
        if is_deleted_again {
            world.delete(0);
        } else {
            world.set("0", "retention.ms", Some("1"));
        }
        world.run(20);
        for is_known in [true, false] {
            (0..48).for_each(|_| wait(&mut world, 3_600));
            assert_eq!(world.store.objects.contains_key(&key), is_known, "{is_deleted_again}");
            let objects = if is_deleted_again && !is_known { 0 } else { 5 };
            assert_eq!((world.count(id(0)), world.status()), (objects, HEALTHY));
        }
    }
}

#[test]
fn thinned_snapshots_keep_their_bounds_and_their_resolution() {
    for (bytes, most) in [(1, KEPT_SNAPSHOTS), (512 << 20, 8)] {
        let (mut cluster, mut world, mut time) = (ClusterObject::default(), World::default(), 0);
        for offset in 0..1_000 {
            time += 1 + world.below(100) as i64;
            let (revision, taken) = (Revision { generation: 0, offset }, Timestamp(time));
            cluster.publish(SnapshotRef { revision, nonce: 0, taken, bytes, checksum: 0 }, 1 << 30);
        }
        assert_eq!((cluster.kept.len(), cluster.kept[0].snapshot.revision.offset), (most, 0));
        for pair in cluster.kept.windows(2) {
            let (inexact_from, next) = (pair[0].replaced, pair[1].snapshot.taken);
            assert!(next.ms_since(inexact_from) <= 2 * time / (most as i64 - 1));
            assert_eq!(cluster.snapshot_at(inexact_from).unwrap().is_exact, inexact_from == next);
            assert_eq!(inexact_from.0 + pair[0].keep_ms as i64, next.0 + (1 << 30));
        }
        assert_eq!(ClusterObject::decode(&cluster.encode()), Ok(cluster));
    }
}

#[test]
fn a_topic_keeps_its_long_lived_configs_among_many_brief_ones() {
    let state = |partitions| TopicObject { partitions, ..TopicObject::default() };
    let mut past = TopicPast { created: Some(Timestamp(1)), ..state(0).into() };
    for change in 1..200 {
        let until = Timestamp(i64::from(change) + if change > 100 { 1_000 } else { 0 });
        past.change(state(change), until, 5);
    }
    assert_eq!((past.earlier.len(), past.at(Timestamp(0))), (64, None));
    assert_eq!(past.at(Timestamp(500)), Some(state(100)));
    assert_eq!(TopicPast::decode(id(0), &past.encode(id(0))), Ok(past));
}

#[test]
fn ended_backups_are_reported_and_expire() {
    let mut world = keeping();
    for number in [1, 2] {
        world.create(number);
        world.set(&number.to_string(), tiered::ENABLE, None);
        world.upload(number);
    }
    let object = format!("{}/3/{:020}-0-{:016x}.log", id(2), 0, 0);
    world.store.objects.insert(object.clone(), Bytes::new());
    world.run(10);
    world.has_no_backups = true;
    world.restart(1);
    world.run(10);
    assert_eq!(world.status(), (true, vec![Problem::Ended(72)]));
    wait(&mut world, 3 * DAY - 60);
    assert!(world.cluster().unwrap().ended.is_some() && world.saved().topic("1").is_some());
    wait(&mut world, 60);
    let topics = |world: &World| [0, 1, 2].map(|number| world.count(keys::topic(id(number))));
    assert_eq!((world.count(keys::SNAPSHOTS), topics(&world)), (0, [1, 0, 1]));
    assert_eq!(world.status(), (true, vec![Problem::Leftovers(1, id(2))]));
    assert!(tiered::has_backup_objects(&world.image));
    world.store.objects.remove(&object);
    world.run(100);
    assert_eq!((world.status(), topics(&world)), (HEALTHY, [1, 0, 0]));
    assert!(!tiered::has_backup_objects(&world.image));
    world.has_no_backups = false;
    world.restart(1);
    world.run(20);
    assert_eq!((world.cluster().unwrap().ended, world.saved().topic_count()), (None, 3));
}

#[test]
fn an_older_node_can_read_all_objects_until_the_level_is_raised_and_after_it_is_lowered() {
    let versions = |world: &World| {
        [keys::CLUSTER.to_owned(), keys::topic(id(0))].map(|key| world.store.objects[&key][4])
    };
    let mut world = World::new(1, 1, DEFAULT_KEEP_MS);
    world.register(1, 6);
    world.register(2, 4);
    for number in [0, 1] {
        world.create(number);
        world.upload(number);
        world.run(10);
    }
    world.set("0", "retention.ms", Some("1"));
    world.delete(1);
    world.run(20);
    let problem = Problem::NoHistory("broker 2 runs an earlier release".into());
    assert_eq!((world.status(), versions(&world)), ((true, vec![problem]), [1, 1]));
    assert!(!is_kept(&world, 1) && world.saved().topic("1").is_none());
    world.register(2, 6);
    world.run(5);
    world.set("0", "retention.ms", Some("2"));
    world.run(10);
    assert_eq!((world.status(), versions(&world)), (HEALTHY, [2, 2]));
    world.image.replay(&Record::FeatureLevel { name: "corelog.version".into(), level: 0 }).unwrap();
    world.run(20);
    assert_eq!((world.status(), versions(&world)), ((true, vec![Problem::Lowered]), [1, 1]));
}

/// Each hour a topic is created, one is changed, and one is deleted.
#[test]
fn three_days_of_history_cost_few_requests() {
    let [without, with] = [0, DEFAULT_KEEP_MS].map(|keep_ms| {
        let mut world = running_with(keep_ms);
        for hour in 1..=96 {
            if hour == 73 {
                (world.requests, world.further_pages) = (0, 0);
            }
            world.create(hour);
            world.upload(hour);
            world.set("0", "retention.ms", Some(&hour.to_string()));
            (0..6).for_each(|_| world.tick(300));
            world.delete(hour);
            (0..6).for_each(|_| world.tick(300));
        }
        assert_eq!(world.status(), HEALTHY);
        // Here a listing has three keys, where a real one has all of these.
        world.requests - world.further_pages
    });
    assert!(with * 10 <= without * 12, "{with} against {without}");
}

#[test]
fn the_unfinished_purge_of_a_live_topic_does_not_destroy_its_later_deletion() {
    for purges_again in [true, false] {
        let mut world = keeping();
        // Its manifest is damaged, so the purge does not end.
        world.add_partition(0);
        world.set("", &purge::key(id(0), 7), Some(&purge::value("0", true)));
        world.run(5);
        world.delete(0);
        for _ in 0..2 {
            world.run(20);
            assert!(is_kept(&world, 0));
            assert_eq!(world.status().1, [Problem::Unpurged(id(0))]);
            world.restart(1);
        }
        if purges_again {
            world.set("", &purge::key(id(0), 8), Some(&purge::value("0", false)));
        } else {
            // A keeper that first reads its clock three days later would not trust it.
            world.run(20);
            wait(&mut world, 3 * DAY);
        }
        world.run(20);
        assert!(!is_kept(&world, 0), "{purges_again}");
        assert_eq!((purge::all(&world.image).count(), world.status()), (0, HEALTHY));
    }
}

#[test]
fn a_purge_ends_without_leaders_once_backups_have_expired() {
    let mut world = running_with(0);
    world.add_partition(0);
    let partition = TopicPartition { topic: id(0), index: PartitionIndex(0) };
    let claim = Claim { epoch: LeaderEpoch(0), incarnation: [1; 16] };
    let vacant = RemoteManifest::new("me".into(), claim, Purpose::Backup, RemoteLog::default());
    world.store.objects.insert(keys::manifest(partition), vacant.encode(partition));
    world.set("", &purge::key(id(0), 7), Some(&purge::value("0", true)));
    for (has_no_backups, left) in [(false, 1), (true, 0)] {
        world.has_no_backups = has_no_backups;
        world.restart(1);
        world.run(30);
        assert_eq!(purge::all(&world.image).count(), left);
    }
}
