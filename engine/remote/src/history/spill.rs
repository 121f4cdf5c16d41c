//! Keeps a manifest small.

use std::ops::Range;

use bytes::Bytes;
use corelog_base::id::{Offset, TopicPartition};
use corelog_base::little_endian::length_of;

use super::{Change, HistoryPage, hull};
use crate::manifest::{Name, RemoteManifest};
use crate::{keys, page};

impl Change {
    fn entries(&self) -> usize {
        1 + self.retired.pages.len() + self.retired.objects.len() + self.retired.strays.len()
    }
}

impl RemoteManifest {
    /// Moves older entries to pages of `entries` objects. Returns their keys and bytes, which must
    /// be uploaded before the manifest.
    pub fn spill(
        &mut self,
        partition: TopicPartition,
        entries: usize,
        mut nonce: impl FnMut() -> u64,
    ) -> Vec<(String, Bytes)> {
        let epoch = self.claim.epoch;
        let spilled = self.log.spill(entries, epoch, &mut nonce).into_iter();
        let mut pages =
            Vec::from_iter(spilled.map(|(one, objects)| {
                (keys::page(partition, one.name), page::encode(&one, &objects))
            }));
        // Pages grow with their number, so the manifest grows as the root of the changes.
        let history = &mut self.history;
        let most = (entries / 4).max(2).max(history.pages.len());
        let weight: usize = history.changes.iter().map(Change::entries).sum();
        if !history.is_old_format && weight > most {
            let changes = std::mem::take(&mut history.changes);
            let offsets = changes.iter().map(Change::offsets).reduce(hull).unwrap_or_default();
            let base = if offsets.is_empty() { self.log.start } else { offsets.start };
            let name = Name { base, epoch, nonce: nonce() };
            let (page, bytes) = HistoryPage::of(name, offsets, &changes);
            pages.push((keys::history(partition, name), bytes));
            history.pages.push(page);
        }
        pages
    }
}

impl HistoryPage {
    /// The entry and the object for one or more changes.
    fn of(name: Name, offsets: Range<Offset>, all: &[Change]) -> (HistoryPage, Bytes) {
        let (first, last, bytes) = (&all[0], &all[all.len() - 1], HistoryPage::encode(name, all));
        let retired = all.iter().map(|one| one.retired.bytes);
        let page = HistoryPage {
            name,
            changes: length_of(all.len()),
            skipped: 0,
            times: [first.time, last.time],
            expiries: [first.expiry(), all.iter().map(Change::expiry).fold(first.time, Ord::max)],
            keep_ms: all.iter().filter_map(|one| one.keep_ms).max().unwrap_or(0),
            bytes: retired.fold(bytes.len() as u64, u64::saturating_add),
            offsets,
        };
        (page, bytes)
    }
}
