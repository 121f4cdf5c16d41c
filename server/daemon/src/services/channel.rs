//! The control socket: a stream of JSON messages, each with its length and some descriptors.

use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net;

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::Interest;
use tokio::net::UnixStream;
use tokio::sync::mpsc::UnboundedReceiver;

/// Descriptors of one message.
const MAX_DESCRIPTORS: usize = 8;
const ANCILLARY_BYTES: usize = rustix::cmsg_space!(ScmRights(MAX_DESCRIPTORS));

/// Bytes of one message. The largest carry keystores.
const MAX_BYTES: usize = 256 << 20;

/// A message with its descriptors.
pub(super) type Packet<M> = (M, Vec<OwnedFd>);

/// One end. One task may send while another receives. A cancelled call leaves the stream broken.
pub(super) struct Channel(UnixStream);

impl Channel {
    pub(super) fn new(socket: net::UnixStream) -> io::Result<Channel> {
        socket.set_nonblocking(true)?;
        UnixStream::from_std(socket).map(Channel)
    }

    pub(super) async fn send(
        &self,
        message: &impl Serialize,
        descriptors: &[BorrowedFd<'_>],
    ) -> io::Result<()> {
        let mut frame = vec![0; 4];
        serde_json::to_writer(&mut frame, message)?;
        let len = u32::try_from(frame.len() - 4).map_err(io::Error::other)?;
        frame[..4].copy_from_slice(&len.to_be_bytes());
        let mut sent = 0;
        while sent < frame.len() {
            let attached = if sent == 0 { descriptors } else { &[] };
            let send = || send_some(&self.0, &frame[sent..], attached);
            sent += self.0.async_io(Interest::WRITABLE, send).await?;
        }
        Ok(())
    }

    /// Sends what a queue gets, until the socket fails or the queue has no sender.
    pub(super) async fn send_all<M: Serialize>(
        &self,
        mut queue: UnboundedReceiver<Packet<M>>,
    ) -> io::Error {
        while let Some((message, descriptors)) = queue.recv().await {
            let descriptors = Vec::from_iter(descriptors.iter().map(AsFd::as_fd));
            if let Err(error) = self.send(&message, &descriptors).await {
                return error;
            }
        }
        io::ErrorKind::BrokenPipe.into()
    }

    /// The next message. It lacks its descriptors if this process has too many.
    pub(super) async fn receive<M: DeserializeOwned>(&self) -> io::Result<Packet<M>> {
        let (mut len, mut descriptors) = ([0; 4], Vec::new());
        self.fill(&mut len, &mut descriptors).await?;
        let len = u32::from_be_bytes(len) as usize;
        if len > MAX_BYTES {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "a message is too large"));
        }
        let mut text = vec![0; len];
        self.fill(&mut text, &mut descriptors).await?;
        Ok((serde_json::from_slice(&text)?, descriptors))
    }

    async fn fill(&self, bytes: &mut [u8], descriptors: &mut Vec<OwnedFd>) -> io::Result<()> {
        let mut filled = 0;
        while filled < bytes.len() {
            let receive = || receive_some(&self.0, &mut bytes[filled..], descriptors);
            match self.0.async_io(Interest::READABLE, receive).await? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => filled += count,
            }
        }
        Ok(())
    }
}

fn send_some(socket: &UnixStream, bytes: &[u8], attached: &[BorrowedFd<'_>]) -> io::Result<usize> {
    let mut space = [MaybeUninit::uninit(); ANCILLARY_BYTES];
    let mut ancillary = SendAncillaryBuffer::new(&mut space);
    if !attached.is_empty() {
        assert!(ancillary.push(SendAncillaryMessage::ScmRights(attached)), "too many descriptors");
    }
    Ok(sendmsg(socket, &[IoSlice::new(bytes)], &mut ancillary, SendFlags::NOSIGNAL)?)
}

fn receive_some(
    socket: &UnixStream,
    bytes: &mut [u8],
    descriptors: &mut Vec<OwnedFd>,
) -> io::Result<usize> {
    let mut space = [MaybeUninit::uninit(); ANCILLARY_BYTES];
    let mut ancillary = RecvAncillaryBuffer::new(&mut space);
    let pieces = &mut [IoSliceMut::new(bytes)];
    let received = recvmsg(socket, pieces, &mut ancillary, RecvFlags::CMSG_CLOEXEC)?;
    for message in ancillary.drain() {
        if let RecvAncillaryMessage::ScmRights(attached) = message {
            descriptors.extend(attached);
        }
    }
    Ok(received.bytes)
}
