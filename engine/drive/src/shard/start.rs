//! Starts a shard on its thread, runs its event loop and ends its tasks.

use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::Duration;

use corelog_core::boot::BootRefusal;
use corelog_core::file::JournalFile;
use corelog_core::id::ShardId;
use corelog_core::io::request::{AppendError, MetadataError};
use corelog_core::io::setup::ShardSetup;
use corelog_core::metadata::Image;
use corelog_core::shard::Shard;
use corelog_core::shard::registration::Standing;
use corelog_os::SharedFd;
use corelog_os::ring::Backend;
use futures_lite::future::yield_now;

use crate::clock::Clock;
use crate::connection::accept::{Acceptor, ListeningSocket, receive_buffer};
use crate::connection::login::Logins;
use crate::connection::registry::{ConnectionLimit, Connections};
use crate::connection::service::Service;
use crate::error::{IoContext, RunError};
use crate::memory::budgets::Budgets;
use crate::memory::fetch_memory::FetchMemory;
use crate::peer::Peers;
use crate::recording::Recording;
use crate::ring::ShardRing;
use crate::runtime::mailbox::Mailbox;
use crate::runtime::stall::StallDetector;
use crate::runtime::tasks::Tasks;
use crate::runtime::timers::Timers;
use crate::settings::{LoginLimits, ObjectStore, ShardSettings};
use crate::shard::backpressure::FullShards;
use crate::shard::effects::EffectHandler;
use crate::shard::event_loop::{ShardLoop, Turn};
use crate::shard::handle::ShardHandle;
use crate::shard::loads::{Loads, SharedLoad};
use crate::shard::outbox::Outbox;
use crate::shard::shutdown::{Handover, ShutdownProgress};
use crate::shard::state::{ShardState, ShardStateSetup};
use crate::shard::stop::Stop;
use crate::storage::identity::Identity;
use crate::storage::layout::Layouts;
use crate::threads::HelperHandles;
use crate::threads::abort::AbortOnPanic;
use crate::threads::bulk::BulkThread;
use crate::threads::files::open_journal;

/// Shorter than the kernel's default, since a pinned thread cannot evade a busy neighbour.
const TIME_SLICE: Duration = Duration::from_micros(700);

/// Rounds in which the tasks of closed connections may end.
const LAST_ROUNDS: usize = 1000;

/// What every shard starts with.
#[derive(Clone)]
pub(crate) struct RunContext {
    pub(crate) backend: Backend,
    pub(crate) identity: Arc<Identity>,
    pub(crate) image: Arc<Image>,
    pub(crate) clock: Clock,
    /// Of all shards, in order.
    pub(crate) mailboxes: Arc<[Arc<Mailbox>]>,
    pub(crate) stop: Stop,
    pub(crate) shutdown_progress: Arc<ShutdownProgress>,
    pub(crate) connection_limit: Arc<ConnectionLimit>,
    /// By shard id.
    pub(crate) loads: Arc<[SharedLoad]>,
    pub(crate) full_shards: Arc<FullShards>,
    /// By shard id.
    pub(crate) shards: Arc<[ShardSettings]>,
    pub(crate) record: Option<Recording>,
    pub(crate) store: Option<Arc<dyn ObjectStore>>,
    pub(crate) idle_connection_ms: u64,
    pub(crate) logins: Option<LoginLimits>,
    /// Segment files that a shard keeps open for reads, and again for writes.
    pub(crate) open_files: usize,
}

impl RunContext {
    /// The settings of one shard.
    pub(crate) fn shard(&self, id: ShardId) -> &ShardSettings {
        &self.shards[usize::from(id.0)]
    }

    /// The division of one shard's memory for fetches.
    pub(crate) fn fetch_memory(&self, id: ShardId) -> FetchMemory {
        FetchMemory::of(self.shard(id).memory.answer_bytes)
    }

    /// The budgets of one shard.
    fn budgets(&self, setup: &ShardSetup) -> Budgets {
        let memory = self.shard(setup.id).memory;
        let bytes = [memory.request_bytes, memory.work_bytes, self.fetch_memory(setup.id).records];
        let budgets = Budgets::new(bytes, setup.limits.cluster.is_some());
        match &self.logins {
            Some(limits) => budgets.with_logins(&limits.listeners),
            None => budgets,
        }
    }
}

/// What one shard starts with.
pub(crate) struct ShardParts {
    pub(crate) context: RunContext,
    pub(crate) layouts: Layouts,
    /// That of its directory.
    pub(crate) lock: SharedFd,
    pub(crate) setup: ShardSetup,
    pub(crate) helpers: HelperHandles,
    /// By shard id.
    pub(crate) bulks: Arc<[BulkThread]>,
    pub(crate) listeners: Vec<ListeningSocket>,
}

/// Runs a shard to its end. `started` gets a result once it accepts, or why it does not; nothing if
/// the run is ended before the broker is registered.
pub(crate) async fn run_shard<S: Service>(
    parts: ShardParts,
    service: impl Fn(ShardHandle) -> S,
    started: Sender<Result<(), RunError>>,
) -> Result<(), RunError> {
    let _abort = AbortOnPanic;
    let (stop, layout) = (parts.context.stop.clone(), parts.layouts.own().clone());
    prefault_slabs(&parts);
    shorten_time_slice();
    let _blocks = corelog_os::block_cache::BlockCache::enable();
    let registered = async {
        let mut event_loop = prepare(parts, service)?;
        // Making the shard was no step: nobody could be waiting yet.
        event_loop.stall_detector.start_step();
        event_loop.register().await.context("driving the disk of", layout.root())?;
        if event_loop.handover != Handover::None && event_loop.is_registered() {
            // Other brokers connect as soon as the controller unfences this one.
            event_loop.acceptor.open()?;
        }
        let accepts = event_loop.unfence().await.context("driving the disk of", layout.root())?;
        match event_loop.shard.standing() {
            Standing::Registered => Ok(accepts.then_some(event_loop)),
            Standing::Fenced => Ok(None),
            Standing::Failed(error) => Err(not_registered(error, layout.root())),
            Standing::Excluded(failure) => Err(RunError::Cluster(failure.clone())),
        }
    };
    let mut event_loop = match registered.await {
        Ok(Some(event_loop)) => event_loop,
        Ok(None) => return Ok(()),
        Err(error) => {
            let _ = started.send(Err(error));
            // The others wait for this shard.
            stop.now();
            return Ok(());
        }
    };
    let connections = event_loop.acceptor.connections.clone();
    let tasks = event_loop.acceptor.start();
    let _ = started.send(Ok(()));
    drop(started);
    let result = event_loop.run().await.context("driving the disk of", layout.root());
    let standing = event_loop.shard.standing().clone();
    drop(event_loop);
    if result.is_err() {
        stop.now();
    }
    connections.close_all();
    for task in tasks {
        task.cancel().await;
    }
    for _ in (0..LAST_ROUNDS).take_while(|_| !connections.is_empty()) {
        yield_now().await;
    }
    match standing {
        Standing::Excluded(failure) => Err(RunError::Cluster(failure)),
        _ => result,
    }
}

fn shorten_time_slice() {
    if let Err(error) = corelog_os::cpu::shorten_time_slice(TIME_SLICE) {
        tracing::debug!(%error, "a shard keeps the usual time slice");
    }
}

/// The thread that prefaults inherits the shard's memory policy, and must not inherit its core.
fn prefault_slabs(parts: &ShardParts) {
    let cores = parts.context.shard(parts.setup.id).helper_cores.clone();
    corelog_mem::use_pool(format!("corelog-slabs-{}", parts.setup.id.0), move || {
        if let Err(error) = corelog_os::cpu::pin_current_thread(&cores) {
            tracing::warn!(%error, "a helper thread runs on any core");
        }
    });
}

/// Copies the state of the partitions, which recovery has allocated on any NUMA node, into this
/// thread's heap.
fn copy_to_own_node(parts: &mut ShardParts) {
    if parts.context.shard(parts.setup.id).numa_node.is_some() {
        let recovered = std::mem::take(&mut parts.setup.partitions);
        parts.setup.partitions.extend_from_slice(&recovered);
    }
}

fn handover(setup: &ShardSetup) -> Handover {
    match (&setup.membership, setup.id.0) {
        (None, _) => Handover::None,
        (Some(_), 0) => Handover::Performs,
        (Some(_), _) => Handover::Waits,
    }
}

fn not_registered(error: &MetadataError, directory: &Path) -> RunError {
    let because =
        |why: &str| format!("cannot register the broker in {}: {why}", directory.display());
    RunError::Refused(match error {
        MetadataError::Unwritten(AppendError::DiskFull) => {
            BootRefusal::Io(because("no space left on the device for its journal"))
        }
        MetadataError::Unwritten(AppendError::Offline) => {
            BootRefusal::Io(because("the metadata log is offline after an I/O error"))
        }
        other => BootRefusal::Metadata(because(&format!("{other:?}"))),
    })
}

/// Makes everything that a shard consists of.
fn prepare<S: Service>(
    mut parts: ShardParts,
    service: impl Fn(ShardHandle) -> S,
) -> Result<ShardLoop<S>, RunError> {
    copy_to_own_node(&mut parts);
    let ring = Rc::new(RefCell::new(open_ring(&parts)?));
    let ShardParts { context, setup, helpers, bulks, listeners, .. } = parts;
    let (clock, budgets) = (context.clock, context.budgets(&setup));
    helpers.bulk.set_budget(budgets.records.clone());
    let mailbox = context.mailboxes[usize::from(setup.id.0)].clone();
    let stall_detector = Rc::new(StallDetector::new(setup.id, clock));
    let tasks = Rc::new(Tasks::new(context.backend, mailbox, stall_detector.clone()));
    let timers = Rc::new(Timers::new(clock));
    let state = shard_state(&context, &setup, &budgets, &helpers, bulks, &tasks, &timers);
    let service = Rc::new(service(ShardHandle::new(state.clone())));
    let acceptor = Rc::new(Acceptor {
        service: service.clone(),
        ring: ring.clone(),
        bulk: helpers.bulk.clone(),
        budgets: budgets.clone(),
        lending: state.lending.clone(),
        logins: logins(&context, &budgets, &state, &timers),
        connections: connections(&context, budgets, &state, &timers),
        tasks: tasks.clone(),
        timers: timers.clone(),
        clock,
        listeners,
        receive_buffer: receive_buffer(),
        log_rates: Rc::default(),
        mailboxes: context.mailboxes.clone(),
    });
    let turn = Turn::new(clock.instant(), context.shard(setup.id).poll_us);
    let effect_handler = EffectHandler {
        peers: Peers::new(service.peer_protocol(), &ring, &tasks, &timers, clock, state.mailbox()),
        ring: ring.clone(),
        helpers,
        store: context.store,
        outbox: Outbox::new(context.mailboxes),
        state: state.clone(),
        service,
    };
    Ok(ShardLoop {
        recorder: context.record.map(|recording| recording.begin(&setup)),
        handover: handover(&setup),
        shard: Shard::new(setup),
        clock,
        state,
        ring,
        effect_handler,
        acceptor,
        tasks,
        timers,
        stop: context.stop,
        shutdown_progress: context.shutdown_progress,
        turn,
        stall_detector,
    })
}

fn shard_state(
    context: &RunContext,
    setup: &ShardSetup,
    budgets: &Budgets,
    helpers: &HelperHandles,
    bulks: Arc<[BulkThread]>,
    tasks: &Rc<Tasks>,
    timers: &Rc<Timers>,
) -> Rc<ShardState> {
    Rc::new(ShardState::new(ShardStateSetup {
        id: setup.id,
        shards: setup.shards,
        directory: setup.directory(),
        identity: context.identity.clone(),
        clock: context.clock,
        mailbox: context.mailboxes[usize::from(setup.id.0)].clone(),
        placement: setup.placement().with(context.image.clone()),
        loads: Loads::new(context.loads.clone(), setup.id),
        full_shards: context.full_shards.clone(),
        balance_interval_ms: context.shard(setup.id).balance_interval_ms,
        budgets: budgets.clone(),
        bulks,
        spares: helpers.files.spares.clone(),
        work: helpers.work.clone(),
        tasks: tasks.clone(),
        timers: timers.clone(),
    }))
}

/// Without limits, a session that needs a login is closed at once.
fn logins(
    context: &RunContext,
    budgets: &Budgets,
    state: &ShardState,
    timers: &Rc<Timers>,
) -> Rc<Logins> {
    let limits = context.logins.clone().unwrap_or_default();
    let (budgets, threads) = (budgets.logins.clone(), state.auth.clone());
    Rc::new(Logins::new(limits, budgets, threads, timers.clone(), context.clock))
}

fn connections(
    context: &RunContext,
    budgets: Budgets,
    state: &ShardState,
    timers: &Rc<Timers>,
) -> Rc<Connections> {
    Rc::new(Connections::new(
        context.connection_limit.clone(),
        budgets,
        context.clock,
        context.idle_connection_ms,
        state.mailbox().clone(),
        timers.clone(),
    ))
}

/// The shard's ring, with the journal files that it has.
fn open_ring(parts: &ShardParts) -> Result<ShardRing, RunError> {
    let ShardParts { context, setup, layouts, lock, .. } = parts;
    let (cores, layout) = (&context.shard(setup.id).helper_cores, layouts.own());
    let reads = context.fetch_memory(setup.id).reads;
    let mailbox = context.mailboxes[usize::from(setup.id.0)].clone();
    let RunContext { backend, open_files, .. } = *context;
    let ring = ShardRing::new(backend, layouts.clone(), lock, cores, mailbox, reads, open_files);
    let mut ring = ring.context("making a ring for", layout.root())?;
    for slot in &setup.formatted {
        let journal = JournalFile { shard: setup.id, slot: slot.0 };
        let file = open_journal(layout, journal).context("opening", layout.journal(journal))?;
        ring.set_journal(slot.0, file);
    }
    Ok(ring)
}
