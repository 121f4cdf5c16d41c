//! The state that the tasks of a controller share, and their view of the quorum.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use corelog_core::id::{Instant, LeaderEpoch, Now};
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::BrokerId;
use corelog_core::quorum::forming::{Member, NodeStatus, QuorumId, Stage};
use corelog_core::quorum::io::ConnectionId;
use corelog_core::quorum::notice::Severity;
use corelog_core::quorum::request::Leader;
use corelog_core::quorum::voters::{Voter, address_on};
use openraft::async_runtime::WatchReceiver;
use openraft::type_config::TypeConfigExt;
use openraft::{AsyncRuntime, Instant as _, RaftMetrics, ServerState};
use tokio::sync::{Notify, Semaphore, oneshot};

use super::input::Client;
use super::startup::{Rejoin, Restart};
use crate::error::QuorumError;
use crate::message::Piece;
use crate::network::{Peers, ask_status};
use crate::options::{Founding, Options};
use crate::platform::{NetworkError, Platform, Thread, lock};
use crate::store::{Standing, StateMachine, Store};
use crate::types::{NodeId, Types, Vote, epoch_of, member};

pub(super) type Config<P> = Types<<P as Platform>::Runtime>;
pub(super) type Raft<P> = openraft::Raft<Config<P>, StateMachine<<P as Platform>::Runtime>>;
type RuntimeInstant<P> = <<P as Platform>::Runtime as AsyncRuntime>::Instant;

/// The times that follow from `controller.quorum.election.timeout.ms`.
#[derive(Clone, Copy)]
pub(super) struct Timing {
    /// The setting, and the time limit of a vote or a status request.
    pub(super) election_ms: u64,
    /// The time between two heartbeats.
    pub(super) heartbeat_ms: u64,
    /// The time for which a heartbeat makes a leader live, on both sides.
    pub(super) lease_ms: u64,
}

impl Timing {
    fn new(election_ms: u64) -> Timing {
        let election_ms = election_ms.clamp(10, 3_600_000);
        Timing { election_ms, heartbeat_ms: election_ms / 4, lease_ms: election_ms * 8 / 5 }
    }

    /// The time after a start within which every other voter calls, and every lease that rests on
    /// an earlier run ends. A status is up to an election timeout old when it arrives.
    pub(super) fn listen_ms(self) -> u64 {
        self.lease_ms + self.election_ms
    }
}

pub(super) fn millis(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

pub(super) fn log(severity: Severity, line: &dyn std::fmt::Display) {
    match severity {
        Severity::Info => tracing::info!("{line}"),
        Severity::Warning => tracing::warn!("{line}"),
        Severity::Error => tracing::error!("{line}"),
    }
}

/// The last request of a leader.
#[derive(Clone, Copy)]
pub(super) struct Contact {
    pub(super) vote: Vote,
    pub(super) at: Instant,
}

/// The state that a restart loses.
#[derive(Default)]
pub(super) struct Volatile {
    pub(super) restart: Restart,
    pub(super) rejoin: Rejoin,
    pub(super) contact: Option<Contact>,
    /// The first commit index that a leader has sent. The ACLs are loaded once it is applied.
    pub(super) first_commit: Option<u64>,
    /// The open connections on which a leader has sent entries or heartbeats.
    pub(super) leader_connections: BTreeSet<ConnectionId>,
    /// The pieces of a snapshot so far: the last one, and the bytes of all.
    pub(super) incoming: Option<(ConnectionId, Piece, Vec<u8>)>,
    /// A leader that another controller's status has shown.
    pub(super) hint: Option<Leader>,
    /// The term of this node's last campaign, and its start if that was in this run.
    pub(super) campaign: (u64, Option<Instant>),
    /// The term whose leadership this node has handed over.
    pub(super) resigned: Option<u64>,
    pub(super) is_stopping: bool,
    /// Whether a write has been waiting for the disk for many election timeouts.
    pub(super) is_disk_stalled: bool,
    /// Whether another controller has asked for the status since the survey's last step.
    pub(super) was_asked: bool,
    /// That controller's address, if this node is no voter and may join the controller's quorum.
    pub(super) caller: Option<Address>,
    /// A member of a quorum that has called since that step, while this node has no quorum.
    pub(super) calling_member: Option<BrokerId>,
    /// The requests for its status that this process has responded to.
    pub(super) statuses: u64,
    /// The controllers that have asked lately, without being members.
    pub(super) waiting: BTreeMap<BrokerId, (Voter, Instant)>,
    /// Those of them that have offered to take the place of a dead voter, and when they last did.
    pub(super) spares: BTreeMap<BrokerId, (Voter, Instant)>,
    /// When each member last had all committed entries.
    pub(super) caught_up: BTreeMap<NodeId, Instant>,
    /// The members whose address is being verified, and those whose address was explained.
    pub(super) verifying: BTreeSet<NodeId>,
    pub(super) explained: BTreeSet<NodeId>,
}

/// The leader as this node knows it at first hand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct View {
    pub(super) term: u64,
    /// This node only while its lease is live, another only within a lease of its last request.
    pub(super) leader: Option<NodeId>,
}

/// A leader's knowledge of one member, itself included.
#[derive(Clone, Copy)]
pub(super) struct Replication {
    pub(super) id: NodeId,
    /// The index of its last entry that is known to match.
    pub(super) matched: Option<u64>,
    /// When the last request that it has acknowledged was sent.
    pub(super) acknowledged: Option<Instant>,
    pub(super) is_live: bool,
    pub(super) has_committed: bool,
}

pub(super) struct Shared<P: Platform> {
    pub(super) platform: Arc<P>,
    pub(super) options: Options,
    pub(super) timing: Timing,
    pub(super) own: Voter,
    pub(super) store: Arc<Store>,
    pub(super) peers: Arc<Peers>,
    pub(super) client: Client,
    /// Set once the node has a quorum.
    pub(super) raft: OnceLock<Raft<P>>,
    /// Held while the standing changes.
    pub(super) joining: tokio::sync::Mutex<()>,
    /// Held while the membership changes.
    pub(super) changing: Arc<tokio::sync::Mutex<()>>,
    /// Transfers read, and the keep-alive writes: both need the idle connections to the followers.
    pub(super) spare_connections: tokio::sync::RwLock<()>,
    /// Wakes the survey: the view has changed, or another controller has asked.
    pub(super) survey: Notify,
    /// A connection of the leader has ended.
    pub(super) suspicion: Notify,
    volatile: Mutex<Volatile>,
    origin: RuntimeInstant<P>,
    /// Has no permits. Closing it wakes all tasks in a fixed order, which a watch channel does not.
    running: Arc<Semaphore>,
    has_halted: AtomicBool,
}

impl<P: Platform> Shared<P> {
    pub(super) fn new(
        platform: Arc<P>,
        options: Options,
        store: Arc<Store>,
        client: Client,
    ) -> Self {
        Shared {
            platform,
            timing: Timing::new(options.election_timeout_ms),
            own: Voter { id: store.identity.id, endpoints: options.endpoints.clone() },
            options,
            store,
            peers: Arc::default(),
            client,
            raft: OnceLock::new(),
            joining: tokio::sync::Mutex::new(()),
            changing: Arc::default(),
            spare_connections: tokio::sync::RwLock::default(),
            survey: Notify::new(),
            suspicion: Notify::new(),
            volatile: Mutex::default(),
            origin: Config::<P>::now(),
            running: Arc::new(Semaphore::new(0)),
            has_halted: AtomicBool::new(false),
        }
    }

    pub(super) fn id(&self) -> NodeId {
        NodeId(self.own.id)
    }

    pub(super) fn volatile(&self) -> MutexGuard<'_, Volatile> {
        lock(&self.volatile)
    }

    fn instant_of(&self, instant: RuntimeInstant<P>) -> Instant {
        Instant(instant.saturating_duration_since(self.origin).as_micros() as u64)
    }

    pub(super) fn instant(&self) -> Instant {
        self.instant_of(Config::<P>::now())
    }

    pub(super) fn now(&self) -> Now {
        Now { instant: self.instant(), wall: self.platform.wall() }
    }

    /// The time left, but at most a day.
    pub(super) fn until(&self, deadline: Instant) -> Duration {
        Duration::from_micros(deadline.0.saturating_sub(self.instant().0).min(86_400_000_000))
    }

    pub(super) fn halted(&self) -> impl Future<Output = ()> + Send + use<P> {
        let running = self.running.clone();
        async move { drop(running.acquire().await) }
    }

    pub(super) fn has_halted(&self) -> bool {
        self.running.is_closed()
    }

    /// Ends all tasks. Returns whether they were running.
    pub(super) fn halt(&self) -> bool {
        self.running.close();
        !self.has_halted.swap(true, Ordering::Relaxed)
    }

    pub(super) fn fail(&self, error: QuorumError) {
        if self.halt() {
            self.platform.fail(error);
        }
    }

    /// Runs a task until it ends or the node halts.
    pub(super) fn spawn_on(&self, thread: Thread, task: impl Future<Output = ()> + Send + 'static) {
        let (halted, task) = (self.halted(), Box::pin(task));
        let task = async move {
            tokio::select! {
                biased;
                () = halted => {}
                () = task => {}
            }
        };
        self.platform.spawn(thread, Box::pin(task));
    }

    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_on(Thread::Quorum, task);
    }

    /// Runs a task that must not be cancelled with its caller. `None` if the node halts.
    pub(super) async fn detach<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let (sender, receiver) = oneshot::channel();
        self.spawn(async move { drop(sender.send(task.await)) });
        receiver.await.ok()
    }

    /// The listener on which this node connects to the others: its own first.
    pub(super) fn listener(&self) -> &Arc<str> {
        &self.own.endpoints[0].0
    }

    /// The address at which this node reaches a member.
    pub(super) fn address_of(&self, id: NodeId) -> Option<Address> {
        let endpoints = self.peers.moved(id).or_else(|| Some(self.member(id)?.endpoints))?;
        Some(address_on(&endpoints, self.listener()).clone())
    }

    /// Asks for a status without naming this node, which has no effect on the peer.
    pub(super) async fn ask(&self, address: &Address) -> Result<NodeStatus, NetworkError> {
        self.ask_as(address, None).await
    }

    /// Asks for a status, and tells the peer of this node's listeners.
    pub(super) async fn introduce(&self, address: &Address) -> Result<NodeStatus, NetworkError> {
        self.ask_as(address, Some((self.own.clone(), self.store.standing().quorum))).await
    }

    async fn ask_as(
        &self,
        address: &Address,
        asker: Option<(Voter, Option<QuorumId>)>,
    ) -> Result<NodeStatus, NetworkError> {
        let limit = millis(self.timing.election_ms);
        ask_status(&*self.platform, address, self.node_at(address), asker, limit).await
    }

    /// The node that the settings, or else the membership, have at an address.
    pub(super) fn node_at(&self, address: &Address) -> Option<BrokerId> {
        let listed = self.options.voters.iter().find(|(_, at)| at == address);
        listed.map(|(node, _)| *node).or_else(|| {
            self.metrics(|metrics| {
                let mut members = metrics.membership_config.membership().nodes();
                let found = members.find(|(_, at)| address_on(at, self.listener()) == address);
                found.map(|(id, _)| id.0.node)
            })?
        })
    }

    /// Reads openraft's state, unless this node has no quorum. `read` must be brief.
    pub(super) fn metrics<T>(&self, read: impl FnOnce(&RaftMetrics<Config<P>>) -> T) -> Option<T> {
        let metrics = self.raft.get()?.metrics();
        let metrics = metrics.borrow_watched();
        Some(read(&metrics))
    }

    /// A member as the latest membership has it.
    pub(super) fn member(&self, id: NodeId) -> Option<Voter> {
        self.metrics(|metrics| member(metrics.membership_config.membership(), id))?
    }

    fn is_within_lease(&self, since: Instant) -> bool {
        self.instant() < since.plus_ms(self.timing.lease_ms)
    }

    pub(super) fn view(&self) -> View {
        let own = self.metrics(|metrics| {
            let acknowledged = metrics.last_quorum_acked.map(|at| self.instant_of(*at));
            let sets = metrics.membership_config.get_joint_config();
            let is_alone = || sets.iter().flatten().all(|id| *id == self.id());
            let is_live = acknowledged.is_some_and(|at| self.is_within_lease(at)) || is_alone();
            (metrics.current_term, metrics.state == ServerState::Leader && is_live)
        });
        let ((term, leads), volatile) = (own.unwrap_or_default(), self.volatile());
        match volatile.contact.filter(|contact| contact.vote.leader_id.term >= term) {
            Some(Contact { vote, at }) => {
                let leader = self.is_within_lease(at).then_some(vote.leader_id.voted_for);
                View { term: vote.leader_id.term, leader }
            }
            None => {
                View { term, leader: (leads && volatile.resigned != Some(term)).then(|| self.id()) }
            }
        }
    }

    /// The term in which this node leads with a live lease.
    pub(super) fn leading_term(&self) -> Option<u64> {
        let view = self.view();
        (view.leader == Some(self.id())).then_some(view.term)
    }

    /// Every member, or none unless this node is the leader.
    pub(super) fn replication(&self) -> Vec<Replication> {
        let members = self.metrics(|metrics| {
            let members = metrics.replication.iter().flatten().map(|(id, matched)| {
                let sent = metrics.heartbeat.as_ref().and_then(|all| *all.get(id)?);
                let (matched, acknowledged) = match *id == self.id() {
                    true => (metrics.last_log_index, Some(self.instant())),
                    false => (matched.map(|it| it.index), sent.map(|at| self.instant_of(*at))),
                };
                let is_live = acknowledged.is_some_and(|at| self.is_within_lease(at));
                let committed = metrics.local_committed.map(|it| it.index);
                let has_committed = matched.is_some() && matched >= committed;
                Replication { id: *id, matched, acknowledged, is_live, has_committed }
            });
            members.collect()
        });
        members.unwrap_or_default()
    }

    /// Whether this node has voted for itself within a lease. The store shows that while openraft
    /// still waits for the disk.
    pub(super) fn is_campaigning(&self) -> bool {
        let vote = self.store.vote().filter(|vote| vote.leader_id.voted_for == self.id());
        let Some(vote) = vote else { return false };
        let mut volatile = self.volatile();
        if volatile.campaign.0 != vote.leader_id.term {
            volatile.campaign = (vote.leader_id.term, Some(self.instant()));
        }
        volatile.campaign.1.is_some_and(|at| self.is_within_lease(at))
    }

    pub(super) fn status(&self) -> NodeStatus {
        let stage = match self.store.standing() {
            Standing { quorum: Some(quorum), .. } => Stage::Member(self.member_status(quorum)),
            Standing { is_lost: true, .. } => Stage::Lost,
            Standing { .. } => self.unformed_stage(),
        };
        let (voter, data_directory) = (self.own.clone(), self.options.data_directory);
        NodeStatus { voter, data_directory, cluster_id: self.client.cluster_id(), stage }
    }

    fn unformed_stage(&self) -> Stage {
        let voters = match &self.store.identity.founding {
            Founding::Together => self.options.voters.clone(),
            Founding::Listed(voters) => voters.clone(),
            Founding::Alone => vec![(self.own.id.node, self.own.endpoints[0].1.clone())],
            Founding::Never => Vec::new(),
        };
        match voters.iter().any(|(id, _)| *id == self.own.id.node) {
            true => {
                Stage::Unformed { voters, has_foundation: self.store.identity.foundation.is_some() }
            }
            false => Stage::Joining,
        }
    }

    fn member_status(&self, quorum: QuorumId) -> Member {
        let known = self.metrics(|metrics| {
            let membership = metrics.membership_config.membership();
            let voters = membership.voter_ids().filter_map(|id| member(membership, id));
            (voters.collect::<Vec<_>>(), metrics.state == ServerState::Leader)
        });
        let ((voters, is_leader), view) = (known.unwrap_or_default(), self.view());
        // A restarted peer relies on this epoch, and openraft's metrics lag behind its vote.
        let voted = self.store.vote().map_or(0, |vote| vote.leader_id.term);
        let view = if voted > view.term { View { term: voted, leader: None } } else { view };
        let is_stalled = self.volatile().is_disk_stalled;
        let is_able = !self.volatile().is_stopping && !is_stalled && !self.store.is_exhausted();
        Member {
            quorum,
            can_campaign: is_able && !is_leader && !voters.is_empty(),
            voters,
            epoch: epoch_of(view.term),
            leader: view.leader.and_then(|id| self.member(id)),
            last_entry: self.store.last().map_or((0, 0), |last| (last.leader_id.term, last.index)),
            is_campaigning: self.is_campaigning(),
        }
    }

    /// The leader to name to brokers, in an epoch of at least `floor`.
    pub(super) fn other_leader(&self, view: View, floor: LeaderEpoch) -> Leader {
        let voter = view.leader.filter(|id| *id != self.id()).and_then(|id| self.member(id));
        // A campaign may end without a leader, and a broker never returns to an earlier epoch.
        let logged = self.store.last().map_or(0, |last| last.leader_id.term);
        let term = if view.leader.is_some() { view.term } else { logged };
        let mut leader = Leader { epoch: epoch_of(term), voter };
        if leader.voter.is_none()
            && let Some(hint) = self.volatile().hint.clone().filter(|it| it.epoch >= leader.epoch)
        {
            leader = hint;
        }
        if leader.epoch < floor { Leader { epoch: floor, voter: None } } else { leader }
    }
}
