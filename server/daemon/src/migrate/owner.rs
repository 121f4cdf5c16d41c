//! Lets root write a new controller's files as the owner of their directory.
//!
//! A migration writes the directories of two services, and usually only root may write both.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io, panic, thread};

use rustix::process::{Gid, Uid, geteuid};
use rustix::thread::{set_thread_gid, set_thread_groups, set_thread_uid};

use super::{existing, unwritable};
use crate::refusal::Refusal;

/// Runs `write` on a thread with the owner's ids, so that an interruption leaves no file of root.
/// Any other user writes with its own ids.
pub(super) fn run_as_owner<T: Send>(
    directory: &Path,
    write: impl FnOnce() -> T + Send,
) -> Result<T, Refusal> {
    let owner = fs::metadata(existing(directory)).map_err(unwritable(directory))?;
    if !geteuid().is_root() || owner.uid() == 0 {
        return Ok(write());
    }
    let switch_and_write = || -> io::Result<T> {
        set_thread_groups(&[])?;
        set_thread_gid(Gid::from_raw(owner.gid()))?;
        set_thread_uid(Uid::from_raw(owner.uid()))?;
        Ok(write())
    };
    let joined = thread::scope(|scope| scope.spawn(switch_and_write).join());
    joined.unwrap_or_else(|cause| panic::resume_unwind(cause)).map_err(unwritable(directory))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_files_belong_to_the_owner_of_their_directory() {
        let own = geteuid().as_raw();
        let owner = if own == 0 { 65_534 } else { own };
        let parent = std::env::temp_dir().join(format!("corelog-owner-{}", std::process::id()));
        fs::create_dir(&parent).unwrap();
        std::os::unix::fs::chown(&parent, Some(owner), None).unwrap();
        let path = parent.join("new");
        run_as_owner(&path, || fs::create_dir(&path)).unwrap().unwrap();
        let found = fs::metadata(&path).unwrap().uid();
        fs::remove_dir_all(&parent).unwrap();
        assert_eq!((found, geteuid().as_raw()), (owner, own));
    }
}
