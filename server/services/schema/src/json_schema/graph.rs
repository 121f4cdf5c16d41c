//! A schema as a graph of subschemas, whose keywords are checked and whose `$ref`s are resolved.

use std::collections::BTreeSet;

use crate::json::Json;

/// The place of a node in its graph. Subschemas that are written alike have one id.
pub(super) type Id = usize;

/// The schema `true`. Compatibility tells it apart from `{}`.
pub(super) const TRUE: Id = 0;

/// The schema `false`.
pub(super) const FALSE: Id = 1;

/// The keywords that are kept although they constrain no value.
pub(super) const ANNOTATIONS: [&str; 6] =
    ["title", "default", "contentEncoding", "connect.type", "connect.index", "connect.parameters"];

/// The names that `type` takes.
pub(super) const TYPES: [&str; 7] =
    ["null", "boolean", "integer", "number", "string", "array", "object"];

/// What each subschema adds to the `bytes` of its parent.
pub(super) const ENTRY_BYTES: usize = 16;

/// What follows a keyword.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) enum Argument {
    Value(Json),
    One(Id),
    List(Vec<Id>),
    Named(Vec<(String, Id)>),
}

impl Argument {
    pub(super) fn subschemas(&self) -> Vec<Id> {
        match self {
            Argument::Value(_) => Vec::new(),
            Argument::One(id) => vec![*id],
            Argument::List(ids) => ids.clone(),
            Argument::Named(entries) => entries.iter().map(|(_, id)| *id).collect(),
        }
    }
}

/// A subschema. A tuple is always `prefixItems`, and `dependencies` is split as in draft 2019-09.
/// The keyword `$schema` holds the URI of a meta-schema that values must match.
#[derive(Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Node {
    pub(super) keywords: Vec<(&'static str, Argument)>,
    /// Whether the draft is 2019-09 or later.
    pub(super) is_modern: bool,
    /// About the size of the keywords, without the subschemas: the work of reading them once.
    pub(super) bytes: usize,
}

/// The schemas of an array's elements.
pub(super) struct Items<'a> {
    /// For every element of an array that is no tuple.
    pub(super) all: Option<Id>,
    pub(super) tuple: &'a [Id],
    /// For the elements after the tuple.
    pub(super) rest: Option<Id>,
}

impl Node {
    pub(super) fn get(&self, keyword: &str) -> Option<&Argument> {
        self.keywords.iter().find(|(name, _)| *name == keyword).map(|(_, argument)| argument)
    }

    pub(super) fn has(&self, keyword: &str) -> bool {
        self.get(keyword).is_some()
    }

    pub(super) fn value(&self, keyword: &str) -> Option<&Json> {
        if let Some(Argument::Value(value)) = self.get(keyword) { Some(value) } else { None }
    }

    pub(super) fn text(&self, keyword: &str) -> Option<&str> {
        self.value(keyword)?.as_str()
    }

    pub(super) fn digits(&self, keyword: &str) -> Option<&str> {
        if let Json::Number(digits) = self.value(keyword)? { Some(digits) } else { None }
    }

    /// The strings of a keyword that takes a list of them, or one.
    pub(super) fn names(&self, keyword: &str) -> impl Iterator<Item = &str> {
        let value = self.value(keyword);
        let values = value.map(|one| one.as_array().unwrap_or(std::slice::from_ref(one)));
        values.unwrap_or_default().iter().filter_map(Json::as_str)
    }

    pub(super) fn one(&self, keyword: &str) -> Option<Id> {
        if let Some(Argument::One(id)) = self.get(keyword) { Some(*id) } else { None }
    }

    pub(super) fn list(&self, keyword: &str) -> &[Id] {
        if let Some(Argument::List(ids)) = self.get(keyword) { ids } else { &[] }
    }

    pub(super) fn named(&self, keyword: &str) -> &[(String, Id)] {
        if let Some(Argument::Named(entries)) = self.get(keyword) { entries } else { &[] }
    }

    pub(super) fn items(&self) -> Items<'_> {
        let (items, additional) = (self.one("items"), self.one("additionalItems"));
        match self.list("prefixItems") {
            tuple if self.has("prefixItems") => {
                Items { all: None, tuple, rest: items.or(additional) }
            }
            tuple => Items { all: items, tuple, rest: additional.filter(|_| !self.is_modern) },
        }
    }

    /// The target of a `$ref` beside which nothing else constrains a value.
    pub(super) fn alias(&self) -> Option<Id> {
        let is_idle = |name: &str| matches!(name, "$ref" | "format") || ANNOTATIONS.contains(&name);
        self.one("$ref").filter(|_| self.keywords.iter().all(|(name, _)| is_idle(name)))
    }

    pub(super) fn patterns(&self) -> impl Iterator<Item = &str> {
        let names = self.named("patternProperties").iter().map(|(pattern, _)| pattern.as_str());
        names.chain(self.text("pattern"))
    }
}

/// A schema with all that it refers to.
#[derive(Debug)]
pub(super) struct Graph {
    pub(super) nodes: Vec<Node>,
    pub(super) root: Id,
    pub(super) pattern_count: usize,
    pub(super) unbound: Option<Unbound>,
}

/// A dynamic reference that may have other targets than the one in the graph.
#[derive(Debug)]
pub(super) struct Unbound {
    /// In quotes.
    pub(super) reference: String,
    /// The names and texts of the schema and its references, in one spelling.
    pub(super) documents: BTreeSet<(String, String)>,
}

impl Graph {
    /// The node itself, or what an alias stands for. No alias refers to another.
    pub(super) fn target(&self, id: Id) -> Id {
        self.nodes[id].alias().unwrap_or(id)
    }
}
