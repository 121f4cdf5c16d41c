//! Heavy work that needs nothing of a shard but what it owns: pure functions, for the driver to run
//! on a thread that serves nobody. What a client can make longer than some milliseconds is a job,
//! so that the shard goes on serving others meanwhile.

use std::sync::Arc;

use bytes::Bytes;

use crate::cleaner::{Uncleanable, Work, Worked};
use crate::group::lookup::{Lookup, Matched};
use crate::group::{AssignTasks, AssignedTasks};
use crate::id::{EffectId, Offset, Timestamp, TopicPartition};
use crate::io::dead_letters::{BuildLetters, LetterBatch};
use crate::io::download::{Download, Downloaded};
use crate::io::packing::{Cut, CutResult, Pack, Packed};
use crate::log::{CopiedBatch, CopyBatch};
use crate::metadata::job::{Decided, Undecidable, Undecided};
use crate::metadata::replay::{Replay, Replayed};
use crate::metadata::snapshot::Snapshot;
use crate::metadata::{Delta, Image};
use crate::placement::{Anchors, DefaultOwners, Placement};
use crate::record::BatchHeader;
use crate::record::records::{first_at_or_after, offset_of_max_timestamp};
use crate::remote::Malformed;
use crate::rewrite::{Input, Rewrite, Rewritten};

/// Has a helper thread run a job; answered
/// [`Event::Finished`](crate::io::event::Event::Finished). In no order with anything.
#[derive(Debug)]
pub struct RunJob {
    /// Reported back.
    pub id: EffectId,
    /// What to run.
    pub job: Job,
}

/// The priority of the thread that runs a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// A tenth of a saturated core.
    Low,
    /// That of a shard.
    Normal,
}

/// What is to be worked out.
#[derive(Debug)]
pub enum Job {
    /// What becomes of commands to the metadata, and of this placement.
    Decide(Box<Undecided>, Arc<Placement>),
    /// Which record of a batch is wanted.
    Find(Find),
    /// Which topics a pattern matches.
    Match(Lookup),
    /// The target assignment of a large streams group.
    Assign(Box<AssignTasks>),
    /// A piece of a log that is being compacted.
    Clean(Box<Work>, Priority),
    /// A large batch, to be copied into slabs.
    Copy(CopyBatch),
    /// A piece of a segment that is being repaired.
    Rewrite(Box<Rewrite>, Input),
    /// The metadata, as the bytes of a file.
    Snapshot(Snapshot),
    /// The same for metadata that are not published before the file is durable.
    Install(Snapshot),
    /// Fetched metadata, to be replayed.
    Replay(Box<Replay>),
    /// The delta from the first image to the second, and what becomes of this placement there.
    Compare(Arc<Image>, Arc<Image>, Arc<Placement>, Arc<Anchors>),
    /// A batch for a dead-letter topic.
    DeadLetters(BuildLetters),
    /// Batches for an object of the store.
    Pack(Box<Pack>),
    /// An object of the store that is to lose its deleted records.
    Cut(Box<Cut>),
    /// Bytes from the object store, to be verified.
    Download(TopicPartition, Box<Download>, Bytes),
}

/// What a job has come to.
#[derive(Clone, Debug)]
pub enum Finished {
    /// To [`Job::Decide`], with the default owners after its change, if it has one.
    Decided(Arc<Result<Decided, Undecidable>>, Arc<DefaultOwners>),
    /// To [`Job::Find`].
    Found(Match),
    /// To [`Job::Match`].
    Matched(Matched),
    /// To [`Job::Assign`].
    Assigned(Box<AssignedTasks>),
    /// To [`Job::Clean`].
    Cleaned(Box<Result<Worked, Uncleanable>>),
    /// To [`Job::Copy`].
    Copied(CopiedBatch),
    /// To [`Job::Rewrite`].
    Rewritten(Box<Rewritten>),
    /// To [`Job::Snapshot`] and [`Job::Install`].
    Snapshot(Result<Bytes, String>),
    /// To [`Job::Replay`].
    Replayed(Result<Replayed, String>),
    /// To [`Job::Compare`].
    Compared(Arc<Delta>, Arc<DefaultOwners>),
    /// To [`Job::DeadLetters`].
    DeadLetters(LetterBatch),
    /// To [`Job::Pack`]; `None` if a batch is damaged.
    Packed(Option<Packed>),
    /// To [`Job::Cut`].
    Cut(CutResult),
    /// To [`Job::Download`].
    Downloaded(Box<Result<Downloaded, Malformed>>),
}

impl Job {
    /// Works it out.
    #[must_use]
    pub fn run(self) -> Finished {
        match self {
            Job::Decide(undecided, placement) => {
                let decided = undecided.decide();
                let change = decided.as_ref().ok().and_then(|decided| decided.change.as_ref());
                let defaults = change.map(|change| placement.defaults_for(&change.delta));
                Finished::Decided(Arc::new(decided), defaults.unwrap_or_default())
            }
            Job::Find(find) => Finished::Found(find.run()),
            Job::Match(lookup) => Finished::Matched(lookup.run()),
            Job::Assign(job) => Finished::Assigned(Box::new(job.run())),
            Job::Clean(work, _) => Finished::Cleaned(Box::new(work.run())),
            Job::Copy(batch) => Finished::Copied(batch.run()),
            Job::Rewrite(rewrite, input) => Finished::Rewritten(Box::new(rewrite.run(input))),
            Job::Snapshot(snapshot) | Job::Install(snapshot) => {
                Finished::Snapshot(snapshot.encode())
            }
            Job::DeadLetters(build) => Finished::DeadLetters(build.run()),
            Job::Download(partition, download, bytes) => {
                Finished::Downloaded(Box::new(download.verify(partition, bytes)))
            }
            Job::Pack(pack) => Finished::Packed(pack.run()),
            Job::Cut(cut) => Finished::Cut(cut.run()),
            Job::Replay(replay) => Finished::Replayed(replay.run()),
            Job::Compare(old, new, placement, anchors) => {
                let delta = Delta::from_snapshot(&old, &new);
                let defaults = placement.anchored_defaults_for(&delta, anchors);
                Finished::Compared(delta.into(), defaults)
            }
        }
    }
}

/// A batch in which a record is looked for by its time.
#[derive(Debug)]
pub struct Find {
    /// The batch's header.
    pub header: BatchHeader,
    /// The whole batch.
    pub batch: Bytes,
    /// Which record is wanted.
    pub goal: Goal,
    /// Where the log starts: records before that are deleted.
    pub from: Offset,
}

/// Which record a search by time wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// The first record at or after this time.
    At(Timestamp),
    /// A record with this, the log's greatest timestamp.
    Newest(Timestamp),
}

/// What a batch has of what is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Match {
    /// This record.
    Record(Offset, Timestamp),
    /// Nothing.
    Nothing,
    /// Its records cannot be read.
    Damaged,
}

impl Goal {
    /// The earliest time that will do.
    #[must_use]
    pub fn timestamp(self) -> Timestamp {
        match self {
            Goal::At(timestamp) | Goal::Newest(timestamp) => timestamp,
        }
    }
}

impl Find {
    /// Reads, and decompresses, the records up to the wanted one. Holds one decoder's memory
    /// meanwhile ([`compress`](crate::record::compress)).
    #[must_use]
    pub fn run(&self) -> Match {
        let (header, batch) = (&self.header, &self.batch[..]);
        let found = match self.goal {
            Goal::At(timestamp) => first_at_or_after(header, batch, timestamp, self.from),
            Goal::Newest(timestamp) => offset_of_max_timestamp(header, batch)
                .map(|offset| offset.map(|offset| (offset, timestamp))),
        };
        match found {
            Ok(Some((offset, timestamp))) => Match::Record(offset, timestamp),
            Ok(None) => Match::Nothing,
            Err(_) => Match::Damaged,
        }
    }
}
