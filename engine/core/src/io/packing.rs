//! The jobs that make objects: of local batches, which they verify, or of another object.

use std::ops::Range;

use bytes::Bytes;

use crate::id::{AgingTime, Offset, Timestamp};
use crate::log::Span;
use crate::position::Boundary;
use crate::producer::AbortedTransaction;
use crate::record::{BatchHeader, split};
use crate::remote::Malformed;
use crate::remote::manifest::{Name, ObjectRef};
use crate::remote::object::{self, Builder, Built, EndState, Settings};

/// An object that lacks batches.
#[derive(Clone, Debug)]
pub(crate) struct Draft {
    name: Name,
    previous: EndState,
    settings: Settings,
    max_bytes: u32,
    builder: Option<Builder>,
    aborted: Vec<AbortedTransaction>,
}

/// Adds the batches of a span that end within `offsets`, as far as they fit.
#[derive(Debug)]
pub struct Pack {
    pub(crate) draft: Box<Draft>,
    pub(crate) span: Span,
    /// The bytes of the span's file piece.
    pub(crate) file: Bytes,
    pub(crate) offsets: Range<Offset>,
    pub(crate) time: AgingTime,
}

/// The result of a [`Pack`] whose batches are sound.
#[derive(Clone, Debug)]
pub struct Packed {
    /// Where the next job continues.
    pub(crate) next: Boundary,
    /// Whether compaction may have removed records of these offsets.
    pub(crate) is_compacted: bool,
    pub(crate) object: Packing,
}

#[derive(Clone, Debug)]
pub(crate) enum Packing {
    Open(Box<Draft>),
    /// `None` if the offsets have no batch.
    Finished(Option<Box<Built>>),
}

/// Rewrites an object without the records below `start`.
#[derive(Debug)]
pub struct Cut {
    pub(crate) object: ObjectRef,
    pub(crate) bytes: Bytes,
    pub(crate) start: Offset,
    pub(crate) name: Name,
}

/// The new object of a [`Cut`], unless the old one has no such record.
pub type CutResult = Result<Option<Box<(ObjectRef, Bytes)>>, Malformed>;

impl Cut {
    pub(crate) fn run(self) -> CutResult {
        Ok(object::cut(&self.object, &self.bytes, self.start, self.name)?.map(Box::new))
    }
}

/// Whether a batch has offsets without a record.
pub(crate) fn is_sparse(header: &BatchHeader) -> bool {
    i64::from(header.record_count) <= i64::from(header.last_offset_delta)
}

impl Draft {
    pub(crate) fn new(name: Name, previous: EndState, settings: Settings, max_bytes: u32) -> Draft {
        Draft { name, previous, settings, max_bytes, builder: None, aborted: Vec::new() }
    }

    /// The bytes that still fit.
    pub(crate) fn room(&self) -> u32 {
        self.max_bytes.saturating_sub(self.builder.as_ref().map_or(0, Builder::bytes))
    }
}

impl Pack {
    /// `None` if a batch is damaged.
    pub(crate) fn run(self) -> Option<Packed> {
        let Pack { mut draft, span, file, offsets, time } = self;
        let (bytes, room) = (span.verified(&file)?, draft.room() as usize);
        let (mut taken, mut reached, mut is_compacted) = (0..0, offsets.start, span.is_rewritten);
        for batch in split(&bytes) {
            let (header, batch) = batch.ok()?;
            if header.next_offset() > offsets.end || taken.len() >= room {
                break;
            }
            taken.end += batch.len();
            if header.next_offset() <= offsets.start {
                taken.start = taken.end;
            } else {
                is_compacted |= header.base_offset > reached || is_sparse(&header);
                reached = header.next_offset();
            }
        }
        let is_full = taken.len() >= room;
        let offset = if is_full { reached } else { span.next.min(offsets.end) };
        let next = Boundary { offset, position: span.start.plus(taken.end as u64) };
        let new = || Builder::new(draft.name, &draft.previous, draft.settings).ok();
        let mut builder = draft.builder.take().or_else(new)?;
        if !taken.is_empty() {
            builder.push(bytes.slice(taken)).ok()?;
        }
        draft.aborted.extend(span.aborted);
        let object = if is_full || offset >= offsets.end {
            let built = builder.finish(&draft.aborted, time.steady);
            Packing::Finished(built.map(|built| dated(built, time.wall)))
        } else {
            draft.builder = Some(builder);
            Packing::Open(draft)
        };
        Some(Packed { next, is_compacted: is_compacted || offset > reached, object })
    }
}

/// An object without a timestamp, or with one in the future, ages from its upload.
fn dated(mut built: Built, now: Timestamp) -> Box<Built> {
    let newest = built.object.max_timestamp;
    built.object.aged_from = if newest > Timestamp::NONE { newest.min(now) } else { now };
    Box::new(built)
}
