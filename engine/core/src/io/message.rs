//! What shards say to each other. First in, first out for each pair. A call uses one of the
//! caller's credits and always gets exactly one answer; answers, wake-ups and news need no credit,
//! so nothing ever waits for room.

use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;

use crate::group::request as group;
use crate::group::request::GroupError;
use crate::id::{BrokerEpoch, CallId, Offset, ShardId, TopicId, TopicPartition};
use crate::io::balance::BalanceMessage;
use crate::io::disk::Intake;
use crate::io::download::DownloadMessage;
use crate::io::handover::{GateMessage, HandoverMessage};
use crate::io::lifecycle::LifecycleMessage;
use crate::io::loan::{FromLender, ToLender};
use crate::io::moving::{DiskBalance, MoveCommit, MoveStep};
use crate::io::peer::{CommittedIsr, Envelope, IsrChange, PeerError, PeerFailure};
use crate::io::report::ReportMessage;
use crate::io::request::{
    Append, AppendError, Appended, Deletion, Described, FetchPart, Fetched, FoundOffset, GroupCall,
    Lookup, MetadataError, Move, Reader, TransactionCall,
};
use crate::io::share::{DeadLetters, HandedQueue, ShareCall, ShareReply};
use crate::io::share_state::{StateCall, StateResult};
use crate::io::verify::{Verified, Verify};
use crate::log::{Isolation, ReadError};
use crate::metadata;
use crate::metadata::record::BrokerId;
use crate::placement::DefaultOwners;
use crate::producer::ActiveProducer;
use crate::transaction::request as transaction;
use crate::transaction::request::TransactionError;

/// The shard that has the metadata log, takes commands and publishes changes.
pub(crate) const METADATA_SHARD: ShardId = ShardId(0);

/// Bytes that a shard has transferred under a replication throttle.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Spent {
    /// For all throttled replicas.
    pub bytes: u64,
    /// The part for replicas that are out of sync, which wait for credit.
    pub out_of_sync: u64,
}

impl Spent {
    pub(crate) fn out_of_sync(bytes: u64) -> Spent {
        Spent { bytes, out_of_sync: bytes }
    }
}

/// One message.
#[derive(Clone, Debug)]
pub enum Message {
    /// Asks the owner of some partitions.
    Call(CallId, Call),
    /// Answers a call.
    Answer(CallId, Answer),
    /// A partition that a `Read` call watches has more to read. Sent once for each call.
    Wake(CallId),
    /// Whoever called is gone or served: what is under way for the call ends, and so does watching.
    /// If the call is not answered, it is now.
    Cancel(CallId),
    /// This part of an append call has `acks=0` and was refused for now. Precedes the answer.
    Returned(CallId, u32, Box<Append>),
    /// The metadata has changed, and its replicas have these default owners (from shard 0).
    Publish(Arc<metadata::Delta>, Arc<DefaultOwners>),
    /// That change is applied here (to shard 0); carries the delta's version.
    Applied(u64),
    /// The broker is registered, and every shard has its new leader epochs (from shard 0).
    Registered(BrokerEpoch),
    /// The directory of the shard that says so is offline after an I/O error.
    DirectoryOffline,
    /// The shard that says so is, after an error of its journal; or the metadata that it has are.
    ShardOffline,
    /// To the next owner of a partition that is being moved.
    Move(TopicPartition, MoveStep),
    /// Its answer: the step is done, or why it is not.
    MoveDone(Result<(), String>),
    /// About the end of a move in a cluster.
    MoveCommit(MoveCommit),
    /// About the moves that even out the disks.
    DiskBalance(DiskBalance),
    /// About logs that pass between the shards of a directory.
    Handover(HandoverMessage),
    /// About the gates at which calls wait for those logs.
    Gate(GateMessage),
    /// About the loads of the shards.
    Balance(BalanceMessage),
    /// About the broker's report to the autopilot.
    Report(ReportMessage),
    /// About the key buffer and the rates of compaction and moves (to shard 0).
    ToLender(ToLender),
    /// The same from shard 0.
    FromLender(FromLender),
    /// Whether the shard that says so has room on the disk (to the first of its directory).
    Disk(Intake),
    /// The first shard of the directory wants to know how large topics are.
    Weigh,
    /// The largest topics of the shard that says so, with their bytes there.
    Weighed(Vec<(TopicId, u64)>),
    /// A command for the metadata, from a connection on another shard than 0.
    Command(CallId, metadata::Command),
    /// A client's request for the active controller (to shard 0).
    Forward(CallId, Box<Envelope>),
    /// The shard that says so has sent followers so many bytes of throttled replicas.
    LeaderThrottle(Spent),
    /// About reads from the object store.
    Download(DownloadMessage),
    /// A fetch of this follower has arrived on the sender.
    FollowerPresent(BrokerId),
    /// Leaders propose ISR changes (to shard 0). A later one replaces an unsent one.
    AlterIsr(Vec<IsrChange>),
    /// The controller's decisions (from shard 0). Errors of whole requests are retried there.
    IsrAltered(Vec<(IsrChange, Result<CommittedIsr, PeerError>)>),
    /// The shard that says so has fetched so many bytes of throttled replicas.
    FollowerThrottle(Spent),
    /// The shard that says so has used so many microseconds of the pace of the autopilot's copies.
    FollowerPace(Spent),
    /// The sender has uploaded so many bytes, which count towards the copy rate.
    Uploaded(u64),
    /// Whether this broker should leave the partition's leadership to another in-sync replica (to
    /// shard 0). Only Corelog's controllers honour it. The replica stays in the ISR.
    DeclineLeadership(TopicPartition, bool),
    /// Whether a response of this leader to the sender's followers is overdue (to shard 0).
    LeaderOverdue(BrokerId, bool),
    /// About the broker's membership in its cluster.
    Lifecycle(LifecycleMessage),
    /// Asks the coordinator of a partition; needs no credit, as it may be answered late.
    Group(CallId, Box<GroupCall>),
    /// The same of transactions.
    Transaction(CallId, Box<TransactionCall>),
    /// Asks the leader of share-partitions; needs no credit, as it may be answered late.
    Share(CallId, Box<ShareCall>),
    /// The share-partitions of a log that the sender hands over next.
    ShareHandover(Vec<HandedQueue>),
    /// Records for a dead-letter topic (to the sender's own shard). Not cancellable.
    DeadLetters(CallId, Box<DeadLetters>),
    /// Asks a share coordinator; needs no credit either.
    ShareCoordinator(CallId, Box<StateCall>),
    /// To the sender's own persister, which finds the share coordinator on any broker.
    Persist(CallId, Box<crate::share::state::Request>),
}

/// What is asked of an owner.
#[derive(Clone, Debug)]
pub enum Call {
    /// Append; answered when each is decided.
    Append(Vec<Append>),
    /// Read now; if that gives less than `enough` bytes and no error, watch for more.
    Read {
        /// What to read, with the largest answer for all of it.
        parts: Vec<FetchPart>,
        /// Bytes for all parts.
        max_bytes: u32,
        /// Watch these partitions when the answer is smaller than this.
        enough: u32,
        /// Which records are wanted.
        isolation: Isolation,
        /// Who reads.
        reader: Reader,
    },
    /// Find offsets.
    Lookup(Vec<Lookup>),
    /// Delete records; answered when that is durable.
    Delete(Vec<Deletion>),
    /// Describe logs.
    Describe(Vec<TopicPartition>),
    /// Move partitions; answered when that has been noted.
    Move(Vec<Move>),
    /// List the producers of a partition.
    Producers(TopicPartition),
    /// Verify stored batches. It takes no credit, since it may wait long for the device.
    Verify(Verify),
}

/// What an owner answers, part by part.
#[derive(Clone, Debug)]
pub enum Answer {
    /// To `Append`.
    Append(Vec<Result<Appended, AppendError>>),
    /// To `Read`.
    Read(Vec<Result<Fetched, ReadError>>),
    /// To `Lookup`.
    Lookup(Vec<Result<FoundOffset, ReadError>>),
    /// To `Delete`: where each log starts now, or ends.
    Delete(Vec<Result<Offset, ReadError>>),
    /// To `Describe`.
    Describe(Vec<Result<Described, ReadError>>),
    /// To `Move`.
    Move(Vec<Result<(), ReadError>>),
    /// To `Producers`.
    Producers(Result<Vec<ActiveProducer>, ReadError>),
    /// To `Verify`.
    Verify(Result<Verified, ReadError>),
    /// To a `Command`.
    Metadata(Result<metadata::Outcome, MetadataError>),
    /// To a `Share`.
    Share(ShareReply),
    /// To `DeadLetters`: they are written, or those from this offset on are to be sent again.
    DeadLetters(Result<(), crate::id::Offset>),
    /// To a `Forward`.
    Forward(Result<Bytes, PeerFailure>),
    /// To a request of a group.
    Group(Result<group::Reply, GroupError>),
    /// To a request of a transaction.
    Transaction(Result<transaction::Reply, TransactionError>),
    /// To a `Persist` or a `ShareCoordinator`.
    ShareState(StateResult),
}

/// Whether the driver should go on reading requests that bring bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pressure {
    /// Yes.
    Open,
    /// Better not, until this has changed: appends come close to being refused.
    Full,
}

/// A call as its owner names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct OwnerCall {
    /// The shard that called.
    pub(crate) from: ShardId,
    /// Its name for the call.
    pub(crate) id: CallId,
}

/// A part of a call.
pub(crate) type CallPart = (OwnerCall, u32);

impl OwnerCall {
    /// All its parts.
    pub(crate) fn parts(self) -> RangeInclusive<CallPart> {
        (self, 0)..=(self, u32::MAX)
    }
}
