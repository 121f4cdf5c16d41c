//! What an event is about, for whoever watches how long it takes.

use std::fmt;

use crate::id::{EffectId, TopicPartition};
use crate::io::event::Event;
use crate::io::message::{Answer, Call, Message};
use crate::io::request::Request;
use crate::log::Log;
use crate::shard::Shard;

/// The kind of an event, and the partition, or the first of them, that it is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Label {
    /// The kind.
    pub kind: &'static str,
    /// The partition, if there is one.
    pub partition: Option<TopicPartition>,
}

impl Label {
    fn of(kind: &'static str) -> Label {
        Label { kind, partition: None }
    }

    fn at(kind: &'static str, partition: Option<TopicPartition>) -> Label {
        Label { kind, partition }
    }
}

impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind)?;
        match self.partition {
            Some(TopicPartition { topic, index }) => write!(f, " (topic {topic}, {})", index.0),
            None => Ok(()),
        }
    }
}

impl Shard {
    /// What an event is that is yet to come.
    #[must_use]
    pub fn label(&self, event: &Event) -> Label {
        match event {
            _ if self.repairs.awaits(event) => Label::of("a step of a repair"),
            _ if self.tierer.awaits(event) => Label::of("a step of tiering"),
            _ if self.partitions.awaits_remote(event) => Label::of("a remote read"),
            Event::Request(_, request) => request.label(),
            Event::Message(_, message) => message.label(),
            Event::Done(id, _) | Event::Finished(id, _) => self.label_of_effect(*id),
            Event::Peer(..) => Label::of("a peer's response"),
            Event::Stored(..) => Label::of("the store's response"),
            Event::Cancel(_) => Label::of("a cancelled request"),
            Event::Expire(_) => Label::of("a produce that has timed out"),
            Event::DiskFree(_) | Event::FileSystem(_) => Label::of("the disk's free space"),
            Event::Spare(_) | Event::Recycled(_) => Label::of("a spare file"),
            Event::MemoryFree(_) => Label::of("the machine's free memory"),
            Event::Usage(_) => Label::of("the shard's load"),
            Event::Tick => Label::of(self.due()),
            Event::Leave(_) | Event::Stop(_) => Label::of("a stop"),
        }
    }

    fn label_of_effect(&self, id: EffectId) -> Label {
        if self.controller.as_ref().is_some_and(|controller| controller.awaits(id)) {
            return Label::of("decided metadata");
        }
        if self.observer.as_ref().is_some_and(|observer| observer.awaits_effect(id)) {
            return Label::of("fetched metadata");
        }
        if self.delivery.awaits_file(id) {
            return Label::of("stored bytes for a share fetch");
        }
        if self.scrubber.awaits(id) {
            return Label::of("stored bytes to verify");
        }
        let coordinators = || self.groups.label(id).or_else(|| self.transactions.label(id));
        let coordinators = || coordinators().or_else(|| self.share_states.label(id));
        let coordinators = || coordinators().map(|(kind, slot)| (kind, Some(slot)));
        let (kind, slot) =
            self.partitions.label(id).or_else(coordinators).unwrap_or(("nothing", None));
        let log = slot.and_then(|slot| self.partitions.storage().log(slot).ok());
        Label::at(kind, log.map(Log::partition))
    }

    /// What a tick is for, if it is for work that was left.
    fn due(&self) -> &'static str {
        match self.applying.next_deadline() {
            Some(_) => "a piece of changed metadata",
            None => self.partitions.due().unwrap_or("time"),
        }
    }
}

impl Request {
    fn label(&self) -> Label {
        match self {
            Request::Produce(parts) => {
                Label::at("a produce request", parts.first().map(|part| part.partition))
            }
            Request::Fetch(fetch) => {
                Label::at("a fetch request", fetch.parts.first().map(|part| part.partition))
            }
            Request::Lookup(parts) => {
                Label::at("a request for offsets", parts.first().map(|part| part.partition))
            }
            Request::Delete(delete) => {
                Label::at("a deletion of records", delete.parts.first().map(|part| part.partition))
            }
            Request::Describe(parts) => Label::at("a description", parts.first().copied()),
            Request::Producers(partition) => Label::at("a list of producers", Some(*partition)),
            Request::Verify(verify) => Label::at("a verification", Some(verify.partition)),
            Request::Move(_) => Label::of("a request to move partitions"),
            Request::Survey(_) | Request::ClusterFacts => Label::of("a survey of logs"),
            Request::HighWatermarks(..) => Label::of("a request for high watermarks"),
            Request::Directories => Label::of("a list of directories"),
            Request::Metadata(_) => Label::of("a command to the metadata"),
            Request::Forward(_) => Label::of("a forwarded request"),
            Request::Share(call) => Label::at("a share request", call.partitions.first().copied()),
            Request::Group(call) => Label::at(call.request.kind(), Some(call.partition)),
            Request::Transaction(call) => Label::at(call.request.kind(), Some(call.partition)),
            Request::ShareCoordinator(call) => Label::at(call.request.kind(), Some(call.partition)),
            Request::ShareState(request) => Label::of(request.kind()),
        }
    }
}

impl Message {
    fn label(&self) -> Label {
        match self {
            Message::Call(_, Call::Append(parts)) => {
                Label::at("an append", parts.first().map(|part| part.partition))
            }
            Message::Call(_, Call::Read { parts, .. }) => {
                Label::at("a read", parts.first().map(|part| part.partition))
            }
            Message::Call(_, Call::Lookup(parts)) => {
                Label::at("a lookup", parts.first().map(|part| part.partition))
            }
            Message::Call(_, Call::Delete(parts)) => {
                Label::at("a deletion of records", parts.first().map(|part| part.partition))
            }
            Message::Call(_, Call::Describe(parts)) => {
                Label::at("a description", parts.first().copied())
            }
            Message::Call(_, Call::Producers(partition)) => {
                Label::at("a list of producers", Some(*partition))
            }
            Message::Call(_, Call::Verify(one)) => Label::at("a verification", Some(one.partition)),
            Message::Call(_, Call::Move(_)) => Label::of("a request to move partitions"),
            Message::Move(partition, _) => Label::at("a step of a move", Some(*partition)),
            Message::MoveDone(_) | Message::MoveCommit(_) => Label::of("a step of a move"),
            Message::Handover(_) | Message::ShareHandover(_) => Label::of("a step of a handover"),
            Message::Gate(_) => Label::of("the gates of handovers"),
            Message::Answer(_, answer) => Label::of(answer.kind()),
            Message::ToLender(_) | Message::FromLender(_) => Label::of("a loan of the key buffer"),
            Message::LeaderThrottle(_) => Label::of("the leaders' throttle"),
            Message::FollowerPresent(_) => Label::of("a follower's presence"),
            Message::Returned(..) => Label::of("a batch that is to be retried"),
            Message::Wake(_) => Label::of("a fetch that is woken"),
            Message::Cancel(_) => Label::of("a call that nobody waits for"),
            Message::Publish(..) => Label::of("changed metadata"),
            Message::Applied(_) => Label::of("metadata taken in"),
            Message::Registered(_) => Label::of("the broker's registration"),
            Message::DirectoryOffline => Label::of("a directory that is offline"),
            Message::ShardOffline => Label::of("a shard that is offline"),
            Message::Disk(_) => Label::of("another shard's room on the disk"),
            Message::FollowerThrottle(_) | Message::FollowerPace(_) => Label::of("copy limits"),
            Message::Uploaded(_) => Label::of("the copy rate"),
            Message::Balance(_) | Message::DiskBalance(_) => Label::of("the balance of the shards"),
            Message::Report(_) => Label::of("the report to the autopilot"),
            Message::Weigh => Label::of("the largest topics"),
            Message::Weighed(_) => Label::of("another shard's largest topics"),
            Message::Command(..) => Label::of("a command to the metadata"),
            Message::Forward(..) => Label::of("a forwarded request"),
            Message::AlterIsr(_) | Message::IsrAltered(_) => Label::of("ISR changes"),
            Message::DeclineLeadership(..) | Message::LeaderOverdue(..) => Label::of("fitness"),
            Message::Download(_) => Label::of("remote reads"),
            Message::Lifecycle(_) => Label::of("the broker's membership"),
            Message::Share(_, call) => Label::at("a share call", call.partitions.first().copied()),
            Message::DeadLetters(_, all) => Label::at("dead letters", Some(all.key.partition)),
            Message::Group(_, call) => Label::at(call.request.kind(), Some(call.partition)),
            Message::Transaction(_, call) => Label::at(call.request.kind(), Some(call.partition)),
            Message::ShareCoordinator(_, call) => Label::of(call.request.kind()),
            Message::Persist(_, request) => Label::of(request.kind()),
        }
    }
}

impl Answer {
    fn kind(&self) -> &'static str {
        match self {
            Answer::Append(_) => "an append's answer",
            Answer::Read(_) => "a read's answer",
            Answer::Lookup(_) => "a lookup's answer",
            Answer::Delete(_) => "a deletion's answer",
            Answer::Describe(_) => "a description's answer",
            Answer::Move(_) => "a move's answer",
            Answer::Producers(_) => "the producers of a partition",
            Answer::Metadata(_) | Answer::Forward(_) => "a command's answer",
            Answer::Group(_) | Answer::Transaction(_) => "a coordinator's answer",
            Answer::ShareState(_) => "a share coordinator's answer",
            Answer::Share(_) => "a share call's answer",
            Answer::DeadLetters(_) => "the result of dead letters",
            Answer::Verify(_) => "a verification's answer",
        }
    }
}
