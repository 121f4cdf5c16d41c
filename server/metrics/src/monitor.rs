//! How the control thread asks shards: a queue of questions to each, and a task there that answers.

mod certificates;
mod clients;
mod engine;
mod findings;
mod ping;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use corelog_core::acl::Operation;
use corelog_core::group::name::GroupId;
use corelog_core::group::request::TopicOffsets;
use corelog_core::id::{Instant, Now, ShardId, TopicId};
use corelog_core::io::request::{Reply, Request};
use corelog_core::metadata::Image;
use corelog_core::metadata::changes::Change;
use corelog_core::quorum::request::ControllerStatus;
use corelog_drive::{Identity, Ready, Stop, Usage};
use corelog_security::principal::Principal;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use futures_util::future::join;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::activity::Activity;
use super::clients::{ClientKey, Filter, Page};
use super::histogram::Histogram;
use super::mirrors::{MirrorSurvey, Mirrors};
use super::pace::Paces;
use super::report::{Check, Problem};
use super::scheduler::{SchedulerSurvey, Scheduling};
use super::shares::GroupTotals;
use super::telemetry::Telemetry;
use super::traffic::Counts;
use super::usage;
pub use certificates::Certificates;
pub use findings::{FindingSource, ShardFindings};
pub use ping::Pings;

/// Questions that wait for one shard.
const QUEUE: usize = 16;

/// How long a shard has for an answer.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);

/// Topics of one answer.
pub(super) const TOPICS: usize = 4_000;

/// What a shard is asked. Each is one short step.
pub(super) enum Question {
    Ping(oneshot::Sender<()>),
    Snapshot(oneshot::Sender<Snapshot>),
    Image(oneshot::Sender<Arc<Image>>),
    Clients(oneshot::Sender<Vec<(Arc<str>, Counts)>>),
    /// The clients behind this one.
    Roster(Arc<Filter>, Option<Arc<ClientKey>>, oneshot::Sender<Page>),
    /// The topics behind this one, [`TOPICS`] at most.
    Topics(Option<TopicId>, oneshot::Sender<Vec<(TopicId, Counts)>>),
    /// Several at once: waking a shard costs it more than most requests do.
    Engine(Vec<Request>, oneshot::Sender<Vec<Reply>>),
    /// Lowers the offsets that lie behind lost records. The answer is empty.
    CheckOffsets(GroupOffsets, oneshot::Sender<Vec<Reply>>),
}

/// Groups with their committed offsets.
pub type GroupOffsets = Vec<(GroupId, Vec<TopicOffsets>)>;

/// An event in the authentication of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LoginEvent {
    /// It has its principal, on a listener of any protocol.
    Succeeded,
    /// Its TLS handshake or its first SASL login has failed.
    Failed,
    /// It has re-authenticated.
    Renewed,
    /// Its re-authentication has failed.
    RenewalFailed,
    /// It is closed for a request after the end of its session.
    Expired,
}

/// What a shard counts of itself as a whole.
#[derive(Clone, Debug, Default)]
pub(super) struct Totals {
    pub(super) counts: Counts,
    pub(super) durations: BTreeMap<ApiKey, Histogram>,
    pub(super) errors: BTreeMap<(ApiKey, ErrorCode), u64>,
    /// Of requests that had to wait, for memory or to be decoded: how long.
    pub(super) queue_times: BTreeMap<ApiKey, Histogram>,
    /// Requests that wait so now.
    pub(super) queued: u64,
    /// Open ones, by the name of their listener.
    pub(super) connections: BTreeMap<Arc<str>, u64>,
    pub(super) accepted: u64,
    /// By event and the name of the listener.
    pub(super) logins: BTreeMap<(LoginEvent, Arc<str>), u64>,
    /// Connections taken over from other shards.
    pub(super) adopted: u64,
    pub(super) rebalances: u64,
    pub(super) shares: GroupTotals,
    pub(super) damaged_batches: u64,
    /// Batches that name no schema of their topic's subject.
    pub(super) invalid_schema_batches: u64,
    /// Batches whose schema ids could not be checked.
    pub(super) unchecked_schema_batches: u64,
    pub(super) late_transactions: u64,
    pub(super) committed_truncations: u64,
    pub(super) repairs: u64,
    pub(super) skips: u64,
    pub(super) balanced_logs: u64,
    pub(super) balanced_connections: u64,
    /// Bytes of batches in responses to followers.
    pub(super) replicated_bytes: u64,
    pub(super) isr_shrinks: u64,
    pub(super) isr_expansions: u64,
    pub(super) failed_isr_updates: u64,
    /// The index of its directory, while that is full. The first shard of a directory knows.
    pub(super) full_directory: Option<usize>,
}

impl Totals {
    pub(super) fn all_connections(&self) -> u64 {
        self.connections.values().sum()
    }
}

/// A shard at one moment.
pub struct Snapshot {
    pub(super) totals: Totals,
    pub(super) usage: Usage,
    pub(super) now: Now,
    pub(super) image: Arc<Image>,
}

/// Asks the controller of this process for its status; `None` once it has stopped.
pub type ControllerSource =
    Arc<dyn Fn() -> Pin<Box<dyn Future<Output = Option<ControllerStatus>> + Send>> + Send + Sync>;

/// Answers the order of a restore from a principal at a host, and never blocks. Also returns the
/// change, if any. The last argument decides rights on the cluster; `None` is a denial.
pub type RestoreOrders = Box<
    dyn Fn(&[u8], &Principal, String, &dyn Fn(Operation) -> bool) -> Option<(Bytes, Option<Change>)>
        + Send
        + Sync,
>;

/// Where the shards of a run and the control thread meet.
pub struct Monitor {
    pub(super) stop: Stop,
    pub telemetry: Arc<Telemetry>,
    pub activity: Activity,
    pub outbox: crate::outbox::Outbox,
    pub usage: usage::Usage,
    pub paces: Paces,
    /// Set if the broker has an object store.
    pub restore: OnceLock<RestoreOrders>,
    registered: Mutex<BTreeMap<ShardId, mpsc::Sender<Question>>>,
    shards: OnceLock<Shards>,
    pub(super) controller: OnceLock<ControllerSource>,
    has_caught_up: OnceLock<Box<dyn Fn() -> bool + Send + Sync>>,
    awaits_vote: OnceLock<Box<dyn Fn() -> bool + Send + Sync>>,
    is_controller_only: AtomicBool,
    finding_sources: Mutex<Vec<FindingSource>>,
    mirrors: OnceLock<Arc<dyn Mirrors>>,
    scheduling: OnceLock<Arc<dyn Scheduling>>,
    certificates: Mutex<Arc<Certificates>>,
}

impl Monitor {
    pub fn new(stop: Stop) -> Arc<Monitor> {
        Arc::new(Monitor {
            stop,
            telemetry: Arc::default(),
            activity: Activity::default(),
            outbox: Default::default(),
            usage: usage::Usage::default(),
            paces: Paces::default(),
            restore: OnceLock::new(),
            registered: Mutex::default(),
            shards: OnceLock::new(),
            controller: OnceLock::new(),
            has_caught_up: OnceLock::new(),
            awaits_vote: OnceLock::new(),
            is_controller_only: AtomicBool::new(false),
            finding_sources: Mutex::default(),
            mirrors: OnceLock::new(),
            scheduling: OnceLock::new(),
            certificates: Mutex::default(),
        })
    }

    /// Call it before the shards start.
    pub fn set_mirrors(&self, mirrors: Arc<dyn Mirrors>) {
        assert!(self.mirrors.set(mirrors).is_ok(), "a process has one copier");
    }

    pub fn mirrors(&self) -> Option<&Arc<dyn Mirrors>> {
        self.mirrors.get()
    }

    /// Call it before the shards start.
    pub fn set_scheduling(&self, scheduling: Arc<dyn Scheduling>) {
        assert!(self.scheduling.set(scheduling).is_ok(), "a process has one scheduler");
    }

    /// Gives the newest metadata to the mirrors and the scheduler, and never blocks.
    pub fn publish(&self, image: Arc<Image>) {
        if let Some(mirrors) = self.mirrors() {
            mirrors.publish(image.clone());
        }
        if let Some(scheduling) = self.scheduling.get() {
            scheduling.publish(image);
        }
    }

    /// The figures and findings of this node's mirrors and scheduler, from any executor.
    pub async fn survey_workers(&self) -> (MirrorSurvey, SchedulerSurvey) {
        let mirrors = async {
            match self.mirrors() {
                Some(mirrors) => mirrors.clone().survey().await,
                None => MirrorSurvey::default(),
            }
        };
        let scheduler = async {
            match self.scheduling.get() {
                Some(scheduling) => scheduling.clone().survey().await,
                None => SchedulerSurvey::default(),
            }
        };
        join(mirrors, scheduler).await
    }

    /// Replaces the certificates that scrapes report.
    pub fn set_certificates(&self, certificates: Certificates) {
        *self.certificates.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(certificates);
    }

    pub(super) fn certificates(&self) -> Arc<Certificates> {
        self.certificates.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The broker's metadata, or without a running broker the controller's. `None` until they are
    /// loaded, and if they do not come in time.
    pub async fn image(&self) -> Option<Arc<Image>> {
        if let Ok(shards) = self.shards() {
            return shards.ask(0, Question::Image).await.ok();
        }
        let status = timeout(PATIENCE, self.controller.get()?()).await.ok()??;
        status.image.metadata_version().is_some().then_some(status.image)
    }

    /// Whether [`image`](Self::image) is current from now on. A restarted controller has only its
    /// snapshot until it has caught up with a leader.
    pub fn has_current_image(&self) -> bool {
        self.shards.get().is_some() || self.has_caught_up.get().is_some_and(|check| check())
    }

    /// Whether the node has started: its broker, or else its controller has caught up.
    pub fn has_started(&self) -> bool {
        self.shards.get().is_some() || (self.is_controller_only() && self.has_current_image())
    }

    /// The name of the shards' I/O backend, once they have started.
    pub fn backend(&self) -> Option<&'static str> {
        self.shards.get().map(|shards| shards.backend)
    }

    /// `check` tells whether the controller of this process has caught up with a leader.
    pub fn set_has_caught_up(&self, check: Box<dyn Fn() -> bool + Send + Sync>) {
        assert!(self.has_caught_up.set(check).is_ok(), "a process has one controller");
    }

    /// `check` tells whether the controller of this process is still on its way to voting.
    pub fn set_awaits_vote(&self, check: Box<dyn Fn() -> bool + Send + Sync>) {
        assert!(self.awaits_vote.set(check).is_ok(), "a process has one controller");
    }

    /// Whether readiness waits for the controller of this process to vote.
    pub fn awaits_vote(&self) -> bool {
        self.awaits_vote.get().is_some_and(|check| check())
    }

    /// The controller of this process has started.
    pub fn set_controller(&self, source: ControllerSource) {
        assert!(self.controller.set(source).is_ok(), "a process has one controller");
    }

    /// This process runs no broker, so its health is that of its controller.
    pub fn set_controller_only(&self) {
        self.is_controller_only.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_controller_only(&self) -> bool {
        self.is_controller_only.load(Ordering::Relaxed)
    }

    /// The questions to a shard that is starting.
    pub(super) fn register(&self, shard: ShardId) -> mpsc::Receiver<Question> {
        let (sender, receiver) = mpsc::channel(QUEUE);
        self.registered.lock().unwrap_or_else(PoisonError::into_inner).insert(shard, sender);
        receiver
    }

    /// All shards have started.
    pub fn set_ready(&self, ready: &Ready) {
        DAMAGE_AT_START.store(ready.report.damage.len(), Ordering::Relaxed);
        let registered = self.registered.lock().unwrap_or_else(PoisonError::into_inner);
        self.shards.get_or_init(|| Shards {
            backend: ready.io.backend.name(),
            identity: Arc::new(ready.identity.clone()),
            addresses: ready.addresses.clone(),
            queues: registered.values().cloned().collect(),
            next: AtomicUsize::new(0),
        });
    }

    /// The shards, once they have started.
    pub(super) fn shards(&self) -> Result<&Shards, Problem> {
        if self.is_controller_only() {
            return Err(Problem::new(Check::Running, "this node runs no broker", "ask a broker"));
        }
        let reason = "the broker is starting, and recovers its data";
        self.shards.get().ok_or_else(|| Problem::new(Check::Running, reason, "wait"))
    }
}

/// The cases of damage that the start of this process has salvaged.
pub(crate) static DAMAGE_AT_START: AtomicUsize = AtomicUsize::new(0);

/// The shards of a broker that has started.
pub(super) struct Shards {
    pub(super) backend: &'static str,
    pub(super) identity: Arc<Identity>,
    pub(super) addresses: Vec<SocketAddr>,
    queues: Vec<mpsc::Sender<Question>>,
    next: AtomicUsize,
}

impl Shards {
    pub(super) async fn ask<T>(
        &self,
        shard: usize,
        question: impl FnOnce(oneshot::Sender<T>) -> Question,
    ) -> Result<T, Problem> {
        let (sender, answer) = oneshot::channel();
        let asked = async {
            self.queues[shard].send(question(sender)).await.ok()?;
            answer.await.ok()
        };
        let answer = timeout(PATIENCE, asked).await.map_err(|_| {
            let reason = format!("shard {shard} has not answered within {PATIENCE:?}");
            let remedy = "see what else uses its core; restart the broker if this lasts";
            Problem::new(Check::Shards, reason, remedy)
        })?;
        let remedy = "start it again when it has ended";
        answer.ok_or_else(|| Problem::new(Check::Running, "the broker is stopping", remedy))
    }

    /// One of each shard, in order.
    pub(super) async fn snapshots(&self) -> Result<Vec<Snapshot>, Problem> {
        let mut snapshots = Vec::new();
        for shard in 0..self.queues.len() {
            snapshots.push(self.ask(shard, Question::Snapshot).await?);
        }
        Ok(snapshots)
    }

    /// The time of shard 0.
    pub(super) async fn instant(&self) -> Result<Instant, Problem> {
        Ok(self.ask(0, Question::Snapshot).await?.now.instant)
    }

    /// Asks the engine. The shards take turns at being the home of such requests.
    pub(super) async fn submit(&self, requests: Vec<Request>) -> Result<Vec<Reply>, Problem> {
        let home = self.next.fetch_add(1, Ordering::Relaxed) % self.queues.len();
        self.submit_to(home, requests).await
    }

    pub(super) async fn submit_to(
        &self,
        home: usize,
        requests: Vec<Request>,
    ) -> Result<Vec<Reply>, Problem> {
        self.ask(home, |answer| Question::Engine(requests, answer)).await
    }

    pub(super) fn count(&self) -> usize {
        self.queues.len()
    }
}
