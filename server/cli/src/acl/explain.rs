//! `corelog acl explain`: runs the broker's own authorizer on the cluster's ACLs.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::process::ExitCode;
use std::{fmt, slice};

use clap::Args;
use corelog_core::acl::{
    Acls, CLUSTER, Decision, GROUP_PREFIX, HostRange, Operation, Policy, ResourceType, Subject,
    WILDCARD, host_text,
};
use corelog_core::metadata::image::METADATA_VERSION;
use corelog_core::schedule::TARGET;
use corelog_wire::error_code::ErrorCode;
use serde::Serialize;

use super::binding::{self, Row, check_operation, describe, table};
use super::suspect;
use crate::client::{ClientArguments, Cluster, Config, Resource, connect, feature_levels};
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::print;
use crate::progress;

/// The exit code if the operation is denied.
const DENIED: u8 = 10;
const SUPER_USERS: &str = "super.users";
const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";

#[derive(Debug, Args)]
pub(crate) struct ExplainArguments {
    #[command(flatten)]
    question: Question,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Clone, Debug, Args)]
struct Question {
    /// A user's name, or TYPE:NAME
    #[arg(value_parser = binding::principal)]
    user: String,
    /// Such as read, write, create, delete, alter, describe or describe-configs
    #[arg(value_parser = operation)]
    operation: Operation,
    /// topic:NAME, group:NAME, transactional-id:ID, delegation-token:ID, user:NAME or cluster
    #[arg(value_parser = resource)]
    resource: (ResourceType, String),
    /// The client's IP address [default: one that no ACL names]
    #[arg(long, value_name = "ADDRESS")]
    host: Option<IpAddr>,
    /// A group in the token of the user's login, without `Group:`. May be repeated
    #[arg(long, value_name = "GROUP", value_parser = group)]
    member_of: Vec<String>,
}

fn group(text: &str) -> Result<String, &'static str> {
    match text.strip_prefix(GROUP_PREFIX).unwrap_or(text) {
        "" => Err("expected a group's name"),
        name => Ok(format!("{GROUP_PREFIX}{name}")),
    }
}

fn operation(text: &str) -> Result<Operation, String> {
    match binding::operation(text)? {
        Operation::All => Err("a request needs one operation; name it".to_owned()),
        operation => Ok(operation),
    }
}

fn resource(text: &str) -> Result<(ResourceType, String), String> {
    let (kind, name) = text.split_once(':').unwrap_or((text, ""));
    match (binding::resource_type(kind), name) {
        (Ok(ResourceType::Cluster), "" | CLUSTER) => Ok((ResourceType::Cluster, CLUSTER.into())),
        (Ok(ResourceType::Cluster), _) | (_, "") => {
            Err("expected `cluster`, or TYPE:NAME such as topic:orders".to_owned())
        }
        (Ok(ResourceType::User), name) => Ok((ResourceType::User, binding::principal(name)?)),
        (kind, name) => Ok((kind?, name.to_owned())),
    }
}

/// The authorizer's settings. `None` is a value that the broker does not reveal.
#[derive(Debug, Default)]
struct Settings {
    super_users: Option<BTreeSet<String>>,
    allows_without_acl: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Rule {
    NoAuthorizer,
    SuperUser,
    Acl,
    NoAclOnResource,
    NoMatchingAcl,
}

#[derive(Debug, Serialize)]
struct Explanation {
    principal: String,
    groups: Vec<String>,
    operation: &'static str,
    resource_type: &'static str,
    resource_name: String,
    host: Option<String>,
    allowed: bool,
    rule: Rule,
    acl: Option<Row>,
    /// The settings that the broker does not reveal, and that could reverse the decision.
    unknown: Vec<&'static str>,
    /// Without `--host`: the addresses for which the decision is the opposite.
    other_hosts: Vec<String>,
    /// The further groups whose members get the opposite decision from an ACL.
    other_groups: Vec<String>,
    /// For Write on a holding topic: Write on its target, which a producer needs too.
    #[serde(skip_serializing_if = "Option::is_none")]
    target: Option<Box<Explanation>>,
}

pub(super) fn run(
    ExplainArguments { question, client }: &ExplainArguments,
) -> Result<ExitCode, Failure> {
    check_operation(question.resource.0, question.operation)?;
    let mut cluster = connect(&client.bootstrap)?;
    let explanation = match cluster.retrying(|cluster| describe(cluster.any()?)) {
        Ok(acls) => {
            suspect::warn(&acls);
            let mut acls = Acls::from_iter(acls);
            let levels = cluster.retrying(|cluster| Ok(feature_levels(cluster.any()?)?))?;
            acls.set_metadata_version(levels.get(METADATA_VERSION).copied().unwrap_or(0));
            let target = question.target(&mut cluster)?;
            question.explain_with(target, &acls, &settings(&mut cluster)?)
        }
        Err(failure) if failure.has_code(ErrorCode::SecurityDisabled) => question.unrestricted(),
        Err(failure) => return Err(failure),
    };
    match print(client.output, &explanation) {
        Err(failure) if !failure.is_closed_pipe() => Err(failure),
        _ => Ok(if explanation.allowed { ExitCode::SUCCESS } else { DENIED.into() }),
    }
}

/// The settings of the broker with the lowest id.
fn settings(cluster: &mut Cluster) -> Result<Settings, Failure> {
    let Some(&node) = cluster.brokers()?.first() else { return Ok(Settings::default()) };
    let configs = match cluster.configs(&Resource::broker(node)) {
        Err(failure) if failure.has_code(ErrorCode::ClusterAuthorizationFailed) => {
            return Ok(Settings::default());
        }
        configs => configs?,
    };
    // Apache Kafka omits these settings if they are not set, and hides their values otherwise.
    let value = |name| configs.iter().find(|one| one.name == name).map_or(Some(""), Config::text);
    let users = |list: &str| list.split(';').map(|user| user.trim().to_owned()).collect();
    Ok(Settings {
        super_users: value(SUPER_USERS).map(users),
        allows_without_acl: value(ALLOW_EVERYONE).map(|it| it.trim().eq_ignore_ascii_case("true")),
    })
}

impl Question {
    fn unrestricted(&self) -> Explanation {
        Explanation {
            principal: self.user.clone(),
            groups: self.member_of.clone(),
            operation: self.operation.name(),
            resource_type: self.resource.0.name(),
            resource_name: self.resource.1.clone(),
            host: self.host.map(host_text),
            allowed: true,
            rule: Rule::NoAuthorizer,
            acl: None,
            unknown: Vec::new(),
            other_hosts: Vec::new(),
            other_groups: Vec::new(),
            target: None,
        }
    }

    /// The target, if the question is about Write on a holding topic.
    fn target(&self, cluster: &mut Cluster) -> Result<Option<String>, Failure> {
        if self.operation != Operation::Write || self.resource.0 != ResourceType::Topic {
            return Ok(None);
        }
        let name = self.resource.1.as_str();
        match cluster.topic(name).and_then(|_| cluster.configs(&Resource::topic(name))) {
            Ok(configs) => {
                let value = configs.iter().find(|one| one.name == TARGET).and_then(Config::text);
                Ok(value.map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned))
            }
            Err(failure) if failure.has_code(ErrorCode::TopicAuthorizationFailed) => {
                progress::warn(format_args!(
                    "without DESCRIBE_CONFIGS it is unknown whether `{}` is a holding topic, \
                     whose producers need WRITE on its target too",
                    Escaped(name)
                ));
                Ok(None)
            }
            // An ACL may have a name that no topic can have, such as `*`.
            Err(Failure::NoTopic(_) | Failure::Refused { .. }) => Ok(None),
            Err(failure) => Err(failure),
        }
    }

    /// Also answers the same question for a holding topic's `target`.
    fn explain_with(
        &self,
        target: Option<String>,
        acls: &Acls,
        settings: &Settings,
    ) -> Explanation {
        let target = target.map(|name| {
            let question = Question { resource: (ResourceType::Topic, name), ..self.clone() };
            Box::new(question.explain(acls, settings))
        });
        Explanation { target, ..self.explain(acls, settings) }
    }

    /// A hidden setting counts as its default.
    fn explain(&self, acls: &Acls, settings: &Settings) -> Explanation {
        let policy = Policy {
            super_users: settings.super_users.clone().unwrap_or_default(),
            allows_without_acl: settings.allows_without_acl.unwrap_or(false),
        };
        let (kind, name) = &self.resource;
        let decide_in = |groups: &[String], host: &str| {
            let first = HostRange::parse(host).map(|range| host_text(range.first()));
            let host = first.as_deref().unwrap_or(host);
            let subject = Subject { principal: &self.user, groups, host };
            acls.authorize(&policy, subject, self.operation, *kind, name)
        };
        let decide = |host: &str| decide_in(&self.member_of, host);
        let own_host = self.host.map_or_else(|| WILDCARD.to_owned(), host_text);
        let decision = decide(&own_host);
        let allowed = decision.is_allowed();
        let (rule, acl) = match decision {
            Decision::SuperUser => (Rule::SuperUser, None),
            Decision::Acl(acl) => (Rule::Acl, Some(Row::new(acl))),
            Decision::NoAclOnResource { .. } => (Rule::NoAclOnResource, None),
            Decision::NoMatchingAcl => (Rule::NoMatchingAcl, None),
        };
        let hidden = [
            (SUPER_USERS, settings.super_users.is_none() && !allowed),
            (
                ALLOW_EVERYONE,
                settings.allows_without_acl.is_none() && rule == Rule::NoAclOnResource,
            ),
        ];
        let unknown = hidden.into_iter().filter_map(|(name, is)| is.then_some(name)).collect();
        let hosts = BTreeSet::from_iter(acls.iter().map(|acl| acl.host.as_str()));
        let differs = |host: &&str| self.host.is_none() && decide(host).is_allowed() != allowed;
        let other_hosts = hosts.into_iter().filter(differs).map(str::to_owned).collect();
        let principals = BTreeSet::from_iter(acls.iter().map(|acl| &acl.principal));
        let reverses = |group: &&String| {
            let groups = [&self.member_of[..], slice::from_ref(*group)].concat();
            let decision = decide_in(&groups, &own_host);
            matches!(decision, Decision::Acl(_)) && decision.is_allowed() != allowed
        };
        let groups = principals.into_iter().filter(|one| one.starts_with(GROUP_PREFIX));
        let other_groups = groups.filter(reverses).cloned().collect();
        Explanation {
            allowed,
            rule,
            acl,
            unknown,
            other_hosts,
            other_groups,
            ..self.unrestricted()
        }
    }
}

impl fmt::Display for Explanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (principal, name) = (Escaped(&self.principal), Escaped(&self.resource_name));
        let (verdict, opposite) =
            if self.allowed { ("allowed", "denied") } else { ("denied", "allowed") };
        write!(f, "{verdict}: {} on {} `{name}`", self.operation, self.resource_type)?;
        write!(f, " for {principal}")?;
        if !self.groups.is_empty() {
            write!(f, " in {}", Escaped(self.groups.join(", ")))?;
        }
        self.host.iter().try_for_each(|host| write!(f, " from {host}"))?;
        match self.rule {
            Rule::NoAuthorizer => write!(f, "\nthe cluster has no authorizer"),
            Rule::SuperUser if !self.groups.is_empty() => {
                write!(f, "\n{principal} or one of its groups is in {SUPER_USERS}")
            }
            Rule::SuperUser => write!(f, "\n{principal} is in {SUPER_USERS}"),
            Rule::Acl => write!(f, "\nthis ACL decides:\n{}", table(self.acl.as_slice())),
            Rule::NoAclOnResource => {
                let is = if self.unknown.contains(&ALLOW_EVERYONE) { "defaults to" } else { "is" };
                write!(f, "\nthe resource has no ACL, and {ALLOW_EVERYONE} {is} {}", self.allowed)
            }
            Rule::NoMatchingAcl => write!(f, "\nthe resource has ACLs, and none of them allows it"),
        }?;
        if !self.other_hosts.is_empty() {
            write!(f, "\nit is {opposite} from {}", Escaped(self.other_hosts.join(", ")))?;
        }
        if !self.other_groups.is_empty() {
            let groups = Escaped(self.other_groups.join(" or "));
            write!(f, "\nit is {opposite} for a member of {groups}; see --member-of")?;
        }
        if !self.unknown.is_empty() {
            write!(
                f,
                "\nuncertain: {} may allow it. Apache Kafka hides these settings; Corelog shows \
                 them to users with DESCRIBE_CONFIGS on the cluster",
                self.unknown.join(" or ")
            )?;
        }
        if let Some(target) = &self.target {
            write!(
                f,
                "\n\n`{name}` is a holding topic, so producing to it needs WRITE on its target \
                 too:\n{target}"
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches;

    use super::*;
    use crate::acl::selection::tests::added;

    fn parse(line: &str) -> Result<Question, clap::Error> {
        let command = Question::augment_args(clap::Command::new("x")).no_binary_name(true);
        Question::from_arg_matches(&command.try_get_matches_from(line.split(' '))?)
    }

    #[test]
    fn the_deciding_rule_is_named() {
        let acls = Acls::from_iter(added(&[
            "--principal a --topic t --prefixed --operation read",
            "--principal * --topic top --operation all --deny --host 10.0.0.1",
            "--principal a --user-principal User:b --operation create-tokens",
            "--principal a --topic tip --operation read --deny --host 10.1.0.0/16",
            "--principal Group:dev --topic log --operation read",
            "--principal Group:ext --topic log --operation read --deny",
        ]));
        let known = |allows| Settings {
            super_users: Some(["User:root", "Group:ops"].map(str::to_owned).into()),
            allows_without_acl: Some(allows),
        };
        let (closed, open, hidden) = (known(false), known(true), Settings::default());
        for (line, settings, allowed, words) in [
            ("root read topic:top --host 10.0.0.1", &closed, true, "User:root is in super.users"),
            ("a describe topic:tea", &closed, true, "PREFIXED  User:a     *     READ"),
            ("a read topic:top --host 10.0.0.1", &closed, false, "10.0.0.1  ALL        DENY"),
            ("a read topic:top", &hidden, true, "it is denied from 10.0.0.1"),
            ("a read topic:tip --host 10.1.2.3", &closed, false, "10.1.0.0/16"),
            ("a read topic:tip", &closed, true, "it is denied from 10.1.0.0/16"),
            ("a read topic:log", &closed, false, "it is allowed for a member of Group:dev;"),
            ("a read topic:log --member-of dev", &closed, true, "denied for a member of Group:ext"),
            ("a read topic:log --member-of dev --member-of Group:ext", &closed, false, "DENY"),
            ("a alter cluster --member-of ops", &closed, true, "one of its groups is in super"),
            ("a create-tokens user:b", &closed, true, "on USER `User:b`"),
            ("a create-tokens user:User:b", &closed, true, "on USER `User:b`"),
            ("a write topic:tea", &open, false, "none of them allows it"),
            ("a read group:g", &open, true, "no.acl.found is true"),
            ("a alter cluster", &closed, false, "no.acl.found is false"),
            ("a write topic:tea", &hidden, false, "uncertain: super.users may allow it"),
            ("a read group:g", &hidden, false, "super.users or allow.everyone.if.no.acl.found may"),
            ("a\n read group:\x1b", &closed, false, "`\\u{1b}` for User:a\\n"),
        ] {
            let explanation = parse(line).expect(line).explain(&acls, settings);
            let text = explanation.to_string();
            assert!(explanation.allowed == allowed && text.contains(words), "{line}: {text}");
            assert_eq!(text.contains("uncertain"), words.contains(" may"), "{line}: {text}");
        }
    }

    #[test]
    fn write_on_a_holding_topic_is_explained_for_its_target_too() {
        let acls = Acls::from_iter(added(&[
            "--principal a --topic later --operation write",
            "--principal a --topic jobs --operation write",
        ]));
        let question = parse("a write topic:later").expect("a valid question");
        for (target, allowed, words) in [
            (Some("wages"), Some(false), "its target too:\ndenied: WRITE on TOPIC `wages`"),
            (Some("jobs"), Some(true), "its target too:\nallowed: WRITE on TOPIC `jobs`"),
            (None, None, "allowed: WRITE on TOPIC `later`"),
        ] {
            let found =
                question.explain_with(target.map(str::to_owned), &acls, &Settings::default());
            let text = found.to_string();
            assert!(found.allowed && text.contains(words), "{text}");
            assert_eq!(text.contains("holding topic"), target.is_some(), "{text}");
            assert_eq!(found.target.map(|it| it.allowed), allowed, "{text}");
        }
    }

    #[test]
    fn a_question_has_one_operation_and_a_typed_resource() {
        for line in ["a all cluster", "a fly cluster", "a read t", "a read x:t", "a read topic:"] {
            assert!(parse(line).is_err(), "{line}");
        }
    }
}
