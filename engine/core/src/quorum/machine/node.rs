//! The state that every voter has, and the context of one step.

use std::sync::Arc;

use bytes::Bytes;

use super::log::Log;
use super::probes::Probes;
use crate::autopilot::slow::Judge;
use crate::file::SnapshotId;
use crate::id::{CallId, Instant, LeaderEpoch, Now};
use crate::io::peer::PeerError;
use crate::metadata::Image;
use crate::metadata::record::BrokerId;
use crate::quorum::io::Effect;
use crate::quorum::notice::ControllerNotice;
use crate::quorum::partitions::Shrinks;
use crate::quorum::request::{ControllerCounters, Leader, Refused, Request, Response};
use crate::quorum::voters::{Voter, VoterSet};
use crate::settings::controller::ControllerSettings;

/// The state that outlasts a leadership.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) own: Voter,
    pub(super) incarnation: [u8; 16],
    /// The committed metadata.
    pub(super) image: Arc<Image>,
    pub(super) log: Log,
    pub(super) voters: VoterSet,
    /// It never names this node.
    pub(super) leader: Leader,
    /// Since when this node neither leads nor knows a leader.
    pub(super) leaderless_since: Option<Instant>,
    /// The latest leader that this node has known, which may be itself.
    last_leader: Option<(LeaderEpoch, BrokerId)>,
    pub(super) last_commit: Instant,
    pub(super) probes: Probes,
    pub(super) shrinks: Shrinks,
    pub(super) judge: Judge,
    /// Whether an [`Effect::ChangeVoters`] is in flight.
    pub(super) is_changing_voters: bool,
    /// The number of the last [`Effect::Plan`]. A leadership can recur in one epoch.
    pub(super) rounds: u64,
    pub(super) counters: ControllerCounters,
    pub(super) has_failed: bool,
}

/// The surroundings of one step.
pub(super) struct Context<'a> {
    pub(super) now: Now,
    pub(super) settings: &'a ControllerSettings,
    pub(super) node: &'a mut Node,
    pub(super) effects: &'a mut Vec<Effect>,
}

impl Node {
    pub(super) fn new(own: Voter, incarnation: [u8; 16], settings: &ControllerSettings) -> Node {
        Node {
            own,
            incarnation,
            image: Arc::default(),
            log: Log::default(),
            voters: Arc::new([]),
            leader: Leader { epoch: LeaderEpoch(0), voter: None },
            last_leader: None,
            last_commit: Instant::default(),
            probes: Probes::default(),
            shrinks: Shrinks::default(),
            judge: Judge::new(settings.slow_patience_ms),
            is_changing_voters: false,
            rounds: 0,
            counters: ControllerCounters::default(),
            leaderless_since: None,
            has_failed: false,
        }
    }

    pub(super) fn install(&mut self, id: SnapshotId, bytes: Bytes, image: Arc<Image>, now: Now) {
        assert_eq!(image.version().cast_signed(), id.end.0, "the image of the snapshot {id}");
        self.log.install(id, bytes, now.instant);
        self.probes.follow(&image, now.instant);
        self.image = image;
        self.leader.epoch = self.leader.epoch.max(id.epoch);
    }

    pub(super) fn follow(&mut self, mut leader: Leader) {
        leader.voter.take_if(|voter| voter.id == self.own.id);
        if let Some(voter) = &leader.voter {
            self.note_leader(leader.epoch, voter.id.node);
        }
        self.leader = leader;
    }

    /// Returns the previous leader, if that was another node.
    pub(super) fn lead(&mut self, epoch: LeaderEpoch) -> Option<BrokerId> {
        let previous = self.last_leader.map(|(_, node)| node);
        self.note_leader(epoch, self.own.id.node);
        self.leader = Leader { epoch, voter: None };
        previous.filter(|node| *node != self.own.id.node)
    }

    fn note_leader(&mut self, epoch: LeaderEpoch, node: BrokerId) {
        let is_new = self.last_leader.replace((epoch, node)) != Some((epoch, node));
        self.counters.leader_changes += u64::from(is_new);
    }

    /// The leader as the active controller names it.
    pub(super) fn as_leader(&self) -> Leader {
        Leader { epoch: self.leader.epoch, voter: Some(self.own.clone()) }
    }

    /// Compares the epoch of an observer's request with the quorum's.
    pub(super) fn check_epoch(&self, epoch: LeaderEpoch) -> Result<(), PeerError> {
        match epoch {
            _ if epoch < self.leader.epoch => Err(PeerError::FencedLeaderEpoch),
            _ if epoch > self.leader.epoch => Err(PeerError::UnknownLeaderEpoch),
            _ => Ok(()),
        }
    }
}

impl Context<'_> {
    pub(super) fn respond(&mut self, call: CallId, response: Result<Response, Refused>) {
        self.effects.push(Effect::Respond(call, response));
    }

    pub(super) fn notice(&mut self, notice: ControllerNotice) {
        self.effects.push(Effect::Notice(notice));
    }

    /// Refuses a request that only the active controller serves.
    pub(super) fn redirect(&mut self, call: CallId, request: &Request) {
        let leader = self.node.leader.clone();
        let has_leader = leader.voter.is_some();
        let error = |epoch| match self.node.check_epoch(epoch) {
            // Any other error keeps a Java broker at a leader that is cut off from its quorum.
            _ if !has_leader => PeerError::BrokerNotAvailable,
            Ok(()) => PeerError::NotLeaderOrFollower,
            Err(error) => error,
        };
        // Without a leader, an epoch below its own makes a Java broker retry without a backoff.
        let floor = |epoch| if has_leader { leader.epoch } else { leader.epoch.max(epoch) };
        let leader = |epoch| Leader { epoch: floor(epoch), voter: leader.voter.clone() };
        let response = match request {
            Request::Fetch(_, fetch) => {
                Ok(Response::Fetch(leader(fetch.epoch), Err(error(fetch.epoch))))
            }
            Request::FetchSnapshot(fetch) => {
                Ok(Response::FetchSnapshot(leader(fetch.epoch), Err(error(fetch.epoch))))
            }
            _ => Err(PeerError::NotController.into()),
        };
        self.respond(call, response);
    }
}
