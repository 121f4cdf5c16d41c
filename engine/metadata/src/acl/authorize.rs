//! Decides whether a principal may perform an operation on a resource.

use core::net::IpAddr;
use std::collections::BTreeSet;
use std::fmt;
use std::iter::once;
use std::ops::Bound;

use crate::acl::filter::AclFilter;
use crate::acl::index::{Acls, Hashed, Pattern};
use crate::acl::model::PatternType::{Literal, Prefixed};
use crate::acl::model::{
    Acl, GROUP_PREFIX, Operation, Permission, ResourceType, WILDCARD, WILDCARD_PRINCIPAL,
};

/// The resource that Kafka's `authorizeByResourceType` tries first. The result for it counts.
const PROBE: &str = "hardcode";

/// The settings of the authorizer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    /// `super.users`, each as `Type:name`.
    pub super_users: BTreeSet<String>,
    /// `allow.everyone.if.no.acl.found`
    pub allows_without_acl: bool,
}

impl Policy {
    /// Whether `super.users` has the principal or one of its groups.
    #[must_use]
    pub fn is_super_user(&self, principal: &str, groups: &[String]) -> bool {
        let has_group = || {
            let rest = (Bound::Included(GROUP_PREFIX), Bound::Unbounded);
            let rest = self.super_users.range::<str, _>(rest);
            rest.take_while(|one| one.starts_with(GROUP_PREFIX)).any(|one| groups.contains(one))
        };
        self.super_users.contains(principal) || (!groups.is_empty() && has_group())
    }
}

/// The sender of a request.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a> {
    /// `Type:name`
    pub principal: &'a str,
    /// The groups of its login, each as `Group:name`. Their ACLs count as its own.
    pub groups: &'a [String],
    /// Its address, from [`host_text`].
    pub host: &'a str,
}

/// An address as Java's `getHostAddress` prints it: IPv6 has all eight groups.
#[must_use]
pub fn host_text(address: IpAddr) -> String {
    match address.to_canonical() {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => address.segments().map(|group| format!("{group:x}")).join(":"),
    }
}

/// The rule that has decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision<'a> {
    /// The principal or one of its groups is in `super.users`.
    SuperUser,
    /// A DENY, or else an ALLOW. Of several, the one with the most specific pattern.
    Acl(&'a Acl),
    /// No ACL of any principal applies to the resource.
    NoAclOnResource {
        /// `allow.everyone.if.no.acl.found`
        is_allowed: bool,
    },
    /// The resource has ACLs, and none allows this.
    NoMatchingAcl,
}

impl Decision<'_> {
    /// Whether the operation is allowed.
    #[must_use]
    pub fn is_allowed(&self) -> bool {
        match self {
            Decision::SuperUser => true,
            Decision::Acl(acl) => acl.permission == Permission::Allow,
            Decision::NoAclOnResource { is_allowed } => *is_allowed,
            Decision::NoMatchingAcl => false,
        }
    }
}

impl fmt::Display for Decision<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Decision::SuperUser => f.write_str("the principal is in super.users"),
            Decision::Acl(acl) => write!(f, "the ACL {acl}"),
            Decision::NoAclOnResource { is_allowed } => write!(
                f,
                "the resource has no ACL, and allow.everyone.if.no.acl.found is {is_allowed}"
            ),
            Decision::NoMatchingAcl => f.write_str("no ACL of the resource allows it"),
        }
    }
}

impl<'a> Subject<'a> {
    /// The principal as Kafka knows it, if that differs: Java reads a name in a UTF-8 properties
    /// file as Latin-1. A DENY for that spelling holds. An ALLOW could be meant for another user.
    fn java_spelling(self) -> Option<String> {
        (!self.principal.is_ascii()).then(|| self.principal.bytes().map(char::from).collect())
    }

    /// Its own principal and the wildcard.
    fn principals(self) -> [&'a str; 2] {
        [self.principal, WILDCARD_PRINCIPAL]
    }

    fn group_names(self) -> impl Iterator<Item = &'a str> + Clone {
        self.groups.iter().map(String::as_str)
    }

    /// The principals and hosts of the ACLs that apply to it, in the order of [`Acls::scopes`].
    fn keys<T: Copy>(self, key: impl Fn(&'a str) -> T) -> [(T, T); 4] {
        let (principal, host) = (key(self.principal), key(self.host));
        let (everyone, anywhere) = (key(WILDCARD_PRINCIPAL), key(WILDCARD));
        [(principal, host), (principal, anywhere), (everyone, host), (everyone, anywhere)]
    }
}

impl Acls {
    /// Decides one operation on one resource, without an allocation for an ASCII principal.
    #[must_use]
    pub fn authorize(
        &self,
        policy: &Policy,
        subject: Subject<'_>,
        operation: Operation,
        of: ResourceType,
        name: &str,
    ) -> Decision<'_> {
        if policy.is_super_user(subject.principal, subject.groups) {
            return Decision::SuperUser;
        }
        if let Some(principal) = &subject.java_spelling()
            && let Decision::Acl(acl) =
                self.decide(policy, Subject { principal, ..subject }, operation, of, name, |_| true)
            && acl.permission == Permission::Deny
        {
            return Decision::Acl(acl);
        }
        self.decide(policy, subject, operation, of, name, |_| true)
    }

    /// Whether an ALLOW that names this very principal applies, and no DENY. What everybody may
    /// do does not count, nor does `super.users`.
    #[must_use]
    pub fn allows_by_name(
        &self,
        subject: Subject<'_>,
        operation: Operation,
        of: ResourceType,
        name: &str,
    ) -> bool {
        let is_own = |acl: &Acl| acl.principal == subject.principal;
        self.decide(&Policy::default(), subject, operation, of, name, is_own).is_allowed()
    }

    /// The decision of the ACLs for exactly this principal, for its groups, and for everybody. An
    /// ALLOW is passed over unless it `counts`.
    fn decide(
        &self,
        policy: &Policy,
        subject: Subject<'_>,
        operation: Operation,
        of: ResourceType,
        name: &str,
        counts: impl Fn(&Acl) -> bool,
    ) -> Decision<'_> {
        let (keys, address) = (subject.keys(Hashed::new), self.address_for_ranges(subject.host));
        let (literal, wildcard) =
            (Pattern::new(of, Literal, name), Pattern::new(of, Literal, WILDCARD));
        let (mut has_acls, mut allow) = (false, None);
        for pattern in once(literal).chain(self.prefixes(of, name)).chain(once(wildcard)) {
            let Some(scopes) = self.scopes(pattern) else { continue };
            has_acls = true;
            let used = keys.iter().zip(&scopes.all).filter(|(_, acls)| **acls > 0);
            for (&(principal, host), _) in used {
                let rules = self.rules(pattern, principal, host).iter().map(|entry| &entry.0);
                for acl in rules.filter(|acl| acl.covers(operation)) {
                    match acl.permission {
                        Permission::Deny => return Decision::Acl(acl),
                        Permission::Allow => allow = allow.or(counts(acl).then_some(acl)),
                    }
                }
            }
            if scopes.of_groups > 0 && !subject.groups.is_empty() {
                match self.decide_by_groups(subject, address, operation, of, pattern) {
                    Some(acl) if acl.permission == Permission::Deny => return Decision::Acl(acl),
                    found => allow = allow.or(found.filter(|acl| counts(acl))),
                }
            }
            let Some(address) = address else { continue };
            let rules = self.range_rules(address, subject.principals(), of, Some(pattern));
            for acl in rules.filter(|acl| acl.covers(operation)) {
                match acl.permission {
                    Permission::Deny => return Decision::Acl(acl),
                    Permission::Allow => allow = allow.or(counts(acl).then_some(acl)),
                }
            }
        }
        match (allow, has_acls) {
            (Some(acl), _) => Decision::Acl(acl),
            (None, true) => Decision::NoMatchingAcl,
            (None, false) => Decision::NoAclOnResource { is_allowed: policy.allows_without_acl },
        }
    }

    /// A DENY, or else an ALLOW, of one pattern for one of the subject's groups. It is not inlined,
    /// so that the decisions without groups stay small.
    #[inline(never)]
    fn decide_by_groups(
        &self,
        subject: Subject<'_>,
        address: Option<IpAddr>,
        operation: Operation,
        of: ResourceType,
        pattern: Pattern<'_>,
    ) -> Option<&Acl> {
        let hosts = [subject.host, WILDCARD].map(Hashed::new);
        let groups = subject.group_names();
        let keys = groups.clone().map(Hashed::new).flat_map(|who| hosts.map(|host| (who, host)));
        let exact = keys.flat_map(|(who, host)| self.rules(pattern, who, host));
        let in_range = |at| self.range_rules(at, groups.clone(), of, Some(pattern));
        let rules = exact.map(|entry| &entry.0).chain(address.into_iter().flat_map(in_range));
        rules.filter(|acl| acl.covers(operation)).min_by_key(|it| it.permission != Permission::Deny)
    }

    /// Whether the operation is allowed on at least one resource of a type. It examines only the
    /// subject's own ALLOWs for the operation, up to the first that no DENY overrides.
    #[must_use]
    pub fn authorize_any(
        &self,
        policy: &Policy,
        subject: Subject<'_>,
        operation: Operation,
        of: ResourceType,
    ) -> bool {
        if self.authorize(policy, subject, operation, of, PROBE).is_allowed() {
            return true;
        }
        let (spelling, address) = (subject.java_spelling(), self.address_for_ranges(subject.host));
        let spelled = |principal| Subject { principal, ..subject };
        let keyed = |name| (spelled(name).principals(), spelled(name).keys(Hashed::new));
        let spellings = [Some(subject.principal), spelling.as_deref()].map(|one| one.map(keyed));
        let denies = |acl: &Acl| acl.permission == Permission::Deny && acl.covers(operation);
        let is_denied = |pattern: Pattern<'_>| {
            let Some(scopes) = self.scopes(pattern) else { return false };
            let by_groups = || self.decide_by_groups(subject, address, operation, of, pattern);
            spellings.iter().flatten().any(|(names, keys)| {
                let used = keys.iter().zip(&scopes.all).filter(|(_, acls)| **acls > 0);
                let mut rules = used.flat_map(|(&(who, host), _)| self.rules(pattern, who, host));
                let in_range = |at| self.range_rules(at, *names, of, Some(pattern)).any(denies);
                rules.any(|entry| denies(&entry.0)) || address.is_some_and(in_range)
            }) || (scopes.of_groups > 0 && by_groups().is_some_and(denies))
        };
        // The ALLOWs come by name, so the prefix that overrides one often overrides the next.
        let mut denied: Option<String> = None;
        let mut holds = |allow: &Acl| match (allow.pattern_type, &*allow.resource_name) {
            (Literal, WILDCARD) => true,
            (_, name) if denied.as_deref().is_some_and(|prefix| name.starts_with(prefix)) => false,
            (Literal, name) if is_denied(Pattern::new(of, Literal, name)) => false,
            (Literal | Prefixed, name) => {
                let prefix = self.prefixes(of, name).find(|one| is_denied(*one));
                denied = prefix.map(|one| one.name.to_owned());
                denied.is_none()
            }
        };
        let mut has_allow = |(principal, host): (&str, &str), operation: Operation| {
            self.matching(&allows_of(principal, host, operation, of)).any(&mut holds)
        };
        let is_allow = |acl: &&Acl| {
            acl.permission == Permission::Allow
                && [operation, Operation::All].contains(&acl.operation)
        };
        let of_groups = subject.group_names().flat_map(|it| [(it, subject.host), (it, WILDCARD)]);
        let mut keys = subject.keys(|text| text).into_iter().chain(of_groups);
        let principals = subject.principals().into_iter().chain(subject.group_names());
        !is_denied(Pattern::new(of, Literal, WILDCARD))
            && (keys.any(|key| has_allow(key, operation) || has_allow(key, Operation::All))
                || address.is_some_and(|at| {
                    self.range_rules(at, principals, of, None).filter(is_allow).any(holds)
                }))
    }
}

/// Selects the ALLOWs with exactly these parts.
fn allows_of(principal: &str, host: &str, operation: Operation, of: ResourceType) -> AclFilter {
    AclFilter {
        principal: Some(principal.to_owned()),
        host: Some(host.to_owned()),
        resource_type: Some(of),
        operation: Some(operation),
        permission: Some(Permission::Allow),
        ..AclFilter::default()
    }
}
