//! Fetches the metadata for a cluster's broker whose files are damaged, and reports kept files.

use std::fmt;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use corelog_client::{ClientError, ClientSecurity, Connection, Options};
use corelog_core::boot::{FetchedMetadata, Refetch, RefetchStep};
use corelog_core::id;
use corelog_core::io::lifecycle::ClusterFailure;
use corelog_core::io::notice::observer::ObserverNotice;
use corelog_core::io::peer::{PeerFailure, PeerResponse};
use corelog_core::metadata::record::Broker;
use corelog_core::settings::cluster::ClusterSettings;
use corelog_drive::{MetadataSource, RunError, Settings, Stop};
use corelog_kafka::{BlockingLink, fetch_metadata};
use corelog_wire::api::Request;

/// Lets a cluster's broker salvage its directories. `settings` has the cluster's id.
pub(crate) fn enable(settings: &mut Settings, security: &ClientSecurity, stop: &Stop) {
    let Some(cluster) = settings.limits.cluster.clone() else { return };
    let cluster_id = settings.cluster_id.clone().expect("the cluster is identified");
    let (security, stop) = (security.clone(), stop.clone());
    settings.metadata_source = Some(Arc::new(Controllers { cluster, cluster_id, security, stop }));
}

struct Controllers {
    cluster: Arc<ClusterSettings>,
    cluster_id: String,
    security: ClientSecurity,
    stop: Stop,
}

impl fmt::Debug for Controllers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.cluster.controllers.fmt(f)
    }
}

impl MetadataSource for Controllers {
    fn fetch(&self, broker: Broker) -> Result<Arc<FetchedMetadata>, RunError> {
        let (started, waited_ms) = (Instant::now(), self.cluster.registration_timeout_ms);
        let now = || id::Instant(started.elapsed().as_micros() as u64);
        let failed = |failure| RunError::Cluster(Box::new(failure));
        let mut refetch = Refetch::new(self.cluster.clone(), broker);
        let (mut link, mut served) = (None, now());
        while !self.stop.is_requested() {
            let response = self.send(&refetch, broker, &mut link);
            if let Ok(
                PeerResponse::FetchMetadata(_, Ok(_)) | PeerResponse::FetchSnapshot(_, Ok(_)),
            ) = response
            {
                served = now();
            } else if now().ms_since(served) >= waited_ms {
                let (controllers, last) = (self.cluster.controllers.clone(), response.err());
                return Err(failed(ClusterFailure::NoController { controllers, waited_ms, last }));
            }
            match refetch.on_response(response, now()) {
                Ok(RefetchStep::Done(metadata)) => return Ok(metadata),
                Ok(RefetchStep::Continue(at, notice)) => {
                    if let Some(ObserverNotice::NoController { last, failure, .. }) = notice {
                        tracing::warn!(%last, %failure, "the salvage waits for a controller");
                    }
                    thread::sleep(Duration::from_micros(at.0.saturating_sub(now().0)));
                }
                Err(failure) => return Err(failed(ClusterFailure::Observer(failure))),
            }
        }
        Err(RunError::Stopped)
    }
}

impl Controllers {
    /// Sends the next request. `open` keeps a connection that has worked.
    fn send(
        &self,
        refetch: &Refetch,
        broker: Broker,
        open: &mut Option<Link>,
    ) -> Result<PeerResponse, PeerFailure> {
        let (to, timeout_ms, request) = refetch.request();
        let (to, timeout) = (to.to_string(), Duration::from_millis(timeout_ms));
        let mut link = match open.take().filter(|link| link.0.address() == to) {
            Some(link) => link,
            None => {
                let options = Options::new("corelog", timeout).secured(&self.security);
                let unreachable =
                    |error: ClientError| PeerFailure::Unreachable(error.to_string().into());
                Link(Connection::open(&to, options).map_err(unreachable)?)
            }
        };
        link.0.set_timeout(timeout).map_err(failure)?;
        let response = fetch_metadata(&mut link, broker.id, &self.cluster_id, request)?;
        *open = Some(link);
        Ok(response)
    }
}

struct Link(Connection);

impl BlockingLink for Link {
    fn call<R: Request>(
        &mut self,
        build: impl FnOnce(i16) -> R,
    ) -> Result<R::Response, PeerFailure> {
        let request = build(self.0.version::<R>().map_err(failure)?);
        self.0.call(&request).map_err(failure)
    }
}

fn failure(error: ClientError) -> PeerFailure {
    match error {
        ClientError::Silent { .. } => PeerFailure::TimedOut,
        other => PeerFailure::Disconnected(other.to_string().into()),
    }
}
