//! Everything that can happen to a shard: a closed list. The driver and the simulator make these,
//! nothing else does.

use std::sync::Arc;

use bytes::Bytes;

use crate::file::SegmentId;
use crate::id::{EffectId, LeaderEpoch, ShardId, Ticket, TopicPartition};
pub use crate::io::disk::Health;
pub use crate::io::failure::Failure;
use crate::io::job::Finished;
use crate::io::message::Message;
use crate::io::peer::{PeerFailure, PeerResponse};
use crate::io::report::FileSystem;
use crate::io::request::Request;
use crate::log::spares::SpareOffer;
use crate::log::{LogConfig, LogImage, ManifestEntry};
use crate::placement::connections::Usage;
use crate::position::LogVersion;
use crate::remote::store::StoreResult;

/// One input of a shard.
#[derive(Clone, Debug)]
pub enum Event {
    /// A connection of this shard asks for something.
    Request(Ticket, Request),
    /// Nobody waits for the reply any more (the connection is gone); forget the ticket.
    Cancel(Ticket),
    /// A produce in a cluster has timed out, or an acquisition must stop waiting. The request is
    /// answered soon, with the results that there are.
    Expire(Ticket),
    /// Another shard says something.
    Message(ShardId, Message),
    /// An effect has been carried out, or has failed.
    Done(EffectId, Outcome),
    /// A job has come to this.
    Finished(EffectId, Finished),
    /// A request to another broker or to a controller has ended.
    Peer(EffectId, Result<PeerResponse, PeerFailure>),
    /// A request to the object store has ended.
    Stored(EffectId, StoreResult),
    /// Bytes that ordinary users of the file system may still take. At boot and about every second.
    DiskFree(u64),
    /// Follows that. A broker makes no reports to the autopilot before it knows this.
    FileSystem(FileSystem),
    /// Bytes of memory that the shard may take for slabs beside those that it has; if negative, it
    /// is to give back so many.
    MemoryFree(i64),
    /// A round of the balancer has begun. A shard that sleeps through a round does not get this.
    Usage(Box<Usage>),
    /// A zeroed file is ready for a log whose segment's file grows.
    Spare(SpareOffer),
    /// A segment has got the file of a deleted one, whose records follow its own until it closes.
    Recycled(SegmentId),
    /// Time has passed; sent when `Shard::next_deadline` is reached.
    Tick,
    /// To shard 0, before [`Event::Stop`]: hand over all leaderships, then reply to the ticket.
    Leave(Ticket),
    /// The broker wants to stop: write what is unfinished, then reply to the ticket.
    Stop(Ticket),
}

/// A partition as recovery found it, or as its topic's creation makes it.
#[derive(Clone, Debug)]
pub struct Adopted {
    /// Which one.
    pub partition: TopicPartition,
    /// Its log.
    pub log: LogImage,
    /// How it is to be kept.
    pub config: Arc<LogConfig>,
    /// The epoch of its leader, this broker.
    pub epoch: LeaderEpoch,
    /// Whether it can be served.
    pub health: Health,
    /// What this shard's manifest has of it.
    pub entry: ManifestEntry,
}

impl Adopted {
    /// One that has just been created.
    #[must_use]
    pub fn created(partition: TopicPartition, start: u32, config: Arc<LogConfig>) -> Adopted {
        let log = LogImage::empty(LogVersion { start, change: 0 });
        let (epoch, health, entry) = (LeaderEpoch(0), Health::Online, ManifestEntry::Missing);
        Adopted { partition, log, config, epoch, health, entry }
    }
}

/// How an effect went. An effect that can only succeed or fail answers `Done`.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// Carried out whole.
    Done,
    /// The bytes of a [`ReadFile`](crate::io::effect::ReadFile): shorter than asked for only at
    /// the end of the file.
    Read(Bytes),
    /// Not carried out, or not whole.
    Failed(Failure),
}

/// Names the file an operator will look for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileName {
    /// A journal file of this shard, by slot.
    Journal(u16),
    /// This shard's manifest.
    Manifest,
    /// A rescue file.
    Rescue(TopicPartition),
    /// All segments: the barrier.
    Directory,
    /// A segment.
    Segment(SegmentId),
}
