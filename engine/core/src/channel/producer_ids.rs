//! The broker's producer ids. It fetches the next block before it needs it, and gives shards and
//! coordinators small shares.

use std::collections::VecDeque;
use std::num::NonZeroU32;
use std::ops::Range;
use std::sync::Arc;

use crate::channel::link::{Link, mismatch};
use crate::channel::{TRY_AGAIN, answer};
use crate::id::{Instant, ProducerId};
use crate::io::context::Context;
use crate::io::message::OwnerCall;
use crate::io::peer::{Channel, PeerFailure, PeerRequest, PeerResponse};
use crate::metadata::Outcome;
use crate::metadata::command::ProducerIdBlock;
use crate::metadata::image::Address;
use crate::observer::Observer;
use crate::queue::Queue;
use crate::settings::cluster::ClusterSettings;
use crate::tiered;

/// Ids of one share. Kafka's blocks have 1,000.
const SHARE: u32 = 50;

/// Ids below which the next block is fetched.
const RESERVE: i64 = 500;

/// Milliseconds that a call waits for a block before it gets a retriable error.
const WAIT_MS: u64 = 2_000;

/// The unused ids, and the calls that wait for some.
#[derive(Debug)]
pub(super) struct ProducerIds {
    pub(super) link: Link,
    /// None is empty.
    blocks: VecDeque<Range<i64>>,
    /// With their deadlines, which ascend.
    waiting: Queue<OwnerCall, (Instant, NonZeroU32)>,
}

impl ProducerIds {
    pub(super) fn new(settings: &Arc<ClusterSettings>) -> ProducerIds {
        let link = Link::new("AllocateProducerIds", Channel::Controller, settings);
        ProducerIds { link, blocks: VecDeque::new(), waiting: Queue::default() }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let expiry = self.waiting.first().map(|(deadline, _)| *deadline);
        expiry.into_iter().chain(self.link.backoff()).min()
    }

    /// Answers with at least one id and at most `count`.
    pub(super) fn ask(&mut self, call: OwnerCall, count: NonZeroU32, cx: &mut Context<'_>) {
        self.waiting.push(call, (cx.now.instant.plus_ms(WAIT_MS), count));
        self.share(cx);
    }

    fn share(&mut self, cx: &mut Context<'_>) {
        let first_valid = tiered::first_producer_id(cx.placement.image());
        self.blocks.retain(|block| block.start >= first_valid.0);
        while let Some(block) = self.blocks.front_mut()
            && let Some((call, (_, count))) = self.waiting.pop()
        {
            let first = block.start;
            block.start += i64::from(count.get().min(SHARE)).min(block.end - first);
            let share = ProducerIdBlock::new(ProducerId(first), ProducerId(block.start));
            answer(call, Ok(Outcome::ProducerIds(share)), cx);
            self.blocks.retain(|block| !block.is_empty());
        }
    }

    pub(super) fn send(&mut self, controller: &Address, cx: &mut Context<'_>) {
        let left: i64 = self.blocks.iter().map(|block| block.end - block.start).sum();
        if left < RESERVE && self.link.is_ready() {
            self.link.send(controller, PeerRequest::AllocateProducerIds(cx.broker_epoch), cx);
        }
    }

    pub(super) fn on_response(
        &mut self,
        response: Result<PeerResponse, PeerFailure>,
        observer: &mut Observer,
        cx: &mut Context<'_>,
    ) {
        let block = response.and_then(|response| match response {
            PeerResponse::AllocateProducerIds(ProducerId(first @ 0..), len @ 1..) => {
                Ok(first..first.checked_add(len.into()).ok_or_else(mismatch)?)
            }
            _ => Err(mismatch()),
        });
        match block {
            Ok(block) => {
                self.link.finish();
                self.blocks.push_back(block);
                self.share(cx);
            }
            Err(failure) => self.link.fail(failure, observer, cx),
        }
    }

    pub(super) fn expire(&mut self, cx: &mut Context<'_>) {
        while self.waiting.first().is_some_and(|(deadline, _)| *deadline <= cx.now.instant)
            && let Some((call, _)) = self.waiting.pop()
        {
            answer(call, Err(TRY_AGAIN), cx);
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
