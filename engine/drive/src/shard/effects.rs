//! Performs the effects of a turn, in the order that the core relies on.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::sync::Arc;

use corelog_core::io::effect::{Durability, Effects, FileAction, WriteSegment};
use corelog_core::io::handover::{HandoverMessage, HandoverStep};
use corelog_core::io::job::{Job, Priority};
use corelog_core::io::message::Message;

use crate::connection::service::Service;
use crate::peer::Peers;
use crate::removed::{Removals, Removed};
use crate::ring::ShardRing;
use crate::runtime::mailbox::MailboxMessage;
use crate::settings::ObjectStore;
use crate::shard::outbox::Outbox;
use crate::shard::state::ShardState;
use crate::threads::{HelperHandles, store};

/// Everything that performs a shard's effects.
pub(crate) struct EffectHandler<S> {
    pub(crate) ring: Rc<RefCell<ShardRing>>,
    pub(crate) helpers: HelperHandles,
    pub(crate) outbox: Outbox,
    pub(crate) state: Rc<ShardState>,
    pub(crate) service: Rc<S>,
    pub(crate) peers: Peers,
    pub(crate) store: Option<Arc<dyn ObjectStore>>,
}

impl<S: Service> EffectHandler<S> {
    /// Performs a turn's effects and leaves them empty.
    ///
    /// # Errors
    /// When the kernel takes no operations any more.
    pub(crate) fn perform(&self, effects: &mut Effects) -> io::Result<()> {
        let mut ring = self.ring.borrow_mut();
        self.state.commits.update(|count| count + effects.journal.len() as u64);
        let is_run = |write: &WriteSegment| write.durability != Durability::AtBarrier;
        let has_runs = effects.segments.iter().any(is_run);
        let shared = has_runs.then(|| ring.take_shared(&mut effects.journal)).flatten();
        if !effects.journal.is_empty() {
            self.write_journal(effects, &mut ring)?;
        }
        let wakes_bulk = !effects.segments.is_empty() || !effects.indexes.is_empty();
        let spares = &self.helpers.files.spares;
        for offer in effects.segments.iter().filter_map(|write| spares.note_write(write)) {
            self.state.mailbox().send(MailboxMessage::Spare(offer));
        }
        // A shard that goes offline may have begun runs without their commit.
        if let Some(commits) = shared.filter(|commits| !commits.is_empty()) {
            let runs = effects.segments.extract_if(.., |write| is_run(write)).collect();
            self.helpers.bulk.commit(commits, runs);
        }
        effects.segments.drain(..).for_each(|write| self.helpers.bulk.write(write));
        self.close_files(effects, &mut ring);
        effects.files.drain(..).for_each(|effect| self.helpers.files.perform(effect));
        effects.reads.drain(..).for_each(|read| ring.read_file(read));
        effects.indexes.drain(..).for_each(|read| self.helpers.bulk.read_index(read));
        if wakes_bulk {
            self.helpers.bulk.wake();
        }
        for job in effects.jobs.drain(..) {
            let thread = match job.job {
                Job::Clean(_, Priority::Low) | Job::Snapshot(_) => &self.helpers.clean,
                Job::Clean(_, Priority::Normal) => &self.helpers.urgent_clean,
                _ => &self.helpers.work,
            };
            thread.run(job);
        }
        ring.flush_io()?;
        drop(ring);
        self.send(effects);
        if let Some(owners) = effects.owners.take() {
            self.state.placement.replace_with(|placement| placement.with_owners(owners));
        }
        // A reply may refer to the metadata that is published with it.
        if let Some(image) = effects.published.take() {
            self.state.publish(&image);
            self.service.published();
        }
        effects.replies.drain(..).for_each(|(ticket, reply)| self.state.reply(ticket, reply));
        for (connection, to) in effects.handoffs.drain(..) {
            self.state.connection_loads.borrow_mut().order(connection, to);
        }
        effects.notices.drain(..).for_each(|notice| self.service.notice(&notice));
        Ok(())
    }

    fn write_journal(&self, effects: &mut Effects, ring: &mut ShardRing) -> io::Result<()> {
        let (counts, now) = (&self.helpers.journal_writes, self.state.clock.instant());
        effects.journal.drain(..).for_each(|write| ring.write_journal(write, counts.begin(now)));
        ring.flush()
    }

    /// Closes the files that a turn removes, or hands to another shard. Any shard may have sent one
    /// of them to a client. It closes that by itself once it is unused, since no later segment has
    /// the same name. But a partition may return, so all shards hear of its removal.
    fn close_files(&self, effects: &Effects, ring: &mut ShardRing) {
        let removed = effects.files.iter().filter_map(|one| removed_by(&one.action));
        if let Some(removed) = Removals::of(removed.clone()) {
            ring.forget(&removed);
        }
        if let Some(removed) =
            Removals::of(removed.filter(|it| matches!(it, Removed::Partition(_))))
        {
            let own = usize::from(self.state.id().0);
            let others = (0..self.outbox.shards()).filter(|to| *to != own);
            others.for_each(|to| self.outbox.push(to, MailboxMessage::Removed(removed.clone())));
            self.outbox.wake_receivers(&mut self.state.crossings.borrow_mut());
        }
        let handed_over = effects.messages.iter().filter_map(|(_, message)| match message {
            Message::Handover(HandoverMessage::Step {
                partition,
                step: HandoverStep::Log(..),
                ..
            }) => Some(Removed::Partition(*partition)),
            _ => None,
        });
        if let Some(handed_over) = Removals::of(handed_over) {
            self.close_foreign(handed_over, ring);
        }
    }

    /// Gives up all that this shard keeps of the files of logs that it does not own.
    pub(crate) fn close_foreign(&self, logs: Removals, ring: &mut ShardRing) {
        ring.forget(&logs);
        for log in logs.0.iter() {
            if let Removed::Partition(partition) = log {
                self.helpers.files.spares.forget(*partition);
            }
        }
        self.helpers.bulk.close(logs);
    }

    /// Sends all requests and messages, then wakes each receiving shard once.
    fn send(&self, effects: &mut Effects) {
        effects.peers.drain(..).for_each(|request| self.peers.send(request));
        for request in effects.remote.drain(..) {
            store::submit(self.store.as_deref(), request, self.state.mailbox().clone());
        }
        let (from, mut crossings) = (self.state.id(), self.state.crossings.borrow_mut());
        for (to, message) in effects.messages.drain(..) {
            crossings.count(&message);
            self.outbox.push(usize::from(to.0), MailboxMessage::FromShard(from, message));
        }
        self.outbox.wake_receivers(&mut crossings);
    }
}

fn removed_by(action: &FileAction) -> Option<Removed> {
    match action {
        FileAction::RemoveSegment(segment) | FileAction::DetachSegment(segment, _) => {
            Some(Removed::Segment(*segment))
        }
        FileAction::RemovePartition(partition) => Some(Removed::Partition(*partition)),
        FileAction::FormatJournal(_)
        | FileAction::EraseJournal(..)
        | FileAction::RemoveRescue(_)
        | FileAction::Barrier
        | FileAction::AppendManifest(_)
        | FileAction::DraftManifest(..)
        | FileAction::ReplaceManifest(..)
        | FileAction::Allocate(..)
        | FileAction::Truncate(..)
        | FileAction::TruncateRecords(..)
        | FileAction::KeepRecords(_)
        | FileAction::WriteIndex(..)
        | FileAction::Quarantine(_)
        | FileAction::WriteSnapshot(..)
        | FileAction::RemoveSnapshot(_)
        | FileAction::MarkStart(_)
        | FileAction::WriteRegistration(_)
        | FileAction::Rescue(..) => None,
    }
}
