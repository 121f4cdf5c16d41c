//! Tells a scheduler whether its progress may have come from a mirror or a backup, and how far it
//! can trust that progress.
//!
//! No scheduler runs while a mirror or a restore writes the topic. Each of them either creates the
//! topic with a new id, or changes [`ADOPTED`] or [`FAILOVERS`].

use crate::id::PartitionIndex;
use crate::metadata::image::Topic;
use crate::mirror::{ADOPTED, FAILOVERS, SEALED, Seal};

/// What becomes of a progress that was written under another [`origin`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inheritance {
    /// It belongs to another topic of this name.
    Nothing,
    /// The target has all that it counts as sent.
    Exact,
    /// The target may lack the last records that it counts as sent.
    Rewound,
}

/// A number that changes when a partition's records or committed offsets may have come from a
/// copy. It is stored with the progress, so every release must compute the same one.
#[must_use]
pub fn origin(topic: &Topic, partition: PartitionIndex) -> u64 {
    let numbers = [partition.0.into(), number(topic, ADOPTED), number(topic, FAILOVERS)];
    let bytes = topic.id.0.into_iter().chain(numbers.into_iter().flat_map(u64::to_be_bytes));
    // FNV-1a.
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

/// What to do with a progress of another origin. `is_same_id`: it was written for this topic id.
#[must_use]
pub fn inheritance(topic: &Topic, is_same_id: bool) -> Inheritance {
    let seal = topic.configs.get(SEALED).and_then(|value| Seal::parse(value));
    let has_failed_over = number(topic, FAILOVERS) > 0;
    match seal {
        // The topic's own progress has been restored since the promotion, or has come back from a
        // cluster that failed over and wrote none.
        Some((_, Seal::Promoted)) if is_same_id && has_failed_over => Inheritance::Rewound,
        Some((_, Seal::Promoted)) => Inheritance::Exact,
        None if !is_same_id && !has_failed_over => Inheritance::Nothing,
        Some((_, Seal::FailedOver)) | None => Inheritance::Rewound,
    }
}

/// Unset counts as 0, which an adoption that is undone leaves behind.
fn number(topic: &Topic, config: &str) -> u64 {
    topic.configs.get(config).and_then(|value| value.trim().parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::id::TopicId;
    use crate::metadata::record::{ConfigRecord, ConfigResource};
    use crate::metadata::{Image, Record};

    /// What schedulers have stored for partition 0 of the topic with the id 7.
    const STORED: u64 = 0xc137_5020_a914_bad5;

    fn topic(id: u8, configs: &str) -> Arc<Topic> {
        let mut image = Image::default();
        image.replay(&Record::Topic { name: "later".into(), id: TopicId([id; 16]) }).unwrap();
        for (name, value) in configs.split(' ').filter_map(|pair| pair.split_once('=')) {
            let config = ConfigRecord {
                resource: ConfigResource::Topic,
                resource_name: "later".to_owned(),
                name: name.to_owned(),
                value: Some(value.to_owned()),
            };
            image.replay(&Record::Config(config)).unwrap();
        }
        Arc::clone(image.topic("later").unwrap())
    }

    #[test]
    fn only_a_copy_changes_the_origin() {
        for (id, configs, is_same) in [
            (7, "", true),
            (7, "retention.ms=1 delivery.paused=true", true),
            (7, "mirror.adopted=0", true),
            (7, "mirror.adopted=1", false),
            (7, "mirror.failovers=1", false),
            (8, "", false),
        ] {
            let found = origin(&topic(id, configs), PartitionIndex(0));
            assert_eq!(found == STORED, is_same, "{id} {configs}: {found:#x}");
        }
    }

    #[test]
    fn only_a_promotion_inherits_a_progress_exactly() {
        use Inheritance::{Exact, Nothing, Rewound};
        // The configs, and the fate of a progress with the topic's id and with another.
        for (configs, expected) in [
            ("", [Rewound, Nothing]),
            ("mirror.failovers=1", [Rewound, Rewound]),
            ("mirror.sealed=m:failed-over mirror.failovers=1", [Rewound, Rewound]),
            ("mirror.sealed=m:promoted", [Exact, Exact]),
            ("mirror.sealed=m:promoted mirror.adopted=5", [Exact, Exact]),
            ("mirror.sealed=m:promoted mirror.failovers=1", [Rewound, Exact]),
        ] {
            let found = [true, false].map(|is_same_id| inheritance(&topic(7, configs), is_same_id));
            assert_eq!(found, expected, "{configs}");
        }
    }
}
