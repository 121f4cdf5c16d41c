//! Log lines about the broker's registration.

use corelog_core::id::{TopicId, TopicPartition};
use corelog_core::io::notice::lifecycle::{FenceReason, LifecycleNotice, Return};
use corelog_core::metadata::Image;
use corelog_core::metadata::image::Address;

use crate::refusal::Refusal;
use crate::severity::Severity;

pub(super) fn words(image: &Image, notice: &LifecycleNotice) -> (Severity, Refusal) {
    let line = |severity, what: &str, remedy: &str| (severity, Refusal::new(what, remedy));
    match notice {
        LifecycleNotice::Registered(epoch, how) => {
            let what = format!("registered with the controller in broker epoch {}", epoch.0);
            line(Severity::Info, &what, returned(*how))
        }
        LifecycleNotice::SessionTaken(address) => (Severity::Warn, session_taken(address.as_ref())),
        LifecycleNotice::Unregistered => {
            let what = "the controller no longer knows this broker's epoch";
            line(Severity::Warn, what, "registering again")
        }
        LifecycleNotice::AsksForFencing(reason) => fencing(*reason),
        LifecycleNotice::Fenced => line(
            Severity::Warn,
            "the controller has fenced this broker, and moved its leaderships",
            "it asks to be unfenced; check the network to the controllers, and for long pauses of \
             this process",
        ),
        LifecycleNotice::Unfenced => line(
            Severity::Info,
            "this broker is unfenced",
            "it rejoins each ISR once it catches up",
        ),
        LifecycleNotice::LostContact(ms, last) => {
            let last = last.as_ref().map_or_else(String::new, |last| format!(" ({last})"));
            let what = format!("no controller has answered this broker for {ms} ms{last}");
            line(Severity::Warn, &what, "check the controllers and the network; it keeps trying")
        }
        LifecycleNotice::RegainedContact => {
            line(Severity::Info, "a controller answers again", "no action is needed")
        }
        LifecycleNotice::HandedOver => {
            line(Severity::Info, "this broker is fenced and leads no partition", "it stops now")
        }
        LifecycleNotice::NotHandedOver => line(
            Severity::Warn,
            "stopping without a controller's confirmation that the leaderships have moved",
            "they move when an active controller expires this broker's session",
        ),
        LifecycleNotice::Replacing(count) => line(
            Severity::Warn,
            &format!("{count} replicas were in a data directory that this broker no longer has"),
            "they start empty and fetch from their leaders; those without another replica are lost",
        ),
        LifecycleNotice::AwaitingLeaders(count, first, directory) => {
            (Severity::Error, awaiting_leaders(image, *count, *first, TopicId(directory.0)))
        }
        LifecycleNotice::NotAssigned(why) => line(
            Severity::Warn,
            &format!("the controller has not recorded the directories of replicas: {why}"),
            "trying again; the controller's log has the reason",
        ),
    }
}

fn session_taken(address: Option<&Address>) -> Refusal {
    let at = address.map_or_else(String::new, |at| format!(", at {at}"));
    Refusal::new(
        format!("the controller has a session for this node id{at}"),
        "waiting for it to expire, as it does if that process has ended",
    )
}

fn returned(how: Return) -> &'static str {
    match how {
        Return::Resumed => "it keeps its epoch",
        Return::Clean => "it has found no loss of records since its previous epoch",
        Return::Unclean => "as a new broker, or one that may have lost records",
    }
}

fn fencing(reason: FenceReason) -> (Severity, Refusal) {
    let (why, remedy) = match reason {
        FenceReason::HungDisk(shard) => (
            format!("a write of shard {} has taken longer than `disk.hang.timeout.ms`", shard.0),
            "see `dmesg` for the disk; the broker returns when the write completes",
        ),
        FenceReason::SilentShard(shard) => (
            format!("shard {} has not answered within `disk.hang.timeout.ms`", shard.0),
            "check the load on its core; the broker returns when the shard answers",
        ),
        FenceReason::FailedDisk => (
            "a data directory has failed".to_owned(),
            "see `dmesg` for the disk, repair or replace it, then restart the broker",
        ),
        FenceReason::FullDisk => (
            "a disk is full, and other brokers can lead all its partitions".to_owned(),
            "free space; the broker returns when it has room, or when a partition needs it",
        ),
    };
    (Severity::Error, Refusal::new(format!("this broker asks to be fenced: {why}"), remedy))
}

fn awaiting_leaders(image: &Image, count: usize, first: TopicPartition, id: TopicId) -> Refusal {
    let topic = image.topic_by_id(first.topic);
    let topic = topic.map_or_else(|| first.topic.to_string(), |topic| topic.name.to_string());
    Refusal::new(
        format!(
            "{count} replicas of the lost directory {id} stay offline until their partitions have \
             another leader, {topic}-{} among them",
            first.index.0
        ),
        format!(
            "start their other brokers, and if no leader is elected, run `corelog cluster elect \
             --unclean`; if no replica is left, `lost.log.dirs={id}` starts them \
             empty"
        ),
    )
}
