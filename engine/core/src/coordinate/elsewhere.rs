//! What coordinators want of others: markers on partitions of any leader, producer ids of the
//! controller, and changes of share state.

use crate::coordinate::{Coordinator, Coordinators, Output, Pending};
use crate::id::{CallId, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::message::{Answer, Call, Message};
use crate::io::request::{DeletedRange, Deletion, MetadataError};
use crate::metadata::command::PRODUCER_ID_BLOCK;
use crate::metadata::{Command, Outcome};
use crate::partition::Partitions;
use crate::share::{ShareKey, state};
use crate::storage::LogSlot;
use crate::transaction::coordinator::EndingNumber;
use crate::transaction::state::TransactionalId;

/// What has been asked for a coordinator, and not been answered.
#[derive(Debug)]
pub(super) enum Asked {
    /// Markers of a transaction on these partitions.
    Markers(LogSlot, TransactionalId, EndingNumber, Vec<TopicPartition>),
    Ids(LogSlot),
    /// A change of this share-partition's state.
    Persist(LogSlot, ShareKey),
    /// The deletion of records. If it fails, the next one makes up for it.
    Pruning,
    /// By a coordinator that has been unloaded since: the answer is dropped.
    Abandoned,
}

impl Asked {
    /// The log whose coordinator gets the answer.
    pub(super) fn slot(&self) -> Option<LogSlot> {
        match self {
            Asked::Markers(slot, ..) | Asked::Ids(slot) | Asked::Persist(slot, _) => Some(*slot),
            Asked::Pruning | Asked::Abandoned => None,
        }
    }
}

impl<C: Coordinator> Coordinators<C> {
    pub(super) fn ask_for_ids(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        if self.is_over {
            return;
        }
        let call = cx.next_call();
        self.asked.insert(call, Asked::Ids(slot));
        let command = Command::AllocateProducerIds { count: PRODUCER_ID_BLOCK };
        cx.send_command(call, command);
    }

    /// Deletes the records of a coordinator's partition below an offset.
    pub(super) fn prune(&mut self, slot: LogSlot, before: Offset, cx: &mut Context<'_>) {
        let Some(host) = self.hosts.get(&slot).filter(|_| !self.is_over) else { return };
        let (partition, range) = (host.partition, DeletedRange::Before(Some(before)));
        let call = cx.next_call();
        self.asked.insert(call, Asked::Pruning);
        cx.send(cx.shard, Message::Call(call, Call::Delete(vec![Deletion { partition, range }])));
    }

    pub(super) fn persist(&mut self, slot: LogSlot, request: state::Request, cx: &mut Context<'_>) {
        let call = cx.next_call();
        self.asked.insert(call, Asked::Persist(slot, request.key().clone()));
        cx.send(cx.shard, Message::Persist(call, Box::new(request)));
    }

    /// Somebody has answered what was asked for a coordinator.
    pub(super) fn on_asked(
        &mut self,
        id: CallId,
        answer: Answer,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        if let Answer::Append(results) = &answer {
            let results = results.iter().map(|result| self.marked_here(result.as_ref().err()));
            return self.on_marked(id, results.collect(), partitions, cx);
        }
        let asked = self.asked.remove(&id).filter(|_| !self.is_over);
        if let (Some(Asked::Persist(slot, key)), Answer::ShareState(result)) = (&asked, &answer) {
            let output = self.with(*slot, |one| one.persisted(cx.now, key.clone(), result.clone()));
            return self.follow(*slot, output, partitions, cx);
        }
        let (Some(Asked::Ids(slot)), Answer::Metadata(result)) = (asked, answer) else { return };
        let ids = match result {
            Ok(Outcome::ProducerIds(ids)) => Some(ids),
            Ok(_) | Err::<_, MetadataError>(_) => None,
        };
        let output = self.with(slot, |one| one.take_ids(cx.now, ids));
        self.follow(slot, output, partitions, cx);
    }

    /// Keeps the answers to an unloaded coordinator's calls from its successor, whose ending
    /// numbers start over.
    pub(super) fn abandon_calls(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        for asked in self.asked.values_mut().filter(|asked| asked.slot() == Some(slot)) {
            *asked = Asked::Abandoned;
        }
        // Markers that were not sent yet are never answered.
        for unsent in cx.gates.withdraw(|id| matches!(self.asked.get(&id), Some(Asked::Abandoned)))
        {
            self.asked.remove(&unsent);
        }
        for unsent in self.markers.withdraw(|one| matches!(self.asked[&one.call], Asked::Abandoned))
        {
            self.asked.remove(&unsent.call);
        }
        let reads = self.reads.extract_if(|_, of| *of == slot);
        self.asked.extend(reads.map(|(call, _)| (call, Asked::Abandoned)));
        for pending in self.pending.values_mut() {
            if matches!(pending, Pending::Load(of) | Pending::Job(of) if *of == slot) {
                *pending = Pending::Abandoned(slot);
            }
        }
    }

    pub(super) fn with(&mut self, slot: LogSlot, act: impl FnOnce(&mut C) -> Output) -> Output {
        self.hosts.get_mut(&slot).map_or_else(Output::default, |host| act(&mut host.coordinator))
    }
}
