//! Keeps the files of damaged and rebuilt replicas in `damaged/`. A file with a second name there
//! is neither recycled nor truncated when its segment is removed.

use std::fs;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};

use corelog_core::id::{Offset, TopicPartition};
use corelog_core::io::effect::Quarantine;
use corelog_core::log::Outline;
use corelog_os::file;

use crate::storage::file_system::sync_directory;
use crate::storage::kept::{DAMAGED, OUTLINE, TRUNCATED, create, filled, name_of};
use crate::storage::layout::{Layout, parse_orphan, parse_rescue, parse_segment};
use crate::storage::replace::{replace_file, sync_parent};
use crate::storage::start_marker;
use crate::storage::sweep::Sweeper;

/// The partitions that have old logs.
pub(super) fn quarantined(layout: &Layout) -> Vec<TopicPartition> {
    let all = filled(&layout.root().join(DAMAGED));
    all.filter_map(|(name, _)| parse_orphan(name.strip_prefix("offline-")?)).collect()
}

pub(crate) fn perform(change: Quarantine, layout: &Layout, sweeper: &Sweeper) -> io::Result<()> {
    let directory = layout.root().join(change.directory());
    match change {
        Quarantine::Segment(segment) => {
            let to = unused(&directory, &format!("{}.log", segment.name()))?;
            if_present(fs::hard_link(layout.segment(segment), to))
        }
        Quarantine::Replica(partition, outline) => {
            let to = begin_old_log(&directory, &outline)?;
            if_present(fs::rename(layout.partition(partition), &to))?;
            // The records that the segments have not taken.
            let is_own =
                |name: &str| parse_rescue(name).is_some_and(|of| of.partition == partition);
            link_all(&layout.rescue(), &to, is_own)
        }
        Quarantine::Dropped(partition, outline) => {
            let to = begin_old_log(&directory, &outline)?;
            link_all(&layout.partition(partition), &to, |name| {
                parse_segment(partition, name).is_some()
            })
        }
        Quarantine::Skipped(partition, offsets) => OldLog::all(layout, partition)?
            .iter()
            .try_for_each(|old| old.keep(&offsets, &directory)),
        Quarantine::Trim(partition, new) => {
            OldLog::all(layout, partition)?.iter().try_for_each(|old| old.trim(&new, sweeper))
        }
        Quarantine::Conclude(partition, new) => {
            for old in OldLog::all(layout, partition)? {
                old.conclude(&new, layout, sweeper)?;
            }
            sweeper.discard(&directory)
        }
        Quarantine::Release(_) => sweeper.discard(&directory),
    }
}

/// The directory of a log that is being replaced.
struct OldLog {
    partition: TopicPartition,
    path: PathBuf,
    /// `None` if the contents are unknown.
    outline: Option<Outline>,
}

impl OldLog {
    fn all(layout: &Layout, partition: TopicPartition) -> io::Result<Vec<OldLog>> {
        let directory = layout.root().join(Quarantine::Release(partition).directory());
        let logs = names(&directory)?.into_iter().filter(|name| !name.contains(OUTLINE));
        let logs = logs.map(|name| directory.join(name)).map(|path| {
            let text = fs::read_to_string(path.with_added_extension(OUTLINE)).unwrap_or_default();
            OldLog { partition, path, outline: Outline::parse(&text).filter(|one| !one.is_blank()) }
        });
        Ok(logs.collect())
    }

    /// Links the files that may have these offsets into a directory.
    fn keep(&self, offsets: &Range<Offset>, directory: &Path) -> io::Result<()> {
        let Some(outline) = &self.outline else { return Ok(()) };
        let is_wanted = |name: &str| match parse_segment(self.partition, name) {
            Some(one) => one.base < offsets.end && offsets.start < outline.segment(one.base).end,
            None => parse_rescue(name).is_some(),
        };
        let to = unused(directory, &format!("from-{}", offsets.start))?;
        link_all(&self.path, &to, is_wanted)?;
        let (first, last, to) = (offsets.start, offsets.end.0 - 1, to.display());
        tracing::warn!(
            "the leader has skipped offsets {first} to {last}, which this replica's old files in \
             {to} may have; read the files with `corelog log dump`, then remove them"
        );
        Ok(())
    }

    fn trim(&self, new: &Outline, sweeper: &Sweeper) -> io::Result<()> {
        let Some(outline) = &self.outline else { return Ok(()) };
        for name in names(&self.path)? {
            let segment = parse_segment(self.partition, &name);
            if segment.is_some_and(|segment| outline.is_segment_replaced_by(segment.base, new)) {
                sweeper.discard(&self.path.join(&name).with_extension("index"))?;
                sweeper.discard(&self.path.join(&name))?;
            }
        }
        Ok(())
    }

    /// Moves the files out of the quarantine unless the new log replaces them.
    fn conclude(&self, new: &Outline, layout: &Layout, sweeper: &Sweeper) -> io::Result<()> {
        let name = name_of(self.partition);
        let (parent, name) = match &self.outline {
            Some(outline) if outline.is_replaced_by(new) => return Ok(()),
            _ if names(&self.path)?.iter().all(|it| it.ends_with(start_marker::SUFFIX)) => {
                return Ok(());
            }
            Some(_) => (TRUNCATED, format!("{name}.rebuilt")),
            None => (DAMAGED, format!("uncompared-{name}")),
        };
        self.trim(new, sweeper)?;
        let to = unused(&layout.root().join(parent), &name)?;
        fs::rename(&self.path, &to)?;
        tracing::error!(
            "a rebuilt replica may lack committed records of its old log, which stays in {}; read \
             the files with `corelog log dump`, produce again what you need, then remove them",
            to.display()
        );
        to.ancestors().take(2).try_for_each(sync_parent)
    }
}

/// Stores the outline of another old log, and returns the path for its files.
fn begin_old_log(directory: &Path, outline: &Outline) -> io::Result<PathBuf> {
    create(directory)?;
    let path = unused(directory, "log")?;
    replace_file(&path.with_added_extension(OUTLINE), outline.to_string().as_bytes())?;
    Ok(path)
}

/// Gives files of one directory the same names in another, durably.
fn link_all(from: &Path, to: &Path, is_wanted: impl Fn(&str) -> bool) -> io::Result<()> {
    create(to)?;
    for name in names(from)?.iter().filter(|name| is_wanted(name)) {
        if_present(fs::hard_link(from.join(name), to.join(name)))?;
    }
    sync_directory(to)
}

/// A path that is not taken, in a directory that this creates.
fn unused(directory: &Path, name: &str) -> io::Result<PathBuf> {
    fs::create_dir_all(directory)?;
    let (mut path, mut copies) = (directory.join(name), 0);
    while path.try_exists()? {
        copies += 1;
        path = directory.join(format!("{name}.{copies}"));
    }
    Ok(path)
}

fn names(directory: &Path) -> io::Result<Vec<String>> {
    let names = if_present(file::names(directory))?;
    Ok(names.into_iter().filter_map(|name| name.into_string().ok()).collect())
}

fn if_present<T: Default>(result: io::Result<T>) -> io::Result<T> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(T::default()),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use corelog_core::file::RescueFile;
    use corelog_core::finding::Findings;

    use super::*;
    use crate::storage::kept::find_kept;
    use crate::testdir::TestDir;

    fn outline(end: i64, epochs: &str) -> Box<Outline> {
        let text = format!("offsets 0 {end} {end}\nconfirmed 0\nepochs {epochs}\nsegments 0 4 8");
        Outline::parse(&text).expect("an outline").into()
    }

    /// The contents of the segments and rescue files below a path.
    fn contents(path: &Path) -> String {
        if path.is_file() {
            return Some(fs::read_to_string(path).unwrap())
                .filter(|text| text.len() == 1)
                .unwrap_or_default();
        }
        names(path).unwrap().iter().map(|name| contents(&path.join(name))).collect()
    }

    #[test]
    fn an_old_log_has_a_note_while_its_files_are_kept() {
        let of = TopicPartition::default();
        let rows = [
            ("offline", "", Some("old_log_kept")),
            ("uncompared", "", Some("old_log_uncompared")),
            ("uncompared", ".1", Some("old_log_uncompared")),
            ("skipped", "", Some("files_set_aside")),
        ];
        for (prefix, suffix, kind) in rows {
            let (dir, mut findings) = (TestDir::new(), Findings::default());
            let layout = Layout::new(dir.path());
            let name = format!("{DAMAGED}/{prefix}-{}{suffix}/log", name_of(of));
            fs::create_dir_all(layout.root().join(&name)).unwrap();
            find_kept(layout.root(), &mut findings);
            let found = findings.kinds().next().map(|(all, _)| (all[0].kind, all[0].partition));
            assert_eq!(found, kind.map(|kind| (kind, Some(of))), "{name}");
        }
    }

    #[test]
    fn old_files_go_only_as_far_as_the_new_log_replaces_them() {
        use Quarantine::{Conclude, Dropped, Release, Replica, Skipped, Trim};
        let of = TopicPartition::default();
        let [same, unclean] = ["0 0", "0 0 1 6"].map(|epochs| move || outline(10, epochs));
        let skip = Skipped(of, Offset(5)..Offset(8));
        // The files in `damaged/` and `truncated/`, and whether a start finds an old log.
        let rows = [
            (vec![Replica(of, same())], "048r", "", true),
            (vec![Dropped(of, same())], "048", "", true),
            (vec![Replica(of, same()), Trim(of, outline(7, "0 0"))], "48r", "", true),
            (vec![Replica(of, same()), Conclude(of, same())], "", "", false),
            (vec![Replica(of, same()), Conclude(of, unclean())], "", "48r", false),
            (vec![Dropped(of, same()), Conclude(of, unclean())], "", "48", false),
            (
                vec![Dropped(of, same()), Replica(of, unclean()), Conclude(of, unclean())],
                "",
                "48",
                false,
            ),
            (vec![Replica(of, same()), skip, Conclude(of, same())], "4r", "", false),
            (vec![Replica(of, outline(0, "")), Conclude(of, same())], "048r", "", false),
            (vec![Replica(of, same()), Release(of)], "", "", false),
        ];
        for (changes, damaged, truncated, is_listed) in rows {
            let dir = TestDir::new();
            let layout = Layout::new(dir.path());
            for path in [layout.partition(of), layout.rescue(), layout.removed()] {
                fs::create_dir_all(path).unwrap();
            }
            for base in [0, 4, 8] {
                fs::write(layout.partition(of).join(format!("{base:020}.log")), base.to_string())
                    .unwrap();
            }
            fs::write(layout.rescued(RescueFile { partition: of, start: 1 }), "r").unwrap();
            let sweeper = Sweeper::start(&layout, 1, 0).unwrap();
            changes.iter().for_each(|change| perform(change.clone(), &layout, &sweeper).unwrap());
            let kept = [DAMAGED, TRUNCATED].map(|name| contents(&layout.root().join(name)));
            assert_eq!(kept, [damaged, truncated], "{changes:?}");
            assert_eq!(quarantined(&layout) == [of], is_listed, "{changes:?}");
        }
    }
}
