//! How long a fetch lets the source wait. No I/O.
//!
//! Kafka 3.6 and 3.7 cancel a read of tiered storage when the fetch's wait ends, so a slow store
//! serves only a reader that waits longer.

const USUAL_MS: i32 = 500;
/// Within the time for which a connection may be silent.
pub(super) const LONGEST_MS: i32 = 8_000;

#[derive(Debug, Default)]
pub(super) struct Patience {
    doublings: u32,
}

impl Patience {
    pub(super) fn wait_ms(&self) -> i32 {
        (USUAL_MS << self.doublings).min(LONGEST_MS)
    }

    pub(super) fn is_raised(&self) -> bool {
        self.doublings > 0
    }

    /// Takes the result of a fetch. It `was_starved` if its whole wait has passed, and a partition
    /// that is behind has got nothing.
    pub(super) fn learn(&mut self, was_starved: bool, has_backlog: bool) {
        if !has_backlog {
            self.doublings = 0;
        } else if was_starved && self.wait_ms() < LONGEST_MS {
            self.doublings += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_grows_while_a_backlog_is_not_served_and_stays_until_its_end() {
        let mut patience = Patience::default();
        let starved = [1_000, 2_000, 4_000, 8_000, 8_000].map(|wait| (true, true, wait));
        for (was_starved, has_backlog, wait) in
            starved.into_iter().chain([(false, true, 8_000), (false, false, 500)])
        {
            patience.learn(was_starved, has_backlog);
            assert_eq!(patience.wait_ms(), wait);
        }
    }
}
