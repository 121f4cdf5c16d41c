//! What the rules find wrong with one pair of subschemas.

use super::view::View;
use crate::json_schema::graph::Graph;
use crate::json_schema::text::shown;

/// The writer's subschema, and the reader's.
pub(super) type Pair<'a> = (View<'a>, View<'a>);

/// Answers the questions of the rules, which thus never recurse.
pub(super) trait Judge<'a> {
    fn is_compatible(&mut self, pair: Pair<'a>) -> bool;

    /// Counts the work of reading so many bytes of keywords, and says whether to go on.
    fn read(&mut self, bytes: usize) -> bool;

    /// Whether two whole nodes have the same constraints, at any depth.
    fn is_same(&mut self, pair: Pair<'a>) -> bool;

    /// A hash that subschemas share if they are written alike.
    fn likeness(&mut self, view: View<'a>) -> u64;

    /// Whether a pattern of this schema matches the name of a property.
    fn matches(&mut self, graph: &'a Graph, pattern: &'a str, name: &str) -> bool;
}

pub(super) enum Fault<'a> {
    /// `kind` is Confluent's error type.
    Own { kind: &'static str, writer: String, reader: String },
    /// A pair of subschemas is incompatible.
    Inner(Pair<'a>),
}

pub(super) struct Faults<'j, 'a> {
    pub(super) judge: &'j mut dyn Judge<'a>,
    /// Each with its path below the pair, which is empty for the pair itself.
    pub(super) found: Vec<(String, Fault<'a>)>,
}

impl<'a> Faults<'_, 'a> {
    pub(super) fn add(&mut self, at: &str, kind: &'static str, writer: &str, reader: &str) {
        let (writer, reader) = (writer.to_owned(), reader.to_owned());
        self.found.push((at.to_owned(), Fault::Own { kind, writer, reader }));
    }

    /// Adds a fault that shows both subschemas.
    pub(super) fn add_pair(&mut self, at: &str, kind: &'static str, (writer, reader): Pair<'a>) {
        self.add(at, kind, &writer.describe(), &reader.describe());
    }

    /// Adds a fault that shows a keyword's value on both sides.
    pub(super) fn add_keyword(&mut self, keyword: &str, kind: &'static str, pair: Pair<'a>) {
        let phrase = |view: View<'_>| match view.node().value(keyword) {
            Some(value) => format!("{keyword} {}", shown(value)),
            None => format!("no {keyword}"),
        };
        self.add(keyword, kind, &phrase(pair.0), &phrase(pair.1));
    }

    /// Demands that two subschemas are compatible, and says whether they are.
    pub(super) fn compare(&mut self, at: &str, pair: Pair<'a>) -> bool {
        let is_compatible = self.judge.is_compatible(pair);
        if !is_compatible {
            self.found.push((at.to_owned(), Fault::Inner(pair)));
        }
        is_compatible
    }
}
