//! Messages to a shard from other threads: other shards and its helper threads. One queue for each
//! shard; those of one sender stay in order.

use std::any::Any;
use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::task::Waker;

use crossbeam_queue::SegQueue;

use corelog_core::file::SegmentId;
use corelog_core::id::{EffectId, ShardId};
use corelog_core::io::event::Outcome;
use corelog_core::io::job::Finished;
use corelog_core::io::message::Message;
use corelog_core::io::peer::{PeerFailure, PeerResponse};
use corelog_core::io::report::FileSystem;
use corelog_core::log::spares::SpareOffer;
use corelog_core::remote::store::StoreResult;

use crate::removed::Removals;
use crate::runtime::thread_waker::ThreadWaker;

/// A message to a shard from another thread.
#[derive(Debug)]
pub(crate) enum MailboxMessage {
    /// A message of another shard's core.
    FromShard(ShardId, Message),
    /// A helper thread has performed an effect, or has failed to.
    EffectDone(EffectId, Outcome),
    /// The work thread has run a job.
    JobDone(EffectId, Finished),
    /// A request to a peer has its result.
    PeerDone(EffectId, Result<PeerResponse, PeerFailure>),
    /// A request to the object store has its result.
    StoreDone(EffectId, StoreResult),
    /// A journal file is formatted, open and locked.
    JournalReady(EffectId, u16, Arc<OwnedFd>),
    /// Another shard removes these partitions, whose files may return with the same names.
    Removed(Removals),
    /// No shard is full any more, after this one has held back appends.
    Room,
    /// Bytes free on the disk.
    DiskFree(u64),
    /// The disk's file system.
    FileSystem(FileSystem),
    /// Bytes of memory that the shard may take, or is to give back.
    MemoryFree(i64),
    /// A log may roll early.
    Spare(SpareOffer),
    /// A segment has got the file of a deleted one.
    Recycled(SegmentId),
    /// Another shard hands over a connection, whose type depends on the service; or another thread
    /// a local one.
    Connection(Box<dyn Any + Send>),
    /// A task of the shard is to be woken.
    WakeTask(Waker),
    /// A helper thread has failed; it will perform nothing more.
    ThreadFailed(io::Error),
}

/// A shard's incoming messages.
#[derive(Debug)]
pub(crate) struct Mailbox {
    messages: SegQueue<MailboxMessage>,
    waker: ThreadWaker,
}

impl Mailbox {
    /// An empty one.
    ///
    /// # Errors
    /// When descriptors run out.
    pub(crate) fn new() -> io::Result<Mailbox> {
        Ok(Mailbox { messages: SegQueue::new(), waker: ThreadWaker::new()? })
    }

    /// Adds a message. [`wake`](Self::wake) has to follow the last one.
    pub(crate) fn push(&self, message: MailboxMessage) {
        self.messages.push(message);
    }

    /// Adds a message and wakes the shard.
    pub(crate) fn send(&self, message: MailboxMessage) {
        self.push(message);
        self.wake();
    }

    /// Wakes the shard if it sleeps.
    pub(crate) fn wake(&self) {
        self.waker.wake();
    }

    pub(crate) fn pop(&self) -> Option<MailboxMessage> {
        self.messages.pop()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    pub(crate) fn waker(&self) -> &ThreadWaker {
        &self.waker
    }
}
