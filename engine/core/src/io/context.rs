//! What every part of a shard has at hand while it takes in an event: the time, and where to put
//! what it wants done.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::id::{BrokerEpoch, CallId, EffectId, Now, ShardId, Ticket, TopicPartition};
use crate::io::effect::{Effects, FileAction, FileEffect, Notice};
use crate::io::gates::{Caller, Gates, HeldCall};
use crate::io::handover::{HandoverMessage, HandoverStep};
use crate::io::loan::ToLender;
use crate::io::message::{METADATA_SHARD, Message};
use crate::io::peer::{Channel, PeerRequest, SendToPeer};
use crate::io::remote::StoreRequest;
use crate::io::request::Reply;
use crate::metadata::Command;
use crate::metadata::image::Address;
use crate::placement::Placement;
use crate::remote::store::Operation;

/// One step's surroundings.
#[derive(Debug)]
pub(crate) struct Context<'a> {
    /// Whose it is.
    pub(crate) shard: ShardId,
    /// Where partitions are, as far as this shard knows.
    pub(crate) placement: Arc<Placement>,
    /// Whether the broker has yet to register this start.
    pub(crate) is_fenced: bool,
    /// The epoch of this start's registration, once it is not fenced.
    pub(crate) broker_epoch: BrokerEpoch,
    /// Both clocks.
    pub(crate) now: Now,
    /// What is wanted so far.
    pub(crate) fx: &'a mut Effects,
    /// Messages of the shard to itself, taken in when the event that caused them has been.
    pub(crate) own: VecDeque<Message>,
    /// The calls that wait for handovers.
    pub(crate) gates: Gates,
    /// The names that were given last.
    pub(crate) names: Names,
}

/// The last names that a shard has given.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Names {
    effect: u64,
    call: u64,
}

impl Context<'_> {
    /// A name that no effect has had.
    pub(crate) fn next_effect(&mut self) -> EffectId {
        self.names.effect += 1;
        EffectId(self.names.effect)
    }

    /// A name that no call of this shard has had.
    pub(crate) fn next_call(&mut self) -> CallId {
        self.names.call += 1;
        CallId(self.names.call)
    }

    /// Sends a message; one to this shard itself comes behind what it is taking in.
    pub(crate) fn send(&mut self, to: ShardId, message: Message) {
        match to == self.shard {
            true => self.own.push_back(message),
            false => self.fx.messages.push((to, message)),
        }
    }

    /// The shard that gets the requests for a partition: its owner, as far as this one knows.
    pub(crate) fn route(&self, partition: TopicPartition) -> ShardId {
        self.placement.owner(partition)
    }

    /// Sends a call that takes no credit to the owner of its one partition, now or after a
    /// handover.
    pub(crate) fn call_owner(&mut self, partition: TopicPartition, id: CallId, message: Message) {
        if self.gates.has(partition) {
            let call = HeldCall { caller: Caller::Machine, id, message };
            return self.gates.hold(partition, call, self.now.instant);
        }
        self.send(self.route(partition), message);
    }

    /// Sends a step of a handover, which waits until the receiver has this shard's metadata.
    pub(crate) fn send_handover(
        &mut self,
        to: ShardId,
        partition: TopicPartition,
        step: HandoverStep,
    ) {
        let version = self.placement.image().version();
        self.send(to, Message::Handover(HandoverMessage::Step { partition, version, step }));
    }

    /// Sends a command to the controller, which answers `call` with [`Answer::Metadata`].
    ///
    /// [`Answer::Metadata`]: crate::io::message::Answer::Metadata
    pub(crate) fn send_command(&mut self, call: CallId, command: Command) {
        self.send(METADATA_SHARD, Message::Command(call, command));
    }

    pub(crate) fn send_to_lender(&mut self, message: ToLender) {
        self.send(METADATA_SHARD, Message::ToLender(message));
    }

    /// Sends a request to a broker or controller. Returns the id of its [`Event::Peer`].
    ///
    /// [`Event::Peer`]: crate::io::event::Event::Peer
    pub(crate) fn send_to_peer(
        &mut self,
        channel: Channel,
        address: Address,
        timeout_ms: u64,
        request: PeerRequest,
    ) -> EffectId {
        let id = self.next_effect();
        self.fx.peers.push(SendToPeer { id, channel, address, timeout_ms, request });
        id
    }

    /// Sends a request to the object store. Returns the id of its [`Event::Stored`].
    ///
    /// [`Event::Stored`]: crate::io::event::Event::Stored
    pub(crate) fn store(&mut self, operation: Operation) -> EffectId {
        let id = self.next_effect();
        self.fx.remote.push(StoreRequest { id, operation });
        id
    }

    pub(crate) fn file(&mut self, id: EffectId, action: FileAction) {
        self.fx.files.push(FileEffect { id, action });
    }

    pub(crate) fn reply(&mut self, ticket: Ticket, reply: Reply) {
        self.fx.replies.push((ticket, reply));
    }

    pub(crate) fn notice(&mut self, notice: Notice) {
        self.fx.notices.push(notice);
    }
}

#[cfg(test)]
impl<'a> Context<'a> {
    /// The surroundings of a registered shard at the time 0.
    pub(crate) fn of(setup: &crate::io::setup::ShardSetup, fx: &'a mut Effects) -> Context<'a> {
        Context {
            shard: setup.id,
            placement: Arc::new(setup.placement()),
            is_fenced: false,
            broker_epoch: BrokerEpoch(1),
            now: Now::default(),
            fx,
            own: VecDeque::new(),
            gates: Gates::default(),
            names: Names::default(),
        }
    }
}
