//! Writes a file durably, so that a crash leaves its old or its new content.

use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::{self, Path, PathBuf};

use crate::failure::Failure;

/// Writes `text` to `target`. An existing file is an error without `force`; with it, its content
/// moves to a backup, whose path is returned. A new file is no more readable than `source`, which
/// may hold passwords.
pub(crate) fn write(
    target: &Path,
    text: &str,
    force: bool,
    source: Option<&Path>,
) -> Result<Option<PathBuf>, Failure> {
    let failed = |path: &Path, error| Failure::Write { path: path.to_owned(), error };
    // A symbolic link stays one.
    let Some(existing) = target.canonicalize().ok().filter(|_| force) else {
        let source = source.and_then(|path| path.metadata().ok());
        let mode = source.map_or(0o666, |source| (source.mode() & 0o666) | 0o600);
        let created = File::options().write(true).create_new(true).mode(mode).open(target);
        let written = created.and_then(|file| {
            fill(file, text.as_bytes(), None).inspect_err(|_| drop(fs::remove_file(target)))
        });
        return written.map(|()| None).map_err(|error| failed(target, error));
    };
    let metadata = existing.metadata().map_err(Failure::reading(target))?;
    if !metadata.is_file() {
        return Err(Failure::Declined(format!("{} is no regular file", target.display())));
    }
    let old = fs::read(&existing).map_err(Failure::reading(target))?;
    let backup = with_suffix(&existing, ".bak");
    atomically(&backup, &old, Some(&metadata)).map_err(|error| failed(&backup, error))?;
    atomically(&existing, text.as_bytes(), Some(&metadata))
        .map_err(|error| failed(target, error))?;
    Ok(Some(backup))
}

/// Replaces or creates a file. It gets the owner and the mode of `like`.
pub(super) fn atomically(path: &Path, bytes: &[u8], like: Option<&Metadata>) -> io::Result<()> {
    let temporary = with_suffix(path, &format!(".{}.tmp", std::process::id()));
    // An interrupted run with the same process id may have left one.
    let _ = fs::remove_file(&temporary);
    let file = File::create_new(&temporary)?;
    let replaced = fill(file, bytes, like).and_then(|()| fs::rename(&temporary, path));
    replaced.inspect_err(|_| drop(fs::remove_file(&temporary)))?;
    sync_parent(path)
}

pub(super) fn sync_parent(path: &Path) -> io::Result<()> {
    let path = path::absolute(path)?;
    File::open(path.parent().unwrap_or(&path))?.sync_all()
}

fn fill(mut file: File, bytes: &[u8], like: Option<&Metadata>) -> io::Result<()> {
    if let Some(like) = like {
        fchown(&file, Some(like.uid()), Some(like.gid()))?;
        file.set_permissions(like.permissions())?;
    }
    file.write_all(bytes)?;
    file.sync_all()
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = OsString::from(path);
    name.push(suffix);
    name.into()
}
