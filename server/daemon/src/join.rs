//! Checks, before any directory is opened, that the directories, the settings and the controllers
//! agree on the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use corelog_client::ClientSecurity;
use corelog_core::metadata::image::Address;
use corelog_core::settings::cluster::ClusterSettings;
use corelog_drive::{Settings, Stop};

use crate::ownership::{AS_SINGLE_NODE, check_roles};
use crate::probe::{Probe, probe, retry_pause};
use crate::refusal::Refusal;

/// The longest time in which a stop goes unnoticed.
const STOP_CHECK: Duration = Duration::from_millis(50);
/// The time after which a start says that it waits.
const QUIET: Duration = Duration::from_secs(2);
/// The time for which a formatted broker waits for controllers without metadata to elect a leader.
const ELECTION: Duration = Duration::from_secs(15);
/// The pause after a failed login. A controller may accept it once it has loaded its metadata.
const AFTER_DENIAL: Duration = Duration::from_secs(1);

/// A controller and its cluster id. `None` if the broker goes on with the id that it knows.
type Found = Option<(Address, String)>;

/// Gives a cluster's broker the id of its controllers. Returns early if a stop is requested.
pub(crate) fn prepare(
    settings: &mut Settings,
    stop: &Stop,
    security: &ClientSecurity,
) -> Result<(), Refusal> {
    let directories = check_roles(settings)?;
    let Some(cluster) = &settings.limits.cluster else { return Ok(()) };
    let known = settings.cluster_id.as_ref().or(directories.first().map(|one| &one.cluster_id));
    let Some((controller, id)) = ask_controllers(cluster, known.cloned(), stop, security)? else {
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
    known: Option<String>,
    stop: &Stop,
    security: &ClientSecurity,
) -> Result<Found, Refusal> {
    let (sender, probes) = mpsc::channel();
    let (started, timeout) =
        (Instant::now(), Duration::from_millis(cluster.quorum_fetch_timeout_ms));
    for address in cluster.controllers.clone() {
        let (sender, security) = (sender.clone(), security.clone());
        thread::spawn(move || {
            loop {
                let probed = probe(&address, timeout, &security);
                let is_denied = matches!(probed, Probe::Denied(_));
                if sender.send((address.clone(), probed)).is_err() {
                    return;
                }
                thread::sleep(if is_denied {
                    AFTER_DENIAL
                } else {
                    retry_pause(started.elapsed())
                });
            }
        });
    }
    let (mut inquiry, mut has_warned) = (Inquiry::new(cluster, known), false);
    while !stop.is_requested() {
        let probed = probes.recv_timeout(STOP_CHECK).ok();
        if let Some(result) = inquiry.step(probed, started.elapsed()) {
            return result;
        }
        if !has_warned && started.elapsed() >= QUIET {
            has_warned = true;
            let (limit, causes) = (inquiry.limit, inquiry.causes());
            tracing::warn!("waiting up to {limit:?} for a controller: {causes}");
        }
    }
    Ok(None)
}

/// The wait for a cluster id.
struct Inquiry {
    /// The id that the broker has already.
    known: Option<String>,
    /// The controllers that have another id.
    foreign: BTreeSet<Address>,
    limit: Duration,
    /// The last failure of each controller.
    failures: BTreeMap<Address, String>,
}

impl Inquiry {
    fn new(cluster: &ClusterSettings, known: Option<String>) -> Inquiry {
        let silent = |address: &Address| (address.clone(), format!("{address} has not answered"));
        let limit = Duration::from_millis(cluster.registration_timeout_ms);
        let failures = cluster.controllers.iter().map(silent).collect();
        Inquiry { known, foreign: BTreeSet::new(), limit, failures }
    }

    fn causes(&self) -> String {
        self.failures.values().cloned().collect::<Vec<_>>().join(", ")
    }

    /// Whether a controller's id ends the wait. One stray node must not stop the brokers, so an id
    /// other than the known one does that only when no controller can have the known one.
    fn is_final(&mut self, address: &Address, id: &str) -> bool {
        let Some(ours) = self.known.as_ref().filter(|ours| *ours != id) else { return true };
        let why = format!("{address} belongs to cluster {id}, not to {ours}");
        self.failures.insert(address.clone(), why);
        self.foreign.insert(address.clone());
        self.foreign.len() == self.failures.len()
    }

    /// The result, once the wait is over.
    fn step(
        &mut self,
        probed: Option<(Address, Probe)>,
        waited: Duration,
    ) -> Option<Result<Found, Refusal>> {
        let election = ELECTION.min(self.limit / 2);
        let is_known = self.known.is_some();
        match (probed, is_known) {
            (Some((address, Probe::Described(it))), _) => {
                if self.is_final(&address, &it.cluster_id) {
                    return Some(Ok(Some((address, it.cluster_id))));
                }
            }
            (Some((_, Probe::Withheld(_))), true) => return Some(Ok(None)),
            (Some((_, Probe::Early(_))), true) if waited >= election => return Some(Ok(None)),
            (
                Some((
                    address,
                    Probe::Withheld(why)
                    | Probe::Early(why)
                    | Probe::Denied(why)
                    | Probe::Failed(why),
                )),
                _,
            ) => {
                self.failures.insert(address, why);
            }
            (None, _) => {}
        }
        (waited >= self.limit).then(|| {
            let single = if is_known { String::new() } else { format!("; {AS_SINGLE_NODE}") };
            Err(Refusal::new(
                format!("no controller has answered within {:?}: {}", self.limit, self.causes()),
                format!(
                    "nothing was changed: start the controllers, or correct their addresses in \
                     controller.quorum.bootstrap.servers or controller.quorum.voters{single}"
                ),
            ))
        })
    }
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
    fn ask(codes: &'static [u8], is_known: bool) -> Result<Option<String>, Refusal> {
        let cluster = ClusterSettings {
            registration_timeout_ms: 300_000,
            quorum_fetch_timeout_ms: 300_000,
            ..ClusterSettings::new(vec![mock_controller(codes)])
        };
        let known = is_known.then(|| "theirs".to_owned());
        Ok(ask_controllers(&cluster, known, &Stop::new(), &ClientSecurity::default())?
            .map(|(_, id)| id))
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
            let found = ask(codes, is_known);
            assert_eq!(found, Ok(id.map(String::from)), "{codes:?}, known: {is_known}");
        }
    }

    #[test]
    fn another_clusters_id_ends_the_wait_only_if_all_controllers_have_it() {
        let all = [1, 2].map(|port| Address { host: "c".into(), port });
        // The id of the second controller.
        for id in ["ours", "theirs"] {
            let mut inquiry =
                Inquiry::new(&ClusterSettings::new(all.to_vec()), Some("ours".into()));
            assert!(!inquiry.is_final(&all[0], "theirs") && !inquiry.is_final(&all[0], "theirs"));
            assert!(inquiry.causes().contains("belongs to cluster theirs, not to ours"));
            assert!(inquiry.is_final(&all[1], id));
        }
    }

    #[test]
    fn the_wait_for_an_election_ends_within_the_registration_timeout() {
        let address = Address { host: "c".into(), port: 1 };
        // The timeout, whether the broker knows an id, the end of the wait, and whether it fails.
        let table = [(4, true, 2, false), (4, false, 4, true), (60, true, 15, false)];
        for (limit, is_known, end, fails) in table {
            let cluster = ClusterSettings {
                registration_timeout_ms: limit * 1000,
                ..ClusterSettings::new(vec![address.clone()])
            };
            let mut inquiry = Inquiry::new(&cluster, is_known.then(String::new));
            let early = || Some((address.clone(), Probe::Early("no metadata".to_owned())));
            let mut step =
                |second| Some((second, inquiry.step(early(), Duration::from_secs(second))?));
            let (second, result) = (0..=limit).find_map(&mut step).expect("an end");
            let result = result.map_err(|refusal| refusal.what.ends_with("no metadata"));
            assert_eq!((second, result), (end, if fails { Err(true) } else { Ok(None) }));
        }
    }
}
