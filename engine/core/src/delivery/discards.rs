//! Counts the records that a share-partition discards, and names them in the log. The first are
//! named at once, and those of the next seconds together.

use crate::id::Instant;
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::share::ShareCounts;
use crate::share::ShareKey;
use crate::share::partition::{Discarded, Discards};

/// Milliseconds between two reports of one share-partition.
const PAUSE_MS: u64 = 5_000;

/// What a share-partition has discarded since its last report.
#[derive(Debug, Default)]
pub(super) struct Unreported {
    discards: Discards,
    pause: Option<Instant>,
}

impl Unreported {
    /// When the next report is due.
    pub(super) fn due(&self) -> Option<Instant> {
        self.pause.filter(|_| !self.discards.is_empty())
    }

    /// Counts the new discards. The last report of a share-partition does not wait for the pause.
    pub(super) fn report(
        &mut self,
        (key, new): (&ShareKey, Vec<Discarded>),
        is_last: bool,
        counts: &mut ShareCounts,
        cx: &mut Context<'_>,
    ) {
        let (Unreported { discards, pause }, now) = (self, cx.now.instant);
        for more in new {
            let count = &mut counts.discarded[more.cause as usize];
            *count = count.saturating_add(more.count);
            discards.add(more);
        }
        if !discards.is_empty() && (is_last || pause.is_none_or(|until| until <= now)) {
            *pause = Some(now.plus_ms(PAUSE_MS));
            for sum in discards.take() {
                cx.notice(Notice::Discarded(key.clone(), sum));
            }
        }
    }
}
