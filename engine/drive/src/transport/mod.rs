//! How bytes travel between a connection and its peer: the one place that knows what is around
//! them on the wire.

pub(crate) mod lending;
mod records;
#[cfg(test)]
mod tests;
pub(crate) mod tls;

use std::io::{self, ErrorKind, IoSlice};
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use corelog_os::SharedFd;
use corelog_os::net::{self, Rest};
use corelog_os::splice::{self, PipePair};
use rustix::net::{Shutdown, shutdown};

use tls::{Handshake, TlsStream};

/// A connected socket and the encoding of what goes through it. No call waits; one that would have
/// to fails with [`io::ErrorKind::WouldBlock`]. Clones are the same connection.
#[derive(Clone, Debug)]
pub(crate) enum Transport {
    /// TCP; the bytes are as they are.
    Plain(SharedFd),
    /// TLS. The lock is shared with the thread that computes the handshake, and with the bulk
    /// thread while it sends a response.
    Tls(SharedFd, Arc<Mutex<TlsStream>>),
}

fn lock(stream: &Mutex<TlsStream>) -> MutexGuard<'_, TlsStream> {
    stream.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Transport {
    /// Plain TCP through a socket that is O_NONBLOCK.
    pub(crate) fn plain(socket: OwnedFd) -> Transport {
        Transport::Plain(Arc::new(socket))
    }

    /// TLS on the same socket. Its handshake comes first.
    pub(crate) fn with_tls(&self, stream: TlsStream) -> Transport {
        Transport::Tls(self.socket().clone(), Arc::new(Mutex::new(stream)))
    }

    /// What to poll after a call would have had to wait.
    pub(crate) fn socket(&self) -> &SharedFd {
        match self {
            Transport::Plain(socket) | Transport::Tls(socket, _) => socket,
        }
    }

    /// The state of TLS, if the connection has it.
    pub(crate) fn tls(&self) -> Option<MutexGuard<'_, TlsStream>> {
        match self {
            Transport::Plain(_) => None,
            Transport::Tls(_, stream) => Some(lock(stream)),
        }
    }

    /// Whether the connection has TLS.
    pub(crate) fn is_encrypted(&self) -> bool {
        matches!(self, Transport::Tls(..))
    }

    /// Sends what the handshake has produced, and says how it goes on.
    pub(crate) fn handshake(&self) -> io::Result<Handshake> {
        self.tls().map_or(Ok(Handshake::Done), |mut stream| stream.handshake(self.socket()))
    }

    /// The step for [`Handshake::Receive`].
    pub(crate) fn receive_handshake(&self) -> io::Result<()> {
        self.tls().map_or(Ok(()), |mut stream| stream.receive_handshake(self.socket()))
    }

    /// The step for [`Handshake::Compute`]. It must not run on a shard.
    pub(crate) fn compute(&self) -> io::Result<()> {
        self.tls().map_or(Ok(()), |mut stream| stream.compute(self.socket()))
    }

    /// Whether a receive makes progress even if the socket is not readable.
    pub(crate) fn has_input(&self) -> bool {
        self.tls().is_some_and(|stream| stream.has_input())
    }

    /// Whether more may have arrived, although the last receive has left room.
    pub(crate) fn may_have_more(&self) -> bool {
        self.tls().is_some_and(|stream| stream.has_input() || stream.was_filled)
    }

    /// Bytes of memory that hold input between two receives.
    pub(crate) fn input_memory(&self) -> usize {
        self.tls().map_or(0, |stream| stream.input_memory())
    }

    /// Receives into a buffer; 0 when the peer sends no more.
    pub(crate) fn receive(&self, into: &mut [u8]) -> io::Result<usize> {
        match self {
            Transport::Plain(socket) => net::recv_into(socket, into),
            Transport::Tls(socket, stream) => {
                let mut len = 0;
                lock(stream).receive(socket, into.len(), &mut |bytes| {
                    into[len..][..bytes.len()].copy_from_slice(bytes);
                    len += bytes.len();
                })
            }
        }
    }

    /// Delivers at most as many bytes as a buffer holds; 0 when the peer sends no more. TLS
    /// delivers each record's plaintext without a copy to the buffer, and up to `more` further
    /// bytes.
    pub(crate) fn receive_with(
        &self,
        buffer: &mut [u8],
        more: usize,
        deliver: &mut dyn FnMut(&[u8]),
    ) -> io::Result<usize> {
        match self {
            Transport::Plain(socket) => {
                net::recv_into(socket, buffer).inspect(|count| deliver(&buffer[..*count]))
            }
            Transport::Tls(socket, stream) => {
                lock(stream).receive(socket, buffer.len() + more, deliver)
            }
        }
    }

    /// Appends at most `most` received bytes to a vector, within its capacity; 0 when the peer
    /// sends no more.
    pub(crate) fn receive_append(&self, to: &mut Vec<u8>, most: usize) -> io::Result<usize> {
        match self {
            Transport::Plain(socket) => net::recv_behind(socket, to, most),
            Transport::Tls(socket, stream) => {
                let room = most.min(to.capacity() - to.len());
                lock(stream).receive(socket, room, &mut |bytes| to.extend_from_slice(bytes))
            }
        }
    }

    /// Sends the start of some bytes; says how many. The last send needs a [`flush`](Self::flush).
    pub(crate) fn send(&self, bytes: &[u8], rest: Rest) -> io::Result<usize> {
        match self {
            Transport::Plain(socket) => net::send(socket, bytes, rest),
            Transport::Tls(socket, stream) => {
                lock(stream).send(socket, &[IoSlice::new(bytes)], rest)
            }
        }
    }

    /// The same of several pieces.
    pub(crate) fn send_vectored(&self, pieces: &[IoSlice<'_>], rest: Rest) -> io::Result<usize> {
        match self {
            Transport::Plain(socket) => net::send_vectored(socket, pieces, rest),
            Transport::Tls(socket, stream) => lock(stream).send(socket, pieces, rest),
        }
    }

    /// The same of `len` bytes that a pipe holds. Without TLS they stay inside the kernel.
    pub(crate) fn splice(&self, pipe: &PipePair, len: usize, rest: Rest) -> io::Result<usize> {
        let Transport::Tls(socket, stream) = self else {
            return splice::drain(pipe, self.socket(), len, rest);
        };
        let (from, mut sent) = (pipe.read_end(), 0);
        while sent < len {
            match lock(stream).send_from(socket, &from, len - sent, rest) {
                Ok(count) => sent += count,
                Err(error) if error.kind() == ErrorKind::WouldBlock && sent > 0 => break,
                Err(error) => return Err(error),
            }
        }
        Ok(sent)
    }

    /// Hands the socket the encrypted bytes that it did not take at the last send.
    pub(crate) fn flush(&self) -> io::Result<()> {
        self.tls().map_or(Ok(()), |mut stream| stream.flush(self.socket()))
    }

    /// Whether the socket takes bytes now.
    pub(crate) fn is_writable(&self) -> bool {
        net::is_writable(self.socket())
    }

    /// Whether the peer has closed or reset the connection.
    pub(crate) fn has_hung_up(&self) -> bool {
        net::has_hung_up(self.socket())
    }

    /// Ends the connection for everybody who has a clone.
    pub(crate) fn shut_down(&self) {
        // While another thread has the lock, the connection ends amid a handshake or a response.
        if let Transport::Tls(socket, stream) = self
            && let Ok(mut stream) = stream.try_lock()
        {
            stream.close(socket);
        }
        // The peer may have been faster.
        let _ = shutdown(self.socket(), Shutdown::Both);
    }
}
