//! How the memory of a core is divided, and the journal that holds back what is in it.

use corelog_base::limits::{DirectLimits, largest_batch};

use super::origin::{Origin, Source};
use super::settings::Settings;

/// The default size of a journal file: for very many shards, and for few.
const JOURNAL_FILE_BYTES: (u64, u64) = (8 << 20, 32 << 20);

/// The default journal files of all shards together, as far as their bounds allow.
const JOURNALS_MIB: u64 = 2048;

/// At least this much of a core's memory belongs to no class: requests that free space use it.
pub(crate) const MEMORY_RESERVE_PERCENT: u64 = 5;

/// The memory of one core, in bytes, by what it is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Memory {
    /// All of it.
    pub total: u64,
    /// Requests being received and worked on.
    pub requests: u64,
    /// Records in the journal and not yet in their segment; no more than the journal holds back.
    pub dirty: u64,
    /// The newest records, flushed or not.
    pub tail: u64,
    /// Responses on their way to consumers, and fetch sessions.
    pub fetches: u64,
    /// Indexes of segments.
    pub indexes: u64,
    /// Uploads to the object store, and downloads; 0 without a store.
    pub remote: u64,
    /// For requests that free space.
    pub reserve: u64,
    /// Whether a `core.N.memory` sets the total, and not `memory.per.core`.
    pub is_overridden: bool,
}

impl Memory {
    /// The part of what is for requests that those being worked on may take, beside the frames
    /// that they came in.
    pub const fn work(&self) -> u64 {
        self.requests / 2
    }

    /// The part of what is for fetches that fetch sessions may take.
    pub const fn fetch_sessions(&self) -> u64 {
        self.fetches / 8
    }

    /// The settings that divide it.
    pub(super) const SHARES: [&'static str; 5] = [
        "memory.share.requests",
        "memory.share.dirty",
        "memory.share.tail",
        "memory.share.fetches",
        "memory.share.indexes",
    ];

    /// The setting to raise for more, if this is the smallest core's.
    #[must_use]
    pub const fn setting(&self) -> &'static str {
        if self.is_overridden { "the smallest core.N.memory" } else { "memory.per.core" }
    }

    /// That of the smallest core.
    pub(super) fn of(settings: &Settings) -> Memory {
        let own = settings.layout.smallest_own_memory(settings.count("memory.per.core"));
        Memory::divided(settings, own)
    }

    /// That of a core with this `core.N.memory`.
    pub(super) fn divided(settings: &Settings, own: Option<u64>) -> Memory {
        let total = own.unwrap_or(settings.count("memory.per.core"));
        let [requests, share, tail, fetches, indexes] =
            Memory::SHARES.map(|name| total / 100 * settings.count(name));
        let dirty = share.min(Journal::of(settings).holds_back());
        let wanted = settings.count("remote.log.storage.memory.bytes");
        let remote = super::remote::store(settings).map_or(0, |_| wanted.min(tail / 2));
        // What the journal does not hold back is of use there.
        let tail = tail + share - dirty - remote;
        let reserve = total.saturating_sub(requests + dirty + tail + fetches + indexes + remote);
        Memory {
            total,
            requests,
            dirty,
            tail,
            fetches,
            indexes,
            remote,
            reserve,
            is_overridden: own.is_some(),
        }
    }
}

/// The journal of one core.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Journal {
    /// The size of a file, a multiple of 4 KiB.
    pub file_bytes: u64,
    /// The default for few shards, if `file_bytes` is a smaller default for many.
    pub unscaled_file_bytes: Option<u64>,
    /// How many files, at least two.
    pub files: u32,
    /// Runs of batches from this size on go past it.
    pub direct_bytes: u64,
    /// Whether they take the journal while that is faster: unless the operator has set the size.
    pub chooses_route: bool,
}

impl Journal {
    pub(super) fn of(settings: &Settings) -> Journal {
        let (file_bytes, unscaled) = (settings.count("journal.file.bytes"), JOURNAL_FILE_BYTES.1);
        let is_default = settings.origin("journal.file.bytes") == Origin::Default;
        Journal {
            file_bytes,
            unscaled_file_bytes: (is_default && file_bytes < unscaled).then_some(unscaled),
            files: settings.count32("journal.files"),
            direct_bytes: settings.count("journal.direct.bytes"),
            chooses_route: settings.at("journal.direct.bytes", Source::Static).is_none(),
        }
    }

    /// Lowers the default of `journal.file.bytes` for this many shards. It stays if the operator
    /// has chosen the number of files, or if it limits the size of a batch.
    pub(super) fn scale_default(settings: &mut Settings, shards: usize) {
        let Journal { files, direct_bytes, .. } = Journal::of(settings);
        let each = (JOURNALS_MIB / u64::from(files) / shards as u64) << 20;
        let scaled = each.clamp(JOURNAL_FILE_BYTES.0, JOURNAL_FILE_BYTES.1);
        let direct = DirectLimits { least: direct_bytes, ..DirectLimits::default() };
        if settings.origin("journal.files") == Origin::Default
            && direct.take_all_beyond(largest_batch(scaled))
        {
            settings.assign_default("journal.file.bytes", scaled);
        }
    }

    /// The bytes that are safe from being overwritten: all files but the one being written.
    fn holds_back(self) -> u64 {
        self.file_bytes.saturating_mul(u64::from(self.files) - 1)
    }
}
