//! The control thread: accepts HTTP connections, a bounded number for a bounded time.

use std::net::{self, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use axum::Router;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::net::TcpListener;
use tokio::runtime;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use super::routes::router;
use crate::metrics::collect::Collector;

const THREAD: &str = "corelog-control";

/// Connections at a time, each for one request. Further ones wait to be accepted.
const CONNECTIONS: usize = 32;

/// Bytes of a request's head, and how long it may take to come.
const HEAD_BYTES: usize = 16 << 10;
const HEAD_TIME: Duration = Duration::from_secs(5);

/// How long a connection may last.
const LIFETIME: Duration = Duration::from_secs(30);

/// The pause after accepting has failed, as it does while descriptors are short.
const PAUSE: Duration = Duration::from_millis(100);

/// Serves until the process ends. Returns the address, port 0 resolved.
///
/// # Errors
/// The address cannot be listened on, or no thread can be started.
pub(crate) fn serve(address: SocketAddr, collector: Collector) -> io::Result<SocketAddr> {
    let listener = net::TcpListener::bind(address)?;
    listener.set_nonblocking(true)?;
    let address = listener.local_addr()?;
    let runtime =
        runtime::Builder::new_current_thread().enable_all().thread_name(THREAD).build()?;
    let listener = runtime.block_on(async { TcpListener::from_std(listener) })?;
    let run = move || runtime.block_on(accept(listener, router(collector)));
    thread::Builder::new().name(THREAD.to_owned()).spawn(run)?;
    Ok(address)
}

async fn accept(listener: TcpListener, router: Router) {
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(HEAD_TIME);
    http.max_buf_size(HEAD_BYTES).keep_alive(false).half_close(true);
    let permits = Arc::new(Semaphore::new(CONNECTIONS));
    while let Ok(permit) = permits.clone().acquire_owned().await {
        let Ok((socket, peer)) = listener.accept().await else {
            sleep(PAUSE).await;
            continue;
        };
        let service = TowerToHyperService::new(router.clone());
        let connection = http.serve_connection(TokioIo::new(socket), service);
        tokio::spawn(async move {
            if let Ok(Err(error)) = timeout(LIFETIME, connection).await {
                tracing::debug!(%peer, %error, "an HTTP connection has failed");
            }
            drop(permit);
        });
    }
}
