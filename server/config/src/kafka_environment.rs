//! `KAFKA_*` variables, read as the apache/kafka image reads them.
//!
//! Clients, scripts and Kubernetes use the same prefix, so a variable that may not be meant for the
//! broker never prevents a start.

use super::entry::Entry;
use super::kafka_only;
use super::notice::{Detail, Notice};
use super::origin::Origin;
use super::table;
use super::value::{Dialect, Raw};

const PREFIX: &str = "KAFKA_";
const CLUSTER_ID: &str = "CLUSTER_ID";
const LOG_LEVEL: &str = "KAFKA_LOG4J_ROOT_LOGLEVEL";

/// Variables for Kafka's scripts and its JVM. They are no settings.
const EXCLUDED: [&str; 11] = [
    "KAFKA_GC_LOG_OPTS",
    "KAFKA_HEAP_OPTS",
    "KAFKA_HOME",
    "KAFKA_JMX_HOSTNAME",
    "KAFKA_JMX_OPTS",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_LOG4J_LOGGERS",
    "KAFKA_LOG4J_OPTS",
    "KAFKA_OPTS",
    "KAFKA_TOOLS_LOG4J_LOGLEVEL",
    "KAFKA_VERSION",
];

/// Settings of Corelog alone whose `KAFKA_*` names other programs use for their own purposes.
const NOT_KAFKAS: [&str; 6] =
    ["cluster.id", "cores", "data.dir", "http.listener", "log.format", "log.level"];

/// Settings that clients have too, with other values: `none` is a producer's `compression.type`.
const ALSO_OF_CLIENTS: [&str; 7] = [
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.type",
    "compression.zstd.level",
    "connections.max.idle.ms",
    "fetch.max.bytes",
    "message.max.bytes",
];

/// The entries of an environment, and notices of the variables that are ignored.
pub(super) fn read(environment: &[(String, String)]) -> (Vec<Entry>, Vec<Notice>) {
    let (mut entries, mut notices) = (Vec::new(), Vec::new());
    let mut for_image = Vec::new();
    for (variable, text) in environment {
        let entry = |name: &str, text: &str| Entry {
            name: name.to_owned(),
            raw: Raw::Plain(text.to_owned()),
            origin: Origin::Environment(variable.clone()),
        };
        match variable.strip_prefix(PREFIX) {
            _ if variable == CLUSTER_ID => for_image.push(entry("cluster.id", text)),
            _ if variable == LOG_LEVEL => for_image.push(entry("log.level", &text.to_lowercase())),
            Some("LISTENERS") if text.is_empty() => {}
            Some(rest) if !EXCLUDED.contains(&variable.as_str()) && !is_service_link(rest) => {
                let entry = entry(&setting_name(rest), text);
                match ignored(&entry) {
                    Some(notice) => notices.push(notice),
                    None => entries.push(entry),
                }
            }
            _ => {}
        }
    }
    // Without a broker's own setting beside it, `CLUSTER_ID` is that of some other cluster.
    if entries.iter().any(|entry| is_only_of_brokers(&entry.name)) {
        for entry in for_image {
            match invalid(&entry) {
                Some(notice) => notices.push(notice),
                None => entries.push(entry),
            }
        }
    }
    (entries, notices)
}

/// The image's default of `listeners`: the advertised ones, on every address.
pub(super) fn default_listeners(entries: &[Entry]) -> Option<Entry> {
    let advertised = entries.iter().find(|entry| entry.name == "advertised.listeners")?;
    let on_every_address = |listener: &str| {
        let ((name, _), (_, port)) = (listener.split_once("://")?, listener.rsplit_once(':')?);
        Some(format!("{name}://0.0.0.0:{port}"))
    };
    let listeners: Vec<String> =
        advertised.raw.to_string().split(',').map(on_every_address).collect::<Option<_>>()?;
    let (raw, origin) = (Raw::Plain(listeners.join(",")), advertised.origin.clone());
    Some(Entry { name: "listeners".to_owned(), raw, origin })
}

/// `_` is a dot, `__` an underscore, `___` a hyphen.
fn setting_name(rest: &str) -> String {
    rest.to_lowercase().replace('_', ".").replace("...", "-").replace("..", "_")
}

fn is_only_of_brokers(name: &str) -> bool {
    name == "process.roles"
        || (table::find_broker(name).is_some() && !ALSO_OF_CLIENTS.contains(&name))
}

/// The notice for an entry that is probably not meant for a broker.
fn ignored(entry: &Entry) -> Option<Notice> {
    let Entry { name, origin, .. } = entry;
    if ALSO_OF_CLIENTS.contains(&name.as_str()) {
        return invalid(entry);
    }
    let why = if NOT_KAFKAS.contains(&name.as_str()) {
        "ignored: Kafka has no such setting; Corelog's own take the prefix CORELOG_"
    } else if table::find_broker(name).is_some()
        || table::find_topic(name).is_some()
        || kafka_only::is_known(name)
    {
        return None;
    } else if let Some(nearest) = table::nearest(name, table::broker().map(|row| row.name)) {
        let meant = nearest.to_ascii_uppercase().replace('.', "_");
        let why = format!("not a setting of brokers, and ignored; did you mean `{PREFIX}{meant}`?");
        return Some(Notice::warning(origin.clone(), name, why));
    } else {
        "ignored: not a setting of brokers"
    };
    Some(Notice { detail: Detail::Name, ..Notice::new(origin.clone(), name, why.to_owned()) })
}

/// The warning for a value that the setting does not allow.
fn invalid(entry: &Entry) -> Option<Notice> {
    let setting = table::find_broker(&entry.name).expect("the name is in the table");
    let invalid = setting.parse(&entry.raw, Dialect::Suffixes).err()?;
    let why = format!("`{}` is ignored: {invalid}", entry.raw);
    Some(Notice::warning(entry.origin.clone(), &entry.name, why))
}

/// Container platforms describe a service called `corelog` in variables of their own, such as
/// `CORELOG_SERVICE_HOST` and `CORELOG_PORT_9092_TCP`. No setting looks like one of them.
pub(super) fn is_service_link(rest: &str) -> bool {
    rest == "PORT"
        || rest.ends_with("_PORT")
        || rest.contains("SERVICE_HOST")
        || rest.contains("SERVICE_PORT")
        || rest.split("PORT_").skip(1).any(|after| after.starts_with(|c: char| c.is_ascii_digit()))
}
