//! Deletions of records: answered when they are durable, or when their time is up. They need no
//! credit, as they may take long: the manifest of an owner can wait for the disk.

use crate::answers::Answers;
use crate::home::{Home, Join};
use crate::id::{CallId, Instant, Offset, ShardId, Ticket};
use crate::io::context::Context;
use crate::io::message::{Call, Message};
use crate::io::request::{Delete, Reply};
use crate::log::ReadError;

/// A deletion that is not answered.
#[derive(Debug)]
pub(super) struct DeleteJoin {
    parts: Answers<Result<Offset, ReadError>>,
    /// Its calls, to whom.
    calls: Vec<(ShardId, CallId)>,
    deadline: Instant,
}

impl Home {
    pub(super) fn delete(&mut self, ticket: Ticket, delete: &Delete, cx: &mut Context<'_>) {
        let Delete { parts, deadline } = delete;
        if parts.is_empty() {
            return cx.reply(ticket, Reply::Delete(Vec::new()));
        }
        let asked = self.split(ticket, parts, |part| part.partition, cx);
        let calls = asked.iter().map(|(to, id, _)| (*to, *id)).collect();
        for (to, id, asked) in asked {
            let to = (to, asked[0].partition);
            self.send_gated(to, (id, Message::Call(id, Call::Delete(asked))), false, cx);
        }
        self.deadlines.insert((*deadline, ticket));
        let parts = Answers::new(parts.len());
        let join = DeleteJoin { parts, calls, deadline: *deadline };
        self.joins.insert(ticket, Join::Delete(join));
    }

    pub(super) fn join_delete(
        &mut self,
        id: CallId,
        results: Vec<Result<Offset, ReadError>>,
        cx: &mut Context<'_>,
    ) {
        let Some(call) = self.calls.close(id) else { return };
        let Some(Join::Delete(join)) = self.joins.get_mut(&call.ticket) else { return };
        if join.parts.put_all(&call.indexes, results) {
            self.expire_delete(call.ticket, cx);
        }
    }

    /// Answers with what is durable by now.
    pub(super) fn expire_delete(&mut self, ticket: Ticket, cx: &mut Context<'_>) {
        let Some(Join::Delete(mut join)) = self.joins.remove(&ticket) else { return };
        let results = join.parts.take_parts();
        self.end_delete(ticket, &join, cx);
        cx.reply(ticket, Reply::Delete(results));
    }

    /// Nobody waits for a deletion any more. It goes on.
    pub(super) fn end_delete(&mut self, ticket: Ticket, join: &DeleteJoin, cx: &mut Context<'_>) {
        self.deadlines.remove(&(join.deadline, ticket));
        join.calls.iter().for_each(|(to, id)| self.calls.cancel(*to, *id, cx));
    }
}
