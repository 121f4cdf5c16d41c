//! Keeps the files of damaged replicas in `damaged/`. The next barrier makes the names durable.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use corelog_core::io::effect::Quarantine;

use crate::storage::layout::Layout;
use crate::storage::sweep::Sweeper;

pub(crate) fn perform(change: Quarantine, layout: &Layout, sweeper: &Sweeper) -> io::Result<()> {
    let directory = layout.root().join(change.directory());
    match change {
        // A file with a second name is neither recycled nor truncated when its segment is removed.
        Quarantine::Segment(segment) => {
            let name = format!("{}.log", segment.name());
            keep(&layout.segment(segment), &directory, &name, |from, to| fs::hard_link(from, to))
        }
        Quarantine::Replica(partition) => {
            keep(&layout.partition(partition), &directory, "log", |from, to| fs::rename(from, to))
        }
        Quarantine::Release(_) => sweeper.discard(&directory),
    }
}

/// Gives `from`, if it exists, an unused name in a directory.
fn keep(
    from: &Path,
    directory: &Path,
    name: &str,
    link: fn(&Path, &Path) -> io::Result<()>,
) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    let (mut to, mut copies) = (directory.join(name), 0);
    while to.try_exists()? {
        copies += 1;
        to = directory.join(format!("{name}.{copies}"));
    }
    match link(from, &to) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        linked => linked,
    }
}
