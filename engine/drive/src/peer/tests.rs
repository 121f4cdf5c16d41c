//! Channels on a real ring against mock peers on loopback.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use corelog_core::id::{DirectoryIndex, EffectId, ShardId};
use corelog_core::io::peer::{Envelope, PeerError, PeerFailure, PeerRequest, PeerResponse};
use corelog_core::metadata::image::Address;
use corelog_os::ring::Backend;
use corelog_os::{cpu, net};

use super::link::PeerLink;
use super::protocol::{PeerFuture, PeerSession};
use super::resolver::Resolver;
use super::*;
use crate::runtime::mailbox::MailboxMessage;
use crate::runtime::stall::StallDetector;
use crate::runtime::tasks::Executor;
use crate::storage::layout::{Layout, Layouts};
use crate::testdir::TestDir;

const MAX_FRAME: usize = 16 << 20;
const LONG_MS: u64 = 60_000;
const SHORT_MS: u64 = 100;

/// Sends an envelope's bytes as a frame. The handshake is the frame `hello`.
#[derive(Default)]
struct Echo {
    is_misrouted: bool,
}

async fn exchange(link: &mut PeerLink, body: Bytes) -> Result<Bytes, PeerFailure> {
    let header = Bytes::copy_from_slice(&(body.len() as u32).to_be_bytes());
    let size = |header| match u32::from_be_bytes(header) as usize {
        size @ ..=MAX_FRAME => Ok(size),
        _ => Err(PeerFailure::Incompatible("too large".into())),
    };
    link.round_trip(vec![header, body], size).await
}

impl PeerProtocol for Echo {
    fn open<'a>(
        &'a self,
        _: Channel,
        link: &'a mut PeerLink,
    ) -> PeerFuture<'a, Box<dyn PeerSession>> {
        Box::pin(async move {
            exchange(link, "hello".into()).await?;
            Ok(Box::new(Echo::default()) as Box<dyn PeerSession>)
        })
    }

    fn hosts(&self) -> Vec<Arc<str>> {
        Vec::new()
    }
}

impl PeerSession for Echo {
    fn call<'a>(
        &'a mut self,
        request: PeerRequest,
        link: &'a mut PeerLink,
    ) -> PeerFuture<'a, PeerResponse> {
        let PeerRequest::Envelope(envelope) = request else { panic!("{request:?}") };
        self.is_misrouted = envelope.request == "misrouted";
        Box::pin(async move {
            match exchange(link, envelope.request).await? {
                frame if frame == "refuse" => Err(PeerFailure::Refused(PeerError::NotController)),
                frame => Ok(PeerResponse::Envelope(frame)),
            }
        })
    }

    fn is_misrouted(&self) -> bool {
        self.is_misrouted
    }
}

/// Echoes frames, but for those that name a misbehaviour.
struct Mock {
    address: Address,
    accepted: Arc<AtomicU32>,
    /// One message per connection that has ended.
    ended: mpsc::Receiver<()>,
}

impl Mock {
    fn start() -> Mock {
        Mock::with_handshake(b"hello")
    }

    /// Treats `hello` as this frame.
    fn with_handshake(hello: &'static [u8]) -> Mock {
        Mock::on(loopback(1, 0), hello)
    }

    fn on(bind: SocketAddr, hello: &'static [u8]) -> Mock {
        let listener = TcpListener::bind(bind).unwrap();
        let address = at(&bind.ip().to_string(), listener.local_addr().unwrap().port());
        let (accepted, (end, ended)) = (Arc::new(AtomicU32::new(0)), mpsc::channel());
        let count = accepted.clone();
        thread::spawn(move || {
            for stream in listener.incoming() {
                count.fetch_add(1, Ordering::SeqCst);
                let end = end.clone();
                thread::spawn(move || {
                    let _ = serve(stream.unwrap(), hello);
                    let _ = end.send(());
                });
            }
        });
        Mock { address, accepted, ended }
    }

    fn accepted(&self) -> u32 {
        self.accepted.load(Ordering::SeqCst)
    }
}

fn serve(mut stream: TcpStream, hello: &[u8]) -> io::Result<()> {
    stream.set_nodelay(true)?;
    loop {
        let mut header = [0; 4];
        stream.read_exact(&mut header)?;
        let mut body = vec![0; u32::from_be_bytes(header) as usize];
        stream.read_exact(&mut body)?;
        let echo = [&header[..], &body].concat();
        match if body == b"hello" { hello } else { &body } {
            b"close" => return Ok(()),
            b"reset" => {
                return Ok(rustix::net::sockopt::set_socket_linger(&stream, Some(Duration::ZERO))?);
            }
            b"silent" => {}
            b"half" => stream.write_all(&echo[..6])?,
            b"half, close" => return stream.write_all(&echo[..6]),
            b"oversized" => stream.write_all(&(MAX_FRAME as u32 + 1).to_be_bytes())?,
            b"twice" => stream.write_all(&echo.repeat(2))?,
            b"echo, close" => return stream.write_all(&echo),
            b"slow" => {
                for byte in echo {
                    thread::sleep(Duration::from_millis(2));
                    stream.write_all(&[byte])?;
                }
            }
            _ => stream.write_all(&echo)?,
        }
    }
}

fn loopback(last: u8, port: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, last], port))
}

fn at(host: &str, port: u16) -> Address {
    Address { host: host.into(), port }
}

/// A port that is ours, and refuses connections.
fn refusing() -> (OwnedFd, SocketAddr) {
    let socket = net::bind_unshared("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = net::local_address(&socket).unwrap();
    (socket, address)
}

/// The parts of a shard's event loop that channels need.
struct Rig {
    peers: Peers,
    ring: Rc<RefCell<ShardRing>>,
    results: Vec<(EffectId, Result<Bytes, PeerFailure>)>,
    sent: u64,
}

fn with_rig(test: impl AsyncFnOnce(Rig) + Clone + Send + 'static) {
    Backend::ALL.into_iter().for_each(|backend| with_rig_on(backend, test.clone()));
}

fn with_rig_on(backend: Backend, test: impl AsyncFnOnce(Rig) + Send + 'static) {
    let run = async move || {
        let dir = TestDir::new();
        let layouts = Layouts { all: [Layout::new(dir.path())].into(), own: DirectoryIndex(0) };
        let lock = Arc::new(OwnedFd::from(std::fs::File::open(dir.path()).unwrap()));
        let (mailbox, clock) = (Arc::new(Mailbox::new().unwrap()), Clock::start());
        let cores = cpu::allowed_cores().unwrap();
        let ring = ShardRing::new(backend, layouts, &lock, &cores, mailbox.clone(), 0, 1).unwrap();
        let ring = Rc::new(RefCell::new(ring));
        let detector = Rc::new(StallDetector::new(ShardId(0), clock));
        let tasks = Rc::new(Tasks::new(backend, mailbox.clone(), detector));
        let timers = Rc::new(Timers::new(clock));
        let peers =
            Peers::new(Some(Rc::new(Echo::default())), &ring, &tasks, &timers, clock, &mailbox);
        test(Rig { peers, ring, results: Vec::new(), sent: 0 }).await;
    };
    Executor::spawn(backend, "test", run).unwrap().join().unwrap();
}

impl Rig {
    fn send(&mut self, channel: Channel, to: &Address, timeout_ms: u64, body: Bytes) -> EffectId {
        self.sent += 1;
        let (id, address) = (EffectId(self.sent), to.clone());
        let client = [127, 0, 0, 1].into();
        let request =
            PeerRequest::Envelope(Envelope { request: body, principal: Bytes::new(), client });
        self.peers.send(SendToPeer { id, channel, address, timeout_ms, request });
        id
    }

    async fn turn(&mut self) {
        let ChannelContext { links, timers, clock, mailbox, .. } = &self.peers.context;
        self.ring.borrow_mut().complete(&mut Vec::new());
        while let Some(message) = mailbox.pop() {
            match message {
                MailboxMessage::WakeTask(task) => task.wake(),
                MailboxMessage::PeerDone(id, Ok(PeerResponse::Envelope(frame))) => {
                    self.results.push((id, Ok(frame)));
                }
                MailboxMessage::PeerDone(id, Err(failure)) => self.results.push((id, Err(failure))),
                other => panic!("{other:?}"),
            }
        }
        timers.wake(clock.instant());
        if !links.tasks.run_ready().await {
            self.ring.borrow_mut().sleep(Some(Duration::from_millis(1))).unwrap();
        }
    }

    async fn run_until(&mut self, mut holds: impl FnMut(&Rig) -> bool) {
        let clock = self.peers.context.clock;
        let deadline = clock.instant().plus_ms(2 * LONG_MS);
        while !holds(self) {
            assert!(clock.instant() < deadline, "the condition never held");
            self.turn().await;
        }
    }

    /// One request, and its only result.
    async fn call(
        &mut self,
        to: &Address,
        timeout_ms: u64,
        body: impl Into<Bytes>,
    ) -> Result<Bytes, PeerFailure> {
        let id = self.send(Channel::Forwarding, to, timeout_ms, body.into());
        self.run_until(|rig| !rig.results.is_empty()).await;
        let (answered, result) = self.results.remove(0);
        assert_eq!((answered, self.results.len()), (id, 0));
        result
    }

    async fn echoes(&mut self, to: &Address) {
        assert_eq!(self.call(to, LONG_MS, "ping").await, Ok("ping".into()));
    }

    async fn sees_end(&mut self, mock: &Mock) {
        self.run_until(|_| mock.ended.try_recv().is_ok()).await;
    }
}

fn assert_fails(result: &Result<Bytes, PeerFailure>, start: &str) {
    let failure = result.as_ref().expect_err(start).to_string();
    assert!(failure.starts_with(start), "{failure}");
}

#[test]
fn frames_of_any_size_share_one_connection() {
    with_rig(async |mut rig| {
        let mock = Mock::start();
        for len in [0, 1, (32 << 10) - 4, 32 << 10, 300_000, MAX_FRAME, 2] {
            let mut body = b"0123456".repeat(len / 7 + 1);
            body.truncate(len);
            let echo = rig.call(&mock.address, LONG_MS, body.clone()).await;
            assert!(echo.is_ok_and(|echo| echo == body), "{len}");
        }
        assert_eq!(rig.call(&mock.address, LONG_MS, "slow").await, Ok("slow".into()));
        assert_fails(&rig.call(&mock.address, LONG_MS, "refuse").await, "error NotController");
        rig.echoes(&mock.address).await;
        assert_eq!(mock.accepted(), 1);
    });
}

#[test]
fn a_failure_closes_the_connection_and_the_next_request_reconnects() {
    with_rig(async |mut rig| {
        for (request, timeout_ms, failure) in [
            ("close", LONG_MS, "the connection ended: closed by the peer"),
            ("reset", LONG_MS, "the connection ended: Connection reset"),
            ("half, close", LONG_MS, "the connection ended: closed by the peer"),
            ("silent", SHORT_MS, "the request timed out"),
            ("half", SHORT_MS, "the request timed out"),
            ("oversized", LONG_MS, "the peer is incompatible: too large"),
            ("twice", LONG_MS, "the peer is incompatible: bytes follow"),
        ] {
            let mock = Mock::start();
            rig.echoes(&mock.address).await;
            assert_fails(&rig.call(&mock.address, timeout_ms, request).await, failure);
            rig.sees_end(&mock).await;
            rig.echoes(&mock.address).await;
            assert_eq!(mock.accepted(), 2, "{request}");
        }
    });
}

#[test]
fn a_request_that_was_not_sent_is_unreachable() {
    with_rig(async |mut rig| {
        let (_socket, refusing) = refusing();
        for (address, timeout_ms, failure) in [
            (at("127.0.0.1", refusing.port()), LONG_MS, "cannot connect: Connection refused"),
            (
                Mock::with_handshake(b"close").address,
                LONG_MS,
                "cannot connect: the handshake failed",
            ),
            (Mock::with_handshake(b"silent").address, SHORT_MS, "cannot connect: "),
            (Mock::with_handshake(b"oversized").address, LONG_MS, "the peer is incompatible"),
        ] {
            assert_fails(&rig.call(&address, timeout_ms, "ping").await, failure);
        }
    });
}

#[test]
fn a_connection_that_the_peer_closed_while_idle_is_replaced() {
    with_rig(async |mut rig| {
        let mock = Mock::start();
        assert!(rig.call(&mock.address, LONG_MS, "echo, close").await.is_ok());
        rig.sees_end(&mock).await;
        for _ in 0..3 {
            rig.turn().await;
        }
        rig.echoes(&mock.address).await;
        assert_eq!(mock.accepted(), 2);
    });
}

#[test]
fn a_misrouted_connection_is_closed_after_its_response() {
    with_rig(async |mut rig| {
        let mock = Mock::start();
        assert_eq!(rig.call(&mock.address, LONG_MS, "misrouted").await, Ok("misrouted".into()));
        rig.echoes(&mock.address).await;
        assert_eq!(mock.accepted(), 2);
    });
}

#[test]
fn an_idle_connection_is_closed() {
    with_rig(async |mut rig| {
        rig.peers.context.idle_ms = 10;
        let mock = Mock::start();
        for _ in 0..2 {
            rig.echoes(&mock.address).await;
            rig.sees_end(&mock).await;
        }
    });
}

#[test]
fn another_address_replaces_the_connection() {
    with_rig(async |mut rig| {
        let (first, second) = (Mock::start(), Mock::start());
        rig.echoes(&first.address).await;
        rig.echoes(&second.address).await;
        rig.sees_end(&first).await;
        assert_eq!((first.accepted(), second.accepted()), (1, 1));
    });
}

#[test]
fn every_connect_resolves_the_name_and_tries_all_addresses() {
    static LAST: AtomicU8 = AtomicU8::new(0);
    with_rig(async |mut rig| {
        // A late lookup would be replaced by the last result.
        rig.peers.context.patience_ms = LONG_MS;
        rig.peers.context.resolver = Resolver::new(|host| match host {
            "peer" => Ok([1, 2, LAST.load(Ordering::SeqCst)].map(|last| loopback(last, 0)).into()),
            "dead" => Ok(vec![loopback(1, 0); 2]),
            "empty" => Ok(Vec::new()),
            _ => Err(io::Error::other("unknown")),
        });
        let (_socket, refusing) = refusing();
        let port = refusing.port();
        let _wrong = Mock::on(loopback(2, port), b"close");
        for last in [3, 4] {
            let mock = Mock::on(loopback(last, port), b"hello");
            LAST.store(last, Ordering::SeqCst);
            let result = rig.call(&at("peer", port), LONG_MS, "close").await;
            assert_fails(&result, "the connection ended");
            assert_eq!(mock.accepted(), 1);
        }
        let result = rig.call(&at("dead", port), LONG_MS, "ping").await;
        assert_fails(&result, &format!("cannot connect: {refusing}"));
        for host in ["empty", "other"] {
            let result = rig.call(&at(host, 1), LONG_MS, "ping").await;
            assert_fails(&result, "cannot connect: the host name does not resolve");
        }
    });
}

#[test]
fn the_last_result_serves_until_a_lookup_has_another() {
    const FAILS: u8 = 0;
    const HANGS: u8 = 255;
    static ANSWER: AtomicU8 = AtomicU8::new(1);
    with_rig(async |mut rig| {
        rig.peers.context.resolver = Resolver::new(|_| {
            loop {
                match ANSWER.load(Ordering::SeqCst) {
                    FAILS => return Err(io::Error::other("down")),
                    HANGS => thread::sleep(Duration::from_millis(1)),
                    last => return Ok(vec![loopback(last, 0)]),
                }
            }
        });
        let (mock, silent) = (Mock::start(), Mock::with_handshake(b"silent"));
        for answer in [1, FAILS, HANGS] {
            ANSWER.store(answer, Ordering::SeqCst);
            let result = rig.call(&at("peer", mock.address.port), LONG_MS, "close").await;
            assert_fails(&result, "the connection ended");
        }
        let port = silent.address.port;
        let _moved = Mock::on(loopback(2, port), b"hello");
        let id = rig.send(Channel::Controller, &at("peer", port), LONG_MS, "ping".into());
        rig.run_until(|_| silent.accepted() == 1).await;
        ANSWER.store(2, Ordering::SeqCst);
        rig.run_until(|rig| !rig.results.is_empty()).await;
        assert_eq!(rig.results, [(id, Ok("ping".into()))]);
    });
}

#[test]
fn retries_join_a_slow_lookup_and_other_channels_go_on() {
    static LOOKUPS: AtomicU32 = AtomicU32::new(0);
    static IS_RELEASED: AtomicBool = AtomicBool::new(false);
    with_rig(async |mut rig| {
        LOOKUPS.store(0, Ordering::SeqCst);
        IS_RELEASED.store(false, Ordering::SeqCst);
        rig.peers.context.resolver = Resolver::new(|_| {
            LOOKUPS.fetch_add(1, Ordering::SeqCst);
            while !IS_RELEASED.load(Ordering::SeqCst) {
                thread::sleep(Duration::from_millis(1));
            }
            Ok(vec![loopback(1, 0)])
        });
        let mock = Mock::start();
        let name = at("slow", mock.address.port);
        for _ in 0..3 {
            assert_fails(&rig.call(&name, 5, "ping").await, "cannot connect: the host name");
        }
        let waiting = rig.send(Channel::Forwarding, &name, LONG_MS, "one".into());
        let other = rig.send(Channel::Heartbeat, &mock.address, LONG_MS, "two".into());
        rig.run_until(|rig| rig.results.len() == 1).await;
        IS_RELEASED.store(true, Ordering::SeqCst);
        rig.run_until(|rig| rig.results.len() == 2).await;
        assert_eq!(rig.results, [(other, Ok("two".into())), (waiting, Ok("one".into()))]);
        assert_eq!(LOOKUPS.load(Ordering::SeqCst), 1);
    });
}

#[test]
fn a_stop_closes_connections_with_requests_in_flight_and_releases_the_ring() {
    with_rig(async |mut rig| {
        let mock = Mock::start();
        rig.echoes(&mock.address).await;
        rig.send(Channel::Forwarding, &mock.address, LONG_MS, "silent".into());
        rig.turn().await;
        let Rig { peers, ring, .. } = rig;
        drop(peers);
        assert_eq!(Rc::strong_count(&ring), 1);
        mock.ended.recv_timeout(Duration::from_millis(LONG_MS)).unwrap();
    });
}
