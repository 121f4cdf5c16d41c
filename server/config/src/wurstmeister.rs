//! The variables of the wurstmeister/kafka image that do not spell a setting of Kafka 4.

use corelog_metadata::metadata::image::Address;
use corelog_metadata::metadata::name;
use corelog_security::protocol::SecurityProtocol;

use super::entry::Entry;
use super::image_variables::{Environment, value};
use super::notice::Notice;
use super::origin::Origin;
use super::problem::Wrong;
use super::settings::{InitialTopic, Settings};
use super::{listener, roles, table};

const TOPICS: &str = "KAFKA_CREATE_TOPICS";

/// `listeners` and `advertised.listeners`, from the hosts and ports that Kafka had before 3.0.
/// `default_host` is the host that the node would bind otherwise.
pub(super) fn listeners(environment: &Environment, default_host: &str) -> Vec<Entry> {
    let get = |variable: &'static str| Some((variable, value(environment, variable)?));
    // Kubernetes puts a URL into KAFKA_PORT.
    let port = |variable| get(variable).and_then(|(_, it)| Some((variable, it.parse().ok()?)));
    let (host, own) = (get("KAFKA_HOST_NAME"), port("KAFKA_PORT"));
    let entry = |name, host: Option<(&str, &str)>, port: Option<(&str, u16)>| {
        let variable = host.map(|it| it.0).or(port.map(|it| it.0))?;
        let host = host.map_or(default_host, |it| it.1).into();
        let address = Address { host, port: port.map_or(9092, |it| it.1) };
        Some(Entry::of_variable(variable, name, &format!("PLAINTEXT://{address}")))
    };
    let advertised = entry(
        "advertised.listeners",
        get("KAFKA_ADVERTISED_HOST_NAME").or(host),
        port("KAFKA_ADVERTISED_PORT").or(own),
    );
    entry("listeners", host, own).into_iter().chain(advertised).collect()
}

/// The topics of `KAFKA_CREATE_TOPICS`.
pub(super) fn topics(s: &Settings, environment: &Environment) -> Result<Vec<InitialTopic>, Wrong> {
    let Some(list) = value(environment, TOPICS).filter(|_| roles::has(s, "broker")) else {
        return Ok(Vec::new());
    };
    let controllers = listener::controller_names(s);
    let is_open = listener::specs(s, "listeners").iter().any(|spec| {
        !controllers.contains(&spec.name)
            && listener::security_protocol(s, &spec.name) == SecurityProtocol::Plaintext
    });
    if !is_open || roles::has_authorizer(s) {
        let why = "on a secured node, only a client with a login creates topics";
        return Err(Wrong::Refused { name: TOPICS.to_owned(), why });
    }
    let separators = value(environment, "KAFKA_CREATE_TOPICS_SEPARATOR").unwrap_or(",");
    let items = list.split(|c| separators.contains(c) || c == '\n').map(str::trim);
    let parsed = items.filter(|item| !item.is_empty()).map(|item| {
        let remedy = "write NAME:PARTITIONS:REPLICAS, optionally followed by :compact";
        topic(item)
            .ok_or_else(|| Wrong::Unusable { fault: format!("{item:?} is no topic"), remedy })
    });
    parsed.collect()
}

/// The warning for an error of [`topics`]. The node starts without those topics.
pub(super) fn warning(wrong: &Wrong) -> Notice {
    let why = format!("ignored: {wrong}; {}", wrong.remedy());
    Notice::warning(Origin::Environment(TOPICS.to_owned()), TOPICS, why)
}

fn topic(item: &str) -> Option<InitialTopic> {
    let mut parts = item.splitn(4, ':');
    let name = parts.next().filter(|it| name::check(it).is_ok())?.to_owned();
    let partitions = parts.next()?.parse().ok().filter(|count| *count > 0)?;
    let replicas = parts.next()?.parse().ok().filter(|count| *count > 0)?;
    let cleanup_policy = parts.next().map(str::to_owned);
    let row = table::find_topic("cleanup.policy").expect("it is in the table");
    let is_valid = cleanup_policy.iter().all(|text| row.parse_sent(text).is_ok());
    is_valid.then_some(InitialTopic { name, partitions, replicas, cleanup_policy })
}
