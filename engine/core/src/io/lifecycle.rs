//! Messages between shards about the broker's membership in its cluster.

/// One message.
#[derive(Clone, Debug)]
pub enum LifecycleMessage {}
