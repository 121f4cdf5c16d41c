//! A record of the metadata as a line of a dump.

use base64::prelude::{BASE64_STANDARD, Engine};
use corelog_core::id::Offset;
use corelog_core::metadata::record::{AnyRecord, DecodeError, Value, is_secret_config};
use corelog_wire::uuid::Uuid;
use serde_json::Value as Json;

use super::report::Line;

/// Of the record with this value. Secret configs and SCRAM keys are hidden.
pub(crate) fn line(offset: Option<Offset>, value: &[u8]) -> Result<Line, DecodeError> {
    let record = AnyRecord::decode(value)?;
    let offset = offset.map(|offset| ("offset", Value::Int(offset.0)));
    let fields = offset.iter().chain(record.fields());
    let is_secret = record.fields().iter().any(|field| match field {
        ("name", Value::Text(name)) => is_secret_config(name),
        _ => false,
    });
    Ok(fields.fold(Line::new(record.name()), |line, (name, value)| match value {
        Value::Text(_) if is_secret && *name == "value" => line.with(name, "(hidden)"),
        Value::Bytes(_) if name.ends_with("_key") => line.with(name, "(hidden)"),
        _ => line.with(name, json(value)),
    }))
}

fn json(value: &Value) -> Json {
    match value {
        Value::Null => Json::Null,
        Value::Bool(value) => (*value).into(),
        Value::Int(number) => (*number).into(),
        Value::Float(bits) => f64::from_bits(*bits).into(),
        Value::Uuid(id) => Uuid(*id).to_string().into(),
        Value::Text(text) => text.as_str().into(),
        Value::Bytes(bytes) => BASE64_STANDARD.encode(&bytes.0).into(),
        Value::List(items) => items.iter().map(json).collect(),
        Value::Struct(fields) => fields.iter().map(|(name, value)| (*name, json(value))).collect(),
    }
}

#[cfg(test)]
mod tests {
    use corelog_core::metadata::Record;
    use corelog_core::metadata::record::{ConfigRecord, ConfigResource};

    use super::line;

    #[test]
    fn the_values_of_secret_configs_are_hidden() {
        for (name, is_shown) in [
            ("listener.name.a.ssl.keystore.location", true),
            ("listener.name.a.ssl.keystore.password", false),
            ("listener.name.a.ssl.keystore.key", false),
            ("listener.name.a.plain.sasl.jaas.config", false),
        ] {
            let (resource, resource_name) = (ConfigResource::Broker, "1".into());
            let value = Some("sesame".into());
            let config = ConfigRecord { resource, resource_name, name: name.into(), value };
            let line = line(None, &Record::Config(config).encode()).expect("a record");
            assert_eq!(line.to_string().contains("sesame"), is_shown, "{name}");
        }
    }
}
