//! The file in which `tune apply` keeps the previous kernel settings.
//!
//! It is not in the data directory: root writes to the files that it names, so the broker's user
//! must not be able to edit it.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Component, Path, PathBuf};

use corelog_host::Host;
use serde::{Deserialize, Serialize};

use super::replace;
use crate::adjustment::Change;
use crate::failure::Failure;

const DIRECTORY: &str = "/var/lib/corelog-tune";
const FILE: &str = "/var/lib/corelog-tune/undo.json";

#[derive(Debug, Default, Deserialize, Serialize)]
pub(super) struct UndoLog {
    /// The boot in which the settings were changed.
    boot_id: Option<String>,
    pub(super) entries: Vec<Entry>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(super) struct Entry {
    pub(super) file: PathBuf,
    pub(super) previous: String,
    /// The values that runs have set out to write. After an interruption the file may have any.
    pub(super) applied: Vec<String>,
}

pub(super) fn path(host: &Host) -> PathBuf {
    host.path(FILE)
}

/// Excludes other runs until the result is dropped.
pub(super) fn lock(host: &Host) -> Result<File, Failure> {
    let directory = host.path(DIRECTORY);
    let created = DirBuilder::new().recursive(true).mode(0o755).create(&directory);
    let opened = created
        .and_then(|()| replace::sync_parent(&directory))
        .and_then(|()| File::options().append(true).create(true).open(directory.join("lock")));
    let lock = opened.map_err(|error| unwritable(&directory, error))?;
    match lock.try_lock() {
        Ok(()) => Ok(lock),
        Err(TryLockError::Error(error)) => Err(unwritable(&directory, error)),
        Err(TryLockError::WouldBlock) => {
            Err(Failure::Declined("another `corelog tune` is changing settings; try again".into()))
        }
    }
}

fn unwritable(path: &Path, error: io::Error) -> Failure {
    match error.kind() {
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => Failure::Declined(format!(
            "{} cannot be written: {error}; run this as root on the host, or with --dry-run",
            path.display()
        )),
        _ => Failure::Write { path: path.to_owned(), error },
    }
}

fn boot_id(host: &Host) -> Option<String> {
    host.read("/proc/sys/kernel/random/boot_id")
}

impl UndoLog {
    /// An empty log if there is no file.
    pub(super) fn read(host: &Host) -> Result<UndoLog, Failure> {
        let path = path(host);
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(UndoLog::default()),
            read => read.map_err(Failure::reading(&path))?,
        };
        let damaged = |why: String| {
            Failure::Declined(format!(
                "{} is damaged: {why}; remove it, and reboot to restore the kernel's settings",
                path.display()
            ))
        };
        let log: UndoLog =
            serde_json::from_slice(&bytes).map_err(|error| damaged(error.to_string()))?;
        match log.entries.iter().find(|entry| !is_kernel_setting(&entry.file)) {
            Some(entry) => Err(damaged(format!("{} is no kernel setting", entry.file.display()))),
            None => Ok(log),
        }
    }

    /// Drops the entries of an earlier boot, and returns their number. The reboot has reset the
    /// settings, and may have given their files to other disks and interrupts.
    pub(super) fn forget_earlier_boot(&mut self, host: &Host) -> usize {
        let boot_id = boot_id(host);
        if self.boot_id == boot_id {
            return 0;
        }
        std::mem::replace(self, UndoLog { boot_id, entries: Vec::new() }).entries.len()
    }

    /// A repeated change keeps the first previous value, unless an operator has set another since.
    pub(super) fn add(&mut self, change: &Change) {
        let Change { file, from, to } = change.clone();
        let earlier = self.entries.iter().position(|entry| entry.file == file);
        let earlier = earlier.map(|at| self.entries.remove(at));
        let fresh = Entry { file, previous: from.clone(), applied: Vec::new() };
        let mut entry = earlier.filter(|entry| entry.applied.contains(&from)).unwrap_or(fresh);
        if !entry.applied.contains(&to) {
            entry.applied.push(to);
        }
        self.entries.push(entry);
    }

    /// Durably writes the log, or removes it if it is empty.
    pub(super) fn save(&self, host: &Host) -> Result<(), Failure> {
        let path = path(host);
        let saved = if !self.entries.is_empty() {
            let text = serde_json::to_vec_pretty(self).map_err(io::Error::from);
            text.and_then(|text| replace::atomically(&path, &text, None))
        } else if path.exists() {
            fs::remove_file(&path).and_then(|()| replace::sync_parent(&path))
        } else {
            Ok(())
        };
        saved.map_err(|error| unwritable(&path, error))
    }
}

fn is_kernel_setting(file: &Path) -> bool {
    ["/sys", "/proc/irq", "/proc/sys"].iter().any(|parent| file.starts_with(parent))
        && file.components().all(|part| part != Component::ParentDir)
}
