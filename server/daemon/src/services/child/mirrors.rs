//! The copier's process: runs the mirrors of the broker's catalog, and answers queries.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::process::ExitCode;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use corelog_client::nonblocking::{Connector, Identity};
use corelog_core::mirror::{CLIENT_ID, GROUP};
use corelog_mirror::catalog::{Catalog, has_work};
use corelog_mirror::report::{Answer, Query};
use corelog_mirror::threads::{self, Running};
use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;
use futures_util::future::join_all;
use tokio::sync::{Notify, mpsc};
use tokio::task::spawn_local;
use tokio::time::sleep;

use super::beat;
use super::link::Link;
use super::process::DataLimit;
use super::worker::{self, Profile, Worker};
use crate::services::messages::{Reply, ToBroker, ToWorker};

/// The time between two requests for the coordinators' topic.
const COORDINATOR_PAUSE: Duration = Duration::from_secs(1);

/// Runs the mirrors for the broker that has started this process.
#[must_use]
pub fn run() -> ExitCode {
    let profile = Profile { name: c"corelog-mirror", client_id: CLIENT_ID, least_heap_bytes: 0 };
    worker::run(profile, serve)
}

async fn serve(Worker { setup, local, link, data_limit, messages }: Worker) -> io::Result<()> {
    corelog_mirror::credentials::restrict_urls(setup.allowed_urls);
    corelog_mirror::batches::restrict_memory(setup.heap_bytes, setup.batch_bytes);
    let mirrors = Mirrors {
        local,
        link: link.clone(),
        data_limit,
        catalog: RefCell::new(Catalog::new(setup.node_id)),
        changed: Notify::new(),
        running: RefCell::default(),
    };
    let ping = async || {
        let pings = join_all(mirrors.running.borrow().values().map(|one| one.ping()));
        pings.await;
    };
    tokio::select! {
        biased;
        () = beat(ping, &link) => Ok(()),
        ended = mirrors.follow(messages) => ended,
        () = mirrors.find_coordinator() => Ok(()),
    }
}

struct Mirrors {
    local: Arc<dyn Connector>,
    link: Arc<Link>,
    data_limit: DataLimit,
    catalog: RefCell<Catalog>,
    changed: Notify,
    running: RefCell<BTreeMap<String, Rc<Running>>>,
}

impl Mirrors {
    /// A burst of changes makes one assignment. A query sees all changes before it.
    async fn follow(&self, mut messages: mpsc::UnboundedReceiver<ToWorker>) -> io::Result<()> {
        while let Some(message) = messages.recv().await {
            match message {
                ToWorker::Change(change) => {
                    self.catalog.borrow_mut().apply(change);
                    self.changed.notify_one();
                    if messages.is_empty() {
                        self.assign().await?;
                    }
                }
                ToWorker::Query(number, query) => {
                    self.assign().await?;
                    self.answer(number, query);
                }
                ToWorker::Assign(_) | ToWorker::Report(_) => unreachable!("it is the scheduler's"),
            }
        }
        Ok(())
    }

    /// A sealed mirror keeps its threads, since a command may wait for the end of its last round.
    async fn assign(&self) -> io::Result<()> {
        self.running.borrow_mut().retain(|name, running| {
            self.catalog.borrow().get(name).inspect(|own| running.assign(own)).is_some()
        });
        let all = Vec::from_iter(self.catalog.borrow().valid().cloned());
        for own in &all {
            if has_work(own) && !self.running.borrow().contains_key(&own.mirror.name) {
                self.data_limit.apply(all.len() * Running::STACK_BYTES)?;
                let running = Running::start(&self.local, own.clone()).await?;
                self.running.borrow_mut().insert(own.mirror.name.clone(), Rc::new(running));
            }
        }
        Ok(())
    }

    fn answer(&self, number: u64, query: Query) {
        let (link, catalog, running) =
            (self.link.clone(), self.catalog.borrow(), self.running.borrow());
        let reply = move |answer| link.tell(ToBroker::Reply(number, Reply::Copier(answer)), None);
        match query {
            Query::Status(only) => {
                let asked = running.iter().filter(|(name, _)| only.iter().all(|it| it == *name));
                let reports = asked.map(|(name, one)| (name.clone(), one.report()));
                reply(Answer::Status(reports.collect()));
            }
            Query::Sync(round) => match running.get(&round.mirror).cloned() {
                Some(one) => drop(spawn_local(async move { reply(one.round(round).await) })),
                None => reply(catalog.without_round(&round.mirror)),
            },
            Query::Released(mirror) => {
                reply(Answer::Released(running.get(&mirror).and_then(|one| one.released_ms())));
            }
            Query::Check(check) => match (check.adoption(), catalog.proposed(check)) {
                (adopts, Ok(mirror)) => {
                    let answer = threads::check(self.local.clone(), mirror, adopts);
                    spawn_local(async move { reply(answer.await) });
                }
                (_, Err(problem)) => reply(Answer::Failed(problem)),
            },
        }
    }

    /// No node syncs until some request has created the coordinators' topic. The broker reports a
    /// creation that fails.
    async fn find_coordinator(&self) {
        let request =
            FindCoordinatorRequest { coordinator_keys: vec![GROUP.into()], ..Default::default() };
        loop {
            self.changed.notified().await;
            while self.catalog.borrow().lacks_coordinator() {
                if let Ok(mut connection) = self.local.connect(None, &Identity::Node).await {
                    _ = connection.call(&request).await;
                }
                sleep(COORDINATOR_PAUSE).await;
            }
        }
    }
}
