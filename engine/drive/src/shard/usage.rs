//! What a shard uses of the machine, for metrics.

use std::time::Duration;

use corelog_core::io::message::{Answer, Call, Message};
use corelog_core::io::request::Fetched;
use corelog_core::io::share::ShareReply;
use corelog_core::log::Piece;
use corelog_core::log::spares::SegmentsBegun;

/// A shard at one moment.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// Processor time of its thread since the start.
    pub cpu_time: Duration,
    /// The part of it spent polling for work (`poll.us`). It is wall time, so subtract it with
    /// saturation.
    pub poll_time: Duration,
    /// What it has sent to other shards.
    pub crossings: Crossings,
    /// Its writes to the journal.
    pub commits: u64,
    /// The segments that its logs have begun.
    pub segments: SegmentsBegun,
    /// Bytes of its unused spare files.
    pub spare_bytes: u64,
    /// Bytes of its journal that were overwritten with zeros.
    pub erased_bytes: u64,
    /// Steps that took too long.
    pub stalls: u64,
    /// Whether producers have to wait for the disk.
    pub holds_back_appends: bool,
    /// The classes of memory that connections hold.
    pub memory: [MemoryUsage; 4],
    /// Bytes that it has sent from the tail without a copy.
    pub lent_bytes: u64,
}

/// What a shard has sent to other shards.
#[derive(Clone, Copy, Debug, Default)]
pub struct Crossings {
    /// Messages of any kind.
    pub messages: u64,
    /// Those that ask an owner or a coordinator for an answer.
    pub calls: u64,
    /// Bytes of the batches that its appends and its answers to reads refer to.
    pub bytes: u64,
    /// The system calls with which it has woken a receiver.
    pub wakeups: u64,
}

impl Crossings {
    /// Counts the call and the records of a message, if it has any.
    pub(super) fn count(&mut self, message: &Message) {
        use Message::{Group, Share, ShareCoordinator, Transaction};
        self.calls += u64::from(matches!(
            message,
            Message::Call(..) | Group(..) | Transaction(..) | Share(..) | ShareCoordinator(..)
        ));
        self.bytes += match message {
            Message::Call(_, Call::Append(parts)) => {
                parts.iter().map(|part| part.batch.len() as u64).sum::<u64>()
            }
            Message::Answer(_, Answer::Read(results)) => {
                results.iter().flatten().map(Fetched::len).sum()
            }
            Message::Answer(_, Answer::Share(ShareReply::Acquired(results))) => {
                results.iter().flatten().flat_map(|one| &one.pieces).map(Piece::len).sum()
            }
            _ => 0,
        };
    }
}

/// A class of memory.
#[derive(Clone, Copy, Debug)]
pub struct MemoryUsage {
    /// Its name.
    pub class: &'static str,
    /// Bytes that are charged.
    pub used: u64,
    /// Bytes of its budget.
    pub limit: u64,
}
