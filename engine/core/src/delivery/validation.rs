//! Nobody tells a leader that a group's offsets were reset or deleted, and a hung worker keeps the
//! state in memory meanwhile. A group that is created again may even repeat a state epoch, so no
//! fence stops the old state's writes. The leader therefore asks for a summary of the stored state:
//!
//! - before it serves a member that is new, has a new session, or was silent;
//! - before a write that follows a pause;
//! - before it confirms an acknowledgement of offsets below the start offset.
//!
//! A summary costs the coordinator no record. It takes turns with the writes, so one validation
//! serves all members that have come since the last.

use crate::delivery::queue::QueueId;
use crate::delivery::tenure::error_of;
use crate::delivery::{Delivery, Pending};
use crate::io::context::Context;
use crate::io::message::Message;
use crate::io::share::ShareError;
use crate::io::share_state::StateResult;
use crate::log::ReadError;
use crate::share::partition::Stored;
use crate::share::state::{Reply, Request, StateError};

/// A validation in flight.
#[derive(Debug)]
pub(super) struct Validation {
    /// What was stored before `write`.
    pub(super) stored: Stored,
    /// The write that follows. For the share-partition it is in flight already.
    pub(super) write: Option<Box<Request>>,
}

impl Delivery {
    pub(super) fn validate(&mut self, id: QueueId, validation: Validation, cx: &mut Context<'_>) {
        let queue = self.queues.get_mut(&id).expect("the share-partition is in memory");
        queue.validations.begin(cx.now.instant);
        let (key, call) = (queue.key.clone(), cx.next_call());
        self.pending.insert(call, (id, Pending::Validation(validation)));
        cx.send(cx.shard, Message::Persist(call, Box::new(Request::Summary { key })));
    }

    pub(super) fn on_summary(
        &mut self,
        id: QueueId,
        Validation { stored, write }: Validation,
        result: StateResult,
        cx: &mut Context<'_>,
    ) {
        let Some(queue) = self.queues.get_mut(&id) else {
            if let Some(Request::Write { key, leader_epoch, .. }) = write.map(|write| *write) {
                self.orphans.remove(&(key, leader_epoch));
            }
            return;
        };
        let error = match result {
            Ok(Reply::Summary { state_epoch, start, delivery_complete_count: count, .. })
                if state_epoch == queue.state_epoch && stored.explains(start, count) =>
            {
                queue.state.as_mut().expect("it is loaded").note_summary(start, count);
                queue.validations.pass(cx.now.instant);
                match write {
                    Some(write) => self.send_write(id, write, cx),
                    None => {
                        queue.writes.failures = 0;
                        let waiting = std::mem::take(&mut queue.writes.sent);
                        self.confirm(&waiting, Ok(()), cx);
                    }
                }
                return;
            }
            Ok(_) => StateError::FencedStateEpoch,
            Err(error) => error,
        };
        let from = queue.validations.fail();
        let waiting = write.is_none().then(|| std::mem::take(&mut queue.writes.sent));
        let held = queue.waiters.split_off(&from);
        // The home repeats a fetch with this error, and so the new state is loaded.
        let told = match error {
            StateError::FencedStateEpoch => ShareError::Log(ReadError::Moved),
            error => error_of(error),
        };
        for waiter in held.into_values() {
            self.examine(waiter, Some(Err(told)), cx);
        }
        let Some(waiting) = waiting else { return self.on_written(id, Err(error), cx) };
        self.on_failure(id, error, cx);
        self.confirm(&waiting, Err(error_of(error)), cx);
    }
}
