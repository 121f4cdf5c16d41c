//! A coordinator goes with its log to another shard, with its timers and the requests that it has
//! yet to answer. Loading it again would lose the members of classic groups.

use std::sync::Arc;

use crate::coordinate::elsewhere::Asked;
use crate::coordinate::{Coordinator, Coordinators, Host, Pending, Stage};
use crate::io::context::Context;
use crate::metadata::Image;
use crate::storage::LogSlot;

/// A coordinator between two shards.
#[derive(Debug)]
pub(crate) struct HandedCoordinator<C> {
    host: Host<C>,
    /// Its requests may have brought newer metadata than the next shard has.
    image: Arc<Image>,
    /// The askers of a coordinator are numbered in order.
    last_asker: u64,
}

impl<C: Coordinator> Coordinators<C> {
    pub(crate) fn is_loading(&self, slot: LogSlot) -> bool {
        self.hosts.get(&slot).is_some_and(|host| matches!(host.stage, Stage::Loading(_)))
    }

    /// Whether a log's coordinator waits for anything that would come to this shard.
    pub(crate) fn is_busy(&self, slot: LogSlot) -> bool {
        let is_asked = |asked: &Asked| asked.slot() == Some(slot);
        let is_job = |pending: &Pending| matches!(pending, Pending::Job(of) if *of == slot);
        self.orphaned_writes.contains_key(&slot)
            || self.hosts.get(&slot).is_some_and(|host| {
                !host.writes.is_empty()
                    || self.is_loading(slot)
                    || !self.backlog.is_empty(slot)
                    || self.asked.values().any(is_asked)
                    || self.pending.values().any(is_job)
            })
    }

    /// Gives up a log's coordinator, if it is loaded.
    pub(crate) fn hand_over(&mut self, slot: LogSlot) -> Option<HandedCoordinator<C>> {
        assert!(!self.is_busy(slot), "the coordinator of {slot:?} is handed over at work");
        self.hosts.get(&slot).filter(|host| matches!(host.stage, Stage::Active))?;
        self.set_deadline(slot, None);
        self.backlog.take(slot);
        let host = self.hosts.remove(&slot)?;
        Some(HandedCoordinator { host, image: self.image.clone(), last_asker: self.next_asker })
    }

    /// Continues the coordinator of a log that has just been received.
    pub(crate) fn receive(
        &mut self,
        slot: LogSlot,
        handed: Option<HandedCoordinator<C>>,
        cx: &Context<'_>,
    ) {
        let Some(HandedCoordinator { mut host, image, last_asker }) = handed else { return };
        if image.version() > self.image.version() {
            self.image = image;
        }
        self.learn_published(cx);
        host.coordinator.learn(&self.image);
        // It may have missed that on its way.
        host.coordinator.topics_deleted(cx.now);
        self.next_asker = self.next_asker.max(last_asker);
        self.hosts.insert(slot, host);
        if !self.is_over {
            self.note_deadline(slot);
        }
    }
}
