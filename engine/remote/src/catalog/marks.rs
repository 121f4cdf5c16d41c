//! Tells a cluster from a copy of its directories, which has the same owner name.
//!
//! A mark is a random, rising number. The keeper commits it to the metadata, and only then writes
//! it into `cluster`. So only metadata that have parted from the writer's lack the store's mark.

use corelog_metadata::metadata::Image;
use corelog_metadata::tiered;

use super::context::Context;

/// With a mark, a cluster config.
const PREFIX: &str = "remote.log.storage.owner.mark.";

/// The bits of a mark below the clock's milliseconds.
const RANDOM_BITS: u32 = 20;

fn name(mark: u64) -> String {
    format!("{PREFIX}{mark}")
}

pub(super) fn all(image: &Image) -> impl Iterator<Item = u64> {
    image.tiering_configs().keys().filter_map(|key| key.strip_prefix(PREFIX)?.parse::<u64>().ok())
}

/// A mark below all others was forgotten once the store had a later one.
pub(super) fn is_own(mark: u64, cx: &Context) -> bool {
    mark < all(&cx.image).min().unwrap_or(1)
        || all(&cx.image).any(|known| known == mark)
        || cx.marks.contains(&mark)
}

/// The mark to follow the store's, and the config changes that commit it.
pub(super) fn next(stored: u64, cx: &Context) -> (u64, Vec<(String, Option<String>)>) {
    let clock = cx.now.wall.0.unsigned_abs() << RANDOM_BITS;
    let floor = all(&cx.image).fold(stored.max(clock), u64::max);
    let mark = floor.saturating_add(1 + cx.nonce() % (1 << RANDOM_BITS));
    let passed = all(&cx.image).filter(|old| *old < stored).map(|old| (name(old), None));
    (mark, passed.chain([(name(mark), Some("true".to_owned()))]).collect())
}

/// For comparisons, in which a new mark is no change.
pub(super) fn without(image: &Image) -> Image {
    let mut rest = image.clone();
    for mark in all(image) {
        rest.replay(&tiered::config_record(&name(mark), None)).expect("a config can be removed");
    }
    rest
}
