//! The event loop of a shard. A turn collects events, gives them to the core, performs the effects
//! and runs the tasks that are ready. One turn takes all events that there are, so that one commit
//! has all appends.
//!
//! The loop sleeps in the shard's ring (why: [`crate::runtime::tasks`]), when no task was ready
//! and, the thread being marked as sleeping, nothing else has come meanwhile. While requests keep
//! coming it polls first ([`IdlePoll`]). It is not marked then, so no other thread has to wake it.

use std::any::Any;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use corelog_core::id::{Instant, Now, Ticket};
use corelog_core::io::effect::Effects;
use corelog_core::io::event::{Event, Outcome};
use corelog_core::shard::Shard;
use corelog_core::shard::registration::Standing;
use corelog_os::process::thread_cpu_time;

use crate::clock::Clock;
use crate::connection::accept::Acceptor;
use crate::connection::service::Service;
use crate::recording::{Digest, RecordedCall, Recorder};
use crate::ring::ShardRing;
use crate::runtime::idle_poll::IdlePoll;
use crate::runtime::mailbox::MailboxMessage;
use crate::runtime::stall::StallDetector;
use crate::runtime::tasks::Tasks;
use crate::runtime::timers::Timers;
use crate::shard::effects::EffectHandler;
use crate::shard::shutdown::{
    Handover, ShutdownPhase, ShutdownProgress, ShutdownStep, ShutdownView,
};
use crate::shard::state::ShardState;
use crate::shard::stop::{Stop, Urgency};
use crate::threads::abort::note_event;
use crate::threads::tail_growth::TailUse;

/// Mailbox messages taken by one turn.
const MAX_MESSAGES: usize = 4096;

/// Microseconds after which a turn takes no more events, so that its effects are performed. The
/// next turn takes the rest.
const TURN_US: u64 = 4_000;

/// Microseconds for which a busy loop leaves polls queued. Most are submitted without a system call
/// of their own: with a commit, or when the loop sleeps.
const POLL_DELAY_US: u64 = 100;

/// How often free disk and memory are looked at while there is something to do.
const MEASURE_MS: u64 = 1_000;

/// A shard's loop and all that it holds.
pub(crate) struct ShardLoop<S> {
    pub(crate) shard: Shard,
    pub(crate) clock: Clock,
    pub(crate) state: Rc<ShardState>,
    pub(crate) ring: Rc<RefCell<ShardRing>>,
    pub(crate) effect_handler: EffectHandler<S>,
    pub(crate) acceptor: Rc<Acceptor<S>>,
    pub(crate) tasks: Rc<Tasks>,
    pub(crate) timers: Rc<Timers>,
    pub(crate) stop: Stop,
    pub(crate) shutdown_progress: Arc<ShutdownProgress>,
    pub(crate) handover: Handover,
    pub(crate) turn: Turn,
    pub(crate) recorder: Option<Recorder>,
    pub(crate) stall_detector: Rc<StallDetector>,
}

/// The state of a turn, kept from one to the next.
pub(crate) struct Turn {
    events: Vec<Event>,
    /// Events that the core has not seen yet.
    waiting: VecDeque<Event>,
    /// Whether one of them is a tick.
    ticks: bool,
    /// When the core wants the next tick. Only a turn changes that, and asking takes long.
    tick_at: Option<Instant>,
    /// Connections from other shards. Their tasks start once the ring is not borrowed.
    arrivals: Vec<Box<dyn Any + Send>>,
    effects: Effects,
    phase: ShutdownPhase,
    measured: Instant,
    /// The shard's last demand for disk space.
    disk_demand: u64,
    idle_poll: IdlePoll,
}

impl Turn {
    pub(crate) fn new(now: Instant, poll_us: u32) -> Turn {
        Turn {
            events: Vec::new(),
            waiting: VecDeque::new(),
            ticks: false,
            tick_at: None,
            arrivals: Vec::new(),
            effects: Effects::default(),
            phase: ShutdownPhase::Running,
            measured: now,
            disk_demand: 0,
            idle_poll: IdlePoll::new(poll_us),
        }
    }
}

impl<S: Service> ShardLoop<S> {
    /// Starts the shard, and runs until it is registered, has failed to, or may leave.
    ///
    /// # Errors
    /// As [`run`](Self::run).
    pub(crate) async fn register(&mut self) -> io::Result<()> {
        self.effect_handler.helpers.files.measure(self.tail_use());
        let now = self.clock.now();
        self.shard.start(now, &mut self.turn.effects);
        if let Some(recorder) = &mut self.recorder {
            recorder.add(RecordedCall::Start(now, Digest::of(&self.turn.effects)));
        }
        self.perform()?;
        self.run_while(|shard| *shard.standing() == Standing::Fenced && !shard.has_epoch()).await
    }

    /// Whether no stop has begun, and the shard has a broker epoch.
    pub(crate) fn is_registered(&self) -> bool {
        self.turn.phase == ShutdownPhase::Running && self.shard.has_epoch()
    }

    /// Runs until the shard is no longer fenced, or through a stop that has begun. Returns whether
    /// it should accept connections.
    ///
    /// # Errors
    /// As [`run`](Self::run).
    pub(crate) async fn unfence(&mut self) -> io::Result<bool> {
        self.run_while(|shard| *shard.standing() == Standing::Fenced).await?;
        if self.turn.phase != ShutdownPhase::Running {
            self.run_while(|_| true).await?;
        }
        Ok(self.turn.phase == ShutdownPhase::Running)
    }

    /// Runs until the shard may leave.
    ///
    /// # Errors
    /// When the kernel takes no disk operations any more, here or on a helper thread.
    pub(crate) async fn run(&mut self) -> io::Result<()> {
        self.state.loads.set_open(true);
        self.run_while(|_| true).await
    }

    async fn run_while(&mut self, goes_on: fn(&Shard) -> bool) -> io::Result<()> {
        let mut submitted = None;
        while self.turn.phase != ShutdownPhase::Over && goes_on(&self.shard) {
            let now = self.clock.now();
            self.advance_phase(now.instant);
            self.state.publish_load(now.instant);
            self.ring.borrow_mut().close_unused(now.instant);
            self.collect_events(now)?;
            self.turn.arrivals.drain(..).for_each(|moved| self.acceptor.adopt(moved));
            if !self.turn.waiting.is_empty() {
                self.take_turn(now)?;
            } else if self.wants_measures() {
                self.measure(now.instant);
            }
            if now.instant.0 >= *submitted.get_or_insert(now.instant.0) + POLL_DELAY_US {
                submitted = Some(now.instant.0);
                self.ring.borrow_mut().flush()?;
            }
            let ran = self.tasks.run_ready().await;
            if !ran && goes_on(&self.shard) {
                self.wait_for_work()?;
                submitted = None;
            } else if self.turn.waiting.is_empty() && !self.state.has_events() {
                // If there are events, the next turn does it.
                self.ring.borrow_mut().flush_io()?;
            }
        }
        Ok(())
    }

    /// A broker that has had to leave its cluster still answers the requests in flight.
    fn takes_requests(&self) -> bool {
        matches!(self.shard.standing(), Standing::Registered | Standing::Excluded(_))
    }

    fn collect_events(&mut self, now: Now) -> io::Result<()> {
        self.stall_detector.start_step();
        let takes_requests = self.takes_requests();
        let Turn { events, waiting, ticks, tick_at, arrivals, .. } = &mut self.turn;
        let mut ring = self.ring.borrow_mut();
        ring.complete(events);
        for _ in 0..MAX_MESSAGES {
            let Some(message) = self.state.mailbox().pop() else { break };
            events.push(match message {
                MailboxMessage::FromShard(from, message) => Event::Message(from, message),
                MailboxMessage::EffectDone(id, outcome) => Event::Done(id, outcome),
                MailboxMessage::JobDone(id, finished) => Event::Finished(id, finished),
                MailboxMessage::PeerDone(id, result) => Event::Peer(id, result),
                MailboxMessage::StoreDone(id, result) => Event::Stored(id, result),
                MailboxMessage::JournalReady(id, slot, file) => {
                    ring.set_journal(slot, file);
                    Event::Done(id, Outcome::Done)
                }
                MailboxMessage::DiskFree(bytes) => Event::DiskFree(bytes),
                MailboxMessage::FileSystem(found) => Event::FileSystem(found),
                MailboxMessage::MemoryFree(bytes) => Event::MemoryFree(bytes),
                MailboxMessage::Spare(offer) => Event::Spare(offer),
                MailboxMessage::Recycled(segment) => Event::Recycled(segment),
                MailboxMessage::Removed(all) => {
                    self.effect_handler.close_foreign(all, &mut ring);
                    continue;
                }
                MailboxMessage::Room => {
                    self.state.backpressure.on_room();
                    continue;
                }
                MailboxMessage::Connection(moved) => {
                    arrivals.push(moved);
                    continue;
                }
                MailboxMessage::WakeTask(task) => {
                    task.wake();
                    continue;
                }
                MailboxMessage::ThreadFailed(error) => return Err(error),
            });
        }
        // Requests wait while the shard is fenced.
        if takes_requests {
            self.state.take_events(events);
        }
        self.timers.wake(now.instant);
        let due = tick_at.is_some_and(|deadline| deadline <= now.instant);
        if due && !*ticks {
            *ticks = true;
            events.push(Event::Tick);
        }
        waiting.extend(events.drain(..));
        self.stall_detector.end_step(|| "what has come to it");
        Ok(())
    }

    fn take_turn(&mut self, now: Now) -> io::Result<()> {
        let Turn { waiting, effects, ticks, .. } = &mut self.turn;
        while let Some(event) = waiting.pop_front() {
            if let Some(recorder) = &mut self.recorder {
                recorder.add(RecordedCall::Event(now, event.clone()));
            }
            *ticks &= !matches!(event, Event::Tick);
            let label = self.shard.label(&event);
            note_event(Some(label));
            self.shard.step(now, event, effects);
            if self.stall_detector.end_step(|| label).0 >= now.instant.0 + TURN_US {
                break;
            }
        }
        note_event(None);
        self.shard.end_of_turn(now, effects);
        self.stall_detector.end_step(|| "the end of a turn");
        if let Some(recorder) = &mut self.recorder {
            recorder.add(RecordedCall::EndOfTurn(now, Digest::of(effects)));
        }
        self.state.backpressure.set_own(self.shard.pressure());
        if let Standing::Excluded(_) = self.shard.standing() {
            self.stop.request_once();
        }
        self.perform()?;
        self.stall_detector.end_step(|| "what a turn wants done");
        self.measure(now.instant);
        Ok(())
    }

    /// Follows every call that changes the core.
    fn perform(&mut self) -> io::Result<()> {
        self.effect_handler.perform(&mut self.turn.effects)?;
        self.turn.tick_at = self.shard.next_deadline();
        Ok(())
    }

    fn wants_measures(&self) -> bool {
        self.shard.wants_measures()
            || self.effect_handler.helpers.files.wants_measures()
            || self.state.has_images_to_free()
    }

    fn measure(&mut self, now: Instant) {
        let demand = self.shard.disk_demand();
        if std::mem::replace(&mut self.turn.disk_demand, demand) != demand {
            self.effect_handler.helpers.files.spares.set_demand(self.state.id(), demand);
        }
        if now.ms_since(self.turn.measured) >= MEASURE_MS {
            self.turn.measured = now;
            self.state.free_images();
            self.effect_handler.helpers.files.measure(self.tail_use());
        }
    }

    fn tail_use(&self) -> TailUse {
        TailUse { slabs: self.shard.slabs() as u64, consumed: self.shard.consumed() }
    }

    fn view(&self, now: Instant) -> ShutdownView {
        let core_stopped = match self.turn.phase {
            ShutdownPhase::HandingOver(ticket) | ShutdownPhase::Stopping(ticket) => {
                self.state.is_answered(ticket)
            }
            _ => false,
        };
        let urgency = match self.stop.urgency() {
            // A single node's graceful stop waits for the registration, as it does for recovery.
            Urgency::Graceful if self.handover == Handover::None && !self.takes_requests() => {
                Urgency::None
            }
            urgency => urgency,
        };
        ShutdownView {
            now,
            urgency,
            shards: usize::from(self.state.shards()),
            has_connections: !self.acceptor.connections.is_empty(),
            handover: self.handover,
            core_stopped,
        }
    }

    fn next_step(&self, now: Instant) -> Option<ShutdownStep> {
        self.turn.phase.step(self.view(now), &self.shutdown_progress)
    }

    /// Gives the core an event that it will answer, behind the requests if it takes any.
    fn ask(&mut self, event: fn(Ticket) -> Event) -> Ticket {
        let ticket = self.state.open_ticket();
        match self.takes_requests() {
            true => self.state.push(event(ticket)),
            false => self.turn.waiting.push_back(event(ticket)),
        }
        ticket
    }

    /// Wakes the other shards once all of them have reached a phase.
    fn wake_if_last(&self, reached: usize) {
        if reached == usize::from(self.state.shards()) {
            self.stop.wake_shards();
        }
    }

    fn advance_phase(&mut self, now: Instant) {
        while let Some(step) = self.next_step(now) {
            self.effect_handler.helpers.files.spares.stop();
            self.turn.phase = match step {
                ShutdownStep::HandOver => ShutdownPhase::HandingOver(self.ask(Event::Leave)),
                ShutdownStep::HandedOver => {
                    self.shutdown_progress.handed_over();
                    self.stop.wake_shards();
                    ShutdownPhase::Running
                }
                ShutdownStep::Drain => {
                    self.state.loads.set_open(false);
                    self.acceptor.drain();
                    ShutdownPhase::draining(now)
                }
                ShutdownStep::Drained => {
                    self.acceptor.connections.close_all();
                    self.wake_if_last(self.shutdown_progress.one_drained());
                    ShutdownPhase::Drained
                }
                ShutdownStep::Stop => ShutdownPhase::Stopping(self.ask(Event::Stop)),
                ShutdownStep::Stopped => {
                    self.wake_if_last(self.shutdown_progress.one_stopped());
                    ShutdownPhase::Stopped
                }
                ShutdownStep::Leave => {
                    self.acceptor.drain();
                    self.acceptor.connections.close_all();
                    ShutdownPhase::Over
                }
            };
        }
    }

    /// Polls if recent idle periods were short, then sleeps.
    fn wait_for_work(&mut self) -> io::Result<()> {
        if !self.turn.idle_poll.is_enabled() {
            return self.sleep();
        }
        let start = self.clock.instant();
        if self.has_work(start) {
            return self.ring.borrow_mut().flush();
        }
        if !self.poll(start)? {
            self.sleep()?;
        }
        self.turn.idle_poll.record(self.clock.instant().0 - start.0);
        Ok(())
    }

    /// Spins on the ring and the mailbox. Returns whether there is work. The kernel defers
    /// completions and raises a flag for them, so only a completion enters the ring.
    fn poll(&mut self, start: Instant) -> io::Result<bool> {
        let window_us = self.turn.idle_poll.window_us();
        if window_us == 0 {
            return Ok(false);
        }
        self.ring.borrow_mut().flush()?;
        let (used_before, deadline) = (thread_cpu_time(), self.next_deadline());
        loop {
            let now = self.clock.instant();
            let has_work = self.has_work(now) || deadline.is_some_and(|due| due <= now);
            if has_work || now.0 - start.0 >= window_us {
                // Not the clock's time, in which other threads may have had the core.
                let used = thread_cpu_time().saturating_sub(used_before);
                self.state.polled_us.update(|total| total + used.as_micros() as u64);
                return Ok(has_work);
            }
            // The kernel completes a durable write in a thread that may need this very core.
            std::thread::yield_now();
        }
    }

    /// Sleeps until a completion, a wake from another thread or the next deadline.
    fn sleep(&mut self) -> io::Result<()> {
        let mailbox = self.state.mailbox().clone();
        mailbox.waker().prepare_sleep();
        let now = self.clock.instant();
        let slept = if self.has_work(now) {
            self.ring.borrow_mut().flush()
        } else {
            let wait = |at: Instant| Duration::from_micros(at.0.saturating_sub(now.0));
            let limit = self.next_deadline().map(wait);
            self.ring.borrow_mut().sleep(limit)
        };
        mailbox.waker().end_sleep();
        slept
    }

    fn has_work(&self, now: Instant) -> bool {
        !self.turn.waiting.is_empty()
            || (self.state.has_events() && self.takes_requests())
            || !self.state.mailbox().is_empty()
            || self.ring.borrow_mut().has_completed()
            || self.turn.phase == ShutdownPhase::Over
            || self.next_step(now).is_some()
    }

    /// The next time that something is due.
    fn next_deadline(&self) -> Option<Instant> {
        // These are looked at although nothing happens.
        let again = self.turn.measured.plus_ms(MEASURE_MS);
        let measure = self.wants_measures().then_some(again);
        let phase = self.turn.phase.deadline();
        let files = self.ring.borrow().next_closing();
        let deadlines = [self.turn.tick_at, phase, measure, files, self.timers.next()];
        deadlines.into_iter().flatten().min()
    }
}
