//! Runs one restore at a time on a thread of its own, and answers the commands that poll it.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, OnceLock};

use bytes::Bytes;
use tokio::runtime;
use tokio::sync::watch;

use crate::host::{Host, Operator};
use crate::report::{Answer, Order, Progress};
use crate::run;

const ORDER_BYTES: usize = 1 << 10;
/// The commands that a job remembers. A forgotten one starts the next job.
const COMMANDS: usize = 64;
/// The jobs whose results are kept.
const JOBS: usize = 8;

/// A broker's restores.
pub struct Jobs {
    host: Arc<dyn Host>,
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
}

impl Jobs {
    /// No thread runs before the first order.
    #[must_use]
    pub fn new(host: Arc<dyn Host>) -> Jobs {
        Jobs { host, recent: Mutex::default() }
    }

    /// Answers an order without waiting. Also returns the order, if that has started a job.
    pub fn answer(&self, order: &[u8], operator: Operator) -> (Bytes, Option<Order>) {
        let order = &order[..order.len().min(ORDER_BYTES)];
        let Ok(order) = serde_json::from_slice::<Order>(order) else {
            let why = "the broker cannot read the request; use the `corelog` of its release";
            return (encode(&Answer::Failed(why.to_owned())), None);
        };
        let mut recent = self.recent.lock().expect("a panic ends the process");
        if let Some(answer) = recent.answer(order) {
            return (answer, None);
        }
        recent.push(self.start(order, operator));
        (encode(&Answer::Working(Progress::default())), Some(order))
    }

    fn start(&self, order: Order, operator: Operator) -> Job {
        let ((sender, progress), end) = (watch::channel(Progress::default()), Arc::default());
        let job = Job { first: order, commands: [order.id].into(), progress, end };
        let (host, end) = (self.host.clone(), job.end.clone());
        let work = Box::new(move || {
            let answer = match runtime::Builder::new_current_thread().enable_all().build() {
                Ok(own) => own.block_on(Box::pin(run::run(host, order, operator, sender))),
                Err(why) => Answer::Failed(format!("{why}; check the broker's limits")),
            };
            _ = end.set((encode(&answer), !matches!(answer, Answer::Elsewhere(_))));
        });
        self.host.spawn(work);
        job
    }
}

impl Recent {
    fn answer(&mut self, order: Order) -> Option<Bytes> {
        self.0.iter_mut().find_map(|job| job.answer(order))
    }

    /// The latest job must have ended.
    fn push(&mut self, job: Job) {
        if self.0.len() == JOBS {
            self.0.pop_front();
        }
        self.0.push_back(job);
    }
}

impl Job {
    /// `None` if the order needs a new job. A command joins a running job with its own flags, and
    /// waits for any other job.
    fn answer(&mut self, order: Order) -> Option<Bytes> {
        let is_known = self.commands.contains(&order.id);
        if let Some((answer, is_result)) = self.end.get() {
            self.commands.retain(|id| *is_result || *id != order.id);
            return is_known.then(|| answer.clone());
        }
        if !is_known && (Order { id: self.first.id, ..order }) == self.first {
            self.commands.push_front(order.id);
            self.commands.truncate(COMMANDS);
        }
        Some(encode(&Answer::Working(self.progress.borrow().clone())))
    }
}

fn encode(answer: &Answer) -> Bytes {
    serde_json::to_vec(answer).expect("an answer is plain data").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job(first: Order) -> Job {
        let (progress, end) = (watch::channel(Progress::default()).1, Arc::default());
        Job { first, commands: [first.id].into(), progress, end }
    }

    #[test]
    fn a_result_outlasts_the_start_of_the_next_job() {
        let (first, second) = (Order::default(), Order { id: 1, verify: true, ..Order::default() });
        let (mut recent, ended, done) = (Recent::default(), job(first), Bytes::from("done"));
        ended.end.set((done.clone(), true)).expect("the first end");
        recent.push(ended);
        assert_eq!(recent.answer(second), None);
        recent.push(job(second));
        assert_eq!(recent.answer(first), Some(done.clone()));
        assert!(recent.answer(second).is_some_and(|answer| answer != done));
    }

    #[test]
    fn a_command_gets_only_the_result_of_a_job_with_its_flags() {
        let (first, second) = (Order::default(), Order { id: 1, ..Order::default() });
        let rows = [
            (second, true),
            (Order { dry_run: true, ..second }, false),
            (Order { take_over: true, ..second }, false),
            (Order { skip_damaged: true, ..second }, false),
            (Order { verify: true, ..second }, false),
        ];
        for (order, joins) in rows {
            let mut job = job(first);
            assert!(job.answer(order).is_some(), "{order:?} starts no second job");
            job.end.set((Bytes::from("done"), true)).expect("the first end");
            assert_eq!(job.answer(order).is_some(), joins, "{order:?}");
        }
    }
}
