//! Flipped bits and unreadable bytes in the segments and indexes of one broker at a time.

use std::collections::BTreeMap;

use corelog_core::file::SegmentId;
use corelog_core::id::{Offset, ShardId, Ticket, TopicPartition};
use corelog_core::io::event::Event;
use corelog_core::io::request::{Delete, DeletedRange, Deletion, Request};
use corelog_core::io::verify::Verify;
use corelog_core::log::{Log, Piece};
use corelog_core::metadata::record::BrokerId;
use corelog_core::position::Position;
use corelog_core::record::batch::HEADER_LEN;
use corelog_core::record::{BatchHeader, split};

use super::broker::Broker;
use super::faults::Fault;
use super::plan::Plan;
use super::{Action, Cluster, Path};
use crate::sim::disk::{Defect, Disk, Name};
use crate::sim::excuse::Excuse;
use crate::sim::rng::Rng;

/// Bytes of a batch's base offset.
const BASE_OFFSET_LEN: u64 = 8;
const FAILING_WRITES_US: u64 = 200_000;
/// The replies to these tickets are dropped.
const TICKETS: u64 = 1 << 58;

/// A batch in a segment's file.
#[derive(Clone, Copy, Debug)]
struct Stored {
    shard: ShardId,
    segment: SegmentId,
    at: u64,
    header: BatchHeader,
    /// Whether it is synced, and no write will touch it again.
    is_final: bool,
}

impl Stored {
    /// A defect in its index, or in its own bytes from `first` on.
    fn defect(&self, first: u64, disk: &Disk, rng: &mut Rng) -> Defect {
        let Stored { segment, at, header, .. } = *self;
        let end = rng.pick(&[17, HEADER_LEN, header.total_len()]) as u64;
        let (name, at) = match disk.len(Name::Index(segment)) {
            Some(len @ 1..) if rng.one_in(4) => (Name::Index(segment), rng.spread(1..=len) - 1),
            _ => (Name::Segment(segment), at + rng.within(first..=end - 1)),
        };
        let byte = disk.read(disk.find(name).expect("it has bytes"), at, 1)[0];
        Defect { name, at, byte: (!rng.one_in(4)).then(|| byte ^ (1u8 << rng.below(8))) }
    }
}

impl Plan {
    /// Makes defects the only fault that destroys files, since one bad node is the fault model.
    pub(super) fn with_defects(mut self, rng: &mut Rng) -> Plan {
        self.wipes = 0;
        self.faults.truncate(2);
        self.faults.extend([Fault::Defects; 3]);
        self.faults.extend(rng.one_in(2).then_some(Fault::PowerCutOfAll));
        self.fault_gap_us = self.fault_gap_us.min(500_000);
        self.heal_at = self.heal_at.max(4_000_000);
        self
    }
}

impl Broker {
    pub(super) fn log(&self, partition: TopicPartition) -> Option<(ShardId, &Log)> {
        let mut shards = self.node.hosts.iter().map(|host| &host.shard);
        shards.find_map(|shard| Some((shard.id(), shard.log(partition)?)))
    }

    /// The live batches in the files of a log.
    fn stored(&self, partition: TopicPartition) -> Vec<Stored> {
        let Some((shard, log)) = self.log(partition) else { return Vec::new() };
        let (disk, marks) = (&self.node.directories[shard].disk, log.watermarks());
        let mut all = Vec::new();
        for (segment, len) in disk.segments(partition) {
            if !log.has_segment(segment.base) || log.segment_id(segment.base) != segment {
                continue;
            }
            let (start, mut at) = (Position::start_of(segment.base), 0);
            let end = log.end_of_segment(start);
            let bytes = disk.read_as_written(
                disk.find(Name::Segment(segment)).expect("it is listed"),
                0,
                len,
            );
            for (header, batch) in split(&bytes).map_while(Result::ok) {
                let next = at + batch.len() as u64;
                if start.plus(next) <= end && header.next_offset() > marks.log_start() {
                    let is_final = start.plus(next) <= marks.synced().block_start();
                    all.push(Stored { shard, segment, at, header, is_final });
                }
                at = next;
            }
        }
        all
    }

    /// The flipped bits that move a batch within a gap, in the segments that the cleaner has
    /// written and that have no other defect.
    fn moves(&self, batches: &[Stored]) -> Vec<(Stored, Defect)> {
        let mut moves = Vec::new();
        for three in batches.windows(3) {
            let (batch, gap) =
                (three[1], three[0].header.next_offset()..three[2].header.base_offset);
            let Stored { shard, segment, at, header, .. } = batch;
            let (name, disk) = (Name::Segment(segment), &self.node.directories[shard].disk);
            let is_defective =
                disk.defects().any(|one| [name, Name::Index(segment)].contains(&one.name));
            if segment.generation.cleaning == 0 || is_defective {
                continue;
            }
            for base in (0..8).map(|bit| Offset(header.base_offset.0 ^ (1 << bit))) {
                if gap.start <= base && base.plus(header.last_offset_delta.into()) < gap.end {
                    let (at, byte) = (at + BASE_OFFSET_LEN - 1, Some(base.0 as u8));
                    moves.push((batch, Defect { name, at, byte }));
                }
            }
        }
        moves
    }

    /// The live batches that have a defect or are torn.
    fn defective(&self, partitions: impl Iterator<Item = TopicPartition>) -> Vec<Stored> {
        let is_hit = |batch: &Stored| {
            let bytes = batch.at..batch.at + batch.header.total_len() as u64;
            let disk = &self.node.directories[batch.shard].disk;
            let mut defects = disk.defects().filter(|_| batch.is_final);
            defects.any(|one| one.name == Name::Segment(batch.segment) && bytes.contains(&one.at))
                || disk.is_torn(batch.segment, &bytes)
        };
        partitions.flat_map(|partition| self.stored(partition)).filter(is_hit).collect()
    }
}

impl Cluster {
    /// Damages some batches and indexes of the run's one defective broker.
    pub(super) fn add_defects(&mut self, id: BrokerId) {
        let id = *self.defective.get_or_insert(id);
        let (broker, rng) = (&mut self.brokers[id.0 as usize - 1], &mut self.env.rng.faults);
        let mut suspects = Vec::new();
        for (partition, ledger) in &self.audit.ledgers {
            let mut batches = broker.stored(*partition);
            // Another replica must have the batch, and keep it.
            batches.retain(|batch| batch.is_final && batch.header.next_offset() <= ledger.end);
            // A checksum of offsets needs its index page, and all of its headers.
            batches.retain(|batch| !broker.moved.contains(&batch.segment));
            let is_redundant = ledger.topic.replicas == 3
                && (ledger.topic.min_isr > 1 || ledger.state.isr.len() == 3)
                && !ledger.topic.allows_unclean_election();
            if batches.is_empty() || !is_redundant {
                continue;
            }
            let moves = broker.moves(&batches);
            let (Stored { shard, segment, .. }, defect) = if !moves.is_empty() && !rng.one_in(4) {
                let (batch, defect) = rng.pick(&moves);
                broker.moved.push(batch.segment);
                self.counters.count(Path::MovedBatch);
                (batch, defect)
            } else {
                let batch = rng.pick(&batches);
                let first = if ledger.topic.is_compacted() { BASE_OFFSET_LEN } else { 0 };
                (batch, batch.defect(first, &broker.node.directories[batch.shard].disk, rng))
            };
            broker.node.directories[shard].disk.add_defect(defect);
            self.env.trace.note(self.env.now, "defect", &[id.0 as u64], &defect);
            suspects.extend(rng.one_in(2).then_some(segment));
        }
        suspects.into_iter().for_each(|segment| self.scrub(id, segment));
        if self.env.rng.faults.one_in(8) {
            // A failed write takes its replica offline, and leads to a rebuild.
            self.broker(id).faults.errors.segment = 3;
            self.after(FAILING_WRITES_US, Action::Repair(id));
        }
    }

    /// Flips a bit in the last synced batch of a broker's log. Returns the batch's offset.
    #[cfg(test)]
    pub(super) fn damage_last_batch(&mut self, id: BrokerId, partition: TopicPartition) -> Offset {
        self.defective = Some(id);
        let last = self.broker(id).stored(partition).into_iter().rfind(|batch| batch.is_final);
        let Stored { shard, segment, at, header, .. } = last.expect("a batch is synced");
        let disk = &mut self.broker(id).node.directories[shard].disk;
        let (name, at) = (Name::Segment(segment), at + HEADER_LEN as u64);
        let byte = Some(disk.read(disk.find(name).expect("it has bytes"), at, 1)[0] ^ 1);
        disk.add_defect(Defect { name, at, byte });
        header.base_offset
    }

    /// Finds the torn blocks that a broker's recovery has left in its logs.
    pub(super) fn note_torn(&mut self, id: BrokerId) {
        let broker = &mut self.brokers[id.0 as usize - 1];
        let mut lengths = BTreeMap::new();
        for partition in self.audit.ledgers.keys() {
            let Some((_, log)) = broker.log(*partition) else { continue };
            for piece in log.pieces_from(Position::default()) {
                if let Piece::File { segment, at, len, .. } = piece {
                    lengths.insert(segment, at + len);
                }
            }
        }
        for directory in broker.node.directories.all_mut() {
            for segment in directory.disk.note_torn(&lengths) {
                self.env.trace.note(self.env.now, "torn", &[id.0 as u64], &segment);
                broker.was_torn = true;
                self.counters.count(Path::TornBlock);
            }
        }
    }

    /// The operator's `topic skip-damage`, for records that no other replica has. A defect hits
    /// only committed batches, but an unreadable or torn block also takes their neighbours. If no
    /// replica can succeed that leader, it must report its repair as blocked, unless it has no
    /// other replica to ask.
    pub(super) fn skip_only_copies(&mut self) {
        for broker in self.brokers.iter_mut().filter(|broker| broker.accepts()) {
            let (id, mut parts) = (broker.node.id, Vec::new());
            for (&partition, ledger) in &mut self.audit.ledgers {
                let Some((_, log)) = broker.log(partition) else { continue };
                let state = &ledger.state;
                let is_alone = state.isr == [id] && state.eligible.is_empty();
                let is_blocked = broker.blocked.contains(&partition) || state.replicas == [id];
                let others = state.replicas.iter().filter(|other| **other != id);
                let ends =
                    others.filter_map(|other| Some(ledger.replicas.get(other)?.view.durable));
                let copied = ends.max().unwrap_or_default();
                if is_alone && is_blocked && log.damage().any(|damage| damage.until > copied) {
                    Excuse::SkippedDamage.count();
                    log.damage().for_each(|damage| ledger.on_skip(damage.from..damage.until));
                    self.env.tiering.iter_mut().for_each(|tiering| tiering.on_skip(partition));
                    parts.push(Deletion { partition, range: DeletedRange::Damaged });
                }
            }
            if !parts.is_empty() {
                let deadline = broker.node.time(&self.env).instant.plus_ms(50);
                let request = Request::Delete(Delete { parts, deadline });
                let event = Event::Request(Ticket(TICKETS | self.events), request);
                broker.node.arrive(&mut self.env, ShardId(0), event, Vec::new());
            }
        }
    }

    /// The operator's restart of a broker whose replica has gone offline for its damage, if the
    /// successor has then crashed and left that replica as the only candidate.
    pub(super) fn restart_only_candidate(&mut self) {
        let Some(id) = self.defective.filter(|id| self.brokers[id.0 as usize - 1].accepts()) else {
            return;
        };
        let is_needed = self.audit.ledgers.iter().any(|(partition, ledger)| {
            let is_offline = self.brokers[id.0 as usize - 1].log(*partition).is_none();
            is_offline && ledger.state.leader == BrokerId::NONE && ledger.state.eligible == [id]
        });
        if Excuse::OfflineCandidate.covers(is_needed) {
            self.fall_ill(id);
        }
    }

    fn scrub(&mut self, id: BrokerId, SegmentId { partition, base: from, .. }: SegmentId) {
        if self.broker(id).accepts() {
            let (until, max_bytes) = (Offset(i64::MAX), u64::MAX);
            self.verify_log(id, Verify { partition, from, until, max_bytes, is_remote: false });
        }
    }

    /// K17: the scrub finds every defect, and the cluster repairs it.
    pub(super) fn unrepaired(&mut self) -> Option<String> {
        self.plan.brokers.clone().into_iter().find_map(|id| self.unrepaired_on(id))
    }

    fn unrepaired_on(&mut self, id: BrokerId) -> Option<String> {
        if self.defective != Some(id) && !self.broker(id).was_torn {
            return None;
        }
        let left = self.brokers[id.0 as usize - 1].defective(self.audit.ledgers.keys().copied());
        left.iter().for_each(|batch| self.scrub(id, batch.segment));
        left.first().map(|batch| format!("K17: {id:?} has not repaired {batch:?}"))
    }
}
