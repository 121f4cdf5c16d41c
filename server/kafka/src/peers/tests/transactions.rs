//! Markers, and partitions of transactions.

use corelog_core::id::{ProducerEpoch, ProducerId};
use corelog_core::io::peer::{PeerError, RemoteAdd, RemoteMarker};
use corelog_core::record::TransactionEnd;
use corelog_core::transaction::state::{PartitionName, TransactionalId};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::add_partitions_to_txn::*;
use corelog_wire::messages::write_txn_markers::*;

use super::*;

const MISSING: Result<(), PeerError> = Err(PeerError::UnknownServerError);

fn partitions() -> Vec<PartitionName> {
    vec![("t".into(), 1), ("a".into(), 0), ("t".into(), 0)]
}

#[test]
fn markers_have_results_in_their_order() {
    let markers = [8, 9].map(|producer| RemoteMarker {
        producer: ProducerId(producer),
        epoch: ProducerEpoch(2),
        end: TransactionEnd::Committed,
        coordinator_epoch: 6,
        transaction_version: 2,
        partitions: partitions(),
    });
    let result = |(producer_id, partition_index, error_code)| {
        let partitions = vec![WritableTxnMarkerPartitionResult { partition_index, error_code }];
        let topics = vec![WritableTxnMarkerTopicResult { name: "t".into(), partitions }];
        WritableTxnMarkerResult { producer_id, topics }
    };
    let (none, fenced) = (ErrorCode::None, ErrorCode::ProducerFenced);
    let results = [(9, 0, none), (8, 0, fenced), (8, 0, none), (8, 1, none)];
    let response = WriteTxnMarkersResponse { markers: results.map(result).into() };
    let expected =
        vec![vec![Ok(()), MISSING, Err(PeerError::ProducerFenced)], vec![MISSING, MISSING, Ok(())]];
    for (version, transaction_version) in [(1, 0), (2, 2)] {
        let request = PeerRequest::WriteMarkers(markers.to_vec());
        let (sent, outcome) = exchange::<WriteTxnMarkersRequest>(version, request, &response);
        let topic = |name: &str, partition_indexes| WritableTxnMarkerTopic {
            name: name.into(),
            partition_indexes,
        };
        let wanted = WritableTxnMarker {
            producer_id: 9,
            producer_epoch: 2,
            transaction_result: true,
            topics: vec![topic("a", vec![0]), topic("t", vec![1, 0])],
            coordinator_epoch: 6,
            transaction_version,
        };
        assert_eq!(sent.markers[1], wanted);
        assert_same(&outcome, &Ok(PeerResponse::WriteMarkers(expected.clone())));
    }
}

#[test]
fn added_partitions_have_results_in_their_order() {
    let adds = [("x", true), ("y", false)].map(|(id, verifies_only)| RemoteAdd {
        id: TransactionalId(id.into()),
        producer: ProducerId(8),
        epoch: ProducerEpoch(2),
        verifies_only,
        partitions: partitions(),
    });
    let result = |(partition_index, partition_error_code)| AddPartitionsToTxnPartitionResult {
        partition_index,
        partition_error_code,
    };
    let results = [(0, ErrorCode::None), (1, ErrorCode::TransactionAbortable)].map(result);
    let topic =
        AddPartitionsToTxnTopicResult { name: "t".into(), results_by_partition: results.into() };
    let result =
        AddPartitionsToTxnResult { transactional_id: "y".into(), topic_results: vec![topic] };
    let ordered =
        vec![vec![MISSING; 3], vec![Err(PeerError::TransactionAbortable), MISSING, Ok(())]];
    let refused = Err(PeerFailure::Refused(PeerError::ClusterAuthorizationFailed));
    for (version, error_code, expected) in [
        (5, ErrorCode::None, Ok(PeerResponse::AddPartitions(ordered))),
        (4, ErrorCode::ClusterAuthorizationFailed, refused),
    ] {
        let results_by_transaction = vec![result.clone()];
        let response =
            AddPartitionsToTxnResponse { error_code, results_by_transaction, ..Default::default() };
        let request = PeerRequest::AddPartitions(adds.to_vec());
        let (sent, outcome) = exchange::<AddPartitionsToTxnRequest>(version, request, &response);
        let asked = sent.transactions.iter().map(|one| {
            (&*one.transactional_id, one.producer_id, one.producer_epoch, one.verify_only)
        });
        assert_eq!(asked.collect::<Vec<_>>(), [("x", 8, 2, true), ("y", 8, 2, false)]);
        assert_eq!(sent.transactions[0].topics[1].partitions, [1, 0]);
        assert_same(&outcome, &expected);
    }
}
