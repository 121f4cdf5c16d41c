//! `KAFKA_*` variables, read as Kafka's container images read them.
//!
//! Clients, scripts and Kubernetes use the same prefix, so a variable that may not be meant for the
//! broker never prevents a start.

use std::path::Path;

use super::entry::Entry;
use super::kafka_only;
use super::notice::{Detail, Notice};
use super::origin::Origin;
use super::problem::{Problem, Wrong};
use super::security_names as names;
use super::settings::Settings;
use super::value::{Dialect, Raw};
use super::{bitnami, image_variables, paths, table};

const PREFIX: &str = "KAFKA_";
const ADVERTISED: &str = "KAFKA_ADVERTISED_LISTENERS";
const CLUSTER_ID: &str = "CLUSTER_ID";
const LOG_LEVEL: &str = "KAFKA_LOG4J_ROOT_LOGLEVEL";

/// The variables whose options reach Kafka's JVM, weakest first.
pub(super) const JVM_VARIABLES: [&str; 11] = [
    "JAVA_TOOL_OPTIONS",
    "JDK_JAVA_OPTIONS",
    "KAFKA_HEAP_OPTS",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_GC_LOG_OPTS",
    "KAFKA_JMX_OPTS",
    "KAFKA_LOG4J_OPTS",
    "KAFKA_OPTS",
    "STRIMZI_JAVA_SYSTEM_PROPERTIES",
    "EXTRA_ARGS",
    "_JAVA_OPTIONS",
];

/// Settings of Corelog alone whose `KAFKA_*` names other programs use for their own purposes.
const NOT_KAFKAS: [&str; 7] = [
    "cluster.id",
    "cores",
    "data.dir",
    "http.listener",
    "log.format",
    "log.level",
    "rest.security.protocol",
];

/// Settings that clients have too, with other values: `none` is a producer's `compression.type`.
const ALSO_OF_CLIENTS: [&str; 8] = [
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.type",
    "compression.zstd.level",
    "connections.max.idle.ms",
    "fetch.max.bytes",
    "message.max.bytes",
    "request.timeout.ms",
];

/// The entries of an environment, and notices of the variables that are ignored.
pub(super) fn read(environment: &[(String, String)]) -> (Vec<Entry>, Vec<Notice>) {
    let (mut entries, mut notices) = (Vec::new(), Vec::new());
    let mut for_image = Vec::new();
    for (variable, text) in environment {
        let entry = |name: &str, text: &str| Entry::of_variable(variable, name, text);
        match variable.strip_prefix(bitnami::PREFIX).or(variable.strip_prefix(PREFIX)) {
            _ if variable == CLUSTER_ID => for_image.push(entry("cluster.id", text)),
            _ if variable == LOG_LEVEL => for_image.push(entry("log.level", &text.to_lowercase())),
            _ if image_variables::verdict(variable).is_some() => {}
            _ if JVM_VARIABLES.contains(&variable.as_str()) => {}
            Some("CLUSTER_ID")
                if bitnami::is_used(environment) && variable == "KAFKA_CLUSTER_ID" => {}
            Some("LISTENERS" | "PROCESS_ROLES") if text.is_empty() => {}
            Some(rest) if !is_service_link(rest) => {
                let entry =
                    entry(&bitnami::rename(variable, setting_name(rest), environment), text);
                match ignored(&entry) {
                    Some(notice) => notices.push(notice),
                    None => entries.push(entry),
                }
            }
            _ => {}
        }
    }
    // Without a broker's own setting beside it, `CLUSTER_ID` is that of some other cluster.
    let brokers = || entries.iter().filter(|entry| is_only_of_brokers(&entry.name));
    if brokers().next().is_some() {
        // Bitnami's image has other names for these.
        for_image.retain(|_| brokers().any(|entry| !bitnami::is_origin(&entry.origin)));
        for entry in for_image {
            match invalid(&entry) {
                Some(notice) => notices.push(notice),
                None => entries.push(entry),
            }
        }
    } else if let Some((client, _)) = environment.iter().find(|(name, _)| is_of_client(name)) {
        let why = format!("ignored: beside {client} it is a client's; use the prefix CORELOG_");
        let shared = entries.extract_if(.., |entry| ALSO_OF_CLIENTS.contains(&&*entry.name));
        notices.extend(shared.map(|entry| Notice::warning(entry.origin, &entry.name, why.clone())));
    }
    (entries, notices)
}

/// Whether the entries of an environment are meant for a broker.
pub(super) fn is_of_broker(entries: &[Entry]) -> bool {
    entries.iter().any(|entry| is_only_of_brokers(&entry.name) || entry.name == "zookeeper.connect")
}

/// The warning for `listeners` that come from `default_listeners`.
pub(super) fn opened_everywhere(listeners: Origin) -> Option<Notice> {
    let why = "opened on every address, as by Kafka's image; set `listeners` to restrict them";
    let is_default = matches!(&listeners, Origin::Environment(variable) if variable == ADVERTISED);
    is_default.then(|| Notice::warning(listeners, "listeners", why.to_owned()))
}

/// The problem of a variable that would start the broker empty while `used` has its data.
/// `KAFKA_LOG_DIR` often names the directory of Kafka's log4j files.
pub(super) fn hidden_data(settings: &Settings, used: &Path) -> Option<Problem> {
    let (origin, chosen) = (settings.origin("data.dir"), settings.text("data.dir"));
    let is_kafkas = matches!(&origin, Origin::Environment(name) if name.starts_with(PREFIX));
    let fault = format!("{} has this broker's data, and `{chosen}` has none", used.display());
    let remedy = "remove this variable, or name the directory in --data-dir or CORELOG_DATA_DIR";
    let wrong = Wrong::Unusable { fault, remedy };
    (is_kafkas && paths::with_data(chosen).is_none()).then_some(Problem { origin, wrong })
}

/// Whether a variable tells a client where to connect.
fn is_of_client(variable: &str) -> bool {
    variable.starts_with(PREFIX)
        && (variable.contains("_BOOTSTRAP_SERVER") || variable == "KAFKA_BROKERS")
}

/// The image's default of `listeners`: the advertised ones, on every address.
pub(super) fn default_listeners(entries: &[Entry]) -> Option<Entry> {
    let origin = Origin::Environment(ADVERTISED.to_owned());
    let advertised = entries.iter().find(|entry| entry.origin == origin)?;
    let on_every_address = |listener: &str| {
        let ((name, _), (_, port)) = (listener.split_once("://")?, listener.rsplit_once(':')?);
        Some(format!("{name}://0.0.0.0:{port}"))
    };
    let listeners: Vec<String> =
        advertised.raw.to_string().split(',').map(on_every_address).collect::<Option<_>>()?;
    let raw = Raw::Plain(listeners.join(","));
    Some(Entry { name: "listeners".to_owned(), raw, origin })
}

/// `_` is a dot, `__` an underscore, `___` a hyphen.
fn setting_name(rest: &str) -> String {
    rest.to_lowercase().replace('_', ".").replace("...", "-").replace("..", "_")
}

/// The name of a listener's own setting, from a variable without its prefix.
pub(super) fn prefixed(rest: &str) -> Option<String> {
    Some(setting_name(rest)).filter(|name| table::find_prefixed(name).is_some())
}

/// The settings among the `-D` options of a JVM. It also takes a JAAS file as a URL, and after a
/// second `=`.
pub fn java_properties(options: &str) -> impl DoubleEndedIterator<Item = (&'static str, &str)> {
    const QUOTES: [char; 2] = ['"', '\''];
    options.split_whitespace().filter_map(|option| {
        let bare = if option.starts_with(QUOTES) { option.trim_matches(QUOTES) } else { option };
        let (property, value) = bare.strip_prefix("-D")?.split_once('=')?;
        let name = match property {
            "org.apache.kafka.sasl.oauthbearer.allowed.urls" => {
                return Some(("sasl.oauthbearer.allowed.urls", value.trim_matches(QUOTES)));
            }
            "https.proxyHost" => "sasl.oauthbearer.https.proxy.host",
            "https.proxyPort" => "sasl.oauthbearer.https.proxy.port",
            "http.proxyHost" => "sasl.oauthbearer.http.proxy.host",
            "http.proxyPort" => "sasl.oauthbearer.http.proxy.port",
            "proxyHost" => "sasl.oauthbearer.proxy.host",
            "proxyPort" => "sasl.oauthbearer.proxy.port",
            "socksProxyHost" => "sasl.oauthbearer.socks.proxy.host",
            "socksProxyPort" => "sasl.oauthbearer.socks.proxy.port",
            "http.nonProxyHosts" => "sasl.oauthbearer.non.proxy.hosts",
            "javax.net.ssl.trustStorePassword" => {
                return Some(("ssl.default.truststore.password", value));
            }
            "javax.net.ssl.trustStore" => "ssl.default.truststore.location",
            "com.sun.net.ssl.checkRevocation" => "ssl.crl.required",
            "javax.net.ssl.trustStoreType" => "ssl.default.truststore.type",
            _ if property.starts_with("java.") => names::row(property)?.name,
            _ => return None,
        };
        let path = value.trim_start_matches('=').trim_matches(QUOTES);
        Some((name, path.strip_prefix("file://").or(path.strip_prefix("file:")).unwrap_or(path)))
    })
}

fn is_only_of_brokers(name: &str) -> bool {
    let is_shared = ALSO_OF_CLIENTS.contains(&name) || names::row(name).is_some();
    table::find_broker(name).is_some() && !is_shared
}

/// The notice for an entry that is probably not meant for a broker.
fn ignored(entry: &Entry) -> Option<Notice> {
    let Entry { name, raw, origin } = entry;
    // Templates leave a variable empty when they have no value for it.
    let is_empty = raw.to_string().is_empty() && table::find_broker(name).is_some();
    if ALSO_OF_CLIENTS.contains(&name.as_str()) || (is_empty && !NOT_KAFKAS.contains(&&**name)) {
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
    let why = format!("the value `{}` is ignored: {invalid}", entry.raw);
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
