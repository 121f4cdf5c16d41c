//! Replaces Apache Kafka's controllers with Corelog's, or the reverse (docs/migration.md).
//!
//! It runs once for each new controller. The founder gets the metadata; the others join it empty.
//! The old directories are fenced before the new one is written, and every step can be repeated.

mod checks;
mod source;
mod target;

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{TcpStream, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

pub use checks::{BrokerView, Check};
use checks::{Facts, Port};
use corelog_core::metadata::Image;
use corelog_core::metadata::image::Address;
use corelog_core::quorum::migration::Election;
use source::Source;
pub use target::Target;

use crate::controller;
use crate::refusal::Refusal;

const CONNECT: Duration = Duration::from_secs(2);

/// The migration of one controller. It holds the locks of Corelog's old directories.
#[derive(Debug)]
pub struct Migration {
    /// The new controller.
    pub target: Target,
    /// The node that gets the metadata.
    founder: i32,
    sources: Vec<Source>,
}

impl Migration {
    /// Reads the directories of old controllers, at least one, and changes nothing.
    ///
    /// # Errors
    /// One is unreadable, or they belong to several quorums.
    pub fn read(target: Target, founder: i32, from: &[PathBuf]) -> Result<Migration, Refusal> {
        let read = if target.is_corelog() { Source::of_apache } else { Source::of_corelog };
        let sources = from.iter().map(|path| read(path)).collect::<Result<Vec<_>, _>>()?;
        if let Some(other) = sources.iter().find(|one| !one.has_quorum_of(&sources[0])) {
            let (first, other) = (sources[0].path.display(), other.path.display());
            let fact = format!("{first} and {other} belong to different clusters or quorums");
            return Err(Refusal::new(fact, "correct --from"));
        }
        let migration = Migration { target, founder, sources };
        match migration.election().winner.voters.is_empty() {
            true => Err(Refusal::new(
                "the directories of --from have no metadata, or name no voters",
                "give the whole directory of a voter that has run",
            )),
            false => Ok(migration),
        }
    }

    /// The cluster's id.
    #[must_use]
    pub fn cluster_id(&self) -> &str {
        &self.sources[0].cluster_id
    }

    /// The metadata of the most advanced log.
    #[must_use]
    pub fn image(&self) -> &Image {
        self.election().winner.image.committed()
    }

    fn election(&self) -> Election<'_> {
        Election::among(self.sources.iter().map(|source| &source.log))
    }

    /// Tells a repeated run from one after which the old controllers have run again.
    fn stamp(&self) -> String {
        let (Target { node, endpoints, .. }, founder) = (&self.target, self.founder);
        let (term, index) = self.election().winner.last_entry;
        let listeners = Vec::from_iter(endpoints.iter().map(|(name, at)| format!("{name}://{at}")));
        format!(
            "cluster.id={}\nnode.id={node}\nlisteners={}\nfounder={founder}\nlast.entry={term}/{index}\n",
            self.cluster_id(),
            listeners.join(",")
        )
    }

    /// Whether an earlier run has completed, and the brokers follow the new quorum.
    #[must_use]
    pub fn is_in_effect(&self, brokers: &BTreeMap<i32, Result<BrokerView, String>>) -> bool {
        self.target.is_written(&self.stamp()) && checks::has_new_quorum(&self.election(), brokers)
    }

    /// Checks each precondition. The operator vouches for the `skipped` nodes.
    #[must_use]
    pub fn check(
        &self,
        brokers: &BTreeMap<i32, Result<BrokerView, String>>,
        skipped: &[i32],
    ) -> Vec<Check> {
        let voters = self.sources.iter().flat_map(|source| &source.log.voters);
        let addresses = voters.flat_map(|it| it.endpoints.iter().map(|(_, at)| (at, it.id.node.0)));
        let ports = thread::scope(|scope| {
            let probe = |(at, node)| scope.spawn(move || (node, Address::clone(at), port(at)));
            let probes = Vec::from_iter(BTreeMap::from_iter(addresses).into_iter().map(probe));
            probes.into_iter().map(|probe| probe.join().expect("a probe ends")).collect()
        });
        let facts = Facts {
            cluster_id: self.cluster_id(),
            election: self.election(),
            target: &self.target,
            founder: self.founder,
            directory: self.target.check_empty(&self.stamp()),
            brokers,
            ports,
            skipped,
        };
        facts.check()
    }

    /// Fences the old directories and writes the new one. All checks have passed.
    ///
    /// # Errors
    /// A directory cannot be written.
    pub fn commit(&self) -> Result<(), Vec<Refusal>> {
        let is_founder = self.target.node == self.founder;
        let seed = is_founder.then(|| self.election().seed(controller::now()));
        self.target.begin(&self.stamp())?;
        self.sources.iter().try_for_each(Source::fence)?;
        self.target.write(self.cluster_id(), seed)
    }
}

/// Only connects, so it also finds a controller that is paused or would refuse a login.
fn port(address: &Address) -> Port {
    let resolved = match (&*address.host, address.port).to_socket_addrs() {
        Ok(resolved) => resolved,
        Err(error) => return Port::Unreachable(error.to_string()),
    };
    let states = resolved.map(|socket| match TcpStream::connect_timeout(&socket, CONNECT) {
        Ok(_) => Port::Open,
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => Port::Closed,
        Err(error) => Port::Unreachable(error.to_string()),
    });
    states.min().unwrap_or_else(|| Port::Unreachable("its name has no address".to_owned()))
}

fn unwritable(path: &Path) -> impl Fn(io::Error) -> Refusal {
    move |error| {
        let fact = format!("{} cannot be written: {error}", path.display());
        Refusal::new(fact, "check its owner, permissions and free space, and run this again")
    }
}
