//! The driver's part of a salvage (docs/design/storage.md): the directories of a cluster's broker
//! whose metadata directory is lost or stale, and the fetch of the metadata.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use corelog_core::boot::{BootRefusal, BootReport, FetchedMetadata};
use corelog_core::id::TopicId;
use corelog_core::io::lifecycle::ClusterFailure;
use corelog_core::io::notice::observer::ObserverFailure;
use corelog_core::metadata::record::{Broker, BrokerId, DirectoryId};
use corelog_core::metadata::registration::StoredRegistration;
use corelog_core::placement::offline_id;
use corelog_os::file;

use crate::error::{IoContext, RunError};
use crate::settings::Settings;
use crate::storage::directories::DataDirectories;
use crate::storage::directory::DataDirectory;
use crate::storage::kept::Damaged;
use crate::storage::meta_properties::spelled;

impl DataDirectories {
    /// A registration file that is unreadable or fails its checksum is damage like any other.
    pub(super) fn check_registration(&mut self, settings: &Settings) {
        let first = &mut self.usable[0];
        let path = first.path().join(StoredRegistration::FILE);
        let is_intact = match fs::read_to_string(&path) {
            Ok(text) => text
                .rsplit_once("inode=")
                .is_some_and(|(text, _)| StoredRegistration::decode(text.as_bytes()).is_some()),
            Err(error) => error.kind() == ErrorKind::NotFound,
        };
        if !is_intact && settings.metadata_source.is_some() {
            first.damage.push(RunError::NotOurs { path, why: "damaged" });
        }
    }

    /// Fetches the metadata if any directory is damaged, and prepares all for the salvage.
    pub(super) fn prepare_salvage(
        &mut self,
        settings: &Settings,
    ) -> Result<Option<Arc<FetchedMetadata>>, RunError> {
        let Some(first) = self.usable.iter_mut().find(|one| !one.damage.is_empty()) else {
            return Ok(None);
        };
        let Some(source) = &settings.metadata_source else { return Err(first.damage.remove(0)) };
        for one in &self.usable {
            one.damage.iter().for_each(|damage| log(one, &describe(damage)));
        }
        let meta = &self.usable[0].meta;
        let broker =
            Broker { id: BrokerId(meta.node_id), directory: DirectoryId(meta.directory_id) };
        let metadata = source.fetch(broker)?;
        self.check_related(&metadata, broker.id)?;
        self.check_replaced(&metadata, broker.id, settings)?;
        let mut all = self.usable.iter().flat_map(|one| &one.damage);
        let is_stale = all.any(|damage| {
            matches!(
                damage,
                RunError::OlderMetadata { .. } | RunError::Refused(BootRefusal::Stale(_))
            )
        });
        self.usable[0].is_stale |= is_stale;
        // The gap in the numbers keeps the registration unclean if this start is interrupted.
        self.usable.iter_mut().for_each(|one| one.meta.start += 1);
        self.usable[0].record_damage()?;
        // A damaged disk may also fail writes, which must not stop the healthy ones.
        for at in (1..self.usable.len()).rev() {
            if let Err(error) = self.usable[at].record_damage() {
                self.leave_out(at, error.to_string());
            }
        }
        Ok(Some(metadata))
    }

    /// By the metadata of controllers that were formatted again, every log would be an orphan.
    fn check_related(&self, metadata: &FetchedMetadata, broker: BrokerId) -> Result<(), RunError> {
        let names = self.usable.iter().flat_map(|one| file::names(&one.layout.topics())).flatten();
        let topics = names.filter_map(|name| TopicId::parse(name.to_str()?));
        let mut topics = topics.filter(|id| *id != TopicId::METADATA).peekable();
        if metadata.image.broker(broker).is_none()
            && topics.peek().is_some()
            && topics.all(|id| metadata.image.topic_by_id(id).is_none())
        {
            return Err(RunError::Cluster(
                ClusterFailure::Observer(ObserverFailure::Unrelated).into(),
            ));
        }
        Ok(())
    }

    /// The only replica of a partition in a lost metadata directory must not start empty. It stays
    /// offline while any configured directory is unusable. Formatting a replacement gives it up.
    fn check_replaced(
        &mut self,
        metadata: &FetchedMetadata,
        broker: BrokerId,
        settings: &Settings,
    ) -> Result<(), RunError> {
        let is_needed = |id: &mut DirectoryId| {
            metadata.has_sole_replica(broker, *id) && !settings.lost_dirs.contains(&id.0)
        };
        let used = self
            .usable
            .iter()
            .filter(|one| one.meta.settled > 0 || self.siblings.contains(&one.meta.directory_id))
            .count();
        match self.replaced.take_if(is_needed) {
            Some(id) if used == settings.data_dirs.len() => Err(RunError::NoMetadataDirectory {
                path: self.usable[0].path(),
                wanted: spelled(id.0),
            }),
            _ => Ok(()),
        }
    }

    /// Whether the empty directories may take the replicas of those that are absent.
    pub(super) fn may_format(&self, report: &BootReport) -> bool {
        let is_replaced =
            |id| self.replaced.is_some_and(|lost| [lost, offline_id(lost)].contains(id));
        let healthy = self.usable[0].layout.root();
        let mut fresh = self.usable.iter().filter(|one| one.is_fresh);
        report.absent.is_empty()
            || (report.absent.iter().all(|(id, _)| is_replaced(id))
                && fresh.all(|one| is_mounted(one.layout.root(), healthy) == Some(true)))
    }
}

impl DataDirectory {
    /// Leaves an error to the salvage, if the directory can have one.
    pub(super) fn add_damage(&mut self, error: RunError) -> Result<(), RunError> {
        if !self.may_salvage {
            return Err(error);
        }
        self.damage.push(error);
        Ok(())
    }

    /// Records the known damage in `damaged/`, with the files that every start replaces.
    fn record_damage(&mut self) -> Result<(), RunError> {
        if !self.damage.is_empty() {
            let kept = Damaged::new(&self.layout, self.meta.start);
            let files = [self.layout.meta(), self.path().join(StoredRegistration::FILE)];
            files.iter().try_for_each(|file| kept.copy(file)).context("writing to", kept.path)?;
        }
        for damage in std::mem::take(&mut self.damage) {
            self.add_cause(describe(&damage))?;
        }
        Ok(())
    }

    /// Logs and records what the recovery of this directory has passed over.
    pub(super) fn note_salvage(&mut self, report: &BootReport) -> Result<(), RunError> {
        for damage in &report.damage {
            if !self.salvaged.contains(damage) {
                log(self, damage);
                self.add_cause(damage.clone())?;
            }
        }
        let kept = Damaged::new(&self.layout, self.meta.start).path;
        for (partition, end) in &report.losses {
            tracing::error!(
                "partition {}-{} may have lost records from offset {end} on, and no other replica \
                 is in sync; `corelog cluster status` fails until you remove {}",
                partition.topic,
                partition.index.0,
                kept.display()
            );
        }
        Ok(())
    }

    fn add_cause(&mut self, cause: String) -> Result<(), RunError> {
        let kept = Damaged::new(&self.layout, self.meta.start);
        kept.add_cause(&cause).context("writing to", kept.path)?;
        self.salvaged.push(cause);
        Ok(())
    }
}

fn describe(damage: &RunError) -> String {
    match damage {
        RunError::Refused(refusal) => refusal.to_string(),
        RunError::NoMetadataDirectory { wanted, .. } => {
            format!("the metadata directory, with id {wanted}, is lost or not mounted")
        }
        other => other.to_string(),
    }
}

fn log(directory: &DataDirectory, damage: &str) {
    tracing::error!(
        "salvaging {}: {damage}; the broker fetches the metadata again, keeps what is intact and \
         catches up from other replicas. Replaced files go to damaged/; check the disk",
        directory.layout.root().display()
    );
}

/// Whether an empty directory is on a mounted disk, judged by a healthy one. A bare mount point is
/// on the file system of their common ancestor, while the healthy directory is not.
fn is_mounted(empty: &Path, healthy: &Path) -> Option<bool> {
    let (empty, healthy) = (fs::canonicalize(empty).ok()?, fs::canonicalize(healthy).ok()?);
    let device = |path: &Path| fs::metadata(path).ok().map(|facts| facts.dev());
    let common = device(empty.ancestors().find(|above| healthy.starts_with(above))?)?;
    Some(device(&empty)? != common || device(&healthy)? == common)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_beside_a_mounted_disk_may_be_a_bare_mount_point() {
        let rows = [("/", "/proc", false), ("/dev", "/proc", true), ("/proc/self", "/proc", true)];
        for (empty, healthy, expected) in rows {
            assert_eq!(is_mounted(empty.as_ref(), healthy.as_ref()), Some(expected), "{empty}");
        }
    }
}
