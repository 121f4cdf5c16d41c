//! The settings, ports, cores and files of each node of a cluster on one machine.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

use corelog_config::broker::Config;
use corelog_config::load::{Flags, Mode, Sources, load_voter};
use corelog_config::origin::{Origin, Source};
use corelog_config::services::{CONSOLE, DEV_CONNECT, PORTS_OPTIONAL, SERVICES, Service};
use corelog_config::table;
use corelog_core::metadata::image::Address;
use corelog_security::protocol::SecurityProtocol;

use crate::cores::comma_separated;
use crate::dev_security::property_value;
use crate::refusal::Refusal;

/// The distance of a node's controller port from its client port.
const CONTROLLER_PORTS: u16 = 100;
/// The distance between the ports of a service on two nodes.
const SERVICE_PORTS: u16 = 10;
const LEAST_MEMORY: u64 = 64 << 20;
const VOTERS: &str = "controller.quorum.voters";

/// One node.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) id: u16,
    /// Its address for clients.
    pub(super) address: Address,
    pub(super) http: Option<SocketAddr>,
    /// The services that are on.
    pub(super) services: Vec<(Service, Address)>,
    pub(super) console_url: Option<String>,
    pub(super) directory: PathBuf,
    /// The contents of its file of settings.
    pub(super) text: String,
}

impl Node {
    pub(super) fn file(&self) -> PathBuf {
        self.directory.with_extension("properties")
    }

    pub(super) fn log(&self) -> PathBuf {
        self.directory.with_extension("log")
    }
}

/// Divides the single node that `sources` describe, as `base`, into `count` nodes on `cores`.
pub(super) fn nodes(
    sources: &Sources,
    base: &Config,
    cores: &[usize],
    count: u16,
) -> Result<Vec<Node>, Refusal> {
    let ([listener], [root], None) = (&base.listeners[..], &base.data_dirs[..], &base.cluster)
    else {
        let fact = "--nodes needs the settings of a single node with one listener and directory";
        return Err(Refusal::new(
            fact,
            "leave out the other listeners, directories or controllers",
        ));
    };
    check_divisible(base)?;
    let ports = [listener.bind.port, listener.advertised.port];
    if ports.iter().any(|port| !(1..u16::MAX - CONTROLLER_PORTS - count).contains(port)) {
        let fact = "--nodes needs fixed ports, up to 100 above those of the nodes' listeners";
        return Err(Refusal::new(fact, "give --listen a port from 1 to 65000"));
    }
    let shifted = |of: &Address, by: u16| Address { host: of.host.clone(), port: of.port + by };
    let controller = |index: u16| {
        let mut address = shifted(&listener.bind, CONTROLLER_PORTS + index);
        if matches!(&*address.host, "" | "0.0.0.0" | "::") {
            address.host = "127.0.0.1".into();
        }
        address
    };
    let voters = Vec::from_iter((0..count).map(|at| format!("{}@{}", at + 1, controller(at))));
    check_voters(root, &voters.join(","))?;
    let share = (cores.len() / usize::from(count)).max(1);
    let memory = base.memory.total * cores.len() as u64 / (share as u64 * u64::from(count));
    let (name, protocol) = listener_of(base);
    let node = |index: u16| {
        let (id, address) = (index + 1, shifted(&listener.advertised, index));
        let (directory, http) = (root.join(format!("node-{id}")), http(base, index));
        let own = cores.iter().copied().cycle().skip(usize::from(index) * share).take(share);
        let bind = shifted(&listener.bind, index);
        let fixed = [
            ("process.roles", "broker,controller".to_owned()),
            ("node.id", id.to_string()),
            ("data.dir", directory.display().to_string()),
            ("listeners", format!("{name}://{bind},CONTROLLER://{}", controller(index))),
            ("advertised.listeners", format!("{name}://{address}")),
            ("listener.security.protocol.map", format!("{name}:{protocol},CONTROLLER:{protocol}")),
            ("inter.broker.listener.name", name.to_owned()),
            ("controller.listener.names", "CONTROLLER".to_owned()),
            ("controller.quorum.bootstrap.servers", String::new()),
            (VOTERS, voters.join(",")),
            ("cores", comma_separated(&Vec::from_iter(own))),
            ("http.listener", http.map_or("off".to_owned(), |http| http.to_string())),
        ];
        let services = services(base, index);
        let fixed = Vec::from_iter(fixed.into_iter().chain(service_settings(base, &services)));
        let text = settings(sources, &fixed, &defaults(count, memory))?;
        let console_url = console_url(base, &services);
        Ok(Node { id, address, http, services, console_url, directory, text })
    };
    (0..count).map(node).collect()
}

fn check_divisible(base: &Config) -> Result<(), Refusal> {
    let has_metadata_dir = base.settings().origin("metadata.log.dir") != Origin::Default;
    if base.layout().has_core_settings() || has_metadata_dir {
        let fact = "--nodes needs settings without core.N.* and metadata.log.dir: it chooses those";
        return Err(Refusal::new(fact, "leave them out"));
    }
    if base.settings().origin("rest.advertised.url") != Origin::Default {
        let fact = "--nodes needs settings without rest.advertised.url: each node has its own";
        return Err(Refusal::new(fact, "leave it out"));
    }
    Ok(())
}

/// The name and the protocol of the nodes' listener. Their controllers use that protocol too.
fn listener_of(base: &Config) -> (&str, SecurityProtocol) {
    match &base.security.listeners[0] {
        own if own.protocol == SecurityProtocol::Plaintext => ("PLAINTEXT", own.protocol),
        own => (&own.listener, own.protocol),
    }
}

/// As on a single node, a default port that is taken is no error.
fn http(base: &Config, index: u16) -> Option<SocketAddr> {
    let mut address = base.http_listener?;
    if address.port() > 0 {
        address.set_port(address.port().checked_add(index)?);
    }
    let is_default = base.settings().origin("http.listener") == Origin::Default;
    (!is_default || TcpListener::bind(address).is_ok()).then_some(address)
}

/// As on a single node, a service whose port of `--dev` is taken is off.
fn services(base: &Config, index: u16) -> Vec<(Service, Address)> {
    let shifted = |service: Service| {
        let Address { host, port } = service.address(base.settings())?;
        let port = if port == 0 { 0 } else { port.checked_add(SERVICE_PORTS * index)? };
        let address = Address { host, port };
        if service.is_optional(base.settings())
            && let Err(error) = TcpListener::bind(address.to_string())
        {
            let (id, Service { title, address_setting, .. }) = (index + 1, service);
            let remedy = format!("choose another port with {address_setting}");
            tracing::warn!("node {id} runs no {title} on {address}: {error}; {remedy}");
            return None;
        }
        Some((service, address))
    };
    SERVICES.into_iter().filter_map(shifted).collect()
}

/// `None` if the console is off, or if only the node's log will know the port.
fn console_url(base: &Config, on: &[(Service, Address)]) -> Option<String> {
    let (_, address) = on.iter().find(|(one, address)| *one == CONSOLE && address.port != 0)?;
    let listener = base.security.services.iter().find(|one| one.service == CONSOLE)?;
    let scheme = if listener.endpoint.protocol.uses_tls() { "https" } else { "http" };
    let host = if address.host.is_empty() { "localhost" } else { "" };
    Some(format!("{scheme}://{host}{address}"))
}

/// A port of `--dev` may also be taken later, before a node is restarted.
fn service_settings(base: &Config, on: &[(Service, Address)]) -> Vec<(&'static str, String)> {
    let are_optional = on.iter().all(|(service, _)| service.is_optional(base.settings()));
    let addresses = SERVICES.map(|service| {
        let address = on.iter().find(|(one, _)| *one == service);
        (service.address_setting, address.map_or("off".to_owned(), |(_, it)| it.to_string()))
    });
    let (name, worker) = DEV_CONNECT;
    let connect = (base.settings().origin(name) == Origin::Dev).then(|| (name, worker.to_owned()));
    let optional = [(PORTS_OPTIONAL, are_optional.to_string())];
    addresses.into_iter().chain(optional).chain(connect).collect()
}

/// The quorum stores its voters with their addresses.
fn check_voters(root: &Path, voters: &str) -> Result<(), Refusal> {
    let file = root.join("node-1.properties");
    let text = fs::read_to_string(&file).unwrap_or_default();
    let before = text.lines().find_map(|line| line.strip_prefix(VOTERS)?.strip_prefix('='));
    match before.filter(|before| *before != voters && root.join("node-1/meta.properties").exists())
    {
        None => Ok(()),
        Some(before) => Err(Refusal::new(
            format!("{} has a cluster with the voters {before}, not {voters}", root.display()),
            "give --nodes and --listen as before, or another --data-dir",
        )),
    }
}

/// Replication that tolerates the loss of one node, if there are several.
fn defaults(count: u16, memory: u64) -> [(&'static str, u64); 6] {
    let replicas = u64::from(count.min(3));
    let in_sync = (replicas - 1).max(1);
    [
        ("default.replication.factor", replicas),
        ("min.insync.replicas", in_sync),
        ("offsets.topic.replication.factor", replicas),
        ("transaction.state.log.replication.factor", replicas),
        ("transaction.state.log.min.isr", in_sync),
        ("memory.per.core", (memory / LEAST_MEMORY).max(1) * LEAST_MEMORY),
    ]
}

/// A file with the user's settings between `defaults` and `fixed`, so that it alone starts a node.
fn settings(
    sources: &Sources,
    fixed: &[(&str, String)],
    defaults: &[(&str, u64)],
) -> Result<String, Refusal> {
    let is_fixed = |pair: &&String| {
        let row = pair.split_once('=').and_then(|(name, _)| table::find_broker(name.trim()));
        row.is_some_and(|row| fixed.iter().any(|(name, _)| *name == row.name))
    };
    let users = sources.flags.set.iter().filter(|pair| !is_fixed(pair)).cloned();
    let set = users.chain(fixed.iter().map(|(name, value)| format!("{name}={value}"))).collect();
    let flags = Flags { set, ..Flags::default() };
    let loaded = load_voter(&Sources { mode: Mode::Production, flags, ..sources.clone() });
    let config = loaded
        .map_err(|rejected| Refusal::new(rejected.to_string(), "nothing was started"))?
        .config;
    let line = |name: &str| {
        let written = config.settings().at(name, Source::Static).map(|it| it.value.expose());
        let default = || defaults.iter().find(|it| it.0 == name).map(|it| it.1.to_string());
        // Kafka's tools read the file too.
        let name = if name == "data.dir" { "log.dirs" } else { name };
        let value = property_value(&written.or_else(default)?);
        Some(format!("{name}={value}\n"))
    };
    let of_listeners = config.settings().written().map(|(name, _)| name);
    let of_listeners = of_listeners.filter(|name| table::find_broker(name).is_none());
    let lines = table::broker().filter_map(|row| line(row.name));
    let lines: String = lines.chain(of_listeners.filter_map(line)).collect();
    Ok(format!("# `corelog start --dev --nodes` rewrites this file at each start.\n{lines}"))
}

#[cfg(test)]
mod tests {
    use corelog_config::load::{UnknownNames, load};
    use corelog_config::machine::Machine;

    use super::*;

    fn plan(set: &[&str], cores: &[usize], count: u16) -> Result<Vec<Node>, Refusal> {
        let is_unset =
            |off: &&str| !set.iter().any(|pair| pair.split('.').next() == off.split('.').next());
        let services = ["rest.listener=off", "console.listener=off"].into_iter().filter(is_unset);
        let off = ["http.listener=off", "schema.registry.listener=off"].into_iter().chain(services);
        let set = set.iter().copied().chain(off).map(str::to_owned);
        let sources = Sources {
            mode: Mode::Dev,
            file: None,
            environment: Vec::new(),
            flags: Flags { set: set.collect(), ..Flags::default() },
            host_name: "machine".to_owned(),
            machine: Machine { memory_bytes: Some(2 * (768 << 20)), ..Machine::default() },
            unknown: UnknownNames::Refused,
        };
        nodes(&sources, &load(&sources).expect("valid").config, cores, count)
    }

    #[test]
    fn each_node_has_a_console_of_its_own() {
        for (set, expected) in [
            ("console.listener=:7", Some("http://localhost:27")),
            ("console.listener=[::1]:7", Some("http://[::1]:27")),
            ("console.listener=:0", None),
            ("console.listener=off", None),
        ] {
            let last = plan(&[set], &[0], 3).expect("a plan").pop().expect("a node");
            assert_eq!(last.console_url.as_deref(), expected, "{set}");
        }
    }

    #[test]
    fn the_consoles_know_the_local_worker_unless_the_user_names_another() {
        let own = ["console.listener=off", "console.connect.clusters=a=http://a"];
        for (set, expected) in [(&own[..1], DEV_CONNECT.1), (&own[..], "a=http://a")] {
            let text = plan(set, &[0], 3).expect("a plan").pop().expect("a node").text;
            assert!(text.contains(&format!("clusters={}\n", property_value(expected))), "{text}");
        }
    }

    #[test]
    fn the_last_node_gets_its_share_and_the_users_settings() {
        let table: [(&[&str], &[usize], u16, &str); 4] = [
            (
                &[],
                &[0, 1],
                3,
                "cores=0 memory.per.core=536870912 default.replication.factor=3 \
                 min.insync.replicas=2 \
                 listeners=PLAINTEXT://127.0.0.1:9094,CONTROLLER://127.0.0.1:9194",
            ),
            (
                &[],
                &[0, 1, 2, 3, 4],
                2,
                "cores=2,3 default.replication.factor=2 min.insync.replicas=1",
            ),
            (
                &[
                    "min.insync.replicas=3",
                    "replica.lag.time.max.ms=2s",
                    "log.dirs=/d",
                    "rest.listener=:7",
                ],
                &[0],
                3,
                "min.insync.replicas=3 replica.lag.time.max.ms=2000 log.dirs=/d/node-3 \
                 rest.listener=:27",
            ),
            (
                &["listeners=:1"],
                &[0],
                1,
                "advertised.listeners=PLAINTEXT://localhost:1 rest.listener=off \
                 controller.quorum.voters=1@127.0.0.1:101",
            ),
        ];
        for (set, cores, count, lines) in table {
            let text = plan(set, cores, count).expect("a plan").pop().expect("a node").text;
            for line in lines.split(' ') {
                assert!(text.lines().any(|found| found == line), "{line} is not in {text}");
            }
        }
        for set in ["listeners=:0", "listeners=:65500", "log.dirs=/a,/b", "core.0.poll.us=5"] {
            assert!(plan(&[set], &[0], 3).expect_err(set).what.starts_with("--nodes needs"));
        }
    }
}
