//! The files of a quorum directory, and their contents in the encoding of the codec.
//!
//! | File | Contents | Written |
//! |---|---|---|
//! | `identity` | `CLQI`, the format version, an [`Identity`], a CRC-32C | Once |
//! | `state` | A commit of one sector, at the position 2^64 - 1: a [`State`] | In place |
//! | `<number>.segment` | Sectors of the log, whose commits have [`Record`]s | In place |
//! | `<end>-<epoch>-<index>.checkpoint` | A snapshot (KIP-630) | Once |
//! | `<end>-<epoch>-<index>.mark` | A [`Mark`] and a CRC-32C | Once |
//! | `seed` | A single node's snapshot, until the quorum is formed | Once |
//!
//! A segment, a snapshot and a mark count only when the state names them, which it does only once
//! they are durable. So a missing file is noticed, and an unfinished one is ignored.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use corelog_core::file::SnapshotId;
use corelog_core::id::{LeaderEpoch, Timestamp};
use corelog_core::quorum::forming::QuorumId;
use corelog_core::quorum::voters::VoterId;

use super::sector::{SECTOR, Sealer};
use crate::codec::{Codec, Decoded, fields, seal, take, variants};
use crate::options::Founding;
use crate::types::{Entry, LogId, SnapshotMeta, Vote};

pub(super) const IDENTITY: &str = "identity";
pub(super) const STATE: &str = "state";
pub(super) const FOUNDATION: &str = "seed";
pub(super) const SUFFIXES: [&str; 3] = [".segment", ".checkpoint", ".mark"];

pub(super) const MAGIC: [u8; 4] = *b"CLQI";
pub(super) const VERSION: u16 = 1;

/// The most bytes of a cluster id, with which the state still fits in a sector.
pub(crate) const MAX_CLUSTER_ID_BYTES: usize = 255;

const STATE_POSITION: u64 = u64::MAX;

pub(super) fn segment_name(number: u64) -> String {
    format!("{number:020}.segment")
}

/// The properties of a directory that never change.
#[derive(Clone, Debug)]
pub(crate) struct Identity {
    pub(crate) id: VoterId,
    pub(super) segment_sectors: u64,
    pub(crate) founding: Founding,
    pub(crate) features: Vec<(Arc<str>, i16)>,
    pub(crate) foundation: Option<FoundationFile>,
}
fields!(Identity: id, segment_sectors, founding, features, foundation);
variants!(Founding: 0 => Together, 1 => Listed(a), 2 => Alone, 3 => Never);

/// The fields of a foundation that its file lacks, and the file's CRC-32C.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FoundationFile {
    pub(crate) id: SnapshotId,
    pub(crate) timestamp: Timestamp,
    pub(crate) epoch: LeaderEpoch,
    pub(super) checksum: u32,
}
fields!(FoundationFile: id, timestamp, epoch, checksum);

/// A node's relation to its cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Standing {
    pub(crate) cluster_id: Option<Arc<str>>,
    pub(crate) quorum: Option<QuorumId>,
    /// Whether the cluster has had a quorum without this identity. With a `quorum`: whether the
    /// cluster has a history that this directory contradicts, so that it must not be used.
    pub(crate) is_lost: bool,
}
fields!(Standing: cluster_id, quorum, is_lost);

/// Everything that changes, except the entries.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct State {
    pub(super) standing: Standing,
    /// Never committed: a restarted leader campaigns again.
    pub(super) vote: Option<Vote>,
    pub(super) purged: Option<LogId>,
    pub(super) snapshot: Option<MarkId>,
    /// The position of the commit with the first entry that is not purged.
    pub(super) start: u64,
    /// A position up to which the commits are known to be durable.
    pub(super) end: u64,
    /// The number after that of the last segment.
    pub(super) segments: u64,
    /// The position after the last torn commit that a start has found.
    pub(super) torn_end: u64,
}
fields!(State: standing, vote, purged, snapshot, start, end, segments, torn_end);

/// The name of a snapshot and of its mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MarkId {
    pub(super) snapshot: SnapshotId,
    pub(super) index: u64,
}
fields!(MarkId: snapshot, index);

/// A snapshot's place in the Raft log, and its file's CRC-32C.
pub(super) struct Mark {
    pub(super) id: MarkId,
    pub(super) meta: SnapshotMeta,
    pub(super) checksum: u32,
}
fields!(Mark: id, meta, checksum);

/// A change of the log.
pub(super) enum Record {
    Append(Entry),
    /// Removes the entries from this index on.
    Truncate(u64),
}
variants!(Record: 0 => Append(a), 1 => Truncate(a));

impl Identity {
    pub(super) fn file(&self) -> Bytes {
        let mut out = BytesMut::new();
        (MAGIC, VERSION).put(&mut out);
        self.put(&mut out);
        seal(out)
    }

    pub(super) fn sealer(&self) -> Sealer {
        Sealer::new(self.id.directory)
    }
}

impl State {
    pub(super) fn file(&self, sealer: Sealer) -> Bytes {
        let mut out = BytesMut::new();
        self.put(&mut out);
        let file = sealer.commit(STATE_POSITION, &out.freeze());
        assert_eq!(file.len(), SECTOR, "the state fits in one sector");
        file
    }

    pub(super) fn of_file(file: Bytes, sealer: Sealer) -> Decoded<State> {
        State::decode(take(&mut sealer.check(STATE_POSITION, file)?.payload)?)
    }
}

impl MarkId {
    /// The names of the snapshot and of the mark.
    pub(super) fn names(self) -> [String; 2] {
        let SnapshotId { end, epoch } = self.snapshot;
        let stem = format!("{:020}-{:010}-{}", end.0, epoch.0, self.index);
        [format!("{stem}.checkpoint"), format!("{stem}.mark")]
    }
}

impl Mark {
    pub(super) fn file(&self) -> Bytes {
        let mut out = BytesMut::new();
        self.put(&mut out);
        seal(out)
    }
}
