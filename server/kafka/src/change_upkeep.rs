//! The background work for the list of changes: a broker sends the controller the changes that are
//! no metadata, and a single node removes the old ones.

use std::future::pending;
use std::rc::Rc;

use corelog_core::id::ShardId;
use corelog_core::io::request::{AppendError, MetadataError, Reply, Request};
use corelog_core::metadata::changes::{self, EXPIRY_INTERVAL_MS, Page};
use corelog_core::metadata::tiering::TieringCommand;
use corelog_core::metadata::{Command, Outcome};
use corelog_core::settings::cluster::records_changes;
use futures_lite::future::or;

use crate::broker::Broker;

/// Milliseconds before pages are sent again.
const RETRY_MS: u64 = 1_000;

/// Never ends.
pub(crate) async fn run(broker: Rc<Broker>) {
    if broker.shard.shard() != ShardId(0) {
        return pending().await;
    }
    or(deliver(&broker), expire(&broker)).await;
}

async fn deliver(broker: &Broker) {
    let shard = &broker.shard;
    loop {
        let delivery = broker.monitor.outbox.take().await;
        while records_changes(&broker.image()) && !send(broker, delivery.pages.clone()).await {
            shard.sleep_until(shard.instant().plus_ms(RETRY_MS)).await;
        }
        if delivery.dropped > 0 {
            tracing::warn!(
                requests = delivery.dropped,
                "the list of changes lacks those of some requests, since too many were waiting for \
                 the controller"
            );
        }
    }
}

/// Returns whether the controller has given its last word. It adds no page twice.
async fn send(broker: &Broker, pages: Vec<Page>) -> bool {
    let command = Command::Tiering(TieringCommand::RecordChanges(pages));
    match broker.shard.submit(Request::Metadata(command)).await {
        Reply::Metadata(Ok(Outcome::Tiering(Ok(())))) => true,
        Reply::Metadata(Err(MetadataError::Unwritten(error))) => {
            matches!(error, AppendError::TooLarge { .. })
        }
        _ => {
            tracing::info!(
                "the active controller has refused changes for the list of changes; upgrade it, if \
                 it runs an earlier release"
            );
            true
        }
    }
}

async fn expire(broker: &Broker) {
    if broker.is_clustered() {
        return pending().await;
    }
    let shard = &broker.shard;
    let mut clock = None;
    loop {
        shard.sleep_until(shard.instant().plus_ms(EXPIRY_INTERVAL_MS)).await;
        let clock = clock.get_or_insert_with(|| changes::clock(&broker.image(), shard.instant()));
        let command = Command::ExpireChanges(clock.at(shard.now()).steady);
        while let Reply::Metadata(Ok(Outcome::Expired(true))) =
            shard.submit(Request::Metadata(command.clone())).await
        {}
    }
}
