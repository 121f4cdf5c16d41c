//! Whether a log acknowledges from memory, and how far its disk may lag then.

/// `write.caching` and the configs that bound it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caching {
    /// `write.caching`
    pub is_requested: bool,
    /// `write.delay.ms`
    pub max_delay_ms: u64,
    /// Fewer acknowledged records than this may be missing from the disk (`flush.messages`).
    pub flush_messages: u64,
    /// `flush.ms`
    pub flush_ms: u64,
}

impl Caching {
    /// The default: every acknowledgement waits for the disk.
    pub const OFF: Caching = Caching {
        is_requested: false,
        max_delay_ms: 0,
        flush_messages: i64::MAX as u64,
        flush_ms: i64::MAX as u64,
    };

    /// `write.caching=true` alone.
    pub const ON: Caching = Caching { is_requested: true, ..Caching::OFF };

    /// The upper bound of `write.delay.ms`.
    pub const LONGEST_DELAY_MS: u64 = 1_000;

    /// Whether a batch may be acknowledged, and read, before it is on disk.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.is_requested && self.flush_messages > 1
    }

    /// Milliseconds for which a write that nobody waits for may be delayed.
    #[must_use]
    pub fn delay_ms(&self) -> u64 {
        // Apache's controllers store a broker's dynamic default unchecked.
        let is_allowed = self.is_on() && self.max_delay_ms <= Caching::LONGEST_DELAY_MS;
        if is_allowed { self.max_delay_ms.min(self.flush_ms) } else { 0 }
    }
}
