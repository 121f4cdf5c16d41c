//! Mounted file systems, from `/proc/self/mountinfo`.

use std::path::{self, Path, PathBuf};

use crate::host::Host;

/// A mounted file system.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mount {
    pub(crate) id: u64,
    parent: u64,
    /// `MAJOR:MINOR`. All mounts of one file system have the same.
    pub device: String,
    /// The directory of the file system that is mounted: `/`, except for a bind mount.
    pub root: PathBuf,
    /// The mount point.
    pub point: PathBuf,
    /// The type, such as `ext4`.
    pub file_system: String,
    /// The device's name, such as `/dev/md0` or `server:/export`.
    pub source: String,
    /// The options of the mount and of the file system.
    pub options: Vec<String>,
}

impl Mount {
    fn parse(line: &str) -> Option<Mount> {
        let (mount, file_system) = line.split_once(" - ")?;
        let mount: Vec<&str> = mount.split(' ').collect();
        let [id, parent, device, root, point, options, ..] = mount[..] else { return None };
        let file_system: Vec<&str> = file_system.split(' ').collect();
        let [file_system, source, more_options, ..] = file_system[..] else { return None };
        Some(Mount {
            id: id.parse().ok()?,
            parent: parent.parse().ok()?,
            device: device.to_owned(),
            root: unescape(root).into(),
            point: unescape(point).into(),
            file_system: file_system.to_owned(),
            source: unescape(source),
            options: options.split(',').chain(more_options.split(',')).map(str::to_owned).collect(),
        })
    }

    /// Whether it is mounted with this option.
    #[must_use]
    pub fn has_option(&self, option: &str) -> bool {
        self.options.iter().any(|own| own == option)
    }
}

impl Host {
    /// All mounts that this process sees.
    #[must_use]
    pub fn mounts(&self) -> Vec<Mount> {
        self.mounts_of_process("self")
    }

    pub(crate) fn mounts_of_process(&self, process: &str) -> Vec<Mount> {
        let table = self.read(format!("/proc/{process}/mountinfo")).unwrap_or_default();
        table.lines().filter_map(Mount::parse).collect()
    }

    /// The mount that holds a directory, or will hold it once it is created.
    #[must_use]
    pub fn mount_of(&self, directory: &Path) -> Option<Mount> {
        visible_mount(&self.mounts(), &resolve_existing(directory)?).cloned()
    }
}

/// The absolute path, with the symbolic links of its existing part resolved.
fn resolve_existing(directory: &Path) -> Option<PathBuf> {
    let directory = path::absolute(directory).ok()?;
    directory.ancestors().find_map(|existing| {
        Some(existing.canonicalize().ok()?.join(directory.strip_prefix(existing).ok()?))
    })
}

/// Walks down the tree of mounts like a path lookup, since a mount may hide a deeper one.
fn visible_mount<'a>(mounts: &'a [Mount], path: &Path) -> Option<&'a Mount> {
    let above: Vec<&Mount> = mounts.iter().filter(|mount| path.starts_with(&mount.point)).collect();
    let is_child = |child: &Mount, parent: &Mount| child.parent == parent.id && child != parent;
    let depth = |mount: &&Mount| mount.point.components().count();
    let tops = above.iter().copied().filter(|one| !above.iter().any(|other| is_child(one, other)));
    let walk = std::iter::successors(tops.max_by_key(depth), |parent| {
        above.iter().copied().filter(|child| is_child(child, parent)).min_by_key(depth)
    });
    walk.take(above.len()).last()
}

fn unescape(field: &str) -> String {
    let escapes = [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")];
    escapes.iter().fold(field.to_owned(), |text, (escape, plain)| text.replace(escape, plain))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_on_the_mount_that_a_lookup_reaches() {
        let table = "2 1 0:2 / /run rw - tmpfs early rw\n\
                     1 1 8:1 / / rw shared:1 - ext4 root rw\n\
                     3 1 8:2 / /a/b rw - ext4 hidden rw\n\
                     4 1 8:3 / /a rw - ext4 lower rw\n\
                     5 4 8:4 / /a rw - xfs upper rw\n\
                     6 1 8:5 / /two\\040words rw - xfs spaced rw\n\
                     malformed";
        let mounts: Vec<Mount> = table.lines().filter_map(Mount::parse).collect();
        for (path, source) in [
            ("/", "root"),
            ("/ab", "root"),
            ("/run/x", "early"),
            ("/a/b/c", "upper"),
            ("/two words/x", "spaced"),
        ] {
            let found = visible_mount(&mounts, Path::new(path));
            assert_eq!(found.map(|mount| mount.source.as_str()), Some(source), "{path}");
        }
    }
}
