//! Listeners and the addresses that they advertise.

use corelog_metadata::metadata::image::Address;
use corelog_security::protocol::SecurityProtocol;

use super::notice::Notice;
use super::origin::Origin;
use super::roles;
use super::settings::Settings;

/// Whether an address stands for all those of the machine, so that it cannot be advertised.
fn is_wildcard(address: &Address) -> bool {
    matches!(&*address.host, "" | "0.0.0.0" | "::")
}

/// A listener that the broker opens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// Its name, upper case.
    pub name: String,
    /// Where it listens: an empty host is every address of the machine, and port 0 a free port.
    pub bind: Address,
    /// The address that clients connect to. Port 0 stands for the port that is opened.
    pub advertised: Address,
}

/// One item of `listeners` or `advertised.listeners`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ListenerSpec {
    pub(super) name: String,
    pub(super) address: Address,
}

impl ListenerSpec {
    /// Reads `NAME://host:port` or `host:port`; without a name it is `PLAINTEXT`.
    pub(super) fn parse(text: &str) -> Option<ListenerSpec> {
        let (name, address) = text.split_once("://").unwrap_or(("PLAINTEXT", text));
        let (host, port) = address.rsplit_once(':')?;
        let host = match host.strip_prefix('[') {
            Some(inner) => inner.strip_suffix(']')?,
            None => host,
        };
        let is_host = |c: char| c.is_ascii_alphanumeric() || "-._:%".contains(c);
        let is_name = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
        if name.is_empty() || !name.chars().all(is_name) || !host.chars().all(is_host) {
            return None;
        }
        let address = Address { host: host.into(), port: port.parse().ok()? };
        Some(ListenerSpec { name: name.to_ascii_uppercase(), address })
    }
}

/// What is wrong with a set of listeners.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ListenerFault {
    /// Two of one name.
    #[error("two listeners are named {0}")]
    SameName(String),
    /// Two on one port.
    #[error("two listeners are on port {0}")]
    SamePort(u16),
    /// All of them are for controllers.
    #[error("no listener is left for clients")]
    None,
    /// A name without a protocol.
    #[error("listener {0} has no security protocol")]
    NoProtocol(String),
    /// A protocol that Kafka does not have.
    #[error("listener {name} uses {protocol}, which is no security protocol")]
    UnknownProtocol {
        /// The listener.
        name: String,
        /// Its protocol.
        protocol: String,
    },
    /// Advertised, but not opened.
    #[error("{0} is advertised and is not a listener")]
    NotOpened(String),
    /// Advertised as an address to which nobody can connect.
    #[error("listener {0} advertises every address of the machine")]
    NotRoutable(String),
}

impl ListenerFault {
    pub(super) fn remedy(&self) -> String {
        match self {
            ListenerFault::SameName(_) => "give each listener its own name".to_owned(),
            ListenerFault::SamePort(_) => "give each listener its own port".to_owned(),
            ListenerFault::None => "add one such as PLAINTEXT://:9092 to `listeners`".to_owned(),
            ListenerFault::NoProtocol(name) => {
                format!("add {name}:PLAINTEXT to `listener.security.protocol.map`")
            }
            ListenerFault::UnknownProtocol { .. } => {
                "use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL".to_owned()
            }
            ListenerFault::NotOpened(name) => format!("add {name} to `listeners`"),
            ListenerFault::NotRoutable(_) => {
                "advertise a name or address that clients can connect to".to_owned()
            }
        }
    }
}

/// Faults, each with the place that it was read from.
type PlacedFaults = Vec<(Origin, ListenerFault)>;

/// The broker's listeners. `host_name` is advertised for those that listen on every address.
///
/// # Errors
/// Every fault of `listeners` and `advertised.listeners`, with its place.
pub(super) fn resolve(
    settings: &Settings,
    host_name: &str,
) -> Result<(Vec<Listener>, Vec<Notice>), PlacedFaults> {
    let controllers = controller_names(settings);
    let (mut for_controllers, mut opened): (Vec<_>, Vec<_>) =
        specs(settings, "listeners").into_iter().partition(|spec| controllers.contains(&spec.name));
    let protocols = protocol_map(settings.text("listener.security.protocol.map"));
    let mut advertised = specs(settings, "advertised.listeners");
    advertised.retain(|spec| !controllers.contains(&spec.name));

    let mut faults = vec![
        ("listeners", opened_faults(&opened, &protocols)),
        ("advertised.listeners", advertised_faults(&advertised, &opened)),
    ];
    if !roles::has(settings, "broker") {
        faults.clear();
        opened.clear();
    }
    if roles::is_controller(settings) {
        let lists = ["listeners", "advertised.listeners"];
        faults.extend(lists.map(|name| (name, controller_faults(settings, name))));
        for_controllers.clear();
    }
    let placed = faults
        .into_iter()
        .flat_map(|(name, faults)| faults.into_iter().map(|fault| (settings.origin(name), fault)));
    let placed: Vec<_> = placed.collect();
    if !placed.is_empty() {
        return Err(placed);
    }
    let listeners = opened.into_iter().map(|spec| listener(spec, &advertised, host_name)).collect();
    let notice = |spec: ListenerSpec| {
        let why = format!("{} is for Kafka's controllers and is not opened", spec.name);
        Notice::new(settings.origin("listeners"), "listeners", why)
    };
    Ok((listeners, for_controllers.into_iter().map(notice).collect()))
}

/// `controller.listener.names`, upper case.
pub(super) fn controller_names(settings: &Settings) -> Vec<String> {
    settings.list("controller.listener.names").iter().map(|name| upper(name)).collect()
}

/// The faults of a node's own controller listeners, in the setting `name`.
fn controller_faults(settings: &Settings, name: &'static str) -> Vec<ListenerFault> {
    let (names, all) = (controller_names(settings), specs(settings, name));
    let (own, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|it| names.contains(&it.name));
    if name != "listeners" {
        return advertised_faults(&own, &own);
    }
    let mut faults = same_names(&own);
    for (index, spec) in own.iter().enumerate() {
        if own[..index].iter().chain(&others).any(|other| collide(&spec.address, &other.address)) {
            faults.push(ListenerFault::SamePort(spec.address.port));
        }
    }
    faults
}

/// The security protocol of a listener, if the map has it.
pub(super) fn protocol(settings: &Settings, listener: &str) -> Option<String> {
    let protocols = protocol_map(settings.text("listener.security.protocol.map"));
    protocols.into_iter().find(|(name, _)| name == listener).map(|(_, protocol)| protocol)
}

/// The same, parsed. A controller's listener that the map lacks is PLAINTEXT.
pub(super) fn security_protocol(settings: &Settings, listener: &str) -> SecurityProtocol {
    protocol(settings, listener).and_then(|name| SecurityProtocol::parse(&name)).unwrap_or_default()
}

/// The listener names and protocols in `text`, upper case.
fn protocol_map(text: &str) -> Vec<(String, String)> {
    let pairs = text.split(',').filter_map(|pair| pair.split_once(':'));
    pairs.map(|(name, protocol)| (upper(name), upper(protocol))).collect()
}

fn upper(text: &str) -> String {
    text.trim().to_ascii_uppercase()
}

pub(super) fn specs(settings: &Settings, name: &'static str) -> Vec<ListenerSpec> {
    settings.list(name).iter().filter_map(|item| ListenerSpec::parse(item)).collect()
}

fn opened_faults(opened: &[ListenerSpec], protocols: &[(String, String)]) -> Vec<ListenerFault> {
    let mut faults = same_names(opened);
    if opened.is_empty() {
        faults.push(ListenerFault::None);
    }
    for (index, spec) in opened.iter().enumerate() {
        let name = spec.name.clone();
        match protocols.iter().find(|(of, _)| *of == name) {
            Some((_, protocol)) if SecurityProtocol::parse(protocol).is_some() => {}
            Some((_, protocol)) => {
                faults.push(ListenerFault::UnknownProtocol { name, protocol: protocol.clone() });
            }
            None => faults.push(ListenerFault::NoProtocol(name)),
        }
        if opened[..index].iter().any(|other| collide(&spec.address, &other.address)) {
            faults.push(ListenerFault::SamePort(spec.address.port));
        }
    }
    faults
}

fn advertised_faults(advertised: &[ListenerSpec], opened: &[ListenerSpec]) -> Vec<ListenerFault> {
    let mut faults = same_names(advertised);
    for spec in advertised {
        if !opened.iter().any(|other| other.name == spec.name) {
            faults.push(ListenerFault::NotOpened(spec.name.clone()));
        }
        if is_wildcard(&spec.address) && !spec.address.host.is_empty() {
            faults.push(ListenerFault::NotRoutable(spec.name.clone()));
        }
    }
    faults
}

fn same_names(specs: &[ListenerSpec]) -> Vec<ListenerFault> {
    let again = |(index, spec): (usize, &ListenerSpec)| {
        let seen = specs[..index].iter().any(|other| other.name == spec.name);
        seen.then(|| ListenerFault::SameName(spec.name.clone()))
    };
    specs.iter().enumerate().filter_map(again).collect()
}

/// Kafka's rule: one port serves two listeners only when one is IPv4 and the other IPv6.
fn collide(left: &Address, right: &Address) -> bool {
    let family =
        |address: &Address| address.host.parse().ok().map(|ip: std::net::IpAddr| ip.is_ipv4());
    let apart = match (family(left), family(right)) {
        (Some(left), Some(right)) => left != right,
        _ => false,
    };
    left.port == right.port && left.port != 0 && !apart
}

pub(super) fn listener(
    spec: ListenerSpec,
    advertised: &[ListenerSpec],
    host_name: &str,
) -> Listener {
    let named = advertised.iter().find(|other| other.name == spec.name);
    let address = &named.unwrap_or(&spec).address;
    let advertised = match is_wildcard(address) {
        true => Address { host: host_name.into(), port: address.port },
        false => address.clone(),
    };
    Listener { name: spec.name, bind: spec.address, advertised }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn protocols_are_listed_by_name() {
        let expected =
            [("A", "PLAINTEXT"), ("B", "SSL")].map(|(a, b)| (a.to_owned(), b.to_owned()));
        assert_eq!(protocol_map("a:plaintext, B:SSL"), expected);
    }
}
