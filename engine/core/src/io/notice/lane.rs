//! Notices about followers.

use std::ops::Range;

use crate::id::{LeaderEpoch, Offset, TopicPartition};
use crate::io::append_error::AppendError;
use crate::io::failure::Failure;
use crate::io::notice::remote::Stall;
use crate::io::peer::{PeerError, PeerFailure};
use crate::log::ReadError;
use crate::metadata::image::Address;
use crate::metadata::record::BrokerId;
use crate::record::FrameError;

/// What an operator should do about [`LaneNotice::LinkBroken`].
pub const NEW_LINK_REMEDY: &str = "wait: if that broker has just failed, it is fenced soon";

/// What an operator should do about [`LaneNotice::LinkStaysBroken`].
pub const LINK_REMEDY: &str = "if that broker runs, check the firewall, the routes and the MTU \
    between the two brokers, and advertised.listeners; writes with acks=all fail where too few \
    replicas reach any leader";

/// A notice about followers. The core bounds their rate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LaneNotice {
    /// Something has happened to a follower of this leader.
    Follower(TopicPartition, BrokerId, FollowerEvent),
    /// A follower must truncate these offsets, which were committed, and has kept their bytes.
    Kept(TopicPartition, Range<Offset>),
    /// The same for offsets above its high watermark that it may have acknowledged as a leader.
    KeptUnreplicated(TopicPartition, Range<Offset>),
    /// A leader has kept these offsets aside, which the source of its mirror lacks.
    SetAside(TopicPartition, Range<Offset>),
    /// It cannot keep them, and does not truncate yet.
    NotKept(TopicPartition, Failure),
    /// Requests to a leader fail.
    Unreachable(BrokerId, Address, PeerFailure),
    /// An unfenced broker responds neither to fetches nor to probes.
    LinkBroken(BrokerId, Address, PeerFailure),
    /// The link is still broken after the time in which a dead broker is fenced.
    LinkStaysBroken(BrokerId, Address, PeerFailure),
    /// The metadata have no address of a leader for the inter-broker listener.
    NoAddress(BrokerId, String),
    /// A leader responds again.
    Reachable(BrokerId),
    /// So many notices were dropped.
    Suppressed(u64),
}

/// See [`LaneNotice::Follower`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FollowerEvent {
    /// Records that the leader does not have were removed.
    Truncated {
        /// The log end offset before.
        from: Offset,
        /// The log end offset now.
        to: Offset,
        /// The high watermark before.
        high_watermark: Offset,
    },
    /// The log was dropped, because it ended below the leader's first local offset.
    Restarted {
        /// The log end offset before.
        from: Offset,
        /// The log start offset now.
        at: Offset,
    },
    /// The log was dropped, because it ended below the leader's purged offset, or because damage
    /// below the leader's log start offset prevented a truncation.
    Rebuilding {
        /// The log end offset before.
        from: Offset,
    },
    /// The follower retries after a backoff.
    Retrying(FollowerFault),
    /// It has stopped until the partition's metadata change.
    Failed(FollowerFault),
}

/// Why a follower makes no progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FollowerFault {
    /// The leader responds with an error.
    Refused(PeerError),
    /// The bytes that follow this offset are no batch.
    Malformed(Offset, FrameError),
    /// The batch that follows this offset does not match its CRC.
    Damaged(Offset),
    /// A batch cannot follow the log end offset.
    Misplaced {
        /// The log end offset.
        end: Offset,
        /// The batch's base offset.
        base: Offset,
        /// Its last offset.
        last: Offset,
        /// Its leader epoch.
        epoch: LeaderEpoch,
    },
    /// The leader rejects the log end offset, and its offsets call for no truncation.
    Rejected(Offset),
    /// The log does not take a batch.
    Unappended(AppendError),
    /// The log cannot be truncated.
    Untruncated(ReadError),
    /// The log ends below the leader's local start, and cannot restart from the store.
    NoRestartState(Box<Stall>),
}
