//! The mock's one transactional id and one group, and the records that its topic refuses.

use bytes::Bytes;
use corelog_base::record::{BatchHeader, Codec, Records};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::end_txn::{EndTxnRequest, EndTxnResponse};
use corelog_wire::messages::init_producer_id::InitProducerIdResponse;
use corelog_wire::messages::offset_fetch::*;
use corelog_wire::messages::produce::*;
use corelog_wire::messages::txn_offset_commit::*;
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use super::State;

const PRODUCER_ID: i64 = 1000;

#[derive(Default)]
pub(crate) struct Transactions {
    epoch: i16,
    /// The epochs of the committed transactions.
    pub(crate) committed: Vec<i16>,
    /// The offset in the open transaction.
    pending: Option<(i64, Option<Str>)>,
    offset: Option<(i64, Option<Str>)>,
}

fn values(header: &BatchHeader, batch: &Bytes) -> Vec<Vec<u8>> {
    let records = Records::open(header, batch, 1 << 30).expect("records");
    let values = records.iter().map(|one| one.expect("a record").value.expect("a value").to_vec());
    values.collect()
}

impl Transactions {
    /// The value `named` is invalid, and the response lists it. `unnamed` is invalid, and `plain`
    /// is so in a compressed batch.
    pub(super) fn refusal(&self, data: &PartitionProduceData) -> Option<PartitionProduceResponse> {
        let batch = data.records.as_ref().expect("a batch");
        let header = BatchHeader::parse(batch).expect("a header");
        assert!(header.is_transactional() && header.producer_id.0 == PRODUCER_ID);
        let values = values(&header, batch);
        let has = |wanted: &[u8]| values.iter().any(|value| value == wanted);
        let is_compressed = header.codec() != Ok(Codec::None);
        let error_code = if header.producer_epoch.0 != self.epoch {
            ErrorCode::InvalidProducerEpoch
        } else if has(b"named") || has(b"unnamed") || is_compressed && has(b"plain") {
            ErrorCode::InvalidRecord
        } else {
            return None;
        };
        let mut refusal =
            PartitionProduceResponse { index: data.index, error_code, ..Default::default() };
        for (batch_index, value) in (0..).zip(&values) {
            if value == b"named" {
                let batch_index_error_message = Some("no schema".into());
                let named = BatchIndexAndErrorMessage { batch_index, batch_index_error_message };
                refusal.record_errors.push(named);
            }
        }
        Some(refusal)
    }
}

impl State {
    /// The values that committed transactions have written to a partition.
    pub(crate) fn committed_values(&self, partition: i32) -> Vec<Vec<u8>> {
        let log = self.logs.get(&partition).into_iter().flatten();
        let epochs = &self.transactions.committed;
        let committed = log.filter(|(header, _)| epochs.contains(&header.producer_epoch.0));
        committed.flat_map(|(header, batch)| values(header, batch)).collect()
    }

    /// The error that comes before all others: the script's, or that of the wrong broker or topic.
    fn first_error(&self, node: i32, topic: Uuid, scripted: ErrorCode) -> ErrorCode {
        match scripted {
            ErrorCode::None if node != self.coordinator => ErrorCode::NotCoordinator,
            ErrorCode::None if topic != self.topic_id() => ErrorCode::UnknownTopicId,
            code => code,
        }
    }

    pub(super) fn fence(&mut self, node: i32, scripted: ErrorCode) -> InitProducerIdResponse {
        let error_code = self.first_error(node, self.topic_id(), scripted);
        if error_code == ErrorCode::None {
            self.transactions.epoch += 1;
            self.transactions.pending = None;
        }
        let (producer_id, producer_epoch) = (PRODUCER_ID, self.transactions.epoch);
        InitProducerIdResponse { error_code, producer_id, producer_epoch, ..Default::default() }
    }

    pub(super) fn add_offset(
        &mut self,
        node: i32,
        request: &TxnOffsetCommitRequest,
        scripted: ErrorCode,
    ) -> TxnOffsetCommitResponse {
        let wanted = &request.topics[0].partitions[0];
        assert_eq!((request.generation_id, wanted.committed_leader_epoch), (-1, -1));
        let is_fenced = request.producer_epoch != self.transactions.epoch;
        let error_code = match self.first_error(node, request.topics[0].topic_id, scripted) {
            ErrorCode::None if is_fenced => ErrorCode::InvalidProducerEpoch,
            code => code,
        };
        if error_code == ErrorCode::None {
            let offset = (wanted.committed_offset, wanted.committed_metadata.clone());
            self.transactions.pending = Some(offset);
        }
        let partitions = vec![TxnOffsetCommitResponsePartition { partition_index: 0, error_code }];
        let topics = vec![TxnOffsetCommitResponseTopic { partitions, ..Default::default() }];
        TxnOffsetCommitResponse { topics, ..Default::default() }
    }

    pub(super) fn commit(
        &mut self,
        node: i32,
        request: &EndTxnRequest,
        scripted: ErrorCode,
    ) -> EndTxnResponse {
        assert!(request.committed);
        let mut error_code = self.first_error(node, self.topic_id(), scripted);
        let (own, epoch) = (&mut self.transactions, request.producer_epoch);
        if error_code == ErrorCode::None && epoch == own.epoch {
            own.offset = Some(own.pending.take().expect("the transaction is open"));
            own.committed.push(epoch);
            own.epoch += 1;
        }
        let is_committed = own.committed.contains(&epoch) && own.epoch == epoch + 1;
        if error_code == ErrorCode::None && !is_committed {
            error_code = ErrorCode::ProducerFenced;
        }
        let (producer_id, producer_epoch) = (PRODUCER_ID, own.epoch);
        EndTxnResponse { error_code, producer_id, producer_epoch, ..Default::default() }
    }

    pub(super) fn offset(
        &self,
        node: i32,
        request: &OffsetFetchRequest,
        scripted: ErrorCode,
    ) -> OffsetFetchResponse {
        let topic = request.groups[0].topics.as_ref().expect("a topic")[0].topic_id;
        let is_unstable = request.require_stable && self.transactions.pending.is_some();
        let (of_group, error_code) = match self.first_error(node, topic, scripted) {
            ErrorCode::None if is_unstable => (ErrorCode::None, ErrorCode::UnstableOffsetCommit),
            ErrorCode::UnknownTopicId => (ErrorCode::None, ErrorCode::UnknownTopicId),
            code => (code, ErrorCode::None),
        };
        let (committed_offset, metadata) = self.transactions.offset.clone().unwrap_or((-1, None));
        let partitions = vec![OffsetFetchResponsePartition {
            committed_offset,
            metadata,
            error_code,
            ..Default::default()
        }];
        let topics = vec![OffsetFetchResponseTopics { partitions, ..Default::default() }];
        let group = OffsetFetchResponseGroup { topics, error_code: of_group, ..Default::default() };
        OffsetFetchResponse { groups: vec![group], ..Default::default() }
    }
}
