//! The defaults of plugins with which a connector loses or garbles data while it shows RUNNING.
//! A safe value is set if it only adds information. One that changes a database is the user's
//! choice.

use super::validation::Errors;
use super::{CLASS, Config, value};

const POSTGRES: &str = "io.debezium.connector.postgresql.PostgresConnector";
const JDBC_SINK: &str = "io.debezium.connector.jdbc.JdbcSinkConnector";
const JSON: &str = "org.apache.kafka.connect.json.JsonConverter";

/// The setting that names a plugin, its class, and a setting of that plugin with its safe value.
const SAFE: [(&str, &str, &str, &str); 3] = [
    (CLASS, POSTGRES, "skipped.operations", "none"),
    ("key.converter", JSON, "key.converter.replace.null.with.default", "false"),
    ("value.converter", JSON, "value.converter.replace.null.with.default", "false"),
];

/// A connector's class, the settings of which it needs one, and why.
const CHOICES: [(&str, &[&str], &str); 4] = [
    (
        POSTGRES,
        &["replica.identity.autoset.values", "unavailable.value.placeholder"],
        "an update has a placeholder for each long value that it has not changed, unless the table \
         has REPLICA IDENTITY FULL; set this to SCHEMA.TABLE:FULL, or, if the tables have that or \
         their consumers know the placeholder, set \
         unavailable.value.placeholder=__debezium_unavailable_value",
    ),
    (
        JDBC_SINK,
        &["insert.mode"],
        "by default an update or a repeated record adds a second row; set this to upsert with \
         primary.key.mode=record_key, or to insert for a row from each record",
    ),
    (
        JDBC_SINK,
        &["delete.enabled"],
        "by default deleted rows stay; set this to true with primary.key.mode=record_key, or to \
         false to keep them",
    ),
    (
        JDBC_SINK,
        &["truncate.enabled"],
        "by default rows stay after a TRUNCATE; set this to true if the topic has one partition, \
         or to false to keep them",
    ),
];

/// Whether a setting names this class, in full or by one of the aliases that workers accept.
fn names(config: &Config, setting: &str, class: &str) -> bool {
    let simple = class.rsplit('.').next();
    let short = simple.and_then(|it| it.strip_suffix("Connector").or(it.strip_suffix("Converter")));
    value(config, setting).is_some_and(|it| [Some(class), simple, short].contains(&Some(it.trim())))
}

/// Adds the safe values of the settings that a new connector lacks.
pub(super) fn add_safe_values(config: &mut Config) {
    for (plugin, class, name, safe) in SAFE {
        if names(config, plugin, class) {
            config.entry(name.to_owned()).or_insert_with(|| Some(safe.to_owned()));
        }
    }
}

/// The choices that a new connector's config leaves open.
pub(super) fn open_choices(config: &Config) -> Errors {
    let open = CHOICES.into_iter().filter(|(class, settings, _)| {
        names(config, CLASS, class) && !settings.iter().any(|name| config.contains_key(*name))
    });
    open.map(|(_, settings, why)| (settings[0].to_owned(), vec![format!("missing; {why}")]))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::{Config, add_safe_values, open_choices};

    fn config(text: &str) -> Config {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), Some(value.to_owned()))).collect()
    }

    #[test]
    fn only_missing_settings_are_added_or_demanded() {
        let source = "connector.class=io.debezium.connector.postgresql.PostgresConnector";
        let sink = "connector.class=io.debezium.connector.jdbc.JdbcSinkConnector";
        let (identity, truncates) = ("replica.identity.autoset.values", "skipped.operations=none");
        for (class, given, added, demanded) in [
            (source, "", truncates, identity),
            ("connector.class=Postgres", "", truncates, identity),
            (source, "skipped.operations=t unavailable.value.placeholder=x", "", ""),
            (sink, "", "", "delete.enabled insert.mode truncate.enabled"),
            (sink, "delete.enabled=false insert.mode=insert", "", "truncate.enabled"),
            ("connector.class=other.JdbcSinkConnector", "key.converter=StringConverter", "", ""),
            (
                "",
                "key.converter=JsonConverter",
                "key.converter.replace.null.with.default=false",
                "",
            ),
        ] {
            let mut found = config(&format!("{class} {given}"));
            add_safe_values(&mut found);
            assert_eq!(found, config(&format!("{class} {given} {added}")));
            let open = Vec::from_iter(open_choices(&found).into_keys());
            assert_eq!(open.join(" "), demanded, "{class} {given}");
        }
    }
}
