//! The topic configs that make a topic a copy of another cluster's.

use crate::metadata::image::Topic;
use crate::metadata::image::tiered::restores::WRITER;

/// The mirror that writes the topic. While this config is set, nothing else does.
pub const NAME: &str = WRITER.0;

/// The value of [`NAME`] while a restore loads the topic. No mirror's name has a dot.
pub const RESTORE: &str = WRITER.1;

/// `CLUSTER_ID/TOPIC_ID` at the source. The topic id is empty if the source has none.
pub const SOURCE: &str = "mirror.source";

/// `MIRROR:promoted` or `MIRROR:failed-over`. One change sets this config and removes [`NAME`].
pub const SEALED: &str = "mirror.sealed";

/// The partitions' end offsets at a promotion, separated by commas.
pub const SEALED_ENDS: &str = "mirror.sealed.ends";

/// When a mirror has last adopted the topic. A new value voids what earlier mirrors have noted
/// about the topic. If the topic was mirrored already, it also starts new leader epochs.
pub const ADOPTED: &str = "mirror.adopted";

/// Counts failovers. Mirrors copy the count, and an adoption keeps it. A restore raises it in
/// `_schemas` and in holding topics.
pub const FAILOVERS: &str = "mirror.failovers";

/// The client id under which a node's copier changes mirrored topics.
pub const CLIENT_ID: &str = "corelog-mirror";

/// The group whose offsets are the copiers' checkpoints. Its coordinator's node runs the sync.
pub const GROUP: &str = "__corelog_mirrors";

/// Whether a group is [`GROUP`], or one of those that hold the sync's marks.
#[must_use]
pub fn is_reserved_group(group: &str) -> bool {
    group.strip_prefix(GROUP).is_some_and(|rest| rest.is_empty() || rest.starts_with(':'))
}

/// How a topic has stopped following its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Seal {
    /// With all of the source's records.
    Promoted,
    /// Without asking the source.
    FailedOver,
}

impl Seal {
    /// The word in [`SEALED`].
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Seal::Promoted => "promoted",
            Seal::FailedOver => "failed-over",
        }
    }

    /// The value of [`SEALED`] for a topic of this mirror.
    #[must_use]
    pub fn value(self, mirror: &str) -> String {
        format!("{mirror}:{}", self.name())
    }

    /// The mirror and the seal in a value of [`SEALED`].
    #[must_use]
    pub fn parse(value: &str) -> Option<(&str, Seal)> {
        let (mirror, name) = value.split_once(':')?;
        let seal = [Seal::Promoted, Seal::FailedOver].into_iter().find(|one| one.name() == name)?;
        Some((mirror, seal))
    }
}

/// The mirror that writes a topic.
#[must_use]
pub fn mirror_of(topic: &Topic) -> Option<&str> {
    topic.configs.get(NAME).map(String::as_str).filter(|name| !name.is_empty())
}
