//! Validates records, and finds the field to name when one fails.

use std::fmt;

use jsonschema::ValidationError;
use jsonschema::error::ValidationErrorKind;
use serde_json::{Map, Value, json};

use super::engine::{self, BACKTRACKS};
use super::expansion::Expansion;
use super::graph::{Graph, Id, Unbound};
use super::text::{excerpt, quoted};
use super::{lower, rounding};
use crate::json::Json;
use crate::schema::SchemaError;

/// Branches of unions that are validated again to explain one failure.
const RETRIES: usize = 200;

pub(super) struct Validator {
    compiled: jsonschema::Validator,
    expansion: Expansion,
    /// Whether `compiled` has a number of the schema only as the nearest double.
    is_rounded: bool,
}

impl fmt::Debug for Validator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Validator").field("expansion", &self.expansion).finish_non_exhaustive()
    }
}

struct Failure {
    /// The JSON pointer to the value.
    path: String,
    why: String,
    cause: Cause,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    /// The `anyOf` or `oneOf` of a node.
    Union(Id, &'static str),
    /// A `const` or `enum`, which in a branch of a union usually says that another is meant.
    Tag,
    Backtracking,
    Other,
}

impl Failure {
    fn new(error: &ValidationError<'_>) -> Failure {
        let value = excerpt(&error.instance().to_string(), 60);
        let mut why = excerpt(&error.masked_with(value.as_str()).to_string(), 400);
        let cause = match error.kind() {
            ValidationErrorKind::FalseSchema => {
                let union = lower::union_at(error.schema_path().as_str());
                why = match union {
                    Some((_, keyword)) => format!("{value} matches no schema of its {keyword}"),
                    None => format!("the schema allows no value here, and the record has {value}"),
                };
                union.map_or(Cause::Other, |(id, keyword)| Cause::Union(id, keyword))
            }
            ValidationErrorKind::Constant { .. } | ValidationErrorKind::Enum { .. } => Cause::Tag,
            ValidationErrorKind::BacktrackLimitExceeded { .. } => Cause::Backtracking,
            _ => Cause::Other,
        };
        // The first part of the path is the node's id.
        let path = error.instance_path().as_str().get(1..).unwrap_or_default();
        Failure { path: path[path.find('/').unwrap_or(path.len())..].to_owned(), why, cause }
    }

    /// Among the failures of a union's branches, the greatest is the likeliest to be meant.
    fn rank(&self) -> (bool, usize) {
        let depth = self.path.matches('/').count();
        (self.cause != Cause::Tag || depth > 1, depth)
    }

    fn into_error(self) -> SchemaError {
        let place = match self.path.as_str() {
            "" => "the record".to_owned(),
            path => format!("the field {}", excerpt(path, 1000)),
        };
        match self.cause {
            Cause::Backtracking => SchemaError::Limit(format!(
                "{place} cannot be validated: its pattern exceeds the limit of {BACKTRACKS} steps \
                 of backtracking; a pattern without lookarounds and backreferences takes none"
            )),
            _ => SchemaError::Invalid(format!("{place} does not match the schema: {}", self.why)),
        }
    }
}

impl Validator {
    pub(super) fn new(graph: &Graph) -> Result<Box<Validator>, SchemaError> {
        if let Some(Unbound { reference, .. }) = &graph.unbound {
            return Err(SchemaError::Invalid(format!(
                "the schema cannot validate records: several subschemas declare the anchor of the \
                 dynamic reference {reference}; declare it in the top schema, or use $ref"
            )));
        }
        let ids = lower::reachable(graph);
        let expansion = Expansion::of_schema(graph, &ids)?;
        let count = graph.pattern_count;
        let compiled = engine::compile(&lower::flatten(graph, &ids), count).map_err(|error| {
            let mut patterns = ids.iter().flat_map(|id| graph.nodes[*id].patterns());
            let is_refused = |one: &&str| engine::compile(&json!({"pattern": one}), count).is_err();
            let why = match patterns.find(is_refused) {
                Some(one) => format!("the pattern {} is not ECMA 262, or too large", quoted(one)),
                None => excerpt(&error.to_string(), 400),
            };
            SchemaError::Invalid(format!("the schema cannot validate records: {why}"))
        })?;
        let is_rounded = ids.iter().any(|id| rounding::has_rounded(&graph.nodes[*id]));
        Ok(Box::new(Validator { compiled, expansion, is_rounded }))
    }

    pub(super) fn check(&self, graph: &Graph, record: &Json) -> Result<(), SchemaError> {
        self.expansion.admit(record)?;
        if self.is_rounded || rounding::is_rounded(record) {
            rounding::check(graph, record)?;
        }
        let mut record = lower::to_value(record);
        let Some(mut failure) = self.failure(graph.root, &mut record) else { return Ok(()) };
        let mut retries = RETRIES;
        while let Cause::Union(id, keyword) = failure.cause
            && let Some(value) = record.pointer_mut(&failure.path)
        {
            let branches = graph.nodes[id].list(keyword).iter().copied();
            let suitable = Vec::from_iter(branches.filter(|one| has_type(graph, *one, value)));
            let Some(left) = retries.checked_sub(suitable.len()) else { break };
            retries = left;
            let failures = suitable.into_iter().map(|branch| self.failure(branch, value));
            let Some(mut failures) = failures.collect::<Option<Vec<Failure>>>() else {
                failure.why = "it matches more than one schema of its oneOf".to_owned();
                break;
            };
            // One branch's tag says little if every branch fails at its tag.
            if failures.len() > 1 {
                failures.retain(|one| one.rank().0);
            }
            let Some(inner) = failures.into_iter().rev().max_by_key(Failure::rank) else { break };
            failure = Failure { path: failure.path + &inner.path, ..inner };
        }
        Err(failure.into_error())
    }

    fn failure(&self, id: Id, value: &mut Value) -> Option<Failure> {
        let mut entry = Value::Object(Map::from_iter([(id.to_string(), value.take())]));
        let failure = self.compiled.validate(&entry).err().map(|error| Failure::new(&error));
        *value = entry[id.to_string()].take();
        failure
    }
}

/// Whether the `type` of a node could allow a value.
fn has_type(graph: &Graph, id: Id, value: &Value) -> bool {
    let node = &graph.nodes[graph.target(id)];
    let is_allowed = |name: &str| match value {
        Value::Null => name == "null",
        Value::Bool(_) => name == "boolean",
        Value::Number(_) => name == "number" || name == "integer",
        Value::String(_) => name == "string",
        Value::Array(_) => name == "array",
        Value::Object(_) => name == "object",
    };
    !node.has("type") || node.names("type").any(is_allowed)
}
