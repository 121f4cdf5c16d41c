//! Opens the HTTP listener, before recovery, so that it can say that the broker is starting.

use std::sync::Arc;

use super::refusal::Refusal;
use super::remedy::listen_remedy;
use corelog_config::broker::Config;
use corelog_config::origin::Origin;
use corelog_kafka::OFFSETS_TOPIC;
use corelog_metrics::collect::Collector;
use corelog_metrics::monitor::Monitor;

/// Starts the control thread, unless the listener is off.
///
/// # Errors
/// An address that was asked for cannot be had. The default may be taken by another broker on this
/// machine, which is no reason not to start.
pub(super) fn start(config: &Config, monitor: Arc<Monitor>) -> Result<(), Refusal> {
    let Some(address) = config.http_listener else { return Ok(()) };
    let mut collector = Collector::new(monitor, OFFSETS_TOPIC, config.max_series);
    if let Some(cluster) = &config.cluster {
        collector = collector.in_cluster(cluster.inter_broker_listener.clone());
    }
    match corelog_http::serve(address, collector) {
        Ok(address) => tracing::info!("metrics and health are at http://{address}"),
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
