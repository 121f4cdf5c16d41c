//! Kafka's protocol on outbound connections: translates the engine's requests to brokers and
//! controllers, and their responses.

pub(crate) mod blocking;
mod call;
mod controller;
mod dead_letters;
mod epoch_ends;
mod errors;
mod identity;
mod own_topics;
mod quorum;
mod replicas;
mod security;
mod session;
mod share_state;
#[cfg(test)]
mod tests;
mod transactions;

use std::sync::Arc;

use bytes::Bytes;
use corelog_core::id::ShardId;
use corelog_core::io::peer::{Channel, PeerFailure, PeerRequest, PeerResponse};
use corelog_core::settings::cluster::ClusterSettings;
use corelog_drive::{PeerFuture, PeerLink, PeerProtocol, PeerSession, ShardHandle};
use corelog_security::endpoint::NodeSecurity;

use crate::broker::Broker;
use crate::peer_versions::ControllerVersions;
use call::Sender;
use identity::Route;
use security::PeerSecurity;
use session::{Link, Session, frame_bytes};

/// Fetcher numbers that each shard has for its lane classes.
const FETCHERS_PER_SHARD: u32 = 10;

/// One shard's protocol.
#[derive(Clone)]
pub(crate) struct KafkaPeers {
    shard: ShardHandle,
    sender: Sender,
    cluster: Option<Arc<ClusterSettings>>,
    security: Arc<NodeSecurity>,
    controller_versions: Arc<ControllerVersions>,
}

impl KafkaPeers {
    pub(crate) fn new(broker: &Broker) -> KafkaPeers {
        let listeners = broker.config.listeners.iter().zip(&broker.security.listeners);
        let protocols = listeners.map(|(one, security)| (one.name.clone(), security.protocol));
        let protocols = protocols.collect();
        KafkaPeers {
            shard: broker.shard.clone(),
            sender: Sender { id: broker.id(), cluster_id: broker.cluster_id(), protocols },
            cluster: broker.config.cluster.clone(),
            security: broker.security.clone(),
            controller_versions: broker.controller_versions.clone(),
        }
    }
}

impl PeerProtocol for KafkaPeers {
    fn open<'a>(
        &'a self,
        channel: Channel,
        link: &'a mut PeerLink,
    ) -> PeerFuture<'a, Box<dyn PeerSession>> {
        Box::pin(async move {
            let client_id = client_id(channel, self.sender.id, self.shard.shard());
            let mut security = PeerSecurity::new(&self.shard, &self.security, channel, &client_id);
            security.start_tls(link).await?;
            let mut link = ShardLink { link, shard: &self.shard };
            let session = Session::open(self.sender.clone(), client_id.into(), &mut link).await?;
            // Before the login, so that another cluster gets no credentials.
            let route = Route::check(channel, session.identity())?;
            security.keep_logged_in(link.link).await?;
            let connection =
                Connection { peers: self.clone(), session, security, route, is_new: true };
            Ok(Box::new(connection) as Box<dyn PeerSession>)
        })
    }

    fn hosts(&self) -> Vec<Arc<str>> {
        let cluster = self.cluster.as_ref().expect("a single node has no peers");
        let image = self.shard.image();
        let brokers = image.brokers().filter(|one| one.id.0 != self.sender.id);
        let brokers = brokers.filter_map(|one| one.address(&cluster.inter_broker_listener));
        let registered =
            image.controllers().filter_map(|one| one.address(&cluster.controller_listener));
        let voters = cluster.voters.iter().map(|(_, address)| address);
        let all = brokers.chain(registered).chain(voters).chain(&cluster.controllers);
        all.map(|address| address.host.clone()).collect()
    }
}

struct Connection {
    peers: KafkaPeers,
    session: Session,
    security: PeerSecurity,
    route: Route,
    /// Whether it has sent no request of the engine yet.
    is_new: bool,
}

impl PeerSession for Connection {
    fn call<'a>(
        &'a mut self,
        request: PeerRequest,
        link: &'a mut PeerLink,
    ) -> PeerFuture<'a, PeerResponse> {
        Box::pin(async move {
            self.security.keep_logged_in(link).await?;
            let mut link = ShardLink { link, shard: &self.peers.shard };
            let mut response = self.session.send(request, &mut link).await;
            if std::mem::take(&mut self.is_new) {
                response = response.map_err(|failure| self.security.explain_first(failure));
            }
            self.route.on_response(&response, self.peers.shard.instant());
            let response = response?;
            // Only the active controller accepts these.
            if matches!(response, PeerResponse::Register(_) | PeerResponse::Heartbeat(_)) {
                self.peers.controller_versions.set(self.session.versions().clone());
            }
            Ok(response)
        })
    }

    fn is_misrouted(&self) -> bool {
        self.route == Route::Wrong
    }
}

struct ShardLink<'a> {
    link: &'a mut PeerLink,
    shard: &'a ShardHandle,
}

impl Link for ShardLink<'_> {
    async fn round_trip(&mut self, request: Vec<Bytes>, max: usize) -> Result<Bytes, PeerFailure> {
        self.link.round_trip(request, |prefix| frame_bytes(prefix, max)).await
    }

    async fn offload<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        self.shard.offload(work).await
    }
}

/// The software name that a broker sends in ApiVersions.
pub(crate) const SOFTWARE: &str = "corelog";

/// The end of the client id under which a coordinator sends its markers.
pub(crate) const MARKER_SENDER: &str = "-txn-marker-sender";

/// The end of the client id under which a follower probes its leader.
pub(crate) const LINK_PROBE: &str = "-link-probe";

/// The client id under which a leader verifies transactional writes.
pub(crate) const VERIFIER: &str = "AddPartitionsManager";
/// Ends the client id of requests to share coordinators.
pub(crate) const PERSISTER: &str = "-share-persister";
/// Ends the client id under which dead letters are written.
pub(crate) const LETTER_WRITER: &str = "-dead-letters";

/// The client id that a Java broker uses for the same purpose. Each lane is a fetcher.
fn client_id(channel: Channel, broker: i32, shard: ShardId) -> String {
    match channel {
        Channel::Observer => format!("raft-client-{broker}"),
        Channel::Heartbeat | Channel::Controller | Channel::Directories | Channel::Forwarding => {
            broker.to_string()
        }
        Channel::Lane(_, class) => {
            let fetcher = FETCHERS_PER_SHARD * u32::from(shard.0) + class as u32;
            format!("broker-{broker}-fetcher-{fetcher}")
        }
        Channel::Probe(_) | Channel::Ping(_) => format!("broker-{broker}{LINK_PROBE}"),
        Channel::Markers(_) => format!("broker-{broker}{MARKER_SENDER}"),
        Channel::Lag(_) => format!("broker-{broker}-share-lag"),
        Channel::DeadLetters(_) => format!("broker-{broker}{LETTER_WRITER}"),
        Channel::Repair(_) => format!("broker-{broker}-repair"),
        Channel::ShareState(..) => format!("broker-{broker}{PERSISTER}"),
        Channel::Verification(_) => VERIFIER.to_owned(),
    }
}
