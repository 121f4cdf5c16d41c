//! Requests to the active controller, with their retries, on shard 0 of a broker in a cluster.
//!
//! - `isr`: AlterPartition
//! - `producer_ids`: AllocateProducerIds, on the same connection
//! - `tiering`: commands for tiered storage, likewise
//! - `directories`: AssignReplicasToDirs
//! - `forwarding`: Envelope
//! - `link`: the request in flight of one of these, and its backoff

mod directories;
mod forwarding;
mod isr;
mod link;
mod producer_ids;
mod tiering;

use crate::channel::directories::Directories;
use crate::channel::forwarding::Forwarding;
use crate::channel::isr::IsrChanges;
use crate::channel::producer_ids::ProducerIds;
use crate::channel::tiering::TieringCommands;
use crate::id::{BrokerEpoch, EffectId, Instant, ShardId};
use crate::io::context::Context;
use crate::io::message::{Answer, METADATA_SHARD, Message, OwnerCall};
use crate::io::peer::{Envelope, IsrChange, PeerFailure, PeerResponse};
use crate::io::request::{AppendError, MetadataError};
use crate::io::setup::ShardSetup;
use crate::metadata::{Command, Outcome};
use crate::observer::Observer;

/// Everything that waits for the active controller.
#[derive(Debug)]
pub(crate) struct ControllerChannel {
    isr: IsrChanges,
    producer_ids: ProducerIds,
    tiering: TieringCommands,
    directories: Directories,
    forwarding: Forwarding,
    is_stopped: bool,
}

impl ControllerChannel {
    /// `None` on a single node, and on other shards than 0.
    pub(crate) fn new(setup: &ShardSetup) -> Option<ControllerChannel> {
        let settings = setup.limits.cluster.as_ref().filter(|_| setup.id == METADATA_SHARD)?;
        Some(ControllerChannel {
            isr: IsrChanges::new(settings),
            producer_ids: ProducerIds::new(settings),
            tiering: TieringCommands::new(settings),
            directories: Directories::new(settings),
            forwarding: Forwarding::new(settings),
            is_stopped: false,
        })
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let deadlines = [
            self.isr.link.backoff(),
            self.producer_ids.next_deadline(),
            self.tiering.next_deadline(),
            self.directories.link.backoff(),
            self.forwarding.next_deadline(),
        ];
        deadlines.into_iter().flatten().min().filter(|_| !self.is_stopped)
    }

    pub(crate) fn awaits_peer(&self, id: EffectId) -> bool {
        [
            &self.isr.link,
            &self.tiering.link,
            &self.producer_ids.link,
            &self.directories.link,
            &self.forwarding.link,
        ]
        .iter()
        .any(|link| link.awaits(id))
    }

    pub(crate) fn on_command(&mut self, call: OwnerCall, command: Command, cx: &mut Context<'_>) {
        match command {
            _ if self.is_stopped => answer(call, Err(TRY_AGAIN), cx),
            Command::AllocateProducerIds { count } => self.producer_ids.ask(call, count, cx),
            Command::AssignDirectories(wanted) if wanted.iter().all(|(_, to)| to.is_some()) => {
                let named = wanted.into_iter().filter_map(|(partition, to)| Some((partition, to?)));
                self.directories.ask(call, named, cx);
            }
            Command::Tiering(command) => self.tiering.ask(call, command, cx.now.instant),
            // Only the active controller writes the metadata log.
            _ => answer(call, Err(MetadataError::Unwritten(AppendError::NotLeader)), cx),
        }
    }

    pub(crate) fn on_forward(&mut self, call: OwnerCall, envelope: Envelope, cx: &mut Context<'_>) {
        self.forwarding.ask(call, envelope, cx);
        if self.is_stopped {
            self.forwarding.cancel(call, cx);
        }
    }

    pub(crate) fn on_alter_isr(&mut self, from: ShardId, changes: Vec<IsrChange>) {
        self.isr.propose(from, changes);
    }

    /// Answers a call whose caller has gone.
    pub(crate) fn on_cancel(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        self.directories.cancel(call, cx);
        self.producer_ids.cancel(call, cx);
        self.tiering.cancel(call, cx);
        self.forwarding.cancel(call, cx);
    }

    pub(crate) fn on_peer(
        &mut self,
        id: EffectId,
        response: Result<PeerResponse, PeerFailure>,
        observer: &mut Observer,
        cx: &mut Context<'_>,
    ) {
        if self.isr.link.awaits(id) {
            self.isr.on_response(response, observer, cx);
        } else if self.producer_ids.link.awaits(id) {
            self.producer_ids.on_response(response, observer, cx);
        } else if self.tiering.link.awaits(id) {
            self.tiering.on_response(response, observer, cx);
        } else if self.directories.link.awaits(id) {
            self.directories.on_response(response, observer, cx);
        } else {
            self.forwarding.on_response(response, observer, cx);
        }
    }

    /// Sends the requests that are due, and answers calls whose wait is over.
    pub(crate) fn end_of_turn(&mut self, observer: &Observer, cx: &mut Context<'_>) {
        if self.is_stopped {
            return;
        }
        self.forwarding.advance(observer, cx);
        self.producer_ids.expire(cx);
        self.tiering.expire(cx);
        let links = [&mut self.isr.link, &mut self.producer_ids.link, &mut self.directories.link];
        links.into_iter().for_each(|link| link.end_backoff(cx.now.instant));
        let controller = observer.active_controller();
        let Some(controller) = controller.filter(|_| cx.broker_epoch != BrokerEpoch::NONE) else {
            return;
        };
        self.directories.send(&controller, cx);
        // These three share a connection. Blocks of ids are rare, so they go first.
        if self.is_shared_link_free() {
            self.producer_ids.send(&controller, cx);
        }
        if self.is_shared_link_free() {
            self.isr.send(&controller, cx);
        }
        if self.is_shared_link_free() {
            self.tiering.send(&controller, cx);
        }
    }

    fn is_shared_link_free(&self) -> bool {
        let links = [&self.producer_ids.link, &self.isr.link, &self.tiering.link];
        !links.iter().any(|link| link.is_in_flight())
    }

    /// Sends nothing further, and answers the clients that wait.
    pub(crate) fn stop(&mut self, cx: &mut Context<'_>) {
        self.is_stopped = true;
        self.producer_ids.cancel_all(cx);
        self.tiering.cancel_all(cx);
        self.forwarding.cancel_all(cx);
    }
}

/// The error of a command that may succeed later.
const TRY_AGAIN: MetadataError = MetadataError::Unwritten(AppendError::Busy);

fn answer(call: OwnerCall, result: Result<Outcome, MetadataError>, cx: &mut Context<'_>) {
    cx.send(call.from, Message::Answer(call.id, Answer::Metadata(result)));
}
