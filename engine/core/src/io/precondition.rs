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
}
