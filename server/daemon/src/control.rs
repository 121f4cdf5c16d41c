//! Opens the HTTP listener, before recovery, so that it can say that the broker is starting.

use std::sync::Arc;
use std::time::Duration;

use super::refusal::Refusal;
use super::remedy::listen_remedy;
use super::run_settings::any_address;
use corelog_config::broker::Config;
use corelog_config::origin::Origin;
use corelog_http::Access;
use corelog_kafka::{ImageCredentials, OFFSETS_TOPIC, audit_http_denial};
use corelog_metrics::collect::Collector;
use corelog_metrics::monitor::Monitor;
use corelog_security::endpoint::{ListenerSecurity, NodeSecurity};

/// Starts the control thread, unless the listener is off.
///
/// # Errors
/// An address that was asked for cannot be had. The default may be taken by another broker on this
/// machine, which is no reason not to start.
pub(super) fn start(
    config: &Config,
    monitor: Arc<Monitor>,
    security: &NodeSecurity,
) -> Result<(), Refusal> {
    let Some(mut address) = config.http_listener else { return Ok(()) };
    if address.is_ipv4() && address.ip().is_unspecified() {
        address.set_ip(any_address(config));
    }
    let kafka_listeners = security.listeners.clone();
    let access =
        Access { kafka_listeners, ..access(config, monitor.clone(), security.http.clone()) };
    let scheme = if security.http.tls.is_some() { "https" } else { "http" };
    let collector = collector(config, monitor, security, config.max_series);
    match corelog_http::serve(address, collector, access) {
        Ok(address) => tracing::info!("metrics and health are at {scheme}://{address}"),
        Err(error) => {
            let what = format!("metrics and health cannot be served on {address}: {error}");
            let remedy = listen_remedy(address, &error, "http.listener");
            let refusal = Refusal::new(what, format!("{remedy}; or set http.listener to off"));
            if config.settings().origin("http.listener") != Origin::Default {
                return Err(refusal);
            }
            tracing::warn!("{refusal}");
        }
    }
    Ok(())
}

/// A collector whose lists have at most so many entries.
pub(super) fn collector(
    config: &Config,
    monitor: Arc<Monitor>,
    security: &NodeSecurity,
    most: usize,
) -> Collector {
    let collector = Collector::new(monitor, OFFSETS_TOPIC, most);
    match &config.cluster {
        Some(cluster) => {
            collector.in_cluster(cluster.inter_broker_listener.clone(), &security.to_brokers)
        }
        None => collector,
    }
}

/// The logins and rights of an HTTP listener.
pub(super) fn access(config: &Config, monitor: Arc<Monitor>, security: ListenerSecurity) -> Access {
    Access {
        security,
        kafka_listeners: Vec::new(),
        policy: config.security.authorizer.clone(),
        monitor,
        credentials: |image| Box::new(ImageCredentials(image)),
        audit_denial: audit_http_denial,
        handshake_timeout: Duration::from_millis(config.security.authentication_timeout_ms),
        failure_delay: Duration::from_millis(config.security.failed_authentication_delay_ms),
    }
}
