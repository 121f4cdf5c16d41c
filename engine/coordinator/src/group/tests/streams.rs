//! Streams groups from outside, with members that behave like Kafka Streams.

mod large;
mod losses;

use super::*;
use crate::group::name::Epoch;
use crate::group::record::streams::UserEndpoint;
use crate::group::request::GroupState;
use crate::group::request::streams::{
    Obstacle, StreamsDescription, StreamsHeartbeat, StreamsReply, StreamsRequest, StreamsStanding,
};
use crate::group::tasks::{Copartition, InternalTopic, Role, Subtopology, Tasks, Topology, roles};

const INTERVAL_MS: u64 = 5_000;

fn internal(name: &str, partitions: i32) -> InternalTopic {
    InternalTopic { name: name.into(), partitions, ..InternalTopic::default() }
}

fn part(id: &str, sources: &[&str], reads: &[(&str, i32)], writes: &[&str]) -> Subtopology {
    Subtopology {
        id: id.into(),
        sources: sources.iter().map(|name| Arc::from(*name)).collect(),
        repartition_sources: reads.iter().map(|(name, count)| internal(name, *count)).collect(),
        repartition_sinks: writes.iter().map(|name| Arc::from(*name)).collect(),
        ..Subtopology::default()
    }
}

fn stateful(part: Subtopology) -> Subtopology {
    Subtopology { changelogs: vec![internal("log", 0)], ..part }
}

fn joined(part: Subtopology) -> Subtopology {
    let all = |len: usize| (0..len as i16).collect();
    let group = Copartition {
        sources: all(part.sources.len()),
        repartition_sources: all(part.repartition_sources.len()),
        ..Copartition::default()
    };
    Subtopology { copartitions: vec![group], ..part }
}

/// A stream thread of a word count: a stateless and a stateful subtopology.
#[derive(Clone)]
struct Thread {
    join: StreamsHeartbeat,
    epoch: Epoch,
    tasks: Tasks,
    endpoint_epoch: i32,
}

impl Thread {
    fn new(id: &str, process: &str) -> Thread {
        let parts =
            vec![part("0", &["in"], &[], &["re"]), stateful(part("1", &[], &[("re", 0)], &[]))];
        let join = StreamsHeartbeat {
            member: id.into(),
            rebalance_ms: Some(20_000),
            topology: Some(Arc::new(Topology::new(0, parts))),
            owned: Some(Tasks::new()),
            process: Some(process.into()),
            ..StreamsHeartbeat::default()
        };
        Thread { join, epoch: Epoch::JOINING, tasks: Tasks::new(), endpoint_epoch: 0 }
    }

    fn request(&self) -> StreamsHeartbeat {
        StreamsHeartbeat {
            epoch: self.epoch,
            topology: self.join.topology.clone().filter(|_| self.epoch == Epoch::JOINING),
            owned: Some(self.tasks.clone()),
            endpoint_epoch: self.endpoint_epoch,
            ..self.join.clone()
        }
    }

    fn count(&self, role: Role) -> usize {
        self.tasks.values().filter(|held| **held == role).count()
    }
}

fn request(beat: StreamsHeartbeat) -> Request {
    Request::Streams(GROUP.into(), StreamsRequest::Heartbeat(Box::new(beat)))
}

impl World {
    fn for_streams(partitions: u32, standbys: &str) -> World {
        let mut world = World::new();
        ["in", "re", "log"].into_iter().for_each(|name| world.topics.create(name, partitions));
        world.topics.configure(GROUP, "streams.num.standby.replicas", Some(standbys));
        world
    }

    fn streams(&mut self, request: Request) -> Result<StreamsReply, GroupError> {
        let Reply::Streams(reply) = self.answer(request) else { panic!("another reply") };
        reply.map_err(|refused| refused.error)
    }

    fn send(&mut self, beat: StreamsHeartbeat) -> Result<StreamsStanding, GroupError> {
        let StreamsReply::Standing(standing) = self.streams(request(beat))? else { panic!() };
        Ok(*standing)
    }

    fn step(&mut self, thread: &mut Thread) -> Result<StreamsStanding, GroupError> {
        let standing = self.send(thread.request())?;
        (thread.epoch, thread.endpoint_epoch) = (standing.epoch, standing.endpoint_epoch);
        if let Some(current) = &standing.assignment {
            thread.tasks =
                roles(&current.assigned).map(|(task, role)| (task.clone(), role)).collect();
        }
        Ok(standing)
    }

    fn streams_group(&mut self) -> StreamsDescription {
        match self.streams(Request::Streams(GROUP.into(), StreamsRequest::Describe)) {
            Ok(StreamsReply::Description(group)) => *group,
            other => panic!("{other:?}"),
        }
    }

    fn converge(&mut self, threads: &mut [Thread]) {
        for _ in 0..5 {
            for at in 0..threads.len() {
                self.step(&mut threads[at]).expect("a member");
                assert_exclusive(threads);
            }
            self.pass(INTERVAL_MS);
        }
        assert_eq!(self.streams_group().state, GroupState::Stable);
    }
}

/// No task is active twice, or in one process twice.
fn assert_exclusive(threads: &[Thread]) {
    for (at, a) in threads.iter().enumerate() {
        for (b, (task, role)) in
            threads[..at].iter().flat_map(|b| a.tasks.iter().map(move |t| (b, t)))
        {
            let Some(other) = b.tasks.get(task) else { continue };
            assert_ne!(a.join.process, b.join.process, "{task:?}");
            assert_ne!((*role, *other), (Role::Active, Role::Active), "{task:?}");
        }
    }
}

#[test]
fn partition_counts_follow_the_sources() {
    use Obstacle::{MissingInternalTopics, MissingSources, TooManyTasks, WrongPartitioning};
    let writer = || part("0", &["a"], &[], &["r"]);
    let missing = |topics: &[(&'static str, i32)]| Ok((MissingInternalTopics, topics.to_vec()));
    let blocked = |obstacle| Ok((obstacle, Vec::new()));
    for (parts, expected) in [
        (vec![stateful(part("0", &["a", "b"], &[], &[]))], missing(&[("log", 5)])),
        (
            vec![writer(), stateful(part("1", &[], &[("r", 0)], &[]))],
            missing(&[("log", 3), ("r", 3)]),
        ),
        (vec![writer(), part("1", &[], &[("r", 7)], &[])], missing(&[("r", 7)])),
        (vec![writer(), joined(part("1", &["b"], &[("r", 0)], &[]))], missing(&[("r", 5)])),
        (
            vec![
                writer(),
                part("1", &["b"], &[], &["s"]),
                joined(part("2", &[], &[("r", 0), ("s", 0)], &[])),
            ],
            missing(&[("r", 5), ("s", 5)]),
        ),
        (
            vec![
                part("0", &[], &[("r", 0)], &["s"]),
                part("1", &[], &[("s", 0)], &[]),
                part("2", &["a"], &[], &["r"]),
            ],
            missing(&[("r", 3), ("s", 3)]),
        ),
        (vec![part("0", &["a", "none"], &[], &[])], blocked(MissingSources)),
        (vec![joined(part("0", &["a", "b"], &[], &[]))], blocked(WrongPartitioning)),
        (vec![writer(), joined(part("1", &["b"], &[("r", 7)], &[]))], blocked(WrongPartitioning)),
        (
            vec![part("0", &["a"], &[], &["b"]), part("1", &[], &[("b", 0)], &[])],
            blocked(WrongPartitioning),
        ),
        (vec![writer(), part("1", &[], &[("r", i32::MAX)], &[])], blocked(TooManyTasks)),
        (vec![part("0", &[], &[("r", 0)], &["r"])], Err(GroupError::InvalidTopology)),
        (vec![part("0", &[], &[], &[])], Err(GroupError::InvalidTopology)),
    ] {
        let mut world = World::new();
        world.topics.create("a", 3);
        world.topics.create("b", 5);
        let topology = Some(Arc::new(Topology::new(0, parts.clone())));
        let standing = world.send(StreamsHeartbeat { topology, ..Thread::new("a", "p").join });
        let found = standing.as_ref().map_err(|error| *error).map(|standing| {
            let topics = standing.to_create.iter().map(|topic| (&*topic.name, topic.partitions));
            (standing.statuses.last().expect("a status").0, topics.collect::<Vec<_>>())
        });
        assert_eq!(found, expected, "{parts:?}");
        assert_eq!(world.log.is_empty(), found.is_err(), "a refusal writes nothing");
    }
}

#[test]
fn tasks_are_balanced_sticky_and_replicated_in_other_processes() {
    // Processes of the threads, partitions, standby replicas, and the resulting standby tasks.
    for (processes, partitions, replicas, standbys) in [
        ("p", 4, "1", 0),
        ("pp", 4, "1", 0),
        ("pq", 4, "1", 4),
        ("ppqq", 6, "2", 6),
        ("pqrr", 7, "2", 14),
        ("pqrst", 2, "1", 2),
    ] {
        let (mut world, mut threads) = (World::for_streams(partitions, replicas), Vec::new());
        for (at, process) in processes.chars().enumerate() {
            let before: Vec<Thread> = threads.clone();
            threads.push(Thread::new(&at.to_string(), &process.to_string()));
            world.converge(&mut threads);
            for (old, new) in before.iter().zip(&threads) {
                let mut active = new.tasks.iter().filter(|(_, role)| **role == Role::Active);
                assert!(
                    active.all(|(task, role)| old.tasks.get(task) == Some(role)),
                    "{processes}"
                );
            }
        }
        let active: Vec<usize> = threads.iter().map(|one| one.count(Role::Active)).collect();
        assert_eq!(active.iter().sum::<usize>(), 2 * partitions as usize, "{processes}");
        assert!(active.iter().all(|a| active.iter().all(|b| a.abs_diff(*b) <= 1)), "{active:?}");
        let found: usize = threads.iter().map(|one| one.count(Role::Standby)).sum();
        assert_eq!(found, standbys, "{processes}");
    }
}

#[test]
fn standbys_go_to_another_zone_and_take_over() {
    let mut world = World::for_streams(4, "1");
    world.topics.configure(GROUP, "streams.rack.aware.assignment.tags", Some("zone"));
    let mut threads = [("a", "x"), ("b", "x"), ("c", "y"), ("d", "y")].map(|(id, zone)| {
        let mut thread = Thread::new(id, id);
        thread.join.tags = Some([("zone".into(), zone.into())].into());
        thread
    });
    world.converge(&mut threads);
    for zone in threads.chunks(2) {
        let held = zone.iter().flat_map(|one| one.tasks.keys());
        let stateful: Vec<_> = held.filter(|task| &*task.subtopology == "1").collect();
        assert_eq!(
            (stateful.len(), std::collections::BTreeSet::from_iter(&stateful).len()),
            (4, 4)
        );
    }
    let before = threads.clone();
    world.send(StreamsHeartbeat { epoch: Epoch::LEFT, ..threads[0].request() }).expect("it leaves");
    world.converge(&mut threads[1..]);
    for (old, new) in before.iter().zip(&threads).skip(1) {
        let active = new.tasks.iter().filter(|(_, role)| **role == Role::Active);
        let mut stateful = active.filter(|(task, _)| &*task.subtopology == "1");
        assert!(stateful.all(|(task, _)| old.tasks.contains_key(task)), "a cold start");
    }
}

#[test]
fn a_commit_needs_an_epoch_in_which_its_task_was_active() {
    let (mut world, mut threads) = (World::for_streams(2, "0"), vec![Thread::new("a", "p")]);
    world.converge(&mut threads);
    let first = threads[0].epoch.0;
    threads.push(Thread::new("b", "q"));
    world.converge(&mut threads);
    let kept = threads[0].tasks.keys().next().expect("a task of subtopology 0").partition;
    let (now, stale) = (threads[0].epoch.0, Some(GroupError::StaleMemberEpoch));
    for (member, epoch, partition, expected) in [
        ("a", now, 1 - kept, None),
        ("a", first, kept, None),
        ("a", first, 1 - kept, stale),
        ("a", first - 1, kept, stale),
        ("a", now + 1, kept, stale),
        ("", -1, kept, Some(GroupError::UnknownMember)),
    ] {
        let (member, generation) = (member.into(), Generation(epoch));
        let request = CommitRequest { member, generation, ..commit("in", partition, 1) };
        assert_eq!(world.commit(request).err(), expected, "{epoch} {partition}");
    }
}

#[test]
fn a_static_member_keeps_its_tasks_and_its_new_endpoint_is_announced() {
    let named = |id: &str, port| {
        let mut thread = Thread::new(id, "p");
        thread.join.instance = Some("i".into());
        thread.join.endpoint = Some(UserEndpoint { host: "h".into(), port });
        thread
    };
    let mut world = World::for_streams(2, "0");
    let (mut threads, mut successor) = ([named("a", 1), Thread::new("b", "q")], named("c", 2));
    world.converge(&mut threads);
    assert_eq!(world.step(&mut threads[1]).expect("a member").endpoints, None);
    assert_eq!(world.step(&mut successor).err(), Some(GroupError::UnreleasedInstance));
    world.send(StreamsHeartbeat { epoch: Epoch::AWAY, ..threads[0].request() }).expect("it leaves");
    world.restart();
    world.step(&mut successor).expect("it joins");
    assert_eq!((successor.epoch, &successor.tasks), (threads[0].epoch, &threads[0].tasks));
    assert_eq!(world.step(&mut threads[0]).err(), Some(GroupError::FencedInstance));
    let endpoints = world.step(&mut threads[1]).expect("a member").endpoints.expect("a change");
    assert_eq!(Vec::from_iter(endpoints.members.iter().map(|(at, _)| at.port)), [2]);
}

#[test]
fn silent_and_slow_members_are_removed() {
    for (heartbeats, removed_after_ms) in [(false, 45_000), (true, 20_000)] {
        let (mut world, mut threads) = (World::for_streams(2, "0"), [Thread::new("a", "p")]);
        world.converge(&mut threads);
        world.step(&mut threads[0]).expect("a member");
        let mut other = Thread::new("b", "q");
        for _ in 0..removed_after_ms / INTERVAL_MS {
            world.step(&mut other).expect("a member");
            assert!(other.tasks.is_empty());
            if heartbeats {
                world.send(threads[0].request()).expect("a member that revokes nothing");
            }
            world.pass(INTERVAL_MS);
        }
        world.step(&mut other).expect("a member");
        assert_eq!(other.count(Role::Active), 4);
    }
}

#[test]
fn a_shutdown_reaches_every_member_and_ends_with_the_last() {
    let mut world = World::for_streams(1, "0");
    let mut threads = [Thread::new("a", "p"), Thread::new("b", "q")];
    world.converge(&mut threads);
    let leave = |thread: &Thread| StreamsHeartbeat { epoch: Epoch::LEFT, ..thread.request() };
    let is_told = |it: StreamsStanding| it.statuses.iter().any(|one| one.0 == Obstacle::Shutdown);
    world.send(StreamsHeartbeat { shutdown: true, ..leave(&threads[0]) }).expect("it leaves");
    assert_eq!(world.step(&mut threads[1]).map(is_told), Ok(true));
    world.send(leave(&threads[1])).expect("it leaves");
    assert_eq!(world.step(&mut Thread::new("c", "p")).map(is_told), Ok(false));
}

#[test]
fn a_shutdown_does_not_outlive_the_running_members() {
    for is_static in [true, false] {
        let (mut world, mut thread) = (World::for_streams(1, "0"), Thread::new("a", "p"));
        thread.join.instance = Some("i".into());
        world.step(&mut thread).expect("it joins");
        let epoch = if is_static { Epoch::AWAY } else { Epoch::LEFT };
        world.send(StreamsHeartbeat { epoch, shutdown: true, ..thread.request() }).expect("left");
        if !is_static {
            world.quick = false;
            world.ask(request(StreamsHeartbeat { shutdown: true, ..thread.join.clone() }));
            world.fail(GroupError::CoordinatorNotAvailable);
            world.quick = true;
        }
        let standing = world.send(StreamsHeartbeat { member: "b".into(), ..thread.join });
        let statuses = standing.expect("it joins").statuses;
        assert!(statuses.iter().all(|one| one.0 != Obstacle::Shutdown), "{is_static}");
    }
}

#[test]
fn tasks_follow_a_source_topic_that_changes_between_heartbeats() {
    // Whether the topic is deleted, its partitions afterwards, and the resulting tasks.
    for (is_deleted, partitions, tasks) in
        [(false, Some(6), 6), (true, None, 0), (true, Some(2), 2), (true, Some(4), 4)]
    {
        let mut world = World::for_streams(4, "0");
        let mut threads = [Thread::new("a", "p"), Thread::new("b", "q")];
        let topology = Arc::new(Topology::new(0, vec![part("0", &["in"], &[], &[])]));
        threads.iter_mut().for_each(|one| one.join.topology = Some(topology.clone()));
        world.converge(&mut threads);
        if is_deleted {
            world.topics.delete("in");
            partitions.into_iter().for_each(|count| world.topics.create("in", count));
        } else {
            partitions.into_iter().for_each(|count| world.topics.grow("in", count));
        }
        for at in [0, 1].repeat(3) {
            world.step(&mut threads[at]).expect("a member");
        }
        assert_eq!(threads.iter().map(|one| one.tasks.len()).sum::<usize>(), tasks);
    }
}

/// With offsets before the group's records, as after a compaction (KAFKA-20254).
#[test]
fn an_empty_group_changes_its_protocol_and_keeps_its_offsets() {
    let (mut world, mut threads) = (World::for_streams(1, "0"), [Thread::new("a", "p")]);
    world.commit(commit("in", 0, 7)).expect("committed");
    world.converge(&mut threads);
    world.log.retain(|record| !matches!(record, Record::ClassicGroup(..)));
    world.restart();
    assert_eq!(world.streams_group().state, GroupState::Stable);
    let classic_join = |world: &mut World| {
        let asker = world.join(&Member::new("x"));
        world.joined(asker).expect_err("no member id").error
    };
    assert_eq!(classic_join(&mut world), GroupError::InconsistentProtocol);
    world.send(StreamsHeartbeat { epoch: Epoch::LEFT, ..threads[0].request() }).expect("it leaves");
    assert_eq!(classic_join(&mut world), GroupError::MemberIdRequired);
    world.restart();
    assert_eq!(world.step(&mut threads[0]).err(), Some(GroupError::NotFound));
    assert_eq!(world.committed("in", 0), Some(7));
}

#[test]
fn groups_converge_after_lost_responses_failed_writes_and_restarts() {
    for seed in 1..=60 {
        let (mut world, mut chance) = (World::for_streams(5, "1"), Chance::new(seed));
        let new = |at: usize| Thread::new(&at.to_string(), &(at / 2).to_string());
        let mut threads: Vec<Thread> = (0..5).map(new).collect();
        for _ in 0..120 {
            let at = chance.draw(5) as usize;
            match chance.draw(12) {
                0 => world.restart(),
                1 => _ = world.send(threads[at].request()),
                2 => {
                    _ = world
                        .send(StreamsHeartbeat { epoch: Epoch::LEFT, ..threads[at].request() });
                    threads[at] = new(at);
                }
                3 => {
                    world.quick = false;
                    world.ask(request(threads[at].request()));
                    if !world.waiting.is_empty() {
                        world.fail(GroupError::CoordinatorNotAvailable);
                    }
                    world.quick = true;
                }
                _ if world.step(&mut threads[at]).is_err() => threads[at] = new(at),
                _ => world.pass(300),
            }
            assert_exclusive(&threads);
        }
        for (at, thread) in threads.iter_mut().enumerate() {
            if world.step(thread).is_err() {
                *thread = new(at);
            }
        }
        world.converge(&mut threads);
        let count = |role| threads.iter().map(|one| one.count(role)).sum::<usize>();
        assert_eq!((count(Role::Active), count(Role::Standby)), (10, 5), "seed {seed}");
    }
}
