//! Reads journals back: which commits of an incarnation are whole, and whether what is missing is a
//! torn tail or damage below what was acknowledged (docs/design/storage.md, commits).

use std::collections::BTreeMap;
use std::fmt;

use corelog_mem::BLOCK;

use crate::file::{EntryFile, JournalFile, Newer};
use crate::id::Offset;
use crate::journal::commit::{CommitHead, Incarnation, Seq};
use crate::journal::entry::{Blocks, EntryHead};

/// An entry with where its payload is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FoundEntry {
    /// What it says.
    pub head: EntryHead,
    /// The file that holds it.
    pub file: EntryFile,
    /// Where its payload starts in that file, in bytes.
    pub at: u64,
    /// A lower bound of the log's high watermark when the entry was written.
    pub high_watermark: Offset,
}

#[derive(Debug)]
struct FoundCommit {
    file: JournalFile,
    start: u64,
    at: u64,
    entries: Result<Vec<FoundEntry>, Newer>,
}

/// Blocks that a commit refers to, if they were written.
#[derive(Clone, Copy, Debug)]
pub struct Unsure {
    /// Which ones.
    pub blocks: Blocks,
    incarnation: Incarnation,
    seq: Seq,
}

/// Everything found of one incarnation.
#[derive(Debug, Default)]
pub struct FoundCommits {
    commits: BTreeMap<Seq, FoundCommit>,
    durable: Seq,
}

/// Everything found in the journals of a directory.
#[derive(Debug, Default)]
pub struct Scan {
    incarnations: BTreeMap<Incarnation, FoundCommits>,
    /// The damage that was skipped; `None` if damage is an error.
    holes: Option<Vec<Damage>>,
}

/// Why a journal must not be replayed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unreplayable {
    /// It is damaged below what was acknowledged.
    Damaged(Damage),
    /// A newer Corelog has written to this file of it.
    Newer(JournalFile, Newer),
}

/// What a journal lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The commit that is missing or broken.
    pub seq: Seq,
    /// The highest commit that another one says was durable.
    pub durable: Seq,
    /// Where the commit before it ends, if that one was found: the place to look at.
    pub near: Option<(JournalFile, u64)>,
}

impl Damage {
    fn skip(self, holes: &mut Option<Vec<Damage>>) -> Result<(), Unreplayable> {
        let Some(holes) = holes else { return Err(Unreplayable::Damaged(self)) };
        holes.push(self);
        Ok(())
    }
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (seq, durable) = (self.seq.0, self.durable.0);
        write!(f, "commit {seq} is missing or broken, and commit {durable} was already on disk")?;
        match self.near {
            Some((file, at)) => write!(f, " (look at byte {at} of {file})"),
            None => Ok(()),
        }
    }
}

impl Scan {
    /// Takes in a whole file, block after block: every whole commit in it, wherever it starts. What
    /// is stale is told by its incarnation and seq in [`Scan::judge`], not by its place.
    pub fn file(&mut self, file: JournalFile, bytes: &[u8]) {
        let mut at = 0;
        while at + BLOCK <= bytes.len() {
            at += self.commit(file, at, &bytes[at..]).unwrap_or(BLOCK);
        }
    }

    /// Takes in the commit that starts here and says how many bytes it takes.
    fn commit(&mut self, file: JournalFile, at: usize, bytes: &[u8]) -> Option<usize> {
        let head = CommitHead::decode(bytes)?;
        let size = head.size() as usize;
        let commit = bytes.get(..size).filter(|commit| head.verify(commit))?;
        let mut high_watermarks = head.high_watermarks(commit);
        let entries = head.entries(commit).map(|(entry, payload)| FoundEntry {
            head: entry,
            file: EntryFile::Journal(file),
            at: (at + payload) as u64,
            high_watermark: high_watermarks.next().unwrap_or_default(),
        });
        let found = self.incarnations.entry(head.incarnation).or_default();
        found.durable = found.durable.max(head.durable);
        let entries = head.newer().map_or_else(|| Ok(entries.collect()), Err);
        let (start, at) = (at as u64, (at + size) as u64);
        found.commits.insert(head.seq, FoundCommit { file, start, at, entries });
        Some(size)
    }

    /// What commits refer to that nobody says were complete; `durable` is what else is known of an
    /// incarnation, if it matters.
    #[must_use]
    pub fn unsure(&self, durable: impl Fn(Incarnation) -> Option<Seq>) -> Vec<Unsure> {
        let mut unsure = Vec::new();
        for (incarnation, found) in &self.incarnations {
            let Some(known) = durable(*incarnation) else { continue };
            let known = found.durable.max(known);
            for (seq, commit) in found.commits.range(known.next()..) {
                let blocks =
                    commit.entries.iter().flatten().filter_map(|entry| entry.head.blocks());
                let (incarnation, seq) = (*incarnation, *seq);
                unsure.extend(blocks.map(|blocks| Unsure { blocks, incarnation, seq }));
            }
        }
        unsure
    }

    /// From now on a missing commit is no error, and the commits after it count too.
    pub fn skip_holes(&mut self) {
        self.holes = Some(Vec::new());
    }

    /// The damage that was skipped since the last call.
    pub fn take_holes(&mut self) -> Vec<Damage> {
        self.holes.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// The commit that refers to these blocks was never complete.
    pub fn forget(&mut self, unsure: &Unsure) {
        if let Some(found) = self.incarnations.get_mut(&unsure.incarnation) {
            found.commits.remove(&unsure.seq);
        }
    }

    /// Whether all commits of an incarnation were found from `needed` on, up to one that none is
    /// known to have followed.
    #[must_use]
    pub fn is_whole(&self, incarnation: Incarnation, needed: Seq, durable: Seq) -> bool {
        let found = self.incarnations.get(&incarnation);
        let last = found.and_then(|found| Some((found, found.commits.last_key_value()?.0)));
        let Some((found, last)) = last else {
            return needed <= Seq(1) && durable == Seq(0);
        };
        let count = found.commits.range(needed..).count() as u64;
        count == (last.0 + 1).saturating_sub(needed.0) && found.durable.max(durable) <= *last
    }

    /// The entries that count of an incarnation, oldest first: those of all commits from `needed`
    /// on up to the first that is missing. Missing at or below a seq that was durable, says another
    /// commit or the manifest, is damage. The ring never gives up its last file: if commits before
    /// `needed` were released, one of the incarnation is there, or its files are gone.
    pub fn judge(
        &mut self,
        incarnation: Incarnation,
        needed: Seq,
        durable: Seq,
    ) -> Result<Vec<FoundEntry>, Unreplayable> {
        let found = self.incarnations.remove(&incarnation);
        if found.is_none() && needed > Seq(1) {
            let durable = durable.max(Seq(needed.0 - 1));
            return Damage { seq: durable, durable, near: None }
                .skip(&mut self.holes)
                .map(|()| Vec::new());
        }
        let mut found = found.unwrap_or_default();
        found.durable = found.durable.max(durable);
        found.run(needed, &mut self.holes)
    }
}

impl Scan {
    /// The entries of incarnations that no manifest has claimed, as far as they belong to the
    /// newest start among them: for a shard whose manifest is lost. Without that manifest nothing
    /// tells which commits are needed, so all count from `FoundCommits::oldest` on: there is no
    /// gap between that commit and the last that was durable. A start before
    /// `manifest_start` is ignored: it was replayed, and later starts have reused its files, so its
    /// remaining entries may end before their logs do.
    pub fn unclaimed(&mut self, manifest_start: u32) -> Result<Vec<FoundEntry>, Unreplayable> {
        let mut starts = Vec::new();
        for found in std::mem::take(&mut self.incarnations).into_values() {
            starts.push((found.start()?, found));
        }
        let newest = starts.iter().filter_map(|(start, _)| *start).max();
        starts.retain(|(start, _)| *start == newest && start.is_none_or(|at| at >= manifest_start));
        let mut entries = Vec::new();
        for (_, mut found) in starts {
            if let Some(oldest) = found.oldest() {
                entries.extend(found.run(oldest, &mut self.holes)?);
            }
        }
        Ok(entries)
    }
}

impl FoundCommit {
    fn entries(&self) -> Result<&[FoundEntry], Unreplayable> {
        let entries = self.entries.as_deref();
        entries.map_err(|newer| Unreplayable::Newer(self.file, *newer))
    }
}

impl FoundCommits {
    /// The newest start that its entries are of.
    fn start(&self) -> Result<Option<u32>, Unreplayable> {
        let mut newest = None;
        for commit in self.commits.values() {
            let starts = commit.entries()?.iter().map(|entry| entry.head.version.start);
            newest = newest.max(starts.max());
        }
        Ok(newest)
    }

    /// The first commit after the last gap that the reuse of files explains.
    ///
    /// Files are overwritten oldest first, but the ring leaves a file when the next commit does not
    /// fit, so a stale commit can survive in the file's tail after its successors are overwritten.
    /// A gap after a stale commit is damage only if the gap includes the head of a current file.
    fn oldest(&self) -> Option<Seq> {
        let mut overwritten_from: BTreeMap<JournalFile, u64> = BTreeMap::new();
        let mut oldest = None;
        let mut gap_is_explained = false;
        for (seq, commit) in self.commits.iter().rev() {
            let from = overwritten_from.entry(commit.file).or_insert(commit.start);
            let stale = *from < commit.start;
            *from = commit.start.min(*from);
            if stale && gap_is_explained && oldest != Some(seq.next()) {
                break;
            }
            oldest = Some(*seq);
            gap_is_explained = stale || commit.start == 0;
        }
        oldest
    }

    /// The entries of the commits from `first` on, up to the first that is missing.
    fn run(
        &mut self,
        first: Seq,
        holes: &mut Option<Vec<Damage>>,
    ) -> Result<Vec<FoundEntry>, Unreplayable> {
        let mut expected = first;
        let mut entries = Vec::new();
        let mut near = None;
        loop {
            while let Some(commit) = self.commits.remove(&expected) {
                near = Some((commit.file, commit.at));
                entries.extend_from_slice(commit.entries()?);
                expected = expected.next();
            }
            let (seq, durable) = (expected, self.durable);
            if seq > durable {
                return Ok(entries);
            }
            Damage { seq, durable, near }.skip(holes)?;
            expected =
                self.commits.range(seq..=durable).next().map_or(durable.next(), |(seq, _)| *seq);
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::id::{Offset, PartitionIndex, ShardId, TopicId, TopicPartition};
    use crate::journal::commit::CommitBuilder;
    use crate::journal::commit::tests::of_version;
    use crate::journal::entry::EntryKind;
    use crate::position::{LogVersion, Position};
    use corelog_mem::SlabWriter;

    pub(crate) const LIFE: Incarnation = Incarnation([1; 16]);
    const OTHER: Incarnation = Incarnation([2; 16]);
    const FILE: JournalFile = JournalFile { shard: ShardId(0), slot: 0 };

    /// A commit with one entry, whose offset names the commit.
    pub(crate) fn commit(life: Incarnation, seq: u64, durable: u64) -> Vec<u8> {
        let head = EntryHead {
            kind: EntryKind::Data,
            partition: TopicPartition { topic: TopicId([7; 16]), index: PartitionIndex(0) },
            version: LogVersion::default(),
            position: Position::default(),
            next_offset: Offset(seq as i64),
            len: 3,
            reference: None,
        };
        let mut builder = CommitBuilder::new(SlabWriter::new(BLOCK));
        builder.push(&head, [&b"abc"[..]].into_iter());
        builder.finish(life, Seq(seq), Seq(durable)).bytes().to_vec()
    }

    fn bad(mut commit: Vec<u8>) -> Vec<u8> {
        commit[100] ^= 1;
        commit
    }

    fn scan(files: &[Vec<Vec<u8>>]) -> Scan {
        let mut scan = Scan::default();
        for (slot, file) in files.iter().enumerate() {
            scan.file(JournalFile { slot: slot as u16, ..FILE }, &file.concat());
        }
        scan
    }

    /// The commits that count, or the one that is missing.
    fn seqs(judged: Result<Vec<FoundEntry>, Unreplayable>) -> Result<Vec<i64>, u64> {
        match judged {
            Ok(entries) => Ok(entries.iter().map(|entry| entry.head.next_offset.0).collect()),
            Err(Unreplayable::Damaged(damage)) => Err(damage.seq.0),
            Err(newer) => panic!("{newer:?}"),
        }
    }

    fn judge(needed: u64, files: &[Vec<Vec<u8>>]) -> Result<Vec<i64>, u64> {
        seqs(scan(files).judge(LIFE, Seq(needed), Seq(0)))
    }

    /// checksum | seq | durable elsewhere | verdict, row by row.
    #[test]
    fn the_commit_table() {
        let c = |seq, durable| commit(LIFE, seq, durable);
        type Row = (&'static str, u64, Vec<Vec<Vec<u8>>>, Result<Vec<i64>, u64>);
        let rows: Vec<Row> = vec![
            ("nothing written", 1, vec![vec![]], Ok(vec![])),
            ("ok, expected", 1, vec![vec![c(1, 0), c(2, 1)]], Ok(vec![1, 2])),
            ("ok, expected, next file", 1, vec![vec![c(2, 1)], vec![c(1, 0)]], Ok(vec![1, 2])),
            ("ok, lower: stale", 3, vec![vec![c(3, 2), c(2, 1)]], Ok(vec![3])),
            ("another incarnation", 1, vec![vec![c(1, 0), commit(OTHER, 2, 1)]], Ok(vec![1])),
            ("bad, nothing durable: torn", 1, vec![vec![c(1, 0), bad(c(2, 1))]], Ok(vec![1])),
            ("bad, later whole: cut", 1, vec![vec![c(1, 0), bad(c(2, 0)), c(3, 1)]], Ok(vec![1])),
            ("bad below durable", 1, vec![vec![c(1, 0), bad(c(2, 0)), c(3, 2)]], Err(2)),
            ("bad at durable, other file", 1, vec![vec![bad(c(1, 0))], vec![c(2, 1)]], Err(1)),
            ("higher, not durable: cut", 1, vec![vec![c(1, 0), c(3, 1)]], Ok(vec![1])),
            ("higher, durable: missing", 1, vec![vec![c(1, 0), c(4, 3)]], Err(2)),
            ("missing, needed says so", 3, vec![vec![c(3, 2)]], Ok(vec![3])),
            ("first missing, below durable", 2, vec![vec![c(3, 2)]], Err(2)),
            ("first missing, not durable", 3, vec![vec![c(4, 2)]], Ok(vec![])),
        ];
        for (name, needed, files, verdict) in rows {
            assert_eq!(judge(needed, &files), verdict, "{name}");
        }
    }

    /// What the manifest knows to be durable counts as what another commit says of it.
    #[test]
    fn the_commit_table_durable_by_the_manifest() {
        let c = |seq, durable| commit(LIFE, seq, durable);
        type Row = (&'static str, u64, u64, Vec<Vec<u8>>, Result<Vec<i64>, u64>);
        let rows: [Row; 7] = [
            ("nothing written", 1, 0, vec![], Ok(vec![])),
            ("all there", 1, 2, vec![c(1, 0), c(2, 0)], Ok(vec![1, 2])),
            ("more there", 1, 1, vec![c(1, 0), c(2, 0)], Ok(vec![1, 2])),
            ("the last missing", 1, 2, vec![c(1, 0)], Err(2)),
            ("all missing", 1, 2, vec![], Err(1)),
            ("released, all missing", 3, 0, vec![], Err(2)),
            ("released, only older there", 3, 2, vec![c(2, 1)], Ok(vec![])),
        ];
        for (name, needed, durable, file, verdict) in rows {
            let judged = scan(&[file]).judge(LIFE, Seq(needed), Seq(durable));
            assert_eq!(seqs(judged), verdict, "{name}");
        }
    }

    /// Without a manifest all that is there counts, and a hole below what was durable is damage.
    #[test]
    fn the_commit_table_without_a_manifest() {
        let c = |seq, durable| commit(LIFE, seq, durable);
        type Row = (&'static str, Vec<Vec<u8>>, Result<Vec<i64>, u64>);
        let rows: [Row; 6] = [
            ("nothing", vec![], Ok(vec![])),
            ("a number that none follows", vec![c(u64::MAX, 0)], Ok(vec![])),
            ("from the middle on", vec![c(5, 3), c(6, 4)], Ok(vec![5, 6])),
            ("torn behind what was durable", vec![c(1, 0), c(2, 1), c(4, 2)], Ok(vec![1, 2])),
            ("a hole", vec![c(1, 0), c(2, 1), c(4, 3)], Err(3)),
            ("the last missing", vec![c(1, 0), c(3, 2)], Err(2)),
        ];
        for (name, file, verdict) in rows {
            let after_restart = seqs(scan(std::slice::from_ref(&file)).unclaimed(u32::MAX));
            assert_eq!(after_restart, Ok(Vec::new()), "{name}");
            assert_eq!(seqs(scan(&[file]).unclaimed(0)), verdict, "{name}");
        }
    }

    #[test]
    fn the_commit_table_of_reused_files_without_a_manifest() {
        let c = |seq| commit(LIFE, seq, seq - 1);
        type Row = (&'static str, [Vec<Vec<u8>>; 2], Result<Vec<i64>, u64>);
        let rows: [Row; 7] = [
            ("no gap", [vec![c(5), c(2)], vec![c(3), c(4)]], Ok(vec![2, 3, 4, 5])),
            ("stale, older file", [vec![c(5), c(2)], vec![c(6), c(7)]], Ok(vec![5, 6, 7])),
            ("stale, newest file", [vec![c(8), c(2)], vec![c(6), c(7)]], Ok(vec![6, 7, 8])),
            ("two stale", [vec![c(6), c(2)], vec![c(7), c(5)]], Ok(vec![5, 6, 7])),
            ("a file's head damaged", [vec![c(5), c(2)], vec![bad(c(3)), c(4)]], Err(3)),
            ("stale, then a hole", [vec![c(5), c(2)], vec![c(7), c(8)]], Err(6)),
            ("a hole between files", [vec![c(1), c(2)], vec![c(4), c(5)]], Err(3)),
        ];
        for (name, files, verdict) in rows {
            assert_eq!(seqs(scan(&files).unclaimed(0)), verdict, "{name}");
        }
    }

    #[test]
    fn a_gap_in_a_replayed_start_voids_all_its_journals() {
        let holed = vec![commit(LIFE, 1, 0), commit(LIFE, 3, 2)];
        let files = [holed, vec![commit(OTHER, 1, 0)]];
        assert_eq!(seqs(scan(&files).unclaimed(u32::MAX)), Ok(Vec::new()));
    }

    /// A commit of a later version is refused, unless it is stale or nobody's.
    #[test]
    fn the_commit_table_later_versions() {
        let c = |seq| commit(LIFE, seq, 0);
        let newer = |seq| of_version(&c(seq), 3);
        let others = of_version(&commit(OTHER, 1, 0), 3);
        type Row = (&'static str, u64, Vec<Vec<u8>>, bool, bool);
        // Whether it is refused by a manifest's word, and without one.
        let rows: [Row; 5] = [
            ("none", 1, vec![c(1), c(2)], false, false),
            ("the first", 1, vec![newer(1), newer(2)], true, true),
            ("a later one, perhaps torn", 1, vec![c(1), newer(2)], true, true),
            ("released", 2, vec![newer(1), c(2)], false, true),
            ("of another incarnation", 1, vec![c(1), others], false, true),
        ];
        let refused = Err(Unreplayable::Newer(FILE, Newer { what: "commits", version: 3 }));
        for (name, needed, file, claimed, unclaimed) in rows {
            let judged = scan(std::slice::from_ref(&file)).judge(LIFE, Seq(needed), Seq(0));
            assert_eq!(judged == refused, claimed, "{name}: {judged:?}");
            let judged = scan(&[file]).unclaimed(0);
            assert_eq!(judged == refused, unclaimed, "{name}: {judged:?}");
        }
    }

    #[test]
    fn payloads_are_found_where_they_are() {
        let mut scan = Scan::default();
        let bytes = [commit(LIFE, 1, 0), commit(LIFE, 2, 0)].concat();
        scan.file(FILE, &bytes);
        for entry in scan.judge(LIFE, Seq(1), Seq(0)).expect("no damage") {
            assert_eq!(&bytes[entry.at as usize..][..3], b"abc");
        }
    }
}
