//! Proves that no value fits two subschemas.
//!
//! A shape allows at least the values of its subschema, so a keyword that it ignores can only
//! prevent a proof. The exception is a writer's shape, which assumes that an object has no property
//! that its schema does not mention, and spells out each constant that is also a default. Without
//! that, any two open objects would overlap.

use std::cmp::Ordering;
use std::collections::{BTreeSet, HashMap, HashSet};

use super::faults::Judge;
use super::values::number;
use super::view::{Part, View};
use crate::json::Json;
use crate::json_schema::graph::{ENTRY_BYTES, FALSE, Id, Node};
use crate::json_schema::number::order;

/// The levels of subschemas that a proof follows.
pub(super) const LEVELS: u8 = 8;

/// The subschemas on one value that a shape takes in.
const NODES: usize = 32;

/// The keywords by which an object may need or expect a property that it does not list.
const UNLISTED: [&str; 9] = [
    "const",
    "enum",
    "minProperties",
    "dependentRequired",
    "dependentSchemas",
    "patternProperties",
    "propertyNames",
    "if",
    "$schema",
];

/// The kinds of values, as bits.
const NULL: u8 = 1;
const BOOLEAN: u8 = 2;
const INTEGER: u8 = 4;
const FRACTION: u8 = 8;
const STRING: u8 = 16;
const ARRAY: u8 = 32;
const OBJECT: u8 = 64;
const NUMBER: u8 = INTEGER | FRACTION;
const ANY: u8 = 127;

/// A number, and whether the range ends just before it.
type End<'a> = (&'a str, bool);

/// The values that fit some subschemas at once.
#[derive(Clone)]
pub(super) struct Shape<'a> {
    /// Each with its `properties`.
    nodes: Vec<(View<'a>, HashMap<&'a str, Id>)>,
    /// The `anyOf`s and `oneOf`s of those nodes.
    choices: Vec<(View<'a>, &'a [Id])>,
    kinds: u8,
    pub(super) constants: Option<HashSet<&'a Json>>,
    pub(super) required: BTreeSet<&'a str>,
    is_writer: bool,
    has_unlisted: bool,
    /// The work of reading it once.
    bytes: usize,
}

impl<'a> Shape<'a> {
    pub(super) fn any(is_writer: bool) -> Shape<'a> {
        let (nodes, choices, constants, required, has_unlisted) = Default::default();
        Shape { nodes, choices, kinds: ANY, constants, required, is_writer, has_unlisted, bytes: 0 }
    }

    /// The values that also fit a subschema.
    pub(super) fn and(&self, judge: &mut dyn Judge<'a>, view: View<'a>) -> Shape<'a> {
        if !judge.read(0) {
            return Shape::any(self.is_writer);
        }
        let mut both = self.clone();
        both.add(view, true);
        judge.read(both.bytes);
        both
    }

    /// What a writer's node says beside its `oneOf`.
    pub(super) fn around(union: View<'a>) -> Shape<'a> {
        let mut shape = Shape::any(true);
        shape.add(union, false);
        shape
    }

    fn add(&mut self, first: View<'a>, with_one_of: bool) {
        self.kinds &= first.type_name().filter(|_| !first.is_whole_node()).map_or(ANY, kinds_named);
        let mut stack = vec![first.id];
        while let Some(view) = stack.pop().map(|id| first.at(id)) {
            if self.nodes.iter().any(|(known, _)| *known == view) {
                continue;
            }
            if self.nodes.len() == NODES {
                self.has_unlisted = true;
                return;
            }
            let node = view.node();
            self.bytes += node.bytes;
            stack.extend(node.list("allOf").iter().copied().chain(node.one("$ref")));
            for keyword in ["anyOf", "oneOf"].into_iter().filter(|keyword| node.has(keyword)) {
                if keyword == "oneOf" && view.id == first.id && !with_one_of {
                    self.bytes -= ENTRY_BYTES * node.list(keyword).len();
                } else {
                    self.choices.push((view, node.list(keyword)));
                }
            }
            self.narrow(view);
        }
    }

    fn narrow(&mut self, view: View<'a>) {
        let node = view.node();
        if node.has("type") || view.id == FALSE {
            self.kinds &= node.names("type").map(kinds_named).fold(0, |all, one| all | one);
        }
        if let Some(own) = constants(node) {
            let is_allowed = |one: &&Json| self.constants.as_ref().is_none_or(|c| c.contains(one));
            let both = HashSet::from_iter(own.iter().filter(is_allowed));
            self.kinds &= both.iter().map(|one| kinds_of(one)).fold(0, |all, one| all | one);
            self.constants = Some(both);
        }
        self.required.extend(node.names("required"));
        for (name, id) in node.named("properties").iter().filter(|_| self.is_writer) {
            let target = view.at(*id).node();
            let has_default = target.has("default") || view.graph.nodes[*id].has("default");
            if has_default && constants(target).is_some_and(|all| all.len() == 1) {
                self.required.insert(name);
            }
        }
        let mut others = ["additionalProperties", "unevaluatedProperties"]
            .into_iter()
            .filter_map(|keyword| Some(view.at(node.one(keyword)?).part));
        self.has_unlisted |= others.any(|part| !matches!(part, Part::Anything | Part::Nothing))
            || UNLISTED.iter().any(|keyword| node.has(keyword));
        self.nodes.push((view, view.by_name("properties")));
    }

    pub(super) fn views(&self) -> impl Iterator<Item = View<'a>> {
        self.nodes.iter().map(|(view, _)| *view)
    }

    /// Whether it is a writer's shape that describes an object by its properties.
    fn is_record(&self) -> bool {
        let lists = !self.required.is_empty() || self.nodes.iter().any(|(_, all)| !all.is_empty());
        self.is_writer && self.choices.is_empty() && lists
    }

    /// A record without a `type` is an object, as in Confluent's rules.
    fn kinds(&self) -> u8 {
        if self.kinds == ANY && self.is_record() { OBJECT } else { self.kinds }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.kinds == 0
    }

    pub(super) fn is_object(&self) -> bool {
        self.kinds() == OBJECT
    }

    fn lacks(&self, name: &str) -> bool {
        let mentions =
            || self.required.contains(name) || self.nodes.iter().any(|n| n.1.contains_key(name));
        self.kinds & OBJECT == 0 || (self.is_record() && !self.has_unlisted && !mentions())
    }

    /// The values that a property has if it is present.
    pub(super) fn property(&self, judge: &mut dyn Judge<'a>, name: &str) -> Shape<'a> {
        let mut inner = self.inner(judge, |view, listed| {
            let other = || view.node().one("additionalProperties");
            let has_patterns = view.node().has("patternProperties");
            listed.get(name).copied().or_else(|| other().filter(|_| !has_patterns))
        });
        if self.lacks(name) {
            inner.kinds = 0;
        }
        inner
    }

    fn first_item(&self, judge: &mut dyn Judge<'a>) -> Shape<'a> {
        self.inner(judge, |view, _| {
            let items = view.node().items();
            items.tuple.first().copied().or(items.all)
        })
    }

    fn inner(
        &self,
        judge: &mut dyn Judge<'a>,
        pick: impl Fn(View<'a>, &HashMap<&'a str, Id>) -> Option<Id>,
    ) -> Shape<'a> {
        let mut inner = Shape::any(self.is_writer);
        for (view, listed) in &self.nodes {
            if let Some(id) = pick(*view, listed).filter(|_| judge.read(0)) {
                inner.add(view.at(id), true);
            }
        }
        judge.read(inner.bytes);
        inner
    }

    /// The lower and the upper ends of a measure: `Length`, `Items`, or "" for a number.
    fn ends(&self, measure: &str) -> [Vec<End<'a>>; 2] {
        let keywords: [&[&str]; 2] = match measure {
            "Length" => [&["minLength"], &["maxLength"]],
            "Items" => [&["minItems"], &["maxItems"]],
            _ => [&["minimum", "exclusiveMinimum"], &["maximum", "exclusiveMaximum"]],
        };
        keywords.map(|keywords| {
            let end =
                |view, keyword: &str| Some((number(view, keyword)?, keyword.contains("excl")));
            self.views()
                .flat_map(|view| keywords.iter().filter_map(move |k| end(view, k)))
                .collect()
        })
    }

    fn refuses(&self, judge: &mut dyn Judge<'a>, value: &Json) -> bool {
        let is_outside = |measure, at: &str| {
            are_apart(&self.ends(measure), &[vec![(at, false)], vec![(at, false)]])
        };
        if self.kinds() & kinds_of(value) == 0 {
            return true;
        }
        match (&self.constants, value) {
            (Some(all), _) => !all.contains(value),
            (None, Json::Number(digits)) => is_outside("", digits),
            (None, Json::String(text)) => {
                let mut patterns = self
                    .views()
                    .filter_map(|view| Some((view.graph, view.node().text("pattern")?)));
                is_outside("Length", &text.chars().count().to_string())
                    || patterns.any(|(graph, pattern)| !judge.matches(graph, pattern, text))
            }
            _ => false,
        }
    }

    /// Whether `holds` is true of each alternative of a choice. False if there is no choice.
    fn split(
        &self,
        judge: &mut dyn Judge<'a>,
        holds: impl Fn(&mut dyn Judge<'a>, &Shape<'a>) -> bool,
    ) -> bool {
        let Some((view, ids)) = self.choices.last().copied() else { return false };
        let mut rest = self.clone();
        rest.choices.pop();
        ids.iter().all(|id| {
            let one = rest.and(judge, view.at(*id));
            holds(judge, &one)
        })
    }

    /// Whether surely no value of this shape, which is a writer's, fits the other.
    pub(super) fn is_apart(&self, judge: &mut dyn Judge<'a>, other: &Self, levels: u8) -> bool {
        let Some(below) = levels.checked_sub(1) else { return false };
        let common = self.kinds() & other.kinds();
        if !judge.read(self.bytes + other.bytes) || common == 0 {
            return true;
        }
        for (one, two) in [(self, other), (other, self)] {
            if one.constants.as_ref().is_some_and(|all| all.iter().all(|v| two.refuses(judge, v))) {
                return true;
            }
        }
        let differ = |measure| are_apart(&self.ends(measure), &other.ends(measure));
        (common & (NULL | BOOLEAN) == 0
            && (common & NUMBER == 0 || differ(""))
            && (common & STRING == 0 || differ("Length"))
            && (common & ARRAY == 0 || differ("Items") || self.items_differ(judge, other, below))
            && (common & OBJECT == 0 || self.properties_differ(judge, other, below)))
            || match self.choices.is_empty() {
                false => self.split(judge, |judge, one| one.is_apart(judge, other, below)),
                true => other.split(judge, |judge, one| self.is_apart(judge, one, below)),
            }
    }

    /// An empty array fits any `items`.
    fn items_differ(&self, judge: &mut dyn Judge<'a>, other: &Self, levels: u8) -> bool {
        let has_item = |shape: &Self| shape.ends("Items")[0].iter().any(|(least, _)| *least != "0");
        (has_item(self) || has_item(other)) && {
            let theirs = other.first_item(judge);
            self.first_item(judge).is_apart(judge, &theirs, levels)
        }
    }

    fn properties_differ(&self, judge: &mut dyn Judge<'a>, other: &Self, levels: u8) -> bool {
        other.required.iter().any(|name| self.lacks(name))
            || self.required.union(&other.required).any(|name| {
                let theirs = other.property(judge, name);
                self.property(judge, name).is_apart(judge, &theirs, levels)
            })
    }
}

/// Whether one range ends before the other begins.
fn are_apart([low, high]: &[Vec<End<'_>>; 2], [other_low, other_high]: &[Vec<End<'_>>; 2]) -> bool {
    let is_before = |ends: &[End<'_>], starts: &[End<'_>]| {
        ends.iter().any(|(end, is_open)| {
            starts.iter().any(|(start, starts_open)| match order(end, start) {
                Some(Ordering::Less) => true,
                Some(Ordering::Equal) => *is_open || *starts_open,
                _ => false,
            })
        })
    };
    is_before(high, other_low) || is_before(other_high, low)
}

fn constants(node: &Node) -> Option<&[Json]> {
    node.value("const").map(std::slice::from_ref).or_else(|| node.value("enum")?.as_array())
}

fn kinds_named(name: &str) -> u8 {
    match name {
        "null" => NULL,
        "boolean" => BOOLEAN,
        "integer" => INTEGER,
        "number" => NUMBER,
        "string" => STRING,
        "array" => ARRAY,
        _ => OBJECT,
    }
}

fn kinds_of(value: &Json) -> u8 {
    match value {
        Json::Null => NULL,
        Json::Bool(_) => BOOLEAN,
        Json::Number(digits) if digits.contains(['e', 'E']) => NUMBER,
        Json::Number(digits) if digits.contains('.') => FRACTION,
        Json::Number(_) => INTEGER,
        Json::String(_) => STRING,
        Json::Array(_) => ARRAY,
        Json::Object(_) => OBJECT,
    }
}
