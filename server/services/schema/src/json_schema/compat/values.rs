//! The rules for bounds, strings, numbers, `enum` and `const`.

use std::cmp::Ordering;
use std::collections::HashSet;

use super::faults::{Faults, Pair};
use super::view::View;
use crate::json::Json;
use crate::json_schema::lower::FORMATS;
use crate::json_schema::number::{double, is_double, is_multiple, order};
use crate::json_schema::text::shown;

/// A keyword, and the error types for adding it and for tightening it.
pub(super) type Bound = (&'static str, &'static str, &'static str);

const STRING_BOUNDS: [Bound; 2] = [
    ("maxLength", "MAX_LENGTH_ADDED", "MAX_LENGTH_DECREASED"),
    ("minLength", "MIN_LENGTH_ADDED", "MIN_LENGTH_INCREASED"),
];

const NUMBER_BOUNDS: [Bound; 4] = [
    ("maximum", "MAXIMUM_ADDED", "MAXIMUM_DECREASED"),
    ("minimum", "MINIMUM_ADDED", "MINIMUM_INCREASED"),
    ("exclusiveMaximum", "EXCLUSIVE_MAXIMUM_ADDED", "EXCLUSIVE_MAXIMUM_DECREASED"),
    ("exclusiveMinimum", "EXCLUSIVE_MINIMUM_ADDED", "EXCLUSIVE_MINIMUM_INCREASED"),
];

pub(super) fn number<'a>(view: View<'a>, keyword: &str) -> Option<&'a str> {
    let node = view.node();
    // In draft 4, a flag makes the other bound exclusive.
    let is_flag = node.value(keyword) == Some(&Json::Bool(true));
    match keyword {
        "minContains" | "maxContains" if !node.has("contains") => None,
        "minContains" => node.digits(keyword).or(Some("1")),
        "exclusiveMinimum" if is_flag => node.digits("minimum"),
        "exclusiveMaximum" if is_flag => node.digits("maximum"),
        _ => node.digits(keyword),
    }
}

pub(super) fn bounds<'a>(faults: &mut Faults<'_, 'a>, pair: Pair<'a>, bounds: &[Bound]) {
    for &(keyword, added, tightened) in bounds {
        let tighter =
            if tightened.ends_with("DECREASED") { Ordering::Less } else { Ordering::Greater };
        match (number(pair.0, keyword), number(pair.1, keyword)) {
            (None, Some(_)) if !pair.1.node().has(keyword) => {
                faults.add(keyword, added, "no contains", "contains");
            }
            (None, Some(_)) => faults.add_keyword(keyword, added, pair),
            (Some(old), Some(new))
                if new != old && order(new, old).is_none_or(|it| it == tighter) =>
            {
                faults.add_keyword(keyword, tightened, pair);
            }
            _ => {}
        }
    }
}

pub(super) fn strings<'a>(faults: &mut Faults<'_, 'a>, pair: Pair<'a>) {
    bounds(faults, pair, &STRING_BOUNDS);
    match (pair.0.node().text("pattern"), pair.1.node().text("pattern")) {
        (None, Some(_)) => faults.add_keyword("pattern", "PATTERN_ADDED", pair),
        (Some(old), Some(new)) if old != new => {
            faults.add_keyword("pattern", "PATTERN_CHANGED", pair);
        }
        _ => {}
    }
    let (old, new) = (pair.0.node().text("format"), pair.1.node().text("format"));
    let is_asserted = !pair.1.node().is_modern && new.is_some_and(|it| FORMATS.contains(&it));
    if is_asserted && old != new {
        faults.add_keyword("format", "FORMAT_CHANGED", pair);
    }
}

pub(super) fn numbers<'a>(faults: &mut Faults<'_, 'a>, pair: Pair<'a>) {
    bounds(faults, pair, &NUMBER_BOUNDS);
    let divides = |divisor: &str, number: &str| {
        is_double(divisor) && is_double(number) && is_multiple(double(number), double(divisor))
    };
    let kind = match (number(pair.0, "multipleOf"), number(pair.1, "multipleOf")) {
        (_, None) => None,
        (None, Some(_)) => Some("MULTIPLE_OF_ADDED"),
        (Some(old), Some(new)) if old == new || divides(new, old) => None,
        (Some(old), Some(new)) if divides(old, new) => Some("MULTIPLE_OF_EXPANDED"),
        (Some(_), Some(_)) => Some("MULTIPLE_OF_CHANGED"),
    };
    if let Some(kind) = kind {
        faults.add_keyword("multipleOf", kind, pair);
    }
    if (pair.0.type_name(), pair.1.type_name()) == (Some("number"), Some("integer")) {
        faults.add_pair("", "TYPE_NARROWED", pair);
    }
}

pub(super) fn enums<'a>(faults: &mut Faults<'_, 'a>, (writer, reader): Pair<'a>) {
    let list = |view: View<'a>| view.node().value("enum").and_then(Json::as_array).unwrap_or(&[]);
    let (old, new) = (list(writer), list(reader));
    let kept: HashSet<&Json> = new.iter().collect();
    let Some(lost) = old.iter().find(|value| !kept.contains(value)).map(shown) else { return };
    let kind = match kept.is_subset(&old.iter().collect()) {
        true => "ENUM_ARRAY_NARROWED",
        false => "ENUM_ARRAY_CHANGED",
    };
    faults.add("enum", kind, &format!("an enum with {lost}"), &format!("an enum without {lost}"));
}

pub(super) fn constants<'a>(faults: &mut Faults<'_, 'a>, pair: Pair<'a>) {
    if pair.0.node().value("const") != pair.1.node().value("const") {
        faults.add_keyword("const", "ENUM_ARRAY_CHANGED", pair);
    }
}
