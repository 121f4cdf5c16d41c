//! A model of consensus. There is one committed log and at most one leader, but each node learns of
//! both late, so a deposed leader goes on deciding until it does.

use std::sync::Arc;

use corelog_core::id::LeaderEpoch;
use corelog_core::io::peer::PeerError;
use corelog_core::metadata::snapshot;
use corelog_core::quorum::io::Event;
use corelog_core::quorum::request::{Leader, VoterChange};
use corelog_core::quorum::voters::VoterSet;

use super::{Due, Entry, Output, Quorum, Stored};
use crate::sim::cluster::Path;
use crate::sim::cluster::audit::metadata::check_image;
use crate::sim::world::Halt;
use crate::sim::world::env::Env;

impl Quorum {
    /// The running nodes among the voters.
    fn running_voters(&self) -> Vec<usize> {
        let is_voter = |node: &usize| self.voters.contains(&self.nodes[*node].voter);
        (0..self.nodes.len()).filter(|node| self.is_running(*node)).filter(is_voter).collect()
    }

    fn has_majority(&self) -> bool {
        2 * self.running_voters().len() > self.voters.len()
    }

    /// Whether a node leads, and a majority acknowledges it.
    pub(super) fn has_lease(&self, env: &Env, node: usize) -> bool {
        self.leader == Some(node) && self.lapsed_until <= env.now && self.has_majority()
    }

    /// Nodes have come or gone, so consensus may make progress or find that it cannot.
    pub(super) fn reconsider(&mut self, env: &Env) {
        match self.leader {
            Some(leader) => self.soon(env, self.settings.election_us, Due::Sync(leader)),
            None => self.soon(env, self.settings.election_us, Due::Elect(None)),
        }
        self.schedule_commit(env);
    }

    /// Ends the leader's term. Its successor is elected after this time.
    pub(super) fn depose(&mut self, env: &mut Env, election_us: u64, successor: Option<usize>) {
        if let Some(leader) = self.leader.take() {
            env.trace.note(env.now, "depose", &[leader as u64, election_us], &successor);
            self.at(env.now + election_us, Due::Elect(successor));
            self.soon(env, election_us.max(200), Due::Sync(leader));
        }
    }

    pub(super) fn elect(&mut self, env: &mut Env, winner: Option<usize>) {
        if self.leader.is_some() || !self.has_majority() {
            return;
        }
        // The winner has some of the previous leader's entries, and commits them.
        let kept = self.rng.within(0..=self.uncommitted.len() as u64) as usize;
        if kept < self.uncommitted.len() {
            self.output.push(Output::Reached(Path::QuorumTruncation));
        }
        self.uncommitted.truncate(kept);
        self.commit_first(kept);
        let candidates = self.running_voters();
        if !self.has_majority() {
            return;
        }
        let winner = winner.filter(|node| candidates.contains(node));
        let winner = winner.unwrap_or_else(|| self.rng.pick(&candidates));
        // Elections without a winner take epochs too.
        self.epoch = LeaderEpoch(self.epoch.0 + self.rng.pick(&[1, 1, 2]));
        (self.leader, self.lapsed_until) = (Some(winner), 0);
        env.trace.note(env.now, "elect", &[winner as u64, kept as u64], &self.epoch);
        self.process(winner).cut_off_until = 0;
        self.soon(env, self.settings.commit_us, Due::Sync(winner));
        self.inform_followers(env);
    }

    /// Returns whether the entry is in the leader's log.
    pub(super) fn propose(
        &mut self,
        env: &mut Env,
        node: usize,
        epoch: LeaderEpoch,
        entry: Entry,
    ) -> bool {
        let is_accepted = epoch == self.epoch
            && self.has_lease(env, node)
            && !self.rng.one_in(self.settings.refusals);
        env.trace.note(env.now, "propose", &[node as u64, is_accepted.into()], &epoch);
        if is_accepted {
            self.uncommitted.push(entry);
            self.schedule_commit(env);
        } else if !std::mem::replace(&mut self.process(node).was_refused, true) {
            // Until the controller hears of the refusal, its next proposals may be accepted.
            self.soon(env, 20_000, Due::Sync(node));
        }
        is_accepted
    }

    pub(super) fn change_voters(&mut self, env: &mut Env, node: usize, change: VoterChange) {
        let mut voters = self.voters.to_vec();
        match change {
            VoterChange::Add(voter) => voters.push(voter),
            VoterChange::Remove(id) => voters.retain(|voter| voter.id != id),
        }
        voters.sort_by_key(|voter| voter.id);
        let (voters, process) = (VoterSet::from(voters), self.process(node));
        let epoch = process.leading.expect("only a leader changes the voters");
        // The next `Following` ends a change that is refused.
        if process.change.replace(voters.clone()).is_some() {
            self.output.push(Output::Broken("K12: two changes of the voters run".to_owned()));
        }
        self.propose(env, node, epoch, Entry::Voters(voters));
    }

    fn schedule_commit(&mut self, env: &Env) {
        if !self.uncommitted.is_empty() && !std::mem::replace(&mut self.is_commit_due, true) {
            self.soon(env, self.settings.commit_us, Due::Commit);
        }
    }

    pub(super) fn commit(&mut self, env: &mut Env) {
        self.is_commit_due = false;
        let can_commit = |node: &usize| self.is_running(*node) && self.has_lease(env, *node);
        let leader = self.leader.filter(can_commit);
        let Some(leader) = leader.filter(|_| !self.uncommitted.is_empty()) else { return };
        let all = self.uncommitted.len() as u64;
        let count = if self.rng.one_in(4) { self.rng.within(1..=all) } else { all };
        self.commit_first(count as usize);
        self.schedule_commit(env);
        self.sync(env, leader);
        self.inform_followers(env);
    }

    fn commit_first(&mut self, count: usize) {
        for entry in self.uncommitted.drain(..count) {
            match &entry {
                Entry::Voters(voters) => {
                    self.voters = voters.clone();
                    self.history.lacks_voters = true;
                }
                Entry::Batch(bytes) => match self.history.commit(bytes) {
                    Ok(true) => {}
                    Ok(false) => self.output.push(Output::Reached(Path::VoidEntry)),
                    Err(why) => self.output.push(Output::Broken(format!("K10: {why}"))),
                },
            }
            self.committed.push(entry);
        }
    }

    fn inform_followers(&mut self, env: &Env) {
        for node in 0..self.nodes.len() {
            if self.leader != Some(node)
                && self.is_running(node)
                && !std::mem::replace(&mut self.process(node).has_sync_due, true)
            {
                self.soon(env, self.settings.lag_us, Due::Sync(node));
            }
        }
    }

    /// Tells a node the committed entries and its role.
    pub(super) fn sync(&mut self, env: &mut Env, node: usize) {
        if !self.is_running(node) {
            return;
        }
        let (leads, epoch) = (self.has_lease(env, node), self.epoch);
        let process = self.process(node);
        if process.cut_off_until > env.now {
            return;
        }
        process.has_sync_due = false;
        let must_resign =
            process.leading.is_some_and(|own| !leads || own != epoch || process.was_refused);
        // Otherwise the next leader's batches arrive before the news of its election.
        if must_resign && self.rng.one_in(2) {
            self.tell_leader(env, node);
        }
        self.deliver(env, node);
        if must_resign || self.process(node).leading.is_none() {
            self.tell_leader(env, node);
        }
        if leads && self.uncommitted.is_empty() && self.process(node).leading.is_none() {
            if self.history.epoch() == epoch {
                self.output.push(Output::Reached(Path::SecondActivation));
            }
            let process = self.process(node);
            (process.leading, process.following) = (Some(epoch), None);
            self.step(env, node, Event::Leading(epoch));
        }
    }

    fn tell_leader(&mut self, env: &mut Env, node: usize) {
        let voter = self.leader.filter(|leader| *leader != node);
        let voter = voter.map(|leader| self.nodes[leader].voter.clone());
        let (leader, start) = (Leader { epoch: self.epoch, voter }, self.nodes[node].start);
        let process = self.process(node);
        (process.leading, process.was_refused) = (None, false);
        if process.following.replace(leader.clone()).as_ref() == Some(&leader) {
            return;
        }
        if process.change.take().is_some() {
            let event = Event::VotersChanged(Err(PeerError::NotController.into()));
            self.soon(env, 300_000, Due::Event(node, start, event));
        }
        self.step(env, node, Event::Following(leader));
    }

    fn deliver(&mut self, env: &mut Env, node: usize) {
        let (before, is_leading) =
            (self.process(node).delivered, self.process(node).leading.is_some());
        let leaders = self.leader.map(|leader| &self.nodes[leader].stored);
        if let Some(stored) = leaders.filter(|one| one.entries > before && !is_leading).cloned()
            && self.rng.one_in(2)
        {
            self.output.push(Output::Reached(Path::StandbySnapshot));
            self.install(env, node, stored);
        }
        while let Some(entry) = {
            let next = self.process(node).delivered;
            self.committed.get(next).cloned()
        } {
            self.process(node).delivered += 1;
            match entry {
                Entry::Batch(bytes) => self.step(env, node, Event::Committed(bytes)),
                Entry::Voters(voters) => {
                    let own = self.process(node).change.take_if(|own| *own == voters);
                    self.step(env, node, Event::Voters(voters));
                    if own.is_some() {
                        self.step(env, node, Event::VotersChanged(Ok(())));
                    }
                }
            }
        }
        if self.process(node).delivered > before {
            self.check_image(node);
        }
    }

    pub(super) fn install(&mut self, env: &mut Env, node: usize, stored: Stored) {
        let Stored { entries, id, bytes, voters } = stored.clone();
        let image = snapshot::decode(Some(id), &bytes).expect("it was checked when it was written");
        self.process(node).delivered = entries;
        self.nodes[node].stored = stored;
        self.step(env, node, Event::Installed(id, bytes, Arc::new(image)));
        self.step(env, node, Event::Voters(voters));
    }

    /// K10 for a controller that has all committed entries.
    fn check_image(&mut self, node: usize) {
        let image = self.process(node).machine.image().clone();
        let (version, end) = (image.version().cast_signed(), self.history.end());
        let result = match check_image(&image, self.history.batches()) {
            Err(Halt::Broken(why)) => why,
            _ if version != end.0 => format!("K10: the log ends at {end}, the image at {version}"),
            _ => return,
        };
        self.output.push(Output::Broken(format!("{result}; on controller {node}")));
    }
}
