//! The safety checks. They see every event and effect of each machine, every frame between
//! controllers, and the durable contents of each disk.
//!
//! - `history`: the committed log of one quorum
//! - `events`, `effects`: the inputs and outputs of the machines
//! - `frames`: the promises of the consensus protocol

mod effects;
mod events;
mod frames;
mod history;

use std::collections::BTreeMap;

use corelog_core::id::{CallId, LeaderEpoch, Offset};
use corelog_core::quorum::forming::QuorumId;
use corelog_core::quorum::request::Leader;
use corelog_core::quorum::voters::{VoterId, VoterSet};
use corelog_quorum::store::Summary;
pub(crate) use history::History;

use crate::counters::Path;
use crate::rollback::Forgotten;
use crate::runtime::ProcessId;
use crate::world::{Host, World};

#[derive(Default)]
pub(crate) struct Audit {
    /// The quorum that has committed the first batch, or that was recovered from it.
    pub(crate) quorum: Option<QuorumId>,
    /// The quorum that has lost its majority.
    pub(crate) retired: Option<QuorumId>,
    /// Whether a node may be in another quorum than the cluster's.
    pub(crate) may_have_strays: bool,
    /// Whether the leader has no reason to lose its leadership.
    pub(crate) forbids_elections: bool,
    pub(crate) forgotten: Vec<Forgotten>,
    histories: BTreeMap<QuorumId, History>,
    controllers: BTreeMap<ProcessId, Controller>,
    /// The node that has sent entries or heartbeats in each term.
    senders: BTreeMap<(QuorumId, u64), VoterId>,
    /// The voters of that node at its latest request.
    effective: BTreeMap<(QuorumId, u64), Vec<Vec<VoterId>>>,
    /// The candidate that each voter has elected in each term.
    votes: BTreeMap<(QuorumId, u64, VoterId), VoterId>,
}

/// The inputs that the machine of one process has got.
#[derive(Default)]
pub(crate) struct Controller {
    pub(crate) quorum: Option<QuorumId>,
    pub(crate) end: Offset,
    pub(crate) voters: VoterSet,
    /// Its highest epoch, and the leader that it follows.
    epoch: LeaderEpoch,
    pub(crate) followed: Option<Leader>,
    leads: bool,
    is_active: bool,
    /// The arrival of each request that has no response yet.
    pub(crate) calls: BTreeMap<CallId, u64>,
}

impl Audit {
    /// The log of the cluster's quorum.
    pub(crate) fn history(&self) -> Option<&History> {
        self.histories.get(&self.quorum?)
    }

    fn history_of(&mut self, process: ProcessId) -> (&mut Controller, &mut History) {
        let controller = self.controllers.entry(process).or_default();
        let history = controller.quorum.and_then(|quorum| self.histories.get_mut(&quorum));
        (controller, history.expect("a controller installs a snapshot first"))
    }
}

impl World {
    /// A process has loaded its directory.
    pub(crate) fn audit_start(&mut self, process: ProcessId, loaded: &Summary) {
        self.audit.controllers.insert(process, Controller::default());
        if self.machine(self.processes[process].host).recovers.is_some() {
            self.audit.quorum = loaded.quorum;
        }
        if loaded.memberships.last().is_some_and(|last| last.voters.len() > 1) {
            self.count(Path::JointAtStart);
        }
    }

    /// The machine of a host's running process.
    pub(crate) fn controller(&self, host: Host) -> Option<&Controller> {
        self.audit.controllers.get(&self.machines[&host].process?)
    }

    /// The active controller of the highest epoch that has had a leader.
    pub(crate) fn active(&self) -> Option<Host> {
        let (epoch, (process, _)) = self.audit.history()?.leaders.last_key_value()?;
        let (controller, process) = (&self.audit.controllers[process], &self.processes[*process]);
        let is_active = process.is_alive && controller.is_active && controller.epoch == *epoch;
        is_active.then_some(process.host)
    }
}
