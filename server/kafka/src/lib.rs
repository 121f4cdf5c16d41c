//! Answers Kafka's requests: a session per connection, and a file per API, which turns requests
//! into engine requests and engine replies into responses.
//!
//! ```text
//! frame → authenticator → header → API and version known → decode → validate → engine → response
//! ```
//!
//! A connection's next Produce is begun once the engine has the batches of the one before. Every
//! other request is begun when all those before it are answered.

mod acting;
mod activity;
mod admission;
mod api;
mod authentication;
mod authorization;
mod auto_creation;
mod autopilot;
mod broker;
mod call;
mod certificates;
mod change_batch;
mod change_query;
mod change_upkeep;
mod changes;
mod client;
mod client_list;
mod cluster_view;
mod config_changes;
mod config_resource;
pub mod controller;
mod cost;
mod creations;
mod credentials;
mod dead_letter_topics;
mod deleted_records;
mod fetch;
mod fetch_context;
mod fetch_sessions;
mod findings;
mod forwarding;
mod grants;
mod group_descriptions;
mod groups;
mod high_watermarks;
mod internal_topics;
mod leadership;
mod limits;
mod live_config;
mod logger_configs;
mod lost_ends;
mod mirror_query;
mod mirror_rules;
mod mirrored;
mod node_report;
mod offset_changes;
mod offsets;
mod payer;
mod peer_versions;
mod peers;
mod portions;
mod produce;
mod protection;
mod quotas;
mod remedy;
mod replica_id;
mod response;
mod restore;
mod schedule_rules;
mod schema_index;
mod security_changes;
mod security_upkeep;
mod session;
mod share;
mod share_groups;
mod share_sessions;
mod share_state;
mod streaks;
mod streams;
mod telemetry;
mod tiering_commands;
mod tiering_rules;
mod topic_creation;
mod topics;
mod transactions;
mod translate;
mod usage;
mod verification;

use std::sync::Arc;

use corelog_drive::{Ready, RunError, Settings, ShardHandle, Stop};
use corelog_security::endpoint::NodeSecurity;

use crate::session::Shared;
use corelog_config::broker::Config;
use corelog_metrics::monitor::Monitor;

pub use acting::{Actor, LocalListener};
pub use authorization::{RESTORE_CLIENT_ID, record_service_changes};
pub use authorization::{audit_http_denial, audit_service_check, audit_service_denial};
pub use certificates::{RestoreCertificates, TlsListener};
pub use credentials::ImageCredentials;
pub use groups::OFFSETS_TOPIC;
pub use offset_changes::restored_offsets;
pub use peers::blocking::{BlockingLink, fetch_metadata};
pub use produce::conditional::SCHEMAS_TOPIC;
pub use quotas::registry::RegistryQuotas;
pub use schema_index::{CatchUp, SchemaIndex, SchemaLookup, Subjects};
pub use session::{BrokerService, LogNotice};

/// Makes the broker of one shard, on that shard's thread.
pub type ServiceFactory = Arc<dyn Fn(ShardHandle) -> BrokerService + Send + Sync>;

/// Runs the broker until it is stopped. Not generic, so that the driver and the handlers are
/// compiled in this crate and not in the caller's.
///
/// # Errors
/// Those of [`corelog_drive::run`].
pub fn run(
    settings: Settings,
    stop: Stop,
    ready: &dyn Fn(&Ready),
    service: ServiceFactory,
) -> Result<(), RunError> {
    corelog_drive::run(settings, stop, ready, move |shard| service(shard))
}

/// Makes the broker of each shard. Notices of the core are logged by `log`. A node with TLS has
/// `restore`.
pub fn service(
    config: Arc<Config>,
    monitor: Arc<Monitor>,
    log: LogNotice,
    schemas: Arc<dyn SchemaIndex>,
    security: Arc<NodeSecurity>,
    restore: Option<RestoreCertificates>,
) -> ServiceFactory {
    assert_eq!(security.listeners.len(), config.listeners.len(), "each listener has its security");
    let shared = Shared::new(security, restore);
    Arc::new(move |shard| {
        BrokerService::new(config.clone(), shared.clone(), shard, monitor.clone(), log, &schemas)
    })
}
