//! Disks that return to an earlier state while their broker is down, on one node at a time.

use corelog_core::metadata::record::BrokerId;
use corelog_core::metadata::registration::{RunState, StoredRegistration};

use super::broker::Ending;
use super::faults::Fault;
use super::plan::Plan;
use super::{Action, Cluster, Path};
use crate::sim::disk::{Disk, Landing, Name};
use crate::sim::rng::Rng;
use crate::sim::world::FIRST;
use crate::sim::world::directories::Directory;

/// What a disk loses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    /// Everything since a copy of the running, crashed or stopped broker's directories.
    Restore,
    /// The confirmed writes of the last milliseconds.
    Cache,
    /// The last confirmed writes to one journal file.
    JournalTail,
    /// Such a copy is written over the files, and newer files stay.
    Overwrite,
}

/// The earlier state of a broker's directories.
#[derive(Debug)]
pub(super) struct Rollback {
    broker: BrokerId,
    loss: Loss,
    copies: Vec<Directory>,
    /// Whether a journal of the copies has lost its last writes.
    lacks_commits: bool,
    /// The number of replicas that the broker had removed by then.
    removals: usize,
}

impl Plan {
    /// Makes rollbacks the only faults that destroy files, since one bad node is the fault model.
    pub(super) fn with_rollbacks(mut self) -> Plan {
        use Fault::{
            CutLink, Failover, Flapping, HungDisk, Isolation, Kill, Pause, SlowDisk, Stop,
        };
        self.faults.retain(|fault| {
            matches!(fault, Kill | Stop | Pause | Fault::PowerCut | Fault::PowerCutOfAll)
                || matches!(fault, HungDisk | SlowDisk | Isolation | CutLink | Flapping)
                || matches!(fault, Failover | Fault::Quorum(_))
        });
        self.faults.truncate(3);
        self.faults.extend([Loss::Restore, Loss::Cache, Loss::JournalTail].map(Fault::Rollback));
        if let Some(quorum) = &mut self.quorum {
            // No election ends by the timeout, which would excuse a loss.
            quorum.machine.comparison_timeout_ms = u64::MAX;
        }
        self
    }
}

impl Cluster {
    pub(super) fn begin_rollback(&mut self, broker: BrokerId, loss: Loss, lasts: u64) {
        let node = &mut self.broker(broker).node;
        let copies = node.directories.all_mut().map(|one| one.clone()).collect();
        let (lacks_commits, removals) = (node.lacks_commits, node.removals.len());
        let rollback = Rollback { broker, loss, copies, lacks_commits, removals };
        let delay =
            if matches!(loss, Loss::Restore | Loss::Overwrite) { lasts / 2 } else { lasts / 20 };
        self.after(delay, Action::Rollback(rollback));
    }

    /// Crashes the broker, alone or with all others, and rolls its disks back.
    pub(super) fn roll_back(&mut self, rollback: Rollback) {
        let Rollback { broker, loss, copies, lacks_commits, removals } = rollback;
        let mut stale = self.audit.ledgers.values().filter_map(|ledger| ledger.stale);
        if self.is_healed || stale.any(|other| other != broker) {
            return;
        }
        let rng = &mut self.env.rng.faults;
        let (ending, ends_all) = (rng.pick(&[Ending::Kill, Ending::PowerCut]), !rng.one_in(3));
        self.env.trace.note(self.env.now, "rollback", &[broker.0 as u64], &loss);
        for id in self.plan.brokers.clone().into_iter().filter(|id| ends_all || *id == broker) {
            self.end(id, ending);
        }
        let (node, rng) = (&mut self.brokers[broker.0 as usize - 1].node, &mut self.env.rng.disk);
        let mut has_lost_tail = false;
        for mut copy in copies {
            let directory = node.directories.all_mut().find(|one| one.id == copy.id);
            let directory = directory.expect("no disk is wiped in this run");
            match loss {
                Loss::Restore | Loss::Overwrite => copy.disk.kill(rng),
                Loss::Cache | Loss::JournalTail => copy.disk.cut_power(rng),
            }
            match loss {
                Loss::Restore | Loss::Cache => *directory = copy,
                Loss::Overwrite => {
                    for name in copy.disk.names() {
                        replace(&mut directory.disk, name, &contents(&copy.disk, name));
                    }
                    node.is_stale |= copy.settled < directory.settled;
                    (directory.settled, node.is_damaged) = (copy.settled, true);
                }
                Loss::JournalTail => {
                    has_lost_tail |= lose_journal_tail(&mut directory.disk, &copy.disk, rng)
                }
            }
        }
        // The metadata may have lost the deletion of a topic whose files are gone.
        if has_lost_tail {
            node.excuse_removals_from(removals);
        }
        node.lacks_commits = lacks_commits || loss == Loss::JournalTail;
        self.counters.count(Path::Rollback);
        self.audit.on_rollback(broker, &self.plan);
    }

    /// The driver's note of a clean stop in the registration file.
    pub(super) fn note_stopped(&mut self, id: BrokerId) {
        let node = &mut self.broker(id).node;
        let disk = &mut node.directories[FIRST].disk;
        let stored = StoredRegistration::decode(&contents(disk, Name::Registration));
        if let Some(stored) = stored
            && (stored.start, stored.state) == (node.start, RunState::Running)
        {
            let text = StoredRegistration { state: RunState::Stopped, ..stored }.encode();
            replace(disk, Name::Registration, text.as_bytes());
        }
    }
}

/// Only a loss of which no manifest and no later journal file tells. Returns whether there was one.
fn lose_journal_tail(disk: &mut Disk, earlier: &Disk, rng: &mut Rng) -> bool {
    let changed = disk.names().filter(|name| contents(disk, *name) != contents(earlier, *name));
    let (mut journals, mut has_manifest) = (Vec::new(), false);
    for name in changed {
        match name {
            Name::Journal(file) => journals.push(file),
            Name::Manifest(_) | Name::Snapshot(_) => has_manifest = true,
            _ => {}
        }
    }
    let is_lost = !has_manifest && !journals.is_empty();
    if is_lost {
        let shard = rng.pick(&journals).shard;
        disk.has_lost_commits = true;
        for name in journals.into_iter().filter(|file| file.shard == shard).map(Name::Journal) {
            replace(disk, name, &contents(earlier, name));
        }
    }
    is_lost
}

fn contents(disk: &Disk, name: Name) -> bytes::Bytes {
    disk.find(name).map(|file| disk.read(file, 0, 1 << 40)).unwrap_or_default()
}

fn replace(disk: &mut Disk, name: Name, bytes: &[u8]) {
    let op = disk.replace(name, bytes);
    disk.land(op, Landing::Durable);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::trace::Detail;
    use crate::sim::world::Halt;

    #[test]
    fn the_audit_finds_the_loss_if_elections_do_not_wait_for_a_second_log() {
        let fails = |seed| {
            let mut rng = Rng::stream(seed, "cluster");
            let mut plan = Plan::draw(seed, &mut rng).with_rollbacks();
            plan.faults = vec![Fault::Rollback(Loss::Restore)];
            plan.quorum.as_mut()?.machine.comparison_timeout_ms = 0;
            match Cluster::with_plan(plan, (seed, rng), Detail::Hash).run() {
                Err(Halt::Broken(why)) => Some(why),
                _ => None,
            }
        };
        let why = (0..200).find_map(fails).expect("a stale replica leads in some seed");
        assert!(why.starts_with("K1:"), "{why}");
    }
}
