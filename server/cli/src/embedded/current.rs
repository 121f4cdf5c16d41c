//! The invocation that a thread works for. Commands find their connections, their output and their
//! input here; without an invocation they use the process's own.

use std::cell::RefCell;
use std::io::{self, BufRead, Cursor, IsTerminal};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use corelog_console::Invocation;

thread_local! {
    static CURRENT: RefCell<Option<Arc<Invocation>>> = const { RefCell::new(None) };
}

static IS_TERMINAL_FORBIDDEN: AtomicBool = AtomicBool::new(false);

/// From now on every thread of a command must have an invocation. One without would connect as
/// nobody, and read the control socket as its standard input.
pub(crate) fn forbid_terminal() {
    IS_TERMINAL_FORBIDDEN.store(true, Ordering::Relaxed);
}

/// Whether this is the process of the services. Unlike [`current`], a parser may ask this.
pub(crate) fn is_terminal_forbidden() -> bool {
    IS_TERMINAL_FORBIDDEN.load(Ordering::Relaxed)
}

/// `None` at a terminal.
pub(crate) fn current() -> Option<Arc<Invocation>> {
    let current = CURRENT.with_borrow(Clone::clone);
    let is_allowed = current.is_some() || !is_terminal_forbidden();
    assert!(is_allowed, "a command starts its threads with `embedded::inherit`");
    current
}

/// Does `work` for this invocation.
pub(super) fn within<T>(invocation: Option<Arc<Invocation>>, work: impl FnOnce() -> T) -> T {
    let outer = CURRENT.replace(invocation);
    let result = work();
    CURRENT.set(outer);
    result
}

/// Wraps the closure of a new thread, which then works for the invocation of this thread.
pub(crate) fn inherit<T>(work: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let invocation = current();
    move || within(invocation, work)
}

/// Whether the console has cancelled this thread's command.
pub(crate) fn is_cancelled() -> bool {
    current().is_some_and(|invocation| invocation.terminal.is_cancelled())
}

/// Standard input, or the input of the invocation.
pub(crate) fn stdin() -> Box<dyn BufRead> {
    match current() {
        Some(invocation) => Box::new(Cursor::new(invocation.input.clone())),
        None => Box::new(io::stdin().lock()),
    }
}

/// Whether a person types [`stdin`].
pub(crate) fn is_stdin_terminal() -> bool {
    current().is_none() && io::stdin().is_terminal()
}
