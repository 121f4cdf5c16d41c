//! TCP connections to other nodes, and the options of all sockets.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use corelog_core::metadata::image::Address;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use rustix::io::Errno;
use rustix::net::sockopt;
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::platform::{NetworkError, lock};

/// A silent peer's connection ends after this time and three probes at this interval.
const KEEPALIVE: Duration = Duration::from_secs(10);

/// The most addresses of a host that are tried.
const MAX_ADDRESSES: usize = 16;

pub(super) fn configure(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    sockopt::set_socket_keepalive(stream, true)?;
    sockopt::set_tcp_keepidle(stream, KEEPALIVE)?;
    sockopt::set_tcp_keepintvl(stream, KEEPALIVE)?;
    Ok(sockopt::set_tcp_keepcnt(stream, 3)?)
}

pub(super) fn other(error: impl ToString) -> NetworkError {
    NetworkError::Other(error.to_string())
}

/// The time for which a lookup is awaited if its name has been resolved before.
const PATIENCE: Duration = Duration::from_millis(20);

/// The names from which on the results of those that are not being looked up are forgotten.
const MAX_NAMES: usize = 16_384;

type LookUp = fn(&str) -> io::Result<Vec<SocketAddr>>;

fn look_up(host: &str) -> io::Result<Vec<SocketAddr>> {
    Ok((host, 0).to_socket_addrs()?.take(MAX_ADDRESSES).collect())
}

#[derive(Default)]
struct Name {
    /// Held during a lookup.
    turn: Arc<tokio::sync::Mutex<()>>,
    /// The last successful result, also if nobody has waited for it.
    known: Mutex<Option<Vec<SocketAddr>>>,
}

impl Name {
    async fn refresh(
        self: Arc<Self>,
        host: Arc<str>,
        look_up: LookUp,
    ) -> io::Result<Vec<SocketAddr>> {
        let (turn, (sender, receiver)) = (self.turn.clone().lock_owned().await, oneshot::channel());
        let resolve = move || {
            let found = look_up(&host).inspect(|found| *lock(&self.known) = Some(found.clone()));
            drop((sender.send(found), turn));
        };
        std::thread::Builder::new().name("quorum-resolve".into()).spawn(resolve)?;
        receiver.await.map_err(io::Error::other)?
    }
}

/// Resolves each name on a thread of its own, one at a time, so a resolver that hangs takes few
/// threads and delays neither other names nor the disk. While it is slow or fails, the last result
/// is used: a request has less time than a name server may take.
#[derive(Default)]
pub(super) struct Resolver(Mutex<BTreeMap<Arc<str>, Arc<Name>>>);

impl Resolver {
    async fn resolve(&self, address: &Address, look_up: LookUp) -> io::Result<Vec<SocketAddr>> {
        let Address { host, port } = address.clone();
        if let Ok(ip) = host.parse::<IpAddr>() {
            return Ok(vec![SocketAddr::new(ip, port)]);
        }
        let name = {
            let mut names = lock(&self.0);
            if names.len() >= MAX_NAMES {
                names.retain(|_, name| Arc::strong_count(name) > 1);
            }
            names.entry(host.clone()).or_default().clone()
        };
        let known = lock(&name.known).clone();
        let fresh = name.refresh(host, look_up);
        let mut found = match known {
            Some(known) => {
                timeout(PATIENCE, fresh).await.ok().and_then(Result::ok).unwrap_or(known)
            }
            None => fresh.await?,
        };
        found.iter_mut().for_each(|address| address.set_port(port));
        Ok(found)
    }

    /// Tries all addresses of a host at once.
    pub(super) async fn connect(&self, address: &Address) -> Result<TcpStream, NetworkError> {
        let addresses = self.resolve(address, look_up).await.map_err(other)?;
        let mut attempts: FuturesUnordered<_> = addresses.into_iter().map(connect).collect();
        let (mut is_refused, mut unusable, mut failure) = (false, None, None);
        while let Some(attempt) = attempts.next().await {
            match attempt {
                Ok(stream) => return Ok(stream),
                Err(error) if error.kind() == ErrorKind::ConnectionRefused => is_refused = true,
                Err(error) if lacks_family(&error) => unusable = Some(error),
                Err(error) => failure = Some(error),
            }
        }
        Err(match failure.or(unusable.filter(|_| !is_refused)) {
            Some(error) => other(error),
            None if is_refused => NetworkError::Refused,
            None => other("the host has no address"),
        })
    }
}

/// Whether this machine cannot use such an address at all, as `::1` without IPv6.
fn lacks_family(error: &io::Error) -> bool {
    let errno = Errno::from_io_error(error);
    matches!(errno, Some(Errno::AFNOSUPPORT | Errno::ADDRNOTAVAIL | Errno::NETUNREACH))
}

async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    // A socket can connect to itself at a local port on which nobody listens.
    if stream.local_addr()? == address {
        sockopt::set_socket_linger(&stream, Some(Duration::ZERO))?;
        return Err(ErrorKind::ConnectionRefused.into());
    }
    configure(&stream).map(|()| stream)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lookups wait while the test holds it.
    static GATE: Mutex<()> = Mutex::new(());

    fn gated(_: &str) -> io::Result<Vec<SocketAddr>> {
        drop(lock(&GATE));
        Ok(vec![([10, 0, 0, 1], 0).into()])
    }

    #[test]
    fn the_last_result_serves_while_lookups_are_late_or_fail() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let (resolver, address) = (Resolver::default(), Address { host: "n1".into(), port: 9 });
        let resolve = |look_up: LookUp, ms| {
            let limit = Duration::from_millis(ms);
            let found = async { timeout(limit, resolver.resolve(&address, look_up)).await };
            runtime.block_on(found).ok().and_then(Result::ok)
        };
        let failing: LookUp = |_| Err(io::Error::other("no name server responds"));
        let expected = Some(vec![([10, 0, 0, 1], 9).into()]);
        assert_eq!(resolve(failing, 60_000), None);
        let gate = lock(&GATE);
        assert_eq!(resolve(gated, 200), None);
        drop(gate);
        // The first of these waits for the abandoned lookup.
        resolve(failing, 60_000);
        assert_eq!(resolve(failing, 60_000), expected);
        let _gate = lock(&GATE);
        assert_eq!(resolve(gated, 60_000), expected);
    }
}
