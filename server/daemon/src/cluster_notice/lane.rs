//! Log lines about followers.

use std::ops::Range;

use corelog_core::id::{Offset, TopicPartition};
use corelog_core::io::event::Failure;
use corelog_core::io::notice::lane::{
    FollowerEvent, FollowerFault, LINK_REMEDY, LaneNotice, NEW_LINK_REMEDY,
};
use corelog_core::io::peer::{PeerError, PeerFailure};
use corelog_core::io::request::AppendError;
use corelog_core::metadata::Image;

use super::rights;
use crate::refusal::Refusal;
use crate::severity::Severity;

pub(super) fn words(image: &Image, notice: &LaneNotice) -> (Severity, Refusal) {
    let (severity, what, remedy) = match notice {
        LaneNotice::Follower(partition, leader, event) => {
            let (severity, what, remedy) = follower(event);
            let (name, leader) = (name(image, *partition), leader.0);
            (severity, format!("{name}, led by broker {leader}, {what}"), remedy)
        }
        LaneNotice::Kept(partition, offsets) => kept(&name(image, *partition), offsets),
        LaneNotice::KeptUnreplicated(partition, offsets) => {
            kept_unreplicated(&name(image, *partition), offsets)
        }
        LaneNotice::SetAside(partition, offsets) => set_aside(&name(image, *partition), offsets),
        LaneNotice::NotKept(partition, failure) => not_kept(&name(image, *partition), *failure),
        LaneNotice::Unreachable(leader, address, failure) => (
            Severity::Warn,
            format!("fetches from broker {} at {address} fail: {failure}", leader.0),
            rights::remedy(
                failure,
                "they are retried. If it is up, check its advertised.listeners and the network",
            ),
        ),
        LaneNotice::LinkBroken(peer, address, failure) => (
            Severity::Warn,
            format!("cannot fetch from unfenced broker {} at {address}: {failure}", peer.0),
            rights::remedy(failure, NEW_LINK_REMEDY),
        ),
        LaneNotice::LinkStaysBroken(peer, address, failure) => (
            Severity::Warn,
            format!("still cannot fetch from unfenced broker {} at {address}: {failure}", peer.0),
            rights::remedy(failure, LINK_REMEDY),
        ),
        LaneNotice::NoAddress(leader, listener) => (
            Severity::Error,
            format!("broker {} leads partitions and has no listener {listener}", leader.0),
            "set the same inter.broker.listener.name on all brokers",
        ),
        LaneNotice::Reachable(leader) => (
            Severity::Info,
            format!("fetches from broker {} succeed again", leader.0),
            "no action is needed",
        ),
        LaneNotice::Suppressed(count) => (
            Severity::Info,
            format!("{count} more messages about followers in the last minute were not logged"),
            "the metrics count truncations and failed partitions",
        ),
    };
    (severity, Refusal::new(what, remedy))
}

fn name(image: &Image, partition: TopicPartition) -> String {
    match image.topic_by_id(partition.topic) {
        Some(topic) => format!("{}-{}", topic.name, partition.index.0),
        None => format!("{partition:?}"),
    }
}

fn kept(name: &str, offsets: &Range<Offset>) -> (Severity, String, &'static str) {
    let (first, last) = (offsets.start, offsets.end.plus(-1));
    (
        Severity::Error,
        format!("the leader of {name} lacks the committed offsets {first} to {last}"),
        "this follower has kept them in truncated/ of its data directory, and truncates below its \
         high watermark; `corelog cluster status` fails until you remove those files",
    )
}

fn kept_unreplicated(name: &str, offsets: &Range<Offset>) -> (Severity, String, &'static str) {
    let (first, last) = (offsets.start, offsets.end.plus(-1));
    (
        Severity::Warn,
        format!(
            "the new leader of {name} lacks offsets {first} to {last}, which may be acknowledged"
        ),
        "this replica keeps them in truncated/ of its data directory for up to 7 days; read \
         them with `corelog log dump`, and use acks=all for records that must survive a failover",
    )
}

fn set_aside(name: &str, offsets: &Range<Offset>) -> (Severity, String, &'static str) {
    let (first, last) = (offsets.start, offsets.end.plus(-1));
    (
        Severity::Warn,
        format!("offsets {first} to {last} of {name} are set aside for a mirror's records"),
        "they are in truncated/ of the data directory; `corelog cluster status` fails until you \
         remove those files",
    )
}

fn not_kept(name: &str, failure: Failure) -> (Severity, String, &'static str) {
    (
        Severity::Error,
        format!(
            "the leader of {name} lacks acknowledged records that cannot be kept ({failure:?})"
        ),
        "free space or fix the disk; until then this follower keeps its log and does not replicate",
    )
}

fn follower(event: &FollowerEvent) -> (Severity, String, &'static str) {
    match event {
        FollowerEvent::Truncated { from, to, high_watermark } if to < high_watermark => (
            Severity::Warn,
            format!(
                "was truncated from offset {from} to {to}, below its high watermark \
                 {high_watermark}"
            ),
            "committed records are lost: check the controller's log for an unclean election",
        ),
        FollowerEvent::Truncated { from, to, .. } => (
            Severity::Info,
            format!("was truncated from offset {from} to {to} to match the leader's log"),
            "this is usual after a change of leader",
        ),
        FollowerEvent::Restarted { from, at } => (
            Severity::Info,
            format!(
                "has log end offset {from}, below the leader's local log, and restarts at {at}"
            ),
            "its log was dropped and is fetched from there",
        ),
        FollowerEvent::Rebuilding { from } => (
            Severity::Warn,
            format!(
                "ends at offset {from}, and the leader has since removed tombstones, markers or \
                 records that are damaged here"
            ),
            "its log was set aside and is copied again, so that deleted records do not return",
        ),
        FollowerEvent::Retrying(fault) => {
            let (why, remedy) = explain(fault);
            (Severity::Warn, format!("is not replicated and retries: {why}"), remedy)
        }
        FollowerEvent::Failed(fault) => {
            let (why, remedy) = explain(fault);
            let what = format!("is not replicated until its leader epoch changes: {why}");
            (Severity::Error, what, remedy)
        }
    }
}

fn explain(fault: &FollowerFault) -> (String, &'static str) {
    const INSPECT: &str =
        "inspect the leader's segment with kafka-dump-log, or elect another leader";
    match fault {
        FollowerFault::Refused(PeerError::OffsetMovedToTieredStorage) => (
            "its next records are in Kafka's tiered storage, which Corelog cannot read".to_owned(),
            "reassign the replica to an Apache Kafka broker",
        ),
        FollowerFault::Refused(error) => (
            format!("the leader responds with {}", PeerFailure::Refused(*error)),
            rights::remedy(&PeerFailure::Refused(*error), "see the leader's log for the cause"),
        ),
        FollowerFault::Malformed(offset, error) => {
            (format!("the leader sends no valid batch at offset {offset}: {error}"), INSPECT)
        }
        FollowerFault::Damaged(offset) => {
            (format!("the leader's batch at offset {offset} does not match its CRC"), INSPECT)
        }
        FollowerFault::Misplaced { end, base, last, epoch } => (
            format!(
                "the leader's batch of offsets {base} to {last} and epoch {} cannot follow log end \
                 offset {end}",
                epoch.0
            ),
            INSPECT,
        ),
        FollowerFault::Rejected(end) => (
            format!("the leader rejects log end offset {end} and names no offset to truncate to"),
            "see the leader's log for the cause",
        ),
        FollowerFault::Unappended(AppendError::TooLarge { max }) => (
            format!("a batch has more than the {max} bytes that fit into a journal file"),
            "lower journal.direct.bytes, and restart the broker",
        ),
        FollowerFault::Unappended(error) => (
            format!("its log refuses a batch: {error:?}"),
            "see the earlier messages of this broker",
        ),
        FollowerFault::NoRestartState(stall) => (
            format!("its next records are only in the object store, and {stall}"),
            "see `corelog cluster status` for the remedy",
        ),
        FollowerFault::Untruncated(_) => (
            "its segments cannot be read for a truncation".to_owned(),
            "check the disk; the truncation is retried once the segments are repaired",
        ),
    }
}

#[cfg(test)]
mod tests {
    use corelog_core::metadata::record::BrokerId;

    use super::*;

    #[test]
    fn a_truncation_names_its_offsets_and_warns_below_the_high_watermark() {
        for (high_watermark, severity) in [(5, Severity::Info), (6, Severity::Warn)] {
            let (from, to, high_watermark) = (Offset(9), Offset(5), Offset(high_watermark));
            let event = FollowerEvent::Truncated { from, to, high_watermark };
            let notice = LaneNotice::Follower(TopicPartition::default(), BrokerId(2), event);
            let (found, line) = words(&Image::default(), &notice);
            assert_eq!(found, severity);
            assert!(line.what.contains("broker 2, was truncated from offset 9 to 5"), "{line}");
        }
    }
}
