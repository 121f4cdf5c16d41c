//! Mistakes in per-core settings, with their remedies.

use std::path::PathBuf;

use super::origin::Origin;
use super::rows::core_settings::CoreKey;

/// The most shards of a broker.
pub(super) const MAX_SHARDS: usize = 1024;

/// A mistake in per-core settings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CoreFault {
    /// The part after `core.` is malformed.
    #[error("`{0}` is not a core or a range of cores")]
    BadRange(String),
    /// A name or a TOML header that only resembles those of a core.
    #[error("`{0}` does not name a core or a range of cores")]
    BadName(String),
    /// The whole name, of which the key is unknown.
    #[error("`{0}` is not a setting of a core")]
    UnknownKey(String),
    /// One source gives a core two values.
    #[error("`{name}` overlaps `{other}` at {first}, which has another value")]
    Overlap {
        /// The later entry.
        name: String,
        /// The earlier entry.
        other: String,
        /// Its location.
        first: Origin,
    },
    /// A core that the broker does not run on.
    #[error("`{name}` names core {core}, which is not in `cores` ({cores})")]
    NotInCores {
        /// The entry.
        name: String,
        /// The first such core.
        core: u16,
        /// The broker's cores.
        cores: String,
    },
    /// A name that is not among the broker's listeners.
    #[error("`{name}` names {listener}, which is not a listener of the broker")]
    UnknownListener {
        /// The entry.
        name: String,
        /// The unknown name.
        listener: String,
        /// The broker's listeners.
        known: String,
    },
    /// Every core lists other listeners.
    #[error("no core accepts listener {0}")]
    ListenerWithoutCore(String),
    /// Every core lists other directories.
    #[error("no core serves data directory {}", .0.display())]
    DirectoryWithoutCore(PathBuf),
    /// A core's directory cannot be added to the others.
    #[error("{} is within or around another data directory, or beyond the 256th", .0.display())]
    DirectoryOverlaps(PathBuf),
    /// Two directories of a controller have metadata.
    #[error("both `metadata.log.dir` and {} have a controller's files", .0.display())]
    MetadataTwice(PathBuf),
    /// More than [`MAX_SHARDS`].
    #[error("`cores` and `shards.per.core` give {0} shards")]
    TooManyShards(usize),
}

impl CoreFault {
    pub(super) fn remedy(&self) -> String {
        match self {
            CoreFault::BadRange(_) => "write core.4 or core.8-15, with cores up to 1023".to_owned(),
            CoreFault::BadName(_) => {
                "write core.4.KEY or core.8-15.KEY; in TOML, [core.4], [core.8-15] or \
                 [core.\"0,2,4\"]"
                    .to_owned()
            }
            CoreFault::UnknownKey(_) => format!(
                "a core has {}; in TOML, put the broker's settings above the first table",
                CoreKey::ALL.map(CoreKey::name).join(", ")
            ),
            CoreFault::Overlap { .. } => "name each core in only one of the two".to_owned(),
            CoreFault::NotInCores { .. } => "list it in `cores`, or leave it out here".to_owned(),
            CoreFault::UnknownListener { known, .. } => format!("use any of {known}"),
            CoreFault::ListenerWithoutCore(_) => {
                "add it to a core.N.listeners, or remove it from `listeners`".to_owned()
            }
            CoreFault::DirectoryWithoutCore(_) => {
                "add it to a core.N.data.dir, or leave one core without that setting".to_owned()
            }
            CoreFault::DirectoryOverlaps(_) => "choose a separate directory".to_owned(),
            CoreFault::MetadataTwice(other) => format!(
                "put the current files into `metadata.log.dir`, and leave none in {}",
                other.display()
            ),
            CoreFault::TooManyShards(_) => {
                format!("lower one of them to get at most {MAX_SHARDS}")
            }
        }
    }
}
