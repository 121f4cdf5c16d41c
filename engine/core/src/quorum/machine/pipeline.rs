//! The leader's uncommitted batches, the image after them, and the responses that wait for them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;

use super::node::Context;
use crate::id::{CallId, Instant, LeaderEpoch, Offset, Timestamp};
use crate::io::peer::PeerError;
use crate::metadata::{Image, Record, batch};
use crate::quorum::admin;
use crate::quorum::control::ControlRecord;
use crate::quorum::draft::Drafted;
use crate::quorum::io::Effect;
use crate::quorum::notice::ControllerNotice;
use crate::quorum::request::{ControllerError, Refused, Response};
use crate::record::{BatchBuilder, Codec, NewRecord};

/// Bytes of the largest batch.
const MAX_BATCH_BYTES: usize = if cfg!(test) { 4 << 10 } else { admin::MAX_BATCH_BYTES };

/// Bytes in flight from which on requests and periodic tasks wait.
const FULL_BYTES: usize = 16 << 20;

/// Batches in flight from which on they do.
pub(super) const FULL_BATCHES: usize = if cfg!(test) { 8 } else { 256 };

/// The batches that are proposed and not committed.
#[derive(Debug)]
pub(super) struct Pipeline {
    epoch: LeaderEpoch,
    /// The metadata after all of them.
    image: Arc<Image>,
    batches: VecDeque<Bytes>,
    bytes: usize,
    last_proposal: Instant,
    /// Responses, by the offset up to which the log must be committed, and by their order.
    deferred: BTreeMap<(Offset, u64), (CallId, Result<Response, Refused>)>,
    deferrals: u64,
}

impl Pipeline {
    pub(super) fn new(epoch: LeaderEpoch, cx: &Context<'_>) -> Pipeline {
        Pipeline {
            epoch,
            image: cx.node.image.clone(),
            batches: VecDeque::new(),
            bytes: 0,
            last_proposal: cx.now.instant,
            deferred: BTreeMap::new(),
            deferrals: 0,
        }
    }

    pub(super) fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    pub(super) fn image(&self) -> &Arc<Image> {
        &self.image
    }

    /// The offset after the last proposed record.
    pub(super) fn end(&self) -> Offset {
        Offset(self.image.version().cast_signed())
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes >= FULL_BYTES || self.batches.len() >= FULL_BATCHES
    }

    /// The time of the last proposal, if it is committed.
    pub(super) fn idle_since(&self) -> Option<Instant> {
        self.batches.is_empty().then_some(self.last_proposal)
    }

    pub(super) fn deferred(&self) -> usize {
        self.deferred.len()
    }

    /// Proposes a decision that follows [`Pipeline::image`].
    ///
    /// # Errors
    ///
    /// One of its batches is too large, and none is proposed.
    pub(super) fn propose(
        &mut self,
        drafted: Drafted,
        cx: &mut Context<'_>,
    ) -> Result<(), Refused> {
        let (mut base, mut builders) = (self.end(), Vec::new());
        for records in &drafted.batches {
            let mut builder = self.builder(base);
            for value in records.iter().map(Record::encode) {
                builder.append(new_record(cx.now.wall, None, &value));
            }
            let len = builder.uncompressed_len();
            if len > MAX_BATCH_BYTES {
                let notice = ControllerNotice::BatchTooLarge(len, MAX_BATCH_BYTES);
                let refused = Refused::new(ControllerError::PolicyViolation, notice.to_string());
                cx.notice(notice);
                return Err(refused);
            }
            base = base.plus(records.len() as i64);
            builders.push(builder);
        }
        if !builders.is_empty() {
            self.image = Arc::new(drafted.image);
        }
        for builder in builders {
            self.send(builder.build().expect("the batch is below the limit"), cx);
        }
        cx.node.counters.unclean_elections += drafted.unclean_elections;
        cx.effects.extend(drafted.notices.into_iter().map(Effect::Notice));
        Ok(())
    }

    pub(super) fn propose_control(&mut self, records: &[ControlRecord], cx: &mut Context<'_>) {
        let mut builder = self.builder(self.end()).control();
        for (key, value) in records {
            builder.append(new_record(cx.now.wall, Some(key), value));
        }
        let bytes = builder.build().expect("control records are small");
        let image = Arc::make_mut(&mut self.image);
        let skipped =
            batch::first(&bytes).and_then(|(header, all)| batch::load(image, &header, all));
        skipped.expect("the batch follows the image");
        self.send(bytes, cx);
    }

    fn builder(&self, base: Offset) -> BatchBuilder {
        BatchBuilder::new(Codec::None).base_offset(base).leader_epoch(self.epoch)
    }

    fn send(&mut self, bytes: Bytes, cx: &mut Context<'_>) {
        self.bytes += bytes.len();
        self.last_proposal = cx.now.instant;
        self.batches.push_back(bytes.clone());
        cx.effects.push(Effect::Propose(self.epoch, bytes));
    }

    /// Responds once the log is committed up to `end`.
    pub(super) fn respond_at(
        &mut self,
        end: Offset,
        call: CallId,
        response: Result<Response, Refused>,
        cx: &mut Context<'_>,
    ) {
        if end <= cx.node.log.end().end {
            cx.respond(call, response);
        } else {
            self.deferrals += 1;
            self.deferred.insert((end, self.deferrals), (call, response));
        }
    }

    /// Responds once all that is in flight now is committed, since the response may depend on it.
    pub(super) fn respond(
        &mut self,
        call: CallId,
        response: Result<Response, Refused>,
        cx: &mut Context<'_>,
    ) {
        self.respond_at(self.end(), call, response, cx);
    }

    /// The node has replayed a committed batch. Returns whether that was the next one in flight.
    pub(super) fn on_committed(&mut self, bytes: &Bytes, cx: &mut Context<'_>) -> bool {
        if self.batches.front() != Some(bytes) {
            return false;
        }
        self.batches.pop_front();
        self.bytes -= bytes.len();
        let committed = cx.node.log.end().end;
        if self.batches.is_empty() {
            assert_eq!(self.end(), committed, "the end of the last proposed batch");
            // The two images are equal; from here on they share their memory again.
            self.image = cx.node.image.clone();
        }
        while let Some(first) = self.deferred.first_entry().filter(|one| one.key().0 <= committed) {
            let (call, response) = first.remove();
            cx.respond(call, response);
        }
        true
    }

    /// The next leader may or may not have the batches.
    pub(super) fn abandon(self, cx: &mut Context<'_>) {
        for (call, _) in self.deferred.into_values() {
            cx.respond(call, Err(PeerError::NotController.into()));
        }
    }
}

/// A Java broker stops at a batch whose records have different timestamps.
fn new_record<'a>(timestamp: Timestamp, key: Option<&'a [u8]>, value: &'a [u8]) -> NewRecord<'a> {
    NewRecord { timestamp, key, value: Some(value), headers: &[] }
}
