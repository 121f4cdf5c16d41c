//! Requests between transaction coordinators and leaders: WriteTxnMarkers and AddPartitionsToTxn.

use std::collections::BTreeMap;

use corelog_core::io::peer::{PeerError, PeerFailure, PeerResponse, RemoteAdd, RemoteMarker};
use corelog_core::record::TransactionEnd;
use corelog_core::transaction::state::PartitionName;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use corelog_wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use corelog_wire::text::Str;

use crate::peers::call::{PeerCall, ResponseOf, Sender, grouped};
use crate::peers::errors::{MISSING, accepted, result_of};

fn by_topic(partitions: &[PartitionName]) -> impl Iterator<Item = (Str, Vec<i32>)> {
    let groups = grouped(partitions.iter().map(|(name, index)| (&**name, *index)));
    groups.map(|(name, indexes)| (Str::from(name), indexes))
}

/// A response's results by transaction, topic and partition. Kafka returns them in any order.
struct Results<'a, K>(BTreeMap<(K, &'a str, i32), Result<(), PeerError>>);

impl<'a, K: Ord + Copy> Results<'a, K> {
    /// A response cannot tell two markers of one producer apart, so an error counts for both.
    fn add(&mut self, transaction: K, topic: &'a str, index: i32, code: ErrorCode) {
        let result = self.0.entry((transaction, topic, index)).or_insert(Ok(()));
        *result = result.and(result_of(code));
    }

    fn of(&self, transaction: K, partitions: &'a [PartitionName]) -> Vec<Result<(), PeerError>> {
        let found = partitions.iter().map(|(name, index)| self.0.get(&(transaction, name, *index)));
        found.map(|result| result.copied().unwrap_or(Err(MISSING))).collect()
    }
}

pub(super) struct WriteMarkers(pub(super) Vec<RemoteMarker>);

impl PeerCall for WriteMarkers {
    type Request = WriteTxnMarkersRequest;

    fn elements(&self) -> usize {
        self.0.iter().map(|marker| 1 + marker.partitions.len()).sum()
    }

    fn request(&self, _: &Sender, _: i16) -> Self::Request {
        let topic = |(name, partition_indexes)| WritableTxnMarkerTopic { name, partition_indexes };
        let markers = self.0.iter().map(|marker| WritableTxnMarker {
            producer_id: marker.producer.0,
            producer_epoch: marker.epoch.0,
            transaction_result: marker.end == TransactionEnd::Committed,
            topics: by_topic(&marker.partitions).map(topic).collect(),
            coordinator_epoch: marker.coordinator_epoch,
            transaction_version: marker.transaction_version,
        });
        WriteTxnMarkersRequest { markers: markers.collect() }
    }

    fn response(self, response: ResponseOf<Self>) -> Result<PeerResponse, PeerFailure> {
        let mut results = Results(BTreeMap::new());
        for marker in &response.markers {
            for topic in &marker.topics {
                for part in &topic.partitions {
                    let (index, code) = (part.partition_index, part.error_code);
                    results.add(marker.producer_id, &topic.name, index, code);
                }
            }
        }
        let ordered = self.0.iter().map(|marker| results.of(marker.producer.0, &marker.partitions));
        Ok(PeerResponse::WriteMarkers(ordered.collect()))
    }
}

pub(super) struct AddPartitions(pub(super) Vec<RemoteAdd>);

impl PeerCall for AddPartitions {
    type Request = AddPartitionsToTxnRequest;
    /// The first for brokers (KIP-890).
    const MIN_VERSION: i16 = 4;

    fn elements(&self) -> usize {
        self.0.iter().map(|add| 1 + add.partitions.len()).sum()
    }

    fn request(&self, _: &Sender, _: i16) -> Self::Request {
        let topic = |(name, partitions)| AddPartitionsToTxnTopic { name, partitions };
        let transactions = self.0.iter().map(|add| AddPartitionsToTxnTransaction {
            transactional_id: Str::from(&*add.id.0),
            producer_id: add.producer.0,
            producer_epoch: add.epoch.0,
            verify_only: add.verifies_only,
            topics: by_topic(&add.partitions).map(topic).collect(),
        });
        AddPartitionsToTxnRequest { transactions: transactions.collect(), ..Default::default() }
    }

    fn response(self, response: ResponseOf<Self>) -> Result<PeerResponse, PeerFailure> {
        accepted(response.error_code)?;
        let mut results = Results(BTreeMap::new());
        for transaction in &response.results_by_transaction {
            for topic in &transaction.topic_results {
                for part in &topic.results_by_partition {
                    let (index, code) = (part.partition_index, part.partition_error_code);
                    results.add(&*transaction.transactional_id, &topic.name, index, code);
                }
            }
        }
        let ordered = self.0.iter().map(|add| results.of(&*add.id.0, &add.partitions));
        Ok(PeerResponse::AddPartitions(ordered.collect()))
    }
}
