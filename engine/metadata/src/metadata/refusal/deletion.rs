//! Why a topic was not deleted.

use std::fmt;

/// Why a topic was not deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeleteRefusal {
    /// `INVALID_REQUEST`: the request gives its name more than once.
    NamedTwice,
    /// `INVALID_REQUEST`: the request gives its id more than once.
    IdTwice,
    /// `INVALID_REQUEST`: the request gives its name and its id as if they were two topics.
    NameAndId,
    /// `UNKNOWN_TOPIC_OR_PARTITION`.
    UnknownName,
    /// `UNKNOWN_TOPIC_ID`.
    UnknownId,
    /// `TOPIC_DELETION_DISABLED`: the topic has `deletion.protection`.
    Protected,
}

impl fmt::Display for DeleteRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            DeleteRefusal::NamedTwice => {
                "the request names this topic more than once; name it once"
            }
            DeleteRefusal::IdTwice => {
                "the request gives this topic id more than once; give it once"
            }
            DeleteRefusal::NameAndId => {
                "the request gives this topic's name and also its id; give one of them"
            }
            DeleteRefusal::UnknownName => "there is no topic of this name",
            DeleteRefusal::UnknownId => "there is no topic with this id",
            DeleteRefusal::Protected => {
                "the topic is protected; first set its config deletion.protection=false"
            }
        })
    }
}

impl std::error::Error for DeleteRefusal {}
