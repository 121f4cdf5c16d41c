//! Keeps replaced images until a helper thread can free them. After a large change the previous
//! image has the only references to many thousand topics, partition states or ACLs, and freeing
//! those would stall whichever shard drops it last.

use std::mem;
use std::sync::Arc;

use corelog_core::metadata::Image;

/// So many replaced images start a round, without waiting for the next periodic one.
const ROUND: usize = 64;

/// An image may have its own copy of every partition, so large images start a round sooner.
fn round_len(partitions: u64) -> usize {
    ((1 << 19) / partitions.max(1) as usize).clamp(2, ROUND)
}

/// An image stays for a whole round, since requests in flight may still have a copy of it.
pub(crate) struct Retired {
    current: Arc<Image>,
    recent: Vec<Arc<Image>>,
    older: Vec<Arc<Image>>,
    /// The rounds until each image has had its chance to be freed.
    rounds_wanted: u8,
}

impl Retired {
    pub(crate) fn new(current: Arc<Image>) -> Retired {
        Retired { current, recent: Vec::new(), older: Vec::new(), rounds_wanted: 0 }
    }

    /// Returns whether a round is due now.
    pub(crate) fn replace(&mut self, image: Arc<Image>) -> bool {
        self.recent.push(mem::replace(&mut self.current, image));
        self.rounds_wanted = 2;
        self.recent.len() >= round_len(self.current.partition_count())
    }

    pub(crate) fn wants_round(&self) -> bool {
        self.rounds_wanted > 0
    }

    /// Returns the images to free: those of earlier rounds that have no other holder.
    pub(crate) fn next_round(&mut self) -> Vec<Arc<Image>> {
        let unused = self.older.extract_if(.., |image| Arc::strong_count(image) == 1).collect();
        self.older.append(&mut self.recent);
        self.rounds_wanted = self.rounds_wanted.saturating_sub(1);
        unused
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_large_images_are_kept() {
        assert_eq!([0, 16_384, 100_000, 1_000_000].map(round_len), [ROUND, 32, 5, 2]);
    }

    #[test]
    fn an_image_is_freed_after_a_round_and_after_its_other_holders() {
        let held = Arc::<Image>::default();
        let mut retired = Retired::new(held.clone());
        assert_eq!((1..).find(|_| retired.replace(Arc::default())), Some(ROUND));
        let mut round = || (retired.next_round().len(), retired.wants_round());
        assert_eq!([round(), round(), round()], [(0, true), (ROUND - 1, false), (0, false)]);
        drop(held);
        assert_eq!(round(), (1, false));
    }
}
