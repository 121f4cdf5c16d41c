//! The size of a start's journal files. The broker registers through the journal of shard 0, so a
//! start on a full disk must choose files for which there is room.

use std::fs;

use corelog_core::id::ShardId;
use corelog_core::io::setup::ShardLimits;
use corelog_mem::BLOCK;
use corelog_os::file;

use crate::storage::directory::DataDirectory;
use crate::storage::layout::parse_journal;

/// The lowest value of `journal.file.bytes`.
const SMALLEST: u64 = 1 << 20;

/// `journal.file.bytes`, or a smaller size while files of that size do not fit. Also returns
/// `of_metadata`, the larger size for shard 0, if this is its directory and those files fit.
pub(crate) fn file_bytes(
    directory: &DataDirectory,
    limits: &ShardLimits,
    of_metadata: Option<u64>,
    shards: usize,
) -> (u64, Option<u64>) {
    // Recovery reports a directory that cannot be read.
    let entries = fs::read_dir(directory.layout.journals()).into_iter().flatten().flatten();
    let journals: Vec<_> = entries
        .filter_map(|one| {
            Some((parse_journal(one.file_name().to_str()?)?.shard, one.metadata().ok()?.len()))
        })
        .collect();
    let existing: Vec<u64> = journals.iter().map(|(_, len)| *len).collect();
    let (wanted, shards) = (limits.journal_file_bytes, shards as u64);
    let files = u64::from(limits.journal_files) * shards;
    let measure = || file::free_bytes(&directory.lock).unwrap_or(u64::MAX);
    let most = wanted * files + of_metadata.unwrap_or(0) * u64::from(limits.journal_files);
    if measure().saturating_add(existing.iter().sum()) < most {
        directory.sweeper.free_leftovers();
    }
    let free = measure();
    let mut bytes = choose(wanted, files, &existing, free);
    let has_metadata = directory.meta.metadata_id == directory.meta.directory_id;
    let room = free.saturating_add(existing.iter().sum());
    let fits = |larger: &u64| {
        journals.contains(&(ShardId(0), *larger))
            || room >= bytes * files + larger * u64::from(limits.journal_files)
    };
    let wanted_of_metadata = of_metadata.filter(|_| has_metadata);
    let of_metadata = wanted_of_metadata.filter(fits);
    if let (Some(larger), None) = (wanted_of_metadata, of_metadata) {
        tracing::warn!(
            directory = %directory.path().display(),
            "no room for shard 0's journal files of {larger} bytes, which lowers the limit on a \
             metadata change: free some space and restart"
        );
    }
    if has_metadata && of_metadata.is_none() && !journals.contains(&(ShardId(0), bytes)) {
        bytes = shrink_to_fit(bytes, (shards, files), &existing, free);
    }
    if bytes != wanted {
        tracing::warn!(
            directory = %directory.path().display(),
            "no room for journal files of journal.file.bytes={wanted}, using files of {bytes} \
             bytes: free some space and restart"
        );
    }
    (bytes, of_metadata)
}

/// The size for a start at which shard 0 has to create its first file while the other shards create
/// theirs: `bytes` if two files fit for each shard, or else a size that leaves half of the room.
fn shrink_to_fit(bytes: u64, (shards, files): (u64, u64), existing: &[u64], free: u64) -> u64 {
    let replaced: u64 = existing.iter().filter(|len| **len != bytes).sum();
    if free.saturating_add(replaced) >= 2 * shards * bytes {
        return bytes;
    }
    let room = free + existing.iter().sum::<u64>();
    (room / 2 / files / SMALLEST * SMALLEST).max(SMALLEST).min(bytes)
}

/// `wanted`, or the size of the existing files while larger ones do not fit.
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

    #[test]
    fn journal_files_shrink_if_shard_0_might_get_none() {
        // Two shards want four files of 32 MiB each. In MiB: existing files, free space, the size.
        let rows: &[(&[u64], u64, u64)] = &[
            (&[], 128, 32),
            (&[], 127, 7),
            (&[], 20, 1),
            (&[], 0, 1),
            (&[64, 64], 0, 32),
            (&[48], 0, 3),
            // Those of the other shard free their space only if the size changes.
            (&[32, 32, 32, 32], 0, 8),
        ];
        for (existing, free, chosen) in rows {
            let lengths: Vec<_> = existing.iter().map(|len| len << 20).collect();
            let bytes = shrink_to_fit(32 << 20, (2, 8), &lengths, free << 20);
            assert_eq!(bytes, chosen << 20, "{existing:?} and {free} free");
        }
    }
}
