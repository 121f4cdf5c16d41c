//! With nothing in flight, everything is looked at: logs are read from end to end, lookups compared
//! with a scan, and producers asked whether they are remembered.

use std::collections::BTreeSet;
use std::sync::Arc;

use corelog_core::id::{
    LeaderEpoch, Offset, ProducerEpoch, ShardId, Ticket, Timestamp, TopicPartition,
};
use corelog_core::io::event::Event;
use corelog_core::io::request::{
    Append, AppendError, Appended, Fetch, FetchPart, Lookup, Request, Target,
};
use corelog_core::log::ReadError;
use corelog_core::record::batch::split;
use corelog_core::record::{BatchBuilder, Codec, NewRecord};

use super::replies::DIRECT;
use super::{Answer, Step, World, broken, check};
use crate::sim::excuse::Excuse;
use crate::sim::model::{Knowledge, Read, Remembered, TopicState, Uid};

/// Microseconds that a request may take when nothing else goes on.
const PATIENCE: u64 = 60_000_000;

impl World {
    /// Asks a shard of chance and waits for the answer.
    pub(super) fn ask_once(&mut self, request: Request) -> Step<Answer> {
        let home = ShardId(self.env.rng.verify.below(self.node.hosts.len() as u64) as u16);
        self.asked += 1;
        self.direct = None;
        let event = Event::Request(Ticket(DIRECT + self.asked), request);
        self.node.arrive(&mut self.env, home, event, Vec::new());
        let until = self.env.now + PATIENCE;
        loop {
            if let Some(answer) = self.direct.take() {
                return Ok(answer);
            }
            if self.env.now > until {
                return broken(format!("request {} is not answered", self.asked));
            }
            self.advance()?;
        }
    }

    /// Looks at everything. Partitions that a fault has taken offline are left out.
    pub(super) fn verify(&mut self) -> Step<()> {
        for partition in self.model.partitions(TopicState::Live) {
            if Excuse::UnverifiedLog.covers(!self.verify_log(partition)?) {
                continue;
            }
            self.verify_lookups(partition)?;
            for producer in self.model.remembered(partition) {
                self.verify_producer(partition, &producer)?;
            }
        }
        Ok(())
    }

    /// Reads a log from end to end; whether that could be done.
    fn verify_log(&mut self, partition: TopicPartition) -> Step<bool> {
        for target in [Target::Earliest, Target::Latest] {
            if !self.look_up(partition, target, Knowledge::Partial)? {
                return Ok(false);
            }
        }
        self.model.settle_start(partition);
        let (start, end) = (self.model.start_of(partition), self.model.high(partition));
        let (mut next, mut bases) = (start, BTreeSet::new());
        while next < end {
            let max_bytes = self.env.rng.verify.spread(1..=1 << 20) as u32;
            let offset = Offset(next);
            let (epoch, last_epoch) = (None, None);
            let part = FetchPart {
                partition,
                offset,
                max_bytes,
                epoch,
                last_epoch,
                log_start: Default::default(),
            };
            let known = self.model.known(partition);
            let result = self.fetch_one(part)?;
            let further = check_next(self.model.read(&part, known, &result))?;
            let Ok(read) = result else { return Ok(false) };
            let found = split(&read.bytes).flatten().map(|(header, _)| header.base_offset.0);
            bases.extend(found);
            if further == next {
                return broken(format!("{partition:?} gives nothing at {next}, it ends at {end}"));
            }
            next = further;
        }
        check(self.model.verified(partition, &bases))?;
        Ok(true)
    }

    pub(super) fn fetch_one(&mut self, part: FetchPart) -> Step<Result<Read, ReadError>> {
        let deadline = self.node.time(&self.env).instant;
        let parts: Arc<[FetchPart]> = [part].into();
        let fetch = Fetch {
            isolation: Default::default(),
            max_bytes: part.max_bytes,
            min_bytes: 0,
            deadline,
            parts,
            reader: Default::default(),
        };
        match self.ask(Request::Fetch(fetch))? {
            Answer::Fetch(mut results) if results.len() == 1 => Ok(results.remove(0)),
            other => broken(format!("a fetch is answered {other:?}")),
        }
    }

    fn verify_lookups(&mut self, partition: TopicPartition) -> Step<()> {
        let wall = self.node.time(&self.env).wall;
        let mut targets = vec![Target::Earliest, Target::MaxTimestamp];
        for _ in 0..3 {
            targets.push(Target::At(self.workload.sizes.time(wall, &mut self.env.rng.verify)));
        }
        targets.push(Target::At(Timestamp(0)));
        let current = self.model.epoch(partition);
        targets.extend((-1..=current + 1).map(|epoch| Target::EpochEnd(LeaderEpoch(epoch))));
        for target in targets {
            self.verify_lookup(partition, target)?;
        }
        Ok(())
    }

    fn verify_lookup(&mut self, partition: TopicPartition, target: Target) -> Step<bool> {
        let knowledge = self.model.knowledge(partition);
        self.look_up(partition, target, knowledge)
    }

    fn look_up(
        &mut self,
        partition: TopicPartition,
        target: Target,
        knowledge: Knowledge,
    ) -> Step<bool> {
        let lookup = Lookup {
            partition,
            epoch: None,
            target,
            isolation: Default::default(),
            reader: Default::default(),
        };
        let known = self.model.known(partition);
        match self.ask(Request::Lookup(vec![lookup]))? {
            Answer::Lookup(results) if results.len() == 1 => {
                check(self.model.looked_up(&lookup, known, knowledge, &results[0]))?;
                Ok(results[0].is_ok())
            }
            other => broken(format!("a lookup is answered {other:?}")),
        }
    }

    /// Its last batches are known again, what cannot follow them is refused.
    fn verify_producer(&mut self, part: TopicPartition, producer: &Remembered) -> Step<()> {
        for (uid, _, base) in producer.known() {
            let result = self.append_again(*uid)?;
            if !matches!(&result, Ok(appended) if appended.base == *base) {
                self.excuse(part, &format!("{uid} again, {producer:?}"), &result)?;
            }
        }
        let newest = producer.known().last().filter(|_| !producer.unseen);
        let Some((_, newest, _)) = newest else { return Ok(()) };
        let expected = newest.last.plus(1);
        let gap = (producer.epoch, expected.plus(3));
        let result = self.append_probe(part, producer, gap.0, gap.1)?;
        let right =
            |error: &AppendError| *error == AppendError::OutOfOrder { expected, got: gap.1 };
        if !result.as_ref().is_err_and(right) {
            self.excuse(part, &format!("a gap after {producer:?}"), &result)?;
        }
        if producer.epoch.0 > 0 {
            let old = ProducerEpoch(producer.epoch.0 - 1);
            let result = self.append_probe(part, producer, old, expected)?;
            let current = producer.epoch;
            if !result.as_ref().is_err_and(|error| *error == AppendError::Fenced { current }) {
                self.excuse(part, &format!("an old epoch after {producer:?}"), &result)?;
            }
        }
        Ok(())
    }

    fn append_again(&mut self, uid: Uid) -> Step<Result<Appended, AppendError>> {
        let known = self.model.known(self.model.batches[&uid].partition);
        self.model.send(uid);
        let batch = &self.model.batches[&uid];
        let (partition, header, bytes) = (batch.partition, batch.header, batch.bytes.clone());
        let offsets = self.model.offsets(uid);
        let part = Append { offsets, ..Append::new(partition, header, bytes) };
        match self.ask(Request::Produce(vec![part]))? {
            Answer::Produce(results) if results.len() == 1 => {
                check(self.model.appended(uid, known, &results[0]))?;
                Ok({ results }.remove(0))
            }
            other => broken(format!("a produce is answered {other:?}")),
        }
    }

    /// Sends a batch that must be refused.
    fn append_probe(
        &mut self,
        partition: TopicPartition,
        producer: &Remembered,
        epoch: ProducerEpoch,
        first: corelog_core::record::Sequence,
    ) -> Step<Result<Appended, AppendError>> {
        let mut builder = BatchBuilder::new(Codec::None).producer(producer.id, epoch, first);
        let uid = u64::MAX - self.asked;
        let value = uid.to_be_bytes();
        let timestamp = self.node.time(&self.env).wall;
        builder.append(NewRecord { timestamp, key: None, value: Some(&value), headers: &[] });
        let bytes = builder.build().expect("a batch of one small record");
        self.model.make(uid, partition, bytes, vec![timestamp.0]);
        self.append_again(uid)
    }

    /// Only a fault excuses this result.
    fn excuse(
        &self,
        partition: TopicPartition,
        what: &str,
        result: &Result<Appended, AppendError>,
    ) -> Step<()> {
        let excuses = &self.model.excuses;
        match result {
            Err(AppendError::Busy) => Ok(()),
            Err(AppendError::DiskFull) if excuses.full(partition) => Ok(()),
            Err(AppendError::Offline) if excuses.offline(partition) => Ok(()),
            other => broken(format!("{what}: {other:?}")),
        }
    }

    /// With no fault left, appends to every partition succeed after a while.
    pub(super) fn append_everywhere(&mut self) -> Step<()> {
        for partition in self.model.partitions(TopicState::Live) {
            let wall = self.node.time(&self.env).wall;
            let mut uid = self.workload.plain_batch(&mut self.model, partition, wall);
            let until = self.env.now + PATIENCE;
            loop {
                match self.append_again(uid)? {
                    Ok(_) => break,
                    Err(AppendError::Busy) if self.env.now < until => self.pass(50_000)?,
                    // An earlier batch was refused or lost, or came after the last truncation.
                    Err(AppendError::Misplaced { end }) if self.env.now < until => {
                        self.workload.goes_on(partition, end.0);
                        uid = self.workload.plain_batch(&mut self.model, partition, wall);
                    }
                    Err(error) => return broken(format!("{partition:?} still says {error:?}")),
                }
            }
        }
        Ok(())
    }

    /// Lets time pass, in microseconds.
    pub(super) fn pass(&mut self, time: u64) -> Step<()> {
        let until = self.env.now + time;
        while self.env.queue.first_key_value().is_some_and(|((at, _), _)| *at <= until) {
            self.advance()?;
        }
        self.env.now = self.env.now.max(until);
        Ok(())
    }
}

fn check_next(result: Result<i64, String>) -> Step<i64> {
    result.map_err(super::Halt::Broken)
}
