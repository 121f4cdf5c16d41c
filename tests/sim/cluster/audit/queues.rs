//! The checks of queues that need the true logs, and the count of the faults that queues meet.

use std::collections::BTreeSet;
use std::rc::Rc;

use corelog_core::id::{Offset, TopicPartition};
use corelog_core::io::share_state::coordinator_of;
use corelog_core::metadata::Image;
use corelog_core::metadata::name::SHARE_GROUP_STATE;
use corelog_core::metadata::record::BrokerId;
use corelog_core::share::state::Loss;

use super::{Audit, Ledger};
use crate::sim::batch::{Batch, resolve};
use crate::sim::cluster::clients::coordinator_partition;
use crate::sim::cluster::counters::{Counters, Incident, Path, ShareRole};
use crate::sim::cluster::ensure;
use crate::sim::cluster::plan::{CONSUMER_OFFSETS, DEAD_LETTERS};
use crate::sim::cluster::share::{SharePlan, group_of};
use crate::sim::excuse::Excuse;
use crate::sim::queue::Queue;
use crate::sim::world::Step;

fn offsets(log: &[Rc<Batch>]) -> impl Iterator<Item = Offset> {
    log.iter().flat_map(|batch| &batch.records).map(|record| record.offset)
}

/// The records of aborted and open transactions.
fn hidden(ledger: &Ledger) -> BTreeSet<Offset> {
    let visible = BTreeSet::from_iter(resolve(&ledger.committed).0.iter().map(|one| one.offset));
    offsets(&ledger.committed).filter(|offset| !visible.contains(offset)).collect()
}

impl Audit {
    /// A queue, whose ledger has forgotten what elections have lost.
    pub(crate) fn queue(&mut self, partition: TopicPartition, image: &Image) -> &mut Queue {
        let queue = self.queues.get_mut(&partition).expect("a worker has made the queue");
        let lost = |of: Option<TopicPartition>| {
            of.and_then(|of| self.ledgers.get(&of)).map_or(0, |ledger| ledger.lost.len())
        };
        let state = coordinator_of(queue.key(), image);
        let groups = coordinator_partition(image, CONSUMER_OFFSETS, &queue.key().group);
        queue.follow_lost_records(&self.ledgers[&partition].lost_from);
        queue.follow_lost_state(lost(state), lost(groups));
        queue
    }

    /// Whether a loss of records explains a share coordinator's report.
    pub(crate) fn explains(&self, loss: &Loss) -> bool {
        match loss {
            Loss::LogEnd { key, .. } => {
                Excuse::LostLogEnd.covers(!self.ledgers[&key.partition].is_clean())
            }
            Loss::Records(..) => {
                let mut all = self.ledgers.values();
                all.any(|one| one.topic.name == SHARE_GROUP_STATE && one.was_skipped())
            }
        }
    }

    /// Q3 for the records that a worker has acquired. In a compacted log, an acquired range may
    /// span the offsets of an aborted batch that is gone.
    pub(crate) fn check_acquired(
        &self,
        (partition, who): (TopicPartition, usize),
        plan: &SharePlan,
        counters: &mut Counters,
    ) -> Step<()> {
        let ledger = &self.ledgers[&partition];
        let Some(leader) = ledger.replicas.get(&ledger.state.leader) else { return Ok(()) };
        let present = BTreeSet::from_iter(offsets(&leader.batches));
        let is_cleaned = |offset: &Offset| ledger.topic.is_compacted() && !present.contains(offset);
        if offsets(&ledger.committed).any(|offset| is_cleaned(&offset)) {
            counters.count(Path::CompactedQueue);
        }
        if plan.is_read_committed {
            let (hidden, mut held) = (hidden(ledger), self.queues[&partition].held(who));
            let found = held.find(|offset| hidden.contains(offset) && !is_cleaned(offset));
            ensure!(found.is_none(), "Q3: {partition:?} delivers the uncommitted {found:?}");
        }
        Ok(())
    }

    /// Q2 and Q4 for a queue whose start offset is `end`.
    pub(crate) fn check_drained(
        &self,
        (partition, end): (TopicPartition, Offset),
        plan: &SharePlan,
        counters: &mut Counters,
    ) -> Step<()> {
        let (ledger, queue) = (&self.ledgers[&partition], &self.queues[&partition]);
        let group = group_of(ledger.topic.name, partition.index.0);
        let targets = self.ledgers.values().filter(|one| one.topic.name == DEAD_LETTERS);
        let batches = targets.flat_map(|one| one.committed.iter().chain(&one.lost));
        let letters = batches.flat_map(|batch| &batch.letters);
        let letters = BTreeSet::from_iter(letters.filter(|one| one.0 == group).map(|one| one.1));
        for offset in ledger.lasting_records().into_iter().filter(|offset| *offset < end) {
            if let Err(why) = queue.check_passed(offset) {
                ensure!(Excuse::RevivedRecords.covers(ledger.is_revived(offset)), "{why}");
                continue;
            }
            if plan.has_dead_letters && !queue.may_be_accepted(offset) {
                ensure!(letters.contains(&offset), "Q4: {group} has no dead letter of {offset}");
                counters.count(Path::DeadLetter);
            }
        }
        if plan.is_read_committed && hidden(ledger).first().is_some_and(|first| *first < end) {
            counters.count(Path::AbortedSkipped);
        }
        counters.count(Path::QueueDrained);
        Ok(())
    }

    /// Counts an incident if it concerns a queue at work.
    pub(crate) fn count_incident(&self, id: TopicPartition, what: Incident, all: &mut Counters) {
        let has_state = |one: &Ledger| one.topic.name == SHARE_GROUP_STATE && one.end.0 > 0;
        if self.queues.get(&id).is_some_and(|queue| queue.is_at_work) {
            all.count(Path::Share(ShareRole::Leader, what));
        } else if self.ledgers.get(&id).is_some_and(has_state)
            && self.queues.values().any(|queue| queue.is_at_work)
        {
            all.count(Path::Share(ShareRole::Coordinator, what));
        }
    }

    /// Counts a broker's crash for each partition that the broker leads.
    pub(crate) fn count_crash(&self, broker: BrokerId, counters: &mut Counters) {
        for (id, _) in self.ledgers.iter().filter(|(_, ledger)| ledger.is_led_by(broker)) {
            self.count_incident(*id, Incident::Crash, counters);
        }
    }
}
