//! Bounds the bytes that one stream holds.

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use corelog_http_listener::{Reservation, reserve};
use futures_util::stream;
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, mpsc};

use crate::error::Result;

/// What a piece costs beside its bytes.
const OVERHEAD: usize = 256;

/// Room for so many bytes, which also count against the budget of all requests.
#[derive(Debug)]
pub(crate) struct Window {
    room: Arc<Semaphore>,
    size: usize,
    /// Covers the most room that was ever taken.
    share: Arc<Mutex<Reservation>>,
}

struct ChargedBytes {
    bytes: Vec<u8>,
    _room: OwnedSemaphorePermit,
    _share: Arc<Mutex<Reservation>>,
    _excess: Reservation,
}

impl AsRef<[u8]> for ChargedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Window {
    pub(crate) fn new(size: usize) -> Window {
        Window { room: Arc::new(Semaphore::new(size)), size, share: Arc::default() }
    }

    /// Waits for room, which `bytes` take until they are dropped. A piece that is larger than the
    /// window takes all of the window.
    pub(crate) async fn hold(&self, bytes: Vec<u8>) -> Result<Bytes> {
        let cost = bytes.capacity() + OVERHEAD;
        let permits = u32::try_from(cost.min(self.size)).expect("a window is small");
        let room = Arc::clone(&self.room).acquire_many_owned(permits).await;
        let _room = room.expect("a window is never closed");
        self.share.lock().await.grow_to(self.size - self.room.available_permits()).await?;
        let _excess = reserve(cost.saturating_sub(self.size)).await?;
        Ok(Bytes::from_owner(ChargedBytes {
            bytes,
            _room,
            _share: Arc::clone(&self.share),
            _excess,
        }))
    }
}

/// The writing end of a response that is streamed.
#[derive(Debug)]
pub(crate) struct Outlet {
    window: Window,
    pieces: mpsc::UnboundedSender<Bytes>,
}

impl Outlet {
    /// The response's body ends when the outlet is dropped.
    pub(crate) fn new(window: usize) -> (Outlet, Body) {
        let (pieces, mut receiver) = mpsc::unbounded_channel();
        let next = move |waker: &mut std::task::Context<'_>| {
            receiver.poll_recv(waker).map(|piece| piece.map(Ok::<Bytes, std::convert::Infallible>))
        };
        (Outlet { window: Window::new(window), pieces }, Body::from_stream(stream::poll_fn(next)))
    }

    /// Waits until the client has read enough.
    pub(crate) async fn send(&self, bytes: Vec<u8>) -> Result<()> {
        let held = self.window.hold(bytes).await?;
        // `closed` tells of a client that is gone.
        let _ = self.pieces.send(held);
        Ok(())
    }

    /// Ends the response with a few bytes, for which there is always room.
    pub(crate) fn finish(&self, bytes: Vec<u8>) {
        let _ = self.pieces.send(bytes.into());
    }

    /// Returns when the client is gone.
    pub(crate) async fn closed(&self) {
        self.pieces.closed().await;
    }
}
