//! A copy of one replica's log and state, updated after every turn of its shard.

use std::collections::BTreeMap;
use std::rc::Rc;

use corelog_core::id::{LeaderEpoch, Offset, ProducerId, ShardId};
use corelog_core::log::Log;
use corelog_core::position::{Boundary, Layout, LogVersion};
use corelog_core::record::BatchHeader;
use corelog_core::replica::Role;

use crate::sim::batch::{Batch, resolve};
use crate::sim::cluster::ensure;
use crate::sim::excuse::Excuse;
use crate::sim::world::Step;

/// The state of a replica at the end of a turn.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct View {
    pub(crate) role: Role,
    /// The first local offset.
    pub(crate) log_start: Offset,
    /// The first offset of both tiers.
    pub(crate) start: Offset,
    pub(crate) high_watermark: Offset,
    pub(crate) durable: Offset,
    pub(crate) end: Boundary,
    /// The epoch that the log has for its last offset.
    pub(super) last_epoch: LeaderEpoch,
    pub(super) has_mirrored_open: bool,
    /// Positions keep their meaning while these two stay the same.
    pub(super) version: LogVersion,
    pub(super) layout: Layout,
}

/// The copy. It outlives a crash, as the durable part of the log must.
#[derive(Debug, Default)]
pub(crate) struct Replica {
    pub(crate) view: View,
    /// The shard that has the log online.
    pub(super) shard: Option<ShardId>,
    pub(super) batches: Vec<Rc<Batch>>,
    /// For each producer with truncated batches, the offset below which the search for its earlier
    /// ones could not read.
    unsearched: BTreeMap<ProducerId, Offset>,
    /// The local start at the last rescan of a tiered log.
    rescanned_from: Offset,
}

impl View {
    pub(super) fn of(log: &Log, role: Role) -> View {
        View {
            role,
            log_start: log.watermarks().log_start(),
            start: log.log_start(),
            high_watermark: log.high_watermark_offset(),
            durable: log.watermarks().durable().offset,
            end: log.watermarks().end(),
            last_epoch: log.epoch_of(log.watermarks().end().offset.plus(-1)),
            has_mirrored_open: log.producers().has_mirrored_open(),
            version: log.version(),
            layout: log.layout(),
        }
    }
}

impl Replica {
    /// The last batch below an offset, unless it is below the log start.
    pub(super) fn last_below(&self, offset: Offset) -> Option<&Rc<Batch>> {
        let below = &self.batches[..self.batches.partition_point(|batch| batch.base() < offset)];
        below.last().filter(|batch| batch.end() > self.view.log_start)
    }

    /// Empties the copy of a log that has changed other than by appends.
    pub(super) fn on_rewritten(&mut self, log: &Log, view: View) {
        if log.lacks_epochs() {
            self.rescanned_from = view.log_start;
        }
        for batch in self.batches.drain(..).filter(|batch| batch.base() >= view.end.offset) {
            self.unsearched.insert(batch.header.producer_id, view.log_start);
        }
    }

    /// Whether the batch was only in the store at a rescan, or when later ones of its producer
    /// were truncated.
    fn is_unsearched(&self, batch: &BatchHeader) -> bool {
        let truncated = self.unsearched.get(&batch.producer_id).copied().unwrap_or_default();
        Excuse::OffloadedProducer.covers(batch.base_offset < truncated.max(self.rescanned_from))
    }

    /// K9: the epoch table and the producers are those that a scan of the log finds. `whole` has
    /// the committed batches, if none of them is ever removed from both tiers.
    pub(super) fn check_derived_state(&self, log: &Log, whole: Option<&[Rc<Batch>]>) -> Step<()> {
        let local = self.batches.first().map_or(self.view.log_start, |first| first.base());
        let remote = whole.unwrap_or_default().iter().take_while(|batch| batch.base() < local);
        let batches = Vec::from_iter(remote.chain(&self.batches).cloned());
        let start = Some(log.log_start()).filter(|_| !log.lacks_epochs());
        let is_partial = || Excuse::PartialLog.covers(whole.is_none() || start.is_none());
        let start = start.unwrap_or(self.view.log_start);
        let mut last = BTreeMap::<ProducerId, (BatchHeader, Option<BatchHeader>)>::new();
        for batch in batches.iter().filter(|batch| batch.base() >= start) {
            let (header, epoch) = (batch.header, log.epoch_of(batch.base()));
            ensure!(
                epoch == header.leader_epoch,
                "K9: the epoch table has {epoch:?} for {header:?}"
            );
            if header.producer_id.0 >= 0 {
                let (any, data) = last.entry(header.producer_id).or_insert((header, None));
                *any = header;
                *data = if header.is_control() { *data } else { Some(header) };
                data.take_if(|data| data.producer_epoch != header.producer_epoch);
            }
        }
        let (_, open) = resolve(&batches);
        for producer in log.producers().iter() {
            let newest = producer.last.map(|batch| (batch.last, batch.last_offset));
            let is_ahead = newest.is_some_and(|(_, offset)| offset >= self.view.end.offset);
            ensure!(!is_ahead, "K9: {producer:?} is ahead of the log");
            let scanned = last.remove(&producer.id).map(|(any, data)| {
                // A manifest lacks the batches that a later write has displaced. If a crash takes
                // that write, only its time remains.
                let is_lost_write = |batch: &Rc<Batch>| {
                    let BatchHeader { producer_id, max_timestamp, .. } = batch.header;
                    batch.base() >= self.view.end.offset
                        && (producer_id, max_timestamp) == (producer.id, producer.timestamp)
                };
                let has_later_time = producer.timestamp > any.max_timestamp
                    || whole.unwrap_or_default().iter().any(is_lost_write);
                let is_displaced = newest.is_none() && has_later_time;
                let data = data.filter(|_| !Excuse::DisplacedBatches.covers(is_displaced));
                let data = data.filter(|data| newest.is_some() || !self.is_unsearched(data));
                let newest = data.map(|data| (data.last_sequence(), data.last_offset()));
                (any.producer_epoch, newest, open.get(&producer.id).copied())
            });
            let is_same = scanned == Some((producer.epoch, newest, producer.open));
            ensure!(is_same || is_partial(), "K9: {producer:?}, but a scan finds {scanned:?}");
        }
        last.retain(|_, (any, _)| !self.is_unsearched(any));
        ensure!(last.is_empty() || is_partial(), "K9: producers are forgotten: {last:?}");
        Ok(())
    }
}
