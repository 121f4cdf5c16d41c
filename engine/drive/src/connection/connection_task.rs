//! The task of a connection. One half reads requests, gives them to the session and queues the
//! responses; the other half sends responses from the front of the queue. When either ends, the
//! connection ends, with everything in flight but a request that must finish. The task also ends
//! when the connection moves to another shard.

use std::cell::RefCell;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};

use corelog_core::id::ShardId;
use corelog_os::ring::Readiness;
use futures_lite::future;

use crate::connection::close::Close;
use crate::connection::frame_reader::{FramePosition, FrameReader};
use crate::connection::framing::{BadSize, Framing};
use crate::connection::login::Logins;
use crate::connection::response_queue::ResponseQueue;
use crate::connection::response_sender::{ConnectionEnd, ResponseSender};
use crate::connection::service::Session;
use crate::connection::state::{ConnectionState, Receiving};
use crate::memory::budget::{Budget, Charge};
use crate::runtime::oneshot;
use crate::runtime::timers::Timers;

/// Bytes of one receive. Copying them to fresh memory takes the kernel half a millisecond.
const MAX_RECEIVE_BYTES: usize = 256 << 10;

/// Bytes of one receive when others wait for memory, since there may be none for these; or before
/// a large frame, whose rest is then received in place.
const SHORT_RECEIVE_BYTES: usize = 4 << 10;

/// Bytes of the receive buffer that a shard's connections share.
pub(crate) const BUFFER_BYTES: usize = 64 << 10;

/// What the task works with.
pub(crate) struct ConnectionTask<S> {
    pub(crate) session: S,
    pub(crate) sender: ResponseSender,
    /// With the index of its listener.
    pub(crate) logins: (Rc<Logins>, usize),
    /// The budgets for frames, in the order of [`Payer`](crate::Payer).
    pub(crate) budgets: [Arc<Budget>; 3],
    pub(crate) framing: Framing,
    pub(crate) timers: Rc<Timers>,
    pub(crate) receive_buffer: Rc<RefCell<Vec<u8>>>,
}

/// A connection that is ready to move.
pub(crate) struct Departure<M> {
    pub(crate) to: ShardId,
    pub(crate) unread: Vec<u8>,
    pub(crate) session: M,
}

/// How a task ends: with its connection, or with a departure. An error is worth a log line.
type Served<M> = Result<Option<Departure<M>>, ConnectionEnd>;

impl<S: Session> ConnectionTask<S> {
    /// Serves the connection, beginning with the bytes that its previous shard has not read.
    pub(crate) async fn serve(self, unread: Vec<u8>) -> Served<S::Moved> {
        let ConnectionTask { mut session, sender, logins, budgets, framing, .. } = self;
        let (timers, receive_buffer, state) =
            (self.timers, self.receive_buffer, sender.state.clone());
        let ended = || async { ConnectionEnd::Close(state.closed().await) };
        if !session.is_authenticated() {
            let login = Box::pin(logins.0.run(&mut session, &sender, logins.1));
            future::or(async { Err(ended().await) }, login).await?;
            state.begin_receiving();
        }
        let responses = ResponseQueue::new(state.clone());
        let reader = RequestReader {
            frames: FrameReader::new(budgets[session.payer() as usize].clone(), framing),
            readable: None,
            hang_up: None,
            hung_up: false,
            emptied: false,
            tls_input: None,
            state: state.clone(),
            budgets,
            timers,
            receive_buffer,
            responses: &responses,
        };
        let halves = async {
            let sending = send_responses(&responses, &sender);
            // The reader is polled first, so a response that it queues needs no wake-up.
            let served = future::or(reader.run(session, &sender, unread), sending).await;
            responses.finish().await;
            served
        };
        future::or(async { Err(ended().await) }, halves).await
    }
}

/// The sending half. Responses that are ready together are sent together; the next ones begin when
/// those are sent.
async fn send_responses<M>(responses: &ResponseQueue, sender: &ResponseSender) -> Served<M> {
    loop {
        let batch = responses.next_batch(|| sender.tasks.is_late()).await?;
        sender.send(batch.pieces).await?;
        drop((batch.charge, batch.more_charges));
        responses.sent(batch.responses);
        batch.ended?;
    }
}

/// The receiving half.
struct RequestReader<'a> {
    frames: FrameReader,
    /// Resolves when bytes have arrived.
    readable: Option<oneshot::Receiver<io::Result<()>>>,
    /// Resolves when the peer has hung up. Needed while nothing is received.
    hang_up: Option<oneshot::Receiver<io::Result<()>>>,
    hung_up: bool,
    /// Whether the last receive took all bytes that there were.
    emptied: bool,
    /// For the input that TLS holds between two receives, such as an incomplete record.
    tls_input: Option<Charge>,
    state: Rc<ConnectionState>,
    budgets: [Arc<Budget>; 3],
    receive_buffer: Rc<RefCell<Vec<u8>>>,
    timers: Rc<Timers>,
    responses: &'a ResponseQueue,
}

/// How a receive has ended.
enum Arrival {
    Bytes,
    /// The peer sends no more.
    Ended,
    /// The connection is draining.
    Draining,
}

impl RequestReader<'_> {
    /// Reads requests to the end. Those before a request that closes the connection are answered
    /// first, as in Kafka.
    async fn run<S: Session>(
        self,
        session: S,
        sender: &ResponseSender,
        unread: Vec<u8>,
    ) -> Served<S::Moved> {
        let responses = self.responses;
        let ended = self.receive(session, sender, unread).await;
        if let Err(ConnectionEnd::Close(_)) = ended {
            responses.wait_below(1).await;
        }
        ended
    }

    async fn receive<S: Session>(
        mut self,
        mut session: S,
        sender: &ResponseSender,
        unread: Vec<u8>,
    ) -> Served<S::Moved> {
        // Whole frames before bad bytes are still served.
        let mut bad = self.frames.push(&unread).map_err(bad_size);
        drop(unread);
        loop {
            if self.frames.has_next() {
                self.state.begin_receiving();
            }
            while let Some((frame, size)) = self.frames.next_with_size() {
                let execution = S::execution(&frame);
                self.wait_watching_peer(self.responses.wait_until_allowed(execution), sender).await;
                self.wait_while_muted(&session, true).await?;
                sender.tasks.yield_if_late().await;
                if frame.len() < size {
                    self.responses.push(execution, session.oversized(frame, size)?);
                } else if let Some(response) = session.request(frame).await? {
                    self.responses.push(execution, response);
                }
                self.frames.set_budget(&self.budgets[session.payer() as usize]);
                if bad.is_ok()
                    && let Some(to) = session.destination()
                    && Box::pin(self.prepare_move(&session, sender)).await
                {
                    let (unread, session) = (self.frames.into_unread(), session.into_moved());
                    return Ok(Some(Departure { to, unread, session }));
                }
            }
            bad?;
            self.wait_until_wanted(sender).await;
            let holds = self.frames.is_amid_frame() || self.frames.is_out_of_budget();
            let holds = holds || self.tls_input.is_some();
            self.wait_while_muted(&session, holds).await?;
            if self.frames.is_out_of_budget() {
                let reserve = session.reserve_for(self.frames.waiting_head());
                if !reserve.is_some_and(|payer| self.frames.move_to(&self.budgets[payer as usize]))
                {
                    self.frames.budget().released().await;
                }
                self.state.begin_receiving();
                bad = self.frames.retry().map_err(bad_size);
                continue;
            }
            bad = match self.receive_more(sender).await {
                Ok(Arrival::Bytes) => Ok(()),
                Ok(Arrival::Ended) => return Ok(None),
                Ok(Arrival::Draining) => {
                    self.responses.wait_below(1).await;
                    return Ok(None);
                }
                Err(end) => Err(end),
            };
        }
    }

    /// Waits until nothing of the connection is in flight on this shard. Returns whether it may
    /// move: not during a stop, and not once its client may have retried its requests elsewhere.
    async fn prepare_move(&mut self, session: &impl Session, sender: &ResponseSender) -> bool {
        self.wait_watching_peer(self.responses.wait_below(1), sender).await;
        session.flush().await;
        // Also without a poll: epoll would keep the socket registered on this shard.
        let cancelled = sender.ring.borrow_mut().cancel_polls(sender.transport.socket().clone());
        // Only this poll outlasts a request. Its result is an error or a hang-up, which the next
        // receive reports too.
        if let Some(hang_up) = self.hang_up.take() {
            let _ = (cancelled.await, hang_up.await);
        }
        !self.hung_up && !self.state.is_draining() && !self.state.is_abandoned()
    }

    /// Waits while the session is muted, but not when the broker stops. That time counts as the
    /// peer's silence, so that no mute keeps a socket for good, nor, if it `holds` bytes of frames,
    /// memory that others wait for.
    async fn wait_while_muted(&self, session: &impl Session, holds: bool) -> Result<(), Close> {
        let mut ms = session.muted_ms()?;
        if ms == 0 {
            return Ok(());
        }
        self.state.set_receiving(if holds { Receiving::AmidFrame } else { Receiving::Nothing });
        while ms > 0 && !self.state.is_draining() {
            // Whoever drains the connection wakes it.
            let drains =
                poll_fn(|_| if self.state.is_draining() { Poll::Ready(()) } else { Poll::Pending });
            future::or(self.timers.sleep_ms(ms), drains).await;
            ms = session.muted_ms()?;
        }
        self.state.set_receiving(Receiving::Paused);
        self.state.begin_receiving();
        Ok(())
    }

    /// Waits until the next request can be taken. Behind a serial request no more is received than
    /// what came with it: the rest stays in the kernel, as in Kafka, not in our memory.
    async fn wait_until_wanted(&mut self, sender: &ResponseSender) {
        let responses = self.responses;
        let has_more = self.frames.is_amid_frame() || self.frames.is_out_of_budget();
        if has_more || responses.in_flight() > 1 {
            self.wait_watching_peer(responses.wait_for_serial(), sender).await;
        }
        self.frames.set_position(if responses.has_serial() {
            FramePosition::Queued
        } else {
            FramePosition::Next
        });
    }

    /// Waits for requests to be answered, which may take minutes if one is serial. Nothing is
    /// received meanwhile, so the socket is polled for a hang-up.
    async fn wait_watching_peer(
        &mut self,
        answered: impl Future<Output = ()>,
        sender: &ResponseSender,
    ) {
        if !self.responses.has_serial() {
            return answered.await;
        }
        self.state.set_receiving(Receiving::Paused);
        let ready = || sender.ready(Readiness::HungUp);
        let watch = async {
            if !self.hung_up {
                // If the poll fails, there is nobody to read responses either.
                let _ = self.hang_up.get_or_insert_with(ready).await;
                self.hung_up = true;
            }
            self.state.set_receiving(Receiving::HungUp);
            std::future::pending().await
        };
        future::or(answered, watch).await;
        self.state.begin_receiving();
    }

    /// Waits for bytes and receives them.
    async fn receive_more(&mut self, sender: &ResponseSender) -> Result<Arrival, ConnectionEnd> {
        sender.tasks.yield_if_late().await;
        loop {
            if let Some(arrival) = self.receive_once(sender)? {
                return Ok(arrival);
            }
            let amid = self.frames.is_amid_frame() || self.tls_input.is_some();
            self.state.set_receiving(if amid { Receiving::AmidFrame } else { Receiving::Nothing });
            poll_fn(|cx| self.poll_readable(sender, cx)).await;
            if self.state.is_draining() {
                return Ok(Arrival::Draining);
            }
            self.state.set_receiving(Receiving::Paused);
        }
    }

    /// Ready when there is something to receive, or the connection drains.
    fn poll_readable(&mut self, sender: &ResponseSender, cx: &mut Context<'_>) -> Poll<()> {
        if self.state.is_draining() {
            return Poll::Ready(());
        }
        let ready = || sender.ready(Readiness::Readable);
        let readable = self.readable.get_or_insert_with(ready);
        // If the poll has failed, receiving will say why.
        let _ = std::task::ready!(Pin::new(readable).poll(cx));
        self.readable = None;
        self.emptied = false;
        Poll::Ready(())
    }

    /// Receives what has arrived, if anything: the rest of a large frame in place. TLS copies its
    /// plaintext anyway, so the same system call takes the start of the next frame too.
    fn receive_once(&mut self, sender: &ResponseSender) -> Result<Option<Arrival>, ConnectionEnd> {
        if self.emptied {
            return Ok(None);
        }
        let receive_buffer = &mut *self.receive_buffer.borrow_mut();
        let mut taken = Ok(());
        let (room, received) = match self.frames.direct() {
            Some((bytes, room)) if !sender.transport.is_encrypted() => {
                let room = room.min(MAX_RECEIVE_BYTES);
                let received = sender.transport.receive_append(bytes, room);
                taken = self.frames.received();
                (room, received)
            }
            direct => {
                let rest = direct.map_or(0, |(_, room)| room.min(MAX_RECEIVE_BYTES - BUFFER_BYTES));
                let is_head = self.frames.expects_large() && !sender.transport.is_encrypted();
                let room = if is_head || self.frames.budget().is_short() {
                    SHORT_RECEIVE_BYTES
                } else {
                    BUFFER_BYTES
                };
                let mut push = |bytes: &[u8]| {
                    if taken.is_ok() {
                        taken = self.frames.push(bytes);
                    }
                };
                let buffer = &mut receive_buffer[..room];
                (rest + room, sender.transport.receive_with(buffer, rest, &mut push))
            }
        };
        let count = match received {
            Ok(0) => return Ok(Some(Arrival::Ended)),
            Ok(count) => count,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => 0,
            Err(error) => return Err(ConnectionEnd::Peer(error)),
        };
        self.emptied = count < room && !sender.transport.may_have_more();
        match sender.transport.input_memory() as u64 {
            0 => self.tls_input = None,
            bytes => {
                self.tls_input.get_or_insert_with(|| self.frames.budget().charge(0)).settle(bytes)
            }
        }
        self.state.received(count as u64);
        if count == 0 {
            // TLS may have taken only records without data, and have more.
            return Ok((!self.emptied).then_some(Arrival::Bytes));
        }
        taken.map(|()| Some(Arrival::Bytes)).map_err(bad_size)
    }
}

fn bad_size(size: BadSize) -> ConnectionEnd {
    ConnectionEnd::Close(Close::because(size.to_string()))
}
