//! The admission of accepted connections: their temporary slots, and the handshakes and SASL steps
//! that run beside the quorum's thread.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use corelog_security::tls::TlsServer;
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinSet;
use tokio_rustls::{TlsAcceptor, TlsStream};

use crate::platform::lock;

/// The SASL steps that run at once.
const SASL_STEPS: usize = 2;

/// Slots that never refuse a new connection. When they are full, it evicts the oldest one of the
/// address that has the most, so a flood from one host does not evict another's.
pub(super) struct TemporarySlots {
    capacity: usize,
    /// Dropping a sender evicts its connection. The oldest first.
    taken: Mutex<VecDeque<(IpAddr, oneshot::Sender<()>)>>,
}

/// Completes at the eviction. Dropping it frees the slot.
pub(super) type Eviction = oneshot::Receiver<()>;

impl TemporarySlots {
    pub(super) fn new(capacity: usize) -> TemporarySlots {
        TemporarySlots { capacity, taken: Mutex::default() }
    }

    pub(super) fn take(&self, address: IpAddr) -> Eviction {
        let (sender, eviction) = oneshot::channel();
        let mut taken = lock(&self.taken);
        taken.retain(|(_, sender)| !sender.is_closed());
        taken.push_back((address, sender));
        if taken.len() > self.capacity {
            let mut counts = BTreeMap::<IpAddr, usize>::new();
            taken.iter().for_each(|(address, _)| *counts.entry(*address).or_default() += 1);
            let most = counts.values().max();
            let oldest = taken.iter().position(|(address, _)| counts.get(address) == most);
            taken.remove(oldest.expect("an address has the most slots"));
        }
        eviction
    }
}

/// Runs the cryptography of accepted connections on another runtime.
pub(super) struct Handshakes {
    runtime: Handle,
    steps: Arc<Semaphore>,
}

impl Handshakes {
    pub(super) fn new(runtime: Handle) -> Handshakes {
        Handshakes { runtime, steps: Arc::new(Semaphore::new(SASL_STEPS)) }
    }

    /// Dropping the future closes the socket.
    pub(super) async fn accept(
        &self,
        tls: &TlsServer,
        socket: TcpStream,
    ) -> io::Result<TlsStream<TcpStream>> {
        let mut task = JoinSet::new();
        task.spawn_on(TlsAcceptor::from(tls.config()).accept(socket), &self.runtime);
        let accepted = task.join_next().await.expect("the set has a task");
        accepted.map_err(io::Error::other)?.map(TlsStream::from)
    }

    /// Runs a SASL step, in the order of arrival.
    pub(super) async fn step<T: Send + 'static>(
        &self,
        step: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        let turn = self.steps.clone().acquire_owned().await.map_err(io::Error::other)?;
        let output = self.runtime.spawn_blocking(move || {
            let _turn = turn;
            step()
        });
        output.await.map_err(io::Error::other)
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    #[test]
    fn a_flood_evicts_only_the_oldest_connections_of_its_own_address() {
        let slots = TemporarySlots::new(4);
        let mut all = [1, 2, 2, 2, 2, 2, 3].map(|host| slots.take([10, 0, 0, host].into()));
        let is_kept = all.each_mut().map(|slot| slot.try_recv() == Err(TryRecvError::Empty));
        assert_eq!(is_kept, [true, false, false, false, true, true, true]);
    }
}
