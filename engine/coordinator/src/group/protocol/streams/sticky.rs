//! The `sticky` assignor of tasks.
//!
//! Members' numbers of active tasks differ by at most one. Within that bound a task stays where it
//! ran, or else goes to a member that has its state. A stateful task's standbys go to other
//! processes, preferably with other values of the rack-aware tags. As in Kafka 4.4 there are no
//! warm-up tasks.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::group::tasks::{Pairs, Role, Task, TaskOffsets, Tasks};

/// The least loaded processes among which a standby looks for other tag values.
const CANDIDATES: usize = 32;

/// A member, as the assignor sees it.
pub(super) struct Worker<'a> {
    pub(super) process: &'a str,
    pub(super) tags: &'a Pairs,
    /// Its previous target.
    pub(super) before: &'a Tasks,
    /// The state that it has on disk.
    pub(super) offsets: &'a TaskOffsets,
}

/// What is to be assigned.
pub(super) struct Work<'a> {
    /// All tasks in ascending order, and whether each has state.
    pub(super) tasks: &'a [(Task, bool)],
    /// Standby replicas of each stateful task.
    pub(super) standbys: usize,
    /// The client tags whose values should differ between a task's replicas.
    pub(super) tags: &'a [&'a str],
}

/// The target of each worker.
pub(super) fn assign(work: &Work<'_>, workers: &[Worker<'_>]) -> Vec<Tasks> {
    if workers.is_empty() {
        return Vec::new();
    }
    let mut plan = Plan::new(work, workers);
    plan.place_active();
    plan.place_standbys();
    let mut targets = vec![Vec::new(); workers.len()];
    for ((task, _), holders) in work.tasks.iter().zip(&plan.holders) {
        for (place, worker) in holders.iter().enumerate() {
            let role = if place == 0 { Role::Active } else { Role::Standby };
            targets[*worker].push((task.clone(), role));
        }
    }
    targets.into_iter().map(Tasks::from_iter).collect()
}

/// Tasks, workers and processes are named by their indexes.
struct Plan<'a> {
    work: &'a Work<'a>,
    workers: &'a [Worker<'a>],
    /// For each task, the worker that ran it.
    previous: Vec<Option<usize>>,
    /// For each task, the workers that have its state, the best first.
    warm: Vec<Vec<usize>>,
    /// For each task, its active worker and then its standbys.
    holders: Vec<Vec<usize>>,
    /// For each worker, its number of tasks and its process.
    load: Vec<usize>,
    process: Vec<usize>,
    /// For each process, its number of tasks and its workers by load.
    process_load: Vec<usize>,
    threads: Vec<BTreeSet<(usize, usize)>>,
    /// Processes by their load for each thread.
    processes: BTreeSet<(usize, usize)>,
}

impl<'a> Plan<'a> {
    fn new(work: &'a Work<'a>, workers: &'a [Worker<'a>]) -> Plan<'a> {
        let mut ids = BTreeMap::new();
        let mut threads: Vec<BTreeSet<(usize, usize)>> = Vec::new();
        let mut process = Vec::new();
        let mut previous = vec![None; work.tasks.len()];
        let mut warm = vec![Vec::new(); work.tasks.len()];
        let find = |task: &Task| work.tasks.binary_search_by(|(one, _)| one.cmp(task)).ok();
        for (index, worker) in workers.iter().enumerate() {
            let own = *ids.entry(worker.process).or_insert(threads.len());
            threads.resize(ids.len(), BTreeSet::new());
            threads[own].insert((0, index));
            process.push(own);
            for (task, role) in worker.before {
                let Some(task) = find(task) else { continue };
                warm[task].push((Reverse(i64::MAX), index));
                if *role == Role::Active {
                    previous[task] = Some(index);
                }
            }
            let stored = worker.offsets.iter().filter_map(|(task, sum)| Some((find(task)?, *sum)));
            stored.for_each(|(task, sum)| warm[task].push((Reverse(sum.min(i64::MAX - 1)), index)));
        }
        let best_first = |mut ranked: Vec<(Reverse<i64>, usize)>| {
            ranked.sort_unstable();
            ranked.into_iter().map(|(_, worker)| worker).collect()
        };
        Plan {
            work,
            workers,
            previous,
            warm: warm.into_iter().map(best_first).collect(),
            holders: vec![Vec::new(); work.tasks.len()],
            load: vec![0; workers.len()],
            process,
            process_load: vec![0; threads.len()],
            processes: (0..threads.len()).map(|process| (0, process)).collect(),
            threads,
        }
    }

    fn give(&mut self, task: usize, worker: usize) {
        let process = self.process[worker];
        let threads = self.threads[process].len();
        let key = |load: usize| ((load << 20) / threads, process);
        self.processes.remove(&key(self.process_load[process]));
        self.threads[process].remove(&(self.load[worker], worker));
        self.process_load[process] += 1;
        self.load[worker] += 1;
        self.processes.insert(key(self.process_load[process]));
        self.threads[process].insert((self.load[worker], worker));
        self.holders[task].push(worker);
    }

    /// The least loaded worker of each process, in the order of the processes' loads.
    fn idlest(&self) -> impl Iterator<Item = usize> {
        let first = |(_, process): &(usize, usize)| self.threads[*process].first();
        self.processes.iter().filter_map(first).map(|(_, worker)| *worker)
    }

    fn place_active(&mut self) {
        let (count, workers) = (self.work.tasks.len(), self.workers.len());
        let (quota, mut spare) = (count / workers, count % workers);
        // A worker with too many tasks gives up some of each subtopology.
        let mut order: Vec<usize> = (0..count).collect();
        order.sort_by_key(|task| self.work.tasks[*task].0.partition);
        for stays in [true, false] {
            for &task in &order {
                let has_room = |worker: &&usize| self.load[**worker] < quota + spare.min(1);
                let known = if stays { self.previous[task].as_slice() } else { &self.warm[task] };
                let found = known.iter().find(has_room).copied();
                if let Some(worker) = found.filter(|_| self.holders[task].is_empty()) {
                    spare -= usize::from(self.load[worker] == quota);
                    self.give(task, worker);
                }
            }
        }
        // Among equally loaded workers, the rest alternates between processes.
        let ranked = self.threads.iter().flat_map(|threads| threads.iter().enumerate());
        let mut by_load: BTreeSet<_> =
            ranked.map(|(rank, (load, worker))| (*load, rank, *worker)).collect();
        for task in 0..count {
            if self.holders[task].is_empty()
                && let Some((load, rank, worker)) = by_load.pop_first()
            {
                by_load.insert((load + 1, rank, worker));
                self.give(task, worker);
            }
        }
    }

    fn place_standbys(&mut self) {
        let tasks = self.work.tasks;
        let replicas = self.work.standbys.min(self.threads.len() - 1);
        let stateful: Vec<usize> = (0..tasks.len()).filter(|task| tasks[*task].1).collect();
        let quota = (tasks.len() + replicas * stateful.len()).div_ceil(self.workers.len());
        // Existing replicas come first, so that new ones do not displace them.
        for keeps in [true, false] {
            for &task in &stateful {
                while self.holders[task].len() <= replicas {
                    let Some(best) = self.best_standby(task) else { break };
                    let overlap = self.overlap(task, best);
                    let is_as_good = |worker: &usize| {
                        self.load[*worker] < quota
                            && self.is_apart(task, *worker)
                            && self.overlap(task, *worker) <= overlap
                    };
                    let warm = self.warm[task].iter().copied().find(is_as_good);
                    let Some(worker) = warm.or((!keeps).then_some(best)) else { break };
                    self.give(task, worker);
                }
            }
        }
    }

    fn best_standby(&self, task: usize) -> Option<usize> {
        let looks = if self.work.tags.is_empty() { 1 } else { CANDIDATES };
        let apart = self.idlest().filter(|worker| self.is_apart(task, *worker));
        apart.take(looks).min_by_key(|worker| self.overlap(task, *worker))
    }

    /// Whether the worker's process has no replica of the task.
    fn is_apart(&self, task: usize, worker: usize) -> bool {
        self.holders[task].iter().all(|holder| self.process[*holder] != self.process[worker])
    }

    /// How many tag values the worker shares with the task's replicas. A missing tag is shared.
    fn overlap(&self, task: usize, worker: usize) -> usize {
        let value = |worker: usize, tag: &str| self.workers[worker].tags.get(tag);
        let shares = |tag: &str, own: &Arc<str>| {
            self.holders[task].iter().any(|holder| value(*holder, tag) == Some(own))
        };
        let tags = self.work.tags.iter();
        tags.filter(|tag| value(worker, tag).is_none_or(|own| shares(tag, own))).count()
    }
}
