//! Content models: what an object allows besides its properties, or an array besides its tuple.

use super::faults::{Faults, Pair};
use super::view::{Part, View};
use crate::json_schema::graph::{FALSE, Id, TRUE};

/// What a schema says of a property or an item that it does not list.
#[derive(Clone, Copy)]
pub(super) enum Model<'a> {
    Open,
    Partial(View<'a>),
    Closed,
}

impl<'a> Model<'a> {
    /// For a property that the object neither lists nor matches with a pattern.
    pub(super) fn of_object(view: View<'a>) -> Model<'a> {
        let node = view.node();
        Model::of(view, node.one("additionalProperties"), node.one("unevaluatedProperties"))
    }

    /// The model that `additional…` and `unevaluated…` keywords make together.
    pub(super) fn of(view: View<'a>, additional: Option<Id>, unevaluated: Option<Id>) -> Model<'a> {
        match (additional.filter(|id| *id != TRUE), unevaluated.map(|id| view.at(id))) {
            (Some(FALSE), _) => Model::Closed,
            (Some(id), _) => Model::Partial(view.at(id)),
            (None, None | Some(View { part: Part::Anything, .. })) => Model::Open,
            (None, Some(View { part: Part::Nothing, .. })) => Model::Closed,
            (None, Some(schema)) => Model::Partial(schema),
        }
    }
}

/// A keyword for what is not listed, and the error types for closing and for narrowing it.
pub(super) type Rest = (&'static str, &'static str, &'static str);

/// Compares the writer's and the reader's value of such a keyword.
pub(super) fn compare_rest<'a>(
    faults: &mut Faults<'_, 'a>,
    (writer, reader): Pair<'a>,
    (keyword, closed, narrowed): Rest,
    (old, new): (Option<Id>, Option<Id>),
) {
    let phrase = |view: View<'_>, id: Option<Id>| match id {
        None => format!("no {keyword}"),
        Some(id @ (TRUE | FALSE)) => format!("{keyword} {}", id == TRUE),
        Some(id) => format!("{keyword} with {}", view.at(id).describe()),
    };
    let kind = match (old.unwrap_or(TRUE), new.unwrap_or(TRUE)) {
        (FALSE, _) | (_, TRUE) => return,
        (_, FALSE) => closed,
        (TRUE, _) => narrowed,
        (old, new) => {
            faults.compare(keyword, (writer.at(old), reader.at(new)));
            return;
        }
    };
    faults.add(keyword, kind, &phrase(writer, old), &phrase(reader, new));
}

/// Compares `unevaluatedProperties` or `unevaluatedItems`, for which `{}` is the same as `true`.
pub(super) fn compare_unevaluated<'a>(faults: &mut Faults<'_, 'a>, pair: Pair<'a>, rest: Rest) {
    let value = |view: View<'_>| {
        view.node().one(rest.0).map(|id| if view.at(id).part == Part::Anything { TRUE } else { id })
    };
    compare_rest(faults, pair, rest, (value(pair.0), value(pair.1)));
}
