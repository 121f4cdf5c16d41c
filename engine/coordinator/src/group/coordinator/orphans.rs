//! Sweeps for the offsets of deleted topics, in pieces. No fetch returns such an offset, so a sweep
//! may wait: many deletions share one, and sweeps take a bounded share of the time.

use crate::group::coordinator::Groups;
use crate::group::record::OffsetKey;
use crate::id::Instant;
use crate::metadata::Image;

/// Offsets, and groups without any, that one step looks at.
const PIECE: u64 = 1_000;
const PIECE_PAUSE_MS: u64 = 10;

/// For so many looks of a sweep, the next one waits a millisecond.
const LOOKS_PER_MS: u64 = 4;

#[derive(Debug, Default)]
pub(super) struct Orphans {
    /// Where the current sweep continues.
    next: Option<OffsetKey>,
    looks: u64,
    /// Whether a topic was deleted since the last sweep began.
    is_wanted: bool,
    not_before: Instant,
}

impl Orphans {
    pub(super) fn want_sweep(&mut self) {
        self.is_wanted = true;
    }

    pub(super) fn due(&self, now: Instant) -> Option<Instant> {
        (self.is_wanted || self.next.is_some()).then_some(self.not_before.max(now))
    }

    pub(super) fn next_piece(
        &mut self,
        groups: &Groups,
        image: &Image,
        now: Instant,
    ) -> Vec<OffsetKey> {
        let first_of = |group| OffsetKey { group, topic: "".into(), partition: i32::MIN };
        let from = self.next.take().unwrap_or_else(|| {
            (self.is_wanted, self.looks) = (false, 0);
            first_of(Default::default())
        });
        let (mut orphans, end) = (Vec::new(), self.looks + PIECE);
        self.not_before = now.plus_ms(PIECE_PAUSE_MS);
        for (id, group) in groups.range(from.group.clone()..) {
            if self.looks == end {
                self.next = Some(first_of(id.clone()));
                return orphans;
            }
            self.looks += u64::from(group.offsets.is_empty());
            let first =
                if *id == from.group { (&*from.topic, from.partition) } else { ("", i32::MIN) };
            for (topic, partition, committed) in group.offsets.all_from(first) {
                let key = || OffsetKey { group: id.clone(), topic: topic.clone(), partition };
                if self.looks == end {
                    self.next = Some(key());
                    return orphans;
                }
                self.looks += 1;
                if committed.topic.is_some_and(|id| image.topic_by_id(id).is_none()) {
                    orphans.push(key());
                }
            }
        }
        self.not_before = now.plus_ms(self.looks / LOOKS_PER_MS);
        orphans
    }
}
