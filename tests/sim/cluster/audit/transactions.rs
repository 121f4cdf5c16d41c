//! The outcomes of transactions as clients saw them, compared with the logs at the end.

use std::collections::{BTreeMap, BTreeSet};

use corelog_core::id::{Offset, ProducerEpoch, ProducerId, TopicPartition};
use corelog_core::io::peer::RemoteMarker;

use crate::sim::cluster::ensure;
use crate::sim::cluster::network::CallId;
use crate::sim::excuse::Excuse;
use crate::sim::world::Step;

pub(crate) type Identity = (ProducerId, ProducerEpoch);

/// A transaction as its writer knows it.
#[derive(Debug)]
pub(crate) struct Transaction {
    pub(crate) identity: Identity,
    /// Fingerprints of the values that it has sent.
    pub(crate) values: Vec<u64>,
    /// The writer has asked to commit, after all its writes were acknowledged.
    pub(crate) may_be_committed: bool,
    /// The commit was acknowledged, or its offset was read.
    pub(crate) is_committed: bool,
}

/// All transactions.
#[derive(Debug, Default)]
pub(crate) struct Transactions {
    pub(crate) all: Vec<Transaction>,
    /// Values that a `read_committed` consumer has delivered (true) or skipped.
    pub(crate) read: BTreeSet<(u64, bool)>,
    /// Markers of the old protocol in flight.
    markers: BTreeMap<CallId, Vec<Identity>>,
    /// Producers whose marker may come again and end a later transaction of the same epoch. Only
    /// the new protocol can tell the two apart (KIP-890, KAFKA-19446).
    exposed: BTreeSet<Identity>,
}

impl Transactions {
    pub(crate) fn on_markers_sent(&mut self, call: CallId, markers: &[RemoteMarker]) {
        let old = markers.iter().filter(|marker| marker.transaction_version < 2);
        self.markers.insert(call, old.map(|marker| (marker.producer, marker.epoch)).collect());
    }

    pub(crate) fn on_call_ended(&mut self, call: CallId, has_response: bool) {
        let identities = self.markers.remove(&call).filter(|_| !has_response);
        self.exposed.extend(identities.unwrap_or_default());
    }

    pub(crate) fn is_exposed(&self, identity: Identity) -> bool {
        Excuse::RepeatedMarker.covers(self.exposed.contains(&identity))
    }

    /// K1 and K4: a transaction is visible whole or not at all, as its writer was told.
    pub(super) fn check(&self, visible: &BTreeMap<u64, (TopicPartition, Offset)>) -> Step<()> {
        for one in &self.all {
            let found = Vec::from_iter(one.values.iter().filter_map(|value| visible.get(value)));
            let is_whole = found.len() == one.values.len() && one.may_be_committed;
            let is_right = is_whole || (found.is_empty() && !one.is_committed);
            ensure!(
                is_right || self.is_exposed(one.identity),
                "K1: {found:?} are visible of {one:?}"
            );
        }
        for (value, is_delivered) in &self.read {
            let is_right = visible.contains_key(value) == *is_delivered;
            ensure!(
                is_right,
                "K4: record {value} was delivered: {is_delivered}; the log disagrees"
            );
        }
        Ok(())
    }
}
