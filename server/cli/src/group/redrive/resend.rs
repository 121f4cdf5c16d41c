//! Writes jobs to their partitions again, as idempotent batches.

use std::collections::BTreeMap;

use corelog_client::blocking::{Sender, new_producer_id};
use corelog_client::failure::refusal;
use corelog_client::produce::{Acks, Batch};
use corelog_core::id::{ProducerEpoch, ProducerId};
use corelog_core::record::{BatchBuilder, Codec, NewRecord, Sequence};
use corelog_wire::error_code::ErrorCode;

use super::content::Content;
use super::letters::{Claim, Key};
use super::position::Stamp;
use super::source::Source;
use crate::client::{Cluster, Topic};
use crate::clock;
use crate::failure::Failure;

/// Bytes of a batch, before compression: half of what brokers take by default.
const BATCH_BYTES: usize = 512 << 10;

/// A record to send, and its letter.
pub(super) struct Job<'a> {
    pub(super) key: &'a Key,
    pub(super) claim: &'a Claim,
    pub(super) content: &'a Content,
    /// The next letters, which were skipped because they name the same record.
    pub(super) duplicates: Vec<&'a Key>,
}

/// How many of these jobs make the next batch: at least one.
pub(super) fn batch_len(jobs: &[Job<'_>]) -> usize {
    let mut bytes = 0;
    let fits = |job: &&Job<'_>| {
        bytes += job.content.bytes();
        bytes <= BATCH_BYTES
    };
    jobs.iter().take_while(fits).count().max(1)
}

pub(super) enum Sent {
    Written,
    /// The topic does not take these records together, for this reason.
    Refused(String),
}

/// The producer of one redrive.
pub(super) struct Resender {
    sender: Sender<Failure>,
    /// `None` until the first batch.
    producer: Option<(ProducerId, ProducerEpoch)>,
    /// The next sequence, by topic and partition.
    sequences: BTreeMap<(String, i32), Sequence>,
}

impl Resender {
    pub(super) fn new(mut cluster: Cluster, topic: Topic) -> Result<Resender, Failure> {
        // The sender needs the addresses.
        cluster.brokers()?;
        let sender = Sender { cluster, topic, acks: Acks::All, is_idempotent: true };
        Ok(Resender { sender, producer: None, sequences: BTreeMap::new() })
    }

    /// The stamp of this producer's next batch for a partition.
    pub(super) fn stamp(&mut self, to: &Source<'_>) -> Result<Stamp, Failure> {
        let (id, epoch) = match self.producer {
            Some(producer) => producer,
            None => *self.producer.insert(new_producer_id(&mut self.sender.cluster)?),
        };
        let next = self.sequences.get(&(to.topic.name.clone(), to.partition));
        let sequence = next.map_or(0, |next| next.0);
        Ok(Stamp { producer_id: id.0, epoch: epoch.0, sequence, from: to.log.end })
    }

    /// Sends one batch. The stamp may be that of an earlier redrive.
    pub(super) fn send(
        &mut self,
        to: &Source<'_>,
        jobs: &[Job<'_>],
        stamp: Stamp,
    ) -> Result<Sent, Failure> {
        use ErrorCode::{InvalidRecord, MessageTooLarge, RecordListTooLarge};
        if self.sender.topic.name != to.topic.name {
            self.sender.topic = to.topic.clone();
        }
        let mut codec = jobs[0].content.codec;
        while let Err(failure) = self.sender.send(vec![build(to.partition, jobs, stamp, codec)?]) {
            let Failure::Refused { code, message, .. } = &failure else { return Err(failure) };
            match code {
                // The codec of a copy's original is unknown, and so is any codec's level.
                MessageTooLarge | RecordListTooLarge if jobs.len() == 1 && codec != Codec::Zstd => {
                    codec = Codec::Zstd;
                }
                MessageTooLarge | RecordListTooLarge | InvalidRecord => {
                    return Ok(Sent::Refused(refusal(*code, message.as_ref())));
                }
                _ => return Err(failure),
            }
        }
        if self.producer.is_some_and(|(id, _)| id.0 == stamp.producer_id) {
            let next = Sequence(stamp.sequence).plus(jobs.len() as i32);
            self.sequences.insert((to.topic.name.clone(), to.partition), next);
        }
        Ok(Sent::Written)
    }
}

/// With new timestamps, or retention could delete the records before a worker sees them.
fn build(partition: i32, jobs: &[Job<'_>], stamp: Stamp, codec: Codec) -> Result<Batch, Failure> {
    let (id, epoch) = (ProducerId(stamp.producer_id), ProducerEpoch(stamp.epoch));
    let mut builder = BatchBuilder::new(codec).producer(id, epoch, Sequence(stamp.sequence));
    let timestamp = clock::now();
    for Job { content, .. } in jobs {
        let headers = content.headers.iter().map(|(name, value)| (&**name, value.as_deref()));
        let (key, value) = (content.key.as_deref(), content.value.as_deref());
        builder.append(NewRecord { timestamp, key, value, headers: &Vec::from_iter(headers) });
    }
    Ok(Batch { partition, records: jobs.len(), bytes: builder.build()? })
}
