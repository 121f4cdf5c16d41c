//! The topic `_schemas`: following it, and appending to it on condition of its end offset.

mod follower;
mod load;
mod log;
mod topic;
mod writer;

use std::time::Duration;

use corelog_wire::uuid::Uuid;

use crate::config::Defaults;
use crate::room::Room;

pub(crate) use follower::{Follower, doubt};
pub(crate) use writer::{Committed, Writer};

const TOPIC: &str = "_schemas";

/// How long one request to a broker is retried.
const REQUEST_TIME: Duration = Duration::from_secs(4);

/// What the registry needs to know of its node.
#[derive(Clone, Debug)]
pub struct Settings {
    /// `schema.registry.group`: the group in which another registry elects its writer.
    pub group: String,
    /// The config wherever the topic has none.
    pub defaults: Defaults,
    /// The memory for the topic's records.
    pub room: Room,
    /// `mode.mutability`
    pub is_mode_mutable: bool,
    /// `schema.registry.legacy.responses`
    pub has_legacy_responses: bool,
    /// The replication factor of a new `_schemas`.
    pub replication_factor: i16,
    /// `min.insync.replicas` of a new `_schemas`, if not the brokers' default.
    pub min_insync_replicas: Option<i16>,
    /// Corelog's version.
    pub version: &'static str,
    /// The commit of this build.
    pub commit: &'static str,
}

/// An offset in one incarnation of the topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Position {
    topic: Uuid,
    offset: i64,
}
