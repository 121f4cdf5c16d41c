//! The rules for keywords that Confluent's check skips. A change is compatible only if it is shown
//! to widen the schema.

use super::content::Model;
use super::faults::{Faults, Pair};
use super::view::{Part, View};
use crate::json_schema::graph::TRUE;
use crate::json_schema::text::{quoted, segment};

/// The subschemas of a keyword that allows any value if it is absent.
fn subschemas<'a>((writer, reader): Pair<'a>, keyword: &str) -> Pair<'a> {
    let of = |view: View<'a>| view.at(view.node().one(keyword).unwrap_or(TRUE));
    (of(writer), of(reader))
}

/// Whether both allow the same values.
fn is_equivalent<'a>(faults: &mut Faults<'_, 'a>, (writer, reader): Pair<'a>) -> bool {
    faults.judge.is_compatible((writer, reader)) && faults.judge.is_compatible((reader, writer))
}

/// The condition must stay, and each branch may widen.
pub(super) fn conditions<'a>(faults: &mut Faults<'_, 'a>, pair @ (writer, reader): Pair<'a>) {
    if !reader.node().has("if") {
        return;
    }
    if !writer.node().has("if") || !is_equivalent(faults, subschemas(pair, "if")) {
        return faults.add("if", "CONDITION_CHANGED", "a condition", "another condition");
    }
    for keyword in ["then", "else"] {
        faults.compare(keyword, subschemas(pair, keyword));
    }
}

/// With `maxContains`, a wider schema may count too many elements.
pub(super) fn contains<'a>(faults: &mut Faults<'_, 'a>, pair @ (writer, reader): Pair<'a>) {
    let inner = subschemas(pair, "contains");
    if writer.node().has("contains")
        && reader.node().has("contains")
        && faults.compare("contains", inner)
        && reader.node().has("maxContains")
        && !is_equivalent(faults, inner)
    {
        faults.add_pair("contains", "CONTAINS_CHANGED", inner);
    }
}

/// What an object's keywords say of properties without naming them.
pub(super) fn properties<'a>(faults: &mut Faults<'_, 'a>, pair @ (writer, reader): Pair<'a>) {
    let names = subschemas(pair, "propertyNames");
    // Every name is a string, and generators such as Zod say so.
    let is_idle = matches!(names.1.node().keywords[..], [] | [("type", _)])
        && (names.1.part == Part::Anything || names.1.type_name() == Some("string"));
    if !is_idle {
        faults.compare("propertyNames", names);
    }
    let meta_schema = reader.node().value("$schema");
    if meta_schema.is_some() && meta_schema != writer.node().value("$schema") {
        faults.add_keyword("$schema", "TYPE_CHANGED", pair);
    }
    let (old, new) = (writer.by_name("patternProperties"), reader.by_name("patternProperties"));
    let place = |pattern: &str| format!("patternProperties/{}", segment(pattern));
    let phrase = |pattern: &str| format!("the pattern {}", quoted(pattern));
    for (pattern, id) in reader.node().named("patternProperties") {
        if let Some(before) = old.get(pattern.as_str()) {
            faults.compare(&place(pattern), (writer.at(*before), reader.at(*id)));
        } else if !may_add(faults, writer, pattern, reader.at(*id)) {
            let kind = "PATTERN_PROPERTY_ADDED";
            faults.add(&place(pattern), kind, "no such pattern", &phrase(pattern));
        }
    }
    for (pattern, id) in writer.node().named("patternProperties") {
        let is_covered = match Model::of_object(reader) {
            _ if new.contains_key(pattern.as_str()) => true,
            Model::Open => true,
            Model::Partial(other) => faults.judge.is_compatible((writer.at(*id), other)),
            Model::Closed => writer.at(*id).part == Part::Nothing,
        };
        if !is_covered {
            let kind = "PATTERN_PROPERTY_REMOVED";
            faults.add(&place(pattern), kind, &phrase(pattern), "no such pattern");
        }
    }
}

/// Whether a new pattern's schema takes every property that the pattern may match. Any two
/// patterns may match the same name.
fn may_add<'a>(
    faults: &mut Faults<'_, 'a>,
    writer: View<'a>,
    pattern: &'a str,
    new: View<'a>,
) -> bool {
    let others = match Model::of_object(writer) {
        Model::Open => new.part == Part::Anything,
        Model::Partial(old) => faults.judge.is_compatible((old, new)),
        Model::Closed => true,
    };
    let (node, judge) = (writer.node(), &mut *faults.judge);
    others
        && node
            .named("patternProperties")
            .iter()
            .all(|(_, id)| judge.is_compatible((writer.at(*id), new)))
        && node.named("properties").iter().all(|(name, id)| {
            !judge.matches(new.graph, pattern, name) || judge.is_compatible((writer.at(*id), new))
        })
}
