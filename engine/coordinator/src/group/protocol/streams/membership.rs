//! How members enter and leave a streams group.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::group::history::{Cause, Client, Who};
use crate::group::name::{Epoch, MemberId};
use crate::group::protocol::Turn;
use crate::group::protocol::streams::StreamsGroup;
use crate::group::record::streams::{CurrentTasks, StreamsEpoch, StreamsRecord};
use crate::group::record::{MemberState, TargetEpoch};
use crate::group::request::streams::{StreamsHeartbeat, StreamsMember, StreamsStanding};
use crate::group::request::{GroupError, Refused};
use crate::group::tasks::{Cursor, Role, Tasks};
use crate::group::timers::Timer;
use crate::id::Timestamp;

impl StreamsGroup {
    pub(super) fn member(&self, id: &MemberId) -> Result<&StreamsMember, Refused> {
        self.members.get(id).ok_or_else(|| {
            let why = format!("Member {id} is not a member of group {}.", self.id);
            Refused::new(GroupError::UnknownMember, why)
        })
    }

    /// A member, for the history of rebalances.
    pub(super) fn who(&self, id: &MemberId) -> Option<Who> {
        let StreamsMember { metadata, software, .. } = self.members.get(id)?;
        let client = Client { id: &metadata.client_id, host: &metadata.client_host, software };
        Some(Who::new(id, metadata.instance.as_ref(), client))
    }

    /// The sender of a heartbeat that is not a join.
    fn sender(&self, request: &StreamsHeartbeat) -> Result<&StreamsMember, Refused> {
        match request.instance.as_ref().map(|instance| self.instances.get(instance)) {
            Some(Some(holder)) if *holder != request.member => {
                let why = format!("The instance id is now that of member {holder}.");
                Err(Refused::new(GroupError::FencedInstance, why))
            }
            Some(None) => {
                let why = "No member of the group has this instance id.".to_owned();
                Err(Refused::new(GroupError::UnknownMember, why))
            }
            _ => self.member(&request.member),
        }
    }

    /// Checks that a member may stay or join. A static member replaces its predecessor.
    pub(super) fn admit(
        &mut self,
        request: &StreamsHeartbeat,
        turn: &mut Turn<'_>,
    ) -> Result<(), Refused> {
        if request.epoch != Epoch::JOINING {
            return check_epoch(&self.sender(request)?.current, request);
        }
        let holder = request.instance.as_ref().and_then(|instance| self.instances.get(instance));
        if let Some(holder) = holder.cloned() {
            // The same member id joins again after a lost response, or after it was fenced.
            if holder != request.member && self.member(&holder)?.current.epoch != Epoch::AWAY {
                let why = format!(
                    "The instance id is in use by member {holder}, which has neither left nor \
                     been silent for the session timeout."
                );
                return Err(Refused::new(GroupError::UnreleasedInstance, why));
            }
            return self.replace(&holder, &request.member, turn);
        }
        let most = turn.settings.streams.max_size;
        if self.members.len() >= most && !self.members.contains_key(&request.member) {
            let why = format!(
                "The group has {most} members, the most that the broker's setting \
                 group.streams.max.size allows."
            );
            return Err(Refused::new(GroupError::MaxSizeReached, why));
        }
        Ok(())
    }

    /// Gives a static member's tasks to its successor.
    fn replace(
        &mut self,
        old: &MemberId,
        new: &MemberId,
        turn: &mut Turn<'_>,
    ) -> Result<(), Refused> {
        if old != new && self.members.contains_key(new) {
            let why = format!("Member {new} is in the group without this instance id.");
            return Err(Refused::new(GroupError::InvalidRequest, why));
        }
        let member = self.member(old)?.clone();
        let target = self.targets.get(old).cloned().unwrap_or_default();
        self.erase(old, turn);
        let (epoch, previous) = (Epoch(0), Epoch(0));
        let current = Arc::new(CurrentTasks { epoch, previous, ..(*member.current).clone() });
        self.write(StreamsRecord::Member(new.clone(), Some(member.metadata)), turn);
        self.write(StreamsRecord::Target(new.clone(), Some(target)), turn);
        self.write(StreamsRecord::Current(new.clone(), Some(current)), turn);
        if old != new {
            self.outdate_job();
        }
        Ok(())
    }

    fn erase(&mut self, id: &MemberId, turn: &mut Turn<'_>) {
        self.write(StreamsRecord::Current(id.clone(), None), turn);
        self.write(StreamsRecord::Target(id.clone(), None), turn);
        self.write(StreamsRecord::Member(id.clone(), None), turn);
        turn.cancel_session(&self.id, id);
        turn.timers.cancel(&Timer::Revocation(self.id.clone(), id.clone()));
    }

    /// A member leaves; a static member may keep its tasks for its session timeout.
    pub(super) fn leave(
        &mut self,
        request: &StreamsHeartbeat,
        turn: &mut Turn<'_>,
    ) -> Result<StreamsStanding, Refused> {
        let (id, current) = (&request.member, self.sender(request)?.current.clone());
        if request.shutdown {
            self.shutdown.get_or_insert_with(|| id.clone());
        }
        if request.epoch == Epoch::AWAY {
            let assigned = current.assigned.iter();
            let away = CurrentTasks {
                epoch: Epoch::AWAY,
                previous: current.previous,
                state: current.state,
                assigned: assigned.map(|(task, held)| (task.clone(), (held.0, Epoch(0)))).collect(),
                revoking: Default::default(),
            };
            self.write(StreamsRecord::Current(id.clone(), Some(Arc::new(away))), turn);
            turn.timers.cancel(&Timer::Revocation(self.id.clone(), id.clone()));
        } else {
            self.remove(&[id.clone()].into(), Cause::Left, turn);
        }
        self.end_shutdown();
        Ok(StreamsStanding { epoch: request.epoch, ..StreamsStanding::default() })
    }

    /// A request to shut down ends when no member runs. Static members that have left do not
    /// count, or each restart within the session timeout would be shut down again.
    pub(super) fn end_shutdown(&mut self) {
        let is_away = |member: &StreamsMember| member.current.epoch == Epoch::AWAY;
        self.shutdown.take_if(|_| self.members.values().all(is_away));
    }

    /// Removes members, and raises the group epoch.
    fn remove(&mut self, gone: &BTreeSet<MemberId>, cause: fn(Who) -> Cause, turn: &mut Turn<'_>) {
        let Some(who) = gone.iter().find_map(|id| self.who(id)) else { return };
        turn.began(&self.id, cause(who));
        for id in gone {
            let Some(member) = self.members.get(id) else { continue };
            let has_endpoint = member.metadata.endpoint.is_some();
            self.endpoint_epoch = self.endpoint_epoch.wrapping_add(has_endpoint.into());
            self.erase(id, turn);
        }
        let epoch = self.value.epoch.next();
        self.write(StreamsRecord::Group(Some(StreamsEpoch { epoch, ..self.value.clone() })), turn);
        if self.is_empty() {
            // The next member need not wait for the assignment interval.
            let value = TargetEpoch { epoch, time: Timestamp(0) };
            self.write(StreamsRecord::TargetEpoch(Some(value)), turn);
            turn.timers.cancel(&Timer::Join(self.id.clone()));
            self.job = None;
        }
        self.end_shutdown();
    }

    /// One of the group's timers has expired.
    pub(crate) fn time_is_over(&mut self, timer: &Timer, turn: &mut Turn<'_>) {
        match timer {
            Timer::Join(_) => self.end_delay(turn),
            Timer::Session(_, id) => {
                // The threads of a process fall silent together, and go in one step.
                let mut silent = turn.timers.due_sessions(&self.id, turn.now.instant);
                silent.insert(id.clone());
                self.remove(&silent, Cause::SessionTimedOut, turn);
            }
            Timer::Revocation(_, id) => {
                let is_slow = |one: &StreamsMember| one.current.state == MemberState::Unrevoked;
                if self.members.get(id).is_some_and(is_slow) {
                    self.remove(&[id.clone()].into(), Cause::TooSlow, turn);
                }
            }
            // A timer from the group's time as a classic group.
            _ => {}
        }
    }
}

/// A member that has missed a response may be one epoch behind, if it runs only assigned tasks.
fn check_epoch(current: &CurrentTasks, request: &StreamsHeartbeat) -> Result<(), Refused> {
    let is_assigned = |owned: &Tasks| {
        let mut assigned = Cursor::new(&current.assigned);
        owned.iter().all(|(task, role)| {
            // A replica may have been promoted by the response that was lost.
            let held = assigned.get(task).map(|(held, _)| *held);
            held.is_some_and(|held| held == *role || *role != Role::Active)
        })
    };
    let (sent, epoch) = (request.epoch, current.epoch);
    let missed = sent == current.previous && request.owned.as_ref().is_some_and(is_assigned);
    if sent == epoch || (sent < epoch && missed) {
        return Ok(());
    }
    let why = format!(
        "The member is in epoch {}, not in {}. It must give up its tasks and join again.",
        epoch.0, sent.0
    );
    Err(Refused::new(GroupError::FencedMemberEpoch, why))
}
