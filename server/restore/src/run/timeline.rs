//! Reads a coordinator's log or `_schemas` as of a time: from the store, and then what the store
//! does not list yet from the leader.

use bytes::Bytes;
use corelog_base::id::{Offset, Timestamp, TopicPartition};
use corelog_base::record::split;
use corelog_client::nonblocking::{EARLIEST, LATEST, Target};
use corelog_remote::history::Resolved;
use corelog_remote::manifest::RemoteLog;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use corelog_wire::uuid::Uuid;

use super::archive::Archive;
use super::context::Context;
use super::objects::{Object, Source};
use crate::error::{Error, Result, check};
use crate::plan::timeline::{Piece, Timeline, Turn};

const FETCH_BYTES: i32 = 1 << 20;
/// Objects that are downloaded before the next look at the time.
const OBJECTS: usize = 64;

/// `take` gets the records in order.
pub(super) struct Reader<'a, F> {
    cx: &'a Context,
    name: &'a str,
    partition: TopicPartition,
    timeline: Timeline,
    take: F,
}

impl<'a, F: FnMut(Piece<'_>) -> Result<(), String>> Reader<'a, F> {
    pub(super) fn new(archive: &Archive<'a>, until: Option<Timestamp>, take: F) -> Reader<'a, F> {
        let Archive { cx, name, partition, .. } = *archive;
        Reader { cx, name, partition, timeline: Timeline::until(until), take }
    }

    /// Reads the state of a time or else the current one, and all that follows up to that time.
    pub(super) async fn read(
        mut self,
        archive: &mut Archive<'a>,
        time: Option<Timestamp>,
    ) -> Result<()> {
        let mut times = Vec::new();
        if let Some(time) = time {
            let state = archive.resolve(time).await?;
            self.copy(&state.map(Resolved::extended).unwrap_or_default()).await?;
            if !self.timeline.is_past() {
                times = archive.copies().await?;
                times.retain(|since| *since > time);
            }
        } else if let Some(log) = archive.current() {
            self.copy(log).await?;
        }
        for time in times {
            if !self.timeline.is_past() {
                self.copy(&archive.copy(time).await?).await?;
            }
        }
        let is_live = self.cx.image().await?.partition(self.partition).is_some();
        if is_live && !self.timeline.is_past() { self.live().await } else { Ok(()) }
    }

    /// Reads one copy, as far as it is new.
    pub(super) async fn copy(&mut self, log: &RemoteLog) -> Result<()> {
        let source = Source { cx: self.cx, name: self.name, partition: self.partition, log };
        let mut objects = source.objects().await?;
        self.timeline.next_copy();
        objects.retain(|one| !self.timeline.has(one.end, one.max_timestamp));
        let mut read = None;
        for some in objects.chunks(OBJECTS) {
            if self.timeline.is_past() {
                break;
            }
            let take = async |object: Object| {
                if read.replace(object.offsets.end) != Some(object.offsets.start) {
                    self.timeline.jump();
                }
                self.add(&object.batches, log.start).map(drop)
            };
            source.download(some, take).await?;
        }
        Ok(())
    }

    async fn live(&mut self) -> Result<()> {
        self.timeline.next_copy();
        let (cx, name, partition) = (self.cx, self.name, self.partition);
        let place = [(name, partition.index.0.cast_signed())];
        let offset = async |time: i64| -> Result<Offset> {
            Ok(Offset(cx.client.list_offsets(&place, time).await?.remove(0)?))
        };
        let known = self.timeline.known_until().0;
        let end = cx.retry(async || offset(LATEST).await).await?;
        let first = if known < 0 { EARLIEST } else { known };
        let mut from = cx.retry(async || offset(first).await).await?;
        while (Offset::ZERO..end).contains(&from) && !self.timeline.is_past() {
            // A share coordinator prunes its log.
            let attempt = async || {
                let first = from.max(offset(EARLIEST).await?);
                fetch(cx, name, partition, first, FETCH_BYTES).await
            };
            let batches = cx.retry(attempt).await?;
            from = self.add(&batches, from)?.max(from.plus(1));
        }
        Ok(())
    }

    /// Returns the end of the whole batches. A response may end with a part of one.
    fn add(&mut self, batches: &Bytes, start: Offset) -> Result<Offset> {
        let mut end = start;
        for (header, batch) in split(batches).map_while(std::result::Result::ok) {
            end = header.next_offset();
            if end <= start {
                continue;
            }
            match self.timeline.turn(header.base_offset..end, header.max_timestamp) {
                Turn::Skip => continue,
                Turn::Resume => self.pass(Piece::Seam)?,
                Turn::Take => {}
            }
            self.pass(Piece::Batch(&header, &batch, start))?;
        }
        Ok(end)
    }

    fn pass(&mut self, piece: Piece<'_>) -> Result<()> {
        let (name, index) = (self.name, self.partition.index.0);
        (self.take)(piece).map_err(|why| Error::Final(format!("{name}-{index}: {why}")))
    }
}

/// At least one batch from a committed offset on.
pub(super) async fn fetch(
    cx: &Context,
    name: &str,
    of: TopicPartition,
    from: Offset,
    bytes: i32,
) -> Result<Bytes> {
    let partition = of.index.0.cast_signed();
    let partitions = vec![FetchPartition {
        partition,
        fetch_offset: from.0,
        partition_max_bytes: bytes,
        ..Default::default()
    }];
    let topics = vec![FetchTopic { topic: name.into(), topic_id: Uuid(of.topic.0), partitions }];
    let request = FetchRequest {
        max_wait_ms: 500,
        min_bytes: 1,
        topics,
        is_probe: true,
        ..Default::default()
    };
    let response = cx.client.call(Target::Leader(name, partition), &request).await?;
    let what = format!("reading {name}-{partition}");
    let found = response.responses.first().and_then(|topic| topic.partitions.first());
    let code = found.map_or(response.error_code, |one| one.error_code);
    if code == ErrorCode::OffsetOutOfRange {
        return Err(Error::Transient(format!("{what}: it lacks offset {from}")));
    }
    check(code, None, &what).inspect_err(|_| cx.client.forget(name))?;
    let batches =
        found.and_then(|one| one.records.as_ref()?.as_bytes()).filter(|it| !it.is_empty());
    batches.cloned().ok_or_else(|| Error::Transient(format!("{what}: no batch at offset {from}")))
}
