//! Share groups (KIP-932): the epochs of KIP-848 without revocation or static members, since
//! members may share a partition. Only partitions with state at the share coordinator are assigned.
//!
//! As a consumer group does, a share group changes only by applying its records.

mod audits;
mod heartbeat;
mod state;
mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) use state::Changes;

use crate::group::assignor::simple;
use crate::group::name::{Epoch, GroupId, MemberId};
use crate::group::partitions::Partitions;
use crate::group::protocol::consumer::replace;
use crate::group::protocol::{Before, Turn};
use crate::group::record::share::{
    ShareCurrent, ShareEpoch, ShareMetadata, ShareRecord, StatePartitions,
};
use crate::group::record::{Record, TargetEpoch};
use crate::group::request::{ConsumerDescription, ConsumerMember, GroupState, GroupType, Listing};
use crate::group::timers::{Timer, Timers};
use crate::id::{Instant, Timestamp};
use audits::Audits;

/// The protocol type of every share group.
const PROTOCOL_TYPE: &str = "share";

/// Milliseconds after a rollback until an interrupted deletion of state continues.
const RESUME_MS: i32 = 1_000;

/// Milliseconds for which a deposed coordinator may still send the requests of a deletion: the
/// persister's deadline, and a margin.
const LATE_DELETES_MS: u64 = 15_000;

/// A search for one topic's subscribers takes as long as merging so many topics in order.
const SEARCH_COST: usize = 4;

#[derive(Clone, Debug, Default)]
struct Member {
    metadata: ShareMetadata,
    current: ShareCurrent,
}

/// A share group.
#[derive(Clone, Debug)]
pub(crate) struct ShareGroup {
    id: GroupId,
    epoch: ShareEpoch,
    target_epoch: TargetEpoch,
    members: BTreeMap<MemberId, Member>,
    /// The number of members that subscribe to each topic.
    subscribers: BTreeMap<Arc<str>, usize>,
    targets: BTreeMap<MemberId, Partitions>,
    state: StatePartitions,
    /// The version of the topics at the last refresh, unless the group has changed since.
    compared: Option<u64>,
    /// Whether the last refresh found subscribed partitions without state.
    lacks_state: bool,
    audits: Audits,
    /// No operation begins before this time.
    blocked_until: Instant,
}

impl ShareGroup {
    /// A group without records, whose epochs will be above this one.
    pub(crate) fn new(id: GroupId, epoch: Epoch) -> ShareGroup {
        ShareGroup {
            id,
            epoch: ShareEpoch { epoch, hash: 0 },
            target_epoch: TargetEpoch { epoch: Epoch::FIRST, time: Timestamp(0) },
            members: BTreeMap::new(),
            subscribers: BTreeMap::new(),
            targets: BTreeMap::new(),
            state: StatePartitions::default(),
            compared: None,
            lacks_state: false,
            audits: Audits::default(),
            blocked_until: Instant(0),
        }
    }

    /// Applies a record other than the group's tombstone, and returns the record that undoes it.
    pub(crate) fn apply(&mut self, record: &ShareRecord) -> Option<ShareRecord> {
        use std::mem::replace as swap;
        Some(match record {
            ShareRecord::Epoch(value) => ShareRecord::Epoch(Some(swap(&mut self.epoch, (*value)?))),
            ShareRecord::TargetEpoch(value) => {
                let value = value.unwrap_or(TargetEpoch { epoch: Epoch::LEFT, time: Timestamp(0) });
                ShareRecord::TargetEpoch(Some(swap(&mut self.target_epoch, value)))
            }
            ShareRecord::Member(id, Some(metadata)) => {
                let is_known = self.members.contains_key(id);
                let member = self.members.entry(id.clone()).or_default();
                let before = swap(&mut member.metadata, metadata.clone());
                self.count_subscriber(&before.topics, &metadata.topics);
                ShareRecord::Member(id.clone(), is_known.then_some(before))
            }
            ShareRecord::Member(id, None) => {
                let before = self.members.remove(id)?.metadata;
                self.count_subscriber(&before.topics, &BTreeSet::new());
                ShareRecord::Member(id.clone(), Some(before))
            }
            ShareRecord::Target(id, target) => {
                ShareRecord::Target(id.clone(), replace(&mut self.targets, id, target.clone()))
            }
            ShareRecord::Current(id, current) => {
                let member = match current {
                    // After a compaction this record may precede the member's metadata.
                    Some(_) => self.members.entry(id.clone()).or_default(),
                    None => self.members.get_mut(id)?,
                };
                let gone = || ShareCurrent { epoch: Epoch::LEFT, ..ShareCurrent::default() };
                let before = swap(&mut member.current, current.clone().unwrap_or_else(gone));
                ShareRecord::Current(id.clone(), Some(before))
            }
            ShareRecord::State(state) => {
                self.compared = None;
                ShareRecord::State(Some(swap(&mut self.state, state.clone().unwrap_or_default())))
            }
        })
    }

    fn count_subscriber(&mut self, before: &BTreeSet<Arc<str>>, after: &BTreeSet<Arc<str>>) {
        if before == after {
            return;
        }
        let mut added = after.difference(before).peekable();
        let mut removed = before.difference(after).peekable();
        if (before.len() + after.len()) * SEARCH_COST < self.subscribers.len() {
            added.for_each(|name| *self.subscribers.entry(name.clone()).or_default() += 1);
            for name in removed {
                let count = self.subscribers.get_mut(name).expect("the subscriber is counted");
                *count -= 1;
                if *count == 0 {
                    self.subscribers.remove(name);
                }
            }
            return;
        }
        let mut merged = Vec::with_capacity(self.subscribers.len() + after.len());
        for (name, mut count) in std::mem::take(&mut self.subscribers) {
            while let Some(new) = added.next_if(|new| **new < name) {
                merged.push((new.clone(), 1));
            }
            count += usize::from(added.next_if(|new| **new == name).is_some());
            count -= usize::from(removed.next_if(|old| **old == name).is_some());
            merged.extend((count > 0).then_some((name, count)));
        }
        assert!(removed.next().is_none(), "the subscriber is counted");
        merged.extend(added.map(|new| (new.clone(), 1)));
        self.subscribers = merged.into_iter().collect();
    }

    /// Applies a record that undoes one that could not be written.
    pub(crate) fn take_back(&mut self, record: &ShareRecord) {
        self.apply(record);
        self.compared = None;
    }

    /// Applies a record and has it written.
    fn write(&mut self, record: ShareRecord, turn: &mut Turn<'_>) {
        if let Some(undo) = self.apply(&record) {
            turn.before.push(Before::Record(Record::Share(self.id.clone(), undo)));
        }
        turn.records.push(Record::Share(self.id.clone(), record));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(crate) fn epoch(&self) -> Epoch {
        self.epoch.epoch
    }

    /// The tombstones of an empty group, in the order that Kafka's coordinator requires.
    pub(crate) fn endings(&self) -> Vec<Record> {
        assert!(self.is_empty(), "share group {} ends with members", self.id);
        let targets = self.targets.keys().map(|member| ShareRecord::Target(member.clone(), None));
        let own =
            [ShareRecord::TargetEpoch(None), ShareRecord::State(None), ShareRecord::Epoch(None)];
        targets.chain(own).map(|record| Record::Share(self.id.clone(), record)).collect()
    }

    /// The coordinator has read its log. If the last coordinator was deleting state, its requests
    /// must arrive or expire before that state is initialized again.
    pub(crate) fn loaded(&mut self, now: Instant) {
        self.audits = Audits::starting(now);
        if !self.state.deleting.is_empty() {
            self.blocked_until = now.plus_ms(LATE_DELETES_MS);
        }
    }

    /// Makes the group consistent after a load that lacked some of its records.
    pub(crate) fn repair(&mut self) {
        for id in self.targets.keys() {
            self.members.entry(id.clone()).or_default();
        }
        for member in self.members.values_mut() {
            self.target_epoch.epoch = self.target_epoch.epoch.max(member.current.epoch);
            if member.metadata == ShareMetadata::default() {
                member.current = ShareCurrent::default();
            }
        }
        let epoch = self.epoch.epoch.max(self.target_epoch.epoch);
        self.epoch = ShareEpoch { epoch, hash: !self.epoch.hash };
    }

    /// An audit has failed. Its share coordinator may return without some of its states.
    pub(crate) fn audit_soon(&mut self, now: Instant) {
        self.audits = Audits::starting(now);
    }

    /// The time before which no operation may begin, unless that time has passed.
    pub(crate) fn blocked_until(&self, now: Instant) -> Option<Instant> {
        (self.blocked_until > now).then_some(self.blocked_until)
    }

    /// Starts the timers that are missing after a load or a rollback.
    pub(crate) fn resume(&self, turn: &mut Turn<'_>) {
        let session_ms = turn.settings.share.of(turn.image, self.id.as_str()).session_ms;
        for member in self.members.keys() {
            turn.ensure_session(&self.id, member, session_ms);
        }
        let timer = Timer::ShareState(self.id.clone());
        if !self.state.deleting.is_empty() && !turn.timers.is_set(&timer) {
            turn.set(timer, RESUME_MS);
        }
    }

    fn group_state(&self) -> GroupState {
        if self.is_empty() { GroupState::Empty } else { GroupState::Stable }
    }

    pub(crate) fn listing(&self) -> Listing {
        Listing {
            group: self.id.clone(),
            protocol_type: PROTOCOL_TYPE.into(),
            state: self.group_state(),
            kind: GroupType::Share,
            members: self.members.len(),
        }
    }

    pub(crate) fn describe(&self) -> ConsumerDescription {
        let member = |(id, Member { metadata, current }): (&MemberId, &Member)| ConsumerMember {
            member: id.clone(),
            instance: None,
            rack: metadata.rack.clone(),
            epoch: current.epoch,
            client_id: metadata.client_id.clone(),
            client_host: metadata.client_host.clone(),
            topics: metadata.topics.iter().cloned().collect(),
            regex: Arc::default(),
            assignment: current.assigned.clone(),
            target: Partitions::default(),
            is_classic: false,
        };
        ConsumerDescription {
            state: self.group_state(),
            epoch: self.epoch.epoch,
            assignment_epoch: self.target_epoch.epoch,
            assignor: simple::NAME,
            members: self.members.iter().map(member).collect(),
        }
    }

    /// Panics unless the epochs and counts are right, and every member has a session timer.
    pub(crate) fn check_all(&self, timers: &Timers) {
        assert!(self.target_epoch.epoch <= self.epoch.epoch, "{self:?}");
        assert!(self.targets.keys().all(|id| self.members.contains_key(id)), "{self:?}");
        let mut subscribers = BTreeMap::new();
        for name in self.members.values().flat_map(|member| member.metadata.topics.iter()) {
            *subscribers.entry(name.clone()).or_default() += 1;
        }
        assert_eq!(subscribers, self.subscribers);
        for (id, member) in &self.members {
            assert!(member.current.epoch <= self.target_epoch.epoch, "{self:?}");
            let session = Timer::Session(self.id.clone(), id.clone());
            assert!(timers.is_set(&session), "a member never expires: {self:?}");
        }
    }
}
