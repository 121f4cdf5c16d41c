//! An operator who changes the voters and the drained node, and replaces lost voters if they are
//! told not to rejoin by themselves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use corelog_core::metadata::Command;
use corelog_core::metadata::command::{AlterConfigs, Alteration, Configured, Mode};
use corelog_core::metadata::record::DirectoryId;
use corelog_core::quorum::request::{Request, VoterChange};
use corelog_core::quorum::voters::{Voter, VoterId};
use corelog_core::settings::controller::DRAINED_NODES;

use crate::client::{ADMIN_HOST, Session};
use crate::machine::{Machine, node_id};
use crate::plan::{Plan, Start};
use crate::runtime::{sleep, spawn};
use crate::world::{Host, World, world};

/// The state that the operator works towards.
pub(crate) struct Intent {
    pub(crate) voters: BTreeSet<Host>,
    pub(crate) drained: Option<Host>,
    /// The intact voters whose removal has been requested, and so may happen at any later time.
    pub(crate) removed: BTreeSet<VoterId>,
    /// The directories that faults may still destroy.
    pub(crate) losses: u32,
    pub(crate) is_busy: bool,
}

impl Intent {
    pub(crate) fn new(plan: &Plan) -> Intent {
        let (voters, removed) = ((1..=plan.voters).collect(), BTreeSet::new());
        Intent { voters, drained: None, removed, losses: 2, is_busy: false }
    }
}

#[derive(Debug)]
pub(crate) enum Task {
    /// Deletes the directories of the nodes that are in another quorum. All stop together, or one
    /// could still receive the foundation of a quorum that has lost its majority.
    Wipe(Vec<Host>),
    Add(Host),
    Remove(VoterId),
    AwaitReturn,
    /// Restarts a node with the current addresses in its settings.
    ListAll(Host),
    Drain(Option<Host>),
}

impl World {
    pub(crate) fn start_operator(&mut self) {
        spawn(self.new_process(ADMIN_HOST), operate());
    }

    /// Deletes the quorum directory, or the whole disk.
    pub(crate) fn wipe(&mut self, host: Host, is_whole: bool) {
        self.kill(host);
        self.note("wipe", &[host.into(), is_whole.into()], &());
        let (is_formatted, down_us) = (self.plan.start != Start::Unformatted, self.some_units(3));
        let machine = self.machine(host);
        (machine.directory, machine.is_damaged, machine.recovers) = (None, false, None);
        if is_whole {
            (machine.meta, machine.needs_format) = (None, is_formatted);
        }
        self.start_after(host, down_us);
    }

    /// Whether a node is in a quorum that is not the cluster's, or whose foundation nobody has.
    fn is_stray(&mut self, host: Host) -> bool {
        let Some(own) = self.stored(host).filter(|_| self.machines[&host].recovers.is_none())
        else {
            return false;
        };
        let all = Vec::from_iter(self.plan.hosts().flat_map(|host| self.stored(host)));
        let quorum = self.audit.quorum.or(own.quorum);
        let Some(founded) = all.iter().find(|it| it.quorum == quorum && it.snapshot.is_some())
        else {
            return own.quorum.is_some() && self.audit.quorum.is_none();
        };
        let known = self.machines[&host].node.as_ref().and_then(|node| node.client().cluster_id());
        own.quorum.is_some_and(|own| Some(own) != quorum)
            || known.is_some() && known != founded.cluster_id
    }

    /// Whether a node has no way to find the quorum. Its settings have no voter's current address,
    /// and the leader's call does not reach the node, or might be another cluster's.
    fn is_stranded(&self, host: Host, voters: &[Voter]) -> bool {
        let Machine { node: Some(node), listed, .. } = &self.machines[&host] else { return false };
        !voters.iter().any(|voter| match voter.id.node.0 as Host {
            own if own == host => {
                voter.endpoints[0].1 == self.address(host) && node.client().cluster_id().is_some()
            }
            other => self.is_intact(voter.id) && listed.contains(&self.address(other)),
        })
    }

    pub(crate) fn next_task(&mut self) -> Option<Task> {
        let suspects =
            self.plan.hosts().filter(|host| self.audit.may_have_strays && self.is_stray(*host));
        let strays = Vec::from_iter(suspects);
        if !strays.is_empty() {
            return Some(Task::Wipe(strays));
        }
        let history = self.audit.history().filter(|_| self.audit.quorum != self.audit.retired)?;
        let voters = || history.voters.iter().map(|voter| voter.id);
        let host_of = |id: VoterId| id.node.0 as Host;
        let is_missing = |host: &&Host| voters().all(|id| host_of(id) != **host);
        let is_unwanted = |id: &VoterId| !self.intent.voters.contains(&host_of(*id));
        let drained = history.image().broker_configs(None).get(DRAINED_NODES).cloned();
        let is_drained = drained == self.intent.drained.map(|host| host.to_string());
        let replace = |id: VoterId| match self.plan.auto_join {
            Some(false) => Task::Remove(id),
            _ if self.is_stranded(host_of(id), &history.voters) => Task::ListAll(host_of(id)),
            _ => Task::AwaitReturn,
        };
        (voters().find(|id| !self.is_intact(*id)).map(replace))
            .or(self.intent.voters.iter().find(is_missing).copied().map(Task::Add))
            .or(voters().find(is_unwanted).map(Task::Remove))
            .or((!is_drained).then_some(Task::Drain(self.intent.drained)))
    }

    /// Begins the next task, and returns its request if it has one.
    fn begin_task(&mut self) -> Option<Request> {
        let task = self.next_task()?;
        self.note("operator", &[ADMIN_HOST.into()], &task);
        let timeout_ms = self.rng.pick(&[1, 30, 30, 30]) * self.plan.unit / 10_000;
        let change = match task {
            Task::Wipe(hosts) => {
                hosts.into_iter().for_each(|host| self.wipe(host, self.audit.retired.is_none()));
                return None;
            }
            Task::Add(host) => {
                let id = VoterId { node: node_id(host), directory: DirectoryId([0; 16]) };
                let id = self.identity(host).filter(|_| self.rng.one_in(2)).unwrap_or(id);
                VoterChange::Add(Voter {
                    id,
                    endpoints: vec![("CONTROLLER".into(), self.address(host))],
                })
            }
            Task::Remove(id) => {
                self.intent.removed.insert(id);
                VoterChange::Remove(id)
            }
            Task::AwaitReturn => return None,
            Task::ListAll(host) => {
                self.machine(host).lists_all = true;
                self.kill(host);
                self.start_after(host, 1);
                return None;
            }
            Task::Drain(host) => return self.drain(host),
        };
        Some(Request::ChangeVoters(change, timeout_ms))
    }

    fn drain(&self, host: Option<Host>) -> Option<Request> {
        let from = self.audit.history()?.image().broker_configs(None);
        let mut to = BTreeMap::clone(&from);
        to.remove(DRAINED_NODES);
        to.extend(host.map(|host| (DRAINED_NODES.to_owned(), host.to_string())));
        let alterations = vec![Alteration { of: Configured::Broker(None), from, to: Arc::new(to) }];
        let command = AlterConfigs { alterations, mode: Mode::Apply, max_groups: 0 };
        Some(Request::Admin(Command::AlterConfigs(command)))
    }
}

async fn operate() {
    let mut session = Session::default();
    loop {
        sleep(world(|w| w.rng.within(w.plan.unit / 10..=w.plan.unit / 2))).await;
        if let Some(request) = world(World::begin_task) {
            world(|w| w.intent.is_busy = true);
            drop(session.call(request, 4).await);
            world(|w| w.intent.is_busy = false);
        }
    }
}
