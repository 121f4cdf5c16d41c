//! The partitions of a fetch session, in the order in which they are read.

use std::collections::BTreeMap;
use std::mem;

use corelog_core::id::TopicId;
use corelog_core::metadata::Image;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{FetchPartition, FetchTopic, PartitionData};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

/// Bytes that a partition takes: nodes of maps may be no more than five elevenths full.
const PARTITION_BYTES: u64 =
    (size_of::<(Place, CachedPartition)>() + size_of::<((u64, i32), Place)>()) as u64 * 5 / 2;
/// Bytes that a topic takes, with the name of one that is known by its id.
const TOPIC_BYTES: u64 =
    (size_of::<(u64, CachedTopic)>() + size_of::<((Uuid, Str), u64)>()) as u64 * 5 / 2 + 256;

/// Sweeps without traffic after which a partition is parked. Reading it for so many requests costs
/// about as much as waking its group.
const IDLE_SWEEPS: u8 = 32;

/// A place in the order of a session's partitions.
pub(crate) type Place = u64;

/// What the client wants of a partition, and what it was told last (Kafka's `CachedPartition`).
#[derive(Clone, Copy, Debug)]
struct CachedPartition {
    topic: u64,
    index: i32,
    max_bytes: i32,
    offset: i64,
    leader_epoch: i32,
    last_epoch: i32,
    /// A follower's own.
    follower_log_start: i64,
    /// Sweeps that remain until it counts as idle.
    busy_for: u8,
    high_watermark: i64,
    log_start: i64,
}

/// A partition that may be parked.
pub(crate) struct Idle {
    place: Place,
    /// Zero if the client names topics.
    pub(crate) topic: Uuid,
    pub(crate) wanted: FetchPartition,
    /// The log start offset that the client knows.
    pub(crate) log_start: i64,
}

/// A topic that has partitions in the session.
struct CachedTopic {
    id: Uuid,
    /// Empty while nobody knows a topic of this id.
    name: Str,
    partitions: usize,
}

/// All of them. Topics and places have numbers that are never used again.
#[derive(Default)]
pub(super) struct Partitions {
    order: BTreeMap<Place, CachedPartition>,
    /// Groups of partitions that are not in `order`, each with the place that it returns to. In
    /// `places` they share the place of their group.
    parked: BTreeMap<Place, Vec<(Place, CachedPartition)>>,
    /// Groups that the current request has unparked by naming a partition.
    named: Vec<Place>,
    places: BTreeMap<(u64, i32), Place>,
    topics: BTreeMap<u64, CachedTopic>,
    /// By what requests call them: an id, or a name and no id.
    numbers: BTreeMap<(Uuid, Str), u64>,
    name_bytes: u64,
    next: u64,
}

impl CachedPartition {
    fn ask(&mut self, wanted: &FetchPartition) {
        self.max_bytes = wanted.partition_max_bytes;
        self.offset = wanted.fetch_offset;
        self.leader_epoch = wanted.current_leader_epoch;
        self.last_epoch = wanted.last_fetched_epoch;
        self.follower_log_start = wanted.log_start_offset;
    }

    /// Notes what there is to tell. Whether the client has to know of it (Kafka's
    /// `maybeUpdateResponseData`).
    fn tell(&mut self, data: &PartitionData) -> bool {
        let failed = data.error_code != ErrorCode::None;
        let news = self.high_watermark != data.high_watermark
            || self.log_start != data.log_start_offset
            || data.preferred_read_replica >= 0
            || data.diverging_epoch.epoch >= 0
            || has_records(data)
            || failed;
        // Once the error is gone the client is told of the partition again.
        self.high_watermark = if failed { -1 } else { data.high_watermark };
        self.log_start = data.log_start_offset;
        if has_records(data) || data.diverging_epoch.epoch >= 0 {
            self.busy_for = IDLE_SWEEPS;
        }
        news
    }

    fn wanted(&self) -> FetchPartition {
        FetchPartition {
            partition: self.index,
            current_leader_epoch: self.leader_epoch,
            fetch_offset: self.offset,
            last_fetched_epoch: self.last_epoch,
            log_start_offset: self.follower_log_start,
            partition_max_bytes: self.max_bytes,
            ..FetchPartition::default()
        }
    }
}

fn has_records(data: &PartitionData) -> bool {
    data.records.as_ref().is_some_and(|records| !records.is_empty())
}

impl Partitions {
    pub(super) fn len(&self) -> usize {
        self.places.len()
    }

    pub(super) fn unparked_len(&self) -> usize {
        self.order.len()
    }

    pub(super) fn first_parked(&self) -> Option<Place> {
        self.parked.keys().next().copied()
    }

    pub(super) fn take_named(&mut self) -> Vec<Place> {
        mem::take(&mut self.named)
    }

    pub(super) fn sweep(
        &mut self,
        from: Place,
        most: usize,
        sweeps: u8,
        idle: &mut Vec<Idle>,
    ) -> Option<Place> {
        let mut next = None;
        for (place, one) in self.order.range_mut(from..).take(most) {
            one.busy_for = one.busy_for.saturating_sub(sweeps);
            if one.busy_for == 0 && one.offset == one.high_watermark {
                let (topic, log_start) = (self.topics[&one.topic].id, one.log_start);
                idle.push(Idle { place: *place, topic, wanted: one.wanted(), log_start });
            }
            next = Some(place + 1);
        }
        next
    }

    pub(super) fn park(&mut self, idle: &[Idle]) -> Place {
        let group = self.next;
        self.next += 1;
        let mut parked = Vec::with_capacity(idle.len());
        parked.extend(idle.iter().filter_map(|one| self.order.remove_entry(&one.place)));
        self.places.extend(parked.iter().map(|(_, one)| ((one.topic, one.index), group)));
        self.parked.insert(group, parked);
        group
    }

    pub(super) fn unpark(&mut self, group: Place) {
        for (place, partition) in self.parked.remove(&group).unwrap_or_default() {
            self.places.insert((partition.topic, partition.index), place);
            self.order.insert(place, partition);
        }
    }

    /// Unparks the group of a partition that a request names.
    fn unpark_group_of(&mut self, topic: u64, index: i32) {
        if !self.parked.is_empty()
            && let Some(&group) = self.places.get(&(topic, index))
            && self.parked.contains_key(&group)
        {
            self.named.push(group);
            self.unpark(group);
        }
    }

    /// The memory that they take.
    pub(super) fn bytes(&self) -> u64 {
        bytes_of(self.len(), self.topics.len()) + self.name_bytes
    }

    /// Adds partitions of a topic at the end, or changes what is wanted of them.
    pub(super) fn put(&mut self, id: Uuid, name: &Str, wanted: &[FetchPartition], image: &Image) {
        if wanted.is_empty() {
            return;
        }
        let topic = self.number(id, name, image);
        for wanted in wanted {
            self.unpark_group_of(topic, wanted.partition);
            if let Some(known) = self.find(topic, wanted.partition) {
                known.ask(wanted);
                known.busy_for = IDLE_SWEEPS;
                continue;
            }
            let mut fresh = CachedPartition {
                topic,
                index: wanted.partition,
                max_bytes: 0,
                offset: 0,
                leader_epoch: -1,
                last_epoch: -1,
                follower_log_start: -1,
                busy_for: 0,
                high_watermark: -1,
                log_start: -1,
            };
            fresh.ask(wanted);
            self.append(fresh);
            if let Some(topic) = self.topics.get_mut(&topic) {
                topic.partitions += 1;
            }
        }
    }

    fn number(&mut self, id: Uuid, name: &Str, image: &Image) -> u64 {
        // A name of a request would keep the whole frame.
        let key = (id, Str::from(&**name));
        if let Some(number) = self.numbers.get(&key) {
            return *number;
        }
        let number = self.next;
        self.next += 1;
        self.name_bytes += name.len() as u64;
        let mut topic = CachedTopic { id, name: key.1.clone(), partitions: 0 };
        topic.resolve(image);
        self.topics.insert(number, topic);
        self.numbers.insert(key, number);
        number
    }

    fn find(&mut self, topic: u64, index: i32) -> Option<&mut CachedPartition> {
        self.order.get_mut(self.places.get(&(topic, index))?)
    }

    fn append(&mut self, partition: CachedPartition) {
        let place = self.next;
        self.next += 1;
        self.places.insert((partition.topic, partition.index), place);
        self.order.insert(place, partition);
    }

    /// Drops partitions of a topic.
    pub(super) fn forget(&mut self, id: Uuid, name: &Str, indexes: &[i32]) {
        let key = (id, name.clone());
        let Some(number) = self.numbers.get(&key).copied() else { return };
        indexes.iter().for_each(|index| self.unpark_group_of(number, *index));
        let removed = indexes.iter().filter_map(|index| self.places.remove(&(number, *index)));
        let removed = removed.filter_map(|place| self.order.remove(&place)).count();
        let Some(topic) = self.topics.get_mut(&number) else { return };
        topic.partitions -= removed;
        if topic.partitions == 0 {
            self.topics.remove(&number);
            self.numbers.remove(&key);
            self.name_bytes -= name.len() as u64;
        }
    }

    /// What is wanted of the partitions from a place on: of one topic, and of so many at most. With
    /// the place behind them.
    pub(super) fn wanted(
        &mut self,
        from: Place,
        most: usize,
        image: &Image,
    ) -> Option<(Place, FetchTopic)> {
        let mut rest = self.order.range(from..);
        let (mut last, first) = rest.next()?;
        let topic = self.topics.get_mut(&first.topic)?;
        topic.resolve(image);
        let mut partitions = vec![first.wanted()];
        for (place, next) in rest.take(most.saturating_sub(1)) {
            if next.topic != first.topic {
                break;
            }
            partitions.push(next.wanted());
            last = place;
        }
        Some((last + 1, FetchTopic { topic: topic.name.clone(), topic_id: topic.id, partitions }))
    }

    /// Notes an answer for partitions of a topic that goes out as it is.
    pub(super) fn note(&mut self, id: Uuid, name: &Str, answer: &[PartitionData]) {
        let Some(topic) = self.numbers.get(&(id, name.clone())).copied() else { return };
        for data in answer {
            if let Some(known) = self.find(topic, data.partition_index) {
                known.tell(data);
            }
        }
    }

    /// Removes what the client knows from the answer for partitions of a topic. Those with records
    /// move to the end, so that the others are read before them.
    pub(super) fn tell(&mut self, id: Uuid, name: &Str, answer: &mut Vec<PartitionData>) {
        let name = if id.is_zero() { name.clone() } else { Str::default() };
        let Some(topic) = self.numbers.get(&(id, name)).copied() else { return answer.clear() };
        answer.retain(|data| {
            let Some(known) = self.find(topic, data.partition_index) else { return false };
            let (news, copy) = (known.tell(data), *known);
            if has_records(data)
                && let Some(place) = self.places.get(&(topic, data.partition_index))
            {
                self.order.remove(place);
                self.append(copy);
            }
            news
        });
    }

    /// Frees so many partitions and topics. False when there are none left.
    pub(super) fn free(&mut self, most: usize) -> bool {
        for _ in 0..most {
            self.parked.pop_first();
            self.order.pop_first();
            self.places.pop_first();
            self.topics.pop_first();
            self.numbers.pop_first();
        }
        !(self.places.is_empty() && self.numbers.is_empty())
    }
}

/// The memory that so many partitions of so many topics take, beside names that are not topics'.
pub(super) fn bytes_of(partitions: usize, topics: usize) -> u64 {
    partitions as u64 * PARTITION_BYTES + topics as u64 * TOPIC_BYTES
}

impl CachedTopic {
    /// Finds the name of a topic that is asked for by its id. It stays when the topic goes: the
    /// client is told that this, not its id, is unknown.
    fn resolve(&mut self, image: &Image) {
        if self.name.is_empty()
            && let Some(topic) = image.topic_by_id(TopicId(self.id.0))
        {
            self.name = Str::from(&*topic.name);
        }
    }
}
