//! Writes records and a group's offset in transactions.
//!
//! A transaction takes two round trips: Produce beside TxnOffsetCommit, and then EndTxn. In their
//! newest versions the first two add their partitions to the transaction, and the third gives the
//! epoch of the next one, whose sequences begin at 0 (KIP-890). Brokers go by the version of each
//! request, so this holds at any level of `transaction.version`, which only advises clients.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use corelog_base::id::{ProducerEpoch, ProducerId};
use corelog_base::record::Codec;
use corelog_security::clock::now_ms;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::end_txn::{EndTxnRequest, EndTxnResponse};
use corelog_wire::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use corelog_wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
    TxnOffsetCommitResponse,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;
use tokio::time::Instant;

use super::delivery::Delivery;
use super::lacks_partition;
use crate::escape::Escaped;
use crate::lookup::Key;
use crate::nonblocking::client::Client;
use crate::nonblocking::error::Error;
use crate::nonblocking::record::{ProducerRecord, Refused};
use crate::nonblocking::wait::Backoff;
use crate::produce::{Batches, Partitioner};
use crate::topic::Topic;

/// The producer of one transactional id.
///
/// After a call that has failed or was cancelled, every further call fails. The caller then makes a
/// new one, which aborts the open transaction, and reads the committed offset to learn whether the
/// last commit has taken effect.
#[derive(Debug)]
pub struct Transactional {
    client: Client,
    id: Str,
    /// For the open transaction, or the next one.
    producer: (ProducerId, ProducerEpoch),
    topics: HashMap<String, Used>,
    /// The offset of the open transaction, until it is sent.
    staged: Option<TxnOffsetCommitRequest>,
    /// Why that offset was not added.
    offset_error: Option<Error>,
    /// Also set during a call, so that a call that is cancelled leaves it set.
    is_broken: bool,
}

/// A topic that the producer has written to, or committed an offset of.
#[derive(Debug)]
struct Used {
    id: Uuid,
    batches: Batches,
    /// Chooses the partition for the next records without a key.
    turn: u64,
}

/// The offset of a group that a transaction commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Commit<'a> {
    /// The group, which has no members.
    pub group: &'a str,
    /// The topic that the group reads.
    pub topic: &'a str,
    /// Its partition.
    pub partition: i32,
    /// The next record to be read.
    pub offset: i64,
    /// Any text, up to the brokers' `offset.metadata.max.bytes`.
    pub metadata: &'a str,
}

impl Client {
    /// Takes over a transactional id: fences those who had it, and waits until their transaction
    /// has ended. The coordinator aborts a transaction that is open for longer than `timeout`. Each
    /// call of the producer may take this client's timeout.
    pub async fn transactional(&self, id: &str, timeout: Duration) -> Result<Transactional, Error> {
        fn code(response: &InitProducerIdResponse) -> ErrorCode {
            response.error_code
        }
        let request = InitProducerIdRequest {
            transactional_id: Some(id.into()),
            transaction_timeout_ms: i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX),
            ..Default::default()
        };
        let key = Key::TransactionalId(id);
        let given = self.ask_coordinator(key, &request, code, self.deadline()).await?;
        Ok(Transactional {
            client: self.clone(),
            id: id.into(),
            producer: (ProducerId(given.producer_id), ProducerEpoch(given.producer_epoch)),
            topics: HashMap::new(),
            staged: None,
            offset_error: None,
            is_broken: false,
        })
    }
}

impl Transactional {
    /// Gives the transaction its offset, which is sent beside the next records, or by the commit.
    pub async fn stage(&mut self, offset: Commit<'_>) -> Result<(), Error> {
        self.enter()?;
        let topic = self.topic(offset.topic, self.client.deadline()).await?;
        let partition = TxnOffsetCommitRequestPartition {
            partition_index: offset.partition,
            committed_offset: offset.offset,
            committed_leader_epoch: -1,
            committed_metadata: Some(offset.metadata.into()),
        };
        self.staged = Some(TxnOffsetCommitRequest {
            transactional_id: self.id.clone(),
            group_id: offset.group.into(),
            producer_id: self.producer.0.0,
            producer_epoch: self.producer.1.0,
            topics: vec![TxnOffsetCommitRequestTopic {
                name: offset.topic.into(),
                topic_id: topic.id,
                partitions: vec![partition],
            }],
            ..Default::default()
        });
        self.is_broken = false;
        Ok(())
    }

    /// Writes in the open transaction, which it begins if need be. It never creates the topic, and
    /// keeps the order within a partition. `compress` means lz4.
    ///
    /// Returns, in ascending order, the records that the topic refuses for their own sake: they are
    /// invalid, or too large even with zstd. All others are written.
    ///
    /// Records without a partition and a key go to one partition, and in the next call to the next
    /// one. A large call spreads them.
    pub async fn send(
        &mut self,
        topic: &str,
        records: &[ProducerRecord],
        compress: bool,
    ) -> Result<Vec<Refused>, Error> {
        self.enter()?;
        let codec = if compress { Codec::Lz4 } else { Codec::None };
        let (client, staged) = (self.client.clone(), self.staged.take());
        let offset = async { Ok(add_offset(&client, staged).await.err()) };
        let both = Box::pin(async { tokio::try_join!(self.write(topic, records, codec), offset) });
        let (refused, offset_error) = both.await?;
        self.offset_error = self.offset_error.take().or(offset_error);
        self.is_broken = false;
        Ok(refused)
    }

    /// Commits the records and the staged offset. After an error the transaction may still have
    /// been committed.
    pub async fn commit(&mut self) -> Result<(), Error> {
        self.enter()?;
        self.offset_error.take().map_or(Ok(()), Err)?;
        let deadline = self.client.deadline();
        Box::pin(add_offset(&self.client, self.staged.take())).await?;
        Box::pin(self.end(deadline)).await?;
        self.is_broken = false;
        Ok(())
    }

    fn enter(&mut self) -> Result<(), Error> {
        if std::mem::replace(&mut self.is_broken, true) {
            let text = "an earlier call has failed or was cancelled; make a new producer";
            return Err(Error::kafka(ErrorCode::InvalidTxnState, text.to_owned()));
        }
        Ok(())
    }

    async fn write(
        &mut self,
        name: &str,
        records: &[ProducerRecord],
        codec: Codec,
    ) -> Result<Vec<Refused>, Error> {
        if records.is_empty() {
            return Ok(Vec::new());
        }
        let deadline = self.client.deadline();
        let mut topic = self.topic(name, deadline).await?;
        if lacks_partition(&topic, records) {
            self.client.forget(name);
            topic = self.topic(name, deadline).await?;
        }
        let used = self.used(name);
        used.turn = used.turn.wrapping_add(1);
        let partitioner = Partitioner::by_key(&topic, used.turn);
        let mut delivery = Delivery::in_transaction(name, records, partitioner, codec, now_ms());
        let (mut backoff, mut brief) = (Backoff::until(deadline), Backoff::brief(deadline));
        while !delivery.is_done() && Instant::now() < deadline {
            let next = delivery.next_round(&mut self.used(name).batches)?;
            let outcomes = self.client.exchange(&topic, Some(&self.id), next, deadline).await;
            let round = delivery.settle(outcomes, &mut self.used(name).batches);
            if !round.must_retry || delivery.is_done() {
                continue;
            }
            let pauses = if round.doubts_leaders { &mut backoff } else { &mut brief };
            if !round.has_progress && !pauses.pause().await {
                break;
            }
            if round.doubts_leaders {
                self.client.forget(name);
                topic = self.topic(name, deadline).await?;
            }
        }
        delivery.into_refused()
    }

    /// The topic, unless another one has taken its name since its first use.
    async fn topic(&mut self, name: &str, deadline: Instant) -> Result<Arc<Topic>, Error> {
        let topic = self.client.topic_until(name, deadline).await?;
        if !self.topics.contains_key(name) {
            let turn = self.client.session.turn.fetch_add(1, Ordering::Relaxed);
            let used = Used { id: topic.id, batches: Batches::transactional(self.producer), turn };
            self.topics.insert(name.to_owned(), used);
        }
        require_same(name, self.used(name).id, &topic)?;
        Ok(topic)
    }

    fn used(&mut self, name: &str) -> &mut Used {
        self.topics.get_mut(name).expect("the topic was looked up")
    }

    /// The coordinator knows a repeated request by its epoch, and responds as to the first.
    async fn end(&mut self, deadline: Instant) -> Result<(), Error> {
        fn code(response: &EndTxnResponse) -> ErrorCode {
            match response.error_code {
                // An old version names no next epoch.
                ErrorCode::None if response.producer_id < 0 => ErrorCode::UnsupportedVersion,
                code => code,
            }
        }
        let request = EndTxnRequest {
            transactional_id: self.id.clone(),
            producer_id: self.producer.0.0,
            producer_epoch: self.producer.1.0,
            committed: true,
        };
        let key = Key::TransactionalId(&self.id);
        let next = self.client.ask_coordinator(key, &request, code, deadline).await?;
        self.producer = (ProducerId(next.producer_id), ProducerEpoch(next.producer_epoch));
        for used in self.topics.values_mut() {
            used.batches = Batches::transactional(self.producer);
        }
        Ok(())
    }
}

/// Neither the records that were written nor the caller's offsets would be those of a new topic.
fn require_same(name: &str, id: Uuid, present: &Topic) -> Result<(), Error> {
    if present.id != id {
        let text = format!("the topic `{}` was deleted and created again", Escaped(name));
        return Err(Error::kafka(ErrorCode::UnknownTopicId, text));
    }
    Ok(())
}

async fn add_offset(client: &Client, staged: Option<TxnOffsetCommitRequest>) -> Result<(), Error> {
    fn code(response: &TxnOffsetCommitResponse) -> ErrorCode {
        let only = response.topics.first().and_then(|topic| topic.partitions.first());
        only.map_or(ErrorCode::UnknownServerError, |partition| partition.error_code)
    }
    let Some(request) = staged else { return Ok(()) };
    let (topic, deadline) = (&request.topics[0], client.deadline());
    let (key, mut backoff) = (Key::Group(&request.group_id), Backoff::until(deadline));
    loop {
        match client.ask_coordinator(key, &request, code, deadline).await {
            // The topic is gone, or the coordinator has not yet learnt of it.
            Err(error) if error.code() == Some(ErrorCode::UnknownTopicId) => {
                client.forget(&topic.name);
                let present = client.topic_until(&topic.name, deadline).await?;
                require_same(&topic.name, topic.topic_id, &present)?;
                backoff.retry(error).await?;
            }
            result => return result.map(drop),
        }
    }
}
