//! Runs a task for each partition that the node leads.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use corelog_client::nonblocking::{Client, Connector, Identity, Pool};
use tokio::sync::Semaphore;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::Instant;

use crate::assignment::Holding;
use crate::log::Log;
use crate::partition::{Memory, Orders, Partition};
use crate::report::PartitionReport;
use crate::status::Status;
use crate::task;

/// The memory for waiting records, which the partitions share equally, and the least of each.
const BUDGET_BYTES: usize = 64 << 20;
const LEAST_BUDGET_BYTES: usize = 128 << 10;
/// The records that are sent at one time although they exceed their budgets.
const LARGE_RECORDS: usize = 3;
/// For a request with its retries. It is shorter than a transaction may last.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The schedulers of a node's partitions. It must live in a `LocalSet`.
pub struct Scheduler {
    client: Client,
    memory: Rc<Memory>,
    /// By topic id and partition.
    running: RefCell<BTreeMap<([u8; 16], i32), Running>>,
}

struct Running {
    orders: Orders,
    status: Rc<RefCell<Status>>,
    task: JoinHandle<()>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Scheduler {
    /// The most heap that it takes: the budget, and a batch that expands as far as any may.
    pub const HEAP_BYTES: u64 = 1 << 30;

    /// A scheduler without partitions, whose connections have the node's rights.
    #[must_use]
    pub fn new(local: Arc<dyn Connector>) -> Scheduler {
        let client = Pool::for_one_caller(local).client(Identity::Node).with_timeout(TIMEOUT);
        let memory = Memory { budget: Cell::default(), large: Semaphore::new(LARGE_RECORDS) };
        Scheduler { client, memory: Rc::new(memory), running: RefCell::default() }
    }

    /// Replaces the assignment. A partition whose orders change starts again, which aborts its open
    /// transaction.
    pub fn assign(&self, all: Vec<Holding>) {
        let count: usize = all.iter().map(|topic| topic.led.len()).sum();
        self.memory.budget.set(LEAST_BUDGET_BYTES.max(BUDGET_BYTES / count.max(1)));
        let (mut earlier, mut running) = (self.running.take(), self.running.borrow_mut());
        for Holding { name, id, target, obstacle, grace_ms, keep_ms, led, .. } in all {
            // The target may have grown, and keys must go where they go for other producers.
            self.client.forget(&target);
            let target = obstacle.is_none().then_some(target);
            for (partition, led) in led {
                let orders = Orders { led, target: target.clone(), grace_ms, keep_ms };
                let own = match earlier.remove(&(id, partition)) {
                    Some(own) if own.orders == orders => own,
                    other => {
                        let new = || Rc::new(RefCell::new(Status::new(name.clone(), partition)));
                        let status = other.map_or_else(new, |own| own.status.clone());
                        let (client, leader_epoch) = (self.client.clone(), orders.led.leader_epoch);
                        let log = Log { client, topic: name.clone(), id, partition, leader_epoch };
                        self.start(log, orders, status)
                    }
                };
                running.insert((id, partition), own);
            }
        }
    }

    fn start(&self, log: Log, orders: Orders, status: Rc<RefCell<Status>>) -> Running {
        status.borrow_mut().interrupt();
        let memory = self.memory.clone();
        let partition = Partition { log, orders: orders.clone(), status: status.clone(), memory };
        Running { orders, status, task: spawn_local(task::run(partition)) }
    }

    /// The state of each partition.
    #[must_use]
    pub fn report(&self) -> Vec<PartitionReport> {
        let now = Instant::now();
        self.running.borrow().values().map(|one| one.status.borrow().report(now)).collect()
    }
}
