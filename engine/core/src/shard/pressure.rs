//! What the driver needs to know of a shard's room in memory, in its journal and on its disk.

use crate::io::message::Pressure;
use crate::shard::Shard;

impl Shard {
    /// Whether its own logs welcome more bytes.
    #[must_use]
    pub fn pressure(&self) -> Pressure {
        if self.partitions.storage().is_pressed() { Pressure::Full } else { Pressure::Open }
    }

    /// Free bytes that the spare files of all shards of its directory must leave to other work.
    #[must_use]
    pub fn disk_demand(&self) -> u64 {
        self.partitions.storage().disk_demand()
    }

    /// Whether it should hear soon of free disk and memory, although nothing else happens.
    #[must_use]
    pub fn wants_measures(&self) -> bool {
        // With several directories, placement must know that an idle one has become full.
        self.partitions.storage().wants_measures()
            || self.partitions.placement().directories().len() > 1
    }
}
