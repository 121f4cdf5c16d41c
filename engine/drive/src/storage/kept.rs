//! Files that are kept for the operator, and the findings that last until those files are removed.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use corelog_core::boot::effect::Kept;
use corelog_core::finding::{Finding, Findings};
use corelog_core::id::{TopicId, TopicPartition};
use corelog_core::log::{KeptKind, KeptRecords, KeptSet};
use corelog_core::position::LogVersion;
use corelog_os::file::{self, Access, Existence};

use crate::storage::layout::{Layout, ORPHANS, parse_orphan};
use crate::storage::replace::{replace_file, sync_parent};

pub(super) const DAMAGED: &str = "damaged";
pub(super) const TRUNCATED: &str = "truncated";
/// The extension of the file beside an old log's directory.
pub(super) const OUTLINE: &str = "outline";
/// Ends the name of a directory in [`TRUNCATED`] that has no committed record.
const UNREPLICATED: &str = ".unreplicated";
/// Begins the name of a salvage's directory in [`DAMAGED`].
const START: &str = "start-";
/// In that directory: one line for each damage.
const CAUSES: &str = "damage.txt";
/// Likewise: one line for each partition that may have lost its last records.
const LOSSES: &str = "losses.txt";

/// The note for files that have no finding of their own.
const SET_ASIDE: &str = "files_set_aside";

/// Characters of a topic id.
const TOPIC_ID_LEN: usize = 22;

/// Bytes that are copied in one go, and that a read error leaves as zeros.
const COPY_BYTES: usize = 64 << 10;

/// The directory of one salvage.
#[derive(Debug)]
pub(super) struct Damaged<'a> {
    layout: &'a Layout,
    pub(super) path: PathBuf,
}

impl Damaged<'_> {
    pub(super) fn new(layout: &Layout, start: u32) -> Damaged<'_> {
        Damaged { layout, path: layout.root().join(DAMAGED).join(format!("{START}{start}")) }
    }

    pub(super) fn keep(&self, kept: &Kept) -> io::Result<()> {
        match kept {
            Kept::Entries(file) => self.copy(&self.layout.entries(*file)),
            Kept::Manifest(name) => self.copy(&self.layout.manifest(*name)),
            Kept::SegmentEnd(segment, bytes) => {
                let at = bytes.start;
                let name = format!("{}-{}.from-{at}", name_of(segment.partition), segment.name());
                copy(&self.layout.segment(*segment), bytes.clone(), &self.place(&name)?, 0)
            }
            Kept::MetadataLog => self.move_metadata_log(),
            Kept::Losses(all) => {
                let lines = all.iter().map(|(one, end)| format!("{} {end}\n", name_of(*one)));
                self.append(LOSSES, &String::from_iter(lines))
            }
        }
    }

    pub(super) fn copy(&self, file: &Path) -> io::Result<()> {
        let name = file.file_name().expect("a file has a name").to_string_lossy();
        copy(file, 0..u64::MAX, &self.place(&name)?, 0)
    }

    pub(super) fn add_cause(&self, cause: &str) -> io::Result<()> {
        self.append(CAUSES, &format!("{cause}\n"))
    }

    fn append(&self, name: &str, lines: &str) -> io::Result<()> {
        create(&self.path)?;
        let path = self.path.join(name);
        replace_file(&path, (fs::read_to_string(&path).unwrap_or_default() + lines).as_bytes())
    }

    /// A path that is not taken: after a restore, the number of a start can repeat.
    fn place(&self, name: &str) -> io::Result<PathBuf> {
        create(&self.path)?;
        let names = std::iter::once(name.to_owned()).chain((1..).map(|n| format!("{n}.{name}")));
        Ok(names.map(|name| self.path.join(name)).find(|path| !path.exists()).expect("a number"))
    }

    fn move_metadata_log(&self) -> io::Result<()> {
        let (from, to) = (self.layout.partition(TopicPartition::METADATA), self.place("metadata")?);
        match fs::rename(&from, &to) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            moved => moved.and_then(|()| sync_parent(&to)).and_then(|()| sync_parent(&from)),
        }
    }
}

/// Keeps a piece of the records that a follower is about to truncate. Can be repeated.
pub(crate) fn keep_records(layout: &Layout, piece: &KeptRecords) -> io::Result<()> {
    let KeptRecords {
        segment, version: LogVersion { start, change }, first, offset, bytes, ..
    } = piece;
    let suffix = if piece.is_uncommitted { UNREPLICATED } else { "" };
    let name = format!("{}.{start}-{change}{suffix}", name_of(segment.partition));
    let directory = layout.root().join(TRUNCATED).join(name);
    create(&directory)?;
    let (from, to) = (layout.segment(*segment), directory.join(format!("{:020}.log", offset.0)));
    // A file with a second link is neither recycled nor freed in steps.
    if *first == 0 && fs::hard_link(&from, &to).is_ok() {
        return sync_parent(&to);
    }
    let inode = |path: &Path| fs::metadata(path).ok().map(|facts| facts.ino());
    if inode(&from) == inode(&to) {
        return sync_parent(&to);
    }
    copy(&from, bytes.clone(), &to, bytes.start - first)
}

pub(super) fn name_of(partition: TopicPartition) -> String {
    format!("{}-{}", partition.topic, partition.index.0)
}

/// Creates a directory two levels below the data directory, durably.
pub(super) fn create(directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    directory.ancestors().take(2).try_for_each(sync_parent)
}

/// Copies what can be read of these bytes, durably. Runs of zeros take no space.
fn copy(from: &Path, bytes: Range<u64>, to: &Path, at: u64) -> io::Result<()> {
    let source = match File::open(from) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        source => source?,
    };
    let len = bytes.end.min(source.metadata()?.len()).saturating_sub(bytes.start);
    let target = File::from(file::open(to, Access::Write, Existence::Either)?);
    let (mut buffer, zeros) = (vec![0; COPY_BYTES], vec![0; COPY_BYTES]);
    for done in (0..len).step_by(COPY_BYTES) {
        let piece = &mut buffer[..COPY_BYTES.min((len - done) as usize)];
        match source.read_exact_at(piece, bytes.start + done) {
            Ok(()) if zeros.starts_with(piece) => {}
            Ok(()) => target.write_all_at(piece, at + done)?,
            Err(error) => {
                let (from, byte) = (from.display(), bytes.start + done);
                tracing::warn!(%error, byte, "the copy of {from} lacks bytes that cannot be read");
            }
        }
    }
    target.set_len(target.metadata()?.len().max(at + len))?;
    target.sync_all().and_then(|()| sync_parent(to))
}

/// Adds the findings for the files that are kept in a data directory.
pub fn find_kept(directory: &Path, findings: &mut Findings) {
    for (name, path) in filled(&directory.join(TRUNCATED)) {
        let path = path.display();
        let remedy =
            "read the files with `corelog log dump`, produce again what you need, then remove them";
        let finding = match name.ends_with(UNREPLICATED) {
            true => Finding::note(
                "unreplicated_records_truncated",
                format!("a new leader lacked records that may have had acks=1; see {path}"),
                remedy,
            ),
            false => Finding::fault(
                "committed_records_truncated",
                format!(
                    "the leader lacked committed records, or a mirror's source did; see {path}"
                ),
                remedy,
            ),
        };
        let partition = name.split('.').next().and_then(parse_orphan);
        findings.add(Finding { partition, ..finding });
    }
    find_old_logs(directory, findings);
    find_others(directory, findings);
    let salvages = filled(&directory.join(DAMAGED));
    for (_, path) in salvages.filter(|(name, _)| name.starts_with(START)) {
        let read = |name| fs::read_to_string(path.join(name)).unwrap_or_default();
        let (causes, losses, path) = (read(CAUSES), read(LOSSES), path.display());
        let cause = causes.lines().next().unwrap_or("damaged files");
        findings.add(Finding::note(
            "files_salvaged",
            format!("a start has recovered from this: {cause}"),
            format!("check the disk, and remove {path} once all replicas are in sync"),
        ));
        for (name, end) in losses.lines().filter_map(|line| line.split_once(' ')) {
            let finding = Finding::fault(
                "records_possibly_lost",
                format!("records from offset {end} on may be lost: no other replica was in sync"),
                format!("the damaged files are in {path}; remove that directory to accept this"),
            );
            findings.add(Finding { partition: parse_orphan(name), ..finding });
        }
    }
}

/// The records that are kept in a data directory, at so many milliseconds since 1970.
#[must_use]
pub fn kept_sets(directory: &Path, now_ms: u64) -> Vec<(PathBuf, KeptSet)> {
    let all = kept_by_topic(directory).into_iter().flat_map(|(path, topic)| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_truncated = path.starts_with(directory.join(TRUNCATED));
        let kind = match topic {
            TopicId::METADATA => losses_beside(&path).map(KeptKind::Journal),
            _ if !is_truncated => Some(KeptKind::Unplaced(topic)),
            _ if name.ends_with(UNREPLICATED) => Some(KeptKind::Uncommitted(topic)),
            _ => Some(KeptKind::Committed(topic)),
        };
        // A shard may add to these directories at any time, so each of their entries is a set.
        let is_shared = ["offline-", "skipped-"].iter().any(|kind| name.starts_with(kind));
        let paths = if is_shared { entries(&path).collect() } else { vec![path] };
        paths.into_iter().filter_map(move |path| kept_set(path, kind.clone()?, now_ms))
    });
    all.collect()
}

fn kept_set(path: PathBuf, kind: KeptKind, now_ms: u64) -> Option<(PathBuf, KeptSet)> {
    // An outline is as old as its log.
    let log = path.extension().is_some_and(|it| it == OUTLINE).then(|| path.with_extension(""));
    let facts = fs::metadata(log.as_ref().filter(|log| log.exists()).unwrap_or(&path)).ok()?;
    // Unlike the time of modification, this also changes when a file is moved or linked here.
    let age_ms = now_ms.saturating_sub(u64::try_from(facts.ctime()).ok()? * 1_000);
    let bytes = match kind {
        KeptKind::Uncommitted(_) => {
            entries(&path).filter_map(|file| Some(fs::metadata(file).ok()?.len())).sum()
        }
        KeptKind::Committed(_) | KeptKind::Unplaced(_) | KeptKind::Journal(_) => 0,
    };
    Some((path, KeptSet { kind, age_ms, bytes }))
}

/// The topics of which a file's salvage may have lost records; `None` if that cannot be told.
fn losses_beside(file: &Path) -> Option<Vec<TopicId>> {
    match fs::read_to_string(file.with_file_name(LOSSES)) {
        Ok(lines) => lines.lines().map(topic_of).collect(),
        Err(error) => (error.kind() == ErrorKind::NotFound).then(Vec::new),
    }
}

/// The files and directories with records in `truncated/`, `damaged/` and `orphans/` of a data
/// directory, each with its topic. The copy of a journal has many topics. It is listed under the
/// metadata's id, which is never deleted.
#[must_use]
pub fn kept_by_topic(directory: &Path) -> Vec<(PathBuf, TopicId)> {
    let damaged = directory.join(DAMAGED);
    let salvages = filled(&damaged).filter(|(name, _)| name.starts_with(START));
    let parents = [directory.join(TRUNCATED), directory.join(ORPHANS), damaged.clone()];
    let parents = parents.into_iter().map(|path| (path, false));
    let parents = parents.chain(salvages.map(|(_, path)| (path, true)));
    let all = parents.flat_map(|(parent, is_salvage)| {
        entries(&parent).filter_map(move |path| {
            let name = path.file_name()?.to_str()?;
            let topic = match is_salvage && name.ends_with(".journal") {
                true => TopicId::METADATA,
                false => topic_of(name).filter(|topic| *topic != TopicId::METADATA)?,
            };
            Some((path, topic))
        })
    });
    all.collect()
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// The topic id that a kept file's name begins with, perhaps after its kind or its number.
fn topic_of(name: &str) -> Option<TopicId> {
    let kinds = ["offline-", "skipped-", "uncompared-"];
    let numbered = name.split_once('.').filter(|(number, _)| number.parse::<u32>().is_ok());
    let rests = kinds.iter().filter_map(|kind| name.strip_prefix(kind));
    let mut rests = rests.chain(numbered.map(|(_, rest)| rest)).chain([name]);
    rests.find_map(|rest| {
        let (id, after) = rest.split_at_checked(TOPIC_ID_LEN)?;
        TopicId::parse(id).filter(|_| after.is_empty() || after.starts_with(['-', '.']))
    })
}

/// Adds a note for each old log or skipped segment, whether or not the broker hosts its partition.
fn find_old_logs(directory: &Path, findings: &mut Findings) {
    for (name, path) in filled(&directory.join(DAMAGED)) {
        let Some((prefix, partition)) = name.split_once('-') else { continue };
        let path = path.display();
        let finding = match prefix {
            "uncompared" => Finding::note(
                "old_log_uncompared",
                format!("a rebuilt replica may lack records of its old log in {path}"),
                "read the files with `corelog log dump`, produce again what you need, then remove \
                 them",
            ),
            "offline" => Finding::note(
                "old_log_kept",
                format!("a replica's old log stays in {path} until the new log is in sync"),
                "if this broker no longer hosts the partition, read what you need with \
                 `corelog log dump`, then remove that directory",
            ),
            "skipped" => Finding::note(
                SET_ASIDE,
                format!("the files in {path} may have records that were skipped as damaged"),
                "read the files with `corelog log dump`, produce again what you need, then remove \
                 them",
            ),
            _ => continue,
        };
        findings.add(Finding { partition: parse_orphan(partition), ..finding });
    }
}

/// Adds the notes for `orphans/`, and for the damaged directories of a voter.
fn find_others(directory: &Path, findings: &mut Findings) {
    let orphans = directory.join(ORPHANS);
    if fs::read_dir(&orphans).is_ok_and(|mut all| all.next().is_some()) {
        findings.add(Finding::note(
            SET_ASIDE,
            format!("{} has files that belong to no log of this broker", orphans.display()),
            "read the files with `corelog log dump`, produce again what you need, then remove them",
        ));
    }
    let all = fs::read_dir(directory).into_iter().flatten().flatten();
    for one in all.filter(|one| one.file_name().to_string_lossy().starts_with("quorum.damaged-")) {
        findings.add(Finding::note(
            SET_ASIDE,
            format!("{} has a damaged copy of the metadata log", one.path().display()),
            "check the disk, and remove that directory once this node is a voter again",
        ));
    }
}

/// The names and paths of the subdirectories that are not empty.
pub(super) fn filled(directory: &Path) -> impl Iterator<Item = (String, PathBuf)> + use<> {
    let all = fs::read_dir(directory).into_iter().flatten().flatten();
    all.map(|entry| (entry.file_name().to_string_lossy().into_owned(), entry.path()))
        .filter(|(_, path)| file::names(path).is_ok_and(|names| !names.is_empty()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testdir::TestDir;

    #[test]
    fn every_kind_of_kept_record_can_expire() {
        use KeptKind::{Committed, Journal, Uncommitted, Unplaced};
        let id = TopicId([1; 16]);
        // A file, with `|` after the path of its set. Then the losses beside that set.
        for (place, losses, kind) in [
            ("truncated/ID-0.1-1|/0.log", None, Some(Committed(id))),
            ("truncated/ID-0.rebuilt|/0.log", None, Some(Committed(id))),
            ("truncated/ID-0.1-1.unreplicated|/0.log", None, Some(Uncommitted(id))),
            ("damaged/offline-ID-0/log|/0.log", None, Some(Unplaced(id))),
            ("damaged/offline-ID-0/log.outline|", None, Some(Unplaced(id))),
            ("damaged/uncompared-ID-0|/0.log", None, Some(Unplaced(id))),
            ("damaged/skipped-ID-0/0.log|", None, Some(Unplaced(id))),
            ("damaged/start-1/ID-0-0.from-0|", None, Some(Unplaced(id))),
            ("damaged/start-1/1.ID-0-1.rescue|", None, Some(Unplaced(id))),
            ("damaged/start-1/s0-0.journal|", None, Some(Journal(Vec::new()))),
            ("damaged/start-1/1.s0-0.journal|", Some("ID-0 5\n"), Some(Journal(vec![id]))),
            ("damaged/start-1/s0-0.journal|", Some("ID-0 5\ngarbled\n"), None),
            ("damaged/start-1/damage.txt|", None, None),
            ("orphans/ID|/0/0.log", None, Some(Unplaced(id))),
            ("orphans/ID-0-00000000000000000000.log|", None, Some(Unplaced(id))),
            ("orphans/s0-0.journal|", None, None),
        ] {
            let (dir, named) = (TestDir::new(), |text: &str| text.replace("ID", &id.to_string()));
            let set = dir.path().join(named(place.split('|').next().unwrap()));
            let file = dir.path().join(named(&place.replace('|', "")));
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "records").unwrap();
            if let Some(losses) = losses {
                fs::write(set.with_file_name(LOSSES), named(losses)).unwrap();
            }
            let found = kept_sets(dir.path(), 0).into_iter().map(|(path, it)| (path, it.kind));
            assert_eq!(Vec::from_iter(found), Vec::from_iter(kind.map(|it| (set, it))), "{place}");
        }
    }

    #[test]
    fn every_kind_of_kept_file_has_a_finding() {
        for (place, kind) in [
            ("truncated/ID-0.1-1/0.log", "committed_records_truncated"),
            ("truncated/ID-0.rebuilt/0.log", "committed_records_truncated"),
            ("truncated/ID-0.1-1.unreplicated/0.log", "unreplicated_records_truncated"),
            ("damaged/start-1/s0-0.journal", "files_salvaged"),
            ("damaged/offline-ID-0/log/0.log", "old_log_kept"),
            ("damaged/uncompared-ID-0/0.log", "old_log_uncompared"),
            ("damaged/skipped-ID-0/0.log", SET_ASIDE),
            ("orphans/ID/0/0.log", SET_ASIDE),
            ("orphans/ID-0-00000000000000000000.log", SET_ASIDE),
            ("quorum.damaged-1/0.log", SET_ASIDE),
        ] {
            let dir = TestDir::new();
            let kinds = || {
                let mut findings = Findings::default();
                find_kept(dir.path(), &mut findings);
                Vec::from_iter(findings.kinds().map(|(all, _)| all[0].kind))
            };
            fs::create_dir_all(dir.path().join(ORPHANS)).unwrap();
            assert!(kinds().is_empty());
            let path = dir.path().join(place.replace("ID", &TopicId([1; 16]).to_string()));
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "records").unwrap();
            assert_eq!(kinds(), [kind], "{place}");
        }
    }
}
