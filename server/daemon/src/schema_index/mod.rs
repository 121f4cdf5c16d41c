//! The broker's own index of `_schemas`, for topics that validate schema ids. It needs neither the
//! services' process nor a replica of the topic.
//!
//! One thread keeps the index, and sleeps until a validated topic is produced to, or a request
//! would delete `_schemas`. From then on the thread reads in rounds: when a shard misses a schema,
//! and twice a second to see deletes.

mod follower;
mod shared;
mod source;

use std::sync::Arc;
use std::thread;

use corelog_config::broker::Config;
use corelog_kafka::SchemaIndex;
use corelog_metrics::monitor::Monitor;
use corelog_security::endpoint::ClientSecurity;

use self::shared::SharedIndex;
use self::source::Source;
use super::refusal::Refusal;

/// Starts the thread. `security` is the node's login at other brokers.
///
/// # Errors
/// No thread can be started.
pub(crate) fn start(
    config: &Arc<Config>,
    monitor: &Arc<Monitor>,
    security: &ClientSecurity,
) -> Result<Arc<dyn SchemaIndex>, Refusal> {
    let shared = Arc::new(SharedIndex::default());
    let started = Source::new(config.clone(), monitor.clone(), security).and_then(|source| {
        let shared = shared.clone();
        let run = move || follower::run(&shared, source);
        thread::Builder::new().name("corelog-schemas".to_owned()).spawn(run)
    });
    started.map_err(|error| {
        let remedy = "see what limits this process, such as its container";
        Refusal::new(format!("the thread of schema validation cannot start: {error}"), remedy)
    })?;
    let reported = shared.clone();
    monitor.add_findings(Arc::new(move |findings| {
        reported.finding().into_iter().for_each(|finding| findings.add(finding));
    }));
    Ok(shared)
}
