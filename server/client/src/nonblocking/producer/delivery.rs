//! The records of one call on their way: which batch is next, and what a response means for it.

mod transaction;

use std::collections::BTreeMap;

use corelog_base::id::Timestamp;
use corelog_base::record::{Codec, NewRecord};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::produce::PartitionProduceResponse;

use crate::escape::Escaped;
use crate::failure::Failure;
use crate::nonblocking::error::Error;
use crate::nonblocking::record::{Produced, ProducerRecord};
use crate::produce::{Batch, Batches, Partitioner, Verdict, record_len, verdict};

/// What became of one attempt to send a batch.
#[derive(Clone, Debug)]
pub(super) enum Outcome {
    Answered(PartitionProduceResponse),
    NotSent(Error),
    /// Sent, but without a response.
    Lost(Error),
}

/// What the outcomes of a round demand.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Round {
    /// Some records have got their result.
    pub(super) has_progress: bool,
    pub(super) must_retry: bool,
    /// A batch is to be repeated for another cause than a transaction that is still ending.
    pub(super) doubts_leaders: bool,
    /// A broker does not accept the sequences of this producer id.
    pub(super) needs_new_id: bool,
}

/// The records of one partition that have no result yet.
#[derive(Debug)]
struct Lane {
    /// Indexes of records, in order; those before `done` have their results.
    records: Vec<usize>,
    done: usize,
    /// The most records in a batch. It halves when a batch is split, and doubles when one is
    /// written, so that one large record does not slow down all behind it.
    most: usize,
    /// The codec with which the first record has its second try, alone.
    second_codec: Option<Codec>,
    /// The batch of the first records, which is repeated byte for byte.
    batch: Option<Batch>,
    /// Whether an attempt may have written that batch.
    is_in_doubt: bool,
    /// Why the last attempt has failed.
    error: Option<Error>,
}

pub(super) struct Delivery<'a> {
    topic: &'a str,
    records: &'a [ProducerRecord],
    now: i64,
    codec: Codec,
    is_transactional: bool,
    /// Why the transaction must not be committed.
    failure: Option<Error>,
    lanes: BTreeMap<i32, Lane>,
    results: Vec<Option<Result<Produced, Error>>>,
    /// Whether the brokers certainly expect the producer's next sequences.
    is_certain: bool,
}

impl<'a> Delivery<'a> {
    /// `now` is the timestamp of records without one.
    pub(super) fn new(
        topic: &'a str,
        records: &'a [ProducerRecord],
        partitioner: &Partitioner,
        now: i64,
    ) -> Delivery<'a> {
        Delivery::choosing(topic, records, now, |one| partitioner.partition(one.key.as_deref()))
    }

    /// `choose` gives a partition to each record that names none.
    fn choosing(
        topic: &'a str,
        records: &'a [ProducerRecord],
        now: i64,
        mut choose: impl FnMut(&ProducerRecord) -> i32,
    ) -> Delivery<'a> {
        let mut lanes: BTreeMap<i32, Lane> = BTreeMap::new();
        for (index, record) in records.iter().enumerate() {
            let lane = lanes.entry(record.partition.unwrap_or_else(|| choose(record)));
            lane.or_insert_with(Lane::new).records.push(index);
        }
        Delivery {
            topic,
            records,
            now,
            codec: Codec::None,
            is_transactional: false,
            failure: None,
            lanes,
            results: vec![None; records.len()],
            is_certain: true,
        }
    }

    pub(super) fn is_done(&self) -> bool {
        self.lanes.is_empty() || self.failure.is_some()
    }

    /// The batches to send, at most one of each partition: those to repeat, and new ones.
    pub(super) fn next_round(&mut self, batches: &mut Batches) -> Result<Vec<Batch>, Error> {
        let mut headers = Vec::new();
        for (partition, lane) in self.lanes.iter().filter(|(_, lane)| lane.batch.is_none()) {
            batches.set_codec(lane.second_codec.unwrap_or(self.codec));
            for index in lane.records[lane.done..].iter().take(lane.most) {
                let record = &self.records[*index];
                headers.clear();
                let own = record.headers.iter();
                headers.extend(own.map(|(name, value)| (name.as_str(), value.as_deref())));
                let record = NewRecord {
                    timestamp: Timestamp(record.timestamp.unwrap_or(self.now)),
                    key: record.key.as_deref(),
                    value: record.value.as_deref(),
                    headers: &headers,
                };
                if !batches.has_room(*partition, record_len(&record)) {
                    break;
                }
                batches.add(*partition, record);
            }
        }
        let built = batches.take().inspect_err(|_| self.is_certain = false);
        for batch in
            built.map_err(|why| Error::kafka(ErrorCode::MessageTooLarge, why.to_string()))?
        {
            let lane = self.lanes.get_mut(&batch.partition).expect("a lane has filled the batch");
            lane.batch = Some(batch);
        }
        Ok(self.lanes.values().filter_map(|lane| lane.batch.clone()).collect())
    }

    /// Takes the outcomes of the batches of the last round.
    pub(super) fn settle(&mut self, outcomes: Vec<(i32, Outcome)>, batches: &mut Batches) -> Round {
        let mut round = Round::default();
        for (partition, outcome) in outcomes {
            let mut lane = self.lanes.remove(&partition).expect("only lanes have batches");
            let batch = lane.batch.take().expect("only batches have outcomes");
            let done = lane.done;
            lane.is_in_doubt |= leaves_doubt(&outcome);
            let mut next = step(&outcome, batch.is_idempotent(), lane.is_in_doubt, batch.records);
            if self.is_transactional {
                next = self.step_in_transaction(next, &lane, &batch, &outcome);
            }
            match next {
                Step::Written => self.written(&mut lane, &batch, &outcome),
                Step::Repeat => {
                    let error = self.error(partition, &outcome);
                    round.doubts_leaders |= error.code() != Some(ErrorCode::ConcurrentTransactions);
                    (lane.error, lane.batch, round.must_retry) = (Some(error), Some(batch), true);
                }
                Step::Split => {
                    batches.rewind(&batch);
                    lane.most = batch.records / 2;
                }
                Step::Recode(codec) => {
                    batches.rewind(&batch);
                    (lane.most, lane.second_codec) = (1, Some(codec));
                }
                Step::Sift => {
                    batches.rewind(&batch);
                    self.sift(&mut lane, &batch, &outcome);
                }
                Step::Fail => self.failure = Some(self.error(partition, &outcome)),
                Step::Renew => {
                    lane.error = Some(self.error(partition, &outcome));
                    (round.needs_new_id, round.must_retry) = (true, true);
                }
                Step::Refuse => {
                    batches.rewind(&batch);
                    self.refused(&mut lane, &batch, &outcome);
                }
                Step::Abandon => {
                    let error = self.error(partition, &outcome);
                    lane.batch = Some(batch);
                    self.abandon(&mut lane, &error);
                }
            }
            round.has_progress |= lane.done > done;
            if lane.done < lane.records.len() {
                self.lanes.insert(partition, lane);
            }
        }
        round
    }

    /// The result of each record, and whether the producer id can be used again. Records without a
    /// result fail with `stopped`, or else with the last error of their partition.
    pub(super) fn finish(
        mut self,
        stopped: Option<&Error>,
    ) -> (Vec<Result<Produced, Error>>, bool) {
        for mut lane in std::mem::take(&mut self.lanes).into_values() {
            let error = stopped.cloned().or(lane.error.take()).unwrap_or_else(late);
            self.abandon(&mut lane, &error);
            self.is_certain = false;
        }
        let results = self.results.into_iter().map(|one| one.expect("every lane has ended"));
        (results.collect(), self.is_certain)
    }

    fn written(&mut self, lane: &mut Lane, batch: &Batch, outcome: &Outcome) {
        let Outcome::Answered(answer) = outcome else { unreachable!("only a response confirms") };
        lane.most = lane.most.saturating_mul(2);
        let is_append_time = answer.log_append_time_ms >= 0;
        for (delta, index) in (0..).zip(lane.advance(batch.records)) {
            let own = self.records[*index].timestamp.unwrap_or(self.now);
            let has_offset = answer.base_offset >= 0;
            self.results[*index] = Some(Ok(Produced {
                partition: batch.partition,
                offset: if has_offset { answer.base_offset.saturating_add(delta) } else { -1 },
                timestamp: if is_append_time { answer.log_append_time_ms } else { own },
                is_append_time,
            }));
        }
    }

    /// A record that the broker names gets the broker's message about that record.
    fn refused(&mut self, lane: &mut Lane, batch: &Batch, outcome: &Outcome) {
        let mut common = self.error(batch.partition, outcome);
        let mut named = BTreeMap::new();
        if let Outcome::Answered(answer) = outcome {
            for one in &answer.record_errors {
                let text = one.batch_index_error_message.as_deref();
                let error = text.map(|text| Error::kafka(answer.error_code, text.to_owned()));
                named.insert(one.batch_index, error.unwrap_or_else(|| common.clone()));
            }
            if !named.is_empty() {
                let text =
                    "the record was not written, because another one in its batch is invalid";
                common = Error::kafka(answer.error_code, text.to_owned());
            }
        }
        for (at, index) in (0..).zip(lane.advance(batch.records)) {
            self.results[*index] = Some(Err(named.remove(&at).unwrap_or_else(|| common.clone())));
        }
    }

    /// Fails the rest of a lane: no record may overtake a batch that is perhaps written later.
    fn abandon(&mut self, lane: &mut Lane, error: &Error) {
        self.is_certain = false;
        if let Some(batch) = lane.batch.take().filter(|_| lane.is_in_doubt) {
            let unknown = Error::Timeout(format!("the record may have been written: {error}"));
            for index in lane.advance(batch.records) {
                self.results[*index] = Some(Err(unknown.clone()));
            }
        }
        for index in lane.advance(lane.records.len() - lane.done) {
            self.results[*index] = Some(Err(error.clone()));
        }
    }

    fn error(&self, partition: i32, outcome: &Outcome) -> Error {
        match outcome {
            Outcome::NotSent(error) | Outcome::Lost(error) => error.clone(),
            Outcome::Answered(answer) => Error::from(Failure::Refused {
                what: format!("partition {partition} of `{}`", Escaped(self.topic)),
                code: answer.error_code,
                message: answer.error_message.clone(),
            }),
        }
    }
}

impl Lane {
    fn new() -> Lane {
        Lane {
            records: Vec::new(),
            done: 0,
            most: usize::MAX,
            second_codec: None,
            batch: None,
            is_in_doubt: false,
            error: None,
        }
    }

    /// The indexes of the next `count` records, which are to get their results.
    fn advance(&mut self, count: usize) -> &[usize] {
        (self.is_in_doubt, self.error, self.second_codec) = (false, None, None);
        self.done += count;
        &self.records[self.done - count..self.done]
    }
}

/// What to do with a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Written,
    /// Send the same bytes again.
    Repeat,
    /// Send its records in smaller batches.
    Split,
    /// Send its only record with this codec.
    Recode(Codec),
    /// Fail the records that the response names, and send the others again.
    Sift,
    /// Fail the whole transaction.
    Fail,
    /// Send its records under a new producer id.
    Renew,
    /// Fail its records, and go on with the next ones.
    Refuse,
    /// Fail its records and all later ones of the partition.
    Abandon,
}

fn step(outcome: &Outcome, is_idempotent: bool, is_in_doubt: bool, records: usize) -> Step {
    let may_repeat = is_idempotent || !is_in_doubt;
    let code = match outcome {
        Outcome::Answered(answer) => answer.error_code,
        Outcome::NotSent(error) | Outcome::Lost(error) => {
            return match error.is_retriable() {
                true if may_repeat => Step::Repeat,
                _ if is_in_doubt => Step::Abandon,
                _ => Step::Refuse,
            };
        }
    };
    match verdict(code, is_idempotent) {
        Verdict::Written => Step::Written,
        Verdict::Again if may_repeat => Step::Repeat,
        _ if is_in_doubt => Step::Abandon,
        _ if is_idempotent && disowns_producer(code) => Step::Renew,
        _ if records > 1 && is_too_large(code) => Step::Split,
        _ => Step::Refuse,
    }
}

/// Whether the batch may be in the log without a confirmation. A leader that is deposed while it
/// waits for its followers responds with NOT_LEADER_OR_FOLLOWER, too.
fn leaves_doubt(outcome: &Outcome) -> bool {
    use ErrorCode::{
        ConcurrentTransactions, CorruptMessage, NotEnoughReplicas, UnknownServerError,
        UnknownTopicId, UnknownTopicOrPartition,
    };
    match outcome {
        Outcome::NotSent(_) => false,
        Outcome::Lost(_) => true,
        Outcome::Answered(answer) => match answer.error_code {
            ConcurrentTransactions | CorruptMessage | NotEnoughReplicas => false,
            UnknownTopicId | UnknownTopicOrPartition => false,
            code => code.retriable() || code == UnknownServerError,
        },
    }
}

fn late() -> Error {
    Error::Timeout("the time was up before the record was sent".to_owned())
}

fn disowns_producer(code: ErrorCode) -> bool {
    use ErrorCode::{InvalidProducerEpoch, OutOfOrderSequenceNumber, UnknownProducerId};
    matches!(code, InvalidProducerEpoch | OutOfOrderSequenceNumber | UnknownProducerId)
}

fn is_too_large(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge)
}

#[cfg(test)]
mod tests;
