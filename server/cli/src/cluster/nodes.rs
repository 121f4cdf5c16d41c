//! Asks single brokers and controllers about themselves, with short timeouts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use corelog_client::ClientError;
use corelog_core::autopilot::report::Report as Measured;
use corelog_core::autopilot::settings::MODE;
use corelog_core::settings::controller::{CORELOG_VERSION, DRAINED_NODES};
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::autopilot::AutopilotState;
use corelog_wire::messages::describe_cluster::DescribeClusterRequest;
use corelog_wire::messages::describe_log_dirs::{
    DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsResponse, DescribeLogDirsResult,
};
use corelog_wire::messages::shared::NodeFinding;
use serde::Serialize;

use super::configs::{self, Configs, Kind, TEMPORARY_THROTTLE, THROTTLED_RATES};
use crate::client::{Connection, address, open_within};
use crate::failure::{Failure, check};
use crate::remote::Remote;

/// A node that takes longer for a small request counts as not responding.
pub(crate) const QUICK: Duration = Duration::from_secs(2);
/// For requests that grow with the cluster, once the node has responded.
pub(crate) const BULK: Duration = Duration::from_secs(30);

/// Kafka's endpoint type of controllers.
const CONTROLLERS: i8 = 2;
/// The API between Corelog's controllers.
pub(crate) const CORELOG_QUORUM_KEY: i16 = 32_000;

const ROLES: &str = "process.roles";
const VOTERS: &str = "controller.quorum.voters";
const SERVERS: &str = "controller.quorum.bootstrap.servers";
const CONTROLLER_LISTENERS: &str = "controller.listener.names";
const LISTENERS: [&str; 2] = ["advertised.listeners", "listeners"];
/// Only Corelog has this setting.
pub(crate) const CORELOG_SETTING: &str = "memory.per.core";

/// The bytes of logs, by topic and partition.
pub(super) type Sizes = BTreeMap<String, BTreeMap<i32, u64>>;

/// Connects with the short timeout.
pub(super) fn open(address: &str) -> Result<Connection, ClientError> {
    open_within(address, QUICK)
}

/// A controller's listener does not serve Metadata.
pub(crate) fn is_broker(node: &Connection) -> bool {
    node.serves(ApiKey::Metadata as i16)
}

/// A failure of [`open`] or of a request, without advice that is meant for a single node.
pub(crate) fn symptom(failure: &Failure) -> String {
    match failure {
        Failure::Client(ClientError::Refused { address }) => {
            format!("{address} refuses connections")
        }
        Failure::Client(ClientError::Closed { address, .. }) => {
            format!("{address} closed the connection")
        }
        other => other.to_string(),
    }
}

/// The defaults of all brokers that the cluster commands use.
pub(super) fn defaults(node: &mut Connection) -> Result<Configs, Failure> {
    let keys = [&THROTTLED_RATES[..], &[TEMPORARY_THROTTLE, DRAINED_NODES, MODE]].concat();
    Ok(configs::describe(node, Kind::Broker, &[""], &keys)?
        .into_values()
        .next()
        .unwrap_or_default())
}

/// A broker's account of itself.
#[derive(Debug, Default)]
pub(crate) struct Report {
    pub(super) configs: Configs,
    pub(super) defaults: Configs,
    pub(super) disks: Disks,
}

/// A broker's data directories.
#[derive(Debug, Default)]
pub(crate) struct Disks {
    pub(crate) sizes: Sizes,
    /// A file system that several of them share counts once.
    pub(super) free_bytes: Option<u64>,
    pub(super) failed: Vec<String>,
    /// Empty unless all logs are described.
    pub(super) findings: Vec<NodeFinding>,
    /// No directory takes new replicas (KIP-1066).
    pub(super) is_cordoned: bool,
    pub(super) directories: Vec<Directory>,
    /// Of the partitions that the broker leads.
    pub(super) remote: Option<Remote>,
    /// `None` from Apache's brokers and earlier releases.
    pub(super) autopilot: Option<AutopilotState>,
}

/// One data directory, with the logs that were described.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Directory {
    pub(super) path: String,
    online: bool,
    cordoned: bool,
    replicas: usize,
    pub(super) bytes: u64,
    /// Of its file system; null if the broker does not say.
    pub(super) free_bytes: Option<u64>,
    pub(super) total_bytes: Option<u64>,
    /// Producers are refused while fewer bytes are free; 0 if the broker does not say.
    #[serde(skip)]
    pub(super) reserved_bytes: u64,
}

impl Directory {
    fn new(described: &DescribeLogDirsResult) -> Directory {
        let logs = described.topics.iter().flat_map(|topic| &topic.partitions);
        let sizes = logs.clone().filter_map(|log| u64::try_from(log.partition_size).ok());
        Directory {
            path: described.log_dir.to_string(),
            online: described.error_code == ErrorCode::None,
            cordoned: described.is_cordoned,
            replicas: logs.count(),
            bytes: sizes.fold(0, u64::saturating_add),
            free_bytes: u64::try_from(described.usable_bytes).ok(),
            total_bytes: u64::try_from(described.total_bytes).ok(),
            reserved_bytes: u64::try_from(described.reserved_bytes).unwrap_or(0),
        }
    }
}

impl Report {
    pub(crate) fn take(id: i32, address: &str) -> Result<Report, Failure> {
        let mut broker = open(address)?;
        let (configs, defaults) = (settings(&mut broker, id)?, defaults(&mut broker)?);
        broker.set_timeout(BULK)?;
        Ok(Report { configs, defaults, disks: Disks::describe(&mut broker, None)? })
    }

    pub(crate) fn is_corelog(&self) -> bool {
        self.configs.has(CORELOG_SETTING)
    }

    pub(super) fn is_controller(&self) -> bool {
        self.configs.list(ROLES).any(|role| role == "controller")
    }

    /// The controllers that its settings name, each with its id if that is given.
    pub(crate) fn controllers(&self) -> Vec<(Option<i32>, String)> {
        let voters = self.configs.list(VOTERS).filter_map(|voter| voter.split_once('@'));
        let voters = voters.map(|(id, address)| (id.parse().ok(), address.to_owned()));
        voters.chain(self.configs.list(SERVERS).map(|server| (None, server.to_owned()))).collect()
    }

    /// The address of its own controller. The host of its broker stands in for a wildcard.
    pub(super) fn controller_address(&self, id: i32, broker: &str) -> Option<String> {
        let listed = self.controllers().into_iter().find(|(voter, _)| *voter == Some(id));
        listed.map(|(_, address)| address).or_else(|| {
            let name = self.configs.list(CONTROLLER_LISTENERS).next()?;
            let listeners = LISTENERS.into_iter().flat_map(|key| self.configs.list(key));
            let mut listeners = listeners.filter_map(|listener| listener.split_once("://"));
            let (_, address) = listeners.find(|(own, _)| own.eq_ignore_ascii_case(name))?;
            match address.rsplit_once(':')? {
                ("" | "0.0.0.0" | "[::]", port) => {
                    Some(format!("{}:{port}", broker.rsplit_once(':')?.0))
                }
                _ => Some(address.to_owned()),
            }
        })
    }
}

/// The controllers that a broker's settings name, and the broker's own if it has one.
pub(super) fn controllers_of(
    id: i32,
    address: &str,
) -> Result<Vec<(Option<i32>, String)>, Failure> {
    let report = Report { configs: settings(&mut open(address)?, id)?, ..Report::default() };
    let own = report.controller_address(id, address).filter(|_| report.is_controller());
    Ok(report.controllers().into_iter().chain(own.map(|own| (Some(id), own))).collect())
}

/// Whether this broker listens at an address. Another one refuses to describe its settings.
pub(super) fn is_listening(id: i32, address: &str) -> bool {
    open(address).is_ok_and(|mut node| is_broker(&node) && !is_another(&settings(&mut node, id)))
}

/// Whether the response to a request for a broker's settings is certainly another broker's.
fn is_another(settings: &Result<Configs, Failure>) -> bool {
    settings.as_ref().is_err_and(|why| why.has_code(ErrorCode::InvalidRequest))
}

fn settings(broker: &mut Connection, id: i32) -> Result<Configs, Failure> {
    let own = [ROLES, VOTERS, SERVERS, CONTROLLER_LISTENERS, CORELOG_SETTING];
    let keys = [&own[..], &LISTENERS, &THROTTLED_RATES].concat();
    let found = configs::describe(broker, Kind::Broker, &[&id.to_string()], &keys)?;
    Ok(found.into_values().next().unwrap_or_default())
}

impl Disks {
    /// With the sizes of these logs, or of all.
    pub(crate) fn describe(
        broker: &mut Connection,
        topics: Option<Vec<DescribableLogDirTopic>>,
    ) -> Result<Disks, Failure> {
        let include_findings = topics.is_none();
        let request = DescribeLogDirsRequest {
            topics,
            include_findings,
            include_remote: true,
            include_autopilot: true,
            ..Default::default()
        };
        let response = broker.call(&request)?;
        check(response.error_code, None, || format!("the directories of {}", broker.address()))?;
        Ok(Disks::new(response))
    }

    fn new(response: DescribeLogDirsResponse) -> Disks {
        let topics = response.results.iter().flat_map(|directory| &directory.topics);
        let remote = topics.flat_map(|one| &one.partitions).filter_map(|log| log.remote.as_ref());
        let led = remote.filter(|facts| facts.is_leader).map(|facts| Some(Remote::new(facts)));
        let mut disks = Disks {
            remote: Remote::total(
                led.chain(response.store.as_ref().map(|it| Some(Remote::of_keeper(it)))),
            ),
            is_cordoned: !response.results.is_empty(),
            directories: response.results.iter().map(Directory::new).collect(),
            findings: response.findings,
            autopilot: response.autopilot,
            ..Disks::default()
        };
        let mut file_systems = BTreeSet::new();
        for directory in response.results {
            if directory.error_code != ErrorCode::None {
                disks.failed.push(directory.log_dir.into());
                continue;
            }
            disks.is_cordoned &= directory.is_cordoned;
            if let Ok(free) = u64::try_from(directory.usable_bytes)
                && file_systems.insert(file_system(&directory))
            {
                disks.free_bytes = Some(disks.free_bytes.unwrap_or(0).saturating_add(free));
            }
            for topic in directory.topics {
                let logs = topic.partitions.iter().filter(|log| !log.is_future_key);
                let sizes = logs.map(|log| {
                    (log.partition_index, u64::try_from(log.partition_size).unwrap_or(0))
                });
                disks.sizes.entry(topic.name.into()).or_default().extend(sizes);
            }
        }
        disks
    }

    /// The broker's latest report to the autopilot.
    pub(super) fn measured(&self) -> Option<Measured> {
        Measured::decode(self.autopilot.as_ref()?.report.as_deref()?)
    }

    pub(super) fn size(&self, topic: &str, partition: i32) -> Option<u64> {
        self.sizes.get(topic)?.get(&partition).copied()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.sizes.values().flat_map(BTreeMap::values).copied().fold(0, u64::saturating_add)
    }
}

/// Apache's brokers and earlier releases name no file system. Directories that have the same
/// figures to the byte are then taken to share one, which errs on the side of less space.
fn file_system(directory: &DescribeLogDirsResult) -> [i64; 3] {
    match directory.file_system {
        0 => [0, directory.total_bytes, directory.usable_bytes],
        id => [id, 0, 0],
    }
}

/// A controller's view of its quorum, which needs no majority.
#[derive(Clone, Debug, Default)]
pub(super) struct View {
    pub(super) is_corelog: bool,
    pub(super) cluster_id: Option<String>,
    pub(super) leader: Option<i32>,
    /// Their addresses. A Corelog controller that has not joined a quorum names its leader at most.
    pub(super) voters: BTreeMap<i32, String>,
    /// The nodes with which it waits to form a quorum.
    pub(super) initial_voters: BTreeMap<i32, String>,
    pub(super) defaults: Option<Configs>,
    /// Whether it has known no leader for longer than a failover takes.
    pub(super) has_lasting_outage: bool,
}

impl View {
    /// Whether this controller, which should be the voter with this id, may lack the log.
    /// An intact voter also lacks itself after a restart, until it has applied its addition.
    pub(super) fn may_lack_log(&self, id: i32) -> bool {
        self.is_corelog && !self.voters.contains_key(&id)
    }

    pub(super) fn take(controller: &mut Connection) -> Result<View, Failure> {
        let is_corelog =
            controller.serves(CORELOG_QUORUM_KEY) || controller.supports(CORELOG_VERSION);
        let request = DescribeClusterRequest { endpoint_type: CONTROLLERS, ..Default::default() };
        let response = controller.call(&request)?;
        let initial = response.initial_voters.iter();
        let initial_voters =
            initial.map(|one| (one.broker_id, address(&one.host, one.port))).collect();
        // A controller without metadata answers so.
        if response.error_code == ErrorCode::UnsupportedVersion {
            return Ok(View { is_corelog, initial_voters, ..View::default() });
        }
        let what = || format!("{} is no controller", controller.address());
        check(response.error_code, response.error_message, what)?;
        let voters = response.brokers.iter();
        Ok(View {
            is_corelog,
            cluster_id: Some(response.cluster_id.into()),
            leader: (response.controller_id >= 0).then_some(response.controller_id),
            voters: voters.map(|one| (one.broker_id, address(&one.host, one.port))).collect(),
            initial_voters,
            ..View::default()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shared_file_system_counts_once() {
        // The file system and the free bytes of each directory, and their sum.
        for (directories, free) in [
            ([(7, 100), (7, 99)], Some(100)),
            ([(7, 100), (8, 100)], Some(200)),
            ([(0, 100), (0, 100)], Some(100)),
            ([(0, 100), (0, 50)], Some(150)),
            ([(0, -1), (0, -1)], None),
        ] {
            let results = directories.map(|(file_system, usable_bytes)| DescribeLogDirsResult {
                file_system,
                usable_bytes,
                ..Default::default()
            });
            let response =
                DescribeLogDirsResponse { results: results.into(), ..Default::default() };
            assert_eq!(Disks::new(response).free_bytes, free, "{directories:?}");
        }
    }

    #[test]
    fn only_a_refusal_of_the_id_shows_another_broker() {
        for (code, expected) in [
            (ErrorCode::None, false),
            (ErrorCode::InvalidRequest, true),
            (ErrorCode::ClusterAuthorizationFailed, false),
            (ErrorCode::RequestTimedOut, false),
        ] {
            let settings = check(code, None, String::new).map(|()| Configs::default());
            assert_eq!(is_another(&settings), expected, "{code:?}");
        }
    }

    #[test]
    fn a_node_has_the_controller_address_of_its_settings() {
        let names = (CONTROLLER_LISTENERS, "C");
        for (configs, expected) in [
            (&[(VOTERS, "1@a:1, 2@b:2"), names, ("listeners", "C://c:3")][..], Some("b:2")),
            (&[names, ("listeners", "B://:1,C://c:3")], Some("c:3")),
            (&[names, ("listeners", "C://:3"), ("advertised.listeners", "C://d:4")], Some("d:4")),
            (&[names, ("listeners", "c://0.0.0.0:3")], Some("broker:3")),
            (&[names, ("listeners", "B://:1")], None),
        ] {
            let report = Report { configs: Configs::of(configs), ..Report::default() };
            assert_eq!(report.controller_address(2, "broker:9").as_deref(), expected);
        }
    }
}
