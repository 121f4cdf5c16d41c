//! Refuses a record whose verdict could depend on the rounding of a number.
//!
//! The `jsonschema` crate sees a number as an integer of 64 bits or as a double. Rounding keeps the
//! order of numbers, so it matters only for two that round alike, for `integer` and `multipleOf`.

use std::collections::{HashMap, HashSet};

use super::expansion::in_place;
use super::graph::{Argument, Graph, Id, Node};
use super::number::{double, integer, is_double, order};
use super::text::{excerpt, segment, shown};
use crate::json::Json;
use crate::number::Number;
use crate::schema::SchemaError;

/// The steps for one record: a subschema on a value, or `STEP_BYTES` of its keywords.
const STEPS: usize = 20_000_000;
const STEP_BYTES: usize = 16;

/// From here on, doubles lack some integers.
const SPARSE: f64 = (1_u64 << 53) as f64;

/// The keywords that compare a value with theirs.
const COMPARED: [&str; 5] = ["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "const"];

/// The keywords whose subschemas may apply to any element, or to any property.
const OF_ELEMENTS: [&str; 5] =
    ["items", "prefixItems", "additionalItems", "unevaluatedItems", "contains"];
const OF_PROPERTIES: [&str; 3] =
    ["patternProperties", "additionalProperties", "unevaluatedProperties"];

/// Whether a value has a number that validation does not see exactly.
pub(super) fn is_rounded(json: &Json) -> bool {
    match json {
        Json::Number(digits) => {
            let is_short = digits.len() <= 15 && !digits.contains(['e', 'E']);
            let is_exact = || double(digits).abs() < SPARSE && is_double(digits);
            !(is_short || integer(digits).is_some() || is_exact())
        }
        Json::Array(elements) => elements.iter().any(is_rounded),
        Json::Object(fields) => fields.iter().any(|(_, value)| is_rounded(value)),
        Json::Null | Json::Bool(_) | Json::String(_) => false,
    }
}

/// Whether a keyword has such a number.
pub(super) fn has_rounded(node: &Node) -> bool {
    let mut keywords = COMPARED.iter().chain(&["enum", "multipleOf"]);
    keywords.any(|keyword| node.value(keyword).is_some_and(is_rounded))
}

/// Needed only if the record or a keyword has a rounded number.
pub(super) fn check(graph: &Graph, record: &Json) -> Result<(), SchemaError> {
    Walk { graph, steps: 0, path: String::new() }.value(vec![graph.root], record)
}

/// Visits each value with all the subschemas that may apply to it.
struct Walk<'a> {
    graph: &'a Graph,
    steps: usize,
    path: String,
}

impl<'a> Walk<'a> {
    /// These nodes, and those that they apply to the same value.
    fn expand(&mut self, mut open: Vec<Id>) -> Result<Vec<&'a Node>, SchemaError> {
        let (graph, mut seen, mut nodes) = (self.graph, HashSet::new(), Vec::new());
        while let Some(id) = open.pop().map(|id| graph.target(id)) {
            self.steps += 1;
            if seen.insert(id) {
                self.steps += graph.nodes[id].bytes / STEP_BYTES;
                nodes.push(&graph.nodes[id]);
                open.extend(in_place(graph, id));
            }
        }
        if self.steps > STEPS {
            return Err(SchemaError::Limit(format!(
                "checking the record's long numbers exceeds the limit of {STEPS} steps"
            )));
        }
        Ok(nodes)
    }

    fn value(&mut self, ids: Vec<Id>, json: &Json) -> Result<(), SchemaError> {
        if ids.is_empty() {
            return Ok(());
        }
        let nodes = self.expand(ids)?;
        let is_set = nodes.iter().any(|node| node.value("uniqueItems") == Some(&Json::Bool(true)));
        let keyword = nodes.iter().find_map(|node| doubtful_keyword(node, json));
        let keyword = keyword.or_else(|| (is_set && has_confused(json)).then_some("uniqueItems"));
        if let Some(keyword) = keyword {
            let place = if self.path.is_empty() { "record" } else { "field " };
            return Err(SchemaError::Invalid(format!(
                "the {place}{} cannot be validated: comparing {} with the schema's `{keyword}` \
                 takes more digits than a double has; use at most 15 digits or an integer of 64 \
                 bits, or a string",
                excerpt(&self.path, 1000),
                shown(json)
            )));
        }
        let below = |keywords: &[&str]| -> Vec<Id> {
            let arguments =
                nodes.iter().flat_map(|node| keywords.iter().filter_map(move |it| node.get(it)));
            arguments.flat_map(Argument::subschemas).collect()
        };
        if let Json::Array(elements) = json {
            let ids = below(&OF_ELEMENTS);
            for (index, element) in elements.iter().enumerate() {
                self.child(&index.to_string(), ids.clone(), element)?;
            }
        } else if let Json::Object(fields) = json {
            let (others, mut named) = (below(&OF_PROPERTIES), HashMap::<_, Vec<Id>>::new());
            for (name, id) in nodes.iter().flat_map(|node| node.named("properties")) {
                named.entry(name).or_default().push(*id);
            }
            for (name, value) in fields {
                let own = named.remove(name).unwrap_or_default();
                self.child(name, [&own[..], &others[..]].concat(), value)?;
            }
        }
        Ok(())
    }

    fn child(&mut self, name: &str, ids: Vec<Id>, json: &Json) -> Result<(), SchemaError> {
        let length = self.path.len();
        self.path.extend(["/", &segment(name)]);
        self.value(ids, json)?;
        self.path.truncate(length);
        Ok(())
    }
}

/// The keyword that may judge a value otherwise than by its digits.
fn doubtful_keyword(node: &Node, json: &Json) -> Option<&'static str> {
    if let Json::Number(digits) = json {
        let has_type = |name: &str| node.names("type").any(|one| one == name);
        let is_whole = || Number::parse(digits).is_some_and(Number::is_whole);
        if has_type("integer")
            && !has_type("number")
            && double(digits).fract() == 0.0
            && !is_whole()
        {
            return Some("type");
        }
        if node.value("multipleOf").is_some_and(|it| is_rounded(it) || is_rounded(json)) {
            return Some("multipleOf");
        }
    }
    let members = node.value("enum").and_then(Json::as_array).unwrap_or_default();
    if members.iter().any(|member| is_confused(json, member)) {
        return Some("enum");
    }
    COMPARED.into_iter().find(|keyword| node.value(keyword).is_some_and(|it| is_confused(json, it)))
}

/// What tells a number apart, for validation, from others with the same double.
fn seen(digits: &str) -> i128 {
    integer(digits).unwrap_or(double(digits) as i128)
}

/// Whether rounding changes the order of any two numbers within an array.
fn has_confused(array: &Json) -> bool {
    let (mut open, mut numbers) = (Vec::from_iter(array.as_array().unwrap_or_default()), vec![]);
    while let Some(json) = open.pop() {
        match json {
            // Adding zero makes a negative zero positive.
            Json::Number(digits) => numbers.push((double(digits) + 0.0, seen(digits), json)),
            Json::Array(elements) => open.extend(elements),
            Json::Object(fields) => open.extend(fields.iter().map(|(_, value)| value)),
            Json::Null | Json::Bool(_) | Json::String(_) => {}
        }
    }
    numbers.sort_unstable_by(|one, other| one.0.total_cmp(&other.0).then(one.1.cmp(&other.1)));
    numbers.windows(2).any(|pair| is_confused(pair[0].2, pair[1].2))
}

/// Whether rounding changes the order of two numbers at the same place. The schema's objects are
/// sorted.
fn is_confused(of_record: &Json, of_schema: &Json) -> bool {
    match (of_record, of_schema) {
        (Json::Number(one), Json::Number(other)) => {
            double(one) == double(other) && order(one, other) != Some(seen(one).cmp(&seen(other)))
        }
        (Json::Array(one), Json::Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).any(|(a, b)| is_confused(a, b))
        }
        (Json::Object(one), Json::Object(other)) if one.len() == other.len() => {
            one.iter().any(|(name, value)| {
                let place = other.binary_search_by(|(known, _)| known.cmp(name));
                place.is_ok_and(|place| is_confused(value, &other[place].1))
            })
        }
        _ => false,
    }
}
