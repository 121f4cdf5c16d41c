//! What a coordinator is to its shard, and what it may want of it.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use crate::group::coordinator::BatchNumber;
use crate::group::record::Stored;
use crate::group::request::{Asker, Within};
use crate::id::{Instant, LeaderEpoch, Now, Offset, ProducerId, Timestamp, TopicPartition};
use crate::io::effect::Notice;
use crate::io::job::{Finished, Job};
use crate::io::message::Answer;
use crate::io::request::{Append, AppendError};
use crate::io::share_state::StateResult;
use crate::limits::Limit;
use crate::metadata::Image;
use crate::metadata::command::ProducerIdBlock;
use crate::producer::{Decision, Verification};
use crate::record::{BatchBuilder, BatchHeader, Codec, NewRecord, Sequence, TransactionEnd};
use crate::share::ShareKey;
use crate::share::state;
use crate::transaction::coordinator::{EndingNumber, Marked, Markers};
use crate::transaction::state::TransactionalId;

/// A coordinator, as its shard sees it (Kafka: `CoordinatorShard`).
pub(crate) trait Coordinator: fmt::Debug {
    /// What it is made with.
    type Settings: fmt::Debug;
    /// What it is asked.
    type Request: fmt::Debug;

    /// Whether it may have something to do that nobody asks for.
    const ACTS_ALONE: bool;

    /// One that knows of nothing.
    fn new(settings: &Self::Settings, place: Place) -> Self;
    /// Bytes that a request holds while it waits.
    fn weight(request: &Self::Request) -> usize;
    /// What whoever asks is told instead of an answer.
    fn refuse(refusal: Refusal) -> Answer;

    /// Takes note of the topics that there are; older news than what is known is passed over.
    fn learn(&mut self, image: &Arc<Image>);
    /// Topics are gone.
    fn topics_deleted(&mut self, _: Now) {}

    /// Takes in a record that is durable, while the partition is read.
    fn replay(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
        batch: &BatchHeader,
        now: Now,
    ) -> Result<(), String>;
    /// A transaction of this producer has ended on the partition, durably.
    fn transaction_ended(&mut self, _: ProducerId, _: TransactionEnd, _: Now) -> Output {
        Output::default()
    }
    /// The load passes damaged offsets that the operator has dropped, up to this one.
    fn skipped(&mut self, last: Offset);
    /// All records are read.
    fn loaded(&mut self, now: Now) -> Output;
    /// Somebody asks; the answer may come with any later output.
    fn request(&mut self, now: Now, asker: Asker, request: Self::Request) -> Output;
    /// Drops the requests up to this asker's that wait behind batches: they have timed out.
    fn drop_requests(&mut self, last: Asker);
    /// The number of requests that wait behind batches.
    #[cfg(test)]
    fn requests_behind_batches(&self) -> usize;
    /// A batch is durable, and all before it.
    fn durable(&mut self, now: Now, number: BatchNumber) -> Output;
    /// A batch, and all behind it, will not be appended.
    fn failed(&mut self, now: Now, number: BatchNumber, error: &AppendError) -> Output;
    /// A job has come to this.
    fn finished(&mut self, _: Now, _: Finished) -> Output {
        Output::default()
    }
    /// Markers of a transaction are durable on these partitions, or could not be written.
    fn marked(
        &mut self,
        _: Now,
        _: (&TransactionalId, EndingNumber),
        _: Vec<(TopicPartition, Marked)>,
    ) -> Output {
        Output::default()
    }
    /// Here are producer ids, or there are none at the moment.
    fn take_ids(&mut self, _: Now, _: Option<ProducerIdBlock>) -> Output {
        Output::default()
    }
    /// A share coordinator has answered one of [`Output::persists`].
    fn persisted(&mut self, _: Now, _: ShareKey, _: StateResult) -> Output {
        Output::default()
    }
    /// Time has passed. One thing happens; there may be more.
    fn tick(&mut self, now: Now) -> Output;
    /// When [`tick`](Self::tick) has something to do, if nothing else happens before.
    fn next_deadline(&self) -> Option<Instant>;
    /// Panics unless the invariants of a loaded coordinator hold. For tests: it visits all state.
    fn check_all(&self);
}

/// Where a coordinator is.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Place {
    /// The leader epoch of its partition.
    pub(crate) epoch: LeaderEpoch,
    /// Whether the broker is in a cluster.
    pub(crate) is_in_cluster: bool,
}

/// Records that a coordinator wants to remember.
#[derive(Debug)]
pub(crate) struct NewBatch {
    pub(crate) number: BatchNumber,
    pub(crate) records: Vec<Stored>,
    /// The transaction that they are part of.
    pub(crate) within: Option<Within>,
}

/// What a coordinator wants.
#[derive(Debug, Default)]
pub(crate) struct Output {
    /// To be sent now.
    pub(crate) answers: Vec<(Asker, Answer)>,
    /// To be appended together, behind all earlier batches.
    pub(crate) batch: Option<NewBatch>,
    /// To be worked out, for [`Coordinator::finished`].
    pub(crate) jobs: Vec<Job>,
    /// What an operator should know.
    pub(crate) notices: Vec<Notice>,
    /// Limits that have refused a request.
    pub(crate) limits: Vec<Limit>,
    /// Markers of transactions, for [`Coordinator::marked`].
    pub(crate) markers: Vec<Markers>,
    /// The partition's records below this offset are to be deleted.
    pub(crate) prune: Option<Offset>,
    /// Whether producer ids are wanted, for [`Coordinator::take_ids`].
    pub(crate) wants_ids: bool,
    /// Requests to share coordinators, for [`Coordinator::persisted`].
    pub(crate) persists: Vec<state::Request>,
}

/// Why a request does not reach a coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The partition is not here, or cannot be read or written.
    NotHere,
    /// Its partition is still being read, and too many wait for that.
    Loading,
    /// A batch has not reached the in-sync replicas in time.
    TimedOut,
}

/// The batch that has these records, unless none can.
pub(super) fn append_of(
    partition: TopicPartition,
    new: &NewBatch,
    now: Timestamp,
) -> Result<Append, AppendError> {
    let (header, batch) = encode(new, now).ok_or(AppendError::TooLarge { max: i32::MAX as u32 })?;
    let guard = new.within.as_ref().and_then(|within| within.guard);
    let verification = guard.map_or(Verification::Unasked, Verification::Passed);
    let decided = Decision { verification, ..Decision::default() };
    Ok(Append { decided, ..Append::new(partition, header, batch) })
}

fn encode(new: &NewBatch, now: Timestamp) -> Option<(BatchHeader, Bytes)> {
    let mut builder = BatchBuilder::new(Codec::None).base_offset(Offset::ZERO);
    if let Some(Within { producer, epoch, .. }) = new.within {
        builder = builder.producer(producer, epoch, Sequence::NONE).transactional();
    }
    for record in &new.records {
        let (key, value) = (Some(&record.key[..]), record.value.as_deref());
        builder.append(NewRecord { timestamp: now, key, value, headers: &[] });
    }
    let batch = builder.build().ok()?;
    let header = BatchHeader::parse(&batch).ok()?;
    Some((header, batch))
}
