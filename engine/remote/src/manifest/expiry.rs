//! Forgets the changes whose keep time has passed.

use std::ops::Range;

use corelog_base::id::{Offset, Timestamp};

use super::changes::{Change, History, HistoryPage, at_base, hull};

/// Changes expire in batches. So many of them take place within one keep time.
const BATCHES: u64 = 16;

/// Which changes are over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadline {
    /// Those that expire up to this time.
    pub time: Timestamp,
    /// And the first so many of all that the history has ever had, whatever their times.
    pub count: u64,
}

impl HistoryPage {
    fn left(&self) -> u64 {
        u64::from(self.changes - self.skipped)
    }
}

impl History {
    /// The number of changes that it has ever had.
    #[must_use]
    pub fn count(&self) -> u64 {
        let paged = self.pages.iter().map(HistoryPage::left);
        paged.fold(self.expired.saturating_add(self.changes.len() as u64), u64::saturating_add)
    }

    /// The longest keep time of its changes.
    #[must_use]
    pub fn longest_keep_ms(&self) -> u64 {
        let inline = self.changes.iter().filter_map(|one| one.keep_ms);
        self.pages.iter().map(|one| one.keep_ms).chain(inline).max().unwrap_or(0)
    }

    /// When the oldest change expires, and its keep time.
    #[must_use]
    pub fn next_expiry(&self) -> Option<(Timestamp, u64)> {
        let inline = self.changes.first().map(|one| (one.expiry(), one.keep_ms.unwrap_or(0)));
        self.pages.first().map(|page| (page.expiries[0], page.keep_ms)).or(inline)
    }

    /// Whether the expiry is worth a write of its own: it is late, and will free something. A
    /// history without backups must end in any case.
    #[must_use]
    pub fn is_overdue(&self, deadline: Deadline) -> bool {
        let Some((expiry, keep_ms)) = self.next_expiry() else { return false };
        let slack_ms = if self.is_old_format { 0 } else { keep_ms / BATCHES };
        let is_late = expiry.0.saturating_add_unsigned(slack_ms) <= deadline.time.0;
        let frees = || self.changes.iter().any(|one| !one.offsets().is_empty());
        (is_late || self.expired < deadline.count)
            && (!self.pages.is_empty() || self.keep_ms.unwrap_or(0) == 0 || frees())
    }

    /// Forgets what is over, as far as no page must be read. Returns the bases to sweep.
    pub fn expire(&mut self, deadline: Deadline) -> Range<Offset> {
        let mut bases = Range::default();
        while let Some(page) = self.pages.first()
            && (page.expiries[1] <= deadline.time
                || self.expired.saturating_add(page.left()) <= deadline.count)
        {
            let page = self.pages.remove(0);
            self.expired = self.expired.saturating_add(page.left());
            self.from = self.from.max(page.times[1].min(deadline.time));
            bases = hull(hull(bases, page.offsets), at_base(page.name));
        }
        if self.pages.is_empty() {
            let mut changes = std::mem::take(&mut self.changes);
            let (count, more) = self.pass(&changes, deadline);
            changes.drain(..count);
            (self.changes, bases) = (changes, hull(bases, more));
        }
        bases
    }

    /// The first page, if some of its changes are over. Call it after [`History::expire`].
    #[must_use]
    pub fn expiring_page(&self, deadline: Deadline) -> Option<&HistoryPage> {
        let page = self.pages.first()?;
        (page.expiries[0] <= deadline.time || self.expired < deadline.count).then_some(page)
    }

    /// Forgets what is over of `changes`, which are those that the first page has left. Returns the
    /// bases to sweep.
    pub fn expire_within(&mut self, changes: &[Change], deadline: Deadline) -> Range<Offset> {
        let (count, bases) = self.pass(changes, deadline);
        let Some(next) = changes.get(count) else {
            return hull(bases, at_base(self.pages.remove(0).name));
        };
        let freed = changes[..count].iter().map(|one| one.retired.bytes);
        let page = &mut self.pages[0];
        page.bytes = freed.fold(page.bytes, u64::saturating_sub);
        (page.skipped, page.expiries[0]) = (page.skipped + count as u32, next.expiry());
        bases
    }

    /// Forgets all changes, whatever their keep times.
    pub fn purge(&mut self, now: Timestamp) {
        (self.expired, self.from) = (self.count(), now);
        (self.pages, self.changes) = Default::default();
    }

    /// Counts the first of these changes as expired, as far as they are over.
    fn pass(&mut self, changes: &[Change], deadline: Deadline) -> (usize, Range<Offset>) {
        let (mut count, mut bases) = (0, Range::default());
        for change in changes {
            if change.expiry() > deadline.time && self.expired >= deadline.count {
                break;
            }
            self.expired = self.expired.saturating_add(1);
            self.from = self.from.max(change.time.min(deadline.time));
            (count, bases) = (count + 1, hull(bases, change.offsets()));
        }
        (count, bases)
    }
}
