//! A connection with or without TLS, and its frames.

use std::io;

use bytes::{Buf, Bytes};
use corelog_security::tls::{self, rustls};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsStream;

use crate::message::MAX_REPLY_BYTES;

/// The first bytes of a TLS alert and of a TLS handshake, which read as a frame's length.
const TLS_ALERT: u32 = 0x1503;
pub(super) const TLS_HANDSHAKE: u32 = 0x1603;

/// The remedy for two nodes that use different protocols.
pub(super) const SAME_PROTOCOL: &str =
    "give the listener the same protocol in listener.security.protocol.map on both nodes";

/// The bytes of a connection.
pub(super) trait Io: AsyncRead + AsyncWrite + Unpin + Send + Sync {
    fn socket(&self) -> &TcpStream;
}

impl Io for TcpStream {
    fn socket(&self) -> &TcpStream {
        self
    }
}

impl Io for TlsStream<TcpStream> {
    fn socket(&self) -> &TcpStream {
        self.get_ref().0
    }
}

pub(super) type Stream = Box<dyn Io>;

/// Writes a frame with its length.
pub(super) async fn write_frame(stream: &mut Stream, frame: Bytes) -> io::Result<()> {
    let length = i32::try_from(frame.len()).map_err(io::Error::other)?.to_be_bytes();
    stream.write_all_buf(&mut Buf::chain(&length[..], frame)).await?;
    stream.flush().await
}

/// Sends a request and reads its response.
pub(super) async fn call(stream: &mut Stream, frame: Bytes) -> io::Result<Bytes> {
    write_frame(stream, frame).await?;
    let length = stream.read_u32().await?;
    if length >> 16 == TLS_ALERT {
        return Err(denied(format!("it expects TLS; {SAME_PROTOCOL}")));
    }
    if length as usize > MAX_REPLY_BYTES {
        return Err(io::Error::other("its response is not a Corelog controller's"));
    }
    let mut response = vec![0; length as usize];
    stream.read_exact(&mut response).await?;
    Ok(response.into())
}

/// An error that only other security settings can end.
pub(super) fn denied(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, why)
}

/// The cause and the remedy, if TLS has failed.
pub(super) fn tls_failure(error: &io::Error) -> Option<String> {
    error.get_ref()?.downcast_ref::<rustls::Error>().map(tls::explain)
}
