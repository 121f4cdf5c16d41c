//! What all steps share: the broker, retries, progress and the report.

use std::cell::RefCell;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use corelog_client::nonblocking::{Client, Identity, Pool};
use corelog_metadata::metadata::Image;
use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::sync::{Mutex, Semaphore, SemaphorePermit, watch};
use tokio::time::{Instant, sleep};

use crate::error::{Error, Result};
use crate::host::{Host, Node, Operator};
use crate::order::{Lane, Order};
use crate::report::{Progress, Report};

/// How long one request is retried.
const PATIENCE: Duration = Duration::from_secs(120);
/// Failures that heal sooner are not shown.
const QUIET: Duration = Duration::from_secs(5);
const REQUEST_TIME: Duration = Duration::from_secs(15);
/// The brokers' limit for a request, below [`REQUEST_TIME`].
pub(super) const TIMEOUT_MS: i32 = 10_000;
/// Topics, partitions or groups that are worked on at once.
const CONCURRENCY: usize = 16;
/// The downloads of all jobs at once: half of the ranges that a bucket is asked for.
const DOWNLOADS: u32 = 32;

pub(super) struct Context {
    pub(super) host: Arc<dyn Host>,
    pub(super) node: Node,
    pub(super) order: Order,
    pub(super) operator: Operator,
    pub(super) client: Client,
    /// Shared by all jobs.
    memory: Arc<Semaphore>,
    pub(super) report: RefCell<Report>,
    /// Held while the journal is written.
    pub(super) journal: Mutex<()>,
    progress: watch::Sender<Progress>,
}

impl Context {
    pub(super) fn new(
        host: Arc<dyn Host>,
        memory: Arc<Semaphore>,
        order: Order,
        operator: Operator,
        to: watch::Sender<Progress>,
    ) -> Context {
        Context {
            node: host.node(),
            client: Pool::new(host.clone()).client(Identity::Node).with_timeout(REQUEST_TIME),
            memory,
            report: RefCell::default(),
            journal: Mutex::default(),
            progress: to,
            host,
            order,
            operator,
        }
    }

    /// Begins a step with so much work.
    pub(super) fn step(&self, step: &str, total: u64) {
        if self.order.lane() != Lane::Read {
            tracing::info!("restore: {step}");
        }
        self.progress.send_replace(Progress { step: step.to_owned(), total, ..Default::default() });
    }

    pub(super) fn advance(&self, work: u64) {
        self.progress.send_modify(|progress| progress.done += work);
    }

    /// Waits in turn for the memory of a download. One that exceeds the limit runs alone.
    pub(super) async fn reserve(&self, bytes: u64) -> SemaphorePermit<'_> {
        let most = self.node.memory_bytes;
        let bytes = bytes.clamp((most / DOWNLOADS).into(), most.into()) as u32;
        self.memory.acquire_many(bytes).await.expect("the semaphore is never closed")
    }

    /// Repeats an attempt while its failure is transient.
    pub(super) async fn retry<T>(&self, mut attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
        let (began, mut pause) = (Instant::now(), Duration::from_millis(10));
        loop {
            let result = Box::pin(attempt()).await;
            let obstacle = match &result {
                Err(Error::Transient(why)) => Some(why.clone()),
                _ => None,
            };
            if began.elapsed() > QUIET {
                self.progress.send_modify(|progress| progress.obstacle.clone_from(&obstacle));
            }
            let Some(why) = obstacle else { return result };
            if began.elapsed() > PATIENCE {
                return Err(Error::Final(format!("{why}; see `corelog cluster status`")));
            }
            sleep(pause).await;
            pause = (2 * pause).min(Duration::from_secs(1));
        }
    }

    pub(super) async fn image(&self) -> Result<Arc<Image>> {
        self.image_with(|_| true).await
    }

    /// Waits until this broker's metadata have a change.
    pub(super) async fn image_with(&self, has: impl Fn(&Image) -> bool) -> Result<Arc<Image>> {
        let behind = || Error::Transient(format!("the metadata of broker {} lag", self.node.id));
        self.retry(async || self.host.image().await.filter(|it| has(it)).ok_or_else(behind)).await
    }
}

/// Runs some of the futures at a time, until one fails. The results are in order.
pub(super) async fn all<T>(
    futures: impl IntoIterator<Item = impl Future<Output = Result<T>>>,
) -> Result<Vec<T>> {
    let numbered = futures.into_iter().map(Box::pin).enumerate();
    let numbered = numbered.map(|(at, one)| async move { one.await.map(|done| (at, done)) });
    let mut results: Vec<_> =
        stream::iter(numbered).buffer_unordered(CONCURRENCY).try_collect().await?;
    results.sort_by_key(|(at, _)| *at);
    Ok(results.into_iter().map(|(_, done)| done).collect())
}

pub(super) fn random() -> u128 {
    let [high, low] = [0, 1].map(|half| u128::from(RandomState::new().hash_one(half)));
    (high << 64) | low
}
