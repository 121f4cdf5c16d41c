//! The scheduler's process: runs the broker's assignment, and reports on it.

use std::io;
use std::process::ExitCode;

use corelog_core::schedule::CLIENT_ID;
use corelog_scheduler::Scheduler;

use super::beat;
use super::worker::{self, Profile, Worker};
use crate::services::messages::{Reply, ToBroker, ToWorker};

/// Runs the scheduler for the broker that has started this process.
#[must_use]
pub fn run() -> ExitCode {
    let least_heap_bytes = Scheduler::HEAP_BYTES;
    worker::run(Profile { name: c"corelog-sched", client_id: CLIENT_ID, least_heap_bytes }, serve)
}

async fn serve(Worker { local, link, mut messages, .. }: Worker) -> io::Result<()> {
    let scheduler = Scheduler::new(local);
    let follow = async {
        while let Some(message) = messages.recv().await {
            match message {
                ToWorker::Assign(all) => scheduler.assign(all),
                ToWorker::Report(number) => {
                    link.tell(ToBroker::Reply(number, Reply::Scheduler(scheduler.report())), None);
                }
                ToWorker::Change(_) | ToWorker::Query(..) => unreachable!("it is the copier's"),
            }
        }
    };
    // The scheduler runs on this thread, so the signs of life end if it is stuck.
    tokio::select! {
        biased;
        () = beat(async || {}, &link) => Ok(()),
        () = follow => Ok(()),
    }
}
