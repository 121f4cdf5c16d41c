//! Requests to the coordinator of a group, or of a transactional id.

use corelog_wire::api::Request;
use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;

use super::cluster::Cluster;
use crate::connection::Connection;
use crate::failure::Fault;
use crate::lookup::{self, Key};

impl<E: Fault> Cluster<E> {
    /// Asks a group's coordinator, and retries while it moves or loads. `request` is given the
    /// version that both sides speak.
    pub fn ask_coordinator<R: Request, T>(
        &mut self,
        group: &str,
        request: impl Fn(i16) -> R,
        take: impl Fn(R::Response) -> Result<T, E>,
    ) -> Result<T, E> {
        self.retrying(|cluster| cluster.try_coordinator(group, &request, &take))
    }

    /// One attempt.
    pub fn try_coordinator<R: Request, T>(
        &mut self,
        group: &str,
        request: impl Fn(i16) -> R,
        take: impl Fn(R::Response) -> Result<T, E>,
    ) -> Result<T, E> {
        self.ask_coordinator_of(Key::Group(group), request, take)
    }

    /// As [`Cluster::ask_coordinator`], for a transactional id.
    pub fn ask_transaction_coordinator<R: Request, T>(
        &mut self,
        id: &str,
        request: impl Fn(i16) -> R,
        take: impl Fn(R::Response) -> Result<T, E>,
    ) -> Result<T, E> {
        self.retrying(|cluster| {
            cluster.ask_coordinator_of(Key::TransactionalId(id), &request, &take)
        })
    }

    /// The connection to a group's coordinator.
    pub fn group_coordinator(&mut self, group: &str) -> Result<&mut Connection, E> {
        let node = self.coordinator(Key::Group(group))?;
        Ok(self.broker(node)?)
    }

    fn ask_coordinator_of<R: Request, T>(
        &mut self,
        key: Key<'_>,
        request: impl Fn(i16) -> R,
        take: impl Fn(R::Response) -> Result<T, E>,
    ) -> Result<T, E> {
        let node = self.coordinator(key)?;
        let broker = self.broker(node)?;
        let version = broker.version::<R>()?;
        take(broker.call(&request(version))?)
    }

    fn coordinator(&mut self, key: Key<'_>) -> Result<i32, E> {
        let version = self.any()?.version::<FindCoordinatorRequest>()?;
        let response = self.any()?.call(&lookup::coordinator_request(key, version))?;
        let found = lookup::coordinator(key, response)?;
        self.learn(found.node_id, &found.host, found.port);
        Ok(found.node_id)
    }
}
