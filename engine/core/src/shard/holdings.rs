//! What a shard holds for others, counted: when all is answered, flushed and at rest, nothing is
//! left. For tests and metrics.

use crate::id::{Offset, TopicPartition};
use crate::io::loan::BufferUsage;
use crate::log::Log;
use crate::placement::Placement;
use crate::shard::Shard;

/// What a shard holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Holdings {
    /// Requests of connections that are not answered, and the deadlines of long polls.
    pub requests: usize,
    /// Calls to owners that are not answered, and credits that have not come back.
    pub calls: usize,
    /// Watches of other shards that wait for a reader's next fetch. They end by themselves.
    pub standing: usize,
    /// Calls of others that are not answered.
    pub owed: usize,
    /// Readers that watch partitions, as partitions and as calls know them.
    pub watchers: usize,
    /// Searches by time that wait for their turn, and readers that wait for an index.
    pub searches: usize,
    /// Commands to the metadata that wait to be decided, and requests to coordinators that wait for
    /// their partitions.
    pub postponed: usize,
    /// Appends that wait to be durable, or for their log's last block.
    pub waiters: usize,
    /// Effects under way, but for commits, on which something depends.
    pub effects: usize,
    /// Bytes in no segment, and of appends that wait for their log's last block.
    pub unflushed: u64,
    /// Bytes of slabs that are counted and that no partition has.
    pub lost_slabs: usize,
}

impl Shard {
    /// What it holds for others now.
    #[must_use]
    pub fn holdings(&self) -> Holdings {
        let (partitions, storage) = (self.partitions.held(), self.partitions.storage().held());
        let (requests, calls) = self.home.held();
        let (groups, transactions) = (self.groups.held(), self.transactions.held());
        let states = self.share_states.held();
        let (commands, decisions) = self.controller.as_ref().map_or((0, 0), |c| c.held());
        Holdings {
            requests,
            calls,
            standing: self.home.standing_watches(),
            owed: self.delivery.owed()
                + partitions.calls
                + groups.reads
                + transactions.reads
                + states.reads,
            watchers: partitions.watchers,
            searches: partitions.searches + self.partitions.storage().waiting_for_indexes(),
            postponed: commands
                + groups.waiting
                + transactions.waiting
                + states.waiting
                + self.persister.held()
                + self.verifier.held(),
            waiters: partitions.waiters,
            effects: storage.effects
                + partitions.effects
                + groups.effects
                + transactions.effects
                + states.effects
                + self.dead_letters.held()
                + decisions,
            unflushed: storage.unflushed,
            lost_slabs: storage.lost_slabs,
        }
    }

    /// Ends the process unless what must hold between any two events does, sums over all partitions
    /// included. For tests: it looks at every partition.
    pub fn check(&self) {
        self.partitions.check_all();
        self.delivery.check_all();
        self.groups.check_all();
        self.transactions.check_all();
        self.share_states.check_all();
    }

    /// The offset behind what consumers may read; for tests and metrics.
    #[must_use]
    pub fn high_watermark(&self, partition: TopicPartition) -> Option<Offset> {
        self.partitions.high_watermark(partition)
    }

    /// The log of a partition that is online on this shard.
    #[must_use]
    pub fn log(&self, partition: TopicPartition) -> Option<&Log> {
        self.partitions.storage().log(self.partitions.online(partition)?).ok()
    }

    /// Where partitions are, as far as this shard knows.
    #[must_use]
    pub fn placement(&self) -> &Placement {
        self.partitions.placement()
    }

    /// Whether a partition is on its way to or from this shard.
    #[must_use]
    pub fn is_moving(&self) -> bool {
        self.partitions.storage().is_moving() || self.is_handing_over()
    }

    /// The same for another shard of its own directory.
    fn is_handing_over(&self) -> bool {
        let is_idle = self.handovers.is_idle() && self.takeovers.is_idle() && self.gates.is_empty();
        !is_idle || !self.partitions.storage().transfers().is_idle()
    }

    /// Bytes of the cleaner's key buffer that this shard has borrowed.
    #[must_use]
    pub fn borrowed_key_bytes(&self) -> u64 {
        self.partitions.storage().borrowed_key_bytes()
    }

    /// On shard 0, the state of that buffer.
    #[must_use]
    pub fn key_buffer(&self) -> Option<BufferUsage> {
        self.partitions.storage().key_buffer()
    }

    /// Bytes of slabs.
    #[must_use]
    pub fn slabs(&self) -> usize {
        self.partitions.storage().slabs()
    }

    /// Bytes that consumers have read from the tails since the start. Followers do not count.
    #[must_use]
    pub fn consumed(&self) -> u64 {
        self.partitions.storage().consumed()
    }
}
