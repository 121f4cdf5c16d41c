//! The flags of `acl list`, `add` and `remove`, and the ACLs that they select.

use std::collections::{BTreeSet, HashSet};

use clap::Args;
use clap::builder::NonEmptyStringValueParser as Name;
use corelog_core::acl::{Acl, CLUSTER, Operation, PatternType, Permission, ResourceType, WILDCARD};

use super::binding::{self, check_operation};
use super::suspect;
use crate::failure::Failure;
use crate::{names, progress};

#[derive(Debug, Args)]
pub(super) struct Selection {
    /// A user's name, Group:NAME or another TYPE:NAME; `*` is every user. May be repeated, as may
    /// hosts and resources
    #[arg(long, value_name = "NAME", value_parser = binding::principal)]
    principal: Vec<String>,
    /// The client's IP address, or a range such as 10.0.0.0/8 [default: *]
    #[arg(long, value_name = "ADDRESS")]
    host: Vec<String>,
    /// Such as read, write, create, delete, alter, describe, describe-configs or all
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', value_parser = binding::operation)]
    operation: Vec<Operation>,
    /// Write, describe and create on the topics; write and describe on the transactional ids
    #[arg(long, requires = "topic", conflicts_with_all = ["operation", "deny"])]
    producer: bool,
    /// Read and describe on the topics; read on the groups
    #[arg(long, requires_all = ["topic", "group"], conflicts_with_all = ["operation", "deny"])]
    consumer: bool,
    /// ACLs that deny, which win over those that allow
    #[arg(long)]
    deny: bool,
    /// A topic; `*` is every topic
    #[arg(long, value_name = "NAME", value_parser = Name::new())]
    topic: Vec<String>,
    /// A consumer group
    #[arg(long, value_name = "NAME", value_parser = Name::new())]
    group: Vec<String>,
    /// A transactional id
    #[arg(long, value_name = "ID", value_parser = Name::new())]
    transactional_id: Vec<String>,
    /// A delegation token
    #[arg(long, value_name = "ID", value_parser = Name::new())]
    delegation_token: Vec<String>,
    /// An owner of delegation tokens, such as User:alice
    #[arg(long, value_name = "NAME", value_parser = Name::new())]
    user_principal: Vec<String>,
    /// The cluster
    #[arg(long)]
    cluster: bool,
    /// The names of the resources are prefixes; `*` still stands for all
    #[arg(long)]
    prefixed: bool,
    /// Take names exactly as given, even those that seem to be mistakes
    #[arg(long)]
    verbatim: bool,
    /// List or remove only ACLs that may never match, such as for a name that ends in a space
    #[arg(long)]
    suspect: bool,
}

impl Selection {
    /// Trims the names, as `kafka-acls` does. A name that a stored ACL has exactly stays, so that
    /// the removal of a mistake does not remove its correction.
    pub(super) fn trim(&mut self, stored: &[Acl]) {
        if self.verbatim {
            return;
        }
        let stored = stored.iter().flat_map(|acl| [&acl.principal, &acl.resource_name, &acl.host]);
        let stored: HashSet<&String> = stored.collect();
        let is_new = |name: &&mut String| !stored.contains(&**name);
        for name in self.principal.iter_mut().chain(&mut self.user_principal).filter(is_new) {
            names::correct(name, |name| {
                Vec::from_iter(name.splitn(2, ':').map(names::trim)).join(":")
            });
        }
        let Selection { host, topic, group, transactional_id, delegation_token, .. } = self;
        let others = [host, topic, group, transactional_id, delegation_token];
        for name in others.into_iter().flatten().filter(is_new) {
            names::correct(name, |name| names::trim(name).to_owned());
        }
    }

    /// Whether the flags name whole ACLs, and so are no filter.
    pub(super) fn is_complete(&self) -> bool {
        !self.principal.is_empty() && !self.resources().is_empty() && self.has_operations()
    }

    /// The ACLs that `add` creates.
    pub(super) fn acls(&self) -> Result<Vec<Acl>, Failure> {
        self.check()?;
        let permission = if self.deny { Permission::Deny } else { Permission::Allow };
        let hosts = if self.host.is_empty() { vec![WILDCARD.to_owned()] } else { self.hosts() };
        let mut acls = Vec::new();
        for (kind, name) in self.resources() {
            let operations = self.operations(kind);
            if operations.is_empty() {
                let why = format!("--producer or --consumer has no operation on a {kind}");
                return Err(Failure::Usage(why));
            }
            for operation in operations {
                check_operation(kind, operation)?;
                for principal in &self.principal {
                    acls.extend(hosts.iter().map(|host| Acl {
                        resource_type: kind,
                        resource_name: name.to_owned(),
                        pattern_type: self.pattern_type(kind, name),
                        principal: principal.clone(),
                        host: host.clone(),
                        operation,
                        permission,
                    }));
                }
            }
        }
        acls.sort_by_cached_key(binding::Row::new);
        acls.dedup();
        for acl in acls.iter().filter(|_| !self.verbatim) {
            match suspect::reason(acl) {
                Some(why) if suspect::is_certain(acl) => {
                    return Err(Failure::Usage(format!(
                        "no ACL was added, since one would never match: {why}"
                    )));
                }
                Some(why) => progress::warn(format_args!("an ACL may never match: {why}")),
                None => {}
            }
        }
        Ok(acls)
    }

    fn check(&self) -> Result<(), Failure> {
        let why = if !self.is_complete() {
            "an ACL needs --principal, a resource such as --topic, and --operation, --producer or \
             --consumer"
        } else if self.suspect {
            "--suspect is a filter for `list` and `remove`; --verbatim adds such an ACL"
        } else {
            return Ok(());
        };
        Err(Failure::Usage(why.to_owned()))
    }

    /// The flags as a test of many ACLs.
    pub(super) fn matcher(&self) -> Matcher<'_> {
        Matcher {
            flags: self,
            is_complete: self.is_complete(),
            resources: self.resources().into_iter().collect(),
            principals: self.principal.iter().collect(),
            hosts: self.host.iter().cloned().chain(self.hosts()).collect(),
        }
    }

    fn resources(&self) -> Vec<(ResourceType, &str)> {
        let named = [
            (ResourceType::Topic, &self.topic),
            (ResourceType::Group, &self.group),
            (ResourceType::TransactionalId, &self.transactional_id),
            (ResourceType::DelegationToken, &self.delegation_token),
            (ResourceType::User, &self.user_principal),
        ];
        let named = named.into_iter();
        let named = named.flat_map(|(kind, all)| all.iter().map(move |name| (kind, name.as_str())));
        named.chain(self.cluster.then_some((ResourceType::Cluster, CLUSTER))).collect()
    }

    /// A prefix `*` would match only the names that begin with that character.
    fn pattern_type(&self, kind: ResourceType, name: &str) -> PatternType {
        let is_all = name == WILDCARD && !self.verbatim && !self.suspect;
        let is_prefix = self.prefixed && kind != ResourceType::Cluster && !is_all;
        if is_prefix { PatternType::Prefixed } else { PatternType::Literal }
    }

    fn hosts(&self) -> Vec<String> {
        self.host.iter().map(|host| binding::host(host)).collect()
    }

    fn has_operations(&self) -> bool {
        !self.operation.is_empty() || self.producer || self.consumer
    }

    /// The roles have the same operations as in `kafka-acls`.
    fn operations(&self, kind: ResourceType) -> Vec<Operation> {
        use Operation::{Create, Describe, Read, Write};
        let roles: [(bool, ResourceType, &[Operation]); 4] = [
            (self.producer, ResourceType::Topic, &[Write, Describe, Create]),
            (self.producer, ResourceType::TransactionalId, &[Write, Describe]),
            (self.consumer, ResourceType::Topic, &[Read, Describe]),
            (self.consumer, ResourceType::Group, &[Read]),
        ];
        let chosen = roles.into_iter().filter(|(is_chosen, on, _)| *is_chosen && *on == kind);
        chosen.flat_map(|(.., operations)| operations).chain(&self.operation).copied().collect()
    }
}

/// A selection with its names in sets, so that an ACL costs no look at each name.
pub(super) struct Matcher<'a> {
    flags: &'a Selection,
    is_complete: bool,
    resources: BTreeSet<(ResourceType, &'a str)>,
    principals: HashSet<&'a String>,
    /// As given, and as brokers write them.
    hosts: HashSet<String>,
}

impl Matcher<'_> {
    /// Whether `list` shows an ACL.
    pub(super) fn lists(&self, acl: &Acl) -> bool {
        let (kind, name) = (acl.resource_type, acl.resource_name.as_str());
        let has_prefix = |prefix: &str| {
            let next = self.resources.range((kind, prefix)..).next();
            next.is_some_and(|next| next.0 == kind && next.1.starts_with(prefix))
        };
        match acl.pattern_type {
            _ if self.flags.prefixed => self.matches_exactly(acl),
            PatternType::Literal if name == WILDCARD => self.matches(acl, has_prefix("")),
            PatternType::Literal => self.matches_exactly(acl),
            PatternType::Prefixed => self.matches(acl, has_prefix(name)),
        }
    }

    /// Whether `remove` removes an ACL.
    pub(super) fn removes(&self, acl: &Acl) -> bool {
        let has_defaults = (self.flags.deny || acl.permission == Permission::Allow)
            && (!self.hosts.is_empty() || acl.host == WILDCARD);
        self.matches_exactly(acl) && (!self.is_complete || has_defaults)
    }

    fn matches_exactly(&self, acl: &Acl) -> bool {
        let is_named = acl.pattern_type
            == self.flags.pattern_type(acl.resource_type, &acl.resource_name)
            && self.resources.contains(&(acl.resource_type, acl.resource_name.as_str()));
        self.matches(acl, is_named)
    }

    /// A flag that is absent matches every ACL.
    fn matches(&self, acl: &Acl, is_named: bool) -> bool {
        let flags = self.flags;
        let has_resource = match self.resources.is_empty() {
            true => !flags.prefixed || acl.pattern_type == PatternType::Prefixed,
            false => is_named,
        };
        has_resource
            && (self.principals.is_empty() || self.principals.contains(&acl.principal))
            && (self.hosts.is_empty() || self.hosts.contains(&acl.host))
            && (!flags.has_operations()
                || flags.operations(acl.resource_type).contains(&acl.operation))
            && (!flags.deny || acl.permission == Permission::Deny)
            && (!flags.suspect || suspect::reason(acl).is_some())
    }
}

#[cfg(test)]
pub(super) mod tests {
    use clap::FromArgMatches;

    use super::*;

    fn parse(flags: &str) -> Selection {
        let command = Selection::augment_args(clap::Command::new("x")).no_binary_name(true);
        let matches = command.try_get_matches_from(flags.split_terminator(' ')).expect(flags);
        Selection::from_arg_matches(&matches).expect(flags)
    }

    /// The ACLs that these lines of flags add.
    pub(in crate::acl) fn added(lines: &[&str]) -> Vec<Acl> {
        lines.iter().flat_map(|flags| parse(flags).acls().expect(flags)).collect()
    }

    #[test]
    fn roles_and_lists_expand_to_acls() {
        for (flags, expected) in [
            ("--producer --topic t", "t:CREATE t:DESCRIBE t:WRITE"),
            ("--topic . --prefixed --operation read --host 10.0.0.0/8", ".:READ"),
            ("--topic d/a.proto --topic :.c:t --operation read", "d/a.proto:READ :.c:t:READ"),
            ("--group a/b --operation read --host 2001:db8::/32", "a/b:READ"),
            ("--group g,h --operation read --verbatim", "g,h:READ"),
            ("--user-principal * --operation all", "*:ALL"),
            ("--user-principal User:b --operation all", "User:b:ALL"),
            ("--consumer --topic t --group g", "t:DESCRIBE t:READ g:READ"),
            (
                "--producer --consumer --topic t --group g --transactional-id x",
                "t:CREATE t:DESCRIBE t:READ t:WRITE g:READ x:DESCRIBE x:WRITE",
            ),
            (
                "--cluster --operation describe-configs,DescribeConfigs",
                "kafka-cluster:DESCRIBE_CONFIGS",
            ),
        ] {
            let acls = added(&[&format!("--principal a {flags}")]);
            let word = |acl: &Acl| format!("{}:{}", acl.resource_name, acl.operation.name());
            let mut words = Vec::from_iter(acls.iter().map(word));
            let mut expected = Vec::from_iter(expected.split(' '));
            words.sort();
            expected.sort_unstable();
            assert_eq!(words, expected);
        }
        let acl = &added(&["--principal a --host ::1 --cluster --prefixed --operation all"])[0];
        assert_eq!((&*acl.principal, &*acl.host), ("User:a", "0:0:0:0:0:0:0:1"));
        assert_eq!(acl.pattern_type, PatternType::Literal);
    }

    #[test]
    fn the_wildcard_stays_one_among_prefixes() {
        let flags = "--principal a --consumer --topic t --group * --prefixed";
        for (more, group) in [("", PatternType::Literal), (" --verbatim", PatternType::Prefixed)] {
            let flags = format!("{flags}{more}");
            for acl in added(&[&flags]) {
                let expected = if acl.resource_name == "t" { PatternType::Prefixed } else { group };
                assert_eq!(acl.pattern_type, expected, "{flags}");
                assert!(parse(&flags).matcher().removes(&acl), "{flags}");
            }
        }
    }

    #[test]
    fn acls_that_would_never_match_are_refused() {
        for (flags, words) in [
            ("--topic t", "an ACL needs"),
            ("--topic t --operation read --host example.com", "an IP address"),
            ("--topic t --operation read --host 10.0.0.0/33", "an IP address"),
            ("--topic t --operation read --host 10.0.0.*", "an IP address"),
            ("--topic t --operation read --principal user:b", "write `User:b`"),
            ("--topic t --operation read --suspect", "--verbatim adds"),
            ("--topic t,u --operation read", "a list"),
            ("--topic a:b --operation read", "cannot be part of a topic name"),
            ("--topic urn:a --operation read", "for a registry's subject the ACL works"),
            ("--topic . --operation read", "cannot be named"),
            ("--topic t* --operation read", "--prefixed and a prefix"),
            ("--topic t* --prefixed --operation read", "--prefixed and a prefix"),
            ("--user-principal b --operation create-tokens", "write `User:b`"),
            ("--user-principal b --prefixed --operation create-tokens", "write `User:b`"),
            ("--group g --operation write", "WRITE is no operation on a GROUP"),
            ("--producer --topic t --group g", "no operation on a GROUP"),
        ] {
            let error = parse(&format!("--principal a {flags}")).acls().expect_err(flags);
            assert!(error.to_string().contains(words), "{flags}: {error}");
        }
    }

    #[test]
    fn an_odd_name_that_can_match_is_added_as_suspect() {
        for (flags, words) in [
            ("--topic t --operation read --principal urn:b", "write `User:urn:b`"),
            ("--topic t --operation read --principal User:User:b", "`User:` counts"),
            ("--topic t --operation read --principal group:b", "write `Group:b`"),
            ("--topic t --operation read --principal Group:*", "only `User:*`"),
            ("--topic t --operation read --principal b,c", "a list"),
            ("--group \"g\" --operation read", "quotes"),
            ("--group g* --operation read", "--prefixed and a prefix"),
            ("--transactional-id x* --prefixed --operation write", "--prefixed and a prefix"),
        ] {
            let acls = added(&[&format!("--principal a {flags}")]);
            assert!(acls.iter().find_map(suspect::reason).expect(flags).contains(words), "{flags}");
        }
    }

    #[test]
    fn names_are_trimmed_unless_a_stored_acl_has_them() {
        let clean = added(&["--principal a --group g --host ::1 --operation read"]);
        for flags in [
            "--principal \u{feff}a --group g --host ::1 --operation read\r",
            "--principal \tUser:\u{a0}a\r --group g --host ::1 --operation read",
            "--principal a --group g\r --host ::1 --operation read",
            "--principal a --group g --host ::1\r --operation read",
        ] {
            let trimmed = |stored: &[Acl]| {
                let mut selection = parse(flags);
                selection.trim(stored);
                selection
            };
            assert_eq!(trimmed(&[]).acls().expect(flags), clean);
            assert!(trimmed(&clean).matcher().removes(&clean[0]), "{flags:?}");
            let both = [added(&[&format!("{flags} --verbatim")]).remove(0), clean[0].clone()];
            for selection in [trimmed(&both), parse("--suspect")] {
                assert_eq!(
                    both.each_ref().map(|acl| selection.matcher().removes(acl)),
                    [true, false]
                );
            }
        }
    }

    #[test]
    fn a_list_includes_covering_patterns_and_a_removal_does_not() {
        let acls = added(&[
            "--principal a --topic ab --operation read",
            "--principal a --topic a --prefixed --operation read",
            "--principal b --topic * --operation read",
            "--principal a --topic ab --operation read --deny",
            "--principal a --topic ab --operation read --host ::1",
            "--principal a --group ab --operation read",
        ]);
        for (flags, listed, removed) in [
            ("", "012345", "012345"),
            ("--topic ab", "01234", "034"),
            ("--topic a --prefixed", "1", "1"),
            ("--topic A --topic ac --topic b", "12", ""),
            ("--topic A --group ab", "25", "5"),
            ("--group a", "", ""),
            ("--prefixed", "1", "1"),
            ("--principal b", "2", "2"),
            ("--operation write", "", ""),
            ("--principal a --topic ab --operation read", "0134", "0"),
            ("--principal a --topic ab --operation read --deny", "3", "3"),
            ("--principal a --topic ab --operation read --host ::1", "4", "4"),
        ] {
            let chosen = |test: fn(&Matcher<'_>, &Acl) -> bool| -> String {
                let all = (0..acls.len()).filter(|at| test(&parse(flags).matcher(), &acls[*at]));
                all.map(|at| at.to_string()).collect()
            };
            assert_eq!(
                [chosen(|it, acl| it.lists(acl)), chosen(|it, acl| it.removes(acl))],
                [listed, removed],
                "{flags}"
            );
        }
    }
}
