//! Stores which refused settings a node has brought from an earlier release.

use std::fs;
use std::path::Path;

use corelog_config::waiver_record::{FILE, WaiverRecord};
use corelog_drive::{Formatted, replace_file};

/// A failure, as on a full disk, does not stop the node. The next start tries again.
pub(crate) fn store(directory: &Path, record: &WaiverRecord) {
    let (path, bytes) = (directory.join(FILE), record.encode().into_bytes());
    if fs::read(&path).is_ok_and(|stored| stored == bytes) {
        return;
    }
    if let Err(error) = replace_file(&path, &bytes) {
        tracing::warn!(
            "{} cannot be written: {error}; the next start may only warn of a new setting that \
             it cannot honour, so check the directory's permissions and free space",
            path.display()
        );
    }
}

/// No earlier release has started a node that was just formatted.
pub(crate) fn store_none(directories: &[Formatted]) {
    directories.iter().for_each(|one| store(&one.path, &WaiverRecord::default()));
}
