//! Streams groups (KIP-1071): the epochs and reconciliation of KIP-848, over tasks. Facts: Kafka's
//! `coordinator.group.streams` package and the streams part of `GroupMetadataManager`.
//!
//! As in a consumer group, every durable change is made by applying its record. Task offsets, the
//! endpoint epoch, a request to shut down and the processor graph are in memory only.
//!
//! - `checks`: what is wrong with a heartbeat, whatever the group
//! - `layout`: the partition counts of internal topics, and the number of tasks
//! - `sticky`: the assignor; `job`: one run of the assignor; `target`: when the assignor runs
//! - `holders`: who holds a task; `reconcile`: one member's step towards its target
//! - `heartbeat`, `membership`: a heartbeat; joining and leaving
//! - `offsets`: who may commit and fetch; `describe`: descriptions and the processor graph

mod checks;
mod describe;
mod heartbeat;
mod holders;
pub(crate) mod job;
mod layout;
mod membership;
mod offsets;
mod reconcile;
mod sticky;
mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::group::name::{Epoch, GroupId, InstanceId, MemberId};
use crate::group::protocol::{Before, Turn};
use crate::group::record::streams::{CurrentTasks, StreamsEpoch, StreamsMetadata, StreamsRecord};
use crate::group::record::{MemberState, Record, TargetEpoch};
use crate::group::request::GroupState;
use crate::group::request::streams::StreamsMember;
use crate::group::tasks::{Tasks, Topology};
use crate::group::timers::{Timer, Timers};
use crate::id::Timestamp;

/// A streams group.
#[derive(Clone, Debug)]
pub(crate) struct StreamsGroup {
    id: GroupId,
    value: StreamsEpoch,
    target_epoch: TargetEpoch,
    topology: Option<Arc<Topology>>,
    members: BTreeMap<MemberId, StreamsMember>,
    targets: BTreeMap<MemberId, Arc<Tasks>>,
    /// An index of `members`.
    instances: BTreeMap<InstanceId, MemberId>,
    /// An index of `members`, by process.
    processes: BTreeSet<(Arc<str>, MemberId)>,
    /// An index of `members`: how many have each task as an active one.
    active: holders::Holders,
    /// An index of `topology`: the subtopology that reads each topic.
    readers: BTreeMap<Arc<str>, Arc<str>>,
    /// The topology's layout, and the version of the topics for which it holds.
    layout: Option<(u64, Arc<layout::Layout>)>,
    /// The job that computes the next target assignment.
    job: Option<target::Running>,
    /// Changes whenever the endpoints or their tasks do.
    endpoint_epoch: i32,
    /// The member that has asked all to shut down.
    shutdown: Option<MemberId>,
    graph: describe::Graph,
}

impl StreamsGroup {
    /// A group that has no records yet.
    pub(crate) fn new(id: GroupId) -> StreamsGroup {
        StreamsGroup {
            id,
            value: StreamsEpoch::default(),
            target_epoch: TargetEpoch { epoch: Epoch::FIRST, time: Timestamp(0) },
            topology: None,
            members: BTreeMap::new(),
            targets: BTreeMap::new(),
            instances: BTreeMap::new(),
            processes: BTreeSet::new(),
            active: holders::Holders::default(),
            readers: BTreeMap::new(),
            layout: None,
            job: None,
            endpoint_epoch: 0,
            shutdown: None,
            graph: describe::Graph::Missing,
        }
    }

    /// Applies a record, and returns the record that undoes it.
    pub(crate) fn apply(&mut self, record: &StreamsRecord) -> Option<StreamsRecord> {
        use std::mem::replace;
        Some(match record {
            StreamsRecord::Group(value) => {
                StreamsRecord::Group(Some(replace(&mut self.value, value.clone()?)))
            }
            StreamsRecord::TargetEpoch(value) => {
                let none = TargetEpoch { epoch: Epoch::LEFT, time: Timestamp(0) };
                let before = replace(&mut self.target_epoch, value.unwrap_or(none));
                StreamsRecord::TargetEpoch(Some(before))
            }
            StreamsRecord::Member(id, metadata) => {
                StreamsRecord::Member(id.clone(), self.set_metadata(id, metadata.as_ref()))
            }
            StreamsRecord::Target(id, Some(target)) => {
                StreamsRecord::Target(id.clone(), self.targets.insert(id.clone(), target.clone()))
            }
            StreamsRecord::Target(id, None) => {
                StreamsRecord::Target(id.clone(), self.targets.remove(id))
            }
            StreamsRecord::Current(id, Some(current)) => {
                self.members.entry(id.clone()).or_default();
                StreamsRecord::Current(id.clone(), self.set_current(id, current.clone()))
            }
            StreamsRecord::Current(id, None) => {
                let gone = Arc::new(CurrentTasks { epoch: Epoch::LEFT, ..Default::default() });
                StreamsRecord::Current(id.clone(), Some(self.set_current(id, gone)?))
            }
            StreamsRecord::Topology(topology) => {
                let parts = topology.iter().flat_map(|topology| topology.subtopologies());
                let readers =
                    parts.flat_map(|one| one.inputs().map(|name| (name.clone(), one.id.clone())));
                (self.readers, self.layout) = (readers.collect(), None);
                StreamsRecord::Topology(replace(&mut self.topology, topology.clone()))
            }
        })
    }

    /// Stores or removes a member, and returns its previous metadata.
    fn set_metadata(
        &mut self,
        id: &MemberId,
        metadata: Option<&Arc<StreamsMetadata>>,
    ) -> Option<Arc<StreamsMetadata>> {
        let before = self.members.get(id).map(|member| member.metadata.clone());
        if let Some(before) = &before {
            self.processes.remove(&(before.process.clone(), id.clone()));
            let instance = before.instance.as_ref();
            if let Some(name) = instance.filter(|name| self.instances.get(*name) == Some(id)) {
                self.instances.remove(name);
            }
        }
        if let Some(metadata) = metadata {
            self.members.entry(id.clone()).or_default().metadata = metadata.clone();
            self.instances.extend(metadata.instance.clone().zip(Some(id.clone())));
            self.processes.insert((metadata.process.clone(), id.clone()));
        } else if let Some(member) = self.members.remove(id) {
            self.active.remove(holders::active(&member.current));
        }
        before
    }

    /// Replaces a member's current assignment, and returns the previous one.
    fn set_current(
        &mut self,
        id: &MemberId,
        current: Arc<CurrentTasks>,
    ) -> Option<Arc<CurrentTasks>> {
        let member = self.members.get_mut(id)?;
        self.active.remove(holders::active(&member.current));
        self.active.add(holders::active(&current));
        Some(std::mem::replace(&mut member.current, current))
    }

    /// Applies a record and has it written. A failed write undoes the record.
    fn write(&mut self, record: StreamsRecord, turn: &mut Turn<'_>) {
        let undo = self.apply(&record);
        turn.before.extend(undo.map(|undo| Before::Record(Record::Streams(self.id.clone(), undo))));
        turn.records.push(Record::Streams(self.id.clone(), record));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(crate) fn epoch(&self) -> Epoch {
        self.value.epoch
    }

    fn is_reconciled(&self, member: &StreamsMember) -> bool {
        let CurrentTasks { state, epoch, .. } = &*member.current;
        *state == MemberState::Stable && *epoch == self.target_epoch.epoch
    }

    pub(crate) fn state(&self) -> GroupState {
        let is_ready = self.topology.as_ref().is_some_and(|it| it.epoch == self.value.validated);
        match () {
            () if self.members.is_empty() => GroupState::Empty,
            () if !is_ready => GroupState::NotReady,
            () if self.value.epoch > self.target_epoch.epoch => GroupState::Assigning,
            () if self.members.values().all(|one| self.is_reconciled(one)) => GroupState::Stable,
            () => GroupState::Reconciling,
        }
    }

    /// Whether no rebalance is under way.
    pub(crate) fn is_at_rest(&self) -> bool {
        matches!(self.state(), GroupState::Stable | GroupState::Empty)
    }

    /// The tombstones that end the group, in an order that Kafka's coordinator can replay.
    pub(crate) fn endings(&self) -> Vec<Record> {
        let members = || self.members.keys().cloned();
        let records = (members().map(|id| StreamsRecord::Current(id, None)))
            .chain(self.targets.keys().map(|id| StreamsRecord::Target(id.clone(), None)))
            .chain([StreamsRecord::TargetEpoch(None)])
            .chain(members().map(|id| StreamsRecord::Member(id, None)))
            .chain([StreamsRecord::Group(None), StreamsRecord::Topology(None)]);
        records.map(|record| Record::Streams(self.id.clone(), record)).collect()
    }

    /// Starts the missing timers after a load or a rollback.
    pub(crate) fn resume(&mut self, turn: &mut Turn<'_>) {
        let session_ms = turn.settings.streams.of(turn.image, self.id.as_str()).session_ms;
        for (id, member) in &self.members {
            turn.ensure_session(&self.id, id, session_ms);
            if !turn.timers.is_set(&Timer::Revocation(self.id.clone(), id.clone())) {
                self.time_revocation(id, member, turn);
            }
        }
        self.outdate_job();
        self.end_shutdown();
        // Members keep the epoch of an earlier coordinator, so counting from 0 could repeat it.
        if self.members.values().any(|member| member.metadata.endpoint.is_some()) {
            self.endpoint_epoch = turn.now.wall.0.rem_euclid(1 << 30) as i32;
        }
    }

    /// Makes the group consistent after a load that lacked some of its records.
    pub(crate) fn repair(&mut self) {
        for id in self.targets.keys() {
            self.members.entry(id.clone()).or_default();
        }
        for (id, member) in &mut self.members {
            self.target_epoch.epoch = self.target_epoch.epoch.max(member.current.epoch);
            let is_unknown = self.processes.insert((member.metadata.process.clone(), id.clone()));
            // Only a member that joins sends the topology.
            if (is_unknown || self.topology.is_none()) && member.current.epoch != Epoch::AWAY {
                Arc::make_mut(&mut member.current).epoch = Epoch::JOINING;
            }
        }
        self.value.epoch = self.value.epoch.max(self.target_epoch.epoch);
        self.value.hash = !self.value.hash;
    }

    /// Gives a member that must revoke tasks its rebalance timeout.
    fn time_revocation(&self, id: &MemberId, member: &StreamsMember, turn: &mut Turn<'_>) {
        let timer = Timer::Revocation(self.id.clone(), id.clone());
        match member.current.state {
            MemberState::Unrevoked if member.current.epoch != Epoch::AWAY => {
                turn.set(timer, member.metadata.rebalance_ms);
            }
            _ => turn.timers.cancel(&timer),
        }
    }

    /// Panics unless the indexes are right, every member expires, and no task is active twice.
    pub(crate) fn check(&self, timers: &Timers) {
        let named = self.members.iter();
        let named =
            named.filter_map(|(id, one)| one.metadata.instance.clone().zip(Some(id.clone())));
        assert_eq!(named.collect::<BTreeMap<_, _>>(), self.instances, "{self:?}");
        assert!(self.targets.keys().all(|id| self.members.contains_key(id)), "{self:?}");
        let mut active = BTreeMap::new();
        for (id, member) in &self.members {
            let session = Timer::Session(self.id.clone(), id.clone());
            assert!(timers.is_set(&session), "member {id} never expires: {self:?}");
            assert!(member.current.epoch <= self.target_epoch.epoch, "{self:?}");
            assert!(self.processes.contains(&(member.metadata.process.clone(), id.clone())));
            for task in holders::active(&member.current) {
                assert_eq!(active.insert(task, id), None, "{task:?} is also active on {id}");
                assert_eq!(self.active.of(task), 1, "{task:?}");
            }
        }
        assert_eq!((self.processes.len(), self.active.total()), (self.members.len(), active.len()));
    }
}
