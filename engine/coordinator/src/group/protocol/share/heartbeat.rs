//! How members of a share group join, stay and leave.

use std::sync::Arc;

use crate::group::history::{Cause, Client, Who};
use crate::group::name::{Epoch, MemberId};
use crate::group::protocol::Turn;
use crate::group::protocol::consumer::heartbeat::unknown;
use crate::group::protocol::share::{Member, ShareGroup};
use crate::group::record::TargetEpoch;
use crate::group::record::share::{ShareCurrent, ShareMetadata, ShareRecord};
use crate::group::request::{ConsumerStanding, GroupError, Refused, ShareHeartbeat};
use crate::id::Timestamp;
use crate::share::settings::ShareGroupConfig;

/// The shortest heartbeat interval of a member whose assignment is about to change.
const SOONEST_MS: i32 = 50;
/// The heartbeat interval of a member without partitions while state is being initialized.
const INITIALIZING_MS: i32 = 500;

impl ShareGroup {
    /// Takes a heartbeat of a member that joins or stays. A refusal has changed nothing.
    pub(crate) fn hear(
        &mut self,
        beat: &ShareHeartbeat,
        config: &ShareGroupConfig,
        turn: &mut Turn<'_>,
    ) -> Result<(), Refused> {
        self.admit(beat, turn.settings.share.max_size)?;
        let id = &beat.member;
        let known = self.members.get(id).map(|member| &member.metadata);
        let mut cause = None;
        if let Some(metadata) = changed_metadata(known, beat) {
            let who = who(id, &metadata, &beat.client_software);
            cause = match known {
                None => Some(Cause::Joined(who)),
                Some(known) => (known.topics != metadata.topics).then_some(Cause::Changed(who)),
            };
            self.write(ShareRecord::Member(id.clone(), Some(metadata)), turn);
        }
        self.refresh(cause, turn);
        turn.set_session(&self.id, id, config.session_ms);
        Ok(())
    }

    fn admit(&self, beat: &ShareHeartbeat, max_size: usize) -> Result<(), Refused> {
        let joins = beat.epoch == Epoch::JOINING;
        match self.members.get(&beat.member).map(|member| &member.current) {
            None if self.members.len() >= max_size => {
                let why = format!(
                    "The group has {max_size} members, the most that the broker's setting \
                     group.share.max.size allows."
                );
                Err(Refused::new(GroupError::MaxSizeReached, why))
            }
            None if !joins => Err(unknown(&beat.member)),
            Some(own) if !joins && beat.epoch != own.epoch && beat.epoch != own.previous => {
                let (own, sent) = (own.epoch.0, beat.epoch.0);
                let why = format!("The member is in epoch {own}, not in {sent}. It must rejoin.");
                Err(Refused::new(GroupError::FencedMemberEpoch, why))
            }
            _ => Ok(()),
        }
    }

    /// Gives a member its target, without the topics that the member has unsubscribed from.
    /// `is_full` says that the member's subscription may have changed. The assignment is in the
    /// result if it has changed, or if the member may not know it.
    pub(crate) fn reconcile(
        &mut self,
        id: &MemberId,
        (sent, is_full): (Epoch, bool),
        config: &ShareGroupConfig,
        turn: &mut Turn<'_>,
    ) -> Result<ConsumerStanding, Refused> {
        let Member { metadata, current } = self.members.get(id).ok_or_else(|| unknown(id))?;
        let epoch = self.target_epoch.epoch;
        // A member in the previous epoch has missed the response with its assignment.
        let mut tells = is_full || sent != current.epoch;
        if is_full || current.epoch != epoch {
            let is_subscribed = |topic| {
                turn.image.topic_by_id(topic).is_some_and(|one| metadata.topics.contains(&one.name))
            };
            let target = self.targets.get(id).into_iter().flat_map(|target| target.iter());
            let assigned = target.filter(|(topic, _)| is_subscribed(*topic)).collect();
            let previous = if current.epoch == epoch { current.previous } else { current.epoch };
            let next = ShareCurrent { epoch, previous, assigned };
            tells |= next.assigned != current.assigned;
            if next != *current {
                self.write(ShareRecord::Current(id.clone(), Some(next)), turn);
            }
        }
        let assigned = &self.members[id].current.assigned;
        Ok(ConsumerStanding {
            member: id.clone(),
            epoch,
            interval_ms: self.interval_ms(assigned.is_empty(), config, turn),
            assignment: tells.then(|| assigned.clone()),
        })
    }

    /// A member without partitions comes back as soon as it can get some, unless the group has a
    /// heartbeat interval of its own.
    fn interval_ms(&self, is_idle: bool, config: &ShareGroupConfig, turn: &Turn<'_>) -> i32 {
        let soon = match () {
            () if !is_idle || config.has_own_heartbeat => i32::MAX,
            () if self.lacks_state => INITIALIZING_MS,
            () if self.is_target_stale() => self.assignment_wait_ms(config, turn).max(SOONEST_MS),
            () => i32::MAX,
        };
        soon.min(config.heartbeat_ms)
    }

    /// Takes the heartbeat of a member that leaves.
    pub(crate) fn leave(
        &mut self,
        id: &MemberId,
        turn: &mut Turn<'_>,
    ) -> Result<ConsumerStanding, Refused> {
        if !self.members.contains_key(id) {
            return Err(unknown(id));
        }
        self.remove(id, Cause::Left, turn);
        let member = id.clone();
        Ok(ConsumerStanding { member, epoch: Epoch::LEFT, interval_ms: 0, assignment: None })
    }

    /// Removes a member, if the group has it.
    pub(crate) fn remove(&mut self, id: &MemberId, cause: fn(Who) -> Cause, turn: &mut Turn<'_>) {
        let Some(member) = self.members.get(id) else { return };
        let cause = cause(who(id, &member.metadata, ""));
        turn.cancel_session(&self.id, id);
        self.write(ShareRecord::Current(id.clone(), None), turn);
        self.write(ShareRecord::Target(id.clone(), None), turn);
        self.write(ShareRecord::Member(id.clone(), None), turn);
        self.refresh(Some(cause), turn);
        if self.is_empty() {
            let value = TargetEpoch { epoch: self.epoch.epoch, time: Timestamp(0) };
            self.write(ShareRecord::TargetEpoch(Some(value)), turn);
            turn.ended(&self.id, value.epoch.0);
        }
    }
}

fn who(id: &MemberId, metadata: &ShareMetadata, software: &str) -> Who {
    Who::new(id, None, Client { id: &metadata.client_id, host: &metadata.client_host, software })
}

/// The member's metadata after a heartbeat, if they differ from the known ones.
fn changed_metadata(known: Option<&ShareMetadata>, beat: &ShareHeartbeat) -> Option<ShareMetadata> {
    let rack = beat.rack.as_ref().or_else(|| known?.rack.as_ref());
    let topics = || beat.topics.clone().map(Arc::new).or_else(|| Some(known?.topics.clone()));
    let is_same = |known: &ShareMetadata| {
        (&known.client_id, &known.client_host) == (&beat.client_id, &beat.client_host)
            && known.rack.as_ref() == rack
            && beat.topics.as_ref().is_none_or(|topics| *topics == *known.topics)
    };
    (!known.is_some_and(is_same)).then(|| ShareMetadata {
        rack: rack.cloned(),
        client_id: beat.client_id.clone(),
        client_host: beat.client_host.clone(),
        topics: topics().unwrap_or_default(),
    })
}
