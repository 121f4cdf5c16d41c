//! Handshakes in memory, with each kind of store and certificate. `tests/stores/make.sh` has made
//! the files.

mod chains;
mod lists;

use std::fs;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ClientConnection, Connection, HandshakeKind, ServerConnection};

use super::authority::{Authority, Issued};
use super::mapping::Mapping;
use super::source::Source;
use super::store::{Role, Store};
use super::*;
use crate::properties::Properties;

const STORES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stores");
const DAY: Duration = Duration::from_secs(24 * 3600);

/// A temporary directory.
struct Files(std::path::PathBuf);

impl Files {
    fn new(name: &str) -> Files {
        let path = std::env::temp_dir().join(format!("corelog-tls-{name}-{}", std::process::id()));
        fs::create_dir_all(&path).expect("writable");
        Files(path)
    }

    fn path(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }

    fn write(&self, name: &str, bytes: impl AsRef<[u8]>) -> String {
        fs::write(self.path(name), bytes).expect("writable");
        self.path(name)
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// From words such as `key=v3.pem client.auth=required`.
fn settings(words: &str) -> Properties {
    let setting = |word: &str| match word.split_once('=').expect("a setting") {
        ("key", file) => ("ssl.keystore.location".to_owned(), format!("{STORES}/{file}")),
        ("trust", file) => ("ssl.truststore.location".to_owned(), format!("{STORES}/{file}")),
        (name, value) => (format!("ssl.{name}"), value.replace('@', &format!("{STORES}/"))),
    };
    words.split_whitespace().map(setting).collect()
}

/// A node that requires certificates, with its stores in the settings.
fn inline(own: &Issued, trusted: &Authority) -> Properties {
    let mut properties = settings("client.auth=required");
    properties.set("ssl.keystore.key", own.key.clone());
    properties.set("ssl.keystore.certificate.chain", own.certificate.as_str());
    properties.set("ssl.truststore.certificates", trusted.certificate());
    properties
}

/// The server's side after the handshake, or the first error.
fn shake(server: &TlsServer, client: &TlsClient, host: &str) -> Result<Connection, String> {
    shake_with(server, client.config(), host)
}

fn shake_with(
    server: &TlsServer,
    client: Arc<ClientConfig>,
    host: &str,
) -> Result<Connection, String> {
    let client = ClientConnection::new(client, server_name(host)?).expect("a client");
    let server = ServerConnection::new(server.config()).expect("a server");
    let mut ends = [Connection::from(client), Connection::from(server)];
    for turn in 0..8 {
        let mut bytes = Vec::new();
        while ends[turn % 2].wants_write() {
            ends[turn % 2].write_tls(&mut bytes).expect("memory");
        }
        let (receiver, mut rest) = (&mut ends[1 - turn % 2], &bytes[..]);
        while !rest.is_empty() {
            receiver.read_tls(&mut rest).expect("memory");
            receiver.process_new_packets().map_err(|error| explain(&error))?;
        }
    }
    assert!(ends.iter().all(|end| !end.is_handshaking()));
    let [_, server] = ends;
    Ok(server)
}

/// The version, suite and principal of a connection to `localhost`, or why there is none.
fn outcome(server: &Properties, client: &Properties) -> String {
    let run = || {
        let server = TlsServer::new(server).map_err(|error| error.to_string())?;
        let client = TlsClient::new(client).map_err(|error| error.to_string())?;
        let end = shake(&server, &client, "localhost")?;
        let (version, suite) =
            end.protocol_version().zip(end.negotiated_cipher_suite()).expect("set");
        let principal = server.principal(end.peer_certificates())?;
        Ok::<_, String>(format!("ok {version:?} {:?} {principal}", suite.suite()))
    };
    run().unwrap_or_else(|error| error)
}

#[track_caller]
fn check(server: &str, client: &str, expected: &str) {
    let outcome = outcome(&settings(server), &settings(client));
    assert!(outcome.contains(expected), "{server} | {client}: {outcome}");
    assert!(!outcome.contains("-secret"), "{outcome}");
}

#[test]
fn the_default_truststore_counts_where_no_other_is_set() {
    let default = "default.truststore.location=@trust.p12 default.truststore.password=store-secret";
    let server = "key=v3.pem client.auth=required";
    let client = format!("key=v3.pem {default} truststore.password=bad-secret");
    check(&format!("{server} {default}"), &client, "User:CN=v3");
    let other = settings(&format!("{server} {default} trust=small.pem"));
    assert!(!outcome(&other, &settings(&client)).starts_with("ok "));
    for (client, expected) in [
        ("default.truststore.location=@missing trust=ca.pem", "ok "),
        ("default.truststore.location=@missing", "ssl.default.truststore.location: "),
        ("default.truststore.location=@trust.p12", "set ssl.default.truststore.password"),
        ("default.truststore.location=@ca.pem default.truststore.type=PKCS11", "not supported"),
    ] {
        check("key=v3.pem", client, expected);
    }
}

#[test]
fn trust_without_a_truststore_is_named_for_the_warning() {
    for (words, expected) in [
        ("", Some("any public authority")),
        ("default.truststore.location=@ca.pem", Some("any authority in the default truststore")),
        ("default.truststore.location=@ca.pem ca.location=probe", Some("any public authority")),
        ("default.truststore.location=@ca.pem trust=ca.pem", None),
    ] {
        let properties = settings(words);
        let sources = super::source::Sources::read(&properties).expect("readable");
        assert_eq!(sources.implied_trust(), expected, "{words}");
    }
}

#[test]
fn stores_of_each_format_open_or_are_refused_by_their_cause() {
    for (server, expected) in [
        ("key=v3.pem keystore.type=PEM", "ok "),
        ("key=aes.pem key.password=key-secret", "ok "),
        ("key=des3.pem key.password=key-secret", "ok "),
        ("key=pbe.pem key.password=key-secret", "ok "),
        ("key=openssl.p12 keystore.password=store-secret", "ok "),
        ("key=legacy.p12 keystore.password=store-secret keystore.type=pkcs12", "ok "),
        ("key=openssl.p12 keystore.password=store-secret key.password=unused", "ok "),
        ("key=accent.p12 keystore.password=gehéim", "ok "),
        ("key=empty.p12", "ok "),
        ("key=bare.p12", "ok "),
        ("key=empty-aes.p12", "ok "),
        ("key=accent-aes.p12 keystore.password=gehéim", "ok "),
        ("key=slow.p12 keystore.password=store-secret", "too many iterations"),
        ("key=aes.pem", "needs a password; set ssl.key.password"),
        ("key=pbe.pem key.password=bad-secret", "correct ssl.key.password"),
        ("key=openssl.p12 keystore.password=bad-secret", "correct ssl.keystore.password"),
        ("key=keytool.jks keystore.password=bad-secret", "correct ssl.keystore.password"),
        ("key=keytool.jks keystore.password=store-secret", "set ssl.key.password"),
        ("key=keytool.jks", "set ssl.keystore.password"),
        ("key=traditional.pem", "openssl pkcs8 -topk8"),
        ("key=small.pem", "unsupported type or size"),
        ("key=ca.pem", "has no private key"),
        ("key=make.sh", "is neither PEM, PKCS12 nor JKS"),
        ("key=missing", "cannot be read: No such file"),
        ("key=.", "not a regular file"),
        ("key=v3.pem keystore.type=PKCS11", "is not supported"),
        ("key=v3.pem keystore.key=x", "is set too"),
        ("key=v3.pem certificate.location=@v1.pem", "does not match the certificate"),
        ("", "needs a key"),
    ] {
        check(server, "trust=ca.pem", expected);
    }
    for (client, expected) in [
        ("trust=trust.jks", "ok "),
        ("trust=trust.jks truststore.password=store-secret", "ok "),
        ("trust=trust.p12 truststore.password=store-secret", "ok "),
        ("trust=openssl-trust.p12 truststore.password=store-secret", "ok "),
        ("ca.location=@ca.pem", "ok "),
        ("trust=trust.jks truststore.password=bad-secret", "correct ssl.truststore.password"),
        ("trust=trust.p12", "set ssl.truststore.password"),
        ("trust=traditional.pem", "traditional encryption"),
    ] {
        check("key=v3.pem", client, expected);
    }
    // Self-signed by keytool, with the keystore as the truststore.
    for (file, more) in [("keytool.p12", ""), ("keytool.jks", "key.password=key-secret")] {
        let passwords = "keystore.password=store-secret truststore.password=store-secret";
        let both = format!("key={file} trust={file} {passwords} {more} client.auth=required");
        check(&both, &both, "User:CN=localhost");
    }
}

#[test]
fn of_two_keys_each_side_takes_the_one_for_its_usage() {
    let both = "key=two-keys.p12 keystore.password=store-secret client.auth=required";
    let server = format!("{both} trust=client-only.pem");
    check(&server, &format!("{both} trust=ca.pem"), "User:CN=client-only");
    // As a truststore it vouches for the certificates of its keys, and not for their issuers.
    let client = "trust=two-keys.p12 truststore.password=store-secret";
    check("key=server-only.pem", client, "ok ");
    check("key=v3.pem", client, "not from a trusted authority");
}

#[test]
fn pem_is_read_as_people_save_it() {
    let text = fs::read_to_string(format!("{STORES}/v3.pem")).expect("a fixture");
    let mut blocks: Vec<_> = text.split("-----BEGIN").skip(1).collect();
    blocks.reverse();
    for (text, expected) in [
        (format!("\u{feff}{}", text.replace('\n', "\r\n").trim_end()), "ok "),
        (text.replace('\n', " "), "ok "),
        (text.replace('\n', ""), "ok "),
        (text.replace('\n', "\\n"), "ok "),
        (text.replace("-----BEGIN", "0 Bag Attributes\n-----BEGIN"), "ok "),
        (format!("-----BEGIN{}", blocks.join("-----BEGIN")), "ok "),
        (text[..text.len() - 40].to_owned(), "(number 3) that has no END line"),
        (text.replacen("\nM", "\n!", 1), "(number 1) that is not valid Base64"),
    ] {
        let server = Properties::from_iter([("ssl.keystore.key", text.as_str())]);
        let outcome = outcome(&server, &settings("trust=ca.pem"));
        assert!(outcome.contains(expected), "{text}: {outcome}");
    }
}

#[test]
fn a_cut_or_damaged_store_is_an_error() {
    let passwords = settings("keystore.password=store-secret key.password=key-secret");
    let opens = |bytes: Vec<u8>| {
        let source = Source { setting: "", path: None, bytes: bytes.into() };
        Store::read(&source, Role::Keystore, &passwords).is_ok()
    };
    // Without a MAC some damage goes unnoticed, but all of it reaches the parser.
    for (file, has_mac) in [("keytool.jks", true), ("bare.p12", false)] {
        let whole = fs::read(format!("{STORES}/{file}")).expect("a fixture");
        assert!(opens(whole.clone()));
        for place in (0..whole.len()).step_by(7) {
            let mut damaged = whole.clone();
            damaged[place] ^= 0x10;
            assert!(!(opens(damaged) && has_mac), "{file} {place}");
            assert!(!opens(whole[..place].to_vec()), "{file} {place}");
        }
    }
}

#[test]
fn certificates_that_java_accepts_are_verified_in_both_roles_and_versions() {
    let unknown = "not from a trusted authority";
    for version in ["TLSv1.2", "TLSv1.3"] {
        for (file, trust, as_server, as_client) in [
            ("v3.pem", "ca.pem", "ok ", "User:CN=v3"),
            ("v1.pem", "ca.pem", "ok ", "User:CN=localhost"),
            ("no-san.pem", "ca.pem", "ok ", "User:CN=localhost"),
            ("no-san.pem", "no-san.crt.pem", "ok ", "User:CN=localhost"),
            ("ca-leaf.pem", "ca.pem", "ok ", "User:CN=ca-leaf"),
            ("other-san.pem", "ca.pem", "not for the host \"localhost\"", "User:CN=localhost"),
            ("server-only.pem", "ca.pem", "ok ", "extended key usage"),
            ("server-only.pem", "server-only.pem", "ok ", "User:CN=server-only"),
            ("v1-indirect.pem", "ca.pem", "ok ", "User:CN=localhost"),
            ("sha1.pem", "ca.pem", "SHA-1", "SHA-1"),
            ("v1.pem", "no-san.crt.pem", unknown, unknown),
            // A trusted certificate that is no authority has signed these.
            ("forged-v1.pem", "no-san.crt.pem", unknown, unknown),
            ("forged-v3.pem", "no-san.crt.pem", unknown, unknown),
            // The common name must not evade name constraints.
            ("outside.pem", "ca.pem", "name constraints", "name constraints"),
            ("outside.pem", "constrained.crt.pem", "not for the host", "User:CN=localhost"),
            ("outside-v1.pem", "constrained.crt.pem", "not for the host", "User:CN=localhost"),
        ] {
            let version = format!("enabled.protocols={version}");
            check(&format!("key={file} {version}"), &format!("trust={trust}"), as_server);
            let server = format!("key=v3.pem trust={trust} client.auth=required {version}");
            check(&server, &format!("key={file} trust=ca.pem"), as_client);
        }
    }
}

#[test]
fn a_certificate_without_its_key_is_refused() {
    let identity = |file: &str| {
        let properties = settings(&format!("key={file}"));
        let sources = source::Sources::read(&properties).expect("a fixture");
        identity::Identity::load(&sources, certificate::Peer::Client)
            .expect("valid")
            .expect("set")
            .key
    };
    let stolen = CertifiedKey::new(identity("v1.pem").cert.clone(), identity("v3.pem").key.clone());
    for version in ["TLSv1.2", "TLSv1.3"] {
        let words =
            format!("key=v3.pem trust=ca.pem client.auth=required enabled.protocols={version}");
        let server = TlsServer::new(&settings(&words)).expect("valid");
        let mut client = TlsClient::new(&settings(&words)).expect("valid").config();
        let resolver = Arc::new(SingleCertAndKey::from(stolen.clone()));
        Arc::make_mut(&mut client).client_auth_cert_resolver = resolver;
        let error = shake_with(&server, client, "localhost").expect_err("refused");
        assert!(error.contains("signature that is wrong"), "{error}");
    }
}

#[test]
fn a_chain_has_at_most_16_certificates() {
    let properties = settings("key=v1.pem trust=ca.pem");
    let trust = trust::Trust::load(&source::Sources::read(&properties).expect("a fixture"));
    let trust = trust.expect("valid");
    let chain = vec![trust.certificates[0].der.clone(); 16];
    let accepts = |more| trust.verify(certificate::Peer::Client, &chain[0], &chain[..more]).is_ok();
    assert!(accepts(15) && !accepts(16));
}

#[test]
fn settings_choose_versions_suites_and_client_authentication() {
    let suite = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256";
    let subject =
        r"User:1.2.840.113549.1.9.1=#1603614062,CN=\ é\=\#1\ ,OU=x+UID=y,O=A\, B,C=DE,DC=org";
    for (server, client, expected) in [
        ("", "", "ok TLSv1_3"),
        ("protocol=TLSv1.2", "", "ok TLSv1_3"),
        ("", "protocol=TLSv1.2", "ok TLSv1_2"),
        ("enabled.protocols=TLSv1.2,TLSv1.1,TLSv1", "", "ok TLSv1_2"),
        ("enabled.protocols=TLSv1.1", "", "none of [\"TLSv1.1\"] is supported"),
        ("enabled.protocols=TLSv1.3", "protocol=TLSv1.2", "no TLS version or cipher in common"),
        ("cipher.suites=TLS_CHACHA20_POLY1305_SHA256", "", "TLS13_CHACHA20"),
        (&format!("cipher.suites=TLS_RSA_WITH_AES_128_CBC_SHA,{suite}"), "", suite),
        (&format!("cipher.suites={suite} enabled.protocols=TLSv1.3"), "", "no suite fits"),
        ("", "key=v1.pem", "User:ANONYMOUS"),
        ("client.auth=requested", "", "User:ANONYMOUS"),
        (
            "client.auth=requested",
            "key=keytool.jks keystore.password=store-secret key.password=key-secret",
            "not from a trusted",
        ),
        ("client.auth=REQUIRED", "", "sent no certificate"),
        ("client.auth=", "", "use none, requested or required"),
        ("client.auth=true", "", "use none, requested or required"),
        ("client.auth=required", "key=subject.pem", subject),
        (
            "client.auth=required",
            "key.location=@v1.pem certificate.location=@v1.pem",
            "User:CN=localhost",
        ),
        ("client.auth=required principal.mapping.rules=RULE:x/y/", "key=v1.pem", "no rule of"),
        ("key=other-san.pem", "endpoint.identification.algorithm=", "ok "),
        ("", "endpoint.identification.algorithm= trust=no-san.crt.pem", "not from a trusted"),
        ("", "endpoint.identification.algorithm=false", "use https"),
    ] {
        check(
            &format!("key=v3.pem trust=ca.pem {server}"),
            &format!("trust=ca.pem {client}"),
            expected,
        );
    }
}

#[test]
fn expired_foreign_and_wrong_host_certificates_are_refused() {
    let (authority, now) = (Authority::new("ca"), SystemTime::now());
    let good = inline(&authority.issue("good", &["localhost"]), &authority);
    let between = |from, until| authority.issue_between("bad", &["localhost"], from, until);
    for (bad, expected) in [
        (between(now - 2 * DAY, now - DAY), "expired on"),
        (between(now + DAY, now + 2 * DAY), "is not valid before"),
        (Authority::new("other").issue("bad", &["localhost"]), "not from a trusted authority"),
        (Authority::new("ca").issue("bad", &["localhost"]), "signature that is wrong"),
    ] {
        let bad = inline(&bad, &authority);
        for outcome in [outcome(&good, &bad), outcome(&bad, &good)] {
            assert!(outcome.contains(expected), "{outcome}");
        }
    }
    let expired = between(now - 2 * DAY, now - DAY);
    let mut pinning = good.clone();
    pinning.set("ssl.truststore.certificates", expired.certificate.as_str());
    assert!(outcome(&inline(&expired, &authority), &pinning).contains("expired on"));
    let elsewhere = inline(&authority.issue("localhost", &["a.example", "::1"]), &authority);
    assert!(outcome(&elsewhere, &good).contains("not for the host \"localhost\""));
    let (server, client) = (TlsServer::new(&elsewhere), TlsClient::new(&good));
    shake(&server.expect("valid"), &client.expect("valid"), "[::1]").expect("its address");
}

#[test]
fn a_reload_takes_a_renewal_and_keeps_the_old_certificate_otherwise() {
    let (authority, other, now) =
        (Authority::new("ca"), Authority::new("other"), SystemTime::now());
    let first = inline(&authority.issue("node", &["localhost"]), &authority);
    let server = TlsServer::new(&first).expect("valid");
    let client = TlsClient::new(&first).expect("valid");
    assert_eq!(server.reload(&first), Ok(false));
    let renewal = authority.issue_between("node", &["localhost", "b"], now - DAY, now + DAY);
    let mismatched = Issued { key: authority.issue("node", &[]).key, ..renewal.clone() };
    for (bad, expected) in [
        (authority.issue_between("node", &["localhost"], now - 2 * DAY, now - DAY), "expired"),
        (authority.issue("renamed", &["localhost"]), "ssl.allow.dn.changes"),
        (authority.issue("node", &["b"]), "ssl.allow.san.changes"),
        (mismatched, "does not match"),
    ] {
        let error = server.reload(&inline(&bad, &authority)).expect_err(expected).to_string();
        assert!(error.contains(expected), "{error}");
        shake(&server, &client, "localhost").expect("the old certificate");
    }
    let foreign = inline(&other.issue("node", &["localhost"]), &authority);
    assert!(client.reload(&foreign).expect_err("distrusted").fault.contains("not from a trusted"));
    assert_eq!(server.reload(&inline(&renewal, &authority)), Ok(true));
    let end = shake(&server, &client, "b").expect("the new name");
    assert_eq!(end.handshake_kind(), Some(HandshakeKind::Full));
    let expiries = server.expiries();
    let listed = expiries.iter().map(|one| (one.store, &one.subject[..], one.is_in_own_chain));
    assert!(listed.eq([("keystore", "CN=node", true), ("truststore", "CN=ca", true)]));
    // The client has connected before, and no session lets it in after the trust has changed.
    let mut renamed = inline(&authority.issue("renamed", &["localhost", "b"]), &other);
    renamed.set("ssl.allow.dn.changes", "true");
    assert_eq!(server.reload(&renamed), Ok(true));
    assert!(shake(&server, &client, "b").expect_err("refused").contains("not from a trusted"));
}

#[test]
fn a_node_is_asked_to_change_its_authority_only_in_steps() {
    let authorities = [Authority::new("old"), Authority::new("new")];
    let stores = |(issuer, trusted): (usize, &[usize])| {
        let issuer = &authorities[issuer];
        let mut properties = inline(&issuer.issue("node", &["localhost"]), issuer);
        let trusted = trusted.iter().map(|one| authorities[*one].certificate());
        properties.set("ssl.truststore.certificates", String::from_iter(trusted));
        properties
    };
    // The issuer and the trusted authorities, before and after.
    for (before, after, reload, is_accepted) in [
        ((0, &[0][..]), (0, &[0, 1][..]), Reload::Request, true),
        ((0, &[0, 1]), (1, &[0, 1]), Reload::Request, true),
        ((1, &[0, 1]), (1, &[1]), Reload::Request, true),
        ((0, &[0]), (1, &[0, 1]), Reload::Request, false),
        ((0, &[0, 1]), (1, &[1]), Reload::Request, false),
        ((0, &[0]), (1, &[1]), Reload::Request, false),
        ((0, &[0]), (1, &[1]), Reload::Change, true),
        ((0, &[0]), (1, &[0]), Reload::Change, false),
        ((0, &[0]), (1, &[0]), Reload::Start, true),
    ] {
        let client = TlsClient::new(&stores(before)).expect("valid");
        let error = client.prepare(&stores(after), reload).err();
        assert_eq!(error.is_none(), is_accepted, "{before:?} {after:?} {reload:?}: {error:?}");
    }
}

#[test]
fn a_node_checks_the_form_of_its_own_certificate() {
    for (file, is_accepted) in [("v1.pem", true), ("outside.pem", false), ("sha1.pem", false)] {
        let client = TlsClient::new(&settings(&format!("key={file} trust=ca.pem"))).expect("valid");
        assert_eq!(client.check_own_certificate().is_ok(), is_accepted, "{file}");
    }
}

#[test]
fn mapping_rules_have_javas_semantics() {
    let subject = "CN=Ann,OU=a/b,O=X";
    for (rules, expected) in [
        ("DEFAULT", Ok(Some(subject))),
        ("RULE:^CN=(.*?),.*$/$1/", Ok(Some("Ann"))),
        ("RULE:CN=(.*?),OU=(.*),O=X/$1@$2/U", Ok(Some("ANN@A/B"))),
        (r" RULE:^x$/y/L ,, RULE:CN=(\w+),OU=a\/b.*/$1\/\$/L, DEFAULT,", Ok(Some("ann/$"))),
        ("RULE:CN=(?<who>[^,]*)(z)?.*/${who}$2x$10$4/", Ok(Some("AnnxAnn0$4"))),
        ("RULE:CN=Ann/x/", Ok(None)),
        ("RULE:CN=Ann|y/x/,DEFAULT", Ok(Some(subject))),
        ("RULE:.*/x/", Ok(Some("xx"))),
        ("RULE:CN=(.*?)/$1/", Ok(Some("Ann,OU=a/b,O=X"))),
        ("DEFAULT,default", Err("rule 2 starts with neither")),
        ("RULE:a/b", Err("no / after its replacement")),
        ("RULE:a/b/LU", Err("is followed by 'U'")),
        ("RULE:(?!a).*/b/", Err("look-around")),
        ("RULE:a/$/", Err("$ without a group")),
    ] {
        let mapping =
            Mapping::new(&Properties::from_iter([("ssl.principal.mapping.rules", rules)]));
        match (mapping, expected) {
            (Ok(all), Ok(name)) => assert_eq!(all.apply(subject).as_deref(), name, "{rules}"),
            (Err(error), Err(words)) => assert!(error.fault.contains(words), "{rules}: {error}"),
            (mapping, _) => panic!("{rules}: {mapping:?}"),
        }
    }
}
