//! The control thread: accepts HTTP connections, a bounded number for a bounded time.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{io, thread};

use axum::Router;
use hyper::Request;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::runtime;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use super::access::{Access, Peer};
use super::routes::{OPEN, router};
use corelog_http_listener::LogGate;
use corelog_metrics::collect::Collector;
use corelog_metrics::names::{HIDDEN_HEADER, Names};
use corelog_security::tls::explain;

const THREAD: &str = "corelog-control";

/// Connections at a time, each for one request. Further ones wait to be accepted.
const CONNECTIONS: usize = 32;

/// Connections that wait to be accepted.
const BACKLOG: u32 = 1024;

/// Bytes of a request's head.
const HEAD_BYTES: usize = 16 << 10;

/// How long a request may take to come while others wait to be accepted.
const GRACE: Duration = Duration::from_millis(100);

/// The same with a TLS handshake before it.
const TLS_GRACE: Duration = Duration::from_millis(300);

/// How long a connection may last.
const LIFETIME: Duration = Duration::from_secs(30);

/// The pause after accepting has failed, as it does while descriptors are short.
const PAUSE: Duration = Duration::from_millis(100);

/// Serves until the process ends. Returns the address, port 0 resolved.
///
/// # Errors
/// The address cannot be listened on, or no thread can be started.
pub fn serve(address: SocketAddr, collector: Collector, access: Access) -> io::Result<SocketAddr> {
    let runtime =
        runtime::Builder::new_current_thread().enable_all().thread_name(THREAD).build()?;
    let listener = runtime.block_on(async { listen(address) })?;
    let address = listener.local_addr()?;
    let router = router(collector, access.is_secured());
    let run = move || runtime.block_on(accept(listener, router, Arc::new(access)));
    thread::Builder::new().name(THREAD.to_owned()).spawn(run)?;
    Ok(address)
}

/// Accepted sockets inherit SO_KEEPALIVE.
fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.set_keepalive(true)?;
    if address.is_ipv6() {
        rustix::net::sockopt::set_ipv6_v6only(&socket, false)?;
    }
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

async fn accept(listener: TcpListener, router: Router, access: Arc<Access>) {
    let grace = if access.security.tls.is_some() { TLS_GRACE } else { GRACE };
    let mut open = Vec::new();
    loop {
        let Ok((socket, mut peer)) = listener.accept().await else {
            sleep(PAUSE).await;
            continue;
        };
        peer.set_ip(peer.ip().to_canonical());
        make_room(&mut open).await;
        let has_asked = Arc::new(AtomicBool::new(false));
        let connection = Connection {
            peer: Peer { address: peer, certificate: None },
            router: router.clone(),
            access: access.clone(),
            has_asked: has_asked.clone(),
        };
        let task = tokio::spawn(async move {
            if timeout(LIFETIME, Box::pin(connection.serve(socket))).await.is_err() {
                log_closed(peer, "it was open for too long");
            }
        });
        open.push(Open { peer, task, grace: tokio::spawn(sleep(grace)), has_asked });
    }
}

struct Connection {
    peer: Peer,
    router: Router,
    access: Arc<Access>,
    has_asked: Arc<AtomicBool>,
}

impl Connection {
    async fn serve(mut self, socket: TcpStream) {
        let Some(tls) = self.access.security.tls.clone() else { return self.answer(socket).await };
        // Health checks come without a certificate.
        let handshake = TlsAcceptor::from(tls.config_allowing_anonymous()).accept(socket);
        let peer = self.peer.address;
        match timeout(self.access.handshake_timeout, handshake).await {
            Ok(Ok(stream)) => {
                let chain = stream.get_ref().1.peer_certificates();
                self.peer.certificate = chain.map(|chain| tls.principal(Some(chain)));
                self.answer(stream).await;
            }
            Ok(Err(error)) => match error.get_ref().and_then(|inner| inner.downcast_ref()) {
                Some(error) => log_closed(peer, &explain(error)),
                None => tracing::debug!(%peer, %error, "an HTTP connection has failed"),
            },
            Err(_) => log_closed(peer, "its TLS handshake took too long"),
        }
    }

    async fn answer(self, stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
        let Connection { peer: client, router, access, has_asked } = self;
        let peer = client.address;
        let service = service_fn(move |mut request: Request<Incoming>| {
            let has_asked = has_asked.clone();
            let (routes, access) = (TowerToHyperService::new(router.clone()), access.clone());
            let (client, header) = (client.clone(), request.headers().get(AUTHORIZATION).cloned());
            let is_open = OPEN.contains(&request.uri().path());
            async move {
                let names = match is_open {
                    true => None,
                    false => match access.admit(&client, header).await {
                        Ok(names) => Some(names),
                        Err(refusal) => return Ok(*refusal),
                    },
                };
                // Only now, so that delayed failures keep no slot from a health check.
                has_asked.store(true, Ordering::Relaxed);
                if let Some(names) = names {
                    request.extensions_mut().insert(names);
                }
                routes.call(request).await.map(|mut response| {
                    if names == Some(Names::Hidden) {
                        let value = HeaderValue::from_static("true");
                        response.headers_mut().insert(HIDDEN_HEADER, value);
                    }
                    response
                })
            }
        });
        let mut http = http1::Builder::new();
        http.max_buf_size(HEAD_BYTES).keep_alive(false).half_close(true);
        match http.serve_connection(TokioIo::new(stream), service).await {
            Ok(()) => {}
            Err(error) if error.is_parse_too_large() => {
                log_closed(peer, "its request head is too large");
            }
            Err(error) => tracing::debug!(%peer, %error, "an HTTP connection has failed"),
        }
    }
}

/// Logs that a limit has closed a connection, unless that was logged recently.
fn log_closed(peer: SocketAddr, why: &str) {
    static LOG: LogGate = LogGate::new();
    if LOG.opens() {
        tracing::warn!(%peer, why, "closed an HTTP connection");
    }
}

/// A connection that is being served.
struct Open {
    peer: SocketAddr,
    task: JoinHandle<()>,
    grace: JoinHandle<()>,
    has_asked: Arc<AtomicBool>,
}

/// Waits until there is room for one more, and closes one that has asked nothing for it.
async fn make_room(open: &mut Vec<Open>) {
    open.retain(|one| !one.task.is_finished());
    while open.len() >= CONNECTIONS {
        // Requests that have come meanwhile are read first.
        sleep(Duration::from_millis(1)).await;
        open.retain(|one| !one.task.is_finished());
        let is_idle =
            |one: &Open| !one.has_asked.load(Ordering::Relaxed) && one.grace.is_finished();
        if let Some(oldest) = open.iter().position(is_idle) {
            let closed = open.remove(oldest);
            closed.task.abort();
            log_closed(closed.peer, "it sent no request while others waited");
        }
    }
}
