//! Members of a consumer group (KIP-848), and clients that commit offsets.

use std::collections::BTreeSet;

use corelog_core::group::name::{Epoch, Generation, MemberId};
use corelog_core::group::partitions::Partitions;
use corelog_core::group::request::{
    CommitOffset, CommitRequest, ConsumerHeartbeat, FetchRequest, GroupError, Reply as Answer,
    Request as Question, TopicOffsets, Within,
};
use corelog_core::id::{Offset, PartitionIndex, TopicPartition};
use corelog_core::io::request::{GroupCall, Reply, Request};
use corelog_core::metadata::record::BrokerId;

use super::{Client, Context};
use crate::sim::cluster::front::{Ask, Response};
use crate::sim::cluster::plan::{COMPACTED, CONSUMER_OFFSETS, PLAIN};
use crate::sim::cluster::{Path, ensure};
use crate::sim::excuse::Excuse;
use crate::sim::world::Step;

const GROUP: &str = "members";

#[derive(Debug)]
pub(super) struct Member {
    number: u32,
    lives: u32,
    epoch: Epoch,
    owned: Partitions,
}

/// Commits rising offsets for a group of its own, and reads them back.
#[derive(Debug)]
pub(super) struct Committer {
    group: String,
    sent: i64,
    acknowledged: i64,
    /// Commits without a response, which may still arrive.
    abandoned: BTreeSet<i64>,
    is_committing: bool,
    /// Whether the request in flight went to the current coordinator.
    is_fresh: bool,
}

/// A request to a group's coordinator, and whether that is the current one.
pub(super) fn ask(
    group: &str,
    request: Question,
    cx: &Context<'_>,
) -> Option<(BrokerId, GroupCall, bool)> {
    let (broker, partition) = cx.coordinator(CONSUMER_OFFSETS, group)?;
    let call = GroupCall { partition, image: Default::default(), request };
    Some((broker, call, cx.is_current(broker, partition)))
}

pub(super) fn commit(group: &str, offset: i64, within: Option<Within>) -> Question {
    Question::Commit(CommitRequest {
        group: group.into(),
        member: MemberId::default(),
        instance: None,
        generation: Generation(-1),
        retention_ms: None,
        knows_not_found: true,
        within,
        offsets: vec![CommitOffset {
            topic: PLAIN.into(),
            topic_id: None,
            partition: 0,
            offset: Offset(offset),
            epoch: None,
            metadata: "".into(),
        }],
    })
}

pub(super) fn fetch(group: &str) -> Question {
    let topics = Some(vec![(PLAIN.into(), vec![0])]);
    Question::Fetch(FetchRequest { group: group.into(), member: None, stable: true, topics })
}

/// The offset in the response to [`fetch`], -1 for none; `None` while it is unstable.
pub(super) fn fetched(topics: &[TopicOffsets]) -> Option<i64> {
    let topic = topics.first().filter(|topic| topic.unstable.is_empty())?;
    Some(topic.partitions.first()?.1.as_ref().map_or(-1, |committed| committed.offset.0))
}

impl Member {
    pub(super) fn new(number: u32) -> Member {
        Member { number, lives: 0, epoch: Epoch::JOINING, owned: Partitions::default() }
    }

    /// A member that joins again has a new id, so no epoch of one id is used twice.
    fn rejoin(&mut self) {
        *self = Member { lives: self.lives + 1, ..Member::new(self.number) };
    }

    fn id(&self) -> String {
        format!("{}.{}", self.number, self.lives)
    }
}

impl Client for Member {
    fn next(&mut self, cx: &mut Context<'_>) -> Option<(BrokerId, Ask)> {
        let leaves = self.epoch != Epoch::JOINING && cx.rng.one_in(15);
        let heartbeat = ConsumerHeartbeat {
            group: GROUP.into(),
            member: self.id().as_str().into(),
            epoch: if leaves { Epoch::LEFT } else { self.epoch },
            instance: None,
            rack: None,
            rebalance_ms: Some(10_000),
            topics: Some([PLAIN.into(), COMPACTED.into()].into()),
            regex: None,
            assignor: None,
            owned: Some(self.owned.clone()),
            client_id: "member".into(),
            client_host: "/127.0.0.1".into(),
            client_software: "".into(),
            fresh: cx.rng.id(),
            names_itself: true,
            viewer: None,
        };
        let (broker, call, _) = ask(GROUP, Question::ConsumerHeartbeat(Box::new(heartbeat)), cx)?;
        if leaves {
            self.rejoin();
        }
        Some((broker, Ask::Core(Request::Group(Box::new(call)))))
    }

    /// K13: in one epoch a partition has one owner, whichever coordinator names it.
    fn on_response(&mut self, response: Option<Response>, cx: &mut Context<'_>) -> Step<bool> {
        use GroupError::{FencedMemberEpoch, NotFound, UnknownMember};
        let Some(Response::Core(Reply::Group(Ok(Answer::ConsumerHeartbeat(result))))) = response
        else {
            return Ok(false);
        };
        let standing = match result {
            Ok(standing) if standing.epoch > Epoch::JOINING => standing,
            Err(refused)
                if matches!(refused.error, UnknownMember | FencedMemberEpoch | NotFound) =>
            {
                self.rejoin();
                return Ok(false);
            }
            _ => return Ok(false),
        };
        let (id, epoch) = (self.id(), standing.epoch);
        ensure!(
            epoch >= self.epoch || cx.audit.has_lost_groups(),
            "K13: {self:?} goes back to {epoch:?}"
        );
        (self.epoch, self.owned) = (epoch, standing.assignment.unwrap_or(self.owned.clone()));
        for (topic, index) in self.owned.iter() {
            let partition = TopicPartition { topic, index: PartitionIndex(index as u32) };
            let owner = cx.audit.owners.entry((epoch.0, partition)).or_insert_with(|| id.clone());
            let owner = owner.clone();
            ensure!(
                owner == id || cx.audit.has_lost_groups(),
                "K13: {owner} and {id} own {partition:?} in {epoch:?}"
            );
        }
        Ok(true)
    }
}

impl Committer {
    pub(super) fn new(number: u32) -> Committer {
        Committer {
            group: format!("commits-{number}"),
            sent: 0,
            acknowledged: -1,
            abandoned: BTreeSet::new(),
            is_committing: false,
            is_fresh: false,
        }
    }
}

impl Client for Committer {
    fn next(&mut self, cx: &mut Context<'_>) -> Option<(BrokerId, Ask)> {
        self.is_committing = cx.rng.one_in(2);
        self.sent += i64::from(self.is_committing);
        let group = &self.group;
        let request =
            if self.is_committing { commit(group, self.sent, None) } else { fetch(group) };
        let (broker, call, is_fresh) = ask(group, request, cx)?;
        self.is_fresh = is_fresh;
        Some((broker, Ask::Core(Request::Group(Box::new(call)))))
    }

    /// K13: no acknowledged commit is lost.
    fn on_response(&mut self, response: Option<Response>, cx: &mut Context<'_>) -> Step<bool> {
        match response {
            Some(Response::Core(Reply::Group(Ok(Answer::Commit(Ok(all)))))) if all == [Ok(())] => {
                self.acknowledged = self.sent;
                cx.counters.count(Path::OffsetCommit);
            }
            Some(Response::Core(Reply::Group(Ok(Answer::Fetch(Ok(topics)))))) if self.is_fresh => {
                let found = fetched(&topics).unwrap_or(-1);
                let is_kept = found >= self.acknowledged
                    || Excuse::LateOffsetCommit.covers(self.abandoned.contains(&found));
                ensure!(is_kept || cx.audit.has_lost_groups(), "K13: {self:?} reads {found}");
                return Ok(true);
            }
            None if self.is_committing => _ = self.abandoned.insert(self.sent),
            _ => {}
        }
        Ok(false)
    }
}
