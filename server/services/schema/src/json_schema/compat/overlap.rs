//! Finds a branch of a `oneOf` that has come to fit the records of another. Those records then fit
//! two branches, and are invalid.
//!
//! The rules here do not ask whether two subschemas are compatible: within a recursive schema, a
//! yes may still be withdrawn.

use std::collections::HashSet;

use super::faults::{Faults, Judge, Pair};
use super::view::{Part, View};
use crate::json::Json;
use crate::json_schema::expansion::in_place;
use crate::json_schema::graph::{ANNOTATIONS, Argument, FALSE, Node};

/// The old branches times the new or changed ones, beyond which none are compared.
const PAIRS: usize = 10_000;

/// The levels of subschemas that are followed.
const LEVELS: u8 = 8;

/// The keywords by which an object may need or expect a property that it does not list.
const UNLISTED: [&str; 5] =
    ["const", "enum", "minProperties", "dependentRequired", "patternProperties"];

/// The reader is a `oneOf`. Branches that overlapped before may go on doing so.
pub(super) fn compare<'a>(faults: &mut Faults<'_, 'a>, (writer, reader): Pair<'a>) {
    let old = if writer.part == Part::OneOf { writer.members() } else { vec![writer] };
    let (judge, mut fresh) = (&mut *faults.judge, reader.members());
    let known = HashSet::<u64>::from_iter(old.iter().map(|one| judge.likeness(*one)));
    let kept = HashSet::<u64>::from_iter(fresh.iter().map(|one| judge.likeness(*one)));
    fresh.retain(|one| !known.contains(&judge.likeness(*one)));
    if old.len() * fresh.len() > PAIRS {
        return;
    }
    let overlapped = old.iter().copied().filter(|one| one.is_whole_node()).find(|&branch| {
        let likeness = judge.likeness(branch);
        let rivals = fresh.iter().filter(|one| overlap(judge, branch, **one)).count();
        rivals + usize::from(kept.contains(&likeness)) > 1
            && !old.iter().any(|&other| {
                other != branch
                    && (judge.likeness(other) == likeness || overlap(judge, branch, other))
            })
    });
    if let Some(branch) = overlapped {
        let after = "two branches that fit the same values of it, which makes those invalid";
        faults.add("oneOf", "ONE_OF_BRANCHES_OVERLAP", &branch.describe(), after);
    }
}

fn overlap<'a>(judge: &mut dyn Judge<'a>, one: View<'a>, other: View<'a>) -> bool {
    takes(judge, (one, other), LEVELS) || takes(judge, (other, one), LEVELS)
}

/// Whether the second subschema surely takes values of the first. An object counts with all the
/// properties that it lists, so two that share only `{}` are apart.
fn takes<'a>(judge: &mut dyn Judge<'a>, pair @ (narrow, wide): Pair<'a>, levels: u8) -> bool {
    let Some(below) = levels.checked_sub(1) else { return false };
    if narrow.id == FALSE || wide.id == FALSE || !judge.read(pair) {
        return false;
    }
    let own = narrow.node();
    let required = HashSet::<&str>::from_iter(own.names("required"));
    let mut inner = |one, other| takes(judge, (narrow.at(one), wide.at(other)), below);
    wide.node().keywords.iter().all(|(keyword, argument)| match (*keyword, argument) {
        _ if ANNOTATIONS.contains(keyword) => true,
        ("type", _) => has_types(own, wide.node()),
        ("const" | "enum", _) => {
            let allowed = HashSet::<&Json>::from_iter(constants(wide.node()));
            constants(own).iter().any(|value| allowed.contains(value))
        }
        ("required", _) => wide.node().names("required").all(|name| required.contains(name)),
        ("properties", Argument::Named(all)) => {
            let (listed, is_complete) = (narrow.by_name("properties"), lists_all(narrow));
            all.iter().all(|(name, id)| match listed.get(name.as_str()) {
                Some(one) => inner(*one, *id),
                None => is_complete && !required.contains(name.as_str()),
            })
        }
        ("additionalProperties", Argument::One(id)) => {
            let listed = wide.by_name("properties");
            let names = own.named("properties").iter().map(|(name, _)| name.as_str());
            let mut names = names.chain(own.names("required"));
            wide.at(*id).part == Part::Anything
                || (lists_all(narrow) && names.all(|name| listed.contains_key(name)))
        }
        ("items", Argument::One(id)) => own.items().all.is_some_and(|one| inner(one, *id)),
        ("anyOf" | "oneOf", Argument::List(ids)) => {
            let branches = own.list(keyword);
            branches.len() == ids.len() && branches.iter().zip(ids).all(|(a, b)| inner(*a, *b))
        }
        (_, Argument::Value(value)) => own.value(keyword) == Some(value),
        _ => false,
    })
}

fn constants(node: &Node) -> &[Json] {
    let members = || node.value("enum").and_then(Json::as_array).unwrap_or_default();
    node.value("const").map_or_else(members, std::slice::from_ref)
}

/// Whether the first node has only types of the second, or a constant of one of them.
fn has_types(narrow: &Node, wide: &Node) -> bool {
    let is_allowed = |name: &str| {
        wide.names("type").any(|one| one == name || (name, one) == ("integer", "number"))
    };
    let type_of = |value: &Json| match value {
        Json::Null => "null",
        Json::Bool(_) => "boolean",
        Json::Number(digits) if digits.contains(['.', 'e', 'E']) => "number",
        Json::Number(_) => "integer",
        Json::String(_) => "string",
        Json::Array(_) => "array",
        Json::Object(_) => "object",
    };
    (narrow.has("type") && narrow.names("type").all(is_allowed))
        || constants(narrow).iter().map(type_of).any(is_allowed)
}

/// Whether `properties` and `required` name all the properties that a subschema expects.
fn lists_all(view: View<'_>) -> bool {
    let others = view.node().one("additionalProperties").map(|id| view.at(id).part);
    matches!(others, None | Some(Part::Anything | Part::Nothing))
        && !UNLISTED.iter().any(|keyword| view.node().has(keyword))
        && in_place(view.graph, view.id).next().is_none()
}
