//! The encoding of requests and replies.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use corelog_core::file::SnapshotId;
use corelog_core::id::{LeaderEpoch, Offset};
use corelog_core::quorum::forming::{Member, NodeStatus, QuorumId, Stage};
use openraft::EntryPayload;

use super::{options, voter};
use crate::codec::seal;
use crate::message::{Append, Challenge, Envelope, Message, Piece, Reply, Rpc};
use crate::types::{Batch, Entry, LogId, Membership, SnapshotMeta, StoredMembership, Vote};

fn id(term: u64, index: u64) -> Option<LogId> {
    Some(LogId::new_term_index(term, index))
}

fn leader() -> Vote {
    Vote::new_committed(3, 1.into())
}

fn membership() -> Membership {
    Membership::from(BTreeMap::from([1, 2].map(|n| ((n as u64).into(), voter(n).endpoints))))
}

fn raft(rpc: Rpc) -> Message {
    let (cluster_id, quorum) = ("cluster".into(), QuorumId([7; 16]));
    Message::Raft(Envelope { cluster_id, quorum, from: 1.into(), to: 2.into() }, rpc)
}

fn append(previous: Option<LogId>, ids: &[(u64, u64)]) -> Append {
    let batch = EntryPayload::Normal(Batch(Bytes::from_static(b"batch")));
    let payloads = [EntryPayload::Blank, batch, EntryPayload::Membership(membership())];
    let entry = |((term, index), payload): (&(u64, u64), _)| Entry {
        log_id: LogId::new_term_index(*term, *index),
        payload,
    };
    Append { previous, committed: id(1, 1), entries: ids.iter().zip(payloads).map(entry).collect() }
}

fn piece(last_log_id: Option<LogId>, position: u64) -> Piece {
    let meta = SnapshotMeta {
        last_log_id,
        last_membership: StoredMembership::new(id(1, 0), membership()),
    };
    let id = SnapshotId { end: Offset(9), epoch: LeaderEpoch(1) };
    Piece { meta, id, length: 10, position, bytes: Bytes::from_static(b"piece") }
}

fn messages() -> Vec<Message> {
    let (node, endpoints) = (voter(1).id.node, voter(1).endpoints);
    let listed = Some(endpoints[0].1.clone());
    vec![
        Message::Challenge(Challenge { nonce: [8; 16], node, endpoints, listed }),
        Message::Proof([8; 16]),
        Message::Status(None),
        Message::Status(Some((voter(1), Some(QuorumId([7; 16]))))),
        raft(Rpc::Vote(Vote::new(3, 1.into()), id(2, 5), true)),
        raft(Rpc::PreVote(Vote::new(3, 1.into()), None)),
        raft(Rpc::Append(leader(), append(id(1, 4), &[(1, 5), (2, 6), (3, 7)]))),
        raft(Rpc::Heartbeat(leader(), append(None, &[]))),
        raft(Rpc::Piece(leader(), piece(id(2, 5), 5))),
        raft(Rpc::Transfer(leader(), 3.into(), id(3, 7))),
    ]
}

fn replies() -> Vec<Reply> {
    let member = Member {
        quorum: QuorumId([7; 16]),
        voters: vec![voter(1), voter(2)],
        epoch: LeaderEpoch(3),
        leader: Some(voter(2)),
        last_entry: (3, 7),
        can_campaign: true,
        is_campaigning: false,
    };
    let unformed = Stage::Unformed { voters: options(1).voters, has_foundation: true };
    let statuses = [unformed, Stage::Joining, Stage::Lost, Stage::Member(member)].map(|stage| {
        let (data_directory, cluster_id) = (Some(voter(9).id.directory), Some("cluster".into()));
        Reply::Status(NodeStatus { voter: voter(1), data_directory, cluster_id, stage })
    });
    let (voted, higher) = (Reply::Voted(leader(), id(2, 5), true), Reply::HigherVote(leader()));
    let others =
        [Reply::refused("é".repeat(5_000)), voted, Reply::Accepted, Reply::Conflict, higher];
    statuses.into_iter().chain(others).collect()
}

/// Checks that each truncation and each changed byte is refused. With a correct checksum, a
/// truncation is still refused and a changed byte does not panic.
fn check_damage(frame: &Bytes, decodes: impl Fn(Bytes) -> bool) {
    let body = frame.len() - 4;
    for at in 0..frame.len() {
        assert!(!decodes(frame.slice(..at)), "{at} bytes");
        let mut changed = BytesMut::from(&frame[..]);
        changed[at] ^= 0x81;
        assert!(!decodes(changed.clone().freeze()), "byte {at}");
        if at < body {
            assert!(!decodes(seal(BytesMut::from(&frame[..at]))), "{at} sealed bytes");
            decodes(seal(changed.split_to(body)));
        }
    }
}

#[test]
fn messages_and_replies_round_trip_and_damage_is_refused() {
    for message in messages() {
        let frame = message.frame(5);
        assert_eq!(frame[..10], [0x7d, 0, 0, 0, 0, 0, 0, 5, 0xff, 0xff]);
        assert_eq!(Envelope::peek(frame.clone()).is_some(), matches!(message, Message::Raft(..)));
        assert_eq!(Challenge::begins(frame.clone()), matches!(message, Message::Challenge(_)));
        assert_eq!(Message::of_frame(frame.clone()), (5, Ok(message)));
        check_damage(&frame, |frame| Message::of_frame(frame).1.is_ok());
    }
    for reply in replies() {
        let frame = reply.frame(5);
        assert!(Reply::of_frame(frame.clone(), 6).is_err());
        assert_eq!(Reply::of_frame(frame.clone(), 5), Ok(reply));
        check_damage(&frame, |frame| Reply::of_frame(frame, 5).is_ok());
    }
}

#[test]
fn a_request_that_openraft_would_panic_on_is_refused() {
    let rows = [
        Rpc::Vote(leader(), None, false),
        Rpc::Vote(Vote::new(u64::MAX, 1.into()), None, false),
        Rpc::Append(Vote::new(3, 1.into()), append(None, &[])),
        Rpc::Append(Vote::new_committed(3, 2.into()), append(None, &[])),
        Rpc::Append(leader(), append(None, &[(1, 0)])),
        Rpc::Append(leader(), append(id(1, 4), &[(1, 6)])),
        Rpc::Append(leader(), append(id(2, 4), &[(1, 5)])),
        Rpc::Append(leader(), append(id(1, 4), &[(4, 5)])),
        Rpc::Append(leader(), append(id(1, u64::MAX), &[])),
        Rpc::Heartbeat(leader(), append(id(1, 4), &[(1, 5)])),
        Rpc::Piece(leader(), piece(None, 0)),
        Rpc::Piece(leader(), piece(id(4, 5), 0)),
        Rpc::Piece(leader(), piece(id(2, 5), u64::MAX)),
    ];
    for rpc in rows {
        assert!(Message::of_frame(raft(rpc.clone()).frame(0)).1.is_err(), "{rpc:?}");
    }
}

#[test]
fn a_status_whose_cluster_id_cannot_be_stored_is_refused() {
    for (length, fits) in [(255, true), (256, false)] {
        let (cluster_id, stage) = (Some("c".repeat(length).into()), Stage::Joining);
        let status = NodeStatus { voter: voter(1), data_directory: None, cluster_id, stage };
        assert_eq!(Reply::of_frame(Reply::Status(status).frame(5), 5).is_ok(), fits, "{length}");
    }
}

#[test]
fn a_later_version_is_refused_with_its_correlation_id() {
    let mut frame = BytesMut::from(&Message::Status(None).frame(5)[..]);
    frame[3] = 1;
    assert!(matches!(Message::of_frame(frame.freeze()), (5, Err(why)) if why.contains("version")));
}
