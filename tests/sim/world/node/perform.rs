//! Effects carried out: journal and segment writes, reads, messages, notices. Whatever the core
//! must never ask for is refused here.

use bytes::{Bytes, BytesMut};
use corelog_core::file::{JournalFile, SegmentId};
use corelog_core::id::{EffectId, ShardId};
use corelog_core::io::effect::{
    Durability, Effects, ReadFile, ReadIndex, WriteJournal, WriteSegment,
};
use corelog_core::io::event::{Event, Failure, Outcome};
use corelog_core::io::job::{Job, RunJob};
use corelog_core::io::message::{Answer, Message};
use corelog_core::io::request::{AppendError, MetadataError};
use corelog_core::log::Piece;
use corelog_core::metadata::Command;
use corelog_mem::{BLOCK, SlabSlice};

use super::{Node, NodeDue, Written};
use crate::sim::disk::{Disk, Inode, Landing, Name};
use crate::sim::world::env::Env;
use crate::sim::world::{Step, broken};

/// The operating system's number for an I/O error.
pub(super) const EIO: i32 = 5;

/// A segment write under way.
#[derive(Debug)]
pub(super) struct Writing {
    id: EffectId,
    segment: SegmentId,
    from: u64,
    to: u64,
    is_durable: bool,
}

impl Node {
    /// Carries out the effects of a turn, in the order that is promised. Replies and notices come
    /// last, and are the world's.
    pub(crate) fn perform(&mut self, env: &mut Env, shard: ShardId, effects: Effects) -> Step<()> {
        for write in effects.journal {
            self.burn()?;
            self.write_journal(env, shard, &write)?;
        }
        for write in effects.segments {
            self.burn()?;
            self.write_segment(env, shard, &write)?;
        }
        for file in effects.files {
            self.burn()?;
            let cover = self.disk(shard).cover();
            env.trace.note(env.now, "file", &[u64::from(shard.0), file.id.0], &file.action);
            self.host(shard).files.push_back((file, cover));
            self.next_file(env, shard)?;
        }
        for ReadIndex { id, segment } in effects.indexes {
            env.trace.note(env.now, "index", &[u64::from(shard.0), id.0], &segment);
            let (at, name) = (env.now + env.latency(), Name::Index(segment));
            self.schedule(env, at, NodeDue::Read(shard, id, name, 0, u64::MAX >> 1));
        }
        for RunJob { id, job } in effects.jobs {
            env.trace.note(env.now, "job", &[u64::from(shard.0), id.0], &());
            // In every other life that ends in a crash, compaction is slower than producers.
            let is_slow = matches!(job, Job::Clean(..))
                && env.faults.crash > 0
                && self.fuse.is_some()
                && self.start.is_multiple_of(2);
            let at = env.now
                + if is_slow { env.rng.faults.spread(10_000..=1_000_000) } else { env.latency() };
            self.schedule(env, at, NodeDue::Arrive(shard, Event::Finished(id, job.run())));
        }
        for read in effects.reads {
            self.start_read(env, shard, &read);
        }
        for request in effects.remote {
            self.burn()?;
            env.with_tiering(|tiering, env| {
                tiering.send((self.id, Some(shard)), request, env);
                Ok(())
            })?;
        }
        for (to, message) in effects.messages {
            self.burn()?;
            let (from, to, message) = match self.refuse_move(env, &message) {
                Some(refusal) => (to, shard, refusal),
                None => (shard, to, message),
            };
            let earliest = self.lines.get(&(from, to)).copied().unwrap_or(0);
            let at = env.later(1, 500).max(earliest);
            self.lines.insert((from, to), at);
            self.schedule(env, at, NodeDue::Arrive(to, Event::Message(from, message)));
        }
        Ok(())
    }

    /// What the controller answers to the last step of a move if its journal is full, too. By
    /// itself it is that in one of ten thousand seeds.
    fn refuse_move(&mut self, env: &mut Env, message: &Message) -> Option<Message> {
        let Message::Command(call, Command::AssignDirectories(moves)) = message else {
            return None;
        };
        let is_move = moves.iter().all(|(_, to)| to.is_some());
        let refusal = Answer::Metadata(Err(MetadataError::Unwritten(AppendError::DiskFull)));
        (is_move && env.faults.fills && self.fails(env, ShardId(0), 4))
            .then_some(Message::Answer(*call, refusal))
    }

    /// Whether an operation of a shard fails, as it does once in so many times on a bad disk.
    pub(super) fn fails(&mut self, env: &mut Env, shard: ShardId, odds: u64) -> bool {
        self.directories[shard].has_faults && env.rng.faults.one_in(odds)
    }

    /// The free bytes that an overwrite needs.
    pub(super) fn overwrite_needs(&self, bytes: u64) -> u64 {
        if self.hosts.iter().any(|host| host.has_snapshot) { bytes } else { 0 }
    }

    fn write_journal(&mut self, env: &mut Env, shard: ShardId, write: &WriteJournal) -> Step<()> {
        let (at, len) = (write.at, write.bytes.len() as u64);
        let file = JournalFile { shard, slot: write.slot };
        env.trace.note(
            env.now,
            "commit",
            &[u64::from(shard.0), write.id.0, u64::from(write.slot), at, digest(&write.bytes)],
            &len,
        );
        let whole = self.disk(shard).len(Name::Journal(file));
        let fits = whole == Some(self.geometry.limits.journal_file_bytes)
            && at + len <= self.geometry.limits.journal_file_bytes;
        let blocks = at.is_multiple_of(BLOCK as u64) && write.bytes.is_aligned() && len > 0;
        let flying = &mut self.host(shard).journal;
        let overlaps = flying
            .iter()
            .any(|(_, slot, from, to)| *slot == write.slot && at < *to && *from < at + len);
        if !fits || !blocks || overlaps {
            return broken(format!("shard {} writes {write:?} beside {flying:?}", shard.0));
        }
        flying.push((write.id, write.slot, at, at + len));
        let op =
            self.disk(shard).write(Name::Journal(file), at, Bytes::copy_from_slice(&write.bytes));
        let fails = self.fails(env, shard, env.faults.errors.journal);
        let fails = fails.then_some(Failure::Io(EIO));
        let (landing, grows) = (Landing::Bytes, self.overwrite_needs(len));
        let at = env.now + env.latency();
        let written = Written { shard, id: write.id, op, landing, fails, grows };
        self.schedule(env, at, NodeDue::Written(written));
        Ok(())
    }

    fn write_segment(&mut self, env: &mut Env, shard: ShardId, write: &WriteSegment) -> Step<()> {
        let bytes = gather(&write.bytes);
        let facts = [u64::from(shard.0), write.id.0, write.at, bytes.len() as u64, digest(&bytes)];
        let kind = match write.durability {
            Durability::AtBarrier => "segment",
            Durability::Durable(_) => "direct",
        };
        env.trace.note(env.now, kind, &facts, &write.segment);
        let pieces = write.bytes.iter().all(|piece| piece.is_aligned() && !piece.is_empty());
        let blocks = write.at.is_multiple_of(BLOCK as u64) && pieces && !bytes.is_empty();
        let name = Name::Segment(write.segment);
        let len = self.disk(shard).len(name).unwrap_or(0);
        let end = write.at + bytes.len() as u64;
        self.offer_spare(env, shard, write.segment, write.at..end);
        let is_durable = write.durability != Durability::AtBarrier;
        let writing = &mut self.host(shard).writing;
        let alone = writing.iter().filter(|other| other.segment == write.segment).all(|other| {
            (other.is_durable || is_durable) && (other.to <= write.at || end <= other.from)
        });
        let (id, segment, from) = (write.id, write.segment, write.at);
        writing.push(Writing { id, segment, from, to: end, is_durable });
        // Between a failed barrier and the shard's hearing of it, the file may have lost bytes.
        let is_hole = write.at > len && !self.directories[shard].barrier_failed && !is_durable;
        if !blocks || !alone || is_hole {
            return broken(format!("shard {} writes {write:?}, {len} bytes there", shard.0));
        }
        let (landing, grows) = match is_durable {
            true if end > len => {
                return broken(format!("no room: {write:?}"));
            }
            true => (Landing::Bytes, self.overwrite_needs(end - write.at)),
            false => (Landing::Volatile, end.saturating_sub(len)),
        };
        let op = self.disk(shard).write(name, write.at, bytes);
        let is_unsynced = is_durable && self.fails(env, shard, env.faults.errors.barrier);
        let fails = match self.fails(env, shard, env.faults.errors.segment) {
            true => Some(Failure::Io(EIO)),
            false => is_unsynced.then_some(Failure::Lost),
        };
        let at = env.now + env.latency();
        let written = Written { shard, id: write.id, op, landing, fails, grows };
        self.schedule(env, at, NodeDue::Written(written));
        Ok(())
    }

    /// A journal or segment write ends, one way or another.
    pub(super) fn written(&mut self, env: &mut Env, written: &Written) -> Step<()> {
        let Written { shard, id, op, landing, fails, grows } = *written;
        let host = self.host(shard);
        host.journal.retain(|(other, ..)| *other != id);
        host.writing.retain(|other| other.id != id);
        let mut reports = Vec::new();
        let outcome = if let Some(failure) = fails {
            self.directories[shard].disk.spoil(op, &mut env.rng.disk);
            self.shorten_fuse(env);
            Outcome::Failed(failure)
        } else if grows > self.disk(shard).free() {
            self.directories[shard].disk.overflow(op, &mut env.rng.disk);
            Outcome::Failed(Failure::Full)
        } else {
            self.disk(shard).land(op, landing);
            reports.push(op);
            Outcome::Done
        };
        self.arrive(env, shard, Event::Done(id, outcome), reports);
        Ok(())
    }

    /// The bytes of these pieces; `None` if a file is gone or too short.
    pub(crate) fn read_pieces(&self, pieces: &[Piece]) -> Option<Bytes> {
        self.read_with(pieces, |disk, inode, at, len| Some(disk.read_as_written(inode, at, len)))
    }

    pub(crate) fn read_with(
        &self,
        pieces: &[Piece],
        read: fn(&Disk, Inode, u64, u64) -> Option<Bytes>,
    ) -> Option<Bytes> {
        let mut bytes = BytesMut::new();
        for piece in pieces {
            match piece {
                Piece::Memory(memory) => bytes.extend_from_slice(memory),
                Piece::File { directory, segment, at, len, .. } => {
                    let disk = &self.directories[*directory].disk;
                    let read = read(disk, disk.find(Name::Segment(*segment))?, *at, *len)?;
                    (read.len() as u64 == *len).then(|| bytes.extend_from_slice(&read))?;
                }
            }
        }
        Some(bytes.freeze())
    }

    fn start_read(&mut self, env: &mut Env, shard: ShardId, read: &ReadFile) {
        let facts = [u64::from(shard.0), read.id.0, read.at, u64::from(read.len)];
        env.trace.note(env.now, "read", &facts, &read.segment);
        let at = env.now + env.latency();
        self.schedule(
            env,
            at,
            NodeDue::Read(
                shard,
                read.id,
                Name::Segment(read.segment),
                read.at,
                u64::from(read.len),
            ),
        );
    }

    pub(super) fn read(
        &mut self,
        env: &mut Env,
        shard: ShardId,
        id: EffectId,
        name: Name,
        at: u64,
        len: u64,
    ) -> Step<()> {
        let fails = self.fails(env, shard, env.faults.errors.read);
        let outcome = match self.disk(shard).find(name) {
            _ if fails => Outcome::Failed(Failure::Io(EIO)),
            None => Outcome::Failed(Failure::Missing),
            Some(inode) => {
                let bytes = self.disk(shard).read_device(inode, at, len);
                bytes.map_or(Outcome::Failed(Failure::Io(EIO)), Outcome::Read)
            }
        };
        self.arrive(env, shard, Event::Done(id, outcome), Vec::new());
        Ok(())
    }
}

fn gather(pieces: &[SlabSlice]) -> Bytes {
    let mut bytes = BytesMut::new();
    pieces.iter().for_each(|piece| bytes.extend_from_slice(piece));
    bytes.freeze()
}

fn digest(bytes: &[u8]) -> u64 {
    u64::from(crc32c::crc32c(bytes))
}
