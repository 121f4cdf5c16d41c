//! Writes what a cluster has as a file: sorted, one value a line, and without a time or an id, so
//! that only a change of the cluster changes it.

use std::collections::BTreeMap;
use std::fmt::{self, Write};

use corelog_client::escape::needs_escape;
use corelog_core::acl::{Acl, Operation, PatternType, Permission, ResourceType, WILDCARD};
use serde::ser::{Serialize, SerializeMap, Serializer};
use serde_json::{Number, Value};

use super::model::{Actual, Found, Gap, Id, Kind};
use super::parse::{END, ENTITIES, RESOURCES, acl_flaw, entity_flaw, group_flaw};
use super::scope::Scope;
use super::values::{exclusion, readable};
use crate::output::counted;
use crate::quota::{Entity, normalized};

const HEADER: &str = "# A cluster's topics, configs, ACLs and quotas, for `corelog apply`.";

/// An export.
#[derive(Debug, Default)]
pub(super) struct Document {
    scope: Scope,
    entries: BTreeMap<Kind, Vec<Section>>,
    /// What the user could not see.
    pub(super) incomplete: Vec<String>,
    /// The configs whose values the broker hides.
    pub(super) hidden: Vec<String>,
}

/// One entry.
#[derive(Debug, Default)]
struct Section {
    fields: Vec<(String, Value)>,
    configs: BTreeMap<String, Value>,
}

impl Section {
    fn with(mut self, key: &str, value: impl Into<Value>) -> Section {
        self.fields.push((key.to_owned(), value.into()));
        self
    }

    fn with_flag(self, key: &str, is_set: bool) -> Section {
        if is_set { self.with(key, true) } else { self }
    }
}

impl Document {
    pub(super) fn new(actual: &Actual, scope: &Scope) -> Document {
        let mut document = Document { scope: scope.clone(), ..Document::default() };
        for (kind, gap) in &actual.gaps {
            if let Gap::Unreadable(why) | Gap::Unlisted(why) = gap {
                document.incomplete.push(format!("the {} are missing: {why}", kind.words()));
            }
        }
        let (mut acls, mut refused) =
            (BTreeMap::<_, Vec<&Acl>>::new(), BTreeMap::<_, Vec<_>>::new());
        for (id, found) in &actual.found {
            if let Some(why) = &found.refusal {
                refused.entry(why).or_default().push(id);
            }
            match id {
                Id::Acl(acl) => {
                    let all = Acl { operation: Operation::All, ..acl.clone() };
                    acls.entry((&acl.principal, all)).or_default().push(acl);
                }
                _ => document.add(id, found),
            }
        }
        document.entries.insert(Kind::Acls, acls.values().map(|same| acl_section(same)).collect());
        for (why, ids) in refused {
            let more = Some(ids.len() - 1).filter(|more| *more > 0);
            let more =
                more.map(|more| format!(" and {}", counted(more, "other"))).unwrap_or_default();
            document.incomplete.push(format!("the configs of {}{more} are missing: {why}", ids[0]));
        }
        document
    }

    fn add(&mut self, id: &Id, found: &Found) {
        let (kind, mut configs) = (id.kind(), BTreeMap::new());
        for (name, value) in found.values.iter().filter(|one| exclusion(kind, one.0).is_none()) {
            match value {
                Some(text) => _ = configs.insert(name.clone(), typed(readable(kind, name, text))),
                None => self.hidden.push(format!("`{name}` of {id}")),
            }
        }
        let is_empty = configs.is_empty();
        let section = Section { fields: Vec::new(), configs };
        let section = match (id, found.topic) {
            (_, Some(topic)) => (section.with("name", id.name()))
                .with("partitions", topic.partitions)
                .with("replication_factor", topic.replication_factor),
            _ if is_empty => return,
            (Id::Group(name), _) => {
                section.with("name", id.name()).with_flag("verbatim", group_flaw(name).is_some())
            }
            (Id::Quota(entity), _) => match entity_section(entity) {
                Some(named) => {
                    section.configs.into_iter().fold(named, |all, (k, v)| all.with(&k, v))
                }
                None => return self.incomplete.push(format!("the {id} is of an unknown type")),
            },
            _ => section,
        };
        self.entries.entry(kind).or_default().push(section);
    }
}

fn entity_section(entity: &Entity) -> Option<Section> {
    let (mut section, mut is_odd) = (Section::default(), false);
    for (kind, key, default_key) in ENTITIES {
        section = match entity.get(kind) {
            None => section,
            Some(None) => section.with(default_key, true),
            Some(Some(name)) => {
                is_odd |= entity_flaw(kind, name).is_some() || normalized(kind, name) != *name;
                section.with(key, name.as_str())
            }
        };
    }
    (section.fields.len() == entity.len()).then(|| section.with_flag("verbatim", is_odd))
}

/// ACLs that differ only in their operation.
fn acl_section(same: &[&Acl]) -> Section {
    let (acl, section) = (same[0], Section::default());
    let section = section.with("principal", acl.principal.as_str());
    let mut section = match RESOURCES.iter().find(|(_, kind)| *kind == acl.resource_type) {
        Some((key, _)) => section.with(key, acl.resource_name.as_str()),
        None => section.with("cluster", true),
    };
    let is_prefixed = acl.pattern_type == PatternType::Prefixed;
    let mut operations = Vec::from_iter(same.iter().map(|acl| acl.operation.name().to_lowercase()));
    operations.sort();
    section = section.with_flag("prefixed", is_prefixed).with("operations", operations);
    if acl.host != WILDCARD {
        section = section.with("host", acl.host.as_str());
    }
    let is_odd = same.iter().any(|acl| acl_flaw(acl).is_some())
        || is_prefixed && acl.resource_type == ResourceType::Cluster;
    section.with_flag("deny", acl.permission == Permission::Deny).with_flag("verbatim", is_odd)
}

/// A number or a boolean needs no quotes, if it is read back as the same text.
fn typed(text: String) -> Value {
    let whole = text.parse::<i64>().ok().map(Value::from);
    let fraction = text.parse().ok().and_then(Number::from_f64).map(Value::from);
    let bare = whole.or(fraction).or(text.parse::<bool>().ok().map(Value::from));
    bare.filter(|value| Toml(value).to_string() == text).unwrap_or(Value::String(text))
}

/// A value on one line. Unlike the crate `toml`, it escapes what could mislead a reviewer.
struct Toml<'a>(&'a Value);

impl fmt::Display for Toml<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Value::String(text) => {
                f.write_char('"')?;
                text.chars().try_for_each(|character| match character {
                    '"' | '\\' => write!(f, "\\{character}"),
                    _ if needs_escape(character) => write!(f, "\\u{:04X}", u32::from(character)),
                    _ => f.write_char(character),
                })?;
                f.write_char('"')
            }
            Value::Array(items) => {
                let items = Vec::from_iter(items.iter().map(|item| Toml(item).to_string()));
                write!(f, "[{}]", items.join(", "))
            }
            other => write!(f, "{other}"),
        }
    }
}

fn write_pair(f: &mut fmt::Formatter<'_>, key: &str, value: &Value) -> fmt::Result {
    match !key.is_empty() && key.chars().all(|it| it.is_ascii_alphanumeric() || it == '_') {
        true => writeln!(f, "{key} = {}", Toml(value)),
        false => writeln!(f, "{} = {}", Toml(&key.into()), Toml(value)),
    }
}

fn write_section(f: &mut fmt::Formatter<'_>, table: &str, section: &Section) -> fmt::Result {
    writeln!(f)?;
    if !section.fields.is_empty() {
        writeln!(f, "[[{table}]]")?;
    }
    section.fields.iter().try_for_each(|(key, value)| write_pair(f, key, value))?;
    if !section.configs.is_empty() {
        writeln!(f, "[{table}.configs]")?;
    }
    section.configs.iter().try_for_each(|(key, value)| write_pair(f, key, value))
}

impl fmt::Display for Document {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{HEADER}")?;
        for reason in &self.incomplete {
            write_section(f, "incomplete", &Section::default().with("reason", reason.as_str()))?;
        }
        if !self.scope.is_whole() {
            let kinds = Vec::from_iter(self.scope.kinds.iter().map(|kind| kind.name().to_owned()));
            let lists = [("kinds", kinds), ("prefixes", self.scope.prefixes.clone())].into_iter();
            let lists = lists.filter(|(_, list)| !list.is_empty());
            write_section(
                f,
                "scope",
                &lists.fold(Section::default(), |all, (k, v)| all.with(k, v)),
            )?;
        }
        for (kind, sections) in &self.entries {
            let singular = kind.name().trim_end_matches('s');
            let table = if *kind == Kind::Brokers { kind.name() } else { singular };
            sections.iter().try_for_each(|section| write_section(f, table, section))?;
        }
        write!(f, "\n{END}")
    }
}

impl Serialize for Section {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        self.fields.iter().try_for_each(|(key, value)| map.serialize_entry(key, value))?;
        if !self.configs.is_empty() {
            map.serialize_entry("configs", &self.configs)?;
        }
        map.end()
    }
}

/// A list of entries for each kind, and the file's `text`.
impl Serialize for Document {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        for kind in <Kind as clap::ValueEnum>::value_variants() {
            map.serialize_entry(kind, self.entries.get(kind).map_or(&[][..], Vec::as_slice))?;
        }
        map.serialize_entry("incomplete", &self.incomplete)?;
        map.serialize_entry("hidden", &self.hidden)?;
        map.serialize_entry("text", &format!("{self}\n"))?;
        map.end()
    }
}
