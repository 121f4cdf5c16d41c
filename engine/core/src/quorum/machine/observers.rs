//! The leader's side of observers: their fetches, long polls and progress.

use std::collections::BTreeMap;

use super::node::Context;
use crate::id::{CallId, Instant, Offset, Timestamp};
use crate::io::peer::{MetadataFetch, MetadataFetched, PeerError, SnapshotFetch};
use crate::metadata::record::BrokerId;
use crate::quorum::io::ConnectionId;
use crate::quorum::request::{QuorumDescription, ReplicaProgress, Request, Response};
use crate::quorum::voters::VoterId;

/// Milliseconds that a fetch may wait for records.
const MAX_WAIT_MS: u32 = 30_000;

/// Milliseconds after its last fetch at which an observer is forgotten, as in Kafka.
const OBSERVER_TIMEOUT_MS: u64 = 300_000;

/// Observers that DescribeQuorum lists. Further ones are served all the same.
const MAX_LISTED: usize = 10_000;

/// A fetch at the log end offset.
#[derive(Debug)]
struct Poll {
    call: CallId,
    connection: ConnectionId,
    observer: BrokerId,
    fetch: MetadataFetch,
    deadline: Instant,
}

#[derive(Debug)]
struct Observer {
    progress: ReplicaProgress,
    /// The log end offset at its last fetch.
    leader_end: Offset,
    expires: Instant,
}

/// The observers of one leadership.
#[derive(Debug, Default)]
pub(super) struct Observers {
    polls: Vec<Poll>,
    known: BTreeMap<VoterId, Observer>,
    /// The latest progress of voters, and of controllers that wait to become one.
    pub(super) controllers: Vec<ReplicaProgress>,
}

impl Observers {
    pub(super) fn polls(&self) -> usize {
        self.polls.len()
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.polls.iter().map(|poll| poll.deadline).min()
    }

    pub(super) fn fetch(
        &mut self,
        (call, connection): (CallId, ConnectionId),
        observer: BrokerId,
        fetch: MetadataFetch,
        cx: &mut Context<'_>,
    ) {
        let is_valid =
            fetch.offset >= Offset::ZERO && (0..=fetch.epoch.0).contains(&fetch.last_epoch.0);
        let checked = match is_valid {
            true => cx.node.check_epoch(fetch.epoch),
            false => Err(PeerError::InvalidRequest),
        };
        let result = checked.map(|()| cx.node.log.read(&fetch));
        if let Ok(MetadataFetched::Records(high_watermark, records)) = &result {
            self.note_fetch(VoterId { node: observer, directory: fetch.directory }, &fetch, cx);
            let has_news = !records.is_empty() || fetch.high_watermark < Some(*high_watermark);
            if !has_news && fetch.max_wait_ms > 0 {
                let deadline = cx.now.instant.plus_ms(fetch.max_wait_ms.min(MAX_WAIT_MS).into());
                return self.polls.push(Poll { call, connection, observer, fetch, deadline });
            }
        }
        cx.respond(call, Ok(Response::Fetch(cx.node.as_leader(), result)));
    }

    pub(super) fn fetch_snapshot(call: CallId, fetch: &SnapshotFetch, cx: &mut Context<'_>) {
        let checked = cx.node.check_epoch(fetch.epoch);
        let result = checked.and_then(|()| cx.node.log.read_snapshot(fetch, cx.now.instant));
        cx.respond(call, Ok(Response::FetchSnapshot(cx.node.as_leader(), result)));
    }

    fn note_fetch(&mut self, id: VoterId, fetch: &MetadataFetch, cx: &Context<'_>) {
        let before = self.known.get(&id);
        let (leader_end, now) = (cx.node.log.end().end, cx.now.wall);
        let last_caught_up = match before {
            _ if fetch.offset >= leader_end => now,
            Some(before) if fetch.offset >= before.leader_end => before.progress.last_contact,
            Some(before) => before.progress.last_caught_up,
            None => Timestamp::NONE,
        };
        if before.is_none() {
            self.known.retain(|_, observer| observer.expires > cx.now.instant);
            if id.node.0 < 0 || self.known.len() >= MAX_LISTED {
                return;
            }
        }
        let progress = ReplicaProgress { id, end: fetch.offset, last_contact: now, last_caught_up };
        let expires = cx.now.instant.plus_ms(OBSERVER_TIMEOUT_MS);
        self.known.insert(id, Observer { progress, leader_end, expires });
    }

    /// The log has grown.
    pub(super) fn wake_all(&mut self, cx: &mut Context<'_>) {
        self.complete(|_| true, cx);
    }

    pub(super) fn on_timer(&mut self, cx: &mut Context<'_>) {
        let now = cx.now.instant;
        self.complete(|poll| poll.deadline <= now, cx);
    }

    pub(super) fn on_disconnected(&mut self, connection: ConnectionId, cx: &mut Context<'_>) {
        self.complete(|poll| poll.connection == connection, cx);
    }

    fn complete(&mut self, mut is_done: impl FnMut(&Poll) -> bool, cx: &mut Context<'_>) {
        for poll in self.polls.extract_if(.., |poll| is_done(poll)) {
            let fetched = cx.node.log.read(&poll.fetch);
            cx.respond(poll.call, Ok(Response::Fetch(cx.node.as_leader(), Ok(fetched))));
        }
    }

    /// This node does not lead any more.
    pub(super) fn redirect(self, cx: &mut Context<'_>) {
        for poll in self.polls {
            cx.redirect(poll.call, &Request::Fetch(poll.observer, poll.fetch));
        }
    }

    pub(super) fn describe(&self, cx: &Context<'_>) -> QuorumDescription {
        let (node, now, high_watermark) = (&*cx.node, cx.now.wall, cx.node.log.end().end);
        let progress = |id: VoterId| {
            let (end, time) = match self.controllers.iter().find(|one| one.id == id) {
                known if id == node.own.id => {
                    (known.map_or(high_watermark, |own| own.end.max(high_watermark)), now)
                }
                Some(known) => return *known,
                None => (Offset(-1), Timestamp::NONE),
            };
            ReplicaProgress { id, end, last_contact: time, last_caught_up: time }
        };
        let voters = node.voters.iter().map(|voter| (voter.clone(), progress(voter.id)));
        let is_voter = |id: VoterId| node.voters.iter().any(|voter| voter.id == id);
        let waiting = self.controllers.iter().filter(|one| !is_voter(one.id));
        // The broker of a combined node fetches like any other, under the same node id.
        let controllers = self.controllers.iter().map(|one| one.id.node);
        let controllers = Vec::from_iter(controllers.chain(node.voters.iter().map(|v| v.id.node)));
        let brokers = self.known.values().filter(|one| one.expires > cx.now.instant);
        let brokers = brokers.map(|one| &one.progress);
        let brokers = brokers.filter(|one| !controllers.contains(&one.id.node));
        let mut observers = Vec::from_iter(waiting.chain(brokers).copied());
        observers.sort_by_key(|one| one.id);
        QuorumDescription {
            leader: node.own.id.node,
            epoch: node.leader.epoch,
            high_watermark,
            voters: voters.collect(),
            observers,
            findings: Default::default(),
            autopilot: Default::default(),
        }
    }
}
