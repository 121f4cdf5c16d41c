//! `deletion.protection`: who checks what.
//!
//! The metadata refuse the deletion of a topic that sets the config. Only a broker knows the other
//! two things that matter: its defaults, and whether `_schemas` holds schemas. So a broker checks
//! those before it forwards a request, and a controller assumes the worst unless a broker has.
//!
//! - [`configs`]: changes of the configs of topics and brokers
//! - [`deletion`]: the deletion of `_schemas`

pub(crate) mod configs;
pub(crate) mod deletion;

use std::sync::Arc;

use corelog_config::broker::Config;
use corelog_core::metadata::{Image, Topic, protection};
use corelog_core::settings::cluster::{HISTORY_LEVEL, has_corelog_controllers, supports};

use crate::broker::Broker;

/// How often a request asks whether `_schemas` holds schemas, and how long it waits each time. The
/// index gives up after a few seconds of failures, until it is asked again.
const ATTEMPTS: usize = 3;
const WAIT_MS: u64 = 5_000;

/// `_schemas`, if its schemas protect it. They do not under Apache's controllers, which lack the
/// config, so that nobody could ever lift the protection.
pub(crate) fn guarded_schemas<'a>(config: &Config, image: &'a Image) -> Option<&'a Arc<Topic>> {
    let can_lift = config.cluster.is_none() || has_corelog_controllers(image);
    protection::guarded_schemas(image).filter(|_| can_lift)
}

/// Whether a controller can rely on the checks of the broker that has forwarded a request.
fn is_checked(image: &Image, is_forwarded: bool) -> bool {
    is_forwarded && image.brokers().all(|broker| supports(&broker.features, HISTORY_LEVEL))
}

/// Whether `_schemas` holds a schema, or cannot be read.
async fn may_hold_schemas(broker: &Broker) -> bool {
    for _ in 0..ATTEMPTS {
        let deadline = broker.shard.instant().plus_ms(WAIT_MS);
        if broker.shard.until(deadline, broker.schemas.catch_up().done).await.is_some() {
            return !broker.schemas.is_empty();
        }
    }
    true
}

/// Whether clients must not delete records of this topic. A request looks for schemas only once,
/// and keeps the result in `holds_schemas`.
pub(crate) async fn keeps_records(
    broker: &Broker,
    name: &str,
    holds_schemas: &mut Option<bool>,
) -> bool {
    let image = broker.image();
    if guarded_schemas(&broker.config, &image).is_none_or(|schemas| *schemas.name != *name) {
        return image.topic(name).is_some_and(|topic| protection::is_protected(topic));
    }
    match *holds_schemas {
        Some(holds) => holds,
        None => *holds_schemas.insert(may_hold_schemas(broker).await),
    }
}
