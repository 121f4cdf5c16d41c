//! How many records each group is behind.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use corelog_core::group::request::{
    self as group, FetchRequest, GroupState, GroupType, Listing, ShareReply, ShareRequest,
};
use corelog_core::id::{Offset, PartitionIndex, TopicId, TopicPartition};
use corelog_core::io::request::{GroupCall, Reply, Request};
use corelog_core::metadata::Image;
use corelog_core::metadata::record::BrokerId;
use corelog_core::share::{ShareKey, state};
use corelog_core::tiered::is_tiered;
use tokio::time::timeout;

use super::commit::{Commit, by_topic, commits, waiting};
use super::largest::Largest;
use super::leaders::{Leaders, Ranges};
use super::logs::Logs;
use super::unattended::Unattended;
use crate::label::shortened;
use crate::monitor::{GroupOffsets, Question, Shards};
use crate::pace::{MOST_PAIRS, Position};
use crate::report::{GroupLag, Problem};

/// How long groups are asked. A scrape without some of them is better than one that times out.
const PATIENCE: Duration = Duration::from_secs(3);

/// How long offsets are compared with their logs. After a timeout, a survey compares no more.
const CHECK_PATIENCE: Duration = Duration::from_secs(1);

/// Coordinators that are asked for a page of their groups at a time, and groups for their offsets.
const LISTS_AT_ONCE: usize = 25;
const GROUPS_AT_ONCE: usize = 8;

/// Share-partitions whose start offsets are asked for at a time.
const SUMMARIES_AT_ONCE: usize = 250;

/// The most partitions of [`Listed::Behind`].
const MOST_BEHIND: usize = 50_000;

/// The partitions that a survey lists.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Listed {
    /// As many as groups, with or without a lag.
    Largest,
    /// All in which a group is behind.
    Behind,
}

/// How far a group is behind in a partition.
pub struct PartitionLag {
    pub group: Arc<str>,
    pub topic: Arc<str>,
    pub partition: TopicPartition,
    pub committed: Offset,
    /// What it reads next: not what was deleted.
    pub(super) next: Offset,
    /// Whether this broker has no in-sync replica of the partition.
    pub(super) is_remote: bool,
    pub(super) is_tiered: bool,
    pub records: u64,
    pub seconds: Option<f64>,
}

/// Sums over all partitions of a topic in which a group has committed.
pub struct TopicLag {
    pub group: Arc<str>,
    pub topic: Arc<str>,
    pub committed: u64,
    pub records: u64,
}

/// The lag of groups, each list with the largest first.
pub struct Lag {
    pub groups: Vec<GroupLag>,
    pub topics: Vec<TopicLag>,
    pub partitions: Vec<PartitionLag>,
    /// Of all groups, also the omitted ones.
    pub(crate) records: u64,
    pub(crate) omitted_groups: u64,
    pub(crate) omitted_topics: u64,
    pub(crate) omitted_partitions: u64,
    /// Whether all that was asked was answered in time.
    pub(crate) is_complete: bool,
    /// Whether `records` lacks a partition of a group that has committed in others.
    pub(crate) is_partial: bool,
    pub(super) unattended: Unattended,
    /// Only with [`Listed::Behind`].
    pub(super) positions: Vec<Position>,
}

struct Survey<'a> {
    shards: &'a Shards,
    image: &'a Arc<Image>,
    logs: &'a Logs,
    /// `None` on a single node.
    leaders: Option<&'a mut Leaders>,
    /// The offsets that they have reported.
    remote: Ranges,
    /// Of the topics in which a group lacks a commit: the partitions that may have records.
    filled: HashMap<TopicId, usize>,
    /// Share groups come last, since their coordinators may be slow, with their shards.
    share_groups: Vec<(usize, TopicPartition, Listing)>,
    groups: Largest<u64, GroupLag>,
    topics: Largest<u64, TopicLag>,
    /// The worst partition of each group comes before all others, so that each group has an age.
    partitions: Largest<(bool, u64), PartitionLag>,
    listed: Listed,
    records: u64,
    is_complete: bool,
    is_partial: bool,
    unattended: Unattended,
    positions: Vec<Position>,
    has_check_failed: bool,
}

/// Asks this broker's coordinators, and lists at most so many groups and topics.
pub(super) async fn survey(
    shards: &Shards,
    image: &Arc<Image>,
    logs: &Logs,
    leaders: Option<&mut Leaders>,
    offsets_topic: &str,
    most: usize,
    listed: Listed,
) -> Result<Lag, Problem> {
    let (groups, topics) = (Largest::new(most), Largest::new(most));
    let partitions = Largest::new(if listed == Listed::Behind { MOST_BEHIND } else { most });
    let (remote, records, is_complete) = (Ranges::new(), 0, true);
    let mut survey = Survey {
        shards,
        image,
        logs,
        leaders,
        remote,
        filled: HashMap::new(),
        share_groups: Vec::new(),
        groups,
        topics,
        partitions,
        listed,
        records,
        is_complete,
        is_partial: false,
        unattended: Vec::new(),
        positions: Vec::new(),
        has_check_failed: false,
    };
    let in_time = timeout(PATIENCE, survey.add_all(offsets_topic)).await.ok().transpose()?;
    Ok(Lag {
        records: survey.records,
        omitted_groups: survey.groups.omitted(),
        omitted_topics: survey.topics.omitted(),
        omitted_partitions: survey.partitions.omitted(),
        groups: survey.groups.into_vec(),
        topics: survey.topics.into_vec(),
        partitions: survey.partitions.into_vec(),
        is_complete: survey.is_complete && in_time.is_some(),
        is_partial: survey.is_partial,
        unattended: survey.unattended,
        positions: survey.positions,
    })
}

impl Survey<'_> {
    async fn add_all(&mut self, offsets_topic: &str) -> Result<(), Problem> {
        let Some(topic) = self.image.topic(offsets_topic) else { return Ok(()) };
        // Each is asked on its own shard, so that no other one is woken for it.
        let mut lists = vec![Vec::new(); self.shards.count()];
        let own = Some(BrokerId(self.shards.identity.node_id));
        for coordinator in topic.partitions_from(0) {
            let leader = topic.partition(coordinator.index).map(|state| state.leader);
            if self.leaders.is_some() && leader != own {
                self.is_complete &= leader != Some(BrokerId::NONE);
                continue;
            }
            let shard = self.logs.owners.get(&coordinator).copied().unwrap_or(0);
            lists[shard].push((coordinator, group::Request::List(None)));
        }
        for (shard, lists) in lists.into_iter().enumerate() {
            self.add_listed(shard, lists).await?;
        }
        for (shard, coordinator, listing) in std::mem::take(&mut self.share_groups) {
            let commits = self.start_offsets(shard, coordinator, &listing).await?;
            self.add_found(vec![(&listing, commits)]).await;
        }
        Ok(())
    }

    async fn add_listed(
        &mut self,
        shard: usize,
        mut lists: Vec<(TopicPartition, group::Request)>,
    ) -> Result<(), Problem> {
        while !lists.is_empty() {
            let some = lists.split_off(lists.len().saturating_sub(LISTS_AT_ONCE));
            let mut groups = Vec::new();
            for (reply, (coordinator, _)) in
                self.ask(shard, some.clone()).await?.into_iter().zip(some)
            {
                let Some(group::Reply::List(listed)) = reply else { continue };
                lists.extend(group::Request::list_on(&listed).map(|more| (coordinator, more)));
                groups.extend(listed.into_iter().map(|listing| (coordinator, listing)));
            }
            groups.retain(|(_, listing)| !is_own_group(listing.group.as_str()));
            let shared = groups.extract_if(.., |(_, listing)| listing.kind == GroupType::Share);
            self.share_groups.extend(shared.map(|(at, listing)| (shard, at, listing)));
            for some in groups.chunks(GROUPS_AT_ONCE) {
                self.add_some(shard, some).await?;
            }
        }
        Ok(())
    }

    async fn add_some(
        &mut self,
        shard: usize,
        groups: &[(TopicPartition, Listing)],
    ) -> Result<(), Problem> {
        let (mut found, unchecked) = self.fetch(shard, groups).await?;
        if !unchecked.is_empty() && !self.has_check_failed {
            let check = self.shards.ask(shard, |done| Question::CheckOffsets(unchecked, done));
            self.has_check_failed = !matches!(timeout(CHECK_PATIENCE, check).await, Ok(Ok(_)));
            (found, _) = self.fetch(shard, groups).await?;
        }
        self.add_found(found).await;
        Ok(())
    }

    /// The commits of each group, and the offsets of the groups that have an unchecked one.
    async fn fetch<'g>(
        &mut self,
        shard: usize,
        groups: &'g [(TopicPartition, Listing)],
    ) -> Result<(Vec<(&'g Listing, Vec<Commit>)>, GroupOffsets), Problem> {
        let requests = groups.iter().map(|(coordinator, listing)| {
            let group = listing.group.clone();
            let all = FetchRequest { group, member: None, stable: false, topics: None };
            (*coordinator, group::Request::Fetch(all))
        });
        let requests = requests.collect();
        let (mut found, mut unchecked) = (Vec::new(), Vec::new());
        for (reply, (_, listing)) in self.ask(shard, requests).await?.into_iter().zip(groups) {
            if let Some(group::Reply::Fetch(Ok(topics))) = reply {
                let commits = commits(self.image, &topics);
                if commits.iter().any(|commit| self.is_doubtful(commit)) {
                    unchecked.push((listing.group.clone(), topics));
                }
                found.push((listing, commits));
            }
        }
        Ok((found, unchecked))
    }

    /// The start offsets of a share group, in the partitions that have one.
    async fn start_offsets(
        &mut self,
        shard: usize,
        coordinator: TopicPartition,
        of: &Listing,
    ) -> Result<Vec<Commit>, Problem> {
        let request = group::Request::Share(of.group.clone(), ShareRequest::Partitions);
        let reply = self.ask(shard, vec![(coordinator, request)]).await?.pop().flatten();
        let Some(group::Reply::Share(Ok(ShareReply::Partitions(all)))) = reply else {
            return Ok(Vec::new());
        };
        let named = all.iter().filter_map(|(topic, index)| {
            let partition = TopicPartition { topic, index: PartitionIndex(index.try_into().ok()?) };
            Some((self.image.topic_by_id(topic)?.name.clone(), partition))
        });
        let (named, mut commits): (Vec<_>, _) = (named.collect(), Vec::new());
        for some in named.chunks(SUMMARIES_AT_ONCE) {
            let requests = some.iter().map(|&(_, partition)| {
                let key = ShareKey { group: of.group.0.clone(), partition };
                Request::ShareState(Box::new(state::Request::Summary { key }))
            });
            let requests = requests.collect();
            let replies = self.shards.submit_to(shard, requests).await?;
            for ((topic, partition), reply) in some.iter().cloned().zip(replies) {
                match reply {
                    Reply::ShareState(Ok(state::Reply::Summary {
                        start: offset,
                        delivery_complete_count,
                        has_due_letters,
                        waiting,
                        ..
                    })) => {
                        let finished = u32::try_from(delivery_complete_count).unwrap_or(0);
                        let commit = Commit {
                            topic,
                            partition,
                            offset,
                            finished,
                            has_due_letters,
                            waiting,
                            is_unchecked: false,
                        };
                        commits.extend((offset.0 >= 0).then_some(commit));
                    }
                    _ => self.is_complete = false,
                }
            }
        }
        Ok(commits)
    }

    async fn add_found(&mut self, found: Vec<(&Listing, Vec<Commit>)>) {
        let mut uncounted = HashMap::new();
        for of_topic in found.iter().flat_map(|(_, commits)| by_topic(commits)) {
            let id = of_topic[0].partition.topic;
            if let Some(topic) = self.image.topic_by_id(id)
                && of_topic.len() < topic.partitions as usize
                && !self.filled.contains_key(&id)
            {
                uncounted.insert(id, topic.clone());
            }
        }
        let all = found.iter().flat_map(|(_, commits)| commits).map(|commit| commit.partition);
        let all = all.chain(uncounted.values().flat_map(|topic| topic.partitions_from(0)));
        let unknown: Vec<_> = all.filter(|partition| self.range(partition).is_none()).collect();
        if let Some(leaders) = &mut self.leaders {
            self.remote.extend(leaders.ranges(self.image, unknown).await);
        }
        for (id, topic) in uncounted {
            let filled = topic.partitions_from(0).filter(|one| self.may_have_records(one)).count();
            self.filled.insert(id, filled);
        }
        for (listing, commits) in found {
            if listing.kind == GroupType::Share {
                self.note_unattended(listing, &commits);
            }
            self.add(listing, commits);
        }
    }

    fn note_unattended(&mut self, of: &Listing, starts: &[Commit]) {
        let has_work = |one: &&Commit| {
            one.has_due_letters
                || self.range(&one.partition).is_some_and(|(start, _)| one.offset < start)
        };
        let partitions = Vec::from_iter(starts.iter().filter(has_work).map(|one| one.partition));
        if !partitions.is_empty() {
            self.unattended.push((of.group.0.clone(), partitions));
        }
    }

    fn range(&self, partition: &TopicPartition) -> Option<(Offset, Offset)> {
        self.logs.current.get(partition).or(self.remote.get(partition)).copied()
    }

    /// Whether the group may have to read records below its offset.
    fn is_doubtful(&self, commit: &Commit) -> bool {
        commit.is_unchecked && self.range(&commit.partition).is_none_or(|(_, end)| end.0 > 0)
    }

    fn may_have_records(&self, partition: &TopicPartition) -> bool {
        self.range(partition).is_none_or(|(start, end)| start < end)
    }

    /// Whether the group's topics have records in a partition without a commit. Its lag there
    /// depends on its consumers' `auto.offset.reset`, which no broker knows.
    fn lacks_commit(&self, commits: &[Commit]) -> bool {
        by_topic(commits).any(|of_topic| {
            let covered = of_topic.iter().filter(|one| self.may_have_records(&one.partition));
            self.filled.get(&of_topic[0].partition.topic).is_some_and(|all| covered.count() < *all)
        })
    }

    async fn ask(
        &mut self,
        shard: usize,
        requests: Vec<(TopicPartition, group::Request)>,
    ) -> Result<Vec<Option<group::Reply>>, Problem> {
        let call = |(partition, request)| {
            Request::Group(Box::new(GroupCall { partition, image: self.image.clone(), request }))
        };
        let replies =
            self.shards.submit_to(shard, requests.into_iter().map(call).collect()).await?;
        let answer = |reply| if let Reply::Group(answer) = reply { answer.ok() } else { None };
        let answers: Vec<_> = replies.into_iter().map(answer).collect();
        self.is_complete &= answers.iter().all(Option::is_some);
        Ok(answers)
    }

    fn note_position(&mut self, of: &Listing, lags: &[PartitionLag]) {
        if self.listed == Listed::Behind && self.positions.len() < MOST_PAIRS {
            let pair = (of.group.0.clone(), lags[0].topic.clone());
            let end =
                |it: &PartitionLag| Some((it.partition, self.range(&it.partition)?.1, it.records));
            self.positions.push(Position::new(pair, lags.iter().filter_map(end)));
        }
    }

    fn add_topic(&mut self, of: &Listing, lags: &[PartitionLag]) {
        let sum =
            |value: fn(&PartitionLag) -> u64| lags.iter().map(value).fold(0, u64::saturating_add);
        let (group, topic) = (lags[0].group.clone(), lags[0].topic.clone());
        let committed = sum(|lag| lag.committed.0.unsigned_abs());
        let records = sum(|lag| lag.records);
        self.topics.add(records, TopicLag { group, topic, committed, records });
        self.note_position(of, lags);
    }

    fn add(&mut self, of: &Listing, commits: Vec<Commit>) {
        let group: Arc<str> = shortened(of.group.as_str()).into();
        // Of a partition that is offline nobody knows how much is unread.
        let is_known = commits.iter().all(|commit| self.range(&commit.partition).is_some());
        self.is_complete &= is_known;
        let is_doubtful = commits.iter().any(|commit| self.is_doubtful(commit));
        let is_partial = !is_known || is_doubtful || self.lacks_commit(&commits);
        self.is_partial |= is_partial;
        let has_consumers = of.members > 0 && &*of.protocol_type == "consumer";
        let is_partial = is_partial || (has_consumers && commits.is_empty());
        let (mut lags, waiting) = (Vec::new(), waiting(&commits));
        for Commit { topic, partition, offset: committed, finished, .. } in commits {
            let Some((start, end)) = self.range(&partition) else { continue };
            let next = committed.max(start);
            let is_remote = self.remote.contains_key(&partition);
            let records = u64::try_from(end.0 - committed.0).unwrap_or(0);
            let records = records.saturating_sub(u64::from(finished));
            let (group, seconds) = (group.clone(), (records == 0).then_some(0.0));
            lags.push(PartitionLag {
                group,
                topic,
                partition,
                committed,
                next,
                is_remote,
                is_tiered: self.image.topic_by_id(partition.topic).is_some_and(|it| is_tiered(it)),
                records,
                seconds,
            });
        }
        for of_topic in lags.chunk_by(|a, b| a.partition.topic == b.partition.topic) {
            self.add_topic(of, of_topic);
        }
        let records = lags.iter().map(|lag| lag.records).fold(0, u64::saturating_add);
        self.records = self.records.saturating_add(records);
        let seconds = (is_known && records == 0).then_some(0.0);
        let (group, has_members) = (group.to_string(), of.state != GroupState::Empty);
        let members = of.members as u64;
        let unknown_ages = lags.iter().filter(|lag| lag.records > 0).count() as u64;
        let sum = GroupLag {
            group,
            has_members,
            members,
            records,
            seconds,
            is_partial,
            unknown_ages,
            waiting,
        };
        self.groups.add(records, sum);
        lags.retain(|lag| lag.records > 0 || self.listed == Listed::Largest);
        lags.sort_by_key(|lag| Reverse(lag.records));
        for (rank, lag) in lags.into_iter().enumerate() {
            self.partitions.add((rank == 0 && lag.records > 0, lag.records), lag);
        }
    }
}

/// Whether the offsets of a group are the notes of mirrors or of the scheduler, and show no lag.
fn is_own_group(group: &str) -> bool {
    corelog_core::mirror::is_reserved_group(group) || group == corelog_core::schedule::GROUP
}
