//! The broker's link to a *worker*: a child that runs only while the metadata give it work. The
//! link keeps the worker up to date, carries queries, and decides whether a process must run.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use corelog_core::metadata::Image;
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

use super::messages::{Outbox, Reply, ToChild, ToWorker};

/// A process without work stays for so long: a mirror often follows its check, and a leadership
/// may come back.
const LINGER: Duration = Duration::from_secs(3);

/// What the broker knows of a worker's work. It begins at the default image.
pub(super) trait Work: Send {
    /// Goes on to a later image, and returns what a running process must learn of that.
    fn advance(&mut self, old: &Image, new: &Image) -> Option<ToWorker>;

    /// What a new process must learn. `image` is the one that the work stands for.
    fn whole(&self, image: &Image) -> Option<ToWorker>;

    fn needs_process(&self) -> bool;
}

/// Only [`publish`](Self::publish) and [`is_wanted`](Self::is_wanted) are for other threads than
/// the supervisor's.
pub(super) struct WorkerLink<W: ?Sized> {
    newest: watch::Sender<Arc<Image>>,
    demand: watch::Sender<Demand>,
    process: watch::Sender<Process>,
    state: Mutex<State<W>>,
}

#[derive(Default)]
struct Demand {
    has_work: bool,
    queries: usize,
}

impl Demand {
    fn is_any(&self) -> bool {
        self.has_work || self.queries > 0
    }
}

enum Process {
    Absent,
    Running(Outbox),
    /// The broker stops.
    Retired,
}

struct State<W: ?Sized> {
    /// The image that the work stands for, here and in the process.
    image: Arc<Image>,
    next: u64,
    open: HashMap<u64, oneshot::Sender<Reply>>,
    work: W,
}

/// Keeps the process running until it is dropped.
pub(super) struct Asking<'a>(&'a watch::Sender<Demand>);

impl Drop for Asking<'_> {
    fn drop(&mut self) {
        self.0.send_modify(|demand| demand.queries -= 1);
    }
}

impl<W: Work> WorkerLink<W> {
    pub(super) fn new(work: W) -> Arc<WorkerLink<W>> {
        let image = Arc::<Image>::default();
        Arc::new(WorkerLink {
            newest: watch::Sender::new(image.clone()),
            demand: watch::Sender::default(),
            process: watch::Sender::new(Process::Absent),
            state: Mutex::new(State { image, next: 0, open: HashMap::new(), work }),
        })
    }
}

impl<W: Work + ?Sized> WorkerLink<W> {
    pub(super) fn publish(&self, image: Arc<Image>) {
        self.newest.send_replace(image);
    }

    /// Applies each published image, and never returns.
    pub(super) async fn follow(&self) {
        let mut images = self.newest.subscribe();
        images.mark_changed();
        while images.changed().await.is_ok() {
            drop(self.current());
        }
    }

    /// The state with the newest image applied.
    fn current(&self) -> MutexGuard<'_, State<W>> {
        let mut state = self.state.lock().expect("a panic ends the process");
        let image = self.newest.borrow().clone();
        let old = std::mem::replace(&mut state.image, image.clone());
        if !Arc::ptr_eq(&old, &image)
            && let Some(change) = state.work.advance(&old, &image)
        {
            self.send(change);
            self.demand.send_modify(|demand| demand.has_work = state.work.needs_process());
        }
        state
    }

    pub(super) fn with_work<T>(&self, read: impl FnOnce(&W) -> T) -> T {
        read(&self.current().work)
    }

    /// Returns whether a process runs.
    fn send(&self, message: ToWorker) -> bool {
        let Process::Running(outbox) = &*self.process.borrow() else { return false };
        _ = outbox.send((ToChild::Worker(message), Vec::new()));
        true
    }

    /// Starts the process if need be, and returns when it runs or the broker stops.
    pub(super) async fn demand_process(&self) -> Asking<'_> {
        self.demand.send_modify(|demand| demand.queries += 1);
        let asking = Asking(&self.demand);
        _ = self.process.subscribe().wait_for(|it| !matches!(it, Process::Absent)).await;
        asking
    }

    /// Sends the query that `numbered` makes. The reply fails at once if no process runs.
    pub(super) fn query(&self, numbered: impl FnOnce(u64) -> ToWorker) -> oneshot::Receiver<Reply> {
        let (mut state, (sender, reply)) = (self.current(), oneshot::channel());
        let number = state.next;
        state.next += 1;
        if self.send(numbered(number)) {
            state.open.insert(number, sender);
        }
        reply
    }

    pub(super) fn answered(&self, number: u64, reply: Reply) {
        _ = self.current().open.remove(&number).expect("a query has one answer").send(reply);
    }

    pub(super) fn is_wanted(&self) -> bool {
        self.demand.borrow().is_any()
    }

    pub(super) async fn wanted(&self) {
        _ = self.demand.subscribe().wait_for(Demand::is_any).await;
    }

    /// Gives a new process its work, and returns when that process is no longer needed.
    pub(super) async fn attend(&self, outbox: &Outbox) {
        let all = {
            let state = self.current();
            state.work.whole(&state.image)
        };
        self.process.send_replace(Process::Running(outbox.clone()));
        if let Some(all) = all {
            self.send(all);
        }
        loop {
            _ = self.demand.subscribe().wait_for(|demand| !demand.is_any()).await;
            if timeout(LINGER, self.wanted()).await.is_err() {
                return self.ended();
            }
        }
    }

    /// Fails the open queries.
    pub(super) fn ended(&self) {
        self.process.send_replace(Process::Absent);
        self.current().open.clear();
    }

    /// No process will start again.
    pub(super) fn retire(&self) {
        self.process.send_replace(Process::Retired);
    }

    pub(super) fn is_retired(&self) -> bool {
        matches!(*self.process.borrow(), Process::Retired)
    }
}
