//! How far a schema expands on a single value, which bounds a validation's stack and work.

use super::graph::{Graph, Id};
use crate::json::Json;
use crate::schema::SchemaError;

/// Subschemas that apply to one value, counting each way to reach them.
const WIDTH: usize = 100_000;

/// The levels of a record, times the levels of subschemas on one value.
const LEVELS: usize = 1024;

/// The values of a record, times the subschemas on one value.
const WORK: usize = 200_000_000;

/// The keywords whose subschemas apply to the same value as their parent.
const IN_PLACE: [&str; 9] =
    ["$ref", "allOf", "anyOf", "oneOf", "not", "if", "then", "else", "dependentSchemas"];

/// The levels and the number of the nodes of a tree.
#[derive(Clone, Copy, Debug)]
pub(super) struct Expansion {
    levels: usize,
    count: usize,
}

impl Expansion {
    fn above(children: impl Iterator<Item = Expansion>) -> Expansion {
        children.fold(Expansion { levels: 1, count: 1 }, |sum, child| Expansion {
            levels: sum.levels.max(child.levels + 1),
            count: sum.count.saturating_add(child.count),
        })
    }

    fn of_record(json: &Json) -> Expansion {
        let elements = json.as_array().unwrap_or_default().iter();
        let fields = json.as_object().unwrap_or_default().iter().map(|(_, value)| value);
        Expansion::above(elements.chain(fields).map(Expansion::of_record))
    }

    /// The greatest expansion among some nodes, which include all that they lead to.
    pub(super) fn of_schema(graph: &Graph, ids: &[Id]) -> Result<Expansion, SchemaError> {
        let mut done: Vec<Option<Expansion>> = vec![None; graph.nodes.len()];
        let mut is_entered = vec![false; graph.nodes.len()];
        let mut most = Expansion { levels: 1, count: 1 };
        let mut stack = Vec::from_iter(ids.iter().map(|id| (*id, false)));
        while let Some((id, is_leaving)) = stack.pop() {
            if is_leaving {
                let children = in_place(graph, id).map(|child| done[child].expect("left before"));
                let own = Expansion::above(children);
                most.levels = most.levels.max(own.levels);
                most.count = most.count.max(own.count);
                done[id] = Some(own);
            } else if done[id].is_none() {
                if std::mem::replace(&mut is_entered[id], true) {
                    let why = "the schema cannot validate records: a subschema applies itself \
                               to the same value, through a $ref with no property or item between";
                    return Err(SchemaError::Invalid(why.to_owned()));
                }
                stack.push((id, true));
                stack.extend(in_place(graph, id).map(|child| (child, false)));
            }
        }
        if most.count > WIDTH || most.levels > LEVELS {
            return Err(SchemaError::Limit(format!(
                "the schema cannot validate records: with its $refs expanded, it exceeds the \
                 limit of {WIDTH} subschemas in {LEVELS} levels on one value"
            )));
        }
        Ok(most)
    }

    /// Refuses a record whose validation could overflow the stack or take too long.
    pub(super) fn admit(self, record: &Json) -> Result<(), SchemaError> {
        let record = Expansion::of_record(record);
        for (own, schema, limit, what, of) in [
            (record.levels, self.levels, LEVELS, "levels", "levels of subschemas"),
            (record.count, self.count, WORK, "values", "subschemas"),
        ] {
            if own.saturating_mul(schema) > limit {
                return Err(SchemaError::Limit(format!(
                    "the record has {own} {what} and the schema has {schema} {of} on one value; \
                     the limit of their product is {limit}"
                )));
            }
        }
        Ok(())
    }
}

/// The subschemas that apply to the same value as a node.
pub(super) fn in_place(graph: &Graph, id: Id) -> impl Iterator<Item = Id> {
    let keywords = graph.nodes[id].keywords.iter().filter(|(name, _)| IN_PLACE.contains(name));
    keywords.flat_map(|(_, argument)| argument.subschemas()).map(|child| graph.target(child))
}
