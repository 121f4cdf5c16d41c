//! Whether a reader's schema can read a writer's data, with the verdicts of Java's
//! `SchemaCompatibility`.
//!
//! One pass compares each pair of types once and keeps why the pair fails. A second pass follows
//! those causes from the roots, and describes them.

use std::collections::{HashMap, HashSet};

use super::branches::Branches;
use super::model::{Enum, Field, Id, Kind, Model, Named, Record};
use super::path::{Clipped, join};
use crate::limits::{CHECK_STEPS, INCOMPATIBILITIES};
use crate::schema::{Incompatibility, SchemaError};

/// Types inside one another that a check follows, also through their names.
const CHECK_DEPTH: usize = 1000;

/// In a union with more branches, only those with the writer's name are tried.
const FEW_BRANCHES: usize = 64;

const MISSING_BRANCH: &str = "MISSING_UNION_BRANCH";

/// A type of the reader and a type of the writer.
type Pair = (Id, Id);

#[derive(Clone, Copy)]
enum Cause<'a> {
    Type,
    Name,
    Size(usize, usize),
    Symbols(&'a Enum, &'a Enum),
    /// The writer lacks this field of the reader, which has no default.
    Missing(&'a Field),
    /// The name and the aliases of this field of the reader match more than once.
    Ambiguous(&'a Field),
    /// No branch of the reader's union fits. The pair has the branch that was probably meant.
    Branch(Option<Pair>),
    /// A part fails: a field, the elements, or a branch of the writer's union.
    Within(Option<&'a str>, Pair),
}

pub(super) fn check(reader: &Model, writer: &Model) -> Result<Vec<Incompatibility>, SchemaError> {
    let (causes, wide) = Default::default();
    let mut check = Check { reader, writer, causes, wide, steps: 0, depth: 0 };
    let roots = (reader.root, writer.root);
    check.reads(roots)?;
    Ok(check.report(roots))
}

struct Check<'a> {
    reader: &'a Model,
    writer: &'a Model,
    /// Empty for a compatible pair, and for a pair that is still being compared.
    causes: HashMap<Pair, Box<[Cause<'a>]>>,
    wide: Branches<'a>,
    steps: usize,
    depth: usize,
}

impl<'a> Check<'a> {
    /// Counts a comparison. One of a long name counts as several.
    fn step(&mut self, name: &str) -> Result<(), SchemaError> {
        self.steps += 1 + name.len() / 256;
        if self.steps > CHECK_STEPS {
            let why = format!("the compatibility check takes more than {CHECK_STEPS} steps");
            return Err(SchemaError::Limit(why));
        }
        Ok(())
    }

    fn reads(&mut self, pair: Pair) -> Result<bool, SchemaError> {
        self.step("")?;
        if let Some(causes) = self.causes.get(&pair) {
            return Ok(causes.is_empty());
        }
        if self.depth == CHECK_DEPTH {
            let why = format!("the schemas have more than {CHECK_DEPTH} types inside one another");
            return Err(SchemaError::Limit(why));
        }
        self.causes.insert(pair, Box::default());
        self.depth += 1;
        let mut causes = Vec::new();
        self.compare(pair, &mut causes)?;
        self.depth -= 1;
        let is_compatible = causes.is_empty();
        self.causes.insert(pair, causes.into());
        Ok(is_compatible)
    }

    fn compare(&mut self, pair: Pair, causes: &mut Vec<Cause<'a>>) -> Result<(), SchemaError> {
        let (reader, writer) = (self.reader.kind(pair.0), self.writer.kind(pair.1));
        if reader.keyword() == writer.keyword() && !self.names_match(reader, writer)? {
            causes.push(Cause::Name);
        }
        match (reader, writer) {
            (_, Kind::Union(branches)) => {
                branches.iter().try_for_each(|&id| self.part(None, (pair.0, id), causes))
            }
            (Kind::Union(branches), _) if branches.len() > FEW_BRANCHES => {
                let (namesakes, steps) = self.wide.like(self.reader, pair.0, writer);
                self.steps += steps;
                self.branches(&namesakes, pair.1, causes)
            }
            (Kind::Union(branches), _) => self.branches(branches, pair.1, causes),
            (Kind::Array(one), Kind::Array(other)) | (Kind::Map(one), Kind::Map(other)) => {
                self.part(Some("[]"), (*one, *other), causes)
            }
            (Kind::Record(reader), Kind::Record(writer)) => self.fields(reader, writer, causes),
            (Kind::Enum(reader), Kind::Enum(writer)) => self.symbols(reader, writer, causes),
            _ => {
                causes.extend(scalar_cause(reader, writer));
                Ok(())
            }
        }
    }

    fn part(
        &mut self,
        step: Option<&'a str>,
        pair: Pair,
        causes: &mut Vec<Cause<'a>>,
    ) -> Result<(), SchemaError> {
        if !self.reads(pair)? {
            causes.push(Cause::Within(step, pair));
        }
        Ok(())
    }

    /// Namespaces count only in aliases. Types without names match.
    fn names_match(&mut self, reader: &Kind, writer: &Kind) -> Result<bool, SchemaError> {
        let (Some(Named { name, aliases, .. }), Some(writer)) = (reader.named(), writer.named())
        else {
            return Ok(true);
        };
        if name.simple() == writer.name.simple() {
            return Ok(true);
        }
        aliases.iter().try_for_each(|alias| self.step(alias.full()))?;
        // In Java, no alias of a type with a namespace leads into the null namespace.
        let is_reachable = name.namespace().is_empty() || !writer.name.namespace().is_empty();
        Ok(is_reachable && aliases.contains(&writer.name))
    }

    fn branches(
        &mut self,
        branches: &[Id],
        written: Id,
        causes: &mut Vec<Cause<'a>>,
    ) -> Result<(), SchemaError> {
        let (writer, mut meant) = (self.writer.kind(written), None);
        for &branch in branches {
            let (reader, pair) = (self.reader.kind(branch), (branch, written));
            if !self.names_match(reader, writer)? && !self.causes.contains_key(&pair) {
                self.step("")?;
            } else if self.reads(pair)? {
                return Ok(());
            } else if reader.keyword() == writer.keyword() && self.names_match(reader, writer)? {
                meant = meant.or(Some(pair));
            }
        }
        causes.push(Cause::Branch(meant));
        Ok(())
    }

    fn fields(
        &mut self,
        reader: &'a Record,
        writer: &'a Record,
        causes: &mut Vec<Cause<'a>>,
    ) -> Result<(), SchemaError> {
        for field in &reader.fields {
            let names = || std::iter::once(&field.name).chain(&field.aliases);
            names().try_for_each(|name| self.step(name))?;
            let mut matches = names().filter_map(|name| writer.field(name));
            match (matches.next(), matches.next()) {
                (Some(one), None) => self.part(Some(&field.name), (field.id, one.id), causes)?,
                (Some(_), Some(_)) => causes.push(Cause::Ambiguous(field)),
                (None, _) => {
                    causes.extend(field.default.is_none().then_some(Cause::Missing(field)))
                }
            }
        }
        Ok(())
    }

    fn symbols(
        &mut self,
        reader: &'a Enum,
        writer: &'a Enum,
        causes: &mut Vec<Cause<'a>>,
    ) -> Result<(), SchemaError> {
        if reader.default.is_none() {
            writer.symbols.iter().try_for_each(|symbol| self.step(symbol))?;
            causes.extend(unknown(reader, writer).next().map(|_| Cause::Symbols(reader, writer)));
        }
        Ok(())
    }

    /// A record that fails is reported at its first use only.
    fn report(&self, roots: Pair) -> Vec<Incompatibility> {
        let (mut found, mut seen, mut path) = (Vec::new(), HashSet::new(), Vec::new());
        // Each entry has the length of its path, and whether it lies in a union of the reader.
        let mut stack = vec![(Cause::Within(None, roots), roots, 0, false)];
        while let Some((cause, pair, length, in_union)) = stack.pop() {
            path.truncate(length);
            let (inner, in_union) = match cause {
                Cause::Within(step, inner) => {
                    path.extend(step);
                    (inner, in_union)
                }
                Cause::Branch(Some(inner)) => (inner, true),
                _ if found.len() == INCOMPATIBILITIES => break,
                _ => {
                    if let Cause::Missing(field) | Cause::Ambiguous(field) = cause {
                        path.push(field.name.as_str());
                    }
                    let (kind, reader, writer) = self.describe(cause, pair);
                    // Java says no more than this about anything inside a union.
                    let kind = if in_union { MISSING_BRANCH } else { kind };
                    found.push(Incompatibility { kind, path: join(&path), reader, writer });
                    continue;
                }
            };
            let is_record = matches!(self.reader.kind(inner.0), Kind::Record(_));
            if !is_record || seen.insert((inner, in_union)) {
                let causes = self.causes[&inner].iter().rev();
                stack.extend(causes.map(|&cause| (cause, inner, path.len(), in_union)));
            }
        }
        found
    }

    fn describe(&self, cause: Cause<'_>, pair: Pair) -> (&'static str, String, String) {
        let (reader, writer) = (self.reader.describe(pair.0), self.writer.describe(pair.1));
        match cause {
            Cause::Type => ("TYPE_MISMATCH", format!("type {reader}"), format!("type {writer}")),
            Cause::Name => ("NAME_MISMATCH", reader, writer),
            Cause::Size(one, other) => (
                "FIXED_SIZE_MISMATCH",
                format!("{reader} of {one} bytes"),
                format!("{writer} of {other} bytes"),
            ),
            Cause::Symbols(one, other) => {
                let symbols = Vec::from_iter(unknown(one, other)).join(", ");
                let symbols = Clipped(&symbols);
                let reader = format!("{reader} without {symbols} and without a default");
                ("MISSING_ENUM_SYMBOLS", reader, format!("{writer} with {symbols}"))
            }
            Cause::Missing(field) => {
                // Java compares an enum that has a default with the writer's whole record.
                let kind = match self.reader.kind(field.id) {
                    Kind::Enum(symbols) if symbols.default.is_some() => "TYPE_MISMATCH",
                    _ => "READER_FIELD_MISSING_DEFAULT_VALUE",
                };
                let reader = self.reader.describe(field.id);
                (kind, format!("type {reader} without a default"), "no such field".to_owned())
            }
            // Java throws, so Confluent has no error type for this.
            Cause::Ambiguous(field) => (
                "AMBIGUOUS_FIELD_ALIAS",
                format!("the aliases {}", Clipped(&field.aliases.join(", "))),
                "a field for more than one of the name and the aliases".to_owned(),
            ),
            Cause::Branch(_) => {
                (MISSING_BRANCH, format!("type {reader}"), format!("type {writer}"))
            }
            Cause::Within(..) => unreachable!("the report follows this cause"),
        }
    }
}

/// Whether the types are of one kind, or the writer's is promoted to the reader's.
pub(super) fn is_resolvable(reader: &Kind, writer: &Kind) -> bool {
    scalar_cause(reader, writer).is_none()
}

fn scalar_cause(reader: &Kind, writer: &Kind) -> Option<Cause<'static>> {
    match (reader, writer) {
        (Kind::Fixed(_, one), Kind::Fixed(_, other)) => {
            (one != other).then_some(Cause::Size(*one, *other))
        }
        (Kind::Long, Kind::Int)
        | (Kind::Float, Kind::Int | Kind::Long)
        | (Kind::Double, Kind::Int | Kind::Long | Kind::Float)
        | (Kind::Bytes, Kind::String)
        | (Kind::String, Kind::Bytes) => None,
        _ => (reader.keyword() != writer.keyword()).then_some(Cause::Type),
    }
}

/// The writer's symbols that the reader lacks.
fn unknown<'a>(reader: &'a Enum, writer: &'a Enum) -> impl Iterator<Item = &'a str> {
    let symbols = writer.symbols.iter().map(String::as_str);
    symbols.filter(|&symbol| !reader.positions.contains_key(symbol))
}
