//! With nothing in flight, transactions that nobody ends time out, and what is left is all of each
//! transaction, or nothing.

use std::sync::Arc;

use corelog_core::id::{Offset, TopicPartition};
use corelog_core::io::request::{Fetch, FetchPart, Request};
use corelog_core::log::Isolation;

use super::{Answer, Step, World, broken, check};
use crate::sim::model::Read;

/// Microseconds after which the last transaction has timed out.
const PATIENCE: u64 = 60_000_000;

impl World {
    pub(super) fn verify_transactions(&mut self) -> Step<()> {
        let mut found = Vec::new();
        for partition in self.workload.transactions.partitions(&self.model) {
            let (mut next, until) = (0, self.env.now + PATIENCE);
            loop {
                let read = self.read_committed(partition, next)?;
                let (records, further) =
                    check_read(self.workload.transactions.committed(&read, next))?;
                found.extend(records);
                if further == next && read.last_stable == read.high {
                    break;
                }
                if further == next && self.env.now > until {
                    return broken(format!("{partition:?} stays at {next}: {read:?}"));
                }
                if further == next {
                    self.pass(500_000)?;
                }
                next = further;
            }
        }
        check(self.workload.transactions.check_all(&found))?;
        self.verify_offsets()
    }

    /// Groups have the offsets that were committed with transactions.
    fn verify_offsets(&mut self) -> Step<()> {
        let until = self.env.now + PATIENCE;
        for (who, request) in self.workload.offsets_of_writers(&self.model) {
            loop {
                let Answer::Group(answer) = self.ask(request.clone())? else {
                    return broken("a group is answered something else");
                };
                if let Some(checked) = self.workload.check_offset(who, &answer) {
                    check(checked)?;
                    break;
                }
                if self.env.now > until {
                    return broken(format!("the offset of writer {who} stays {answer:?}"));
                }
                self.pass(500_000)?;
            }
        }
        Ok(())
    }

    fn read_committed(&mut self, partition: TopicPartition, next: i64) -> Step<Read> {
        let max_bytes = self.env.rng.verify.spread(1..=1 << 20) as u32;
        let (offset, epoch, last_epoch) = (Offset(next), None, None);
        let fetch = Fetch {
            isolation: Isolation::ReadCommitted,
            max_bytes,
            min_bytes: 0,
            deadline: self.node.time(&self.env).instant,
            parts: Arc::new([FetchPart {
                partition,
                offset,
                max_bytes,
                epoch,
                last_epoch,
                log_start: Default::default(),
            }]),
            reader: Default::default(),
        };
        match self.ask(Request::Fetch(fetch))? {
            Answer::Fetch(mut results) if results.len() == 1 => match results.remove(0) {
                Ok(read) => Ok(read),
                Err(error) => broken(format!("{partition:?} at {next}: {error:?}")),
            },
            other => broken(format!("a fetch is answered {other:?}")),
        }
    }
}

fn check_read<T>(result: Result<T, String>) -> Step<T> {
    result.map_err(super::Halt::Broken)
}
