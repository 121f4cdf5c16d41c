//! Judges the TLS and SASL settings of a node's listeners.

use corelog_security::endpoint::{EndpointSettings, ListenerSecurity};
use corelog_security::properties::{Properties, SettingError};
use corelog_security::protocol::SecurityProtocol;

use super::facts::{Node, Values};
use super::report::Impact::{StopsBrokers, StopsControllers};
use super::report::{Finding, Impact};

/// OAUTHBEARER requires these, and Kafka hides them if they have a mechanism's prefix.
const OAUTH: [&str; 3] = [
    "sasl.oauthbearer.jwks.endpoint.url",
    "sasl.oauthbearer.expected.issuer",
    "sasl.oauthbearer.expected.audience",
];

/// A valid value in place of a hidden one whose absence would be a fault.
pub(super) fn stand_in(name: &str) -> Option<&'static str> {
    if name.contains("sasl.oauthbearer.allow.unverified.") {
        return Some("true");
    }
    OAUTH.iter().any(|known| name.ends_with(known)).then_some("https://hidden.invalid/")
}

/// The first setting that cannot be used, and its finding.
pub(super) fn judge(listener: &EndpointSettings, impact: Impact) -> Option<(String, Finding)> {
    let SettingError { setting, fault, remedy } = ListenerSecurity::check(listener).err()?;
    let message = format!("listener {}: {setting}: {fault}", listener.listener);
    Some((setting, impact.finding("setting", message, remedy)))
}

/// A controller serves the controllers' listeners, and a broker uses their TLS as a client.
pub(super) fn judge_controller_listeners(node: &Node) -> Vec<Finding> {
    let values = node.file.iter();
    let values = values.filter_map(|(name, it)| Some((&**name, it.as_deref().or(stand_in(name))?)));
    let all = Properties::from_iter(values);
    let mut found = Vec::new();
    for name in node.list("controller.listener.names") {
        let mut map = node.list("listener.security.protocol.map").flat_map(|it| it.split_once(':'));
        let protocol = map.find(|(other, _)| other.trim().eq_ignore_ascii_case(name));
        let protocol = protocol.map_or(name, |(_, protocol)| protocol.trim()).to_uppercase();
        let protocol = SecurityProtocol::parse(&protocol).unwrap_or_default();
        let prefix = format!("listener.name.{}.", name.to_lowercase());
        let as_listener = |protocol, impact| {
            let (listener, properties) = (name.to_uppercase(), all.with_prefix(&prefix));
            judge(&EndpointSettings { listener, protocol, properties }, impact)
        };
        let as_client = (node.is_broker && protocol.uses_tls())
            .then(|| as_listener(SecurityProtocol::Ssl, StopsBrokers));
        let as_server = node.is_controller().then(|| as_listener(protocol, StopsControllers));
        found.extend(as_client.flatten().or(as_server.flatten()).map(|(_, finding)| finding));
    }
    found
}

/// Whether client certificates are checked against the JVM's truststore, which is not visible.
pub(super) fn lacks_truststore(file: &Values) -> bool {
    let stores = Vec::from_iter(file.keys().filter_map(|name| {
        name.strip_suffix("ssl.truststore.location")
            .or(name.strip_suffix("ssl.truststore.certificates"))
    }));
    let is_asking = |value: &str| ["required", "requested"].contains(&&*value.to_lowercase());
    let asking = file.iter().filter(|(_, value)| value.as_deref().is_some_and(is_asking));
    let mut prefixes = asking.filter_map(|(name, _)| name.strip_suffix("ssl.client.auth"));
    prefixes.any(|own| !stores.iter().any(|store| own.starts_with(store)))
}
