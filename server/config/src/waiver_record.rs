//! The file that lists the refused settings that a node has brought from an earlier release, one
//! name a line. Earlier releases neither write nor read the file.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

/// Its name in each data directory.
pub const FILE: &str = "waivers";

/// The names of waived settings, escaped so that each is one line.
#[derive(Clone, Debug, Default)]
pub struct WaiverRecord(BTreeSet<String>);

impl WaiverRecord {
    pub(super) fn of<'a>(names: impl Iterator<Item = &'a str>) -> WaiverRecord {
        WaiverRecord(names.map(|name| name.escape_default().to_string()).collect())
    }

    /// The names in any of a node's directories; `None` if no directory has the file.
    pub(super) fn read(directories: &[PathBuf]) -> Option<WaiverRecord> {
        let files = directories.iter().filter_map(|path| fs::read(path.join(FILE)).ok());
        files.fold(None, |record, bytes| {
            let WaiverRecord(mut names) = record.unwrap_or_default();
            names.extend(String::from_utf8_lossy(&bytes).lines().map(str::to_owned));
            Some(WaiverRecord(names))
        })
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.0.contains(&name.escape_default().to_string())
    }

    /// Empty on most nodes, so the file needs no block of a full disk.
    #[must_use]
    pub fn encode(&self) -> String {
        self.0.iter().flat_map(|name| [name.as_str(), "\n"]).collect()
    }
}
