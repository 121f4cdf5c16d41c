//! Log lines about groups and transactions across brokers.

use corelog_core::io::notice::coordinator::{CoordinatorNotice, PeerTask};
use corelog_core::metadata::Image;

use super::rights;
use crate::refusal::Refusal;
use crate::severity::Severity;

pub(super) fn words(image: &Image, notice: &CoordinatorNotice) -> (Severity, Refusal) {
    let refusal = match notice {
        CoordinatorNotice::PeerFailed(broker, task, failure) => {
            let task = match task {
                PeerTask::DeadLetters => "send dead letters to",
                PeerTask::Markers => "send transaction markers to",
                PeerTask::ShareState => "reach the share coordinators on",
                PeerTask::Verification => "verify transactions with their coordinator on",
            };
            let remedy = "this is retried; if it lasts, check that the broker runs and that its \
                          inter-broker listener is reachable from here";
            Refusal::new(
                format!("cannot {task} broker {}: {failure}", broker.0),
                rights::remedy(failure, remedy),
            )
        }
        CoordinatorNotice::WriteTimedOut(partition, ms) => {
            let topic = image.topic_by_id(partition.topic).map_or("?", |topic| &topic.name);
            Refusal::new(
                format!(
                    "a coordinator's write to {topic}-{} has not reached all in-sync replicas in \
                     {ms} ms (offsets.commit.timeout.ms)",
                    partition.index.0
                ),
                "clients retry; check the partition's followers with `corelog topic describe`",
            )
        }
    };
    (Severity::Warn, refusal)
}
