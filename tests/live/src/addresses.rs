//! Loopback addresses that tests in several processes never share.
//!
//! A process reserves an address by binding an abstract Unix socket that is named after it. The
//! reservation also holds while the server is down, and it ends with the process.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::mem;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{self, UnixListener};

/// Above the ports of the Python tests, and below those that the system gives to connections.
const PORTS: Range<u16> = 20_000..30_000;

/// Random addresses that are tried.
const ATTEMPTS: usize = 1_000;

/// A port of 127.0.0.1 on which nobody listens.
///
/// # Errors
/// There is none.
pub fn free_address() -> io::Result<SocketAddr> {
    reserve(|random| {
        let port = PORTS.start + (random % PORTS.len() as u64) as u16;
        (format!("port-{port}"), SocketAddr::from((Ipv4Addr::LOCALHOST, port)))
    })
    .find(|address| TcpListener::bind(address).is_ok())
    .ok_or_else(|| io::Error::other("no port is free"))
}

/// A loopback address with all its ports, for nodes whose ports are fixed.
///
/// # Errors
/// There is none.
pub fn free_host() -> io::Result<Ipv4Addr> {
    reserve(|random| {
        let [second, third, fourth, ..] = random.to_le_bytes();
        let host = Ipv4Addr::new(127, second | 0x80, third, 1 + fourth % 254);
        (format!("host-{host}"), host)
    })
    .next()
    .ok_or_else(|| io::Error::other("no loopback address is free"))
}

/// Reserves one random choice after another. `choose` gives its name and its value.
fn reserve<T>(choose: impl Fn(u64) -> (String, T)) -> impl Iterator<Item = T> {
    let random = RandomState::new();
    (0..ATTEMPTS).filter_map(move |attempt| {
        let (name, value) = choose(random.hash_one(attempt));
        let name = net::SocketAddr::from_abstract_name(format!("corelog-test-{name}")).ok()?;
        mem::forget(UnixListener::bind_addr(&name).ok()?);
        Some(value)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_reserved_once() {
        let choose = |_| (format!("name-{}", std::process::id()), ());
        assert_eq!([(); 2].map(|()| reserve(choose).count()), [1, 0]);
    }
}
