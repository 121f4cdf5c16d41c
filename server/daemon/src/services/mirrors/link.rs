//! Keeps the broker's catalog and the copier's up to date, and carries queries to the copier.

use std::sync::Arc;

use corelog_core::metadata::Image;
use corelog_mirror::catalog::{Catalog, Change, Node};
use corelog_mirror::report::{Answer, Query};

use crate::services::messages::{Reply, ToWorker};
use crate::services::worker::{Work, WorkerLink};

pub(in crate::services) type CopierLink = WorkerLink<Mirroring>;

/// The copier's work.
pub(in crate::services) struct Mirroring {
    node: Node,
    catalog: Catalog,
}

impl Work for Mirroring {
    fn advance(&mut self, old: &Image, new: &Image) -> Option<ToWorker> {
        let change = Change::between(self.node, old, new)?;
        self.catalog.apply(change.clone());
        Some(ToWorker::Change(change))
    }

    fn whole(&self, image: &Image) -> Option<ToWorker> {
        Change::between(self.node, &Image::default(), image).map(ToWorker::Change)
    }

    fn needs_process(&self) -> bool {
        self.catalog.has_work()
    }
}

impl WorkerLink<Mirroring> {
    pub(in crate::services) fn of_copier(node: Node) -> Arc<CopierLink> {
        WorkerLink::new(Mirroring { node, catalog: Catalog::new(node.id) })
    }

    pub(super) fn with_catalog<T>(&self, read: impl FnOnce(&Catalog) -> T) -> T {
        self.with_work(|work| read(&work.catalog))
    }

    /// Starts the process if need be. `None` if the process ends first, or the broker stops.
    pub(super) async fn ask(&self, query: Query) -> Option<Answer> {
        let _process = self.demand_process().await;
        self.ask_if_running(query).await
    }

    /// `None` at once if no process runs.
    pub(super) async fn ask_if_running(&self, query: Query) -> Option<Answer> {
        let reply = self.query(|number| ToWorker::Query(number, query));
        match reply.await.ok()? {
            Reply::Copier(answer) => Some(answer),
            Reply::Scheduler(_) => unreachable!("the copier was asked"),
        }
    }
}
