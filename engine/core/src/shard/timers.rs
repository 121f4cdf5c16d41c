//! Gathers the deadlines of a shard's machines, and routes the tick to them.

use crate::channel::ControllerChannel;
use crate::controller::ActiveController;
use crate::id::Instant;
use crate::io::context::Context;
use crate::lifecycle::{Lifecycle, Watch};
use crate::observer::Observer;
use crate::shard::Shard;

impl Shard {
    /// When [`Event::Tick`](crate::io::event::Event::Tick) is wanted.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        let parts = [
            self.home.next_deadline(),
            self.gates.next_deadline(),
            self.groups.next_deadline(),
            self.transactions.next_deadline(),
            self.share_states.next_deadline(),
            self.persister.next_deadline(),
            self.delivery.next_deadline(),
            self.verifier.next_deadline(),
            self.dead_letters.next_deadline(),
            self.scrubber.next_deadline(),
            self.sealer.next_deadline(),
            self.tierer.next_deadline(),
            self.partitions.next_deadline(),
            self.applying.next_deadline(),
            self.repairs.next_deadline(),
            self.handovers.next_deadline(),
            self.takeovers.next_deadline(),
            self.registering.next_deadline(),
            self.controller.as_ref().and_then(ActiveController::next_deadline),
            self.disk_reports.next_deadline(),
            self.reporter.next_deadline(),
            self.lanes.next_deadline(),
            self.observer.as_ref().and_then(Observer::next_deadline),
            self.channel.as_ref().and_then(ControllerChannel::next_deadline),
            self.lifecycle.as_ref().and_then(Lifecycle::next_deadline),
            self.watch.as_ref().and_then(Watch::next_deadline),
        ];
        parts.into_iter().flatten().min()
    }

    pub(super) fn on_tick(&mut self, cx: &mut Context<'_>) {
        self.home.on_tick(cx);
        self.partitions.on_tick(cx);
        self.groups.on_tick(&mut self.partitions, cx);
        self.transactions.on_tick(&mut self.partitions, cx);
        self.share_states.on_tick(&mut self.partitions, cx);
        self.persister.on_tick(cx);
        self.delivery.on_tick(&self.partitions, cx);
        self.tick_verifier(cx);
        self.dead_letters.on_tick(cx);
        self.lanes.on_tick(&mut self.partitions, cx);
        self.apply_piece(cx);
        self.sealer.on_tick(&self.partitions, &self.tierer, cx);
        self.tierer.on_tick(&mut self.partitions, cx);
        self.repairs.on_tick(&mut self.partitions, cx);
        self.registering.on_tick(self.partitions.storage().is_out_of_space(), cx);
        if let Some(controller) = &mut self.controller
            && controller.next_deadline().is_some_and(|due| due <= cx.now.instant)
        {
            controller.snapshot_if_due(&mut self.partitions, cx);
        }
        self.disk_reports.tell_operator(self.partitions.storage(), cx);
        self.tick_reporter(cx);
    }
}
