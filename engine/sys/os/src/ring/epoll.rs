//! The fallback backend: polls on epoll, file operations on worker threads.

use std::collections::{HashMap, VecDeque};
use std::io;
use std::mem;
use std::time::Duration;

use rustix::io::Errno;

use super::polls::Polls;
use super::workers::Workers;
use super::{Completion, Op};
use crate::SharedFd;

/// The methods are those of [`Ring`](super::Ring).
pub(super) struct Epoll<T> {
    pub(super) workers: Workers,
    polls: Polls<T>,
    /// Submitted, and not flushed.
    queued: Vec<(Op, T)>,
    /// The payloads of the workers' operations, which stay on this thread.
    payloads: HashMap<u64, T>,
    next_number: u64,
    pub(super) finished: VecDeque<Completion<T>>,
    watched: Option<SharedFd>,
    /// Whether the watched eventfd was written since the last wait ended.
    pub(super) is_woken: bool,
    /// Whether a wait has just fetched the events, so that the next reap needs no system call.
    has_waited: bool,
}

impl<T> Epoll<T> {
    pub(super) fn new() -> io::Result<Epoll<T>> {
        let workers = Workers::new()?;
        Ok(Epoll {
            polls: Polls::new(&workers.eventfd())?,
            workers,
            queued: Vec::new(),
            payloads: HashMap::new(),
            next_number: 0,
            finished: VecDeque::new(),
            watched: None,
            is_woken: false,
            has_waited: false,
        })
    }

    #[cfg(test)]
    pub(super) fn in_flight(&self) -> usize {
        self.queued.len() + self.polls.len() + self.payloads.len() + self.finished.len()
    }

    pub(super) fn submit(&mut self, op: Op, payload: T) {
        self.queued.push((op, payload));
    }

    pub(super) fn watch(&mut self, eventfd: SharedFd) -> io::Result<()> {
        assert!(self.watched.is_none(), "a ring watches one eventfd");
        self.polls.watch(self.watched.insert(eventfd))
    }

    pub(super) fn flush(&mut self) {
        for (op, payload) in self.queued.drain(..) {
            match op {
                Op::Poll { fd, until } => self.polls.add(fd, until, payload, &mut self.finished),
                Op::Cancel { ref fd } => {
                    let result = Ok(self.polls.fail(fd, Errno::CANCELED, &mut self.finished));
                    self.finished.push_back(Completion { payload, op, result, opened: None });
                }
                _ => {
                    self.next_number += 1;
                    self.payloads.insert(self.next_number, payload);
                    self.workers.start(op, self.next_number);
                }
            }
        }
    }

    pub(super) fn wait(&mut self, limit: Option<Duration>) -> io::Result<()> {
        self.flush();
        let is_idle = self.polls.is_empty() && self.payloads.is_empty() && self.watched.is_none();
        let has_news = mem::take(&mut self.is_woken) || !self.finished.is_empty();
        if has_news || (is_idle && limit.is_none()) || !self.workers.prepare_sleep() {
            return Ok(());
        }
        let waited = self.polls.wait(limit, &mut self.finished);
        self.has_waited = true;
        self.collect();
        waited.map(drop)
    }

    /// Finds ready descriptors too, since a busy thread never waits.
    pub(super) fn reap(&mut self) {
        if !mem::take(&mut self.has_waited) && !self.polls.is_empty() {
            // The next wait reports an error.
            let fetched = self.polls.wait(Some(Duration::ZERO), &mut self.finished);
            self.is_woken |= fetched.unwrap_or(false);
        }
        if !self.payloads.is_empty() {
            self.collect();
        }
    }

    fn collect(&mut self) {
        self.workers.collect(|Completion { payload: number, op, result, opened }| {
            let payload = self.payloads.remove(&number).expect("an operation completes once");
            self.finished.push_back(Completion { payload, op, result, opened });
        });
    }
}
