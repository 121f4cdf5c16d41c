//! Kafka's leader recovery state (KIP-704), and what Corelog adds to it in a tagged field.

use bytes::BytesMut;

/// The tag of that field in both records of a partition. Other brokers skip it.
pub(super) const TAG_DETAIL: u32 = 10_000;

/// The states that the field stands for, by its value.
const DETAILS: [LeaderRecovery; 6] = [
    LeaderRecovery::Released,
    LeaderRecovery::Held(HoldReason::Unconfirmed),
    LeaderRecovery::Held(HoldReason::LostFiles),
    LeaderRecovery::Held(HoldReason::LostQuorum),
    LeaderRecovery::Held(HoldReason::Reclaimed),
    LeaderRecovery::Held(HoldReason::Restored),
];

/// Whether a leader may lack acknowledged records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderRecovery {
    /// It has them, or has caught up with what could be saved.
    Recovered,
    /// It was elected uncleanly, which holds the leader of a tiered partition. Releases up to
    /// 0.3.0 gave every held leader this state.
    Recovering,
    /// It is held for another reason.
    Held(HoldReason),
    /// Its hold has ended, and no follower has joined it since. The others' logs may differ.
    Released,
}

/// Why the leader of a tiered partition must compare its log with the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HoldReason {
    /// Another replica's log was missing from its election, or has shown a later commit.
    Unconfirmed,
    /// Its broker may have lost files or unsynced writes.
    LostFiles,
    /// The metadata were recovered from a minority of the controllers.
    LostQuorum,
    /// An operator has asked for it.
    Reclaimed,
    /// The partition is being restored.
    Restored,
}

impl LeaderRecovery {
    /// The state as Kafka knows it.
    #[must_use]
    pub fn is_recovering(self) -> bool {
        matches!(self, LeaderRecovery::Recovering | LeaderRecovery::Held(_))
    }

    /// The event that has led to a hold.
    #[must_use]
    pub fn cause(self) -> &'static str {
        match self {
            LeaderRecovery::Held(HoldReason::Unconfirmed) => "an unconfirmed election",
            LeaderRecovery::Held(HoldReason::LostFiles) => "a possible loss of local records",
            LeaderRecovery::Held(HoldReason::LostQuorum) => "a recovery of the controllers",
            LeaderRecovery::Held(HoldReason::Reclaimed) => "a reclaim",
            LeaderRecovery::Held(HoldReason::Restored) => "a restore",
            _ => "an unclean election",
        }
    }

    pub(super) fn detail(self) -> Option<(u32, BytesMut)> {
        let value = DETAILS.iter().position(|one| *one == self)?;
        Some((TAG_DETAIL, BytesMut::from(&[value as u8][..])))
    }

    /// Kafka's state stands if the field is unknown, or contradicts it.
    pub(super) fn with_detail(self, field: &[u8]) -> LeaderRecovery {
        let detailed = field.first().and_then(|value| DETAILS.get(usize::from(*value)));
        *detailed.filter(|one| one.is_recovering() == self.is_recovering()).unwrap_or(&self)
    }
}
