//! An operator who moves replicas between the directories of their brokers, and faults that aim at
//! the moment in which a move is committed.

use corelog_core::id::{DirectoryIndex, ShardId, Ticket};
use corelog_core::io::event::Event;
use corelog_core::io::request::{Move, Request};
use corelog_core::metadata::record::BrokerId;

use super::broker::Ending;
use super::plan::Plan;
use super::{Action, Cluster};
use crate::sim::rng::Rng;

/// The tickets of its requests count up from here. Their replies belong to no call.
const FIRST_TICKET: u64 = 1 << 63;

/// The source of a run's moves.
#[derive(Debug)]
pub(super) struct Mover {
    rng: Rng,
    /// One step of the clients in so many comes with a request.
    odds: u64,
    /// One assignment in so many meets a fault; 0 is none.
    fault_odds: u64,
    requests: u64,
}

impl Mover {
    pub(super) fn new(seed: u64) -> Mover {
        let mut rng = Rng::stream(seed, "moves");
        let (odds, fault_odds) = (rng.pick(&[3, 10, 30]), rng.pick(&[0, 3, 8]));
        Mover { rng, odds, fault_odds, requests: 0 }
    }
}

impl Plan {
    /// Gives most brokers several directories, and the moves time.
    pub(super) fn with_moves(self) -> Plan {
        Plan { directories: 3, heal_at: self.heal_at + 1_000_000, ..self }
    }
}

impl Cluster {
    /// Asks a broker for a move. It may lack the replica, or have it there already.
    pub(super) fn ask_for_move(&mut self) {
        let Some(mover) = self.mover.as_mut().filter(|_| !self.is_healed) else { return };
        let (id, rng) = (mover.rng.pick(&self.plan.brokers), &mut mover.rng);
        let broker = &mut self.brokers[id.0 as usize - 1];
        if !rng.one_in(mover.odds) || !broker.accepts() || self.audit.ledgers.is_empty() {
            return;
        }
        let partition = rng.pick(&Vec::from_iter(self.audit.ledgers.keys().copied()));
        let to = DirectoryIndex(rng.below(broker.node.directories.count().into()) as u16);
        let home = ShardId(rng.below(broker.node.hosts.len() as u64) as u16);
        broker.moving.insert(partition);
        mover.requests += 1;
        let ticket = Ticket(FIRST_TICKET + mover.requests);
        self.deliver(id, home, Event::Request(ticket, Request::Move(vec![Move { partition, to }])));
    }

    /// A broker is about to send an assignment. It may crash, or lose the request or its outcome.
    pub(super) fn disturb_assignment(&mut self, id: BrokerId) {
        let Some(mover) = self.mover.as_mut().filter(|_| !self.is_healed) else { return };
        let (rng, is_serving) = (&mut mover.rng, self.brokers[id.0 as usize - 1].accepts());
        if !is_serving || !rng.one_in(mover.fault_odds) {
            return;
        }
        let (fuse, lasts) = (rng.spread(2..=80), rng.spread(200_000..=3_000_000));
        let (kind, voters) = (rng.below(4), self.plan.controller.voters.iter());
        let links = voters.map(|voter| if kind == 2 { (id, *voter) } else { (*voter, id) });
        let links = Vec::from_iter(links);
        match kind {
            0 => self.broker(id).doom(Ending::Kill, fuse),
            1 => self.broker(id).doom(Ending::PowerCut, fuse),
            _ => {
                self.network.cut(&links);
                self.after(lasts, Action::Restore(links));
            }
        }
    }
}
