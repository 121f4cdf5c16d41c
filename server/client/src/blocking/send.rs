//! Sends batches to the leaders of their partitions. A batch is only sent again if it is
//! idempotent or its broker has certainly not written it; else the command fails, so that nothing
//! is written twice.

use std::collections::{BTreeMap, BTreeSet};

use corelog_client::ClientError;
use corelog_core::id::{ProducerEpoch, ProducerId};
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::init_producer_id::InitProducerIdRequest;
use corelog_wire::messages::metadata::MetadataRequest;
use corelog_wire::messages::produce::{
    PartitionProduceData, PartitionProduceResponse, ProduceRequest, TopicProduceData,
};

use super::batches::Batch;
use crate::client::{Cluster, Retries, Topic};
use crate::failure::{Failure, check};

const TIMEOUT_MS: i32 = 20_000;

/// When a broker says that it has a batch. The number is the one on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Acks {
    /// When all replicas in sync have it, and for Corelog when it is on disk.
    All = -1,
    /// Never.
    #[value(name = "0")]
    Nobody = 0,
    /// When the leader has it.
    #[value(name = "1")]
    Leader = 1,
}

/// A batch that its broker has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Written {
    pub(super) partition: i32,
    pub(super) records: usize,
    /// Unknown without acknowledgements.
    pub(super) first_offset: Option<i64>,
}

pub(super) struct Sender {
    pub(super) cluster: Cluster,
    pub(super) topic: Topic,
    pub(super) acks: Acks,
    pub(super) is_idempotent: bool,
}

/// The id for idempotent batches. `None` where no leader can change, without `acks=all`, and if the
/// brokers give none to this client.
pub(super) fn producer_id(
    cluster: &mut Cluster,
    acks: Acks,
) -> Result<Option<(ProducerId, ProducerEpoch)>, Failure> {
    if acks != Acks::All || !cluster.has_several_brokers() {
        return Ok(None);
    }
    let result = cluster.retrying(|cluster| {
        let response = cluster.any()?.call(&InitProducerIdRequest::default())?;
        check(response.error_code, None, || "no producer id is available".to_owned())?;
        Ok((ProducerId(response.producer_id), ProducerEpoch(response.producer_epoch)))
    });
    match result {
        Err(Failure::Client(ClientError::Versions { .. })) => Ok(None),
        Err(failure) if failure.has_code(ErrorCode::ClusterAuthorizationFailed) => Ok(None),
        result => result.map(Some),
    }
}

impl Sender {
    /// Sends batches, at most one for each partition, until their brokers have them.
    pub(super) fn send(&mut self, batches: Vec<Batch>) -> Result<Vec<Written>, Failure> {
        let mut retries = Retries::of_records();
        let (mut left, mut written) = (batches, Vec::new());
        while !left.is_empty() {
            let Round { answers, missed, outage } = self.exchange(&left)?;
            let (missed, sent) =
                left.into_iter().partition(|batch| missed.contains(&batch.partition));
            let (again, failure) =
                settle(&self.topic.name, sent, &answers, self.is_idempotent, &mut written)?;
            left = [missed, again].concat();
            if let Some(failure) = failure.or(outage) {
                self.topic = retries.refresh(&mut self.cluster, &self.topic, failure)?;
            }
        }
        Ok(written)
    }

    /// Waits until brokers have seen what was sent without an acknowledgement.
    pub(super) fn finish(&mut self) -> Result<(), Failure> {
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
            let request = request(&self.topic, &batches, self.acks);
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
    fn miss(
        &mut self,
        cluster: &Cluster,
        batches: &[&Batch],
        failure: Failure,
    ) -> Result<(), Failure> {
        if !cluster.is_transient(&failure) {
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

fn request(topic: &Topic, batches: &[&Batch], acks: Acks) -> ProduceRequest {
    let data = |batch: &&Batch| PartitionProduceData {
        index: batch.partition,
        records: Some(batch.bytes.clone()),
    };
    ProduceRequest {
        transactional_id: None,
        acks: acks as i16,
        timeout_ms: TIMEOUT_MS,
        topic_data: vec![TopicProduceData {
            name: topic.wire_name(),
            topic_id: topic.id,
            partition_data: batches.iter().map(data).collect(),
        }],
    }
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
        let code = match answer.error_code {
            ErrorCode::DuplicateSequenceNumber if is_idempotent => ErrorCode::None,
            code => code,
        };
        match check(code, answer.error_message.clone(), what) {
            Ok(()) => written.push(Written {
                partition: batch.partition,
                records: batch.records,
                first_offset: (answer.base_offset >= 0).then_some(answer.base_offset),
            }),
            Err(refused) if certainly_not_written(code) || is_idempotent && code.retriable() => {
                again.push(batch);
                failure = Some(refused);
            }
            Err(refused) => return Err(refused),
        }
    }
    Ok((again, failure))
}

fn certainly_not_written(code: ErrorCode) -> bool {
    use ErrorCode::{NetworkException, NotEnoughReplicasAfterAppend, RequestTimedOut};
    let uncertain = [NetworkException, NotEnoughReplicasAfterAppend, RequestTimedOut];
    code.retriable() && !uncertain.contains(&code)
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
