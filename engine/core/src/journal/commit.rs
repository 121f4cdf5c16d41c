//! A commit: one aligned journal write that holds entries of any number of partitions. Valid whole
//! or not at all.
//!
//! ```text
//! commit   magic u32 | checksum u32 | incarnation [16] | seq u64 | durable_seq u64 | length u32 |
//!          entries u32 | entry … | high_watermark i64 … | zeros up to a whole block
//! entry    kind u8 | topic [16] | partition u32 | start u32 | change u32 | segment i64 | at u64 |
//!          next_offset i64 | length u32 | bytes
//! ```
//! An entry of kind 3 leaves out most of its bytes: they are in the segment already. Before its own
//! bytes it has `at u32 | length u32 | cut u32 | checksum u32`, see [`Reference`].
//!
//! Little-endian. The checksum is CRC-32C over everything behind it up to `length`, which counts
//! from the magic to the first of the zeros. `durable_seq` is the highest seq known complete,
//! with all before it, when this commit was built.
//!
//! The high watermarks are optional: those of the first entries' logs, in the same order, and 0 for
//! a log without followers. Every version ignores bytes after the last entry.
//!
//! The magic ends with the version, a digit: 2 where there is an entry of kind 3, else 1. Later
//! versions have the same fields before the first entry, and from 2 on the checksum is over the
//! magic too: so a start knows what it cannot read.

use corelog_mem::{BLOCK, SlabWriter, align_up};

use crate::file::Newer;
use crate::id::Offset;
use crate::invariant;
use crate::journal::entry::{ENTRY_HEADER, EntryHead, REFERENCE, array, u32_at, u64_at};
use crate::little_endian::length_of;

const MAGIC: [u8; 3] = *b"CLJ";

/// The first version of commits.
const FIRST: u8 = 1;

/// The newest that this broker knows: with references.
const VERSION: u8 = 2;

/// Bytes of a commit before its first entry.
pub const COMMIT_HEADER: usize = 48;

/// Names one life of one shard's journal; random at every start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Incarnation(pub [u8; 16]);

/// The number of a commit within its incarnation, from 1, without gaps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Seq(pub u64);

impl Seq {
    /// The next one.
    #[must_use]
    pub fn next(self) -> Seq {
        Seq(self.0 + 1)
    }
}

/// Builds one commit in a journal buffer.
#[derive(Debug)]
pub struct CommitBuilder {
    buffer: SlabWriter,
    limit: usize,
    entries: u32,
    version: u8,
    high_watermarks: Vec<Offset>,
}

impl CommitBuilder {
    /// Starts in an empty buffer of at least one block.
    #[must_use]
    pub fn new(mut buffer: SlabWriter) -> CommitBuilder {
        assert!(buffer.is_empty(), "a buffer holds one commit");
        buffer.append_zeros(COMMIT_HEADER);
        let limit = buffer.capacity();
        CommitBuilder { buffer, limit, entries: 0, version: FIRST, high_watermarks: Vec::new() }
    }

    /// The same, to become no larger than `limit` bytes: at least one block, whole ones.
    #[must_use]
    pub fn limited(self, limit: usize) -> CommitBuilder {
        CommitBuilder { limit: limit.min(self.limit), ..self }
    }

    fn left(&self) -> usize {
        self.limit.saturating_sub(self.buffer.len())
    }

    /// Bytes of payload that one more entry may have.
    #[must_use]
    pub fn room(&self) -> usize {
        self.left().saturating_sub(ENTRY_HEADER + REFERENCE)
    }

    /// Whether one more entry, if without payload, fits.
    #[must_use]
    pub fn has_room(&self) -> bool {
        self.left() >= ENTRY_HEADER + REFERENCE
    }

    /// Adds an entry; its pieces are [`payload_len`](EntryHead::payload_len) bytes together and fit
    /// (see [`room`](Self::room)).
    pub fn push<'a>(&mut self, head: &EntryHead, pieces: impl Iterator<Item = &'a [u8]>) {
        let start = self.buffer.len() + head.size();
        self.buffer.append(&head.encode());
        if let Some(reference) = &head.reference {
            self.buffer.append(&reference.encode());
            self.version = VERSION;
        }
        for piece in pieces {
            self.buffer.append(piece);
        }
        let (len, end) = (self.buffer.len(), start + head.payload_len());
        invariant::check(head.partition, len == end, || {
            format!("a commit has {len} bytes, not {end}, with {head:?}")
        });
        self.entries += 1;
    }

    /// Notes the high watermark of the last entry's log. It is stored if the commit has room.
    pub fn note_high_watermark(&mut self, offset: Offset) {
        self.high_watermarks.resize(self.entries as usize - 1, Offset::ZERO);
        self.high_watermarks.push(offset);
    }

    /// Writes the header and pads to whole blocks.
    #[must_use]
    pub fn finish(mut self, incarnation: Incarnation, seq: Seq, durable: Seq) -> SlabWriter {
        for offset in self.high_watermarks.iter().take(self.left() / size_of::<i64>()) {
            self.buffer.append(&offset.0.to_le_bytes());
        }
        let length = self.buffer.len();
        let mut header = [0; COMMIT_HEADER];
        header[0..3].copy_from_slice(&MAGIC);
        header[3] = b'0' + self.version;
        header[8..24].copy_from_slice(&incarnation.0);
        header[24..32].copy_from_slice(&seq.0.to_le_bytes());
        header[32..40].copy_from_slice(&durable.0.to_le_bytes());
        header[40..44].copy_from_slice(&length_of::<u32>(length).to_le_bytes());
        header[44..48].copy_from_slice(&self.entries.to_le_bytes());
        let magic = if self.version > FIRST { &header[..4] } else { &[] };
        let checksum = crc32c::crc32c_append(crc32c::crc32c(magic), &header[8..]);
        let checksum = crc32c::crc32c_append(checksum, &self.buffer.bytes()[COMMIT_HEADER..]);
        header[4..8].copy_from_slice(&checksum.to_le_bytes());
        let patched = self.buffer.patch(0, &header);
        assert!(patched, "nobody reads a commit before it is finished");
        self.buffer.pad_to_block(0);
        self.buffer
    }
}

/// What the first block of a commit says about it, before the checksum is known to be right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommitHead {
    version: u8,
    checksum: u32,
    /// Which journal wrote it.
    pub incarnation: Incarnation,
    /// Its number.
    pub seq: Seq,
    /// The highest seq that was complete, with all before it, when it was built.
    pub durable: Seq,
    length: u32,
    entries: u32,
}

impl CommitHead {
    /// Reads the head; `None` when these bytes are no commit's.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<CommitHead> {
        let version = bytes.strip_prefix(&MAGIC)?.first()?.checked_sub(b'0')?;
        let head = CommitHead {
            version,
            checksum: u32_at(bytes, 4)?,
            incarnation: Incarnation(array(bytes, 8)?),
            seq: Seq(u64_at(bytes, 24)?),
            durable: Seq(u64_at(bytes, 32)?),
            length: u32_at(bytes, 40)?,
            entries: u32_at(bytes, 44)?,
        };
        // A record may hold what looks like a commit, with any number; none follows the last.
        (version >= FIRST && head.length as usize >= COMMIT_HEADER && head.seq < Seq(u64::MAX))
            .then_some(head)
    }

    /// What only a newer Corelog reads of it: its entries.
    #[must_use]
    pub fn newer(&self) -> Option<Newer> {
        let version = self.version.into();
        (self.version > VERSION).then_some(Newer { what: "commits", version })
    }

    /// Bytes it takes in its file, whole blocks.
    #[must_use]
    pub fn size(&self) -> u64 {
        align_up(self.length as usize) as u64
    }

    /// Whether `commit`, which starts with this head, matches the checksum.
    #[must_use]
    pub fn verify(&self, commit: &[u8]) -> bool {
        let magic = if self.version > FIRST { &commit[..4] } else { &[] };
        let body = commit.get(8..self.length as usize);
        let checksum = crc32c::crc32c(magic);
        body.is_some_and(|body| crc32c::crc32c_append(checksum, body) == self.checksum)
    }

    /// The high watermarks of the first entries of a verified commit.
    pub fn high_watermarks(self, commit: &[u8]) -> impl Iterator<Item = Offset> {
        let last =
            self.entries.checked_sub(1).and_then(|last| self.entries(commit).nth(last as usize));
        let end = self.length as usize;
        let (offsets, _) =
            commit[last.map_or(end, |(head, at)| at + head.payload_len())..end].as_chunks();
        offsets.iter().map(|bytes| Offset(i64::from_le_bytes(*bytes)))
    }

    /// The entries of a verified commit of this version, with where their payloads start in it.
    pub fn entries(self, commit: &[u8]) -> impl Iterator<Item = (EntryHead, usize)> {
        let commit = &commit[..self.length as usize];
        let mut at = COMMIT_HEADER;
        (0..self.entries).map_while(move |_| {
            let head = EntryHead::decode(commit.get(at..)?)?;
            let payload = at + head.size();
            at = payload + head.payload_len();
            (at <= commit.len()).then_some((head, payload))
        })
    }
}

/// Bytes of a buffer that takes one entry of `payload` bytes.
#[must_use]
pub const fn buffer_for(payload: usize) -> usize {
    align_up(COMMIT_HEADER + ENTRY_HEADER + REFERENCE + payload)
}

const _: () = assert!(COMMIT_HEADER + ENTRY_HEADER + REFERENCE < BLOCK);

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::id::{PartitionIndex, TopicId, TopicPartition};
    use crate::journal::entry::{EntryKind, Reference};
    use crate::position::{LogVersion, Position};

    /// A commit as a later version would begin it.
    pub(in crate::journal) fn of_version(commit: &[u8], version: u8) -> Vec<u8> {
        let mut commit = commit.to_vec();
        commit[3] = b'0' + version;
        let length = u32_at(&commit, 40).expect("a header") as usize;
        let checksum = crc32c::crc32c(&commit[..4]);
        let checksum = crc32c::crc32c_append(checksum, &commit[8..length]);
        commit[4..8].copy_from_slice(&checksum.to_le_bytes());
        commit
    }

    fn head(partition: u32, at: u64, len: u32) -> EntryHead {
        let topic = TopicId([7; 16]);
        EntryHead {
            kind: EntryKind::Data,
            partition: TopicPartition { topic, index: PartitionIndex(partition) },
            version: LogVersion { start: 3, change: 1 },
            position: Position { segment: Offset(1000), at },
            next_offset: Offset(1010),
            len,
            reference: None,
        }
    }

    fn commit() -> (SlabWriter, Vec<EntryHead>) {
        let roll = EntryHead { kind: EntryKind::Roll, ..head(2, 900, 0) };
        let heads = vec![head(1, 0, 5), roll, head(3, 4096, 5000)];
        let mut builder = CommitBuilder::new(SlabWriter::new(4 * BLOCK));
        for head in &heads {
            let bytes = vec![head.partition.index.0 as u8; head.len as usize];
            builder.push(head, bytes.chunks(700));
        }
        (builder.finish(Incarnation([9; 16]), Seq(5), Seq(3)), heads)
    }

    #[test]
    fn a_commit_is_read_back() {
        let (commit, heads) = commit();
        let head = CommitHead::decode(commit.bytes()).expect("a commit");
        assert_eq!(
            (head.incarnation, head.seq, head.durable),
            (Incarnation([9; 16]), Seq(5), Seq(3))
        );
        assert_eq!(head.size(), commit.len() as u64);
        assert!(head.verify(commit.bytes()));
        let entries: Vec<_> = head.entries(commit.bytes()).collect();
        assert_eq!(entries.iter().map(|(head, _)| *head).collect::<Vec<_>>(), heads);
        for (head, payload) in entries {
            let bytes = &commit.bytes()[payload..payload + head.len as usize];
            assert!(bytes.iter().all(|byte| u32::from(*byte) == head.partition.index.0));
        }
    }

    /// Earlier releases check the magic and the checksum, and read the counted entries.
    #[test]
    fn high_watermarks_change_neither_the_version_nor_the_entries() {
        let [plain, marked] = [None, Some(Offset(7))].map(|offset| {
            let mut builder = CommitBuilder::new(SlabWriter::new(BLOCK));
            builder.push(&head(1, 0, 5), [1u8; 5].chunks(5));
            offset.into_iter().for_each(|offset| builder.note_high_watermark(offset));
            let commit = builder.finish(Incarnation([9; 16]), Seq(5), Seq(3));
            let bytes = commit.bytes();
            let head = CommitHead::decode(bytes).filter(|head| head.verify(bytes)).expect("whole");
            assert!(head.high_watermarks(bytes).eq(offset));
            (bytes[..4].to_vec(), Vec::from_iter(head.entries(bytes)))
        });
        assert_eq!(plain, marked);
    }

    /// Journals hold records, and a record may hold a commit that somebody has made up.
    #[test]
    fn an_entry_with_a_place_that_no_log_has_is_none() {
        let head = head(1, 0, 0);
        let position = |segment, at| Position { segment: Offset(segment), at };
        let rows = [
            (head, 1),
            (
                EntryHead {
                    position: position(i64::MAX, 1 << 40),
                    next_offset: Offset(i64::MAX),
                    ..head
                },
                1,
            ),
            (EntryHead { position: position(0, u64::MAX), ..head }, 0),
            (EntryHead { position: position(-1, 0), ..head }, 0),
            (EntryHead { next_offset: Offset(i64::MIN), ..head }, 0),
        ];
        for (head, entries) in rows {
            let mut builder = CommitBuilder::new(SlabWriter::new(BLOCK));
            builder.push(&head, std::iter::empty());
            let commit = builder.finish(Incarnation([9; 16]), Seq(5), Seq(3));
            let found = CommitHead::decode(commit.bytes()).expect("a commit");
            assert_eq!(found.entries(commit.bytes()).count(), entries, "{head:?}");
        }
    }

    #[test]
    fn an_entry_refers_to_bytes_that_are_elsewhere() {
        let reference = Reference { at: 7, len: 4096, cut: 1, checksum: 99 };
        let head = EntryHead { reference: Some(reference), ..head(1, 0, 4110) };
        let mut builder = CommitBuilder::new(SlabWriter::new(BLOCK));
        builder.push(&head, [&[1; 14][..]].into_iter());
        builder.push(&EntryHead { len: 5, reference: None, ..head }, [&[2; 5][..]].into_iter());
        let commit = builder.finish(Incarnation([9; 16]), Seq(5), Seq(3));
        let found = CommitHead::decode(commit.bytes()).expect("a commit");
        assert!(found.verify(commit.bytes()) && found.newer().is_none());
        let entries: Vec<_> = found.entries(commit.bytes()).collect();
        assert_eq!((entries[0].0, entries[1].0.len), (head, 5));
        assert_eq!(entries.iter().map(|(_, at)| commit.bytes()[*at]).collect::<Vec<_>>(), [1, 2]);
        let long = Reference { len: 4104, ..reference };
        let mut bytes = [&head.encode()[..], &long.encode()].concat();
        assert_eq!(EntryHead::decode(&bytes), None, "more than the entry has");
        bytes.truncate(ENTRY_HEADER + 15);
        assert_eq!(EntryHead::decode(&bytes), None);
    }

    #[test]
    fn a_change_of_any_counted_byte_is_noticed() {
        let (commit, _) = commit();
        let length = COMMIT_HEADER + 3 * ENTRY_HEADER + 5005;
        for at in 0..length {
            let mut bytes = commit.bytes().to_vec();
            bytes[at] ^= 0x10;
            let valid = CommitHead::decode(&bytes).is_some_and(|head| head.verify(&bytes));
            assert!(!valid, "byte {at}");
        }
    }

    #[test]
    fn versions_of_commits() {
        let (commit, _) = commit();
        let newer = |version| Some(Newer { what: "commits", version });
        // The version, and what only a newer Corelog reads of it, if it is a commit at all.
        for (version, expected) in
            [(0, None), (1, Some(None)), (2, Some(None)), (3, Some(newer(3))), (9, Some(newer(9)))]
        {
            let bytes = match version {
                FIRST => commit.bytes().to_vec(),
                _ => of_version(commit.bytes(), version),
            };
            let head = CommitHead::decode(&bytes).filter(|head| head.verify(&bytes));
            assert_eq!(head.map(|head| head.newer()), expected, "version {version}");
            let mut damaged = commit.bytes().to_vec();
            damaged[3] = b'0' + version;
            let valid = CommitHead::decode(&damaged).is_some_and(|head| head.verify(&damaged));
            assert_eq!(valid, version == FIRST, "only the digit says version {version}");
        }
    }

    #[test]
    fn a_commit_cut_anywhere_is_invalid() {
        let (commit, _) = commit();
        for blocks in 0..commit.len() / 512 {
            let mut bytes = commit.bytes().to_vec();
            if bytes[blocks * 512..].iter().all(|b| *b == 0) {
                continue;
            }
            bytes[blocks * 512..].fill(0);
            assert!(!CommitHead::decode(&bytes).is_some_and(|head| head.verify(&bytes)));
        }
    }
}
