//! A file system on top of a directory, as a container has. The broker syncs each file there.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use corelog_live::report::NotPassed;

use crate::mount::run;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layer {
    /// FUSE. It passes on the sync of a file, and ignores `syncfs` and the sync of a directory.
    Bindfs,
    /// Unlike bindfs it preallocates, so large batches go directly to their segments.
    Overlay,
}

/// Unmounted when dropped, which ends bindfs.
pub(crate) struct SharedFolder(PathBuf, pub(crate) Layer);

impl SharedFolder {
    /// Mounts `source` at `point`. Without bindfs the test is skipped.
    pub(crate) fn mount(
        layer: Layer,
        source: &Path,
        point: PathBuf,
    ) -> Result<SharedFolder, NotPassed> {
        fs::create_dir_all(&point)?;
        match layer {
            Layer::Bindfs => run(Command::new("bindfs").arg(source).arg(&point))?,
            Layer::Overlay => {
                for name in ["lower", "upper", "work"] {
                    fs::create_dir_all(source.join(name))?;
                }
                let mut mount = Command::new("mount");
                mount.args(["-t", "overlay", "-o", "lowerdir=lower,upperdir=upper,workdir=work"]);
                run(mount.arg("overlay").arg(&point).current_dir(source))?;
            }
        }
        Ok(SharedFolder(point, layer))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for SharedFolder {
    fn drop(&mut self) {
        // After a power cut the folder answers nothing, so its path cannot be resolved.
        let _ = run(Command::new("umount").args(["--lazy", "--no-canonicalize"]).arg(&self.0));
    }
}
