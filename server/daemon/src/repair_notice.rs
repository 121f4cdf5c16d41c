//! Log lines about repairs.

use corelog_core::id::TopicPartition;
use corelog_core::io::effect::Quarantine;
use corelog_core::io::notice::repair::{RepairNotice, after_skip};
use corelog_core::metadata::Image;

use crate::refusal::Refusal;
use crate::severity::Severity;

const CHECK_DISK: &str = "see `dmesg` and the disk's health, and replace the disk if this recurs";

pub(crate) fn words(
    image: &Image,
    partition: TopicPartition,
    notice: &RepairNotice,
) -> (Severity, Refusal) {
    let (topic, index) = (image.topic_by_id(partition.topic), partition.index.0);
    let topic = topic.map_or_else(|| partition.topic.to_string(), |topic| topic.name.to_string());
    let repaired = |how: String| (Severity::Warn, format!("is repaired: {how}"), CHECK_DISK.into());
    let (severity, what, remedy) = match notice {
        RepairNotice::Patched(segment, brokers, is_stored) => {
            let brokers = Vec::from_iter(brokers.iter().map(|id| id.0.to_string())).join(" and ");
            let sources = match (brokers.is_empty(), is_stored) {
                (true, true) => "remote storage".to_owned(),
                (false, true) => format!("broker {brokers} and of remote storage"),
                (_, false) => format!("broker {brokers}"),
            };
            repaired(format!("{segment} was rewritten with batches of {sources}"))
        }
        RepairNotice::Copied(until, broker) => repaired(format!(
            "its segments below offset {until} were replaced by those of broker {}",
            broker.0
        )),
        RepairNotice::Rebuilt => repaired("the rebuilt replica has caught up".to_owned()),
        RepairNotice::Skipped(segment, ranges) => {
            let ranges = ranges.iter().map(|one| format!("{} to {}", one.start, one.end.0 - 1));
            let (ranges, kept) = (Vec::from_iter(ranges), Quarantine::Segment(*segment));
            let first = after_skip(&topic).map(|what| format!("{what}; ")).unwrap_or_default();
            let kept = kept.directory();
            (
                Severity::Warn,
                format!("has dropped the damaged offsets {} on request", ranges.join(", ")),
                format!("{first}delete the old file in {kept} once you no longer need it"),
            )
        }
        RepairNotice::Blocked(obstacle) => (
            Severity::Error,
            format!("cannot be repaired yet: {obstacle}"),
            obstacle.remedy(&topic, index),
        ),
        RepairNotice::Unrepairable => (
            Severity::Error,
            "is offline on this broker: its damaged batches cannot be repaired".to_owned(),
            format!("leave its files in place, since it is rebuilt from its leader; {CHECK_DISK}"),
        ),
        RepairNotice::Rebuilding => (
            Severity::Warn,
            format!(
                "was offline and is fetched again from its leader. Its old files stay in {} until \
                 the new log has their records",
                Quarantine::Release(partition).directory()
            ),
            CHECK_DISK.to_owned(),
        ),
    };
    (severity, Refusal::new(format!("{topic}-{index} {what}"), remedy))
}
