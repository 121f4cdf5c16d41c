//! A delivery within a transaction: a refused batch is narrowed down to the records that are at
//! fault, and any other failure is that of the whole transaction.
//!
//! A broker refuses such a batch before it looks at the sequence, and no later batch of the
//! partition is in flight. So the next batch takes the sequence of the refused one.

use corelog_base::record::Codec;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::produce::PartitionProduceResponse;

use super::{Delivery, Lane, Outcome, Step, is_too_large, late};
use crate::nonblocking::error::Error;
use crate::nonblocking::record::{ProducerRecord, Refused};
use crate::produce::{Batch, Partitioner, RECORD_OVERHEAD};

/// Bytes of records without a key that go to one partition before the next has its turn. Each
/// further partition costs a marker.
const RUN_BYTES: usize = 64 << 10;

impl<'a> Delivery<'a> {
    /// `now` is the timestamp of records without one.
    pub(crate) fn in_transaction(
        topic: &'a str,
        records: &'a [ProducerRecord],
        mut partitioner: Partitioner,
        codec: Codec,
        now: i64,
    ) -> Delivery<'a> {
        let mut run = 0;
        let delivery = Delivery::choosing(topic, records, now, |record| {
            if record.key.is_none() {
                if run >= RUN_BYTES {
                    partitioner.next_batch();
                    run = 0;
                }
                run += RECORD_OVERHEAD + record.value.as_ref().map_or(0, |value| value.len());
            }
            partitioner.partition(record.key.as_deref())
        });
        Delivery { codec, is_transactional: true, ..delivery }
    }

    /// The records that were refused for their own sake, if all others are written.
    pub(crate) fn into_refused(self) -> Result<Vec<Refused>, Error> {
        if let Some(error) = self.failure {
            return Err(error);
        }
        if !self.lanes.is_empty() {
            return Err(self.lanes.into_values().find_map(|lane| lane.error).unwrap_or_else(late));
        }
        let refused = self.results.iter().enumerate().filter_map(|(index, result)| match result {
            Some(Err(error)) => Some(Refused { index, reason: error.to_string() }),
            _ => None,
        });
        Ok(refused.collect())
    }

    /// What takes the place of the step for a batch outside a transaction. The refusal of a batch
    /// in doubt is a failure, because an earlier attempt may have passed.
    pub(super) fn step_in_transaction(
        &self,
        plain: Step,
        lane: &Lane,
        batch: &Batch,
        outcome: &Outcome,
    ) -> Step {
        let answer = match (plain, outcome) {
            (Step::Written | Step::Repeat, _) => return plain,
            (Step::Split | Step::Refuse, Outcome::Answered(answer)) => answer,
            _ => return Step::Fail,
        };
        match answer.error_code {
            code if !blames_records(code) => Step::Fail,
            _ if named(answer, batch.records).next().is_some() => Step::Sift,
            _ if batch.records > 1 => Step::Split,
            _ if lane.second_codec.is_some() => Step::Refuse,
            code if is_too_large(code) => Step::Recode(Codec::Zstd),
            // `max.decompressed.message.bytes` limits only the records of compressed batches.
            ErrorCode::InvalidRecord if self.codec != Codec::None => Step::Recode(Codec::None),
            _ => Step::Refuse,
        }
    }

    /// Takes the records that the response names out of their lane.
    pub(super) fn sift(&mut self, lane: &mut Lane, batch: &Batch, outcome: &Outcome) {
        let Outcome::Answered(answer) = outcome else { unreachable!("only a response names") };
        for (at, text) in named(answer, batch.records) {
            let error = match text {
                Some(text) => Error::kafka(answer.error_code, text.to_owned()),
                None => self.error(batch.partition, outcome),
            };
            self.results[lane.records[lane.done + at]] = Some(Err(error));
        }
        lane.records.retain(|index| self.results[*index].is_none());
        (lane.done, lane.error, lane.second_codec) = (0, None, None);
    }
}

/// Whether other records would have been accepted. A failed schema validation is INVALID_RECORD.
/// A mirrored topic, a full disk and schemas that cannot be read have other codes.
fn blames_records(code: ErrorCode) -> bool {
    is_too_large(code) || matches!(code, ErrorCode::InvalidRecord | ErrorCode::InvalidTimestamp)
}

/// The places and messages of the invalid ones among a batch's `count` records, as far as the
/// response lists them.
fn named(
    answer: &PartitionProduceResponse,
    count: usize,
) -> impl Iterator<Item = (usize, Option<&str>)> {
    answer.record_errors.iter().filter_map(move |one| {
        let at = usize::try_from(one.batch_index).ok().filter(|at| *at < count)?;
        Some((at, one.batch_index_error_message.as_deref()))
    })
}
