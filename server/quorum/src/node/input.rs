//! The queue of a controller's driver, and the way to send it requests.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use corelog_core::io::peer::PeerError;
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::BrokerId;
use corelog_core::quorum::io::{ConnectionId, Event};
use corelog_core::quorum::request::{Refused, Request, Response};
use corelog_core::quorum::voters::Voter;
use tokio::sync::{mpsc, oneshot};

use crate::platform::{Boxed, lock};
use crate::store::Applied;

pub(super) type Responder = oneshot::Sender<Result<Response, Refused>>;

/// Counts a driver's changes of role, so that the outcome of an earlier role's proposal is ignored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Generation(pub(super) u64);

/// One queue has all inputs, so the outcome of a proposal follows the entries before it.
pub(super) enum Input {
    Applied(Applied),
    Call(ConnectionId, Request, Responder),
    Controllers(oneshot::Sender<Vec<Voter>>),
    /// An event that the driver passes on as it is.
    Event(Event),
    BarrierApplied(Generation),
    ProposalRefused(Generation),
    /// The leader may have changed.
    Wake,
}

/// Sends requests to one controller, from any thread and any executor.
#[derive(Clone, Debug)]
pub struct Client {
    inputs: mpsc::UnboundedSender<Input>,
    cluster_id: Arc<OnceLock<Arc<str>>>,
    initial_voters: Arc<OnceLock<Vec<(BrokerId, Address)>>>,
    is_ready: Arc<AtomicBool>,
    follower: Arc<Mutex<Option<BrokerId>>>,
}

impl Client {
    pub(super) fn new() -> (Client, mpsc::UnboundedReceiver<Input>) {
        let (inputs, receiver) = mpsc::unbounded_channel();
        let (cluster_id, initial_voters, is_ready, follower) = Default::default();
        (Client { inputs, cluster_id, initial_voters, is_ready, follower }, receiver)
    }

    /// Drops the input if the controller has stopped.
    pub(super) fn send(&self, input: Input) {
        drop(self.inputs.send(input));
    }

    /// The response. A controller that has stopped refuses with NOT_CONTROLLER.
    pub fn call(
        &self,
        connection: ConnectionId,
        request: Request,
    ) -> Boxed<Result<Response, Refused>> {
        let (responder, response) = oneshot::channel();
        self.send(Input::Call(connection, request, responder));
        Box::pin(async { response.await.unwrap_or_else(|_| Err(PeerError::NotController.into())) })
    }

    /// The controllers that a leader knows: voters, learners, and those that wait to be added.
    pub fn controllers(&self) -> Boxed<Vec<Voter>> {
        let (sender, controllers) = oneshot::channel();
        self.send(Input::Controllers(sender));
        Box::pin(async { controllers.await.unwrap_or_default() })
    }

    /// Tells the controller that a connection has ended, so that it drops its waiting requests.
    pub fn disconnected(&self, connection: ConnectionId) {
        self.send(Input::Event(Event::Disconnected(connection)));
    }

    /// Tells the controller of a broker that has the metadata of a quorum.
    pub fn note_follower(&self, broker: BrokerId) {
        *lock(&self.follower) = Some(broker);
    }

    pub(super) fn take_follower(&self) -> Option<BrokerId> {
        lock(&self.follower).take()
    }

    /// The cluster's id, once the settings, the directory or a member of the quorum has given it.
    #[must_use]
    pub fn cluster_id(&self) -> Option<Arc<str>> {
        self.cluster_id.get().cloned()
    }

    /// The nodes with which this one was to form a quorum, if it has started without one.
    #[must_use]
    pub fn initial_voters(&self) -> &[(BrokerId, Address)] {
        self.initial_voters.get().map_or(&[], Vec::as_slice)
    }

    pub(super) fn set_initial_voters(&self, voters: Vec<(BrokerId, Address)>) {
        self.initial_voters.set(voters).expect("a node starts once");
    }

    /// Whether the running controller is on its way to voting, for the first time in this run.
    #[must_use]
    pub fn awaits_vote(&self) -> bool {
        !self.is_ready.load(Ordering::Relaxed) && !self.inputs.is_closed()
    }

    pub(super) fn set_ready(&self) {
        self.is_ready.store(true, Ordering::Relaxed);
    }

    /// The first id stays.
    pub(super) fn learn_cluster_id(&self, id: Arc<str>) {
        self.cluster_id.get_or_init(|| id);
    }
}
