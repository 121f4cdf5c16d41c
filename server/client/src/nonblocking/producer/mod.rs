//! Writes records, idempotently and without lingering.
//!
//! A call borrows one producer id of its identity, and has at most one batch of each partition in
//! flight. Only a call that knows the fate of every batch gives the id back; a call that is
//! cancelled does not.

mod delivery;
mod transactional;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use corelog_base::id::{ProducerEpoch, ProducerId};
use corelog_base::record::Codec;
use corelog_security::clock::now_ms;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use corelog_wire::text::Str;
use futures_util::future::join_all;
use tokio::time::Instant;

use super::client::Client;
use super::connector::Broker;
use super::error::Error;
use super::pool::Usage;
use super::record::{Produced, ProducerRecord};
use super::routing::{Purpose, Target};
use super::session::{PRODUCERS_PER_IDENTITY, ProducerState, Traffic, lock};
use super::wait::{BROKER_TIMEOUT_MS, Backoff, Wait, after};
use crate::failure::Failure;
use crate::produce::{self, Acks, Batch, Batches, Partitioner};
use crate::topic::Topic;
use delivery::{Delivery, Outcome};
pub use transactional::{Commit, Transactional};

/// How long a missing topic may take to appear: brokers create it in the background, and say
/// neither that they do nor that they do not.
const CREATION_PATIENCE: Duration = Duration::from_secs(2);
/// Topics whose sequences one producer id keeps. After that a new id takes its place.
const TOPICS_PER_PRODUCER: usize = 1024;

impl Client {
    /// Writes records with `acks=all`, and returns the result of each in their order. Records of
    /// one partition keep their order, and no retry writes one twice. A missing topic is created
    /// if the brokers allow it.
    ///
    /// A batch with an invalid record is refused as a whole. After [`Error::Timeout`] a record
    /// may have been written. The call as a whole fails only before anything was sent.
    pub async fn produce(
        &self,
        topic: &str,
        records: Vec<ProducerRecord>,
    ) -> Result<Vec<Result<Produced, Error>>, Error> {
        let (name, deadline) = (topic, self.deadline());
        let mut topic = self.writable(name, deadline).await?;
        if records.is_empty() {
            return Ok(Vec::new());
        }
        if lacks_partition(&topic, &records) {
            self.forget(name);
            topic = self.writable(name, deadline).await?;
        }
        let (permits, what) = (&self.session.producing, "writes of one caller");
        let _permit = self.pool.acquire(permits, deadline, PRODUCERS_PER_IDENTITY, what).await?;
        let idle = lock(&self.session.idle_producers).pop();
        let mut state = match idle {
            Some(state) => state,
            None => Box::pin(self.new_producer(deadline)).await?,
        };
        let turn = self.session.turn.fetch_add(1, Ordering::Relaxed);
        let partitioner = Partitioner::by_key(&topic, turn);
        let mut delivery = Delivery::new(name, &records, &partitioner, now_ms());
        let stopped = self.deliver(topic, &mut delivery, &mut state, deadline).await.err();
        let (results, is_certain) = delivery.finish(stopped.as_ref());
        if is_certain && state.id.is_some() && state.topics.len() <= TOPICS_PER_PRODUCER {
            lock(&self.session.idle_producers).push(state);
        }
        Ok(results)
    }

    /// Sends rounds of batches until all records have a result or the time is up.
    async fn deliver(
        &self,
        mut topic: Arc<Topic>,
        delivery: &mut Delivery<'_>,
        state: &mut ProducerState,
        deadline: Instant,
    ) -> Result<(), Error> {
        let mut backoff = Backoff::until(deadline);
        while !delivery.is_done() && Instant::now() < deadline {
            if !state.topics.contains_key(&topic.name) {
                state.topics.insert(topic.name.clone(), Batches::new(Codec::None, state.id));
            }
            let batches = state.topics.get_mut(&topic.name).expect("it was just inserted");
            let next = delivery.next_round(batches)?;
            let outcomes = self.exchange(&topic, None, next, deadline).await;
            let round = delivery.settle(outcomes, batches);
            if round.must_retry && !round.has_progress && !backoff.pause().await {
                break;
            }
            if round.needs_new_id {
                *state = Box::pin(self.new_producer(deadline)).await?;
            } else if round.must_retry {
                self.forget(&topic.name);
                match self.writable(&topic.name, deadline).await {
                    Ok(found) => topic = found,
                    Err(error) if error.is_retriable() => break,
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }

    /// One request to each leader, all at once; an outcome for each batch.
    async fn exchange(
        &self,
        topic: &Topic,
        transactional_id: Option<&Str>,
        batches: Vec<Batch>,
        deadline: Instant,
    ) -> Vec<(i32, Outcome)> {
        let mut outcomes = Vec::new();
        let mut leaders: BTreeMap<i32, (Arc<Broker>, Vec<Batch>)> = BTreeMap::new();
        for batch in batches {
            match self.leader(topic, batch.partition) {
                Ok(leader) => {
                    leaders.entry(leader.id).or_insert((leader, Vec::new())).1.push(batch);
                }
                Err(error) => outcomes.push((batch.partition, Outcome::NotSent(error))),
            }
        }
        let (mut sent, wait) = (Vec::new(), Wait::attempt(deadline));
        for (leader, batches) in leaders.into_values() {
            sent.push(self.exchange_with(leader, topic, transactional_id, batches, wait));
        }
        outcomes.extend(join_all(sent).await.into_iter().flatten());
        outcomes
    }

    async fn exchange_with(
        &self,
        leader: Arc<Broker>,
        topic: &Topic,
        transactional_id: Option<&Str>,
        batches: Vec<Batch>,
        wait: Wait,
    ) -> Vec<(i32, Outcome)> {
        let mut lease = match self.lease(Some(leader), Traffic::Produce, Usage::Request, wait).await
        {
            Ok(lease) => lease,
            Err(error) => return for_all(&batches, &Outcome::NotSent(error)),
        };
        let mut request =
            produce::request(topic, &Vec::from_iter(&batches), Acks::All, BROKER_TIMEOUT_MS);
        request.transactional_id = transactional_id.cloned();
        let response = match lease.call(&request).await {
            Ok(response) => response,
            Err(error) => return for_all(&batches, &Outcome::Lost(error.into())),
        };
        let answers = response.responses.into_iter().flat_map(|one| one.partition_responses);
        let mut answers = BTreeMap::from_iter(answers.map(|answer| (answer.index, answer)));
        let outcome = |batch: &Batch| match answers.remove(&batch.partition) {
            Some(answer) => (batch.partition, Outcome::Answered(answer)),
            None => {
                let what = format!("partition {}", batch.partition);
                (batch.partition, Outcome::Lost(Failure::NoAnswer { what }.into()))
            }
        };
        batches.iter().map(outcome).collect()
    }

    /// The topic, which is created if need be.
    async fn writable(&self, name: &str, deadline: Instant) -> Result<Arc<Topic>, Error> {
        let mut backoff = Backoff::until(deadline);
        let mut creation = Backoff::until(after(CREATION_PATIENCE).min(deadline));
        loop {
            match self.look_up(name, Purpose::Write, deadline).await {
                Ok(topic) => return Ok(topic),
                Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
                    if !creation.pause().await {
                        return Err(error);
                    }
                }
                Err(error) => backoff.retry(error).await?,
            }
        }
    }

    /// A caller who may write to no topic gets no id. Its batches are sent without one, so that
    /// the refusal names the topic.
    async fn new_producer(&self, deadline: Instant) -> Result<ProducerState, Error> {
        fn code(response: &InitProducerIdResponse) -> ErrorCode {
            response.error_code
        }
        let client = self.with_timeout(deadline.saturating_duration_since(Instant::now()));
        let response =
            client.retrying(Target::Any, &InitProducerIdRequest::default(), code).await?;
        let id = match response.error_code {
            ErrorCode::None => {
                Some((ProducerId(response.producer_id), ProducerEpoch(response.producer_epoch)))
            }
            ErrorCode::ClusterAuthorizationFailed => None,
            code => return Err(Error::refused(code, "no producer id is available")),
        };
        Ok(ProducerState { id, topics: HashMap::new() })
    }
}

/// Whether a record names a partition that the topic did not have when it was looked up.
fn lacks_partition(topic: &Topic, records: &[ProducerRecord]) -> bool {
    records.iter().filter_map(|one| one.partition).any(|at| topic.partition(at).is_err())
}

fn for_all(batches: &[Batch], outcome: &Outcome) -> Vec<(i32, Outcome)> {
    batches.iter().map(|batch| (batch.partition, outcome.clone())).collect()
}
