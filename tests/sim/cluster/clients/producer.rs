//! Producers: idempotent ones with `acks=all`, which retry each batch until it is acknowledged, and
//! others with `acks=1`, which do not retry.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use corelog_core::id::{ProducerEpoch, ProducerId, TopicPartition};
use corelog_core::io::request::{Acks, Append, AppendError, Appended, Reply, Request};
use corelog_core::metadata::record::BrokerId;
use corelog_core::metadata::{Command, Outcome};
use corelog_core::producer::Unverified;
use corelog_core::record::{BatchBuilder, Codec, Sequence};

use super::{Client, Context};
use crate::sim::cluster::front::{Ask, Response};
use crate::sim::cluster::{Path, ensure};
use crate::sim::excuse::Excuse;
use crate::sim::world::{Step, broken};

#[derive(Debug)]
pub(super) struct Producer {
    topic: &'static str,
    is_idempotent: bool,
    id: Option<ProducerId>,
    sequences: BTreeMap<TopicPartition, Sequence>,
    unacknowledged: Option<Append>,
    /// Whether it was sent to the current leader. A deposed one may lack earlier batches.
    is_fresh: bool,
}

impl Producer {
    pub(super) fn new(topic: &'static str, is_idempotent: bool) -> Producer {
        Producer {
            topic,
            is_idempotent,
            id: None,
            sequences: BTreeMap::new(),
            unacknowledged: None,
            is_fresh: false,
        }
    }

    fn batch(&mut self, cx: &mut Context<'_>) -> Option<Append> {
        let (partition, builder) = (cx.any_partition(self.topic)?, BatchBuilder::new(Codec::None));
        let Some(id) = self.id else {
            return Some(Append { acks: Acks::Leader, ..cx.batch(partition, builder).0 });
        };
        let sequence = self.sequences.entry(partition).or_insert(Sequence(0));
        let (append, _) = cx.batch(partition, builder.producer(id, ProducerEpoch(0), *sequence));
        *sequence = append.header.last_sequence().plus(1);
        Some(append)
    }
}

impl Client for Producer {
    fn next(&mut self, cx: &mut Context<'_>) -> Option<(BrokerId, Ask)> {
        if self.is_idempotent && self.id.is_none() {
            let command = Command::AllocateProducerIds { count: NonZeroU32::MIN };
            return Some((cx.any_broker(), Ask::Core(Request::Metadata(command))));
        }
        let is_deleted = |append: &mut Append| !cx.audit.ledgers.contains_key(&append.partition);
        self.unacknowledged.take_if(|append| !self.is_idempotent || is_deleted(append));
        if self.unacknowledged.is_none() {
            self.unacknowledged = self.batch(cx);
        }
        let append = self.unacknowledged.as_ref()?;
        let leader = cx.leader(append.partition)?;
        self.is_fresh = cx.is_current(leader, append.partition);
        Some((leader, Ask::Core(Request::Produce(vec![append.clone()]))))
    }

    fn on_response(&mut self, response: Option<Response>, cx: &mut Context<'_>) -> Step<bool> {
        match (response, &self.unacknowledged) {
            (Some(Response::Core(Reply::Metadata(Ok(Outcome::ProducerIds(mut block))))), _) => {
                self.id = block.take();
                let is_new = self.id.is_some_and(|id| cx.audit.producer_ids.insert(id));
                ensure!(is_new, "K12: {:?} is handed out twice", self.id);
                let end = ProducerId(cx.controller.state().next_producer_id);
                ensure!(self.id < Some(end), "K12: {:?} is in no committed block", self.id);
            }
            (Some(Response::Core(Reply::Produce(results))), Some(append)) => match &results[0] {
                Ok(appended) => {
                    check_acknowledged(append, appended, cx)?;
                    self.unacknowledged = None;
                    return Ok(true);
                }
                Err(error)
                    if is_retriable(error) || Excuse::DeposedLeader.covers(!self.is_fresh) => {}
                Err(error) => {
                    let ledger = cx.audit.ledgers.get(&append.partition);
                    if ledger.is_some_and(|one| !one.may_forget(append.header.producer_id)) {
                        return broken(format!("K1: {error:?} for {append:?}"));
                    }
                    *self = Producer::new(self.topic, self.is_idempotent);
                }
            },
            _ => {}
        }
        Ok(false)
    }
}

/// K1: a batch that is acknowledged with `acks=all` is committed at its offset.
pub(super) fn check_acknowledged(
    append: &Append,
    appended: &Appended,
    cx: &mut Context<'_>,
) -> Step<()> {
    let (partition, base) = (append.partition, appended.base);
    let ledger = cx.audit.ledgers.get(&partition);
    let Some(ledger) = ledger.filter(|_| append.acks == Acks::All) else { return Ok(()) };
    let found = ledger.acknowledgeable(base).map(|batch| batch.header);
    if found.is_some_and(|header| header.crc == append.header.crc) {
        cx.counters.count(Path::Acknowledged);
        let ledger = cx.audit.ledgers.get_mut(&partition).expect("it was just found");
        return ledger.acknowledge(base, &append.header);
    }
    let was_committed = ledger.committed_once(base).any(|one| one.header.crc == append.header.crc);
    ensure!(
        was_committed && cx.is_from_former_history(partition),
        "K1: {partition:?} acknowledges {appended:?}, but has committed {found:?}"
    );
    Ok(())
}

pub(super) fn is_retriable(error: &AppendError) -> bool {
    !matches!(
        error,
        AppendError::OutOfOrder { .. }
            | AppendError::Fenced { .. }
            | AppendError::CoordinatorFenced
            | AppendError::NotInTransaction
            | AppendError::Unverified(Unverified::NotAdded | Unverified::Fenced)
            | AppendError::Unverified(Unverified::UnknownProducer | Unverified::Unknown)
            | AppendError::Misplaced { .. }
            | AppendError::TooLarge { .. }
    )
}
