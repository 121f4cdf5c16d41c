//! Routes the requests and records of streams groups.

use crate::group::coordinator::outcome::attempt;
use crate::group::coordinator::{Group, GroupCoordinator, Groups, Output, end_kind};
use crate::group::name::{Epoch, GroupId};
use crate::group::protocol::streams::StreamsGroup;
use crate::group::protocol::streams::job::AssignedTasks;
use crate::group::protocol::{Kind, Turn};
use crate::group::record::Record;
use crate::group::record::streams::StreamsRecord;
use crate::group::request::streams::{StreamsReply, StreamsRequest};
use crate::group::request::{Asker, GroupError, Refused, Reply};
use crate::id::Now;

impl GroupCoordinator {
    /// A streams group begins with whichever of its records comes first: after a compaction its
    /// offsets may precede them all (KAFKA-20254).
    pub(super) fn replay_streams(&mut self, id: &GroupId, record: &StreamsRecord, now: Now) {
        let exists = find(&mut self.groups, id).is_ok();
        if exists && matches!(record, StreamsRecord::Group(None)) {
            return end_kind(&mut self.groups, id, now);
        }
        if !exists && !record.is_tombstone() {
            self.set_kind(id, Kind::Streams(Box::new(StreamsGroup::new(id.clone()))));
        }
        if let Ok(group) = find(&mut self.groups, id) {
            group.apply(record);
        }
    }

    /// A job has computed a streams group's target assignment.
    pub fn tasks_assigned(&mut self, now: Now, assigned: AssignedTasks) -> Output {
        self.turn(now, |groups, turn| {
            if let Ok(group) = find(groups, &assigned.group) {
                group.finish_job(assigned, turn);
            }
        })
    }

    pub(super) fn streams(
        &mut self,
        now: Now,
        asker: Asker,
        id: &GroupId,
        request: StreamsRequest,
    ) -> Output {
        self.turn(now, |groups, turn| {
            let result = attempt(groups, turn, |groups, turn| decide(groups, id, request, turn));
            turn.reply_when_durable(asker, Reply::Streams(result));
        })
    }
}

fn decide(
    groups: &mut Groups,
    id: &GroupId,
    request: StreamsRequest,
    turn: &mut Turn<'_>,
) -> Result<StreamsReply, Refused> {
    Ok(match request {
        StreamsRequest::Heartbeat(beat) => {
            if beat.epoch == Epoch::JOINING {
                create(groups, id, turn)?;
            }
            StreamsReply::Standing(Box::new(find(groups, id)?.heartbeat(&beat, turn)?))
        }
        StreamsRequest::Describe => {
            StreamsReply::Description(Box::new(find(groups, id)?.describe(turn.image)))
        }
        StreamsRequest::Graph { member, topology_epoch, graph } => {
            find(groups, id)?.keep_graph(&member, topology_epoch, graph)?;
            StreamsReply::Done
        }
    })
}

/// Creates the group, or converts an empty classic group, which keeps its offsets.
fn create(groups: &mut Groups, id: &GroupId, turn: &mut Turn<'_>) -> Result<(), Refused> {
    let new = || Kind::Streams(Box::new(StreamsGroup::new(id.clone())));
    let is_full = groups.len() >= turn.settings.max_groups;
    match groups.get_mut(id) {
        None if is_full => return Err(turn.too_many_groups().into()),
        None => {
            turn.remember(id, None);
            groups.insert(id.clone(), Group::of(new()));
        }
        Some(group) if matches!(group.kind, Kind::Classic(_)) && group.is_empty() => {
            turn.remember(id, Some(std::mem::replace(&mut group.kind, new())));
            turn.records.push(Record::ClassicGroup(id.clone(), None));
        }
        Some(_) => {}
    }
    Ok(())
}

fn find<'a>(groups: &'a mut Groups, id: &GroupId) -> Result<&'a mut StreamsGroup, Refused> {
    let what = match groups.get_mut(id).map(|group| &mut group.kind) {
        Some(Kind::Streams(group)) => return Ok(group),
        Some(_) => "is not a streams group",
        None => "not found",
    };
    Err(Refused::new(GroupError::NotFound, format!("Group {id} {what}.")))
}
