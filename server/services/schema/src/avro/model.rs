//! A parsed schema: a graph of types, which name each other by their index.

use std::collections::HashMap;

use super::logical::Logical;
use super::path::Clipped;
use crate::json::Json;

/// The index of a type in its model.
pub(super) type Id = usize;

/// Attributes that Avro does not define, in the order of the text.
pub(super) type Properties = Vec<(String, Json)>;

/// A schema, and the schemas that it refers to.
#[derive(Debug, Default)]
pub(super) struct Model {
    pub(super) types: Vec<Type>,
    pub(super) root: Id,
    /// The root of each referenced schema.
    pub(super) referenced: Vec<Id>,
    /// The first fault that a stored schema may have and a new schema may not.
    pub(super) tolerated: Option<String>,
    /// Whether a type may be printed elsewhere than at its definition.
    pub(super) may_print_deeper: bool,
}

impl Model {
    pub(super) fn kind(&self, id: Id) -> &Kind {
        &self.types[id].kind
    }

    /// A type for a message: "int", "record shop.Order", "union [null, int]".
    pub(super) fn describe(&self, id: Id) -> String {
        const SHOWN: usize = 8;
        let kind = self.kind(id);
        if let Kind::Union(branches) = kind {
            let label = |&branch: &Id| Clipped(self.kind(branch).label()).to_string();
            let labels = Vec::from_iter(branches.iter().take(SHOWN).map(label));
            let more = if branches.len() > SHOWN { ", ..." } else { "" };
            return format!("union [{}{more}]", labels.join(", "));
        }
        match kind.named() {
            Some(named) => format!("{} {}", kind.keyword(), Clipped(named.name.full())),
            None => kind.keyword().to_owned(),
        }
    }
}

#[derive(Debug)]
pub(super) struct Type {
    pub(super) kind: Kind,
    pub(super) properties: Properties,
    /// `None` also for an unknown or invalid logical type, which Avro ignores.
    pub(super) logical: Option<Logical>,
}

#[derive(Debug)]
pub(super) enum Kind {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Array(Id),
    Map(Id),
    Union(Vec<Id>),
    Record(Box<Record>),
    Enum(Box<Enum>),
    Fixed(Box<Named>, usize),
}

impl Kind {
    pub(super) fn primitive(name: &str) -> Option<Kind> {
        use Kind::{Boolean, Bytes, Double, Float, Int, Long, Null, String};
        let all = [Null, Boolean, Int, Long, Float, Double, Bytes, String];
        all.into_iter().find(|kind| kind.keyword() == name)
    }

    pub(super) fn keyword(&self) -> &'static str {
        match self {
            Kind::Null => "null",
            Kind::Boolean => "boolean",
            Kind::Int => "int",
            Kind::Long => "long",
            Kind::Float => "float",
            Kind::Double => "double",
            Kind::Bytes => "bytes",
            Kind::String => "string",
            Kind::Array(_) => "array",
            Kind::Map(_) => "map",
            Kind::Union(_) => "union",
            Kind::Record(_) => "record",
            Kind::Enum(_) => "enum",
            Kind::Fixed(..) => "fixed",
        }
    }

    pub(super) fn named(&self) -> Option<&Named> {
        match self {
            Kind::Record(record) => Some(&record.named),
            Kind::Enum(symbols) => Some(&symbols.named),
            Kind::Fixed(named, _) => Some(named),
            _ => None,
        }
    }

    /// What tells this type from the other branches of a union.
    pub(super) fn label(&self) -> &str {
        self.named().map_or_else(|| self.keyword(), |named| named.name.full())
    }
}

/// What records, enums and fixed types share.
#[derive(Debug)]
pub(super) struct Named {
    pub(super) name: Name,
    pub(super) doc: Option<String>,
    pub(super) aliases: Vec<Name>,
}

#[derive(Debug)]
pub(super) struct Record {
    pub(super) named: Named,
    /// The type was written as `error`.
    pub(super) is_error: bool,
    pub(super) fields: Vec<Field>,
    pub(super) positions: HashMap<String, usize>,
}

impl Record {
    pub(super) fn field(&self, name: &str) -> Option<&Field> {
        self.positions.get(name).map(|&position| &self.fields[position])
    }
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) id: Id,
    pub(super) doc: Option<String>,
    pub(super) default: Option<Json>,
    /// `None` is ascending.
    pub(super) order: Option<&'static str>,
    pub(super) aliases: Vec<String>,
    pub(super) properties: Properties,
}

#[derive(Debug)]
pub(super) struct Enum {
    pub(super) named: Named,
    pub(super) symbols: Vec<String>,
    pub(super) positions: HashMap<String, usize>,
    pub(super) default: Option<String>,
}

/// A full name.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Name {
    full: String,
    /// Where the part after the namespace starts.
    start: usize,
}

impl Name {
    /// A dot in `name` overrides `namespace`. The null namespace is empty.
    pub(super) fn new(name: &str, namespace: &str) -> Name {
        match name.rsplit_once('.').unwrap_or((namespace, name)) {
            ("", simple) => Name { full: simple.to_owned(), start: 0 },
            (space, simple) => Name { full: format!("{space}.{simple}"), start: space.len() + 1 },
        }
    }

    pub(super) fn full(&self) -> &str {
        &self.full
    }

    pub(super) fn simple(&self) -> &str {
        &self.full[self.start..]
    }

    pub(super) fn namespace(&self) -> &str {
        &self.full[..self.start.saturating_sub(1)]
    }

    /// The name as it is written inside `namespace`.
    pub(super) fn within(&self, namespace: &str) -> &str {
        let simple = self.simple();
        let is_keyword = Kind::primitive(simple).is_some()
            || matches!(simple, "record" | "enum" | "array" | "map" | "union" | "fixed");
        if self.namespace() == namespace && !is_keyword { simple } else { &self.full }
    }
}
