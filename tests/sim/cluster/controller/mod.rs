//! A model of Kafka's controller quorum. It has one log and at most one active controller, which
//! decides against its newest state and responds when the records are committed.

mod admin;
mod brokers;
mod log;
mod partitions;
mod records;
mod state;

use std::collections::BTreeMap;

use bytes::Bytes;
use corelog_core::file::SnapshotId;
use corelog_core::id::{LeaderEpoch, Offset, ProducerId};
use corelog_core::io::peer::{PeerError, PeerFailure, PeerRequest, PeerResponse};
use corelog_core::metadata::record::BrokerId;

pub(super) use self::admin::Admin;
use self::brokers::Session;
pub(super) use self::log::Batch;
use self::log::Poll;
pub(super) use self::state::{Partition, Registration, Source, State};
use super::network::{CallId, PeerResult};
use crate::sim::rng::Rng;

/// The settings of the controllers.
#[derive(Clone, Debug)]
pub(super) struct Settings {
    pub(super) voters: Vec<BrokerId>,
    pub(super) has_elr: bool,
    pub(super) session_us: u64,
    /// The longest time to a commit.
    pub(super) commit_us: u64,
    /// The time without a batch after which a no-op is appended.
    pub(super) idle_us: u64,
    /// Records between two snapshots.
    pub(super) snapshot_records: i64,
    /// Snapshots that are kept.
    pub(super) snapshots: usize,
    pub(super) producer_id_block: u32,
}

/// The quorum.
#[derive(Debug)]
pub(super) struct Controller {
    settings: Settings,
    rng: Rng,
    now: u64,
    active: Option<BrokerId>,
    epoch: LeaderEpoch,
    /// All batches, also those below the log start, which only the audit reads.
    log: Vec<Batch>,
    /// The number of committed batches.
    committed: usize,
    unflushed: Vec<Bytes>,
    snapshots: Vec<(SnapshotId, Bytes)>,
    /// The metadata after the last written record.
    state: State,
    sessions: BTreeMap<BrokerId, Session>,
    sealed: Vec<Admin>,
    polls: Vec<Poll>,
    /// Responses that wait until the log is committed up to an offset.
    deferred: Vec<(Offset, CallId, PeerResult)>,
    /// Responses for the network to take.
    pub(super) responses: Vec<(CallId, PeerResult)>,
    commit_at: Option<u64>,
    elect_at: Option<u64>,
    no_op_at: u64,
    /// When [`Controller::tick`] is due.
    pub(super) deadline: u64,
}

impl Controller {
    /// A quorum that has committed its bootstrap transaction.
    pub(super) fn new(settings: Settings, rng: Rng) -> Controller {
        let mut features = vec![("metadata.version", 30), ("group.version", 1)];
        features.push(("transaction.version", 2));
        features.extend(settings.has_elr.then_some((state::ELR_VERSION, 1)));
        let mut controller = Controller {
            settings,
            rng,
            now: 0,
            active: None,
            epoch: LeaderEpoch(1),
            log: Vec::new(),
            committed: 0,
            unflushed: Vec::new(),
            snapshots: Vec::new(),
            state: State::default(),
            sessions: BTreeMap::new(),
            sealed: Vec::new(),
            polls: Vec::new(),
            deferred: Vec::new(),
            responses: Vec::new(),
            commit_at: None,
            elect_at: None,
            no_op_at: 0,
            deadline: 0,
        };
        controller.activate();
        controller.write(records::BEGIN_TRANSACTION);
        features.iter().for_each(|feature| controller.write(records::feature(*feature)));
        controller.flush();
        controller.write(records::END_TRANSACTION);
        controller.state.features = features;
        controller.flush();
        (controller.committed, controller.commit_at) = (controller.log.len(), None);
        controller
    }

    /// Whether no change waits for its commit.
    pub(super) fn is_settled(&self) -> bool {
        self.active.is_some() && self.committed == self.log.len()
    }

    pub(super) fn tick(&mut self, now: u64) {
        self.now = now;
        if self.elect_at.is_some_and(|at| at <= now) {
            self.activate();
        }
        if self.commit_at.is_some_and(|at| at <= now) {
            self.commit();
        }
        if self.active.is_some() {
            self.expire_sessions();
            if self.no_op_at <= now {
                self.append_no_op();
            }
        }
        self.serve_polls();
        self.update_deadline();
    }

    fn update_deadline(&mut self) {
        let timers = [self.elect_at, self.commit_at, self.active.map(|_| self.no_op_at)];
        let sessions = self.sessions.values().map(|session| session.expires);
        let polls = self.polls.iter().map(|poll| poll.deadline);
        let all = timers.into_iter().flatten().chain(sessions).chain(polls);
        self.deadline = all.min().expect("a controller is active, or will be elected");
    }

    /// Takes a request of broker `from` to controller `to`.
    pub(super) fn serve(
        &mut self,
        now: u64,
        call: CallId,
        (from, to): (BrokerId, BrokerId),
        request: &PeerRequest,
    ) {
        self.now = now;
        let response = match request {
            PeerRequest::FetchMetadata(fetch) => match self.check_leader(to, fetch.epoch) {
                Ok(()) => {
                    let deadline = now + u64::from(fetch.max_wait_ms) * 1000;
                    self.polls.push(Poll { call, fetch: *fetch, deadline });
                    None
                }
                Err(error) => Some(Ok(PeerResponse::FetchMetadata(self.leader(), Err(error)))),
            },
            PeerRequest::FetchSnapshot(fetch) => {
                match self.check_leader(to, fetch.epoch).and_then(|()| self.read_snapshot(fetch)) {
                    // Kafka 4.3.1 fails to encode a partition's error.
                    Err(_) if self.rng.one_in(2) => Some(Err(PeerError::UnknownServerError)),
                    piece => Some(Ok(PeerResponse::FetchSnapshot(self.leader(), piece))),
                }
            }
            _ if self.active != Some(to) => Some(Err(PeerError::NotController)),
            _ => {
                let response = self.decide(from, request);
                self.flush();
                if self.is_settled() {
                    Some(response)
                } else {
                    let response = response.map_err(PeerFailure::Refused);
                    self.deferred.push((self.log_end(), call, response));
                    None
                }
            }
        };
        self.responses.extend(response.map(|one| (call, one.map_err(PeerFailure::Refused))));
        self.tick(now);
    }

    fn decide(&mut self, from: BrokerId, request: &PeerRequest) -> Result<PeerResponse, PeerError> {
        Ok(match request {
            PeerRequest::Register(request) => PeerResponse::Register(self.register(from, request)?),
            PeerRequest::Heartbeat(beat) => PeerResponse::Heartbeat(self.heartbeat(from, beat)?),
            PeerRequest::AlterPartition(epoch, changes) => {
                self.check_epoch(from, *epoch)?;
                let results =
                    changes.iter().map(|one| (one.partition, self.alter_partition(from, one)));
                PeerResponse::AlterPartition(results.collect())
            }
            PeerRequest::AllocateProducerIds(epoch) => {
                self.check_epoch(from, *epoch)?;
                let (first, len) = (self.state.next_producer_id, self.settings.producer_id_block);
                self.state.next_producer_id += i64::from(len);
                self.write(records::producer_ids(from, *epoch, self.state.next_producer_id));
                PeerResponse::AllocateProducerIds(ProducerId(first), len)
            }
            PeerRequest::AssignDirectories(epoch, all) => {
                self.check_epoch(from, *epoch)?;
                let results =
                    all.iter().map(|(id, to)| (*id, self.assign_directory(from, *id, *to)));
                PeerResponse::AssignDirectories(results.collect())
            }
            PeerRequest::Envelope(envelope) => PeerResponse::Envelope(self.open(&envelope.request)),
            other => panic!("broker {} sends {other:?} to a controller", from.0),
        })
    }
}
