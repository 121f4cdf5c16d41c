//! Log lines about the dead-letter topics of share groups.

use corelog_core::io::dead_letters::{DeadLetterFault, DeadLetterNotice};

use crate::refusal::Refusal;
use crate::severity::Severity;

pub(crate) fn words(notice: &DeadLetterNotice) -> (Severity, Refusal) {
    let DeadLetterNotice { group, topic, fault } = notice;
    let subject = format!("dead letters of share group {group:?} for topic {topic:?}");
    let line = |severity, found: &str, remedy: &str| {
        (severity, Refusal::new(format!("{subject} {found}"), remedy.to_owned()))
    };
    let dropped = |why: &str, remedy| line(Severity::Error, &format!("are dropped: {why}"), remedy);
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
            "their headers name the offsets; for large records raise the topic's \
             max.message.bytes; a topic that validates schemas gets no copies",
        ),
        DeadLetterFault::Missing => dropped(
            "the topic does not exist",
            "create it with errors.deadletterqueue.group.enable=true, or set \
             errors.deadletterqueue.auto.create.topics.enable",
        ),
        DeadLetterFault::InvalidName => dropped(
            "no topic can have this name",
            "correct the group's errors.deadletterqueue.topic.name",
        ),
        DeadLetterFault::WrongPrefix => dropped(
            "the name must begin with errors.deadletterqueue.topic.name.prefix, and not with __",
            "correct the group's errors.deadletterqueue.topic.name",
        ),
        DeadLetterFault::NotEnabled => dropped(
            "the topic does not allow them",
            "set errors.deadletterqueue.group.enable=true on the topic",
        ),
        DeadLetterFault::Refused => dropped(
            "the topic does not take them",
            "check its max.message.bytes; a compacted topic takes only copies of records with keys",
        ),
    }
}
