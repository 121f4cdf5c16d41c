//! Sends requests to other controllers.
//!
//! openraft makes one [`Client`] per peer for each of heartbeats, appends and snapshots, and one
//! for each vote. Every client has its own connection, so none waits behind another's request.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use corelog_core::id::Timestamp;
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::BrokerId;
use corelog_core::quorum::forming::{NodeStatus, QuorumId};
use corelog_core::quorum::voters::{Voter, address_on};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{RaftNetworkFactory, RaftNetworkV2};

use crate::message::{Append, Envelope, Message, Piece, Reply, Rpc};
use crate::platform::{Connection, NetworkError, Platform, lock, within};
use crate::types::{Endpoints, NodeId, Snapshot, SnapshotFile, Types, Vote, batch_of};

/// The bytes of a snapshot piece.
const PIECE_BYTES: usize = if cfg!(test) { 100 } else { 1 << 20 };

/// The slowest rate at which a peer is expected to receive and store bytes.
const BYTES_PER_MS: usize = 1 << 10;

/// The least time between two warnings about one peer.
const WARNING_MS: i64 = 60_000;

type Config<P> = Types<<P as Platform>::Runtime>;

/// A connection that is opened when it is needed.
#[derive(Default)]
struct Link {
    open: Option<(Address, Box<dyn Connection>)>,
    correlation: i32,
}

impl Link {
    /// A failure or a cancellation drops the connection.
    async fn call<P: Platform>(
        &mut self,
        platform: &P,
        address: &Address,
        message: &Message,
        limit: Duration,
    ) -> Result<Reply, NetworkError> {
        self.correlation = self.correlation.wrapping_add(1);
        let frame = message.frame(self.correlation);
        let open = self.open.take().filter(|(at, _)| at == address);
        let exchange = async {
            // The peer may have closed an idle connection. Every request can be repeated.
            if let Some((_, mut connection)) = open
                && let Ok(response) = connection.exchange(frame.clone()).await
            {
                return Ok((connection, response));
            }
            let mut connection = platform.connect(address).await?;
            let response = connection.exchange(frame).await?;
            Ok((connection, response))
        };
        let late = || NetworkError::Other(format!("no response within {} ms", limit.as_millis()));
        let (connection, response) =
            within::<P::Runtime, _>(limit, exchange).await.ok_or_else(late)??;
        let reply = Reply::of_frame(response, self.correlation)
            .map_err(|fault| NetworkError::Other(format!("its response is malformed: {fault}")))?;
        self.open = Some((address.clone(), connection));
        let Reply::Refused(reason) = reply else { return Ok(reply) };
        if matches!(message, Message::Raft(envelope, _) if envelope.is_misdelivered(&reason)) {
            self.close();
        }
        Err(NetworkError::Other(reason.to_string()))
    }

    fn close(&mut self) {
        if let Some((_, connection)) = self.open.take() {
            connection.close();
        }
    }
}

const UNEXPECTED: &str = "its response does not fit the request";

/// The status of the controller at an address. Only a connection to `expected` may be reused.
pub(crate) async fn ask_status<P: Platform>(
    platform: &P,
    address: &Address,
    expected: Option<BrokerId>,
    asker: Option<(Voter, Option<QuorumId>)>,
    limit: Duration,
) -> Result<NodeStatus, NetworkError> {
    let mut link = Link::default();
    let reply = link.call(platform, address, &Message::Status(asker), limit).await?;
    let Reply::Status(status) = reply else {
        return Err(NetworkError::Other(UNEXPECTED.to_owned()));
    };
    if expected.is_some_and(|node| node != status.voter.id.node) {
        link.close();
    }
    Ok(status)
}

/// Whether a large request gets neither a response nor an error in time.
pub(crate) async fn drops_large_requests<P: Platform>(
    platform: &P,
    address: &Address,
    limit: Duration,
) -> bool {
    let exchange =
        async { platform.connect(address).await?.exchange(Message::large_probe()).await };
    within::<P::Runtime, _>(limit, exchange).await.is_none()
}

/// Asks the leader to make this node a voter. The change goes on after the time limit.
pub(crate) async fn ask_to_join<P: Platform>(
    platform: &P,
    leader: &Address,
    own: Voter,
    may_add: bool,
    limit: Duration,
) -> Result<(), NetworkError> {
    match Link::default().call(platform, leader, &Message::Join(own, may_add), limit).await? {
        Reply::Accepted => Ok(()),
        _ => Err(NetworkError::Other(UNEXPECTED.to_owned())),
    }
}

/// The state that all clients of a node share.
#[derive(Default)]
pub(crate) struct Peers {
    /// The verified listeners of members that have moved. They override the membership's.
    moved: Mutex<BTreeMap<NodeId, Endpoints>>,
    /// The last warning about each peer, and whether it still applies.
    warned: Mutex<BTreeMap<NodeId, (Timestamp, bool)>>,
    /// Alive while a request for a vote is in flight to a peer.
    ballots: Mutex<BTreeMap<NodeId, Weak<()>>>,
    /// A term in which this node sends nothing, so that the others elect.
    silent_term: Mutex<Option<u64>>,
}

impl Peers {
    pub(crate) fn set_silent_term(&self, term: Option<u64>) {
        *lock(&self.silent_term) = term;
    }

    pub(crate) fn moved(&self, id: NodeId) -> Option<Endpoints> {
        lock(&self.moved).get(&id).cloned()
    }

    pub(crate) fn set_moved(&self, id: NodeId, endpoints: Endpoints) {
        lock(&self.moved).insert(id, endpoints);
    }

    fn report(&self, now: Timestamp, id: NodeId, address: &Address, error: Option<&NetworkError>) {
        let (mut warned, node) = (lock(&self.warned), id.0.node.0);
        match (error, warned.get_mut(&id)) {
            (None, Some((_, applies @ true))) => {
                *applies = false;
                tracing::info!("controller {node} at {address} responds again");
            }
            (None, _) => {}
            (Some(_), Some((at, _))) if (0..WARNING_MS).contains(&now.ms_since(*at)) => {}
            (Some(error), _) => {
                warned.insert(id, (now, true));
                tracing::warn!("a request to controller {node} at {address} has failed: {error}");
            }
        }
    }
}

/// Makes the clients of one member of a quorum.
pub(crate) struct Network<P> {
    pub(crate) platform: Arc<P>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) cluster_id: Arc<str>,
    pub(crate) quorum: QuorumId,
    pub(crate) own: NodeId,
    /// The listener on which it connects.
    pub(crate) listener: Arc<str>,
    /// The election timeout.
    pub(crate) timeout: Duration,
}

impl<P: Platform> Network<P> {
    fn client(&self, to: NodeId, endpoints: &Endpoints, is_heartbeat: bool) -> Client<P> {
        let (cluster_id, quorum) = (self.cluster_id.clone(), self.quorum);
        Client {
            platform: self.platform.clone(),
            peers: self.peers.clone(),
            envelope: Envelope { cluster_id, quorum, from: self.own, to },
            endpoints: endpoints.clone(),
            listener: self.listener.clone(),
            timeout: self.timeout,
            is_heartbeat,
            link: Link::default(),
        }
    }
}

impl<P: Platform> RaftNetworkFactory<Config<P>> for Network<P> {
    type Network = Client<P>;

    async fn new_client(&mut self, target: NodeId, node: &Endpoints) -> Client<P> {
        self.client(target, node, false)
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, node: &Endpoints) -> Client<P> {
        self.client(target, node, true)
    }
}

/// Sends one request at a time to one member.
pub(crate) struct Client<P> {
    platform: Arc<P>,
    peers: Arc<Peers>,
    envelope: Envelope,
    endpoints: Endpoints,
    listener: Arc<str>,
    timeout: Duration,
    is_heartbeat: bool,
    link: Link,
}

impl<P: Platform> Client<P> {
    /// Sends a request for which the peer must store so many bytes.
    async fn call(&mut self, rpc: Rpc, bytes: usize) -> Result<Reply, Unreachable<Config<P>>> {
        if *lock(&self.peers.silent_term) == Some(rpc.vote().leader_id.term) {
            return Err(Unreachable::from_string("this leader yields"));
        }
        let to = self.envelope.to;
        let moved = self.peers.moved(to);
        let address = address_on(moved.as_ref().unwrap_or(&self.endpoints), &self.listener).clone();
        // openraft cancels no request. A late heartbeat keeps its connection; a late vote must not
        // count, since the voter may have restarted and forgotten it.
        let limit = match rpc {
            Rpc::Vote(..) | Rpc::PreVote(..) | Rpc::Transfer(..) => self.timeout,
            _ => 4 * self.timeout + Duration::from_millis((bytes / BYTES_PER_MS) as u64),
        };
        let message = Message::Raft(self.envelope.clone(), rpc);
        let reply = self.link.call(&*self.platform, &address, &message, limit).await;
        self.peers.report(self.platform.wall(), to, &address, reply.as_ref().err());
        reply.map_err(Unreachable::from_string)
    }

    async fn ask_vote(&mut self, rpc: Rpc) -> Result<VoteResponse<Config<P>>, RPCError<Config<P>>> {
        match self.call(rpc, 0).await? {
            Reply::Voted(vote, last, is_granted) => Ok(VoteResponse::new(vote, last, is_granted)),
            _ => Err(Unreachable::from_string(UNEXPECTED).into()),
        }
    }

    async fn send_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
    ) -> Result<Vote, Unreachable<Config<P>>> {
        let SnapshotFile { id, bytes: file, .. } = snapshot.snapshot;
        for start in (0..file.len()).step_by(PIECE_BYTES) {
            let end = file.len().min(start + PIECE_BYTES);
            let (length, position) = (file.len() as u64, start as u64);
            let (meta, bytes) = (snapshot.meta.clone(), file.slice(start..end));
            let piece = Piece { meta, id, length, position, bytes };
            // After the last piece the peer decodes and stores the whole file.
            let stored = if end == file.len() { end } else { PIECE_BYTES };
            match self.call(Rpc::Piece(vote, piece), stored).await? {
                Reply::Accepted => {}
                Reply::HigherVote(higher) if higher > vote => return Ok(higher),
                _ => return Err(Unreachable::from_string(UNEXPECTED)),
            }
        }
        Ok(vote)
    }
}

impl<P: Platform> RaftNetworkV2<Config<P>> for Client<P> {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Config<P>>,
        _: RPCOption,
    ) -> Result<AppendResult<Config<P>>, RPCError<Config<P>>> {
        let AppendEntriesRequest { vote, prev_log_id: previous, entries, leader_commit } = request;
        let bytes = entries.iter().filter_map(batch_of).map(bytes::Bytes::len).sum();
        let last = entries.last().map(|entry| entry.log_id).or(previous);
        let append = Append { previous, committed: leader_commit, entries };
        let rpc = if self.is_heartbeat {
            Rpc::Heartbeat(vote, append)
        } else {
            Rpc::Append(vote, append)
        };
        match (self.call(rpc, bytes).await?, previous) {
            (Reply::Accepted, _) => Ok(Ok(last)),
            (Reply::Conflict, Some(log_id)) => {
                Ok(Err(AppendError::Conflict { log_id, hint: None }))
            }
            (Reply::HigherVote(higher), _) => Ok(Err(AppendError::HigherVote(higher))),
            _ => Err(Unreachable::from_string(UNEXPECTED).into()),
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Config<P>>,
        _: RPCOption,
    ) -> Result<VoteResponse<Config<P>>, RPCError<Config<P>>> {
        let is_transfer = request.leadership_transfer_from.is_some();
        let ballot = Arc::new(());
        lock(&self.peers.ballots).insert(self.envelope.to, Arc::downgrade(&ballot));
        self.ask_vote(Rpc::Vote(request.vote, request.last_log_id, is_transfer)).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Config<P>>,
        _: RPCOption,
    ) -> Result<VoteResponse<Config<P>>, RPCError<Config<P>>> {
        // A voter grants a pre-vote while it syncs its vote. With slow disks, each election would
        // so be overtaken by the next.
        if lock(&self.peers.ballots).get(&self.envelope.to).is_some_and(|it| it.strong_count() > 0)
        {
            return Err(Unreachable::from_string("its vote is still awaited").into());
        }
        self.ask_vote(Rpc::PreVote(request.vote, request.last_log_id)).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Config<P>>, StreamingError<Config<P>>> {
        tokio::select! {
            biased;
            closed = cancel => Err(closed.into()),
            vote = self.send_snapshot(vote, snapshot) => Ok(SnapshotResponse::new(vote?)),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Config<P>>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<Config<P>>, RPCError<Config<P>>> {
        let last = request.last_log_id().copied();
        self.call(Rpc::Transfer(*request.from_leader(), *request.to_node_id(), last), 0).await?;
        Ok(Ok(()))
    }

    fn backoff(&self) -> Option<Backoff> {
        let delays = std::iter::successors(Some(10), |ms| Some(u64::min(ms * 2, 250)));
        Some(Backoff::new(delays.map(Duration::from_millis)))
    }
}
