//! The security settings of a controller's connections.

use std::time::Duration;

use corelog_security::endpoint::{ClientSecurity, ListenerSecurity};
use corelog_security::nodes::NodePrincipals;
use corelog_security::protocol::SecurityProtocol;

/// How a controller authenticates its peers and itself. The default is PLAINTEXT.
#[derive(Clone, Debug, Default)]
pub struct Security {
    /// One for each listener, in their order.
    pub listeners: Vec<ListenerSecurity>,
    /// For connections to other controllers.
    pub client: ClientSecurity,
    /// Whether requests are authorized, which needs the committed metadata.
    pub has_authorizer: bool,
    /// The principals that may respond under each node id.
    pub nodes: NodePrincipals,
    /// The time for TLS and SASL together.
    pub authentication_timeout: Duration,
    /// The time before the response to a failed login.
    pub failure_delay: Duration,
    /// The most bytes of a frame before authentication.
    pub max_unauthenticated_bytes: usize,
}

impl Security {
    pub(super) fn has_secure_listener(&self) -> bool {
        self.listeners.iter().any(|listener| listener.protocol != SecurityProtocol::Plaintext)
    }

    pub(super) fn has_sasl_listener(&self) -> bool {
        self.listeners.iter().any(|listener| listener.sasl.is_some())
    }
}
