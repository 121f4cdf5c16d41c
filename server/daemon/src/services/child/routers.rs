//! The router of each service.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use corelog_client::nonblocking::{Connector, Identity, Pool};
use corelog_config::services::{CONSOLE, REGISTRY, REST};
use corelog_console::{Commands, Dialers, Host, SsoSettings};
use corelog_metrics::version::{VERSION, commit};
use corelog_registry::{Defaults, Registry, Room};
use corelog_security::endpoint::EndpointSettings;
use futures_util::future::BoxFuture;

use super::link::Link;
use super::process::DataLimit;
use super::rights::BrokerRights;
use crate::services::messages::{Api, OidcSetup, Setup};

/// What only the console needs.
pub(super) struct ConsoleParts {
    pub(super) commands: Arc<dyn Commands>,
    pub(super) dialers: Arc<dyn Dialers>,
    pub(super) data_limit: DataLimit,
}

/// What the services share.
pub(super) struct Routers<'a> {
    setup: &'a Setup,
    pool: Arc<Pool>,
    registry: Arc<Registry>,
    link: Arc<Link>,
    console: ConsoleParts,
    /// Present if the proxy is on.
    leave_groups: Cell<Option<BoxFuture<'static, ()>>>,
}

impl Routers<'_> {
    pub(super) fn new(
        setup: &Setup,
        connector: Arc<dyn Connector>,
        link: Arc<Link>,
        console: ConsoleParts,
    ) -> Routers<'_> {
        let pool = Pool::new(connector);
        let own = &setup.registry;
        let defaults = Defaults::new(&own.level, own.validates_fields, own.validates_new_schemas);
        let settings = corelog_registry::Settings {
            group: setup.registry_group.clone(),
            defaults: defaults.expect("the broker has checked the level"),
            room: Room::new(setup.memory_bytes, setup.heap_bytes),
            is_mode_mutable: own.is_mode_mutable,
            has_legacy_responses: own.has_legacy_responses,
            replication_factor: setup.replication_factor,
            min_insync_replicas: None,
            version: VERSION,
            commit: commit().unwrap_or("unknown"),
        };
        let rights =
            BrokerRights::new(Api::SchemaRegistry, link.clone(), setup.super_users.clone());
        let registry =
            Registry::new(pool.client(Identity::Node), Arc::new(rights), link.clone(), settings);
        Routers { setup, pool, registry, link, console, leave_groups: Cell::default() }
    }

    /// The proxy's consumer instances commit and leave their groups.
    pub(super) async fn leave_groups(&self) {
        if let Some(leaving) = self.leave_groups.take() {
            leaving.await;
        }
    }

    /// The router of the service with this name, and the name again.
    pub(super) fn of(&self, service: &str) -> (&'static str, Router) {
        let (Setup { node_id, advertised_url, .. }, registry) = (self.setup, self.registry.clone());
        match service {
            _ if service == REGISTRY.name => (REGISTRY.name, corelog_registry::router(registry)),
            _ if service == REST.name => {
                let (node_id, advertised_url) = (*node_id, advertised_url.clone());
                let settings = corelog_rest::Settings { advertised_url, node_id };
                let users = self.setup.super_users.clone();
                let rights = Arc::new(BrokerRights::new(Api::RestProxy, self.link.clone(), users));
                let (router, leave) =
                    corelog_rest::router(self.pool.clone(), registry, rights, settings);
                self.leave_groups.set(Some(leave));
                (REST.name, router)
            }
            _ if service == CONSOLE.name => (CONSOLE.name, self.console()),
            _ => unreachable!("the service {service} has no router"),
        }
    }

    fn console(&self) -> Router {
        let (Setup { node_id, super_users, console: own, .. }, parts) = (self.setup, &self.console);
        let cluster = |(name, urls): &(String, String)| (name.clone(), urls.as_str().into());
        let settings = corelog_console::Settings {
            node_id: *node_id,
            version: VERSION,
            bootstrap: own.bootstrap.clone(),
            registry_url: own.registry_url.clone(),
            is_read_only: own.is_read_only,
            may_export: own.may_export,
            session_idle: Duration::from_millis(own.session_idle_ms),
            session_lifetime: Duration::from_millis(own.session_lifetime_ms),
            sso: own.oidc.as_ref().map(sso),
            connect_clusters: own.connect_clusters.iter().map(cluster).collect(),
        };
        let limit = parts.data_limit;
        let host = Host {
            commands: parts.commands.clone(),
            dialers: parts.dialers.clone(),
            registry: corelog_registry::router(self.registry.clone()),
            rights: Arc::new(BrokerRights::new(
                Api::Console,
                self.link.clone(),
                super_users.clone(),
            )),
            // If the limit cannot grow, a command's thread fails to start, which is reported.
            report_stacks: Box::new(move |bytes| _ = limit.apply(bytes)),
        };
        corelog_console::router(settings, host)
    }
}

fn sso(setup: &OidcSetup) -> SsoSettings {
    SsoSettings {
        issuer: setup.issuer.clone(),
        client_id: setup.client_id.clone(),
        client_secret: setup.client_secret.as_str().into(),
        scopes: setup.scopes.clone(),
        listener: EndpointSettings {
            listener: setup.listener.clone(),
            properties: setup.properties.clone().into_iter().collect(),
            ..EndpointSettings::default()
        },
    }
}
