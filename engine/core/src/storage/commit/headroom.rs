//! How far a shard is from pausing its producers.

use super::Making;
use crate::storage::{CACHING_STEPS, Storage, caching_step};

impl Storage {
    /// Bytes that the memory and the journal take before producers pause. The journal counts only
    /// while its oldest file is being released: slower producers would not make room otherwise.
    pub(crate) fn headroom(&self) -> u64 {
        let (commits, memory) = (&self.commits, self.memory.headroom());
        // All steps of the throttle must fit into a small journal file, too.
        let scale = (CACHING_STEPS * caching_step(&self.limits) / commits.file_bytes).max(1);
        match commits.presses() && commits.making == Making::None {
            true => memory.min(commits.ring.space().saturating_sub(commits.file_bytes) * scale),
            false => memory,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::setup::{ShardLimits, ShardSetup};
    use crate::journal::ring::FileSlot;

    const MIB: u64 = 1 << 20;
    /// The headroom of 40 MiB for dirty bytes. A step of the throttle is then 1 MiB.
    const MEMORY: u64 = 30;

    #[test]
    fn the_journal_limits_the_headroom_only_while_a_file_is_being_released() {
        let formatting = Making::Filling(FileSlot(4));
        // The journal's files; MiB of one file, of all commits and of the headroom.
        for (name, files, file, committed, making, expected) in [
            ("half of the files are free", 4, 20, 40, Making::None, MEMORY),
            ("one file is free", 4, 20, 41, Making::None, 19),
            ("only the last file is left", 4, 20, 60, Making::None, 0),
            ("the last file is begun", 4, 20, 61, Making::None, 0),
            ("a file is being formatted", 4, 20, 61, formatting, MEMORY),
            ("the first of two files is full", 2, 20, 20, Making::None, MEMORY),
            ("the memory is scarcer", 4, 40, 81, Making::None, MEMORY),
            ("half of a small file is five steps", 4, 2, 5, Making::None, 5),
        ] {
            let mut setup = ShardSetup::small([]);
            let (dirty_bytes, journal_file_bytes) = (40 * MIB, file * MIB);
            setup.limits = ShardLimits { dirty_bytes, journal_file_bytes, ..setup.limits };
            setup.formatted = (0..files).map(FileSlot).collect();
            let mut storage = Storage::new(&setup);
            storage.commits.making = making;
            for _ in 0..committed {
                storage.commits.ring.reserve(MIB, 1).expect("the journal has space");
            }
            assert_eq!(storage.headroom(), expected * MIB, "{name}");
        }
    }
}
