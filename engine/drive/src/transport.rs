//! How bytes travel between a connection and its peer: the one place that knows what is around
//! them on the wire.

use std::io::{self, IoSlice};
use std::os::fd::OwnedFd;
use std::sync::Arc;

use corelog_os::SharedFd;
use corelog_os::net::{self, Rest};
use corelog_os::splice::{self, PipePair};
use rustix::net::{Shutdown, shutdown};

/// A connected socket and the encoding of what goes through it. No call waits; one that would have
/// to fails with [`io::ErrorKind::WouldBlock`]. Clones are the same connection.
#[derive(Clone, Debug)]
pub(crate) enum Transport {
    /// TCP; the bytes are as they are.
    Plain(SharedFd),
}

impl Transport {
    /// Plain TCP through a socket that is O_NONBLOCK.
    pub(crate) fn plain(socket: OwnedFd) -> Transport {
        Transport::Plain(Arc::new(socket))
    }

    /// What to poll after a call would have had to wait.
    pub(crate) fn socket(&self) -> &SharedFd {
        match self {
            Transport::Plain(socket) => socket,
        }
    }

    /// Whether [`splice`](Self::splice) works. Where it does not, file ranges are read into memory
    /// to be sent, and have to be counted as such.
    pub(crate) fn can_splice(&self) -> bool {
        match self {
            Transport::Plain(_) => true,
        }
    }

    /// Receives into a buffer; 0 when the peer sends no more.
    pub(crate) fn receive(&self, into: &mut [u8]) -> io::Result<usize> {
        match self {
            Transport::Plain(socket) => net::recv_into(socket, into),
        }
    }

    /// Appends at most `most` received bytes to a vector, within its capacity; 0 when the peer
    /// sends no more.
    pub(crate) fn receive_append(&self, to: &mut Vec<u8>, most: usize) -> io::Result<usize> {
        match self {
            Transport::Plain(socket) => net::recv_behind(socket, to, most),
        }
    }

    /// Sends the start of some bytes; says how many.
    pub(crate) fn send(&self, bytes: &[u8], rest: Rest) -> io::Result<usize> {
        match self {
            Transport::Plain(socket) => net::send(socket, bytes, rest),
        }
    }

    /// The same of several pieces.
    pub(crate) fn send_vectored(&self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        match self {
            Transport::Plain(socket) => net::send_vectored(socket, pieces),
        }
    }

    /// Sends bytes that a pipe holds, inside the kernel; says how many.
    pub(crate) fn splice(&self, pipe: &PipePair, len: usize, rest: Rest) -> io::Result<usize> {
        match self {
            Transport::Plain(socket) => splice::drain(pipe, socket, len, rest),
        }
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
        // The peer may have been faster.
        let _ = shutdown(self.socket(), Shutdown::Both);
    }
}
