//! The helper threads, for what may block or takes long. Each shard has a bulk thread. Its files,
//! work and clean threads come from pools, which shards with the same helper cores share.

pub(crate) mod abort;
pub(crate) mod authentication;
pub(crate) mod bulk;
pub(crate) mod files;
mod pool;
pub(crate) mod store;
pub(crate) mod tail_growth;
pub(crate) mod work;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use corelog_core::file::ManifestName;
use corelog_core::id::{DirectoryIndex, ShardId};
use corelog_core::log::spares::SpareLimits;
use corelog_os::SharedFd;
use corelog_os::cpu::{CoreId, pin_current_thread, yield_to_others};
use corelog_os::ring::Backend;

use crate::clock::Clock;
use crate::error::{IoContext, RunError};
use crate::runtime::mailbox::Mailbox;
use crate::storage::journal_writes::JournalWrites;
use crate::storage::layout::Layouts;
use crate::storage::prewrite::IdleDisk;
use crate::storage::spares::Spares;
use crate::storage::sweep::Sweeper;
use crate::storage::unsynced::UnsyncedFiles;
use crate::threads::bulk::pipes::Pipes;
use crate::threads::bulk::{BulkSetup, BulkThread};
use crate::threads::files::{FilesSetup, FilesThread};
use crate::threads::pool::Pool;
use crate::threads::work::WorkThread;

/// What the helper threads of a shard are started with.
pub(crate) struct HelperSetup {
    pub(crate) backend: Backend,
    pub(crate) layouts: Layouts,
    /// The directory's.
    pub(crate) lock: SharedFd,
    pub(crate) sweeper: Arc<Sweeper>,
    pub(crate) spares: SpareLimits,
    /// Where they may run.
    pub(crate) cores: Vec<CoreId>,
    /// The node whose memory they prefer.
    pub(crate) numa_node: Option<u16>,
    pub(crate) clock: Clock,
    pub(crate) journal_bytes: u64,
    pub(crate) tail_bytes: u64,
    pub(crate) start: u32,
    pub(crate) shards: usize,
    /// Chunks of files that each may have in memory.
    pub(crate) chunks: usize,
    /// Segment files that the bulk thread keeps open.
    pub(crate) open_files: usize,
}

/// The helper threads of all shards. Dropping this stops and joins them, after the shards.
pub(crate) struct HelperThreads {
    bulks: Vec<(BulkThread, JoinHandle<()>)>,
    /// By their cores and their NUMA node.
    pools: BTreeMap<(Vec<CoreId>, Option<u16>), Pools>,
    pipes: Arc<Pipes>,
    disks: BTreeMap<DirectoryIndex, Arc<Mutex<IdleDisk>>>,
    journal_writes: BTreeMap<DirectoryIndex, Arc<JournalWrites>>,
}

/// The pools on one set of cores.
struct Pools {
    files: Pool,
    work: Pool,
    /// For compaction and snapshots, at low priority.
    clean: Pool,
}

impl Pools {
    fn start(cores: &[CoreId]) -> io::Result<Pools> {
        let start = |name, has_low_priority: bool| {
            let cores = cores.to_vec();
            Pool::start(name, move || {
                if let Err(error) = pin_current_thread(&cores) {
                    tracing::warn!(%error, "a helper thread runs on any core");
                }
                if has_low_priority && let Err(error) = yield_to_others() {
                    tracing::warn!(%error, "compaction takes the processor from others");
                }
            })
        };
        Ok(Pools {
            files: start("corelog-files", false)?,
            work: start("corelog-work", false)?,
            clean: start("corelog-clean", true)?,
        })
    }
}

/// Where a shard sends commands for its helper threads.
pub(crate) struct HelperHandles {
    pub(crate) bulk: BulkThread,
    pub(crate) files: FilesThread,
    pub(crate) work: WorkThread,
    pub(crate) clean: WorkThread,
    /// In the work pool: an unprivileged thread cannot raise its priority again.
    pub(crate) urgent_clean: WorkThread,
    /// Those of the shard's directory.
    pub(crate) journal_writes: Arc<JournalWrites>,
}

impl HelperThreads {
    /// For a run of this many shards.
    pub(crate) fn new(shards: usize) -> HelperThreads {
        let pipes = Arc::new(Pipes::new(shards));
        let (bulks, pools, disks, journal_writes) = Default::default();
        HelperThreads { bulks, pools, pipes, disks, journal_writes }
    }

    /// The bulk threads, in the order of their starts.
    pub(crate) fn bulks(&self) -> Arc<[BulkThread]> {
        self.bulks.iter().map(|(bulk, _)| bulk.clone()).collect()
    }

    /// Starts the threads of one shard.
    pub(crate) fn start(
        &mut self,
        setup: &HelperSetup,
        shard: ShardId,
        mailbox: &Arc<Mailbox>,
    ) -> Result<HelperHandles, RunError> {
        let unsynced = Arc::new(UnsyncedFiles::new(setup.layouts.own()));
        let journal_writes = self.journal_writes.entry(setup.layouts.own).or_default().clone();
        let (bulk, thread) = BulkThread::start(BulkSetup {
            backend: setup.backend,
            shard,
            layouts: setup.layouts.clone(),
            lock: setup.lock.clone(),
            cores: setup.cores.clone(),
            clock: setup.clock,
            mailbox: mailbox.clone(),
            unsynced: unsynced.clone(),
            journal_writes: journal_writes.clone(),
            pipes: self.pipes.clone(),
            open_files: setup.open_files,
            chunks: setup.chunks,
        })?;
        self.bulks.push((bulk.clone(), thread));
        let pools = match self.pools.entry((setup.cores.clone(), setup.numa_node)) {
            Entry::Occupied(pools) => pools.into_mut(),
            Entry::Vacant(entry) => {
                let root = setup.layouts.own().root();
                entry.insert(Pools::start(&setup.cores).context("starting a thread for", root)?)
            }
        };
        let layout = setup.layouts.own();
        let disk = self.disks.entry(setup.layouts.own);
        let disk = disk.or_insert_with(|| Arc::new(Mutex::new(IdleDisk::of(layout.root()))));
        let spares = Spares::new(layout.clone(), setup.sweeper.clone(), setup.spares, setup.clock);
        let files = FilesSetup {
            manifest: ManifestName { start: setup.start, shard },
            layout: setup.layouts.own().clone(),
            shards: u16::try_from(setup.shards).unwrap_or(u16::MAX),
            journal_bytes: setup.journal_bytes,
            tail_bytes: setup.tail_bytes,
            mailbox: mailbox.clone(),
            bulk: bulk.clone(),
            unsynced,
            sweeper: setup.sweeper.clone(),
            spares: Arc::new(spares),
            disk: disk.clone(),
        };
        Ok(HelperHandles {
            journal_writes,
            bulk,
            files: FilesThread::new(files, pools.files.queue())?,
            work: WorkThread::new(pools.work.queue(), mailbox.clone()),
            clean: WorkThread::new(pools.clean.queue(), mailbox.clone()),
            urgent_clean: WorkThread::new(pools.work.queue(), mailbox.clone()),
        })
    }
}

impl Drop for HelperThreads {
    fn drop(&mut self) {
        // Files threads use their bulk threads, so they end first. A panic would have ended the
        // process.
        self.pools.clear();
        self.bulks.iter().for_each(|(bulk, _)| bulk.stop());
        self.bulks.drain(..).for_each(|(_, thread)| drop(thread.join()));
    }
}
