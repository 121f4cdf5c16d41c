//! As owner: gives a batch with `acks=0` that is refused for now back to its home, which retries.

use std::collections::BTreeMap;

use crate::id::{Instant, ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::message::Message;
use crate::io::request::{Acks, Append, AppendError};
use crate::partition::Waiter;

/// Milliseconds without a refusal after which the next one forgets the earlier ones. Their logs
/// have left the shard, or their homes would have retried.
const FORGET_MS: u64 = 60_000;

/// The refusals that no pipelined batch may overtake, by home and partition.
#[derive(Debug, Default)]
pub(super) struct Returns {
    refusals: BTreeMap<(ShardId, TopicPartition), AppendError>,
    latest: Instant,
}

impl Returns {
    /// Refuses a batch that its home has sent before it knew of an earlier one's refusal.
    pub(super) fn admit(&mut self, append: &Append, waiter: Waiter) -> Result<(), AppendError> {
        let (Acks::None { is_pipelined }, Waiter::Call { call, .. }) = (append.acks, waiter) else {
            return Ok(());
        };
        let key = (call.from, append.partition);
        if !is_pipelined {
            self.refusals.remove(&key);
        }
        self.refusals.get(&key).cloned().map_or(Ok(()), Err)
    }

    /// A batch was not appended.
    pub(super) fn on_refused(
        &mut self,
        append: Append,
        waiter: Waiter,
        error: &AppendError,
        cx: &mut Context<'_>,
    ) {
        if let (Acks::None { .. }, Waiter::Call { call, part }) = (append.acks, waiter)
            && matches!(error, AppendError::Moved | AppendError::Busy)
        {
            let now = cx.now.instant;
            if now.ms_since(std::mem::replace(&mut self.latest, now)) >= FORGET_MS {
                self.refusals.clear();
            }
            self.refusals.insert((call.from, append.partition), error.clone());
            cx.send(call.from, Message::Returned(call.id, part, Box::new(append)));
        }
    }
}
