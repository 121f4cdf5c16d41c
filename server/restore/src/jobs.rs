//! Runs each order's job on a thread of its own, and answers the commands that poll it.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, OnceLock};

use bytes::Bytes;
use corelog_metadata::acl::Operation;
use corelog_metadata::metadata::changes::Change;
use tokio::runtime;
use tokio::sync::{Semaphore, watch};

use crate::host::{Host, Operator};
use crate::order::{Lane, Order, Task};
use crate::report::{Answer, Progress};
use crate::run::{self, encode};

const ORDER_BYTES: usize = 64 << 10;
/// The commands that a job remembers. A forgotten one starts the next job.
const COMMANDS: usize = 64;
/// The ended jobs whose results are kept.
const RESULTS: usize = 16;
/// The jobs that write at once, and those that only read.
const RUNNING: usize = 4;

/// A broker's restores.
pub struct Jobs {
    host: Arc<dyn Host>,
    /// The bytes of objects that all jobs together may hold.
    memory: Arc<Semaphore>,
    recent: Mutex<Recent>,
}

/// A waiting command may start its job before the previous job's commands have their result.
#[derive(Default)]
struct Recent(VecDeque<Job>);

struct Job {
    first: Order,
    commands: VecDeque<u64>,
    progress: watch::Receiver<Progress>,
    /// The final answer, and whether that is the command's result.
    end: Arc<OnceLock<(Bytes, bool)>>,
    /// Whether a command has got that answer.
    is_heard: bool,
}

impl Jobs {
    /// No thread runs before the first order.
    #[must_use]
    pub fn new(host: Arc<dyn Host>) -> Jobs {
        let memory = Arc::new(Semaphore::new(host.node().memory_bytes as usize));
        Jobs { host, memory, recent: Mutex::default() }
    }

    /// Answers an order without waiting, and returns the change that begins, if any.
    /// `None` if the operator lacks a right on the cluster, which `allows` decides.
    pub fn answer(
        &self,
        order: &[u8],
        operator: Operator,
        allows: &dyn Fn(Operation) -> bool,
    ) -> Option<(Bytes, Option<Change>)> {
        let order = serde_json::from_slice::<Order>(&order[..order.len().min(ORDER_BYTES)]).ok();
        let rights = order.as_ref().map_or_else(|| Order::default().rights(), Order::rights);
        if !rights.iter().all(|right| allows(*right)) {
            return None;
        }
        let Some(order) = order else {
            let why = "the broker cannot read the request; use the `corelog` of its release";
            return Some((encode::<()>(&Answer::Failed(why.to_owned())), None));
        };
        let mut recent = self.recent.lock().expect("a panic ends the process");
        if let Some(answer) = recent.answer(&order) {
            return Some((answer, None));
        }
        let change = order.change();
        let id = recent.unheard(&order).unwrap_or(order.id);
        recent.push(self.start(order, id, operator));
        Some((encode::<()>(&Answer::Working(Progress::default())), change))
    }

    /// The job works under `id`, by which it recognizes what it has completed before.
    fn start(&self, order: Order, id: u64, operator: Operator) -> Job {
        let ((sender, progress), end) = (watch::channel(Progress::default()), Arc::default());
        let (commands, order) = (VecDeque::from([order.id]), Order { id, ..order });
        let job = Job { first: order.clone(), commands, progress, end, is_heard: false };
        let (host, memory, end) = (self.host.clone(), self.memory.clone(), job.end.clone());
        let work = Box::new(move || {
            let ended = match runtime::Builder::new_current_thread().enable_all().build() {
                Ok(own) => own.block_on(Box::pin(run::run(host, memory, order, operator, sender))),
                Err(why) => {
                    let why = format!("{why}; check the broker's limits");
                    (encode::<()>(&Answer::Failed(why)), true)
                }
            };
            _ = end.set(ended);
        });
        self.host.spawn(work);
        job
    }
}

impl Recent {
    /// `None` if the order needs a new job, and that may start.
    fn answer(&mut self, order: &Order) -> Option<Bytes> {
        let known = self.0.iter().position(|job| job.commands.contains(&order.id));
        let own = known.filter(|at| self.0[*at].is_for(order));
        // A purge covers only what was deleted before it began.
        let may_join = order.dry_run || !matches!(order.task, Task::Purge(_));
        let is_joined = |job: &Job| may_join && job.runs() && job.is_for(order);
        let own = own.or_else(|| self.0.iter().position(is_joined));
        if let Some(at) = own {
            return Some(self.0[at].answer(order.id));
        }
        let (lane, running) = (order.lane(), self.0.iter().filter(|job| job.runs()));
        let reads = |lane: &Lane| *lane == Lane::Read;
        let others = running.map(|job| job.first.lane());
        let others = Vec::from_iter(others.filter(|other| reads(other) == reads(&lane)));
        let excludes = |other: &Lane| *other == lane || [other, &lane].contains(&&Lane::Cluster);
        let waits = others.len() >= RUNNING || (!reads(&lane) && others.iter().any(excludes));
        let step = "waiting for another restore".to_owned();
        waits.then(|| encode::<()>(&Answer::Working(Progress { step, ..Progress::default() })))
    }

    /// The id of the same order, if its command died before the job ended. The repeated command
    /// then succeeds, and does not find the name of its own topic in use.
    fn unheard(&self, order: &Order) -> Option<u64> {
        let last = self.0.iter().rfind(|job| job.is_for(order));
        last.filter(|job| !job.is_heard).map(|job| job.first.id)
    }

    fn push(&mut self, job: Job) {
        if self.0.iter().filter(|job| !job.runs()).count() >= RESULTS {
            let oldest = self.0.iter().position(|job| !job.runs());
            self.0.remove(oldest.expect("they were counted"));
        }
        self.0.push_back(job);
    }
}

impl Job {
    fn runs(&self) -> bool {
        self.end.get().is_none()
    }

    /// A command shares a job only with commands that have the same flags.
    fn is_for(&self, order: &Order) -> bool {
        Order { id: self.first.id, ..order.clone() } == self.first
    }

    fn answer(&mut self, command: u64) -> Bytes {
        if !self.commands.contains(&command) {
            self.commands.push_front(command);
            self.commands.truncate(COMMANDS);
        }
        let Some((answer, is_result)) = self.end.get() else {
            return encode::<()>(&Answer::Working(self.progress.borrow().clone()));
        };
        self.is_heard = true;
        self.commands.retain(|id| *is_result || *id != command);
        answer.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::order::TopicOrder;

    fn job(first: &Order) -> Job {
        let (progress, end) = (watch::channel(Progress::default()).1, Arc::default());
        Job { first: first.clone(), commands: [first.id].into(), progress, end, is_heard: false }
    }

    fn topic(id: u64, name: &str) -> Order {
        let task = Task::Topic(TopicOrder { name: name.to_owned(), ..TopicOrder::default() });
        Order { id, task, ..Order::default() }
    }

    #[test]
    fn a_result_outlasts_the_start_of_the_next_job() {
        let (first, second) = (Order::default(), Order { id: 1, verify: true, ..Order::default() });
        let (mut recent, ended, done) = (Recent::default(), job(&first), Bytes::from("done"));
        ended.end.set((done.clone(), true)).expect("the first end");
        recent.push(ended);
        assert_eq!(recent.answer(&second), None);
        recent.push(job(&second));
        let repeated = Order { id: 2, ..Order::default() };
        assert_eq!(recent.unheard(&repeated), Some(first.id));
        assert_eq!(recent.answer(&first), Some(done.clone()));
        assert_eq!(recent.unheard(&repeated), None);
        assert!(recent.answer(&second).is_some_and(|answer| answer != done));
    }

    #[test]
    fn a_second_purge_waits_for_a_job_of_its_own() {
        let purge = |id| Order { id, task: Task::Purge(Default::default()), ..Order::default() };
        let mut recent = Recent([job(&purge(0))].into());
        assert!(recent.answer(&purge(1)).is_some());
        recent.0[0].end.set((Bytes::from("done"), true)).expect("the first end");
        assert_eq!(recent.answer(&purge(1)), None);
    }

    #[test]
    fn a_command_gets_only_the_result_of_a_job_with_its_flags() {
        let second = || Order { id: 1, ..Order::default() };
        let rows = [
            (second(), true),
            (Order { as_of_ms: Some(1), ..second() }, false),
            (Order { take_over: true, ..second() }, false),
            (Order { skip_damaged: true, ..second() }, false),
            (Order { verify: true, ..second() }, false),
            (topic(1, "a"), false),
        ];
        for (order, joins) in rows {
            let mut recent = Recent([job(&Order::default())].into());
            assert!(recent.answer(&order).is_some(), "{order:?} starts no second job");
            recent.0[0].end.set((Bytes::from("done"), true)).expect("the first end");
            assert_eq!(recent.answer(&order).is_some(), joins, "{order:?}");
        }
    }

    #[test]
    fn a_job_waits_only_for_writers_of_the_same_thing_and_for_a_free_thread() {
        let dry = |order: Order| Order { dry_run: true, ..order };
        let full = || Vec::from_iter(["a", "b", "c", "d"].map(|name| topic(0, name)));
        let rows = [
            (vec![topic(0, "a")], topic(1, "b"), true),
            (vec![topic(0, "a")], Order { skip_damaged: true, ..topic(1, "a") }, false),
            (vec![topic(0, "a")], Order { id: 1, ..Order::default() }, false),
            (vec![Order::default()], dry(topic(1, "a")), true),
            (vec![dry(topic(0, "a"))], topic(1, "a"), true),
            (full(), topic(1, "e"), false),
            (full(), dry(topic(1, "a")), true),
            (full().into_iter().map(dry).collect(), dry(topic(1, "e")), false),
        ];
        for (running, order, starts) in rows {
            let mut recent = Recent(running.iter().map(job).collect());
            assert_eq!(recent.answer(&order).is_none(), starts, "{order:?} beside {running:?}");
        }
    }
}
