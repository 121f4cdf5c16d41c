//! The faults of Corelog's controllers, and the operator's changes of the quorum.

use std::collections::BTreeMap;

use corelog_core::id::{CallId, Offset, Timestamp};
use corelog_core::metadata::record::BrokerId;
use corelog_core::quorum::QuorumController;
use corelog_core::quorum::foundation::{Foundation, QuorumSnapshot};
use corelog_core::quorum::io::Event;
use corelog_core::quorum::request::{ReplicaProgress, Request, VoterChange};

use super::{Due, Output, Process, Quorum, Stored};
use crate::sim::cluster::Path;
use crate::sim::world::env::Env;
use crate::sim::world::node::WALL;

/// A kind of fault of the quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QuorumFault {
    /// One controller is killed, or loses power.
    Crash,
    Pause,
    /// The leader's lease lapses, and it stays the leader.
    LapsedLease,
    /// A voter is removed, or added again.
    VoterChange,
    /// The leader becomes the survivor of a lost quorum, though it has missed no record.
    Recovery,
}

impl QuorumFault {
    pub(crate) const ALL: [QuorumFault; 5] = [
        QuorumFault::Crash,
        QuorumFault::Pause,
        QuorumFault::LapsedLease,
        QuorumFault::VoterChange,
        QuorumFault::Recovery,
    ];
}

impl Quorum {
    pub(crate) fn inject(&mut self, env: &mut Env, fault: QuorumFault, lasts: u64) {
        let any = self.rng.below(self.nodes.len() as u64) as usize;
        let node = self.leader.filter(|_| self.rng.one_in(2)).unwrap_or(any);
        match fault {
            QuorumFault::Crash => {
                let kernel_runs = self.rng.one_in(2);
                self.crash(env, node, kernel_runs);
                self.at(env.now + lasts, Due::Start(node));
            }
            QuorumFault::Pause => self.pause(env, node, lasts),
            QuorumFault::LapsedLease => {
                self.lapsed_until = self.lapsed_until.max(env.now + lasts / 8);
                self.reconsider(env);
                if let Some(leader) = self.leader {
                    self.at(self.lapsed_until, Due::Commit);
                    self.at(self.lapsed_until, Due::Sync(leader));
                }
            }
            QuorumFault::VoterChange => self.toggle_voter(env, any),
            QuorumFault::Recovery => self.recover(env),
        }
    }

    /// The followers elect another leader, which the present one may not learn for a while.
    pub(crate) fn cut_off_leader(&mut self, env: &mut Env, election_us: u64) {
        if let Some(leader) = self.leader {
            let until = env.now + self.rng.spread(100..=4 * election_us);
            self.process(leader).cut_off_until = until;
            self.at(until, Due::Sync(leader));
            self.depose(env, election_us, None);
        }
    }

    /// The controller that runs in the process of a broker, if any does.
    fn combined_with(&self, broker: BrokerId) -> Option<usize> {
        self.nodes.iter().position(|node| node.voter.id.node == broker)
    }

    pub(crate) fn on_broker_started(&mut self, env: &mut Env, broker: BrokerId) {
        self.combined_with(broker).into_iter().for_each(|node| self.start(env, node));
    }

    pub(crate) fn on_broker_ended(&mut self, env: &mut Env, broker: BrokerId, kernel_runs: bool) {
        self.combined_with(broker).into_iter().for_each(|node| self.crash(env, node, kernel_runs));
    }

    pub(crate) fn on_broker_paused(&mut self, env: &mut Env, broker: BrokerId, lasts: u64) {
        self.combined_with(broker).into_iter().for_each(|node| self.pause(env, node, lasts));
    }

    pub(crate) fn cut_power(&mut self, env: &mut Env) {
        for node in 0..self.nodes.len() {
            self.crash(env, node, false);
            self.soon(env, 2_000_000, Due::Start(node));
        }
    }

    pub(crate) fn heal(&mut self, env: &mut Env) {
        (self.settings.refusals, self.settings.lag_us, self.lapsed_until) = (0, 5_000, 0);
        for node in 0..self.nodes.len() {
            self.start(env, node);
            self.process(node).cut_off_until = 0;
            self.resume(env, node);
        }
    }

    pub(super) fn start(&mut self, env: &mut Env, node: usize) {
        if self.nodes[node].process.is_some() {
            return;
        }
        let (voter, stored) = (self.nodes[node].voter.clone(), self.nodes[node].stored.clone());
        self.nodes[node].process = Some(Process {
            machine: QuorumController::new(voter, self.rng.id(), self.settings.machine.clone()),
            deadline: u64::MAX,
            delivered: 0,
            leading: None,
            following: None,
            was_refused: false,
            has_sync_due: false,
            cut_off_until: 0,
            unread: None,
            open: BTreeMap::new(),
            last_call: CallId(0),
            change: None,
        });
        self.install(env, node, stored);
        self.soon(env, self.settings.lag_us, Due::Sync(node));
        self.reconsider(env);
    }

    fn crash(&mut self, env: &mut Env, node: usize, kernel_runs: bool) {
        let Some(process) = self.nodes[node].process.take() else { return };
        env.trace.note(env.now, "crash", &[node as u64], &kernel_runs);
        self.nodes[node].start += 1;
        let calls = process.open.values().filter_map(|open| open.call);
        self.output.extend(calls.filter(|_| kernel_runs).map(Output::Reset));
        if self.leader == Some(node) {
            // The followers see its port refuse, or else wait for their timeout.
            let election_us = if kernel_runs { 5_000 } else { self.settings.election_us };
            self.depose(env, election_us, None);
        } else if self.leader.is_some() {
            self.reconsider(env);
        }
    }

    fn pause(&mut self, env: &mut Env, node: usize, lasts: u64) {
        if self.is_running(node) {
            self.process(node).unread = Some(Vec::new());
            self.at(env.now + lasts, Due::Resume(node));
            self.at(env.now + self.settings.election_us, Due::Timeout(self.epoch));
            self.reconsider(env);
        }
    }

    pub(super) fn resume(&mut self, env: &mut Env, node: usize) {
        let Some(process) = &mut self.nodes[node].process else { return };
        // Its timer may fire before it has read its sockets.
        let unread = process.unread.take().unwrap_or_default();
        let timer = self.rng.one_in(2).then_some(Event::Timer);
        timer.into_iter().chain(unread).for_each(|event| self.step(env, node, event));
        self.soon(env, self.settings.lag_us, Due::Sync(node));
        self.reconsider(env);
    }

    fn toggle_voter(&mut self, env: &mut Env, node: usize) {
        let Some(leader) = self.leader else { return };
        let (wall, voter) = (Timestamp(WALL), self.nodes[node].voter.clone());
        let progress = ReplicaProgress {
            id: voter.id,
            end: Offset(-1),
            last_contact: wall,
            last_caught_up: wall,
        };
        self.step(env, leader, Event::Progress(vec![progress]));
        self.ask(env, Request::DescribeQuorum);
        let change = match self.voters.contains(&voter) {
            true => VoterChange::Remove(voter.id),
            false => VoterChange::Add(voter),
        };
        self.ask(env, Request::ChangeVoters(change, 500));
    }

    /// All nodes restart from a foundation whose offsets and epochs have leaped.
    fn recover(&mut self, env: &mut Env) {
        let Some(leader) = self.leader.filter(|leader| self.is_running(*leader)) else { return };
        let image = self.process(leader).machine.image().clone();
        if image.version().cast_signed() != self.history.end().0 {
            return;
        }
        for node in 0..self.nodes.len() {
            self.crash(env, node, true);
            self.soon(env, 300_000, Due::Start(node));
        }
        let Foundation { metadata, epoch } =
            Foundation::of_survivor(&image, self.epoch, Timestamp(WALL));
        let (id, voters) = (metadata.id, self.voters.clone());
        let bytes =
            QuorumSnapshot { metadata, voters: voters.clone() }.encode().expect("a foundation");
        self.history.begin_with(id, &bytes).expect("the foundation is readable");
        (self.epoch, self.committed, self.uncommitted) = (epoch, Vec::new(), Vec::new());
        let stored = Stored { entries: 0, id, bytes, voters };
        self.nodes.iter_mut().for_each(|node| node.stored = stored.clone());
        self.output.push(Output::Reached(Path::Recovery));
    }
}
