//! Keeps a leader ready to hand over when no other node can connect to the leader.
//!
//! With an authorizer, a new connection is usable only after the peer has connected back. A
//! transfer cannot use the connections of heartbeats and appends, so it needs an idle one.

use std::sync::Arc;

use futures_util::future::join_all;
use openraft::AsyncRuntime;

use super::changes::live_followers;
use super::shared::{Shared, millis};
use crate::platform::{Platform, within};

/// Uses a connection to each follower often enough that the platform keeps the connection.
pub(super) async fn keep_alive<P: Platform>(shared: Arc<Shared<P>>, interval_ms: u64) {
    loop {
        P::Runtime::sleep(millis(interval_ms)).await;
        if let Ok(_alone) = shared.spare_connections.try_write()
            && shared.leading_term().is_some()
        {
            let followers = live_followers(&shared).into_iter();
            let addresses = Vec::from_iter(followers.filter_map(|id| shared.address_of(id)));
            let requests = join_all(addresses.iter().map(|address| shared.ask(address)));
            // A silent follower must not let the other connections expire.
            within::<P::Runtime, _>(millis(interval_ms), requests).await;
        }
    }
}
