//! Read-only views of the frames between controllers, for the simulator's checks and traces.

use std::fmt;

use bytes::Bytes;
use corelog_core::quorum::forming::QuorumId;
use corelog_core::quorum::voters::VoterId;

use crate::codec::{Decoded, take};
use crate::message::{Message, Reply, Rpc};
use crate::types::LogId;

/// A request of the consensus protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftRequest {
    /// The sender's quorum.
    pub quorum: QuorumId,
    /// The sender.
    pub from: VoterId,
    /// The addressee.
    pub to: VoterId,
    /// The sender's term.
    pub term: u64,
    /// The kind of the request.
    pub kind: Kind,
}

/// The kind of a [`RaftRequest`]. An entry is named by its term and its index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A candidate asks for a vote.
    Vote,
    /// A node asks whether it would get one.
    PreVote,
    /// Entries up to this one.
    Append(Option<(u64, u64)>),
    /// A heartbeat.
    Heartbeat,
    /// A piece of a snapshot. The last piece has the snapshot's last entry.
    Piece(Option<(u64, u64)>),
    /// A hand-over of the leadership.
    Transfer,
}

/// The gist of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The request was not processed.
    Refused,
    /// The vote is not granted, the log conflicts, or the addressee has a higher term.
    Rejected,
    /// The request has succeeded.
    Accepted,
}

/// The request in a frame, unless that asks for the status or is malformed.
#[must_use]
pub fn raft_request(frame: Bytes) -> Option<RaftRequest> {
    let Ok(Message::Raft(envelope, rpc)) = Message::of_frame(frame).1 else { return None };
    let entry = |id: Option<LogId>| id.map(|id| (id.leader_id.term, id.index));
    let kind = match &rpc {
        Rpc::Vote(..) => Kind::Vote,
        Rpc::PreVote(..) => Kind::PreVote,
        Rpc::Append(_, append) => {
            Kind::Append(entry(append.entries.last().map(|last| last.log_id).or(append.previous)))
        }
        Rpc::Heartbeat(..) => Kind::Heartbeat,
        Rpc::Piece(_, piece) => {
            let is_last = piece.position + piece.bytes.len() as u64 == piece.length;
            Kind::Piece(entry(piece.meta.last_log_id.filter(|_| is_last)))
        }
        Rpc::Transfer(..) => Kind::Transfer,
    };
    let (from, to, term) = (envelope.from.0, envelope.to.0, rpc.vote().leader_id.term);
    Some(RaftRequest { quorum: envelope.quorum, from, to, term, kind })
}

fn reply(frame: &Bytes) -> Decoded<Reply> {
    Reply::of_frame(frame.clone(), take(&mut frame.clone())?)
}

/// The outcome in the frame of a response. A malformed one counts as a refusal.
#[must_use]
pub fn outcome(frame: &Bytes) -> Outcome {
    match reply(frame) {
        Err(_) | Ok(Reply::Refused(_)) => Outcome::Refused,
        Ok(Reply::Voted(_, _, false) | Reply::Conflict | Reply::HigherVote(_)) => Outcome::Rejected,
        Ok(Reply::Voted(_, _, true) | Reply::Accepted | Reply::Status(_)) => Outcome::Accepted,
    }
}

/// Shows the frame of a request or of a response in one line.
pub struct Shown<'a>(pub &'a Bytes);

impl fmt::Debug for Shown<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(RaftRequest { term, kind, .. }) = raft_request(self.0.clone()) {
            return write!(f, "{kind:?} in term {term}");
        }
        match (Message::of_frame(self.0.clone()).1, reply(self.0)) {
            (Ok(Message::Join(..)), _) => f.write_str("Join"),
            (Ok(_), _) => f.write_str("Status"),
            (_, Ok(Reply::Status(status))) => match status.member() {
                None => status.stage.fmt(f),
                Some(it) => {
                    let leader = it.leader.as_ref().map(|leader| leader.id.node.0);
                    let flags = (it.can_campaign, it.is_campaigning);
                    write!(
                        f,
                        "epoch {} leader {leader:?} {:?} {flags:?}",
                        it.epoch.0, it.last_entry
                    )
                }
            },
            (_, Ok(Reply::Voted(vote, _, granted))) => write!(f, "Voted {granted} {vote}"),
            (_, Ok(Reply::HigherVote(vote))) => write!(f, "HigherVote {vote}"),
            (_, Ok(reply)) => reply.fmt(f),
            (_, Err(fault)) => f.write_str(fault),
        }
    }
}
