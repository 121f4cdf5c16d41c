//! Collects the files of a bundle on threads that nobody joins, so no node can hold up its end.

use std::sync::mpsc::{self, Receiver, SyncSender};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use corelog_metrics::node_report::Part;
use corelog_wire::error_code::ErrorCode::ClusterAuthorizationFailed;

use super::contents::{self, VERSION_FILE, Version};
use super::members::{Member, Members};
use super::redact;
use crate::client::{Connection, open_within};
use crate::cluster::nodes::{self, View, symptom};
use crate::cluster::survey::{Survey, describe_brokers, first_to_respond, in_parallel};
use crate::cluster::{activity, status};
use crate::embedded::{self, inherit};
use crate::failure::Failure;

/// For a connection and its login. An overloaded node is the one whose log is wanted.
const CONNECT: Duration = Duration::from_secs(5);
/// For one response. A node gives up on a part of its report before that.
const PATIENCE: Duration = Duration::from_secs(20);
/// Nodes that are asked at a time. Each holds one file in memory.
const AT_ONCE: usize = 16;

const NO_REPORT: &str = "the node is Apache Kafka or an older Corelog, which does not report this";
const NO_BROKER: &str = "only controllers were asked; give --bootstrap when a broker responds";

/// Stands for the files of the nodes until those are known.
pub(super) const NODES: &str = "nodes/";
const STATUS: [&str; 2] = ["status.txt", "status.json"];

type Ask = fn(&mut Connection) -> Result<Vec<u8>, Failure>;

/// The other files about the whole cluster, and whether only a broker has them.
const OF_CLUSTER: [(&str, bool, Ask); 3] = [
    ("settings.json", false, |node| contents::settings(node, None)),
    ("topics.json", true, contents::topics),
    ("activity.json", true, |node| Ok(contents::json(&activity::last_hour(node)?))),
];

/// A node's files. Those that need neither its shards nor its disks come first.
const OF_NODE: [(&str, Source); 6] = [
    (VERSION_FILE, Source::Report(Part::Version)),
    ("log.txt", Source::Report(Part::Log)),
    ("settings.json", Source::Settings),
    ("apis.json", Source::Apis),
    ("metrics.txt", Source::Report(Part::Metrics)),
    ("doctor.json", Source::Report(Part::Doctor)),
];

#[derive(Clone, Copy)]
enum Source {
    Report(Part),
    Settings,
    Apis,
}

pub(super) enum Event {
    /// The paths of files that are being collected.
    Expected(Vec<String>),
    Members(Members),
    /// A path with its content, or with the reason why there is none.
    File(String, Result<Vec<u8>, String>),
}

/// The events until all threads have ended, or the time is up.
pub(super) struct Collection {
    events: Receiver<Event>,
    deadline: Instant,
}

impl Collection {
    /// Begins with the first of these addresses that responds.
    ///
    /// # Errors
    /// None responds, or the user lacks the rights.
    pub(super) fn start(addresses: &str, timeout: Duration) -> Result<Collection, Failure> {
        let deadline = Instant::now() + timeout;
        let ((admitted, admission), (sender, events)) = (mpsc::channel(), mpsc::sync_channel(0));
        let given = addresses.to_owned();
        let run = move || match enter(&given) {
            Ok(source) => {
                _ = admitted.send(Ok(()));
                Collector(sender).cluster(source, &given);
            }
            Err(failure) => _ = admitted.send(Err(failure)),
        };
        thread::Builder::new().spawn(inherit(run)).map_err(Failure::Thread)?;
        let late =
            format!("{addresses} has not responded in time; name another node, or raise --timeout");
        admission.recv_timeout(timeout).map_err(|_| Failure::Declined(late))??;
        Ok(Collection { events, deadline })
    }
}

impl Iterator for Collection {
    type Item = Event;

    fn next(&mut self) -> Option<Event> {
        self.events.recv_timeout(self.deadline.checked_duration_since(Instant::now())?).ok()
    }
}

/// Connects, and checks the user's rights. The console asks controllers with its node's login, so
/// there the node must have confirmed them.
fn enter(addresses: &str) -> Result<Connection, Failure> {
    let mut source = first_to_respond(addresses)?;
    source.set_timeout(PATIENCE)?;
    match contents::part(&mut source, Part::Version) {
        Err(failure)
            if failure.has_code(ClusterAuthorizationFailed)
                || source.is_broken()
                || embedded::current().is_some() =>
        {
            Err(failure)
        }
        _ => Ok(source),
    }
}

fn open(address: &str) -> Result<Connection, Failure> {
    let mut node = open_within(address, CONNECT)?;
    node.set_timeout(PATIENCE)?;
    Ok(node)
}

struct Collector(SyncSender<Event>);

impl Collector {
    /// Returns whether anybody still waits for events.
    fn tell(&self, event: Event) -> bool {
        self.0.send(event).is_ok()
    }

    fn file(&self, path: &str, content: Result<Vec<u8>, String>) -> bool {
        self.tell(Event::File(path.to_owned(), content))
    }

    fn cluster(&self, source: Connection, given: &str) {
        let paths = STATUS.into_iter().chain(OF_CLUSTER.map(|file| file.0)).chain([NODES]);
        self.tell(Event::Expected(paths.map(str::to_owned).collect()));
        let (address, is_broker) = (source.address().to_owned(), nodes::is_broker(&source));
        let source = Mutex::new(source);
        let members = || self.members(&mut lock(&source), given);
        let status = || self.status(&address);
        let others = || {
            in_parallel(&OF_CLUSTER, |(path, needs_broker, ask)| {
                if *needs_broker && !is_broker {
                    return self.file(path, Err(NO_BROKER.to_owned()));
                }
                let content = open(&address).and_then(|mut node| ask(&mut node));
                self.file(path, content.map_err(|failure| symptom(&failure)))
            });
        };
        let jobs: [&(dyn Fn() + Sync); 3] = [&members, &status, &others];
        in_parallel(&jobs, |job| job());
    }

    fn status(&self, address: &str) {
        let page = open(address).and_then(Survey::take).map(|survey| status::page(&survey));
        let page = page.map_err(|failure| symptom(&failure));
        let text = page.as_ref().map(|page| format!("{page}\n").into_bytes());
        for (path, content) in STATUS.into_iter().zip([text, page.as_ref().map(contents::json)]) {
            self.file(path, content.map(|content| without_logins(&content)).map_err(String::clone));
        }
    }

    fn members(&self, source: &mut Connection, given: &str) {
        let members = match Members::find(source, given) {
            Ok(members) => members,
            Err(failure) => {
                self.file(NODES, Err(symptom(&failure)));
                return;
            }
        };
        let paths = members.nodes.iter().flat_map(|node| OF_NODE.map(|file| node.path(file.0)));
        self.tell(Event::Expected(paths.collect()));
        self.tell(Event::Members(members.clone()));
        let waiting = Mutex::new(members.nodes.iter());
        let next = || lock(&waiting).next();
        in_parallel(&vec![(); members.nodes.len().min(AT_ONCE)], |()| {
            while next().is_some_and(|node| self.node(node, members.cluster_id.as_deref())) {}
        });
    }

    /// Returns whether anybody still waits for events.
    fn node(&self, member: &Member, cluster_id: Option<&str>) -> bool {
        let mut link = Link { member, cluster_id, failures: Vec::new(), connection: None };
        OF_NODE.into_iter().all(|(file, source)| self.file(&member.path(file), link.ask(source)))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn without_logins(text: &[u8]) -> Vec<u8> {
    redact::file(&String::from_utf8_lossy(text)).into()
}

/// The connection to a node. An address that fails is given up for the next one.
struct Link<'a> {
    member: &'a Member,
    cluster_id: Option<&'a str>,
    /// One for each address that is given up.
    failures: Vec<String>,
    connection: Option<Connection>,
}

impl Link<'_> {
    fn ask(&mut self, source: Source) -> Result<Vec<u8>, String> {
        while let Some(address) = self.member.addresses.get(self.failures.len()) {
            let failure = match self.connection.take().map_or_else(|| self.connect(address), Ok) {
                Err(failure) => failure,
                Ok(mut node) => match file(&mut node, self.member, source) {
                    Err(failure) if node.is_broken() => failure,
                    content => {
                        self.connection = Some(node);
                        return content.map_err(|failure| symptom(&failure));
                    }
                },
            };
            self.failures.push(symptom(&failure));
        }
        Err(self.failures.join("; "))
    }

    /// From here an address such as `localhost:9093` may lead to another cluster, and that of a
    /// fenced broker to another node.
    fn connect(&self, address: &str) -> Result<Connection, Failure> {
        let mut node = open(address)?;
        let cluster = match nodes::is_broker(&node) {
            true => Some(describe_brokers(&mut node)?.cluster_id.into()),
            false => View::take(&mut node)?.cluster_id,
        };
        let foreign = |owner| Err(Failure::Declined(format!("{address} belongs to {owner}")));
        if let Some((found, expected)) = cluster.as_deref().zip(self.cluster_id)
            && found != expected
        {
            return foreign(format!("cluster {found}"));
        }
        let version = match contents::part(&mut node, Part::Version) {
            Err(failure) if node.is_broken() => return Err(failure),
            version => version.ok().flatten().and_then(|json| Version::parse(&json)),
        };
        match version.zip(self.member.id) {
            Some((found, id)) if found.node != id => foreign(format!("node {}", found.node)),
            _ => Ok(node),
        }
    }
}

fn file(node: &mut Connection, member: &Member, source: Source) -> Result<Vec<u8>, Failure> {
    let lacking = |why: &str| Failure::Declined(why.to_owned());
    match source {
        Source::Apis => contents::apis(node),
        Source::Settings => {
            let id = member.id.ok_or_else(|| lacking("the node's id is unknown"))?;
            contents::settings(node, Some(id))
        }
        Source::Report(part) => {
            Ok(without_logins(&contents::part(node, part)?.ok_or_else(|| lacking(NO_REPORT))?))
        }
    }
}
