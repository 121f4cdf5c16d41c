//! Reads local batches, and compares them with the store's.

use bytes::Bytes;

use crate::id::Offset;
use crate::io::effect::ReadFile;
use crate::io::event::{Event, Outcome};
use crate::io::message::{CallPart, OwnerCall};
use crate::io::notice::remote::Stall;
use crate::io::packing::is_sparse;
use crate::log::{NoSpan, Piece, Span};
use crate::position::Boundary;
use crate::record::split;
use crate::remote::manifest::{ObjectRef, RemoteLog};
use crate::tiering::pool::{Charge, Receiver};
use crate::tiering::visit::{Halt, Step, Visit};

/// Milliseconds between two looks at an index that is being read.
const INDEX_POLL_MS: u64 = 5;

/// Has the scrubber look for damage, which leads to a repair.
pub(super) fn unreadable(offset: Offset, v: &mut Visit<'_, '_>) -> Halt {
    v.partitions.storage_mut().suspect(v.slot, offset);
    Halt::Stall(Stall::Unreadable(offset))
}

/// Reads one span at a time.
#[derive(Debug, Default)]
pub(super) struct SpanReader {
    index: Option<CallPart>,
    span: Option<Span>,
    receiver: Receiver,
}

impl SpanReader {
    /// The span at an offset, with the unverified bytes of its file piece.
    pub(super) fn read(
        &mut self,
        (offset, bytes): (Offset, u32),
        charge: Option<&Charge>,
        v: &mut Visit<'_, '_>,
    ) -> Step<(Span, Bytes)> {
        if !self.receiver.is_idle() {
            let event = self.receiver.take().ok_or(Halt::Wait)?;
            return match (self.span.take(), event) {
                (Some(span), Event::Done(_, Outcome::Read(file))) => Ok((span, file)),
                _ => Err(unreadable(offset, v)),
            };
        }
        let span = self.plan(offset, bytes, v)?;
        let Some(&Piece::File { segment, at, len, .. }) = span.pieces.first() else {
            return Ok((span, Bytes::new()));
        };
        let (id, len) = (v.cx.next_effect(), u32::try_from(len).unwrap_or(u32::MAX));
        v.cx.fx.reads.push(ReadFile { id, segment, at, len });
        (self.span, self.receiver) = (Some(span), v.await_effect(id, charge.cloned()));
        Err(Halt::Wait)
    }

    fn plan(&mut self, offset: Offset, bytes: u32, v: &mut Visit<'_, '_>) -> Step<Span> {
        let storage = v.partitions.storage();
        self.index = Some(match (v.log().span_at(offset, bytes), self.index.take()) {
            (Ok(span), _) => return Ok(span),
            (Err(NoSpan::NeedsIndex(_)), Some(part)) if storage.awaits_index(part) => part,
            (Err(NoSpan::NeedsIndex(segment)), None) => {
                let part = (OwnerCall { from: v.cx.shard, id: v.cx.next_call() }, 0);
                v.partitions.storage_mut().load_index(v.slot, segment, part, v.cx);
                part
            }
            (Err(_), _) => return Err(Halt::Stall(Stall::Unreadable(offset))),
        });
        v.wake_in(INDEX_POLL_MS);
        Err(Halt::Wait)
    }

    /// Compares the log with the end of an object. By Kafka's replication, equal epochs imply equal
    /// earlier records. The CRC exposes a node that has reused an epoch.
    pub(super) fn compare(
        &mut self,
        remote: &RemoteLog,
        object: &ObjectRef,
        v: &mut Visit<'_, '_>,
    ) -> Step<Verdict> {
        let (log, last) = (v.log(), object.end.plus(-1));
        if log.watermarks().end().offset < object.end {
            return Ok(Verdict::Shorter);
        }
        if log.epochs().at(last).zip(remote.epoch_at(last)).is_some_and(|(own, its)| own != its) {
            return Ok(Verdict::Differs);
        }
        if last < v.local_start() || log.damage().any(|one| (one.from..one.until).contains(&last)) {
            return Ok(Verdict::Same(None));
        }
        let (span, file) = self.read((last, 1), None, v)?;
        let bytes = span.verified(&file).ok_or_else(|| unreadable(last, v))?;
        let (mut position, is_compacted) =
            (span.start, span.is_rewritten || last < remote.compacted);
        for (header, batch) in split(&bytes).flatten() {
            position = position.plus(batch.len() as u64);
            if (header.base_offset..header.next_offset()).contains(&last) {
                // A restore changes the producer ids of the batches that it loads.
                let is_alike = header.crc == object.last_crc || remote.is_inherited(object);
                let is_same = header.next_offset() == object.end && is_alike;
                return Ok(match is_same || is_compacted || is_sparse(&header) {
                    true => Verdict::Same(Some(Boundary { offset: object.end, position })),
                    false => Verdict::Differs,
                });
            }
        }
        Ok(Verdict::Same(None))
    }
}

/// How a log relates to the uploaded records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// With the local position of their end, if it is known.
    Same(Option<Boundary>),
    Shorter,
    Differs,
}
