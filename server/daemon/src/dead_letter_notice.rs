//! Log lines about the dead-letter topics of share groups, and about jobs that get no letter.

use corelog_core::io::dead_letters::{DeadLetterFault, DeadLetterNotice};
use corelog_core::metadata::Image;
use corelog_core::share::ShareKey;
use corelog_core::share::partition::{DiscardCause, Discarded};

use crate::refusal::Refusal;
use crate::severity::Severity;

pub(crate) fn words(notice: &DeadLetterNotice) -> (Severity, Refusal) {
    let DeadLetterNotice { group, topic, fault } = notice;
    let subject = format!("dead letters of share group {group:?} for topic {topic:?}");
    let line = |severity, found: &str, remedy: &str| {
        (severity, Refusal::new(format!("{subject} {found}"), remedy.to_owned()))
    };
    match fault {
        DeadLetterFault::ToBeCreated => line(
            Severity::Info,
            "wait until the broker has created the topic",
            "if this line repeats, create it with errors.deadletterqueue.group.enable=true",
        ),
        DeadLetterFault::Delayed(why) => line(
            Severity::Warn,
            &format!("cannot be written: {why}"),
            "this is retried; if it lasts, check the topic's replicas, and that brokers have the \
             right to write to it",
        ),
        DeadLetterFault::NotCopied => line(
            Severity::Warn,
            "lack the keys and values of records that are too large, deleted or unreadable",
            "redrive them before retention deletes their records; for large records unset the \
             topic's max.message.bytes; a topic that validates schemas gets no copies",
        ),
        DeadLetterFault::Missing
        | DeadLetterFault::InvalidName
        | DeadLetterFault::WrongPrefix(_)
        | DeadLetterFault::NotEnabled
        | DeadLetterFault::Refused => {
            let (why, remedy) = fault.misconfiguration().expect("these faults are of configs");
            line(Severity::Error, &format!("cannot be written, so their jobs wait: {why}"), remedy)
        }
    }
}

pub(crate) fn discarded(image: &Image, key: &ShareKey, sum: &Discarded) -> (Severity, Refusal) {
    const KEEP: &str = "to keep such jobs, set the group's errors.deadletterqueue.topic.name";
    let (ShareKey { group, partition }, Discarded { cause, count, first, last }) = (key, sum);
    let topic = image.topic_by_id(partition.topic).map_or("?", |topic| &topic.name);
    let (jobs, offsets) = match count {
        1 => ("1 job".to_owned(), format!("at offset {first}")),
        _ => (format!("{count} jobs"), format!("from offset {first} to {last}")),
    };
    let (why, remedy) = match cause {
        DiscardCause::Rejected => ("rejected by a worker", KEEP),
        DiscardCause::Exhausted => ("not accepted within share.delivery.count.limit", KEEP),
        DiscardCause::Deleted => (
            "deleted from the topic while unfinished",
            "unless they were deleted on purpose, raise the topic's retention or add workers; \
             delete a group that is not used",
        ),
    };
    let found = format!(
        "share group {group:?} has discarded {jobs} of {topic}-{}, {offsets}: {why}",
        partition.index.0
    );
    (Severity::Warn, Refusal::new(found, remedy))
}
