//! Writes a graph as one flat schema of draft 2020-12, for the `jsonschema` crate.
//!
//! The crate thus sees none of the user's URIs, and nothing that its meta-schema would refuse.
//! The value to validate is the only property of an object, and has a node's id for its name, so
//! that one validator serves for the root and for each branch of a union.

use serde_json::{Map, Value, json};

use super::graph::{ANNOTATIONS, Argument, FALSE, Graph, Id, Node, TRUE};
use super::number::{double, integer};
use crate::json::Json;

/// The formats that Confluent's serializers assert, before draft 2019-09.
pub(super) const FORMATS: [&str; 13] = [
    "date-time",
    "date",
    "time",
    "email",
    "hostname",
    "ipv4",
    "ipv6",
    "uri",
    "uri-reference",
    "uri-template",
    "json-pointer",
    "relative-json-pointer",
    "regex",
];

const UNIONS: [&str; 2] = ["anyOf", "oneOf"];

pub(super) fn to_value(json: &Json) -> Value {
    match json {
        Json::Null => Value::Null,
        Json::Bool(flag) => Value::Bool(*flag),
        Json::Number(digits) => match integer(digits) {
            Some(_) => Value::Number(digits.parse().expect("a JSON number")),
            // serde_json's own parser may miss the nearest double.
            None => double(digits).clamp(f64::MIN, f64::MAX).into(),
        },
        Json::String(text) => Value::String(text.clone()),
        Json::Array(elements) => elements.iter().map(to_value).collect(),
        Json::Object(all) => all.iter().map(|(name, one)| (name.clone(), to_value(one))).collect(),
    }
}

/// The nodes that a validation can reach, without aliases.
pub(super) fn reachable(graph: &Graph) -> Vec<Id> {
    let mut is_seen = vec![false; graph.nodes.len()];
    let (mut found, mut stack) = (Vec::new(), vec![graph.root]);
    while let Some(id) = stack.pop().map(|id| graph.target(id)) {
        if !std::mem::replace(&mut is_seen[id], true) {
            found.push(id);
            stack.extend(graph.nodes[id].keywords.iter().flat_map(|(_, one)| one.subschemas()));
        }
    }
    found
}

/// The flat schema with these nodes.
pub(super) fn flatten(graph: &Graph, ids: &[Id]) -> Value {
    let mut definitions = Map::new();
    let mut entries = Map::from_iter([(graph.root.to_string(), child(graph, graph.root))]);
    for &id in ids {
        definitions.insert(id.to_string(), definition(graph, id));
        for keyword in UNIONS.into_iter().filter(|keyword| graph.nodes[id].has(keyword)) {
            let branches = graph.nodes[id].list(keyword);
            entries.extend(branches.iter().map(|one| (one.to_string(), child(graph, *one))));
            let union = match branches {
                [] => Value::Bool(false),
                _ => json!({ keyword: children(graph, branches) }),
            };
            // The crate's error for a union holds the errors of all branches, whose number can be
            // exponential. A condition has no errors.
            definitions.insert(format!("{id}-{keyword}"), json!({ "if": union, "else": false }));
        }
    }
    json!({ "$defs": definitions, "properties": entries })
}

/// The node and the keyword of the union that has failed at this place of the flat schema.
pub(super) fn union_at(schema_path: &str) -> Option<(Id, &'static str)> {
    let name = schema_path.strip_prefix("/$defs/")?.strip_suffix("/else")?;
    let (id, keyword) = name.split_once('-')?;
    Some((id.parse().ok()?, UNIONS.into_iter().find(|union| *union == keyword)?))
}

fn pointer(name: impl std::fmt::Display) -> Value {
    json!({ "$ref": format!("#/$defs/{name}") })
}

/// A subschema within its parent: a leaf is written in place, which validates faster.
fn child(graph: &Graph, id: Id) -> Value {
    let keywords = &graph.nodes[id].keywords;
    match graph.target(id) {
        target @ (TRUE | FALSE) => Value::Bool(target == TRUE),
        _ if keywords.iter().all(|(_, one)| matches!(one, Argument::Value(_))) => {
            definition(graph, id)
        }
        target => pointer(target),
    }
}

fn children(graph: &Graph, ids: &[Id]) -> Vec<Value> {
    ids.iter().map(|id| child(graph, *id)).collect()
}

fn definition(graph: &Graph, id: Id) -> Value {
    if id == FALSE {
        return Value::Bool(false);
    }
    let node = &graph.nodes[id];
    let (mut out, mut all) = (Map::new(), Vec::new());
    for (name, argument) in &node.keywords {
        let value = match (*name, argument) {
            ("anyOf" | "oneOf", _) => {
                all.push(pointer(format!("{id}-{name}")));
                continue;
            }
            ("allOf" | "$ref", _) => {
                all.extend(children(graph, &argument.subschemas()));
                continue;
            }
            ("items" | "prefixItems" | "additionalItems", _) => continue,
            (_, Argument::Value(value)) => {
                out.extend(assertion(node, name, value));
                continue;
            }
            (_, Argument::One(id)) => child(graph, *id),
            (_, Argument::List(ids)) => Value::Array(children(graph, ids)),
            (_, Argument::Named(entries)) => {
                entries.iter().map(|(name, id)| (name.clone(), child(graph, *id))).collect()
            }
        };
        out.insert((*name).to_owned(), value);
    }
    let items = node.items();
    if let Some(id) = if node.has("prefixItems") { items.rest } else { items.all } {
        out.insert("items".to_owned(), child(graph, id));
    }
    for (name, list) in [("prefixItems", children(graph, items.tuple)), ("allOf", all)] {
        if !list.is_empty() {
            out.insert(name.to_owned(), Value::Array(list));
        }
    }
    Value::Object(out)
}

/// A keyword without subschemas, as draft 2020-12 spells it.
fn assertion(node: &Node, name: &str, value: &Json) -> Option<(String, Value)> {
    let (name, value) = match (name, value) {
        ("$schema", _) => ("$ref", value),
        ("type", Json::Array(types)) if types.is_empty() => ("enum", value),
        ("exclusiveMinimum", Json::Bool(true)) => (name, node.value("minimum")?),
        ("exclusiveMaximum", Json::Bool(true)) => (name, node.value("maximum")?),
        ("exclusiveMinimum" | "exclusiveMaximum", Json::Bool(false)) => return None,
        ("format", _) if node.is_modern || !FORMATS.contains(&value.as_str()?) => return None,
        _ if ANNOTATIONS.contains(&name) => return None,
        _ => (name, value),
    };
    Some((name.to_owned(), to_value(value)))
}
