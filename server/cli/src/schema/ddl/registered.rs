//! The tables of topics with a schema, whose format is in `integrations/flink`.

use std::collections::BTreeMap;

use corelog_client::ClientSettings;
use corelog_schema::Format;
use corelog_schema::column::{Column, ColumnType};

use super::connector::{self, Options};
use super::sample::Sample;
use super::table::{Key, Values, left_out};
use super::{COPY, Describer, Layout, avro, refused};
use crate::failure::Failure;
use crate::registry::{Version, found};

impl Describer<'_> {
    /// A table for each type of record that the sample has.
    pub(super) fn layouts(
        &mut self,
        topic: &str,
        version: &Version,
        sample: &Sample,
    ) -> Result<Vec<Layout>, Failure> {
        let is_json = version.schema_type == Format::Json.name();
        if !is_json && sample.has_header {
            return Err(Failure::BadSchema(format!(
                "a format of Flink cannot see a schema id in a header; copy the topic with the ids \
                 in its values: `{COPY} --encode value --value-schema SUBJECT`"
            )));
        }
        let is_plain = sample.id.is_none() && sample.unframed > 0;
        if !is_json && is_plain {
            let why = "its records have no schema id; leave out --value-schema";
            return Err(Failure::BadSchema(why.to_owned()));
        }
        let (subject, arguments) = (format!("{topic}-value"), self.arguments);
        if let Some(message) = &arguments.value_message {
            if version.schema_type != Format::Protobuf.name() {
                return Err(Failure::Usage(format!("--value-message needs Protobuf in {version}")));
            }
            return Ok(vec![self.layout(&subject, version, Some(message), true)?]);
        }
        if is_plain {
            let columns = self.registry.parse(version)?.full_columns(None);
            let columns = columns.map_err(|error| refused(&error))?;
            if columns.iter().any(|column| left_out(column).is_none()) {
                let source = format!("From {version}.");
                return Ok(vec![Layout { source, values: Values::Json, columns, suffix: None }]);
            }
        }
        let types = self.types(&subject, version, sample)?;
        if types.is_empty() {
            return Ok(vec![self.layout(&subject, version, None, false)?]);
        }
        let is_mixed = types.len() > 1;
        let layout = |(name, version): (&String, &Version)| {
            let layout = self.layout(&subject, version, Some(name), is_mixed)?;
            Ok(Layout { suffix: is_mixed.then(|| name.clone()), ..layout })
        };
        types.iter().map(layout).collect()
    }

    /// The sample's Protobuf messages, or its Avro records if no schema is that of the whole topic.
    fn types(
        &mut self,
        subject: &str,
        chosen: &Version,
        sample: &Sample,
    ) -> Result<BTreeMap<String, Version>, Failure> {
        let (schema, mut types) = (self.registry.parse(chosen)?, BTreeMap::new());
        let is_whole = chosen.subject == subject || self.arguments.value_schema.is_some();
        if schema.format() == Format::Json || schema.format() == Format::Avro && is_whole {
            return Ok(types);
        }
        for (id, starts) in &sample.starts {
            let Some(version) = found(self.registry.by_id(*id, subject))? else { continue };
            let writer = self.registry.parse(&version)?;
            let names = starts.iter().filter_map(|start| match writer.format() {
                Format::Protobuf => writer.message_name(start),
                _ => writer.record_name(),
            });
            for name in names {
                let is_chosen = is_whole && schema.full_columns(Some(&name)).is_ok();
                types.insert(name, if is_chosen { chosen } else { &version }.clone());
            }
        }
        Ok(types)
    }

    fn layout(
        &mut self,
        subject: &str,
        version: &Version,
        record_type: Option<&str>,
        skips_others: bool,
    ) -> Result<Layout, Failure> {
        let schema = self.registry.parse(version)?;
        let format = schema.format();
        let basic = schema.columns().unwrap_or_default();
        let is_usable = |columns: &[Column]| columns.iter().any(|it| left_out(it).is_none());
        let is_full = self.arguments.full_types || format == Format::Protobuf;
        let mut columns = basic;
        if is_full || !is_usable(&columns) {
            columns = schema.full_columns(record_type).map_err(|error| refused(&error))?;
        } else {
            let has_reader = format == Format::Avro
                && matches!(avro::reader_schema(&*schema, &columns), Ok(Some(_)));
            let kept = columns.iter_mut().filter(|it| left_out(it).is_none());
            kept.for_each(|it| simplify(it, format, has_reader));
        }
        let mut options = self.format_options("value", subject, version, record_type)?;
        if let [only] = &mut columns[..]
            && only.name.is_empty()
        {
            "value".clone_into(&mut only.name);
            options.add("value.corelog-registry.single-column", "true");
        }
        if !is_usable(&columns) && !skips_others {
            return Err(refused(&"its schema has no field that SQL has a type for"));
        }
        if skips_others {
            options.add("value.corelog-registry.skip-other-types", "true");
        }
        let values = Values::Registry { options };
        Ok(Layout { source: format!("From {version}."), values, columns, suffix: None })
    }

    /// The keys as one column of their schema's type. `None` unless all have a schema.
    pub(super) fn decoded_key(
        &mut self,
        topic: &str,
        sample: &Sample,
    ) -> Result<Option<Key>, Failure> {
        if sample.has_unframed_key || sample.framed_key.is_none() && sample.unframed > 0 {
            return Ok(None);
        }
        let subject = format!("{topic}-key");
        let (mut version, mut message) = (found(self.registry.version(&subject, None))?, None);
        if let Some((id, start)) = &sample.framed_key {
            // A binary key, such as a small integer, may start like an id by chance.
            let Some(writer) = found(self.registry.by_id(*id, &subject))? else { return Ok(None) };
            message = self.registry.parse(&writer)?.message_name(start);
            version = version.or(Some(writer));
        }
        let Some(version) = version else { return Ok(None) };
        let columns = self.registry.parse(&version)?.full_columns(message.as_deref());
        let kind = match &columns.map_err(|error| refused(&error))?[..] {
            [only] if only.name.is_empty() => only.kind.clone(),
            fields => ColumnType::Row(fields.to_vec()),
        };
        let column = Column { name: "key".to_owned(), kind, nullable: true };
        let mut options = self.format_options("key", &subject, &version, message.as_deref())?;
        options.add("key.corelog-registry.single-column", "true");
        Ok(left_out(&column)
            .is_none()
            .then_some(Key { kind: column.kind, registry: Some(options) }))
    }

    fn format_options(
        &self,
        part: &str,
        subject: &str,
        version: &Version,
        message: Option<&str>,
    ) -> Result<Options, Failure> {
        let prefix = format!("{part}.corelog-registry.");
        let (url, login) = (self.registry.urls(), self.registry.login());
        let (properties, secrets) =
            (ClientSettings::current().properties(), self.arguments.with_secrets);
        let options = connector::corelog_registry(&prefix, &url, login, properties, secrets);
        let mut options = options.map_err(Failure::Usage)?;
        let mut add = |name: &str, value: &str| options.add(&format!("{prefix}{name}"), value);
        add("subject", if version.version > 0 { &version.subject } else { subject });
        if version.id > 0 {
            add("id", &version.id.to_string());
        }
        if let Some(message) = message.filter(|_| version.schema_type == Format::Protobuf.name()) {
            add("message", message);
        }
        if self.arguments.full_types && version.schema_type == Format::Json.name() {
            add("quote-mixed", "true");
        }
        Ok(options)
    }
}

/// Gives a column its type without `--full-types`. Flink's own Avro format has the same types.
fn simplify(column: &mut Column, format: Format, has_reader: bool) {
    let is_json = format == Format::Json;
    match &mut column.kind {
        ColumnType::Array(_) | ColumnType::Map(..) if is_json => column.kind = ColumnType::String,
        ColumnType::Time { .. } if has_reader => column.kind = ColumnType::Int,
        ColumnType::Timestamp { precision, is_utc } => {
            // JSON may have nine digits, and the format cuts none.
            (*precision, *is_utc) = (if is_json { 9 } else { *precision }, false);
        }
        ColumnType::Array(inner) | ColumnType::Map(_, inner) => simplify(inner, format, has_reader),
        ColumnType::Row(all) => all.iter_mut().for_each(|it| simplify(it, format, has_reader)),
        _ => {}
    }
}
