//! Keeps a cluster's node that has lost its disk from starting as a single node. Its settings and
//! directories may be those of a new single node, but the other nodes still call its controller.

use std::io::{ErrorKind, Read};
use std::net::{SocketAddr, TcpListener};
use std::thread;
use std::time::{Duration, Instant};

use corelog_config::broker::Config;
use corelog_core::metadata::image::Address;
use corelog_drive::{Settings, Stop};

use crate::ownership::{self, AS_SINGLE_NODE};
use crate::refusal::Refusal;
use crate::run_settings::{address, any_address};

/// As long as a controller listens before it founds a quorum alone, by default.
const LISTEN: Duration = Duration::from_millis(1_300);
const PAUSE: Duration = Duration::from_millis(10);
/// Connections that have sent nothing yet.
const MAX_SILENT: usize = 64;

/// Before a single node's first start, listens for a while at these addresses.
pub(crate) fn check(
    config: &Config,
    settings: &Settings,
    binds: &[Address],
    stop: &Stop,
) -> Result<(), Refusal> {
    if ownership::formatted(settings).iter().any(|one| one.has_started) {
        return Ok(());
    }
    // A single node needs no such port, so another program may have it.
    let open = |bind| {
        let listener = TcpListener::bind(address(bind, any_address(config)).ok()?).ok()?;
        listener.set_nonblocking(true).ok().map(|()| listener)
    };
    let (listeners, started) = (Vec::from_iter(binds.iter().filter_map(open)), Instant::now());
    let is_over = || listeners.is_empty() || started.elapsed() >= LISTEN || stop.is_requested();
    let Some(peer) = first_caller(&listeners, is_over) else { return Ok(()) };
    Err(Refusal::new(
        format!(
            "this would start as a new single node, but a node at {} calls its controller \
             listener, so it may be a cluster's node that has lost its disk",
            peer.ip().to_canonical()
        ),
        format!(
            "nothing was changed: to return to that cluster, list all its controllers and start \
             with empty directories; to found a cluster, run `corelog format --standalone`; \
             {AS_SINGLE_NODE}"
        ),
    ))
}

/// The first peer that begins a Kafka request or a TLS handshake. Health checks do neither.
fn first_caller(listeners: &[TcpListener], is_over: impl Fn() -> bool) -> Option<SocketAddr> {
    let mut silent = Vec::new();
    while !is_over() {
        let accepted = listeners.iter().filter_map(|listener| listener.accept().ok());
        silent.extend(accepted.filter(|(stream, _)| stream.set_nonblocking(true).is_ok()));
        for (mut stream, peer) in std::mem::take(&mut silent).into_iter().take(MAX_SILENT) {
            let mut first = [0];
            match stream.read(&mut first) {
                Ok(1) if matches!(first, [0 | 0x16]) => return Some(peer),
                Err(error) if error.kind() == ErrorKind::WouldBlock => silent.push((stream, peer)),
                _ => {}
            }
        }
        thread::sleep(PAUSE);
    }
    None
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::io::Write;
    use std::net::TcpStream;

    use super::*;

    #[test]
    fn only_a_request_or_a_handshake_is_a_call() {
        let rows: [(&[u8], _); 4] =
            [(b"\0\0\0\x20", true), (b"\x16\x03", true), (b"GET /", false), (b"", false)];
        for (sent, is_call) in rows {
            let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
            listener.set_nonblocking(true).expect("a socket");
            let address = listener.local_addr().expect("it is bound");
            let mut peer = TcpStream::connect(address).expect("it listens");
            peer.write_all(sent).expect("room");
            let rounds = Cell::new(if is_call { 6_000 } else { 2 });
            let caller = first_caller(&[listener], || rounds.replace(rounds.get() - 1) == 0);
            assert_eq!(caller, peer.local_addr().ok().filter(|_| is_call), "{sent:?}");
        }
    }
}
