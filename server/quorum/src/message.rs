//! The requests between controllers, under a private API key of the controller listener.
//!
//! A request has Kafka's header of version 1, a [`Message`] and a CRC-32C of both. A response has
//! the correlation id, a [`Reply`] and a CRC-32C. [`Reply::Refused`] is the same in all versions.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use corelog_core::file::SnapshotId;
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::BrokerId;
use corelog_core::quorum::forming::{Member, NodeStatus, QuorumId, Stage};
use corelog_core::quorum::voters::Voter;

use crate::codec::{Codec, Decoded, fields, require, seal, split, take, unseal, variants};
use crate::store::check_cluster_id;
use crate::types::{Endpoints, Entry, LogId, NodeId, SnapshotMeta, Vote};

pub(crate) const API_KEY: i16 = 32_000;
const VERSION: i16 = 0;

/// The most bytes of a batch, and of a request.
pub(crate) const MAX_BATCH_BYTES: usize = 64 << 20;
pub(crate) const MAX_REQUEST_BYTES: usize = MAX_BATCH_BYTES + (2 << 20);

/// The most bytes of a response.
pub(crate) const MAX_REPLY_BYTES: usize = 1 << 20;

/// The start of the refusal of a sender that lacks CLUSTER_ACTION.
const DENIED: &str = "it denies the request: ";

/// The most bytes of a snapshot.
const MAX_SNAPSHOT_BYTES: u64 = 4 << 30;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Message {
    /// Asks for the status. A node without a leader names itself, and its quorum if it has one.
    Status(Option<(Voter, Option<QuorumId>)>),
    Raft(Envelope, Rpc),
    /// Asks for a proof, and is answered after it.
    Challenge(Challenge),
    /// Returns the nonce of a challenge, on a connection that the challenged node has opened.
    Proof(Nonce),
    /// Asks the leader to put the sender in place of the voter with its node id; with `true`, also
    /// to add it if there is none.
    Join(Voter, bool),
}
variants!(Message: 0 => Status(a), 1 => Raft(a, b), 2 => Challenge(a), 3 => Proof(a),
    4 => Join(a, b));

pub(crate) type Nonce = [u8; 16];

/// Begins a nonce that names its challenger. The nonces of earlier releases are all random.
const NAMED: &[u8] = b"node";

/// A nonce that no other node can put into a challenge of its own, to have it proved.
pub(crate) fn named_nonce(mut random: Nonce, challenger: BrokerId) -> Nonce {
    random[..4].copy_from_slice(NAMED);
    random[4..8].copy_from_slice(&challenger.0.to_be_bytes());
    random
}

/// A nonce, and the node to return it to.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Challenge {
    pub(crate) nonce: Nonce,
    pub(crate) node: BrokerId,
    /// Its advertised listeners.
    pub(crate) endpoints: Endpoints,
    /// Its address in its own `controller.quorum.voters`.
    pub(crate) listed: Option<Address>,
}
fields!(Challenge: nonce, node, endpoints, listed);

/// The sender and the addressee of an [`Rpc`].
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Envelope {
    pub(crate) cluster_id: Arc<str>,
    pub(crate) quorum: QuorumId,
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
}
fields!(Envelope: cluster_id, quorum, from, to);

/// A request of the consensus protocol, each with the sender's vote.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Rpc {
    /// With the candidate's last entry, and whether the leader has asked it to campaign.
    Vote(Vote, Option<LogId>, bool),
    PreVote(Vote, Option<LogId>),
    Append(Vote, Append),
    /// An append without entries, whose response renews the lease and acknowledges no entry.
    Heartbeat(Vote, Append),
    Piece(Vote, Piece),
    /// With the next leader, and the last entry that it needs.
    Transfer(Vote, NodeId, Option<LogId>),
}
variants!(Rpc: 0 => Vote(a, b, c), 1 => PreVote(a, b), 2 => Append(a, b), 3 => Heartbeat(a, b),
    4 => Piece(a, b), 5 => Transfer(a, b, c));

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Append {
    pub(crate) previous: Option<LogId>,
    pub(crate) committed: Option<LogId>,
    pub(crate) entries: Vec<Entry>,
}
fields!(Append: previous, committed, entries);

/// A part of a snapshot. The parts come in order, on one connection.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Piece {
    pub(crate) meta: SnapshotMeta,
    pub(crate) id: SnapshotId,
    pub(crate) length: u64,
    pub(crate) position: u64,
    pub(crate) bytes: Bytes,
}
fields!(Piece: meta, id, length, position, bytes);

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Reply {
    /// The request was not processed, for this reason.
    Refused(Arc<str>),
    Status(NodeStatus),
    /// The voter's vote and last entry, and whether it grants the request.
    Voted(Vote, Option<LogId>, bool),
    Accepted,
    /// The follower lacks the entry before those of an append.
    Conflict,
    HigherVote(Vote),
}
variants!(Reply: 0 => Refused(a), 1 => Status(a), 2 => Voted(a, b, c), 3 => Accepted,
    4 => Conflict, 5 => HigherVote(a));

fields!(NodeStatus: voter, data_directory, cluster_id, stage);
variants!(Stage: 0 => Unformed { voters, has_foundation }, 1 => Joining, 2 => Lost, 3 => Member(a));
fields!(Member: quorum, voters, epoch, leader, last_entry, can_campaign, is_campaigning);

/// Reads Kafka's request header, and returns the correlation id and the version.
fn take_header(frame: &mut Bytes) -> Decoded<(i32, i16)> {
    require(i16::take(frame)? == API_KEY, "it has another API key")?;
    let (version, correlation) = take(frame)?;
    let client_id = usize::try_from(i16::take(frame)?).unwrap_or(0);
    split(frame, client_id)?;
    Ok((correlation, version))
}

impl Message {
    pub(crate) fn frame(&self, correlation: i32) -> Bytes {
        let mut out = BytesMut::new();
        ((API_KEY, VERSION), correlation).put(&mut out);
        out.put_i16(-1);
        self.put(&mut out);
        seal(out)
    }

    /// A request for the status that exceeds a jumbo frame. Every release skips its client id.
    pub(crate) fn large_probe() -> Bytes {
        const PADDING: u16 = 10_000;
        let mut out = BytesMut::new();
        ((API_KEY, VERSION), 0_i32).put(&mut out);
        out.put_u16(PADDING);
        out.put_bytes(b' ', PADDING.into());
        Message::Status(None).put(&mut out);
        seal(out)
    }

    /// The node id under which a request is sent. Entries are not decoded.
    pub(crate) fn sender(frame: &Bytes) -> Option<BrokerId> {
        if let Some(envelope) = Envelope::peek(frame.clone()) {
            return Some(envelope.from.0.node);
        }
        match Message::of_frame(frame.clone()).1.ok()? {
            Message::Raft(envelope, _) => Some(envelope.from.0.node),
            Message::Status(Some((voter, _))) | Message::Join(voter, _) => Some(voter.id.node),
            Message::Challenge(challenge) => Some(challenge.node),
            Message::Status(None) | Message::Proof(_) => None,
        }
    }

    /// The correlation id of a request, and its message.
    pub(crate) fn of_frame(frame: Bytes) -> (i32, Decoded<Message>) {
        let (correlation, version) = take_header(&mut frame.clone()).unwrap_or((0, VERSION));
        let decode = || {
            require(version == VERSION, "its version is not supported; upgrade the addressee")?;
            let mut body = unseal(frame)?;
            take_header(&mut body)?;
            let message = Message::decode(body)?;
            if let Message::Raft(envelope, rpc) = &message {
                rpc.check(envelope)?;
            }
            if let Message::Challenge(Challenge { nonce, node, .. }) = &message {
                let is_own = !nonce.starts_with(NAMED) || *nonce == named_nonce(*nonce, *node);
                require(is_own, "its nonce is that of another node")?;
            }
            Ok(message)
        };
        (correlation, decode())
    }
}

impl Challenge {
    /// Whether these are the first bytes of a challenge.
    pub(crate) fn begins(mut prefix: Bytes) -> bool {
        take_header(&mut prefix).is_ok() && u8::take(&mut prefix) == Ok(2)
    }
}

impl Envelope {
    /// Whether a refusal comes from another node than the addressee, and not merely from another
    /// directory of that node. All releases word these refusals alike.
    pub(crate) fn is_misdelivered(&self, refusal: &str) -> bool {
        let node = refusal.strip_prefix("it is node ").and_then(|rest| rest.split(' ').next());
        node.is_some_and(|node| node.parse() != Ok(self.to.0.node.0))
            || refusal.starts_with("it belongs to cluster ")
    }

    /// The envelope in the first bytes of a request.
    pub(crate) fn peek(mut prefix: Bytes) -> Option<Envelope> {
        take_header(&mut prefix).ok()?;
        (u8::take(&mut prefix) == Ok(1)).then(|| take(&mut prefix).ok())?
    }
}

impl Rpc {
    pub(crate) fn vote(&self) -> Vote {
        let (Rpc::Vote(vote, ..)
        | Rpc::PreVote(vote, _)
        | Rpc::Append(vote, _)
        | Rpc::Heartbeat(vote, _)
        | Rpc::Piece(vote, _)
        | Rpc::Transfer(vote, ..)) = self;
        *vote
    }

    /// Checks the properties of a request that openraft asserts.
    fn check(&self, envelope: &Envelope) -> Decoded<()> {
        let vote = self.vote();
        let is_own = vote.leader_id.voted_for == envelope.from && envelope.from != envelope.to;
        let is_election = matches!(self, Rpc::Vote(..) | Rpc::PreVote(..));
        require(is_own && vote.committed != is_election, "its vote does not fit its sender")?;
        let is_known =
            |id: Option<LogId>| id.is_some_and(|id| *id.leader_id <= vote.leader_id.term);
        match self {
            Rpc::Vote(..) | Rpc::PreVote(..) | Rpc::Transfer(..) => Ok(()),
            Rpc::Heartbeat(_, append) if !append.entries.is_empty() => Err("it has entries"),
            Rpc::Append(_, append) | Rpc::Heartbeat(_, append) => {
                // Index 0 is the foundation, so every entry has one before it.
                let mut last = append.previous;
                for Entry { log_id, .. } in &append.entries {
                    let follows = |last: LogId| last.index + 1 == log_id.index && last < *log_id;
                    require(last.is_some_and(follows), "its entries are not consecutive")?;
                    last = Some(*log_id);
                }
                require(last.is_none() || is_known(last), "an entry is from a later term")
            }
            Rpc::Piece(_, piece) => {
                let (last, membership) =
                    (piece.meta.last_log_id, piece.meta.last_membership.log_id());
                let fits = is_known(last) && membership.is_some() && *membership <= last;
                require(fits, "its snapshot's entries are out of order")?;
                require(piece.length <= MAX_SNAPSHOT_BYTES, "its snapshot has more than 4 GiB")?;
                let end = piece.position.saturating_add(piece.bytes.len() as u64);
                require(end <= piece.length, "it ends beyond its snapshot")
            }
        }
    }
}

impl Reply {
    pub(crate) fn refused(reason: impl ToString) -> Reply {
        let reason = reason.to_string();
        Reply::Refused(reason[..reason.floor_char_boundary(1024)].into())
    }

    /// The response to the request that begins with `prefix`, whose sender is not authorized.
    pub(crate) fn deny(mut prefix: Bytes, why: &str) -> Bytes {
        let (correlation, _) = take_header(&mut prefix).unwrap_or((0, VERSION));
        Reply::refused(format!("{DENIED}{why}")).frame(correlation)
    }

    /// The node id that a response claims.
    pub(crate) fn sender(frame: &Bytes) -> Option<BrokerId> {
        match <(i32, Reply)>::decode(unseal(frame.clone()).ok()?).ok()? {
            (_, Reply::Status(status)) => Some(status.voter.id.node),
            _ => None,
        }
    }

    /// The reason in a response of [`deny`](Self::deny).
    pub(crate) fn denial(frame: &Bytes) -> Option<String> {
        // The tag of `Refused` follows the correlation id.
        frame.get(4).filter(|tag| **tag == 0)?;
        match <(i32, Reply)>::decode(unseal(frame.clone()).ok()?).ok()? {
            (_, Reply::Refused(why)) if why.starts_with(DENIED) => {
                Some(why.replace(char::is_control, " "))
            }
            _ => None,
        }
    }

    pub(crate) fn frame(&self, correlation: i32) -> Bytes {
        let mut out = BytesMut::new();
        correlation.put(&mut out);
        self.put(&mut out);
        seal(out)
    }

    pub(crate) fn of_frame(frame: Bytes, correlation: i32) -> Decoded<Reply> {
        let (found, reply) = <(i32, Reply)>::decode(unseal(frame)?)?;
        if let Reply::Status(status) = &reply {
            // A node without a cluster id stores that of a status.
            let fits = check_cluster_id(status.cluster_id.as_deref()).is_ok();
            require(fits, "its cluster id is too long")?;
        }
        require(found == correlation, "it has another correlation id").map(|()| reply)
    }
}
