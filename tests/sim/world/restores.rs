//! An operator who restores partitions from the store, one after the other, amid a life's faults.

use std::rc::Rc;

use bytes::Bytes;
use corelog_core::id::{Offset, PartitionIndex, TopicId, TopicPartition};
use corelog_core::io::event::Event;
use corelog_core::io::mirrored::split_copy;
use corelog_core::io::request::{
    Delete, DeletedRange, Deletion, FetchPart, Lookup, Request, Target,
};
use corelog_core::remote::load::{self, LogState};

use super::{Answer, Halt, Step, World, broken, check};
use crate::sim::batch::Batch;
use crate::sim::model::TopicState;
use crate::sim::tiers::{Attempt, Restore, Tiering};

/// The steps in which a restore must end without faults.
const MOST_STEPS: u64 = 20_000;
/// Microseconds between two steps.
const PAUSE_US: u64 = 5_000;

impl World {
    /// Goes on with a restore for a while, or begins one.
    pub(super) fn restore_some(&mut self) -> Step<()> {
        self.restore(|restore| restore.rng().spread(1..=300))
    }

    /// Without faults: completes the restore that is under way, and then one more.
    pub(super) fn restore_all(&mut self) -> Step<()> {
        for _ in 0..=u8::from(self.restoring.is_some()) {
            self.restore(|_| MOST_STEPS)?;
            if let Some(Restore { target, .. }) = &self.restoring {
                return broken(format!("T9: the restore into {target:?} does not end"));
            }
        }
        Ok(())
    }

    fn restore(&mut self, steps: impl FnOnce(&mut Restore) -> u64) -> Step<()> {
        let wall = self.node.time(&self.env).wall.0;
        let Some(tiering) = &mut self.env.tiering else { return Ok(()) };
        let restore = match self.restoring.take() {
            None => tiering.plan_restore(wall).map_err(Halt::Broken)?,
            begun => begun,
        };
        let Some(mut restore) = restore else { return Ok(()) };
        let steps = steps(&mut restore);
        let result = self.load(&mut restore, steps);
        self.restoring = (result != Ok(true)).then_some(restore);
        result.map(drop)
    }

    fn tiering(&mut self) -> &mut Tiering {
        self.env.tiering.as_mut().expect("the run has a store")
    }

    /// Returns whether the restore is complete and checked.
    fn load(&mut self, restore: &mut Restore, steps: u64) -> Step<bool> {
        let mut running: Option<(Attempt, LogState)> = None;
        for _ in 0..steps {
            self.pass(PAUSE_US)?;
            if self.restart_at.is_some() {
                break;
            }
            let Some(target) = self.target(restore) else { continue };
            let Some((attempt, log)) = &mut running else {
                let state = self.log_end(target)?.map(|end| LogState { end, ..Default::default() });
                running = state.map(|log| (restore.attempt(log.end, self.tiering()), log));
                continue;
            };
            let (now, broker) = (self.env.now, self.node.id);
            let goes_on = match restore.step(attempt, *log, self.tiering().fate(now, broker)) {
                load::Step::Wait => true,
                load::Step::Append(bytes, _) => self.append_copy(target, &bytes, log)?,
                load::Step::Trim(start) => self.trim(target, start, log)?,
                load::Step::Skip(damage) => {
                    check(restore.on_damage(damage, true)).map(|()| true)?
                }
                load::Step::Refuse(damage) => {
                    check(restore.on_damage(damage, false)).map(|()| false)?
                }
                load::Step::Offload(_) => unreachable!("the load has no limit of local bytes"),
                load::Step::Done => {
                    let Some(batches) = self.read_all(target, *log)? else {
                        running = None;
                        continue;
                    };
                    return check(restore.check(log.start, &batches, self.tiering()))
                        .map(|()| true);
                }
            };
            running.take_if(|_| !goes_on);
        }
        Ok(false)
    }

    /// The new partition, once it exists. Asks for it if need be.
    fn target(&mut self, restore: &mut Restore) -> Option<TopicPartition> {
        if restore.target.is_none_or(|target| self.model.state(target) == TopicState::Gone) {
            let (topic, setting) = (TopicId(restore.rng().id()), self.setting());
            restore.target = Some(TopicPartition { topic, index: PartitionIndex(0) });
            let asking = self.workload.create_restored(&mut self.model, setting, topic);
            let event = Event::Request(asking.ticket, asking.request?);
            self.node.arrive(&mut self.env, asking.home, event, Vec::new());
        }
        restore.target.filter(|target| self.model.is_there(*target))
    }

    fn log_end(&mut self, partition: TopicPartition) -> Step<Option<Offset>> {
        let (target, (isolation, reader)) = (Target::Latest, Default::default());
        let lookup = Lookup { partition, epoch: None, target, isolation, reader };
        Ok(match self.ask(Request::Lookup([lookup].into()))? {
            Answer::Lookup(results) => results[0].as_ref().ok().and_then(|it| Some(it.record?.0)),
            _ => None,
        })
    }

    fn append_copy(&mut self, to: TopicPartition, bytes: &Bytes, log: &mut LogState) -> Step<bool> {
        let copy = split_copy(to, bytes, usize::MAX);
        let copy = copy.map_err(|why| Halt::Broken(format!("T9: {why:?}")))?;
        log.end = copy.end;
        let answer = self.ask(Request::Produce(copy.appends))?;
        Ok(matches!(answer, Answer::Produce(results) if results.iter().all(Result::is_ok)))
    }

    fn trim(&mut self, partition: TopicPartition, to: Offset, log: &mut LogState) -> Step<bool> {
        let parts = vec![Deletion { partition, range: DeletedRange::Before(Some(to)) }];
        let deadline = self.node.time(&self.env).instant.plus_ms(1_000);
        log.start = to;
        let answer = self.ask(Request::Delete(Delete { parts, deadline }))?;
        Ok(matches!(answer, Answer::Delete(results) if matches!(results[0], Some(Ok(_)))))
    }

    /// `None` if a fault is in the way.
    fn read_all(
        &mut self,
        partition: TopicPartition,
        LogState { start, end, .. }: LogState,
    ) -> Step<Option<Vec<Rc<Batch>>>> {
        let (mut offset, mut all) = (start, Vec::new());
        while offset < end {
            let (epoch, last_epoch, log_start) = Default::default();
            let max_bytes = 1 << 20;
            let part = FetchPart { partition, offset, max_bytes, epoch, last_epoch, log_start };
            let Ok(read) = self.fetch_one(part)? else { return Ok(None) };
            let batches = Batch::parse_all(&read.bytes).map_err(Halt::Broken)?;
            let Some(last) = batches.last() else { return Ok(None) };
            if (read.start, read.last_stable, read.high) != (start.0, end.0, end.0) {
                return broken(format!("T9: {start}..{end} is read as {read:?}"));
            }
            offset = last.end();
            all.extend(batches.into_iter().map(Rc::new));
        }
        Ok(Some(all))
    }
}
