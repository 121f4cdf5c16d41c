//! The responses of a connection in order, from the request that was taken to the response that is
//! sent.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll};

use corelog_core::log::Piece;

use crate::connection::close::Close;
use crate::connection::service::{Answer, Execution, Response};
use crate::connection::state::{ConnectionState, Receiving};
use crate::memory::budget::Charge;
use crate::runtime::notify::Notify;

/// Requests of one connection that may be unanswered at a time.
const MAX_IN_FLIGHT: usize = 64;

/// Memory bytes of responses that are sent together.
const MAX_BATCH_BYTES: u64 = 256 << 10;

/// A connection's unanswered requests, in order.
pub(crate) struct ResponseQueue {
    responses: RefCell<VecDeque<(Execution, Response)>>,
    /// Those that are not sent, including the ones that are being sent.
    unsent: RefCell<VecDeque<Execution>>,
    /// How many of them are serial.
    serial: Cell<usize>,
    /// When a response has been sent.
    sent: Notify,
    state: Rc<ConnectionState>,
}

/// Responses that are sent together.
pub(crate) struct ResponseBatch {
    pub(crate) pieces: Vec<Piece>,
    /// Released when they are sent. The first is apart, so that one response needs no list.
    pub(crate) charge: Option<Charge>,
    pub(crate) more_charges: Vec<Charge>,
    pub(crate) responses: usize,
    /// An error closes the connection after them.
    pub(crate) ended: Result<(), Close>,
}

impl ResponseQueue {
    pub(crate) fn new(state: Rc<ConnectionState>) -> ResponseQueue {
        ResponseQueue {
            responses: RefCell::default(),
            unsent: RefCell::default(),
            serial: Cell::new(0),
            sent: Notify::default(),
            state,
        }
    }

    /// Wakes no task: the caller's task must poll [`next_batch`](Self::next_batch) afterwards.
    pub(crate) fn push(&self, execution: Execution, response: Response) {
        self.responses.borrow_mut().push_back((execution, response));
        self.unsent.borrow_mut().push_back(execution);
        self.serial.update(|serial| serial + usize::from(execution == Execution::Serial));
        self.state.set_in_flight(self.in_flight());
    }

    /// The first `responses` are sent.
    pub(crate) fn sent(&self, responses: usize) {
        for execution in self.unsent.borrow_mut().drain(..responses) {
            self.serial.update(|serial| serial - usize::from(execution == Execution::Serial));
        }
        self.state.set_in_flight(self.in_flight());
        self.sent.notify();
    }

    /// Requests whose responses are not sent.
    pub(crate) fn in_flight(&self) -> usize {
        self.unsent.borrow().len()
    }

    /// Whether one of those is serial.
    pub(crate) fn has_serial(&self) -> bool {
        self.serial.get() > 0
    }

    /// Waits until fewer than this are in flight.
    pub(crate) async fn wait_below(&self, requests: usize) {
        self.sent.wait_until(|| self.in_flight() < requests).await;
    }

    /// Waits until a request of this kind may be taken.
    pub(crate) async fn wait_until_allowed(&self, execution: Execution) {
        self.wait_below(MAX_IN_FLIGHT).await;
        if execution == Execution::Pipelined {
            self.wait_for_serial().await;
        }
    }

    /// Waits until no serial request is in flight.
    pub(crate) async fn wait_for_serial(&self) {
        self.sent.wait_until(|| !self.has_serial()).await;
    }

    /// Waits for the first response and takes those that are ready behind it, up to a size and
    /// until it is late. A serial one begins only when those before it are sent.
    pub(crate) async fn next_batch(
        &self,
        is_late: impl Fn() -> bool,
    ) -> Result<ResponseBatch, Close> {
        let Answer { mut pieces, charge } = self.first().await?;
        let mut more_charges = Vec::new();
        let (mut responses, mut ended) = (1, Ok(()));
        let mut bytes = weight(&pieces);
        while responses < self.in_flight() && bytes < MAX_BATCH_BYTES && !is_late() {
            match self.pipelined_if_ready().await {
                Some(Ok(more)) => {
                    bytes += weight(&more.pieces);
                    if responses == 1 {
                        pieces.reserve(self.in_flight());
                        more_charges.reserve(self.in_flight());
                    }
                    pieces.extend(more.pieces);
                    more_charges.extend(more.charge);
                    responses += 1;
                }
                // Those before it are answered first.
                Some(Err(close)) => {
                    ended = Err(close);
                    break;
                }
                None => break,
            }
        }
        Ok(ResponseBatch { pieces, charge, more_charges, responses, ended })
    }

    /// The first response, if it is ready; it leaves the queue then.
    fn poll_first(&self, cx: &mut Context<'_>) -> Poll<Result<Answer, Close>> {
        let Some((execution, mut first)) = self.responses.borrow_mut().pop_front() else {
            return Poll::Pending;
        };
        let polled = first.as_mut().poll(cx);
        match polled {
            Poll::Pending => self.responses.borrow_mut().push_front((execution, first)),
            Poll::Ready(_) => self.state.finished()?,
        }
        polled
    }

    /// After the peer has left, runs a request that must finish, and drops its response.
    pub(crate) async fn finish(&self) {
        if self.state.must_finish() {
            self.state.set_receiving(Receiving::Paused);
            drop(self.first().await);
        }
    }

    async fn first(&self) -> Result<Answer, Close> {
        poll_fn(|cx| self.poll_first(cx)).await
    }

    /// The first response if it is ready now. A serial one is not begun.
    async fn pipelined_if_ready(&self) -> Option<Result<Answer, Close>> {
        let is_serial = |(execution, _): &(Execution, Response)| *execution == Execution::Serial;
        if self.responses.borrow().front().is_none_or(is_serial) {
            return None;
        }
        poll_fn(|cx| match self.poll_first(cx) {
            Poll::Ready(response) => Poll::Ready(Some(response)),
            Poll::Pending => Poll::Ready(None),
        })
        .await
    }
}

/// Bytes that count towards [`MAX_BATCH_BYTES`]. A file range ends the batch.
fn weight(pieces: &[Piece]) -> u64 {
    let weight = |piece: &Piece| match piece {
        Piece::Memory(bytes) => bytes.len() as u64,
        Piece::File { .. } => MAX_BATCH_BYTES,
    };
    pieces.iter().map(weight).sum()
}

#[cfg(test)]
mod tests {
    use std::future::Future;

    use bytes::Bytes;
    use corelog_os::event::EventFd;
    use futures_lite::future::{block_on, poll_once};

    use super::*;
    use crate::clock::Clock;
    use crate::transport::Transport;

    fn queue() -> ResponseQueue {
        let transport = Transport::Plain(EventFd::new().expect("eventfd").descriptor());
        ResponseQueue::new(Rc::new(ConnectionState::new(transport, Clock::start())))
    }

    /// A response that is ready at once, and notes that it was begun.
    fn ready(begun: &Rc<Cell<usize>>) -> Response {
        let begun = begun.clone();
        Box::pin(async move {
            begun.update(|count| count + 1);
            Ok(vec![Piece::Memory(Bytes::from_static(b"x"))].into())
        })
    }

    fn is_over(future: impl Future<Output = ()>) -> bool {
        block_on(poll_once(future)).is_some()
    }

    #[test]
    fn a_serial_request_ends_when_its_response_is_sent() {
        let (queue, begun) = (queue(), Rc::default());
        queue.push(Execution::Serial, ready(&begun));
        let batch = block_on(queue.next_batch(|| false)).expect("a response");
        assert_eq!((batch.responses, begun.get()), (1, 1));
        assert!(
            queue.has_serial() && !is_over(queue.wait_until_allowed(Execution::Pipelined)),
            "it is being sent"
        );
        assert!(is_over(queue.wait_until_allowed(Execution::Serial)), "that waits in the queue");
        queue.sent(batch.responses);
        assert!(
            !queue.has_serial() && is_over(queue.wait_until_allowed(Execution::Pipelined)),
            "it has left"
        );
        assert_eq!(queue.in_flight(), 0);
    }

    #[test]
    fn a_serial_request_begins_when_those_before_it_are_sent() {
        use Execution::{Pipelined, Serial};
        for (executions, batch) in [
            (&[Pipelined, Pipelined, Pipelined][..], &[3][..]),
            (&[Pipelined, Pipelined, Serial], &[2, 1]),
            (&[Serial, Serial, Serial], &[1, 1, 1]),
        ] {
            let (queue, begun) = (queue(), Rc::default());
            executions.iter().for_each(|execution| queue.push(*execution, ready(&begun)));
            let mut left = 0;
            for expected in batch {
                let gathered = block_on(queue.next_batch(|| false)).expect("responses");
                left += expected;
                assert_eq!((gathered.responses, begun.get()), (*expected, left), "{executions:?}");
                queue.sent(gathered.responses);
            }
            assert_eq!(queue.in_flight(), 0, "{executions:?}");
        }
    }
}
