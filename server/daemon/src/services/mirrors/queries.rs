//! Answers commands and scrapes on the supervisor's thread, within bounds of size, number and time.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use corelog_config::mirror::{State, key};
use corelog_core::metadata::Image;
use corelog_metrics::mirrors::{MirrorSurvey, Mirrors, PreparedQuery, QUERY_BYTES};
use corelog_mirror::catalog::Catalog;
use corelog_mirror::report::{Answer, Check, NodeReport, Problem, Query, Round};
use corelog_mirror::threads::ORDER_TIME;
use futures_util::future::BoxFuture;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::link::CopierLink;
use super::survey::survey;

/// Queries in progress: for the status, and for checks and rounds.
const OPEN_STATUS: usize = 64;
const OPEN_ORDERS: usize = 16;

/// Reports that the copier makes at a time. Each may take megabytes.
const OPEN_REPORTS: usize = 2;

/// How long the copier may take for a report, including its restart.
const STATUS_TIME: Duration = Duration::from_secs(3);

pub(in crate::services) struct Queries {
    link: Arc<CopierLink>,
    runtime: Handle,
    status: Arc<Semaphore>,
    orders: Arc<Semaphore>,
    reports: Semaphore,
}

impl Queries {
    pub(in crate::services) fn new(link: Arc<CopierLink>, runtime: Handle) -> Arc<Queries> {
        let [status, orders] = [OPEN_STATUS, OPEN_ORDERS].map(Semaphore::new).map(Arc::new);
        Arc::new(Queries { link, runtime, status, orders, reports: Semaphore::new(OPEN_REPORTS) })
    }

    async fn answer(&self, query: Query) -> Answer {
        match query {
            Query::Status(only) => Answer::Status(self.status(only).await),
            Query::Sync(round) => self.round(round).await,
            Query::Check(_) => self.order(query).await,
            Query::Released(_) => {
                let answer = timeout(STATUS_TIME, self.link.ask_if_running(query)).await;
                answer.ok().flatten().unwrap_or(Answer::NotSyncing)
            }
        }
    }

    async fn status(&self, only: Option<String>) -> BTreeMap<String, NodeReport> {
        let live = async {
            let _permit = self.reports.acquire().await;
            while self.link.with_catalog(Catalog::has_work) && !self.link.is_retired() {
                let answer = self.link.ask(Query::Status(only.clone())).await;
                if let Some(Answer::Status(reports)) = answer {
                    return reports;
                }
            }
            BTreeMap::new()
        };
        let live = timeout(STATUS_TIME, live).await.map_err(|_| copier_down());
        self.link.with_catalog(|catalog| catalog.status(only.as_deref(), live))
    }

    /// A mirror that is not active runs no round without a process, and so needs none started.
    async fn round(&self, round: Round) -> Answer {
        let name = round.mirror.clone();
        let is_due = |catalog: &Catalog| {
            catalog.get(&name).is_some_and(|own| own.mirror.state == State::Active)
        };
        if self.link.with_catalog(is_due) {
            return self.order(Query::Sync(round)).await;
        }
        let answer = self.link.ask_if_running(Query::Sync(round)).await;
        answer.unwrap_or_else(|| self.link.with_catalog(|catalog| catalog.without_round(&name)))
    }

    /// An order is not repeated after a restart, since the order may have ended the process.
    async fn order(&self, query: Query) -> Answer {
        let answer = timeout(ORDER_TIME + STATUS_TIME, self.link.ask(query)).await;
        answer.ok().flatten().unwrap_or_else(|| Answer::Failed(copier_down()))
    }
}

impl Mirrors for Queries {
    fn publish(&self, image: Arc<Image>) {
        self.link.publish(image);
    }

    fn prepare(self: Arc<Self>, query: &[u8]) -> PreparedQuery {
        if query.len() > QUERY_BYTES {
            let problem = format!("a mirror's query has more than {} MiB", QUERY_BYTES >> 20);
            return over_limit("too_large", problem, "choose fewer topics at a time with --topics");
        }
        // The parser's message may quote credentials.
        let Ok(query) = serde_json::from_slice::<Query>(query) else {
            let remedy = "use the command line of the node's release";
            return refused(Problem::fault("invalid", "the node cannot parse the query", remedy));
        };
        let is_order = !matches!(query, Query::Status(_) | Query::Released(_));
        let (permits, most) =
            if is_order { (&self.orders, OPEN_ORDERS) } else { (&self.status, OPEN_STATUS) };
        let Ok(permit) = permits.clone().try_acquire_owned() else {
            let problem = format!("the node has {most} such queries about mirrors in progress");
            return over_limit("busy", problem, "try again");
        };
        let audited = if let Query::Check(check) = &query { Some(audit_line(check)) } else { None };
        let answer = async move {
            let task = self.runtime.clone().spawn(async move {
                let _permit = permit;
                encode(&self.answer(query).await)
            });
            task.await.unwrap_or_else(|_| encode(&Answer::Failed(copier_down())))
        };
        PreparedQuery { is_order, audited, refusal: None, answer: Box::pin(answer) }
    }

    fn survey(self: Arc<Self>) -> BoxFuture<'static, MirrorSurvey> {
        let task = self.runtime.clone().spawn(async move {
            let reports = self.status(None).await;
            self.link.with_catalog(|catalog| survey(catalog, &reports))
        });
        Box::pin(async { task.await.unwrap_or_default() })
    }
}

fn audit_line(Check { mirror, changes, .. }: &Check) -> String {
    let setting = key(mirror, "bootstrap.servers");
    let change = changes.iter().rfind(|(name, _)| *name == setting);
    let source = change.and_then(|(_, value)| value.as_deref()).unwrap_or("its stored source");
    format!("check mirror {mirror} against {source}")
}

fn encode(answer: &Answer) -> Vec<u8> {
    serde_json::to_vec(answer).expect("an answer's keys are strings")
}

fn refused(problem: Problem) -> PreparedQuery {
    let answer = Box::pin(ready(encode(&Answer::Failed(problem))));
    PreparedQuery { is_order: false, audited: None, refusal: None, answer }
}

fn over_limit(kind: &str, problem: String, remedy: &str) -> PreparedQuery {
    let refusal = Some(format!("{problem}; {remedy}"));
    PreparedQuery { refusal, ..refused(Problem::fault(kind, problem, remedy)) }
}

fn copier_down() -> Problem {
    let remedy = "see the node's log; if memory has run out, raise services.memory.bytes";
    Problem::fault("copier_down", "the process of the mirrors does not respond", remedy)
}
