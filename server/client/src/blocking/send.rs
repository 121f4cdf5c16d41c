//! Sends batches to the leaders of their partitions. A batch is only sent again if it is
//! idempotent or its broker has certainly not written it; else the command fails, so that nothing
//! is written twice.

use std::collections::{BTreeMap, BTreeSet};

use corelog_base::id::{ProducerEpoch, ProducerId};
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::init_producer_id::InitProducerIdRequest;
use corelog_wire::messages::metadata::MetadataRequest;
use corelog_wire::messages::produce::PartitionProduceResponse;

use super::cluster::Cluster;
use super::retries::Retries;
use crate::error::ClientError;
use crate::failure::{Cause, Failure, Fault, check};
use crate::produce::{Acks, Batch, Verdict, request, verdict};
use crate::retry::is_transient;
use crate::topic::Topic;

const TIMEOUT_MS: i32 = 20_000;

/// A batch that its broker has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    /// Where it is.
    pub partition: i32,
    /// How many records it has.
    pub records: usize,
    /// Unknown without acknowledgements.
    pub first_offset: Option<i64>,
}

/// Sends the batches of one topic.
pub struct Sender<E = Failure> {
    /// The brokers.
    pub cluster: Cluster<E>,
    /// With the leaders known so far.
    pub topic: Topic,
    /// For all batches.
    pub acks: Acks,
    /// Whether the batches have a producer id.
    pub is_idempotent: bool,
}

/// The id for idempotent batches. `None` where no leader can change, without `acks=all`, and if the
/// brokers give none to this client.
pub fn producer_id<E: Fault>(
    cluster: &mut Cluster<E>,
    acks: Acks,
) -> Result<Option<(ProducerId, ProducerEpoch)>, E> {
    if acks != Acks::All || !cluster.has_several_brokers() {
        return Ok(None);
    }
    let result = new_producer_id(cluster);
    match result.as_ref().err().map(Fault::cause) {
        Some(Cause::Client(ClientError::Versions { .. })) => Ok(None),
        Some(Cause::Code(ErrorCode::ClusterAuthorizationFailed)) => Ok(None),
        _ => result.map(Some),
    }
}

/// The id of a new idempotent producer.
pub fn new_producer_id<E: Fault>(
    cluster: &mut Cluster<E>,
) -> Result<(ProducerId, ProducerEpoch), E> {
    cluster.retrying(|cluster| {
        let response = cluster.any()?.call(&InitProducerIdRequest::default())?;
        check(response.error_code, None, || "no producer id is available".to_owned())?;
        Ok((ProducerId(response.producer_id), ProducerEpoch(response.producer_epoch)))
    })
}

impl<E: Fault> Sender<E> {
    /// Sends batches, at most one for each partition, until their brokers have them.
    pub fn send(&mut self, batches: Vec<Batch>) -> Result<Vec<Written>, E> {
        let mut retries = Retries::of_records(&self.cluster);
        let (mut left, mut written) = (batches, Vec::new());
        while !left.is_empty() {
            let Round { answers, missed, outage } = self.exchange(&left)?;
            let (missed, sent) =
                left.into_iter().partition(|batch| missed.contains(&batch.partition));
            let (again, failure) =
                settle(&self.topic.name, sent, &answers, self.is_idempotent, &mut written)?;
            left = [missed, again].concat();
            if let Some(failure) = failure.or(outage) {
                self.topic = retries.refresh(&mut self.cluster, &self.topic, failure.into())?;
            }
        }
        Ok(written)
    }

    /// Waits until brokers have seen what was sent without an acknowledgement.
    pub fn finish(&mut self) -> Result<(), E> {
        if self.acks != Acks::Nobody {
            return Ok(());
        }
        let leaders: BTreeSet<i32> =
            self.topic.partitions.iter().filter_map(|partition| partition.leader).collect();
        for leader in leaders {
            let Some(broker) = self.cluster.connected(leader) else { continue };
            // Requests of a connection are worked on in order.
            let nothing = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
            broker.call(&nothing)?;
        }
        Ok(())
    }

    /// One request to each leader, all at once; the answers by partition.
    fn exchange(&mut self, batches: &[Batch]) -> Result<Round, Failure> {
        let mut round = Round::default();
        let mut leaders: BTreeMap<i32, Vec<&Batch>> = BTreeMap::new();
        for batch in batches {
            match self.topic.leader(batch.partition) {
                Ok(leader) => leaders.entry(leader).or_default().push(batch),
                Err(failure) => round.miss(&self.cluster, &[batch], failure)?,
            }
        }
        let mut sent = Vec::new();
        for (leader, batches) in leaders {
            let request = request(&self.topic, &batches, self.acks, TIMEOUT_MS);
            // A request that was not sent completely has no effect.
            let pending = self.cluster.broker(leader).and_then(|broker| {
                // Reconnecting is not enough: with `acks=0`, a former leader refuses by closing.
                broker.check_open(ApiKey::Produce)?;
                match self.acks {
                    Acks::Nobody => broker.send_one_way(&request).map(|()| None),
                    Acks::Leader | Acks::All => broker.send(&request).map(Some),
                }
            });
            match pending {
                Ok(Some(pending)) => sent.push((leader, batches, pending)),
                Ok(None) => round.answers.extend(
                    batches.iter().map(|batch| (batch.partition, no_answer(batch.partition))),
                ),
                Err(error) => round.miss(&self.cluster, &batches, error.into())?,
            }
        }
        for (leader, batches, pending) in sent {
            match self.cluster.broker(leader)?.receive(pending) {
                Ok(response) => {
                    let topics = response.responses.into_iter();
                    let partitions = topics.flat_map(|topic| topic.partition_responses);
                    round.answers.extend(partitions.map(|answer| (answer.index, answer)));
                }
                Err(error) if self.is_idempotent => {
                    round.miss(&self.cluster, &batches, error.into())?
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(round)
    }
}

/// The results of one request to each leader.
#[derive(Default)]
struct Round {
    answers: Answers,
    /// Partitions without a response, whose batches are to be sent again.
    missed: BTreeSet<i32>,
    /// The reason for the last of them.
    outage: Option<Failure>,
}

impl Round {
    fn miss<E: Fault>(
        &mut self,
        cluster: &Cluster<E>,
        batches: &[&Batch],
        failure: Failure,
    ) -> Result<(), Failure> {
        if !is_transient(failure.cause(), cluster.has_several_brokers()) {
            return Err(failure);
        }
        self.missed.extend(batches.iter().map(|batch| batch.partition));
        self.outage = Some(failure);
        Ok(())
    }
}

type Answers = BTreeMap<i32, PartitionProduceResponse>;

/// What stands for the answer to a batch that is not acknowledged.
fn no_answer(partition: i32) -> PartitionProduceResponse {
    PartitionProduceResponse { index: partition, base_offset: -1, ..Default::default() }
}

/// Notes what was written; the batches to send again, and why the last of them was refused.
fn settle(
    topic: &str,
    batches: Vec<Batch>,
    answers: &Answers,
    is_idempotent: bool,
    written: &mut Vec<Written>,
) -> Result<(Vec<Batch>, Option<Failure>), Failure> {
    let (mut again, mut failure) = (Vec::new(), None);
    for batch in batches {
        let what = || format!("partition {} of `{topic}`", batch.partition);
        let answer =
            answers.get(&batch.partition).ok_or_else(|| Failure::NoAnswer { what: what() })?;
        let (code, message) = (answer.error_code, answer.error_message.clone());
        match verdict(code, is_idempotent) {
            Verdict::Written => written.push(Written {
                partition: batch.partition,
                records: batch.records,
                first_offset: (answer.base_offset >= 0).then_some(answer.base_offset),
            }),
            Verdict::Again => {
                failure = Some(Failure::Refused { what: what(), code, message });
                again.push(batch);
            }
            Verdict::Refused => return Err(Failure::Refused { what: what(), code, message }),
        }
    }
    Ok((again, failure))
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn batch(partition: i32) -> Batch {
        Batch { partition, records: 2, bytes: Bytes::new() }
    }

    fn answer(partition: i32, error_code: ErrorCode) -> (i32, PartitionProduceResponse) {
        let answer = PartitionProduceResponse {
            index: partition,
            error_code,
            base_offset: 7,
            ..Default::default()
        };
        (partition, answer)
    }

    #[test]
    fn what_was_refused_for_now_is_sent_again() {
        let answers =
            [answer(0, ErrorCode::None), answer(1, ErrorCode::NotLeaderOrFollower)].into();
        let mut written = Vec::new();
        let (again, failure) =
            settle("t", vec![batch(0), batch(1)], &answers, false, &mut written).expect("goes on");
        assert_eq!(written, [Written { partition: 0, records: 2, first_offset: Some(7) }]);
        assert_eq!(again.len(), 1);
        assert_eq!(again[0].partition, 1);
        let failure = failure.expect("a reason").to_string();
        assert!(failure.starts_with("partition 1 of `t`: "), "{failure}");
    }

    #[test]
    fn what_may_be_written_is_not_sent_again() {
        for (code, goes_on) in [
            (ErrorCode::MessageTooLarge, false),
            (ErrorCode::RequestTimedOut, false),
            (ErrorCode::NotEnoughReplicasAfterAppend, false),
            (ErrorCode::NotEnoughReplicas, true),
            (ErrorCode::KafkaStorageError, true),
        ] {
            let settled =
                settle("t", vec![batch(0)], &[answer(0, code)].into(), false, &mut Vec::new());
            assert_eq!(settled.is_ok(), goes_on, "{code:?}");
        }
        let silent = settle("t", vec![batch(0)], &Answers::new(), false, &mut Vec::new());
        assert!(matches!(silent, Err(Failure::NoAnswer { .. })));
    }

    #[test]
    fn an_idempotent_batch_is_sent_again_unless_it_is_refused_for_good() {
        // Batches to send again, and written ones.
        for (code, expected) in [
            (ErrorCode::RequestTimedOut, Some((1, 0))),
            (ErrorCode::NotEnoughReplicasAfterAppend, Some((1, 0))),
            (ErrorCode::DuplicateSequenceNumber, Some((0, 1))),
            (ErrorCode::OutOfOrderSequenceNumber, None),
            (ErrorCode::MessageTooLarge, None),
        ] {
            let mut written = Vec::new();
            let settled =
                settle("t", vec![batch(0)], &[answer(0, code)].into(), true, &mut written);
            assert_eq!(
                settled.ok().map(|(again, _)| (again.len(), written.len())),
                expected,
                "{code:?}"
            );
        }
    }

    #[test]
    fn an_offset_that_nobody_told_is_unknown() {
        let mut written = Vec::new();
        let answers = [(0, no_answer(0))].into();
        settle("t", vec![batch(0)], &answers, false, &mut written).expect("written");
        assert_eq!(written[0].first_offset, None);
    }
}
