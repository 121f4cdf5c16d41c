//! What holds of a shard's storage between any two events.

use crate::io::event::Health;
use crate::log::Log;
use crate::storage::{Rescue, Share, Storage, Stored};

impl Storage {
    /// Ends the process unless all that costs a comparison holds. Done before the effects of a turn
    /// are: on the word of a storage that is wrong nothing is written, acknowledged or released.
    pub(super) fn check(&self) {
        self.commits.check(self.health);
        self.cleaner.check(self.flusher.is_stopping());
        assert!(!self.logs.is_empty() || self.memory.is_empty(), "no log has {:?}", self.memory);
    }

    /// The same with all logs and the sums over them. For tests: it looks at each log.
    pub(crate) fn check_all(&self) {
        self.check();
        let online = self.logs.values().filter(|stored| stored.health == Health::Online);
        online.for_each(|stored| stored.log.check_covered());
        let is_dirty = |stored: &&Stored| !matches!(stored.rescue, Rescue::Done);
        let dirty: u64 = self.logs.values().filter(is_dirty).map(|one| one.log.unflushed()).sum();
        let slabs: usize = self.logs().map(Log::tail_memory).sum();
        let charged = (self.memory.dirty(), self.memory.slabs());
        assert_eq!(
            charged,
            (dirty, slabs),
            "dirty bytes and slabs, as charged and as logs have them"
        );
        for share in [Share::InSync, Share::CatchUp] {
            let logs = self.logs.values().filter(is_dirty).filter(|one| one.share == share);
            let dirty: u64 = logs.map(|one| one.log.unflushed()).sum();
            assert_eq!(self.memory.dirty_of(share), dirty, "dirty bytes of {share:?}");
        }
        let entries: usize = self.logs().map(Log::entries).sum();
        let unreleased = self.commits.unreleased();
        assert!(
            self.is_offline() || entries == unreleased,
            "logs have {entries} entries in the journal, which has {unreleased}"
        );
    }
}
