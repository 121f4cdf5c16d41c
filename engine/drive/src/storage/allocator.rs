//! Gives segments their files and their room, without waiting for the files thread.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use corelog_core::file::SegmentId;
use corelog_core::id::EffectId;
use corelog_core::log::Allocation;
use corelog_os::file;
use crossbeam_queue::SegQueue;

use crate::runtime::mailbox::{Mailbox, MailboxMessage};
use crate::storage::failure::outcome;
use crate::storage::file_system::sync_directory;
use crate::storage::layout::Layout;
use crate::storage::segment_file;
use crate::storage::spares::Spares;
use crate::storage::unsynced::UnsyncedFiles;

/// The allocations of one shard.
pub(crate) struct Allocator {
    layout: Layout,
    spares: Arc<Spares>,
    unsynced: Arc<UnsyncedFiles>,
    mailbox: Arc<Mailbox>,
    pending: SegQueue<(EffectId, Allocation)>,
    running: Mutex<()>,
}

impl Allocator {
    pub(crate) fn new(
        layout: Layout,
        spares: Arc<Spares>,
        unsynced: Arc<UnsyncedFiles>,
        mailbox: Arc<Mailbox>,
    ) -> Allocator {
        let (pending, running) = Default::default();
        Allocator { layout, spares, unsynced, mailbox, pending, running }
    }

    pub(crate) fn add(&self, id: EffectId, allocation: Allocation) {
        self.pending.push((id, allocation));
    }

    /// Returns when all allocations that were added before are done, by this thread or another.
    pub(crate) fn run(&self) {
        let _running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        for (id, allocation) in (0..self.pending.len()).map_while(|_| self.pending.pop()) {
            // A failure may leave a name that is not durable, and that a flush then writes to.
            let segment = allocation.segment;
            let done = self.allocate(allocation).inspect_err(|_| self.unsynced.add_name(segment));
            self.mailbox.send(MailboxMessage::EffectDone(id, outcome(done)));
        }
    }

    fn allocate(&self, allocation: Allocation) -> io::Result<()> {
        let Allocation { segment, until, reach, is_named, has_directory, full_len } = allocation;
        let layout = &self.layout;
        let on_recycled = || self.mailbox.send(MailboxMessage::Recycled(segment));
        if reach == 0 && !is_named && self.spares.reuse(segment, full_len, on_recycled) {
            // A start frees whatever has a name there.
            sync_directory(&layout.removed())?;
        }
        let file = segment_file::open(layout, segment, reach).0?;
        if self.spares.synced_len(segment).min(file::status(&file)?.size) < until {
            let is_sparse = segment_file::has_hole_before(&file, reach);
            file::allocate_extending(&file, reach, until)?;
            if !is_sparse {
                segment_file::check_extension(&file, reach..reach)?;
            }
            file::sync_all(&file)?;
        }
        if is_named {
            return Ok(());
        }
        let SegmentId { partition, .. } = segment;
        let names = [layout.partition(partition), layout.topic(partition.topic), layout.topics()];
        let unsynced = if has_directory { &names[..1] } else { &names[..] };
        unsynced.iter().try_for_each(|directory| sync_directory(directory))
    }
}
