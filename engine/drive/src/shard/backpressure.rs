//! Holds back appends while any shard is almost full, since a connection brings bytes for the
//! partitions of any shard. The shards share a count, so that one without appends has no work.

use std::cell::{Cell, RefCell};
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};

use corelog_core::io::message::Pressure;

use crate::runtime::mailbox::{Mailbox, MailboxMessage};

/// The state of all shards.
#[derive(Debug, Default)]
pub(crate) struct FullShards {
    count: AtomicUsize,
    /// The shards that hold back appends, each once.
    waiting: Mutex<Vec<Arc<Mailbox>>>,
}

impl FullShards {
    fn waiting(&self) -> MutexGuard<'_, Vec<Arc<Mailbox>>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One shard's part.
pub(crate) struct Backpressure {
    all: Arc<FullShards>,
    mailbox: Arc<Mailbox>,
    own: Cell<Pressure>,
    /// While there are any, this shard is among the waiting, or has a message about room.
    tasks: RefCell<Vec<Waker>>,
}

impl Backpressure {
    pub(crate) fn new(all: Arc<FullShards>, mailbox: Arc<Mailbox>) -> Backpressure {
        Backpressure { all, mailbox, own: Cell::new(Pressure::Open), tasks: RefCell::default() }
    }

    /// Whether any shard is almost full.
    pub(crate) fn is_on(&self) -> bool {
        self.all.count.load(SeqCst) > 0
    }

    /// Follows each turn.
    pub(crate) fn set_own(&self, pressure: Pressure) {
        match (self.own.replace(pressure), pressure) {
            (Pressure::Open, Pressure::Full) => _ = self.all.count.fetch_add(1, SeqCst),
            (Pressure::Full, Pressure::Open) if self.all.count.fetch_sub(1, SeqCst) == 1 => {
                let waiting = std::mem::take(&mut *self.all.waiting());
                waiting.iter().for_each(|shard| shard.send(MailboxMessage::Room));
            }
            _ => {}
        }
    }

    /// Ready while no shard is almost full.
    pub(crate) fn poll(&self, task: &Waker) -> Poll<()> {
        if !self.is_on() {
            return Poll::Ready(());
        }
        let mut tasks = self.tasks.borrow_mut();
        if tasks.is_empty() {
            // The last full shard lowers the count before it takes the lock.
            let mut waiting = self.all.waiting();
            if !self.is_on() {
                return Poll::Ready(());
            }
            waiting.push(self.mailbox.clone());
        }
        if !tasks.iter().any(|other| other.will_wake(task)) {
            tasks.push(task.clone());
        }
        Poll::Pending
    }

    /// [`MailboxMessage::Room`] has arrived.
    pub(crate) fn on_room(&self) {
        self.tasks.take().into_iter().for_each(Waker::wake);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_shards_that_hold_back_appends_hear_of_room_and_only_once() {
        let all = Arc::new(FullShards::default());
        let shards =
            [(); 4].map(|()| Backpressure::new(all.clone(), Mailbox::new().unwrap().into()));
        // A shard's new pressure, the shards that then append, whether they may, and the messages.
        type Row = (usize, Pressure, &'static [usize], bool, [usize; 4]);
        let rows: [Row; 7] = [
            (0, Pressure::Open, &[1], true, [0; 4]),
            (0, Pressure::Full, &[0, 2, 2], false, [0; 4]),
            (1, Pressure::Full, &[2], false, [0; 4]),
            (0, Pressure::Open, &[0], false, [0; 4]),
            (1, Pressure::Open, &[3], true, [1, 0, 1, 0]),
            (3, Pressure::Full, &[2], false, [0; 4]),
            (3, Pressure::Open, &[], true, [0, 0, 1, 0]),
        ];
        for row @ (shard, pressure, appending, is_ready, expected) in rows {
            shards[shard].set_own(pressure);
            for at in appending {
                assert_eq!(shards[*at].poll(Waker::noop()).is_ready(), is_ready, "{row:?}");
            }
            let messages = shards.each_ref().map(|one| {
                std::iter::from_fn(|| one.mailbox.pop()).inspect(|_| one.on_room()).count()
            });
            assert_eq!(messages, expected, "{row:?}");
        }
    }
}
