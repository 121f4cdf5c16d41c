//! Authorizes the controller at the other end of a connection that this node has opened.
//!
//! Only the sender of a request has a principal, but a leader pushes its log, and a candidate
//! counts responses. So a node with an authorizer first sends a random nonce. Its peer returns it
//! in a request on a connection of its own, which is authorized as all requests of the quorum are.
//!
//! ```text
//! A → B  Challenge(nonce)      on A's connection
//! B → A  Proof(nonce)          on B's connection, which is not challenged
//! A ← B  Accepted              A's connection is usable if the proof has arrived
//! ```
//!
//! A peer without rights cannot have a third node prove for it, since that node authorizes the
//! challenge too. The principal of the proof decides under which node ids the peer may respond.

use std::collections::BTreeMap;
use std::io;
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use corelog_core::metadata::record::BrokerId;
use corelog_security::nodes::NodePrincipals;
use corelog_security::principal::Principal;

use super::random::random;
use super::stream::denied;
use crate::message::{Challenge, Message, Nonce, Reply, named_nonce};
use crate::options::Options;
use crate::platform::lock;

/// The time for which a challenger waits. Its peer gives up sooner, so that it can say why.
pub(super) const CHALLENGE_TIMEOUT: Duration = Duration::from_secs(10);

/// The challenges of a node with an authorizer.
pub(super) struct Challenger {
    /// Each challenge is this one with its own nonce.
    template: Challenge,
    /// The nonce of each [`Pending`], and the principal that has returned it.
    nonces: Mutex<BTreeMap<Nonce, Option<Principal>>>,
    nodes: NodePrincipals,
}

/// A peer that has passed a challenge.
pub(super) struct Proven {
    principal: Principal,
    nodes: NodePrincipals,
}

impl Proven {
    /// Checks that the peer may be the node that a request is for, or that a response names.
    pub(super) fn check(&self, node: Option<BrokerId>) -> io::Result<()> {
        node.map_or(Ok(()), |node| self.nodes.check(&self.principal, node.0).map_err(denied))
    }
}

/// A challenge in progress. Dropping it forgets the nonce.
pub(super) struct Pending<'a> {
    challenger: &'a Challenger,
    nonce: Nonce,
}

impl Challenger {
    pub(super) fn new(options: &Options, nodes: NodePrincipals) -> Challenger {
        let (node, endpoints) = (options.node, options.endpoints.clone());
        let template = Challenge { nonce: [0; 16], node, endpoints, listed: options.listed(node) };
        Challenger { template, nonces: Mutex::default(), nodes }
    }

    pub(super) fn begin(&self) -> Pending<'_> {
        let nonce = named_nonce(random(), self.template.node);
        let earlier = lock(&self.nonces).insert(nonce, None);
        assert!(earlier.is_none(), "random nonces differ");
        Pending { challenger: self, nonce }
    }

    /// Takes the proof of an authorized peer. Returns whether its nonce is awaited.
    pub(super) fn accept(&self, nonce: Nonce, principal: &Principal) -> bool {
        let mut nonces = lock(&self.nonces);
        let Some(prover) = nonces.get_mut(&nonce) else { return false };
        *prover = Some(principal.clone());
        true
    }
}

impl Pending<'_> {
    pub(super) fn frame(&self) -> Bytes {
        let challenge = Challenge { nonce: self.nonce, ..self.challenger.template.clone() };
        Message::Challenge(challenge).frame(0)
    }

    /// Only the proof counts. The response just explains a missing one.
    pub(super) fn check(&self, response: Bytes) -> io::Result<Proven> {
        if let Some(Some(principal)) = lock(&self.challenger.nonces).get(&self.nonce).cloned() {
            return Ok(Proven { principal, nodes: self.challenger.nodes.clone() });
        }
        let why = match Reply::of_frame(response, 0) {
            Ok(Reply::Refused(why)) => why.replace(char::is_control, " "),
            _ => "no proof has arrived; check which process has this address".to_owned(),
        };
        Err(denied(format!("it has not proved that it has ClusterAction: {why}")))
    }
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        lock(&self.challenger.nonces).remove(&self.nonce);
    }
}
