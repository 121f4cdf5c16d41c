//! Log lines about tiered storage and backups.

use corelog_core::id::TopicPartition;
use corelog_core::io::notice::remote::{RemoteNotice, Stall};
use corelog_core::metadata::Image;

use crate::refusal::Refusal;
use crate::severity::Severity;

pub(crate) fn words(
    image: &Image,
    partition: TopicPartition,
    notice: &RemoteNotice,
) -> (Severity, Refusal) {
    let (topic, index) = (image.topic_by_id(partition.topic), partition.index.0);
    let topic = topic.map_or_else(|| partition.topic.to_string(), |topic| topic.name.to_string());
    let (severity, what, remedy) = match notice {
        RemoteNotice::Stalled(stall) => (
            if matches!(stall, Stall::Store(..)) { Severity::Warn } else { Severity::Error },
            format!("cannot use remote storage: {stall}"),
            stall.remedy(&topic, index),
        ),
        RemoteNotice::ReadFailed(stall) => (
            if matches!(stall, Stall::Store(..)) { Severity::Warn } else { Severity::Error },
            format!("cannot read remote records: {stall}"),
            stall.remedy(&topic, index),
        ),
        RemoteNotice::Resumed => {
            (Severity::Info, "uses remote storage again".to_owned(), "nothing to do".to_owned())
        }
        RemoteNotice::Restarted(offset) => (
            Severity::Warn,
            format!("continues at offset {offset}, where its records in remote storage end"),
            "local records that differed, if any, are in truncated/".to_owned(),
        ),
    };
    (severity, Refusal::new(format!("partition {topic}-{index} {what}"), remedy))
}
