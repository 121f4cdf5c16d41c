//! Without faults, a worker drains each share-partition. No record that is still in the log may
//! have been skipped.

use corelog_core::id::{Offset, TopicPartition};
use corelog_core::io::request::FetchPart;
use corelog_core::log::ReadError;
use corelog_core::record::{Records, split};

use super::{Answer, Halt, Step, World, broken, check};
use crate::sim::model::TopicState;
use crate::sim::queue::{Progress, Turn};

/// Microseconds that the drain of one share-partition may take.
const PATIENCE: u64 = 300_000_000;
/// Microseconds after which a leader has dropped a share-partition that nobody calls.
const IDLE: u64 = 130_000_000;

impl World {
    pub(super) fn verify_queues(&mut self) -> Step<()> {
        let Some(queues) = &self.workload.queues else { return Ok(()) };
        if queues.state(&self.model) != TopicState::Live {
            return Ok(());
        }
        let live = queues.all.keys().copied().filter(|one| self.model.is_there(*one));
        for partition in Vec::from_iter(live) {
            let end = self.drain_queue(partition)?;
            self.check_passed(partition, end)?;
        }
        Ok(())
    }

    /// Workers keep their sessions open, so the leaders watch the logs until the queues are idle.
    pub(super) fn await_idle_queues(&mut self) -> Step<()> {
        if self.workload.queues.is_some() { self.pass(IDLE) } else { Ok(()) }
    }

    /// Returns the final start offset.
    fn drain_queue(&mut self, partition: TopicPartition) -> Step<Offset> {
        let until = self.env.now + PATIENCE;
        while self.env.now < until {
            let image = self.model.image();
            let deadline = self.node.time(&self.env).instant.plus_ms(100);
            let turn = Turn { image: &image, now: self.env.now, deadline, is_draining: true };
            let next = self.workload.queue(partition).next(0, turn, &mut self.env.rng.verify);
            let Some((_, request)) = next else { break };
            let Answer::Queue(reply) = self.ask(request)? else { break };
            let reply = (*reply, self.env.now);
            match self.workload.queue(partition).on_reply(0, reply, true).map_err(Halt::Broken)? {
                Progress::Drained(end) => return Ok(end),
                Progress::None => self.pass(50_000)?,
                _ => {}
            }
        }
        broken(format!("Q2: the queue of {partition:?} does not drain"))
    }

    fn check_passed(&mut self, partition: TopicPartition, end: Offset) -> Step<()> {
        let mut next = Offset::ZERO;
        while next < end {
            let (offset, epoch, last_epoch, log_start) = (next, None, None, Offset::ZERO);
            let max_bytes = 1 << 20;
            let part = FetchPart { partition, offset, max_bytes, epoch, last_epoch, log_start };
            match self.fetch_one(part)? {
                Ok(read) => {
                    let queue = self.workload.queue(partition);
                    for (header, batch) in split(&read.bytes).flatten() {
                        let records = Records::open(&header, &batch, 1 << 30)
                            .map_err(|error| Halt::Broken(error.to_string()))?;
                        for record in records.iter().flatten() {
                            if (offset..end).contains(&record.offset) {
                                queue.identify(record.offset, Some(header.leader_epoch));
                                check(queue.check_passed(record.offset))?;
                            }
                        }
                        next = header.next_offset();
                    }
                }
                Err(ReadError::OutOfRange { start, .. }) => next = start,
                Err(error) => return broken(format!("{partition:?} at {offset}: {error:?}")),
            }
            if next <= offset {
                return broken(format!("{partition:?} gives nothing at {offset}, below {end}"));
            }
        }
        Ok(())
    }
}
