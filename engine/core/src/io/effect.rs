//! Everything a shard can want done: one struct of vectors, so that one function of the driver can
//! order them. The driver carries out each and reports it with an [`Event::Done`], except where it
//! says otherwise.
//!
//! [`Event::Done`]: crate::io::event::Event::Done

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use corelog_mem::SlabSlice;

use crate::file::{RescueFile, SegmentId, SnapshotId};
use crate::group::history::Rebalance;
use crate::group::name::GroupId;
use crate::id::{DirectoryIndex, EffectId, Offset, ProducerId, ShardId, Ticket, TopicPartition};
use crate::io::dead_letters::DeadLetterNotice;
use crate::io::disk::DiskFull;
use crate::io::event::{Failure, FileName};
use crate::io::handover::PinNotice;
use crate::io::job::RunJob;
use crate::io::message::Message;
use crate::io::notice::ClusterNotice;
use crate::io::notice::observer::ObserverNotice;
use crate::io::notice::remote::RemoteNotice;
use crate::io::notice::repair::RepairNotice;
use crate::io::peer::SendToPeer;
use crate::io::remote::StoreRequest;
use crate::io::request::Reply;
use crate::io::verify::DamageNotice;
use crate::journal::commit::Seq;
use crate::limits::Limit;
use crate::log::{Allocation, Expired, FileLease, KeptRecords, Lack, Outline, Pages};
use crate::metadata::Image;
use crate::placement::Owners;
use crate::placement::load::{ConnectionId, Plan};

/// What one turn wants done. Reused between turns: the driver drains the vectors.
///
/// Order of carrying out: `journal`, `segments`, `files`, `reads`, `indexes`, `jobs`, `peers`,
/// `remote`, `messages`, `replies`, `notices`. No effect depends on another of the same turn;
/// whatever must come after a completion is only wanted once that completion has been reported.
#[derive(Debug, Default)]
pub struct Effects {
    /// Commits to write.
    pub journal: Vec<WriteJournal>,
    /// Segment bytes to write. For each segment at most one is in flight that is not durable when
    /// it is reported, and none of the same blocks.
    pub segments: Vec<WriteSegment>,
    /// What changes names, sizes and manifests, and the barrier. Carried out one after the other,
    /// in the order given, across turns too.
    pub files: Vec<FileEffect>,
    /// Bytes to read back.
    pub reads: Vec<ReadFile>,
    /// Index files to read back.
    pub indexes: Vec<ReadIndex>,
    /// What is to be worked out elsewhere.
    pub jobs: Vec<RunJob>,
    /// Requests to other brokers and to controllers.
    pub peers: Vec<SendToPeer>,
    /// Requests to the object store.
    pub remote: Vec<StoreRequest>,
    /// To other shards; first in, first out for each target.
    pub messages: Vec<(ShardId, Message)>,
    /// To connections of this shard. Not reported done.
    pub replies: Vec<(Ticket, Reply)>,
    /// Connections of this shard that are to move to another. Not reported done.
    pub handoffs: Vec<(ConnectionId, ShardId)>,
    /// To the operator. Not reported done.
    pub notices: Vec<Notice>,
    /// The metadata that this shard now goes by. Not reported done.
    pub published: Option<Arc<Image>>,
    /// The owners that this shard now routes by. Not reported done.
    pub owners: Option<Owners>,
}

/// Writes one commit, O_DIRECT|O_DSYNC, into a recycled file. Memory, position and length are whole
/// blocks. Reported `Done` only when every byte is on disk; a short write is a failure.
#[derive(Clone, Debug)]
pub struct WriteJournal {
    /// Reported back.
    pub id: EffectId,
    /// Which of this shard's journal files.
    pub slot: u16,
    /// Bytes from the start of the file.
    pub at: u64,
    /// The commit.
    pub bytes: SlabSlice,
}

/// When what is written to a segment is on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// After the next barrier.
    AtBarrier,
    /// When it is reported (fdatasync). Its file was allocated before, and nothing else is written
    /// to the same blocks meanwhile; blocks before may still be missing. This commit refers to it,
    /// and is complete only with all its other writes and those of earlier commits.
    Durable(Seq),
}

/// Writes whole blocks of a segment with O_DIRECT, creating the file and its directories when they
/// are missing. Reported `Done` only when every byte was taken.
#[derive(Clone, Debug)]
pub struct WriteSegment {
    /// Reported back.
    pub id: EffectId,
    /// Which segment.
    pub segment: SegmentId,
    /// Bytes from the start of the file; whole blocks.
    pub at: u64,
    /// Consecutive pieces; each is whole blocks in memory and in length.
    pub bytes: Vec<SlabSlice>,
    /// Whether to wait until they are on disk.
    pub durability: Durability,
    /// Bytes that the file must have already; it is made if there need not be any, and the write is
    /// not [`Durability::Durable`].
    pub reach: u64,
}

/// Reads bytes of a segment back. Position and length need not be whole blocks.
#[derive(Debug)]
pub struct ReadFile {
    /// Reported back with [`Outcome::Read`](crate::io::event::Outcome::Read).
    pub id: EffectId,
    /// Which segment.
    pub segment: SegmentId,
    /// Bytes from the start of the file.
    pub at: u64,
    /// How many.
    pub len: u32,
}

/// Reads a segment's index file; answered `Read`, `Failed(Missing)` when there is none. In no
/// order with what `files` does to it, so that no reader waits for a barrier: what is read may be
/// half an index, which its checksum tells.
#[derive(Debug)]
pub struct ReadIndex {
    /// Reported back.
    pub id: EffectId,
    /// Which segment's.
    pub segment: SegmentId,
}

/// What the files thread does, in order.
#[derive(Debug)]
pub struct FileEffect {
    /// Reported back.
    pub id: EffectId,
    /// What to do.
    pub action: FileAction,
}

/// One act on files.
#[derive(Debug)]
pub enum FileAction {
    /// Creates the journal file of a slot, filled with zeros and synced, and opens it.
    FormatJournal(u16),
    /// Overwrites these whole blocks of a slot's journal file with zeros, durably. No commit is
    /// written to the file meanwhile.
    EraseJournal(u16, Range<u64>),
    /// Makes everything that was reported written durable: sizes, names, bytes (syncfs, and an
    /// fdatasync to learn of errors).
    Barrier,
    /// Appends to this shard's manifest of this start, durably (written and fdatasynced).
    AppendManifest(Bytes),
    /// Writes part of what will replace this shard's manifest into a temporary file, behind so many
    /// bytes; the first begins it anew. When it fails, that file goes.
    DraftManifest(u64, Bytes),
    /// The same with the last part, or the only one; then the manifest is replaced: sync, rename,
    /// directory sync.
    ReplaceManifest(u64, Bytes),
    /// Preallocates a segment's file, which extends it with zeros, and makes its name durable
    /// (fallocate; syncs of file and directories). Makes the file if it need not have a byte.
    /// It may overtake earlier actions, as a segment write does, but no later one overtakes it.
    Allocate(Allocation),
    /// Cuts a segment's file to this length. Durable at the next barrier.
    Truncate(SegmentId, u64),
    /// Truncates a closed segment's file to drop records that consumers may have been sent. The
    /// driver defers it while a socket references their pages; a start repeats it if it was lost.
    TruncateRecords(SegmentId, u64),
    /// Keeps bytes of a segment in `truncated/`, durably, as far as they can be read.
    KeepRecords(KeptRecords),
    /// Writes pages of a segment's index beside it, creating the file when it is missing. Durable
    /// at the next barrier. Derived: its loss costs a scan.
    WriteIndex(SegmentId, Pages),
    /// Removes a segment and its index. A missing file is no failure.
    RemoveSegment(SegmentId),
    /// The same for a segment that is still being read. Its name goes at once, but its file is
    /// neither truncated nor recycled while this lease is shared.
    DetachSegment(SegmentId, FileLease),
    /// Removes a partition's directory. A missing one is no failure.
    RemovePartition(TopicPartition),
    /// Keeps damaged files, or removes kept ones. A missing file is no failure.
    Quarantine(Quarantine),
    /// Makes a rescue file, with what a failed segment would not take: temporary file, sync,
    /// rename, directory sync.
    Rescue(RescueFile, Bytes),
    /// Removes one that no manifest names. A missing file is no failure.
    RemoveRescue(RescueFile),
    /// Makes a snapshot of the metadata, in the same way.
    WriteSnapshot(SnapshotId, Bytes),
    /// Removes one. A crash may bring it back.
    RemoveSnapshot(SnapshotId),
    /// Replaces a log's [start marker](crate::log::LogImage::start_marker). No barrier covers it.
    MarkStart(SegmentId),
    /// Replaces `registration.properties` in the metadata directory: temporary file, sync, rename,
    /// directory sync.
    WriteRegistration(Bytes),
}

/// See [`FileAction::Quarantine`].
#[derive(Clone, Debug)]
pub enum Quarantine {
    /// Gives a segment's file a second name, which only the operator removes.
    Segment(SegmentId),
    /// Moves the directory of an offline replica, and stores the log's outline with it.
    Replica(TopicPartition, Box<Outline>),
    /// The same with second names for the files of a log that is about to be dropped.
    Dropped(TopicPartition, Box<Outline>),
    /// Leaves to the operator the old segments with these offsets, which the leader has skipped.
    Skipped(TopicPartition, Range<Offset>),
    /// Removes the old segments that this new log replaces.
    Trim(TopicPartition, Box<Outline>),
    /// Removes the old logs that this complete log replaces, and leaves the others to the operator.
    Conclude(TopicPartition, Box<Outline>),
    /// Removes the old logs of a deleted or reassigned replica.
    Release(TopicPartition),
}

impl Quarantine {
    /// The place of the files, below the data directory.
    #[must_use]
    pub fn directory(&self) -> String {
        let (kind, partition) = match *self {
            Quarantine::Segment(segment) => ("skipped", segment.partition),
            Quarantine::Skipped(partition, _) => ("skipped", partition),
            Quarantine::Replica(partition, _)
            | Quarantine::Dropped(partition, _)
            | Quarantine::Trim(partition, _)
            | Quarantine::Conclude(partition, _)
            | Quarantine::Release(partition) => ("offline", partition),
        };
        format!("damaged/{kind}-{}-{}", partition.topic, partition.index.0)
    }
}

/// Why there is no new snapshot of the metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotFault {
    /// The disk does not take it.
    Unwritten(Failure),
    /// It would not be read as what it was made of.
    Wrong(String),
}

/// A transaction that its coordinator should have ended, and has not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LateTransaction {
    /// Where it is open.
    pub partition: TopicPartition,
    /// Whose it is.
    pub producer: ProducerId,
    /// Its first record: readers of committed records stop there.
    pub first: Offset,
    /// Milliseconds since it was found first.
    pub ms: u64,
}

/// What an operator must learn. The driver logs it; the wording is the broker's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// A journal write failed: every partition of this shard is offline until a restart.
    ShardOffline(FileName, Failure),
    /// The barrier or the manifest failed: the same for the whole directory.
    DirectoryOffline(FileName, Failure),
    /// One segment failed: its partition is offline until a restart, which replays what the segment
    /// would not take from `rescue/`.
    PartitionOffline(SegmentId, Failure),
    /// The disk is full: produce is refused with a retriable error; the rest goes on.
    DiskFull(Box<DiskFull>),
    /// There is room again.
    DiskFreed {
        /// Bytes that are free.
        free: u64,
    },
    /// A segment's index file lacked pages that it should have; they have been made anew.
    IndexRebuilt(SegmentId, Lack),
    /// Stored batches are damaged; readers of their offsets get an error.
    Damaged(Box<DamageNotice>),
    /// Retention deletes records.
    Expired(Box<Expired>),
    /// Retention has made more deletions than are reported one by one.
    MoreExpired {
        /// The number of deletions, each in one partition.
        deletions: u64,
        /// The bytes of their segments.
        bytes: u64,
    },
    /// A log could not be compacted, for this reason; it is tried again.
    Uncleanable(TopicPartition, String),
    /// A partition of `__consumer_offsets` or `__transaction_state` cannot be read: nothing that it
    /// keeps is served until it can, which is tried again.
    CoordinatorUnreadable(TopicPartition, String),
    /// A transaction is open for longer than any may.
    LateTransaction(LateTransaction),
    /// Dead letters are late or incomplete. The sender bounds the rate.
    DeadLetters(DeadLetterNotice),
    /// A share group has discarded records. The sender bounds the rate.
    Discarded(crate::share::ShareKey, crate::share::partition::Discarded),
    /// The state of a share-partition has fallen back.
    ShareLoss(crate::share::state::Loss),
    /// A partition has been moved to this directory.
    Moved(TopicPartition, DirectoryIndex),
    /// It could not be, for this reason.
    NotMoved(TopicPartition, DirectoryIndex, String),
    /// The balancer of disks begins a move, advises some, or finds none that it needs.
    Disks(crate::autopilot::history::Line),
    /// A pin does not have its full effect.
    Pin(PinNotice),
    /// The metadata log stays as long as it is; a snapshot is tried again.
    NoSnapshot(SnapshotFault),
    /// A limit was reached on this partition. Sent each time: the receiver bounds the rate.
    LimitReached(TopicPartition, Limit),
    /// The repair of a replica has advanced, or is blocked.
    Repair(TopicPartition, RepairNotice),
    /// Something has happened to the objects of a partition.
    Remote(TopicPartition, RemoteNotice),
    /// The balancer has ordered logs or connections to other shards.
    Balanced(Plan),
    /// A group has rebalanced.
    Rebalanced(GroupId, Box<Rebalance>),
    /// Something has happened to a broker in a cluster.
    Cluster(ClusterNotice),
}

impl From<ObserverNotice> for Notice {
    fn from(notice: ObserverNotice) -> Notice {
        Notice::Cluster(ClusterNotice::Observer(notice))
    }
}
