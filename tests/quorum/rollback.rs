//! A disk that returns to an earlier state, on one node at a time.

use corelog_core::quorum::voters::VoterId;
use corelog_quorum::store::Summary;

use crate::counters::Path;
use crate::disk::Directory;
use crate::machine::Crash;
use crate::nemesis::Fault;
use crate::runtime::{HARNESS, sleep, spawn};
use crate::world::{Host, World, world};

/// A voter that was rolled back, and the last entry that it had.
pub(crate) type Forgotten = (VoterId, (u64, u64));

fn last_entry(stored: &Summary) -> (u64, u64) {
    let of_snapshot = stored.snapshot.map(|(id, index)| (id.epoch.0 as u64, index));
    stored.entries.last().map(|(id, _)| *id).max(of_snapshot).unwrap_or_default()
}

/// Copies the founder's disk while it is the only voter, and restores it once the others have been
/// added. Its links may be cut as it starts.
pub(crate) async fn restore_founder(crash: Crash) {
    while world(|w| !w.is_healed && w.audit.history().is_none()) {
        sleep(1_000).await;
    }
    let Some((index, _)) = world(|w| w.machine(1).directory) else { return };
    let copy = world(|w| w.directories[index].clone());
    while world(|w| !w.is_healed) {
        sleep(world(|w| w.plan.unit)).await;
        if world(|w| w.roll_back(1, crash, index, copy.clone())) {
            return world(|w| {
                w.count(Path::FounderRestored);
                w.inject(Fault::CutNode, 1);
            });
        }
    }
}

impl World {
    /// Copies a directory now, and restores it in a crash after so many microseconds.
    pub(crate) fn plan_rollback(&mut self, host: Host, crash: Crash, us: u64) {
        let Some((index, _)) = self.machine(host).directory else { return };
        let copy = self.directories[index].clone();
        spawn(HARNESS, async move {
            sleep(us).await;
            world(|w| w.roll_back(host, crash, index, copy));
        });
    }

    /// Returns whether the quorum can survive it, so that it has happened.
    fn roll_back(&mut self, host: Host, crash: Crash, index: usize, copy: Directory) -> bool {
        let is_same = self.machine(host).directory.is_some_and(|(it, _)| it == index);
        if self.is_healed || !is_same || !self.may_lose(host) {
            return false;
        }
        self.crash(host, crash);
        let before = self.stored(host).expect("a directory that may be lost is intact");
        self.note("roll back", &[host.into()], &last_entry(&before));
        self.directories[index].restore(copy, &mut self.rng);
        self.audit.forgotten.push((before.id, last_entry(&before)));
        match self.directories[index].durable() {
            Ok(after) if after.vote != before.vote => self.count(Path::VoteRolledBack),
            Ok(after) if after != before => self.count(Path::LogRolledBack),
            Ok(_) => {}
            Err(_) => self.machine(host).is_damaged = true,
        }
        true
    }

    /// A grown node that is restored to the time before its quorum refuses to join, since joining
    /// would drop its topics. Returns whether this node is one; if so, the operator follows the
    /// error's remedy, and empties the node's directories.
    pub(crate) fn empty_restored_seed(&mut self, host: Host) -> bool {
        let id = self.identity(host);
        let is_restored = self.audit.forgotten.iter().any(|(voter, _)| Some(*voter) == id);
        if self.plan.grown != Some(host) || !is_restored {
            return false;
        }
        spawn(HARNESS, async move {
            world(|w| {
                if w.identity(host) == id {
                    w.wipe(host, true);
                }
            });
        });
        true
    }

    /// The voters that have yet to get their forgotten entries back.
    pub(crate) fn rolled_back(&mut self) -> Vec<VoterId> {
        let mut all = self.audit.forgotten.clone();
        all.retain(|(id, last)| {
            self.stored(id.node.0 as Host).is_none_or(|stored| last_entry(&stored) <= *last)
        });
        all.into_iter().map(|(id, _)| id).collect()
    }
}
