//! Reads journals: only files that may hold something that is not released. Commits fill one file
//! after the other, so the first block of each tells which files lie wholly before what a manifest
//! says is needed. The file that would have been begun next is read, too: the disk may have lost
//! its first block. If anything is missing, all are.

use corelog_mem::BLOCK;

use crate::boot::effect::{BootAnswer, BootEffect};
use crate::boot::manifest::ManifestState;
use crate::file::{EntryFile, JournalFile};
use crate::id::ShardId;
use crate::journal::commit::{CommitHead, Incarnation, Seq};
use crate::journal::scan::Scan;

/// Journal bytes that are read in one go.
const READ_AT_ONCE: u64 = 64 << 20;

/// Journals being read.
#[derive(Debug, Default)]
pub(super) struct Journals {
    files: Vec<File>,
    /// Of each shard, what its manifest says of its commits.
    shards: Vec<Shard>,
    stage: Stage,
    /// The files that are being read.
    reading: Vec<usize>,
    scan: Scan,
}

#[derive(Debug)]
struct File {
    name: JournalFile,
    len: u64,
    /// The first commit in it, if that is of its shard's last start.
    first: Option<Seq>,
    /// Whether it was read, or is being read.
    is_read: bool,
}

#[derive(Clone, Copy, Debug)]
struct Shard {
    id: ShardId,
    incarnation: Incarnation,
    needed: Seq,
    durable: Seq,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Start,
    /// The first block of each file is being read.
    Heads,
    /// Files that hold something unreleased are being read.
    Needed,
    /// All are.
    All,
}

impl Journals {
    /// Those of the shards with these manifests, or all there are when some are lost.
    pub(super) fn new(
        files: &[(JournalFile, u64)],
        manifests: &[ManifestState],
        all_whole: bool,
    ) -> Journals {
        let file = |(name, len): &(JournalFile, u64)| File {
            name: *name,
            len: *len,
            first: None,
            is_read: false,
        };
        let shard = |manifest: &ManifestState| Shard {
            id: manifest.header.shard,
            incarnation: manifest.header.incarnation,
            needed: manifest.needed,
            durable: manifest.durable,
        };
        Journals {
            files: files.iter().map(file).collect(),
            shards: manifests.iter().map(shard).collect(),
            stage: if all_whole { Stage::Start } else { Stage::All },
            ..Journals::default()
        }
    }

    /// Takes in what was read, and says what is to be read next; nothing when all is known.
    pub(super) fn step(&mut self, answers: Vec<BootAnswer>) -> Vec<BootEffect> {
        match self.stage {
            Stage::Start => {
                self.stage = Stage::Heads;
                let head = |file: &File| read(file.name, BLOCK as u64);
                self.files.iter().map(head).collect()
            }
            Stage::Heads => {
                self.take_heads(answers);
                self.stage = Stage::Needed;
                self.read_on()
            }
            Stage::Needed | Stage::All => {
                self.take_files(answers);
                self.read_on()
            }
        }
    }

    /// All commits that were found.
    pub(super) fn into_scan(self) -> Scan {
        self.scan
    }

    fn take_heads(&mut self, answers: Vec<BootAnswer>) {
        for (file, answer) in self.files.iter_mut().zip(answers) {
            let BootAnswer::Bytes(bytes) = answer else { continue };
            let shard = self.shards.iter().find(|shard| shard.id == file.name.shard);
            let head = CommitHead::decode(&bytes);
            let head = head.filter(|head| shard.is_some_and(|s| s.incarnation == head.incarnation));
            file.first = head.map(|head| head.seq);
        }
    }

    fn take_files(&mut self, answers: Vec<BootAnswer>) {
        for (at, answer) in std::mem::take(&mut self.reading).into_iter().zip(answers) {
            if let BootAnswer::Bytes(bytes) = answer {
                self.scan.file(self.files[at].name, &bytes);
            }
        }
    }

    /// The next files; when there are none, perhaps those that seemed to have nothing.
    fn read_on(&mut self) -> Vec<BootEffect> {
        let mut room = READ_AT_ONCE;
        let mut reads = Vec::new();
        for at in 0..self.files.len() {
            let File { name, len, is_read, .. } = self.files[at];
            if is_read || !self.is_wanted(at) {
                continue;
            }
            if !reads.is_empty() && len > room {
                break;
            }
            room = room.saturating_sub(len);
            self.files[at].is_read = true;
            self.reading.push(at);
            reads.push(read(name, len));
        }
        if reads.is_empty() && self.stage == Stage::Needed && !self.is_conclusive() {
            self.stage = Stage::All;
            return self.read_on();
        }
        reads
    }

    fn is_wanted(&self, at: usize) -> bool {
        let file = &self.files[at];
        let shard = self.shards.iter().find(|shard| shard.id == file.name.shard);
        let (Some(shard), Stage::Needed) = (shard, self.stage) else {
            return self.stage == Stage::All;
        };
        let of_shard = || self.files.iter().filter(|other| other.name.shard == shard.id);
        let Some(first) = file.first else {
            // Files are begun in the order of their names, those that were in use before later.
            let next = of_shard().find(|other| other.first.is_none());
            // Erased files have no first commit either, and keep their turns.
            let newest = of_shard().filter(|one| one.first.is_some()).max_by_key(|one| one.first);
            let follows = newest.is_some_and(|one| one.name.slot + 1 == file.name.slot);
            return follows || next.is_some_and(|next| next.name == file.name);
        };
        let mut others = of_shard().filter_map(|one| one.first);
        let is_released = others.clone().any(|next| next > first && next <= shard.needed);
        let is_oldest = others.all(|other| other >= first);
        !is_released || is_oldest
    }

    /// Whether nothing is to be learnt from files that were not read.
    fn is_conclusive(&self) -> bool {
        let is_known =
            |shard: &Shard| self.scan.is_whole(shard.incarnation, shard.needed, shard.durable);
        self.shards.iter().all(is_known)
    }
}

fn read(file: JournalFile, len: u64) -> BootEffect {
    BootEffect::ReadEntries(EntryFile::Journal(file), 0, len)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::journal::scan::tests::{LIFE, commit};
    use crate::manifest::record::{Header, Record};

    const ALL: [u16; 4] = [0, 1, 2, 3];

    /// Blocks of a file, each a commit.
    const BLOCKS: usize = 8;

    /// The commits in a file, one in each block, 0 for one that the disk has lost; behind them what
    /// was there before, which is of no start.
    fn file(seqs: &[u64]) -> Bytes {
        let block = |seq: &u64| match seq {
            0 => vec![0; BLOCK],
            seq => commit(LIFE, *seq, seq - 1),
        };
        let mut bytes: Vec<u8> = seqs.iter().flat_map(block).collect();
        while bytes.len() < BLOCKS * BLOCK {
            bytes.extend(commit(Incarnation([9; 16]), 1_000, 999));
        }
        bytes.into()
    }

    fn manifest(needed: u64, durable: u64) -> ManifestState {
        let header = Header { start: 1, shard: ShardId(0), shards: 1, incarnation: LIFE };
        let records = [Record::Header(header), Record::Needed(Seq(needed))];
        let state = ManifestState::replay(records.into()).expect("a manifest");
        ManifestState { durable: Seq(durable), ..state }
    }

    /// Reads them; gives the slots of those that were read whole, and the commits that count, or
    /// the one that is missing.
    fn read_all(
        needed: u64,
        files: [&[u64]; 4],
        all_whole: bool,
    ) -> (Vec<u16>, Result<usize, u64>) {
        let files = files.map(file);
        let name = |slot: u16| JournalFile { shard: ShardId(0), slot };
        let names: Vec<_> = (0..).zip(&files).map(|(at, f)| (name(at), f.len() as u64)).collect();
        let manifests = [manifest(needed, 0)];
        let mut journals = Journals::new(&names, &manifests, all_whole);
        let (mut read, mut answers) = (Vec::new(), Vec::new());
        loop {
            let effects = journals.step(std::mem::take(&mut answers));
            if effects.is_empty() {
                break;
            }
            for effect in effects {
                let BootEffect::ReadEntries(EntryFile::Journal(file), 0, len) = effect else {
                    panic!("{effect:?}")
                };
                let bytes = &files[usize::from(file.slot)];
                read.extend((len == bytes.len() as u64).then_some(file.slot));
                answers.push(BootAnswer::Bytes(bytes.slice(..len as usize)));
            }
        }
        let judged = journals.into_scan().judge(LIFE, Seq(needed), Seq(0));
        let judged = judged.map(|entries| entries.len()).map_err(|why| match why {
            crate::journal::scan::Unreplayable::Damaged(damage) => damage.seq.0,
            newer => panic!("{newer:?}"),
        });
        read.sort_unstable();
        (read, judged)
    }

    #[test]
    fn only_files_that_may_count_are_read() {
        let full = [1, 2, 3, 4, 5, 6, 7, 8];
        let [second, third] = [8, 16].map(|more| full.map(|seq| seq + more));
        let lost = [0, 26, 27];
        type Row<'a> = (&'a str, u64, [&'a [u64]; 4], &'a [u16], Result<usize, u64>);
        let rows: [Row<'_>; 15] = [
            ("nothing written", 1, [&[], &[], &[], &[]], &[0], Ok(0)),
            ("the first ever is lost", 1, [&[0, 2, 3], &[], &[], &[]], &ALL, Err(1)),
            ("one file", 1, [&[1, 2], &[], &[], &[]], &[0, 1], Ok(2)),
            ("released files", 25, [&full, &second, &third, &[25]], &[0, 3], Ok(1)),
            ("one is not released", 17, [&full, &second, &third, &[25]], &[0, 2, 3], Ok(9)),
            ("in the middle of one", 19, [&full, &second, &third, &[25]], &[0, 2, 3], Ok(7)),
            ("none is", 1, [&full, &second, &third, &[25]], &ALL, Ok(25)),
            ("round the ring", 25, [&[25], &second, &third, &[]], &[0, 1, 3], Ok(1)),
            ("the next one's first is lost", 17, [&full, &second, &third, &lost], &ALL, Err(25)),
            ("the same round the ring", 17, [&lost, &second, &third, &[]], &ALL, Err(25)),
            ("all behind, and its first", 17, [&full, &second, &third[..3], &lost], &ALL, Err(20)),
            ("one in the middle is lost", 9, [&full, &[9, 0, 11], &[], &[]], &ALL, Err(10)),
            ("erased files", 17, [&[], &[], &third, &[]], &[0, 2, 3], Ok(8)),
            ("the first of an erased one is lost", 17, [&[], &[], &third, &lost], &ALL, Err(25)),
            ("all are gone", 9, [&[], &[], &[], &[]], &ALL, Err(8)),
        ];
        for (name, needed, files, expected, judged) in rows {
            assert_eq!(read_all(needed, files, true), (expected.to_vec(), judged), "{name}");
            assert_eq!(read_all(needed, files, false), (ALL.to_vec(), judged), "{name}, all read");
        }
    }
}
