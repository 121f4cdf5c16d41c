//! One running controller, on any [`Platform`].
//!
//! - `input`, `startup`, `shared`: the driver's queue; the state of all tasks
//! - `moves`, `changes`, `watch`: members' addresses; voter changes; the leadership
//! - `large_packets`: the end of a leadership whose entries reach no majority
//! - `restart`, `rejoin`: the return of a voter whose disk may be rolled back, or is lost
//! - `fork`: the end of a sole voter that has led on a rolled-back disk
//! - `member`, `survey`, `receive`: joining and founding; the search for a leader; peers' requests
//! - `proposer`, `tasks`, `progress`, `driver`: the core's controller and its effects

mod changes;
mod driver;
mod fork;
mod input;
mod large_packets;
mod member;
mod moves;
mod progress;
mod proposer;
mod receive;
mod rejoin;
mod restart;
mod shared;
mod spare_connections;
mod startup;
mod survey;
mod tasks;
mod watch;

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::BrokerId;
use corelog_core::quorum::forming::Stage;
use corelog_core::quorum::io::ConnectionId;
use corelog_core::quorum::voters::VoterId;
use driver::Driver;
pub use input::Client;
use openraft::AsyncRuntime;
use shared::{Shared, millis};
use tokio::sync::mpsc;

use crate::error::QuorumError;
use crate::message::Envelope;
use crate::options::Options;
use crate::platform::{Boxed, Disk, Platform, Thread, within};
use crate::store::{Contents, Store, check_cluster_id};

/// The time for which a node that has handed over goes on, so that brokers learn the new leader.
const REDIRECT_MS: u64 = 5;

/// A running controller. It runs until [`Node::stop`], [`Node::kill`] or a failure.
pub struct Node<P: Platform>(Arc<Shared<P>>);

impl<P: Platform> Node<P> {
    /// Starts a controller on a directory that [`load`](crate::store::load) has read.
    ///
    /// # Errors
    /// The directory is another node's, or cannot be written.
    pub async fn start(
        platform: Arc<P>,
        disk: Arc<dyn Disk>,
        contents: Contents,
        options: Options,
    ) -> Result<Node<P>, QuorumError> {
        assert!(!options.endpoints.is_empty(), "a controller has a listener");
        check_cluster_id(options.cluster_id.as_deref())?;
        contents.check_owner(&options)?;
        let opened = Store::open::<P::Runtime>(disk, contents).await;
        let ((store, writer), (client, inputs)) = (opened.map_err(QuorumError::io)?, Client::new());
        if let Some(cluster_id) = store.standing().cluster_id.or(options.cluster_id.clone()) {
            client.learn_cluster_id(cluster_id);
        }
        let shared = Arc::new(Shared::new(platform, options, store, client));
        let task = shared.clone();
        shared.spawn(async move {
            if let Err(error) = writer.await {
                task.fail(QuorumError::io(error));
            }
        });
        if let Err(error) = member::start(&shared).await {
            shared.halt();
            return Err(error);
        }
        if let Stage::Unformed { voters, .. } = shared.status().stage {
            shared.client.set_initial_voters(voters);
        }
        restart::begin(&shared, survey::configured(&shared.options));
        let (proposals, queue) = mpsc::unbounded_channel();
        shared.spawn_on(Thread::Controller, Driver::new(shared.clone(), proposals).run(inputs));
        shared.spawn(proposer::run(shared.clone(), queue));
        shared.spawn(survey::run(shared.clone()));
        shared.spawn(survey::report_rivals(shared.clone()));
        shared.spawn(large_packets::watch(shared.clone()));
        if let Some(ms) = shared.platform.keep_alive_ms() {
            shared.spawn(spare_connections::keep_alive(shared.clone(), ms));
        }
        shared.spawn(moves::report(shared.clone()));
        shared.spawn(survey::resolve_new_voters(shared.clone()));
        shared.spawn(restart::refuse_clone(shared.clone()));
        shared.spawn(restart::call_absentees(shared.clone()));
        shared.spawn(rejoin::report_readiness(shared.clone()));
        Ok(Node(shared))
    }

    /// Its identity.
    #[must_use]
    pub fn id(&self) -> VoterId {
        self.0.own.id
    }

    /// The voters of its latest membership, durable or not; two sets during a joint change.
    #[must_use]
    pub fn effective_voters(&self) -> Vec<Vec<VoterId>> {
        let sets = self.0.metrics(|metrics| metrics.membership_config.get_joint_config().clone());
        sets.iter().flatten().map(|set| set.iter().map(|id| id.0).collect()).collect()
    }

    /// The way to send it Kafka's requests.
    #[must_use]
    pub fn client(&self) -> Client {
        self.0.client.clone()
    }

    /// The response to a frame that another controller has sent; `None` if this one has stopped.
    /// A connection has one request at a time. The future may be dropped when it closes.
    pub fn receive(&self, connection: ConnectionId, frame: Bytes) -> Boxed<Option<Bytes>> {
        let shared = self.0.clone();
        Box::pin(async move {
            tokio::select! {
                biased;
                () = shared.halted() => None,
                response = receive::respond(&shared, connection, frame) => Some(response),
            }
        })
    }

    /// Whether these first bytes of a frame address this node as a member of its quorum.
    pub(crate) fn is_addressed(&self, prefix: Bytes) -> bool {
        Envelope::peek(prefix).is_some_and(|envelope| receive::check(&self.0, &envelope).is_ok())
    }

    /// The listener on which it connects to the others.
    pub(crate) fn listener(&self) -> &str {
        self.0.listener()
    }

    /// The addresses of another controller in the membership and in the settings.
    pub(crate) fn addresses_of(&self, node: BrokerId) -> Vec<Address> {
        let member = self.0.metrics(|metrics| {
            let membership = metrics.membership_config.membership();
            membership.nodes().map(|(id, _)| *id).find(|id| id.0.node == node)
        });
        let recorded = member.flatten().and_then(|id| self.0.address_of(id));
        recorded.into_iter().chain(self.0.options.listed(node)).collect()
    }

    /// A connection has ended. No request of it follows.
    pub fn disconnected(&self, connection: ConnectionId) {
        let mut volatile = self.0.volatile();
        volatile.incoming.take_if(|(from, ..)| *from == connection);
        if volatile.leader_connections.remove(&connection) {
            self.0.suspicion.notify_one();
        }
        self.0.client.disconnected(connection);
    }

    /// Hands the leadership over and stops, within three election timeouts.
    pub async fn stop(&self) {
        let (shared, limit) = (&*self.0, millis(self.0.timing.election_ms));
        shared.volatile().is_stopping = true;
        if let Some(raft) = shared.raft.get().filter(|_| !shared.has_halted()) {
            raft.runtime_config().elect(false);
            let hand_over = async {
                if changes::transfer(shared, &changes::voter_ids(shared)).await {
                    while shared.view().leader.is_none() {
                        P::Runtime::sleep(millis(1)).await;
                    }
                    P::Runtime::sleep(millis(REDIRECT_MS)).await;
                }
            };
            within::<P::Runtime, _>(2 * limit, hand_over).await;
        }
        // Everything that was acknowledged is durable without this.
        within::<P::Runtime, _>(limit, shared.store.close()).await;
        shared.halt();
    }

    /// Ends all tasks at their next step, as a crash would.
    pub fn kill(&self) {
        self.0.halt();
    }

    /// Completes when the controller has stopped or failed.
    pub fn halted(&self) -> Boxed<()> {
        Box::pin(self.0.halted())
    }
}

impl<P: Platform> Clone for Node<P> {
    fn clone(&self) -> Self {
        Node(self.0.clone())
    }
}

impl<P: Platform> fmt::Debug for Node<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.id().fmt(f)
    }
}
