//! One run of the assignor. The job owns its inputs, so that a helper thread can run a large one.

use std::sync::Arc;

use crate::group::name::{Epoch, GroupId, MemberId};
use crate::group::protocol::streams::layout::Layout;
use crate::group::protocol::streams::sticky::{self, Work, Worker};
use crate::group::record::streams::StreamsMetadata;
use crate::group::tasks::{Cursor, Role, Task, TaskOffsets, Tasks, Topology};

/// The largest size of a job that the coordinator runs within a heartbeat.
const MAX_INLINE: usize = 4_000;
/// How much each rack-aware tag multiplies the work for a task.
const TAG_COST: usize = 4;

/// Identifies one job among those of all groups and coordinators.
#[derive(Clone, Debug, Default)]
pub(super) struct Ticket(Arc<()>);

impl Ticket {
    pub(super) fn is(&self, other: &Ticket) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

/// What the assignor needs of a member.
#[derive(Debug)]
pub(super) struct Candidate {
    pub(super) id: MemberId,
    pub(super) metadata: Arc<StreamsMetadata>,
    pub(super) target: Arc<Tasks>,
    pub(super) offsets: Arc<TaskOffsets>,
}

/// The inputs of a streams group's target assignment.
#[derive(Debug)]
pub struct AssignTasks {
    pub(super) group: GroupId,
    pub(super) ticket: Ticket,
    pub(super) epoch: Epoch,
    pub(super) topology: Arc<Topology>,
    pub(super) layout: Arc<Layout>,
    pub(super) members: Vec<Candidate>,
    pub(super) standbys: usize,
    pub(super) tags: Vec<String>,
}

/// A streams group's target assignment for one group epoch.
#[derive(Clone, Debug)]
pub struct AssignedTasks {
    pub(crate) group: GroupId,
    pub(super) ticket: Ticket,
    pub(super) epoch: Epoch,
    /// An unchanged target is the member's own `Arc`.
    pub(super) targets: Vec<(MemberId, Arc<Tasks>)>,
    /// The number of active tasks that have a new member.
    pub(super) moved: usize,
}

impl AssignTasks {
    /// Whether the job is short enough for a step of the coordinator.
    pub(super) fn is_small(&self) -> bool {
        let tasks: usize = self.layout.tasks.values().map(|count| *count.max(&0) as usize).sum();
        let known = self.members.iter().map(|one| 1 + one.target.len() + one.offsets.len());
        let size = tasks.saturating_mul(1 + self.standbys).saturating_add(known.sum());
        size.saturating_mul(1 + TAG_COST * self.tags.len()) <= MAX_INLINE
    }

    /// Computes the assignment.
    #[must_use]
    pub fn run(self) -> AssignedTasks {
        let (assigned, mut moved) = (self.assign(), 0);
        let mut targets = Vec::with_capacity(assigned.len());
        for (member, target) in self.members.into_iter().zip(assigned) {
            let mut before = Cursor::new(&member.target);
            let active = target.iter().filter(|(_, role)| **role == Role::Active);
            moved += active.filter(|(task, _)| before.get(task) != Some(&Role::Active)).count();
            let target = if *member.target == target { member.target } else { Arc::new(target) };
            targets.push((member.id, target));
        }
        AssignedTasks { group: self.group, ticket: self.ticket, epoch: self.epoch, targets, moved }
    }

    fn assign(&self) -> Vec<Tasks> {
        let mut tasks = Vec::new();
        for (id, count) in &self.layout.tasks {
            let subtopology = self.topology.subtopology(id);
            let is_stateful = subtopology.is_some_and(|one| !one.changelogs.is_empty());
            let task = |partition| (Task { subtopology: id.clone(), partition }, is_stateful);
            tasks.extend((0..*count).map(task));
        }
        let workers = self.members.iter().map(|member| Worker {
            process: &member.metadata.process,
            tags: &member.metadata.tags,
            before: &member.target,
            offsets: &member.offsets,
        });
        let tags: Vec<&str> = self.tags.iter().map(String::as_str).collect();
        let work = Work { tasks: &tasks, standbys: self.standbys, tags: &tags };
        sticky::assign(&work, &workers.collect::<Vec<_>>())
    }
}
