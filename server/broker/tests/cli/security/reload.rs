//! Certificates are replaced under load, by file, by SIGHUP and by a dynamic config.

use std::fs;
use std::os::unix::fs::symlink;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, SystemTime};

use corelog_client::Stream;
use corelog_security::protocol::SecurityProtocol::Ssl;
use corelog_security::tls::authority::{Authority, Issued};
use corelog_security::tls::rustls::pki_types::CertificateDer;
use corelog_security::tls::rustls::pki_types::pem::PemObject;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use corelog_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use corelog_wire::records::Records;
use rustix::process::{Pid, Signal, kill_process};

use super::http::{Http, LISTENER};
use super::transport::{batch, produce, produced};
use super::{ADMIN, HOST, Secured, Site};
use crate::printed;
use crate::waits::wait_until;

const KEYSTORE: &str = "listener.name.ssl.ssl.keystore.location";
const TRUSTSTORE: &str = "listener.name.ssl.ssl.truststore.location";

fn renewal(site: &Site) -> Issued {
    site.authority.issue("broker", &[HOST, "localhost"])
}

/// Whether a new connection gets this certificate.
fn serves(secured: &Secured, issued: &Issued) -> bool {
    presents(secured.stream(ADMIN), issued)
}

fn presents(mut stream: Stream, issued: &Issued) -> bool {
    let expected = CertificateDer::from_pem_slice(issued.certificate.as_bytes()).expect("PEM");
    stream.socket().tls().and_then(|tls| tls.peer_certificates()).expect("TLS")[0] == expected
}

fn set_keystore(secured: &Secured, path: &str) -> (ErrorCode, String) {
    set_config(secured, KEYSTORE, path)
}

fn set_config(secured: &Secured, name: &str, path: &str) -> (ErrorCode, String) {
    let value = Some(path.to_owned().into());
    let configs = vec![AlterableConfig { name: name.into(), config_operation: 0, value }];
    let resource = AlterConfigsResource { resource_type: 4, resource_name: "1".into(), configs };
    let request =
        IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    let result = secured.connect(ADMIN).call(&request).expect("a response").responses.remove(0);
    (result.error_code, result.error_message.unwrap_or_default().to_string())
}

fn hang_up(secured: &Secured) {
    let pid = Pid::from_raw(secured.broker.pid().cast_signed()).expect("a process");
    kill_process(pid, Signal::HUP).expect("it runs");
}

/// Produces the record at `offset` on one connection, and fetches it on another.
fn pass_record(producer: &mut Stream, consumer: &mut Stream, offset: usize) {
    // It spans two TLS records.
    let sent = batch(20_000, offset);
    producer.send(9, &produce(0, &sent)).expect("a reader");
    assert_eq!(produced(producer), ErrorCode::None);
    let (fetch_offset, max_bytes) = (offset as i64, 1 << 20);
    let partition =
        FetchPartition { fetch_offset, partition_max_bytes: max_bytes, ..Default::default() };
    let topic = FetchTopic { topic: "t".into(), partitions: vec![partition], ..Default::default() };
    let request = FetchRequest { max_bytes, topics: vec![topic], ..Default::default() };
    let mut response = consumer.call(12, &request).expect("a response");
    let records = response.responses.remove(0).partitions.remove(0).records;
    let Some(Records::Bytes(records)) = records else { panic!("no records at {offset}") };
    // The broker assigns the first 16 bytes.
    assert!(records.ends_with(&sent[16..]), "at {offset}");
}

/// Ends the load also if the test fails.
struct Running<'a>(&'a AtomicBool);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}

#[test]
fn certificates_are_swapped_under_load_and_bad_ones_are_refused() {
    let users = "super.users=User:CN=admin;User:CN=alice";
    let secured = Site::new().start(&[Ssl], &["node.id=1", LISTENER, users]);
    printed(secured.ask(ADMIN, &["topic", "create", "t"]));
    let (client, is_running) = (secured.site.client(Ssl, "alice"), AtomicBool::new(true));
    let connect = || secured.try_stream(Ssl, client.clone()).expect("a connection");
    let mut old = connect();
    let last = thread::scope(|scope| {
        let _running = Running(&is_running);
        scope.spawn(|| {
            // The last round begins after the last swap.
            let (mut offset, mut is_last) = (0, false);
            while !is_last {
                is_last = !is_running.load(Ordering::Relaxed);
                let mut new = connect();
                pass_record(&mut old, &mut new, offset);
                pass_record(&mut new, &mut old, offset + 1);
                offset += 2;
                thread::sleep(Duration::from_millis(20));
            }
        });
        swap_files(&secured);
        swap_by_config(&secured)
    });
    drop(old);
    let (status, _, site) = secured.stop();
    assert!(status.success());
    let restarted = site.start(&[Ssl], &["node.id=1"]);
    assert!(serves(&restarted, &last));
}

#[test]
fn the_first_connection_after_a_restart_meets_the_stores_of_the_dynamic_configs() {
    let secured = Site::new().start(&[Ssl], &["node.id=1"]);
    let (site, authority) = (&secured.site, Authority::new("new CA"));
    let (old, mut new) = (site.client(Ssl, "alice"), site.client(Ssl, "bob"));
    new.set(
        "ssl.keystore.location",
        site.write("new.pem", &authority.issue("bob", &[]).keystore()),
    );
    let both = site.authority.certificate() + &authority.certificate();
    for (name, path) in [
        (KEYSTORE, site.write("moved.pem", &renewal(site).keystore())),
        (TRUSTSTORE, site.write("trust.pem", &both)),
    ] {
        assert_eq!(set_config(&secured, name, &path), (ErrorCode::None, String::new()));
    }
    let (_, _, site) = secured.stop();
    // A running node would refuse another subject, and advise a restart.
    let renamed = site.authority.issue("renamed", &[HOST]);
    site.write("moved.pem", &renamed.keystore());
    site.write("trust.pem", &authority.certificate());
    let restarted = site.start(&[Ssl], &["node.id=1"]);
    assert!(restarted.try_connect(Ssl, old).is_err(), "the removed authority is trusted");
    assert!(presents(restarted.try_stream(Ssl, new).expect("a connection"), &renamed));
}

#[test]
fn revocation_in_kafka_opts_needs_lists_and_these_close_open_connections() {
    let (site, until) = (Site::new(), SystemTime::now() + Duration::from_secs(3600));
    let mut command = site.command(&[Ssl], &[]);
    command.env("KAFKA_OPTS", "-Dcom.sun.net.ssl.checkRevocation=true");
    let refusal = String::from_utf8(crate::broker::run(command, b"").stderr).expect("UTF-8");
    assert!(refusal.contains("KAFKA_OPTS") && refusal.contains("ssl.crl.location"), "{refusal}");
    let lists =
        format!("ssl.crl.location={}", site.write("crl", &site.authority.revoke(&[], until)));
    let secured = site.start(&[Ssl], &[&lists]);
    let (site, request) = (&secured.site, IncrementalAlterConfigsRequest::default());
    let alice = site.client(Ssl, "alice");
    let mut open =
        [secured.try_connect(Ssl, alice.clone()).expect("valid"), secured.connect("bob")];
    let certificate = fs::read_to_string(site.path("alice.pem")).expect("written");
    site.write("crl", &site.authority.revoke(&[&certificate], until));
    wait_until("the reload", || secured.try_connect(Ssl, alice.clone()).is_err());
    assert_eq!(open.each_mut().map(|one| one.call(&request).is_ok()), [false, true]);
}

fn swap_files(secured: &Secured) {
    let (site, http) = (&secured.site, Http::of(secured));
    let metric = |line: &str| http.get("/metrics", None, "").1.lines().any(|one| one == line);
    // As Kubernetes does it.
    let linked = renewal(site);
    symlink(site.write("linked.pem", &linked.keystore()), site.path("link")).expect("a link");
    fs::rename(site.path("link"), site.path("server.pem")).expect("renamed");
    wait_until("the reload", || serves(secured, &linked));
    let next = renewal(site);
    site.write("server.pem", &next.keystore()[..400]);
    assert!(secured.logged("listener SSL keeps its old certificates").contains("no END line"));
    wait_until("the reload", || metric("corelog_tls_refused_listeners 1"));
    assert!(metric("corelog_tls_reload_failures_total 1") && serves(secured, &linked));
    site.write("server.pem", &next.keystore());
    hang_up(secured);
    wait_until("the reload", || {
        serves(secured, &next) && metric("corelog_tls_refused_listeners 0")
    });
    hang_up(secured);
    secured.logged("the certificates of listener SSL are unchanged");
}

/// Returns the last certificate.
fn swap_by_config(secured: &Secured) -> Issued {
    let site = &secured.site;
    let renamed = site.authority.issue("other", &[HOST, "localhost"]).keystore();
    for (path, cause) in [
        (site.path("missing.pem"), "No such file"),
        (site.write("renamed.pem", &renamed), "ssl.allow.dn.changes"),
    ] {
        let (code, message) = set_keystore(secured, &path);
        assert!(code == ErrorCode::InvalidRequest && message.contains(cause), "{message}");
    }
    let (moved, last) = (renewal(site), renewal(site));
    let path = site.write("moved.pem", &moved.keystore());
    assert_eq!(set_keystore(secured, &path), (ErrorCode::None, String::new()));
    wait_until("the reload", || serves(secured, &moved));
    // The same value again, with another content.
    site.write("moved.pem", "");
    assert_eq!(set_keystore(secured, &path).0, ErrorCode::InvalidRequest);
    site.write("moved.pem", &last.keystore());
    assert_eq!(set_keystore(secured, &path).0, ErrorCode::None);
    wait_until("the reload", || serves(secured, &last));
    last
}

#[test]
fn a_new_truststore_decides_who_connects() {
    let site = Site::new();
    let trust = format!(
        "ssl.truststore.location={}",
        site.write("trust.pem", &site.authority.certificate())
    );
    let secured = site.start(&[Ssl], &[&trust]);
    let (site, authority) = (&secured.site, Authority::new("new CA"));
    let (old, mut new) = (site.client(Ssl, "alice"), site.client(Ssl, "bob"));
    new.set(
        "ssl.keystore.location",
        site.write("new.pem", &authority.issue("bob", &[]).keystore()),
    );
    let connects = || [&old, &new].map(|one| secured.try_connect(Ssl, one.clone()).is_ok());
    assert_eq!(connects(), [true, false]);
    site.write("trust.pem", &authority.certificate());
    hang_up(&secured);
    secured.logged("listener SSL has reloaded its certificates");
    assert_eq!(connects(), [false, true]);
}
