//! Compares our verdict and principal with Java's, on the chains of `tests/chains/make.sh`.

use std::os::unix::net::UnixStream;
use std::process::Command;
use std::thread;

use openssl::ssl::{Ssl, SslContext, SslFiletype, SslMethod, SslVerifyMode};

use super::*;

const CHAINS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/chains");

fn run(files: &Files, program: &str, arguments: &[&str]) -> String {
    let output = Command::new(program).args(arguments).current_dir(&files.0).output();
    let output = output.unwrap_or_else(|error| panic!("{program} is needed: {error}"));
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("UTF-8")
}

/// The principal after a handshake.
fn verdict(files: &Files, case: &[&str]) -> Result<String, String> {
    let (mut judge, mut peer) = (settings("key=v1.pem"), settings("trust=ca.pem"));
    judge.set("ssl.client.auth", "required");
    peer.set("ssl.keystore.location", files.path(case[2]));
    for (name, file) in ["ssl.truststore.location", "ssl.crl.location"].into_iter().zip(&case[3..])
    {
        judge.set(name, files.path(file));
    }
    let (server, client, host) = match case[1] {
        "client" => (judge, peer, "localhost"),
        host => (peer, judge, host),
    };
    let server = TlsServer::new(&server).map_err(|error| error.to_string())?;
    let client = TlsClient::new(&client).map_err(|error| error.to_string())?;
    let end = shake(&server, &client, host)?;
    Ok(format!("ok {}", server.principal(end.peer_certificates())?))
}

/// A handshake with OpenSSL's own TLS as the client, in which both sides sign with this key.
fn shake_with_openssl(files: &Files, key: &str, version: &str) -> Result<(), String> {
    let (key, trust) = (files.path(&format!("{key}-leaf.pem")), files.path("root.trust"));
    let mut own = settings(&format!("client.auth=required enabled.protocols={version}"));
    own.set("ssl.keystore.location", &*key);
    own.set("ssl.truststore.location", &*trust);
    let mut client = SslContext::builder(SslMethod::tls_client()).expect("a context");
    client.set_certificate_chain_file(&key).expect("a certificate");
    client.set_private_key_file(&key, SslFiletype::PEM).expect("a key");
    client.set_ca_file(&trust).expect("an authority");
    // The system's configuration may leave some out.
    let schemes = "ECDSA+SHA256:ECDSA+SHA384:ECDSA+SHA512:ed25519:ed448:RSA+SHA256:\
                   rsa_pss_rsae_sha256:rsa_pss_pss_sha256";
    client.set_sigalgs_list(schemes).expect("known schemes");
    client.set_verify(SslVerifyMode::PEER);
    let client = Ssl::new(&client.build()).expect("a client");
    let (mut ours, theirs) = UnixStream::pair().expect("sockets");
    let client = thread::spawn(move || client.connect(theirs).map_err(|error| error.to_string()));
    let server = ServerConnection::new(TlsServer::new(&own).expect("valid").config());
    server.expect("a server").complete_io(&mut ours).map_err(|error| error.to_string())?;
    client.join().expect("no panic").map(drop)
}

#[test]
fn generated_chains_get_javas_verdict() {
    let files = Files::new("chains");
    let cases = run(&files, &format!("{CHAINS}/make.sh"), &[]);
    let (source, input) = (format!("{CHAINS}/Verdicts.java"), files.write("cases", &cases));
    let exports = "--add-exports=java.base/sun.security.util=ALL-UNNAMED";
    let java = run(&files, "java", &["-XX:TieredStopAtLevel=1", exports, &source, &input]);
    assert!(cases.lines().count() > 200 && cases.lines().count() == java.lines().count());
    let mut wrong = Vec::new();
    for (line, java) in cases.lines().zip(java.lines()) {
        let case = Vec::from_iter(line.split(' '));
        let ours = verdict(&files, &case);
        println!("{line}: {ours:?}");
        let is_expected = match (case[0], &ours) {
            ("ok", Ok(principal)) => principal == java,
            ("refused", Err(_)) => java.starts_with("refused"),
            ("stricter", Err(_)) => java.starts_with("ok"),
            _ => false,
        };
        wrong.extend((!is_expected).then(|| format!("{line}: {ours:?}; Java: {java}")));
    }
    for key in ["p384", "p521", "rsa", "rsa-pss", "ed25519", "ed448"] {
        for version in ["TLSv1.2", "TLSv1.3"] {
            // rustls negotiates these two only in TLS 1.3.
            let works = version == "TLSv1.3" || !["rsa-pss", "ed448"].contains(&key);
            let end = shake_with_openssl(&files, key, version);
            wrong.extend((end.is_ok() != works).then(|| format!("{key} {version}: {end:?}")));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    check_renewals(&files);
}

/// A renewal needs only the usages in which the node presents its certificate.
fn check_renewals(files: &Files) {
    let node = |key: &str, client_auth: &str| {
        let mut properties = settings(&format!("client.auth={client_auth}"));
        properties.set("ssl.keystore.location", files.path(&format!("{key}.pem")));
        properties.set("ssl.truststore.location", files.path("root.trust"));
        properties
    };
    // ssl.client.auth here and on the peer; whether the server and the client take the renewal.
    for (renewal, own, peers, expected) in [
        ("server-only", "none", "none", [true, true]),
        ("server-only", "required", "none", [true, false]),
        ("server-only", "none", "required", [true, false]),
        ("client-only", "required", "required", [false, true]),
        ("agreement", "none", "none", [false, false]),
    ] {
        let server = TlsServer::new(&node("v1", peers)).expect("valid");
        let client = TlsClient::new(&node("v1", own)).expect("valid");
        shake(&server, &client, "a.example.com").expect("a connection");
        for reload in [Reload::Change, Reload::Request] {
            let both: [&dyn Reloadable; 2] = [&server, &client];
            let taken = both.map(|side| side.prepare(&node(renewal, own), reload).is_ok());
            assert_eq!(taken, expected, "{renewal} {own} {peers} {reload:?}");
        }
    }
}
