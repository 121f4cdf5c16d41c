//! The bytes of a shard's journal files that were written before the last mark, and that no commit
//! and no zeros have replaced since.

use std::ops::Range;

use crate::journal::ring::{FileSlot, Spot};

#[derive(Clone, Debug, Default)]
struct File {
    old: Range<u64>,
    /// Where the bytes end that were written since the mark.
    fresh: u64,
}

/// Those of one journal.
#[derive(Debug, Default)]
pub struct OldBytes {
    /// By slot.
    files: Vec<File>,
    /// Whether a commit since the mark has entries. Empty ones alone are not worth erasing.
    has_entries: bool,
}

impl OldBytes {
    /// All of the files that an earlier start has left is old.
    #[must_use]
    pub fn new(file_bytes: u64, reused: &[FileSlot]) -> OldBytes {
        let mut all = OldBytes::default();
        reused.iter().for_each(|slot| all.file(*slot).old = 0..file_bytes);
        all
    }

    fn file(&mut self, FileSlot(slot): FileSlot) -> &mut File {
        let at = usize::from(slot);
        if at >= self.files.len() {
            self.files.resize(at + 1, File::default());
        }
        &mut self.files[at]
    }

    /// A commit of so many bytes is being written.
    pub fn note_commit(&mut self, spot: Spot, bytes: u64, has_entries: bool) {
        self.has_entries |= has_entries;
        let file = self.file(spot.slot);
        file.fresh = file.fresh.max(spot.at + bytes);
        self.note_replaced(spot.slot, spot.at..spot.at + bytes);
    }

    /// These bytes have nothing from before the mark any more.
    pub fn note_replaced(&mut self, slot: FileSlot, bytes: Range<u64>) {
        let old = &mut self.file(slot).old;
        if bytes.contains(&old.start) {
            *old = if bytes.end < old.end { bytes.end..old.end } else { 0..0 };
        }
    }

    /// All that was written so far is old.
    pub fn mark(&mut self) {
        if std::mem::take(&mut self.has_entries) {
            for File { old, fresh } in &mut self.files {
                *old = 0..old.end.max(std::mem::take(fresh));
            }
        }
    }

    /// The old bytes of a file, if it has any.
    #[must_use]
    pub fn of(&self, FileSlot(slot): FileSlot) -> Option<Range<u64>> {
        let old = self.files.get(usize::from(slot)).map(|file| file.old.clone());
        old.filter(|old| !old.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::commit::Seq;

    #[test]
    fn only_what_no_later_commit_has_replaced_is_old() {
        let slot = FileSlot(1);
        // The commits before and after the mark, each of 10 bytes, and whether they have entries.
        type Row = (&'static str, &'static [u64], &'static [u64], bool, Option<Range<u64>>);
        let rows: [Row; 5] = [
            ("idle", &[0, 10], &[], true, Some(0..20)),
            ("only empty commits", &[0, 10], &[], false, None),
            ("still being filled", &[0, 10], &[20], true, Some(0..20)),
            ("a shorter lap", &[0, 10, 20], &[0], true, Some(10..30)),
            ("a whole lap", &[0, 10], &[0, 10], true, None),
        ];
        for (name, before, after, has_entries, old) in rows {
            let mut all = OldBytes::new(100, &[FileSlot(0)]);
            let spot = |at: &u64| Spot { slot, at: *at, seq: Seq(1) };
            before.iter().for_each(|at| all.note_commit(spot(at), 10, has_entries));
            all.mark();
            after.iter().for_each(|at| all.note_commit(spot(at), 10, has_entries));
            assert_eq!((all.of(slot), all.of(FileSlot(0))), (old, Some(0..100)), "{name}");
        }
    }
}
