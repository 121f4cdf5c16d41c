//! Large streams groups: assignments that run as jobs, and the limits of a heartbeat.

use super::*;
use crate::group::tasks::{Pairs, Task, TaskOffsets};

const PARTITIONS: u32 = 100;
const SUBTOPOLOGIES: usize = 50;
const TASKS: usize = SUBTOPOLOGIES * PARTITIONS as usize;

fn topology(parts: impl Iterator<Item = Subtopology>) -> Option<Arc<Topology>> {
    Some(Arc::new(Topology::new(0, parts.collect())))
}

/// A static member of an application with 5,000 stateful tasks.
fn thread(id: &str, process: &str) -> Thread {
    let mut thread = Thread::new(id, process);
    let parts = (0..SUBTOPOLOGIES).map(|id| stateful(part(&id.to_string(), &["in"], &[], &[])));
    (thread.join.topology, thread.join.instance) = (topology(parts), Some(id.into()));
    thread
}

impl World {
    fn for_large_group(standbys: &str) -> World {
        let mut world = World::for_streams(PARTITIONS, standbys);
        // `settle` checks the invariants; after every step that would take too long.
        world.askers = 200;
        world
    }

    /// Runs the jobs that wait, and returns their number.
    fn run_jobs(&mut self) -> usize {
        let jobs = std::mem::take(&mut self.assignments);
        let count = jobs.len();
        for job in jobs {
            let output = self.coordinator.tasks_assigned(self.now, job.run());
            self.take(output);
        }
        count
    }

    /// Lets the group become stable, and returns the number of jobs that it has needed.
    fn settle(&mut self, threads: &mut [Thread]) -> usize {
        let mut jobs = 0;
        for _ in 0..8 {
            jobs += self.run_jobs();
            threads.iter_mut().for_each(|thread| _ = self.step(thread).expect("a member"));
            self.coordinator.check_all();
            let held =
                threads.iter().flat_map(|one| one.tasks.keys().map(|it| (it, &one.join.process)));
            let mut seen = std::collections::BTreeSet::new();
            held.for_each(|held| assert!(seen.insert(held), "{held:?} is held twice"));
            if self.streams_group().state == GroupState::Stable {
                return jobs;
            }
            self.pass(INTERVAL_MS);
        }
        panic!("the group is not stable");
    }
}

fn count(threads: &[Thread], role: Role) -> usize {
    threads.iter().map(|one| one.count(role)).sum()
}

#[test]
fn a_large_group_needs_one_job_for_a_change_and_no_record_at_rest() {
    let mut world = World::for_large_group("2");
    let new = |at: usize| thread(&at.to_string(), &(at / 4).to_string());
    let mut threads: Vec<Thread> = (0..199).map(new).collect();
    assert_eq!(world.settle(&mut threads), 1);
    let before = threads.clone();
    threads.push(new(199));
    assert_eq!(world.settle(&mut threads), 1);
    assert!(threads.iter().all(|one| one.count(Role::Active) == TASKS / 200));
    assert_eq!(count(&threads, Role::Standby), 2 * TASKS);
    for (old, new) in before.iter().zip(&threads) {
        let mut active = new.tasks.iter().filter(|(_, role)| **role == Role::Active);
        assert!(active.all(|(task, role)| old.tasks.get(task) == Some(role)), "a needless move");
    }
    let records = world.log.len();
    assert_eq!((world.settle(&mut threads), world.log.len()), (0, records));
}

#[test]
fn a_job_that_the_group_has_overtaken_loses_no_task() {
    fn leave(world: &mut World, thread: &Thread, epoch: Epoch) {
        world.send(StreamsHeartbeat { epoch, ..thread.request() }).expect("it leaves");
    }
    type Event = fn(&mut World, &mut Vec<Thread>);
    let join: Event = |world, threads| {
        threads.push(thread("c", "r"));
        world.step(&mut threads[2]).expect("it joins");
    };
    let replace: Event = |world, threads| {
        leave(world, &threads[0], Epoch::AWAY);
        threads[0] = thread("a", "p");
        threads[0].join.member = "successor".into();
        world.step(&mut threads[0]).expect("it joins");
    };
    let fail: Event = |world, _| {
        world.quick = false;
        world.ask(request(thread("c", "r").request()));
        world.fail(GroupError::CoordinatorNotAvailable);
        world.quick = true;
    };
    let renew: Event = |world, threads| {
        threads.iter().for_each(|one| leave(world, one, Epoch::LEFT));
        *threads = vec![thread("a", "p")];
    };
    let depart: Event = |world, threads| leave(world, &threads.remove(0), Epoch::LEFT);
    let restart: Event = |world, _| world.restart();
    // What happens while the job runs, and whether its result counts.
    for (name, event, counts) in [
        ("join", join, true),
        ("leave", depart, true),
        ("static replacement", replace, false),
        ("failed write", fail, false),
        ("all leave", renew, false),
        ("failover", restart, false),
    ] {
        let mut world = World::for_large_group("0");
        let mut threads = vec![thread("a", "p"), thread("b", "q")];
        threads.iter_mut().for_each(|thread| _ = world.step(thread).expect("it joins"));
        world.pass(DELAY_MS);
        event(&mut world, &mut threads);
        let records = world.log.len();
        assert_eq!((world.run_jobs(), world.log.len() > records), (1, counts), "{name}");
        assert_eq!(world.settle(&mut threads), 1, "{name}");
        assert_eq!(count(&threads, Role::Active), TASKS, "{name}");
    }
}

#[test]
fn a_heartbeat_is_refused_just_above_each_limit() {
    fn parts(parts: impl Iterator<Item = Subtopology>) -> StreamsHeartbeat {
        StreamsHeartbeat { topology: topology(parts), ..Default::default() }
    }
    fn one(part: Subtopology) -> StreamsHeartbeat {
        parts([part].into_iter())
    }
    fn tasks(count: usize) -> impl Iterator<Item = Task> {
        (0..count as i32).map(|partition| Task { subtopology: "0".into(), partition })
    }
    fn report(tasks: impl Iterator<Item = Task>) -> Option<Arc<TaskOffsets>> {
        Some(Arc::new(tasks.map(|task| (task, 0)).collect()))
    }
    fn pairs(bytes: usize) -> Pairs {
        [("".into(), "x".repeat(bytes - 32).into())].into()
    }
    type Case = (usize, fn(usize) -> StreamsHeartbeat);
    let cases: [Case; 10] = [
        (5_000, |n| parts((0..n).map(|id| part(&id.to_string(), &[], &[], &[])))),
        (4_999, |n| one(part("0", &vec!["in"; n], &[], &[]))),
        (2_499, |n| one(joined(part("0", &vec!["in"; n], &[], &[])))),
        (1 << 20, |n| {
            let changelogs = vec![InternalTopic { configs: pairs(n), ..internal("", 0) }];
            one(Subtopology { changelogs, ..Subtopology::default() })
        }),
        (64, |n| one(part(&"x".repeat(n), &["in"], &[], &[]))),
        (64, |n| {
            let task = Task { subtopology: "x".repeat(n).into(), partition: 0 };
            StreamsHeartbeat { offsets: report([task].into_iter()), ..Default::default() }
        }),
        (20_000, |n| StreamsHeartbeat { offsets: report(tasks(n)), ..Default::default() }),
        (20_000, |n| StreamsHeartbeat { end_offsets: report(tasks(n)), ..Default::default() }),
        (20_000, |n| {
            let owned = Some(tasks(n).map(|task| (task, Role::Active)).collect());
            StreamsHeartbeat { owned, ..Default::default() }
        }),
        (16 << 10, |n| StreamsHeartbeat { tags: Some(pairs(n)), ..Default::default() }),
    ];
    for (at, (most, beat)) in cases.into_iter().enumerate() {
        assert_eq!([most, most + 1].map(|n| beat(n).check_size().is_ok()), [true, false], "{at}");
    }
}
