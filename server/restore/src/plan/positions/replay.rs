//! Replays one partition of a coordinator's log, and keeps only the wanted positions. A removed
//! position keeps its last value.

use std::collections::BTreeMap;

use corelog_base::id::{Offset, ProducerId, Timestamp, TopicId};
use corelog_base::record::{Marker, Record, TransactionEnd};
use corelog_coordinator::group::name::GroupId;
use corelog_coordinator::group::record::{self as group, Committed, OffsetKey};
use corelog_coordinator::share::ShareKey;
use corelog_coordinator::share::state::Backup;
use corelog_coordinator::share::state::record as share;
use corelog_metadata::mirror::is_reserved_group;

use super::{Position, Removal, State};
use crate::plan::groups::each_record;
use crate::plan::timeline::Piece;

/// The memory of a position, without its texts and delivery states.
const POSITION_BYTES: usize = 320;

/// `None` stands for any.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Wanted<'a> {
    pub(crate) group: Option<&'a str>,
    pub(crate) topic: Option<(&'a str, TopicId)>,
}

struct Entry {
    /// The number of its record in this replay. The later record wins, even over a transaction.
    number: u64,
    committed: Committed,
    time: Timestamp,
    removal: Option<Removal>,
}

pub(crate) struct Replay<'a> {
    wanted: Wanted<'a>,
    has_queues: bool,
    records: u64,
    offsets: BTreeMap<OffsetKey, Entry>,
    pending: BTreeMap<ProducerId, BTreeMap<OffsetKey, Entry>>,
    queues: Backup,
    queue_times: BTreeMap<ShareKey, (Timestamp, Option<Removal>)>,
    bytes: usize,
}

impl<'a> Replay<'a> {
    pub(crate) fn new(wanted: Wanted<'a>, has_queues: bool) -> Replay<'a> {
        let (offsets, pending, queues, queue_times) = Default::default();
        Replay { wanted, has_queues, records: 0, offsets, pending, queues, queue_times, bytes: 0 }
    }

    /// About the memory of its positions.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn take(&mut self, piece: Piece<'_>) -> Result<(), String> {
        let Piece::Batch(header, batch, start) = piece else {
            // A missed marker would let the producer's next one decide these commits.
            self.pending.clear();
            return Ok(());
        };
        if let Some(marker) = Marker::of(header, batch) {
            self.end(header.producer_id, marker.end);
        }
        let within = header.is_transactional().then_some(header.producer_id);
        each_record(header, batch, |record| {
            if record.offset >= start { self.record(record, within) } else { Ok(()) }
        })
    }

    fn record(
        &mut self,
        record: &Record<'_>,
        within: Option<ProducerId>,
    ) -> Result<(), group::DecodeError> {
        let Some(key) = record.key else { return Ok(()) };
        if self.has_queues {
            let decoded = share::Record::decode(key, record.value)?;
            decoded.iter().for_each(|one| self.queue(one, record.timestamp));
        } else if let Some(decoded) = group::Record::decode(key, record.value)? {
            self.group(decoded, record.timestamp, within);
        }
        Ok(())
    }

    fn is_wanted(&self, group: &str) -> bool {
        self.wanted.group.is_none_or(|name| name == group) && !is_reserved_group(group)
    }

    pub(super) fn group(
        &mut self,
        record: group::Record,
        time: Timestamp,
        within: Option<ProducerId>,
    ) {
        self.records += 1;
        let (key, committed) = match record {
            group::Record::Offset(key, value) if self.is_wanted(key.group.as_str()) => (key, value),
            group::Record::ClassicGroup(group, None) | group::Record::GroupEpoch(group, None) => {
                return self.delete_group(group, time);
            }
            _ => return,
        };
        let is_other = |(name, id): (&str, TopicId)| {
            *name != *key.topic
                || committed.as_ref().and_then(|it| it.topic).is_some_and(|own| own != id)
        };
        if self.wanted.topic.is_some_and(is_other) {
            return;
        }
        let Some(committed) = committed.filter(|it| it.offset >= Offset::ZERO) else {
            if let Some(entry) = self.offsets.get_mut(&key) {
                entry.removal.get_or_insert(Removal { time, with_group: false });
                entry.number = self.records;
            }
            return;
        };
        let entry = Entry { number: self.records, committed, time, removal: None };
        match within {
            Some(producer) => _ = self.pending.entry(producer).or_default().insert(key, entry),
            None => self.commit(key, entry),
        }
    }

    fn commit(&mut self, key: OffsetKey, entry: Entry) {
        let fixed = POSITION_BYTES + key.group.as_str().len() + key.topic.len();
        self.bytes += fixed + entry.committed.metadata.len();
        if let Some(old) = self.offsets.insert(key, entry) {
            self.bytes -= fixed + old.committed.metadata.len();
        }
    }

    pub(super) fn end(&mut self, producer: ProducerId, end: TransactionEnd) {
        let pending = self.pending.remove(&producer).filter(|_| end == TransactionEnd::Committed);
        for (key, entry) in pending.into_iter().flatten() {
            if self.offsets.get(&key).is_none_or(|known| known.number < entry.number) {
                self.commit(key, entry);
            }
        }
    }

    /// A group that has lost its offsets with their topic ends later, when it expires.
    fn delete_group(&mut self, group: GroupId, time: Timestamp) {
        let first = OffsetKey { group: group.clone(), topic: "".into(), partition: i32::MIN };
        let own = self.offsets.range_mut(first..).take_while(|(key, _)| key.group == group);
        for removal in own.filter_map(|(_, entry)| entry.removal.as_mut()) {
            removal.with_group |= removal.time == time;
        }
    }

    pub(super) fn queue(&mut self, record: &share::Record, time: Timestamp) {
        let key = record.key();
        let is_other = self.wanted.topic.is_some_and(|(_, id)| id != key.partition.topic);
        if is_other || !self.is_wanted(&key.group) {
            return;
        }
        if matches!(record, share::Record::Snapshot(_, None)) {
            if let Some((_, removal)) = self.queue_times.get_mut(key) {
                removal.get_or_insert(Removal { time, with_group: false });
            }
            return;
        }
        self.queues.apply(record);
        self.queue_times.insert(key.clone(), (time, None));
        self.bytes = self.queue_times.len() * POSITION_BYTES + self.queues.bytes() as usize;
    }

    pub(crate) fn positions(self) -> Vec<Position> {
        let offsets = self.offsets.into_iter().map(|(key, entry)| Position {
            group: key.group.0,
            topic: Some(key.topic),
            topic_id: entry.committed.topic,
            partition: key.partition,
            state: State::Offset(entry.committed),
            time: entry.time,
            removal: entry.removal,
        });
        let mut states = self.queues.lowered(|_| Some(Offset(i64::MAX)));
        states.retain(|(_, progress)| progress.start >= Offset::ZERO);
        let queues = states.into_iter().map(|(key, progress)| {
            let (time, removal) = self.queue_times[&key];
            Position {
                group: key.group,
                topic: None,
                topic_id: Some(key.partition.topic),
                partition: key.partition.index.0.cast_signed(),
                state: State::Queue(progress),
                time,
                removal,
            }
        });
        offsets.chain(queues).collect()
    }
}
