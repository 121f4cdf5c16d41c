//! Requests about transactions, in every form that their versions have.

use corelog_wire::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use corelog_wire::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use corelog_wire::messages::describe_producers::{DescribeProducersRequest, TopicRequest};
use corelog_wire::messages::describe_transactions::DescribeTransactionsRequest;
use corelog_wire::messages::end_txn::EndTxnRequest;
use corelog_wire::messages::list_transactions::ListTransactionsRequest;
use corelog_wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use corelog_wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use corelog_wire::text::Str;

use crate::answers::Asker;

/// A producer that is there, and some that are not.
const PRODUCERS: [(&str, i64, i16); 3] = [("x", 0, 0), ("nobody", 7, 3), ("", -1, -1)];

pub(crate) fn ask_everything(asker: &mut Asker, names: &[Str]) {
    for (id, producer_id, producer_epoch) in PRODUCERS {
        let transactional_id = Str::from_static(id);
        add_partitions(asker, names, (&transactional_id, producer_id, producer_epoch));
        commit_offsets(asker, names, (&transactional_id, producer_id, producer_epoch));
        for committed in [true, false] {
            let transactional_id = transactional_id.clone();
            asker.ask_all(&EndTxnRequest {
                transactional_id,
                producer_id,
                producer_epoch,
                committed,
            });
        }
        mark(asker, names, (producer_id, producer_epoch));
        asker.ask_all(&DescribeTransactionsRequest { transactional_ids: vec![transactional_id] });
    }
    let topics = names.iter().map(|name| {
        let partition_indexes = vec![0, 1, 2, -1];
        TopicRequest { name: name.clone(), partition_indexes }
    });
    asker.ask_all(&DescribeProducersRequest { topics: topics.collect() });
    asker.ask_all(&ListTransactionsRequest::default());
    for transactional_id_pattern in [None, Some("x.*".into()), Some("(".into())] {
        asker.ask_all(&ListTransactionsRequest {
            state_filters: vec!["Ongoing".into(), "Unknown".into()],
            producer_id_filters: vec![0, -1],
            duration_filter: -1,
            transactional_id_pattern,
        });
    }
}

type Producer<'a> = (&'a Str, i64, i16);

fn add_partitions(asker: &mut Asker, names: &[Str], (id, producer_id, producer_epoch): Producer) {
    let topic = |name: &Str| AddPartitionsToTxnTopic { name: name.clone(), partitions: vec![0, 9] };
    let topics: Vec<_> = names.iter().map(topic).collect();
    asker.ask_all(&AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: id.clone(),
        v3_and_below_producer_id: producer_id,
        v3_and_below_producer_epoch: producer_epoch,
        v3_and_below_topics: topics.clone(),
        ..AddPartitionsToTxnRequest::default()
    });
    let transaction = |verify_only| AddPartitionsToTxnTransaction {
        transactional_id: id.clone(),
        producer_id,
        producer_epoch,
        verify_only,
        topics: topics.clone(),
    };
    let transactions = vec![transaction(true), transaction(false)];
    asker.ask_all(&AddPartitionsToTxnRequest { transactions, ..Default::default() });
}

fn commit_offsets(asker: &mut Asker, names: &[Str], (id, producer_id, producer_epoch): Producer) {
    let partition = |partition_index| TxnOffsetCommitRequestPartition {
        partition_index,
        ..TxnOffsetCommitRequestPartition::default()
    };
    let topics = names.iter().map(|name| TxnOffsetCommitRequestTopic {
        name: name.clone(),
        partitions: vec![partition(0), partition(9)],
        ..Default::default()
    });
    let topics: Vec<_> = topics.collect();
    for group_id in names {
        let transactional_id = id.clone();
        asker.ask_all(&AddOffsetsToTxnRequest {
            transactional_id: transactional_id.clone(),
            producer_id,
            producer_epoch,
            group_id: group_id.clone(),
        });
        asker.ask_all(&TxnOffsetCommitRequest {
            transactional_id,
            group_id: group_id.clone(),
            producer_id,
            producer_epoch,
            topics: topics.clone(),
            ..TxnOffsetCommitRequest::default()
        });
    }
}

fn mark(asker: &mut Asker, names: &[Str], (producer_id, producer_epoch): (i64, i16)) {
    let topics = names
        .iter()
        .map(|name| WritableTxnMarkerTopic { name: name.clone(), partition_indexes: vec![0, 9] });
    let marker = WritableTxnMarker {
        producer_id,
        producer_epoch,
        topics: topics.collect(),
        ..WritableTxnMarker::default()
    };
    asker.ask_all(&WriteTxnMarkersRequest { markers: vec![marker] });
}
