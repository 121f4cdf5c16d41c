//! Who may use `disk.reserve.bytes` while producers are refused. Each kind of work leaves a part of
//! the reserve to the kinds that matter more for draining the disk.

use crate::id::TopicPartition;
use crate::metadata::Image;
use crate::share::settings::DEAD_LETTER_TOPIC_CONFIG;
use crate::storage::Share;

/// A kind of work that takes disk space, the least urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Claim {
    /// A client's batch.
    Producer,
    /// A follower outside the ISR, which may have a whole log to copy.
    CatchUp,
    /// An in-sync follower. A marker comes only after the batches that its leader has accepted.
    Follower,
    /// Any batch for a dead-letter topic: other brokers send their letters as producers do.
    DeadLetter,
    /// A follower of a dead-letter topic, or one that catches up with an internal topic.
    UrgentFollower,
    /// The new files of a compaction or a repair.
    Rewrite,
    /// An in-sync follower's copy of a coordinator's batch, which no leader refuses either.
    Coordinator,
}

impl Claim {
    /// The claim of a partition's batches that are charged to `share`, other than markers.
    pub(crate) fn of(partition: TopicPartition, share: Share, image: &Image) -> Claim {
        let topic = image.topic_by_id(partition.topic);
        let is_internal = topic.is_some_and(|topic| topic.is_internal());
        let switch = topic.and_then(|topic| topic.configs.get(DEAD_LETTER_TOPIC_CONFIG));
        let has_letters = switch.is_some_and(|switch| switch.trim().eq_ignore_ascii_case("true"));
        match share {
            Share::Leaders if has_letters => Claim::DeadLetter,
            Share::Leaders => Claim::Producer,
            Share::InSync if is_internal => Claim::Coordinator,
            _ if is_internal || has_letters => Claim::UrgentFollower,
            Share::InSync => Claim::Follower,
            Share::CatchUp => Claim::CatchUp,
        }
    }

    /// The bytes that the work leaves free.
    pub(super) fn floor(self, reserve: u64) -> u64 {
        let eighths = match self {
            Claim::Producer => return u64::MAX,
            Claim::CatchUp => 7,
            Claim::Follower => 5,
            Claim::DeadLetter => 3,
            Claim::UrgentFollower => 2,
            Claim::Rewrite => 1,
            Claim::Coordinator => 0,
        };
        reserve / 8 * eighths
    }
}
