//! The list of changes: who has changed what and when, with the old and the new values
//! (docs/design/changes.md). It is part of the metadata, and the audit log has the same changes.
//!
//! - `model`: a change and its author
//! - `compare`: the changes that metadata records make
//! - `pages`: changes as the text of pages
//! - `retention`: the records that add pages, and remove them by age and by size

mod compare;
mod model;
mod pages;
mod retention;

use std::cmp::Reverse;

use crate::id::Timestamp;
use crate::metadata::image::Image;

pub use crate::metadata::image::{Kind, Page};
pub use model::{Action, Author, Change, Entry, Field, Signature};
pub use pages::{REQUEST_BYTES, paginate};
pub(in crate::metadata) use retention::add_once;
pub use retention::{
    AGES, CONFIGS, EXPIRY_INTERVAL_MS, RETENTION_BYTES, RETENTION_MS, Recorder, Retention, SIZES,
    clock, expire, fault,
};

/// The changes within the retention whose ids are below `before`, the newest first. It sorts all
/// pages before it returns, and decodes each when its turn comes.
pub fn list(image: &Image, now: Timestamp, before: u64) -> impl Iterator<Item = Entry> + '_ {
    let (all, retention) = (image.change_pages(), Retention::of(image));
    let stored = Kind::ALL.into_iter().flat_map(|kind| all.of_kind(kind));
    let stored = stored.filter(|one| pages::first_id(one) < before);
    let mut kept = Vec::from_iter(stored.filter(|one| !retention.has_expired(one.page.time, now)));
    kept.sort_unstable_by_key(|one| Reverse(one.number));
    let entries = kept.into_iter().flat_map(|one| pages::read(one).into_iter().rev());
    entries.filter(move |entry| entry.id < before)
}

/// The kinds of which the cap has removed changes that are not too old, each with the time of the
/// newest of those.
#[must_use]
pub fn cuts(image: &Image, now: Timestamp) -> Vec<(Kind, Timestamp)> {
    let (all, retention) = (image.change_pages(), Retention::of(image));
    let cuts = Kind::ALL.into_iter().filter_map(|kind| Some((kind, all.shelf(kind).cut?)));
    cuts.filter(|(_, until)| !retention.has_expired(*until, now)).collect()
}
