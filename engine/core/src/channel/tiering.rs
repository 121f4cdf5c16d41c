//! The broker's commands for tiered storage, one at a time. They are idempotent, so they are
//! retried until their deadline.

use std::sync::Arc;

use crate::channel::link::{Link, mismatch};
use crate::channel::{TRY_AGAIN, answer};
use crate::id::Instant;
use crate::io::context::Context;
use crate::io::message::OwnerCall;
use crate::io::peer::{Channel, PeerFailure, PeerRequest, PeerResponse};
use crate::metadata::Outcome;
use crate::metadata::image::Address;
use crate::metadata::tiering::TieringCommand;
use crate::observer::Observer;
use crate::queue::Queue;
use crate::settings::cluster::ClusterSettings;

/// Milliseconds that a command waits for a controller before it gets a retriable error.
const WAIT_MS: u64 = 10_000;

/// The commands that are not answered.
#[derive(Debug)]
pub(super) struct TieringCommands {
    pub(super) link: Link,
    /// With their deadlines, which ascend. The first stays here while it is in flight.
    waiting: Queue<OwnerCall, (OwnerCall, Instant, TieringCommand)>,
    sent: Option<OwnerCall>,
}

impl TieringCommands {
    pub(super) fn new(settings: &Arc<ClusterSettings>) -> TieringCommands {
        let link = Link::new("AlterPartition", Channel::Controller, settings);
        TieringCommands { link, waiting: Queue::default(), sent: None }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let expiry = self.waiting.first().map(|(_, deadline, _)| *deadline);
        expiry.into_iter().chain(self.link.backoff()).min()
    }

    pub(super) fn ask(&mut self, call: OwnerCall, command: TieringCommand, now: Instant) {
        self.waiting.push(call, (call, now.plus_ms(WAIT_MS), command));
    }

    pub(super) fn send(&mut self, controller: &Address, cx: &mut Context<'_>) {
        if let Some((call, _, command)) = self.waiting.first().filter(|_| self.link.is_ready()) {
            self.sent = Some(*call);
            self.link.send(controller, PeerRequest::Tiering(cx.broker_epoch, command.clone()), cx);
        }
    }

    pub(super) fn on_response(
        &mut self,
        response: Result<PeerResponse, PeerFailure>,
        observer: &mut Observer,
        cx: &mut Context<'_>,
    ) {
        let call = self.sent.take().expect("a command is in flight");
        let Ok(PeerResponse::Tiering(result)) = response else {
            return self.link.fail(response.err().unwrap_or_else(mismatch), observer, cx);
        };
        self.link.finish();
        if self.waiting.remove(&call).is_some() {
            answer(call, Ok(Outcome::Tiering(result)), cx);
        }
    }

    pub(super) fn expire(&mut self, cx: &mut Context<'_>) {
        self.link.end_backoff(cx.now.instant);
        while let Some(&(call, deadline, _)) = self.waiting.first()
            && deadline <= cx.now.instant
        {
            self.cancel(call, cx);
        }
    }

    pub(super) fn cancel(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        if self.waiting.remove(&call).is_some() {
            answer(call, Err(TRY_AGAIN), cx);
        }
    }

    pub(super) fn cancel_all(&mut self, cx: &mut Context<'_>) {
        while let Some((call, _)) = self.waiting.pop() {
            answer(call, Err(TRY_AGAIN), cx);
        }
    }
}
