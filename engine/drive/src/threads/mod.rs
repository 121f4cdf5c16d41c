//! The helper threads: four for each shard, for what may block or takes long.

pub(crate) mod abort;
pub(crate) mod bulk;
pub(crate) mod files;
pub(crate) mod work;

use std::sync::Arc;
use std::thread::JoinHandle;

use corelog_core::file::ManifestName;
use corelog_core::id::ShardId;
use corelog_os::SharedFd;
use corelog_os::cpu::CoreId;

use crate::clock::Clock;
use crate::error::RunError;
use crate::runtime::mailbox::Mailbox;
use crate::storage::layout::Layouts;
use crate::storage::spares::{SpareLimits, Spares};
use crate::storage::sweep::Sweeper;
use crate::storage::unsynced::UnsyncedFiles;
use crate::threads::bulk::{BulkSetup, BulkThread};
use crate::threads::files::{FilesSetup, FilesThread};
use crate::threads::work::{Purpose, WorkThread};

/// Pipes of 1 MiB for all shards together: three quarters of what the kernel grants an ordinary
/// user by default (`pipe-user-pages-soft`). Beyond that, pipes get smaller, not fewer.
const PIPES: usize = 48;

/// Pipes of a shard, at least.
const PIPES_OF_SHARD: usize = 2;

/// What the helper threads of a shard are started with.
pub(crate) struct HelperSetup {
    pub(crate) layouts: Layouts,
    /// The directory's.
    pub(crate) lock: SharedFd,
    pub(crate) sweeper: Arc<Sweeper>,
    pub(crate) spares: SpareLimits,
    /// Where they may run.
    pub(crate) cores: Vec<CoreId>,
    pub(crate) clock: Clock,
    pub(crate) journal_bytes: u64,
    pub(crate) start: u32,
    pub(crate) shards: usize,
    /// Chunks of files that each may have in memory.
    pub(crate) chunks: usize,
}

/// The helper threads of all shards. Dropping this stops and joins them, after the shards.
#[derive(Default)]
pub(crate) struct HelperThreads {
    bulks: Vec<(BulkThread, JoinHandle<()>)>,
    files: Vec<JoinHandle<()>>,
    works: Vec<(WorkThread, JoinHandle<()>)>,
}

/// Where a shard sends commands for its helper threads.
pub(crate) struct HelperHandles {
    pub(crate) bulk: BulkThread,
    pub(crate) files: FilesThread,
    pub(crate) work: WorkThread,
    pub(crate) clean: WorkThread,
}

impl HelperThreads {
    /// Starts the threads of one shard.
    pub(crate) fn start(
        &mut self,
        setup: &HelperSetup,
        shard: ShardId,
        mailbox: &Arc<Mailbox>,
    ) -> Result<HelperHandles, RunError> {
        let unsynced = Arc::new(UnsyncedFiles::default());
        let (bulk, thread) = BulkThread::start(BulkSetup {
            shard,
            layouts: setup.layouts.clone(),
            lock: setup.lock.clone(),
            cores: setup.cores.clone(),
            clock: setup.clock,
            mailbox: mailbox.clone(),
            unsynced: unsynced.clone(),
            pipes: (PIPES / setup.shards).max(PIPES_OF_SHARD),
            chunks: setup.chunks,
        })?;
        self.bulks.push((bulk.clone(), thread));
        let (files, thread) = FilesThread::start(FilesSetup {
            manifest: ManifestName { start: setup.start, shard },
            layout: setup.layouts.own().clone(),
            shards: u16::try_from(setup.shards).unwrap_or(u16::MAX),
            cores: setup.cores.clone(),
            journal_bytes: setup.journal_bytes,
            mailbox: mailbox.clone(),
            bulk: bulk.clone(),
            unsynced,
            sweeper: setup.sweeper.clone(),
            spares: Spares::new(setup.layouts.own().clone(), setup.sweeper.clone(), setup.spares),
            clock: setup.clock,
        })?;
        self.files.push(thread);
        let mut start = |purpose| {
            let (cores, mailbox) = (setup.cores.clone(), mailbox.clone());
            let (work, thread) =
                WorkThread::start(purpose, shard, setup.layouts.own(), cores, mailbox)?;
            self.works.push((work.clone(), thread));
            Ok::<_, RunError>(work)
        };
        let (work, clean) = (start(Purpose::Requests)?, start(Purpose::Cleaning)?);
        Ok(HelperHandles { bulk, files, work, clean })
    }
}

impl Drop for HelperThreads {
    fn drop(&mut self) {
        // Files threads use their bulk threads, so they end first. A panic would have ended the
        // process.
        self.files.drain(..).for_each(|thread| drop(thread.join()));
        for (bulk, thread) in self.bulks.drain(..) {
            bulk.stop();
            drop(thread.join());
        }
        for (work, thread) in self.works.drain(..) {
            work.stop();
            drop(thread.join());
        }
    }
}
