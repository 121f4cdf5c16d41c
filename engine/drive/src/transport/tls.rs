//! One TLS connection, on the unbuffered interface of rustls.
//!
//! Records are received and encrypted in buffers of the calling thread, many for each system call.
//! A connection keeps only the remainders: an incomplete record, plaintext that the caller had no
//! room for, and records that the socket did not take. An idle one holds no buffer.

use std::cell::RefCell;
use std::fmt;
use std::io::{self, ErrorKind, IoSlice};
use std::sync::Arc;

use corelog_os::SharedFd;
use corelog_os::net::{self, Rest};
use rustls::client::UnbufferedClientConnection;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::UnbufferedServerConnection;
use rustls::unbuffered::{ConnectionState, EncodeError, UnbufferedStatus};
use rustls::{ClientConfig, CommonState, ServerConfig};

use super::records::{self, MAX_RECORD_BYTES};

/// Bytes of plaintext in one send, and so about the most that waits for a slow peer.
pub(crate) const SEND_BYTES: usize = 128 << 10;

/// Bytes of a thread's buffer for received records.
const RECEIVE_BYTES: usize = 288 << 10;

/// Bytes of one receive during the handshake.
pub(crate) const HANDSHAKE_RECEIVE_BYTES: usize = 4 << 10;

/// Records of one receive. Tiny ones, or key updates, would otherwise take milliseconds.
const MAX_RECORDS: usize = 128;

/// Bytes of the records of an incomplete handshake message. rustls allows a message 64 KiB.
const MAX_FRAGMENTS_BYTES: usize = 96 << 10;

/// A configuration of rustls for one connection.
pub struct TlsSettings<Config> {
    /// A server's or a client's.
    pub config: Arc<Config>,
    /// The cause of an error and its remedy, for the log.
    pub explain: fn(&rustls::Error) -> String,
}

/// The next step of a handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Handshake {
    /// Wait until the socket is writable.
    Send,
    /// Call `receive_handshake` once the socket is readable.
    Receive,
    /// Call `compute`, which may take milliseconds.
    Compute,
    Done,
}

enum Side {
    Server(UnbufferedServerConnection),
    Client(UnbufferedClientConnection),
}

/// Evaluates an expression for either side: they share no trait.
macro_rules! either {
    ($side:expr, $connection:ident => $body:expr) => {
        match $side {
            Side::Server($connection) => $body,
            Side::Client($connection) => $body,
        }
    };
}

/// Bytes that wait for their reader. It has no allocation while it is empty.
#[derive(Default)]
struct Backlog {
    bytes: Vec<u8>,
    taken: usize,
}

impl Backlog {
    fn rest(&self) -> &[u8] {
        &self.bytes[self.taken..]
    }

    fn advance(&mut self, count: usize) {
        self.taken += count;
        if self.taken == self.bytes.len() {
            *self = Backlog::default();
        }
    }
}

/// The room that a caller has for plaintext.
struct Sink<'a> {
    room: usize,
    deliver: &'a mut dyn FnMut(&[u8]),
}

impl Sink<'_> {
    /// Delivers the start of some bytes; says how many.
    fn take(&mut self, bytes: &[u8]) -> usize {
        let count = bytes.len().min(self.room);
        (self.deliver)(&bytes[..count]);
        self.room -= count;
        count
    }
}

/// What rustls has produced and nobody has taken.
#[derive(Default)]
struct Output {
    plaintext: Backlog,
    records: Backlog,
    /// Whether the peer sends no more. Frames tell their size, so close_notify is not required.
    has_ended: bool,
}

impl Output {
    /// Acts on a state of rustls. Returns the bytes that it is done with, and whether it is idle.
    fn take<Data>(
        &mut self,
        status: UnbufferedStatus<'_, '_, Data>,
        sink: &mut Sink<'_>,
    ) -> Result<(usize, bool), rustls::Error> {
        let mut discard = status.discard;
        match status.state? {
            ConnectionState::ReadTraffic(mut traffic) => {
                while let Some(record) = traffic.next_record().transpose()? {
                    discard += record.discard;
                    let taken = sink.take(record.payload);
                    self.plaintext.bytes.extend_from_slice(&record.payload[taken..]);
                }
            }
            ConnectionState::EncodeTlsData(mut data) => {
                let (at, bytes) = (self.records.bytes.len(), &mut self.records.bytes);
                if let Err(EncodeError::InsufficientSize(size)) = data.encode(&mut []) {
                    bytes.resize(at + size.required_size, 0);
                    data.encode(&mut bytes[at..]).expect("it has the room that it asked for");
                }
            }
            ConnectionState::TransmitTlsData(data) => data.done(),
            ConnectionState::PeerClosed => self.has_ended = true,
            ConnectionState::WriteTraffic(_)
            | ConnectionState::BlockedHandshake
            | ConnectionState::Closed => return Ok((discard, true)),
            other => return Err(rustls::Error::General(format!("unexpected state {other:?}"))),
        }
        Ok((discard, false))
    }
}

/// The buffers of a thread, allocated at their first use.
#[derive(Default)]
struct Scratch {
    received: Vec<u8>,
    sealed: Vec<u8>,
    partial: Vec<u8>,
}

thread_local! {
    static SCRATCH: RefCell<Scratch> = RefCell::default();
}

fn sized(buffer: &mut Vec<u8>, len: usize) -> &mut [u8] {
    if buffer.len() < len {
        *buffer = vec![0; len];
    }
    &mut buffer[..len]
}

/// The state of TLS on one socket. An error of the kind `InvalidData` is one of TLS, in the words
/// of [`TlsSettings::explain`].
pub(crate) struct TlsStream {
    side: Side,
    explain: fn(&rustls::Error) -> String,
    /// Received bytes that rustls is not done with.
    incoming: Vec<u8>,
    /// The part of them that it has seen: the start of a handshake message, in its own layout.
    presented: usize,
    output: Output,
    /// After an error or our close_notify, rustls is not called again.
    is_closed: bool,
    /// Whether the last receive from the socket got all the bytes that it asked for.
    pub(super) was_filled: bool,
}

impl fmt::Debug for TlsStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TlsStream").finish_non_exhaustive()
    }
}

impl TlsStream {
    pub(crate) fn server(settings: TlsSettings<ServerConfig>) -> io::Result<TlsStream> {
        let side = UnbufferedServerConnection::new(settings.config).map(Side::Server);
        TlsStream::new(side, settings.explain)
    }

    pub(crate) fn client(
        settings: TlsSettings<ClientConfig>,
        name: ServerName<'static>,
    ) -> io::Result<TlsStream> {
        let side = UnbufferedClientConnection::new(settings.config, name).map(Side::Client);
        TlsStream::new(side, settings.explain)
    }

    fn new(
        side: Result<Side, rustls::Error>,
        explain: fn(&rustls::Error) -> String,
    ) -> io::Result<TlsStream> {
        let side = side.map_err(|error| invalid(explain(&error)))?;
        let (incoming, output) = Default::default();
        Ok(TlsStream {
            side,
            explain,
            incoming,
            presented: 0,
            output,
            is_closed: false,
            was_filled: false,
        })
    }

    fn common(&self) -> &CommonState {
        either!(&self.side, connection => connection)
    }

    /// The verified chain of the peer, if it has presented one.
    pub(crate) fn peer_certificates(&self) -> Option<&[CertificateDer<'static>]> {
        self.common().peer_certificates()
    }

    fn has_record(&self) -> bool {
        records::complete(&self.incoming[self.presented..], 1) > 0
    }

    pub(super) fn has_input(&self) -> bool {
        !self.output.plaintext.rest().is_empty() || self.output.has_ended || self.has_record()
    }

    pub(super) fn input_memory(&self) -> usize {
        self.incoming.capacity() + self.output.plaintext.bytes.capacity()
    }

    /// Sends what the handshake has produced, and says how it goes on.
    pub(super) fn handshake(&mut self, socket: &SharedFd) -> io::Result<Handshake> {
        match self.flush(socket) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(Handshake::Send),
            flushed => flushed?,
        }
        if !self.common().is_handshaking() {
            Ok(Handshake::Done)
        } else if self.output.has_ended {
            Err(ErrorKind::UnexpectedEof.into())
        } else if self.common().wants_write() || self.has_record() {
            Ok(Handshake::Compute)
        } else {
            Ok(Handshake::Receive)
        }
    }

    /// Receives at most [`HANDSHAKE_RECEIVE_BYTES`] for the handshake, and does not look at them.
    pub(super) fn receive_handshake(&mut self, socket: &SharedFd) -> io::Result<()> {
        let mut bytes = [0; HANDSHAKE_RECEIVE_BYTES];
        let count = self.receive_records(socket, &mut bytes)?;
        self.incoming.reserve_exact(count);
        self.incoming.extend_from_slice(&bytes[..count]);
        Ok(())
    }

    /// Processes the received records of the handshake.
    pub(super) fn compute(&mut self, socket: &SharedFd) -> io::Result<()> {
        let mut bytes = std::mem::take(&mut self.incoming);
        self.process(socket, &mut bytes, &mut Sink { room: 0, deliver: &mut |_| {} })
    }

    /// The bytes that have arrived, which may be none.
    fn receive_records(&mut self, socket: &SharedFd, into: &mut [u8]) -> io::Result<usize> {
        match net::recv_into(socket, into) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(0),
            received => received.inspect(|count| self.output.has_ended |= *count == 0),
        }
    }

    /// Delivers at most `room` bytes of plaintext, with at most one system call; says how many.
    pub(super) fn receive(
        &mut self,
        socket: &SharedFd,
        room: usize,
        deliver: &mut dyn FnMut(&[u8]),
    ) -> io::Result<usize> {
        let mut sink = Sink { room, deliver };
        let taken = sink.take(self.output.plaintext.rest());
        self.output.plaintext.advance(taken);
        if sink.room > 0 && !self.output.has_ended {
            SCRATCH.with_borrow_mut(|scratch| {
                let buffer = sized(&mut scratch.received, RECEIVE_BYTES);
                let mut len = self.incoming.len();
                buffer[..len].copy_from_slice(&self.incoming);
                if !self.has_record() {
                    let end = (self.presented + records::wire_bytes(sink.room)).min(RECEIVE_BYTES);
                    match self.receive_records(socket, &mut buffer[len..end]) {
                        Ok(count) => len += count,
                        // The caller must learn of the bytes that were already delivered.
                        Err(_) if sink.room < room => self.output.has_ended = true,
                        Err(error) => return Err(error),
                    }
                    self.was_filled = len == end;
                }
                self.process(socket, &mut buffer[..len], &mut sink)
            })?;
        }
        match room - sink.room {
            0 if !self.output.has_ended => Err(ErrorKind::WouldBlock.into()),
            count => Ok(count),
        }
    }

    /// Gives rustls the next complete records of `bytes`, which replace `incoming`.
    fn process(
        &mut self,
        socket: &SharedFd,
        bytes: &mut [u8],
        sink: &mut Sink<'_>,
    ) -> io::Result<()> {
        if self.is_closed {
            return Err(ErrorKind::BrokenPipe.into());
        }
        let end = self.presented + records::complete(&bytes[self.presented..], MAX_RECORDS);
        let (unsent, mut start) = (self.output.records.rest().len(), 0);
        loop {
            let records = &mut bytes[start..end];
            let step = either!(&mut self.side, connection => {
                self.output.take(connection.process_tls_records(records), sink)
            });
            let (discard, is_idle) = step.map_err(|error| self.fail(socket, &error))?;
            start += discard;
            if is_idle {
                break;
            }
        }
        (self.incoming, self.presented) = (bytes[start..].to_vec(), end - start);
        if self.presented > MAX_FRAGMENTS_BYTES && !self.output.has_ended {
            let error = rustls::InvalidMessage::HandshakePayloadTooLarge.into();
            return Err(self.fail(socket, &error));
        }
        if self.output.records.rest().len() > unsent {
            // An alert or a part of the handshake. The next send reports an error, or continues.
            let _ = self.flush(socket);
        }
        Ok(())
    }

    /// Sends the alert for an error, if the socket takes it.
    fn fail(&mut self, socket: &SharedFd, error: &rustls::Error) -> io::Error {
        let mut sink = Sink { room: 0, deliver: &mut |_| {} };
        while self.common().wants_write() {
            let step = either!(&mut self.side, connection => {
                self.output.take(connection.process_tls_records(&mut []), &mut sink)
            });
            if step.is_err() {
                break;
            }
        }
        let _ = self.flush(socket);
        (self.is_closed, self.incoming, self.presented) = (true, Vec::new(), 0);
        invalid((self.explain)(error))
    }

    pub(super) fn flush(&mut self, socket: &SharedFd) -> io::Result<()> {
        while !self.output.records.rest().is_empty() {
            let sent = net::send(socket, self.output.records.rest(), Rest::None)?;
            self.output.records.advance(sent);
        }
        Ok(())
    }

    /// Encrypts the start of some pieces; says how many bytes. Records that the socket does not
    /// take are kept, and nothing more is encrypted until they have left.
    pub(super) fn send(
        &mut self,
        socket: &SharedFd,
        pieces: &[IoSlice<'_>],
        rest: Rest,
    ) -> io::Result<usize> {
        self.flush(socket)?;
        SCRATCH.with_borrow_mut(|Scratch { sealed, partial, .. }| {
            self.seal_and_send(socket, pieces, rest, (sealed, partial))
        })
    }

    /// The same of `len` bytes that a pipe holds.
    pub(super) fn send_from(
        &mut self,
        socket: &SharedFd,
        pipe: &SharedFd,
        len: usize,
        rest: Rest,
    ) -> io::Result<usize> {
        self.flush(socket)?;
        SCRATCH.with_borrow_mut(|Scratch { received, sealed, partial }| {
            let buffer = &mut sized(received, SEND_BYTES)[..len.min(SEND_BYTES)];
            let count = rustix::io::retry_on_intr(|| rustix::io::read(pipe, &mut *buffer))?;
            let rest = if count < len { Rest::Follows } else { rest };
            self.seal_and_send(socket, &[IoSlice::new(&buffer[..count])], rest, (sealed, partial))
        })
    }

    fn seal_and_send(
        &mut self,
        socket: &SharedFd,
        pieces: &[IoSlice<'_>],
        rest: Rest,
        (sealed, partial): (&mut Vec<u8>, &mut Vec<u8>),
    ) -> io::Result<usize> {
        if self.is_closed {
            return Err(ErrorKind::BrokenPipe.into());
        }
        let len = pieces.iter().map(|piece| piece.len()).sum::<usize>().min(SEND_BYTES);
        let sealed = sized(sealed, SEND_BYTES + MAX_RECORD_BYTES);
        let seen = &mut self.incoming[..self.presented];
        let written = either!(&mut self.side, connection => {
            match connection.process_tls_records(seen).state {
                Ok(ConnectionState::WriteTraffic(mut traffic)) => {
                    records::seal(&mut traffic, pieces, len, partial, sealed).map_err(invalid)
                }
                _ => Err(ErrorKind::BrokenPipe.into()),
            }
        });
        let sealed = &sealed[..written.inspect_err(|_| self.is_closed = true)?];
        let sent = match net::send(socket, sealed, rest) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => 0,
            sent => sent?,
        };
        self.output.records.bytes.extend_from_slice(&sealed[sent..]);
        Ok(len)
    }

    /// Sends close_notify, if the socket takes it now.
    pub(super) fn close(&mut self, socket: &SharedFd) {
        let was_closed = std::mem::replace(&mut self.is_closed, true);
        if was_closed || self.common().is_handshaking() || self.flush(socket).is_err() {
            return;
        }
        let (seen, mut alert) = (&mut self.incoming[..self.presented], [0; 256]);
        let len = either!(&mut self.side, connection => {
            match connection.process_tls_records(seen).state {
                Ok(ConnectionState::WriteTraffic(mut traffic)) => {
                    traffic.queue_close_notify(&mut alert).unwrap_or(0)
                }
                _ => 0,
            }
        });
        let _ = net::send(socket, &alert[..len], Rest::None);
    }
}

fn invalid(why: impl fmt::Display) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why.to_string())
}
