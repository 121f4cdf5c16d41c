//! An [`AsyncRuntime`] on one thread, whose runs depend only on their seed. Tasks run in the order
//! of their wake-ups, and the clock jumps to the next timer when none can run. A task's panic ends
//! the run.

mod scheduler;
mod time;
mod watch;

use std::time::Duration;

use openraft::impls::TokioRuntime;
use openraft::{AsyncRuntime, Instant, OptionalSend};
use rand::SeedableRng;
use rand::rngs::SmallRng;
pub use time::{SimInstant, SimSleep, SimTimeout};
use tokio::sync::oneshot;
pub use watch::{SimReceiver, SimSender, SimWatch};

/// The output of a task.
pub type SimJoinHandle<T> = oneshot::Receiver<T>;

/// The error of a timeout.
pub type Elapsed = std::io::ErrorKind;

/// The runtime of this thread. Dropping it drops all tasks.
#[derive(Debug)]
pub struct SimRuntime(());

impl SimRuntime {
    /// Begins a run.
    #[must_use]
    pub fn with_seed(seed: u64) -> SimRuntime {
        scheduler::reset(seed);
        SimRuntime(())
    }
}

impl Drop for SimRuntime {
    fn drop(&mut self) {
        scheduler::drop_tasks();
    }
}

impl AsyncRuntime for SimRuntime {
    type JoinError = oneshot::error::RecvError;
    type JoinHandle<T: OptionalSend + 'static> = SimJoinHandle<T>;
    type Sleep = SimSleep;
    type Instant = SimInstant;
    type TimeoutError = Elapsed;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = SimTimeout<T>;
    type ThreadLocalRng = SmallRng;
    type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
    type Watch = SimWatch;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        let (sender, receiver) = oneshot::channel();
        scheduler::spawn(Box::pin(async move { drop(sender.send(future.await)) }));
        receiver
    }

    fn sleep(duration: Duration) -> SimSleep {
        SimSleep::until(SimInstant::now() + duration)
    }

    fn sleep_until(deadline: SimInstant) -> SimSleep {
        SimSleep::until(deadline)
    }

    fn timeout<R, F>(duration: Duration, future: F) -> Self::Timeout<R, F>
    where
        F: Future<Output = R> + OptionalSend,
    {
        Self::sleep(duration).limit(future)
    }

    fn timeout_at<R, F>(deadline: SimInstant, future: F) -> Self::Timeout<R, F>
    where
        F: Future<Output = R> + OptionalSend,
    {
        SimSleep::until(deadline).limit(future)
    }

    fn is_panic(_: &Self::JoinError) -> bool {
        false
    }

    fn thread_rng() -> SmallRng {
        SmallRng::seed_from_u64(scheduler::with(|it| it.seed.rotate_left(32) ^ it.next_id()))
    }

    fn new(_: usize) -> SimRuntime {
        SimRuntime::with_seed(0)
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        scheduler::run(future)
    }

    fn spawn_blocking<F, T>(job: F) -> impl Future<Output = std::io::Result<T>> + Send
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        std::future::ready(Ok(job()))
    }
}
