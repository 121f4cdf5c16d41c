//! Replacing files durably: the new one is written beside the old one and renamed to its place.

use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

use corelog_core::file::SnapshotId;
use corelog_core::id::TopicPartition;
use corelog_os::file::{self, Access, Existence};

use crate::storage::file_system::sync_directory;
use crate::storage::layout::{Layout, temporary};

/// Replaces a file whole and durably: after a crash it is the old one or the new one.
///
/// # Errors
/// The system's, of a write, a sync or the rename.
pub(crate) fn replace_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    publish_draft(path, &write_draft(path, 0, bytes)?)
}

/// Writes part of what will replace a file beside it; at 0 it begins anew. What cannot be written
/// whole is removed: it would take room where there is none.
pub(crate) fn write_draft(path: &Path, at: u64, bytes: &[u8]) -> io::Result<OwnedFd> {
    let draft = temporary(path);
    let existence = if at == 0 { Existence::Either } else { Existence::Present };
    let written = file::open(&draft, Access::Write, existence).and_then(|file| {
        file::truncate(&file, at)?;
        file::write_all_at(&file, bytes, at)?;
        Ok(file)
    });
    written.inspect_err(|_| drop(fs::remove_file(&draft)))
}

/// Puts what was written beside a file into its place, durably.
pub(crate) fn publish_draft(path: &Path, draft: &OwnedFd) -> io::Result<()> {
    let temporary = temporary(path);
    file::sync_all(draft).inspect_err(|_| drop(fs::remove_file(&temporary)))?;
    fs::rename(&temporary, path)?;
    sync_parent(path)
}

/// Makes a file's name durable.
pub(crate) fn sync_parent(path: &Path) -> io::Result<()> {
    sync_directory(path.parent().unwrap_or(Path::new("/")))
}

/// A broker that joins a cluster may fetch a snapshot before its metadata log has a file.
pub(crate) fn write_snapshot(
    layout: &Layout,
    snapshot: SnapshotId,
    bytes: &[u8],
) -> io::Result<()> {
    let directory = layout.partition(TopicPartition::METADATA);
    fs::create_dir_all(&directory)?;
    directory.ancestors().take(2).try_for_each(sync_parent)?;
    replace_file(&layout.snapshot(snapshot), bytes)
}
