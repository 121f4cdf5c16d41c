//! The threads that compute TLS handshakes and SASL steps for a shard.
//!
//! Each purpose has a serial queue of its own in the pool of the work threads, made at its first
//! use. So a flood of handshakes takes one thread, and neither it nor a slow KDC delays requests,
//! another listener or the connections to controllers.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::Future;

use crate::threads::work::WorkThread;

/// The purpose of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AuthQueue {
    /// Connections accepted by the listener with this index.
    Listener(usize),
    /// Connections to other brokers.
    Brokers,
    /// Connections to controllers.
    Controllers,
}

/// A shard's queues.
pub(crate) struct AuthThreads {
    work: WorkThread,
    queues: RefCell<BTreeMap<AuthQueue, WorkThread>>,
}

impl AuthThreads {
    pub(crate) fn new(work: WorkThread) -> AuthThreads {
        AuthThreads { work, queues: RefCell::default() }
    }

    /// As [`WorkThread::call`].
    pub(crate) fn call<T, F>(
        &self,
        queue: AuthQueue,
        function: F,
    ) -> impl Future<Output = T> + use<T, F>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        self.queues.borrow_mut().entry(queue).or_insert_with(|| self.work.sibling()).call(function)
    }
}
