//! The quorum as its leader describes it.

use std::thread;
use std::time::{Duration, Instant};

use corelog_core::finding::LEADERLESS;
use corelog_wire::messages::autopilot::AutopilotState;
use corelog_wire::messages::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumResponse, PartitionRequest, ReplicaState, TopicRequest,
};
use corelog_wire::messages::shared::NodeFinding;
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;
use serde::{Serialize, Serializer};

use crate::client::{Connection, address};
use crate::failure::{Failure, check};

/// A healthy follower is heard several times in this many milliseconds.
const SILENT_MS: i64 = 3_000;
/// A follower that has not reached the leader's log end for so long lags.
const LAGGING_MS: i64 = 5_000;
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Quorum {
    pub(super) leader: i32,
    pub(super) epoch: i32,
    pub(super) high_watermark: i64,
    pub(crate) voters: Vec<Replica>,
    pub(crate) observers: Vec<Replica>,
    /// The name of the leader's listener for other voters.
    #[serde(skip)]
    pub(super) listener: Option<String>,
    /// The leader's clock.
    #[serde(skip)]
    pub(super) now: i64,
    #[serde(skip)]
    pub(super) findings: Vec<NodeFinding>,
}

/// A voter or an observer.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Replica {
    pub(crate) id: i32,
    #[serde(serialize_with = "as_text")]
    pub(super) directory_id: Uuid,
    pub(crate) address: Option<String>,
    pub(super) state: State,
    /// Offsets behind the high watermark.
    pub(super) lag: Option<i64>,
    /// Null if this leader has never heard from it.
    pub(super) last_contact_ms_ago: Option<i64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum State {
    Leader,
    #[default]
    Follower,
    Lagging,
    Silent,
}

fn as_text<S: Serializer>(id: &Uuid, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(id)
}

impl Replica {
    pub(super) fn is_healthy(&self) -> bool {
        matches!(self.state, State::Leader | State::Follower)
    }
}

impl Quorum {
    /// Asks the leader, or a broker that forwards to it.
    pub(crate) fn describe(node: &mut Connection) -> Result<Quorum, Failure> {
        Quorum::new(node.call(&request())?)
    }

    /// The same, where a voter is silent unless the leader hears from it from now on. A recent
    /// contact proves nothing: the node may have stopped since, and even have lost its disk.
    pub(super) fn confirmed(node: &mut Connection) -> Result<Quorum, Failure> {
        let first = Quorum::describe(node)?;
        let deadline = Instant::now() + Duration::from_millis(SILENT_MS.unsigned_abs());
        loop {
            let mut quorum = Quorum::describe(node)?;
            if quorum.epoch != first.epoch {
                return Err(Failure::NoQuorum("the leader keeps changing".to_owned()));
            }
            let (elapsed, has_times) = (quorum.now.saturating_sub(first.now), quorum.now >= 0);
            for voter in quorum.voters.iter_mut().filter(|voter| voter.state != State::Leader) {
                if has_times && voter.last_contact_ms_ago.is_none_or(|ago| ago >= elapsed) {
                    voter.state = State::Silent;
                }
            }
            let has_silent = quorum.voters.iter().any(|voter| voter.state == State::Silent);
            if !has_silent || Instant::now() > deadline {
                return Ok(quorum);
            }
            thread::sleep(PAUSE);
        }
    }

    fn new(response: DescribeQuorumResponse) -> Result<Quorum, Failure> {
        let what = || "the quorum cannot be described".to_owned();
        check(response.error_code, response.error_message, what)?;
        let log = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
        let log = log.ok_or_else(|| Failure::NoAnswer { what: what() })?;
        check(log.error_code, log.error_message.clone(), what)?;
        let listener =
            |id: i32| response.nodes.iter().find(|node| node.node_id == id)?.listeners.first();
        // The leader gives the current time for itself. Before Kafka 3.3 all times are -1.
        let now = log.current_voters.iter().map(|one| one.last_fetch_timestamp).max().unwrap_or(-1);
        let replica = |one: &ReplicaState, is_voter: bool| {
            let lag = (one.log_end_offset >= 0)
                .then(|| log.high_watermark.saturating_sub(one.log_end_offset).max(0));
            let ago = |time: i64| (time >= 0).then(|| now.saturating_sub(time).max(0));
            let is_older = |time: i64, ms: i64| now >= 0 && ago(time).is_none_or(|ago| ago > ms);
            let state = if is_voter && one.replica_id == log.leader_id {
                State::Leader
            } else if is_older(one.last_fetch_timestamp, SILENT_MS) {
                State::Silent
            } else if lag != Some(0) && is_older(one.last_caught_up_timestamp, LAGGING_MS) {
                State::Lagging
            } else {
                State::Follower
            };
            let endpoint = listener(one.replica_id).filter(|_| is_voter);
            Replica {
                id: one.replica_id,
                directory_id: one.replica_directory_id,
                address: endpoint.map(|at| address(&at.host, at.port.into())),
                state,
                lag,
                last_contact_ms_ago: ago(one.last_fetch_timestamp),
            }
        };
        let mut voters: Vec<_> = log.current_voters.iter().map(|one| replica(one, true)).collect();
        voters.sort_by_key(|voter| voter.id);
        Ok(Quorum {
            leader: log.leader_id,
            epoch: log.leader_epoch,
            high_watermark: log.high_watermark,
            voters,
            observers: log.observers.iter().map(|one| replica(one, false)).collect(),
            listener: listener(log.leader_id).map(|listener| listener.name.to_string()),
            now,
            findings: response.findings,
        })
    }

    pub(super) fn voter(&self, id: i32) -> Option<&Replica> {
        self.voters.iter().find(|voter| voter.id == id)
    }

    /// Whether a node that is no voter has fetched the metadata log in the last seconds.
    pub(super) fn hears_observer(&self, id: i32) -> bool {
        let is_heard =
            |one: &Replica| one.state != State::Silent && one.last_contact_ms_ago.is_some();
        self.observers.iter().any(|one| one.id == id && is_heard(one))
    }

    /// The number of healthy voters other than this node.
    pub(super) fn healthy_without(&self, id: i32) -> usize {
        self.voters.iter().filter(|voter| voter.id != id && voter.is_healthy()).count()
    }
}

fn request() -> DescribeQuorumRequest {
    let topics = vec![TopicRequest {
        topic_name: Str::from_static("__cluster_metadata"),
        partitions: vec![PartitionRequest { partition_index: 0 }],
    }];
    DescribeQuorumRequest { topics, ..Default::default() }
}

/// The active controller's view of the autopilot. Apache's controllers, earlier releases and
/// single nodes have none.
pub(super) fn autopilot(node: &mut Connection) -> Result<Option<AutopilotState>, Failure> {
    let mut response =
        node.call(&DescribeQuorumRequest { include_autopilot: true, ..request() })?;
    let state = response.autopilot.take();
    Quorum::new(response).map(|_| state)
}

/// Whether this controller has known no leader for longer than a failover takes.
pub(super) fn has_lasting_outage(controller: &mut Connection) -> bool {
    let response = controller.call(&request());
    response.is_ok_and(|response| response.findings.iter().any(|one| one.kind == LEADERLESS))
}

pub(super) fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

#[cfg(test)]
mod tests {
    use corelog_wire::messages::describe_quorum::{PartitionResponse, TopicResponse};

    use super::*;

    #[test]
    fn a_voter_is_judged_by_the_clock_of_its_leader() {
        let replica = |replica_id, log_end_offset, fetched, caught_up| ReplicaState {
            replica_id,
            log_end_offset,
            last_fetch_timestamp: fetched,
            last_caught_up_timestamp: caught_up,
            ..Default::default()
        };
        for (now, follower, expected) in [
            (10_000, replica(2, 7, 9_900, 9_400), (State::Follower, Some(2))),
            (10_000, replica(2, 7, 9_900, 1_000), (State::Lagging, Some(2))),
            (10_000, replica(2, 9, 9_900, 1_000), (State::Follower, Some(0))),
            (10_000, replica(2, 9, 6_000, 6_000), (State::Silent, Some(0))),
            (10_000, replica(2, -1, -1, -1), (State::Silent, None)),
            (-1, replica(2, 12, -1, -1), (State::Follower, Some(0))),
        ] {
            let partitions = vec![PartitionResponse {
                leader_id: 1,
                high_watermark: 9,
                current_voters: vec![follower, replica(1, 9, now, now)],
                ..Default::default()
            }];
            let topics = vec![TopicResponse { partitions, ..Default::default() }];
            let quorum = Quorum::new(DescribeQuorumResponse { topics, ..Default::default() });
            let voters = quorum.expect("described").voters;
            assert_eq!(voters[0].state, State::Leader);
            assert_eq!((voters[1].state, voters[1].lag), expected);
        }
    }
}
