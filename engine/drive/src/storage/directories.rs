//! All data directories of a start: which has the metadata, which can be used, and their recovery.
//! One that fails is left out, unless it has a single node's metadata (docs/failures.md).

use std::fs;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;

use corelog_core::boot::{BootPlan, Recovered, Role, Salvage};
use corelog_core::id::DirectoryIndex;
use corelog_core::metadata::record::DirectoryId;

use crate::error::RunError;
use crate::settings::Settings;
use crate::storage::directory::{DataDirectory, rank};
use crate::storage::identity::{Identity, LogDirectory};
use crate::storage::meta_properties::spelled;
use crate::storage::orphans;
use crate::storage::recovery::recover;
use crate::storage::start_marker;

/// An empty directory may be where a disk is not mounted.
const NOT_FORMATTED: &str = "it is empty, and a directory with partitions is missing";

/// The data directories, ours alone until this is dropped.
#[derive(Debug)]
pub(crate) struct DataDirectories {
    /// By their indexes: that of the metadata first, fresh ones last.
    pub(crate) usable: Vec<DataDirectory>,
    unusable: Vec<(PathBuf, String)>,
    /// The lost metadata directory, if an empty directory may take its place.
    pub(super) replaced: Option<DirectoryId>,
    /// The directories that were formatted beside the lost one, and so do not replace it.
    pub(super) siblings: Vec<[u8; 16]>,
}

/// Directories that are to be left out, by their indexes, and why.
type Failures = Vec<(usize, String)>;

impl DataDirectories {
    /// Locks them all, and sees that they belong together.
    pub(crate) fn open(settings: &Settings) -> Result<DataDirectories, RunError> {
        DataDirectories::open_but(settings, is_of_disk)
    }

    /// As [`open`](Self::open), but leaves none out.
    pub(crate) fn open_all(settings: &Settings) -> Result<DataDirectories, RunError> {
        DataDirectories::open_but(settings, |_| false)
    }

    fn open_but(
        settings: &Settings,
        is_left_out: fn(&RunError) -> bool,
    ) -> Result<DataDirectories, RunError> {
        let (mut usable, mut failed) = (Vec::<DataDirectory>::new(), Vec::new());
        for path in &settings.data_dirs {
            let real = fs::canonicalize(path).ok();
            let is_same = |other: &PathBuf| real.is_some() && fs::canonicalize(other).ok() == real;
            if let Some(other) = usable.iter().map(DataDirectory::path).find(is_same) {
                return Err(RunError::SameDirectory { path: path.clone(), other });
            }
            match DataDirectory::open(path, settings) {
                Ok(directory) => usable.push(directory),
                Err(error) if is_left_out(&error) => failed.push((path.clone(), error)),
                Err(error) => return Err(error),
            }
        }
        usable.sort_by_key(|one| (one.is_fresh, rank(&one.meta, one.may_salvage)));
        let is_busy =
            failed.iter().any(|(_, error)| matches!(error, RunError::StillWriting { .. }));
        let is_found = usable.first().is_some_and(|first| {
            (has_metadata(first) && !first.is_fresh) || (first.may_salvage && !is_busy)
        });
        if !is_found && !failed.is_empty() {
            // That one may have them.
            return Err(failed.swap_remove(0).1);
        }
        let unusable = failed.into_iter().map(|(path, error)| (path, error.to_string())).collect();
        let mut all = DataDirectories { usable, unusable, replaced: None, siblings: Vec::new() };
        all.join()?;
        all.check_registration(settings);
        Ok(all)
    }

    /// Has all go by the metadata of the first.
    fn join(&mut self) -> Result<(), RunError> {
        let first = &mut self.usable[0];
        let former = std::mem::replace(&mut first.meta.metadata_id, first.meta.directory_id);
        if former != first.meta.directory_id {
            let (path, wanted) = (first.path(), spelled(former));
            first.add_damage(RunError::NoMetadataDirectory { path, wanted })?;
            self.replaced = Some(DirectoryId(former));
        }
        let first = first.meta.clone();
        let siblings = self.usable.iter().filter(|one| {
            !one.is_fresh && self.replaced == Some(DirectoryId(one.meta.metadata_id))
        });
        self.siblings = siblings.map(|one| one.meta.directory_id).collect();
        for at in 1..self.usable.len() {
            let (before, rest) = self.usable.split_at_mut(at);
            let (path, DataDirectory { meta, is_fresh, .. }) = (rest[0].path(), &mut rest[0]);
            if let Some(other) =
                before.iter().find(|one| one.meta.directory_id == meta.directory_id)
            {
                return Err(RunError::SameDirectory { path, other: other.path() });
            } else if *is_fresh {
                (meta.cluster_id, meta.metadata_id) = (first.cluster_id.clone(), first.metadata_id);
                meta.roles = first.roles;
            } else if ![first.metadata_id, former].contains(&meta.metadata_id) {
                rest[0]
                    .add_damage(RunError::UnrelatedDirectory { path, other: before[0].path() })?;
            } else if meta.start > first.start {
                rest[0].add_damage(RunError::OlderMetadata { path, other: before[0].path() })?;
            }
        }
        let start = self.usable.iter().fold(0, |start, one| one.meta.start.max(start));
        for one in &mut self.usable {
            (one.meta.start, one.meta.metadata_id) = (start, first.metadata_id);
        }
        Ok(())
    }

    /// Recovers them by plans for the directories that are in use. Which shards a directory has
    /// depends on how many those are: when one is left out, all begins again, as the next start.
    /// So it does after damage that a salvage gets past.
    pub(crate) fn recover(
        &mut self,
        settings: &Settings,
        plan: impl Fn(&[DataDirectory], usize, Role) -> BootPlan,
    ) -> Result<Recovered, RunError> {
        loop {
            let fetched = self.prepare_salvage(settings)?;
            let plan = |all: &[DataDirectory], at: usize, role| {
                let salvage = match (fetched.clone(), &settings.metadata_source) {
                    (Some(metadata), _) => Salvage::Now { metadata, is_stale: all[at].is_stale },
                    (None, Some(_)) => Salvage::Possible,
                    (None, None) => Salvage::Never,
                };
                BootPlan { salvage, ..plan(all, at, role) }
            };
            let first = plan(&self.usable, 0, Role::Metadata);
            let Some(mut all) = recover(&mut self.usable[0], first)? else { continue };
            let used = self.usable.partition_point(|one| !one.is_fresh);
            let fresh = used..self.usable.len();
            let mut failures = self.recover_others(1..used, plan, &mut all);
            if self.usable.iter().any(|one| !one.damage.is_empty()) {
                continue;
            } else if !self.may_format(&all.report) {
                failures.extend(fresh.map(|at| (at, NOT_FORMATTED.to_owned())));
            } else if failures.is_empty() {
                failures = self.recover_others(fresh, plan, &mut all);
            }
            if failures.is_empty() {
                all.shards.sort_by_key(|shard| shard.id);
                start_marker::complete(&self.usable, &all);
                all.report.orphaned_partitions = orphans::remove_copies(&self.usable, &all);
                all.report.damage =
                    self.usable.iter().flat_map(|one| one.salvaged.clone()).collect();
                return Ok(all);
            }
            for (at, why) in failures.into_iter().rev() {
                self.leave_out(at, why);
            }
            self.usable.iter_mut().for_each(|one| one.meta.start += 1);
        }
    }

    pub(super) fn leave_out(&mut self, at: usize, why: String) {
        self.unusable.push((self.usable.remove(at).path(), why));
    }

    /// Recovers some that do not have the metadata, side by side.
    fn recover_others(
        &mut self,
        some: Range<usize>,
        plan: impl Fn(&[DataDirectory], usize, Role) -> BootPlan,
        all: &mut Recovered,
    ) -> Failures {
        let role = |at| Role::Data(DirectoryIndex(at as u16), all.image.clone());
        let plans: Vec<_> = some.clone().map(|at| plan(&self.usable, at, role(at))).collect();
        let results: Vec<_> = thread::scope(|scope| {
            let each = self.usable[some.clone()].iter_mut().zip(plans);
            let threads =
                Vec::from_iter(each.map(|(one, plan)| scope.spawn(|| recover(one, plan))));
            threads.into_iter().map(|one| one.join().expect("a panic ends the process")).collect()
        });
        let mut failures = Failures::new();
        for (at, result) in some.zip(results) {
            match result {
                Ok(None) => {}
                Ok(Some(Recovered { shards, report, .. })) => {
                    all.shards.extend(shards);
                    all.report.add(report);
                }
                Err(error) => failures.push((at, error.to_string())),
            }
        }
        failures
    }

    pub(crate) fn identity(&self) -> Identity {
        let meta = &self.usable[0].meta;
        let named = |one: &DataDirectory| LogDirectory {
            path: one.path(),
            id: one.meta.directory_id,
            is_buffered: one.layout.is_buffered(),
        };
        Identity {
            cluster_id: meta.cluster_id.clone(),
            node_id: meta.node_id,
            start: meta.start,
            directory_id: meta.directory_id,
            directories: self.usable.iter().map(named).collect(),
            unusable: self.unusable.clone(),
            shards: Arc::default(),
        }
    }
}

fn has_metadata(directory: &DataDirectory) -> bool {
    directory.meta.has_metadata()
}

/// Whether a failing disk can be the cause, and not only wrong settings.
pub(super) fn is_of_disk(error: &RunError) -> bool {
    use RunError::{DirectoryMissing, Io, NotOurs, Preflight, StillWriting};
    matches!(
        error,
        Io { .. } | Preflight(_) | StillWriting { .. } | DirectoryMissing { .. } | NotOurs { .. }
    )
}
