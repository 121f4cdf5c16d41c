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
use corelog_security::tls::Reloadable;
use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;
use futures_util::future::join_all;
use tokio::sync::{Notify, mpsc};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::sleep;

use super::connector::{self, NodeConnector};
use super::link::Link;
use super::process::{self, DataLimit};
use super::{Failure, beat, decode, greet, receive_all, run_to_end, set_levels};
use crate::logging;
use crate::services::messages::{ToBroker, ToCopier};

/// The stacks of checks, of the resolver and of the log.
const OTHER_STACK_BYTES: usize = 64 << 20;

/// The time between two requests for the coordinators' topic.
const COORDINATOR_PAUSE: Duration = Duration::from_secs(1);

/// Runs the mirrors for the broker that has started this process. The process keeps nothing that a
/// stop would have to save.
#[must_use]
pub fn run() -> ExitCode {
    corelog_drive::keep_freed_memory();
    run_to_end(LocalSet::new().run_until(Box::pin(serve())))
}

async fn serve() -> Result<(), Failure> {
    let (channel, mut setup, _) = greet().await?;
    let _flush = logging::start_in_child(setup.logs_json);
    set_levels(&setup.live.levels);
    corelog_mirror::credentials::restrict_urls(setup.allowed_urls.clone());
    corelog_mirror::batches::restrict_memory(setup.heap_bytes, setup.batch_bytes);
    let data_limit = process::prepare(c"corelog-mirror", setup.heap_bytes, OTHER_STACK_BYTES)?;
    let stores = decode(std::mem::take(&mut setup.live.stores)).next().flatten();
    let to_brokers = connector::security(&setup.to_brokers, stores.as_ref())?;
    let tls_users = vec![to_brokers.tls.clone().map(|tls| tls as Arc<dyn Reloadable>)];
    let ((outbox, queue), (inbox, messages)) =
        (mpsc::unbounded_channel(), mpsc::unbounded_channel());
    let link = Link::new(outbox);
    let mirrors = Mirrors {
        local: Arc::new(NodeConnector::new(&setup, CLIENT_ID, to_brokers, link.clone())),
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
        _ = channel.send_all(queue) => Ok(()),
        () = beat(ping, &link) => Ok(()),
        ended = receive_all(&channel, &link, &tls_users, |one| _ = inbox.send(one)) => ended,
        ended = mirrors.follow(messages) => Ok(ended?),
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
    async fn follow(&self, mut messages: mpsc::UnboundedReceiver<ToCopier>) -> io::Result<()> {
        while let Some(message) = messages.recv().await {
            match message {
                ToCopier::Change(change) => {
                    self.catalog.borrow_mut().apply(change);
                    self.changed.notify_one();
                    if messages.is_empty() {
                        self.assign().await?;
                    }
                }
                ToCopier::Query(number, query) => {
                    self.assign().await?;
                    self.answer(number, query);
                }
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
        let reply = move |answer| link.tell(ToBroker::Reply(number, answer), None);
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
