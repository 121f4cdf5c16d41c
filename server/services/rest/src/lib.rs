//! The REST proxy: Confluent's APIs v2 and v3, and reads without a consumer instance.
//!
//! Every request reaches the cluster and the registry as its caller.
//!
//! - `routes`: the table of routes, the router and the OpenAPI document
//! - `v2`, `v3`, `read`: the handlers; `call` is their request
//! - `produce`, `gather`, `decode`: records to and from JSON
//! - `consumer`: the consumer instances of v2
//! - `admin`: Kafka's administrative requests

mod admin;
mod call;
mod consumer;
mod context;
mod decode;
mod error;
mod gather;
mod json;
mod limits;
mod link;
mod media;
mod produce;
mod read;
mod routes;
mod time;
mod upload;
mod v2;
mod v3;
mod window;

use std::sync::{Arc, OnceLock};

use corelog_client::nonblocking::Pool;
use corelog_http_listener::Rights;
use corelog_registry::Registry;
use futures_util::future::BoxFuture;

/// The settings of the proxy.
#[derive(Clone, Debug)]
pub struct Settings {
    /// `rest.advertised.url`: how links and `base_uri` begin. Otherwise the `Host` header decides.
    pub advertised_url: Option<String>,
    /// The id of this node, for messages.
    pub node_id: i32,
}

/// The routes of the proxy. Each request must have the extensions `Caller` and `Scheme`.
///
/// Await the future after the last request: the consumer instances commit and leave their groups.
pub fn router(
    pool: Arc<Pool>,
    registry: Arc<Registry>,
    rights: Arc<dyn Rights>,
    settings: Settings,
) -> (axum::Router, BoxFuture<'static, ()>) {
    let consumers = consumer::Consumers::new(settings.node_id);
    let router = routes::router().with_state(Arc::new(call::Proxy {
        pool,
        registry,
        rights,
        advertised_url: settings.advertised_url,
        consumers: Arc::clone(&consumers),
        cluster_id: OnceLock::new(),
    }));
    (router, Box::pin(async move { consumers.delete_all().await }))
}
