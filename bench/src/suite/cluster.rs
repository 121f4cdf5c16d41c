//! Inspects the cluster before the suite: its brokers and their free space.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::time::Duration;

use corelog_client::{ClientError, Connection};
use corelog_measure::address::Address;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;
use corelog_wire::messages::metadata::MetadataRequest;
use serde::Serialize;

use super::{MIN_BYTES, Options};
use crate::client;

const TIMEOUT: Duration = Duration::from_secs(10);
const REPLICATION_FACTOR: usize = 3;
/// By default the suite writes this fraction of the smallest free space, up to `MOST_BYTES`.
const FREE_DIVISOR: u64 = 10;
const MOST_BYTES: u64 = 100 << 30;
/// The default if a broker does not report its free space.
const UNKNOWN_BYTES: u64 = 2 << 30;

/// Why the suite cannot start or go on.
#[allow(missing_docs, reason = "each variant has its message")]
#[derive(Debug, thiserror::Error)]
pub enum SuiteError {
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error("{0} lists no brokers; is the cluster still starting?")]
    NoBrokers(String),
    #[error("replication factor {asked} needs as many brokers, and the cluster has {brokers}")]
    TooFewBrokers { asked: i16, brokers: usize },
    #[error(
        "a broker's data directory has only {} MiB free, too little to write {} MiB; {remedy}",
        .free >> 20, .bytes >> 20
    )]
    NoSpace { free: u64, bytes: u64, remedy: &'static str },
    #[error("{0}; the benchmark needs permission to create and delete topics")]
    Denied(String),
    #[error("{0}")]
    Refused(String),
    #[error("topic `{topic}` is left in the cluster, since it cannot be deleted: {why}")]
    Leftover { topic: String, why: Box<SuiteError> },
    #[error("signals cannot be handled: {0}")]
    Signals(io::Error),
}

/// The cluster, and the choices made for it.
#[derive(Clone, Debug, Serialize)]
pub struct Setup {
    /// The address that responded.
    pub bootstrap: String,
    /// `None` from brokers that have no cluster id.
    pub cluster_id: Option<String>,
    /// The number of live brokers.
    pub brokers: usize,
    /// Of the suite's topics.
    pub replication_factor: i16,
    /// The most bytes of batches that are produced, and so the most that one broker stores.
    pub max_bytes: u64,
    /// The start of the name of each of the suite's topics.
    pub topic_prefix: String,
}

/// Returns the setup, the address that responded, and all brokers, with the controller first.
pub(super) fn inspect(options: &Options) -> Result<(Setup, Address, Vec<Address>), SuiteError> {
    let mut connection = open_any(&options.bootstrap)?;
    let bootstrap = connection.address().to_owned();
    let address = bootstrap.parse().map_err(|_| ClientError::NotAnAddress(bootstrap.clone()))?;
    let request = MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
    let mut metadata = connection.call(&request)?;
    if metadata.brokers.is_empty() {
        return Err(SuiteError::NoBrokers(bootstrap));
    }
    metadata.brokers.sort_by_key(|broker| broker.node_id != metadata.controller_id);
    let (mut brokers, mut free) = (Vec::new(), Vec::new());
    for broker in &metadata.brokers {
        let port = u16::try_from(broker.port).unwrap_or(0);
        let advertised = Address { host: broker.host.to_string(), port };
        let mut connection = open(&advertised.to_string()).map_err(|error| {
            let (node, address) = (broker.node_id, advertised.to_string());
            ClientError::Advertised { node, address, error: Box::new(error) }
        })?;
        free.push(free_bytes(&mut connection));
        brokers.push(advertised);
    }
    // The keys of a `RandomState` come from the kernel.
    let id = RandomState::new().hash_one(std::process::id()) >> 16;
    let setup = Setup {
        bootstrap,
        cluster_id: metadata.cluster_id.map(|id| id.to_string()),
        brokers: brokers.len(),
        replication_factor: replication_factor(options.replication_factor, brokers.len())?,
        max_bytes: max_bytes(options.max_bytes, &free)?,
        topic_prefix: format!("corelog-bench-{id:012x}"),
    };
    Ok((setup, address, brokers))
}

pub(super) fn open(address: &str) -> Result<Connection, ClientError> {
    Connection::open(address, client::options(TIMEOUT))
}

fn open_any(addresses: &str) -> Result<Connection, ClientError> {
    let mut opened = Err(ClientError::NotAnAddress(addresses.to_owned()));
    for address in addresses.split(',') {
        opened = opened.or_else(|error| match error {
            ClientError::Authentication { .. } => Err(error),
            _ => open(address.trim()),
        });
    }
    opened
}

/// The free space of the broker's fullest directory. `None` if it is too old to say, or refuses.
fn free_bytes(connection: &mut Connection) -> Option<u64> {
    let request = DescribeLogDirsRequest { topics: Some(Vec::new()), ..Default::default() };
    let directories = connection.call(&request).ok()?.results.into_iter();
    let online = directories.filter(|directory| directory.error_code == ErrorCode::None);
    online.filter_map(|directory| u64::try_from(directory.usable_bytes).ok()).min()
}

fn replication_factor(asked: Option<i16>, brokers: usize) -> Result<i16, SuiteError> {
    match asked {
        Some(asked) if usize::from(asked.unsigned_abs()) > brokers => {
            Err(SuiteError::TooFewBrokers { asked, brokers })
        }
        _ => Ok(asked.unwrap_or(brokers.min(REPLICATION_FACTOR) as i16)),
    }
}

/// `free` has an entry for each broker.
fn max_bytes(asked: Option<u64>, free: &[Option<u64>]) -> Result<u64, SuiteError> {
    let least = free.iter().flatten().copied().min().unwrap_or(u64::MAX);
    let most = if free.contains(&None) { UNKNOWN_BYTES } else { MOST_BYTES };
    let (bytes, allowed, remedy) = match asked {
        Some(bytes) => (bytes, least / 2, "--max-bytes may be half of the free space"),
        None => {
            let allowed = least / FREE_DIVISOR;
            (allowed.clamp(MIN_BYTES, most), allowed, "free some space")
        }
    };
    if bytes > allowed {
        Err(SuiteError::NoSpace { free: least, bytes, remedy })
    } else {
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    #[test]
    fn the_replication_factor_fits_the_cluster() {
        for (asked, brokers, expected) in [
            (None, 1, Some(1)),
            (None, 2, Some(2)),
            (None, 9, Some(3)),
            (Some(5), 5, Some(5)),
            (Some(2), 1, None),
        ] {
            assert_eq!(replication_factor(asked, brokers).ok(), expected, "{asked:?} {brokers}");
        }
    }

    #[test]
    fn the_fullest_broker_limits_the_bytes() {
        for (asked, free, expected) in [
            (None, &[Some(500 * GIB), Some(50 * GIB)][..], Some(5 * GIB)),
            (None, &[Some(5000 * GIB)], Some(MOST_BYTES)),
            (None, &[Some(500 * GIB), None], Some(UNKNOWN_BYTES)),
            (None, &[Some(10 * GIB), None], Some(GIB)),
            (None, &[Some(MIN_BYTES)], None),
            (Some(25 * GIB), &[Some(50 * GIB)], Some(25 * GIB)),
            (Some(26 * GIB), &[Some(50 * GIB)], None),
            (Some(500 * GIB), &[None], Some(500 * GIB)),
        ] {
            assert_eq!(max_bytes(asked, free).ok(), expected, "{asked:?} {free:?}");
        }
    }
}
