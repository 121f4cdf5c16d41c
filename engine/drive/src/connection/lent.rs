//! Follows the pages that a connection's socket was lent, until the peer has acknowledged them.

use std::cell::Cell;
use std::io;
use std::rc::Rc;

use corelog_os::net::Rest;

use crate::runtime::tasks::Tasks;
use crate::runtime::timers::Timers;
use crate::transport::lending::LentPages;

/// Milliseconds between two counts of a socket's pages, apart from those that its sends make.
const COUNT_MS: u64 = 100;

/// Counts for which the peer of a closed connection may still take its bytes.
const CLOSING_COUNTS: usize = 20;

/// A connection's lent pages, and the task that counts them. That task outlasts a handoff.
pub(crate) struct Lent {
    pages: LentPages,
    is_followed: Cell<bool>,
    tasks: Rc<Tasks>,
    timers: Rc<Timers>,
}

impl Lent {
    pub(crate) fn new(pages: LentPages, tasks: Rc<Tasks>, timers: Rc<Timers>) -> Rc<Lent> {
        Rc::new(Lent { pages, is_followed: Cell::new(false), tasks, timers })
    }

    /// Whether [`send`](Self::send) may take these bytes.
    pub(crate) fn suits(&self, bytes: &[u8]) -> bool {
        self.pages.suits(bytes)
    }

    /// Sends the start of some bytes, and says how many. `None` if they are to be copied.
    pub(crate) fn send(self: &Rc<Self>, bytes: &[u8], rest: Rest) -> Option<io::Result<usize>> {
        let sent = self.suits(bytes).then(|| self.pages.send(bytes, rest))??;
        if !self.is_followed.replace(true) {
            self.tasks.spawn(self.clone().follow()).detach();
        }
        Some(sent)
    }

    async fn follow(self: Rc<Self>) {
        while self.is_followed.get() {
            self.timers.sleep_ms(COUNT_MS).await;
            self.is_followed.set(self.pages.are_held());
        }
    }

    /// Precedes the closing of the socket, which would go on holding pages that nobody counts.
    pub(crate) async fn before_close(&self) {
        for _ in 0..CLOSING_COUNTS {
            if !self.pages.are_held() {
                return;
            }
            self.timers.sleep_ms(COUNT_MS).await;
        }
        self.pages.drop_on_close();
    }
}
