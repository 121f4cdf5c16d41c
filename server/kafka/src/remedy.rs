//! What to do about an error, for codes with which that is the same whatever the cause.

use corelog_wire::error_code::ErrorCode as Code;

/// Adds it to a message, unless that has one of its own, behind a semicolon.
pub(super) fn add(code: Code, message: &mut String) {
    if let Some(remedy) = of(code).filter(|_| !message.contains("; ")) {
        message.extend([if message.ends_with('.') { " " } else { ". " }, remedy]);
    }
}

fn of(code: Code) -> Option<&'static str> {
    Some(match code {
        Code::UnknownServerError | Code::KafkaStorageError => "See the broker's log.",
        Code::UnknownTopicOrPartition | Code::UnknownTopicId => "List the topics that there are.",
        Code::TopicAlreadyExists => "Use it, or choose another name.",
        Code::TopicDeletionDisabled => "Have the operator switch it on.",
        Code::NotLeaderOrFollower => "Refresh the metadata, and retry.",
        Code::NotCoordinator => "Find the coordinator anew, and retry.",
        Code::CoordinatorNotAvailable
        | Code::CoordinatorLoadInProgress
        | Code::ConcurrentTransactions => "Retry after a pause.",
        Code::MessageTooLarge | Code::RecordListTooLarge => "Send less, or raise the limit.",
        Code::CorruptMessage => "Send it again, and check client and network if this lasts.",
        Code::InvalidRecord => "Correct what the producer sends: a retry will not help.",
        Code::InvalidTimestamp => "Check the producer's clock, or widen the topic's bounds.",
        Code::UnsupportedCompressionType => "Choose another compression.type.",
        Code::OutOfOrderSequenceNumber => "Send that one first, or begin a new epoch.",
        Code::InvalidProducerEpoch | Code::ProducerFenced | Code::InvalidProducerIdMapping => {
            "Close this producer, and begin with a new one."
        }
        Code::InvalidTxnState | Code::TransactionAbortable => "Abort, and begin a new transaction.",
        Code::InvalidGroupId => "Set group.id.",
        Code::UnknownMemberId | Code::StaleMemberEpoch => "Join the group again.",
        Code::FencedInstanceId | Code::UnreleasedInstanceId => {
            "Give each consumer its own group.instance.id."
        }
        Code::GroupMaxSizeReached => "Run fewer members, or raise the limit.",
        Code::InvalidRegularExpression => "Write it in the syntax of RE2.",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_has_one_remedy() {
        for (cause, expected) in [
            ("It failed.", "It failed. See the broker's log."),
            ("it failed", "it failed. See the broker's log."),
            ("It is full; make room.", "It is full; make room."),
        ] {
            let mut message = cause.to_owned();
            add(Code::KafkaStorageError, &mut message);
            assert_eq!(message, expected);
        }
    }
}
