//! The share session with one leader: its epoch, its partitions, and its two requests.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use corelog_wire::api::Request;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::share_acknowledge::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch, ShareAcknowledgeRequest,
};
use corelog_wire::messages::share_fetch::{
    AcquiredRecords, ForgottenShareTopic, ShareFetchRequest, ShareFetchResponse,
};
use corelog_wire::text::Str;

use super::delivery::{Acknowledgement, Acquired, Delivery, PartitionId, Run, Unsent};
use super::membership::Identity;
use crate::blocking::cluster::Cluster;
use crate::error::ClientError;
use crate::failure::{Failure, Fault, check};

const OPENING: i32 = 0;
const CLOSING: i32 = -1;
/// The type of acknowledgement that restarts a lock.
const RENEW: i8 = 4;

/// What a fetch asks for.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) max_records: i32,
    pub(super) is_exact: bool,
    pub(super) max_bytes: i32,
    pub(super) max_wait: Duration,
}

/// What has become of a consumer's acknowledgements.
#[derive(Debug, Default)]
pub(super) struct Receipts {
    pub(super) confirmed: u64,
    /// The last one.
    pub(super) refusal: Option<Failure>,
}

impl Receipts {
    fn note(&mut self, sent: &Unsent, id: PartitionId, code: ErrorCode, message: Option<Str>) {
        match check(code, message, || format!("acknowledgements in partition {}", id.1)) {
            Ok(()) => self.confirmed += sent.count(id),
            Err(refusal) => self.refusal = Some(refusal),
        }
    }
}

/// The result of a fetch.
#[derive(Default)]
pub(super) struct Acquisition {
    pub(super) deliveries: Vec<Delivery>,
    pub(super) lock_duration: Option<Duration>,
    /// The error of a partition.
    pub(super) failure: Option<Failure>,
}

/// Any failure of a whole request ends the session here; the next fetch opens another.
#[derive(Debug)]
pub(super) struct Session {
    leader: i32,
    identity: Identity,
    /// That of the next request.
    epoch: i32,
    partitions: BTreeSet<PartitionId>,
    unsent: Unsent,
}

impl Session {
    pub(super) fn new(leader: i32, identity: &Identity) -> Session {
        let (identity, partitions) = (identity.clone(), BTreeSet::new());
        Session { leader, identity, epoch: OPENING, partitions, unsent: Unsent::default() }
    }

    /// Whether the session is open with exactly these partitions.
    pub(super) fn has(&self, wanted: &BTreeSet<PartitionId>) -> bool {
        self.epoch != OPENING && self.partitions == *wanted
    }

    pub(super) fn acknowledge(
        &mut self,
        delivery: &Delivery,
        offsets: RangeInclusive<i64>,
        kind: Acknowledgement,
    ) {
        self.unsent.add(delivery, offsets, kind as i8);
    }

    /// Carries the waiting acknowledgements, which the caller commits first unless the session
    /// [has](Session::has) these partitions.
    pub(super) fn fetch<E: Fault>(
        &mut self,
        cluster: &mut Cluster<E>,
        wanted: &BTreeSet<PartitionId>,
        limits: Limits,
        receipts: &mut Receipts,
    ) -> Result<Acquisition, Failure> {
        assert!(self.unsent.is_empty() || self.has(wanted), "acknowledgements need their session");
        let sent = std::mem::take(&mut self.unsent);
        if self.epoch == OPENING {
            self.partitions.clear();
        }
        let added = wanted.difference(&self.partitions).copied();
        let forgotten = self
            .partitions
            .difference(wanted)
            .map(|&(topic_id, index)| ForgottenShareTopic { topic_id, partitions: vec![index] });
        let request = ShareFetchRequest {
            group_id: Some(self.identity.group.clone()),
            member_id: Some(self.identity.member.clone()),
            share_session_epoch: self.epoch,
            max_wait_ms: i32::try_from(limits.max_wait.as_millis()).unwrap_or(i32::MAX),
            min_bytes: 1,
            max_bytes: limits.max_bytes,
            max_records: limits.max_records,
            batch_size: limits.max_records,
            share_acquire_mode: i8::from(limits.is_exact),
            is_renew_ack: false,
            topics: topics(added.chain(sent.partitions()), &sent),
            forgotten_topics_data: forgotten.collect(),
        };
        if self.partitions != *wanted {
            self.partitions.clone_from(wanted);
        }
        let response = self.call(cluster, &request, |it| (it.error_code, it.error_message.clone()));
        if response.is_err() && !sent.is_empty() {
            receipts.refusal = Some(self.lost());
        }
        Ok(self.acquisition(response?, &sent, receipts))
    }

    fn acquisition(
        &self,
        response: ShareFetchResponse,
        sent: &Unsent,
        receipts: &mut Receipts,
    ) -> Acquisition {
        let lock_ms = u64::try_from(response.acquisition_lock_timeout_ms).ok().filter(|ms| *ms > 0);
        let mut found =
            Acquisition { lock_duration: lock_ms.map(Duration::from_millis), ..Default::default() };
        for topic in response.responses {
            for data in topic.partitions {
                let (topic, partition) = (topic.topic_id, data.partition_index);
                let (code, message) = (data.acknowledge_error_code, data.acknowledge_error_message);
                receipts.note(sent, (topic, partition), code, message);
                let what = || format!("partition {partition} of group `{}`", self.identity.group);
                if let Err(failure) = check(data.error_code, data.error_message, what) {
                    found.failure = Some(failure);
                } else if !data.acquired_records.is_empty() {
                    found.deliveries.push(Delivery {
                        topic,
                        partition,
                        batches: data.records.as_bytes().cloned().unwrap_or_default(),
                        ranges: data.acquired_records.iter().map(acquired).collect(),
                        leader: self.leader,
                    });
                }
            }
        }
        found
    }

    /// Sends the waiting acknowledgements, if there are any.
    pub(super) fn commit<E: Fault>(&mut self, cluster: &mut Cluster<E>, receipts: &mut Receipts) {
        if !self.unsent.is_empty() {
            self.flush(cluster, self.epoch, receipts);
        }
    }

    /// The same, and the broker releases all other records.
    pub(super) fn close<E: Fault>(&mut self, cluster: &mut Cluster<E>, receipts: &mut Receipts) {
        self.flush(cluster, CLOSING, receipts);
    }

    fn flush<E: Fault>(&mut self, cluster: &mut Cluster<E>, epoch: i32, receipts: &mut Receipts) {
        let sent = std::mem::take(&mut self.unsent);
        let result = self.send(cluster, &sent, (epoch, false), receipts);
        if let Some(failure) = result.err().filter(|_| !sent.is_empty()) {
            receipts.refusal = Some(failure);
        }
    }

    pub(super) fn renew<E: Fault>(
        &mut self,
        cluster: &mut Cluster<E>,
        delivery: &Delivery,
        offsets: RangeInclusive<i64>,
    ) -> Result<(), Failure> {
        let (mut renewals, mut receipts) = (Unsent::default(), Receipts::default());
        renewals.add(delivery, offsets, RENEW);
        self.send(cluster, &renewals, (self.epoch, true), &mut receipts)?;
        receipts.refusal.map_or(Ok(()), Err)
    }

    fn send<E: Fault>(
        &mut self,
        cluster: &mut Cluster<E>,
        sent: &Unsent,
        (share_session_epoch, is_renew_ack): (i32, bool),
        receipts: &mut Receipts,
    ) -> Result<(), Failure> {
        if self.epoch == OPENING {
            return Err(self.lost());
        }
        let request = ShareAcknowledgeRequest {
            group_id: Some(self.identity.group.clone()),
            member_id: Some(self.identity.member.clone()),
            share_session_epoch,
            is_renew_ack,
            topics: topics(sent.partitions(), sent),
        };
        let response =
            self.call(cluster, &request, |it| (it.error_code, it.error_message.clone()))?;
        for topic in response.responses {
            for one in topic.partitions {
                let id = (topic.topic_id, one.partition_index);
                receipts.note(sent, id, one.error_code, one.error_message);
            }
        }
        Ok(())
    }

    /// Sends a request, and advances the epoch. `error` is that of the whole response.
    fn call<E: Fault, R: Request>(
        &mut self,
        cluster: &mut Cluster<E>,
        request: &R,
        error: fn(&R::Response) -> (ErrorCode, Option<Str>),
    ) -> Result<R::Response, Failure> {
        let result = cluster.broker(self.leader).and_then(|broker| broker.call(request));
        // A request that the broker's version cannot express was never sent.
        if let Err(unsent @ ClientError::Request { .. }) = result {
            return Err(unsent.into());
        }
        let epoch = std::mem::replace(&mut self.epoch, OPENING);
        let response = result?;
        let (code, message) = error(&response);
        check(code, message, || self.name())?;
        self.epoch = epoch.checked_add(1).unwrap_or(1);
        Ok(response)
    }

    fn name(&self) -> String {
        format!("the session of group `{}` with broker {}", self.identity.group, self.leader)
    }

    fn lost(&self) -> Failure {
        Failure::Refused { what: self.name(), code: ErrorCode::ShareSessionNotFound, message: None }
    }
}

fn acquired(range: &AcquiredRecords) -> Acquired {
    let AcquiredRecords { first_offset: first, last_offset: last, delivery_count } = *range;
    Acquired { first, last, delivery_count }
}

/// These partitions, which are in order, with their acknowledgements.
fn topics(partitions: impl Iterator<Item = PartitionId>, sent: &Unsent) -> Vec<AcknowledgeTopic> {
    let batch = |run: &Run| AcknowledgementBatch {
        first_offset: run.first,
        last_offset: run.last,
        acknowledge_types: vec![run.kind],
    };
    let partition = |id: &PartitionId| AcknowledgePartition {
        partition_index: id.1,
        acknowledgement_batches: sent.runs(*id).iter().map(batch).collect(),
    };
    let topic = |ids: &[PartitionId]| AcknowledgeTopic {
        topic_id: ids[0].0,
        partitions: ids.iter().map(partition).collect(),
    };
    Vec::from_iter(partitions).chunk_by(|one, next| one.0 == next.0).map(topic).collect()
}
