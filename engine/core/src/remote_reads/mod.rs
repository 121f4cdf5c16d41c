//! Reads from the object store. A reader polls: it gets what the cache has, or its download is
//! requested and its partition is woken later. So no call waits here, and a download outlives the
//! fetch that has asked for it.
//!
//! - `cache`: the downloads and their memory; `rate`: their pace; `slices`: what responses hold
//! - `objects`: from an offset or a time to batches
//! - `fetch`, `search`, `verify`: the three kinds of readers; `streams`: the size of read-ahead
//! - `absent`: fetches that are repeated late; `faults`: findings

mod absent;
mod cache;
mod faults;
mod fetch;
mod objects;
mod rate;
mod search;
mod slices;
mod streams;
mod verify;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use crate::finding::Findings;
use crate::id::{EffectId, Instant, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::download::{Download, Downloaded};
use crate::io::event::Event;
use crate::io::job::{Find, Finished};
use crate::io::notice::remote::Stall;
use crate::io::remote::RemoteLimits;
use crate::io::verify::Verified;
use crate::log::{Found, Isolation, Oversize, Want};
use crate::remote::manifest::{Purpose, RemoteLog, RemoteManifest};
use crate::remote::object::Index;
use crate::remote::store::Outage;
use cache::{Cache, Item};
use faults::Faults;
use fetch::Reading;
use objects::Objects;
use slices::Slices;
use streams::Streams;

pub(crate) use fetch::RemoteWant;
pub(crate) use objects::Miss;
pub(crate) use search::RemoteSearch;
pub(crate) use verify::RemoteVerify;

/// A partition, and the place of its reader in the queue of downloads.
pub(crate) type Asker = (TopicPartition, u64);

/// The remote reads of a shard.
#[derive(Debug)]
pub(crate) struct RemoteReads {
    manifests: BTreeMap<TopicPartition, Arc<RemoteManifest>>,
    cache: Cache,
    slices: Slices,
    streams: Streams,
    faults: Faults,
    tickets: u64,
    next_sweep: Option<Instant>,
}

impl RemoteReads {
    pub(crate) fn new(limits: RemoteLimits) -> RemoteReads {
        let (manifests, slices, streams, faults) = Default::default();
        let cache = Cache::new(limits);
        RemoteReads { manifests, cache, slices, streams, faults, tickets: 0, next_sweep: None }
    }

    pub(crate) fn limits(&self) -> &RemoteLimits {
        &self.cache.limits
    }

    pub(crate) fn set_limits(&mut self, limits: &RemoteLimits) {
        self.cache.limits = *limits;
        self.cache.rate.set(limits.fetch_bytes_per_second);
    }

    /// Another shard has downloaded so many bytes.
    pub(crate) fn on_spent(&mut self, bytes: u64, now: Instant) {
        self.cache.rate.on_spent(bytes, now);
    }

    pub(crate) fn manifest(&self, partition: TopicPartition) -> Option<&RemoteManifest> {
        self.manifests.get(&partition).map(|manifest| &**manifest)
    }

    /// The remote tier, as far as it is known.
    pub(crate) fn tier(&self, partition: TopicPartition) -> Option<&RemoteLog> {
        self.manifest(partition).filter(|one| one.purpose == Purpose::Tiered).map(|one| &one.log)
    }

    /// Keeps the newer manifest. One that replaces a lost manifest has fewer writes.
    pub(crate) fn set_manifest(
        &mut self,
        partition: TopicPartition,
        manifest: Arc<RemoteManifest>,
    ) {
        let is_newer = |known: &RemoteManifest| {
            known.writes <= manifest.writes || known.log.end < manifest.log.end
        };
        if self.manifest(partition).is_none_or(is_newer) {
            self.manifests.insert(partition, manifest);
        }
    }

    /// A partition has left the shard.
    pub(crate) fn forget(&mut self, partition: TopicPartition) {
        self.manifests.remove(&partition);
        self.cache.discard((partition, Item::Manifest));
        self.faults.clear(partition, Offset::ZERO..Offset(i64::MAX));
    }

    pub(crate) fn next_ticket(&mut self) -> u64 {
        self.tickets += 1;
        self.tickets
    }

    fn poll<T>(
        &mut self,
        (partition, ticket): Asker,
        cx: &mut Context<'_>,
        read: impl FnOnce(&mut Objects<'_, '_>) -> T,
    ) -> T {
        self.next_sweep.get_or_insert(cx.now.instant.plus_ms(self.cache.pause_ms() / 4));
        let manifest = self.manifests.get(&partition).map(|manifest| &**manifest);
        let (cache, slices, ticket) = (&mut self.cache, &self.slices, Some(ticket));
        let result = read(&mut Objects { partition, ticket, manifest, cache, slices, cx });
        self.cache.start_queued(cx);
        result
    }

    fn report(&mut self, partition: TopicPartition, miss: &Miss, cx: &mut Context<'_>) {
        if let Miss::Failed(stall, offsets) = miss.clone() {
            self.faults.on_failed(partition, (stall, offsets), cx);
        }
    }

    /// Polls a fetch. It finds nothing if the first batch is too large or not readable.
    pub(crate) fn fetch(
        &mut self,
        partition: TopicPartition,
        wanted: RemoteWant,
        cx: &mut Context<'_>,
    ) -> Result<Found, Miss> {
        let Want { offset, max_bytes, .. } = wanted.want;
        let mut stream = self.streams.take(partition, offset, cx.now.instant);
        let (request_bytes, window) = self.streams.sizes(&stream, max_bytes, self.cache.budget());
        let ticket = stream.ticket.unwrap_or_else(|| self.next_ticket());
        let mut reading = Reading::new(wanted, request_bytes);
        let result = self.poll((partition, ticket), cx, |from| {
            let log = from.tier(offset..wanted.local_start)?;
            let result = reading.fill(log, from);
            if window > 0 && !matches!(result, Err(Miss::Failed(..))) {
                reading.read_ahead(window, log, from);
            }
            result
        });
        (stream.last.1, stream.ticket) = (reading.bytes, result.is_err().then_some(ticket));
        stream.pending_bytes = (result == Err(Miss::Pending)).then_some(request_bytes);
        self.streams.put(partition, reading.next, stream);
        result.inspect_err(|miss| self.report(partition, miss, cx))?;
        self.faults.clear(partition, offset..reading.next);
        Ok(reading.found)
    }

    /// Polls a search for its next candidate.
    pub(crate) fn search(
        &mut self,
        asker: Asker,
        search: &mut RemoteSearch,
        cx: &mut Context<'_>,
    ) -> Result<Option<Find>, Miss> {
        let result = self.poll(asker, cx, |from| search.poll(from));
        result.inspect_err(|miss| self.report(asker.0, miss, cx))
    }

    /// Polls a verification; `None` while it is pending.
    pub(crate) fn verify(
        &mut self,
        asker: Asker,
        verify: &RemoteVerify,
        cx: &mut Context<'_>,
    ) -> Option<Verified> {
        let verified = self.poll(asker, cx, |from| verify.poll(from))?;
        let offsets = verified.start..verified.next;
        match verified.unusable.clone() {
            Some(stall) if self.tier(asker.0).is_some() => {
                self.faults.on_failed(asker.0, (*stall, offsets), cx);
            }
            // A backup may be replaced, which would not end the finding.
            Some(_) => {}
            None => self.faults.clear(asker.0, offsets),
        }
        Some(verified)
    }

    /// A reader has given up waiting.
    pub(crate) fn on_timeout(&mut self, partition: TopicPartition, cx: &mut Context<'_>) {
        let text = "no response within remote.list.offsets.request.timeout.ms";
        let stall = Stall::Store(Outage::Slow, text.into());
        self.faults.on_failed(partition, (stall, Range::default()), cx);
    }

    /// Polls the batches from an offset on for a repair, which a backup serves too.
    pub(crate) fn copy(
        &mut self,
        partition: TopicPartition,
        (offset, max_bytes): (Offset, u32),
        cx: &mut Context<'_>,
    ) -> Result<Bytes, Miss> {
        let (oversize, isolation, end) = (Oversize::Whole, Isolation::LogEnd, Offset(i64::MAX));
        let want = Want { offset, last_epoch: None, max_bytes, oversize, isolation };
        let wanted = RemoteWant { want, local_start: end, readable: end };
        let mut reading = Reading::new(wanted, max_bytes.into());
        self.poll((partition, 0), cx, |from| {
            let lacking = match from.manifest.map(|manifest| &manifest.log) {
                Some(log) if offset < log.start => offset..log.start,
                Some(log) if offset < log.end => return reading.fill(log, from),
                _ => offset..end,
            };
            from.refresh(lacking.clone())?;
            Err(Miss::Failed(Stall::Uncovered(lacking.clone()), lacking))
        })?;
        Ok(reading.found.pieces.first().and_then(|one| one.memory()).cloned().unwrap_or_default())
    }

    /// The end and the index of the object with an offset, if that index is cached.
    pub(crate) fn index_at(&self, of: TopicPartition, offset: Offset) -> Option<(Offset, &Index)> {
        let (object, index) = self.cache.peek_index(of, self.tier(of)?, offset)?;
        Some((object.end, index))
    }

    pub(crate) fn awaits(&self, id: EffectId) -> bool {
        self.cache.awaits(id)
    }

    /// Takes the end of an effect that it awaits.
    pub(crate) fn on_event(&mut self, event: Event, cx: &mut Context<'_>) {
        match event {
            Event::Stored(id, result) => {
                if let Some(partition) = self.cache.on_stored(id, result, cx) {
                    self.cache.poll((partition, Some(0)), Download::Manifest, cx);
                }
            }
            Event::Finished(id, Finished::Downloaded(result)) => {
                let partition = self.cache.on_verified(id, (*result).clone(), cx.now.instant);
                self.faults.end_outage();
                if let Ok(Downloaded::Manifest(Some(manifest))) = *result {
                    self.set_manifest(partition, manifest);
                }
            }
            other => unreachable!("a download ends with {other:?}"),
        }
        self.cache.start_queued(cx);
    }

    /// The next partition whose readers must poll again.
    pub(crate) fn next_woken(&mut self) -> Option<TopicPartition> {
        self.cache.woken.pop_first()
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.next_sweep.into_iter().chain(self.cache.due()).min()
    }

    pub(crate) fn on_tick(&mut self, cx: &mut Context<'_>) {
        let now = cx.now.instant;
        if self.next_sweep.is_some_and(|due| due <= now) {
            self.cache.sweep(now);
            let absent = self.streams.sweep(now);
            self.poll_absent(&absent, cx);
            let is_idle = self.cache.is_empty() && self.streams.is_empty();
            self.next_sweep = (!is_idle).then(|| now.plus_ms(self.cache.pause_ms() / 4));
        }
        self.cache.start_queued(cx);
    }

    pub(crate) fn add_findings(
        &self,
        log_start: impl Fn(TopicPartition) -> Option<Offset>,
        findings: &mut Findings,
        cx: &Context<'_>,
    ) {
        self.faults.add_findings(log_start, findings, cx);
    }

    /// Panics unless the memory is counted and within its limits. For tests.
    pub(crate) fn check_all(&self) {
        self.cache.check_all();
        assert!(self.slices.excess() <= self.cache.slice_budget());
    }
}
