//! The router of each service.

use std::sync::Arc;

use axum::Router;
use corelog_client::nonblocking::{Connector, Identity, Pool};
use corelog_config::services::{REGISTRY, REST};
use corelog_http::service::Rights;
use corelog_metrics::version::{VERSION, commit};
use corelog_registry::Registry;

use crate::services::messages::Setup;

/// What the services share.
pub(super) struct Routers<'a> {
    setup: &'a Setup,
    pool: Arc<Pool>,
    registry: Arc<Registry>,
}

impl Routers<'_> {
    pub(super) fn new(
        setup: &Setup,
        connector: Arc<dyn Connector>,
        rights: Arc<dyn Rights>,
    ) -> Routers<'_> {
        let pool = Pool::new(connector);
        let settings = corelog_registry::Settings {
            group: setup.registry_group.clone(),
            replication_factor: setup.replication_factor,
            min_insync_replicas: None,
            version: VERSION,
            commit: commit().unwrap_or("unknown"),
        };
        let registry = Registry::new(pool.client(Identity::Node), rights, settings);
        Routers { setup, pool, registry }
    }

    /// The router of the service with this name, and the name again.
    pub(super) fn of(&self, service: &str) -> (&'static str, Router) {
        let (Setup { node_id, advertised_url, .. }, registry) = (self.setup, self.registry.clone());
        match service {
            _ if service == REGISTRY.name => (REGISTRY.name, corelog_registry::router(registry)),
            _ if service == REST.name => {
                let (node_id, advertised_url) = (*node_id, advertised_url.clone());
                let settings = corelog_rest::Settings { advertised_url, node_id };
                (REST.name, corelog_rest::router(self.pool.clone(), registry, settings))
            }
            _ => unreachable!("the service {service} has no router"),
        }
    }
}
