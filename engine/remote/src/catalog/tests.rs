//! Catalogs against a faulty store.

mod history;
mod world;

use bytes::Bytes;
use corelog_base::id::Timestamp;
use corelog_metadata::metadata::record::HIDDEN;
use corelog_metadata::tiered::{self, grace::Grace};

use self::world::{World, id};
use super::{DEFAULT_KEEP_MS, Problem, marks};
use crate::cluster::{ClusterObject, TopicObject};
use crate::keys;
use crate::store::PutMode;

const HEALTHY: (bool, Vec<Problem>) = (true, Vec::new());

/// A cluster that has saved topic 0, and keeps no history.
fn running() -> World {
    running_with(0)
}

fn running_with(keep_ms: u64) -> World {
    let mut world = World::new(1, 1, keep_ms);
    world.create(0);
    world.upload(0);
    world.run(10);
    assert_eq!((world.status(), world.count(id(0)), world.count(keys::PROBES)), (HEALTHY, 5, 0));
    world
}

fn adoption(world: &World) -> String {
    keys::adoption(tiered::owner(&world.image).unwrap())
}

#[test]
fn a_store_that_ignores_either_condition_is_refused() {
    let kinds: [fn(&PutMode) -> bool; 2] =
        [|mode| *mode == PutMode::Create, |mode| *mode != PutMode::Create];
    for ignores in kinds {
        let mut world = World::new(1, 1, 0);
        world.ignores = Some(ignores);
        world.run(10);
        assert_eq!(world.status(), (false, vec![Problem::IgnoresConditions]));
        assert_eq!((world.count(""), tiered::owner(&world.image)), (0, None));
    }
}

#[test]
fn a_store_that_lists_in_no_order_is_refused() {
    let mut world = World::new(1, 1, 0);
    for is_unordered in [true, false] {
        world.is_unordered = is_unordered;
        world.run(100);
        let (is_open, problems) = world.status();
        assert!(!is_open && problems[0].to_string().contains("keys in order"), "{problems:?}");
        assert_eq!((world.count(""), tiered::owner(&world.image)), (0, None));
    }
}

#[test]
fn objects_that_are_too_long_count_as_damaged() {
    let mut world = running();
    let (topic, adopt) = (keys::topic(id(0)), adoption(&world));
    let extend = |world: &mut World, key: &str| {
        world.store.objects.insert(key.into(), vec![0; keys::longest(key) as usize + 1].into());
        world.restart(1);
        world.run(20);
    };
    extend(&mut world, &topic);
    assert!(TopicObject::decode(id(0), &world.store.objects[&topic]).is_ok());
    extend(&mut world, keys::CLUSTER);
    assert_eq!(world.status(), (false, vec![Problem::Damaged(adopt.clone())]));
    extend(&mut world, &adopt);
    assert_eq!(world.status(), HEALTHY);
}

#[test]
fn a_grace_period_is_forgotten_after_its_end() {
    let mut world = running();
    let grace = Grace { until: Timestamp(world.now.wall.0 + 86_400_000), retention_ms: 5 };
    let (name, value) = grace.config(id(0));
    world.set("", &name, Some(&value));
    for expected in [Some(grace), None] {
        world.tick(86_500);
        world.run(5);
        assert_eq!(Grace::of(&world.image, id(0)), expected);
    }
}

#[test]
fn an_empty_cluster_with_the_same_id_writes_nothing() {
    let (old, mut new) = (running(), World::new(2, 1, 0));
    new.store = old.store.clone();
    new.run(100);
    assert_eq!(new.status(), (false, vec![Problem::Foreign("id".into())]));
    assert_eq!((&new.store, tiered::owner(&new.image)), (&old.store, None));
}

#[test]
fn a_lost_or_damaged_store_is_used_only_after_an_adoption() {
    for is_lost in [true, false] {
        let mut world = running();
        let key = adoption(&world);
        world.store.update_creates = true;
        world.store.objects.insert(keys::CLUSTER.into(), Bytes::new());
        world.store.objects.retain(|_, _| !is_lost);
        let before = world.store.clone();
        let problem = if is_lost { Problem::Missing } else { Problem::Damaged };
        for _ in 0..2 {
            world.run(310);
            assert_eq!(world.status(), (false, vec![problem(key.clone())]));
            assert_eq!(world.store, before);
            world.restart(1);
        }
        world.store.objects.insert(key.clone(), Bytes::new());
        world.run(20);
        assert_eq!((world.status(), world.count(key)), (HEALTHY, 0));
        assert_eq!((world.saved().topic_count(), world.count(keys::topic(id(0)))), (1, 1));
    }
}

#[test]
fn older_metadata_delete_and_replace_nothing() {
    let mut world = running();
    let (old, key) = (world.image.clone(), adoption(&world));
    world.create(1);
    world.upload(1);
    world.delete(0);
    world.run(10);
    assert_eq!(world.count(id(0)), 0);
    world.image = old;
    world.upload(0);
    world.restart(1);
    world.run(100);
    assert_eq!(world.status(), (false, vec![Problem::Forked(key.clone())]));
    // As if the controllers had refused the marks.
    let unmarked = ClusterObject { mark: 0, ..world.cluster().unwrap() };
    world.store.objects.insert(keys::CLUSTER.into(), unmarked.encode());
    world.run(100);
    let flag = keys::deleted(id(0), tiered::owner(&world.image).unwrap());
    let problems = [
        Problem::Behind(key.clone()),
        Problem::Revived("0".into(), flag),
        Problem::Unknown(1, id(1)),
    ];
    assert_eq!(world.status(), (true, problems.to_vec()));
    assert!(world.saved().topic("1").is_some());
    world.store.objects.insert(key, Bytes::new());
    world.run(20);
    assert_eq!(world.status(), (true, problems[1..].to_vec()));
    assert!(world.saved().topic("0").is_some());
    assert_eq!((world.count(id(0)), world.count(id(1))), (5, 5));
}

#[test]
fn a_snapshot_names_passwords_and_does_not_have_them() {
    let rows = [
        ("mirror.m.credentials", "hunter2", HIDDEN),
        ("mirror.m.credentials.1", "hunter2", HIDDEN),
        ("listener.name.tls.ssl.keystore.password", "hunter2", HIDDEN),
        ("listener.name.tls.ssl.keystore.key", "hunter2", HIDDEN),
        ("listener.name.tls.plain.sasl.jaas.config", "hunter2", HIDDEN),
        ("mirror.secrets.topics", "a", "a"),
        ("mirror.credentials.topics", "a", "a"),
        ("log.retention.ms", "5", "5"),
    ];
    let mut world = running();
    for (name, value, _) in rows {
        world.set("", name, Some(value));
    }
    world.run(10);
    let saved = world.saved().broker_configs(None);
    for (name, _, expected) in rows {
        assert_eq!(saved[name], expected, "{name}");
    }
    let mut objects = world.store.objects.values();
    assert!(objects.all(|bytes| !String::from_utf8_lossy(bytes).contains("hunter2")));
}

#[test]
fn a_copy_stops_once_the_original_has_written() {
    let writes: [fn(&mut World); 3] =
        [|world| world.restart(1), |world| world.create(1), |world| world.run(300)];
    for write in writes {
        let (mut original, mut copy) = (running(), World::new(2, 1, 0));
        let key = adoption(&original);
        copy.image = original.image.clone();
        write(&mut original);
        original.run(10);
        (copy.store, copy.now) = (original.store.clone(), original.now);
        // The copy's offset passes the original's.
        (2..20).for_each(|number| copy.create(number));
        copy.delete(0);
        copy.run(400);
        assert_eq!(copy.status(), (false, vec![Problem::Forked(key.clone())]));
        assert_eq!(copy.store, original.store);
        copy.store.objects.insert(key.clone(), Bytes::new());
        copy.run(20);
        assert_eq!((copy.status().0, copy.count(id(0)), copy.count(&key)), (true, 0, 0));
        original.store = copy.store;
        original.run(400);
        assert_eq!(original.status(), (false, vec![Problem::Forked(key)]));
    }
}

#[test]
fn marks_do_not_pile_up_and_their_refusal_stops_no_renewal() {
    let mut world = running();
    for _ in 0..5 {
        world.restart(1);
        world.run(10);
    }
    assert_eq!(marks::all(&world.image).count(), 2);
    let before = world.cluster().unwrap();
    world.has_no_controller = true;
    world.run(300);
    let after = world.cluster().unwrap();
    assert_eq!((after.writes, after.mark), (before.writes + 1, before.mark));
    assert_eq!(world.status(), HEALTHY);
}

#[test]
fn a_restore_fences_the_old_cluster_and_saves_nothing_until_it_ends() {
    let (mut old, mut new) = (running(), World::new(2, 1, 0));
    let taken = old.cluster().unwrap().taken_over("new", "other", old.now.wall);
    old.store.objects.insert(keys::CLUSTER.into(), taken.encode());
    old.delete(0);
    old.run(20);
    assert_eq!(old.status(), (false, vec![Problem::Foreign("other".into())]));
    new.store = old.store;
    new.set("", tiered::OWNER, Some("new"));
    new.set("", tiered::RESTORING, Some("true"));
    new.run(20);
    assert_eq!((new.status(), new.cluster().unwrap().snapshot), (HEALTHY, taken.snapshot));
    new.create(0);
    new.set("", tiered::RESTORING, None);
    new.run(2);
    assert_eq!(tiered::owner(&new.saved()), Some("new"));
    assert_eq!((new.status(), new.count(id(0)), new.count(keys::DELETED)), (HEALTHY, 5, 0));
}

#[test]
fn the_store_has_the_effective_defaults_and_keeps_them_during_a_restore() {
    let (mut old, mut new) = (running(), World::new(2, 1, 0));
    let stored = |world: &World| world.cluster().unwrap().defaults["retention.ms"].clone();
    assert_eq!(stored(&old), "5");
    old.set("", "log.retention.ms", Some("9"));
    old.run(10);
    let taken = old.cluster().unwrap().taken_over("new", "other", old.now.wall);
    new.store = old.store;
    new.store.objects.insert(keys::CLUSTER.into(), taken.encode());
    new.set("", tiered::OWNER, Some("new"));
    for (restoring, expected) in [(Some("true"), "9"), (None, "5")] {
        new.set("", tiered::RESTORING, restoring);
        new.run(20);
        assert_eq!(stored(&new), expected);
    }
}

#[test]
fn late_uploads_of_a_deleted_topic_are_swept() {
    let mut world = running();
    world.delete(0);
    for seconds in [1, 300, 86_400] {
        world.upload(0);
        world.tick(seconds);
        assert_eq!((world.count(id(0)), tiered::deleted(&world.image).count()), (0, 0));
    }
}

#[test]
fn an_object_that_stays_holds_up_no_other_deletion() {
    let mut world = running();
    world.create(1);
    world.upload(1);
    world.lasting = Some(format!("{}/0/manifest", id(0)));
    (0..2).for_each(|number| world.delete(number));
    world.run(10);
    assert_eq!((world.status(), world.count(id(0)), world.count(id(1))), (HEALTHY, 1, 0));
}

#[test]
fn an_idle_day_costs_no_request_for_a_topic() {
    let mut world = running();
    (1..10_000).for_each(|number| world.create(number));
    for (interval, requests) in [(Some(300_000), 288 + 288 + 4), (None, 288 + 24 + 4)] {
        world.catalogs[0].set_backup_interval(interval);
        world.tick(3_600);
        assert_eq!(world.count(id(9_999)), 1);
        world.requests = 0;
        (0..1_440).for_each(|_| world.tick(60));
        assert_eq!((world.requests, world.status()), (requests, HEALTHY));
    }
}

#[test]
fn two_lagging_keepers_converge_through_faults() {
    for seed in 0..40 {
        let keep_ms = [0, 20_000, DEFAULT_KEEP_MS][seed as usize % 3];
        let mut world = World::new(seed, 2, keep_ms);
        (world.is_faulty, world.store.update_creates) = (true, seed < 20);
        let mut created = 0;
        for round in 0..200 {
            let number = world.below(created + 1);
            let exists = world.image.topic_by_id(id(number)).is_some();
            match world.below(60) {
                0 => world.restart(2),
                1..8 => {
                    world.create(created);
                    world.upload(created);
                    created += 1;
                }
                8..14 if exists => world.delete(number),
                14..30 if exists => {
                    world.set(&number.to_string(), "retention.ms", Some(&round.to_string()))
                }
                _ => {}
            }
            world.tick(1);
        }
        world.is_faulty = false;
        world.run(100);
        world.tick(86_400);
        world.run(30);
        assert_eq!(world.status(), HEALTHY, "seed {seed}");
        assert!(world.saved().topics().eq(world.image.topics()), "seed {seed}");
        assert_eq!(tiered::deleted(&world.image).count(), 0, "seed {seed}");
        let kept = (0..created).filter(|number| world.image.topic_by_id(id(*number)).is_none());
        for number in kept.filter(|_| keep_ms == DEFAULT_KEEP_MS) {
            let uploads = world.count(id(number)) - world.count(keys::topic(id(number)));
            assert!(uploads == 4 && world.record(number).is_some(), "seed {seed}");
        }
        world.tick(3 * 86_400);
        world.run(30);
        assert_eq!((world.count(keys::KEPT), world.status()), (0, HEALTHY), "seed {seed}");
        for id in (0..created).map(id) {
            let expected = world.image.topic_by_id(id).map(|topic| &*topic.configs);
            let stored = world.store.objects.get(&keys::topic(id));
            let stored = stored.map(|bytes| TopicObject::decode(id, bytes).unwrap().configs);
            assert_eq!(stored.as_ref(), expected, "seed {seed}");
            assert_eq!(world.count(id), expected.map_or(0, |_| 5), "seed {seed}");
        }
    }
}
