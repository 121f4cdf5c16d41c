//! The budgets of one shard.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use crate::memory::budget::Budget;

/// One for each class of memory. Who waits for one holds nothing of a later one, so there is no
/// deadlock.
#[derive(Clone)]
pub(crate) struct Budgets {
    /// Frames, received or being received.
    pub(crate) frames: Arc<Budget>,
    /// Requests being worked on, and their responses.
    pub(crate) work: Arc<Budget>,
    /// Records of responses that are being sent.
    pub(crate) records: Arc<Budget>,
    /// One permit at a time, for requests whose memory is known only when they are decoded. Waiting
    /// for it does not count as a shortage.
    pub(crate) permits: Arc<Budget>,
    /// How often somebody was found waiting for frames or work.
    pub(crate) shortages: Rc<Cell<u64>>,
    /// The followers' part of each class. Producers hold memory until followers have fetched, so a
    /// follower must never wait for a client's memory.
    pub(crate) reserve: Reserve,
}

/// Memory that only the fetches of followers use.
#[derive(Clone)]
pub(crate) struct Reserve {
    pub(crate) frames: Arc<Budget>,
    pub(crate) work: Arc<Budget>,
    pub(crate) records: Arc<Budget>,
}

impl Budgets {
    /// Divides the bytes for frames, work and records. Only a cluster's broker has a reserve.
    pub(crate) fn new(bytes: [u64; 3], has_followers: bool) -> Budgets {
        let [frames, work, records] = bytes;
        let split = |bytes: u64, share: u64| {
            let reserved = if has_followers { bytes / share } else { 0 };
            (Budget::new(bytes - reserved), Budget::new(reserved))
        };
        let (frames, work, records) = (split(frames, 16), split(work, 4), split(records, 4));
        Budgets {
            frames: frames.0,
            work: work.0,
            records: records.0,
            permits: Budget::new(0),
            shortages: Rc::default(),
            reserve: Reserve { frames: frames.1, work: work.1, records: records.1 },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_that_use_up_a_class_leave_the_reserve() {
        for (has_followers, reserved) in [(false, [0, 0, 0]), (true, [4, 16, 16])] {
            let Budgets { frames, work, records, reserve, .. } =
                Budgets::new([64; 3], has_followers);
            let classes =
                [(frames, reserve.frames), (work, reserve.work), (records, reserve.records)];
            for ((clients, followers), reserved) in classes.into_iter().zip(reserved) {
                let (mut all, mut exempt) = (clients.charge(0), clients.charge(0));
                assert!(all.grow_within(64 - reserved) && exempt.grow(1));
                assert!(!clients.charge(0).grow(1));
                let mut follower = followers.charge(0);
                assert!(follower.grow_within(reserved) && !follower.grow_within(1));
            }
        }
    }
}
