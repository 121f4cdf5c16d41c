//! A mirror's connections to a secured source, and the causes of their failures.

use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::time::Duration;

use corelog_client::nonblocking::{Broker, Connector, Error, Identity};
use corelog_config::mirror::Mirror;
use corelog_mirror::credentials::inline;
use corelog_mirror::source::Source;
use corelog_security::protocol::SecurityProtocol::{Plaintext, SaslPlaintext, SaslSsl, Ssl};
use corelog_security::tls::authority::Authority;
use corelog_wire::messages::metadata::MetadataRequest;
use tokio::net::TcpSocket;

use super::{ADMIN, HOST, Site};
use crate::printed;

const TRUST: &str = "ssl.ca.location=DIR/ca.pem";
const PLAIN: &str = "sasl.mechanism=PLAIN\nsasl.username=alice\nsasl.password=alice-secret";

/// A source whose credentials have passed through cluster configs.
fn source(site: &Site, bootstrap: &str, protocol: &str, settings: &[&str]) -> Source {
    let text = format!("security.protocol={protocol}\n{}", settings.join("\n"));
    let file = site.write("source.properties", &text.replace("DIR/", &site.path("")));
    let credentials = Some(inline(Path::new(&file), bootstrap).expect(&text));
    let mirror =
        Mirror { name: "dr".into(), bootstrap: bootstrap.into(), credentials, ..Mirror::default() };
    let set = mirror.changes().into_iter().filter_map(|(key, value)| Some((key, value?)));
    Source::new(Mirror::all(&set.collect())["dr"].as_ref().expect("valid")).expect("usable")
}

/// `ok`, or the problem.
async fn outcome(source: &Source, broker: Option<&Broker>) -> String {
    let ask = async {
        source.connect(broker, &Identity::Node).await?.call(&MetadataRequest::default()).await
    };
    let Err(error) = ask.await else { return "ok".to_owned() };
    let problem = source.problem(&Error::from(error));
    assert!(problem.is_fault && !format!("{problem:?}").contains("-secret"), "{problem:?}");
    format!("{}: {}; {}", problem.kind, problem.problem, problem.remedy)
}

#[tokio::test]
async fn a_source_is_reached_or_the_cause_is_named() {
    let protocols = [SaslSsl, Ssl, SaslPlaintext, Plaintext];
    let node = Site::new().start(&protocols, &[]);
    let ([both, ssl, sasl, open], site) = (protocols.map(|one| node.address(one)), &node.site);
    printed(node.feed(ADMIN, &["user", "add", "alice", "--password-file", "-"], b"alice-secret"));
    site.write("key.pem", &site.authority.issue("alice", &[HOST]).keystore());
    let others =
        String::from_iter((0..300).map(|at| Authority::new(&format!("{at}")).certificate()));
    site.write("others.pem", &others);
    site.write("all.pem", &(others + &site.authority.certificate()));
    let key = "ssl.keystore.type=PEM\nssl.keystore.location=DIR/key.pem";
    let (closed, silent) =
        (TcpSocket::new_v4().expect("a socket"), TcpListener::bind((HOST, 0)).expect("a port"));
    closed.bind(([127, 0, 0, 1], 0).into()).expect("a port");
    let dead = closed.local_addr().expect("bound");
    let three = format!("{dead}, {},{open}", silent.local_addr().expect("bound"));
    let table: [(&str, &str, &[&str], &str, &str); 16] = [
        (&three, "PLAINTEXT", &[], "ok", ""),
        (ssl, "SSL", &[TRUST, key], "ok", ""),
        (ssl, "SSL", &["ssl.ca.location=DIR/all.pem", key], "ok", ""),
        (sasl, "SASL_PLAINTEXT", &[PLAIN], "ok", ""),
        (both, "SASL_SSL", &[TRUST, PLAIN, "sasl.mechanisms=SCRAM-SHA-256"], "ok", ""),
        (both, "SASL_SSL", &[TRUST, PLAIN, "sasl.mechanisms=SCRAM-SHA-512"], "ok", ""),
        (&dead.to_string(), "PLAINTEXT", &[], "unreachable", "the address of --from"),
        (ssl, "PLAINTEXT", &[], "tls", "expects TLS"),
        (open, "SSL", &[TRUST], "tls", "has no TLS"),
        (sasl, "SASL_SSL", &[TRUST, PLAIN], "tls", "has no TLS"),
        (ssl, "SSL", &["ssl.ca.location=DIR/others.pem", key], "tls", "trusted authority"),
        (ssl, "SSL", &[TRUST], "tls", "client certificate"),
        (both, "SSL", &[TRUST], "login", "without a SASL login"),
        (open, "SASL_PLAINTEXT", &[PLAIN], "login", "expects no SASL"),
        (sasl, "SASL_PLAINTEXT", &[&PLAIN.replace("e-s", "x-s")], "login", "password"),
        (&format!("{dead},{sasl}"), "PLAINTEXT", &[], "login", "without a SASL login"),
    ];
    let mut wrong = Vec::new();
    for (bootstrap, protocol, settings, kind, words) in table {
        let found = outcome(&source(site, bootstrap, protocol, settings), None).await;
        if !found.starts_with(kind) || !found.contains(words) {
            wrong.push((protocol, settings, kind, found));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    let advertised = Broker { id: 2, host: HOST.into(), port: dead.port(), rack: None };
    let found = outcome(&source(site, open, "PLAINTEXT", &[]), Some(&advertised)).await;
    assert!(found.starts_with("unreachable: the source advertises"), "{found}");
}

#[tokio::test]
async fn a_connection_to_a_source_outlives_its_session() {
    let node = Site::new().start(&[SaslPlaintext], &["connections.max.reauth.ms=1500"]);
    let source = source(&node.site, node.address(SaslPlaintext), "SASL_PLAINTEXT", &[PLAIN]);
    let mut connection = source.connect(None, &Identity::Node).await.expect("a login");
    tokio::time::sleep(Duration::from_millis(1600)).await;
    connection.call(&MetadataRequest::default()).await.expect("a new session");
}

#[test]
fn a_nodes_allowed_urls_restrict_a_mirrors_token_endpoint() {
    let closed = TcpSocket::new_v4().expect("a socket");
    closed.bind(([127, 0, 0, 1], 0).into()).expect("a port");
    let dead = closed.local_addr().expect("bound").to_string();
    let [listed, other] = ["listed", "other"].map(|path| format!("http://{dead}/{path}"));
    let setting = format!("sasl.oauthbearer.allowed.urls={listed}");
    let node = Site::new().start(&[SaslPlaintext], &[&setting]);
    let token = format!("file:{}", node.site.write("token", "a.b.c"));
    for (url, words) in [
        (other, "not in sasl.oauthbearer.allowed.urls"),
        (listed, "nothing answers"),
        (token, "nothing answers"),
    ] {
        let login = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n\
             sasl.oauthbearer.token.endpoint.url={url}\nsasl.oauthbearer.allowed.urls={url}\n\
             sasl.oauthbearer.client.credentials.client.id=id\n\
             sasl.oauthbearer.client.credentials.client.secret=secret"
        );
        let file = node.site.write("source.properties", &login);
        let create = ["mirror", "create", "dr", "--from", &dead, "--from-config", &file];
        let text = String::from_utf8(node.ask(ADMIN, &create).stderr).expect("UTF-8");
        assert!(text.contains(words), "{url}: {text}");
    }
}

/// Responds to one request. Returns the request.
fn respond(socket: &mut TcpStream, body: &[u8]) -> Vec<u8> {
    let mut size = [0; 4];
    socket.read_exact(&mut size).expect("a request");
    let mut request = vec![0; u32::from_be_bytes(size) as usize];
    socket.read_exact(&mut request).expect("a request");
    let size = (body.len() as u32 + 4).to_be_bytes();
    socket.write_all(&[&size[..], &request[4..8], body].concat()).expect("open");
    request
}

#[tokio::test]
async fn a_stored_token_reaches_a_source_with_the_versions_of_kafka_2_1() {
    let (site, listener) = (Site::new(), TcpListener::bind((HOST, 0)).expect("a port"));
    let (address, token) = (listener.local_addr().expect("bound"), site.write("token", "a.b.c\n"));
    let server = std::thread::spawn(move || {
        let mut socket = listener.accept().expect("a client").0;
        let responses: [&[u8]; 4] = [
            b"\0\x23\0\0\0\0",
            b"\0\0\0\0\0\x02\0\x11\0\0\0\x01\0\x24\0\0\0\0",
            b"\0\0\0\0\0\0",
            b"\0\0\xff\xff\0\0\0\0",
        ];
        responses.map(|body| respond(&mut socket, body))
    });
    let login =
        ["sasl.mechanism=OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url=file:DIR/token"];
    let source = source(&site, &address.to_string(), "SASL_PLAINTEXT", &login);
    fs::remove_file(token).expect("written");
    source.connect(None, &Identity::Node).await.expect("a login");
    let [_, requests @ ..] = server.join().expect("four requests");
    assert!(requests[2].ends_with(b"auth=Bearer a.b.c\x01\x01"));
    assert_eq!(requests.map(|request| (request[1], request[3])), [(18, 0), (17, 1), (36, 0)]);
}
