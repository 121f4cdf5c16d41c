//! The HTTP listener with TLS, passwords and client certificates.

use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::path::PathBuf;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use corelog_security::properties::Properties;
use corelog_security::protocol::SecurityProtocol::{Plaintext, SaslPlaintext, SaslSsl, Ssl};
use corelog_security::tls::rustls::{ClientConnection, StreamOwned};
use corelog_security::tls::{TlsClient, server_name};

use super::{ADMIN, HOST, Secured, Site, TIMEOUT, password};
use crate::broker::{Directory, corelog, run};
use crate::{printed, text};

pub(super) const LISTENER: &str = "http.listener=127.0.0.1:0";
const GUARDED: [&str; 5] = ["/metrics", "/status", "/traffic", "/version", "/healthz/../metrics"];

/// The listener's address.
pub(super) struct Http(pub(super) String);

impl Http {
    pub(super) fn of(secured: &Secured) -> Http {
        let line = secured.logged("metrics and health are at ");
        Http(line.rsplit_once("://").expect("a URL").1.trim().to_owned())
    }

    /// The status and the whole response; 0 if that is not HTTP.
    pub(super) fn get(&self, path: &str, tls: Option<&Properties>, login: &str) -> (u16, String) {
        let mut socket = TcpStream::connect(&self.0).expect("it listens");
        socket.set_read_timeout(Some(TIMEOUT)).expect("a socket");
        let request = format!("GET {path} HTTP/1.1\r\nHost: test\r\n{login}\r\n");
        let mut response = Vec::new();
        // A refused handshake ends with an error.
        let _ = match tls {
            None => socket
                .write_all(request.as_bytes())
                .and_then(|()| socket.read_to_end(&mut response)),
            Some(tls) => {
                let config = TlsClient::new(tls).expect("valid").config();
                let host = self.0.rsplit_once(':').expect("a port").0;
                let session = ClientConnection::new(config, server_name(host).expect("a name"));
                let mut stream = StreamOwned::new(session.expect("a session"), socket);
                stream
                    .write_all(request.as_bytes())
                    .and_then(|()| stream.read_to_end(&mut response))
            }
        };
        let response = String::from_utf8_lossy(&response).into_owned();
        let status = response.strip_prefix("HTTP/1.1 ").and_then(|rest| rest[..3].parse().ok());
        (status.unwrap_or(0), response)
    }
}

fn basic(user: &str, password: &str) -> String {
    format!("Authorization: Basic {}\r\n", STANDARD.encode(format!("{user}:{password}")))
}

/// Waits until the broker closes the connection.
fn assert_closed(mut socket: TcpStream) {
    if let Err(error) = socket.read_to_end(&mut Vec::new()) {
        assert_eq!(error.kind(), ErrorKind::ConnectionReset);
    }
}

#[test]
fn users_need_their_password_and_a_right_but_health_checks_are_open() {
    let secured = Secured::start(&[LISTENER, "http.security.protocol=SASL_SSL"]);
    let (http, tls) = (Http::of(&secured), secured.site.client(SaslSsl, ADMIN));
    let status = |path: &str, login: &str| http.get(path, Some(&tls), login).0;
    assert_eq!([status("/healthz", ""), status("/readyz?exclude=disk", "")], [200, 200]);
    let (_, challenge) = http.get("/metrics", Some(&tls), "");
    assert!(challenge.contains("www-authenticate: Basic"), "{challenge}");
    for path in GUARDED {
        for (login, expected) in [
            (String::new(), 401),
            (basic(ADMIN, "wrong-secret"), 401),
            (basic("nobody", ""), 401),
            ("Authorization: Bearer e30.e30.\r\n".to_owned(), 401),
            (basic("alice", &password("alice")), 403),
            (basic(ADMIN, &password(ADMIN)), if path.contains("..") { 404 } else { 200 }),
        ] {
            assert_eq!(status(path, &login), expected, "{path} {login}");
        }
    }
    let (_, metrics) = http.get("/metrics", Some(&tls), &basic(ADMIN, &password(ADMIN)));
    let series =
        r#"expiry_timestamp_seconds{listener="HTTP",store="keystore",subject="CN=broker"}"#;
    assert!(metrics.contains(series), "{metrics}");
    let left = metrics.lines().find_map(|line| line.strip_prefix("corelog_tls_expiry_seconds "));
    assert_eq!(left.expect("a series").parse::<i64>().expect("a number") / 86_400 / 10, 36);
    let denial = secured.logged("audit: denied");
    assert!(
        denial.contains(r#""User:alice" host=127.0.0.1 api=HTTP operation=Describe"#),
        "{denial}"
    );
    let denials = format!("\ncorelog_authorization_denials_total {}\n", GUARDED.len());
    assert!(metrics.contains(&denials), "{metrics}");
    assert_eq!(http.get("/healthz", None, "").0, 0);
    secured.logged("the peer does not speak TLS");
    assert!(!secured.stop().1.contains("-secret"));
}

#[test]
fn the_open_health_check_names_no_partition_and_no_directory() {
    let (mut site, second) = (Site::new(), Directory::new());
    let first = std::mem::replace(&mut site.data, Directory(PathBuf::new()));
    site.data.0 = format!("{},{}", first.0.display(), second.0.display()).into();
    let settings = [LISTENER, "http.security.protocol=SASL_PLAINTEXT"];
    let secured = site.start(&[SaslSsl], &settings);
    printed(secured.ask(ADMIN, &["topic", "create", "payroll", "--partitions", "2"]));
    let (site, path) = (secured.stop().2, second.0.display().to_string());
    drop(second);
    let secured = site.start(&[SaslSsl], &settings);
    let http = Http::of(&secured);
    let (status, open) = http.get("/readyz", None, "");
    assert!(status == 503 && open.contains(r#""check":"partitions""#), "{open}");
    let (_, guarded) = http.get("/status", None, &basic(ADMIN, &password(ADMIN)));
    for name in ["payroll", &path] {
        assert!(!open.contains(name) && guarded.contains(name), "{open}\n{guarded}");
    }
}

const NAMES: [&str; 2] = ["payroll", "auditors"];

/// Writes to a topic, and lets a group lag in it.
fn leave_names(secured: &Secured) {
    let [topic, group] = NAMES;
    printed(secured.ask(ADMIN, &["topic", "create", topic]));
    printed(secured.feed(ADMIN, &["produce", topic], b"one\n"));
    printed(secured.ask(ADMIN, &["group", "reset", group, "--topic", topic, "--to", "earliest"]));
}

/// Whether the responses have the names. Either way they have the figures.
fn shows_names(http: &Http, login: &str) -> bool {
    let all = ["/metrics", "/status", "/traffic"].map(|path| http.get(path, None, login));
    let lag = all[0].1.lines().find(|line| line.starts_with("corelog_group_lag_records{"));
    assert!(lag.is_some_and(|line| line.ends_with(" 1")), "{}", all[0].1);
    let has_names = all.each_ref().map(|(status, response)| {
        let has_names = NAMES.iter().any(|name| response.contains(name));
        assert_eq!((*status, response.contains("corelog-names-hidden")), (200, !has_names));
        has_names
    });
    assert_eq!(has_names, [has_names[0]; 3]);
    has_names[0]
}

#[test]
fn an_open_listener_names_only_what_its_caller_could_describe() {
    let (no_acls, open) = ("authorizer.class.name=", "allow.everyone.if.no.acl.found=true");
    let anonymous = "super.users=User:admin;User:ANONYMOUS";
    // Whether a caller without a login gets names, and whether a user without ACLs does.
    for (protocols, settings, expected) in [
        (&[SaslPlaintext][..], &[][..], [false, false]),
        (&[SaslPlaintext], &[open], [false, true]),
        (&[SaslPlaintext], &[no_acls], [false, true]),
        (&[SaslPlaintext], &[anonymous], [false, false]),
        (&[SaslPlaintext, Plaintext], &[], [false, false]),
        (&[SaslPlaintext, Plaintext], &[open], [true, true]),
        (&[SaslPlaintext, Plaintext], &[no_acls], [true, true]),
    ] {
        let secured = Site::new().start(protocols, &[settings, &[LISTENER]].concat());
        leave_names(&secured);
        let (http, [anybody, user]) = (Http::of(&secured), expected);
        for (login, expected) in [
            (String::new(), anybody),
            (basic(ADMIN, "wrong"), anybody),
            (basic("alice", &password("alice")), user),
            (basic(ADMIN, &password(ADMIN)), true),
        ] {
            assert_eq!(shows_names(&http, &login), expected, "{protocols:?} {settings:?} {login}");
        }
    }
}

#[test]
fn top_logs_in_for_names_and_an_acl_opens_them_to_a_host() {
    let secured = Secured::start(&[LISTENER]);
    leave_names(&secured);
    let http = Http::of(&secured);
    let file = secured.site.client_file("top.properties", &secured.site.client(SaslSsl, ADMIN));
    for flags in [&["--command-config", &file][..], &[]] {
        let mut top = corelog();
        top.args(["top", "--since-start", "--http", &http.0]).args(flags);
        let (output, has_login) = (run(top, b""), !flags.is_empty());
        assert_eq!(text(&output.stderr).contains("pseudonyms"), !has_login);
        assert_eq!(text(&output.stdout).contains(NAMES[0]), has_login);
    }
    let for_users = "acl add --principal User:* --cluster --operation describe";
    printed(secured.ask(ADMIN, &Vec::from_iter(for_users.split(' '))));
    assert!(shows_names(&http, &basic("alice", &password("alice"))));
    for (host, expected) in [("192.0.2.1", false), ("127.0.0.0/8", true)] {
        let line = "acl add --principal ANONYMOUS --cluster --operation describe --host";
        printed(secured.ask(ADMIN, &Vec::from_iter(line.split(' ').chain([host]))));
        assert_eq!(shows_names(&http, ""), expected, "{host}");
    }
}

#[test]
fn wrong_passwords_hold_no_slot_from_a_health_check() {
    // Longer than a connection may last.
    let delay = "connection.failed.authentication.delay.ms=60000";
    let secured = Secured::start(&[LISTENER, "http.security.protocol=SASL_PLAINTEXT", delay]);
    let http = Http::of(&secured);
    let request = format!("GET /metrics HTTP/1.1\r\nHost: test\r\n{}\r\n", basic(ADMIN, "wrong"));
    let guess = |_| {
        let mut socket = TcpStream::connect(&http.0).expect("it listens");
        socket.write_all(request.as_bytes()).expect("room in the kernel");
        socket
    };
    let _in_all_slots = Vec::from_iter((0..32).map(guess));
    assert_eq!(http.get("/healthz", None, "").0, 200);
    let line = secured.logged("closed an HTTP connection");
    assert!(line.contains("while others waited"), "{line}");
}

#[test]
fn slow_and_abandoned_handshakes_are_closed_and_hold_no_slot_from_a_health_check() {
    // With 33 handshakes in 32 slots, one is closed for the last and one for the health check.
    for (deadline_ms, each, closed, words) in
        [(1_000, 1, 3, "TLS handshake took too long"), (600_000, 11, 2, "while others waited")]
    {
        let deadline = format!("connection.authentication.timeout.ms={deadline_ms}");
        let secured = Secured::start(&[LISTENER, "http.security.protocol=SASL_SSL", &deadline]);
        let (http, tls) = (Http::of(&secured), secured.site.client(SaslSsl, ADMIN));
        let config = TlsClient::new(&tls).expect("valid").config();
        let session = ClientConnection::new(config, server_name(HOST).expect("a name"));
        let mut hello = Vec::new();
        session.expect("a session").write_tls(&mut hello).expect("a ClientHello");
        let starts = [&hello[..0], &hello[..3], &hello[..]];
        let open = |start: &[u8]| {
            let mut socket = TcpStream::connect(&http.0).expect("it listens");
            socket.set_read_timeout(Some(TIMEOUT)).expect("a socket");
            socket.write_all(start).expect("room in the kernel");
            socket
        };
        for start in starts {
            let abandoned = open(start);
            abandoned.shutdown(Shutdown::Write).expect("a socket");
            assert_closed(abandoned);
        }
        let mut slow = Vec::from_iter(starts.repeat(each).into_iter().map(open));
        // On a busy machine the check's own handshake can miss the short deadline.
        let tries = if deadline_ms == 1_000 { 5 } else { 1 };
        assert!((0..tries).any(|_| http.get("/healthz", Some(&tls), "").0 == 200), "{words}");
        slow.drain(..closed).for_each(assert_closed);
        // Only the first closing is logged, so no other limit has closed one before.
        let line = secured.logged("closed an HTTP connection");
        assert!(line.contains(words), "{line}");
    }
}

#[test]
fn a_client_certificate_is_required_except_for_health_checks() {
    let own = ["http.security.protocol=SSL", "listener.name.http.ssl.client.auth=required"];
    let secured = Site::new().start(&[Ssl], &[LISTENER, own[0], own[1]]);
    let (http, site) = (Http::of(&secured), &secured.site);
    for (client, expected) in [
        (site.client(SaslSsl, "no certificate"), [200, 403]),
        (site.client(Ssl, "alice"), [200, 403]),
        (site.client(Ssl, ADMIN), [200, 200]),
    ] {
        assert_eq!(
            ["/healthz", "/metrics"].map(|path| http.get(path, Some(&client), "").0),
            expected
        );
    }
}

#[test]
fn scram_users_tokens_and_acls_count() {
    // A public key, and its token for `admin` that expires in 2100.
    let keys = r#"{"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "1",
        "x": "THYc5WWMEqYdlpv9xHoAKa0ouLoxs8SY62HsctWW-Cg"}]}"#;
    let token = "eyJhbGciOiJFZERTQSIsImtpZCI6IjEifQ.\
        eyJpc3MiOiJpIiwiYXVkIjoiYSIsInN1YiI6ImFkbWluIiwiaWF0IjoxLCJleHAiOjQxMDI0NDQ4MDB9.\
        vVcvciqkrQYL8RBJ-2_72eoUcwrEiCfaUFQkwFXtmVt5MueS3-W6xpruKHWYKcOTMVoH0Lr3YR9nQ9vDLl1gDA";
    let site = Site::new();
    let url = format!("sasl.oauthbearer.jwks.endpoint.url=file:{}", site.write("jwks", keys));
    let settings = [
        LISTENER,
        "http.security.protocol=SASL_PLAINTEXT",
        "listener.name.http.sasl.enabled.mechanisms=SCRAM-SHA-512,OAUTHBEARER",
        "sasl.oauthbearer.expected.issuer=i",
        "sasl.oauthbearer.expected.audience=a",
        &url,
    ];
    let secured = site.start(&[SaslSsl], &settings);
    let http = Http::of(&secured);
    let status = |login: &str| http.get("/version", None, login).0;
    let bearer = |token: &str| status(&format!("Authorization: Bearer {token}\r\n"));
    assert_eq!([bearer(token), bearer(&token[..token.len() - 4])], [200, 401]);
    assert_eq!(status(&basic(ADMIN, &password(ADMIN))), 401, "PLAIN is not enabled for HTTP");
    let carol = basic("carol", "carol-secret");
    let file = secured.site.write("password", "carol-secret");
    assert_eq!(status(&carol), 401);
    for (line, expected) in [
        (&format!("user add carol --password-file {file}")[..], 403),
        ("acl add --principal carol --cluster --operation describe", 200),
        ("acl add --principal carol --cluster --operation describe --deny --host 127.0.0.1", 403),
        ("user remove carol", 401),
    ] {
        printed(secured.ask(ADMIN, &Vec::from_iter(line.split(' '))));
        assert_eq!([status(&carol), status(&basic("carol", "wrong"))], [expected, 401], "{line}");
    }
}
