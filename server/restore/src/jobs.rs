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

/// A broker's restores.
pub struct Jobs {
    host: Arc<dyn Host>,
    latest: Mutex<Option<Job>>,
}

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
        Jobs { host, latest: Mutex::default() }
    }

    /// Answers an order without waiting. Also returns the order, if that has started a job.
    pub fn answer(&self, order: &[u8], operator: Operator) -> (Bytes, Option<Order>) {
        let order = &order[..order.len().min(ORDER_BYTES)];
        let Ok(order) = serde_json::from_slice::<Order>(order) else {
            let why = "the broker cannot read the request; use the `corelog` of its release";
            return (encode(&Answer::Failed(why.to_owned())), None);
        };
        let mut latest = self.latest.lock().expect("a panic ends the process");
        if let Some(answer) = latest.as_mut().and_then(|job| job.answer(order)) {
            return (answer, None);
        }
        *latest = Some(self.start(order, operator));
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

impl Job {
    /// `None` if the order needs a new job. A command joins a running job of its own kind, and
    /// waits for one of the other kind.
    fn answer(&mut self, order: Order) -> Option<Bytes> {
        let is_known = self.commands.contains(&order.id);
        if let Some((answer, is_result)) = self.end.get() {
            self.commands.retain(|id| *is_result || *id != order.id);
            return is_known.then(|| answer.clone());
        }
        if !is_known && (order.dry_run, order.verify) == (self.first.dry_run, self.first.verify) {
            self.commands.push_front(order.id);
            self.commands.truncate(COMMANDS);
        }
        Some(encode(&Answer::Working(self.progress.borrow().clone())))
    }
}

fn encode(answer: &Answer) -> Bytes {
    serde_json::to_vec(answer).expect("an answer is plain data").into()
}
