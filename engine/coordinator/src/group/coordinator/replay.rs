//! Applies durable records: those of a partition that loads, offsets, and transaction markers.

use crate::group::coordinator::{Group, GroupCoordinator, end_kind, outcome};
use crate::group::name::{Epoch, GroupId};
use crate::group::protocol::Kind;
use crate::group::protocol::classic::ClassicGroup;
use crate::group::protocol::consumer::ConsumerGroup;
use crate::group::protocol::share::ShareGroup;
use crate::group::record::share::ShareRecord;
use crate::group::record::{Committed, OffsetKey, Record};
use crate::id::{Now, ProducerId};
use crate::record::TransactionEnd;

impl GroupCoordinator {
    /// Takes in a record that is durable, while the partition is read; `within` is the producer of
    /// the transaction that it is part of.
    pub fn replay(&mut self, record: Record, within: Option<ProducerId>, now: Now) {
        let id = record.group().clone();
        match record {
            Record::Offset(key, committed) => self.written(within, key, committed, now),
            Record::ClassicGroup(_, Some(value)) => {
                self.set_kind(&id, Kind::Classic(ClassicGroup::load(id.clone(), value)));
            }
            Record::ClassicGroup(_, None) => {
                if matches!(self.groups.get(&id), Some(Group { kind: Kind::Classic(_), .. })) {
                    end_kind(&mut self.groups, &id, now);
                }
            }
            Record::GroupEpoch(_, None) => {
                if matches!(self.groups.get(&id), Some(Group { kind: Kind::Consumer(_), .. })) {
                    end_kind(&mut self.groups, &id, now);
                }
            }
            Record::PartitionMetadata(_, value) => self.legacy.replay(id, value.is_some()),
            Record::Share(_, record) => self.replay_share(&id, &record, now),
            Record::Streams(_, record) => self.replay_streams(&id, &record, now),
            record => self.replay_consumer(&id, &record),
        }
    }

    /// A consumer group begins with whichever of its records comes first.
    fn replay_consumer(&mut self, id: &GroupId, record: &Record) {
        let is_there = matches!(self.groups.get(id), Some(Group { kind: Kind::Consumer(_), .. }));
        if !is_there && !record.is_removal() {
            self.set_kind(id, Kind::Consumer(ConsumerGroup::new(id.clone())));
        }
        if let Some(Group { kind: Kind::Consumer(group), .. }) = self.groups.get_mut(id) {
            group.apply(record);
        }
    }

    /// A share group, too, begins with whichever of its records comes first.
    fn replay_share(&mut self, id: &GroupId, record: &ShareRecord, now: Now) {
        match self.groups.get_mut(id).map(|group| &mut group.kind) {
            Some(Kind::Share(group)) if *record == ShareRecord::Epoch(None) => {
                self.ended_epochs.note(id, group.epoch());
                end_kind(&mut self.groups, id, now);
            }
            Some(Kind::Share(group)) => drop(group.apply(record)),
            _ if record.is_tombstone() => {}
            _ => {
                let mut group = ShareGroup::new(id.clone(), Epoch::FIRST);
                group.apply(record);
                self.set_kind(id, Kind::Share(group));
            }
        }
    }

    pub(super) fn set_kind(&mut self, id: &GroupId, kind: Kind) {
        match self.groups.get_mut(id) {
            Some(group) => group.kind = kind,
            None => {
                self.groups.insert(id.clone(), Group::of(kind));
            }
        }
    }

    /// An offset is durable: it counts, or will with its transaction.
    pub(super) fn written(
        &mut self,
        within: Option<ProducerId>,
        key: OffsetKey,
        committed: Option<Committed>,
        now: Now,
    ) {
        match (within, committed) {
            (Some(producer), Some(committed)) => {
                let id = &key.group;
                self.groups.entry(id.clone()).or_insert_with(|| Group::new(id.clone(), now));
                self.pending.add(producer, key, committed);
            }
            (_, committed) => {
                self.pending.replaced(&key, committed.as_ref());
                self.apply_offset(key, committed, now);
            }
        }
    }

    /// A transaction has ended on the partition.
    pub fn transaction_ended(&mut self, producer: ProducerId, end: TransactionEnd, now: Now) {
        if end == TransactionEnd::Committed {
            self.pending.counts(producer);
        }
        for (key, committed) in self.pending.end(producer) {
            if end == TransactionEnd::Committed {
                self.apply_offset(key, Some(committed), now);
            }
        }
    }

    fn apply_offset(
        &mut self,
        OffsetKey { group: id, topic, partition }: OffsetKey,
        committed: Option<Committed>,
        now: Now,
    ) {
        match committed {
            Some(committed) => {
                let group = self.groups.entry(id.clone()).or_insert_with(|| Group::new(id, now));
                group.offsets.set(topic, partition, committed);
            }
            None => {
                let Some(group) = self.groups.get_mut(&id) else { return };
                group.offsets.remove(&topic, partition);
                outcome::remove_if_unused(&mut self.groups, &self.pending, &id);
            }
        }
    }
}
