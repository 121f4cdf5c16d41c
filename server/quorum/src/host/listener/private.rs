//! The quorum's own requests, once their sender is authorized.

use std::time::Duration;

use bytes::Bytes;
use corelog_core::metadata::image::Address;
use corelog_core::quorum::voters::position_of;
use corelog_security::principal::Principal;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::timeout;

use super::{Cause, Server};
use crate::host::front::Peer;
use crate::host::outbound::Connector;
use crate::message::{Challenge, Envelope, Message, Nonce, Reply};
use crate::platform::Connection;

/// Shorter than the time for which a challenger waits.
const PROOF_TIMEOUT: Duration = Duration::from_secs(8);

/// The time after which a proof is also sent to the challenger's next address.
const STAGGER: Duration = Duration::from_millis(200);

impl Server {
    /// The response; `None` if the controller has stopped.
    pub(super) async fn respond(&self, peer: &Peer, frame: Bytes) -> Option<Bytes> {
        if Envelope::peek(frame.clone()).is_some() {
            return self.node.receive(peer.connection, frame).await;
        }
        let (correlation, message) = Message::of_frame(frame.clone());
        let frame = match message {
            Ok(Message::Challenge(challenge)) => {
                let addresses = self.addresses_of(peer, &challenge);
                let reply = prove(&self.connector, challenge.nonce, &addresses).await;
                return Some(reply.frame(correlation));
            }
            Ok(Message::Proof(nonce)) => {
                let reply = match &self.connector.challenger {
                    Some(challenger) if challenger.accept(nonce, &peer.principal) => {
                        Reply::Accepted
                    }
                    _ => Reply::refused("it awaits no such proof"),
                };
                return Some(reply.frame(correlation));
            }
            Ok(Message::Status(Some(_))) if !self.may_name_addresses(peer) => {
                Message::Status(None).frame(correlation)
            }
            Ok(Message::Join(..)) if !self.may_name_addresses(peer) => {
                let reply = Reply::refused("it takes no address from an anonymous peer");
                return Some(reply.frame(correlation));
            }
            _ => frame,
        };
        self.node.receive(peer.connection, frame).await
    }

    /// A SASL login can show a password or a token to the host at an address.
    fn may_name_addresses(&self, peer: &Peer) -> bool {
        if self.security.client.sasl.is_none() || peer.principal != Principal::anonymous() {
            return true;
        }
        let line = format!(
            "the controller ignores the addresses that the anonymous peer {} names, since it \
             would log in there; this ends when that peer connects to a listener with SASL",
            peer.address
        );
        self.warn(Cause::Addresses, &line);
        false
    }

    /// Where a challenger may be: as this node knows it, and then as it says, for it may be new or
    /// have moved.
    fn addresses_of(&self, peer: &Peer, challenge: &Challenge) -> Vec<Address> {
        let Challenge { node, endpoints, listed, .. } = challenge;
        let mut all = self.node.addresses_of(*node);
        if self.may_name_addresses(peer) {
            let advertised = endpoints.get(position_of(endpoints, self.node.listener()));
            all.extend(advertised.map(|(_, address)| address).into_iter().chain(listed).cloned());
        }
        let mut distinct = Vec::new();
        for address in all {
            if !distinct.contains(&address) {
                distinct.push(address);
            }
        }
        distinct
    }
}

/// Returns a nonce to its challenger, at the first of these addresses that accepts it.
async fn prove(connector: &Connector, nonce: Nonce, addresses: &[Address]) -> Reply {
    let mut failures = Vec::new();
    let is_accepted = async {
        let (mut attempts, mut next) = (FuturesUnordered::new(), 0);
        loop {
            if let Some(address) = addresses.get(next) {
                attempts.push(send_proof(connector, nonce, address));
                next += 1;
            }
            match timeout(STAGGER, attempts.next()).await {
                Ok(Some(Ok(()))) => return true,
                Ok(Some(Err(why))) => failures.push(why),
                Ok(None) => return false,
                Err(_) => {}
            }
        }
    };
    let outcome = timeout(PROOF_TIMEOUT, is_accepted).await;
    match outcome {
        Ok(true) => return Reply::Accepted,
        Ok(false) if addresses.is_empty() => failures.push("it knows no address".to_owned()),
        Ok(false) => {}
        Err(_) => failures.push(format!("no response within {} s", PROOF_TIMEOUT.as_secs())),
    }
    Reply::refused(format!("its request back to this node has failed: {}", failures.join("; ")))
}

async fn send_proof(connector: &Connector, nonce: Nonce, address: &Address) -> Result<(), String> {
    let failed = |why: String| format!("at {address}: {why}");
    let mut outbound = connector.open(address).await.map_err(|why| failed(why.to_string()))?;
    let response = outbound.exchange(Message::Proof(nonce).frame(0)).await;
    match Reply::of_frame(response.map_err(|why| failed(why.to_string()))?, 0) {
        Ok(Reply::Accepted) => Ok(()),
        _ => {
            Box::new(outbound).close();
            Err(failed("the node there does not await this proof".to_owned()))
        }
    }
}
