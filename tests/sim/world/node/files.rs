//! The files thread of a shard: one act after the other.

use std::ops::Range;

use bytes::Bytes;
use corelog_core::boot::manifest::ManifestState;
use corelog_core::file::{JournalFile, ManifestName, SegmentId};
use corelog_core::id::{DirectoryIndex, EffectId, ShardId, TopicPartition};
use corelog_core::io::effect::{FileAction, Quarantine};
use corelog_core::io::event::{Event, Failure, Outcome};
use corelog_core::log::{Allocation, KeptRecords};
use corelog_core::manifest::record::decode;
use corelog_core::metadata::record::DirectoryId;

use super::perform::EIO;
use super::{Node, NodeDue};
use crate::sim::disk::{Cover, Landing, Name, Op};
use crate::sim::world::Step;
use crate::sim::world::directories::Directory;
use crate::sim::world::env::Env;

/// An act under way.
#[derive(Debug)]
pub(super) struct Doing {
    id: EffectId,
    act: Act,
    fails: bool,
}

#[derive(Debug)]
enum Act {
    /// A change of the disk that takes so many bytes more.
    Change {
        op: Op,
        landing: Landing,
        grows: u64,
    },
    /// Room in a file, whose name becomes durable.
    Allocate {
        op: Op,
        name: Name,
        until: u64,
    },
    /// A journal file filled with zeros; removed again when that fails.
    Format {
        op: Op,
        name: Name,
        grows: u64,
    },
    /// As above; the manifest ends there when it is done.
    Manifest {
        op: Op,
        landing: Landing,
        grows: u64,
        end: u64,
    },
    /// Part of a manifest that is none yet; what there is of it takes so many bytes.
    Draft {
        manifest: ManifestName,
        grows: u64,
    },
    Barrier(Cover),
    /// Its file is not there.
    Missing,
}

/// The files of a replica that the broker has removed.
#[derive(Clone, Debug)]
pub(crate) struct Removal {
    partition: TopicPartition,
    directory: DirectoryId,
    files: Vec<SegmentId>,
}

impl Node {
    /// Begins the next act, unless one is under way.
    pub(super) fn next_file(&mut self, env: &mut Env, shard: ShardId) -> Step<()> {
        let host = self.host(shard);
        if host.doing.is_some() {
            return Ok(());
        }
        // An allocation may overtake other acts.
        let mut actions = host.files.iter().map(|(effect, _)| &effect.action);
        let next = actions.position(|action| matches!(action, FileAction::Allocate(_)));
        let next = next.filter(|at| *at > 0 && env.rng.disk.one_in(2)).unwrap_or(0);
        let Some((effect, cover)) = host.files.remove(next) else { return Ok(()) };
        self.burn()?;
        let errors = env.faults.errors;
        let odds = match &effect.action {
            FileAction::Barrier => errors.barrier,
            FileAction::AppendManifest(_)
            | FileAction::DraftManifest(..)
            | FileAction::ReplaceManifest(..) => errors.manifest,
            FileAction::FormatJournal(_) | FileAction::EraseJournal(..) => errors.journal,
            FileAction::Rescue(..) => errors.files,
            _ => errors.files,
        };
        let fails = self.fails(env, shard, odds);
        match effect.action {
            FileAction::RemoveSegment(segment) => self.keep_spare(env, shard, segment),
            FileAction::RemovePartition(gone) => drop(self.host(shard).spares.forget(gone)),
            _ => {}
        }
        let act = self.begin(env, shard, effect.action, cover);
        self.host(shard).doing = Some(Doing { id: effect.id, act, fails });
        let at = env.now + env.latency();
        self.schedule(env, at, NodeDue::File(shard));
        Ok(())
    }

    fn begin(&mut self, env: &mut Env, shard: ShardId, action: FileAction, cover: Cover) -> Act {
        let manifest = self.host(shard).manifest;
        match action {
            FileAction::FormatJournal(slot) => {
                let bytes = self.geometry.limits.journal_file_bytes;
                let zeros = Bytes::from(vec![0; bytes as usize]);
                let name = Name::Journal(JournalFile { shard, slot });
                Act::Format { op: self.disk(shard).write(name, 0, zeros), name, grows: bytes }
            }
            FileAction::EraseJournal(slot, bytes) => self.erase(JournalFile { shard, slot }, bytes),
            FileAction::RemoveRescue(file) => self.remove_file(shard, Name::Rescue(file)),
            FileAction::Barrier => Act::Barrier(cover),
            FileAction::AppendManifest(bytes) => {
                let (at, grows) = (self.host(shard).manifest_end, bytes.len() as u64);
                let op = self.disk(shard).write(Name::Manifest(manifest), at, bytes);
                Act::Manifest { op, landing: Landing::Bytes, grows, end: at + grows }
            }
            FileAction::DraftManifest(at, bytes) => {
                self.disk(shard).draft(manifest, at, &bytes);
                Act::Draft { manifest, grows: at + bytes.len() as u64 }
            }
            FileAction::ReplaceManifest(at, bytes) => {
                let end = at + bytes.len() as u64;
                self.disk(shard).draft(manifest, at, &bytes);
                let op = self.disk(shard).replace_by_draft(manifest);
                Act::Manifest { op, landing: Landing::Durable, grows: end, end }
            }
            FileAction::Allocate(allocation) => self.begin_allocation(env, shard, allocation),
            FileAction::Truncate(segment, _) | FileAction::TruncateRecords(segment, _)
                if self.disk(shard).find(Name::Segment(segment)).is_none() =>
            {
                Act::Missing
            }
            FileAction::Truncate(segment, len) => self.truncate(shard, segment, len, 1),
            FileAction::TruncateRecords(segment, len) => self.truncate(shard, segment, len, 0),
            FileAction::WriteIndex(segment, pages) => {
                let grows = pages.bytes.len() as u64;
                let op = self.disk(shard).write(Name::Index(segment), pages.at, pages.bytes);
                Act::Change { op, landing: Landing::Volatile, grows }
            }
            FileAction::RemoveSegment(segment) | FileAction::DetachSegment(segment, _) => self
                .change(shard, |disk| {
                    disk.remove(|name| {
                        name == Name::Segment(segment) || name == Name::Index(segment)
                    })
                }),
            FileAction::Quarantine(change) => self.quarantine(shard, change),
            FileAction::RemovePartition(partition) => {
                self.note_removal(shard, partition);
                self.change(shard, |disk| disk.remove(|name| name.partition() == Some(partition)))
            }
            FileAction::KeepRecords(piece) => self.keep(shard, &piece),
            FileAction::Rescue(file, bytes) => self.replace(shard, Name::Rescue(file), &bytes),
            FileAction::WriteSnapshot(id, bytes) => self.replace(shard, Name::Snapshot(id), &bytes),
            FileAction::WriteRegistration(bytes) => self.replace(shard, Name::Registration, &bytes),
            // No barrier covers a marker, so recovery must also do without.
            FileAction::MarkStart(_) => self.change(shard, |disk| disk.remove(|_| false)),
            FileAction::RemoveSnapshot(id) => self.remove_file(shard, Name::Snapshot(id)),
        }
    }

    fn erase(&mut self, file: JournalFile, bytes: Range<u64>) -> Act {
        let len = bytes.end - bytes.start;
        let zeros = Bytes::from(vec![0; len as usize]);
        let op = self.disk(file.shard).write(Name::Journal(file), bytes.start, zeros);
        Act::Change { op, landing: Landing::Bytes, grows: self.overwrite_needs(len) }
    }

    fn remove_file(&mut self, shard: ShardId, gone: Name) -> Act {
        self.change(shard, |disk| disk.remove(|name| name == gone))
    }

    fn begin_allocation(&mut self, env: &mut Env, shard: ShardId, allocation: Allocation) -> Act {
        let Allocation { segment, until, reach, .. } = allocation;
        assert!(reach < until, "{segment} is preallocated from {reach} to {until}");
        if reach == 0 {
            self.reuse_spare(env, shard, allocation);
        }
        let name = Name::Segment(segment);
        Act::Allocate { op: self.disk(shard).write(name, until, Bytes::new()), name, until }
    }

    /// The copy needs room, and the operator takes it off the disk at once.
    fn keep(&mut self, shard: ShardId, piece: &KeptRecords) -> Act {
        let grows = if piece.first == 0 { 0 } else { piece.bytes.end - piece.bytes.start };
        Act::Change { op: self.disk(shard).remove(|_| false), landing: Landing::Durable, grows }
    }

    /// Nothing reads kept files, so the disk does not have them.
    fn quarantine(&mut self, shard: ShardId, change: Quarantine) -> Act {
        let Quarantine::Replica(partition, _) = change else {
            return self.change(shard, |disk| disk.remove(|_| false));
        };
        self.excuse_removal(self.removal(shard, partition));
        self.change(shard, |disk| disk.remove(|name| name.partition() == Some(partition)))
    }

    fn note_removal(&mut self, shard: ShardId, partition: TopicPartition) {
        let removal = self.removal(shard, partition);
        let host = self.host(shard);
        if (host.manifest_refused || host.draft_refused) && self.geometry.limits.cluster.is_some() {
            self.excuse_removal(removal.clone());
        }
        self.removals.push(removal);
    }

    fn removal(&self, shard: ShardId, partition: TopicPartition) -> Removal {
        let Directory { id, disk, .. } = &self.directories[shard];
        let files = disk.segments(partition).into_iter().map(|(file, _)| file).collect();
        Removal { partition, directory: *id, files }
    }

    fn excuse_removal(&mut self, Removal { partition, directory, files }: Removal) {
        let known = self.removed_unrecorded.entry(partition).or_insert((directory, Vec::new()));
        known.0 = directory;
        known.1.extend(files);
    }

    /// A rollback has taken the commits that may have caused the removals from this one on.
    pub(crate) fn excuse_removals_from(&mut self, first: usize) {
        for at in first..self.removals.len() {
            self.excuse_removal(self.removals[at].clone());
        }
    }

    /// A manifest has become durable. It ends the excuse of the removals that it records.
    pub(super) fn forget_recorded_removals(&mut self, on: DirectoryIndex) {
        let Directory { id, disk, .. } = &self.directories[on];
        let state = |name| {
            ManifestState::replay(decode(&disk.read(disk.find(name)?, 0, u64::MAX >> 1)).ok()?)
        };
        self.removed_unrecorded.retain(|partition, (directory, files)| {
            let manifests = disk.names().filter(|name| matches!(name, Name::Manifest(_)));
            let logs = manifests.filter_map(|name| state(name)?.partitions.remove(partition));
            let mut segments = logs.flat_map(|log| log.segments).peekable();
            // Without any log in a manifest, entries of the journal may refer to the files.
            directory != id
                || segments.peek().is_none()
                || segments.any(|segment| files.contains(&segment.id(*partition)))
        });
    }

    fn replace(&mut self, shard: ShardId, name: Name, bytes: &[u8]) -> Act {
        let op = self.disk(shard).replace(name, bytes);
        Act::Change { op, landing: Landing::Durable, grows: bytes.len() as u64 }
    }

    /// A truncation that overwrites so many blocks.
    fn truncate(&mut self, shard: ShardId, segment: SegmentId, len: u64, blocks: u64) -> Act {
        let op = self.disk(shard).cut(Name::Segment(segment), len);
        let grows = self.overwrite_needs(blocks * corelog_mem::BLOCK as u64);
        Act::Change { op, landing: Landing::Volatile, grows }
    }

    fn change(
        &mut self,
        shard: ShardId,
        begin: impl FnOnce(&mut crate::sim::disk::Disk) -> Op,
    ) -> Act {
        let op = begin(self.disk(shard));
        Act::Change { op, landing: Landing::Volatile, grows: 0 }
    }

    /// The act under way ends.
    pub(super) fn file_done(&mut self, env: &mut Env, shard: ShardId) -> Step<()> {
        let Some(Doing { id, act, fails }) = self.host(shard).doing.take() else { return Ok(()) };
        let mut reports = Vec::new();
        let outcome = match act {
            Act::Barrier(cover) => self.end_barrier(env, shard, cover, fails),
            Act::Change { op, landing, grows } => {
                reports = vec![op];
                self.end_change(env, shard, op, landing, grows, fails)
            }
            Act::Allocate { op, name, until } => {
                reports = vec![op];
                let grows = until.saturating_sub(self.disk(shard).len(name).unwrap_or(0));
                self.end_change(env, shard, op, Landing::Durable, grows, fails)
            }
            Act::Missing => Outcome::Failed(Failure::Missing),
            Act::Draft { manifest, grows } => {
                let outcome = self.end_draft(shard, manifest, grows, fails);
                self.host(shard).draft_refused = matches!(outcome, Outcome::Failed(Failure::Full));
                outcome
            }
            Act::Format { op, name, grows } => {
                let outcome = self.end_change(env, shard, op, Landing::Durable, grows, fails);
                reports = vec![op];
                if matches!(outcome, Outcome::Failed(_)) {
                    let removal = self.disk(shard).remove(|other| other == name);
                    self.disk(shard).land(removal, Landing::Volatile);
                }
                outcome
            }
            Act::Manifest { op, landing, grows, end } => {
                let outcome = self.end_change(env, shard, op, landing, grows, fails);
                let host = self.host(shard);
                host.manifest_refused = matches!(outcome, Outcome::Failed(Failure::Full));
                if matches!(outcome, Outcome::Done) {
                    host.manifest_end = end;
                    self.forget_recorded_removals(self.directories.of(shard));
                }
                outcome
            }
        };
        if matches!(outcome, Outcome::Failed(_)) {
            reports.clear();
        }
        self.arrive(env, shard, Event::Done(id, outcome), reports);
        self.next_file(env, shard)
    }

    /// Each shard of a disk hears once of what is lost: by its next barrier, and by no later one.
    fn end_barrier(&mut self, env: &mut Env, shard: ShardId, cover: Cover, fails: bool) -> Outcome {
        let directory = &mut self.directories[shard];
        if fails || (directory.barrier_failed && !self.told_of_loss.contains(&shard)) {
            self.told_of_loss.insert(shard);
            directory.barrier_failed = true;
            directory.disk.fail_barrier(cover, &mut env.rng.disk);
            return Outcome::Failed(Failure::Io(EIO));
        }
        directory.disk.settle(cover);
        Outcome::Done
    }

    /// As that of a manifest, which is then no manifest.
    fn end_draft(
        &mut self,
        shard: ShardId,
        manifest: ManifestName,
        grows: u64,
        fails: bool,
    ) -> Outcome {
        let full = grows > self.disk(shard).free();
        if fails || full {
            self.disk(shard).drop_draft(manifest);
        }
        match (fails, full) {
            (true, _) => Outcome::Failed(Failure::Io(EIO)),
            (_, true) => Outcome::Failed(Failure::Full),
            _ => Outcome::Done,
        }
    }

    fn end_change(
        &mut self,
        env: &mut Env,
        shard: ShardId,
        op: Op,
        landing: Landing,
        grows: u64,
        fails: bool,
    ) -> Outcome {
        if fails {
            self.directories[shard].disk.spoil(op, &mut env.rng.disk);
            Outcome::Failed(Failure::Io(EIO))
        } else if grows > self.disk(shard).free() {
            self.directories[shard].disk.overflow(op, &mut env.rng.disk);
            Outcome::Failed(Failure::Full)
        } else {
            self.disk(shard).land(op, landing);
            Outcome::Done
        }
    }
}
