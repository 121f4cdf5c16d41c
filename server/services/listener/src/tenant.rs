//! The user on whose share a task works.

use std::cell::RefCell;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use corelog_client::nonblocking::Caller;
use tokio::task::JoinHandle;

/// The user of all clients without a login.
pub const ANONYMOUS: &str = "User:ANONYMOUS";

tokio::task_local! {
    static CURRENT: RefCell<Tenant>;
    static AHEAD: ();
}

/// Who has a share of the threads, the memory and the connections.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Tenant {
    /// The services themselves.
    Node,
    /// A user, at any address.
    Principal(Arc<str>),
    /// The clients without a login at one address.
    Address(IpAddr),
}

impl Tenant {
    /// The tenant of a caller.
    #[must_use]
    pub fn of(caller: &Caller) -> Tenant {
        match &*caller.principal {
            ANONYMOUS => Tenant::at(caller.address),
            _ => Tenant::Principal(caller.principal.clone()),
        }
    }

    /// One host may have a whole /64.
    pub(crate) fn at(address: IpAddr) -> Tenant {
        Tenant::Address(match address {
            IpAddr::V4(_) => address,
            IpAddr::V6(address) => Ipv6Addr::from_bits((address.to_bits() >> 64) << 64).into(),
        })
    }

    /// The tenant of the running task.
    #[must_use]
    pub fn current() -> Tenant {
        CURRENT.try_with(|current| current.borrow().clone()).unwrap_or(Tenant::Node)
    }

    /// A name for tables and messages.
    #[must_use]
    pub fn name(&self) -> Arc<str> {
        match self {
            Tenant::Node => "the node".into(),
            Tenant::Principal(principal) => principal.clone(),
            Tenant::Address(address) => format!("{ANONYMOUS} at {address}").into(),
        }
    }

    /// Runs `work` on this tenant's shares.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(RefCell::new(self), work)
    }

    /// A connection's task has found the caller of its next request.
    pub(crate) fn enter(self) {
        CURRENT.with(|current| current.replace(self));
    }
}

/// Starts a task that works on the shares of the running task's tenant.
pub fn spawn<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(Tenant::current().scope(work))
}

/// The same for a task that other users wait for: its claims pass its tenant's other claims.
pub fn spawn_ahead<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> JoinHandle<T> {
    spawn(AHEAD.scope((), work))
}

pub(crate) fn is_ahead() -> bool {
    AHEAD.try_with(|()| ()).is_ok()
}

#[cfg(test)]
mod tests {
    use corelog_security::principal::Principal;

    use super::*;

    #[tokio::test]
    async fn a_spawned_task_keeps_the_user_or_the_address() {
        for (principal, address, expected) in [
            ("User:a", "192.0.2.1", "User:a"),
            (ANONYMOUS, "192.0.2.1", "User:ANONYMOUS at 192.0.2.1"),
            (ANONYMOUS, "2001:db8::7", "User:ANONYMOUS at 2001:db8::"),
        ] {
            let principal = Principal::parse(principal).expect(principal);
            let caller = Caller::new(&principal, address.parse().expect(address));
            let request = async { spawn(async { Tenant::current().name() }).await };
            assert_eq!(&*Tenant::of(&caller).scope(request).await.expect("a name"), expected);
        }
    }
}
