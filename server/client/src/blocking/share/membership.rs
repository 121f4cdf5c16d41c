//! A member's heartbeats, its assignment, and the leaders of the assigned partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::share_group_heartbeat::{
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use super::delivery::PartitionId;
use crate::blocking::cluster::Cluster;
use crate::failure::{Cause, Fault, check};

const JOINING: i32 = 0;
const LEAVING: i32 = -1;
/// How often the leaders are looked up: while a partition lacks one, and otherwise.
const LOOKUP_SOON: Duration = Duration::from_millis(250);
const LOOKUP_LATER: Duration = Duration::from_secs(30);

/// The assigned partitions by their leaders.
pub(super) type Leaders = BTreeMap<i32, BTreeSet<PartitionId>>;

/// Who sends a request.
#[derive(Clone, Debug)]
pub(super) struct Identity {
    pub(super) group: Str,
    pub(super) member: Str,
}

/// What the coordinator and the metadata have told a member.
#[derive(Debug)]
pub(super) struct Membership {
    identity: Identity,
    topics: Vec<Str>,
    epoch: i32,
    assigned: BTreeSet<PartitionId>,
    leaders: Leaders,
    /// Whether the last lookup has found none of the topics.
    lacks_topics: bool,
    /// `None` is at once.
    next_heartbeat: Option<Instant>,
    next_lookup: Option<Instant>,
}

impl Membership {
    pub(super) fn new(group: &str, topics: &[String]) -> Membership {
        let half = || u128::from(RandomState::new().hash_one(()));
        let id = Uuid(((half() << 64) | half()).to_be_bytes()).to_string();
        Membership {
            identity: Identity { group: group.into(), member: id.as_str().into() },
            topics: topics.iter().map(|name| name.as_str().into()).collect(),
            epoch: JOINING,
            assigned: BTreeSet::new(),
            leaders: Leaders::new(),
            lacks_topics: false,
            next_heartbeat: None,
            next_lookup: None,
        }
    }

    pub(super) fn identity(&self) -> &Identity {
        &self.identity
    }

    pub(super) fn leaders(&self) -> &Leaders {
        &self.leaders
    }

    pub(super) fn lacks_topics(&self) -> bool {
        self.lacks_topics
    }

    /// Sends a heartbeat if one is due. A member that the group has dropped joins again.
    pub(super) fn heartbeat<E: Fault>(
        &mut self,
        cluster: &mut Cluster<E>,
        now: Instant,
    ) -> Result<(), E> {
        if self.next_heartbeat.is_some_and(|due| now < due) {
            return Ok(());
        }
        let response = match self.ask(cluster, self.epoch) {
            Err(failure) if self.epoch != JOINING && is_dropped(&failure) => {
                self.ask(cluster, JOINING)?
            }
            other => other?,
        };
        self.epoch = response.member_epoch;
        let interval = u64::try_from(response.heartbeat_interval_ms).unwrap_or(0);
        self.next_heartbeat = Some(now + Duration::from_millis(interval));
        if let Some(assignment) = response.assignment {
            self.assigned.clear();
            for topic in assignment.topic_partitions {
                self.assigned.extend(topic.partitions.iter().map(|index| (topic.topic_id, *index)));
            }
            self.distrust_leaders();
        }
        Ok(())
    }

    pub(super) fn leave<E: Fault>(&mut self, cluster: &mut Cluster<E>) -> Result<(), E> {
        self.next_heartbeat = None;
        if std::mem::replace(&mut self.epoch, JOINING) == JOINING {
            return Ok(());
        }
        match self.ask(cluster, LEAVING) {
            Err(failure) if !is_dropped(&failure) => Err(failure),
            _ => Ok(()),
        }
    }

    fn ask<E: Fault>(
        &self,
        cluster: &mut Cluster<E>,
        member_epoch: i32,
    ) -> Result<ShareGroupHeartbeatResponse, E> {
        let Identity { group, member } = &self.identity;
        let request = |_| ShareGroupHeartbeatRequest {
            group_id: group.clone(),
            member_id: member.clone(),
            member_epoch,
            subscribed_topic_names: (member_epoch == JOINING).then(|| self.topics.clone()),
            ..Default::default()
        };
        cluster.ask_coordinator(group, request, |response: ShareGroupHeartbeatResponse| {
            let what = || format!("share group `{group}`");
            check(response.error_code, response.error_message.clone(), what)?;
            Ok(response)
        })
    }

    /// The next poll looks up the leaders.
    pub(super) fn distrust_leaders(&mut self) {
        self.next_lookup = None;
    }

    /// Looks up the leaders if that is due.
    pub(super) fn find_leaders<E: Fault>(
        &mut self,
        cluster: &mut Cluster<E>,
        now: Instant,
    ) -> Result<(), E> {
        if self.next_lookup.is_some_and(|due| now < due) {
            return Ok(());
        }
        let (mut leaders, mut lacks_topics) = (Leaders::new(), true);
        for name in &self.topics {
            let Some(topic) = cluster.find_topic(name)? else { continue };
            lacks_topics = false;
            for &(id, index) in self.assigned.range((topic.id, 0)..=(topic.id, i32::MAX)) {
                if let Ok(leader) = topic.leader(index) {
                    leaders.entry(leader).or_default().insert((id, index));
                }
            }
        }
        let is_complete = leaders.values().map(BTreeSet::len).sum::<usize>() == self.assigned.len();
        self.next_lookup = Some(now + if is_complete { LOOKUP_LATER } else { LOOKUP_SOON });
        (self.leaders, self.lacks_topics) = (leaders, lacks_topics);
        Ok(())
    }
}

/// Whether the group no longer has the member in its epoch, or is gone.
fn is_dropped(failure: &impl Fault) -> bool {
    use ErrorCode::{FencedMemberEpoch, GroupIdNotFound, UnknownMemberId};
    matches!(failure.cause(), Cause::Code(FencedMemberEpoch | GroupIdNotFound | UnknownMemberId))
}
