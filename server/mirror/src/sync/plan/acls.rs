//! Which ACLs are created and deleted.

use std::collections::BTreeSet;
use std::fmt;

use crate::sync::problems::quoted;

pub(crate) const TOPIC: i8 = 2;
pub(crate) const GROUP: i8 = 3;
pub(crate) const CLUSTER: i8 = 4;
pub(crate) const TRANSACTIONAL_ID: i8 = 5;
pub(crate) const ALL: i8 = 2;
pub(crate) const CLUSTER_ACTION: i8 = 9;
pub(crate) const ALLOW: i8 = 3;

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

/// How the local ACLs differ from the source's.
#[derive(Debug)]
pub(crate) struct Difference<'a> {
    pub(crate) missing: Vec<&'a Acl>,
    pub(crate) surplus: Vec<&'a Acl>,
    /// The number of the source's ACLs that follow.
    pub(crate) followed: usize,
    /// The principals that may be nodes here, and so lack ACLs of the source.
    pub(crate) spared: BTreeSet<&'a str>,
}

/// A principal with ClusterAction here may be a node, whose rights the source must not change.
pub(crate) fn compare<'a>(source: &'a BTreeSet<Acl>, local: &'a BTreeSet<Acl>) -> Difference<'a> {
    let makes_node = |acl: &&Acl| {
        matches!((acl.resource_type, acl.operation), (CLUSTER, ALL | CLUSTER_ACTION))
            && acl.permission == ALLOW
            && acl.principal != "User:*"
    };
    let nodes = BTreeSet::from_iter(local.iter().filter(makes_node).map(|acl| &acl.principal));
    let is_of_data = |acl: &&Acl| matches!(acl.resource_type, TOPIC | GROUP | TRANSACTIONAL_ID);
    let follows = |acl: &&Acl| is_of_data(acl) && !nodes.contains(&acl.principal);
    let (missing, spared): (Vec<_>, Vec<_>) =
        source.difference(local).filter(is_of_data).partition(follows);
    Difference {
        missing,
        surplus: local.difference(source).filter(follows).collect(),
        followed: source.iter().filter(follows).count(),
        spared: spared.into_iter().map(|acl| acl.principal.as_str()).collect(),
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
