//! Reads the files below a root directory.

use std::fs;
use std::path::{Path, PathBuf};

/// A host's `/sys` and `/proc`. Every question reads the files again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    root: PathBuf,
}

impl Host {
    /// The host of `root/sys` and `root/proc`; `/` is this one.
    #[must_use]
    pub fn at(root: &Path) -> Host {
        Host { root: root.canonicalize().unwrap_or_else(|_| root.to_owned()) }
    }

    /// Whether this is the running system, and not a recorded tree.
    #[must_use]
    pub fn is_live(&self) -> bool {
        self.root == Path::new("/")
    }

    /// The location of one of the host's files, such as `/proc/meminfo`.
    #[must_use]
    pub fn path(&self, file: impl AsRef<Path>) -> PathBuf {
        let file = file.as_ref();
        self.root.join(file.strip_prefix("/").unwrap_or(file))
    }

    /// A file's text, without the white space around it.
    #[must_use]
    pub fn read(&self, file: impl AsRef<Path>) -> Option<String> {
        let bytes = fs::read(self.path(file)).ok()?;
        Some(String::from_utf8_lossy(&bytes).trim().to_owned())
    }

    /// The number in a file.
    #[must_use]
    pub fn number(&self, file: impl AsRef<Path>) -> Option<u64> {
        self.read(file)?.parse().ok()
    }

    /// The value of a kernel setting. Of a list such as `[none] kyber`, the selected word.
    #[must_use]
    pub fn setting(&self, file: impl AsRef<Path>) -> Option<String> {
        let text = self.read(file)?;
        let selected = text.split_once('[').and_then(|(_, rest)| rest.split_once(']'));
        Some(selected.map_or(text.as_str(), |(word, _)| word).to_owned())
    }

    /// The sorted names in a directory.
    pub(crate) fn names(&self, directory: impl AsRef<Path>) -> Vec<String> {
        let entries = fs::read_dir(self.path(directory)).into_iter().flatten().flatten();
        let mut names: Vec<String> =
            entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
        names.sort();
        names
    }

    /// The host's name for a file, without symbolic links.
    #[must_use]
    pub fn resolve(&self, file: impl AsRef<Path>) -> Option<PathBuf> {
        let resolved = self.path(file).canonicalize().ok()?;
        Some(Path::new("/").join(resolved.strip_prefix(&self.root).ok()?))
    }

    /// The text after `name:` in a file such as `/proc/meminfo`.
    pub(crate) fn field(&self, file: impl AsRef<Path>, name: &str) -> Option<String> {
        let (text, label) = (self.read(file)?, format!("{name}:"));
        text.lines().find_map(|line| Some(line.split_once(&label)?.1.trim().to_owned()))
    }

    /// The NUMA node of a directory of `/sys/devices`, or of the nearest parent that has one.
    pub(crate) fn numa_node_of_device(&self, device: &Path) -> Option<u16> {
        // The kernel writes -1 for none.
        device.ancestors().find_map(|parent| self.read(parent.join("numa_node"))?.parse().ok())
    }
}

/// The value of all items, if they have one and agree.
pub(crate) fn unanimous<T: PartialEq>(items: impl IntoIterator<Item = Option<T>>) -> Option<T> {
    let mut items = items.into_iter();
    let first = items.next()??;
    items.all(|item| item.as_ref() == Some(&first)).then_some(first)
}
