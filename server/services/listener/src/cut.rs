//! Lets an HTTP/1.0 client notice a response that was cut. By default nginx is such a client.
//!
//! HTTP/1.0 has no chunks, so a body of unknown length ends with its connection. During such a body
//! closing the socket resets the connection, also if the process is killed.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use rustix::net::sockopt::set_socket_linger;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;

/// A TLS record with the fatal alert `internal_error`. rustls sends no alert on request; a peer
/// that demands an encrypted alert fails on this record as well.
const FATAL_ALERT: [u8; 7] = [21, 3, 3, 0, 2, 2, 80];

/// Whether a connection is within a body that only the connection's end delimits.
#[derive(Debug, Default)]
pub(crate) struct OpenBody {
    is_open: AtomicBool,
    resets: AtomicBool,
}

impl OpenBody {
    pub(crate) fn begin(&self) {
        self.is_open.store(true, Relaxed);
    }

    pub(crate) fn is_open(&self) -> bool {
        self.is_open.load(Relaxed)
    }

    pub(crate) fn before_write(&self, socket: &TcpStream) -> io::Result<()> {
        if self.is_open() && !self.resets.swap(true, Relaxed) {
            set_socket_linger(socket, Some(Duration::ZERO))?;
        }
        Ok(())
    }

    /// The socket has taken the whole body, of which a reset would discard the unsent part.
    pub(crate) fn before_shutdown(&self, socket: &TcpStream) -> io::Result<()> {
        self.is_open.store(false, Relaxed);
        if self.resets.swap(false, Relaxed) {
            set_socket_linger(socket, None)?;
        }
        Ok(())
    }
}

/// Ends a TLS connection with an error. Under TLS nginx takes even a reset for a regular end.
pub(crate) async fn fail_tls(
    mut stream: TlsStream<impl AsyncRead + AsyncWrite + Unpin>,
) -> io::Result<()> {
    stream.flush().await?;
    let (socket, _) = stream.get_mut();
    socket.write_all(&FATAL_ALERT).await?;
    socket.shutdown().await
}
