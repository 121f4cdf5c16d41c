//! Routes events to the storage's own machines: the cleaner, departures and arrivals. Each keeps
//! its state private, and borrows a view with the parts of the storage that it needs.

use crate::cleaner::{Uncleanable, Worked};
use crate::finding::Findings;
use crate::id::{CallId, DirectoryIndex, EffectId, Instant, ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::event::{Adopted, FileName, Outcome};
use crate::io::message::Answer;
use crate::io::moving::MoveStep;
use crate::io::setup::CleanerLimits;
use crate::log::ReadError;
use crate::storage::cleaner::Cleaner;
use crate::storage::cleaning_step::CleanerView;
use crate::storage::cut::Cutting;
use crate::storage::move_in::{ArrivalAction, ArrivalView, Arrivals};
use crate::storage::move_out::{DepartureView, Departures, Readiness};
use crate::storage::{LogSlot, Operation, Storage};

impl Storage {
    pub(super) fn with_cleaner(&mut self, step: impl FnOnce(&mut Cleaner, &mut CleanerView<'_>)) {
        let mut view = CleanerView {
            is_offline: self.is_offline(),
            is_stopping: self.flusher.is_stopping(),
            departing: self.departures.slot(),
            logs: &mut self.logs,
            pending: &mut self.pending,
            starts: &mut self.flusher.starts,
            memory: &mut self.memory,
            indexes: &mut self.indexes,
            suspects: &mut self.suspects,
            time: &mut self.expiry.time,
            disk: &self.disk,
        };
        step(&mut self.cleaner, &mut view);
    }

    pub(super) fn with_departures<T>(
        &mut self,
        step: impl FnOnce(&mut Departures, &mut DepartureView<'_>) -> T,
    ) -> T {
        let mut view = DepartureView {
            is_offline: self.is_offline(),
            is_disk_full: self.disk.is_full(),
            cleaning: self.cleaner.slot(),
            logs: &mut self.logs,
            pending: &mut self.pending,
            flusher: &mut self.flusher,
            news: &mut self.news,
            suspects: &mut self.suspects,
            directory: self.directory,
            directories: &self.directories,
        };
        step(&mut self.departures, &mut view)
    }

    pub(super) fn with_arrivals<T>(
        &mut self,
        step: impl FnOnce(&mut Arrivals, &mut ArrivalView<'_>) -> T,
    ) -> T {
        let mut view = ArrivalView {
            is_offline: self.is_offline(),
            is_stopping: self.flusher.is_stopping(),
            departing: self.departures.partition(),
            logs: &self.logs,
            pending: &mut self.pending,
            disk: &self.disk,
            deleted_files: &self.deleted_files,
            departed: &self.departed,
            transfers: &self.transfers,
        };
        step(&mut self.arrivals, &mut view)
    }

    /// See [`Cleaner::set_limits`].
    pub(crate) fn set_cleaner_limits(&mut self, limits: CleanerLimits, now: Instant) {
        self.cleaner.set_limits(limits, now);
        self.lender.iter_mut().for_each(|lender| lender.resize(limits.map_bytes));
    }

    /// An effect that the cleaning waited for has ended.
    pub(super) fn on_cleaning(&mut self, outcome: Outcome, cx: &mut Context<'_>) {
        if let (Outcome::Failed(failure), true) = (&outcome, self.cleaner.awaits_barrier()) {
            // What it has lost, nobody knows, whatever has become of this log meanwhile.
            cx.notice(Notice::DirectoryOffline(FileName::Directory, *failure));
            self.go_offline(cx);
        }
        self.with_cleaner(|cleaner, view| cleaner.on_cleaning(outcome, view, cx));
    }

    /// A job of the cleaning has ended.
    pub(crate) fn on_worked(
        &mut self,
        id: EffectId,
        worked: Result<Worked, Uncleanable>,
        cx: &mut Context<'_>,
    ) {
        let Some(Operation::Cleaning) = self.pending.remove(&id) else { return };
        self.with_cleaner(|cleaner, view| cleaner.on_worked(worked, view, cx));
    }

    /// See [`Departures::move_to`].
    pub(crate) fn move_to(&mut self, slot: LogSlot, to: DirectoryIndex) -> Result<(), ReadError> {
        self.with_departures(|departures, view| departures.move_to(slot, to, view))
    }

    /// See [`Departures::order`].
    pub(crate) fn order_move(
        &mut self,
        wanted: (LogSlot, DirectoryIndex),
        is_urgent: bool,
    ) -> Result<(), &'static str> {
        // The balancer's own shard may get an order after the storage has ended its turn.
        self.wants_turn = true;
        self.with_departures(|departures, view| departures.order(wanted, is_urgent, view))
    }

    /// See [`Departures::cancel_order`].
    pub(crate) fn cancel_ordered_move(&mut self) {
        self.wants_turn = true;
        self.departures.cancel_order();
    }

    /// On shard 0: whether any shard moves a log to another directory.
    pub(crate) fn has_movers(&self) -> bool {
        self.lender.as_ref().is_some_and(|lender| lender.has_movers())
    }

    /// Whether a log refuses appends because it goes to another directory or shard.
    pub(crate) fn is_leaving(&self, slot: LogSlot) -> bool {
        self.departures.is_leaving(slot) || self.transfers.is_frozen(slot)
    }

    /// See [`Departures::set_move_rate`].
    pub(crate) fn set_move_rate(&mut self, bytes_per_second: u64, now: Instant) {
        self.departures.set_move_rate(bytes_per_second, now);
    }

    /// See [`Departures::on_move_done`].
    pub(crate) fn on_move_done(&mut self, result: Result<(), String>, cx: &mut Context<'_>) {
        self.with_departures(|departures, view| departures.on_move_done(result, view, cx));
    }

    /// The log that is being copied to another directory.
    pub(crate) fn departing(&self) -> Option<(LogSlot, TopicPartition)> {
        self.departures.slot().zip(self.departures.partition())
    }

    /// Tells what the shard's other machines still do with that log.
    pub(crate) fn set_readiness(&mut self, readiness: Readiness) {
        self.departures.set_readiness(readiness);
    }

    /// See [`Departures::is_committing`].
    pub(crate) fn is_committing(&self, slot: LogSlot) -> bool {
        self.departures.is_committing(slot)
    }

    /// See [`Departures::on_verdict`].
    pub(crate) fn on_verdict(&mut self, is_granted: bool, cx: &mut Context<'_>) {
        self.with_departures(|departures, view| departures.on_verdict(is_granted, view, cx));
        // A shard's own verdict may come after the storage has ended its turn.
        self.wants_turn = true;
    }

    /// See [`Departures::awaits`].
    pub(crate) fn awaits(&self, call: CallId) -> bool {
        self.departures.awaits(call)
    }

    /// See [`Departures::on_assigned`].
    pub(crate) fn on_assigned(
        &mut self,
        answer: &Answer,
        cx: &mut Context<'_>,
    ) -> Option<TopicPartition> {
        self.with_departures(|departures, view| departures.on_assigned(answer, view, cx))
    }

    /// The metadata say that a log is elsewhere.
    pub(crate) fn depart(&mut self, slot: LogSlot, cx: &Context<'_>) {
        if let Some(log) = self.take_log(slot) {
            self.note_departure(&log, cx);
            self.deleted_files.add_log(cx.now.instant, log);
        }
    }

    /// See [`Arrivals::on_move_step`].
    pub(crate) fn on_move_step(
        &mut self,
        asker: (ShardId, TopicPartition),
        step: MoveStep,
        cx: &mut Context<'_>,
    ) {
        let action =
            self.with_arrivals(|arrivals, view| arrivals.on_move_step(asker, step, view, cx));
        self.act_for_arrival(action, cx);
    }

    pub(super) fn act_for_arrival(&mut self, action: Option<ArrivalAction>, cx: &mut Context<'_>) {
        match action {
            Some(ArrivalAction::Written(bytes)) => self.disk_took(bytes),
            Some(ArrivalAction::Record(adopted)) => self.record_copy(*adopted),
            Some(ArrivalAction::Remove(slot)) => self.remove(slot, cx),
            Some(ArrivalAction::GoOffline) => self.go_offline(cx),
            None => {}
        }
    }

    /// Has the manifest say that a copy is this log.
    fn record_copy(&mut self, mut adopted: Adopted) {
        let partition = adopted.partition;
        // A replica that was reassigned away and back has begun anew in another directory, so its
        // versions say nothing about those of its earlier logs in this one.
        if let Some(life) = self.departed.life(partition).filter(|_| self.limits.cluster.is_some())
        {
            adopted.log.version = adopted.log.version.max(life.version_beyond(self.version.start));
            self.departed.forget_empty_log(partition);
        }
        let slot = self.insert(adopted);
        self.arrivals.set_slot(partition, slot).and_then(|before| self.take_log(before));
        if let Some(stored) = self.logs.get_mut(&slot) {
            stored.cutting = Cutting::Arrived;
            self.flusher.starts.insert(slot);
        }
    }

    /// See [`Arrivals::is_arriving`].
    pub(crate) fn is_arriving(&self, partition: TopicPartition) -> bool {
        self.arrivals.is_arriving(partition)
    }

    /// See [`Arrivals::has_whole_copy`].
    pub(crate) fn has_whole_copy(&self, partition: TopicPartition) -> bool {
        self.arrivals.has_whole_copy(partition)
    }

    /// See [`Arrivals::arrive`].
    pub(crate) fn arrive(&mut self, partition: TopicPartition) -> Option<LogSlot> {
        self.arrivals.arrive(partition).inspect(|slot| self.reopen(*slot))
    }

    /// Whether anything is left to do for a move, from here or to here.
    pub(crate) fn is_moving(&self) -> bool {
        !self.departures.is_empty() || !self.arrivals.is_empty() || self.deleted_files.has_logs()
    }

    pub(crate) fn add_findings(&self, findings: &mut Findings, cx: &Context<'_>) {
        let (placement, now) = (&cx.placement, cx.now.instant);
        let led = |slot| {
            let log = self.log(slot).ok()?;
            (placement.image().partition(log.partition())?.leader == placement.broker())
                .then_some(log)
        };
        self.expiry.open.add_findings(led, findings);
        self.turnover.add_findings(led, findings);
        self.cleaner.add_findings(now, findings);
        self.erasure.add_findings(cx.shard, now, findings);
    }
}
