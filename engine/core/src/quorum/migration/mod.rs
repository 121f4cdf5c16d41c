//! Moves the metadata between Apache Kafka's controllers and Corelog's (docs/migration.md).
//!
//! The old voters are stopped. The log that would win an election among them becomes the first
//! snapshot of a new quorum.

mod apache_log;
#[cfg(test)]
mod tests;

pub use apache_log::ApacheLog;

use crate::id::{LeaderEpoch, Timestamp};
use crate::metadata::Image;
use crate::metadata::record::BrokerId;
use crate::quorum::foundation::Foundation;
use crate::quorum::partitions::ELR_VERSION;
use crate::quorum::records;
use crate::quorum::voters::{ANY_DIRECTORY, Voter, VoterId};
use crate::settings::cluster::{CORELOG_VERSION, finalized_level};
use crate::tiered;

/// Offsets between the old log and the new one. A broker may hold uncommitted records beyond the
/// chosen log, and a Java broker reads the voters only from a snapshot that is beyond those.
/// NoOps take 15 years to cover it, so a broker's offset also tells which quorum it follows.
pub const OFFSET_LEAP: u64 = 1_000_000_000;

/// Epochs that brokers may have learnt from voters whose logs are not read.
const EPOCH_LEAP: i32 = 1_000;

/// The log of a stopped voter, with all records applied, committed or not.
#[derive(Clone, Debug)]
pub struct VoterLog {
    /// The voter.
    pub id: VoterId,
    /// The last voters that it knows. Static ones have [`ANY_DIRECTORY`].
    pub voters: Vec<Voter>,
    /// The term and the index of its last entry.
    pub last_entry: (u64, u64),
    /// The highest epoch that it knows.
    pub epoch: LeaderEpoch,
    /// The metadata.
    pub image: Image,
}

/// An election among the logs of stopped voters.
#[derive(Debug)]
pub struct Election<'a> {
    /// The most advanced log.
    pub winner: &'a VoterLog,
    /// The winner's voters whose logs take part.
    pub present: Vec<BrokerId>,
    epoch: LeaderEpoch,
}

impl<'a> Election<'a> {
    /// # Panics
    ///
    /// There is no log.
    #[must_use]
    pub fn among(logs: impl Iterator<Item = &'a VoterLog> + Clone) -> Election<'a> {
        let winner = logs.clone().max_by_key(|log| log.last_entry).expect("there is a log");
        // A static voter with a replaced disk shows only by its empty log.
        let is_present = |voter: &VoterId| {
            logs.clone().any(|log| {
                log.id.node == voter.node
                    && [log.id.directory, ANY_DIRECTORY].contains(&voter.directory)
                    && log.image.version() > 0
            })
        };
        let present = winner.voters.iter().map(|voter| voter.id).filter(is_present);
        let present = present.map(|voter| voter.node).collect();
        Election { winner, present, epoch: logs.map(|log| log.epoch).fold(winner.epoch, Ord::max) }
    }

    /// Whether the winner certainly has every committed record.
    #[must_use]
    pub fn has_majority(&self) -> bool {
        self.present.len() > self.winner.voters.len() / 2
    }

    /// The first snapshot of the new quorum. It aborts an open metadata transaction, as a new
    /// leader would. Brokers tell the kind of their controllers by the registrations, so those go.
    ///
    /// # Panics
    ///
    /// The logs are not those of a majority.
    #[must_use]
    pub fn foundation(&self, now: Timestamp) -> Foundation {
        assert!(self.has_majority(), "the voters {:?} are no majority", self.present);
        let mut image = self.winner.image.committed().clone().without_controllers();
        // Kafka's snapshots omit a disabled feature, and a leader enables this one if it is absent.
        if !image.knows_feature(ELR_VERSION) {
            image.replay(&records::feature_level(ELR_VERSION, 0)).expect("level 0 is valid");
        }
        // Apache's controllers would stop at a level that they do not support.
        if finalized_level(&image) > 0 {
            image.replay(&records::feature_level(CORELOG_VERSION, 0)).expect("level 0 is valid");
        }
        // Under Apache's controllers no broker may use the remote store.
        for name in self.winner.image.tiering_configs().keys() {
            image.replay(&tiered::config_record(name, None)).expect("a config can be removed");
        }
        let image = image.moved_to(self.winner.image.version() + OFFSET_LEAP);
        Foundation::new(image, LeaderEpoch(self.epoch.0.saturating_add(EPOCH_LEAP)), now)
    }
}
