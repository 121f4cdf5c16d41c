//! Replaces Apache Kafka's controllers with Corelog's, or the reverse (docs/migration.md).
//!
//! It runs once for each new controller. The founder gets the metadata; the others join it empty.
//! Each run fences one old directory for one founder, which needs the fenced logs of a majority. So
//! neither the old quorum nor a second founder can have a majority. Every step can be repeated.

mod checks;
mod owner;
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
use corelog_config::parse_voter;
use corelog_core::metadata::Image;
use corelog_core::metadata::image::Address;
use corelog_core::quorum::migration::Election;
use rustix::fs::{Access, access};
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
    /// This machine's old directory, and then the copies of others.
    sources: Vec<Source>,
}

impl Migration {
    /// Reads an old controller's directory and the copies of others, and changes nothing.
    ///
    /// # Errors
    /// One is unreadable, a fence is wrong, or they belong to several quorums.
    pub fn read(
        target: Target,
        founder: i32,
        from: &Path,
        copies: &[PathBuf],
    ) -> Result<Migration, Refusal> {
        let read = if target.is_corelog() { Source::of_apache } else { Source::of_corelog };
        let paths = [from].into_iter().chain(copies.iter().map(PathBuf::as_path));
        let sources = paths.map(read).collect::<Result<Vec<_>, _>>()?;
        if let Some(other) = sources.iter().find(|one| !one.has_quorum_of(&sources[0])) {
            let (first, other) = (sources[0].path.display(), other.path.display());
            let fact = format!("{first} and {other} belong to different clusters or quorums");
            return Err(Refusal::new(fact, "correct --from or --copy"));
        }
        for (position, source) in sources.iter().enumerate() {
            check_not_a_broker(source)?;
            check_fence(source, founder, position > 0)?;
        }
        let migration = Migration { target, founder, sources };
        match migration.election().winner.voters.is_empty() {
            true => Err(Refusal::new(
                format!("{} has no metadata, or names no voters", from.display()),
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
            "cluster.id={}\nnode.id={node}\nlisteners={}\nfounder={founder}\n\
             last.entry={term}/{index}\n",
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
        // A static voter is reached at the listed address, whichever it registers.
        let listed = brokers.values().flatten().flat_map(|broker| &broker.controllers);
        let listed =
            Vec::from_iter(listed.filter_map(|(id, at)| parse_voter(&format!("{}@{at}", (*id)?))));
        let addresses = addresses.chain(listed.iter().map(|(node, at)| (at, node.0)));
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
            directory: self.check_directories(),
            is_written: self.target.is_written(&self.stamp()),
            brokers,
            ports,
            skipped,
        };
        facts.check()
    }

    /// Each as the user that will write it.
    fn check_directories(&self) -> Result<(), Refusal> {
        let (target, stamp) = (&self.target, self.stamp());
        owner::run_as_owner(&target.directory, || target.check_empty(&stamp))??;
        check_writable(&self.sources[0].fenced_path())
    }

    /// Fences the old directory and writes the new one. All checks have passed.
    ///
    /// # Errors
    /// A directory cannot be written.
    pub fn commit(&self) -> Result<(), Vec<Refusal>> {
        let is_founder = self.target.node == self.founder;
        let foundation = is_founder.then(|| self.election().foundation(controller::now()));
        let (target, stamp, cluster_id) = (&self.target, self.stamp(), self.cluster_id());
        owner::run_as_owner(&target.directory, || target.begin(&stamp))??;
        self.sources[0].fence(self.founder)?;
        owner::run_as_owner(&target.directory, || target.write(cluster_id, foundation))?
    }
}

/// A Java broker's directory has the same files as a controller's.
fn check_not_a_broker(Source { path, log, .. }: &Source) -> Result<(), Refusal> {
    let node = log.id.node;
    let is_voter = log.voters.iter().any(|voter| voter.id.node == node);
    match !is_voter && log.image.broker(node).is_some() {
        true => Err(Refusal::new(
            format!("{} is the directory of broker {}, which is no voter", path.display(), node.0),
            "give the old controller's directory",
        )),
        false => Ok(()),
    }
}

fn check_fence(source: &Source, founder: i32, is_copy: bool) -> Result<(), Refusal> {
    let path = source.path.display();
    match source.fenced_for {
        Some(other) if other != founder => Err(Refusal::new(
            format!("{path} is fenced for the founder {other}, not {founder}"),
            "give the same --founder on every node, or undo that migration (docs/migration.md)",
        )),
        None if is_copy => Err(Refusal::new(
            format!("{path} is a copy of a directory that was not fenced"),
            "run this command on that controller's machine first, and then copy it again",
        )),
        _ => Ok(()),
    }
}

/// A path, or the directory in which it would be created.
fn existing(path: &Path) -> &Path {
    path.ancestors().find(|path| path.exists()).unwrap_or(path)
}

fn check_writable(path: &Path) -> Result<(), Refusal> {
    let path = existing(path);
    access(path, Access::WRITE_OK).map_err(|errno| unwritable(path)(errno.into()))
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
