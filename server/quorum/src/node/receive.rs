//! Responds to the requests of other controllers.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use corelog_core::id::TopicId;
use corelog_core::quorum::forming::QuorumId;
use corelog_core::quorum::io::ConnectionId;
use corelog_core::quorum::voters::Voter;
use openraft::raft::{
    AppendEntriesRequest, AppendError, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use tokio::sync::oneshot;

use super::shared::{Config, Contact, Raft, Shared};
use super::{changes, fork, member, moves, restart};
use crate::error::QuorumError;
use crate::message::{Append, Envelope, Message, Piece, Reply, Rpc};
use crate::platform::Platform;
use crate::store::check_cluster_id;
use crate::types::{NodeId, Snapshot, SnapshotFile, Vote, batch_of};

/// The most controllers that are remembered as waiting, and the time for which each is.
const MAX_WAITING: usize = 64;
pub(super) const WAITING_MS: u64 = 5_000;

/// A reply, or the reason for a refusal.
type Outcome = Result<Reply, String>;

fn stopped<E>(_: E) -> String {
    "it is stopping".to_owned()
}

pub(super) async fn respond<P: Platform>(
    shared: &Arc<Shared<P>>,
    connection: ConnectionId,
    frame: Bytes,
) -> Bytes {
    let (correlation, message) = Message::of_frame(frame);
    let outcome = match message {
        Err(fault) => Err(format!("it cannot read the request: {fault}")),
        Ok(Message::Status(asker)) => Ok(status(shared, asker)),
        Ok(Message::Raft(envelope, rpc)) => dispatch(shared, connection, envelope, rpc).await,
        Ok(Message::Join(spare, false))
            if changes::voter_ids(shared).iter().all(|id| id.node != spare.id.node) =>
        {
            note_spare(shared, spare);
            Err("no voter has its node id".to_owned())
        }
        Ok(Message::Join(voter, may_add)) => {
            let task = shared.clone();
            let joined = shared.detach(async move { changes::join(&task, voter, may_add).await });
            joined.await.unwrap_or_else(|| Err(stopped(()))).map(|()| Reply::Accepted)
        }
        Ok(Message::Challenge(_) | Message::Proof(_)) => {
            Err("its platform does not authenticate connections".to_owned())
        }
    };
    outcome.unwrap_or_else(Reply::refused).frame(correlation)
}

fn status<P: Platform>(shared: &Arc<Shared<P>>, asker: Option<(Voter, Option<QuorumId>)>) -> Reply {
    if let Some((asker, quorum)) = asker.filter(|(asker, _)| asker.id != shared.own.id) {
        shared.volatile().was_asked = true;
        shared.survey.notify_one();
        let own = shared.store.standing().quorum;
        let is_voter = changes::voter_ids(shared).contains(&shared.own.id);
        if quorum.is_some() && (own.is_none() || own == quorum) && !is_voter {
            shared.volatile().caller = Some(asker.address_on(shared.listener()).clone());
        }
        match (quorum, own) {
            (Some(_), None) => shared.volatile().calling_member = Some(asker.id.node),
            (Some(quorum), Some(_)) => fork::ask_back(shared, &asker, quorum),
            (None, _) => {}
        }
        if quorum.is_none() || quorum == own {
            restart::ask_back(shared, &asker);
            note_asker(shared, asker);
        }
    }
    shared.volatile().statuses += 1;
    Reply::Status(shared.status())
}

/// A controller without a leader is waiting to be added, or has just started, perhaps elsewhere.
fn note_asker<P: Platform>(shared: &Arc<Shared<P>>, asker: Voter) {
    let (id, now) = (NodeId(asker.id), shared.instant());
    if let (Some(_), Some(raft)) = (shared.member(id), shared.raft.get().cloned()) {
        moves::consider(shared, asker);
        if shared.replication().iter().any(|member| member.id == id) {
            shared.spawn(async move {
                drop(raft.trigger().reset_backoff([id]).await);
                drop(raft.trigger().heartbeat().await);
            });
        }
        return;
    }
    let mut volatile = shared.volatile();
    volatile.waiting.retain(|node, (_, at)| *node != id.0.node && now.ms_since(*at) < WAITING_MS);
    if volatile.waiting.len() < MAX_WAITING {
        volatile.waiting.insert(id.0.node, (asker, now));
    }
}

/// A controller that may not add itself has asked to join. That is an offer to the autopilot.
fn note_spare<P: Platform>(shared: &Shared<P>, spare: Voter) {
    let (now, mut volatile) = (shared.instant(), shared.volatile());
    volatile.spares.insert(spare.id.node, (spare, now));
    if volatile.spares.len() > MAX_WAITING {
        let oldest = volatile.spares.iter().min_by_key(|(_, (_, at))| *at).map(|(node, _)| *node);
        volatile.spares.retain(|node, _| Some(*node) != oldest);
    }
}

/// Checks that a request is for this identity, and from its quorum or one that it may join.
pub(super) fn check<P: Platform>(shared: &Shared<P>, envelope: &Envelope) -> Result<(), String> {
    if envelope.to != shared.id() {
        return Err(format!("it is {}, not {}", shared.id(), envelope.to));
    }
    if let Some(own) = shared.client.cluster_id().filter(|own| *own != envelope.cluster_id) {
        return Err(format!("it belongs to cluster {own:?}"));
    }
    if shared.store.foundation().is_some() {
        return Err("it has the metadata of a single node, which joining would drop".to_owned());
    }
    match shared.store.standing().quorum.filter(|own| *own != envelope.quorum) {
        Some(own) => Err(format!("it is in another quorum, {}", TopicId(own.0))),
        None => check_cluster_id(Some(&envelope.cluster_id)).map_err(|error| error.fault),
    }
}

async fn dispatch<P: Platform>(
    shared: &Arc<Shared<P>>,
    connection: ConnectionId,
    envelope: Envelope,
    rpc: Rpc,
) -> Outcome {
    note_calling_member(shared, &envelope);
    fork::check(shared, &envelope, &rpc)?;
    check(shared, &envelope)?;
    if shared.raft.get().is_none() {
        let (task, cluster_id, quorum) =
            (shared.clone(), envelope.cluster_id.clone(), envelope.quorum);
        let join = async move {
            if let Err(error) = member::join(&task, cluster_id, quorum).await {
                task.fail(error);
            }
        };
        shared.detach(join).await;
        check(shared, &envelope)?;
    }
    let raft = shared.raft.get().ok_or_else(|| stopped(()))?;
    restart::admit(shared, &rpc).await?;
    if matches!(rpc, Rpc::Append(..) | Rpc::Heartbeat(..) | Rpc::Piece(..)) {
        note_contact(shared, connection, rpc.vote());
        note_commit(shared, &rpc);
    }
    let voted =
        |it: VoteResponse<Config<P>>| Reply::Voted(it.vote, it.last_log_id, it.vote_granted);
    match rpc {
        Rpc::Vote(vote, last_log_id, is_transfer) => {
            // Only the leader of the previous term can have asked the candidate to campaign.
            let is_previous = |own: &Vote| own.leader_id.term + 1 == vote.leader_id.term;
            let leadership_transfer_from =
                shared.store.vote().filter(|own| is_transfer && is_previous(own));
            let request = VoteRequest { vote, last_log_id, leadership_transfer_from };
            raft.vote(request).await.map(voted).map_err(stopped)
        }
        Rpc::PreVote(vote, last) => {
            raft.pre_vote(VoteRequest::new(vote, last)).await.map(voted).map_err(stopped)
        }
        Rpc::Append(vote, request) => {
            admit(shared, &request).await?;
            append::<P>(raft, vote, request).await
        }
        Rpc::Heartbeat(vote, request) => heartbeat::<P>(raft, vote, request).await,
        Rpc::Piece(vote, piece) => match assemble(shared, connection, piece)? {
            None => Ok(Reply::Accepted),
            Some(snapshot) => {
                let installed = install(shared.clone(), raft.clone(), vote, snapshot);
                shared.detach(installed).await.ok_or_else(|| stopped(()))?
            }
        },
        Rpc::Transfer(vote, to, last) => {
            let response = raft.handle_transfer_leader(TransferLeaderRequest::new(vote, to, last));
            response.await.map_err(stopped)?.map_err(|_| "it cannot take the leadership")?;
            Ok(Reply::Accepted)
        }
    }
}

/// A request for this node id, under any directory id, shows that its cluster has a quorum.
fn note_calling_member<P: Platform>(shared: &Shared<P>, envelope: &Envelope) {
    if shared.raft.get().is_none() && envelope.to.0.node == shared.own.id.node {
        shared.volatile().calling_member = Some(envelope.from.0.node);
    }
}

/// Noted on arrival, so that a request that waits for the disk cannot revive a dead leader.
fn note_contact<P: Platform>(shared: &Shared<P>, connection: ConnectionId, vote: Vote) {
    if vote.leader_id.term >= shared.view().term {
        let mut volatile = shared.volatile();
        volatile.contact = Some(Contact { vote, at: shared.instant() });
        volatile.leader_connections.insert(connection);
    }
}

/// A leader knows the quorum's commit index only once it has committed in its own term.
fn note_commit<P: Platform>(shared: &Shared<P>, rpc: &Rpc) {
    let (Rpc::Append(vote, append) | Rpc::Heartbeat(vote, append)) = rpc else { return };
    let term = vote.leader_id.term;
    if let Some(committed) = append.committed.filter(|it| it.leader_id.term == term)
        && term >= shared.view().term
    {
        shared.volatile().first_commit.get_or_insert(committed.index);
    }
}

/// A full disk refuses the request; another error stops the controller.
fn disk_error<P: Platform>(shared: &Shared<P>, error: &io::Error) -> String {
    if error.kind() != io::ErrorKind::StorageFull {
        shared.fail(QuorumError::io(error));
    }
    format!("it cannot write its quorum directory: {error}")
}

async fn admit<P: Platform>(shared: &Shared<P>, request: &Append) -> Result<(), String> {
    let (store, entries) = (shared.store.clone(), request.entries.len());
    let bytes = request.entries.iter().filter_map(batch_of).map(Bytes::len).sum();
    if entries == 0 {
        return Ok(());
    }
    let admitted = shared.detach(async move { store.admit(entries, bytes).await }).await;
    admitted.ok_or_else(|| stopped(()))?.map_err(|error| disk_error(shared, &error))
}

async fn append<P: Platform>(raft: &Raft<P>, vote: Vote, request: Append) -> Outcome {
    let Append { previous: prev_log_id, committed: leader_commit, entries } = request;
    let request = AppendEntriesRequest { vote, prev_log_id, entries, leader_commit };
    Ok(match raft.append_entries(request).await.map_err(stopped)? {
        Ok(_) => Reply::Accepted,
        Err(AppendError::Conflict { .. }) => Reply::Conflict,
        Err(AppendError::HigherVote(higher)) => Reply::HigherVote(higher),
    })
}

/// openraft responds to a heartbeat only when all earlier entries are durable, so a slow disk would
/// end the leader's lease. The leader counts no entry by that response, so it is sent as soon as
/// openraft has taken the heartbeat and still follows its sender.
async fn heartbeat<P: Platform>(raft: &Raft<P>, vote: Vote, request: Append) -> Outcome {
    let follows = async {
        let (sender, receiver) = oneshot::channel();
        let asked = raft.external_request(move |state| {
            sender.send(*state.vote_ref() == vote).unwrap_or(());
        });
        asked.await.is_ok() && receiver.await.unwrap_or(false)
    };
    tokio::select! {
        biased;
        outcome = append::<P>(raft, vote, request) => outcome,
        true = follows => Ok(Reply::Accepted),
    }
}

/// Adds a piece to the incoming snapshot, and returns the snapshot after its last piece.
fn assemble<P: Platform>(
    shared: &Shared<P>,
    connection: ConnectionId,
    mut piece: Piece,
) -> Result<Option<Snapshot>, String> {
    let mut volatile = shared.volatile();
    let earlier = volatile.incoming.take_if(|(from, last, file)| {
        let is_same = last.meta == piece.meta && (last.id, last.length) == (piece.id, piece.length);
        *from == connection && is_same && file.len() as u64 == piece.position
    });
    let mut file = match earlier {
        Some((_, _, file)) => file,
        None if piece.position == 0 => Vec::new(),
        None => return Err("it lacks the earlier pieces of the snapshot".to_owned()),
    };
    file.extend_from_slice(&std::mem::take(&mut piece.bytes));
    if (file.len() as u64) < piece.length {
        volatile.incoming = Some((connection, piece, file));
        return Ok(None);
    }
    file.shrink_to_fit();
    let snapshot = SnapshotFile { id: piece.id, bytes: file.into(), image: None };
    Ok(Some(Snapshot { meta: piece.meta, snapshot }))
}

async fn install<P: Platform>(
    shared: Arc<Shared<P>>,
    raft: Raft<P>,
    vote: Vote,
    snapshot: Snapshot,
) -> Outcome {
    let snapshot = member::decoded(&shared, snapshot).await;
    let snapshot = snapshot.map_err(|why| format!("it cannot read the snapshot: {why}"))?;
    let installed = raft.install_full_snapshot(vote, snapshot.clone());
    let staged = shared.store.with_staged(&snapshot, installed).await;
    let response = staged.map_err(|error| disk_error(&shared, &error))?.map_err(stopped)?;
    // openraft confirms a snapshot that its log covers without waiting for that log's writes.
    shared.store.flush().await.map_err(stopped)?;
    Ok(if response.vote == vote { Reply::Accepted } else { Reply::HigherVote(response.vote) })
}
