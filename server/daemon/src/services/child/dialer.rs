//! Opens the blocking connections of the console's commands.
//!
//! A connection to a broker acts for the caller. A controller cannot act for anyone, so it gets the
//! node's login, for requests that only read, and for a caller who may read the same from a broker.

use std::fmt;
use std::net::{Shutdown, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use corelog_client::blocking::{Dialer, THIS_NODE};
use corelog_client::nonblocking::Caller;
use corelog_client::{ClientError, Connection, Options};
use corelog_console::Dialers;
use corelog_core::acl::Operation;
use corelog_wire::api::ApiKey;
use corelog_wire::messages::describe_cluster::DescribeClusterRequest;

use super::connector::NodeConnector;
use super::directory::{Directory, Place};

const CLIENT_ID: &str = "corelog-console";
/// The largest response that a command reads.
const RESPONSE_BYTES: usize = 64 << 20;

/// The requests that a command may send to a controller, and the rights on the cluster for them.
const CONTROLLER_APIS: &[ApiKey] = &[
    ApiKey::ApiVersions,
    ApiKey::DescribeCluster,
    ApiKey::DescribeConfigs,
    ApiKey::DescribeQuorum,
];
const CONTROLLER_RIGHTS: [Operation; 2] = [Operation::Describe, Operation::DescribeConfigs];

#[derive(Clone)]
pub(super) struct NodeDialers {
    pub(super) connector: Arc<NodeConnector>,
    pub(super) directory: Arc<Directory>,
}

impl Dialers for NodeDialers {
    fn dialer(&self, caller: &Caller) -> Arc<dyn Dialer> {
        let sockets = Mutex::new(Some(Vec::new()));
        Arc::new(CallerDialer { node: self.clone(), caller: caller.clone(), sockets })
    }
}

/// `None` after a cancellation.
type Sockets = Option<Vec<Weak<TcpStream>>>;

struct CallerDialer {
    node: NodeDialers,
    caller: Caller,
    sockets: Mutex<Sockets>,
}

impl CallerDialer {
    fn sockets(&self) -> MutexGuard<'_, Sockets> {
        self.sockets.lock().expect("a panic ends the process")
    }

    fn open_here(&self, address: &str, options: Options) -> Result<Connection, ClientError> {
        Connection::over(self.node.connector.socket(Some(&self.caller))?, address, options)
    }

    fn open_broker(&self, address: &str, options: Options) -> Result<Connection, ClientError> {
        let (connector, caller) = (&self.node.connector, Some(&self.caller));
        let mut connection = Connection::open(address, connector.with_login(options))?;
        let response = connection.call(&connector.acting_request(caller, CLIENT_ID))?;
        connector.check_acting(address, caller, &response)?;
        Ok(connection)
    }

    fn open_controller(&self, address: &str, options: Options) -> Result<Connection, ClientError> {
        let request = DescribeClusterRequest {
            include_cluster_authorized_operations: true,
            ..DescribeClusterRequest::default()
        };
        let response = self.open_here(THIS_NODE, options.clone())?.call(&request)?;
        if !may_ask_controllers(response.cluster_authorized_operations) {
            let why = "asking a controller needs DESCRIBE and DESCRIBE_CONFIGS on the cluster";
            return Err(refused(address, why));
        }
        let mut connection = self.node.directory.open_controller(address, options)?;
        connection.restrict_to(CONTROLLER_APIS);
        Ok(connection)
    }
}

/// `operations` has a bit for each operation that the caller may perform on the cluster.
fn may_ask_controllers(operations: i32) -> bool {
    CONTROLLER_RIGHTS.iter().all(|right| operations & (1 << right.code()) != 0)
}

fn refused(address: &str, why: &str) -> ClientError {
    ClientError::Caller { address: address.to_owned(), why: why.to_owned() }
}

impl Dialer for CallerDialer {
    fn open(&self, address: &str, timeout: Duration) -> Result<Connection, ClientError> {
        let cancelled = || refused(address, "the command was cancelled");
        if self.sockets().is_none() {
            return Err(cancelled());
        }
        let options = Options { response_max: RESPONSE_BYTES, ..Options::new(CLIENT_ID, timeout) };
        let mut connection = match self.node.directory.find(address, &self.caller)? {
            Some(Place::Here(named)) => self.open_here(&named, options),
            Some(Place::Broker) => self.open_broker(address, options),
            Some(Place::Controller) => self.open_controller(address, options),
            None => Err(refused(address, "no node of this cluster has that address")),
        }?;
        let mut guard = self.sockets();
        let sockets = guard.as_mut().ok_or_else(cancelled)?;
        sockets.retain(|socket| socket.strong_count() > 0);
        sockets.push(connection.socket());
        Ok(connection)
    }

    fn cancel(&self) {
        let sockets = self.sockets().take().unwrap_or_default();
        for socket in sockets.iter().filter_map(Weak::upgrade) {
            // Its peer may have closed the socket already.
            _ = socket.shutdown(Shutdown::Both);
        }
    }
}

impl fmt::Debug for CallerDialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CallerDialer").field("caller", &self.caller).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn controllers_need_both_rights() {
        let (describe, configs, omitted) = (1 << 8, 1 << 10, i32::MIN);
        for (operations, expected) in
            [(describe | configs, true), (describe, false), (configs, false), (omitted, false)]
        {
            assert_eq!(may_ask_controllers(operations), expected, "{operations:#x}");
        }
    }
}
