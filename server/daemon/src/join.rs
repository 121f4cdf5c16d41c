//! Checks, before any directory is opened, that the directories, the settings and the controllers
//! agree on the cluster.

use std::collections::BTreeMap;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use corelog_client::{ClientError, Connection, Options};
use corelog_core::io::cluster::ClusterSettings;
use corelog_core::metadata::image::Address;
use corelog_drive::{Formatted, Settings, Stop};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_cluster::DescribeClusterRequest;

use crate::refusal::Refusal;

/// DescribeCluster's endpoint type of controllers.
const CONTROLLERS: i8 = 2;
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// The time after which a start says that it waits.
const QUIET: Duration = Duration::from_secs(2);
/// The time for which a formatted broker waits for controllers without metadata to elect a leader.
const ELECTION: Duration = Duration::from_secs(15);

/// The result of one question to a controller.
#[derive(Debug)]
enum Probe {
    ClusterId(String),
    /// It answers, but withholds the id: it is older than Kafka 3.7, or has an authorizer.
    Withheld(String),
    /// The controller may tell the id once its quorum has a leader.
    Early(String),
    Failed(String),
}

/// Refuses a single node's directory in a cluster, and the reverse: each would misread the other's
/// metadata log.
pub(crate) fn check_roles(settings: &Settings) -> Result<Vec<Formatted>, Refusal> {
    let all = Vec::from_iter(settings.data_dirs.iter().filter_map(|path| Formatted::read(path)));
    let is_in_cluster = settings.limits.cluster.is_some();
    let Some(other) = all.iter().find(|one| one.is_in_cluster != is_in_cluster) else {
        return Ok(all);
    };
    let (path, id) = (other.path.display(), &other.cluster_id);
    Err(match is_in_cluster {
        true => Refusal::new(
            format!("{path} belongs to a single node, whose cluster id is {id}"),
            "nothing was changed: give this broker an empty directory, or start the single node \
             with process.roles=broker,controller",
        ),
        false => Refusal::new(
            format!(
                "{path} belongs to a broker of cluster {id}, and the settings are a single \
                     node's"
            ),
            "nothing was changed: set process.roles=broker and \
             controller.quorum.bootstrap.servers, or choose another directory with --data-dir",
        ),
    })
}

/// Gives a cluster's broker the id of its controllers. Returns early if a stop is requested.
pub(crate) fn prepare(settings: &mut Settings, stop: &Stop) -> Result<(), Refusal> {
    let directories = check_roles(settings)?;
    let Some(cluster) = &settings.limits.cluster else { return Ok(()) };
    let known = settings.cluster_id.as_ref().or(directories.first().map(|one| &one.cluster_id));
    let Some((controller, id)) = ask_controllers(cluster, known.is_some(), stop)? else {
        settings.cluster_id = known.cloned();
        return Ok(());
    };
    let theirs = format!("the controller at {controller} belongs to cluster {id}");
    if let Some(other) = directories.iter().find(|one| one.cluster_id != id) {
        let (path, ours) = (other.path.display(), &other.cluster_id);
        return Err(Refusal::new(
            format!("{path} belongs to cluster {ours}, and {theirs}"),
            "nothing was changed: correct the controllers' addresses, or give this broker an \
             empty directory",
        ));
    }
    if let Some(configured) = settings.cluster_id.as_ref().filter(|configured| **configured != id) {
        return Err(Refusal::new(
            format!("`cluster.id` is {configured}, and {theirs}"),
            "nothing was changed: correct the controllers' addresses, or remove `cluster.id`",
        ));
    }
    settings.cluster_id = Some(id);
    Ok(())
}

/// Asks all controllers at once, so that a silent one delays nothing. `None` after a stop, and
/// if a controller withholds an id that this broker knows.
fn ask_controllers(
    cluster: &ClusterSettings,
    is_known: bool,
    stop: &Stop,
) -> Result<Option<(Address, String)>, Refusal> {
    let (sender, probes) = mpsc::channel();
    let timeout = Duration::from_millis(cluster.quorum_fetch_timeout_ms);
    for address in cluster.controllers.clone() {
        let sender = sender.clone();
        thread::spawn(move || {
            while sender.send((address.clone(), probe(&address, timeout))).is_ok() {
                thread::sleep(RETRY_PAUSE);
            }
        });
    }
    let silent = |address: &Address| (address.clone(), format!("{address} has not answered"));
    let mut failures: BTreeMap<_, _> = cluster.controllers.iter().map(silent).collect();
    let (started, mut has_warned) = (Instant::now(), false);
    let limit = Duration::from_millis(cluster.registration_timeout_ms);
    let election = ELECTION.min(limit / 2);
    while !stop.is_requested() {
        match (probes.recv_timeout(RETRY_PAUSE).ok(), is_known) {
            (Some((address, Probe::ClusterId(id))), _) => return Ok(Some((address, id))),
            (Some((_, Probe::Withheld(_))), true) => return Ok(None),
            (Some((_, Probe::Early(_))), true) if started.elapsed() >= election => return Ok(None),
            (Some((address, Probe::Withheld(why) | Probe::Early(why) | Probe::Failed(why))), _) => {
                failures.insert(address, why);
            }
            (None, _) => {}
        }
        let causes = || failures.values().cloned().collect::<Vec<_>>().join(", ");
        if started.elapsed() >= limit {
            return Err(Refusal::new(
                format!("no controller has answered within {limit:?}: {}", causes()),
                "nothing was changed: start the controllers, or correct their addresses in \
                 controller.quorum.bootstrap.servers or controller.quorum.voters",
            ));
        }
        if !has_warned && started.elapsed() >= QUIET {
            has_warned = true;
            tracing::warn!("waiting up to {limit:?} for a controller: {}", causes());
        }
    }
    Ok(None)
}

fn probe(address: &Address, timeout: Duration) -> Probe {
    let request = DescribeClusterRequest { endpoint_type: CONTROLLERS, ..Default::default() };
    let connection = Connection::open(&address.to_string(), Options::new("corelog", timeout));
    let withheld = |why: &dyn std::fmt::Display| {
        Probe::Withheld(format!(
            "{address} does not tell the cluster id ({why}): run `corelog format` first"
        ))
    };
    match connection.and_then(|mut connection| connection.call(&request)) {
        Ok(response) => match response.error_code {
            ErrorCode::None if is_storable(&response.cluster_id) => {
                Probe::ClusterId(response.cluster_id.to_string())
            }
            ErrorCode::None => Probe::Failed(format!("{address} has a malformed cluster id")),
            ErrorCode::MismatchedEndpointType => {
                Probe::Failed(format!("{address} is a broker's listener, not a controller's"))
            }
            ErrorCode::UnsupportedVersion => Probe::Early(format!(
                "{address} has no metadata yet (with a metadata.version below 3.7, run \
                 `corelog format` first)"
            )),
            code => withheld(&code),
        },
        Err(ClientError::Versions { .. } | ClientError::Request { .. }) => {
            withheld(&"its version is too old")
        }
        Err(ClientError::Refused { .. }) => Probe::Failed(format!("{address} refuses connections")),
        Err(error) => Probe::Failed(error.to_string()),
    }
}

/// Whether a cluster id reads back from `meta.properties` as it is.
pub(crate) fn is_storable(id: &str) -> bool {
    !id.is_empty() && id.trim() == id && !id.chars().any(char::is_control)
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpListener;

    use super::*;

    /// DescribeCluster's error codes: none, CLUSTER_AUTHORIZATION_FAILED and UNSUPPORTED_VERSION.
    const TELLS: u8 = 0;
    const WITHHOLDS: u8 = 31;
    const EARLY: u8 = 35;

    /// A controller of cluster `theirs` that answers each connection with the next of these error
    /// codes, and then always with the last.
    fn mock_controller(codes: &'static [u8]) -> Address {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = listener.local_addr().expect("its address").port();
        thread::spawn(move || {
            for (number, mut socket) in listener.incoming().map_while(Result::ok).enumerate() {
                let mut described = *b"\0\0\0\0\0\0\0\0\x02\x07theirs\0\0\0\x01\x01\0\0\0\0\0";
                described[6] = codes[number.min(codes.len() - 1)];
                let mut size = [0; 4];
                while socket.read_exact(&mut size).is_ok() {
                    let mut frame = vec![0; u32::from_be_bytes(size) as usize];
                    socket.read_exact(&mut frame).expect("a whole frame");
                    let body: &[u8] = match (frame[1], frame[3]) {
                        (18, 3..) => b"\0\0\x02\0\x3c\0\x01\0\x01\0\0\0\0\0\0",
                        (60, 1) => &described,
                        other => panic!("API and version {other:?}"),
                    };
                    let size = (4 + body.len() as u32).to_be_bytes();
                    socket.write_all(&[&size, &frame[4..8], body].concat()).expect("it is read");
                }
            }
        });
        Address { host: "127.0.0.1".into(), port }
    }

    /// The cluster id that a broker learns from such a controller.
    fn ask(codes: &'static [u8], is_known: bool, limit_ms: u64) -> Result<Option<String>, Refusal> {
        let cluster = ClusterSettings {
            registration_timeout_ms: limit_ms,
            quorum_fetch_timeout_ms: 300_000,
            ..ClusterSettings::new(vec![mock_controller(codes)])
        };
        Ok(ask_controllers(&cluster, is_known, &Stop::new())?.map(|(_, id)| id))
    }

    #[test]
    fn a_controller_without_metadata_is_asked_again() {
        // The controller's answers, whether the broker knows an id, and the id that it learns.
        let table: [(&[u8], bool, Option<&str>); 4] = [
            (&[EARLY, EARLY, TELLS], true, Some("theirs")),
            (&[EARLY, EARLY, TELLS], false, Some("theirs")),
            (&[EARLY, WITHHOLDS, TELLS], true, None),
            (&[EARLY, WITHHOLDS, TELLS], false, Some("theirs")),
        ];
        for (codes, is_known, id) in table {
            let found = ask(codes, is_known, 300_000);
            assert_eq!(found, Ok(id.map(String::from)), "{codes:?}, known: {is_known}");
        }
    }

    #[test]
    fn the_wait_for_an_election_ends_within_the_registration_timeout() {
        let limit_ms = ELECTION.as_millis() as u64 / 3;
        for (is_known, expected) in [(true, Ok(None)), (false, Err(true))] {
            let found = ask(&[EARLY], is_known, limit_ms);
            let says_why = |refusal: Refusal| refusal.what.contains("has no metadata yet");
            assert_eq!(found.clone().map_err(says_why), expected, "known: {is_known}, {found:?}");
        }
    }
}
