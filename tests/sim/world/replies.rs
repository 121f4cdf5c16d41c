//! Replies on their way to clients. Pieces of files are read when they arrive: what a plan names
//! must stay as it is, and where it is unless its topic is deleted.

use bytes::{Bytes, BytesMut};
use corelog_core::file::SegmentId;
use corelog_core::id::{DirectoryIndex, Offset, ProducerId, ShardId, Ticket};
use corelog_core::io::request::{Fetched, Reply};
use corelog_core::log::{BatchCheck, EpochEnd, FileLease, Piece, ReadError};

use super::{Due, Step, World, broken, check};
use crate::sim::disk::{Inode, Name};
use crate::sim::excuse::Excuse;
use crate::sim::model::Read;
use crate::sim::workload::Answer;

/// Tickets from here on are the world's own.
pub(super) const DIRECT: u64 = 1 << 40;

/// A fetch's answer on its way.
#[derive(Debug)]
pub(crate) struct Delivery(Vec<Result<Planned, ReadError>>);

#[derive(Debug)]
struct Planned {
    high: i64,
    start: i64,
    last_stable: i64,
    purged: Offset,
    aborted: Vec<(ProducerId, Offset)>,
    diverging: Option<EpochEnd>,
    pieces: Vec<Held>,
    check: Option<BatchCheck>,
}

#[derive(Debug)]
enum Held {
    Memory(Bytes),
    File {
        directory: DirectoryIndex,
        segment: SegmentId,
        inode: Inode,
        at: u64,
        len: u64,
        _lease: FileLease,
    },
}

impl World {
    pub(super) fn reply(&mut self, shard: ShardId, ticket: Ticket, reply: Reply) -> Step<()> {
        self.env.trace.note(self.env.now, "reply", &[u64::from(shard.0), ticket.0], &reply);
        let answer = match reply {
            Reply::Produce(results) => Answer::Produce(results),
            Reply::Lookup(results) => Answer::Lookup(results),
            Reply::Delete(results) => Answer::Delete(results),
            Reply::Move(results) => Answer::Move(results),
            Reply::Describe(_)
            | Reply::Survey(..)
            | Reply::ClusterFacts(_)
            | Reply::Producers(_)
            | Reply::Verify(_)
            | Reply::Forward(_)
            | Reply::HighWatermarks(_)
            | Reply::Directories(_) => {
                return broken("nobody has asked for a description");
            }
            reply @ (Reply::Share(_) | Reply::ShareState(_)) => Answer::Queue(Box::new(reply)),
            Reply::Transaction(result) => Answer::Transaction(result),
            Reply::Metadata(result) => Answer::Metadata(result),
            Reply::Group(result) => Answer::Group(result),
            Reply::Stopped => {
                self.node.host(shard).stopped = true;
                return Ok(());
            }
            Reply::Fetch(results) => {
                let parts = results.into_iter().map(|result| self.hold(result?)).collect();
                let at = self.env.later(1, 20_000);
                self.env.schedule(at, Due::Deliver(ticket, Delivery(parts)));
                return Ok(());
            }
        };
        self.answer(ticket, answer)
    }

    fn answer(&mut self, ticket: Ticket, answer: Answer) -> Step<()> {
        if ticket.0 > DIRECT {
            if ticket.0 != DIRECT + self.asked || self.direct.is_some() {
                return broken(format!("{ticket:?} is answered twice"));
            }
            self.direct = Some(answer);
            return Ok(());
        }
        check(self.workload.answered(&mut self.model, self.env.now, ticket, answer))
    }

    /// Opens the files that a plan names. The file of a deleted topic may be gone.
    fn hold(&self, fetched: Fetched) -> Result<Planned, ReadError> {
        let hold = |piece| match piece {
            Piece::Memory(bytes) => Ok(Held::Memory(bytes)),
            Piece::File { directory, segment, at, len, lease, .. } => {
                let inode = self.node.directories[directory].disk.find(Name::Segment(segment));
                let inode = inode.ok_or(ReadError::UnknownPartition)?;
                Ok(Held::File { directory, segment, inode, at, len, _lease: lease })
            }
        };
        let check = BatchCheck::of(&fetched.pieces);
        let pieces = fetched.pieces.into_iter().map(hold).collect::<Result<_, _>>()?;
        let (high, start) = (fetched.high_watermark.0, fetched.log_start.0);
        let (last_stable, aborted) = (fetched.last_stable.0, fetched.aborted);
        Ok(Planned {
            high,
            start,
            last_stable,
            purged: fetched.purged,
            aborted,
            diverging: fetched.diverging,
            pieces,
            check,
        })
    }

    pub(super) fn deliver(&mut self, ticket: Ticket, delivery: Delivery) -> Step<()> {
        let Delivery(parts) = delivery;
        let reads =
            parts.into_iter().map(|part| part.and_then(|planned| self.materialise(&planned)));
        let answer = Answer::Fetch(reads.collect());
        self.answer(ticket, answer)
    }

    /// Reads the files. One that a failed barrier has taken with it ends the client's connection,
    /// which is an offline partition here.
    fn materialise(&self, planned: &Planned) -> Result<Read, ReadError> {
        let mut bytes = BytesMut::new();
        for piece in &planned.pieces {
            match piece {
                Held::Memory(memory) => bytes.extend_from_slice(memory),
                // A write that failed since may have torn what was there.
                Held::File { segment, .. }
                    if Excuse::TornRead
                        .covers(self.model.excuses.rescued.contains(&segment.partition)) =>
                {
                    return Err(ReadError::Offline);
                }
                Held::File { directory, segment, inode, at, len, .. } => {
                    let disk = &self.node.directories[*directory].disk;
                    if disk.find(Name::Segment(*segment)) != Some(*inode) {
                        return Err(ReadError::UnknownPartition);
                    }
                    let read = disk.read(*inode, *at, *len);
                    if read.len() as u64 != *len {
                        return Err(ReadError::Offline);
                    }
                    bytes.extend_from_slice(&read);
                }
            }
        }
        if planned.check.clone().is_some_and(|mut check| !check.passes(&bytes)) {
            return Err(ReadError::Damaged);
        }
        let Planned { high, start, last_stable, purged, diverging, .. } = *planned;
        let aborted = planned.aborted.clone();
        Ok(Read { high, start, last_stable, purged, aborted, diverging, bytes: bytes.freeze() })
    }
}
