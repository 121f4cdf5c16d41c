//! The metadata partition, recovered before all others: it tells which topics there are.

use std::sync::Arc;

use crate::boot::effect::{BootAnswer, BootEffect};
use crate::boot::inventory::Inventory;
use crate::boot::partitions::{LogState, Replayed};
use crate::boot::snapshots::FindSnapshot;
use crate::boot::{BootPlan, BootRefusal, Phase, Progress};
use crate::file::SegmentId;
use crate::id::TopicPartition;
use crate::io::setup::SnapshotFiles;
use crate::log::LogImage;
use crate::metadata::{Image, batch};
use crate::position::{Boundary, Position, SegmentEnd};
use crate::record::BatchHeader;
use crate::record::batch::HEADER_LEN;

/// Bytes of the log that are read in one go, unless a batch is larger.
const READ_AT_ONCE: u32 = 1 << 20;

/// The metadata, and the log that holds it.
#[derive(Debug)]
pub(super) struct Loaded {
    /// `None` when it is in another directory.
    pub(super) log: Option<LogImage>,
    pub(super) image: Arc<Image>,
    pub(super) snapshots: SnapshotFiles,
}

/// The metadata partition being read.
#[derive(Debug)]
pub(super) struct LoadMetadata {
    log: LogImage,
    image: Image,
    snapshots: SnapshotFiles,
    /// Where the next batch starts.
    next: Boundary,
    /// Bytes that are read next; grows only for a batch that is known to be so long.
    asked: u32,
}

/// Starts to look for the snapshot from which the replayed log goes on.
pub(super) fn find_snapshot(
    logs: Vec<Replayed>,
    mut inventory: Inventory,
    plan: &BootPlan,
) -> Result<(Phase, Vec<BootEffect>), BootRefusal> {
    let Some(replayed) = logs.into_iter().next() else {
        return Err(BootRefusal::Metadata("it was not replayed".to_owned()));
    };
    inventory.leftovers = replayed.leftovers;
    let log = match replayed.state {
        LogState::Online(log) => log,
        LogState::Offline { why, .. } => return Err(BootRefusal::Metadata(why.to_string())),
    };
    let phase = Phase::Snapshot(FindSnapshot::new(&log, plan), Box::new(log), inventory);
    Ok((phase, vec![BootEffect::ListSnapshots]))
}

/// Starts to read the log behind a snapshot.
pub(super) fn start(
    log: LogImage,
    (image, snapshots): (Image, SnapshotFiles),
    inventory: Inventory,
) -> Phase {
    let mut bases = log.segments.iter().map(|segment| segment.base);
    let first = bases.rfind(|base| base.0.unsigned_abs() <= image.version()).unwrap_or_default();
    let load = LoadMetadata {
        log,
        image,
        snapshots,
        next: Boundary { offset: first, position: Position::start_of(first) },
        asked: READ_AT_ONCE,
    };
    Phase::Metadata(Box::new(load), inventory)
}

impl LoadMetadata {
    pub(super) fn step(
        &mut self,
        answers: Vec<BootAnswer>,
    ) -> Result<Progress<Loaded>, BootRefusal> {
        for answer in answers {
            if let BootAnswer::Bytes(bytes) = answer {
                self.take(&bytes).map_err(BootRefusal::Metadata)?;
            }
        }
        self.skip_ends();
        if self.next.position >= self.log.end.position {
            let (log, image) = (Some(self.log.clone()), Arc::new(std::mem::take(&mut self.image)));
            return Ok(Progress::Over(Loaded { log, image, snapshots: self.snapshots.clone() }));
        }
        let at = self.next.position.at;
        Ok(Progress::More(vec![BootEffect::ReadSegment(self.segment(), at, self.asked)]))
    }

    fn segment(&self) -> SegmentId {
        self.log.segment_id(TopicPartition::METADATA, self.next.position.segment)
    }

    /// Goes on to the next segment at the end of one.
    fn skip_ends(&mut self) {
        while let Some(end) = self.segment_end().filter(|end| self.next.position.at >= end.bytes) {
            let (offset, position) = (end.next_offset, Position::start_of(end.next_offset));
            self.next = Boundary { offset, position };
        }
    }

    fn segment_end(&self) -> Option<SegmentEnd> {
        let segments = &self.log.segments;
        segments.iter().find(|segment| segment.base == self.next.position.segment)?.end
    }

    /// Takes in the whole batches of a read. Each read brings one, or tells how long the one is
    /// that it does not hold whole: otherwise the log is damaged, and no further read would help.
    fn take(&mut self, bytes: &[u8]) -> Result<(), String> {
        let end = self.segment_end().map_or(self.log.end.position.at, |end| end.bytes);
        let mut at = 0;
        while self.next.position.at < end {
            let rest = bytes.get(at..).unwrap_or_default();
            if rest.len() < HEADER_LEN {
                break;
            }
            let header = BatchHeader::parse(rest).map_err(|error| self.damaged(&error))?;
            self.check(&header, end - self.next.position.at)?;
            let Some(batch) = rest.get(..header.total_len()) else {
                let larger = header.total_len() as u32;
                if at == 0 && larger <= self.asked {
                    break;
                }
                self.asked = self.asked.max(larger);
                return Ok(());
            };
            let loaded = batch::load_unless_known(&mut self.image, &header, batch);
            loaded.map_err(|why| self.damaged(&why))?;
            at += header.total_len();
            let position = self.next.position.plus(header.total_len() as u64);
            self.next = Boundary { offset: header.next_offset(), position };
        }
        if at == 0 { Err(self.damaged(&"the file ends early")) } else { Ok(()) }
    }

    /// Whether a batch goes on from those before it and ends within its segment.
    fn check(&self, header: &BatchHeader, left: u64) -> Result<(), String> {
        let (offset, expected) = (header.base_offset, self.next.offset);
        if offset != expected {
            return Err(self.damaged(&format!("a batch of offset {offset}, not {expected}")));
        }
        let len = header.total_len() as u64;
        if len > left {
            return Err(self.damaged(&format!("a batch of {len} bytes, where {left} are left")));
        }
        Ok(())
    }

    fn damaged(&self, why: &dyn std::fmt::Display) -> String {
        format!("byte {} of {}: {why}", self.next.position.at, self.segment())
    }
}
