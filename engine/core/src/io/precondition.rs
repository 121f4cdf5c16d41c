//! What must hold for a batch to be appended, besides the rules of its producer.

/// The precondition of an append.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Precondition {
    /// The batch goes to the end of the log, wherever that is.
    #[default]
    None,
    /// The log ends at the batch's base offset, so its writer has seen every record before it.
    EndsAtBaseOffset,
    /// The batch's schema ids could not be checked. The log refuses the batch, and lets no later
    /// batch of the same producer overtake the retry.
    Unchecked,
    /// The batch could not be compressed as its topic demands. It is refused in the same way.
    NotRecompressed,
    /// The topic is mirrored, and the log ends at the first base offset. No rule of producers
    /// applies. Only [`split_copy`](crate::io::mirrored::split_copy) makes such an append.
    Mirrored {
        /// The consecutive batches in the append, whose header is that of the first.
        batches: u8,
    },
}

impl Precondition {
    /// Whether a mirror has copied the batches.
    pub(crate) fn is_mirrored(self) -> bool {
        matches!(self, Precondition::Mirrored { .. })
    }

    /// The batches of an append.
    pub(crate) fn batches(self) -> usize {
        if let Precondition::Mirrored { batches } = self { batches.into() } else { 1 }
    }
}
