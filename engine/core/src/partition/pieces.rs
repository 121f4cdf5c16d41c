//! As owner: calls with very many parts are taken in in pieces, in the order in which they came.

use std::collections::VecDeque;

use crate::id::Instant;
use crate::io::context::Context;
use crate::io::message::OwnerCall;
use crate::io::request::Append;
use crate::partition::{Partitions, Waiter};

/// Batches that one step appends, unless it is one: a millisecond's worth.
const APPENDS: usize = if cfg!(test) { 2 } else { 1_000 };

/// Bytes that one step appends, unless one batch has more: copying them takes a millisecond.
const APPEND_BYTES: usize = 4 << 20;

/// What waits for a later turn.
#[derive(Debug, Default)]
pub(crate) struct Pieces {
    appends: VecDeque<(Waiter, Append)>,
    /// When that goes on, if there is any.
    due: Option<Instant>,
}

impl Pieces {
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.due
    }

    /// The appends that wait.
    pub(super) fn appends(&self) -> impl Iterator<Item = &Append> {
        self.appends.iter().map(|(_, append)| append)
    }

    /// Takes back the parked appends of a mirror that are too many for one step, and returns them.
    pub(super) fn take_excess<'a>(
        &'a mut self,
        parked: &mut Vec<(Append, Waiter)>,
        now: Instant,
    ) -> impl Iterator<Item = &'a Append> + use<'a> {
        let (mut batches, mut bytes) = (0, 0);
        let excess = Vec::from_iter(parked.extract_if(.., |(append, _)| {
            let is_full = batches >= APPENDS || bytes >= APPEND_BYTES;
            batches += append.precondition.batches();
            bytes += append.batch.len();
            is_full && append.precondition.is_mirrored()
        }));
        let count = excess.len();
        for (append, waiter) in excess.into_iter().rev() {
            self.appends.push_front((waiter, append));
            self.due = Some(now);
        }
        self.appends.iter().take(count).map(|(_, append)| append)
    }
}

impl Partitions {
    /// Appends the parts of a call, behind those of calls before it.
    pub(super) fn append_parts(
        &mut self,
        call: OwnerCall,
        parts: Vec<Append>,
        cx: &mut Context<'_>,
    ) {
        let (is_first, is_one) = (self.pieces.appends.is_empty(), parts.len() <= 1);
        let parts = (0..).zip(parts).map(|(part, append)| (Waiter::Call { call, part }, append));
        if is_first && is_one {
            // The usual one.
            parts.for_each(|(waiter, append)| self.append_or_tell(append, waiter, cx));
            return;
        }
        self.pieces.appends.extend(parts);
        match is_first {
            true => self.append_piece(cx),
            false => self.pieces.due = Some(cx.now.instant),
        }
    }

    fn append_piece(&mut self, cx: &mut Context<'_>) {
        let (mut batches, mut bytes) = (0, 0);
        while batches < APPENDS && bytes < APPEND_BYTES {
            let Some((waiter, append)) = self.pieces.appends.pop_front() else { return };
            bytes += append.batch.len();
            batches += append.precondition.batches();
            self.append_or_tell(append, waiter, cx);
        }
        if !self.pieces.appends.is_empty() {
            self.pieces.due = Some(cx.now.instant);
        }
    }

    /// Takes in the next piece of what waits.
    pub(super) fn go_on_with_pieces(&mut self, cx: &mut Context<'_>) {
        if self.pieces.due.take().is_none() {
            return;
        }
        self.append_piece(cx);
    }

    /// What a tick is for, if it is for work that was left.
    pub(crate) fn due(&self) -> Option<&'static str> {
        let left = [
            (self.searches.next_deadline(), "a piece of searches by time"),
            (self.pieces.next_deadline(), "a piece of a request with many parts"),
            (self.replication.sweep_due(), "a piece of the replicas' roles"),
        ];
        left.into_iter().find_map(|(due, what)| due.map(|_| what))
    }
}
