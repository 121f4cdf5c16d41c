//! The client of a router that has its own login, and serves some routes without one.

use std::net::SocketAddr;
use std::sync::Arc;

use corelog_client::nonblocking::Caller;
use corelog_security::principal::Principal;

use crate::activity::Activity;
use crate::admission::{Admission, Scheme};
use crate::error::ApiError;
use crate::tenant::Tenant;

/// Who finds the caller of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoginBy {
    /// The router gets only requests with a `Caller`.
    Listener,
    /// The router gets every request, with a [`Visitor`].
    Router,
}

/// The client of one request.
#[derive(Clone)]
pub struct Visitor {
    pub(crate) peer: SocketAddr,
    pub(crate) principal: Option<Principal>,
    pub(crate) admission: Arc<Admission>,
    pub(crate) activity: Arc<Activity>,
}

impl Visitor {
    /// The principal of the connection's certificate, or the anonymous one. `None` if the client
    /// must log in.
    #[must_use]
    pub fn principal(&self) -> Option<Principal> {
        self.principal.clone()
    }

    /// The scheme of the listener.
    #[must_use]
    pub fn scheme(&self) -> Scheme {
        self.admission.scheme()
    }

    /// Whether the listener accepts bearer tokens.
    #[must_use]
    pub fn takes_tokens(&self) -> bool {
        self.admission.takes_tokens()
    }

    /// The principal of credentials in the form of an `Authorization` header. Wrong credentials
    /// give `None`, after the listener's delay.
    ///
    /// # Errors
    /// The broker cannot check credentials now.
    ///
    /// # Panics
    /// The connection has a principal.
    pub async fn log_in(&self, header: &str) -> Result<Option<Principal>, ApiError> {
        self.admission.principal_of(self.peer, header).await
    }

    /// The router has found the caller. Until now the request has had the deadline of a request's
    /// head, and its connection has been among the first to be evicted.
    #[must_use]
    pub fn admit(&self, principal: &Principal) -> Caller {
        let caller = Caller::new(principal, self.peer.ip());
        self.activity.admit(Tenant::of(&caller));
        caller
    }
}
