//! What a shard tells the balancer in each round, and what the balancer decides
//! (docs/design/balancing.md). A *load* is processor time in millionths of a core.

use crate::id::{DirectoryIndex, ShardId, TopicPartition};

/// The load of a thread that never sleeps.
pub const CORE: u64 = 1_000_000;

/// A report lists so many logs, so many connections that are tied to the shard, and so many others.
pub const LISTED: usize = 24;

/// Names a connection on all shards of one start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConnectionId(pub u64);

/// Which shard a connection's traffic draws it to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tie {
    /// None that is known, so it costs the same anywhere.
    Loose,
    /// Its home. If most of the traffic is for one partition, it goes wherever that log goes.
    Home(Option<TopicPartition>),
    /// This one, from which the balancer has taken it.
    Parted(ShardId),
}

/// A connection, as far as its place depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attachment {
    /// The index of its listener.
    pub listener: usize,
    /// Where its traffic is.
    pub tie: Tie,
}

/// Something that can move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// A log, with the connections that follow it.
    Log(TopicPartition),
    /// A connection.
    Connection(ConnectionId),
}

/// One of the heaviest logs or connections of a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Item {
    /// Which.
    pub subject: Subject,
    /// `None` for a log.
    pub attachment: Option<Attachment>,
    /// Its part of [`Report::weight`]. That of a log includes the connections that follow it.
    pub weight: u64,
}

/// A shard in one round. Its size does not depend on the shard's logs and connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The number of the round, which all shards take from one clock.
    pub round: u64,
    /// The shard's load since its previous report.
    pub load: u64,
    /// The load that is its fair part of its core: less than [`CORE`] if shards share that.
    pub capacity: u64,
    /// Whether a topic is pinned to its core. The balancer then leaves it alone.
    pub is_reserved: bool,
    /// Its directory, unless it can hand over and receive no logs at present.
    pub directory: Option<DirectoryIndex>,
    /// The indexes of the listeners whose connections it takes at present.
    pub listeners: Vec<usize>,
    /// The weight of all its work.
    pub weight: u64,
    /// The part of the connections whose tie is [`Tie::Home`].
    pub tied_weight: u64,
    /// At most three times [`LISTED`].
    pub items: Vec<Item>,
}

/// An order of the balancer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Move {
    /// What moves.
    pub subject: Subject,
    /// The shard that has reported it.
    pub from: ShardId,
    /// Its next shard.
    pub to: ShardId,
}

/// The orders of one round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// At least one.
    pub moves: Vec<Move>,
    /// The shard with the highest load.
    pub busiest: ShardId,
    /// That load, in percent of the mean.
    pub percent_of_mean: u64,
    /// Whether the moves relieve no shard, but send parted connections back to their traffic.
    pub is_return: bool,
}

impl Plan {
    /// How many of the moves are of logs, and how many of connections.
    #[must_use]
    pub fn counts(&self) -> (u64, u64) {
        let logs = self.moves.iter().filter(|one| matches!(one.subject, Subject::Log(_))).count();
        (logs as u64, (self.moves.len() - logs) as u64)
    }
}
