//! The consumer group that stores the positions of a share group's redrives.
//!
//! A redrive commits as the group's one static member. The next redrive replaces that member at
//! once, and so fences a predecessor that still runs.

use std::collections::{BTreeMap, BTreeSet};

use corelog_core::group::embedded::write_subscription;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::heartbeat::HeartbeatRequest;
use corelog_wire::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use corelog_wire::messages::leave_group::{LeaveGroupRequest, MemberIdentity};
use corelog_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use corelog_wire::messages::sync_group::SyncGroupRequest;
use corelog_wire::text::Str;

use super::position::Position;
use crate::client::{Cluster, Topic};
use crate::failure::{Failure, check};
use crate::group::{committed, dead_letters};

/// The instance id of every redrive, and the name of its assignor.
const INSTANCE: &str = "corelog-redrive";

/// The first that the brokers allow is taken. A commit renews the session.
const SESSIONS_MS: [i32; 5] = [10_000, 45_000, 300_000, 1_800_000, 6_000];

/// Letters may outlive `offsets.retention.minutes`, so a position is kept for a hundred years, or
/// until its topic is deleted. Later versions of OffsetCommit cannot ask for that.
const RETENTION_MS: i64 = 100 * 365 * 86_400_000;
const COMMIT_VERSION: i16 = 4;

/// How often a member that the coordinator has dropped joins again for one request.
const REJOINS: u32 = 5;

pub(super) struct Bookmark<'a> {
    group: String,
    topic: &'a Topic,
    /// The member id and the generation. Without them nothing is committed.
    member: Option<(Str, i32)>,
    /// By partition, the committed offsets with their metadata.
    stored: BTreeMap<i32, (i64, String)>,
}

fn is_dropped(failure: &Failure) -> bool {
    use ErrorCode::{IllegalGeneration, RebalanceInProgress, UnknownMemberId};
    matches!(
        failure,
        Failure::Refused { code: UnknownMemberId | IllegalGeneration | RebalanceInProgress, .. }
    )
}

impl<'a> Bookmark<'a> {
    pub(super) fn new(share_group: &str, topic: &'a Topic) -> Bookmark<'a> {
        let group = dead_letters::bookmark(share_group);
        Bookmark { group, topic, member: None, stored: BTreeMap::new() }
    }

    /// Reads the committed offsets.
    pub(super) fn load(
        &mut self,
        cluster: &mut Cluster,
    ) -> Result<BTreeMap<i32, (i64, String)>, Failure> {
        self.stored = committed::with_metadata(cluster, &self.group, self.topic)?;
        Ok(self.stored.clone())
    }

    /// Becomes the only redrive that can commit.
    pub(super) fn join(&mut self, cluster: &mut Cluster) -> Result<(), Failure> {
        let (mut sessions, mut rejoins) = (&SESSIONS_MS[..], 0..REJOINS);
        loop {
            let Err(failure) = self.try_join(cluster, sessions[0]) else { return Ok(()) };
            if failure.has_code(ErrorCode::InvalidSessionTimeout) && sessions.len() > 1 {
                sessions = &sessions[1..];
            } else if !is_dropped(&failure) || rejoins.next().is_none() {
                return Err(failure);
            }
        }
    }

    /// Whether commits are stored.
    pub(super) fn is_member(&self) -> bool {
        self.member.is_some()
    }

    fn try_join(&mut self, cluster: &mut Cluster, session_ms: i32) -> Result<(), Failure> {
        let topics = BTreeSet::from([self.topic.name.as_str().into()]);
        let join = |_| JoinGroupRequest {
            group_id: self.group.as_str().into(),
            session_timeout_ms: session_ms,
            rebalance_timeout_ms: session_ms,
            group_instance_id: Some(INSTANCE.into()),
            protocol_type: "consumer".into(),
            protocols: vec![JoinGroupRequestProtocol {
                name: INSTANCE.into(),
                metadata: write_subscription(&topics),
            }],
            ..Default::default()
        };
        let (member, generation_id) = cluster.ask_coordinator(&self.group, join, |joined| {
            self.check(joined.error_code).map(|()| (joined.member_id, joined.generation_id))
        })?;
        let sync = |_| SyncGroupRequest {
            group_id: self.group.as_str().into(),
            generation_id,
            member_id: member.clone(),
            group_instance_id: Some(INSTANCE.into()),
            protocol_type: Some("consumer".into()),
            protocol_name: Some(INSTANCE.into()),
            ..Default::default()
        };
        cluster.ask_coordinator(&self.group, sync, |synced| self.check(synced.error_code))?;
        self.member = Some((member, generation_id));
        Ok(())
    }

    /// Stores a position, unless another redrive has begun since [`load`](Self::load).
    pub(super) fn commit(
        &mut self,
        cluster: &mut Cluster,
        partition: i32,
        position: &Position,
    ) -> Result<(), Failure> {
        let (entry, mut rejoins) = ((position.offset, position.metadata()), 0..REJOINS);
        while let Err(failure) = self.try_commit(cluster, partition, &entry) {
            if !is_dropped(&failure) || rejoins.next().is_none() {
                return Err(failure);
            }
            // The session has ended, or the member was replaced. Only a heartbeat tells which.
            self.heartbeat(cluster).or_else(|it| if is_dropped(&it) { Ok(()) } else { Err(it) })?;
            self.join(cluster)?;
            let mut expected = self.stored.clone();
            let found = self.load(cluster)?;
            // An attempt without a response may have taken effect.
            if found.get(&partition) == Some(&entry) {
                expected.insert(partition, entry.clone());
            }
            if found != expected {
                return Err(self.fenced());
            }
        }
        self.stored.insert(partition, entry);
        Ok(())
    }

    fn try_commit(
        &self,
        cluster: &mut Cluster,
        partition: i32,
        (offset, metadata): &(i64, String),
    ) -> Result<(), Failure> {
        let Some((member_id, generation)) = self.member.clone() else { return Ok(()) };
        let partitions = vec![OffsetCommitRequestPartition {
            partition_index: partition,
            committed_offset: *offset,
            committed_metadata: Some(metadata.as_str().into()),
            ..Default::default()
        }];
        let name = self.topic.wire_name();
        let request = OffsetCommitRequest {
            group_id: self.group.as_str().into(),
            generation_id_or_member_epoch: generation,
            member_id,
            retention_time_ms: RETENTION_MS,
            topics: vec![OffsetCommitRequestTopic { name, partitions, ..Default::default() }],
            ..Default::default()
        };
        cluster.retrying(|cluster| {
            let coordinator = cluster.group_coordinator(&self.group)?;
            let topics = coordinator.call_version(&request, COMMIT_VERSION)?.topics;
            match topics.first().and_then(|topic| topic.partitions.first()) {
                Some(partition) => self.check(partition.error_code),
                None => Err(Failure::NoAnswer { what: format!("group `{}`", self.group) }),
            }
        })
    }

    fn heartbeat(&self, cluster: &mut Cluster) -> Result<(), Failure> {
        let Some((member, generation)) = &self.member else { return Ok(()) };
        let request = |_| HeartbeatRequest {
            group_id: self.group.as_str().into(),
            generation_id: *generation,
            member_id: member.clone(),
            group_instance_id: Some(INSTANCE.into()),
        };
        cluster.ask_coordinator(&self.group, request, |response| self.check(response.error_code))
    }

    /// Empties the group, so that it can be reset. After a failure the session's end does that.
    pub(super) fn leave(&mut self, cluster: &mut Cluster) {
        let Some((member_id, _)) = self.member.take() else { return };
        let member =
            MemberIdentity { member_id, group_instance_id: Some(INSTANCE.into()), reason: None };
        let request = |_| LeaveGroupRequest {
            group_id: self.group.as_str().into(),
            members: vec![member.clone()],
            ..Default::default()
        };
        _ = cluster.try_coordinator(&self.group, request, |_| Ok(()));
    }

    fn check(&self, code: ErrorCode) -> Result<(), Failure> {
        let what = || format!("group `{}` cannot store the progress", self.group);
        match code {
            ErrorCode::FencedInstanceId => Err(self.fenced()),
            ErrorCode::InconsistentGroupProtocol => {
                Err(Failure::GroupInUse { what: what(), group: self.group.clone() })
            }
            code => check(code, None, what),
        }
    }

    fn fenced(&self) -> Failure {
        Failure::Declined(format!(
            "another redrive has taken over group `{}`; if letters still wait when that one has \
             ended, run this command again",
            self.group
        ))
    }
}
