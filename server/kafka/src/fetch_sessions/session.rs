//! One fetch session: its epochs, and what a request changes of it (Kafka's `FetchSession`).

use corelog_core::metadata::Image;
use corelog_security::principal::Principal;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{
    FetchPartition, FetchTopic, FetchableTopicResponse, PartitionData,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use super::memory::SessionCharge;
use super::partitions::{Idle, Partitions, Place};

/// How the requests of a session name topics. All of them have to do it in the same way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TopicNaming {
    Names,
    Ids,
}

impl TopicNaming {
    /// How Fetch requests of this version do.
    pub(crate) fn of(version: i16) -> TopicNaming {
        if version >= 13 { TopicNaming::Ids } else { TopicNaming::Names }
    }
}

/// A session.
///
/// A request changes it in pieces, between which others run. Another request that comes for it then
/// is refused, as if it had come before the first or behind it: either has the wrong epoch. If the
/// first ends in the middle, because its connection does, the session stays unusable, and the
/// client replaces it.
pub(crate) struct FetchSession {
    pub(crate) id: i32,
    /// With an authorizer, the only principal that may use it.
    pub(crate) owner: Option<Principal>,
    naming: TopicNaming,
    /// That of the next request.
    epoch: i32,
    changing: bool,
    partitions: Partitions,
    most: usize,
    charge: SessionCharge,
}

/// A session that belongs to no shard's memory.
pub(super) struct DetachedSession {
    pub(super) id: i32,
    pub(super) bytes: u64,
    owner: Option<Principal>,
    naming: TopicNaming,
    epoch: i32,
    changing: bool,
    partitions: Partitions,
}

/// A session would have more partitions, or take more memory, than it may.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TooLarge;

impl FetchSession {
    /// An empty one that is being changed, for so many partitions at most.
    pub(super) fn new(
        id: i32,
        naming: TopicNaming,
        most: usize,
        charge: SessionCharge,
    ) -> FetchSession {
        let partitions = Partitions::default();
        FetchSession { id, owner: None, naming, epoch: 1, changing: true, partitions, most, charge }
    }

    /// Releases its charge.
    pub(super) fn detach(self) -> DetachedSession {
        let bytes = self.bytes();
        let FetchSession { id, owner, naming, epoch, changing, partitions, most: _, charge: _ } =
            self;
        DetachedSession { id, bytes, owner, naming, epoch, changing, partitions }
    }

    /// Charges a session to memory that has room for it.
    pub(super) fn attach(
        session: DetachedSession,
        most: usize,
        mut charge: SessionCharge,
    ) -> FetchSession {
        let DetachedSession { id, bytes, owner, naming, epoch, changing, partitions } = session;
        // Another shard may have taken the room since. The excess ends with any session.
        charge.settle(bytes);
        FetchSession { id, owner, naming, epoch, changing, partitions, most, charge }
    }

    pub(crate) fn len(&self) -> usize {
        self.partitions.len()
    }

    /// Partitions that each request reads.
    pub(crate) fn unparked_len(&self) -> usize {
        self.partitions.unparked_len()
    }

    pub(crate) fn has_parked(&self) -> bool {
        self.first_parked().is_some()
    }

    /// The oldest group of parked partitions.
    pub(crate) fn first_parked(&self) -> Option<Place> {
        self.partitions.first_parked()
    }

    /// The groups that requests have unparked since the previous call, by naming a partition.
    pub(crate) fn take_named(&mut self) -> Vec<Place> {
        self.partitions.take_named()
    }

    /// Ages the next `most` partitions by so many sweeps. Adds those to `idle` that have had no
    /// recent traffic and are read to the high watermark. Returns the place to continue at.
    pub(crate) fn sweep(
        &mut self,
        from: Place,
        most: usize,
        sweeps: u8,
        idle: &mut Vec<Idle>,
    ) -> Option<Place> {
        self.partitions.sweep(from, most, sweeps, idle)
    }

    /// Makes a group of partitions that requests do not read until one of them changes.
    pub(crate) fn park(&mut self, idle: &[Idle]) -> Place {
        self.partitions.park(idle)
    }

    /// Has requests read a group again.
    pub(crate) fn unpark(&mut self, group: Place) {
        self.partitions.unpark(group);
    }

    /// Begins the changes that a request of this epoch wants.
    pub(crate) fn begin_request(
        &mut self,
        epoch: i32,
        naming: TopicNaming,
    ) -> Result<(), ErrorCode> {
        if self.changing || self.epoch != epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        if self.naming != naming {
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        self.changing = true;
        Ok(())
    }

    /// Adds partitions of a topic, or changes what is wanted of them.
    pub(crate) fn put(
        &mut self,
        id: Uuid,
        name: &Str,
        wanted: &[FetchPartition],
        image: &Image,
    ) -> Result<(), TooLarge> {
        self.partitions.put(id, name, wanted, image);
        let has_room = self.charge.settle(self.partitions.bytes());
        if has_room && self.partitions.len() <= self.most { Ok(()) } else { Err(TooLarge) }
    }

    /// Drops partitions of a topic.
    pub(crate) fn forget(&mut self, id: Uuid, name: &Str, indexes: &[i32]) {
        self.partitions.forget(id, name, indexes);
        self.charge.settle(self.partitions.bytes());
    }

    /// Ends the changes of a request. Returns the epoch of the one that comes next.
    pub(crate) fn end_request(&mut self) -> i32 {
        self.changing = false;
        self.epoch = next_epoch(self.epoch);
        self.epoch
    }

    /// What is wanted of the partitions from a place on: of one topic, and of so many at most. With
    /// the place behind them. Nothing more if another request has come meanwhile.
    pub(crate) fn wanted(
        &mut self,
        epoch: i32,
        from: Place,
        most: usize,
        image: &Image,
    ) -> Option<(Place, FetchTopic)> {
        let is_latest = !self.changing && self.epoch == epoch;
        is_latest.then(|| self.partitions.wanted(from, most, image)).flatten()
    }

    /// Begins the answer to a request, if that is still the latest: `epoch` is the one after its.
    pub(crate) fn begin_answer(&mut self, epoch: i32) -> Result<(), ErrorCode> {
        if self.changing || self.epoch != epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        self.changing = true;
        Ok(())
    }

    /// Notes the answer that a new session begins with.
    pub(crate) fn note(&mut self, id: Uuid, name: &Str, answer: &[PartitionData]) {
        self.partitions.note(id, name, answer);
    }

    /// Removes from an answer what the client knows.
    pub(crate) fn tell(&mut self, answer: &mut FetchableTopicResponse) {
        self.partitions.tell(answer.topic_id, &answer.topic, &mut answer.partitions);
    }

    /// Ends the answer to a request.
    pub(crate) fn end_answer(&mut self) {
        self.changing = false;
    }

    /// Frees so many partitions of a session that is not used any more. False when there are none
    /// left.
    pub(crate) fn free(&mut self, most: usize) -> bool {
        self.partitions.free(most)
    }

    #[cfg(test)]
    pub(super) fn set_epoch(&mut self, epoch: i32) {
        self.epoch = epoch;
    }

    /// Bytes that it takes.
    pub(super) fn bytes(&self) -> u64 {
        self.partitions.bytes()
    }
}

/// Kafka's `FetchMetadata.nextEpoch`: 0 is for requests without a session.
fn next_epoch(epoch: i32) -> i32 {
    epoch.checked_add(1).unwrap_or(1)
}
