//! The refusal of a batch before it reaches the engine.

use corelog_core::record::Invalid;
use corelog_wire::messages::produce::{BatchIndexAndErrorMessage, PartitionProduceResponse};
use corelog_wire::text::Str;

use crate::translate::{self, ApiError};

/// Memory for one rejected record, before and after it is encoded.
pub(crate) const REJECTION: usize = 1_024;

/// The error of a batch, as the response has it.
pub(crate) struct RefusedBatch {
    pub(crate) error: ApiError,
    pub(crate) records: Vec<BatchIndexAndErrorMessage>,
    /// Kafka's log would have refused it, and told its start (`ReplicaManager.appendToLocalLog`).
    pub(crate) tells_start: bool,
}

impl RefusedBatch {
    pub(crate) fn write_to(self, answer: &mut PartitionProduceResponse) {
        answer.error_code = self.error.code;
        answer.error_message = self.error.message;
        answer.record_errors = self.records;
    }
}

impl From<ApiError> for RefusedBatch {
    fn from(error: ApiError) -> RefusedBatch {
        RefusedBatch { error, records: Vec::new(), tells_start: false }
    }
}

impl From<&Invalid> for RefusedBatch {
    fn from(invalid: &Invalid) -> RefusedBatch {
        let rejections = match invalid {
            Invalid::Rejected(rejections) | Invalid::RejectedTimestamp(rejections) => {
                rejections.as_slice()
            }
            _ => &[],
        };
        let records = rejections.iter().map(|rejection| BatchIndexAndErrorMessage {
            batch_index: rejection.index as i32,
            batch_index_error_message: Some(Str::from(rejection.rule.to_string())),
        });
        let tells_start = matches!(
            invalid,
            Invalid::BaseOffset(_)
                | Invalid::UnknownCodec(_)
                | Invalid::Header(_)
                | Invalid::Records(_)
                | Invalid::RecordTooLarge { .. }
                | Invalid::Rejected(_)
                | Invalid::RejectedTimestamp(_)
        );
        RefusedBatch { error: translate::invalid(invalid), records: records.collect(), tells_start }
    }
}
