//! The defaults of fields: whether they suit their types, and their normal form.

use super::model::{Field, Id, Kind, Model};
use super::number::{float_json, is_integer};
use super::path::Clipped;
use crate::json::Json;
use crate::limits::{CHECK_STEPS, DEPTH};
use crate::schema::SchemaError;

/// The branches of a union that normalizing tries. This bounds the work for a long array.
const BRANCHES: usize = 256;

/// Checks every default as Java does: any branch of a union will do, and any string for an enum
/// or a fixed type.
pub(super) fn validate(model: &Model) -> Result<(), SchemaError> {
    let mut check = Check { model, steps: 0 };
    for defined in &model.types {
        let Kind::Record(record) = &defined.kind else { continue };
        for field in &record.fields {
            let Some(default) = &field.default else { continue };
            if check.has_valid_default(field, 0) {
                continue;
            }
            if check.steps > CHECK_STEPS {
                let why = format!("checking the defaults takes more than {CHECK_STEPS} steps");
                return Err(SchemaError::Limit(why));
            }
            return Err(SchemaError::Invalid(format!(
                "field '{}' of record '{}': the default {} is not a value of type {}",
                Clipped(&field.name),
                Clipped(record.named.name.full()),
                Clipped(&default.to_string()),
                model.describe(field.id)
            )));
        }
    }
    Ok(())
}

struct Check<'a> {
    model: &'a Model,
    steps: usize,
}

impl Check<'_> {
    fn has_valid_default(&mut self, field: &Field, depth: usize) -> bool {
        match (&field.default, self.model.kind(field.id)) {
            // The parser leaves only NaN and the infinities as strings.
            (Some(Json::String(_)), Kind::Float | Kind::Double) => true,
            (Some(default), _) => self.is_valid(field.id, default, depth),
            (None, _) => false,
        }
    }

    /// A default that contains itself ends at the depth of a record.
    fn is_valid(&mut self, id: Id, json: &Json, depth: usize) -> bool {
        self.steps += 1;
        if self.steps > CHECK_STEPS || depth > DEPTH {
            return false;
        }
        match (self.model.kind(id), json) {
            (Kind::Null, Json::Null)
            | (Kind::Boolean, Json::Bool(_))
            | (Kind::Float | Kind::Double, Json::Number(_))
            | (Kind::String | Kind::Bytes | Kind::Enum(_) | Kind::Fixed(..), Json::String(_)) => {
                true
            }
            (Kind::Int, Json::Number(digits)) => digits.parse::<i32>().is_ok(),
            (Kind::Long, Json::Number(digits)) => digits.parse::<i64>().is_ok(),
            (Kind::Array(items), Json::Array(elements)) => {
                elements.iter().all(|element| self.is_valid(*items, element, depth + 1))
            }
            (Kind::Map(values), Json::Object(entries)) => {
                entries.iter().all(|(_, value)| self.is_valid(*values, value, depth + 1))
            }
            (Kind::Union(branches), _) => {
                branches.iter().any(|&branch| self.is_valid(branch, json, depth))
            }
            (Kind::Record(record), Json::Object(entries)) => record.fields.iter().all(|field| {
                self.steps += 1 + entries.len() / 64;
                match json.get(&field.name) {
                    _ if self.steps > CHECK_STEPS => false,
                    Some(value) => self.is_valid(field.id, value, depth + 1),
                    None => self.has_valid_default(field, depth + 1),
                }
            }),
            _ => false,
        }
    }
}

/// Writes the numbers in a default as values of their types: 1 becomes 1.0 for a `double`.
pub(super) fn normalize(model: &Model, id: Id, json: &mut Json) {
    match (model.kind(id), &mut *json) {
        (Kind::Union(branches), value) => {
            let takes = |&&branch: &&Id| match (model.kind(branch), &*value) {
                (Kind::Int | Kind::Long, Json::Number(digits)) => is_integer(digits),
                (Kind::Float | Kind::Double, Json::Number(_)) => true,
                (Kind::Array(_), Json::Array(_)) => true,
                // Java gives an object to the first branch, whatever its type.
                (kind, Json::Object(_)) => !matches!(kind, Kind::Null),
                _ => false,
            };
            if let Some(&branch) = branches.iter().take(BRANCHES).find(takes) {
                normalize(model, branch, json);
            }
        }
        (kind @ (Kind::Float | Kind::Double), Json::Number(digits)) => {
            let wide: f64 = digits.parse().expect("a JSON number");
            let is_narrow = matches!(kind, Kind::Float) && (wide as f32).is_finite();
            *json = if is_narrow { float_json(wide as f32) } else { float_json(wide) };
        }
        (Kind::Array(items), Json::Array(elements)) => {
            elements.iter_mut().for_each(|element| normalize(model, *items, element));
        }
        (Kind::Map(values), Json::Object(entries)) => {
            entries.iter_mut().for_each(|(_, value)| normalize(model, *values, value));
        }
        (Kind::Record(record), Json::Object(entries)) => {
            for (name, value) in entries {
                if let Some(field) = record.field(name) {
                    normalize(model, field.id, value);
                }
            }
        }
        _ => {}
    }
}
