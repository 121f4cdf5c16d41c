//! What a connection may ask of its shard, and what it is answered. Any partition may be named; the
//! shards find each other ([`crate::shard::message`]).

use std::sync::Arc;

use bytes::Bytes;

use crate::group::request as group;
use crate::group::request::GroupError;
use crate::id::{
    BrokerEpoch, DirectoryIndex, Instant, LeaderEpoch, Offset, ProducerId, Timestamp,
    TopicPartition,
};
use crate::io::disk::Health;
use crate::io::followers::ClusterFacts;
use crate::io::peer::{Envelope, OffsetQuestion, PeerError, PeerFailure};
use crate::io::precondition::Precondition;
use crate::io::remote::RemoteFacts;
use crate::io::role::{ReplicaCounts, Role};
use crate::io::share::{ShareCall, ShareReply};
use crate::io::share_state::{StateCall, StateResult};
use crate::io::traffic::LogTraffic;
use crate::io::verify::{Verified, Verify};
use crate::log::{EpochEnd, Isolation, LogDescription, Offsets, Piece, ReadError};
use crate::metadata;
use crate::metadata::record::BrokerId;
use crate::producer::{ActiveProducer, Decision};
use crate::record::BatchHeader;
use crate::transaction::request as transaction;
use crate::transaction::request::TransactionError;
use crate::transaction::state::TransactionalId;

pub use crate::io::acks::Acks;
pub use crate::io::append_error::{AppendError, MirrorRefusal};

/// One request. Parts are answered in the order given.
#[derive(Clone, Debug)]
pub enum Request {
    /// Append batches; answered [`Reply::Produce`] when all parts are decided.
    Produce(Vec<Append>),
    /// Read; answered [`Reply::Fetch`] when there is enough or it is late.
    Fetch(Fetch),
    /// Find offsets; answered [`Reply::Lookup`].
    Lookup(Vec<Lookup>),
    /// Delete records; answered [`Reply::Delete`] when that is durable, or late.
    Delete(Delete),
    /// Describe logs; answered [`Reply::Describe`].
    Describe(Vec<TopicPartition>),
    /// Which logs does this very shard serve, from a place on? 0 is the first. Answered
    /// [`Reply::Survey`].
    Survey(u64),
    /// This shard's followers and controller; answered [`Reply::ClusterFacts`].
    ClusterFacts,
    /// Move partitions to other directories; answered [`Reply::Move`] when that has been noted.
    Move(Vec<Move>),
    /// Which directories have failed? Answered [`Reply::Directories`].
    Directories,
    /// Who has written to a partition? Answered [`Reply::Producers`].
    Producers(TopicPartition),
    /// Verify stored batches; answered [`Reply::Verify`].
    Verify(Verify),
    /// Change or allocate metadata; answered [`Reply::Metadata`] when it is durable and every shard
    /// knows of it.
    Metadata(metadata::Command),
    /// In a cluster, forward a request to the active controller; answered [`Reply::Forward`].
    Forward(Box<Envelope>),
    /// In a cluster, ask another broker for high watermarks; answered [`Reply::HighWatermarks`].
    HighWatermarks(BrokerId, Vec<OffsetQuestion>),
    /// Ask the leaders of share-partitions; answered [`Reply::Share`].
    Share(Box<ShareCall>),
    /// Ask a coordinator of groups; answered [`Reply::Group`].
    Group(Box<GroupCall>),
    /// Ask a coordinator of transactions; answered [`Reply::Transaction`].
    Transaction(Box<TransactionCall>),
    /// Ask a share coordinator on any broker, with retries; answered [`Reply::ShareState`].
    ShareState(Box<crate::share::state::Request>),
    /// Ask a share coordinator of this broker, once; answered [`Reply::ShareState`].
    ShareCoordinator(Box<StateCall>),
}

/// A request to a coordinator of transactions.
#[derive(Clone, Debug)]
pub struct TransactionCall {
    /// The partition of `__transaction_state` that it is the coordinator of.
    pub partition: TopicPartition,
    /// The topics that there are, as far as whoever asks knows.
    pub image: Arc<metadata::Image>,
    /// What is asked.
    pub request: transaction::Request,
}

/// A request to a coordinator of groups.
#[derive(Clone, Debug)]
pub struct GroupCall {
    /// The partition of `__consumer_offsets` that it is the coordinator of.
    pub partition: TopicPartition,
    /// The topics that there are, as far as whoever asks knows.
    pub image: Arc<metadata::Image>,
    /// What is asked.
    pub request: group::Request,
}

/// One answer.
#[derive(Clone, Debug)]
pub enum Reply {
    /// To [`Request::Produce`], part by part.
    Produce(Vec<Result<Appended, AppendError>>),
    /// To [`Request::Fetch`], part by part.
    Fetch(Vec<Result<Fetched, ReadError>>),
    /// To [`Request::Lookup`], part by part.
    Lookup(Vec<Result<FoundOffset, ReadError>>),
    /// To [`Request::Delete`], part by part: where each log starts now, or ends; `None` for what
    /// was not durable in time.
    Delete(Vec<Option<Result<Offset, ReadError>>>),
    /// To [`Request::Describe`], part by part.
    Describe(Vec<Result<Described, ReadError>>),
    /// To [`Request::Survey`]: some of them, and the place of the next if there are more.
    Survey(Vec<Surveyed>, Option<u64>),
    /// To [`Request::ClusterFacts`].
    ClusterFacts(Box<ClusterFacts>),
    /// To [`Request::Move`], part by part.
    Move(Vec<Result<(), ReadError>>),
    /// To [`Request::Directories`], by their indexes.
    Directories(Vec<Health>),
    /// To [`Request::Producers`].
    Producers(Result<Vec<ActiveProducer>, ReadError>),
    /// To [`Request::Verify`].
    Verify(Result<Verified, ReadError>),
    /// To [`Request::Metadata`].
    Metadata(Result<metadata::Outcome, MetadataError>),
    /// To [`Request::Forward`]: the controller's response, with its header.
    Forward(Result<Bytes, PeerFailure>),
    /// To [`Request::HighWatermarks`]; `None` if the broker has not responded.
    HighWatermarks(Option<Vec<Result<Offset, PeerError>>>),
    /// To [`Request::Share`].
    Share(ShareReply),
    /// To [`Request::Group`].
    Group(Result<group::Reply, GroupError>),
    /// To [`Request::Transaction`].
    Transaction(Result<transaction::Reply, TransactionError>),
    /// To [`Request::ShareState`] and [`Request::ShareCoordinator`].
    ShareState(StateResult),
    /// To [`Event::Stop`](crate::io::event::Event::Stop): nothing is in flight any more.
    Stopped,
}

/// What metrics tell of a log.
#[derive(Clone, Copy, Debug)]
pub struct Surveyed {
    /// Whose it is.
    pub partition: TopicPartition,
    /// Bytes of all its segments.
    pub bytes: u64,
    /// The log start.
    pub start: Offset,
    /// The high watermark.
    pub end: Offset,
    /// Whether its last compaction has failed.
    pub is_uncleanable: bool,
    /// Its uncompacted bytes, if its compaction is due.
    pub backlog_bytes: u64,
    /// The log end offset.
    pub log_end: Offset,
    /// The role of this replica.
    pub role: Role,
    /// If it leads: its replicas.
    pub replicas: ReplicaCounts,
    /// The work of its owner.
    pub traffic: LogTraffic,
    /// Its objects, if it is tiered or backed up.
    pub remote: Option<RemoteFacts>,
}

/// One validated batch for one partition, or a few [mirrored](Precondition::Mirrored) ones.
#[derive(Clone, Debug)]
pub struct Append {
    /// Where to.
    pub partition: TopicPartition,
    /// The batch's header.
    pub header: BatchHeader,
    /// The whole batch, timestamps as they are to be stored.
    pub batch: Bytes,
    /// What to answer as the time of the append; [`Timestamp::NONE`] under `CreateTime`.
    pub append_time: Timestamp,
    /// Who gives it its offsets.
    pub offsets: Offsets,
    /// What a coordinator has decided of it, if it is part of a transaction, or ends one.
    pub decided: Decision,
    /// The transaction of a client's batch, which the leader verifies with the coordinator. Those
    /// of one request have one producer.
    pub transaction: Option<TransactionalId>,
    /// When it is acknowledged. Transactional batches and markers wait for the high watermark in
    /// any case, and a batch with [kept](Offsets::Kept) offsets only until it is durable.
    pub acks: Acks,
    /// What else must hold.
    pub precondition: Precondition,
}

impl Append {
    /// A batch with the timestamps that it came with, which the log gives its offsets.
    #[must_use]
    pub fn new(partition: TopicPartition, header: BatchHeader, batch: Bytes) -> Append {
        let (append_time, offsets) = (Timestamp::NONE, Offsets::Assigned);
        let decided = Decision::default();
        Append {
            partition,
            header,
            batch,
            append_time,
            offsets,
            decided,
            transaction: None,
            acks: Acks::All,
            precondition: Precondition::None,
        }
    }
}

/// An append that is as durable as its topic asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// The offset of the batch's first record.
    pub base: Offset,
    /// The broker's timestamp under `LogAppendTime`, else [`Timestamp::NONE`].
    pub append_time: Timestamp,
    /// The first offset that can be read.
    pub log_start: Offset,
    /// Milliseconds for which the producer must pause, so that compaction keeps up.
    pub throttle_ms: u16,
}

/// A read over any partitions.
#[derive(Clone, Debug)]
pub struct Fetch {
    /// Bytes after which no further partition is added; the first batch comes whole all the same.
    pub max_bytes: u32,
    /// Bytes worth answering before the deadline.
    pub min_bytes: u32,
    /// When to answer with what there is.
    pub deadline: Instant,
    /// Which records are wanted.
    pub isolation: Isolation,
    /// What to read, most wanted first.
    pub parts: Arc<[FetchPart]>,
    /// Who reads.
    pub reader: Reader,
}

/// The sender of a fetch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Reader {
    /// A consumer that only the leader serves.
    #[default]
    Consumer,
    /// A consumer that a follower serves too (KIP-392).
    AnyReplica {
        /// Its `client.rack`.
        rack: Option<Arc<str>>,
    },
    /// A follower. It reads up to the log end, and its fetch offsets report its progress.
    Follower {
        /// Its broker.
        id: BrokerId,
        /// The epoch of that broker's registration, or [`BrokerEpoch::NONE`].
        epoch: BrokerEpoch,
    },
    /// Waits for news for this follower, without reading records or reporting progress. A part has
    /// the high watermark and the leader's log start offset that the follower knows.
    Parked(BrokerId),
}

/// A read of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchPart {
    /// Which one.
    pub partition: TopicPartition,
    /// The first offset wanted.
    pub offset: Offset,
    /// Bytes of whole batches; one batch comes whole however large, if it is the answer's first.
    pub max_bytes: u32,
    /// The leader epoch that the client knows; checked when it gives one.
    pub epoch: Option<LeaderEpoch>,
    /// The epoch of the last record before `offset` that the client has; checked when it gives one.
    pub last_epoch: Option<LeaderEpoch>,
    /// A follower's log start offset; ignored for consumers.
    pub log_start: Offset,
}

/// What a read of one partition found.
#[derive(Clone, Debug, Default)]
pub struct Fetched {
    /// The offset behind the last record that may be read.
    pub high_watermark: Offset,
    /// The first record of an open transaction, or else the high watermark.
    pub last_stable: Offset,
    /// The first offset that can be read.
    pub log_start: Offset,
    /// See [`purge`](crate::log::purge).
    pub purged: Offset,
    /// Where the log parts from what the client has read before; nothing is read then.
    pub diverging: Option<EpochEnd>,
    /// The batches: consecutive pieces.
    pub pieces: Vec<Piece>,
    /// Producers with the first offsets of their aborted transactions, whose records a reader of
    /// committed ones has to skip.
    pub aborted: Vec<(ProducerId, Offset)>,
    /// The replica that the consumer should fetch from (KIP-392); nothing is read then.
    pub preferred_replica: Option<BrokerId>,
    /// Whether the reader must get this without delay: offsets for a follower, or remote batches.
    pub is_urgent: bool,
    /// Set while the records are on their way from the object store: the milliseconds for which a
    /// fetch without other records should wait (`remote.fetch.max.wait.ms`).
    pub pending_ms: Option<u32>,
}

impl Fetched {
    /// Bytes in all pieces.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.pieces.iter().map(Piece::len).sum()
    }

    /// Whether there is nothing to read.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pieces.is_empty()
    }
}

/// Finds one offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lookup {
    /// Where.
    pub partition: TopicPartition,
    /// The leader epoch that the client knows; checked when it gives one.
    pub epoch: Option<LeaderEpoch>,
    /// Which offset.
    pub target: Target,
    /// Whose: records that are not wanted are not found, nor what is behind them.
    pub isolation: Isolation,
    /// Who asks.
    pub reader: LookupReader,
}

/// The sender of a lookup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LookupReader {
    /// The leader answers, up to the high watermark.
    #[default]
    Consumer,
    /// The leader answers, up to the log end.
    Follower,
    /// Any replica answers, up to its log end.
    Debugging,
}

/// Which offset a lookup wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The first that can be read.
    Earliest,
    /// The one behind the last that can be read.
    Latest,
    /// The first record whose timestamp is this or later.
    At(Timestamp),
    /// The record with the greatest timestamp.
    MaxTimestamp,
    /// Where this leader epoch ends, with the epoch that ends there ([`EpochEnd`]).
    EpochEnd(LeaderEpoch),
    /// The first on this broker's disk.
    EarliestLocal,
    /// The last in the remote tier, if there is one.
    LatestTiered,
    /// The first that is not uploaded, if the topic is tiered.
    PendingUpload,
}

/// Deletes records of any partitions.
#[derive(Clone, Debug)]
pub struct Delete {
    /// What to delete.
    pub parts: Vec<Deletion>,
    /// When to answer with what is durable.
    pub deadline: Instant,
}

/// Deletes records of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deletion {
    /// Which one.
    pub partition: TopicPartition,
    /// Which records.
    pub range: DeletedRange,
}

/// Which records of a partition are deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeletedRange {
    /// Those before an offset; `None` for the high watermark (KIP-107).
    Before(Option<Offset>),
    /// The batch that has this offset, and all behind it: a replica cuts off what its leader does
    /// not have (KIP-101). From the log's start on it is all of them, and the log starts there.
    From(Offset),
    /// All, and the next one has this offset: a replica has nothing that its leader still has.
    All(Offset),
    /// The same for a replica that differs from its leader from this offset on.
    Diverged(Offset),
    /// As `From`, for the leader of a mirrored log whose source lacks those records. They are kept
    /// aside. The log refuses with `Immovable` if no truncation can undo their effects.
    Unmirrored(Offset),
    /// None: the leader only says whether it would refuse `Unmirrored` with `Immovable`. The log
    /// need not be mirrored yet.
    UnmirroredCheck(Offset),
    /// The damaged ones that no replica has. Alone in its request; the result is their number.
    Damaged,
}

/// Moves a partition to a directory (KIP-113). To the one that it is in: it stays there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Move {
    /// Which one.
    pub partition: TopicPartition,
    /// Where to.
    pub to: DirectoryIndex,
}

/// The copy of a log that is being moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FutureLog {
    /// Where it is.
    pub directory: DirectoryIndex,
    /// Bytes that it has.
    pub bytes: u64,
    /// Offsets that it lacks, estimated from the bytes.
    pub lag: u64,
}

/// A log, and how its compaction has gone since the start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Described {
    /// The log.
    pub log: LogDescription,
    /// Where it is.
    pub directory: DirectoryIndex,
    /// The CPU number of the shard that serves it.
    pub core: u16,
    /// Its copy, if it is being moved.
    pub future: Option<FutureLog>,
    /// Milliseconds since it was compacted last; `None` if it was not.
    pub cleaned_ms_ago: Option<u64>,
    /// Why it could not be compacted since.
    pub uncleanable: Option<Arc<str>>,
    /// Its objects, if it is tiered or backed up.
    pub remote: Option<RemoteFacts>,
}

/// What a lookup found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FoundOffset {
    /// The offset and the timestamp of the record there, if it is one record that was asked for;
    /// `None` when no record is late enough.
    pub record: Option<(Offset, Timestamp)>,
    /// The leader epoch of the answer.
    pub epoch: LeaderEpoch,
}

/// Why a metadata command had no effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetadataError {
    /// It was refused.
    Refused(metadata::Refusal),
    /// It could not be written.
    Unwritten(AppendError),
    /// What it makes contradicts the metadata: a mistake in this program. Nothing has changed.
    Contradiction(metadata::image::ReplayError),
}

/// Whether the reader is to know of this at once, however little there is to read.
pub(crate) fn is_urgent(result: &Result<Fetched, ReadError>) -> bool {
    result.as_ref().map_or(true, |fetched| {
        fetched.is_urgent || fetched.diverging.is_some() || fetched.preferred_replica.is_some()
    })
}
