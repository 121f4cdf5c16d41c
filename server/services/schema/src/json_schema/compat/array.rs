//! The rules for arrays and tuples.

use super::content::{Model, Rest, compare_rest, compare_unevaluated};
use super::faults::{Faults, Pair};
use super::unlisted;
use super::values::{Bound, bounds};
use super::view::{Part, View};
use crate::json::Json;
use crate::json_schema::graph::{FALSE, Items, TRUE};

const BOUNDS: [Bound; 4] = [
    ("maxItems", "MAX_ITEMS_ADDED", "MAX_ITEMS_DECREASED"),
    ("minItems", "MIN_ITEMS_ADDED", "MIN_ITEMS_INCREASED"),
    ("maxContains", "MAX_CONTAINS_ADDED", "MAX_CONTAINS_DECREASED"),
    ("minContains", "MIN_CONTAINS_ADDED", "MIN_CONTAINS_INCREASED"),
];

const ADDITIONAL: Rest =
    ("additionalItems", "ADDITIONAL_ITEMS_REMOVED", "ADDITIONAL_ITEMS_NARROWED");

const UNEVALUATED: Rest =
    ("unevaluatedItems", "UNEVALUATED_ITEMS_REMOVED", "UNEVALUATED_ITEMS_NARROWED");

/// From draft 2019-09, a boolean `items` opens or closes an empty tuple.
fn items(view: View<'_>) -> Items<'_> {
    match view.node().items() {
        Items { all: rest @ Some(TRUE | FALSE), tuple, .. } if view.node().is_modern => {
            Items { all: None, tuple, rest }
        }
        items => items,
    }
}

pub(super) fn compare<'a>(faults: &mut Faults<'_, 'a>, pair @ (writer, reader): Pair<'a>) {
    let (old, new) = (items(writer), items(reader));
    match (old.all, new.all) {
        (Some(old), Some(new)) => {
            faults.compare("items", (writer.at(old), reader.at(new)));
        }
        (None, Some(new)) => {
            faults.add("items", "SCHEMA_ADDED", "no schema for items", &reader.at(new).describe());
        }
        (_, None) => {}
    }
    let old_model = Model::of(writer, old.rest, writer.node().one(UNEVALUATED.0));
    let new_model = Model::of(reader, new.rest, reader.node().one(UNEVALUATED.0));
    for index in 0..old.tuple.len().max(new.tuple.len()) {
        let at = format!("items/{index}");
        match (old.tuple.get(index), new.tuple.get(index)) {
            (Some(old), Some(new)) => {
                faults.compare(&at, (writer.at(*old), reader.at(*new)));
            }
            (Some(old), None) => removed(faults, &at, writer.at(*old), new_model),
            (None, _) => added(faults, &at, old_model, reader.at(new.tuple[index])),
        }
    }
    compare_rest(faults, pair, ADDITIONAL, (old.rest, new.rest));
    compare_unevaluated(faults, pair, UNEVALUATED);
    bounds(faults, pair, &BOUNDS);
    unlisted::contains(faults, pair);
    let is_unique = |view: View<'_>| view.node().value("uniqueItems") == Some(&Json::Bool(true));
    if is_unique(reader) && !is_unique(writer) {
        faults.add_keyword("uniqueItems", "UNIQUE_ITEMS_ADDED", pair);
    }
}

fn added<'a>(faults: &mut Faults<'_, 'a>, at: &str, model: Model<'a>, new: View<'a>) {
    match model {
        Model::Open if new.part != Part::Anything => {
            let open = "no such item, in an open content model, which allows any value there";
            faults.add(at, "ITEM_ADDED_TO_OPEN_CONTENT_MODEL", open, &new.describe());
        }
        Model::Partial(old) if !faults.compare(at, (old, new)) => {
            let kind = "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL";
            let other = format!("no such item, and {} for further items", old.describe());
            faults.add(at, kind, &other, &new.describe());
        }
        _ => {}
    }
}

fn removed<'a>(faults: &mut Faults<'_, 'a>, at: &str, old: View<'a>, model: Model<'a>) {
    match model {
        Model::Closed if old.part != Part::Nothing => {
            let closed = "no such item, in a closed content model";
            faults.add(at, "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL", &old.describe(), closed);
        }
        Model::Partial(new) if !faults.compare(at, (old, new)) => {
            let kind = "ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL";
            let other = format!("no such item, and {} for further items", new.describe());
            faults.add(at, kind, &old.describe(), &other);
        }
        _ => {}
    }
}
