//! How a shard's tasks run and wait, and how threads wake each other.

mod fifo;
pub(crate) mod idle_poll;
pub(crate) mod log_rate;
pub(crate) mod mailbox;
pub(crate) mod notify;
pub(crate) mod oneshot;
pub(crate) mod stall;
pub(crate) mod tasks;
pub(crate) mod thread_waker;
pub(crate) mod timers;
