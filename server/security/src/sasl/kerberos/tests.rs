//! Tests of GSSAPI against MIT's KDC on loopback, from Debian's package `krb5-kdc`.

use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::*;
use crate::sasl::tests::{Directory, NOW_MS, Stored, client, login, server};
use crate::sasl::{Mechanism, SaslClient, SaslServer};

const MODULE: &str = "com.sun.security.auth.module.Krb5LoginModule required serviceName=kafka";
const PROGRAM_PATH: &str = "/usr/sbin:/usr/bin";

/// A realm with a keytab for each of its principals.
struct Realm {
    directory: Directory,
    kdc: Option<Child>,
}

impl Realm {
    fn start() -> Realm {
        let mut realm = Realm { directory: Directory::new(), kdc: None };
        let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let home = realm.directory.0.display();
        let config = format!(
            "[libdefaults]\ndefault_realm = TEST\ndns_lookup_kdc = false\n\
             dns_canonicalize_hostname = false\nqualify_shortname = \"\"\n\
             udp_preference_limit = 1\ndefault_rcache_name = file2:{home}/replay\n\
             [realms]\nTEST = {{\nkdc = {address}\nkdc_listen = {address}\n\
             kdc_tcp_listen = {address}\ndatabase_name = {home}/db\n\
             key_stash_file = {home}/stash\n}}\n[logging]\ndefault = FILE:{home}/log\n"
        );
        realm.directory.write("krb5.conf", config);
        realm.run("kdb5_util", &["create", "-s", "-P", "master"]);
        for (principal, keytab) in [("kafka/localhost", "kafka"), ("alice", "alice")] {
            realm.run("kadmin.local", &["addprinc", "-randkey", principal]);
            realm.new_key(principal, keytab);
        }
        realm.kdc = Some(realm.command("krb5kdc").arg("-n").stderr(Stdio::null()).spawn().unwrap());
        let deadline = Instant::now() + Duration::from_secs(120);
        while TcpStream::connect(address).is_err() {
            assert!(Instant::now() < deadline, "the KDC does not listen");
            std::thread::sleep(Duration::from_millis(10));
        }
        realm
    }

    fn command(&self, program: &str) -> Command {
        let (mut command, config) = (Command::new(program), self.directory.path("krb5.conf"));
        command.env("KRB5_CONFIG", &config).env("KRB5_KDC_PROFILE", config);
        command.env("PATH", PROGRAM_PATH);
        command
    }

    fn run(&self, program: &str, arguments: &[&str]) {
        let output = self.command(program).args(arguments).output().unwrap();
        assert!(output.status.success(), "{program}: {output:?}");
    }

    fn new_key(&self, principal: &str, keytab: &str) {
        self.run("kadmin.local", &["ktadd", "-k", &self.directory.path(keytab), principal]);
    }

    fn keytab(&self, name: &str, principal: &str) -> String {
        format!("useKeyTab=true keyTab='{}' principal='{principal}'", self.directory.path(name))
    }

    fn server(&self, options: &str, rules: &str) -> Result<Arc<SaslServer>, SettingError> {
        server(&[
            (KRB5_CONF, &self.directory.path("krb5.conf")),
            ("gssapi.sasl.jaas.config", &format!("{MODULE} {options};")),
            ("sasl.kerberos.principal.to.local.rules", rules),
        ])
    }
}

impl Drop for Realm {
    fn drop(&mut self) {
        if let Some(kdc) = &mut self.kdc {
            kdc.kill().and_then(|()| kdc.wait()).ok();
        }
    }
}

fn user(options: &str) -> Arc<SaslClient> {
    client(&[("sasl.jaas.config", &format!("{MODULE} {options};"))]).unwrap()
}

/// Whether MIT's programs are missing. With `REQUIRE_KDC`, which `scripts/test` sets, that fails.
fn skips_without_kdc() -> bool {
    let exists = |name: &str| std::env::split_paths(PROGRAM_PATH).any(|at| at.join(name).exists());
    if ["krb5kdc", "kdb5_util", "kadmin.local", "kinit"].into_iter().all(exists) {
        return false;
    }
    let reason = "the Kerberos test needs the packages krb5-kdc, krb5-admin-server and krb5-user";
    assert!(std::env::var_os("REQUIRE_KDC").is_none(), "{reason}");
    // The harness hides what a passing test prints with `eprintln!`.
    std::io::stderr().write_all(format!("skipped: {reason}\n").as_bytes()).unwrap();
    true
}

/// One test, as a process has one `krb5.conf`.
#[test]
fn logins_with_a_real_kdc() {
    if skips_without_kdc() {
        return;
    }
    let realm = Realm::start();
    let service = realm.keytab("kafka", "kafka/localhost@TEST");
    let server = realm.server(&service, "").unwrap();
    let name = |server: &Arc<SaslServer>, client: &Arc<SaslClient>| {
        login(server, client).map_or_else(|error| error.for_log, |(user, _)| user.to_string())
    };
    let alice = user(&realm.keytab("alice", "alice"));
    assert_eq!(name(&server, &alice), "User:alice");
    assert_eq!(name(&server, &user(&service)), "User:kafka");
    assert!(name(&server, &user(&realm.keytab("alice", "eve"))).contains("no ticket"));

    let cache = realm.directory.path("tickets");
    realm.run("kinit", &["-k", "-t", &realm.directory.path("alice"), "-c", &cache, "alice"]);
    let from_cache = user(&format!("useTicketCache=true ticketCache='{cache}'"));
    let any = realm.server(&realm.keytab("kafka", "*"), "RULE:[1:$1]/U").unwrap();
    assert_eq!(name(&any, &from_cache), "User:ALICE");
    assert!(name(&realm.server(&service, "RULE:[2:$1]").unwrap(), &alice).contains("matches none"));
    let other_service = realm.server(&realm.keytab("alice", "alice"), "").unwrap();
    assert!(login(&other_service, &alice).is_err());

    let Ok(ClientStep::Send(ticket)) = alice.begin("localhost").step(None) else { panic!() };
    let accept =
        |token: &[u8]| server.begin(Mechanism::Gssapi).unwrap().step(token, &Stored, NOW_MS);
    assert!(accept(&ticket).is_ok());
    assert!(accept(&ticket).unwrap_err().for_log.contains("replay"));
    assert!([0, 1, 20, ticket.len() - 1].iter().all(|length| accept(&ticket[..*length]).is_err()));

    realm.new_key("kafka/localhost", "kafka");
    assert_eq!(name(&server, &user(&realm.keytab("alice", "alice"))), "User:alice");

    let bad = [
        (realm.keytab("kafka", "kafka/other@TEST"), "kafka/other@TEST"),
        (realm.keytab("missing", "kafka/localhost"), "cannot read the keytab"),
        ("useTicketCache=true".to_owned(), "needs a keytab"),
    ];
    for (options, fault) in bad {
        let error = realm.server(&options, "").unwrap_err();
        assert!(error.fault.contains(fault), "{error}");
    }
}
