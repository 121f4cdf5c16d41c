//! What a restore needs of its broker.

use std::sync::Arc;

use corelog_base::id::Timestamp;
use corelog_client::nonblocking::{BoxFuture, Connector};
use corelog_metadata::acl::Policy;
use corelog_metadata::metadata::Image;
use corelog_metadata::metadata::tiering::TieringCommand;
use corelog_remote::store::{Operation, StoreResult};

/// A running broker. Its connections have the client id of a mirror's copier.
pub trait Host: Connector {
    /// Its settings.
    fn node(&self) -> Node;

    /// Runs a function on a thread that is not pinned to a shard's core.
    fn spawn(&self, work: Box<dyn FnOnce() + Send>);

    /// The wall clock.
    fn now(&self) -> Timestamp;

    /// Its metadata; `None` while it starts or stops.
    fn image(&self) -> BoxFuture<'_, Option<Arc<Image>>>;

    /// One request to the store, whichever cluster owns the store.
    fn perform(&self, operation: Operation) -> BoxFuture<'_, StoreResult>;

    /// The controller's decision; `None` if there was none in time.
    fn command(&self, command: TieringCommand) -> BoxFuture<'_, Option<Result<(), String>>>;

    /// The client id under which a running cluster's groups get their positions. A coordinator
    /// leaves these changes to [`Host::record`].
    fn groups_client_id(&self) -> &'static str;

    /// Passes positions that were set to the list of changes and the audit log, without waiting.
    fn record(&self, operator: &Operator, moved: &Moved<'_>);
}

/// The positions that a group has got in one topic.
#[derive(Debug)]
pub struct Moved<'a> {
    /// The group's name.
    pub group: &'a str,
    /// Whether it is a share group.
    pub is_queue: bool,
    /// The topic's name.
    pub topic: &'a str,
    /// Each partition with its old and its new offset.
    pub offsets: Vec<(i32, Option<i64>, i64)>,
}

/// A broker's settings.
#[derive(Clone, Debug, Default)]
pub struct Node {
    /// Its `node.id`.
    pub id: i32,
    /// Its cluster's id.
    pub cluster_id: String,
    /// Its `remote.log.storage.url`.
    pub url: String,
    /// Its `remote.log.backup.interval.ms`, if it makes backups.
    pub backup_interval_ms: Option<u64>,
    /// Its `remote.log.backup.keep.ms`.
    pub keep_ms: u64,
    /// Its `offsets.topic.replication.factor`.
    pub internal_replicas: u16,
    /// The limit of the objects that all its restores hold in memory.
    pub memory_bytes: u32,
    /// The size of the largest request that it takes.
    pub request_bytes: u32,
    /// Its authorizer's settings.
    pub policy: Option<Arc<Policy>>,
}

/// The sender of an order, as ACLs name it.
#[derive(Clone, Debug, Default)]
pub struct Operator {
    /// Such as `User:admin`.
    pub principal: String,
    /// The groups of its login, such as `Group:ops`.
    pub groups: Vec<String>,
    /// Its address.
    pub host: String,
}
