//! Listeners and connections with TLS and SASL.

use std::sync::atomic::AtomicBool;

use corelog_security::endpoint::{ClientSecurity, EndpointSettings, ListenerSecurity};
use corelog_security::sasl::TokenOwner;
use corelog_security::sasl::scram::{ScramCredential, ScramMechanism};
use corelog_security::session::{Login, LoginStep};
use corelog_security::tls::authority::Authority;

use super::*;
use crate::host::outbound::Outbound;
use crate::platform::{Connection, NetworkError};

use SecurityProtocol::{Plaintext, SaslPlaintext, SaslSsl, Ssl};

const MAX_LOGIN_BYTES: usize = 70_000;

impl Cluster {
    fn address(&self) -> Address {
        self.options(0).endpoints.remove(0).1
    }

    /// The settings of a node that has a certificate for `host` and the password `secret`.
    pub(super) fn settings(
        &self,
        protocol: SecurityProtocol,
        (issuer, trusted): (&Authority, &Authority),
        (user, host, secret): (&str, &str, &str),
    ) -> EndpointSettings {
        let host = if host.is_empty() { self.address().host.to_string() } else { host.to_owned() };
        let issued = issuer.issue(user, &[&host]);
        let module = format!(
            "org.apache.kafka.common.security.plain.PlainLoginModule required \
             username=\"{user}\" password=\"{secret}\" user_node=\"right\" user_stranger=\"right\";"
        );
        let properties = [
            ("ssl.keystore.type", "PEM"),
            ("ssl.keystore.key", issued.key.expose()),
            ("ssl.keystore.certificate.chain", &issued.certificate),
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.certificates", &trusted.certificate()),
            ("ssl.client.auth", "required"),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("sasl.mechanism", "PLAIN"),
            ("plain.sasl.jaas.config", &module),
        ];
        let (listener, properties) = ("CONTROLLER".to_owned(), properties.into_iter().collect());
        EndpointSettings { listener, protocol, properties }
    }

    pub(super) fn secure(&mut self, settings: &EndpointSettings) {
        self.security = Security {
            listeners: vec![ListenerSecurity::load(settings).unwrap()],
            client: ClientSecurity::load(settings).unwrap(),
            has_authorizer: true,
            nodes: Default::default(),
            authentication_timeout: PATIENCE,
            failure_delay: Duration::from_millis(1),
            max_unauthenticated_bytes: MAX_LOGIN_BYTES,
        };
    }

    fn connector(&self, settings: &EndpointSettings) -> Arc<Connector> {
        let (security, runtime) =
            (ClientSecurity::load(settings).unwrap(), self.caller.runtime.clone());
        let identity = Identity { security, timeout: PATIENCE, runtime };
        Arc::new(Connector::new((settings.protocol != Plaintext).then_some(identity), None))
    }

    fn open(&self, connector: &Arc<Connector>) -> Result<Outbound, NetworkError> {
        let (connector, address) = (connector.clone(), self.address());
        self.caller.run(async move { connector.connect(&address).await })
    }

    fn send(&self, mut to: Outbound, frame: Bytes) -> Result<(Outbound, Bytes), NetworkError> {
        self.caller.run(async move { to.exchange(frame).await.map(|response| (to, response)) })
    }
}

pub(super) const NODE: (&str, &str, &str) = ("node", "", "right");

#[test]
fn a_secured_quorum_forms_fails_over_and_loads_its_metadata() {
    let (mut cluster, ca) = (Cluster::new("secured", 3), Authority::new("ca"));
    cluster.secure(&cluster.settings(SaslSsl, (&ca, &ca), NODE));
    let metadata =
        |cluster: &Cluster, node: usize| cluster.nodes[node].as_ref().unwrap().handle().metadata();
    cluster.start(0);
    assert!(!metadata(&cluster, 0).is_loaded);
    (1..3).for_each(|node| cluster.start(node));
    let leader = cluster.active();
    cluster.call(leader, register(7)).unwrap();
    assert!(metadata(&cluster, leader).image.broker(BrokerId(7)).is_some());
    // A follower at which the leader has yet to log in would wait for the lease.
    (0..3).for_each(|node| cluster.expect(node, 7));
    cluster.nodes[leader] = None;
    cluster.call(cluster.active(), register(8)).unwrap();
    // A request in flight may have an earlier commit index, but none of the next leader.
    cluster.nodes.fill_with(|| None);
    (0..3).for_each(|node| cluster.start(node));
    let loaded =
        eventually("its ACLs", || Some(metadata(&cluster, leader)).filter(|it| it.is_loaded));
    assert!(loaded.image.broker(BrokerId(8)).is_some(), "it has caught up by then");

    // It may apply a record before it has written it. Now a commit waits for that.
    let active = cluster.active();
    cluster.nodes[3 - leader - active] = None;
    cluster.call(active, register(9)).unwrap();

    // Alone it never loads, but knows the credentials of its whole log.
    cluster.nodes.fill_with(|| None);
    cluster.start(leader);
    let stored = metadata(&cluster, leader);
    assert!(!stored.is_loaded && stored.image.broker(BrokerId(9)).is_some());
}

#[test]
fn only_an_authenticated_and_authorized_peer_gets_a_status() {
    let (ca, foreign) = (Authority::new("ca"), Authority::new("foreign"));
    let (own, stranger) = ((&ca, &ca), ("stranger", "", "right"));
    // The listener's protocol and host name; the client's settings; the words of its error.
    let rows = [
        (Ssl, "", Ssl, own, NODE, None),
        (SaslPlaintext, "", SaslPlaintext, own, NODE, None),
        (Ssl, "", Ssl, own, stranger, Some("it is a stranger")),
        (SaslSsl, "", SaslSsl, own, stranger, Some("it is a stranger")),
        (Ssl, "", Ssl, (&foreign, &ca), NODE, Some("")),
        (Ssl, "", Ssl, (&ca, &foreign), NODE, Some("truststore")),
        (Ssl, "elsewhere.test", Ssl, own, NODE, Some("elsewhere.test")),
        (SaslSsl, "", SaslSsl, own, ("node", "", "wrong"), Some("the login has failed")),
        (SaslSsl, "", Ssl, own, NODE, Some("listener.security.protocol.map")),
        (Ssl, "", Plaintext, own, NODE, Some("it expects TLS")),
        (Plaintext, "", Ssl, own, NODE, Some("")),
    ];
    for (row, (listener, host, protocol, authorities, client, words)) in
        rows.into_iter().enumerate()
    {
        let mut cluster = Cluster::new(&format!("peers-{row}"), 2);
        cluster.secure(&cluster.settings(listener, own, ("node", host, "right")));
        cluster.start(0);
        let connector = cluster.connector(&cluster.settings(protocol, authorities, client));
        let asked = cluster.open(&connector);
        match (asked.and_then(|to| cluster.send(to, Message::Status(None).frame(1))), words) {
            (Ok((_, status)), None) => {
                assert!(matches!(Reply::of_frame(status, 1), Ok(Reply::Status(_))), "row {row}");
            }
            (Err(NetworkError::Other(why)), Some(words)) => {
                assert!(why.contains(words), "row {row}: {why}");
            }
            (other, _) => panic!("row {row}: {:?}", other.map(drop)),
        }
    }
}

/// The only SCRAM user of these tests.
pub(super) struct Carol;

static IS_CAROL_REMOVED: AtomicBool = AtomicBool::new(false);

impl Credentials for Carol {
    fn scram(&self, user: &str, mechanism: ScramMechanism) -> Option<ScramCredential> {
        let exists = user == "carol" && !IS_CAROL_REMOVED.load(Ordering::SeqCst);
        exists.then(|| ScramCredential::from_password(mechanism, "right", b"salt", 4096))
    }

    fn token(&self, _: &str) -> Option<TokenOwner> {
        None
    }
}

#[test]
fn the_requests_of_the_quorum_end_with_the_removal_of_their_user() {
    let (mut cluster, ca) = (Cluster::new("removal", 1), Authority::new("ca"));
    let mut settings = cluster.settings(SaslPlaintext, (&ca, &ca), NODE);
    let module = "org.apache.kafka.common.security.scram.ScramLoginModule required \
                  username=\"carol\" password=\"right\";";
    settings.properties.set("scram-sha-256.sasl.jaas.config", module);
    for name in ["sasl.enabled.mechanisms", "sasl.mechanism"] {
        settings.properties.set(name, "SCRAM-SHA-256");
    }
    cluster.secure(&settings);
    cluster.start(0);
    let to = cluster.open(&cluster.connector(&settings)).unwrap();
    let (to, status) = cluster.send(to, Message::Status(None).frame(1)).unwrap();
    assert!(matches!(Reply::of_frame(status, 1), Ok(Reply::Status(_))));
    IS_CAROL_REMOVED.store(true, Ordering::SeqCst);
    assert!(cluster.send(to, Message::Status(None).frame(2)).is_err());
}

#[test]
fn unauthenticated_peers_get_small_frames_a_deadline_and_no_slot_of_another_host() {
    let (mut cluster, ca) = (Cluster::new("logins", 1), Authority::new("ca"));
    let settings = cluster.settings(SaslPlaintext, (&ca, &ca), NODE);
    cluster.secure(&settings);
    cluster.start(0);
    let too_large = (MAX_LOGIN_BYTES as u32 + 1).to_be_bytes().to_vec();
    for bad in [too_large, framed(b"who"), framed(&Message::Status(None).frame(1))] {
        let mut stream = cluster.connect();
        stream.write_all(&bad).unwrap();
        assert_eq!(response(&mut stream), None);
    }
    // More than all slots for clients and for logins.
    let mut silent = Vec::from_iter((0..100).map(|_| cluster.connect()));
    assert_eq!(response(&mut silent[0]), None);
    let to = cluster.open(&cluster.connector(&settings)).unwrap();
    assert_eq!(cluster.send(to, "who".into()).unwrap().1, "User:node");

    cluster.nodes[0] = None;
    cluster.security.authentication_timeout = Duration::from_millis(50);
    cluster.start(0);
    assert_eq!(response(&mut cluster.connect()), None);
}

#[test]
fn a_connection_authenticates_again_before_it_uses_an_expired_session() {
    let (mut cluster, ca) = (Cluster::new("renewal", 1), Authority::new("ca"));
    let mut settings = cluster.settings(SaslSsl, (&ca, &ca), NODE);
    settings.properties.set("connections.max.reauth.ms", "1500");
    cluster.secure(&settings);
    cluster.start(0);
    let to = cluster.open(&cluster.connector(&settings)).unwrap();
    std::thread::sleep(Duration::from_millis(1600));
    assert_eq!(cluster.send(to, "who".into()).unwrap().1, "User:node");
}

#[test]
fn a_re_authentication_has_small_frames_and_cannot_follow_another_at_once() {
    let (mut cluster, ca) = (Cluster::new("again", 1), Authority::new("ca"));
    let mut settings = cluster.settings(SaslPlaintext, (&ca, &ca), NODE);
    settings.properties.set("connections.max.reauth.ms", "600000");
    cluster.secure(&settings);
    cluster.security.max_unauthenticated_bytes = 1_000;
    cluster.start(0);
    let sasl = cluster.security.client.sasl.clone().unwrap();
    // `None` if the connection is closed. A handshake that begins no login goes to the echo.
    let log_in = |stream: &mut TcpStream, client_id: &str| {
        let (mut login, mut reply) = (Login::new(&sasl, "host", client_id), None);
        while let LoginStep::Send(frame) = login.step(reply.take()).unwrap() {
            let received = Bytes::from(exchange(stream, &frame)?);
            if received == frame {
                return Some(false);
            }
            reply = Some(received);
        }
        Some(true)
    };
    for (bytes, expected) in [(500, Some(true)), (1_000, None)] {
        let mut stream = cluster.connect();
        assert_eq!(log_in(&mut stream, "first"), Some(true));
        assert_eq!(log_in(&mut stream, &"c".repeat(bytes)), expected, "{bytes}");
        if expected.is_some() {
            eventually("a refusal", || (!log_in(&mut stream, "next").unwrap()).then_some(()));
        }
    }
}

#[test]
fn an_idle_connection_is_not_reused_after_its_peer_has_stopped() {
    let (mut cluster, ca) = (Cluster::new("idle", 1), Authority::new("ca"));
    let settings = cluster.settings(Ssl, (&ca, &ca), NODE);
    cluster.secure(&settings);
    cluster.start(0);
    let connector = cluster.connector(&settings);
    let to = cluster.open(&connector).unwrap();
    assert_eq!(cluster.send(to, "who".into()).unwrap().1, "User:CN=node");
    cluster.nodes[0] = None;
    eventually("a refusal", || {
        (cluster.open(&connector).err()? == NetworkError::Refused).then_some(())
    });
}
