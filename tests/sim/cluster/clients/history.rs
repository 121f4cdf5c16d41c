//! A reader of old records, which are mostly in the store. It reads and searches at random, and
//! after the healing it scans a whole partition.

use corelog_core::id::{Offset, Timestamp};
use corelog_core::io::request::{FoundOffset, Lookup, LookupReader, Reply, Request, Target};
use corelog_core::log::{Isolation, ReadError};
use corelog_core::metadata::record::BrokerId;

use super::consumer::Consumer;
use super::{Client, Context};
use crate::sim::cluster::audit::Ledger;
use crate::sim::cluster::front::{Ask, Response};
use crate::sim::cluster::{Path, ensure};
use crate::sim::rng::Rng;
use crate::sim::world::Step;
use crate::sim::world::node::WALL;

#[derive(Debug)]
pub(super) struct HistoryReader {
    topic: &'static str,
    consumer: Consumer,
    /// The time that is searched for, and the offset up to which the search must look.
    search: (Timestamp, Offset),
    is_scanning: bool,
}

impl HistoryReader {
    pub(super) fn new(topic: &'static str, rng: &mut Rng) -> HistoryReader {
        let (consumer, search) = (Consumer::new(topic, rng), (Timestamp(0), Offset::ZERO));
        HistoryReader { topic, consumer, search, is_scanning: false }
    }

    /// K4: a search finds the first record that is late enough. A batch has one timestamp.
    fn check_search(&self, found: FoundOffset, ledger: &Ledger) -> Step<()> {
        let (time, end) = self.search;
        let late = || ledger.committed.iter().filter(|one| one.header.max_timestamp >= time);
        let passed = ledger.highest_start..found.record.map_or(end, |(offset, _)| offset);
        let mut kept = late().filter(|one| !ledger.is_skipped(one.base()));
        let missed = kept.find(|one| !one.header.is_control() && passed.contains(&one.base()));
        ensure!(missed.is_none(), "K4: a search for {time:?} finds {found:?}, not {missed:?}");
        let Some((offset, at)) = found.record else { return Ok(()) };
        let batch = late().find(|one| (one.base()..one.end()).contains(&offset));
        let expected = batch.map(|one| (one.header.max_timestamp, one.header.leader_epoch));
        ensure!(expected == Some((at, found.epoch)), "K4: {found:?} is found in {batch:?}");
        Ok(())
    }
}

impl Client for HistoryReader {
    fn next(&mut self, cx: &mut Context<'_>) -> Option<(BrokerId, Ask)> {
        if !self.is_scanning || !cx.audit.ledgers.contains_key(&self.consumer.position().0) {
            let partition = cx.any_partition(self.topic)?;
            let end = if cx.is_healed { 0 } else { cx.audit.ledgers.get(&partition)?.end.0 };
            self.consumer.seek(partition, Offset(cx.rng.within(0..=end as u64) as i64));
            self.is_scanning = cx.is_healed;
        }
        let (partition, offset) = self.consumer.position();
        let (leader, ledger) = (cx.leader(partition)?, cx.audit.ledgers.get(&partition)?);
        if !cx.rng.one_in(4) {
            return Some((leader, Ask::Core(self.consumer.fetch(offset, cx.rng))));
        }
        let time = Timestamp(WALL + cx.rng.within(0..=cx.now / 1_000) as i64);
        let replica = ledger.replicas.get(&leader).filter(|_| ledger.is_led_by(leader));
        self.search = (time, replica.map_or(Offset::ZERO, |one| one.view.high_watermark));
        let (isolation, reader) = (Isolation::ReadUncommitted, LookupReader::Consumer);
        let lookup = Lookup { partition, epoch: None, target: Target::At(time), isolation, reader };
        Some((leader, Ask::Core(Request::Lookup(vec![lookup]))))
    }

    fn on_response(&mut self, response: Option<Response>, cx: &mut Context<'_>) -> Step<bool> {
        let (partition, offset) = self.consumer.position();
        let Some(ledger) = cx.audit.ledgers.get(&partition) else { return Ok(false) };
        let local = ledger.replicas.get(&ledger.state.leader).map(|one| one.view.log_start);
        let mut is_at_end = false;
        match &response {
            Some(Response::Core(Reply::Lookup(results))) => {
                let Some(found) = results[0].ok().filter(|_| !cx.is_from_former_history(partition))
                else {
                    return Ok(false);
                };
                if found.record.is_some_and(|(offset, _)| Some(offset) < local) {
                    cx.counters.count(Path::RemoteSearch);
                }
                return self.check_search(found, ledger).map(|()| false);
            }
            Some(Response::Fetch(Ok(read))) => {
                is_at_end = offset >= read.fetched.last_stable;
                if Some(offset) < local && !read.records.is_empty() {
                    let has_aborts = !read.fetched.aborted.is_empty();
                    cx.counters.count(if has_aborts {
                        Path::RemoteAborts
                    } else {
                        Path::RemoteRead
                    });
                }
            }
            Some(Response::Fetch(Err(ReadError::OutOfRange { start, end }))) => {
                let is_right = *start <= ledger.highest_start && !(*start..*end).contains(&offset);
                ensure!(is_right, "K4: {offset} of {partition:?} is outside {start}..{end}");
            }
            _ => {}
        }
        Ok(self.consumer.on_response(response, cx)? && is_at_end)
    }
}
