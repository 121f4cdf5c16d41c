//! A produce that has timed out. An owner answers a call only when all its batches are decided, so
//! the home asks for the results so far: a partition that has committed must not be retried.

use crate::home::{Home, Join};
use crate::id::Ticket;
use crate::io::context::Context;
use crate::io::message::Message;
use crate::io::request::{AppendError, Reply};

/// Milliseconds for which the owners' results are awaited. A shard may be stalled, and batches that
/// wait for their transaction's coordinator have no result.
const COLLECT_MS: u64 = 250;

impl Home {
    /// Has the owners answer now. The reply may be on its way already. A ticket that is no
    /// produce's may be an acquisition's.
    pub(crate) fn collect_produce(&mut self, ticket: Ticket, cx: &mut Context<'_>) {
        let calls = match self.joins.get(&ticket) {
            Some(Join::Produce(_, calls)) => calls.clone(),
            Some(Join::WholeProduce(to, id, _)) => vec![(*to, *id)],
            Some(other) => unreachable!("{other:?} has timed out as a produce"),
            None => return self.shares.expire(ticket, cx),
        };
        assert!(self.is_in_cluster, "a single node's produce has no timeout");
        for (to, id) in calls {
            self.calls.target(to, id).into_iter().for_each(|to| cx.send(to, Message::Cancel(id)));
        }
        self.deadlines.insert((cx.now.instant.plus_ms(COLLECT_MS), ticket));
    }

    /// Replies without the owners that have not answered, if there are any.
    pub(super) fn expire_produce(&mut self, ticket: Ticket, cx: &mut Context<'_>) {
        let results = match self.joins.get_mut(&ticket) {
            Some(Join::Produce(answers, _)) => answers.take_or(&Err(AppendError::TimedOut)),
            Some(Join::WholeProduce(.., count)) => vec![Err(AppendError::TimedOut); *count],
            _ => return,
        };
        self.cancel(ticket, cx);
        cx.reply(ticket, Reply::Produce(results));
    }
}
