//! One member's step towards its target: it first revokes the tasks that it loses, and then gets
//! the others as they become free.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use crate::group::name::{Epoch, MemberId};
use crate::group::protocol::Turn;
use crate::group::protocol::streams::StreamsGroup;
use crate::group::record::MemberState;
use crate::group::record::streams::{CurrentTasks, StreamsRecord};
use crate::group::request::{GroupError, Refused};
use crate::group::tasks::{HeldTasks, Role, Task, Tasks, roles};

impl StreamsGroup {
    /// Takes one step for a member that says it runs the tasks `owned`.
    pub(super) fn reconcile(
        &mut self,
        id: &MemberId,
        owned: Option<&Tasks>,
        turn: &mut Turn<'_>,
    ) -> Result<(), Refused> {
        let member = self.member(id)?;
        if self.is_reconciled(member) {
            return Ok(());
        }
        let target = self.targets.get(id).cloned().unwrap_or_default();
        let blocked = OnceCell::new();
        let is_free = |task: &Task| {
            !blocked
                .get_or_init(|| self.blocked(id, &member.metadata.process, &target))
                .contains(task)
        };
        let next = step(&member.current, (self.target_epoch.epoch, &target), owned, &is_free)?;
        if let Some(next) = next.filter(|next| *next != *member.current) {
            self.write(StreamsRecord::Current(id.clone(), Some(Arc::new(next))), turn);
            self.time_revocation(id, self.member(id)?, turn);
        }
        Ok(())
    }

    /// The tasks of a target that other members hold: as active tasks, or in the same process,
    /// whose state directory has room for one replica.
    fn blocked(&self, id: &MemberId, process: &str, target: &Tasks) -> BTreeSet<Task> {
        let mut blocked = BTreeSet::new();
        for (_, other) in self.members.iter().filter(|(other, _)| *other != id) {
            let is_local = *other.metadata.process == *process;
            for (task, role) in roles(&other.current.assigned).chain(roles(&other.current.revoking))
            {
                let Some(wanted) = target.get(task) else { continue };
                if is_local || (role == Role::Active && *wanted == Role::Active) {
                    blocked.insert(task.clone());
                }
            }
        }
        blocked
    }
}

/// The member's next assignment; `None` while the member has tasks to revoke.
fn step(
    current: &CurrentTasks,
    (target_epoch, target): (Epoch, &Tasks),
    owned: Option<&Tasks>,
    is_free: &dyn Fn(&Task) -> bool,
) -> Result<Option<CurrentTasks>, Refused> {
    let runs_any = |tasks: &HeldTasks| {
        let runs = |(task, role)| owned.is_none_or(|owned| owned.get(task) == Some(&role));
        roles(tasks).any(runs)
    };
    let epoch = match current.state {
        MemberState::Unrevoked if runs_any(&current.revoking) => return Ok(None),
        MemberState::Unrevoked => current.epoch.next().min(target_epoch),
        MemberState::Stable | MemberState::Unreleased => current.epoch,
        MemberState::Unknown(_) if owned.is_some_and(Tasks::is_empty) => target_epoch,
        MemberState::Unknown(_) => {
            let why = "The member's state is unknown. It must give up its tasks and join again.";
            return Err(Refused::new(GroupError::FencedMemberEpoch, why.to_owned()));
        }
    };
    let (mut assigned, revoking) = split(&current.assigned, target, is_free);
    let previous = current.epoch;
    if runs_any(&revoking) {
        let state = MemberState::Unrevoked;
        return Ok(Some(CurrentTasks { epoch, previous, state, assigned, revoking }));
    }
    let mut state = MemberState::Stable;
    for (task, role) in target {
        if assigned.get(task).is_some_and(|(held, _)| held == role) {
            continue;
        }
        if is_free(task) {
            let since = if *role == Role::Active { target_epoch } else { Epoch(0) };
            assigned.insert(task.clone(), (*role, since));
        } else {
            state = MemberState::Unreleased;
        }
    }
    let next =
        CurrentTasks { epoch: target_epoch, previous, state, assigned, ..Default::default() };
    // A member that only waits keeps its previous epoch, and writes no record.
    let is_same = (next.epoch, state) == (current.epoch, current.state);
    Ok((!is_same || next.assigned != current.assigned).then_some(next))
}

/// Splits a member's tasks into those that it keeps and those that it revokes. A task that only
/// changes its role stays with the member, so that the client keeps the task's stores open.
fn split(
    assigned: &HeldTasks,
    target: &Tasks,
    is_free: &dyn Fn(&Task) -> bool,
) -> (HeldTasks, HeldTasks) {
    let (mut kept, mut revoking) = (HeldTasks::new(), HeldTasks::new());
    for (task, held) in assigned {
        let (keeps, revokes) = match (held.0, target.get(task).copied()) {
            (_, Some(Role::Active)) => (Some(*held), false),
            (Role::Active, Some(Role::Standby)) if is_free(task) => {
                (Some((Role::Standby, Epoch(0))), true)
            }
            (Role::Active, Some(_)) | (_, None) => (None, true),
            (_, Some(replica)) => (Some((replica, Epoch(0))), false),
        };
        kept.extend(keeps.map(|keeps| (task.clone(), keeps)));
        revoking.extend(revokes.then(|| (task.clone(), *held)));
    }
    (kept, revoking)
}
