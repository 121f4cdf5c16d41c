//! Writes the statements that make a topic a table of Flink SQL.

use corelog_client::escape::needs_escape;
use corelog_schema::column::{Column, ColumnType};

use super::Layout;
use super::avro::unsupported;
use super::connector::Options;
use crate::escape::Escaped;

/// How long a window waits for records with earlier timestamps.
const LATENESS: &str = "INTERVAL '5' SECOND";

const REGISTRY_FORMAT: &str = "corelog-registry";

/// A function in the jar of that format.
const LOG_MISFIT: &str = "corelog_log_misfit";

/// How Flink reads the values.
#[derive(Debug)]
pub(super) enum Values {
    Json {
        skips_errors: bool,
    },
    /// JSON behind a schema id, which no format of Flink reads. A view takes the values apart.
    PrefixedJson,
    Avro {
        options: Options,
        reader: Option<String>,
    },
    /// Corelog's format.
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
            Values::Json { .. } => "json",
            Values::Avro { .. } => "avro-confluent",
            Values::Registry { .. } => REGISTRY_FORMAT,
            Values::PrefixedJson | Values::Raw => "raw",
        }
    }

    fn options(&self) -> Vec<(&str, &str)> {
        let mut pairs = vec![("value.format", self.format())];
        match self {
            Values::Json { skips_errors } => {
                pairs.push(("value.json.timestamp-format.standard", "ISO-8601"));
                pairs.extend(skips_errors.then_some(("value.json.ignore-parse-errors", "true")));
            }
            // One character for each byte, so that the prefix has five.
            Values::PrefixedJson => pairs.push(("value.raw.charset", "ISO-8859-1")),
            Values::Avro { options, reader } => {
                pairs.extend(options.iter());
                pairs.extend(reader.as_deref().map(|it| ("value.avro-confluent.schema", it)));
            }
            Values::Registry { options } => pairs.extend(options.iter()),
            Values::Raw => {}
        }
        pairs
    }
}

pub(super) struct Table<'a> {
    pub(super) topic: &'a str,
    pub(super) key: Option<&'a Key>,
    pub(super) is_upsert: bool,
    /// Whether a view may call `LOG_MISFIT`.
    pub(super) logs_misfits: bool,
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

/// The expression for an RFC 3339 `text` as a timestamp in UTC. Flink parses no offset.
fn in_utc(text: &str, timestamp: &str) -> String {
    let local = format!("REGEXP_REPLACE(REPLACE(UPPER({text}), 'T', ' '), 'Z|[+-]..:..$', '')");
    let hhmm =
        format!("TRY_CAST(REPLACE(REGEXP_EXTRACT({text}, '[+-]..:..$', 0), ':', '') AS INT)");
    format!(
        "TIMESTAMPADD(MINUTE, COALESCE(\n    {hhmm} / 100 * 40 -\n    {hhmm}, 0),\n    \
         TRY_CAST({local} AS {timestamp}))"
    )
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
    pub(super) fn statements(&self) -> String {
        let mut notes = vec![self.layout.source.clone()];
        let mut columns = Vec::new();
        for column in &self.layout.columns {
            match left_out(column) {
                Some(_) if column.name.is_empty() && self.layout.columns.len() == 1 => {}
                Some(why) => notes.push(format!("`{}` is left out: {why}.", column.name)),
                None => columns.push(column),
            }
        }
        if matches!(self.layout.values, Values::Json { skips_errors: true }) {
            notes.push("Some values are no JSON objects, so parse errors are skipped.".to_owned());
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
        if matches!(self.layout.values, Values::PrefixedJson) {
            // No topic has a `$` in its name.
            let (raw_name, raw) = (format!("{}$raw", self.topic), identifier(&self.free("raw")));
            let raw_table = self.table(&raw_name, vec![format!("{raw} STRING")]);
            let mut all = vec![raw_table];
            if self.logs_misfits {
                all.push(format!(
                    "CREATE TEMPORARY SYSTEM FUNCTION IF NOT EXISTS {LOG_MISFIT} AS \
                     'corelog.flink.LogMisfit';"
                ));
            }
            all.push(self.view(&raw_name, &raw, &columns));
            return notes + &all.join("\n");
        }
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
        lines.push(format!("WATERMARK FOR {time} AS {time} - {LATENESS}"));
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

    fn view(&self, table: &str, raw: &str, columns: &[&Column]) -> String {
        let field = |it: &&Column| format!("{} AS {}", self.field(it, &[]), identifier(&it.name));
        let mut fields = Vec::from_iter(columns.iter().map(field));
        if fields.is_empty() {
            fields.push(format!("{} AS `value`", identifier(&self.free("json"))));
        }
        fields.extend(self.key.map(|_| identifier(&self.free("record_key"))));
        fields.push(identifier(&self.free("event_time")));
        // A value whose schema is named in a header has no prefix.
        let payload = format!(r"REGEXP_REPLACE({raw}, '(?s)^(\x00.{{4}}|\x01.{{16}})', '')");
        format!(
            "CREATE VIEW {} AS SELECT\n  {}\nFROM (\n  SELECT *,\n    \
             DECODE(ENCODE({payload}, 'ISO-8859-1'), 'UTF-8') AS {}\n  \
             FROM {} WHERE {raw} IS NOT NULL\n);",
            identifier(self.topic),
            fields.join(",\n  "),
            identifier(&self.free("json")),
            identifier(table),
        )
    }

    /// The expression for a field of the object at `parents`. Arrays and maps stay JSON text.
    fn field(&self, column: &Column, parents: &[&str]) -> String {
        let mut names = parents.to_vec();
        names.push(column.name.as_str());
        let step = |name: &&str| format!("['{}']", name.replace('\\', "\\\\").replace('\'', "\\'"));
        let path = literal(&format!("lax ${}", String::from_iter(names.iter().map(step))));
        let json = identifier(&self.free("json"));
        let call = |function| format!("{function}({json}, {path})");
        let (scalar, nested) = (call("JSON_VALUE"), call("JSON_QUERY"));
        let value = match &column.kind {
            ColumnType::Row(fields) => {
                let fields = Vec::from_iter(fields.iter().map(|it| self.field(it, &names)));
                return format!("CAST(ROW({}) AS {})", fields.join(", "), self.type_of(column));
            }
            ColumnType::Array(_) | ColumnType::Map(..) => nested,
            // A field of any type is a string too.
            ColumnType::String => format!("COALESCE({scalar}, {nested})"),
            ColumnType::Timestamp { .. } => in_utc(&scalar, &self.type_of(column)),
            // Flink's cast to DECIMAL ignores a last character that is no digit: `x` would be 0.
            ColumnType::Decimal { .. } if self.logs_misfits => format!(
                "CASE WHEN REGEXP({scalar}, '[0-9][.]? *$') THEN TRY_CAST({scalar} AS {}) END",
                self.type_of(column)
            ),
            _ => format!("TRY_CAST({scalar} AS {})", self.type_of(column)),
        };
        if !self.logs_misfits {
            return value;
        }
        let names = Vec::from_iter(names.into_iter().map(literal)).join(", ");
        format!("{LOG_MISFIT}({value}, {json}, {}, {names})", literal(self.topic))
    }

    /// Only a table with a reader schema has NOT NULL: a record may be older than a field.
    fn type_of(&self, column: &Column) -> String {
        let is_avro = matches!(self.layout.values, Values::Avro { .. });
        let has_reader = matches!(self.layout.values, Values::Avro { reader: Some(_), .. });
        let is_view = matches!(self.layout.values, Values::PrefixedJson);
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
            // Flink's registry format has no mapping for TIMESTAMP_LTZ, and a cast to that type
            // would depend on the session's zone.
            ColumnType::Timestamp { precision, is_utc: true } if !is_avro && !is_view => {
                format!("TIMESTAMP_LTZ({precision})")
            }
            ColumnType::Timestamp { precision, .. } => format!("TIMESTAMP({precision})"),
            ColumnType::Array(_) | ColumnType::Map(..) if is_view => "STRING".to_owned(),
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

    fn statements(record: &str, values: Values) -> String {
        let columns = corelog_schema::sample::columns(&[Json::parse(record).expect(record)]);
        let (source, options) = ("S.".to_owned(), &Options::default());
        let layout = &Layout { source, values, columns, suffix: None };
        let key = Key { kind: ColumnType::String, registry: None };
        Table {
            topic: "t.1",
            key: Some(&key),
            is_upsert: false,
            logs_misfits: false,
            layout,
            options,
        }
        .statements()
    }

    #[test]
    fn names_are_quoted_and_stay_apart_from_the_added_columns() {
        let record = r#"{"a`b":[1],"event_time":{"select":true},"x\n;DROP":1}"#;
        let expected = "-- S.
-- `x\\n;DROP` is left out: a name that SQL cannot quote.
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
  'value.format' = 'json',
  'value.json.timestamp-format.standard' = 'ISO-8601'
);";
        assert_eq!(statements(record, Values::Json { skips_errors: false }), expected);
    }

    #[test]
    fn types_follow_the_format() {
        let record = r#"{"it's":"2026-01-31T12:00:00.123Z"}"#;
        let avro = Values::Avro { options: Options::default(), reader: None };
        for (values, expected) in [
            (Values::Json { skips_errors: true }, "`it's` TIMESTAMP_LTZ(3),"),
            (avro, "`it's` TIMESTAMP(3),"),
            (Values::PrefixedJson, r"JSON_VALUE(`json`, 'lax $[''it\''s'']')"),
        ] {
            let statements = statements(record, values);
            assert!(statements.contains(expected), "{statements}");
        }
    }

    #[test]
    fn a_literal_has_no_control_character() {
        assert_eq!(literal(r"it's \"), r"'it''s \'");
        assert_eq!(literal("a\n\\"), r"U&'a\000A\005C'");
    }
}
