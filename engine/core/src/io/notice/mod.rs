//! Notices for the operator of a cluster, by their source.

pub mod coordinator;
pub mod lane;
pub mod lifecycle;
pub mod observer;
pub mod remote;
pub mod repair;
pub mod replica;

/// A notice of a broker in a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterNotice {
    /// About leaders.
    Replica(replica::ReplicaNotice),
    /// About groups and transactions.
    Coordinator(coordinator::CoordinatorNotice),
    /// About followers.
    Lane(lane::LaneNotice),
    /// About the metadata observer.
    Observer(observer::ObserverNotice),
    /// About the broker's registration.
    Lifecycle(lifecycle::LifecycleNotice),
}
