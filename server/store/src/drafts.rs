//! The unfinished writes of a directory store, and the turn in which a conditional one finishes.
//!
//! A file lock cannot guard the step from checking an object to replacing it: NFS takes a lock from
//! a client that was silent, and still performs that client's renames. So a writer first moves its
//! draft into the key's *turn*, a folder that holds one draft at most, and checks the object only
//! then. Whoever takes the turn deletes the draft in it, whose late rename therefore fails.

use std::fs::{self, DirBuilder, File};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use corelog_drive::random_id;

/// An unfinished write of this age is the remainder of a crash.
pub(crate) const ABANDONED: Duration = Duration::from_secs(3600);

pub(crate) const BUFFER_BYTES: usize = 256 << 10;

/// Objects hold records and secrets. The umask decides the rights of the group.
pub(crate) const FILE_MODE: u32 = 0o660;
const FOLDER_MODE: u32 = 0o770;

/// A synced file that is removed unless it has been renamed.
pub(crate) struct Draft {
    path: PathBuf,
    /// The folder of its own that the file is in, if any.
    folder: Option<PathBuf>,
}

impl Draft {
    pub(crate) fn write(work: &Path, parts: &[Bytes]) -> io::Result<Draft> {
        let draft = Draft { path: work.join(new_name()), folder: None };
        let file =
            File::options().write(true).create_new(true).mode(FILE_MODE).open(&draft.path)?;
        let mut file = BufWriter::with_capacity(BUFFER_BYTES, file);
        parts.iter().try_for_each(|part| file.write_all(part))?;
        file.flush()?;
        file.get_ref().sync_all()?;
        Ok(draft)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Becomes the only draft in `turn`. The file system renames no folder over one that has an
    /// entry, so this does not depend on what a client has cached.
    pub(crate) fn take_turn(&mut self, turn: &Path) -> io::Result<()> {
        let (name, own) = (new_name(), turn.with_file_name(new_name()));
        create_folder(&own)?;
        self.folder = Some(own.clone());
        fs::rename(&self.path, own.join(&name))?;
        self.path = own.join(&name);
        if fs::rename(&own, turn).is_err() {
            for entry in fs::read_dir(turn).into_iter().flatten().flatten() {
                let _ = fs::remove_file(entry.path());
            }
            let _ = fs::remove_dir(turn);
            fs::rename(&own, turn)?;
        }
        (self.path, self.folder) = (turn.join(name), Some(turn.to_owned()));
        Ok(())
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
        // This fails if another writer has the turn.
        let _ = self.folder.as_ref().map(fs::remove_dir);
    }
}

fn new_name() -> String {
    format!("{:032x}.tmp", u128::from_be_bytes(random_id()))
}

pub(crate) fn remove_abandoned(work: &Path) {
    for entry in fs::read_dir(work).into_iter().flatten().flatten() {
        let (path, modified) = (entry.path(), entry.metadata().and_then(|file| file.modified()));
        let is_old = modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > ABANDONED));
        if is_old && path.extension().is_some_and(|it| it == "tmp") {
            let _ = fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path));
        }
    }
}

/// Returns whether the folder is new.
pub(crate) fn create_folder(path: &Path) -> io::Result<bool> {
    match DirBuilder::new().mode(FOLDER_MODE).create(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(false),
        other => other.map(|()| true),
    }
}
