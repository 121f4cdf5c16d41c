//! Turns a file's text into its entries, and finds all that is wrong with them without a cluster.

use std::collections::BTreeMap;
use std::net::IpAddr;

use clap::ValueEnum;
use corelog_core::acl::{Acl, CLUSTER, PatternType, Permission, ResourceType, WILDCARD};
use corelog_core::metadata::name as topic_name;
use toml::de::{DeTable, DeValue};

use super::fields::Fields;
use super::model::{Entry, Id, Kind, Problem, Stated};
use super::scope::{self, Scope};
use super::syntax::{self, Lines};
use super::values::{exclusion, is_internal};
use crate::acl::{binding, suspect};
use crate::client::plain_value;
use crate::names;
use crate::quota::{self, CLIENT_ID, DEFAULT, Entity, IP, USER};

/// The last line of a file that is whole.
pub(super) const END: &str = "# end";

/// The keys that name an ACL's resource, other than `cluster`.
pub(super) const RESOURCES: [(&str, ResourceType); 5] = [
    ("topic", ResourceType::Topic),
    ("group", ResourceType::Group),
    ("transactional_id", ResourceType::TransactionalId),
    ("delegation_token", ResourceType::DelegationToken),
    ("user_principal", ResourceType::User),
];

/// The types of a quota's entity, each with the key of a name and the key of the default.
pub(super) const ENTITIES: [(&str, &str, &str); 3] = [
    (USER, "user", "default_user"),
    (CLIENT_ID, "client_id", "default_client_id"),
    (IP, "ip", "default_ip"),
];

const VERBATIM: &str = "if that is intended, add verbatim = true";
const MORE_CONFIGS: &str = ". Configs follow a line such as [topic.configs]";

/// What a file declares.
#[derive(Debug, Default)]
pub(super) struct Wanted {
    pub(super) entries: BTreeMap<Id, Entry>,
    /// The parts of a cluster from which it was exported; none for a whole one.
    pub(super) scopes: Vec<Stated<Scope>>,
    /// The line that says that the export has left something out.
    pub(super) incomplete: Option<usize>,
    pub(super) has_end: bool,
}

/// Reads one table, and adds it to what is wanted.
type Reader = fn(&mut Fields<'_>, &mut Wanted);

/// The tables of a file, and what an unknown key in each is told besides the known ones.
const TABLES: [(&str, Reader, &str); 7] = [
    ("topic", topic, MORE_CONFIGS),
    ("group", group, ". Configs follow the line [group.configs]"),
    ("brokers", brokers, ". Configs follow the line [brokers.configs]"),
    ("quota", quotas, ", or a quota such as producer_byte_rate"),
    ("acl", acls, ""),
    ("scope", exported_scope, ""),
    ("incomplete", incomplete, ""),
];

/// The entries that are usable, and the problems of the others.
pub(super) fn parse(text: &str) -> (Wanted, Vec<Problem>) {
    // Files that were concatenated have a byte order mark each.
    let text = text.replace("\n\u{feff}", "\n");
    let text = syntax::without_unknown_entries(&text, &TABLES.map(|(key, ..)| key));
    let (document, errors) = DeTable::parse_recoverable(&text);
    if let Some(format) = syntax::other_format(&text).filter(|_| !errors.is_empty()) {
        let why = format!("the file is {format}, and must be TOML as `corelog export` prints it");
        return (Wanted::default(), vec![Problem::new(None, why)]);
    }
    let lines = Lines::new(&text);
    let broken = lines.problems(&errors);
    let mut top = Fields::new(&lines, 1, document.get_ref());
    let mut tables = Vec::new();
    for (key, read, more) in TABLES {
        tables.extend(top.tables(key).into_iter().map(|fields| (fields, read, more)));
    }
    tables.sort_by_key(|(fields, ..)| fields.line);
    let ends = Vec::from_iter(tables.iter().skip(1).map(|(fields, ..)| fields.line));
    let has_end = text.trim_end().lines().next_back().is_some_and(|last| last.trim() == END);
    let mut wanted = Wanted { has_end, ..Wanted::default() };
    let mut problems = top.finish(", each as in [[topic]]");
    // What the parser makes of a broken line, and of its entry, is nothing that anybody wrote.
    let is_broken = |from: usize, before: usize| {
        let first = broken.partition_point(|problem| problem.line < Some(from));
        broken.get(first).is_some_and(|problem| problem.line < Some(before))
    };
    problems.retain(|problem| problem.line.is_none_or(|line| !is_broken(line, line + 1)));
    for (at, (mut fields, read, more)) in tables.into_iter().enumerate() {
        if !is_broken(fields.line, ends.get(at).copied().unwrap_or(usize::MAX)) {
            read(&mut fields, &mut wanted);
            problems.extend(fields.finish(more));
        }
    }
    problems.extend(broken);
    problems.extend(collisions(&wanted));
    (wanted, problems)
}

fn add(fields: &mut Fields<'_>, wanted: &mut Wanted, id: Id, entry: Entry) {
    let line = fields.line;
    if is_internal(&id) {
        fields.fail(line, format_args!("{id} is internal, and the brokers manage it; remove it"));
    } else if let Some(Entry { line: first, .. }) = wanted.entries.get(&id) {
        fields.fail(line, format_args!("{id} is also in line {first}; keep one"));
    } else {
        wanted.entries.insert(id, Entry { line, ..entry });
    }
}

/// A broker would notice these only after it has created one of the two.
fn collisions(wanted: &Wanted) -> Vec<Problem> {
    let mut seen = BTreeMap::new();
    let topics = wanted.entries.iter().filter(|(id, _)| id.kind() == Kind::Topics);
    let collision = |(id, entry): (&Id, &Entry)| {
        let line = seen.insert(id.name().replace('.', "_"), entry.line)?;
        let why = format!("{id} collides with that of line {line}, since `.` and `_` count as one");
        Some(Problem::new(entry.line, why))
    };
    topics.filter_map(collision).collect()
}

fn configs(fields: &mut Fields<'_>, kind: Kind) -> BTreeMap<String, Stated<String>> {
    let mut configs = fields.values("configs");
    configs.retain(|name, stated| {
        let plain = match exclusion(kind, name) {
            Some(why) => Err(format!("`{name}` belongs into no file: {why}")),
            None => plain_value(name, &stated.value).map_err(|failure| failure.to_string()),
        };
        plain.map(|plain| stated.value = plain).map_err(|why| fields.fail(stated.line, why)).is_ok()
    });
    configs
}

fn topic(fields: &mut Fields<'_>, wanted: &mut Wanted) {
    fields.require("name");
    let name = fields.text("name");
    let entry = Entry {
        partitions: fields.count("partitions"),
        replication_factor: fields.count("replication_factor"),
        values: configs(fields, Kind::Topics),
        ..Entry::default()
    };
    let Some(name) = name else { return };
    match topic_name::check(name.value) {
        Ok(()) => add(fields, wanted, Id::Topic(name.value.to_owned()), entry),
        Err(fault) => fields.fail(name.line, fault),
    }
}

/// Why a group's name is probably a mistake.
pub(super) fn group_flaw(name: &str) -> Option<&'static str> {
    (names::trim(name) != name).then_some("the name has white space at an end")
}

fn group(fields: &mut Fields<'_>, wanted: &mut Wanted) {
    fields.require("name");
    let (name, is_verbatim) = (fields.text("name"), fields.flag("verbatim"));
    let entry = Entry { values: configs(fields, Kind::Groups), ..Entry::default() };
    let Some(name) = name else { return };
    match group_flaw(name.value).filter(|_| !is_verbatim) {
        _ if name.value.is_empty() => fields.fail(name.line, "the group's name is empty"),
        Some(flaw) => fields.fail(name.line, format_args!("{flaw}; {VERBATIM}")),
        None => add(fields, wanted, Id::Group(name.value.to_owned()), entry),
    }
}

fn brokers(fields: &mut Fields<'_>, wanted: &mut Wanted) {
    let entry = Entry { values: configs(fields, Kind::Brokers), ..Entry::default() };
    add(fields, wanted, Id::Brokers, entry);
}

/// Why a name in a quota's entity probably matches no client.
pub(super) fn entity_flaw(kind: &str, name: &str) -> Option<&'static str> {
    match (kind, name) {
        (_, WILDCARD | DEFAULT) => Some("this is no wildcard, unlike a key such as `default_user`"),
        (IP, _) => name.parse::<IpAddr>().is_err().then_some("this is no IP address"),
        (USER, _) => names::user_flaw(name),
        _ => names::flaw(name),
    }
}

fn quotas(fields: &mut Fields<'_>, wanted: &mut Wanted) {
    let (mut entity, is_verbatim) = (Entity::new(), fields.flag("verbatim"));
    for (kind, key, default_key) in ENTITIES {
        match (fields.text(key), fields.flag(default_key)) {
            (None, false) => {}
            (None, true) => _ = entity.insert(kind.to_owned(), None),
            (Some(name), true) => {
                fields.fail(name.line, format_args!("give `{key}` or `{default_key}`, not both"));
            }
            (Some(Stated { value, line }), false) => {
                if let Some(flaw) = entity_flaw(kind, value).filter(|_| !is_verbatim) {
                    fields.fail(line, format_args!("{key} {value:?}: {flaw}; {VERBATIM}"));
                }
                let name = if is_verbatim { value.into() } else { quota::normalized(kind, value) };
                entity.insert(kind.to_owned(), Some(name));
            }
        }
    }
    if entity.is_empty() && !fields.has_failed() {
        let why = "a quota needs `user`, `client_id`, `ip`, or one such as default_user = true";
        fields.fail(fields.line, why);
    }
    let (mut entry, is_named) = (Entry::default(), !fields.has_failed());
    let is_quota = |key: &str, value: &DeValue<'_>| {
        let is_known = key.ends_with("_rate") || key == "request_percentage";
        is_known || value.is_integer() || value.is_float()
    };
    for (key, Stated { value, line }) in fields.take_others(is_quota) {
        match quota::quota(&format!("{key}={value}")) {
            Ok((key, it)) => _ = entry.values.insert(key, Stated { value: it.to_string(), line }),
            Err(why) => fields.fail(line, format_args!("`{key}`: {why}")),
        }
    }
    if is_named {
        add(fields, wanted, Id::Quota(entity), entry);
    }
}

/// Why an ACL probably matches no request.
pub(super) fn acl_flaw(acl: &Acl) -> Option<String> {
    let wrong = binding::check_operation(acl.resource_type, acl.operation).err();
    let reason = suspect::reason(acl).map(|reason| reason.replace("--prefixed", "prefixed = true"));
    let reason = reason.map(|reason| reason.replace("--verbatim", "verbatim = true"));
    wrong.map(|failure| failure.to_string()).or(reason)
}

fn acls(fields: &mut Fields<'_>, wanted: &mut Wanted) {
    fields.require("principal");
    fields.require("operations");
    let (principal, host) = (fields.text("principal"), fields.text("host"));
    let operations = fields.list("operations", binding::operation);
    let named = RESOURCES.map(|(key, kind)| Some((kind, fields.text(key)?.value)));
    let cluster = fields.flag("cluster").then_some((ResourceType::Cluster, CLUSTER));
    let resources = Vec::from_iter(named.into_iter().flatten().chain(cluster));
    let [is_prefixed, is_deny, is_verbatim] =
        ["prefixed", "deny", "verbatim"].map(|key| fields.flag(key));
    let (Some(principal), false) = (principal, fields.has_failed()) else { return };
    let [(resource_type, name)] = resources[..] else {
        let why = "an ACL needs exactly one resource, such as topic = \"orders\" or cluster = true";
        return fields.fail(fields.line, why);
    };
    let host = host.map_or(WILDCARD, |host| host.value);
    let (principal, host) = match binding::principal(principal.value) {
        _ if is_verbatim => (principal.value.to_owned(), host.to_owned()),
        Ok(principal) => (principal, binding::host(host)),
        Err(why) => return fields.fail(principal.line, format_args!("`principal`: {why}")),
    };
    if name.is_empty() || is_prefixed && resource_type == ResourceType::Cluster && !is_verbatim {
        return fields.fail(fields.line, "the ACL's resource needs a name or a prefix");
    }
    for operation in operations {
        let acl = Acl {
            resource_type,
            resource_name: name.to_owned(),
            pattern_type: if is_prefixed { PatternType::Prefixed } else { PatternType::Literal },
            principal: principal.clone(),
            host: host.clone(),
            operation,
            permission: if is_deny { Permission::Deny } else { Permission::Allow },
        };
        if let Some(flaw) = acl_flaw(&acl).filter(|_| !is_verbatim) {
            let why = format!("the ACL may never match: {flaw}; {VERBATIM}");
            return fields.fail(fields.line, why);
        }
        add(fields, wanted, Id::Acl(acl), Entry::default());
    }
}

fn exported_scope(fields: &mut Fields<'_>, wanted: &mut Wanted) {
    let kinds = fields.list("kinds", |text| Kind::from_str(text, true));
    let value = Scope { kinds, prefixes: fields.list("prefixes", scope::prefix) };
    wanted.scopes.push(Stated { value, line: fields.line });
}

fn incomplete(fields: &mut Fields<'_>, wanted: &mut Wanted) {
    fields.text("reason");
    wanted.incomplete.get_or_insert(fields.line);
}
