//! SCRAM credentials from `corelog format` and from requests, on a single node and in a cluster.

use corelog_client::{Connection, Options, Stream};
use corelog_security::properties::Properties;
use corelog_security::protocol::SecurityProtocol::SaslPlaintext;
use corelog_security::sasl::scram::{ScramMechanism, salted_password};
use corelog_wire::error_code::ErrorCode as Code;
use corelog_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use corelog_wire::messages::metadata::MetadataRequest;
use corelog_wire::messages::sasl_authenticate::SaslAuthenticateRequest;
use corelog_wire::messages::sasl_handshake::SaslHandshakeRequest;

use super::{ADMIN, Site, TIMEOUT, acls, load, tokens};
use crate::broker::{BrokerProcess, corelog, run};
use crate::quorum::nodes::{Cluster, ID, eventually, stop};
use crate::waits::wait_for;
use crate::{printed, refused};

const FIRST_USER: &str = "SCRAM-SHA-256=[name=root,password=sesame]";
const MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";

/// The settings of a client. `options` are those of its login module.
fn scram(options: &str) -> [(&'static str, String); 3] {
    [
        ("security.protocol", "SASL_PLAINTEXT".into()),
        ("sasl.mechanism", "SCRAM-SHA-256".into()),
        ("sasl.jaas.config", format!("{MODULE} {options};")),
    ]
}

pub(super) fn login_with(broker: &BrokerProcess, options: &str) -> Option<Connection> {
    let security = load(Properties::from_iter(scram(options)));
    Connection::open(broker.address(), Options::new("test", TIMEOUT).secured(&security)).ok()
}

fn login(broker: &BrokerProcess, user: &str, password: &str) -> Option<Connection> {
    login_with(broker, &format!("username=\"{user}\" password=\"{password}\""))
}

/// Sets a user's password, or deletes it.
fn alter(client: &mut Connection, user: &str, password: Option<&str>) -> Code {
    let mut request = AlterUserScramCredentialsRequest::default();
    let (name, mechanism, salt) = (user.into(), 1, &b"salt"[..]);
    match password.map(|text| salted_password(ScramMechanism::Sha256, text, salt, 4096)) {
        Some(salted) => request.upsertions.push(ScramCredentialUpsertion {
            name,
            mechanism,
            iterations: 4096,
            salt: salt.into(),
            salted_password: salted.into(),
        }),
        None => request.deletions.push(ScramCredentialDeletion { name, mechanism }),
    }
    client.call(&request).expect("a response").results[0].error_code
}

#[test]
fn the_first_user_comes_from_format_and_only_once() {
    let site = Site::new();
    let data = site.data.0.display().to_string();
    let format = |credential: &str, input: &str| {
        let mut command = corelog();
        command.args(["format", "-g", "-t", ID, "--data-dir", &data, "--add-scram", credential]);
        run(command, input.as_bytes())
    };
    refused(&format("SCRAM-SHA-256=[name=root]", ""), 2, &["needs password"]);
    let first = format("@-", FIRST_USER);
    assert!(first.status.success() && first.stderr.is_empty(), "{first:?}");
    let again = format("SCRAM-SHA-256=[name=late,password=sesame]", "");
    let warnings = String::from_utf8_lossy(&again.stderr);
    assert!(warnings.contains("has no effect") && warnings.contains("process list"), "{warnings}");

    let secured = site.start(&[SaslPlaintext], &[]);
    let works = |user, password| login(&secured.broker, user, password).is_some();
    assert_eq!(
        [works("root", "sesame"), works("root", "x"), works("late", "sesame")],
        [true, false, false]
    );
    let (mut admin, mut bob) = (secured.connect(ADMIN), secured.connect("bob"));
    assert_eq!(alter(&mut bob, "root", Some("x")), Code::ClusterAuthorizationFailed);
    assert_eq!(alter(&mut admin, "ann", Some("first")), Code::None);
    assert_eq!(alter(&mut admin, "ann", Some("second")), Code::None);
    assert_eq!(alter(&mut admin, "root", None), Code::None);
    assert_eq!(alter(&mut admin, "root", None), Code::ResourceNotFound);
    secured.logged("deleted the SCRAM-SHA-256 credential");

    let secured = acls::crash(secured, &[]);
    let works = |user, password| login(&secured.broker, user, password).is_some();
    assert_eq!(
        [works("ann", "second"), works("ann", "first"), works("root", "sesame")],
        [true, false, false]
    );
    let (_, _, _site) = secured.stop();
    let salt = "c2FsdA==";
    for arguments in [["log", "dump"], ["metadata", "dump"]] {
        let mut command = corelog();
        command.args(arguments).arg(&data);
        let dump = printed(run(command, b""));
        assert!(
            dump.contains(r#"stored_key="(hidden)" server_key="(hidden)""#)
                && dump.contains(salt)
                && !dump.contains("sesame"),
            "{dump}"
        );
    }
}

/// Brokers log in to each other as `root`. Their requests to controllers are anonymous.
fn secured_node(more: &str) -> String {
    format!(
        "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n\
         inter.broker.listener.name=PLAINTEXT\nsasl.enabled.mechanisms=SCRAM-SHA-256\n\
         sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256\n\
         listener.name.plaintext.scram-sha-256.sasl.jaas.config={MODULE} username=\"root\" \
         password=\"sesame\";\nsuper.users=User:root;User:ANONYMOUS\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
         connection.failed.authentication.delay.ms=10\n{}\n{more}",
        tokens::SETTINGS.join("\n")
    )
}

/// Creates the user `ann`, who may list ACLs, and returns a token of hers.
fn add_ann(broker: &BrokerProcess) -> tokens::Token {
    let mut root = wait_for("the change", || login(broker, "root", "sesame"));
    assert_eq!(alter(&mut root, "ann", Some("hers")), Code::None);
    assert_eq!(acls::create(&mut root, vec![acls::may_list("ann")]), [Code::None]);
    tokens::create(&mut wait_for("the change", || login(broker, "ann", "hers")), None, &[], -1)
        .expect("a token")
}

/// The salt and the iterations that a user who does not exist is challenged with.
fn decoy(broker: &BrokerProcess) -> String {
    let address = broker.address().parse().expect("valid");
    let mut stream = Stream::connect(address, TIMEOUT).expect("it listens");
    let handshake = SaslHandshakeRequest { mechanism: "SCRAM-SHA-256".into() };
    stream.call(1, &handshake).expect("a response");
    let first = SaslAuthenticateRequest { auth_bytes: "n,,n=nobody,r=x".into() };
    let challenge = stream.call(2, &first).expect("a response").auth_bytes;
    String::from_utf8_lossy(&challenge).split_once(",s=").expect("a salt").1.to_owned()
}

fn check_ann(broker: &BrokerProcess, token: &tokens::Token) {
    let by_token = wait_for("the change", || tokens::login(broker, token));
    for mut ann in [by_token, login(broker, "ann", "hers").expect("a login")] {
        assert_eq!(acls::list(&mut ann, None), Ok(vec!["kafka-cluster".to_owned()]));
        assert_eq!(acls::delete(&mut ann, 1), Err(Code::ClusterAuthorizationFailed));
    }
}

#[test]
fn a_new_cluster_replicates_as_its_first_user_and_shares_users_acls_and_tokens() {
    let cluster = Cluster::new();
    cluster.configure_three(&secured_node(&cluster.voters(3)));
    for node in 1..=3 {
        printed(cluster.format(node, &["--add-scram", FIRST_USER]));
    }
    let nodes = cluster.start([1, 2, 3]);
    let token = add_ann(&nodes[0]);
    let file = cluster.root.0.join("client.properties").display().to_string();
    let lines = scram("username=\"root\" password=\"sesame\"")
        .map(|(name, value)| format!("{name}={value}\n"));
    std::fs::write(&file, lines.concat()).expect("writable");
    let ask = |arguments: &[&str]| {
        nodes[1].feed(&[arguments, &["--command-config", &file]].concat(), b"x")
    };
    printed(ask(&[
        "topic",
        "create",
        "t",
        "--replication-factor",
        "3",
        "--config",
        "min.insync.replicas=3",
    ]));
    eventually(|| ask(&["produce", "t"]));
    let salt = decoy(&nodes[0]);

    drop(nodes);
    let nodes = cluster.start([1, 2, 3]);
    nodes.iter().for_each(|node| check_ann(node, &token));
    nodes.iter().for_each(|node| assert_eq!(decoy(node), salt));
    let mut ann = login(&nodes[2], "ann", "hers").expect("a login");
    // A forwarded request that is retried may have created a second token.
    let before = tokens::owners(&mut ann).expect("allowed").len();
    assert_eq!(tokens::expire(&mut ann, &token, 0), Code::None);
    wait_for("the change", || {
        tokens::owners(&mut ann).is_ok_and(|all| all.len() < before).then_some(())
    });
    assert_eq!(acls::delete(&mut login(&nodes[1], "root", "sesame").expect("a login"), 1), Ok(1));
    wait_for("the change", || acls::list(&mut ann, None).err());
    stop(nodes);
}

#[test]
fn users_acls_and_tokens_survive_the_growth_of_a_single_node() {
    let cluster = Cluster::new();
    cluster.configure(1, "broker,controller", &secured_node(""));
    printed(cluster.format(1, &["--add-scram", FIRST_USER]));
    let [single] = cluster.start([1]);
    let token = add_ann(&single);
    let salt = decoy(&single);
    stop([single]);
    cluster.configure_three(&secured_node(&cluster.voters(3)));
    let nodes = cluster.start([1, 2, 3]);
    check_ann(&nodes[2], &token);
    let mut by_token = tokens::login(&nodes[2], &token).expect("a login");
    assert_eq!(decoy(&nodes[2]), salt);
    let mut idle = login(&nodes[2], "ann", "hers").expect("a login");
    let mut root = wait_for("the change", || login(&nodes[0], "root", "sesame"));
    let mut outdated = login(&nodes[2], "ann", "hers").expect("a login");
    let change = ["user", "add", "ann", "--mechanism=SCRAM-SHA-256", "--password-file=-"];
    let file = cluster.root.0.join("client.properties").display().to_string();
    let lines = scram("username=\"root\" password=\"sesame\"");
    std::fs::write(&file, lines.map(|(name, it)| format!("{name}={it}\n")).concat()).expect("ours");
    printed(nodes[0].feed(&[&change[..], &["--command-config", &file]].concat(), b"changed"));
    let refusal = tokens::create(&mut outdated, None, &[], -1).err();
    assert_eq!(refusal, Some(Code::DelegationTokenRequestNotAllowed));
    assert_eq!(alter(&mut root, "ann", None), Code::None);
    wait_for("the change", || by_token.call(&MetadataRequest::default()).err());
    assert!(tokens::login(&nodes[2], &token).is_none());
    assert_eq!(alter(&mut root, "ann", Some("another's")), Code::None);
    wait_for("the change", || login(&nodes[2], "ann", "another's"));
    assert!(idle.call(&MetadataRequest::default()).is_err());
    stop(nodes);
}
