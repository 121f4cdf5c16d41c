//! Instants, sleeps and timeouts in virtual time.

use std::io::ErrorKind;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use crate::scheduler::{self, START, Scheduler};

/// A point in virtual time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SimInstant(Duration);

impl SimInstant {
    /// The time from the start of the run to this instant.
    #[must_use]
    pub fn elapsed_since_start(self) -> Duration {
        self.0.saturating_sub(START)
    }
}

impl openraft::Instant for SimInstant {
    fn now() -> SimInstant {
        SimInstant(scheduler::with(|it| it.now))
    }

    fn checked_add(&self, duration: Duration) -> Option<SimInstant> {
        self.0.checked_add(duration).map(SimInstant)
    }

    fn checked_sub(&self, duration: Duration) -> Option<SimInstant> {
        self.0.checked_sub(duration).map(SimInstant)
    }
}

impl Add<Duration> for SimInstant {
    type Output = SimInstant;

    fn add(self, duration: Duration) -> SimInstant {
        SimInstant(self.0 + duration)
    }
}

impl AddAssign<Duration> for SimInstant {
    fn add_assign(&mut self, duration: Duration) {
        self.0 += duration;
    }
}

impl Sub<Duration> for SimInstant {
    type Output = SimInstant;

    fn sub(self, duration: Duration) -> SimInstant {
        SimInstant(self.0 - duration)
    }
}

impl SubAssign<Duration> for SimInstant {
    fn sub_assign(&mut self, duration: Duration) {
        self.0 -= duration;
    }
}

impl Sub for SimInstant {
    type Output = Duration;

    fn sub(self, earlier: SimInstant) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

/// Completes at a deadline. Sleeps with one deadline end in the order of their creation.
#[derive(Debug)]
pub struct SimSleep {
    deadline: Duration,
    id: u64,
}

impl SimSleep {
    pub(crate) fn until(deadline: SimInstant) -> SimSleep {
        SimSleep { deadline: deadline.0, id: scheduler::with(Scheduler::next_id) }
    }

    pub(crate) fn limit<F>(self, future: F) -> SimTimeout<F> {
        SimTimeout { future: Box::pin(future), sleep: self }
    }
}

impl Future for SimSleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if scheduler::with(|it| it.now) >= self.deadline {
            return Poll::Ready(());
        }
        scheduler::with(|it| it.timers.insert((self.deadline, self.id), cx.waker().clone()));
        Poll::Pending
    }
}

impl Drop for SimSleep {
    fn drop(&mut self) {
        scheduler::with(|it| it.timers.remove(&(self.deadline, self.id)));
    }
}

/// A future with a deadline.
#[derive(Debug)]
pub struct SimTimeout<F> {
    future: Pin<Box<F>>,
    sleep: SimSleep,
}

impl<F: Future> Future for SimTimeout<F> {
    type Output = Result<F::Output, ErrorKind>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        if let Poll::Ready(output) = self.future.as_mut().poll(cx) {
            return Poll::Ready(Ok(output));
        }
        Pin::new(&mut self.sleep).poll(cx).map(|()| Err(ErrorKind::TimedOut))
    }
}
