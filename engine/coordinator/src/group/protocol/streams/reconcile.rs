//! One member's step towards its target: it first revokes the tasks that it loses, and then gets
//! the others as they become free.

use std::cell::OnceCell;
use std::sync::Arc;

use crate::group::name::{Epoch, MemberId};
use crate::group::protocol::Turn;
use crate::group::protocol::streams::StreamsGroup;
use crate::group::protocol::streams::holders::{self, Holders};
use crate::group::record::MemberState;
use crate::group::record::streams::{CurrentTasks, StreamsRecord};
use crate::group::request::{GroupError, Refused};
use crate::group::tasks::{Cursor, HeldTasks, Role, Task, Tasks, roles};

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
        let (siblings, revoking) = (OnceCell::new(), &member.current.revoking);
        // A process's state directory has room for one replica of a task.
        let is_free = |task: &Task, wanted: Role| {
            let is_active_elsewhere = || match self.active.of(task) {
                0 => false,
                1 => revoking.get(task).is_none_or(|(role, _)| *role != Role::Active),
                _ => true,
            };
            let local = || siblings.get_or_init(|| self.siblings(id, &member.metadata.process));
            (wanted != Role::Active || !is_active_elsewhere()) && local().of(task) == 0
        };
        let next = step(&member.current, (self.target_epoch.epoch, &target), owned, &is_free)?;
        if let Some(next) = next.filter(|next| *next != *member.current) {
            self.write(StreamsRecord::Current(id.clone(), Some(Arc::new(next))), turn);
            self.time_revocation(id, self.member(id)?, turn);
        }
        Ok(())
    }

    /// The tasks of the other members of a process.
    fn siblings(&self, id: &MemberId, process: &Arc<str>) -> Holders {
        let ids = self.processes.range((process.clone(), MemberId::default())..);
        let ids = ids.take_while(|(of, _)| of == process).filter(|(_, other)| other != id);
        let mut tasks = Holders::default();
        for (_, other) in ids {
            tasks.add(holders::held(&self.members[other].current).map(|(task, _)| task));
        }
        tasks
    }
}

/// The member's next assignment; `None` while the member has tasks to revoke.
fn step(
    current: &CurrentTasks,
    (target_epoch, target): (Epoch, &Tasks),
    owned: Option<&Tasks>,
    is_free: &dyn Fn(&Task, Role) -> bool,
) -> Result<Option<CurrentTasks>, Refused> {
    let runs_any = |tasks: &HeldTasks| {
        let mut owned = owned.map(Cursor::new);
        roles(tasks).any(|(task, role)| owned.as_mut().is_none_or(|it| it.get(task) == Some(&role)))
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
    let (kept, revoking) = split(&current.assigned, target, is_free);
    let previous = current.epoch;
    if runs_any(&revoking) {
        let state = MemberState::Unrevoked;
        return Ok(Some(CurrentTasks { epoch, previous, state, assigned: kept, revoking }));
    }
    let (mut state, mut kept) = (MemberState::Stable, Cursor::new(&kept));
    let assigned = target.iter().filter_map(|(task, role)| {
        let held = match kept.get(task).copied() {
            Some(held) if held.0 == *role => held,
            _ if is_free(task, *role) => {
                (*role, if *role == Role::Active { target_epoch } else { Epoch(0) })
            }
            held => {
                state = MemberState::Unreleased;
                held?
            }
        };
        Some((task.clone(), held))
    });
    let assigned: HeldTasks = assigned.collect();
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
    is_free: &dyn Fn(&Task, Role) -> bool,
) -> (HeldTasks, HeldTasks) {
    let (mut kept, mut revoking, mut target) = (Vec::new(), Vec::new(), Cursor::new(target));
    for (task, held) in assigned {
        let (keeps, revokes) = match (held.0, target.get(task).copied()) {
            (_, Some(Role::Active)) => (Some(*held), false),
            (Role::Active, Some(Role::Standby)) if is_free(task, Role::Standby) => {
                (Some((Role::Standby, Epoch(0))), true)
            }
            (Role::Active, Some(_)) | (_, None) => (None, true),
            (_, Some(replica)) => (Some((replica, Epoch(0))), false),
        };
        kept.extend(keeps.map(|keeps| (task.clone(), keeps)));
        revoking.extend(revokes.then(|| (task.clone(), *held)));
    }
    (HeldTasks::from_iter(kept), HeldTasks::from_iter(revoking))
}
