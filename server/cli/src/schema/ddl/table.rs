//! Writes the statement that makes a topic a table of Flink SQL.

use corelog_client::escape::needs_escape;
use corelog_schema::column::{Column, ColumnType};

use super::Layout;
use super::avro::unsupported;
use super::connector::Options;
use crate::escape::Escaped;

/// How long a window of an unbounded query waits for records with earlier timestamps.
const LATENESS: &str = "INTERVAL '5' SECOND";

const REGISTRY_FORMAT: &str = "corelog-registry";

const JSON_FORMAT: &str = "corelog-json";

/// How Flink reads the values.
#[derive(Debug)]
pub(super) enum Values {
    /// JSON without a schema id. Flink's `json` format would read 19.99 into a BIGINT as 19.
    Json,
    Avro {
        options: Options,
        reader: Option<String>,
    },
    /// Corelog's format for schemas.
    Registry {
        options: Options,
    },
    Raw,
}

pub(super) struct Key {
    pub(super) kind: ColumnType,
    /// The options of Corelog's format, if that decodes the keys.
    pub(super) registry: Option<Options>,
}

impl Values {
    pub(super) fn format(&self) -> &'static str {
        match self {
            Values::Json => JSON_FORMAT,
            Values::Avro { .. } => "avro-confluent",
            Values::Registry { .. } => REGISTRY_FORMAT,
            Values::Raw => "raw",
        }
    }

    fn options(&self) -> Vec<(&str, &str)> {
        let mut pairs = vec![("value.format", self.format())];
        match self {
            Values::Avro { options, reader } => {
                pairs.extend(options.iter());
                pairs.extend(reader.as_deref().map(|it| ("value.avro-confluent.schema", it)));
            }
            Values::Registry { options } => pairs.extend(options.iter()),
            Values::Json | Values::Raw => {}
        }
        pairs
    }
}

pub(super) struct Table<'a> {
    pub(super) topic: &'a str,
    pub(super) key: Option<&'a Key>,
    pub(super) is_upsert: bool,
    pub(super) is_bounded: bool,
    pub(super) layout: &'a Layout,
    pub(super) options: &'a Options,
}

fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

fn literal(text: &str) -> String {
    let text = text.replace('\'', "''");
    if !text.contains(needs_escape) {
        return format!("'{text}'");
    }
    let escaped = text.chars().map(|one| match one {
        _ if one == '\\' || needs_escape(one) => format!("\\{:04X}", u32::from(one)),
        _ => one.to_string(),
    });
    format!("U&'{}'", String::from_iter(escaped))
}

/// Why a table cannot have this column.
pub(super) fn left_out(column: &Column) -> Option<&str> {
    has_bad_name(column).then_some("a name that SQL cannot quote").or(unsupported(column))
}

fn has_bad_name(column: &Column) -> bool {
    column.name.is_empty() || column.name.contains(needs_escape) || has_bad_field(column)
}

fn has_bad_field(column: &Column) -> bool {
    match &column.kind {
        ColumnType::Array(inner) | ColumnType::Map(_, inner) => has_bad_field(inner),
        ColumnType::Row(fields) => fields.iter().any(has_bad_name),
        _ => false,
    }
}

impl Table<'_> {
    pub(super) fn statement(&self) -> String {
        let mut notes = vec![self.layout.source.clone()];
        let mut columns = Vec::new();
        for column in &self.layout.columns {
            match left_out(column) {
                Some(_) if column.name.is_empty() && self.layout.columns.len() == 1 => {}
                Some(why) => notes.push(format!("`{}` is left out: {why}.", column.name)),
                None => columns.push(column),
            }
        }
        if let format @ (JSON_FORMAT | REGISTRY_FORMAT) = self.layout.values.format() {
            notes.push(format!("The format {format} comes with corelog-sql (scripts/sql)."));
        }
        let mut omitted = self.options.omitted.clone();
        omitted
            .extend(self.key.iter().flat_map(|it| &it.registry).flat_map(|it| it.omitted.clone()));
        if let Values::Registry { options } = &self.layout.values {
            omitted.extend_from_slice(&options.omitted);
        }
        if !omitted.is_empty() {
            notes.push(format!("--with-secrets adds {}.", omitted.join(", ")));
        }
        let notes = String::from_iter(notes.iter().map(|note| format!("-- {}\n", Escaped(note))));
        // No topic has a `$` in its name.
        let name = match &self.layout.suffix {
            Some(name) => format!("{}${}", self.topic, Escaped(name)),
            None => self.topic.to_owned(),
        };
        let define = |it: &&Column| format!("{} {}", identifier(&it.name), self.type_of(it));
        notes + &self.table(&name, columns.iter().map(define).collect())
    }

    /// `name`, with underscores after it while a field has that name.
    fn free(&self, name: &str) -> String {
        let mut name = name.to_owned();
        while self.layout.columns.iter().any(|column| column.name == name) {
            name.push('_');
        }
        name
    }

    fn table(&self, name: &str, mut lines: Vec<String>) -> String {
        let (key, time) = (self.free("record_key"), identifier(&self.free("event_time")));
        let connector = if self.is_upsert { "upsert-kafka" } else { "kafka" };
        let mut options = vec![("connector", connector), ("topic", self.topic)];
        options.extend(self.options.iter());
        if let Some(Key { kind, registry }) = self.key {
            let column = Column { name: String::new(), kind: kind.clone(), nullable: true };
            lines.push(format!("{} {}", identifier(&key), self.type_of(&column)));
            options.push(("key.format", if registry.is_some() { REGISTRY_FORMAT } else { "raw" }));
            options.extend(registry.iter().flat_map(Options::iter));
            options.push(("key.fields", key.as_str()));
            options.push(("value.fields-include", "EXCEPT_KEY"));
        }
        options.extend(self.layout.values.options());
        lines.push(format!("{time} TIMESTAMP_LTZ(3) METADATA FROM 'timestamp' VIRTUAL"));
        // Without a watermark, windows close at the end of the input, and no record is late.
        let watermark = match self.is_bounded {
            true => "CAST(NULL AS TIMESTAMP_LTZ(3))".to_owned(),
            false => format!("{time} - {LATENESS}"),
        };
        lines.push(format!("WATERMARK FOR {time} AS {watermark}"));
        if self.is_upsert {
            lines.push(format!("PRIMARY KEY ({}) NOT ENFORCED", identifier(&key)));
            options.retain(|(name, _)| !matches!(*name, "key.fields" | "scan.startup.mode"));
        }
        let options =
            options.iter().map(|(name, it)| format!("{} = {}", literal(name), literal(it)));
        format!(
            "CREATE TABLE {} (\n  {}\n) WITH (\n  {}\n);",
            identifier(name),
            lines.join(",\n  "),
            Vec::from_iter(options).join(",\n  ")
        )
    }

    /// Only a table with a reader schema has NOT NULL: a record may be older than a field.
    fn type_of(&self, column: &Column) -> String {
        let has_reader = matches!(self.layout.values, Values::Avro { reader: Some(_), .. });
        let name = match &column.kind {
            ColumnType::Boolean => "BOOLEAN".to_owned(),
            ColumnType::Int => "INT".to_owned(),
            ColumnType::BigInt => "BIGINT".to_owned(),
            ColumnType::Float => "FLOAT".to_owned(),
            ColumnType::Double => "DOUBLE".to_owned(),
            ColumnType::Decimal { precision, scale } => format!("DECIMAL({precision}, {scale})"),
            ColumnType::String | ColumnType::Unsupported(_) => "STRING".to_owned(),
            ColumnType::Bytes => "BYTES".to_owned(),
            ColumnType::Date => "DATE".to_owned(),
            // Flink's parser turns TIME(3) into TIME(0), which no reader schema converts to.
            ColumnType::Time { .. } if has_reader => "INT".to_owned(),
            ColumnType::Time { precision } => format!("TIME({precision})"),
            ColumnType::Timestamp { precision, is_utc: true } => {
                format!("TIMESTAMP_LTZ({precision})")
            }
            ColumnType::Timestamp { precision, .. } => format!("TIMESTAMP({precision})"),
            ColumnType::Array(element) => format!("ARRAY<{}>", self.type_of(element)),
            ColumnType::Map(key, value) => {
                format!("MAP<{}, {}>", self.type_of(key), self.type_of(value))
            }
            ColumnType::Row(fields) => {
                let field = |it: &Column| format!("{} {}", identifier(&it.name), self.type_of(it));
                format!("ROW<{}>", Vec::from_iter(fields.iter().map(field)).join(", "))
            }
        };
        if has_reader && !column.nullable { name + " NOT NULL" } else { name }
    }
}

#[cfg(test)]
mod tests {
    use corelog_schema::json::Json;

    use super::*;

    fn statement(record: &str, is_bounded: bool) -> String {
        let columns = corelog_schema::sample::columns(&[Json::parse(record).expect(record)]);
        let (source, options) = ("S.".to_owned(), &Options::default());
        let layout = &Layout { source, values: Values::Json, columns, suffix: None };
        let key = Key { kind: ColumnType::String, registry: None };
        Table { topic: "t.1", key: Some(&key), is_upsert: false, is_bounded, layout, options }
            .statement()
    }

    #[test]
    fn names_are_quoted_and_stay_apart_from_the_added_columns() {
        let record = r#"{"a`b":[1],"event_time":{"select":true},"x\n;DROP":1}"#;
        let expected = "-- S.
-- `x\\n;DROP` is left out: a name that SQL cannot quote.
-- The format corelog-json comes with corelog-sql (scripts/sql).
CREATE TABLE `t.1` (
  `a``b` ARRAY<BIGINT>,
  `event_time` ROW<`select` BOOLEAN>,
  `record_key` STRING,
  `event_time_` TIMESTAMP_LTZ(3) METADATA FROM 'timestamp' VIRTUAL,
  WATERMARK FOR `event_time_` AS `event_time_` - INTERVAL '5' SECOND
) WITH (
  'connector' = 'kafka',
  'topic' = 't.1',
  'key.format' = 'raw',
  'key.fields' = 'record_key',
  'value.fields-include' = 'EXCEPT_KEY',
  'value.format' = 'corelog-json'
);";
        assert_eq!(statement(record, false), expected);
    }

    #[test]
    fn the_watermark_of_a_bounded_table_never_advances() {
        let statement = statement(r#"{"it's":"2026-01-31T12:00:00.123Z"}"#, true);
        for part in ["`it's` TIMESTAMP_LTZ(3),", "FOR `event_time` AS CAST(NULL AS "] {
            assert!(statement.contains(part), "{statement}");
        }
    }

    #[test]
    fn a_literal_has_no_control_character() {
        assert_eq!(literal(r"it's \"), r"'it''s \'");
        assert_eq!(literal("a\n\\"), r"U&'a\000A\005C'");
    }
}
