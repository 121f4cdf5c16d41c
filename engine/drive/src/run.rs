//! A run from start to end: lock and recover the data directories, start the shards, wait.

pub(crate) mod growth;
pub(crate) mod host;
mod locality;
pub(crate) mod metadata_copy;
mod shards;

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

use corelog_core::boot::{BootPlan, BootReport, Recovered, RegistrationPlan, Role, Salvage};
use corelog_core::id::{LeaderEpoch, ShardId};
use corelog_core::io::setup::{ShardLimits, ShardSetup, quorum_epoch};
use corelog_core::journal::commit::Incarnation;
use corelog_core::limits::DirectLimits;
use corelog_core::metadata::record::Broker;
use corelog_core::metadata::record::{BrokerId, DirectoryId};
use corelog_os::cpu::{allowed_cores, pin_current_thread};
use corelog_os::file;
use corelog_os::heap::{give_back_freed_memory, keep_freed_memory};

use crate::clock::Clock;
use crate::connection::accept::{self, ListeningSocket};
use crate::connection::framing::Framing;
use crate::connection::registry::ConnectionLimit;
use crate::connection::service::Service;
use crate::error::{IoContext, RunError};
use crate::runtime::mailbox::Mailbox;
use crate::runtime::tasks::Executor;
use crate::settings::{Settings, ShardSettings};
use crate::shard::handle::ShardHandle;
use crate::shard::start::{RunContext, ShardParts, run_shard};
use crate::shard::stop::{Stop, Urgency};
use crate::storage::directories::DataDirectories;
use crate::storage::directory::DataDirectory;
use crate::storage::identity::{Identity, random};
use crate::storage::journal_size;
use crate::storage::layout::Layouts;
use crate::storage::membership;
use crate::storage::reserve::dirty_bytes;
use crate::storage::spares::spare_limits;
use crate::storage::upgrade;
use crate::threads::{HelperSetup, HelperThreads};

/// Recovery is done, the broker is registered, and every shard accepts connections.
#[derive(Clone, Debug)]
pub struct Ready {
    /// Facts about the directory and the run.
    pub identity: Identity,
    /// What is listened on, port 0 resolved.
    pub addresses: Vec<SocketAddr>,
    /// What recovery found and did.
    pub report: BootReport,
    /// From the call of [`run`] until now.
    pub took: Duration,
    /// The I/O backend.
    pub io: host::IoChoice,
}

/// Runs the broker until it has stopped; blocks the calling thread. `ready` is called once, when
/// every shard accepts connections.
///
/// # Errors
/// [`RunError`]: why it did not start, or why it could not go on.
pub fn run<S: Service>(
    settings: Settings,
    stop: Stop,
    ready: impl FnOnce(&Ready),
    service: impl Fn(ShardHandle) -> S + Clone + Send + 'static,
) -> Result<(), RunError> {
    let clock = Clock::start();
    keep_freed_memory();
    check_cores(&settings)?;
    let most_shards = settings.shards(&settings.data_dirs).len();
    locality::separate_heaps(&settings, most_shards);
    let (descriptors, io) = host::check(most_shards, settings.backend)?;
    let connections = descriptors.connections.min(settings.max_connections);
    let mut directories = DataDirectories::open(&settings)?;
    accept::check_free(&settings.listen)?;
    let mut recovered =
        directories.recover(&settings, |all, at, role| plan(&settings, all, at, role, clock))?;
    check_acls(&settings, &recovered)?;
    let shard_settings = shards_in(&settings, &directories.usable);
    let mut addresses = settings.listen.clone();
    let listeners = listen(&settings, &mut addresses, &shard_settings)?;
    plan_registration(&settings, &directories, &addresses, &mut recovered)?;
    let Recovered { shards, image, report } = recovered;
    let identity = Identity { shards: shard_settings.clone(), ..directories.identity() };
    let mailboxes = mailboxes(shards.len()).context("making eventfds for", "the shards")?;
    stop.set_shards(&mailboxes);
    let context = RunContext {
        backend: io.backend,
        identity: Arc::new(identity.clone()),
        image,
        clock,
        mailboxes,
        stop: stop.clone(),
        shutdown_progress: Arc::default(),
        loads: shards.iter().map(|_| Default::default()).collect(),
        full_shards: Arc::default(),
        connection_limit: Arc::new(ConnectionLimit::new(connections)),
        shards: shard_settings,
        record: settings.record.clone(),
        store: settings.store.clone(),
        idle_connection_ms: settings.idle_connection_ms,
        logins: settings.logins.clone(),
        open_files: descriptors.open_files,
    };
    let usable = &mut directories.usable;
    let (helpers, parts) = start_helpers(&settings, &context, usable, shards, listeners)?;
    let ready = || {
        usable[0].note_registered()?;
        give_back_freed_memory();
        ready(&Ready { identity, addresses, report, took: clock.running(), io });
        Ok(())
    };
    run_shards(parts, &stop, ready, service)?;
    drop(helpers);
    note_stop(&stop, &usable[0]);
    Ok(())
}

fn note_stop(stop: &Stop, first: &DataDirectory) {
    if stop.urgency() == Urgency::Graceful
        && let Err(error) = membership::note_stopped(first)
    {
        tracing::warn!(%error, "the next start treats this stop as a crash");
    }
}

/// Binds the listeners of each shard. A cluster's broker opens them when it has registered: that
/// may take long, and clients should try another broker meanwhile.
fn listen(
    settings: &Settings,
    addresses: &mut [SocketAddr],
    shards: &[ShardSettings],
) -> Result<Vec<Vec<ListeningSocket>>, RunError> {
    let (max_bytes, max_skipped) = (settings.max_frame_bytes, settings.max_skipped_bytes);
    let framing = Framing::SizePrefix { max_bytes, max_skipped };
    accept::listen(addresses, framing, shards, settings.limits.cluster.is_some())
}

/// Starts the helper threads, and gives each shard its parts.
fn start_helpers(
    settings: &Settings,
    context: &RunContext,
    directories: &[DataDirectory],
    shards: Vec<ShardSetup>,
    listeners: Vec<Vec<ListeningSocket>>,
) -> Result<(HelperThreads, Vec<ShardParts>), RunError> {
    locality::place_sweepers(directories, &context.shards);
    let mut helpers = HelperThreads::new(shards.len());
    let mut started = Vec::new();
    for (mut setup, listeners) in shards.into_iter().zip(listeners) {
        context.shard(setup.id).memory.apply(&mut setup.limits);
        setup.limits.directory_dirty_bytes = Some(dirty_bytes(&context.shards, setup.directory()));
        let mailbox = &context.mailboxes[usize::from(setup.id.0)];
        let helper_setup = helper_setup(settings, context, directories, &setup);
        let _preferred = locality::prefer_node(context.shard(setup.id));
        let handles = helpers.start(&helper_setup, setup.id, mailbox)?;
        started.push((helper_setup, setup, handles, listeners));
    }
    let (bulks, mut parts) = (helpers.bulks(), Vec::new());
    for (HelperSetup { layouts, lock, .. }, setup, helpers, listeners) in started {
        let (context, bulks) = (context.clone(), bulks.clone());
        parts.push(ShardParts { context, layouts, lock, setup, helpers, bulks, listeners });
    }
    Ok((helpers, parts))
}

fn helper_setup(
    settings: &Settings,
    context: &RunContext,
    all: &[DataDirectory],
    shard: &ShardSetup,
) -> HelperSetup {
    let own = shard.directory();
    let DataDirectory { lock, sweeper, layout, .. } = &all[usize::from(own.0)];
    HelperSetup {
        backend: context.backend,
        layouts: Layouts { all: all.iter().map(|one| one.layout.clone()).collect(), own },
        lock: lock.clone(),
        sweeper: sweeper.clone(),
        spares: spare_limits(settings, layout, shard, dirty_bytes(&context.shards, own)),
        cores: context.shard(shard.id).helper_cores.clone(),
        numa_node: context.shard(shard.id).numa_node,
        clock: context.clock,
        journal_bytes: shard.limits.journal_file_bytes,
        tail_bytes: shard.limits.tail_bytes,
        start: shard.start,
        shards: shard.shards.into(),
        chunks: context.fetch_memory(shard.id).chunks,
        open_files: context.open_files,
    }
}

fn mailboxes(shards: usize) -> io::Result<Arc<[Arc<Mailbox>]>> {
    (0..shards).map(|_| Mailbox::new().map(Arc::new)).collect()
}

/// The shards of a run on these directories.
fn shards_in(settings: &Settings, directories: &[DataDirectory]) -> Arc<[ShardSettings]> {
    settings.shards(&directories.iter().map(DataDirectory::path).collect::<Vec<_>>())
}

fn check_cores(settings: &Settings) -> Result<(), RunError> {
    if settings.cores.is_empty() {
        return Err(RunError::NoCores);
    }
    let checked = settings.cores.iter().try_for_each(|core| u16::try_from(*core).map(drop));
    checked.map_err(io::Error::other).context("reading the cores of", "the settings")
}

/// A cluster's broker makes this check when it has caught up with the controllers.
fn check_acls(settings: &Settings, Recovered { image, .. }: &Recovered) -> Result<(), RunError> {
    match settings.limits.cluster.is_none() && !settings.has_authorizer && image.has_acls() {
        true => Err(RunError::UnenforcedAcls(image.acls().len())),
        false => Ok(()),
    }
}

/// Names the directories to shard 0, and plans the registration that follows recovery. `bound` has
/// the listeners' addresses.
fn plan_registration(
    settings: &Settings,
    directories: &DataDirectories,
    bound: &[SocketAddr],
    recovered: &mut Recovered,
) -> Result<(), RunError> {
    let first = &mut recovered.shards[0];
    for directory in &directories.usable {
        let path = std::path::absolute(directory.path()).context("resolving", directory.path())?;
        let id = DirectoryId(directory.meta.directory_id);
        first.cordoned.extend(settings.cordoned_dirs.contains(&path).then_some(id));
        first.paths.push(path.display().to_string());
    }
    if let Some(cluster) = &settings.limits.cluster {
        recovered.plan_membership(membership::plan(settings, cluster, directories, bound)?);
        return Ok(());
    }
    let meta = &directories.usable[0].meta;
    recovered.plan_registration(RegistrationPlan {
        registration: settings.registration.clone(),
        least_epoch: match meta.told_epoch {
            0 => LeaderEpoch(0),
            told => quorum_epoch(told.saturating_add(1)),
        },
        features: settings.features.clone(),
        bootstrap: settings.bootstrap.clone(),
    });
    if meta.predates_retention {
        upgrade::keep_old_records(recovered, settings.has_retention_time);
    }
    Ok(())
}

/// How the directory at this place among all is recovered.
fn plan(
    settings: &Settings,
    all: &[DataDirectory],
    at: usize,
    role: Role,
    clock: Clock,
) -> BootPlan {
    let (meta, shards) = (&all[at].meta, shards_in(settings, all));
    let own: Vec<_> = shards.iter().filter(|shard| usize::from(shard.directory.0) == at).collect();
    // Recovery caches as many journal bytes as the directory's shards have for their tails.
    let tails = own.iter().fold(0u64, |sum, shard| sum.saturating_add(shard.memory.tail_bytes));
    let tail_bytes = tails / own.len() as u64;
    let (limits, metadata_journal_bytes) = limits(settings, &all[at], own.len());
    BootPlan {
        start: meta.start,
        settled: meta.settled,
        incarnations: shards.iter().map(|_| Incarnation(random())).collect(),
        shard_map: Some(shards::map_of(settings, &shards, all)),
        limits: ShardLimits { tail_bytes, ..limits },
        metadata_journal_bytes,
        defaults: settings.defaults.clone(),
        directories: all.iter().map(|one| DirectoryId(one.meta.directory_id)).collect(),
        role,
        lost: settings.lost_dirs.iter().copied().map(DirectoryId).collect(),
        anchors: Arc::new(membership::anchors(&all[0].layout)),
        broker: Broker { id: BrokerId(meta.node_id), directory: DirectoryId(meta.metadata_id) },
        now: clock.now().wall,
        salvage: Salvage::Never,
    }
}

/// Nothing goes past the journal where the file system promises files no room: such a write would
/// find out that the disk is full when it is too late. Also returns the size of the metadata
/// shard's journal files, if it differs.
fn limits(
    settings: &Settings,
    directory: &DataDirectory,
    shards: usize,
) -> (ShardLimits, Option<u64>) {
    let (mut limits, mut unscaled) = (settings.limits.clone(), settings.unscaled_journal_bytes);
    if let Err(error) = file::allocate(&directory.lock, 1)
        && error.kind() == ErrorKind::Unsupported
    {
        tracing::info!(%error, "no room ahead for files here: all is written twice");
        limits.direct = DirectLimits::NOTHING;
        limits.journal_file_bytes = unscaled.take().unwrap_or(limits.journal_file_bytes);
    }
    if directory.layout.syncs_each_file() {
        let path = directory.layout.root().display();
        tracing::info!(
            "{path} is not on a single ext4, XFS or btrfs volume, so each file and directory is \
             synced separately, which is slower"
        );
    }
    if directory.layout.is_buffered() || directory.layout.syncs_each_file() {
        // A failed writeback is reported to one sync of a descriptor, which may be the wrong one.
        limits.commits_in_flight = 1;
    }
    let (journal_file_bytes, of_metadata) =
        journal_size::file_bytes(directory, &limits, unscaled, shards);
    (ShardLimits { journal_file_bytes, ..limits }, of_metadata)
}

/// Runs the shards to their end. The first error is the run's.
fn run_shards<S: Service>(
    parts: Vec<ShardParts>,
    stop: &Stop,
    ready: impl FnOnce() -> Result<(), RunError>,
    service: impl Fn(ShardHandle) -> S + Clone + Send + 'static,
) -> Result<(), RunError> {
    let (sender, started) = channel();
    let mut executors = Vec::new();
    let mut result = Ok(());
    for parts in parts {
        match spawn(parts, service.clone(), sender.clone()) {
            Ok(executor) => executors.push(executor),
            Err(error) => result = result.and(Err(error)),
        }
    }
    drop(sender);
    if result.is_ok() {
        // Ends when every shard has reported or ended.
        result = match started.into_iter().collect::<Result<Vec<()>, _>>() {
            Ok(accepting) if accepting.len() == executors.len() => ready(),
            stopped => stopped.map(drop),
        };
    }
    if result.is_err() {
        stop.now();
    }
    for executor in executors {
        let ended = executor.join().map_err(executor_error).and_then(|ended| ended);
        result = result.and(ended);
    }
    result
}

fn spawn<S: Service>(
    parts: ShardParts,
    service: impl Fn(ShardHandle) -> S + Send + 'static,
    started: Sender<Result<(), RunError>>,
) -> Result<Executor<Result<(), RunError>>, RunError> {
    let ShardId(number) = parts.setup.id;
    let own = parts.context.shard(parts.setup.id);
    // The thread inherits this memory policy and this affinity. Glommio's own pinning reads the
    // topology of all cores from sysfs, four times for each shard.
    let _preferred = locality::prefer_node(own);
    let shard = format!("shard {number}");
    let allowed = allowed_cores().context("pinning", &shard)?;
    if !own.is_floating {
        pin_current_thread(&[own.core]).context("pinning", &shard)?;
    }
    let (backend, name) = (parts.context.backend, format!("corelog-{number}"));
    let spawned = Executor::spawn(backend, &name, move || run_shard(parts, service, started));
    if let Err(error) = pin_current_thread(&allowed) {
        tracing::warn!(%error, "the main thread stays on the core of {shard}");
    }
    spawned.map_err(executor_error)
}

fn executor_error(error: io::Error) -> RunError {
    RunError::Io { path: "executor".into(), doing: "running an", error }
}
