//! The way from an offset or a time to verified batches: manifest, page, index, range. Each step
//! returns what the cache has, or requests the download and fails as pending.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use crate::id::{Offset, Timestamp, TopicPartition};
use crate::io::context::Context;
use crate::io::download::{Download, Downloaded};
use crate::io::notice::remote::Stall;
use crate::record::BatchHeader;
use crate::remote::manifest::{Located, ObjectRef, PageRef, Purpose, RemoteLog, RemoteManifest};
use crate::remote::object::Index;
use crate::remote::page;
use crate::remote_reads::cache::{Cache, Item};
use crate::remote_reads::slices::Slices;

/// A time that every batch has reached.
pub(super) const ANY_TIME: Timestamp = Timestamp(i64::MIN);

/// Milliseconds for which a partly read range is not evicted: its reader may be back at once.
const LINGER_MS: u64 = 100;

/// Why a poll has no result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Miss {
    /// The partition is woken when another poll may get further.
    Pending,
    /// These offsets cannot be read now.
    Failed(Stall, Range<Offset>),
}

/// Verified intervals of an object.
pub(super) struct Chunk {
    pub(super) object: ObjectRef,
    pub(super) index: Arc<Index>,
    pub(super) span: Range<usize>,
    bytes: Bytes,
}

impl Chunk {
    /// The bytes of an interval, counted from the chunk's start.
    pub(super) fn bytes_of(&self, interval: usize) -> Range<usize> {
        let all = self.index.intervals();
        let start = (all[interval].position - all[self.span.start].position) as usize;
        start..start + all[interval].bytes as usize
    }

    /// The batches from a byte on, each with its bytes.
    pub(super) fn batches(&self, from: usize) -> impl Iterator<Item = (BatchHeader, Range<usize>)> {
        let (mut at, end) = (from, self.bytes_of(self.span.end - 1).end);
        std::iter::from_fn(move || {
            let (start, header) = (at, BatchHeader::parse(self.bytes.get(at..end)?).ok()?);
            at += header.total_len();
            (at <= end).then_some((header, start..at))
        })
    }
}

/// One reader's access to the objects of a partition.
pub(super) struct Objects<'a, 'b> {
    pub(super) partition: TopicPartition,
    /// The reader's place in the queue; `None` for read-ahead.
    pub(super) ticket: Option<u64>,
    pub(super) manifest: Option<&'a RemoteManifest>,
    pub(super) cache: &'a mut Cache,
    pub(super) slices: &'a Slices,
    pub(super) cx: &'a mut Context<'b>,
}

impl<'a> Objects<'a, '_> {
    pub(super) fn poll(&mut self, what: Download, of: Range<Offset>) -> Result<Downloaded, Miss> {
        let ended = self.cache.poll((self.partition, self.ticket), what, self.cx);
        ended.ok_or(Miss::Pending)?.map_err(|stall| Miss::Failed(stall, of))
    }

    /// Succeeds once `manifest` is up to date. Returns whether the store has a manifest.
    pub(super) fn refresh(&mut self, offsets: Range<Offset>) -> Result<bool, Miss> {
        Ok(matches!(self.poll(Download::Manifest, offsets)?, Downloaded::Manifest(Some(_))))
    }

    /// The remote tier, if it has the first of these offsets. A backup is no part of the log.
    pub(super) fn tier(&mut self, offsets: Range<Offset>) -> Result<&'a RemoteLog, Miss> {
        let tier = self.manifest.filter(|one| one.purpose == Purpose::Tiered).map(|one| &one.log);
        let lacking = match tier {
            Some(log) if offsets.start < log.start => offsets.start..log.start.min(offsets.end),
            Some(log) if offsets.start < log.end => return Ok(log),
            _ => offsets,
        };
        self.refresh(lacking.clone())?;
        Err(Miss::Failed(Stall::Uncovered(lacking.clone()), lacking))
    }

    pub(super) fn page(&mut self, page: PageRef) -> Result<Arc<[ObjectRef]>, Miss> {
        match self.poll(Download::Page(page), page.name.base..page.end)? {
            Downloaded::Page(objects) => Ok(objects),
            other => unreachable!("a page is {other:?}"),
        }
    }

    /// The first object that overlaps these offsets and has a timestamp of at least `time`.
    pub(super) fn locate(
        &mut self,
        log: &RemoteLog,
        time: Timestamp,
        offsets: Range<Offset>,
    ) -> Result<Option<ObjectRef>, Miss> {
        let mut from = offsets.start.max(log.start);
        while from < offsets.end {
            let found = match log.locate_time(time, from) {
                Some(Located::Object(object)) => Some(object),
                Some(Located::Page(page)) if page.name.base < offsets.end => {
                    let within = std::mem::replace(&mut from, page.end);
                    page::locate_time(&self.page(page)?, time, within)
                }
                _ => break,
            };
            if let Some(object) = found {
                return Ok((object.name.base < offsets.end).then_some(object));
            }
        }
        Ok(None)
    }

    /// The object with an offset in `log.start..log.end`.
    pub(super) fn object_at(&mut self, log: &RemoteLog, offset: Offset) -> Result<ObjectRef, Miss> {
        let offsets = offset..offset.plus(1);
        let found = self.locate(log, ANY_TIME, offsets.clone())?;
        found.ok_or_else(|| Miss::Failed(Stall::Uncovered(offsets.clone()), offsets))
    }

    pub(super) fn index(&mut self, object: ObjectRef) -> Result<Arc<Index>, Miss> {
        let is_coming = self.cache.brings_index((self.partition, object.name))
            && !self.cache.has((self.partition, Item::Index(object.name)));
        let download = if is_coming { Download::Indexed(object) } else { Download::Index(object) };
        match self.poll(download, object.name.base..object.end)? {
            Downloaded::Index(index) => Ok(index),
            other => unreachable!("an index is {other:?}"),
        }
    }

    /// The intervals of the download that has, or would get, an interval.
    pub(super) fn span(&self, of: (ObjectRef, &Index), first: usize, bytes: u64) -> Range<usize> {
        let bytes = bytes.min(self.cache.rate.burst());
        self.cache.span((self.partition, of.0.name), of.1.span(first, bytes))
    }

    pub(super) fn chunk(
        &mut self,
        (object, index): (ObjectRef, &Arc<Index>),
        span: Range<usize>,
    ) -> Result<Chunk, Miss> {
        let (first, index) = (index.intervals()[span.start], index.clone());
        match self.poll(Download::Batches(object, index.clone(), span), first.offset..first.end)? {
            Downloaded::Batches(span, bytes) => Ok(Chunk { object, index, span, bytes }),
            other => unreachable!("batches are {other:?}"),
        }
    }

    /// Bytes of a chunk for a response. A chunk that is read to its end may be evicted.
    pub(super) fn take(&mut self, chunk: &Chunk, range: Range<usize>) -> Bytes {
        let linger_ms = if range.end == chunk.bytes.len() { 0 } else { LINGER_MS };
        let key = (self.partition, Item::Batches(chunk.object.name, chunk.span.start));
        self.cache.reserve(key, self.cx.now.instant.plus_ms(linger_ms));
        self.slices.take(&chunk.bytes, range, self.cache.slice_budget())
    }
}
