//! Fetch lanes: the followers of a shard, by leader and class. All batches of a response go
//! into this shard's commits, so a lane waits for no other core's disk.
//!
//! - `follower`, `batches`, `untruncated`: the rules of one partition
//! - `members`: performs a follower's steps, and chooses its lane
//! - `lane`, `roster`, `session`: the state of one lane
//! - `requests`, `responses`: its traffic, in bounded pieces; `pace`: the pauses of the autopilot's
//!   copies
//! - `revival`: offline replicas that are fetched again; `old_logs`: the files that they had
//! - `restarts`, `inquiries`, `inquiry`: followers that restart from the object store
//! - `notices`: for the operator; `overdue`: the leaders that do not respond

mod batches;
mod follower;
mod inquiries;
mod inquiry;
mod lane;
mod members;
mod notices;
mod old_logs;
mod overdue;
mod pace;
mod requests;
mod responses;
mod restarts;
mod revival;
mod roster;
mod session;
#[cfg(test)]
mod tests;
mod untruncated;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use crate::finding::{Finding, Findings};
use crate::id::{CallId, EffectId, Instant, ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::followers::FollowerFacts;
use crate::io::message::{Answer, Message, Spent};
use crate::io::remote::RemoteLimits;
use crate::io::setup::ShardSetup;
use crate::io::throttle::Throttle;
use crate::map::Map;
use crate::metadata::record::BrokerId;
use crate::partition::Partitions;
use crate::settings::cluster::{ClusterSettings, ReplicationSettings};
use inquiries::Inquiries;
use lane::{Lane, LaneKey};
use members::Member;
use notices::Notices;
use old_logs::OldLogs;
use pace::Pace;
use revival::Revival;
pub(crate) use revival::is_redundant;
pub(crate) use untruncated::Outlook;

/// Partitions or batches that one step handles: about a millisecond's worth.
const PIECE: usize = if cfg!(test) { 4 } else { 384 };

/// Milliseconds of the first backoff. It doubles up to `replica.fetch.backoff.ms`.
const FIRST_BACKOFF_MS: u64 = 10;

/// Responses in a row without a fetch session that make a finding.
const SESSIONLESS_RESPONSES: u32 = 3;

/// The followers of a shard.
#[derive(Debug)]
pub(crate) struct Lanes {
    settings: ReplicationSettings,
    listener: Arc<str>,
    /// A tree, because growing a large hash map would stall the shard.
    members: BTreeMap<TopicPartition, Member>,
    lanes: BTreeMap<LaneKey, Lane>,
    /// Appends and truncations that are not answered.
    calls: Map<CallId, TopicPartition>,
    /// Answers beyond those that one turn takes in: a commit may hold thousands of partitions.
    answers: VecDeque<(CallId, Answer)>,
    /// Answers taken in during this turn.
    answered: usize,
    /// Members that back off, by the time of their next fetch.
    backoffs: BTreeSet<(Instant, TopicPartition)>,
    /// Members whose log start offset is about to move, by the time of the next check.
    starts: VecDeque<(Instant, TopicPartition)>,
    /// The number of members with each lag above 0.
    lags: BTreeMap<u64, u32>,
    throttle: Throttle,
    pace: Pace,
    revival: Revival,
    old_logs: OldLogs,
    /// The followers that ask the store for a restart state.
    restarts: Inquiries,
    remote: Option<RemoteLimits>,
    notices: Notices,
    facts: FollowerFacts,
    /// The leaders that shard 0 knows to be overdue.
    overdue: BTreeSet<BrokerId>,
    /// When a lane can continue.
    due: Option<Instant>,
    /// The lane that has read last in a tick.
    last_read: Option<LaneKey>,
    is_stopped: bool,
}

impl Lanes {
    pub(crate) fn new(setup: &ShardSetup) -> Lanes {
        let single = || Arc::new(ClusterSettings::new(Vec::new()));
        let cluster = setup.limits.cluster.clone().unwrap_or_else(single);
        Lanes {
            settings: cluster.replication,
            listener: cluster.inter_broker_listener.clone(),
            members: BTreeMap::new(),
            lanes: BTreeMap::new(),
            calls: Map::default(),
            answers: VecDeque::new(),
            answered: 0,
            backoffs: BTreeSet::new(),
            starts: VecDeque::new(),
            lags: BTreeMap::new(),
            throttle: Throttle::new(
                "follower.replication.throttled.rate",
                "follower.replication.throttled.replicas",
                Message::FollowerThrottle,
            ),
            pace: Pace::new(),
            revival: Revival::new(setup),
            old_logs: OldLogs::new(setup),
            restarts: Inquiries::default(),
            remote: setup.limits.remote,
            notices: Notices::default(),
            facts: FollowerFacts::default(),
            overdue: BTreeSet::new(),
            due: None,
            last_read: None,
            is_stopped: false,
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let times = [
            self.due,
            (!self.answers.is_empty()).then(Instant::default),
            self.backoffs.first().map(|(at, _)| *at),
            self.starts.front().map(|(at, _)| *at),
            self.throttle.next_deadline(),
            self.pace.next_deadline(),
            self.revival.next_deadline(),
            self.old_logs.next_deadline(),
            self.notices.next_deadline(),
        ];
        times.into_iter().flatten().min().filter(|_| !self.is_stopped)
    }

    pub(crate) fn awaits_peer(&self, id: EffectId) -> bool {
        self.lanes.values().any(|lane| lane.request() == Some(id))
    }

    pub(crate) fn awaits(&self, call: CallId) -> bool {
        self.calls.contains_key(&call)
    }

    /// Another shard has fetched bytes of throttled replicas.
    pub(crate) fn on_throttled(&mut self, from: ShardId, spent: Spent, cx: &Context<'_>) {
        self.throttle.on_spent(from, spent, cx);
    }

    /// Another shard has copied for the autopilot.
    pub(crate) fn on_paced(&mut self, from: ShardId, spent: Spent, cx: &Context<'_>) {
        self.pace.on_spent(from, spent, cx);
    }

    pub(crate) fn on_tick(&mut self, partitions: &mut Partitions, cx: &mut Context<'_>) {
        if self.is_stopped {
            return;
        }
        self.take_answers(partitions, cx);
        self.end_backoffs(partitions, cx);
        self.check_starts(partitions, cx);
        self.read_next(partitions, cx);
        self.revival.on_tick(&mut self.old_logs, partitions, cx);
        self.old_logs.on_tick(partitions, cx);
        self.throttle.on_tick(cx);
        self.pace.on_tick(cx);
        self.notices.on_tick(cx);
    }

    /// Whether a replica is being copied again. No other shard could finish that.
    pub(crate) fn is_replacing(&self, partition: TopicPartition) -> bool {
        self.revival.is_rebuilding(partition) || self.old_logs.contains(partition)
    }

    pub(crate) fn revival(&self) -> &Revival {
        &self.revival
    }

    pub(crate) fn revival_mut(&mut self) -> &mut Revival {
        &mut self.revival
    }

    /// The broker stops: no more requests, appends or truncations begin.
    pub(crate) fn stop(&mut self) {
        self.is_stopped = true;
    }

    /// Whether any follower lacks committed records.
    pub(crate) fn is_catching_up(&self) -> bool {
        !self.lags.is_empty()
    }

    pub(crate) fn facts(&self) -> FollowerFacts {
        let failing = self.lanes.iter().filter(|(_, lane)| lane.failures > 1);
        let leaders: BTreeSet<_> = failing.map(|(key, _)| key.leader).collect();
        FollowerFacts {
            partitions: self.members.len() as u64,
            max_lag: self.lags.last_key_value().map_or(0, |(lag, _)| *lag),
            unreachable_leaders: leaders.len() as u64,
            ..self.facts
        }
    }

    /// Names the leaders that grant no fetch session, and the replicas that wait for the store.
    pub(crate) fn add_findings(&self, findings: &mut Findings, shard: ShardId) {
        self.restarts.add_findings("the follower cannot restart from the store", findings);
        self.old_logs.inquiries().add_findings("the replica keeps its old log", findings);
        let refused = self.lanes.iter().filter(|(_, lane)| {
            lane.sessionless >= SESSIONLESS_RESPONSES && !lane.roster.is_empty()
        });
        for leader in BTreeSet::from_iter(refused.map(|(key, _)| key.leader.0)) {
            let problem = format!(
                "broker {leader} has no room for a fetch session of the followers on shard {}, so \
                 every fetch reads all their partitions",
                shard.0
            );
            let remedy = format!(
                "raise memory.per.core on broker {leader}, or \
                 max.incremental.fetch.session.cache.slots if it runs Apache Kafka"
            );
            findings.add(Finding::fault("fetch_session_refused", problem, remedy));
        }
    }

    fn lane(&mut self, key: LaneKey) -> &mut Lane {
        self.lanes.entry(key).or_default()
    }

    /// Milliseconds to wait after so many earlier failures.
    fn backoff_ms(&self, failures: u32) -> u64 {
        let doubled = FIRST_BACKOFF_MS << failures.min(20);
        doubled.min(self.settings.fetch_backoff_ms).max(1)
    }
}
