//! Where the value of a setting comes from.

use std::fmt;
use std::sync::Arc;

/// Where a value was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// In the table.
    Default,
    /// Implied by `--dev`.
    Dev,
    /// In a file.
    File {
        /// The file, as it was given.
        path: Arc<str>,
        /// The line, from 1; 0 for the file as a whole.
        line: usize,
    },
    /// In this environment variable.
    Environment(String),
    /// On the command line, in this flag.
    Flag(String),
    /// Set over the protocol, for all brokers.
    DynamicDefault,
    /// Set over the protocol, for this broker.
    DynamicBroker,
}

impl Origin {
    /// What Kafka calls it.
    #[must_use]
    pub fn source(&self) -> Source {
        match self {
            Origin::Default => Source::Default,
            Origin::Dev | Origin::File { .. } | Origin::Environment(_) | Origin::Flag(_) => {
                Source::Static
            }
            Origin::DynamicDefault => Source::DynamicDefault,
            Origin::DynamicBroker => Source::DynamicBroker,
        }
    }

    /// The source as a whole: of a file, its path.
    pub(super) fn place(&self) -> String {
        match self {
            Origin::File { path, .. } => path.to_string(),
            other => other.to_string(),
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Default => f.write_str("default"),
            Origin::Dev => f.write_str("--dev"),
            Origin::File { path, line: 0 } => f.write_str(path),
            Origin::File { path, line } => write!(f, "{path}:{line}"),
            Origin::Environment(name) => write!(f, "environment {name}"),
            Origin::Flag(flag) => f.write_str(flag),
            Origin::DynamicDefault => f.write_str("set for all brokers"),
            Origin::DynamicBroker => f.write_str("set for this broker"),
        }
    }
}

/// Where a value comes from, with Kafka's codes. The strongest is first, except that a group's own
/// value is stronger than all others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(i8)]
pub enum Source {
    /// The topic itself.
    Topic = 1,
    /// Set over the protocol, for this broker.
    DynamicBroker = 2,
    /// Set over the protocol, for all brokers.
    DynamicDefault = 3,
    /// File, environment or flags.
    Static = 4,
    /// The table.
    Default = 5,
    /// The level of a logger.
    Logger = 6,
    /// A subscription to metrics of clients.
    ClientMetrics = 7,
    /// The group itself.
    Group = 8,
}
