//! The work threads of a shard: compute what would block the shard's own thread for too long, one
//! piece of work after the other, on a thread of a pool.

use std::any::Any;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use corelog_core::io::job::RunJob;

use crate::runtime::mailbox::{Mailbox, MailboxMessage};
use crate::runtime::oneshot;
use crate::threads::pool::Queue;

/// Gives a work thread its commands.
#[derive(Clone)]
pub(crate) struct WorkThread {
    queue: Queue,
    mailbox: Arc<Mailbox>,
}

impl WorkThread {
    pub(super) fn new(queue: Queue, mailbox: Arc<Mailbox>) -> WorkThread {
        WorkThread { queue, mailbox }
    }

    /// Another queue in the same pool.
    pub(super) fn sibling(&self) -> WorkThread {
        WorkThread::new(self.queue.sibling(), self.mailbox.clone())
    }

    /// Runs a job for the core. The result goes to the shard's mailbox.
    pub(crate) fn run(&self, RunJob { id, job }: RunJob) {
        let mailbox = self.mailbox.clone();
        self.queue.push(move || mailbox.send(MailboxMessage::JobDone(id, job.run())));
    }

    /// Drops a value there.
    pub(crate) fn free(&self, value: impl Send + 'static) {
        self.queue.push(move || drop(value));
    }

    /// Calls a function there. It is not called if the future has been dropped by then; once called
    /// it runs to its end and keeps what it holds until then.
    pub(crate) fn call<T, F>(&self, function: F) -> impl Future<Output = T> + use<T, F>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let result = self.call_erased(Box::new(move || Box::new(function())));
        async move { *result.await.downcast().expect("the function's result") }
    }

    /// Not generic: hundreds of copies of the channel and the queue would slow the build.
    fn call_erased(
        &self,
        function: Box<dyn FnOnce() -> AnyResult + Send>,
    ) -> Pin<Box<dyn Future<Output = AnyResult> + Send>> {
        let (sender, result) = oneshot::channel();
        self.queue.push(move || {
            if sender.is_wanted() {
                sender.send(function());
            }
        });
        Box::pin(async move {
            match result.await {
                Ok(result) => result,
                // The thread has ended, and with it, at once, the shard.
                Err(oneshot::SenderDropped) => std::future::pending().await,
            }
        })
    }
}

type AnyResult = Box<dyn Any + Send>;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::budget::Budget;
    use crate::threads::pool::Pool;
    use futures_lite::future::block_on;
    use std::sync::mpsc::channel;
    use std::thread;

    fn start() -> (Pool, WorkThread) {
        let pool = Pool::start("test", || {}).expect("a thread");
        let work = WorkThread::new(pool.queue(), Arc::new(Mailbox::new().expect("an eventfd")));
        (pool, work)
    }

    #[test]
    fn calls_are_made_in_order_on_a_thread_of_their_own() {
        let (_pool, there) = start();
        let here = thread::current().id();
        let first = there.call(move || thread::current().id() != here);
        let second = there.call(|| 2);
        drop(there.call(|| "nobody waits"));
        assert_eq!(block_on(second), 2);
        assert!(block_on(first));
    }

    #[test]
    fn what_nobody_waits_for_is_not_begun_and_holds_its_charge_until_it_is_over() {
        let (pool, there) = start();
        let budget = Budget::new(100);
        let call = || {
            let mut charge = budget.charge(0);
            assert!(charge.grow(40));
            let (begun, begins) = channel();
            let (end, ends) = channel();
            let answer = there.call(move || {
                begun.send(()).expect("the test hears of it");
                ends.recv().expect("the test says when");
                charge
            });
            (answer, begins, end)
        };
        let ((first, begins, end), (second, never_begins, _)) = (call(), call());
        drop(second);
        let has_room = || budget.charge(0).grow_within(30);
        begins.recv().expect("it has begun");
        drop(first);
        assert!(!has_room(), "both charges are there");
        end.send(()).expect("it waits for that");
        drop(pool);
        assert!(never_begins.recv().is_err(), "nobody waited for it");
        assert!(has_room() && budget.charge(0).grow_within(100));
    }
}
