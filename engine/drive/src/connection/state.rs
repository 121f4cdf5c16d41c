//! The state of a connection, shared by its task and the registry: what it waits for, since when,
//! and whether it is to end.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::task::{Poll, Waker};

use corelog_core::connection::late_requests::{Silence, is_abandoned};
use corelog_core::id::Instant;

use crate::clock::Clock;
use crate::connection::close::Close;
use crate::threads::bulk::progress::{MIN_PROGRESS, TransferProgress};
use crate::transport::Transport;

/// Milliseconds that a peer has to send the rest of a frame, or to take what it is sent, when
/// others wait for the memory. When nobody does, it has the idle time, as in Kafka.
const STALLED_WHEN_SHORT_MS: u64 = 1_000;

/// Milliseconds that the requests of a peer that has hung up still have.
const HUNG_UP_MS: u64 = 1_000;

/// What a connection's receiving half does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Receiving {
    /// Nothing has arrived of the next frame.
    Nothing,
    /// Part of a frame has arrived.
    AmidFrame,
    /// It does not receive now, so silence does not count.
    Paused,
    /// The same, and the peer has hung up meanwhile.
    HungUp,
}

/// Whether connections wait for memory of a class.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Availability {
    Short,
    Ample,
}

/// When bytes have moved in one direction.
struct Flow {
    /// When the last byte did.
    moved_at: Cell<Instant>,
    /// When the last [`MIN_PROGRESS`] of them had.
    enough_at: Cell<Instant>,
    /// Bytes since then.
    since: Cell<u64>,
}

impl Flow {
    fn new(now: Instant) -> Flow {
        Flow { moved_at: Cell::new(now), enough_at: Cell::new(now), since: Cell::new(0) }
    }

    /// Restarts the clock.
    fn begin(&self, now: Instant) {
        self.moved_at.set(now);
        self.enough_at.set(now);
        self.since.set(0);
    }

    fn moved(&self, bytes: u64, now: Instant) {
        let since = self.since.get().saturating_add(bytes);
        if since >= MIN_PROGRESS {
            self.begin(now);
        } else {
            self.moved_at.set(now);
            self.since.set(since);
        }
    }

    /// Whether too little has moved for too long.
    fn is_stalled(&self, now: Instant, idle_ms: u64, memory: Availability) -> bool {
        let for_ms = |since: &Cell<Instant>| now.ms_since(since.get());
        let short =
            memory == Availability::Short && for_ms(&self.enough_at) > STALLED_WHEN_SHORT_MS;
        short || for_ms(&self.moved_at) > idle_ms
    }
}

/// What there is for either half of a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemoryAvailability {
    pub(crate) frames: Availability,
    pub(crate) responses: Availability,
}

impl MemoryAvailability {
    /// By class of memory. A response holds memory of *work* or *records*, and keeps the frames
    /// behind it waiting.
    pub(crate) fn of(
        frames: Availability,
        work: Availability,
        records: Availability,
    ) -> MemoryAvailability {
        MemoryAvailability { frames, responses: frames.min(work).min(records) }
    }
}

/// What a connection's sending half does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sending {
    Nothing,
    /// The peer has bytes to take.
    Bytes,
}

#[derive(Clone, Debug)]
enum Lifecycle {
    Open,
    /// Answer what is in flight and end.
    Draining,
    Closing(Close),
}

/// A connection's state.
pub(crate) struct ConnectionState {
    transport: Transport,
    clock: Clock,
    receiving: Cell<Receiving>,
    sending: Cell<Sending>,
    /// Requests that are not answered.
    in_flight: Cell<usize>,
    received_flow: Flow,
    sent_flow: Flow,
    /// Whether it was found abandoned. A later response does not reach the peer.
    was_abandoned: Cell<bool>,
    /// Whether the request in progress runs to its end even if the peer hangs up.
    must_finish: Cell<bool>,
    /// Bytes sent by the bulk thread, and their number at the last check.
    transferred: TransferProgress,
    transferred_before: Cell<u64>,
    lifecycle: RefCell<Lifecycle>,
    task: RefCell<Option<Waker>>,
}

impl ConnectionState {
    pub(crate) fn new(transport: Transport, clock: Clock) -> ConnectionState {
        let now = clock.instant();
        ConnectionState {
            transport,
            clock,
            receiving: Cell::new(Receiving::Nothing),
            sending: Cell::new(Sending::Nothing),
            in_flight: Cell::new(0),
            received_flow: Flow::new(now),
            sent_flow: Flow::new(now),
            was_abandoned: Cell::new(false),
            must_finish: Cell::new(false),
            transferred: TransferProgress::default(),
            transferred_before: Cell::new(0),
            lifecycle: RefCell::new(Lifecycle::Open),
            task: RefCell::default(),
        }
    }

    pub(crate) fn transferred(&self) -> TransferProgress {
        self.transferred.clone()
    }

    /// Sets what the receiving half does.
    pub(crate) fn set_receiving(&self, receiving: Receiving) {
        self.receiving.set(receiving);
        self.received_flow.moved(0, self.clock.instant());
    }

    /// The peer's time to send starts now.
    pub(crate) fn begin_receiving(&self) {
        self.received_flow.begin(self.clock.instant());
    }

    /// Bytes were received.
    pub(crate) fn received(&self, bytes: u64) {
        self.received_flow.moved(bytes, self.clock.instant());
    }

    pub(crate) fn set_sending(&self, sending: Sending) {
        let now = self.clock.instant();
        self.note_abandonment(now);
        self.sending.set(sending);
        self.sent_flow.begin(now);
    }

    /// The peer has taken bytes.
    pub(crate) fn sent(&self, bytes: u64) {
        self.sent_flow.moved(bytes, self.clock.instant());
    }

    pub(crate) fn set_in_flight(&self, requests: usize) {
        self.in_flight.set(requests);
    }

    pub(crate) fn set_must_finish(&self) {
        self.must_finish.set(true);
    }

    /// A request has ended. If it has outlasted a hang-up, the requests behind it are stale, and
    /// the connection is closed before they begin.
    pub(crate) fn finished(&self) -> Result<(), Close> {
        let close = self.must_finish.take().then(|| self.hung_up_long_ago(self.clock.instant()));
        close.flatten().map_or(Ok(()), Err)
    }

    pub(crate) fn must_finish(&self) -> bool {
        self.must_finish.get()
    }

    /// Asks the connection to end once nothing is in flight.
    pub(crate) fn drain(&self) {
        if matches!(*self.lifecycle.borrow(), Lifecycle::Open) {
            self.set_lifecycle(Lifecycle::Draining);
        }
    }

    /// Ends the connection.
    pub(crate) fn close(&self, why: Close) {
        self.set_lifecycle(Lifecycle::Closing(why));
    }

    pub(crate) fn is_draining(&self) -> bool {
        !matches!(*self.lifecycle.borrow(), Lifecycle::Open)
    }

    fn set_lifecycle(&self, lifecycle: Lifecycle) {
        *self.lifecycle.borrow_mut() = lifecycle;
        self.wake();
    }

    /// Wakes the connection's task.
    pub(crate) fn wake(&self) {
        if let Some(task) = &*self.task.borrow() {
            task.wake_by_ref();
        }
    }

    /// Resolves when the connection is to be closed.
    pub(crate) async fn closed(&self) -> Close {
        poll_fn(|cx| {
            let mut task = self.task.borrow_mut();
            if task.as_ref().is_none_or(|task| !task.will_wake(cx.waker())) {
                *task = Some(cx.waker().clone());
            }
            match &*self.lifecycle.borrow() {
                Lifecycle::Closing(why) => Poll::Ready(why.clone()),
                Lifecycle::Open | Lifecycle::Draining => Poll::Pending,
            }
        })
        .await
    }

    /// Shuts the socket down, so that a transfer in flight fails.
    pub(crate) fn shut_down(&self) {
        self.transport.shut_down();
    }

    /// Whether the peer has hung up, and was sent nothing for long enough to have timed out.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.note_abandonment(self.clock.instant());
        self.was_abandoned.get()
    }

    /// The time since the peer was last sent something.
    pub(crate) fn silence(&self) -> Silence {
        Silence { ms: self.silent_ms(self.clock.instant()), is_abandoned: self.is_abandoned() }
    }

    fn silent_ms(&self, now: Instant) -> u64 {
        now.ms_since(self.sent_flow.moved_at.get())
    }

    fn note_abandonment(&self, now: Instant) {
        if is_abandoned(self.silent_ms(now), || self.transport.has_hung_up()) {
            self.was_abandoned.set(true);
        }
    }

    /// The reason to close, if the peer has hung up and its requests have had their time.
    fn hung_up_long_ago(&self, now: Instant) -> Option<Close> {
        let is_over = now.ms_since(self.received_flow.moved_at.get()) > HUNG_UP_MS;
        (self.receiving.get() == Receiving::HungUp && is_over).then(|| Close::because("it hung up"))
    }

    /// Why the connection is to be closed, if its peer has been silent for too long.
    pub(crate) fn timed_out(
        &self,
        now: Instant,
        idle_ms: u64,
        memory: MemoryAvailability,
    ) -> Option<Close> {
        let transferred = self.transferred.total();
        let before = self.transferred_before.replace(transferred);
        if before != transferred {
            self.sent_flow.moved(transferred.wrapping_sub(before), now);
        }
        let sent_ms = now.ms_since(self.sent_flow.moved_at.get());
        let received_ms = now.ms_since(self.received_flow.moved_at.get());
        let sending = self.sending.get() == Sending::Bytes;
        if sending && self.sent_flow.is_stalled(now, idle_ms, memory.responses) {
            return Some(Close::because("it takes nothing of what it is sent"));
        }
        match self.receiving.get() {
            Receiving::AmidFrame if self.received_flow.is_stalled(now, idle_ms, memory.frames) => {
                Some(Close::because("the rest of a frame does not come"))
            }
            Receiving::HungUp if !self.must_finish() => self.hung_up_long_ago(now),
            Receiving::Nothing
                if self.in_flight.get() == 0
                    && self.sending.get() == Sending::Nothing
                    && sent_ms.min(received_ms) > idle_ms =>
            {
                Some(Close::because("idle"))
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use corelog_os::event::EventFd;

    const AMPLE: MemoryAvailability =
        MemoryAvailability { frames: Availability::Ample, responses: Availability::Ample };

    /// A connection that does this, since when.
    fn state(
        receiving: Receiving,
        sending: Sending,
        in_flight: usize,
    ) -> (ConnectionState, Instant) {
        let transport = Transport::Plain(EventFd::new().expect("eventfd").descriptor());
        let state = ConnectionState::new(transport, Clock::start());
        state.set_receiving(receiving);
        state.set_sending(sending);
        state.set_in_flight(in_flight);
        let start = state.clock.instant();
        state.received_flow.begin(start);
        state.sent_flow.begin(start);
        (state, start)
    }

    #[test]
    fn silence_counts_only_when_something_is_expected() {
        const IDLE: u64 = 100_000;
        let (none, amid, paused) = (Receiving::Nothing, Receiving::AmidFrame, Receiving::Paused);
        let (incomplete, takes_nothing) =
            ("the rest of a frame does not come", "it takes nothing of what it is sent");
        let rows = [
            ("idle", none, Sending::Nothing, 0, IDLE + 1, Some("idle")),
            ("not yet idle", none, Sending::Nothing, 0, IDLE, None),
            ("waits for an answer", none, Sending::Nothing, 1, 10 * IDLE, None),
            ("half a frame", amid, Sending::Nothing, 0, IDLE + 1, Some(incomplete)),
            ("half a frame, lately", amid, Sending::Nothing, 0, IDLE, None),
            ("we do not read", paused, Sending::Nothing, 5, 10 * IDLE, None),
            ("hung up", Receiving::HungUp, Sending::Nothing, 2, HUNG_UP_MS + 1, Some("it hung up")),
            ("takes nothing", none, Sending::Bytes, 1, IDLE + 1, Some(takes_nothing)),
            ("takes nothing, lately", none, Sending::Bytes, 1, IDLE, None),
        ];
        for (name, receiving, sending, in_flight, sleep_ms, expected) in rows {
            let (state, start) = state(receiving, sending, in_flight);
            let timed_out = || state.timed_out(start.plus_ms(sleep_ms), IDLE, AMPLE);
            assert_eq!(timed_out().map(|close| close.0), expected.map(Into::into), "{name}");
            state.transferred().sent(1);
            let moved = timed_out().map(|close| close.0);
            assert!(moved != Some(takes_nothing.into()), "{name}: bytes have moved");
            let never = state.timed_out(start.plus_ms(sleep_ms), u64::MAX, AMPLE);
            let never = never.is_none() || receiving == Receiving::HungUp;
            assert!(never, "{name}: it may be idle for ever");
        }
    }

    #[test]
    fn only_a_request_that_must_finish_outlasts_a_hang_up() {
        let (state, start) = state(Receiving::HungUp, Sending::Nothing, 2);
        state.set_must_finish();
        assert!(state.timed_out(start.plus_ms(HUNG_UP_MS + 1), u64::MAX, AMPLE).is_none());
        std::thread::sleep(std::time::Duration::from_millis(HUNG_UP_MS + 2));
        assert!(state.finished().is_err(), "the requests behind it are stale");
        assert!(!state.must_finish());
    }

    #[test]
    fn a_peer_is_waited_for_less_when_others_wait() {
        let (short, ample) = (Availability::Short, Availability::Ample);
        for (name, memory, amid_frame, sending) in [
            ("nobody waits", MemoryAvailability::of(ample, ample, ample), false, false),
            ("for frames", MemoryAvailability::of(short, ample, ample), true, true),
            ("for work", MemoryAvailability::of(ample, short, ample), false, true),
            ("for records", MemoryAvailability::of(ample, ample, short), false, true),
        ] {
            for (receiving, sends, expected) in [
                (Receiving::AmidFrame, Sending::Nothing, amid_frame),
                (Receiving::Nothing, Sending::Bytes, sending),
            ] {
                let (state, start) = state(receiving, sends, 1);
                let timed_out = |ms| state.timed_out(start.plus_ms(ms), 600_000, memory).is_some();
                assert!(!timed_out(900), "{name}: {receiving:?}, {sends:?}");
                assert_eq!(timed_out(1_100), expected, "{name}: {receiving:?}, {sends:?}");
            }
        }
    }

    #[test]
    fn a_few_bytes_now_and_then_are_too_little_when_others_wait() {
        for (bytes, is_stalled) in [(1, true), (MIN_PROGRESS / 12, true), (MIN_PROGRESS / 8, false)]
        {
            let flow = Flow::new(Instant(0));
            let stalled = (1..100).any(|tenth| {
                let now = Instant(0).plus_ms(100 * tenth);
                flow.moved(bytes, now);
                assert!(!flow.is_stalled(now, 1_000, Availability::Ample), "nobody waits");
                flow.is_stalled(now, 1_000, Availability::Short)
            });
            assert_eq!(stalled, is_stalled, "{bytes} bytes ten times a second");
        }
    }
}
