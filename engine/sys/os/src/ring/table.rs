//! Who owns what the kernel is working on: one slot for each operation in flight.

use libc::iovec;

use super::blocking::may_need_worker;
use super::op::Op;

/// Everything an operation in flight needs to stay alive.
pub(super) struct Held<T> {
    pub(super) op: Op,
    pub(super) payload: T,
    /// What a vectored operation points the kernel at; empty for others.
    pub(super) vectors: Vec<iovec>,
}

/// Operations in flight, by the number that the kernel gives back with a completion.
pub(super) struct Table<T> {
    slots: Vec<Option<Held<T>>>,
    free: Vec<usize>,
    file_ops: usize,
}

impl<T> Table<T> {
    pub(super) fn new() -> Table<T> {
        Table { slots: Vec::new(), free: Vec::new(), file_ops: 0 }
    }

    pub(super) fn len(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    pub(super) fn has_file_ops(&self) -> bool {
        self.file_ops > 0
    }

    pub(super) fn insert(&mut self, held: Held<T>) -> u64 {
        self.file_ops += usize::from(may_need_worker(&held.op));
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.slots[index] = Some(held);
        index as u64
    }

    /// Gives back what was held; nothing for a number that is no operation's.
    pub(super) fn take(&mut self, number: u64) -> Option<Held<T>> {
        let index = usize::try_from(number).ok()?;
        let held = self.slots.get_mut(index)?.take()?;
        self.free.push(index);
        self.file_ops -= usize::from(may_need_worker(&held.op));
        Some(held)
    }
}
