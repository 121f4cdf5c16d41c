//! The rules for objects.

use std::collections::{HashMap, HashSet};

use super::content::{Model, Rest, compare_rest, compare_unevaluated};
use super::faults::{Faults, Pair};
use super::unlisted;
use super::values::{Bound, bounds};
use super::view::{Part, View};
use crate::json::Json;
use crate::json_schema::graph::Id;
use crate::json_schema::text::{segment, shown};

const BOUNDS: [Bound; 2] = [
    ("maxProperties", "MAX_PROPERTIES_ADDED", "MAX_PROPERTIES_DECREASED"),
    ("minProperties", "MIN_PROPERTIES_ADDED", "MIN_PROPERTIES_INCREASED"),
];

const ADDITIONAL: Rest =
    ("additionalProperties", "ADDITIONAL_PROPERTIES_REMOVED", "ADDITIONAL_PROPERTIES_NARROWED");

const UNEVALUATED: Rest =
    ("unevaluatedProperties", "UNEVALUATED_PROPERTIES_REMOVED", "UNEVALUATED_PROPERTIES_NARROWED");

/// Whether records must have a property.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    Optional,
    Defaulted,
    Required,
}

pub(super) fn compare<'a>(faults: &mut Faults<'_, 'a>, pair @ (writer, reader): Pair<'a>) {
    let (old, new) = (writer.by_name("properties"), reader.by_name("properties"));
    let was_required: HashSet<&str> = writer.node().names("required").collect();
    let is_required: HashSet<&str> = reader.node().names("required").collect();
    for (name, id) in reader.node().named("properties") {
        let has_default = |id: Id| reader.graph.nodes[id].has("default");
        let need = match is_required.contains(name.as_str())
            && !was_required.contains(name.as_str())
        {
            false => Need::Optional,
            true if has_default(*id) || has_default(reader.graph.target(*id)) => Need::Defaulted,
            true => Need::Required,
        };
        let Some(before) = old.get(name.as_str()) else {
            added(faults, writer, name, reader.at(*id), need);
            continue;
        };
        if need == Need::Required {
            required(faults, name);
        }
        faults.compare(&place(name), (writer.at(*before), reader.at(*id)));
    }
    for (name, id) in writer.node().named("properties") {
        if !new.contains_key(name.as_str()) {
            removed(faults, reader, name, writer.at(*id));
        }
    }
    for name in reader.node().names("required") {
        if !new.contains_key(name) && !was_required.contains(name) {
            required(faults, name);
        }
    }
    unlisted::properties(faults, pair);
    dependencies(faults, pair);
    let additional = (writer.node().one(ADDITIONAL.0), reader.node().one(ADDITIONAL.0));
    compare_rest(faults, pair, ADDITIONAL, additional);
    compare_unevaluated(faults, pair, UNEVALUATED);
    bounds(faults, pair, &BOUNDS);
}

fn place(name: &str) -> String {
    format!("properties/{}", segment(name))
}

fn required(faults: &mut Faults<'_, '_>, name: &str) {
    let (at, kind) = (format!("required/{}", segment(name)), "REQUIRED_ATTRIBUTE_ADDED");
    faults.add(&at, kind, "an optional property", "a required property without a default");
}

/// What an object says of a property that it does not list.
fn model<'a>(faults: &mut Faults<'_, 'a>, object: View<'a>, name: &str) -> Model<'a> {
    let patterns = object.node().named("patternProperties");
    let matching = patterns.iter().find(|(one, _)| faults.judge.matches(object.graph, one, name));
    matching.map_or_else(|| Model::of_object(object), |(_, id)| Model::Partial(object.at(*id)))
}

fn added<'a>(faults: &mut Faults<'_, 'a>, writer: View<'a>, name: &str, new: View<'a>, need: Need) {
    let at = place(name);
    match model(faults, writer, name) {
        Model::Open if new.part == Part::Anything && need != Need::Required => return,
        Model::Open => {
            let kind = match need {
                Need::Optional => "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
                Need::Defaulted => "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL",
                Need::Required => "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
            };
            let open = "no such property, in an open content model (additionalProperties is not \
                        false), which allows any value there";
            return faults.add(&at, kind, open, &new.describe());
        }
        Model::Partial(old) if !faults.compare(&at, (old, new)) => {
            let kind = "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL";
            let other = format!("no such property, and {} for other properties", old.describe());
            faults.add(&at, kind, &other, &new.describe());
        }
        Model::Partial(_) | Model::Closed => {}
    }
    if need == Need::Required {
        let kind = "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL";
        faults.add(&at, kind, "no such property", "a required property without a default");
    }
}

fn removed<'a>(faults: &mut Faults<'_, 'a>, reader: View<'a>, name: &str, old: View<'a>) {
    let at = place(name);
    match model(faults, reader, name) {
        Model::Partial(new) if !faults.compare(&at, (old, new)) => {
            let kind = "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL";
            let other = format!("no such property, and {} for other properties", new.describe());
            faults.add(&at, kind, &old.describe(), &other);
        }
        Model::Closed if old.part != Part::Nothing => {
            let kind = "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL";
            faults.add(&at, kind, &old.describe(), "no such property, in a closed content model");
        }
        _ => {}
    }
}

fn dependencies<'a>(faults: &mut Faults<'_, 'a>, (writer, reader): Pair<'a>) {
    let place = |name: &str| format!("dependencies/{}", segment(name));
    let lists = |view: View<'a>| {
        view.node().value("dependentRequired").and_then(Json::as_object).unwrap_or_default()
    };
    let set = |list: &'a Json| HashSet::<&Json>::from_iter(list.as_array().unwrap_or_default());
    let phrase = |list: &Json| format!("a dependency on {}", shown(list));
    let old: HashMap<&String, &Json> = lists(writer).iter().map(|(k, list)| (k, list)).collect();
    for (name, list) in lists(reader) {
        let (before, after) = (old.get(name).copied(), set(list));
        let kind = match before.map(set).unwrap_or_default() {
            before if after.is_subset(&before) => continue,
            before if before.is_empty() => "DEPENDENCY_ARRAY_ADDED",
            before if before.is_subset(&after) => "DEPENDENCY_ARRAY_EXTENDED",
            _ => "DEPENDENCY_ARRAY_CHANGED",
        };
        let before = before.map_or_else(|| "no dependency".to_owned(), phrase);
        faults.add(&place(name), kind, &before, &phrase(list));
    }
    let old = writer.by_name("dependentSchemas");
    for (name, id) in reader.node().named("dependentSchemas") {
        if let Some(before) = old.get(name.as_str()) {
            faults.compare(&place(name), (writer.at(*before), reader.at(*id)));
        } else {
            let kind = "DEPENDENCY_SCHEMA_ADDED";
            faults.add(&place(name), kind, "no dependency", "a dependent schema");
        }
    }
}
