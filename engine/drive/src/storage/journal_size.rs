//! The size of a start's journal files. The broker registers through its journal, so a start on a
//! full disk must not replace journal files with larger ones for which there is no room.

use std::fs;

use corelog_core::io::setup::ShardLimits;
use corelog_mem::BLOCK;
use corelog_os::file;

use crate::storage::directory::DataDirectory;
use crate::storage::layout::parse_journal;

/// The lowest value of `journal.file.bytes`.
const SMALLEST: u64 = 1 << 20;

/// `journal.file.bytes`, or the size of the existing files while larger ones do not fit.
pub(crate) fn file_bytes(directory: &DataDirectory, limits: &ShardLimits, shards: usize) -> u64 {
    // Recovery reports a directory that cannot be read.
    let entries = fs::read_dir(directory.layout.journals()).into_iter().flatten().flatten();
    let journals = entries.filter(|one| one.file_name().to_str().and_then(parse_journal).is_some());
    let existing: Vec<u64> = journals.filter_map(|one| Some(one.metadata().ok()?.len())).collect();
    let free = file::free_bytes(&directory.lock).unwrap_or(u64::MAX);
    let (wanted, files) = (limits.journal_file_bytes, u64::from(limits.journal_files));
    let bytes = choose(wanted, files * shards as u64, &existing, free);
    if bytes != wanted {
        tracing::warn!(
            directory = %directory.path().display(),
            "no room for journal files of journal.file.bytes={wanted}, keeping those of {bytes} \
             bytes: free some space and restart"
        );
    }
    bytes
}

fn choose(wanted: u64, files: u64, existing: &[u64], free: u64) -> u64 {
    let room = free.saturating_add(existing.iter().sum());
    // A crash may have left a file half made. Complete ones come in pairs at least.
    let is_shared = |len: &u64| existing.iter().filter(|other| *other == len).count() > 1;
    let is_setting = |len: &u64| *len >= SMALLEST && len.is_multiple_of(BLOCK as u64);
    let former = existing.iter().copied().filter(is_setting).filter(is_shared).max();
    match former {
        Some(former) if former < wanted && room < wanted * files => former,
        _ => wanted,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn journal_files_grow_only_if_all_fit() {
        // Two files of 8 MiB are wanted. In MiB: the existing files, free space, the chosen size.
        let rows: &[(&[u64], u64, u64)] = &[
            (&[], 0, 8),
            (&[8, 8], 0, 8),
            (&[9, 9], 0, 8),
            (&[2, 2], 12, 8),
            (&[2, 2], 11, 2),
            (&[2, 2, 1], 0, 2),
            (&[3], 0, 8),
            (&[0, 0], 0, 8),
        ];
        for (existing, free, chosen) in rows {
            let lengths: Vec<_> = existing.iter().map(|len| len << 20).collect();
            assert_eq!(choose(8 << 20, 2, &lengths, free << 20), chosen << 20, "{existing:?}");
        }
    }
}
