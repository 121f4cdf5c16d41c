//! Sending responses: memory by vectored sends, long slices of the tail by lending their pages,
//! file ranges by splice. With TLS the bulk thread reads a range from its pipe and encrypts it in
//! pieces. File ranges must have been verified.
//!
//! All files of a response are opened before its first byte is sent. An error after that closes the
//! connection, as the announced size cannot be kept.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io::{self, ErrorKind, IoSlice};
use std::mem;
use std::rc::Rc;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use corelog_core::log::{FileLease, Piece};
use corelog_os::SharedFd;
use corelog_os::net::Rest;
use corelog_os::ring::Readiness;

use crate::connection::close::Close;
use crate::connection::lent::Lent;
use crate::connection::state::{ConnectionState, Sending};
use crate::memory::budget::Budget;
use crate::ring::ShardRing;
use crate::ring::reads::FileKind;
use crate::runtime::oneshot::{Receiver, channel};
use crate::runtime::tasks::Tasks;
use crate::storage::layout::SegmentFile;
use crate::threads::bulk::BulkThread;
use crate::threads::bulk::file_range::FileRange;
use crate::threads::bulk::transfers::{Transfer, TransferError, TransferPart};
use crate::transport::{Transport, tls};

/// Shorter pieces are copied when a peer is slow, so that they do not keep a whole slab in memory.
const MIN_PINNED_BYTES: usize = 64 << 10;

/// Bytes of one send, which copies them on the shard's thread.
const MAX_SEND_BYTES: usize = 256 << 10;

/// Pieces of one send.
const MAX_SEND_PIECES: usize = 256;

/// Why a connection ends.
#[derive(Debug)]
pub(crate) enum ConnectionEnd {
    /// The peer has closed it, or the network has lost it.
    Peer(io::Error),
    /// We close it.
    Close(Close),
}

impl From<Close> for ConnectionEnd {
    fn from(close: Close) -> ConnectionEnd {
        ConnectionEnd::Close(close)
    }
}

/// A connection's sending half.
pub(crate) struct ResponseSender {
    pub(crate) transport: Transport,
    pub(crate) ring: Rc<RefCell<ShardRing>>,
    pub(crate) bulk: BulkThread,
    pub(crate) state: Rc<ConnectionState>,
    pub(crate) tasks: Rc<Tasks>,
    /// The budget for the records of responses.
    pub(crate) records: Arc<Budget>,
    pub(crate) lent: Rc<Lent>,
}

impl ResponseSender {
    /// Sends pieces in order: memory from here, but all by the bulk thread if one is a file range.
    pub(crate) async fn send(&self, mut pieces: Vec<Piece>) -> Result<(), ConnectionEnd> {
        pieces.retain(|piece| !piece.memory().is_some_and(Bytes::is_empty));
        if pieces.iter().any(|piece| piece.memory().is_none()) {
            return Box::pin(self.send_with_files(pieces)).await;
        }
        self.state.set_sending(Sending::Bytes);
        self.send_memory(pieces.into()).await?;
        self.flush().await
    }

    async fn send_with_files(&self, pieces: Vec<Piece>) -> Result<(), ConnectionEnd> {
        let _leases: Vec<FileLease> = pieces.iter().filter_map(Piece::lease).collect();
        let mut parts = VecDeque::with_capacity(pieces.len());
        for piece in pieces {
            parts.push_back(match piece {
                Piece::Memory(bytes) => TransferPart::Memory(bytes),
                Piece::File { .. } => {
                    let range = FileRange::of(&piece).expect("it is in a file");
                    TransferPart::File {
                        file: self.file(range.segment, FileKind::Buffered).await?,
                        range,
                    }
                }
            });
        }
        self.state.set_sending(Sending::Bytes);
        // The response's own charge does not cover a piece of a file that waits for the socket.
        let _encrypted = self.transport.is_encrypted().then(|| {
            let mut charge = self.records.charge(0);
            charge.settle(tls::SEND_BYTES as u64);
            charge
        });
        self.transfer(parts).await?;
        self.flush().await
    }

    async fn flush(&self) -> Result<(), ConnectionEnd> {
        while let Err(error) = self.transport.flush() {
            if error.kind() != ErrorKind::WouldBlock {
                return Err(ConnectionEnd::Peer(error));
            }
            self.writable().await?;
        }
        self.state.set_sending(Sending::Nothing);
        Ok(())
    }

    async fn file(&self, segment: SegmentFile, kind: FileKind) -> Result<SharedFd, ConnectionEnd> {
        let opening = self.ring.borrow_mut().open(segment, kind);
        match opening.await {
            Ok(Ok(file)) => Ok(file),
            Ok(Err(error)) => Err(unreadable(&format!("cannot open {segment:?}: {:?}", error.0))),
            Err(gone) => Err(unreadable(&format!("cannot open {segment:?}: {gone:?}"))),
        }
    }

    async fn send_memory(&self, mut pieces: VecDeque<Piece>) -> Result<(), ConnectionEnd> {
        let mut released = false;
        while !pieces.is_empty() {
            let sent = match self.send_some(pieces.make_contiguous()) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    if !mem::replace(&mut released, true) {
                        pieces.iter_mut().map(memory).for_each(release_slab);
                    }
                    self.writable().await?;
                    continue;
                }
                sent => sent.map_err(ConnectionEnd::Peer)?,
            };
            advance(&mut pieces, sent);
            self.state.sent(sent as u64);
            if !pieces.is_empty() {
                self.tasks.count_copy(sent);
            }
            self.tasks.yield_if_late().await;
        }
        Ok(())
    }

    /// Sends as much of the first pieces as the socket takes, within bounds. A copy ends before the
    /// next piece that can be lent.
    fn send_some(&self, pieces: &[Piece]) -> io::Result<usize> {
        let first = pieces[0].memory().expect("the bulk thread sends file ranges");
        let rest = if pieces.len() > 1 { Rest::Follows } else { Rest::None };
        if let Some(sent) = self.lent.send(first, rest) {
            return sent;
        }
        if pieces.len() == 1 {
            return self.transport.send(&first[..first.len().min(MAX_SEND_BYTES)], Rest::None);
        }
        let (mut room, mut rest) = (MAX_SEND_BYTES, Rest::None);
        let mut slices = Vec::with_capacity(pieces.len().min(MAX_SEND_PIECES));
        for piece in pieces.iter().take(MAX_SEND_PIECES).map_while(Piece::memory) {
            if room == 0 {
                break;
            }
            if !slices.is_empty() && self.lent.suits(piece) {
                rest = Rest::Follows;
                break;
            }
            let len = piece.len().min(room);
            room -= len;
            slices.push(IoSlice::new(&piece[..len]));
        }
        self.transport.send_vectored(&slices, rest)
    }

    /// Resolves when the socket is ready for it, or has failed, or was hung up.
    pub(crate) fn ready(&self, until: Readiness) -> Receiver<io::Result<()>> {
        self.ring.borrow_mut().ready(self.transport.socket().clone(), until)
    }

    async fn writable(&self) -> Result<(), ConnectionEnd> {
        match self.ready(Readiness::Writable).await {
            Ok(ready) => ready.map_err(ConnectionEnd::Peer),
            Err(gone) => Err(unreadable(&format!("cannot wait for a socket: {gone:?}"))),
        }
    }

    async fn transfer(&self, parts: VecDeque<TransferPart>) -> Result<(), ConnectionEnd> {
        let mut parts = parts;
        for part in &mut parts {
            if let TransferPart::Memory(bytes) = part {
                release_slab(bytes);
            }
        }
        let (done, ended) = channel();
        let (transport, progress) = (self.transport.clone(), self.state.transferred());
        self.bulk.transfer(Transfer { parts, transport, progress, done });
        match ended.await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(TransferError::FileEnded)) => Err(unreadable("a file ends before its range")),
            Ok(Err(TransferError::File(error))) => {
                Err(unreadable(&format!("cannot read a file: {error}")))
            }
            Ok(Err(TransferError::Socket(error))) => Err(ConnectionEnd::Peer(error)),
            Err(gone) => Err(unreadable(&format!("cannot send a file: {gone:?}"))),
        }
    }
}

fn memory(piece: &mut Piece) -> &mut Bytes {
    let Piece::Memory(bytes) = piece else { unreachable!("the bulk thread sends file ranges") };
    bytes
}

/// Copies a short piece, so that its slab is released.
fn release_slab(bytes: &mut Bytes) {
    if bytes.len() < MIN_PINNED_BYTES {
        *bytes = Bytes::copy_from_slice(bytes);
    }
}

fn unreadable(why: &str) -> ConnectionEnd {
    ConnectionEnd::Close(Close::because(format!("a response cannot be completed: {why}")))
}

/// Removes what has been sent.
fn advance(pieces: &mut VecDeque<Piece>, mut sent: usize) {
    while let Some(first) = pieces.front_mut().map(memory) {
        if first.len() > sent {
            return first.advance(sent);
        }
        sent -= first.len();
        pieces.pop_front();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_pieces_let_go_of_their_slab() {
        for (len, pinned) in [(100, false), (MIN_PINNED_BYTES - 1, false), (MIN_PINNED_BYTES, true)]
        {
            let slab = Bytes::from(vec![7; 1 << 20]);
            let mut piece = slab.slice(5..5 + len);
            let before = piece.clone();
            release_slab(&mut piece);
            assert_eq!((piece.as_ptr() == before.as_ptr(), &piece), (pinned, &before), "{len}");
        }
    }

    #[test]
    fn what_was_sent_is_taken_off_wherever_it_ended() {
        for (sent, left) in
            [(0, "abc de f"), (1, "bc de f"), (3, "de f"), (4, "e f"), (5, "f"), (6, "")]
        {
            let mut pieces: VecDeque<_> =
                ["abc", "de", "f"].map(Bytes::from).map(Piece::Memory).into();
            advance(&mut pieces, sent);
            let pieces: Vec<_> =
                pieces.iter_mut().map(|p| str::from_utf8(memory(p)).expect("text")).collect();
            assert_eq!(pieces.join(" "), left, "{sent}");
        }
    }
}
