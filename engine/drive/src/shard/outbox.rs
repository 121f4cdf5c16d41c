//! A turn's messages to other shards, each of which is woken once.

use std::cell::RefCell;
use std::sync::Arc;

use crate::runtime::mailbox::{Mailbox, MailboxMessage};
use crate::shard::usage::Crossings;

/// The mailboxes of all shards, and those that got a message in this turn.
pub(crate) struct Outbox {
    mailboxes: Arc<[Arc<Mailbox>]>,
    /// With repeats. Kept for its capacity.
    receivers: RefCell<Vec<usize>>,
}

impl Outbox {
    pub(crate) fn new(mailboxes: Arc<[Arc<Mailbox>]>) -> Outbox {
        Outbox { mailboxes, receivers: RefCell::default() }
    }

    pub(crate) fn shards(&self) -> usize {
        self.mailboxes.len()
    }

    /// Queues a message without waking its receiver.
    pub(crate) fn push(&self, to: usize, message: MailboxMessage) {
        self.mailboxes[to].push(message);
        self.receivers.borrow_mut().push(to);
    }

    /// Wakes each shard that got a message since the previous call, and counts both.
    pub(crate) fn wake_receivers(&self, crossings: &mut Crossings) {
        let mut receivers = self.receivers.borrow_mut();
        crossings.messages += receivers.len() as u64;
        receivers.sort_unstable();
        receivers.dedup();
        for to in receivers.drain(..) {
            crossings.wakeups += u64::from(self.mailboxes[to].waker().wake());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The writes to the mailbox's eventfd since the previous call.
    fn wakes(mailbox: &Mailbox) -> u64 {
        let (descriptor, mut count) = (mailbox.waker().descriptor(), [0; 8]);
        rustix::io::write(&*descriptor, &1u64.to_ne_bytes()).expect("write");
        rustix::io::read(&*descriptor, &mut count).expect("read");
        u64::from_ne_bytes(count) - 1
    }

    #[test]
    fn a_shard_is_woken_once_a_turn() {
        let mailboxes: Arc<[_]> = (0..3).map(|_| Arc::new(Mailbox::new().unwrap())).collect();
        let outbox = Outbox::new(mailboxes.clone());
        let turns: [(&[usize], [u64; 3]); 3] =
            [(&[1, 2, 1, 1, 2], [0, 1, 1]), (&[], [0, 0, 0]), (&[0, 0], [1, 0, 0])];
        let sleep = || mailboxes.iter().for_each(|mailbox| mailbox.waker().prepare_sleep());
        for (receivers, expected) in turns {
            sleep();
            for &to in receivers {
                outbox.push(to, MailboxMessage::DiskFree(0));
                // A receiver that was woken too early is asleep again before the next message.
                sleep();
            }
            let mut counted = Crossings::default();
            outbox.wake_receivers(&mut counted);
            let counts = (receivers.len() as u64, expected.iter().sum());
            assert_eq!((counted.messages, counted.wakeups), counts);
            assert_eq!(Vec::from_iter(mailboxes.iter().map(|one| wakes(one))), expected);
            let delivered = mailboxes.iter().flat_map(|one| std::iter::from_fn(|| one.pop()));
            assert_eq!(delivered.count(), receivers.len());
        }
    }
}
