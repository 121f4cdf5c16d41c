//! The command line against a secured broker.

use std::process::Output;

use corelog_security::protocol::SecurityProtocol::{Plaintext, SaslPlaintext, SaslSsl, Ssl};
use corelog_security::tls::authority::Authority;
use corelog_wire::messages::metadata::MetadataRequest;
use serde_json::Value;

use super::{ADMIN, HOST, Secured, Site, password};
use crate::broker::{BrokerProcess, Directory, corelog, run};
use crate::{json, printed, refused, text};

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// Runs a command in the directory of the site's files, with a password in the environment.
fn command(site: &Site, line: &str, password: Option<&str>) -> Output {
    let mut command = corelog();
    command.args(words(line)).current_dir(&site.files.0);
    command.envs(password.map(|password| ("CORELOG_SASL_PASSWORD", password)));
    run(command, b"")
}

#[test]
fn flags_connect_and_each_mismatch_names_its_remedy() {
    let broker = Site::new().start(&[SaslSsl, Ssl, SaslPlaintext, Plaintext], &[]);
    let site = &broker.site;
    site.write("admin.pem", &site.authority.issue(ADMIN, &[HOST]).keystore());
    site.write("other.pem", &Authority::new("other").certificate());
    site.write("password", &format!("{}\r\n", password(ADMIN)));
    site.write("wrong", "hunter2");
    let login = "--sasl-mechanism plain --sasl-user admin";
    let secure = format!("{login} --tls-ca ca.pem");
    let clear = format!("{login} --security-protocol SASL_PLAINTEXT");
    for (listener, flags, error) in [
        (SaslSsl, secure.as_str(), ""),
        (SaslSsl, &format!("{secure} --sasl-password-file password"), ""),
        (Ssl, "--tls-ca ca.pem --tls-cert admin.pem", ""),
        (SaslPlaintext, &clear, ""),
        (SaslSsl, &format!("{secure} --sasl-password-file wrong"), "authentication at"),
        (SaslSsl, &format!("{login} --tls-ca other.pem"), "TLS with"),
        (SaslSsl, "--tls-ca ca.pem", "set security.protocol=SASL_SSL"),
        (SaslSsl, "", "security.protocol"),
        (SaslSsl, &clear, "security.protocol"),
        (Ssl, "--tls-ca ca.pem", "certificate"),
        (SaslPlaintext, "", "one of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512"),
        (SaslPlaintext, &secure, "if the listener has no TLS"),
        (Plaintext, &clear, "expects no SASL"),
    ] {
        let line = format!("acl list --bootstrap {} {flags}", broker.address(listener));
        let output = command(site, &line, Some(&password(ADMIN)));
        assert!(!text(&output.stderr).contains("hunter2"), "{line}");
        match error {
            "" => assert_eq!(printed(output), "no ACLs\n", "{line}"),
            error => refused(&output, 1, &[error]),
        }
    }
    let line = format!("acl list --bootstrap {} {secure}", broker.address(SaslSsl));
    refused(&command(site, &line, None), 2, &["--sasl-password-file", "CORELOG_SASL_PASSWORD"]);

    let mut by_variable = corelog();
    let file = site.client_file("client.properties", &site.client(SaslSsl, ADMIN));
    by_variable.args(["cluster", "status", "--bootstrap", broker.address(SaslSsl)]);
    by_variable.env("CORELOG_COMMAND_CONFIG", file);
    printed(run(by_variable, b""));
}

#[test]
fn the_brokers_host_name_is_verified() {
    let site = Site::new();
    site.write("server.pem", &site.authority.issue("broker", &["other.example"]).keystore());
    let broker = site.start(&[SaslSsl], &[]);
    refused(&broker.ask(ADMIN, &["topic", "list"]), 1, &["TLS with", "other.example"]);
}

#[test]
fn a_verification_needs_the_right_to_read() {
    let broker = Secured::start(&[]);
    let ask = |user, line: &str| broker.ask(user, &words(line));
    printed(ask(ADMIN, "topic create t"));
    printed(ask(ADMIN, "acl add --principal * --cluster --operation describe"));
    printed(ask(ADMIN, "acl add --principal * --topic t --operation all"));
    printed(ask(ADMIN, "acl add --principal bob --deny --topic t --operation read"));
    assert!(printed(ask("alice", "cluster verify t")).starts_with("read 1 replica"));
    let denial = ["cannot be verified", "TOPIC_AUTHORIZATION_FAILED"];
    refused(&ask("bob", "cluster verify t"), 1, &denial);
}

#[test]
fn acls_are_added_explained_and_removed() {
    let broker = Secured::start(&[]);
    let ask = |user, line: &str| broker.ask(user, &words(line));
    let produce = || broker.feed("alice", &["produce", "orders"], b"one\n");
    refused(&ask("alice", "cluster status"), 1, &["DESCRIBE_CONFIGS on the cluster"]);
    printed(ask(ADMIN, "topic create orders"));
    refused(&produce(), 1, &["TOPIC_AUTHORIZATION_FAILED", "needs WRITE on the topic"]);
    refused(&ask("alice", "acl list"), 1, &["`acl list` needs DESCRIBE on the cluster"]);
    for (line, right) in [
        ("feature downgrade group.version=0", "needs ALTER on"),
        ("quota list", "needs DESCRIBE_CONFIGS on"),
        ("quota set --user a producer_byte_rate=1", "needs ALTER_CONFIGS on"),
    ] {
        refused(&ask("alice", line), 1, &[right]);
    }

    let grant = "--principal alice --producer --topic ord --prefixed";
    assert!(printed(ask(ADMIN, &format!("acl add {grant}"))).starts_with("added 3 ACLs\n"));
    printed(produce());
    refused(&ask("alice", "consume orders"), 1, &["`consume` needs READ on the topic"]);
    printed(ask(ADMIN, "acl add --principal bob --consumer --topic orders --group g"));
    assert_eq!(printed(ask("bob", "consume orders")), "one\n");
    let covering = json(ask(ADMIN, "acl list --topic orders -o json"));
    assert_eq!(covering["acls"].as_array().map(Vec::len), Some(5), "{covering}");

    printed(ask(
        ADMIN,
        "acl add --principal * --deny --host 127.0.0.1 --operation write --topic *",
    ));
    refused(&produce(), 1, &["TOPIC_AUTHORIZATION_FAILED"]);
    for (question, code, rule, permission) in [
        ("alice write topic:orders --host 127.0.0.1", 10, "acl", "DENY".into()),
        ("alice write topic:orders", 0, "acl", "ALLOW".into()),
        ("admin write topic:orders --host 127.0.0.1", 0, "super_user", Value::Null),
        ("bob delete topic:orders", 10, "no_matching_acl", Value::Null),
        ("bob alter cluster", 10, "no_acl_on_resource", Value::Null),
    ] {
        let output = ask(ADMIN, &format!("acl explain {question} -o json"));
        refused(&output, code, &[]);
        let found: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        assert_eq!((&found["rule"], &found["acl"]["permission"]), (&rule.into(), &permission));
        assert_eq!(found["unknown"], Value::Array(Vec::new()), "{found}");
    }
    printed(ask(ADMIN, "acl add --principal bob --cluster --operation describe"));
    let unsure = ask("bob", "acl explain admin read group:g");
    assert!(text(&unsure.stdout).contains("uncertain: super.users may allow it"), "{unsure:?}");

    let preview = printed(ask(ADMIN, &format!("acl remove --dry-run {grant}")));
    assert!(preview.starts_with("would remove 3 ACLs\n"), "{preview}");
    assert!(printed(ask(ADMIN, &format!("acl remove {grant}"))).starts_with("removed 3 ACLs\n"));
    refused(&ask(ADMIN, "acl remove --principal bob"), 1, &["to remove 4 ACLs, add --yes"]);
    assert!(printed(ask(ADMIN, "acl remove --yes")).starts_with("removed 5 ACLs\n"));
    let odd = ["acl", "add", "--principal=a\x1b\nb", "--group=g", "--operation=all", "--verbatim"];
    printed(broker.ask(ADMIN, &odd));
    let listed = printed(ask(ADMIN, "acl list"));
    assert!(listed.contains(r"User:a\u{1b}\nb") && listed.lines().count() == 2, "{listed}");
    refused(&ask(ADMIN, "acl add --principal a --topic t"), 2, &["an ACL needs"]);
}

#[test]
fn without_an_authorizer_everything_is_allowed() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    assert!(printed(broker.ask(&words("acl explain a read topic:t"))).contains("no authorizer"));
    refused(&broker.ask(&["acl", "list"]), 1, &["SECURITY_DISABLED"]);
}

#[test]
fn a_user_logs_in_between_its_addition_and_its_removal() {
    let broker = Secured::start(&[]);
    let (site, secret) = (&broker.site, " pa\"ss\\w\u{f6}rd,=");
    let file = site.write("new", &format!("{secret}\n"));
    let login = |mechanism: &str| {
        let flags = format!("--tls-ca ca.pem --sasl-user carol --sasl-mechanism {mechanism}");
        let line = format!("topic list --bootstrap {} {flags}", broker.address(SaslSsl));
        command(site, &line, Some(secret))
    };
    let add = ["user", "add", "carol", "--password-file", &file];
    refused(&broker.ask("alice", &add), 1, &["`user add` needs ALTER on the cluster"]);
    refused(&broker.ask(ADMIN, &add[..3]), 2, &["CORELOG_NEW_PASSWORD"]);
    let added = printed(broker.ask(ADMIN, &add));
    assert_eq!(added, "set the password of `carol` for SCRAM-SHA-256 and SCRAM-SHA-512\n");
    let users = json(broker.ask(ADMIN, &words("user list -o json")));
    assert_eq!(users["users"][0]["name"], "carol");
    assert_eq!(users["users"][0]["credentials"][1]["iterations"], 4096);
    printed(login("SCRAM-SHA-256"));
    let plain = site.write("plain", &password("dave"));
    printed(broker.ask(ADMIN, &["user", "add", "dave", "--password-file", &plain]));
    let mut client = site.client(SaslSsl, "dave");
    client.set("sasl.mechanism", "SCRAM-SHA-256");
    let mut session = broker.try_connect(SaslSsl, client).expect("a login");
    for (line, is_open) in
        [("user remove dave --mechanism scram-sha-256", true), ("user remove dave", false)]
    {
        printed(broker.ask(ADMIN, &words(line)));
        assert_eq!(session.call(&MetadataRequest::default()).is_ok(), is_open, "{line}");
    }

    printed(broker.ask(ADMIN, &words("user remove carol --mechanism scram-sha-256")));
    refused(&login("SCRAM-SHA-256"), 1, &["authentication at"]);
    printed(login("SCRAM-SHA-512"));
    let removed = printed(broker.ask(ADMIN, &words("user remove carol")));
    assert_eq!(removed, "removed the password of `carol` for SCRAM-SHA-512\n");
    refused(&broker.ask(ADMIN, &words("user remove carol")), 1, &["has no SCRAM credential"]);
}

#[test]
fn status_uses_https_and_the_same_credentials() {
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
    let users = "user_admin=\"admin-secret\" user_bob=\"bob-secret\"";
    let broker = Secured::start(&[
        "http.listener=127.0.0.1:0",
        "http.security.protocol=SASL_SSL",
        &format!("listener.name.http.plain.sasl.jaas.config={module} required {users};"),
    ]);
    let logged = broker.logged("metrics and health are at ");
    let url = logged.split_whitespace().find(|word| word.starts_with("https://")).expect(&logged);
    let login = |user: &str| format!("--tls-ca ca.pem --sasl-user {user}");
    for (url, flags, password, error) in [
        (url, login(ADMIN), "admin-secret", ""),
        (url, login(ADMIN), "hunter2", "the credentials were not accepted"),
        (url, login("bob"), "bob-secret", "needs DESCRIBE on the cluster"),
        (url, "--tls-ca ca.pem".to_owned(), "", "requires a login"),
        (url, String::new(), "", "TLS failed"),
        (&url["https://".len()..], String::new(), "", "needs --http https://"),
    ] {
        let line = format!("top --since-start -o json --http {url} {flags}");
        let output = command(&broker.site, &line, Some(password));
        match error {
            "" => assert!(json(output).is_object()),
            error => refused(&output, 1, &[error]),
        }
    }
}

#[test]
fn a_reauthentication_keeps_the_outstanding_responses() {
    let broker = Secured::start(&["connections.max.reauth.ms=3600000"]);
    let (mut stream, request) = (broker.stream(ADMIN), MetadataRequest::default());
    stream.send(12, &request).and_then(|()| stream.send(12, &request)).expect("sent");
    stream.renew().expect("a new session");
    stream.send(12, &request).expect("sent");
    for _ in 0..3 {
        assert_eq!(stream.receive::<MetadataRequest>(12).expect("in order").brokers.len(), 1);
    }
}

#[test]
fn the_benchmark_runs_over_tls_and_sasl() {
    let broker = Secured::start(&[]);
    let report = broker.site.path("report.html");
    let line = format!("bench --duration 2s --max-bytes 64MiB -o json --report {report}");
    refused(&broker.ask("alice", &words(&line)), 1, &["needs permission to create"]);
    assert_eq!(json(broker.ask(ADMIN, &words(&line)))["report"], report);
}
