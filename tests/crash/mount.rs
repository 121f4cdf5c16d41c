//! A small file system of its own, in an image file.

use std::env;
use std::fs::{self, File};
use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use corelog_live::report::NotPassed;
use rustix::process::geteuid;

/// Set where mounts are seen by this process and its children alone, and end with them.
const PRIVATE: &str = "CRASH_TESTS_PRIVATE_MOUNTS";

pub(crate) const EXT4: &[&str] = &["mkfs.ext4", "-q", "-F", "-m", "0"];
pub(crate) const XFS: &[&str] = &["mkfs.xfs", "-q", "-m", "reflink=1"];
pub(crate) const BTRFS: &[&str] = &["mkfs.btrfs", "-q"];

const UNMOUNT_TRIES: usize = 200;
const UNMOUNT_PAUSE: Duration = Duration::from_millis(50);

/// A mounted image. Unmounted and removed when dropped.
pub(crate) struct Mount {
    image: PathBuf,
    point: PathBuf,
}

/// Replaces this process by the same one with mounts of its own, if it is root's and has none yet.
pub(crate) fn make_private() {
    if geteuid().is_root() && env::var_os(PRIVATE).is_none() {
        let mut own = Command::new("unshare");
        own.args(["--mount", "--propagation", "private"]).args(env::current_exe());
        // Comes back only when it failed; then whoever needs a mount is skipped.
        let _ = own.args(env::args_os().skip(1)).env(PRIVATE, "1").exec();
    }
}

impl Mount {
    /// Makes an ext4 of so many bytes below `dir`.
    ///
    /// # Errors
    /// This user cannot mount, or a tool is missing: the test is skipped.
    pub(crate) fn ext4(dir: &Path, bytes: u64) -> Result<Mount, NotPassed> {
        Mount::new(EXT4, dir, bytes)
    }

    /// The same with the file system that the command `mkfs` makes.
    pub(crate) fn new(mkfs: &[&str], dir: &Path, bytes: u64) -> Result<Mount, NotPassed> {
        let image = dir.join("disk.img");
        fs::create_dir_all(dir)?;
        make_image(mkfs, &image, bytes)?;
        Mount::image(image, dir.join("disk"))
    }

    /// Mounts an image that has a file system.
    pub(crate) fn image(image: PathBuf, point: PathBuf) -> Result<Mount, NotPassed> {
        let mount = Mount { image, point };
        fs::create_dir_all(&mount.point)?;
        mount.mount()?;
        Ok(mount)
    }

    fn mount(&self) -> Result<(), NotPassed> {
        run(Command::new("mount").args(["-o", "loop"]).arg(&self.image).arg(&self.point))
    }

    /// The file system gives up, as after an error of its disk: nothing is written any more.
    pub(crate) fn abort(&self) -> Result<(), NotPassed> {
        run(Command::new("mount").args(["-o", "remount,abort"]).arg(&self.point))
    }

    /// Mounts it anew, with what had reached its disk, once nobody has a file of it.
    pub(crate) fn repair(&self) -> Result<(), NotPassed> {
        for _ in 0..UNMOUNT_TRIES {
            if run(Command::new("umount").arg(&self.point)).is_ok() {
                return self.mount();
            }
            sleep(UNMOUNT_PAUSE);
        }
        Err(NotPassed::Failed(format!("{} stays in use", self.point.display())))
    }

    /// Where it is.
    pub(crate) fn path(&self) -> &Path {
        &self.point
    }

    /// Bytes that a file may still take.
    pub(crate) fn free_bytes(&self) -> io::Result<u64> {
        let stat = rustix::fs::statvfs(&self.point)?;
        Ok(stat.f_bavail * stat.f_frsize)
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        // The namespace would do it, but not before the other tests.
        // A broker that was killed keeps a file until its rings are gone, some milliseconds later.
        let _ = run(Command::new("umount").arg("--lazy").arg(&self.point));
        let _ = fs::remove_file(&self.image);
    }
}

/// Makes an image of an empty ext4, if it could be mounted.
pub(crate) fn make_ext4(image: &Path, bytes: u64) -> Result<(), NotPassed> {
    make_image(EXT4, image, bytes)
}

fn make_image(mkfs: &[&str], image: &Path, bytes: u64) -> Result<(), NotPassed> {
    if env::var_os(PRIVATE).is_none() {
        return Err(NotPassed::Skipped("needs root and unshare(1), to mount a file system".into()));
    }
    File::create(image)?.set_len(bytes)?;
    run(Command::new(mkfs[0]).args(&mkfs[1..]).arg(image))
}

/// Runs a tool, without which the test is skipped.
pub(crate) fn run(command: &mut Command) -> Result<(), NotPassed> {
    let output = command.output().map_err(|e| NotPassed::Skipped(format!("{command:?}: {e}")))?;
    match output.status.success() {
        true => Ok(()),
        false => {
            let said = String::from_utf8_lossy(&output.stderr).trim().to_owned();
            Err(NotPassed::Skipped(format!("{command:?}: {said}")))
        }
    }
}
