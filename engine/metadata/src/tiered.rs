//! What the metadata say about tiered storage, backups and a restore.

/// The topic config that turns tiering on.
pub const ENABLE: &str = "remote.storage.enable";

/// The topic config that allows the deletion of the remote records when tiering is turned off.
pub const DELETE_ON_DISABLE: &str = "remote.log.delete.on.disable";

/// The cluster config with the random name under which this cluster owns its store. A cluster id
/// would not do, since an empty cluster may be given the id of a lost one.
pub const OWNER: &str = "remote.log.storage.owner";

/// With a topic id, the cluster config that remembers a deletion until the store has it.
pub const DELETED_PREFIX: &str = "remote.log.storage.deleted.";

/// The cluster config that is set while a restore is unfinished.
pub const RESTORING: &str = "remote.log.storage.restoring";
