//! What a sweep has learned from its vain searches for the targets of one broker's replicas. Where
//! load and bytes conflict, nearly all searches are in vain, and they would take most of a plan.

/// Partitions differ in the targets that they allow, so it takes so many refusals to set the bar.
const BATCH: i128 = 16;

/// After so many vain searches, only every second replica gets one.
const PATIENCE: u32 = 96;
/// So many more halve that again, at most so often.
const HALVING: (u32, u32) = (16, 6);
/// A move makes up for so many.
const CREDIT: u32 = 48;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Effort {
    /// The number and the load of the latest replicas that would have made the load uneven.
    refused: (i128, i128),
    /// The mean load of those before. Heavier ones could not leave either.
    bar: Option<i128>,
    misses: u32,
    /// The replicas to pass over before the next search.
    skips: u32,
}

impl Effort {
    /// Whether the next replica, which has this load, is worth a search.
    pub(super) fn admits(&mut self, load: i128) -> bool {
        let is_due = self.skips == 0;
        self.skips = self.skips.saturating_sub(1);
        is_due && self.bar.is_none_or(|bar| load < bar)
    }

    /// Notes a replica that has found no target, where only the load forbade one.
    pub(super) fn refuse(&mut self, load: i128) {
        self.refused = match (self.refused.0 + 1, self.refused.1 + load) {
            (BATCH, sum) => {
                self.bar = Some(sum / BATCH);
                (0, 0)
            }
            refused => refused,
        };
    }

    /// Notes the end of a search.
    pub(super) fn note(&mut self, has_found: bool) {
        self.misses = match has_found {
            true => self.misses.saturating_sub(CREDIT),
            false => (self.misses + 1).min(PATIENCE + HALVING.0 * HALVING.1),
        };
        self.skips = (1 << self.misses.saturating_sub(PATIENCE).div_ceil(HALVING.0)) - 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vain_searches_thin_out_and_fruitful_ones_do_not() {
        // The replicas, every how manyth search finds a target, and the searches.
        for (replicas, period, expected) in
            [(90, 0, 90..91), (300, 0, 120..150), (3000, 0, 180..220), (3000, 40, 3000..3001)]
        {
            let (mut effort, mut searches) = (Effort::default(), 0_u32);
            for _ in 0..replicas {
                if effort.admits(0) {
                    searches += 1;
                    effort.note(searches.is_multiple_of(period));
                }
            }
            assert!(expected.contains(&searches), "{replicas} {period}: {searches}");
        }
    }
}
