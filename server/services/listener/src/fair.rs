//! A semaphore that divides its permits among tenants, as `shares` decides.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use tokio::sync::oneshot::{self, Receiver, Sender};

use crate::shares::{Claim, Shares};
use crate::tenant::{Tenant, is_ahead};

type Table = Shares<Tenant, Sender<()>>;

/// A tenant holds at most two thirds of the permits that others leave, and tenants take turns.
#[derive(Clone)]
pub struct FairSemaphore(Arc<Mutex<Table>>);

impl FairSemaphore {
    /// With one permit it is a lock that tenants get in turn.
    #[must_use]
    pub fn new(permits: usize) -> FairSemaphore {
        FairSemaphore(Arc::new(Mutex::new(Shares::new(permits))))
    }

    /// Waits for permits of the running task's tenant.
    pub async fn acquire(&self, amount: usize) -> FairPermit {
        let (permit, granted) = self.claim(amount, is_ahead());
        granted.await.expect("a claim stays until its permit is dropped");
        permit
    }

    pub(crate) fn try_acquire(&self, amount: usize) -> Option<FairPermit> {
        let (permit, mut granted) = self.claim(amount, true);
        granted.try_recv().is_ok().then_some(permit)
    }

    fn claim(&self, amount: usize, is_ahead: bool) -> (FairPermit, Receiver<()>) {
        static TICKETS: AtomicU64 = AtomicU64::new(0);
        assert!(amount > 0, "a claim has an amount");
        let (tenant, ticket) = (Tenant::current(), TICKETS.fetch_add(1, Ordering::Relaxed));
        let (waiter, granted) = oneshot::channel();
        self.change(|table| table.claim(&tenant, Claim { ticket, amount, waiter }, is_ahead));
        (FairPermit { semaphore: self.clone(), tenant, ticket, amount }, granted)
    }

    fn change(&self, change: impl FnOnce(&mut Table)) {
        let mut table = self.0.lock().expect("a panic ends the process");
        change(&mut table);
        while let Some(waiter) = table.grant() {
            // A waiter that has left is about to drop its permit.
            _ = waiter.send(());
        }
    }
}

/// Permits, until they are dropped.
pub struct FairPermit {
    semaphore: FairSemaphore,
    tenant: Tenant,
    ticket: u64,
    amount: usize,
}

impl fmt::Debug for FairPermit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} permits of {:?}", self.amount, self.tenant)
    }
}

impl Drop for FairPermit {
    fn drop(&mut self) {
        self.semaphore.change(|table| table.end(&self.tenant, self.ticket, self.amount));
    }
}
