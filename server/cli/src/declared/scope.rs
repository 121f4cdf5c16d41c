//! The part of a cluster that is exported, or in which `--prune` deletes.

use clap::Args;
use corelog_core::acl::ResourceType;

use super::model::{Id, Kind};
use crate::quota::IP;

// An empty list is no restriction. As a doc comment, this would replace the command's help.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub(super) struct Scope {
    /// The scope has only these kinds [default: all]
    #[arg(long = "kind", value_enum, value_name = "KIND,...", value_delimiter = ',')]
    pub(super) kinds: Vec<Kind>,
    /// The scope has only the topics, groups, resources of ACLs, and users or client ids of quotas
    /// whose names begin so; may be repeated
    #[arg(long = "prefix", value_name = "TEXT", value_parser = prefix)]
    pub(super) prefixes: Vec<String>,
}

/// An unset variable of a script must not widen the scope to everything.
pub(super) fn prefix(text: &str) -> Result<String, &'static str> {
    match text {
        "" => Err("a prefix cannot be empty; --kind alone covers all names"),
        _ if text.ends_with('*') => Err("give the prefix without a `*`"),
        // To split it would widen the scope of `--prune` for a name such as `CN=a,OU=b`.
        _ if text.contains(',') => Err("a prefix cannot have a comma; repeat --prefix for several"),
        _ => Ok(text.to_owned()),
    }
}

impl Scope {
    pub(super) fn is_whole(&self) -> bool {
        self.kinds.is_empty() && self.prefixes.is_empty()
    }

    pub(super) fn has_kind(&self, kind: Kind) -> bool {
        (self.kinds.is_empty() || self.kinds.contains(&kind))
            && (kind != Kind::Brokers || self.prefixes.is_empty())
    }

    pub(super) fn has_name(&self, name: &str) -> bool {
        self.prefixes.is_empty() || self.prefixes.iter().any(|prefix| name.starts_with(prefix))
    }

    pub(super) fn covers(&self, id: &Id) -> bool {
        let is_named = || match id {
            Id::Brokers => false,
            Id::Topic(name) | Id::Group(name) => self.has_name(name),
            Id::Quota(entity) => entity.iter().any(|(kind, name)| {
                kind != IP && name.as_ref().is_some_and(|name| self.has_name(name))
            }),
            Id::Acl(acl) => {
                acl.resource_type != ResourceType::Cluster && self.has_name(&acl.resource_name)
            }
        };
        self.has_kind(id.kind()) && (self.prefixes.is_empty() || is_named())
    }
}
