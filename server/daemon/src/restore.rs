//! Gives a restore this broker's store, metadata and connections.

use std::net::IpAddr;
use std::os::unix::net;
use std::sync::{Arc, Weak};
use std::time::Duration;

use corelog_client::nonblocking::{BoxFuture, Broker, Connection, Connector, Identity};
use corelog_client::{ClientError, Options};
use corelog_config::broker::Config;
use corelog_core::id::Timestamp;
use corelog_core::io::request::{Reply, Request};
use corelog_core::metadata::changes::Author;
use corelog_core::metadata::tiering::TieringCommand;
use corelog_core::metadata::{Command, Image, Outcome};
use corelog_core::mirror::CLIENT_ID;
use corelog_core::remote::store::{Operation, StoreResult};
use corelog_kafka::{
    Actor, LocalListener, RESTORE_CLIENT_ID, record_service_changes, restored_offsets,
};
use corelog_metrics::monitor::{Monitor, RestoreOrders};
use corelog_metrics::version::VERSION;
use corelog_restore::Jobs;
use corelog_restore::host::{Host, Moved, Node, Operator};
use corelog_security::clock::now_ms;
use corelog_security::endpoint::NodeSecurity;
use corelog_store::Store;
use corelog_wire::api::ApiKey;
use corelog_wire::messages::api_versions::ApiVersionsRequest;
use tokio::net::UnixStream;
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(30);

struct BrokerHost {
    config: Arc<Config>,
    /// The monitor owns this host.
    monitor: Weak<Monitor>,
    security: Arc<NodeSecurity>,
    store: Store,
    local: Arc<LocalListener>,
}

/// Lets the broker take orders.
pub(crate) fn enable(
    config: &Arc<Config>,
    monitor: &Arc<Monitor>,
    security: &Arc<NodeSecurity>,
    (store, local): (Store, Arc<LocalListener>),
) {
    let (config, security) = (config.clone(), security.clone());
    let host = BrokerHost { config, monitor: Arc::downgrade(monitor), security, store, local };
    let jobs = Jobs::new(Arc::new(host));
    let answer: RestoreOrders = Box::new(move |order, principal, host, allows| {
        let groups = principal.groups.principals().to_vec();
        jobs.answer(order, Operator { principal: principal.to_string(), groups, host }, allows)
    });
    assert!(monitor.restore.set(answer).is_ok(), "a process has one broker");
}

impl Host for BrokerHost {
    fn node(&self) -> Node {
        let (config, monitor) = (&self.config, self.monitor.upgrade());
        let identity = monitor.as_ref().and_then(|monitor| monitor.identity());
        Node {
            id: config.node_id,
            cluster_id: identity.map(|own| own.cluster_id.clone()).unwrap_or_default(),
            url: self.store.url().to_owned(),
            backup_interval_ms: config.remote.backup_interval_ms,
            keep_ms: config.remote.backup_keep_ms,
            internal_replicas: config.groups.topic.replication_factor.unsigned_abs(),
            memory_bytes: (config.memory.total / 4).clamp(16 << 20, 128 << 20) as u32,
            request_bytes: config.connections.request_max_bytes,
            policy: config.security.authorizer.clone(),
        }
    }

    fn spawn(&self, work: Box<dyn FnOnce() + Send>) {
        self.store.runtime().spawn_blocking(work);
    }

    fn now(&self) -> Timestamp {
        Timestamp(now_ms())
    }

    fn image(&self) -> BoxFuture<'_, Option<Arc<Image>>> {
        let monitor = self.monitor.upgrade().filter(|monitor| monitor.identity().is_some());
        Box::pin(async move { monitor?.image().await })
    }

    fn perform(&self, operation: Operation) -> BoxFuture<'_, StoreResult> {
        Box::pin(self.store.perform(operation))
    }

    fn command(&self, command: TieringCommand) -> BoxFuture<'_, Option<Result<(), String>>> {
        Box::pin(async move {
            let monitor = self.monitor.upgrade()?;
            let reply = monitor.request(0, Request::Metadata(Command::Tiering(command)));
            match timeout(TIMEOUT, reply).await.ok()?? {
                Reply::Metadata(Ok(Outcome::Tiering(decision))) => Some(decision),
                _ => None,
            }
        })
    }

    fn groups_client_id(&self) -> &'static str {
        RESTORE_CLIENT_ID
    }

    fn record(&self, Operator { principal, host, .. }: &Operator, moved: &Moved<'_>) {
        let change = restored_offsets((moved.group, moved.is_queue), moved.topic, &moved.offsets);
        let Some((monitor, change)) = self.monitor.upgrade().zip(change) else { return };
        let api =
            if moved.is_queue { ApiKey::AlterShareGroupOffsets } else { ApiKey::OffsetCommit };
        let author = Author {
            principal: principal.clone(),
            // ACLs have an IPv6 address in its long form.
            host: host.parse::<IpAddr>().map_or_else(|_| host.clone(), |it| it.to_string()),
            client_id: RESTORE_CLIENT_ID.to_owned(),
            api: api.name().to_owned(),
        };
        let has_authorizer = self.config.security.authorizer.is_some();
        record_service_changes(&monitor, has_authorizer, author, self.now(), vec![change]);
    }
}

impl BrokerHost {
    async fn connect_here(&self) -> Result<Connection, ClientError> {
        let id = self.config.node_id;
        let own = net::UnixStream::pair().and_then(|(own, brokers)| {
            own.set_nonblocking(true)?;
            brokers.set_nonblocking(true)?;
            self.local.accept(brokers.into(), Actor::Node(id));
            UnixStream::from_std(own)
        });
        let failed = |error| ClientError::Unreachable { address: format!("node {id}"), error };
        Connection::over(own.map_err(failed)?, Options::new(CLIENT_ID, TIMEOUT)).await
    }

    async fn connect_to(&self, broker: &Broker) -> Result<Connection, ClientError> {
        let options = Options::new(CLIENT_ID, TIMEOUT).secured(&self.security.to_brokers);
        let mut connection = Connection::open(&broker.address(), options).await?;
        let request = ApiVersionsRequest {
            client_software_name: CLIENT_ID.into(),
            client_software_version: VERSION.into(),
            acting_node_id: self.config.node_id,
            ..ApiVersionsRequest::default()
        };
        connection.call(&request).await?;
        Ok(connection)
    }
}

impl Connector for BrokerHost {
    fn connect<'a>(
        &'a self,
        broker: Option<&'a Broker>,
        identity: &'a Identity,
    ) -> BoxFuture<'a, Result<Connection, ClientError>> {
        assert_eq!(*identity, Identity::Node, "a restore acts for no caller");
        match broker.filter(|broker| broker.id != self.config.node_id) {
            Some(broker) => Box::pin(self.connect_to(broker)),
            None => Box::pin(self.connect_here()),
        }
    }
}
