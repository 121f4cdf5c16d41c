//! The reader schema that Flink needs for an Avro record with an enum or a fixed type.
//!
//! Flink derives its reader schema from the table, and that schema reads neither of the two. Flink
//! accepts a given schema only if the table is exactly its own conversion of that schema.

use corelog_schema::Schema;
use corelog_schema::column::{Column, ColumnType};
use corelog_schema::json::Json;

/// `None` if Flink's derived schema will do. The error says why no table can read the records.
pub(super) fn reader_schema(
    schema: &dyn Schema,
    columns: &[Column],
) -> Result<Option<String>, String> {
    let (json, seen) = adapted(schema)?;
    if !seen.has_named {
        return Ok(None);
    }
    if seen.has_plain_fixed {
        return Err("the schema has a fixed type that is no decimal".to_owned());
    }
    match columns.iter().find_map(|column| Some((&column.name, unsupported(column)?))) {
        Some((name, why)) => Err(format!("the schema has an enum or a fixed, and {why} in {name}")),
        None => Ok(Some(json.to_string())),
    }
}

/// Whether a field has a scale, or a unit of time that an earlier version may not have had. Flink's
/// format takes both from the table, whatever the record's own schema says.
pub(super) fn has_unit(schema: &dyn Schema) -> bool {
    adapted(schema).is_ok_and(|(_, seen)| seen.has_unit)
}

fn adapted(schema: &dyn Schema) -> Result<(Json, Seen), String> {
    let text = schema.formatted("resolved").unwrap_or_else(|| schema.canonical());
    let mut json = Json::parse(&text).map_err(|error| error.to_string())?;
    let mut seen = Seen::default();
    seen.adapt(&mut json);
    Ok((json, seen))
}

/// What SQL has no type for, anywhere in the column.
pub(super) fn unsupported(column: &Column) -> Option<&str> {
    match &column.kind {
        ColumnType::Unsupported(what) => Some(what),
        ColumnType::Array(inner) | ColumnType::Map(_, inner) => unsupported(inner),
        ColumnType::Row(fields) if fields.is_empty() => Some("a record without fields"),
        ColumnType::Row(fields) => fields.iter().find_map(unsupported),
        _ => None,
    }
}

#[derive(Default)]
struct Seen {
    has_named: bool,
    has_plain_fixed: bool,
    has_unit: bool,
}

impl Seen {
    /// Keeps the logical types that Flink converts as the columns have them.
    fn adapt(&mut self, json: &mut Json) {
        let text = |name| json.get(name).and_then(Json::as_str);
        let (kind, logical) = (text("type"), text("logicalType"));
        self.has_named |= matches!(kind, Some("enum" | "fixed"));
        self.has_plain_fixed |= kind == Some("fixed") && logical != Some("decimal");
        self.has_unit |= logical
            .is_some_and(|it| matches!(it, "decimal" | "time-micros") || it.contains("timestamp"));
        match json {
            Json::Array(all) => all.iter_mut().for_each(|one| self.adapt(one)),
            Json::Object(fields) => fields.retain_mut(|(name, value)| {
                match (name.as_str(), value.as_str()) {
                    ("logicalType", Some("time-millis")) => return false,
                    ("type" | "fields" | "items" | "values", None) => self.adapt(value),
                    _ => {}
                }
                true
            }),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use corelog_schema::Format;

    use super::*;

    #[test]
    fn only_enums_and_fixed_types_need_a_reader_schema() {
        let an_enum = r#"{"type":"enum","name":"E","symbols":["A"]}"#;
        let time = r#"{"type":"int","logicalType":"time-millis"}"#;
        let record = |a: &str, b: &str| {
            let fields = format!(r#"[{{"name":"a","type":{a}}},{{"name":"b","type":{b}}}]"#);
            format!(r#"{{"type":"record","name":"R","fields":{fields}}}"#)
        };
        for (a, b, expected) in [
            (time, r#"["int","string"]"#, Ok(None)),
            (an_enum, time, Ok(Some(record(an_enum, r#"{"type":"int"}"#)))),
            (an_enum, r#"["int","string"]"#, Err(())),
            (r#"{"type":"fixed","name":"F","size":2}"#, r#""int""#, Err(())),
        ] {
            let schema = corelog_schema::parse(Format::Avro, &record(a, b), &[]).expect(a);
            let columns = schema.columns().expect(a);
            assert_eq!(reader_schema(&*schema, &columns).map_err(drop), expected, "{a} {b}");
        }
    }
}
