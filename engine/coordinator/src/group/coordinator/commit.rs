//! Commits: who may, and what is remembered.

use corelog_metadata::{mirror, schedule};

use crate::big_endian::MAX_STRING;
use crate::group::coordinator::{Group, GroupCoordinator, Output};
use crate::group::lost_end;
use crate::group::name::Epoch;
use crate::group::protocol::{Kind, Turn};
use crate::group::record::{Committed, OffsetKey, Record};
use crate::group::request::{Asker, CommitOffset, CommitRequest, GroupError, Reply};
use crate::id::{Now, Timestamp};

impl GroupCoordinator {
    pub(super) fn commit(&mut self, now: Now, asker: Asker, request: CommitRequest) -> Output {
        // The limits for clients must not stop the scheduler.
        let is_progress = request.group.as_str() == schedule::GROUP;
        let least = if is_progress { schedule::MAX_PROGRESS_BYTES } else { 0 };
        let most = self.settings.max_metadata.max(least);
        let full = self.groups.len() >= self.settings.max_groups && !is_progress;
        self.turn(now, |groups, turn| {
            let group = groups.get(&request.group);
            let beside = group.filter(|group| is_synced_beside_members(group, &request, turn));
            if beside.is_none()
                && let Err(error) = may_commit(group, full, &request, turn)
            {
                return turn.reply_when_durable(asker, Reply::Commit(Err(error)));
            }
            let expires =
                request.retention_ms.map(|ms| Timestamp(now.wall.0.saturating_add_unsigned(ms)));
            turn.within = request.within;
            let mut results = Vec::with_capacity(request.offsets.len());
            for offset in request.offsets {
                results.push(match is_too_long(&offset.metadata, most) {
                    true => Err(GroupError::MetadataTooLarge),
                    false if beside.is_some_and(|group| group.reads(&offset.topic)) => {
                        Err(GroupError::SubscribedToTopic)
                    }
                    false => {
                        let (key, value) = remembered(&request.group, offset, turn, expires);
                        turn.records.push(Record::Offset(key, Some(value)));
                        Ok(())
                    }
                });
            }
            turn.reply_when_durable(asker, Reply::Commit(Ok(results)));
        })
    }
}

/// Kafka counts UTF-16 code units; no setting makes longer what can be stored.
fn is_too_long(metadata: &str, most: usize) -> bool {
    metadata.len() > MAX_STRING || metadata.encode_utf16().count() > most
}

/// A mirror sets the offsets of its topics in a group with members too, unless they read the topic.
fn is_synced_beside_members(group: &Group, request: &CommitRequest, turn: &Turn<'_>) -> bool {
    let is_mirrored = |offset: &CommitOffset| {
        turn.image.topic(&offset.topic).is_some_and(|topic| mirror::mirror_of(topic).is_some())
    };
    request.generation.0 < 0
        && request.member.as_str() == mirror::CLIENT_ID
        && !matches!(group.kind, Kind::Share(_))
        && !group.is_empty()
        && request.offsets.iter().all(is_mirrored)
}

fn may_commit(
    group: Option<&Group>,
    full: bool,
    request: &CommitRequest,
    turn: &mut Turn<'_>,
) -> Result<(), GroupError> {
    let most = turn.settings.max_metadata;
    match group.map(|group| &group.kind) {
        Some(Kind::Classic(classic)) => classic.may_commit(request, turn),
        Some(Kind::Streams(group)) => group.may_commit(request),
        Some(Kind::Consumer(group)) => {
            let stored = request.offsets.iter().filter(|one| !is_too_long(&one.metadata, most));
            let partitions = stored.map(|one| (one.topic_id, one.partition));
            let (member, epoch) = (&request.member, Epoch(request.generation.0));
            // A transaction may name no member: its producer is fenced instead.
            let is_nobody = request.generation.0 < 0 && member.is_empty();
            if request.within.is_some() && is_nobody && request.instance.is_none() {
                return Ok(());
            }
            let knows_epochs = request.knows_not_found || request.within.is_some();
            let result = group.may_commit(member, epoch, knows_epochs, partitions);
            result.map_err(|error| match error {
                GroupError::StaleMemberEpoch if !request.knows_not_found => {
                    GroupError::IllegalGeneration
                }
                error => error,
            })
        }
        Some(Kind::Share(_)) => Err(GroupError::NotFound),
        None if request.generation.0 < 0 && full => Err(turn.too_many_groups()),
        None if request.generation.0 < 0 => Ok(()),
        None if request.knows_not_found => Err(GroupError::NotFound),
        None => Err(GroupError::IllegalGeneration),
    }
}

fn remembered(
    group: &crate::group::name::GroupId,
    offset: CommitOffset,
    turn: &Turn<'_>,
    expires: Option<Timestamp>,
) -> (OffsetKey, Committed) {
    let CommitOffset { topic, topic_id, partition, offset, epoch, metadata } = offset;
    // A record with an expiry has no field for the epoch. A mirror's own offsets are checkpoints,
    // and the scheduler compares its progress with the log itself.
    let is_own = mirror::is_reserved_group(group.as_str()) || group.as_str() == schedule::GROUP;
    let is_checked = expires.is_none() && !is_own;
    let current = lost_end::current_epoch(turn.image, &topic, partition).filter(|_| is_checked);
    let (time, log_epoch) = (turn.now.wall, current.map(|(_, epoch)| epoch));
    let key = OffsetKey { group: group.clone(), topic, partition };
    (key, Committed { offset, epoch, metadata, time, expires, topic: topic_id, log_epoch })
}
