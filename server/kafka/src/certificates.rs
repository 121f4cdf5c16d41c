//! Groups a node's TLS servers and clients by listener, for reloads and for their validation.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_config::broker::Config;
use corelog_config::problem::Problem;
use corelog_core::metadata::Image;
use corelog_security::endpoint::{EndpointSettings, NodeSecurity};
use corelog_security::tls::{Commit, Reload, Reloadable};

use crate::call::Call;
use crate::translate::{ApiError, invalid_request};

/// Loads the stores that the dynamic configs of an image name. It blocks. Every shard calls it
/// before it accepts connections, so that no client meets a replaced key or authority.
pub type RestoreCertificates = Arc<dyn Fn(&Image) + Send + Sync>;

/// The users of one listener's `ssl.*` settings: its server, and this node as a client of others.
/// They are reloaded together or not at all.
#[derive(Default)]
pub struct TlsListener<'a>(pub Vec<(&'a EndpointSettings, &'a dyn Reloadable)>);

impl<'a> TlsListener<'a> {
    /// All listeners with TLS by name, with their settings in `config`.
    #[must_use]
    pub fn all(node: &'a NodeSecurity, config: &'a Config) -> BTreeMap<&'a str, TlsListener<'a>> {
        let settings = &config.security;
        let services = (settings.services.iter().zip(&node.services))
            .filter(|(of, _)| of.tls_of.is_none())
            .map(|(of, one)| (&of.endpoint, one));
        let servers = (settings.listeners.iter().zip(&node.listeners))
            .chain(settings.controller_listeners.iter().zip(&node.controller_listeners))
            .chain([(&settings.http, &node.http)])
            .chain(services)
            .filter_map(|(settings, one)| Some((settings, one.tls.as_deref()? as &dyn Reloadable)));
        let clients = [&settings.to_brokers, &settings.to_controllers]
            .into_iter()
            .zip([&node.to_brokers, &node.to_controllers])
            .filter_map(|(settings, one)| Some((settings, one.tls.as_deref()? as &dyn Reloadable)));
        let mut all: BTreeMap<&str, TlsListener> = BTreeMap::new();
        for user in servers.chain(clients) {
            all.entry(&user.0.listener).or_default().0.push(user);
        }
        all
    }

    /// Loads and checks the files. Empty if nothing has changed. Never call it on a shard.
    ///
    /// # Errors
    /// The first setting that cannot be used, under its name in `config`.
    pub fn prepare(
        &self,
        config: &Config,
        reload: Reload,
    ) -> Result<Vec<Commit<'a>>, Box<Problem>> {
        let mut commits = Vec::new();
        for &(settings, tls) in &self.0 {
            let prepared = tls.prepare(&settings.properties, reload);
            commits.extend(prepared.map_err(|error| config.security_problem(settings, error))?);
        }
        Ok(commits)
    }
}

/// Checks the stores of the listeners that `next` changes, or that have a setting in `names`:
/// setting the same value again is Kafka's way to reload a file.
pub(crate) async fn validate(
    call: &Call,
    next: Config,
    names: Vec<String>,
) -> Result<(), ApiError> {
    let (node, live) = (Arc::clone(&call.broker.security), call.broker.live_config());
    let check = move || {
        let before = TlsListener::all(&node, &live);
        for (name, listener) in TlsListener::all(&node, &next) {
            let prefix = format!("listener.name.{}.ssl.", name.to_lowercase());
            let is_changed = before.get(name).is_none_or(|old| old.0[0].0 != listener.0[0].0);
            if is_changed || names.iter().any(|name| name.starts_with(&prefix)) {
                listener.prepare(&next, Reload::Request).map_err(|problem| problem.to_string())?;
            }
        }
        Ok::<(), String>(())
    };
    call.broker.shard.offload(check).await.map_err(invalid_request)
}
