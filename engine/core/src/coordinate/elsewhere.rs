//! What coordinators want of others: markers on partitions of any shard, and producer ids of the
//! controller.

use std::collections::BTreeMap;

use crate::coordinate::{Coordinator, Coordinators, Output};
use crate::id::{CallId, ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::message::{Answer, Call, Message};
use crate::io::request::{Append, AppendError, MetadataError};
use crate::metadata::command::PRODUCER_ID_BLOCK;
use crate::metadata::{Command, Outcome};
use crate::partition::Partitions;
use crate::storage::LogSlot;
use crate::transaction::coordinator::{EndingNumber, Marked, Markers};
use crate::transaction::state::TransactionalId;

/// Markers that an owner appends in one step.
const MARKERS: usize = 500;

/// What has been asked for a coordinator, and not been answered.
#[derive(Debug)]
pub(super) enum Asked {
    /// Markers of a transaction on these partitions.
    Markers(LogSlot, TransactionalId, EndingNumber, Vec<TopicPartition>),
    Ids(LogSlot),
    /// By a coordinator that has been unloaded since: the answer is dropped.
    Abandoned,
}

impl<C: Coordinator> Coordinators<C> {
    /// Has owners append markers. That needs no credit: there is one for each transaction that
    /// ends.
    pub(super) fn write_markers(&mut self, slot: LogSlot, markers: &Markers, cx: &mut Context<'_>) {
        if self.is_over {
            return;
        }
        let Markers { id, number, header, batch, decided, partitions } = markers;
        let mut owners: BTreeMap<ShardId, Vec<TopicPartition>> = BTreeMap::new();
        for partition in partitions.iter() {
            owners.entry(cx.placement.owner(*partition)).or_default().push(*partition);
        }
        for (to, of_owner) in owners {
            for some in of_owner.chunks(MARKERS) {
                let append = |partition: &TopicPartition| {
                    let append = Append::new(*partition, *header, batch.clone());
                    Append { decided: *decided, ..append }
                };
                let appends = some.iter().map(append).collect();
                let call = cx.next_call();
                self.asked.insert(call, Asked::Markers(slot, id.clone(), *number, some.to_vec()));
                cx.send(to, Message::Call(call, Call::Append(appends)));
            }
        }
    }

    pub(super) fn ask_for_ids(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        if self.is_over {
            return;
        }
        let call = cx.next_call();
        self.asked.insert(call, Asked::Ids(slot));
        let command = Command::AllocateProducerIds { count: PRODUCER_ID_BLOCK };
        cx.send_command(call, command);
    }

    /// Somebody has answered what was asked for a coordinator.
    pub(super) fn on_asked(
        &mut self,
        id: CallId,
        answer: Answer,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let Some(asked) = self.asked.remove(&id).filter(|_| !self.is_over) else { return };
        let (slot, output) = match (asked, answer) {
            (Asked::Markers(slot, id, number, marked), Answer::Append(results)) => {
                let results = results.iter().map(|result| what_became(result.as_ref().err()));
                let results = marked.into_iter().zip(results).collect();
                (slot, self.with(slot, |one| one.marked(cx.now, (&id, number), results)))
            }
            (Asked::Ids(slot), Answer::Metadata(result)) => {
                let ids = match result {
                    Ok(Outcome::ProducerIds(ids)) => Some(ids),
                    Ok(_) | Err::<_, MetadataError>(_) => None,
                };
                (slot, self.with(slot, |one| one.take_ids(cx.now, ids)))
            }
            _ => return,
        };
        self.follow(slot, output, partitions, cx);
    }

    /// Keeps the answers to an unloaded coordinator's calls from its successor, whose ending
    /// numbers start over.
    pub(super) fn abandon_calls(&mut self, slot: LogSlot) {
        for asked in self.asked.values_mut() {
            if matches!(asked, Asked::Markers(of, ..) | Asked::Ids(of) if *of == slot) {
                *asked = Asked::Abandoned;
            }
        }
    }

    fn with(&mut self, slot: LogSlot, act: impl FnOnce(&mut C) -> Output) -> Output {
        self.hosts.get_mut(&slot).map_or_else(Output::default, |host| act(&mut host.coordinator))
    }
}

/// What became of a marker.
fn what_became(error: Option<&AppendError>) -> Marked {
    match error {
        // A later producer has written, or nothing is left: the transaction is over there.
        None | Some(AppendError::UnknownPartition | AppendError::Fenced { .. }) => Marked::Over,
        Some(_) => Marked::Not,
    }
}
