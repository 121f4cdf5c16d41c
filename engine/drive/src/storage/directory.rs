//! Taking possession of a data directory: lock it, see whose it is and that it is all there. The
//! start is noted before the first change, so that one that is refused leaves no trace.

use std::cmp::Reverse;
use std::fs;
use std::io::ErrorKind;
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use corelog_os::SharedFd;
use corelog_os::file::{self, Access, Existence};
use corelog_os::lock::{LockError, Patience, lock_exclusive};
use corelog_os::preflight::{Obstacle, directory_obstacle};
use corelog_os::process::is_alive;

use crate::error::{IoContext, RunError};
use crate::settings::{DirectIo, Roles, Settings};
use crate::storage::file_system::{needs_each_sync, sync_directory, sync_new_directory};
use crate::storage::identity::random_id;
use crate::storage::layout::{Layout, parse_manifest};
use crate::storage::meta_file::{self, Found};
use crate::storage::meta_properties::{BadMeta, FORMAT, MetaProperties, spelled};
use crate::storage::spliced::is_tmpfs;
use crate::storage::sweep::{Sweeper, scarce_bytes};

/// A process that was killed holds its lock until the kernel has cleaned up behind it.
const LOCK_PATIENCE: Patience = Patience { tries: 200, pause: Duration::from_millis(10) };

/// Its rings hold the lock too (see [`DataDirectory::lock`]): how long what they have in flight is
/// waited for.
pub(crate) const WRITE_PATIENCE: Patience =
    Patience { tries: 500, pause: Duration::from_millis(20) };

/// A data directory that is ours alone until this is dropped.
#[derive(Debug)]
pub(crate) struct DataDirectory {
    pub(crate) layout: Layout,
    /// What this start goes by.
    pub(crate) meta: MetaProperties,
    /// Whether no start has noted itself in it.
    pub(crate) is_fresh: bool,
    /// See [`NextMeta::may_salvage`].
    pub(super) may_salvage: bool,
    /// Whether some of its files are known to be older copies.
    pub(super) is_stale: bool,
    /// The errors that only a salvage gets past.
    pub(super) damage: Vec<RunError>,
    /// The damage that this start has salvaged.
    pub(super) salvaged: Vec<String>,
    pub(crate) sweeper: Arc<Sweeper>,
    /// Held by every ring that writes, so that it is free only when the last write of this process
    /// is: a write that is still in a hung device when the process is killed would else land where
    /// the next one has written meanwhile.
    pub(crate) lock: SharedFd,
}

/// Takes all rights on a directory from other users, whatever a umask or a copy has left in it. If
/// its owner or its file system does not allow that, the files still have their own mode.
fn close_to_others(directory: &Path) {
    let mode = fs::metadata(directory).map_or(0, |metadata| metadata.permissions().mode());
    if mode & 0o007 != 0 {
        _ = fs::set_permissions(directory, fs::Permissions::from_mode(mode & 0o7770));
    }
}

impl DataDirectory {
    /// Locks the directory, making it when it is missing, and finds the number of this start.
    pub(crate) fn open(path: &Path, settings: &Settings) -> Result<DataDirectory, RunError> {
        let layout = Layout::new(path);
        fs::create_dir_all(layout.root()).context("creating", layout.root())?;
        let layout = layout.buffered(needs_buffering(path, settings.direct_io)?);
        let layout = layout.recycling_pages(settings.recycles_segments && is_tmpfs(path));
        let syncs_each_file = needs_each_sync(&layout);
        let layout = layout.syncing_each_file(syncs_each_file);
        let lock = lock(&layout)?;
        let NextMeta { meta, is_fresh, may_salvage, is_restored, is_stale } =
            next_meta(&layout, settings)?;
        let why =
            is_restored.then_some("damaged or missing").or(is_stale.then_some("an older copy"));
        let why = why.filter(|_| settings.metadata_source.is_some());
        let damage = Vec::from_iter(why.map(|why| RunError::NotOurs { path: layout.meta(), why }));
        for directory in layout.directories() {
            fs::create_dir_all(&directory).context("creating", &directory)?;
            close_to_others(&directory);
        }
        let sync = if is_fresh { sync_new_directory } else { sync_directory };
        sync(layout.root()).context("syncing", layout.root())?;
        let scarce = scarce_bytes(&settings.limits, settings.dirty_bytes_at(path));
        let sweeper =
            Sweeper::start(&layout, meta.start, scarce).context("reading", layout.removed())?;
        let (sweeper, lock, salvaged) = (Arc::new(sweeper), Arc::new(lock), Vec::new());
        Ok(DataDirectory {
            layout,
            meta,
            is_fresh,
            may_salvage,
            is_stale,
            damage,
            salvaged,
            sweeper,
            lock,
        })
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.layout.root().to_path_buf()
    }

    /// Notes this start, durably: from now on it may leave its number in other files.
    pub(crate) fn begin(&self) -> Result<(), RunError> {
        meta_file::write(&self.layout, &self.meta).context("writing", self.layout.meta())
    }

    /// Notes that all manifests of this start are durable.
    pub(crate) fn settle(&mut self) -> Result<(), RunError> {
        (self.meta.settled, self.is_fresh) = (self.meta.start, false);
        self.begin()
    }

    /// Notes that the registration of this start is durable, with its leader epochs and upgrade.
    pub(crate) fn note_registered(&mut self) -> Result<(), RunError> {
        let MetaProperties { told_epoch, predates_retention, .. } = &mut self.meta;
        match (std::mem::take(told_epoch), std::mem::take(predates_retention)) {
            (0, false) => Ok(()),
            _ => self.begin(),
        }
    }
}

/// Tests a write in an existing directory. Returns whether a run writes it through the page cache.
///
/// # Errors
/// [`RunError::Preflight`], if a run cannot use the directory.
pub fn needs_buffering(directory: &Path, direct_io: DirectIo) -> Result<bool, RunError> {
    match directory_obstacle(directory) {
        None => Ok(direct_io == DirectIo::Never),
        Some(Obstacle::DirectWritesRefused { .. } | Obstacle::DirectWritesTooCoarse { .. })
            if direct_io != DirectIo::Required =>
        {
            Ok(true)
        }
        Some(obstacle) => Err(RunError::Preflight(vec![obstacle])),
    }
}

fn lock(layout: &Layout) -> Result<OwnedFd, RunError> {
    let path = layout.lock();
    let lock = file::open(&path, Access::Write, Existence::Either).context("opening", &path)?;
    let mut outcome = lock_exclusive(&lock, LOCK_PATIENCE);
    if matches!(&outcome, Err(LockError::Held { by }) if !by.iter().any(|pid| is_alive(*pid))) {
        outcome = lock_exclusive(&lock, WRITE_PATIENCE);
    }
    match outcome {
        Ok(()) => {}
        Err(LockError::Held { by }) => return Err(held(layout, &by)),
        Err(LockError::Io(error)) => return Err(error).context("locking", path),
    }
    let number = format!("{}\n", std::process::id());
    let written =
        file::truncate(&lock, 0).and_then(|()| file::write_all_at(&lock, number.as_bytes(), 0));
    written.context("writing", path)?;
    Ok(lock)
}

/// Why somebody has the directory still: a process, or what one that is gone has left in flight.
fn held(layout: &Layout, by: &[u32]) -> RunError {
    if !by.is_empty() && !by.iter().any(|pid| is_alive(*pid)) {
        return RunError::StillWriting { path: layout.root().to_path_buf() };
    }
    let written = || fs::read_to_string(layout.lock()).ok()?.trim().parse().ok();
    let pid = by.first().copied().or_else(written);
    RunError::DirectoryInUse { path: layout.root().to_path_buf(), pid }
}

/// A directory before a start.
#[derive(Debug)]
pub(crate) struct NextMeta {
    /// What this start goes by.
    pub(crate) meta: MetaProperties,
    pub(crate) is_fresh: bool,
    /// Whether it is a cluster's broker's, and stays one.
    pub(crate) may_salvage: bool,
    /// Whether only the copy of `meta.properties` is intact.
    is_restored: bool,
    /// Whether that file is older than a manifest.
    is_stale: bool,
}

/// Orders directories so that the first has the metadata, or takes them over.
pub(crate) fn rank(meta: &MetaProperties, may_salvage: bool) -> impl Ord + use<> {
    (!meta.has_metadata(), Reverse(may_salvage.then_some(meta.start)))
}

pub(crate) fn next_meta(layout: &Layout, settings: &Settings) -> Result<NextMeta, RunError> {
    let path = layout.meta();
    let found = meta_file::read(layout);
    let (is_fresh, is_restored) =
        (matches!(found, Found::Nothing), matches!(found, Found::Copy(_)));
    let old = match found {
        Found::Intact(meta) | Found::Copy(meta) => {
            check_directories(layout, &meta).map(|()| meta)?
        }
        Found::Nothing => fresh_meta(layout, settings)?,
        Found::Bad(BadMeta::Newer(found)) => {
            return Err(RunError::NewerFormat { path, found, known: FORMAT });
        }
        Found::Bad(BadMeta::Foreign(why)) => return Err(RunError::NotOurs { path, why }),
        Found::Unreadable(error) => return Err(error).context("reading", path),
    };
    if let Some(configured) = settings.cluster_id.clone().filter(|id| *id != old.cluster_id) {
        return Err(RunError::ForeignCluster { path, configured, found: old.cluster_id });
    }
    if old.has_metadata() && old.is_in_cluster() != settings.limits.cluster.is_some() {
        return Err(RunError::NotOurs { path, why: "its process.roles are not the settings'" });
    }
    if old.node_id != settings.node_id {
        let (configured, found) = (settings.node_id, old.node_id);
        return Err(RunError::ForeignNode { path, configured, found });
    }
    // A copy of an earlier day would have numbers given anew.
    let last = newest_manifest(layout)?.max(old.start);
    let start = last.checked_add(1);
    let start = start.ok_or(RunError::NotOurs { path, why: "there are no more start numbers" })?;
    let told_epoch = if old.told_epoch > 0 { last } else { 0 };
    let may_salvage = old.is_cluster_brokers() && settings.limits.cluster.is_some();
    let is_stale = may_salvage && last > old.start;
    let meta = MetaProperties { start, told_epoch, roles: settings.roles.or(old.roles), ..old };
    Ok(NextMeta { meta, is_fresh, may_salvage, is_restored, is_stale })
}

/// The newest start that has written a manifest, 0 when none has.
fn newest_manifest(layout: &Layout) -> Result<u32, RunError> {
    let directory = layout.manifests();
    let names = match file::names(&directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(0),
        names => names.context("reading", directory)?,
    };
    let names = names.iter().filter_map(|name| name.to_str());
    Ok(names.filter_map(parse_manifest).map(|name| name.start).max().unwrap_or(0))
}

/// The directories of a start that came as far as its `meta.properties` are all there. In a
/// cluster, recovery judges the files of a missing one, unless it is a link to an absent volume.
fn check_directories(layout: &Layout, meta: &MetaProperties) -> Result<(), RunError> {
    for path in layout.directories_with_data() {
        if !path.is_dir() && (path.is_symlink() || !meta.is_cluster_brokers()) {
            return Err(RunError::DirectoryMissing { path, meta: layout.meta() });
        }
    }
    Ok(())
}

/// For a directory that has never been started. A start that ended before it wrote its
/// `meta.properties` has left nothing but the lock and empty directories.
fn fresh_meta(layout: &Layout, settings: &Settings) -> Result<MetaProperties, RunError> {
    for directory in layout.directories() {
        let names = match file::names(&directory) {
            Ok(names) => names,
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            Err(error) => return Err(error).context("reading", directory),
        };
        if !names.is_empty() {
            let why = "missing, though the directory holds data";
            return Err(RunError::NotOurs { path: layout.meta(), why });
        }
    }
    let is_first = settings.data_dirs[0] == layout.root();
    let directory_id = settings.directory_id.filter(|_| is_first).unwrap_or_else(random_id);
    Ok(MetaProperties {
        cluster_id: settings.cluster_id.clone().unwrap_or_else(|| spelled(random_id())),
        roles: settings.roles.or(Some(Roles::SingleNode)),
        node_id: settings.node_id,
        directory_id,
        metadata_id: directory_id,
        start: 0,
        settled: 0,
        told_epoch: 0,
        predates_retention: false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_that_is_gone_is_not_named_as_the_holder() {
        let mut child = std::process::Command::new("true").spawn().expect("spawn");
        child.wait().expect("ended");
        let layout = Layout::new(Path::new("/d"));
        let living = std::process::id();
        for (by, gone, pid) in [
            (vec![child.id()], true, None),
            (vec![living], false, Some(living)),
            (vec![living, child.id()], false, Some(living)),
            (vec![], false, None),
        ] {
            match held(&layout, &by) {
                RunError::StillWriting { path } => assert!(gone && path == layout.root(), "{by:?}"),
                RunError::DirectoryInUse { pid: found, .. } => {
                    assert_eq!((found, gone), (pid, false))
                }
                other => panic!("{other}"),
            }
        }
    }
}
