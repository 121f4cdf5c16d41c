//! The records that add pages to the list, and those that remove them by age and by size.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::id::{Instant, Now, Timestamp};
use crate::metadata::batch;
use crate::metadata::changes::compare::compare;
use crate::metadata::changes::model::{Change, Signature};
use crate::metadata::changes::pages::{REQUEST_BYTES, paginate};
use crate::metadata::image::{Image, Kind, Page, StoredPage};
use crate::metadata::record::Record;
use crate::steady_time::SteadyTime;

/// The config for [`Retention::ms`].
pub const RETENTION_MS: &str = "changes.retention.ms";

/// The config for [`Retention::bytes`].
pub const RETENTION_BYTES: &str = "changes.retention.bytes";

/// Both are configs of the whole cluster.
pub const CONFIGS: [&str; 2] = [RETENTION_MS, RETENTION_BYTES];

/// The values of [`RETENTION_MS`]: from a second to ten years.
pub const AGES: RangeInclusive<i64> = 1_000..=3650 * DAY_MS;

/// The values of [`RETENTION_BYTES`].
pub const SIZES: RangeInclusive<i64> = 64 << 10..=256 << 20;

/// Milliseconds between two runs of [`expire`].
pub const EXPIRY_INTERVAL_MS: u64 = 600_000;

const DAY_MS: i64 = 86_400_000;

/// The most pages that one batch removes. So many of the smallest make room for a whole request.
const REMOVALS: usize = 16_384;

/// The same for a batch without a client's records. It fits into the smallest journal file.
const FEW_REMOVALS: usize = 1_024;

/// Bytes of a removal in a batch, at most.
const REMOVAL_BYTES: usize = 100;

/// How much of the list is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// The age of the oldest change.
    pub ms: u64,
    /// The cap on all pages together.
    pub bytes: u64,
}

impl Retention {
    /// The cluster's retention. A value that is not valid counts as unset.
    #[must_use]
    pub fn of(image: &Image) -> Retention {
        let configs = image.broker_configs(None);
        let get = |name| number(name, configs.get(name)?);
        Retention {
            ms: get(RETENTION_MS).unwrap_or(90 * DAY_MS.unsigned_abs()),
            bytes: get(RETENTION_BYTES).unwrap_or(16 << 20),
        }
    }

    pub(super) fn has_expired(self, time: Timestamp, now: Timestamp) -> bool {
        now.ms_since(time) > self.ms.cast_signed()
    }
}

fn number(name: &str, text: &str) -> Option<u64> {
    let values = if name == RETENTION_MS { AGES } else { SIZES };
    text.trim().parse().ok().filter(|value| values.contains(value)).map(i64::unsigned_abs)
}

/// What is wrong with a value of one of the [`CONFIGS`], as the rest of a sentence about it.
#[must_use]
pub fn fault(name: &str, text: &str) -> Option<&'static str> {
    number(name, text).is_none().then_some(match name {
        RETENTION_MS => "is out of range; give milliseconds, from a second up to ten years",
        _ => "is out of range; give bytes, from 64 KiB up to 256 MiB",
    })
}

/// Records the changes of one request, batch by batch.
#[derive(Debug)]
pub struct Recorder {
    signature: Arc<Signature>,
    time: Timestamp,
    /// Bytes of the pages so far.
    bytes: u64,
    changes: Vec<Change>,
}

impl Recorder {
    /// For a request with this signature at this time.
    #[must_use]
    pub fn new(signature: Arc<Signature>, time: Timestamp) -> Recorder {
        Recorder { signature, time, bytes: 0, changes: Vec::new() }
    }

    /// The records that must follow `records` in their batch, which may have `max_bytes`.
    /// `images` are those before and after `records`.
    pub fn record(
        &mut self,
        images: [&Image; 2],
        records: &[Record],
        max_bytes: usize,
    ) -> Vec<Record> {
        let room = max_bytes.saturating_sub(batch::bytes(records));
        let Signature { author, may_be_secret } = &*self.signature;
        let (changes, after) = (compare(images, records, *may_be_secret), images[1]);
        // One request must not replace the whole list.
        let allowed = REQUEST_BYTES.min(Retention::of(after).bytes / 2);
        let most = allowed.saturating_sub(self.bytes).min(room as u64 / 3);
        let pages = paginate(author, self.time, &changes, most);
        self.bytes += pages.iter().map(Page::bytes).sum::<u64>();
        self.changes.extend(changes);
        add(after, pages, REMOVALS.min(room / 3 / REMOVAL_BYTES))
    }

    /// All changes of the request, also those that were too many to keep.
    #[must_use]
    pub fn finish(self) -> Vec<Change> {
        self.changes
    }
}

/// The records that add a broker's pages. It sends them again if it gets no response.
pub(in crate::metadata) fn add_once(image: &Image, pages: &[Page]) -> Vec<Record> {
    let new = pages.iter().filter(|page| !image.change_pages().contains(page));
    add(image, new.cloned().collect(), FEW_REMOVALS)
}

/// The records that add pages, and remove at most so many others to stay within the cap.
fn add(image: &Image, pages: Vec<Page>, removals: usize) -> Vec<Record> {
    if pages.is_empty() {
        return Vec::new();
    }
    let stored = pages.into_iter().zip(image.version()..);
    let stored = Vec::from_iter(stored.map(|(page, number)| StoredPage { number, page }));
    let mut records = Vec::from_iter(stored.iter().map(StoredPage::record));
    records.extend(trim(image, stored, removals));
    records
}

/// The kind with the most bytes loses its oldest page, so a flood of one kind spares the others.
fn trim(image: &Image, added: Vec<StoredPage>, removals: usize) -> Vec<Record> {
    let (mut all, cap) = (image.change_pages().clone(), Retention::of(image).bytes);
    added.into_iter().for_each(|stored| all.insert(stored));
    let (mut records, mut cuts) = (Vec::new(), BTreeMap::new());
    while all.bytes() > cap && records.len() < removals {
        let largest = Kind::ALL.into_iter().max_by_key(|kind| all.shelf(*kind).bytes);
        let Some(oldest) = largest.and_then(|kind| all.remove_oldest(kind)) else { break };
        records.push(oldest.removal());
        cuts.insert(oldest.page.kind, oldest.page.time);
    }
    cuts.retain(|kind, until| all.shelf(*kind).cut < Some(*until));
    records.extend(cuts.into_iter().map(|(kind, until)| kind.cut_record(until)));
    records
}

/// The time for [`expire`]. It goes on from the newest change, so a clock that is ahead of that
/// counts only after an hour.
#[must_use]
pub fn clock(image: &Image, instant: Instant) -> SteadyTime {
    let mut clock = SteadyTime::default();
    let newest = Kind::ALL.map(|kind| image.change_pages().of_kind(kind).last());
    if let Some(wall) = newest.into_iter().flatten().map(|one| one.page.time).max() {
        clock.at(Now { instant, wall });
    }
    clock
}

/// The records that remove some pages which are too old at `now`, or else some beyond the cap.
#[must_use]
pub fn expire(image: &Image, now: Timestamp) -> Vec<Record> {
    let (all, retention) = (image.change_pages(), Retention::of(image));
    let expired = Kind::ALL.into_iter().flat_map(|kind| {
        all.of_kind(kind).take_while(move |one| retention.has_expired(one.page.time, now))
    });
    let records = Vec::from_iter(expired.take(FEW_REMOVALS).map(StoredPage::removal));
    if records.is_empty() { trim(image, Vec::new(), FEW_REMOVALS) } else { records }
}
