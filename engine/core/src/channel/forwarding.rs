//! Clients' requests for the active controller (KIP-590), one at a time.
//!
//! A response is held until this broker has applied the metadata that were committed when it came,
//! so that a client reads its own changes here. A fetch on the same connection, which the
//! controller answers at once, tells that offset.

use bytes::Bytes;

use std::sync::Arc;

use crate::channel::link::{Link, is_lost, mismatch};
use crate::id::{Instant, Offset};
use crate::io::context::Context;
use crate::io::message::{Answer, Message, OwnerCall};
use crate::io::notice::observer::ObserverNotice;
use crate::io::peer::{Channel, Envelope, MetadataFetched, PeerFailure, PeerRequest, PeerResponse};
use crate::observer::Observer;
use crate::queue::Queue;
use crate::settings::cluster::ClusterSettings;

/// Requests that may wait. Their bytes count towards the memory of their connections.
const MOST_WAITING: usize = 1_000;

/// Milliseconds for which a request waits for a controller and is retried, as in Kafka.
const RETRY_MS: u64 = 60_000;

/// Milliseconds for which a response is held at most.
const HOLD_MS: u64 = 1_000;

/// Milliseconds between two notices of refused requests.
const NOTICE_INTERVAL_MS: u64 = 60_000;

/// A response that waits for the metadata.
#[derive(Debug)]
struct WaitingResponse {
    response: Bytes,
    deadline: Instant,
    /// The high watermark after the response; `None` until the controller has told it.
    committed: Option<Offset>,
}

/// The requests that are not answered. The deadlines of each queue ascend.
#[derive(Debug)]
pub(super) struct Forwarding {
    pub(super) link: Link,
    /// The first stays here while it is in flight.
    waiting: Queue<OwnerCall, (OwnerCall, Instant, Envelope)>,
    /// The call whose request is in flight, unless that is the fetch.
    sent: Option<OwnerCall>,
    held: Queue<OwnerCall, WaitingResponse>,
    /// The held response for which the high watermark is to be fetched.
    probed: Option<OwnerCall>,
    next_notice: Instant,
}

impl Forwarding {
    pub(super) fn new(settings: &Arc<ClusterSettings>) -> Forwarding {
        Forwarding {
            link: Link::new("Envelope", Channel::Forwarding, settings),
            waiting: Queue::default(),
            sent: None,
            held: Queue::default(),
            probed: None,
            next_notice: Instant::default(),
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let expiry = self.waiting.first().map(|(_, deadline, _)| *deadline);
        let release = self.held.first().map(|held| held.deadline);
        [expiry, release, self.link.backoff()].into_iter().flatten().min()
    }

    pub(super) fn ask(&mut self, call: OwnerCall, envelope: Envelope, cx: &mut Context<'_>) {
        if self.waiting.len() < MOST_WAITING {
            return self.waiting.push(call, (call, cx.now.instant.plus_ms(RETRY_MS), envelope));
        }
        if self.next_notice <= cx.now.instant {
            self.next_notice = cx.now.instant.plus_ms(NOTICE_INTERVAL_MS);
            cx.notice(ObserverNotice::ForwardingFull(MOST_WAITING).into());
        }
        let why = format!("{MOST_WAITING} requests wait for the controller already");
        answer(call, Err(PeerFailure::Unreachable(why.into())), cx);
    }

    pub(super) fn advance(&mut self, observer: &Observer, cx: &mut Context<'_>) {
        let (now, applied) = (cx.now.instant, observer.metadata_offset().plus(1));
        let is_over = |held: &WaitingResponse| {
            held.deadline <= now || held.committed.is_some_and(|end| end <= applied)
        };
        while self.held.first().is_some_and(is_over)
            && let Some((call, held)) = self.held.pop()
        {
            answer(call, Ok(held.response), cx);
        }
        while self.waiting.first().is_some_and(|(_, deadline, _)| *deadline <= now)
            && let Some((call, _)) = self.waiting.pop()
        {
            answer(call, Err(PeerFailure::TimedOut), cx);
        }
        self.link.end_backoff(now);
        let Some(controller) = observer.active_controller().filter(|_| self.link.is_ready()) else {
            return;
        };
        self.probed.take_if(|call| self.held.get_mut(call).is_none());
        if self.probed.is_some() {
            self.link.send(&controller, PeerRequest::FetchMetadata(observer.probe()), cx);
        } else if let Some((call, _, envelope)) = self.waiting.first() {
            self.sent = Some(*call);
            self.link.send(&controller, PeerRequest::Envelope(envelope.clone()), cx);
        }
    }

    pub(super) fn on_response(
        &mut self,
        response: Result<PeerResponse, PeerFailure>,
        observer: &mut Observer,
        cx: &mut Context<'_>,
    ) {
        let Some(call) = self.sent.take() else { return self.on_probed(response, observer, cx) };
        let response = response.and_then(|response| match response {
            PeerResponse::Envelope(bytes) => Ok(bytes),
            _ => Err(mismatch()),
        });
        match response {
            Err(failure) if is_lost(&failure) => return self.link.fail(failure, observer, cx),
            // It has expired, or was cancelled.
            _ if self.waiting.remove(&call).is_none() => {}
            Err(failure) => answer(call, Err(failure), cx),
            Ok(response) => {
                let deadline = cx.now.instant.plus_ms(HOLD_MS);
                self.held.push(call, WaitingResponse { response, deadline, committed: None });
                self.probed = Some(call);
            }
        }
        self.link.finish();
    }

    fn on_probed(
        &mut self,
        response: Result<PeerResponse, PeerFailure>,
        observer: &mut Observer,
        cx: &mut Context<'_>,
    ) {
        match response {
            Ok(PeerResponse::FetchMetadata(_, Ok(MetadataFetched::Records(end, _))))
                if end >= Offset::ZERO =>
            {
                let held = self.probed.take().and_then(|call| self.held.get_mut(&call));
                held.into_iter().for_each(|held| held.committed = Some(end));
                self.link.finish();
            }
            Ok(_) => self.link.fail(mismatch(), observer, cx),
            Err(failure) => self.link.fail(failure, observer, cx),
        }
    }

    /// Answers a call at once. A request that is in flight may still take effect.
    pub(super) fn cancel(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        if self.waiting.remove(&call).is_some() {
            answer(call, Err(PeerFailure::TimedOut), cx);
        } else if let Some(held) = self.held.remove(&call) {
            answer(call, Ok(held.response), cx);
        }
    }

    pub(super) fn cancel_all(&mut self, cx: &mut Context<'_>) {
        while let Some((call, held)) = self.held.pop() {
            answer(call, Ok(held.response), cx);
        }
        while let Some((call, _)) = self.waiting.pop() {
            answer(call, Err(PeerFailure::TimedOut), cx);
        }
    }
}

fn answer(call: OwnerCall, result: Result<Bytes, PeerFailure>, cx: &mut Context<'_>) {
    cx.send(call.from, Message::Answer(call.id, Answer::Forward(result)));
}
