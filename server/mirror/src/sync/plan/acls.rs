//! Which ACLs are created and deleted.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Bound;

use crate::sync::problems::quoted;

pub(crate) const TOPIC: i8 = 2;
pub(crate) const GROUP: i8 = 3;
pub(crate) const CLUSTER: i8 = 4;
pub(crate) const TRANSACTIONAL_ID: i8 = 5;
pub(crate) const ALL: i8 = 2;
pub(crate) const CLUSTER_ACTION: i8 = 9;
pub(crate) const ALLOW: i8 = 3;
pub(crate) const PREFIXED: i8 = 4;

/// An ACL, with the protocol's codes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Acl {
    pub(crate) resource_type: i8,
    pub(crate) name: String,
    pub(crate) pattern_type: i8,
    pub(crate) principal: String,
    pub(crate) host: String,
    pub(crate) operation: i8,
    pub(crate) permission: i8,
}

impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.resource_type {
            TOPIC => "topic",
            GROUP => "group",
            _ => "transactional id",
        };
        write!(f, "{} on {kind} {}", quoted(&self.principal), quoted(&self.name))
    }
}

impl Acl {
    fn covers(&self, topics: &BTreeSet<String>) -> bool {
        if self.pattern_type == PREFIXED {
            let mut later =
                topics.range::<str, _>((Bound::Included(&*self.name), Bound::Unbounded));
            return later.next().is_some_and(|topic| topic.starts_with(&self.name));
        }
        topics.contains(&self.name) || self.name == "*" && !topics.is_empty()
    }
}

/// The topics that decide which ACLs belong to this cluster, and so do not follow.
#[derive(Debug, Default)]
pub(crate) struct Scope {
    /// Those that the mirror writes, or is about to create.
    pub(crate) mirrored: BTreeSet<String>,
    /// The other local ones.
    pub(crate) own: BTreeSet<String>,
    /// Those among them that the mirror has sealed.
    pub(crate) sealed: BTreeSet<String>,
}

impl Scope {
    /// From the first seal on applications run here, and get rights on topics that they may create.
    fn owns(&self, topic_acl: &Acl) -> bool {
        !topic_acl.covers(&self.mirrored)
            && (!self.sealed.is_empty() || topic_acl.covers(&self.own))
    }

    /// The principals that may run applications here.
    fn residents<'a>(&self, local: &'a BTreeSet<Acl>) -> BTreeSet<&'a str> {
        let grants =
            local.iter().filter(|acl| (acl.resource_type, acl.permission) == (TOPIC, ALLOW));
        let own = grants.filter(|acl| self.owns(acl) || acl.covers(&self.sealed));
        own.map(|acl| acl.principal.as_str()).collect()
    }
}

/// How the local ACLs differ from the source's.
#[derive(Debug)]
pub(crate) struct Difference<'a> {
    pub(crate) missing: Vec<&'a Acl>,
    pub(crate) surplus: Vec<&'a Acl>,
    /// The number of the source's ACLs that follow.
    pub(crate) followed: usize,
    /// The principals that may be nodes here, and so lack ACLs of the source.
    pub(crate) spared: BTreeSet<&'a str>,
    /// The ACLs that only one side has, and that belong to this cluster.
    pub(crate) own: Vec<&'a Acl>,
}

/// A principal with ClusterAction here may be a node, whose rights the source must not change.
pub(crate) fn compare<'a>(
    source: &'a BTreeSet<Acl>,
    local: &'a BTreeSet<Acl>,
    scope: &Scope,
) -> Difference<'a> {
    let makes_node = |acl: &&Acl| {
        matches!((acl.resource_type, acl.operation), (CLUSTER, ALL | CLUSTER_ACTION))
            && acl.permission == ALLOW
            && acl.principal != "User:*"
    };
    let nodes = BTreeSet::from_iter(local.iter().filter(makes_node).map(|acl| &acl.principal));
    let is_of_data = |acl: &&Acl| matches!(acl.resource_type, TOPIC | GROUP | TRANSACTIONAL_ID);
    let is_of_node = |acl: &&Acl| nodes.contains(&acl.principal);
    let residents = scope.residents(local);
    // Nothing ties a group or a transactional id to a topic but its principal.
    let is_own = |acl: &&Acl| match acl.resource_type {
        TOPIC => scope.owns(acl),
        _ => residents.contains(acl.principal.as_str()),
    };
    let follows = |acl: &&Acl| is_of_data(acl) && !is_of_node(acl) && !is_own(acl);
    let spared = source.difference(local).filter(is_of_data).filter(is_of_node);
    let differing = source.symmetric_difference(local).filter(is_of_data);
    Difference {
        missing: source.difference(local).filter(follows).collect(),
        surplus: local.difference(source).filter(follows).collect(),
        followed: source.iter().filter(follows).count(),
        spared: spared.map(|acl| acl.principal.as_str()).collect(),
        own: differing.filter(|acl| is_own(acl) && !is_of_node(acl)).collect(),
    }
}

/// The users of ACLs that may log in with a password: a certificate's name has `=`.
pub(crate) fn users(acls: &BTreeSet<Acl>) -> BTreeSet<String> {
    (acls.iter().filter(|acl| acl.permission == ALLOW))
        .filter_map(|acl| acl.principal.strip_prefix("User:"))
        .filter(|name| !matches!(*name, "*" | "ANONYMOUS") && !name.contains('='))
        .map(str::to_owned)
        .collect()
}
