//! Routes the messages between the lender and its clients, the cleaner and the departures.

use crate::id::ShardId;
use crate::io::context::Context;
use crate::io::loan::{BufferUsage, FromLender, ToLender};
use crate::io::message::Message;
use crate::storage::Storage;
use crate::storage::lender::Outbox;

impl Storage {
    pub(crate) fn on_message_to_lender(
        &mut self,
        from: ShardId,
        message: ToLender,
        cx: &mut Context<'_>,
    ) {
        let lender = self.lender.as_mut().expect("the lender is on shard 0");
        let sender = (from, cx.placement.directory_of(from));
        send_all(lender.on_message(sender, message, cx.now.instant), cx);
    }

    pub(crate) fn on_message_from_lender(&mut self, message: FromLender, cx: &mut Context<'_>) {
        let now = cx.now.instant;
        match message {
            FromLender::Grant(grant, concurrency) => {
                self.with_cleaner(|cleaner, view| cleaner.on_grant(grant, concurrency, view, cx));
            }
            FromLender::Update(concurrency) => self.cleaner.set_concurrency(concurrency, now),
            FromLender::Recall => {
                self.with_cleaner(|cleaner, view| cleaner.abandon_cleaning(view, cx));
            }
            FromLender::Movers(shards) => self.departures.set_movers(shards, now),
        }
    }

    /// Ends a turn: an obsolete compaction does not keep its loan until the end of its pause.
    pub(super) fn attend_loans(&mut self, cx: &mut Context<'_>) {
        if self.cleaner.is_paused() {
            self.with_cleaner(|cleaner, view| cleaner.abandon_if_obsolete(view, cx));
        }
        self.departures.report_activity(cx);
        if let Some(lender) = &mut self.lender {
            send_all(lender.end_of_turn(cx.now.instant), cx);
        }
    }

    /// Bytes of the key buffer that this shard has borrowed.
    pub(crate) fn borrowed_key_bytes(&self) -> u64 {
        self.cleaner.borrowed_key_bytes()
    }

    /// `None` except on shard 0.
    pub(crate) fn key_buffer(&self) -> Option<BufferUsage> {
        self.lender.as_ref().map(|lender| lender.usage())
    }
}

fn send_all(outbox: Outbox, cx: &mut Context<'_>) {
    for (to, message) in outbox {
        cx.send(to, Message::FromLender(message));
    }
}
