//! The state that the loops of one partition's scheduler share.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use corelog_schedule::{Checkpoint, Timetable};
use tokio::sync::{Notify, Semaphore};

use crate::assignment::Led;
use crate::held::Waiting;
use crate::log::Log;
use crate::status::Status;

/// The longest sleep, after which a jump of the clock or a deletion of records is noticed.
pub(crate) const LOOK_INTERVAL: Duration = Duration::from_millis(500);

/// What a partition's scheduler is to do.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Orders {
    pub(crate) led: Led,
    /// `None` while nothing may be sent.
    pub(crate) target: Option<String>,
    pub(crate) grace_ms: u64,
    pub(crate) keep_ms: Option<u64>,
}

/// The memory of all partitions.
pub(crate) struct Memory {
    /// The bytes of each for waiting records.
    pub(crate) budget: Cell<usize>,
    /// A permit allows to load one record that is too large for a budget.
    pub(crate) large: Semaphore,
}

pub(crate) struct Partition {
    pub(crate) log: Log,
    pub(crate) orders: Orders,
    pub(crate) status: Rc<RefCell<Status>>,
    pub(crate) memory: Rc<Memory>,
}

impl Partition {
    /// The most bytes of one fetch or transaction, so that memory has room for several.
    pub(crate) fn portion(&self) -> usize {
        self.memory.budget.get() / 4
    }
}

/// The state between two starts.
pub(crate) struct Run<'a> {
    pub(crate) partition: &'a Partition,
    pub(crate) timetable: RefCell<Timetable<Waiting>>,
    /// Wakes the sender.
    pub(crate) entered: Notify,
    /// Wakes the reader of old records.
    pub(crate) changed: Notify,
    /// Until then, a record may be unread that is due before those that are read.
    pub(crate) has_read_backlog: Cell<bool>,
    /// The log start offset.
    pub(crate) start: Cell<i64>,
    /// What the stored checkpoint allows to delete.
    pub(crate) deletable: Cell<i64>,
    /// Waiting records that are gone from the log, but not yet from the stored checkpoint.
    pub(crate) gone: Cell<u64>,
}

impl<'a> Run<'a> {
    pub(crate) fn new(partition: &'a Partition, checkpoint: &Checkpoint) -> Run<'a> {
        Run {
            partition,
            timetable: RefCell::new(Timetable::new(checkpoint, partition.memory.budget.get())),
            entered: Notify::new(),
            changed: Notify::new(),
            has_read_backlog: Cell::new(false),
            start: Cell::new(0),
            deletable: Cell::new(0),
            gone: Cell::new(0),
        }
    }

    /// After a change of the timetable.
    pub(crate) fn publish(&self) {
        let timetable = self.timetable.borrow();
        self.partition.status.borrow_mut().list(timetable.earliest(), timetable.waiting());
        self.changed.notify_one();
    }
}
