//! Connects the metadata observer and the controller channel to the rest of shard 0.

use crate::id::{EffectId, Offset, Ticket};
use crate::io::context::Context;
use crate::io::followers::{ClusterFacts, DiskFacts};
use crate::io::notice::observer::ObserverFailure;
use crate::io::peer::{PeerFailure, PeerResponse};
use crate::io::request::Reply;
use crate::metadata::image::Address;
use crate::shard::Shard;

/// How far a broker follows its controllers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObserverStatus {
    /// The active controller, if it is known.
    pub controller: Option<Address>,
    /// The offset of the last metadata record that every shard has applied.
    pub offset: Offset,
    /// Whether this start has reached the quorum's high watermark once.
    pub is_caught_up: bool,
    /// The error that has stopped the observer.
    pub failure: Option<ObserverFailure>,
}

impl Shard {
    /// For tests and metrics; `None` on a single node, and on other shards than 0.
    #[must_use]
    pub fn observer_status(&self) -> Option<ObserverStatus> {
        self.observer.as_ref().map(|observer| ObserverStatus {
            controller: observer.active_controller(),
            offset: observer.metadata_offset(),
            is_caught_up: observer.is_caught_up(),
            failure: observer.failure().cloned(),
        })
    }

    pub(super) fn report_facts(&self, ticket: Ticket, cx: &mut Context<'_>) {
        let observer = self.observer_status();
        let directory = cx.placement.directory_of(cx.shard);
        let shards = cx.placement.shards_of(directory).len() as u16;
        let reserved_bytes = self.applying.limits().reserved_disk_bytes(shards);
        let intake = self.partitions.storage().intake();
        let facts = ClusterFacts {
            disk: DiskFacts { directory, intake, reserved_bytes },
            shares: self.delivery.counts(),
            dead_letters: self.dead_letters.written(),
            findings: self.findings(cx),
            followers: self.followers(),
            autopilot: self.reporter.facts(cx),
            metadata_offset: observer.as_ref().map(|status| status.offset),
            controller: observer.and_then(|status| status.controller),
        };
        cx.reply(ticket, Reply::ClusterFacts(Box::new(facts)));
    }

    /// Runs at the end of every turn, before the partitions build their commit.
    pub(super) fn advance_observer(&mut self, cx: &mut Context<'_>) {
        if let (Some(observer), Some(publisher)) = (&mut self.observer, &self.publisher) {
            observer.advance(&mut self.partitions, publisher, cx);
        }
    }

    /// Runs at the end of every turn, after all machines that may ask for the controller.
    pub(super) fn advance_channel(&mut self, cx: &mut Context<'_>) {
        if let (Some(channel), Some(observer)) = (&mut self.channel, &self.observer) {
            channel.end_of_turn(observer, cx);
        }
    }

    /// Whether the observer or the channel has sent this request.
    pub(super) fn awaits_controller(&self, id: EffectId) -> bool {
        self.observer.as_ref().is_some_and(|observer| observer.awaits_peer(id))
            || self.channel.as_ref().is_some_and(|channel| channel.awaits_peer(id))
    }

    pub(super) fn on_controller_peer(
        &mut self,
        id: EffectId,
        result: Result<PeerResponse, PeerFailure>,
        cx: &mut Context<'_>,
    ) {
        let both = self.observer.as_mut().zip(self.channel.as_mut());
        let (observer, channel) = both.expect("a single node asks no controller");
        match observer.awaits_peer(id) {
            true => observer.on_peer(result, cx),
            false => channel.on_peer(id, result, observer, cx),
        }
    }
}
