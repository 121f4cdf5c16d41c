//! The connections of one shard, as the balancer sees them: their work, and its orders for them.

use std::collections::BTreeMap;

use crate::id::ShardId;
use crate::placement::affinity::Affinity;
use crate::placement::load::{Attachment, ConnectionId};
use crate::placement::meter::{Meter, Metered};

/// Connections whose ties a round looks at. The work of lighter ones counts only in the total.
const WEIGHED: usize = 2_048;

/// A shard's thread and connections since the previous round.
#[derive(Clone, Debug, Default)]
pub struct Usage {
    /// The number of the round that begins, from 1.
    pub round: u64,
    /// The thread's processor time without polling, as a [load](crate::placement::load).
    pub load: u64,
    /// The indexes of the listeners whose connections the shard takes at present.
    pub listeners: Vec<usize>,
    /// The weight of all work for connections.
    pub weight: u64,
    /// The heaviest connections, in descending order.
    pub connections: Vec<Metered<ConnectionId, Attachment>>,
}

/// One shard's connections in the present round.
#[derive(Debug)]
pub struct ConnectionLoads {
    meter: Meter<ConnectionId, Attachment>,
    orders: BTreeMap<ConnectionId, ShardId>,
    last_id: u64,
}

impl ConnectionLoads {
    /// For this shard.
    #[must_use]
    pub fn new(shard: ShardId) -> ConnectionLoads {
        let last_id = u64::from(shard.0) << 48;
        ConnectionLoads { meter: Meter::default(), orders: BTreeMap::new(), last_id }
    }

    /// Counts a connection's work since the last call. Returns the shard that it is ordered to.
    pub fn count(&mut self, affinity: &mut Affinity, listener: usize) -> Option<ShardId> {
        let attachment = Attachment { listener, tie: affinity.tie() };
        let work = affinity.work();
        let id = *work.id.get_or_insert_with(|| {
            self.last_id += 1;
            ConnectionId(self.last_id)
        });
        self.meter.count(&mut work.mark, id, attachment, std::mem::take(&mut work.weight));
        self.orders.remove(&id)
    }

    /// Orders a connection to another shard. The order lapses with the round.
    pub fn order(&mut self, connection: ConnectionId, to: ShardId) {
        self.orders.insert(connection, to);
    }

    /// Begins the next round.
    pub fn end_round(&mut self, round: u64, load: u64, listeners: Vec<usize>) -> Usage {
        self.orders.clear();
        let (weight, connections) = self.meter.take(WEIGHED);
        Usage { round, load, listeners, weight, connections }
    }
}
