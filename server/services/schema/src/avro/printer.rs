//! From a model to the text that Java's library prints, and to Confluent's normal form of it.

use std::collections::HashSet;
use std::fmt::{self, Write};

use super::defaults;
use super::logical::Logical;
use super::model::{Field, Id, Kind, Model, Name, Named, Properties, Type};
use crate::json::{Json, Quoted};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// The root of a referenced schema is only named.
    Canonical,
    /// Also sorts properties and aliases, and gives defaults one spelling.
    Normalized,
    /// Defines every type.
    Resolved,
}

pub(super) fn print(model: &Model, form: Form) -> String {
    let referenced = model.referenced.iter().filter(|_| form != Form::Resolved);
    let known = referenced.filter_map(|&id| model.kind(id).named()).map(|n| &n.name).collect();
    let is_normal = form == Form::Normalized;
    let mut printer = Printer { model, is_normal, known, pieces: Vec::new() };
    // A chain of named types can be longer than a thread's stack allows.
    let mut stack = vec![Piece::Type(model.root, "")];
    let mut text = String::new();
    while let Some(piece) = stack.pop() {
        match piece {
            Piece::Text(piece) => text += &piece,
            Piece::Type(id, namespace) => {
                printer.expand(&model.types[id], namespace);
                stack.extend(printer.pieces.drain(..).rev());
            }
        }
    }
    text
}

enum Piece<'a> {
    Text(String),
    /// A type that is still to be printed, with the namespace around it.
    Type(Id, &'a str),
}

struct Printer<'a> {
    model: &'a Model,
    is_normal: bool,
    known: HashSet<&'a Name>,
    /// The pieces of the type that is being expanded.
    pieces: Vec<Piece<'a>>,
}

impl<'a> Printer<'a> {
    fn text(&mut self, text: impl fmt::Display) {
        match self.pieces.last_mut() {
            Some(Piece::Text(last)) => _ = write!(last, "{text}"),
            _ => self.pieces.push(Piece::Text(text.to_string())),
        }
    }

    fn attribute(&mut self, name: &str, value: impl fmt::Display) {
        self.text(format_args!(",{}:{value}", Quoted(name)));
    }

    fn optional(&mut self, name: &str, value: Option<&str>) {
        if let Some(value) = value {
            self.attribute(name, Quoted(value));
        }
    }

    fn list<T>(&mut self, all: &'a [T], mut one: impl FnMut(&mut Self, &'a T)) {
        self.text('[');
        for (index, element) in all.iter().enumerate() {
            self.text(if index == 0 { "" } else { "," });
            one(self, element);
        }
        self.text(']');
    }

    fn expand(&mut self, defined: &'a Type, namespace: &'a str) {
        let kind = &defined.kind;
        match kind {
            Kind::Union(branches) => {
                return self.list(branches, |p, &id| p.pieces.push(Piece::Type(id, namespace)));
            }
            Kind::Array(id) | Kind::Map(id) => {
                self.text(format_args!("{{\"type\":\"{}\"", kind.keyword()));
                self.attribute(if matches!(kind, Kind::Array(_)) { "items" } else { "values" }, "");
                self.pieces.push(Piece::Type(*id, namespace));
            }
            _ => match kind.named() {
                Some(named) if self.known.insert(&named.name) => {
                    self.define(kind, named, namespace)
                }
                Some(named) => return self.text(Quoted(named.name.within(namespace))),
                None if defined.properties.is_empty() => return self.text(Quoted(kind.keyword())),
                None => self.text(format_args!("{{\"type\":\"{}\"", kind.keyword())),
            },
        }
        let first: &[&str] = match defined.logical {
            Some(Logical::Decimal { scale: 0, .. }) => &["logicalType", "precision"],
            Some(Logical::Decimal { .. }) => &["logicalType", "precision", "scale"],
            Some(_) => &["logicalType"],
            None => &[],
        };
        self.properties(&defined.properties, first);
        if let Some(Named { name, aliases, .. }) = kind.named() {
            let mut aliases = Vec::from_iter(aliases);
            if self.is_normal {
                // An alias in the null namespace sorts as ".name".
                let dot =
                    |alias: &Name| alias.namespace().is_empty() && !name.namespace().is_empty();
                aliases.sort_by_key(|&alias| (!dot(alias), alias.full()));
            }
            self.aliases(aliases.iter().map(|alias| alias.within(name.namespace())));
        }
        self.text('}');
    }

    fn define(&mut self, kind: &'a Kind, named: &'a Named, around: &str) {
        let is_error = matches!(kind, Kind::Record(record) if record.is_error) && !self.is_normal;
        let keyword = if is_error { "error" } else { kind.keyword() };
        self.text(format_args!("{{\"type\":\"{keyword}\""));
        self.attribute("name", Quoted(named.name.simple()));
        let namespace = named.name.namespace();
        self.optional("namespace", (namespace != around).then_some(namespace));
        let is_normal = self.is_normal;
        self.optional("doc", named.doc.as_deref().filter(|doc| !(is_normal && doc.is_empty())));
        match kind {
            Kind::Record(record) => {
                self.attribute("fields", "");
                self.list(&record.fields, |printer, field| printer.field(field, namespace));
            }
            Kind::Enum(symbols) => {
                self.attribute("symbols", "");
                self.list(&symbols.symbols, |printer, symbol| printer.text(Quoted(symbol)));
                self.optional("default", symbols.default.as_deref());
            }
            Kind::Fixed(_, size) => self.attribute("size", size),
            _ => unreachable!("no other type has a name"),
        }
    }

    fn field(&mut self, field: &'a Field, namespace: &'a str) {
        self.text(format_args!("{{\"name\":{},\"type\":", Quoted(&field.name)));
        self.pieces.push(Piece::Type(field.id, namespace));
        self.optional("doc", field.doc.as_deref());
        if let Some(mut default) = field.default.clone() {
            if self.is_normal {
                defaults::normalize(self.model, field.id, &mut default);
                default.sort_keys();
            }
            self.attribute("default", default);
        }
        self.optional("order", field.order);
        let mut aliases = Vec::from_iter(field.aliases.iter().map(String::as_str));
        if self.is_normal {
            aliases.sort_unstable();
        }
        self.aliases(aliases.into_iter());
        self.properties(&field.properties, &[]);
        self.text('}');
    }

    fn aliases<'b>(&mut self, aliases: impl Iterator<Item = &'b str>) {
        let quoted = Vec::from_iter(aliases.map(|alias| Quoted(alias).to_string()));
        if !quoted.is_empty() {
            self.attribute("aliases", format_args!("[{}]", quoted.join(",")));
        }
    }

    /// In the normal form the properties in `first` lead, and the others are sorted.
    fn properties(&mut self, properties: &Properties, first: &[&str]) {
        let mut properties = properties.clone();
        if self.is_normal {
            let rank = |name: &str| first.iter().position(|&one| one == name).unwrap_or(usize::MAX);
            properties.sort_by(|(a, _), (b, _)| (rank(a), a).cmp(&(rank(b), b)));
            properties.iter_mut().map(|(_, value)| value).for_each(Json::sort_keys);
        }
        for (name, value) in &properties {
            self.attribute(name, value);
        }
    }
}
