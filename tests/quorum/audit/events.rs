//! Checks the events that the driver gives to a machine.

use std::collections::BTreeSet;

use bytes::Bytes;
use corelog_core::file::SnapshotId;
use corelog_core::id::{LeaderEpoch, Offset};
use corelog_core::metadata::Image;
use corelog_core::quorum::io::{Event, Reachability};
use corelog_core::quorum::voters::{VoterId, VoterSet};
use corelog_core::record::BatchHeader;
use corelog_tests::sim::excuse::Excuse;

use super::History;
use crate::broker::single_node;
use crate::counters::Path;
use crate::machine::node_id;
use crate::runtime::{ProcessId, now};
use crate::world::{Host, World, check, fail};

impl World {
    pub(crate) fn audit_event(&mut self, process: ProcessId, event: &Event) {
        let host = self.processes[process].host;
        if !self.processes[process].is_alive {
            return;
        }
        match event {
            Event::Installed(id, ..) => self.note("installed", &[host.into(), id.end.0 as u64], id),
            Event::Committed(_) | Event::Timer | Event::Disconnected(_) => {}
            Event::Snapshotted(id, result) => {
                self.note("snapshot", &[host.into(), id.end.0 as u64], &result.as_ref().err());
            }
            _ => self.note("event", &[host.into()], event),
        }
        let controller = self.audit.controllers.entry(process).or_default();
        match event {
            Event::Installed(id, _, image) => self.installed(process, host, *id, image),
            Event::Committed(bytes) => self.committed(process, host, bytes),
            Event::Voters(voters) => {
                controller.voters = voters.clone();
                self.note_voters(process);
            }
            Event::Leading(epoch) => self.leading(process, host, *epoch),
            Event::Following(leader) => {
                let (old, new) = (controller.epoch, leader.epoch);
                check!(new >= old, "node {host} goes back from {old:?} to {new:?}");
                (controller.epoch, controller.followed) = (new, Some(leader.clone()));
                (controller.leads, controller.is_active) = (false, false);
                if controller.quorum.is_some() {
                    let history = self.audit.history_of(process).1;
                    history.named = history.named.max(new);
                }
            }
            Event::Request(call, ..) => _ = controller.calls.insert(*call, now()),
            Event::Snapshotted(_, Ok(_)) => self.count(Path::Snapshot),
            Event::Snapshotted(_, Err(_)) => self.count(Path::SnapshotFailed),
            Event::Probed(.., Reachability::Refused) => self.count(Path::DeadBroker),
            Event::Timer => self.note("timer", &[host.into()], &()),
            _ => {}
        }
    }

    fn installed(&mut self, process: ProcessId, host: Host, id: SnapshotId, image: &Image) {
        let Some(quorum) = self.stored(host).and_then(|stored| stored.quorum) else {
            return fail(format!("node {host} installs {id} without a durable quorum id"));
        };
        if !self.audit.histories.contains_key(&quorum) {
            self.check_seed(host, id, image);
            self.audit.histories.insert(quorum, History::new(id, image.clone()));
        }
        let was_running = self.audit.controllers.entry(process).or_default().quorum.replace(quorum);
        let (controller, history) = self.audit.history_of(process);
        check!(!controller.leads, "node {host} installs {id} while it leads");
        check!(id.end >= controller.end, "node {host} installs {id} at offset {}", controller.end);
        history.check_snapshot(id, image, "an installed snapshot");
        controller.end = id.end;
        if was_running.is_some() && !history.is_seed(id.end) {
            self.count(Path::SnapshotInstalled);
        }
    }

    fn check_seed(&mut self, host: Host, id: SnapshotId, image: &Image) {
        if let Some(old) = self.audit.retired.and_then(|old| self.audit.histories.get(&old)) {
            let is_ahead = id.end > old.end()
                && old.leaders.keys().all(|epoch| *epoch < id.epoch)
                && image.next_producer_id() >= old.next_producer_id;
            check!(is_ahead, "the recovered quorum begins at {id}, within the lost one's log");
            return self.count(Path::Recovery);
        }
        let is_first = self.audit.histories.is_empty()
            || Excuse::SecondQuorum.covers(self.audit.may_have_strays);
        check!(is_first, "node {host} seeds a second quorum");
        let voters = self.stored(host).map_or(0, |stored| stored.memberships[0].voters[0].len());
        check!(
            voters == self.plan.founders().len(),
            "node {host} seeds a quorum of {voters} voters"
        );
        if self.plan.grown.is_some() {
            let seed = single_node().metadata;
            check!((id, image) == (seed.id, &*seed.image), "the seed is not the single node's");
            self.count(Path::Growth);
        }
    }

    fn committed(&mut self, process: ProcessId, host: Host, bytes: &Bytes) {
        let header = BatchHeader::parse(bytes).expect("an entry is a batch");
        let offset = header.base_offset;
        let facts = [host.into(), offset.0 as u64, crc32c::crc32c(bytes).into()];
        self.note("committed", &facts, &header.leader_epoch);
        let (controller, history) = self.audit.history_of(process);
        if offset != controller.end {
            return self.count(Path::VoidEntry);
        }
        controller.end = header.next_offset();
        if offset != history.end() {
            return history.check_batch(offset, bytes, &format!("node {host}'s batch"));
        }
        history.extend(&header, bytes);
        let (quorum, voters) = (controller.quorum, controller.voters.clone());
        self.audit.quorum = self.audit.quorum.or(quorum);
        let is_ours = quorum == self.audit.quorum || quorum == self.audit.retired;
        check!(is_ours, "node {host} commits offset {offset} in a second quorum");
        let quorum = quorum.expect("the node has a history");
        let terms = (quorum, header.leader_epoch.0 as u64)..=(quorum, u64::MAX);
        let leaders = self.audit.effective.range(terms).map(|(_, sets)| sets.clone());
        let own = self.machines[&host].node.as_ref().map(|node| node.effective_voters());
        let effective = Vec::from_iter(leaders.chain(own));
        self.check_durable(offset, bytes, &voters, &effective);
        self.count(Path::Commit);
    }

    /// The voters that have committed a batch are the applied ones, or those of a later entry. A
    /// directory that is lost or rolled back may have had the batch. A leader's membership is
    /// `effective` before its entry is durable anywhere.
    fn check_durable(
        &mut self,
        offset: Offset,
        bytes: &Bytes,
        applied: &VoterSet,
        effective: &[Vec<Vec<VoterId>>],
    ) {
        let applied = Vec::from_iter(applied.iter().map(|voter| voter.id));
        let mut lacking =
            BTreeSet::from_iter(self.plan.hosts().flat_map(|host| self.identity(host)));
        for id in self.rolled_back() {
            Excuse::RolledBackVoter.covers(lacking.remove(&id));
        }
        let is_majority = |set: &Vec<VoterId>, lacking: &BTreeSet<VoterId>| {
            set.iter().filter(|id| lacking.contains(id)).count() * 2 < set.len()
        };
        let mut holders = Vec::new();
        for host in self.plan.hosts() {
            let Some(stored) = self.stored(host) else { continue };
            if stored.snapshot.is_some_and(|(id, _)| id.end > offset)
                || stored.entries.iter().rev().any(|(_, batch)| batch.as_ref() == Some(bytes))
            {
                lacking.remove(&stored.id);
                holders.push(stored);
            }
            if is_majority(&applied, &lacking) {
                return;
            }
        }
        let later = holders.iter().flat_map(|stored| {
            stored.memberships.iter().skip_while(|members| members.voters[0] != applied)
        });
        let mut memberships = later.map(|members| &members.voters).chain(effective);
        let is_durable = memberships
            .any(|sets| !sets.is_empty() && sets.iter().all(|set| is_majority(set, &lacking)));
        let lacking = Vec::from_iter(lacking.iter().map(|id| id.node.0));
        check!(
            is_durable,
            "offset {offset} is committed, but not durable on the nodes {lacking:?}"
        );
    }

    fn leading(&mut self, process: ProcessId, host: Host, epoch: LeaderEpoch) {
        check!(
            !self.audit.forbids_elections,
            "node {host} leads {epoch:?} after a needless change"
        );
        let (controller, history) = self.audit.history_of(process);
        check!(epoch >= controller.epoch, "node {host} leads {epoch:?} after a higher one");
        (controller.epoch, controller.leads, controller.followed) = (epoch, true, None);
        let missed = history.epoch_after(controller.end).filter(|next| *next <= epoch);
        let end = controller.end;
        check!(missed.is_none(), "node {host} leads {epoch:?} before it has applied offset {end}");
        history.proposed.retain(|(proposed, _)| *proposed > epoch);
        let is_new = !history.leaders.contains_key(&epoch);
        let (first, _) = *history.leaders.entry(epoch).or_insert((process, now()));
        check!(first == process, "a second process leads {epoch:?}, on node {host}");
        self.count(if is_new { Path::Election } else { Path::Resumption });
        self.note_voters(process);
    }

    fn note_voters(&mut self, process: ProcessId) {
        let (controller, history) = self.audit.history_of(process);
        let nodes = Vec::from_iter(controller.voters.iter().map(|voter| voter.id.node));
        check!(nodes.is_sorted_by(|a, b| a < b), "the voters are {nodes:?}");
        if !controller.leads || history.leaders.keys().next_back() != Some(&controller.epoch) {
            return;
        }
        let new = controller.voters.clone();
        let own = node_id(self.processes[process].host);
        match std::mem::replace(&mut history.voters, new.clone()) {
            _ if !nodes.contains(&own) => self.count(Path::LeaderRemoved),
            old if old.is_empty() || old == new => {}
            old if old.len() < new.len() => self.count(Path::VoterAdded),
            old if old.len() > new.len() => self.count(Path::VoterRemoved),
            old if old.iter().zip(&*new).any(|(a, b)| a.id != b.id) => {
                self.count(Path::VoterReplaced)
            }
            _ => self.count(Path::VoterMoved),
        }
    }
}
