//! A log with what its shard knows of it, for whoever asks.

use crate::autopilot::gauge::{Gauge, Span};
use crate::autopilot::report::{Disk, Figures};
use crate::id::{Now, TopicPartition};
use crate::io::event::Health;
use crate::io::request::{Described, Reply, Surveyed};
use crate::io::role::{ReplicaCounts, Role};
use crate::log::{Log, ReadError};
use crate::placement::meter::read_weight;
use crate::storage::{LogSlot, Storage};

/// Logs of one step of a survey: half a millisecond.
const SURVEYED: usize = 8_000;

impl Storage {
    /// The logs that are served, as they lie here: finding each by its name costs many times more.
    pub(crate) fn survey(
        &self,
        from: u64,
        replica: impl Fn(LogSlot, &Log) -> (Role, ReplicaCounts),
    ) -> Reply {
        if self.is_offline() {
            return Reply::Survey(Vec::new(), None);
        }
        let mut rest = self.logs.range(LogSlot(from)..);
        let mut logs = Vec::with_capacity(SURVEYED.min(self.logs.len()));
        for (slot, stored) in rest.by_ref().take(SURVEYED) {
            if stored.health == Health::Online && !self.departures.has_moved(*slot) {
                let (role, replicas) = replica(*slot, &stored.log);
                logs.push(Surveyed {
                    partition: stored.log.partition(),
                    bytes: stored.log.size(),
                    start: stored.log.log_start(),
                    end: stored.log.high_watermark_offset(),
                    log_end: stored.log.watermarks().end().offset,
                    role,
                    replicas,
                    traffic: stored.traffic,
                    is_uncleanable: self.cleaner.has_failed(*slot),
                    backlog_bytes: self.cleaner.backlog_bytes(*slot),
                    remote: None,
                });
            }
        }
        Reply::Survey(logs, rest.next().map(|(slot, _)| slot.0))
    }

    /// Ends the autopilot's round for so many logs from a slot on, and adds them to `disk`.
    /// `followers` gives those of a leader. Returns the slot with which to go on.
    pub(crate) fn measure(
        &mut self,
        (from, count): (LogSlot, usize),
        span: Span,
        followers: impl Fn(LogSlot, TopicPartition) -> Option<u16>,
        disk: &mut Disk,
    ) -> Option<LogSlot> {
        let mut rest = self.logs.range_mut(from..);
        for (slot, stored) in rest.by_ref().take(count) {
            let partition = stored.log.partition();
            if stored.health == Health::Online
                && partition != TopicPartition::METADATA
                && !self.departures.has_moved(*slot)
            {
                let (load, leader_load) = stored.gauge.end_round(span, followers(*slot, partition));
                disk.add(partition, Figures { bytes: stored.log.size(), load, leader_load });
            }
        }
        rest.next().map(|(slot, _)| *slot)
    }

    /// The gauge of a log that is known to exist.
    pub(crate) fn gauge_mut(&mut self, slot: LogSlot) -> &mut Gauge {
        &mut self.logs.get_mut(&slot).expect("the slot has a log").gauge
    }

    /// Counts a read of so many bytes for the survey, the balancer and the autopilot.
    pub(crate) fn count_read(&mut self, slot: LogSlot, bytes: u64, is_consumer: bool) {
        self.read_bytes += bytes;
        if let Some(stored) = self.logs.get_mut(&slot) {
            if is_consumer && bytes > 0 {
                stored.gauge.count_read(bytes);
            }
            stored.traffic.count_read(bytes);
            self.meter.count(&mut stored.mark, slot, (), read_weight(bytes));
        }
    }

    /// Bytes that consumers and followers have read since the start.
    pub(crate) fn read_bytes(&self) -> u64 {
        self.read_bytes
    }

    /// A consumer has read so many bytes from a tail.
    pub(crate) fn count_consumed(&mut self, bytes: u64) {
        self.memory.count_consumed(bytes);
    }

    /// Bytes that consumers have read from the tails since the start.
    pub(crate) fn consumed(&self) -> u64 {
        self.memory.consumed()
    }

    /// Counts work that would move with a log.
    pub(crate) fn count_work(&mut self, slot: LogSlot, weight: u64) {
        if let Some(stored) = self.logs.get_mut(&slot) {
            self.meter.count(&mut stored.mark, slot, (), weight);
        }
    }

    /// The weight of all work since the last call, and those of the `most` heaviest logs that could
    /// be handed over. That would abandon a running compaction.
    pub(crate) fn take_work(&mut self, most: usize) -> (u64, Vec<(TopicPartition, u64)>) {
        let (total, heaviest) = self.meter.take(most);
        let movable = heaviest.into_iter().filter_map(|one| {
            let partition = self.log(one.key).ok()?.partition();
            let is_free = self.log_delay(one.key).is_none() && !self.cleaner.is_at(one.key);
            is_free.then_some((partition, one.weight))
        });
        (total, movable.collect())
    }

    /// Describes a log as it is now.
    pub(crate) fn describe(&mut self, slot: LogSlot, now: Now) -> Result<Described, ReadError> {
        let time = self.expiry.time.at(now);
        let runs = self.cleaner.runs(slot);
        let log = match self.log(slot) {
            // Until the next owner has it, nobody else tells of it.
            Err(ReadError::Moved) => &self.logs.get(&slot).ok_or(ReadError::Moved)?.log,
            other => other?,
        };
        Ok(Described {
            log: log.describe(time),
            directory: self.directory,
            core: self.core,
            future: self.departures.future(slot, log),
            cleaned_ms_ago: runs.cleaned.map(|at| now.instant.ms_since(at)),
            uncleanable: runs.failure,
            remote: None,
        })
    }
}
