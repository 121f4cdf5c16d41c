//! The rights of the nodes that a controller connects to, and the addresses at which it logs in.

use std::collections::BTreeSet;

use corelog_core::quorum::forming::QuorumId;
use corelog_security::nodes::NodePrincipals;
use corelog_security::principal::Principal;
use corelog_security::tls::authority::Authority;
use futures_util::FutureExt;
use tokio::task::JoinHandle;

use super::security::NODE;
use super::*;
use crate::message::{Challenge, Envelope, Rpc, named_nonce};
use crate::platform::{Connection, NetworkError};
use crate::types::{NodeId, Vote};

use SecurityProtocol::{Plaintext, SaslPlaintext, Ssl};

/// A listener that stands in for a node, and does not wait for connections.
fn stand_in(address: SocketAddr) -> TcpListener {
    let listener = TcpListener::bind(address).unwrap();
    listener.set_nonblocking(true).unwrap();
    listener
}

fn accept(listener: &TcpListener) -> TcpStream {
    let (stream, _) = eventually("a connection", || listener.accept().ok());
    stream.set_nonblocking(false).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream
}

#[test]
fn a_voter_gets_the_log_only_while_its_principal_is_authorized() {
    let ca = Authority::new("ca");
    for (row, protocol) in [Ssl, SaslPlaintext].into_iter().enumerate() {
        let mut cluster = Cluster::new(&format!("rights-{row}"), 3);
        let [node, stranger] = [NODE, ("stranger", "", "right")]
            .map(|user| cluster.settings(protocol, (&ca, &ca), user));
        cluster.secure(&node);
        cluster.start(0);
        cluster.start(2);
        // As during a rolling restart: it challenges nobody, but answers.
        cluster.security.has_authorizer = false;
        cluster.start(1);
        let (leader, other) = (cluster.active(), 1);
        cluster.call(leader, register(7)).unwrap();
        cluster.expect(other, 7);
        let is_loaded = |cluster: &Cluster| {
            cluster.nodes[other].as_ref().unwrap().handle().metadata().is_loaded
        };

        // The id of a current voter would be refused before the leader connects.
        let mut id = cluster.nodes[other].take().unwrap().id();
        id.node = BrokerId(9);
        cluster.secure(&stranger);
        cluster.start(other);
        // The refusal of a voter change shows why the leader cannot use a node.
        let voter = Voter { id, endpoints: cluster.options(other).endpoints };
        let why = eventually("the failed challenge", || {
            let change = Request::ChangeVoters(VoterChange::Add(voter.clone()), 60_000);
            let why = format!("{:?}", cluster.call(cluster.active(), change).unwrap_err());
            why.contains("it is a stranger").then_some(why)
        });
        assert!(why.contains("has not proved"), "{why}");
        assert!(!is_loaded(&cluster), "{protocol:?}");

        cluster.nodes[other] = None;
        cluster.secure(&node);
        cluster.start(other);
        eventually("the log", || is_loaded(&cluster).then_some(()));
    }
}

#[test]
fn a_challenge_is_passed_only_by_returning_its_own_nonce_in_time() {
    let mut cluster = Cluster::new("nonces", 2);
    cluster.security.has_authorizer = true;
    let (listener, mut nonces) = (stand_in(cluster.addresses[1]), BTreeSet::new());
    cluster.start(0);
    let is_accepted = |nonce| {
        let reply = exchange(&mut cluster.connect(), &Message::Proof(nonce).frame(1)).unwrap();
        Reply::of_frame(reply.into(), 1) == Ok(Reply::Accepted)
    };
    let mut earlier = [0; 16];
    for proof in ["none", "earlier", "own"] {
        let mut stream = accept(&listener);
        let (correlation, first) = Message::of_frame(response(&mut stream).unwrap().into());
        let Ok(Message::Challenge(Challenge { nonce, .. })) = first else { panic!("{first:?}") };
        assert!(nonces.insert(nonce));
        match proof {
            "earlier" => assert!(!is_accepted(earlier)),
            "own" => assert!(is_accepted(nonce)),
            _ => {}
        }
        let next = exchange(&mut stream, &Reply::Accepted.frame(correlation));
        let next = next.map(|frame| Message::of_frame(frame.into()).1.unwrap());
        assert_eq!(next.is_some(), proof == "own", "{proof}: {next:?}");
        assert!(next.is_none_or(|next| matches!(next, Message::Status(_))));
        earlier = nonce;
    }
}

#[test]
fn one_connection_serves_callers_that_give_up_during_its_challenge_or_their_request() {
    let cluster = Cluster::new("impatient", 2);
    let listener = stand_in(cluster.addresses[1]);
    let address = cluster.options(1).endpoints.remove(0).1;
    let challenger = Challenger::new(&cluster.options(0), NodePrincipals::default());
    let connector = Arc::new(Connector::new(None, Some(challenger)));
    let send = |frame: &'static str| -> JoinHandle<Result<Bytes, NetworkError>> {
        let (connector, address) = (connector.clone(), address.clone());
        cluster.caller.runtime.spawn(async move {
            let mut outbound = connector.connect(&address).await?;
            outbound.exchange(Bytes::from(frame)).await
        })
    };
    let give_up = |caller: JoinHandle<Result<Bytes, NetworkError>>| {
        caller.abort();
        assert!(cluster.caller.run(caller).is_err());
    };

    let first = send("first");
    let mut stream = accept(&listener);
    let (correlation, message) = Message::of_frame(response(&mut stream).unwrap().into());
    let Ok(Message::Challenge(Challenge { nonce, .. })) = message else { panic!("{message:?}") };
    give_up(first);
    let second = send("second");
    assert!(connector.challenger.as_ref().unwrap().accept(nonce, &Principal::anonymous()));
    assert_eq!(exchange(&mut stream, &Reply::Accepted.frame(correlation)).unwrap(), b"second");

    give_up(second);
    stream.write_all(&framed(b"late")).unwrap();
    eventually("an idle connection", || {
        let (connector, address) = (connector.clone(), address.clone());
        cluster.caller.run(async move { connector.connect(&address).now_or_never().map(drop) })
    });
    let third = send("third");
    assert_eq!(response(&mut stream).unwrap(), b"third");
    stream.write_all(&framed(b"answer")).unwrap();
    assert_eq!(cluster.caller.run(third).unwrap().unwrap(), "answer");
}

#[test]
fn an_anonymous_peer_names_no_address_for_a_sasl_login() {
    let (mut cluster, ca) = (Cluster::new("addresses", 2), Authority::new("ca"));
    (0..2).for_each(|node| cluster.start(node));
    cluster.call(cluster.active(), register(7)).unwrap();
    let id = cluster.status(1).id;
    for (protocol, is_followed) in [(SaslPlaintext, false), (Plaintext, true)] {
        cluster.nodes.fill_with(|| None);
        cluster.secure(&cluster.settings(protocol, (&ca, &ca), NODE));
        // The listener stays PLAINTEXT.
        (cluster.security.listeners, cluster.security.has_authorizer) = (Vec::new(), false);
        cluster.start(0);
        for is_challenge in [false, true] {
            let named = stand_in(SocketAddr::new(cluster.addresses[0].ip(), 0));
            let at = named.local_addr().unwrap();
            let address = Address { host: at.ip().to_string().into(), port: at.port() };
            let endpoints = vec![("OTHER".into(), address.clone())];
            let message = if is_challenge {
                let (node, listed) = (id.node, Some(address));
                Message::Challenge(Challenge { nonce: [1; 16], node, endpoints, listed })
            } else {
                Message::Status(Some((Voter { id, endpoints }, None)))
            };
            let mut stream = cluster.connect();
            stream.write_all(&framed(&message.frame(1))).unwrap();
            if is_followed {
                accept(&named);
            } else {
                response(&mut stream).unwrap();
                // The quorum's thread has since run what the request has spawned.
                exchange(&mut stream, b"echo").unwrap();
                assert!(named.accept().is_err(), "{message:?}");
            }
        }
    }
}

fn ballot(from: NodeId, to: NodeId) -> Message {
    let envelope = Envelope { cluster_id: "c".into(), quorum: QuorumId([1; 16]), from, to };
    Message::Raft(envelope, Rpc::PreVote(Vote::new(1, from), None))
}

#[test]
fn every_request_that_names_its_sender_needs_the_right_to_that_node_id() {
    let mut cluster = Cluster::new("senders", 2);
    cluster.start(0);
    let (node, id): (_, NodeId) = (BrokerId(66), 66.into());
    let voter = Voter { id: id.0, endpoints: cluster.options(1).endpoints };
    let challenge = |nonce, node| {
        let endpoints = voter.endpoints.clone();
        Message::Challenge(Challenge { nonce, node, endpoints, listed: None })
    };
    for (message, words) in [
        (ballot(id, 1.into()), "not node 66"),
        (Message::Status(Some((voter.clone(), None))), "not node 66"),
        (Message::Join(voter.clone(), true), "not node 66"),
        (challenge([0; 16], node), "not node 66"),
        (challenge(named_nonce([0; 16], node), BrokerId(7)), "that of another node"),
    ] {
        let reply = exchange(&mut cluster.connect(), &message.frame(1)).unwrap();
        let reply = Reply::of_frame(reply.into(), 1).unwrap();
        assert!(matches!(&reply, Reply::Refused(why) if why.contains(words)), "{reply:?}");
    }
}

#[test]
fn a_request_goes_only_to_a_peer_with_the_principal_of_its_addressee() {
    let cluster = Cluster::new("addressees", 2);
    let listener = stand_in(cluster.addresses[1]);
    for (prover, is_sent) in [("n3", false), ("n2", true)] {
        let nodes = NodePrincipals::parse("*=User:n{id}").unwrap();
        let connector = Connector::new(None, Some(Challenger::new(&cluster.options(0), nodes)));
        let challenger = connector.challenger.clone().unwrap();
        let address = cluster.options(1).endpoints.remove(0).1;
        cluster.caller.runtime.spawn(async move {
            let mut outbound = connector.connect(&address).await?;
            outbound.exchange(ballot(1.into(), 2.into()).frame(1)).await
        });
        let mut stream = accept(&listener);
        let (correlation, first) = Message::of_frame(response(&mut stream).unwrap().into());
        let Ok(Message::Challenge(Challenge { nonce, .. })) = first else { panic!("{first:?}") };
        assert!(challenger.accept(nonce, &Principal::user(prover)));
        assert_eq!(exchange(&mut stream, &Reply::Accepted.frame(correlation)).is_some(), is_sent);
    }
}
