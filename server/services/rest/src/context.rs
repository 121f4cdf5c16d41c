//! Who acts, and through what.

use std::sync::Arc;

use corelog_client::nonblocking::{Caller, Client};
use corelog_registry::Registry;

/// The cluster and the registry, with one caller's rights.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) caller: Caller,
    pub(crate) client: Client,
    pub(crate) registry: Arc<Registry>,
}
