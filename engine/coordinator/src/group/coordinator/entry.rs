//! One group of a coordinator, whatever its protocol.

use std::collections::BTreeMap;

use crate::group::history::{Cause, History};
use crate::group::name::{Epoch, GroupId, MemberId};
use crate::group::offsets::Offsets;
use crate::group::protocol::classic::ClassicGroup;
use crate::group::protocol::{Kind, Turn, consumer};
use crate::group::timers::Timer;
use crate::id::Now;

/// Groups by their ids.
pub(super) type Groups = BTreeMap<GroupId, Group>;

/// One group. A group that only has offsets is a classic one that nobody ever joined.
#[derive(Clone, Debug)]
pub(super) struct Group {
    pub(super) kind: Kind,
    pub(super) offsets: Offsets,
    pub(super) history: History,
}

/// A group is no more, but for what it has committed.
pub(super) fn end_kind(groups: &mut Groups, id: &GroupId, now: Now) {
    if let Some(group) = groups.get_mut(id) {
        group.kind = Kind::Classic(ClassicGroup::new(id.clone(), now.wall));
        if group.is_unused() {
            groups.remove(id);
        }
    }
}

impl Group {
    pub(super) fn new(id: GroupId, now: Now) -> Group {
        Group::of(Kind::Classic(ClassicGroup::new(id, now.wall)))
    }

    pub(super) fn of(kind: Kind) -> Group {
        Group { kind, offsets: Offsets::default(), history: History::default() }
    }

    pub(super) fn is_unused(&self) -> bool {
        let Kind::Classic(classic) = &self.kind else { return false };
        self.offsets.is_empty() && classic.is_unused()
    }

    /// Whether nobody is in it.
    pub(super) fn is_empty(&self) -> bool {
        match &self.kind {
            Kind::Classic(classic) => classic.is_empty(),
            Kind::Consumer(group) => group.is_empty(),
            Kind::Streams(group) => group.is_empty(),
            Kind::Share(group) => group.is_empty(),
        }
    }

    /// The epoch of a group whose broker assigns, unless a rebalance is under way.
    pub(super) fn epoch_at_rest(&self) -> Option<Epoch> {
        match &self.kind {
            Kind::Classic(_) | Kind::Share(_) => None,
            Kind::Consumer(group) => group.is_at_rest().then(|| group.epoch()),
            Kind::Streams(group) => group.is_at_rest().then(|| group.epoch()),
        }
    }

    /// Whether a topic's offsets are in use.
    pub(super) fn reads(&self, topic: &str) -> bool {
        match &self.kind {
            Kind::Classic(classic) => classic.reads(topic),
            Kind::Consumer(group) => group.reads(topic),
            Kind::Streams(group) => group.reads(topic),
            Kind::Share(_) => false,
        }
    }

    pub(super) fn resume(&mut self, turn: &mut Turn<'_>) {
        match &mut self.kind {
            Kind::Classic(classic) => classic.resume(turn),
            Kind::Consumer(group) => group.resume(turn),
            Kind::Streams(group) => group.resume(turn),
            Kind::Share(group) => group.resume(turn),
        }
    }

    /// It is what it was before something that could not be written, or was refused. Nobody waits
    /// in it any more: a rebalance that went on begins anew.
    pub(super) fn restored(&mut self, turn: &mut Turn<'_>) {
        self.resume(turn);
        if let Kind::Classic(classic) = &mut self.kind
            && classic.is_rebalancing()
        {
            classic.prepare_rebalance(Cause::NotWritten, turn);
        }
    }

    pub(super) fn time_is_over(&mut self, timer: &Timer, member: &MemberId, turn: &mut Turn<'_>) {
        let kind = &mut self.kind;
        match (timer, &mut *kind) {
            (Timer::Session(..), Kind::Classic(classic)) => classic.session_is_over(member, turn),
            (Timer::Join(_), Kind::Classic(classic)) => classic.join_time_is_over(turn),
            (Timer::Sync(_), Kind::Classic(classic)) => classic.sync_time_is_over(turn),
            (Timer::Revocation(..), Kind::Consumer(group)) if !group.is_slow_to_revoke(member) => {}
            (Timer::Revocation(..) | Timer::Rejoin(..) | Timer::Resync(..), Kind::Consumer(_)) => {
                consumer::remove(kind, &[member.clone()].into(), Cause::TooSlow, turn);
            }
            (Timer::Session(..), Kind::Share(group)) => {
                group.remove(member, Cause::SessionTimedOut, turn);
            }
            (_, Kind::Streams(group)) => group.time_is_over(timer, turn),
            // Of a group that has changed its protocol since.
            _ => {}
        }
    }
}
