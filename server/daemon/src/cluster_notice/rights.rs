//! The remedy for a peer's refusal of this broker's principal.

use corelog_core::io::peer::{PeerError, PeerFailure};

const CLUSTER_ACTION: &str = "add this broker's principal to `super.users` on all nodes, or allow \
                              it ClusterAction on the cluster, and check any `node.principals`; \
                              the peer's audit log names it";

/// The remedy for a failed request: `otherwise`, unless the peer's authorizer has denied it.
pub(super) fn remedy(failure: &PeerFailure, otherwise: &'static str) -> &'static str {
    match failure {
        // A leader refuses a follower without ClusterAction for each partition.
        PeerFailure::Refused(
            PeerError::ClusterAuthorizationFailed | PeerError::Other("TOPIC_AUTHORIZATION_FAILED"),
        ) => CLUSTER_ACTION,
        _ => otherwise,
    }
}
