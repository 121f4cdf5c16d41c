//! A group follows one protocol, and may change between the first two. A [`Turn`] is one
//! step of any: what it has at hand, and what it leaves behind.
//!
//! - `classic`: the members decide who reads what (JoinGroup, SyncGroup)
//! - `consumer`: the broker decides (KIP-848)
//! - `streams`: the broker assigns the tasks of Kafka Streams (KIP-1071)
//! - `share`: the broker decides, and members share partitions (KIP-932)

pub(super) mod classic;
pub(super) mod consumer;
pub(super) mod share;
pub(super) mod streams;

use std::sync::Arc;

use crate::group::history::{Cause, Event};
use crate::group::lookup::Lookup;
use crate::group::name::{Generation, GroupId, MemberId};
use crate::group::pending::PendingOffsets;
use crate::group::protocol::classic::{Assignments, ClassicGroup, Replacement};
use crate::group::protocol::consumer::ConsumerGroup;
use crate::group::protocol::share::ShareGroup;
use crate::group::record::Record;
use crate::group::request::{Asker, FetchRequest, GroupError, Reply, Within};
use crate::group::settings::{ASSIGNMENT_INTERVAL_CONFIG, ConsumerTimes, GroupSettings};
use crate::group::timers::{Reconciliation, Timer, Timers};
use crate::id::Now;
use crate::limits::Limit;
use crate::metadata::Image;

/// A group of one protocol or the other.
#[derive(Clone, Debug)]
pub(crate) enum Kind {
    /// Its members decide; one that only has offsets is one that nobody ever joined.
    Classic(ClassicGroup),
    /// The broker decides (KIP-848).
    Consumer(ConsumerGroup),
    /// The broker assigns tasks (KIP-1071).
    Streams(Box<streams::StreamsGroup>),
    /// Its members share partitions (KIP-932).
    Share(ShareGroup),
}

/// What makes a group what it was; to be done in reverse order.
#[derive(Clone, Debug)]
pub(crate) enum Before {
    /// The whole group, where its kind has changed; `None` if it was not.
    Kind(GroupId, Option<Box<Kind>>),
    /// A record of a consumer group that says what was so.
    Record(Record),
}

impl Before {
    pub(crate) fn group(&self) -> &GroupId {
        match self {
            Before::Kind(id, _) => id,
            Before::Record(record) => record.group(),
        }
    }
}

/// One step.
pub(crate) struct Turn<'a> {
    pub(crate) now: Now,
    pub(crate) settings: &'a GroupSettings,
    /// The topics that there are, and groups' own times.
    pub(crate) image: &'a Arc<Image>,
    /// What open transactions will have committed.
    pub(crate) pending: &'a PendingOffsets,
    pub(crate) timers: &'a mut Timers,
    /// To be appended as one batch.
    pub(crate) records: Vec<Record>,
    /// What follows once the records, and all before them, are durable.
    pub(crate) then: Vec<Then>,
    /// Answers that wait for nothing.
    pub(crate) replies: Vec<(Asker, Reply)>,
    /// How to undo what the records have changed already, in case they cannot be written.
    pub(crate) before: Vec<Before>,
    /// Patterns to be looked up.
    pub(crate) lookups: Vec<Lookup>,
    /// Assignments of streams groups that are too large for a step.
    pub(crate) assignments: Vec<streams::job::AssignTasks>,
    /// What happens to groups, for those who ask later.
    pub(crate) events: Vec<(GroupId, Event)>,
    /// Limits that have refused the request.
    pub(crate) limits: Vec<Limit>,
    /// The transaction that the records are part of.
    pub(crate) within: Option<Within>,
}

/// What follows when a batch is durable, or is not to be.
#[derive(Clone, Debug)]
pub(crate) enum Then {
    /// An answer; what is answered if there is no batch.
    Answer(Asker, Reply),
    /// An answer that is made only then.
    Fetch(Asker, FetchRequest),
    /// The leader's word counts.
    Assigned(GroupId, Generation, Assignments),
    /// A static member has come back under a new id.
    Replaced(GroupId, Box<Replacement>),
    /// A group without members, which the batch makes known.
    Created(GroupId),
}

impl Turn<'_> {
    pub(crate) fn reply(&mut self, asker: Asker, reply: Reply) {
        self.replies.push((asker, reply));
    }

    /// Refuses a new group because the coordinator has too many.
    pub(crate) fn too_many_groups(&mut self) -> GroupError {
        self.limits.push(Limit::Groups(self.settings.max_groups));
        GroupError::CoordinatorNotAvailable
    }

    /// Answers when everything so far is durable.
    pub(crate) fn reply_when_durable(&mut self, asker: Asker, reply: Reply) {
        self.then.push(Then::Answer(asker, reply));
    }

    /// There is a reason to divide a group's work anew.
    pub(crate) fn began(&mut self, group: &GroupId, cause: Cause) {
        self.events.push((group.clone(), Event::Began(cause)));
    }

    /// Partitions of a group are to move.
    pub(crate) fn moved(&mut self, group: &GroupId, count: usize) {
        self.events.push((group.clone(), Event::Moved(count as u32)));
    }

    /// Everyone in a group has its part.
    pub(crate) fn ended(&mut self, group: &GroupId, number: i32) {
        self.events.push((group.clone(), Event::Ended(number)));
    }

    /// Keeps a group as it is before it becomes one of another kind.
    pub(crate) fn remember(&mut self, group: &GroupId, kind: Option<Kind>) {
        self.before.push(Before::Kind(group.clone(), kind.map(Box::new)));
    }

    /// The times that count for a consumer group.
    pub(crate) fn times(&self, group: &GroupId) -> ConsumerTimes {
        self.settings.consumer.times(self.image.group_configs(group.as_str()))
    }

    /// How often such a member of a consumer group is to be heard of. Those whose part is changing
    /// are counted apart, so that others do not slow them down, and many of them do.
    pub(crate) fn heartbeat_ms(&self, group: &GroupId, state: Reconciliation) -> i32 {
        let configs = self.image.group_configs(group.as_str());
        self.settings.consumer.heartbeat_ms(configs, self.timers.among(state))
    }

    /// Counts a member, whose session runs, among those that are told how often to be heard of.
    pub(crate) fn count(&mut self, group: &GroupId, member: &MemberId, state: Reconciliation) {
        self.timers.count(&Timer::Session(group.clone(), member.clone()), state);
    }

    /// The least time between two of its assignments: shortened as its heartbeat interval is,
    /// unless the group has one of its own.
    pub(crate) fn assignment_interval_ms(&self, group: &GroupId) -> i64 {
        let ms = i64::from(self.settings.assignment_interval_ms(self.image, group.as_str()));
        let configs = self.image.group_configs(group.as_str());
        if configs.is_some_and(|own| own.contains_key(ASSIGNMENT_INTERVAL_CONFIG)) {
            return ms;
        }
        let told = self.heartbeat_ms(group, Reconciliation::Settled);
        ms * i64::from(told) / i64::from(self.times(group).heartbeat_ms.max(1))
    }

    pub(crate) fn set_session(&mut self, group: &GroupId, member: &MemberId, ms: i32) {
        self.set(Timer::Session(group.clone(), member.clone()), ms);
    }

    /// Starts a member's time, unless it runs.
    pub(crate) fn ensure_session(&mut self, group: &GroupId, member: &MemberId, ms: i32) {
        if !self.timers.is_set(&Timer::Session(group.clone(), member.clone())) {
            self.set_session(group, member, ms);
        }
    }

    pub(crate) fn cancel_session(&mut self, group: &GroupId, member: &MemberId) {
        self.timers.cancel(&Timer::Session(group.clone(), member.clone()));
    }

    /// Sets a timer, to so many milliseconds from now.
    pub(crate) fn set(&mut self, timer: Timer, ms: i32) {
        let at = self.now.instant.plus_ms(u64::from(ms.max(0).unsigned_abs()));
        self.timers.set(timer, at);
    }
}
