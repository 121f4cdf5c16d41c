//! Isolation levels, and the batches that `read_committed` omits.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use clap::ValueEnum;
use corelog_base::record::{BatchHeader, Marker, TransactionEnd};
use corelog_wire::messages::fetch::AbortedTransaction;

/// A consumer's `isolation.level`. The discriminants are those of the protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "snake_case")]
pub enum Isolation {
    /// All records, also those of open and aborted transactions
    #[default]
    ReadUncommitted = 0,
    /// No aborted records; a partition ends at its first open transaction
    ReadCommitted = 1,
}

/// The aborted transactions in one partition of a fetch response.
#[derive(Debug, Default)]
pub struct Aborted {
    /// Those that begin after the batches so far, the last one first.
    upcoming: Vec<AbortedTransaction>,
    /// The producers whose present transaction is aborted.
    producers: BTreeSet<i64>,
}

impl Aborted {
    /// Takes the response's list, which is empty under `read_uncommitted`.
    pub fn new(mut upcoming: Vec<AbortedTransaction>) -> Aborted {
        upcoming.sort_by_key(|one| Reverse(one.first_offset));
        Aborted { upcoming, producers: BTreeSet::new() }
    }

    /// Whether a batch is aborted. Must see every batch of the response in order, markers too.
    pub fn covers(&mut self, header: &BatchHeader, batch: &[u8]) -> bool {
        while let Some(one) = self.upcoming.pop_if(|one| one.first_offset <= header.last_offset().0)
        {
            self.producers.insert(one.producer_id);
        }
        if Marker::of(header, batch).is_some_and(|marker| marker.end == TransactionEnd::Aborted) {
            self.producers.remove(&header.producer_id.0);
        }
        header.is_transactional() && self.producers.contains(&header.producer_id.0)
    }
}
