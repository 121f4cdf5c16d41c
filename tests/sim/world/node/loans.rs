//! Checks that the loans of the cleaner's key buffer never exceed it, and notes their rare paths.

use corelog_core::id::ShardId;
use corelog_core::io::effect::Effects;
use corelog_core::io::event::Event;
use corelog_core::io::job::{Job, Priority};
use corelog_core::io::loan::{Concurrency, FromLender, ToLender};
use corelog_core::io::message::Message;

use super::{Node, NodeDue};
use crate::sim::world::env::Env;
use crate::sim::world::{Step, broken};

/// A path of the lender or a borrower that a run may reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LoanPath {
    /// A request has waited for the buffer.
    Waited,
    /// Several shards held loans at once.
    Shared,
    /// A compaction has restarted with a larger loan.
    Enlarged,
    /// A loan has shrunk to the keys that were found.
    Shrunk,
    /// A compaction has waited for the others in its directory, for lack of disk space.
    NeededIdleDirectory,
    /// A loan was recalled.
    Recalled,
    /// Several shards have shared the rate of moves.
    SharedMoveRate,
    /// A growing backlog has raised the priority of a compaction.
    Urgent,
    /// It has throttled producers.
    Throttled,
}

impl Node {
    /// Bytes of the key buffer that the shards hold.
    pub(crate) fn borrowed_key_bytes(&self) -> u64 {
        self.hosts.iter().map(|host| host.shard.borrowed_key_bytes()).sum()
    }

    /// Whether no loan is held, requested, or on its way.
    pub(crate) fn has_no_loans(&self) -> bool {
        let usage = self.hosts[0].shard.key_buffer();
        usage.is_some_and(|usage| usage.lent_bytes == 0 && usage.waiting == 0)
    }

    /// Checks the loans after a turn with these effects.
    pub(super) fn audit_loans(&mut self, env: &mut Env, effects: &Effects) -> Step<()> {
        let Some(usage) = self.hosts[0].shard.key_buffer() else {
            return broken("shard 0 has no key buffer");
        };
        let held = self.borrowed_key_bytes();
        if held > usage.lent_bytes || usage.lent_bytes > self.geometry.limits.cleaner.map_bytes {
            return broken(format!("shards hold {held} bytes of the key buffer: {usage:?}"));
        }
        let borrowers = self.hosts.iter().filter(|host| host.shard.borrowed_key_bytes() > 0);
        self.loan_paths.extend((borrowers.count() > 1).then_some(LoanPath::Shared));
        self.loan_paths.extend((usage.waiting > 0).then_some(LoanPath::Waited));
        if effects.jobs.iter().any(|run| matches!(run.job, Job::Clean(_, Priority::Normal))) {
            self.loan_paths.extend([LoanPath::Urgent]);
        }
        for (to, message) in &effects.messages {
            self.loan_paths.extend(path_of(message));
            if matches!(message, Message::FromLender(FromLender::Grant(..))) {
                self.maybe_disturb(env, *to);
            }
        }
        Ok(())
    }

    /// At a random moment, recalls a loan as after a smaller buffer, or reports earlier compactions
    /// whose files fill the disk. No seed has either by itself.
    fn maybe_disturb(&mut self, env: &mut Env, borrower: ShardId) {
        if env.faults.crash == 0 || !env.rng.faults.one_in(4) {
            return;
        }
        let crowded = Concurrency { compactions: 2, earlier_copy_bytes: u64::MAX };
        let message = env.rng.faults.pick(&[FromLender::Recall, FromLender::Update(crowded)]);
        self.loan_paths.extend((message == FromLender::Recall).then_some(LoanPath::Recalled));
        let at = env.now + env.rng.faults.spread(1..=50_000);
        let event = Event::Message(ShardId(0), Message::FromLender(message));
        self.schedule(env, at, NodeDue::Arrive(borrower, event));
    }
}

fn path_of(message: &Message) -> Option<LoanPath> {
    match message {
        Message::ToLender(ToLender::Borrow(request)) if request.needs_idle_directory => {
            Some(LoanPath::NeededIdleDirectory)
        }
        Message::ToLender(ToLender::Borrow(request)) if request.expected_keys == u64::MAX => {
            Some(LoanPath::Enlarged)
        }
        Message::ToLender(ToLender::Shrink(_)) => Some(LoanPath::Shrunk),
        Message::FromLender(FromLender::Movers(2..)) => Some(LoanPath::SharedMoveRate),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::LoanPath::*;
    use crate::sim::scenario::Scenario;
    use crate::sim::trace::Detail;
    use crate::sim::world::run;

    #[test]
    fn a_few_seeds_reach_the_paths_of_loans() {
        let mut missing =
            vec![Waited, Shared, Enlarged, Shrunk, NeededIdleDirectory, Recalled, SharedMoveRate];
        missing.extend([Urgent, Throttled]);
        // Every fifth seed has only compacted topics.
        for seed in (0..10_000).filter(|seed| *seed < 100 || seed % 5 == 4) {
            let summary = run(seed, Scenario::Crashes, Detail::Hash)
                .unwrap_or_else(|broken| panic!("{seed}: {}", broken.why));
            missing.retain(|path| !summary.loan_paths.contains(path));
            if missing.is_empty() {
                return;
            }
        }
        panic!("never reached: {missing:?}");
    }
}
