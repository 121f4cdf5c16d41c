//! Keeps the broker's catalog and the copier's up to date, and decides whether a copier must run.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use corelog_core::metadata::Image;
use corelog_mirror::catalog::{Catalog, Change, Node};
use corelog_mirror::report::{Answer, Query};
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

use crate::services::messages::{Outbox, ToChild, ToCopier};

/// A process without work stays for so long: a mirror often follows its check.
const LINGER: Duration = Duration::from_secs(3);

/// Only [`publish`](Self::publish) is for other threads than the supervisor's.
pub(in crate::services) struct CopierLink {
    node: Node,
    newest: watch::Sender<Arc<Image>>,
    demand: watch::Sender<Demand>,
    process: watch::Sender<Process>,
    state: Mutex<State>,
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

struct State {
    /// The image that both catalogs stand for.
    image: Arc<Image>,
    catalog: Catalog,
    next: u64,
    open: HashMap<u64, oneshot::Sender<Answer>>,
}

/// Keeps the process running until it is dropped.
struct Asking<'a>(&'a watch::Sender<Demand>);

impl Drop for Asking<'_> {
    fn drop(&mut self) {
        self.0.send_modify(|demand| demand.queries -= 1);
    }
}

impl CopierLink {
    pub(in crate::services) fn new(node: Node) -> Arc<CopierLink> {
        let (image, catalog) = (Arc::<Image>::default(), Catalog::new(node.id));
        Arc::new(CopierLink {
            node,
            newest: watch::Sender::new(image.clone()),
            demand: watch::Sender::default(),
            process: watch::Sender::new(Process::Absent),
            state: Mutex::new(State { image, catalog, next: 0, open: HashMap::new() }),
        })
    }

    pub(super) fn publish(&self, image: Arc<Image>) {
        self.newest.send_replace(image);
    }

    /// Applies each published image, and never returns.
    pub(in crate::services) async fn follow(&self) {
        let mut images = self.newest.subscribe();
        images.mark_changed();
        while images.changed().await.is_ok() {
            drop(self.current());
        }
    }

    /// The state with the newest image applied.
    fn current(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock().expect("a panic ends the process");
        let image = self.newest.borrow().clone();
        if !Arc::ptr_eq(&state.image, &image)
            && let Some(change) = Change::between(self.node, &state.image, &image)
        {
            self.send(ToCopier::Change(change.clone()));
            state.catalog.apply(change);
            self.demand.send_modify(|demand| demand.has_work = state.catalog.has_work());
        }
        state.image = image;
        state
    }

    pub(super) fn with_catalog<T>(&self, read: impl FnOnce(&Catalog) -> T) -> T {
        read(&self.current().catalog)
    }

    /// Returns whether a process runs.
    fn send(&self, message: ToCopier) -> bool {
        let Process::Running(outbox) = &*self.process.borrow() else { return false };
        _ = outbox.send((ToChild::Copier(message), Vec::new()));
        true
    }

    /// Starts the process if need be. `None` if the process ends first, or the broker stops.
    pub(super) async fn ask(&self, query: Query) -> Option<Answer> {
        self.demand.send_modify(|demand| demand.queries += 1);
        let _asking = Asking(&self.demand);
        _ = self.process.subscribe().wait_for(|it| !matches!(it, Process::Absent)).await;
        self.ask_if_running(query).await.ok()
    }

    /// The answer fails at once if no process runs.
    pub(super) fn ask_if_running(&self, query: Query) -> oneshot::Receiver<Answer> {
        let (mut state, (sender, answer)) = (self.current(), oneshot::channel());
        let number = state.next;
        state.next += 1;
        if self.send(ToCopier::Query(number, query)) {
            state.open.insert(number, sender);
        }
        answer
    }

    pub(in crate::services) fn answered(&self, number: u64, answer: Answer) {
        _ = self.current().open.remove(&number).expect("a query has one answer").send(answer);
    }

    pub(in crate::services) fn is_wanted(&self) -> bool {
        self.demand.borrow().is_any()
    }

    pub(in crate::services) async fn wanted(&self) {
        _ = self.demand.subscribe().wait_for(Demand::is_any).await;
    }

    /// Gives a new process the catalog, and returns when that process is no longer needed.
    pub(in crate::services) async fn attend(&self, outbox: &Outbox) {
        let all = Change::between(self.node, &Image::default(), &self.current().image);
        self.process.send_replace(Process::Running(outbox.clone()));
        if let Some(all) = all {
            self.send(ToCopier::Change(all));
        }
        loop {
            _ = self.demand.subscribe().wait_for(|demand| !demand.is_any()).await;
            if timeout(LINGER, self.wanted()).await.is_err() {
                return self.ended();
            }
        }
    }

    /// Fails the open queries.
    pub(in crate::services) fn ended(&self) {
        self.process.send_replace(Process::Absent);
        self.current().open.clear();
    }

    /// No process will start again.
    pub(in crate::services) fn retire(&self) {
        self.process.send_replace(Process::Retired);
    }

    pub(super) fn is_retired(&self) -> bool {
        matches!(*self.process.borrow(), Process::Retired)
    }
}
