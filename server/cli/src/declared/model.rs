//! The things that a file declares, and what a cluster has of them.

use std::collections::BTreeMap;
use std::fmt;

use clap::ValueEnum;
use corelog_core::acl::{Acl, PatternType, ResourceType, WILDCARD};
use corelog_wire::uuid::Uuid;
use serde::Serialize;

use crate::escape::Escaped;
use crate::quota::Entity;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kind {
    /// The dynamic configs of all brokers
    Brokers,
    /// Topics with their configs
    Topics,
    /// The configs of groups
    Groups,
    /// The quotas of users, client ids and addresses
    Quotas,
    /// ACLs
    Acls,
}

impl Kind {
    /// As in `--kind`.
    pub(super) fn name(self) -> &'static str {
        match self {
            Kind::Brokers => "brokers",
            Kind::Topics => "topics",
            Kind::Groups => "groups",
            Kind::Quotas => "quotas",
            Kind::Acls => "acls",
        }
    }

    /// In a sentence.
    pub(super) fn words(self) -> &'static str {
        match self {
            Kind::Brokers => "configs of all brokers",
            Kind::Groups => "group configs",
            Kind::Acls => "ACLs",
            other => other.name(),
        }
    }
}

/// One thing that a file can declare.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Id {
    Brokers,
    Topic(String),
    Group(String),
    Quota(Entity),
    Acl(Acl),
}

impl Id {
    pub(super) fn kind(&self) -> Kind {
        match self {
            Id::Brokers => Kind::Brokers,
            Id::Topic(_) => Kind::Topics,
            Id::Group(_) => Kind::Groups,
            Id::Quota(_) => Kind::Quotas,
            Id::Acl(_) => Kind::Acls,
        }
    }

    /// The name of a topic or a group. That of all brokers is empty on the wire.
    pub(super) fn name(&self) -> &str {
        match self {
            Id::Topic(name) | Id::Group(name) => name,
            _ => "",
        }
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Id::Brokers => f.write_str("all brokers"),
            Id::Topic(name) => write!(f, "topic `{}`", Escaped(name)),
            Id::Group(name) => write!(f, "group `{}`", Escaped(name)),
            Id::Quota(entity) => {
                let parts = entity.iter().rev().map(|(kind, name)| match name {
                    Some(name) => format!("{kind} `{name}`"),
                    None => format!("the default {kind}"),
                });
                write!(f, "quota of {}", Escaped(Vec::from_iter(parts).join(" and ")))
            }
            Id::Acl(acl) => write!(f, "ACL: {}", Escaped(acl_words(acl))),
        }
    }
}

fn acl_words(acl: &Acl) -> String {
    let [permission, operation, kind] =
        [acl.permission.name(), acl.operation.name(), acl.resource_type.name()]
            .map(str::to_lowercase);
    let resource = match (acl.resource_type, acl.pattern_type) {
        (ResourceType::Cluster, _) => "the cluster".to_owned(),
        (_, PatternType::Prefixed) => format!("{kind} prefix `{}`", acl.resource_name),
        (_, PatternType::Literal) => format!("{kind} `{}`", acl.resource_name),
    };
    let host = if acl.host == WILDCARD { String::new() } else { format!(" from {}", acl.host) };
    format!("{permission} `{}` {operation} on {resource}{host}", acl.principal)
}

/// A reason why a file cannot be applied.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Problem {
    /// Null if it is about no line.
    pub(super) line: Option<usize>,
    pub(super) message: String,
}

impl Problem {
    pub(super) fn new(line: impl Into<Option<usize>>, message: impl fmt::Display) -> Problem {
        Problem { line: line.into(), message: message.to_string() }
    }
}

/// A value of a file, with its line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stated<T> {
    pub(super) value: T,
    pub(super) line: usize,
}

/// What a file says of one thing.
#[derive(Debug, Default)]
pub(super) struct Entry {
    pub(super) line: usize,
    pub(super) partitions: Option<Stated<i32>>,
    pub(super) replication_factor: Option<Stated<i16>>,
    /// Configs or quotas, without units.
    pub(super) values: BTreeMap<String, Stated<String>>,
}

/// What a cluster has of one thing.
#[derive(Clone, Debug, Default)]
pub(super) struct Found {
    pub(super) topic: Option<Layout>,
    /// The configs or quotas that it sets itself. `None` is a value that the broker hides.
    pub(super) values: BTreeMap<String, Option<String>>,
    /// Why `values` could not be read.
    pub(super) refusal: Option<String>,
}

/// What metadata say of a topic.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Layout {
    pub(super) id: Uuid,
    pub(super) partitions: i32,
    /// The fewest replicas of a partition, once its reassignment has ended.
    pub(super) replication_factor: i16,
    pub(super) is_deletion_denied: bool,
}

/// Why a cluster's things of one kind are not all known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Gap {
    /// The cluster cannot have any.
    Unsupported(String),
    /// None can be read.
    Unreadable(String),
    /// Only those with a known name can be read.
    Unlisted(String),
}

/// What one broker reports.
#[derive(Debug, Default)]
pub(super) struct Actual {
    pub(super) found: BTreeMap<Id, Found>,
    pub(super) gaps: BTreeMap<Kind, Gap>,
    /// Whether the user is known to lack ALTER on the cluster.
    pub(super) is_alter_denied: bool,
    /// Whether it is known to lack ALL on the cluster, which permits deleting any topic.
    pub(super) is_all_denied: bool,
}
