//! Resolves host names. The C library's resolver blocks, possibly for many seconds, so each lookup
//! has a thread of its own, which nothing else waits for, not even the broker's stop.

use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::thread;

use corelog_core::id::Instant;
use corelog_core::metadata::image::Address;

use crate::runtime::oneshot::{Receiver, channel};

/// Milliseconds for which a lookup that has outlived its request serves later ones.
const LOOKUP_MS: u64 = 60_000;

/// A blocking lookup.
pub(crate) type LookUp = fn(&Address) -> io::Result<Vec<SocketAddr>>;

/// Asks the C library.
pub(crate) fn look_up(address: &Address) -> io::Result<Vec<SocketAddr>> {
    Ok((&*address.host, address.port).to_socket_addrs()?.collect())
}

struct Lookup {
    address: Address,
    started: Instant,
    result: Receiver<io::Result<Vec<SocketAddr>>>,
}

/// The lookups of one channel. No result is used twice.
pub(super) struct Resolver {
    look_up: LookUp,
    /// A retry joins the lookup of a request that has timed out. So threads do not pile up, and a
    /// resolver that is slower than the timeout still gives a result.
    pending: Vec<Lookup>,
}

impl Resolver {
    pub(super) fn new(look_up: LookUp) -> Resolver {
        Resolver { look_up, pending: Vec::new() }
    }

    pub(super) async fn resolve(
        &mut self,
        address: &Address,
        now: Instant,
    ) -> io::Result<Vec<SocketAddr>> {
        if let Ok(ip) = address.host.parse::<IpAddr>() {
            return Ok(vec![SocketAddr::new(ip, address.port)]);
        }
        self.pending.retain(|lookup| now.ms_since(lookup.started) < LOOKUP_MS);
        let at = match self.pending.iter().position(|lookup| lookup.address == *address) {
            Some(at) => at,
            None => {
                self.pending.push(self.start(address, now)?);
                self.pending.len() - 1
            }
        };
        let result = (&mut self.pending[at].result).await;
        self.pending.swap_remove(at);
        result.unwrap_or_else(|_| Err(io::Error::other("the resolver's thread has ended")))
    }

    fn start(&self, address: &Address, now: Instant) -> io::Result<Lookup> {
        let (sender, result) = channel();
        let (look_up, name) = (self.look_up, address.clone());
        let builder = thread::Builder::new().name("corelog-resolve".into());
        builder.spawn(move || sender.send(look_up(&name)))?;
        Ok(Lookup { address: address.clone(), started: now, result })
    }
}
