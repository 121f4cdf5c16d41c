//! A single node's background work for security. In a cluster the controller does it.

use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;

use corelog_core::id::ShardId;
use corelog_core::io::request::{Reply, Request};
use corelog_core::metadata::security::{SecurityCommand, SecurityOutcome};
use corelog_core::metadata::{Command, Outcome};

use crate::broker::Broker;

/// Does this work until the shard's other background task ends.
pub(crate) async fn beside(broker: Rc<Broker>, other: impl Future<Output = ()>) {
    let mut upkeep = pin!(async {
        run(broker).await;
        std::future::pending::<()>().await;
    });
    let mut other = pin!(other);
    poll_fn(|context| {
        _ = upkeep.as_mut().poll(context);
        other.as_mut().poll(context)
    })
    .await;
}

/// Stores the secret for the salts of unknown SCRAM users, so that a restart keeps them.
async fn add_decoy_key(broker: &Broker) {
    let shard = &broker.shard;
    while broker.image().decoy_key().is_none() {
        let command = SecurityCommand::AddDecoyKey(shard.random().to_vec().into());
        match shard.submit(Request::Metadata(Command::Security(command))).await {
            Reply::Metadata(Ok(_)) => return,
            _ => shard.sleep_until(shard.instant().plus_ms(1_000)).await,
        }
    }
}

/// Adds the decoy key, and then removes expired tokens periodically.
async fn run(broker: Rc<Broker>) {
    let (shard, security) = (&broker.shard, &broker.config.security);
    if broker.is_clustered() || shard.shard() != ShardId(0) {
        return;
    }
    if security.listeners.iter().any(|listener| listener.protocol.uses_sasl()) {
        add_decoy_key(&broker).await;
    }
    let Some(tokens) = &security.tokens else { return };
    loop {
        shard.sleep_until(shard.instant().plus_ms(tokens.check_interval_ms.max(1))).await;
        while broker.image().token_count() > 0 {
            let command = Command::Security(SecurityCommand::RemoveExpiredTokens(shard.now().wall));
            match shard.submit(Request::Metadata(command)).await {
                Reply::Metadata(Ok(Outcome::Security(Ok(SecurityOutcome::TokensRemoved(
                    count,
                )))))
                    if count > 0 =>
                {
                    tracing::info!(count, "removed expired delegation tokens");
                }
                _ => break,
            }
        }
    }
}
