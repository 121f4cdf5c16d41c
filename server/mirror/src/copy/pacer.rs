//! Keeps a node's fetches within its share of the bandwidth limit. No I/O.
//!
//! A token bucket bounds the sum. A partition with a backlog also waits for its turn after each
//! fetch, in self-clocked fair queueing, so that shares depend neither on the size of batches nor
//! on the number of partitions that share a connection.

use std::collections::{BTreeMap, HashMap};

use super::lag::Millis;
use super::place::Id;

/// The size of a fetch without a limit: what a TCP window reaches by default. Kafka fills a fetch
/// to the byte, so room is left for the headers, lest each budget hold one response fewer.
pub(super) const FETCH_BYTES: usize = (4 << 20) - (64 << 10);
const FETCH_BYTES_MIN: usize = 4 << 10;
/// The seconds of the limit that are saved up, and that one fetch may take.
const BURST: f64 = 0.25;
const FETCH_SHARE: f64 = 0.125;

#[derive(Debug, Default)]
pub(super) struct Pacer {
    /// Bytes a second.
    rate: Option<f64>,
    tokens: f64,
    at: Millis,
    /// The bytes that a partition with a constant backlog has had.
    served: u64,
    /// Each with the size of its last fetch, which is what its next one is expected to cost.
    waiting: BTreeMap<(u64, Id), usize>,
    prepaid: HashMap<Id, usize>,
}

impl Pacer {
    /// Debts do not carry over to another rate.
    pub(super) fn limit(&mut self, rate: Option<f64>, now: Millis) {
        if self.rate != rate {
            (self.rate, self.tokens, self.at) = (rate, 0.0, now);
            self.prepaid.clear();
        }
    }

    pub(super) fn is_limited(&self) -> bool {
        self.rate.is_some()
    }

    pub(super) fn is_in_debt(&self) -> bool {
        self.tokens < 0.0
    }

    pub(super) fn request_bytes(&self) -> usize {
        let bytes = self.rate.map_or(FETCH_BYTES, |rate| (rate * FETCH_SHARE) as usize);
        bytes.clamp(FETCH_BYTES_MIN, FETCH_BYTES)
    }

    pub(super) fn partition_bytes(&self) -> usize {
        (self.request_bytes() / (1 + self.waiting.len() / 8)).max(FETCH_BYTES_MIN)
    }

    /// Counts fetched bytes. Returns whether the partition has to await [`Pacer::release`].
    pub(super) fn spend(&mut self, id: Id, bytes: usize, has_backlog: bool) -> bool {
        if self.rate.is_none() || bytes == 0 {
            return false;
        }
        self.tokens += self.prepaid.remove(&id).unwrap_or(0) as f64 - bytes as f64;
        let waits = has_backlog || !self.waiting.is_empty();
        if waits {
            self.waiting.insert((self.served + bytes as u64, id), bytes);
        }
        waits
    }

    pub(super) fn forget(&mut self, id: Id) {
        self.prepaid.remove(&id);
    }

    /// The partitions whose turn has come.
    pub(super) fn release(&mut self, now: Millis) -> Vec<Id> {
        let Some(rate) = self.rate else {
            return std::mem::take(&mut self.waiting).into_keys().map(|key| key.1).collect();
        };
        self.tokens += rate * (now - self.at) as f64 / 1000.0;
        self.at = now;
        let mut released = Vec::new();
        while let Some(first) = self.waiting.first_entry() {
            if *first.get() as f64 > self.tokens {
                return released;
            }
            let ((served, id), bytes) = first.remove_entry();
            (self.served, self.tokens) = (served, self.tokens - bytes as f64);
            self.prepaid.insert(id, bytes);
            released.push(id);
        }
        self.tokens = self.tokens.min(rate * BURST);
        released
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_share_the_limit_equally_whatever_their_batches() {
        for sizes in [&[100_000][..], &[50_000, 1_000_000], &[16_000; 50], &[3_000_000, 90_000]] {
            let mut pacer = Pacer::default();
            pacer.limit(Some(1e6), 0);
            let (mut ready, mut got) =
                (Vec::from_iter(0..sizes.len() as Id), vec![0_usize; sizes.len()]);
            for now in (0..200_000).step_by(20) {
                ready.extend(pacer.release(now));
                while let Some(id) = ready.pop_if(|_| !pacer.is_in_debt()) {
                    got[id as usize] += sizes[id as usize];
                    assert!(pacer.spend(id, sizes[id as usize], true));
                }
            }
            let share = 200_000_000 / sizes.len();
            assert!(got.iter().all(|got| got.abs_diff(share) < share / 20), "{sizes:?}: {got:?}");
        }
    }

    #[test]
    fn a_new_limit_holds_at_once() {
        for rate in [None, Some(1e9)] {
            let mut pacer = Pacer::default();
            pacer.limit(Some(1.0), 0);
            pacer.spend(7, 1 << 20, true);
            assert!(pacer.release(1000).is_empty() && pacer.is_in_debt());
            pacer.limit(rate, 1000);
            assert_eq!((pacer.release(1020), pacer.is_in_debt()), (vec![7], false));
        }
    }
}
