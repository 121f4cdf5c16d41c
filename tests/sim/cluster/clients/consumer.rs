//! Consumers, which read from leaders and followers, look up the latest offset, and delete records.

use std::collections::{BTreeMap, BTreeSet};

use corelog_core::id::{Instant, Offset, TopicPartition};
use corelog_core::io::request::{
    Delete, DeletedRange, Deletion, Fetch, FetchPart, Lookup, LookupReader, Reader, Reply, Request,
    Target,
};
use corelog_core::log::{Isolation, ReadError};
use corelog_core::metadata::record::BrokerId;

use super::{Client, Context};
use crate::sim::batch::Batch;
use crate::sim::cluster::front::{Ask, Read, Response};
use crate::sim::cluster::plan::EXPIRING;
use crate::sim::cluster::{Path, ensure};
use crate::sim::rng::Rng;
use crate::sim::world::{Halt, Step};

#[derive(Debug)]
pub(super) struct Consumer {
    topic: &'static str,
    isolation: Isolation,
    reads_followers: bool,
    positions: BTreeMap<TopicPartition, Offset>,
    /// The partition of the request in flight.
    partition: TopicPartition,
    is_at_follower: bool,
    /// The least correct response to a lookup of the latest offset.
    least_latest: Offset,
}

impl Consumer {
    pub(super) fn new(topic: &'static str, rng: &mut Rng) -> Consumer {
        Consumer {
            topic,
            isolation: rng.pick(&[
                Isolation::ReadCommitted,
                Isolation::ReadCommitted,
                Isolation::ReadUncommitted,
            ]),
            reads_followers: rng.one_in(2),
            positions: BTreeMap::new(),
            partition: TopicPartition::default(),
            is_at_follower: false,
            least_latest: Offset::ZERO,
        }
    }

    /// From now on it reads only from leaders.
    pub(super) fn seek(&mut self, partition: TopicPartition, offset: Offset) {
        self.partition = partition;
        self.positions.insert(partition, offset);
        self.reads_followers = false;
    }

    /// The partition of the last request or seek, and the next offset there.
    pub(super) fn position(&self) -> (TopicPartition, Offset) {
        (self.partition, self.positions.get(&self.partition).copied().unwrap_or_default())
    }

    pub(super) fn fetch(&mut self, offset: Offset, rng: &mut Rng) -> Request {
        let (partition, max_bytes) = (self.partition, rng.pick(&[300, 1 << 20]));
        let (epoch, last_epoch, log_start) = (None, None, Offset(-1));
        let rack = rng.one_in(2).then(|| "rack-1".into());
        Request::Fetch(Fetch {
            max_bytes,
            min_bytes: 1,
            deadline: Instant(100_000),
            isolation: self.isolation,
            parts: [FetchPart { partition, offset, max_bytes, epoch, last_epoch, log_start }]
                .into(),
            reader: if self.reads_followers {
                Reader::AnyReplica { rack }
            } else {
                Reader::Consumer
            },
        })
    }

    /// K4: a consumer gets committed batches only, and misses none.
    fn check(&mut self, read: &Read, cx: &mut Context<'_>) -> Step<()> {
        let (partition, Read { fetched, records }) = (self.partition, read);
        let Some(ledger) = cx.audit.ledgers.get(&partition) else { return Ok(()) };
        let batches = match Batch::parse_all(records) {
            // After an unclean election, a file may be truncated under a response.
            Err(_) if cx.is_from_former_history(partition) => Vec::new(),
            other => other.map_err(|why| Halt::Broken(format!("K4: {why} in {partition:?}")))?,
        };
        let position = self.positions.entry(partition).or_default();
        let (mut aborted, mut skipped) = (fetched.aborted.clone(), BTreeSet::new());
        for batch in batches {
            let header = batch.header;
            if ledger.is_substitute(&batch) {
                *position = batch.end();
                continue;
            }
            let is_committed = ledger.has(&batch)
                || ledger.was_committed(&batch) && cx.is_from_former_history(partition);
            ensure!(
                is_committed && ledger.was_written(&batch),
                "K4: {partition:?} serves {header:?}"
            );
            let has_gap = batch.base() > *position
                && !ledger.topic.is_compacted()
                && !ledger.is_skipped(*position);
            ensure!(!has_gap, "K4: {partition:?} skips from {position} to {header:?}");
            *position = batch.end();
            skipped
                .extend(aborted.extract_if(.., |(_, first)| *first < batch.end()).map(|one| one.0));
            if header.is_control() {
                skipped.remove(&header.producer_id);
            } else if header.is_transactional() && self.isolation == Isolation::ReadCommitted {
                let is_delivered = !skipped.contains(&header.producer_id);
                let values = batch.records.iter().filter(|record| !record.is_tombstone());
                let values = values.map(|record| (record.value, is_delivered));
                cx.audit.transactions.read.extend(values);
            }
            if self.is_at_follower {
                cx.counters.count(Path::FollowerRead);
            }
        }
        Ok(())
    }
}

impl Client for Consumer {
    fn next(&mut self, cx: &mut Context<'_>) -> Option<(BrokerId, Ask)> {
        let partition = cx.any_partition(self.topic)?;
        let (leader, ledger) = (cx.leader(partition)?, cx.audit.ledgers.get(&partition)?);
        self.partition = partition;
        let position = self.positions.entry(partition).or_default();
        if cx.rng.one_in(40) {
            *position = Offset::ZERO;
        }
        let position = *position;
        let request = match cx.rng.below(8) {
            0 => {
                let is_fresh = ledger.is_led_by(leader);
                self.least_latest = if is_fresh { ledger.end } else { Offset::ZERO };
                let (target, isolation) = (Target::Latest, Isolation::ReadUncommitted);
                let reader = LookupReader::Consumer;
                Request::Lookup(vec![Lookup { partition, epoch: None, target, isolation, reader }])
            }
            1 if self.topic == EXPIRING => {
                let parts =
                    vec![Deletion { partition, range: DeletedRange::Before(Some(position)) }];
                Request::Delete(Delete { parts, deadline: Instant(250_000) })
            }
            _ => {
                let replicas = cx.image.partition(partition)?.replicas;
                let to = if self.reads_followers { cx.rng.pick(replicas) } else { leader };
                self.is_at_follower = to != ledger.state.leader;
                return Some((to, Ask::Core(self.fetch(position, cx.rng))));
            }
        };
        Some((leader, Ask::Core(request)))
    }

    fn on_response(&mut self, response: Option<Response>, cx: &mut Context<'_>) -> Step<bool> {
        let partition = self.partition;
        let ledger = cx.audit.ledgers.get(&partition);
        match response {
            Some(Response::Fetch(Ok(read))) => return self.check(&read, cx).map(|()| true),
            Some(Response::Fetch(Err(ReadError::OutOfRange { start, .. }))) => {
                self.positions.insert(partition, start);
            }
            Some(Response::Core(Reply::Lookup(results))) => {
                if let (Some(ledger), Ok(found)) = (ledger, results[0]) {
                    let range = self.least_latest..=ledger.end;
                    let is_right = found.record.is_some_and(|(offset, _)| range.contains(&offset));
                    let is_right = is_right || cx.is_from_former_history(partition);
                    ensure!(is_right, "K4: {partition:?} ends within {range:?}, not at {found:?}");
                }
            }
            _ => {}
        }
        Ok(false)
    }
}
