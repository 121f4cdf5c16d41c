//! Overwrites that the file system has refused for lack of space. An overwrite needs new blocks if
//! its file is sparse or shares blocks with a copy, and always on a copy-on-write file system.
//!
//! A refused overwrite stays in flight for the rest of the storage, so nothing that depends on it
//! is acknowledged, and a crash finds an ordinary torn write. No byte of the refused attempt is
//! trusted: each retry writes all blocks again from memory.

use std::collections::BTreeSet;
use std::mem;

use crate::id::EffectId;
use crate::io::context::Context;
use crate::io::effect::FileAction;
use crate::io::event::{Failure, Outcome};
use crate::storage::{LogSlot, Operation, Pending};

/// The refused overwrites of a shard.
#[derive(Debug, Default)]
pub(super) struct RefusedOverwrites {
    /// The overwrites that wait for their next attempt.
    waiting: BTreeSet<EffectId>,
    /// The overwrites that a commit depends on, until an attempt has another result.
    blocking: BTreeSet<EffectId>,
}

impl RefusedOverwrites {
    /// Whether no append can become durable before the disk has room.
    pub(super) fn block_commits(&self) -> bool {
        !self.blocking.is_empty()
    }

    /// Takes the result of an effect. Returns whether the effect stays in flight for a retry.
    pub(super) fn on_done(
        &mut self,
        id: EffectId,
        operation: &Operation,
        outcome: &Outcome,
    ) -> bool {
        if !matches!(outcome, Outcome::Failed(Failure::Full)) {
            self.blocking.remove(&id);
            return false;
        }
        match operation {
            Operation::Commit(_) | Operation::Direct(..) => _ = self.blocking.insert(id),
            // A truncation overwrites the rest of the last block with zeros.
            Operation::Seal(..) => {}
            _ => return false,
        }
        assert!(self.waiting.insert(id), "{id:?} has ended while it waited for a retry");
        true
    }

    /// Retries all overwrites. Returns those of removed or offline logs, for the caller to fail.
    pub(super) fn retry(
        &mut self,
        pending: &Pending,
        is_online: impl Fn(LogSlot) -> bool,
        cx: &mut Context<'_>,
    ) -> Vec<EffectId> {
        let mut obsolete = Vec::new();
        for id in mem::take(&mut self.waiting) {
            match pending.get(&id).expect("a refused overwrite stays in flight") {
                Operation::Commit(write) => cx.fx.journal.push(write.clone()),
                Operation::Direct(slot, write) if is_online(*slot) => {
                    cx.fx.segments.push(write.clone());
                }
                Operation::Seal(slot, segment, len) if is_online(*slot) => {
                    cx.file(id, FileAction::Truncate(*segment, *len));
                }
                _ => obsolete.push(id),
            }
        }
        obsolete
    }

    /// The shard is offline. Returns all waiting overwrites, for the caller to fail.
    pub(super) fn abandon(&mut self) -> Vec<EffectId> {
        mem::take(&mut self.waiting).into_iter().collect()
    }
}
