//! The environments of compose files for Kafka's images, over the file of Corelog's image.

use std::fs;
use std::path::PathBuf;

use corelog_security::sasl::NoCredentials;
use corelog_security::tls::authority::Authority;

use super::super::container::{VOLUMES, Volumes};
use super::super::entry::Entry;
use super::super::load::Loaded;
use super::super::problem::Rejected;
use super::super::{check, keys};
use super::{Directory, accepted, loaded, refused, toml};

const IMAGE: &str = include_str!("../../../../packaging/container.toml");
const BITNAMI: &str = "CFG_NODE_ID=2 CFG_PROCESS_ROLES=broker,controller \
    CFG_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093 KRAFT_CLUSTER_ID=q1Sh7CtQTn2xWzVbLk0aPg";
const THREE: &str = "CFG_CONTROLLER_QUORUM_VOTERS=1@n1:9093,2@n2:9093,3@n3:9093";
const SASL: &str = "CFG_NODE_ID=1 CFG_LISTENERS=SASL_PLAINTEXT://:9092,CONTROLLER://:9093 \
    CFG_LISTENER_SECURITY_PROTOCOL_MAP=SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT \
    CFG_INTER_BROKER_LISTENER_NAME=SASL_PLAINTEXT CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL=PLAIN";
const ZOOKEEPER: &str = "ZOOKEEPER_CONNECT=zk:2181";

/// The variables lack their `KAFKA_`, and `data` stands for the image's directory.
fn service(data: &str, variables: &[&str]) -> Result<Loaded, Rejected> {
    let words = variables.iter().flat_map(|text| text.split_whitespace());
    let words = Vec::from_iter(words.map(|word| format!("KAFKA_{word}")));
    let environment = Vec::from_iter(words.iter().map(|word| word.split_once('=').unwrap()));
    loaded((Some(("c.toml", &IMAGE.replace("/var/lib/corelog", data))), &environment, &[]))
}

/// Variables, words of the report, and whether the node starts.
const REPORTS: &[(&[&str], &str, bool)] = &[
    (&[BITNAMI, THREE], "controller.quorum.voters = 1@n1:9093,2@n2", true),
    (&[BITNAMI, THREE], "cluster.id = q1Sh7CtQTn2xWzVbLk0aPg", true),
    (&[BITNAMI, "CLUSTER_ID=a"], "cluster.id = a ", true),
    (&[BITNAMI, "INITIAL_CONTROLLERS=1@a:1:x,2@b:1:y"], "voters = 1@a:1,2@b:1 ", true),
    (&[BITNAMI, "LOGS_DIRS=/a"], "data.dir = /a ", true),
    (&[BITNAMI, "NUM_PARTITIONS=2 CFG_NUM_PARTITIONS=3"], "num.partitions = 2 ", true),
    (&[SASL, "LISTENERS=PLAINTEXT://:1"], "is set to something else", false),
    (&[SASL, THREE], "KAFKA_INTER_BROKER_PASSWORD: nodes have no password", false),
    (&[SASL, THREE, "INTER_BROKER_PASSWORD=hunter2"], "plain.sasl.jaas.config = (hidden)", true),
    (&[SASL, "CLIENT_USERS=a,b CLIENT_PASSWORDS=hunter2"], "passwords differ", false),
    (&[SASL, "CLIENT_PASSWORDS_FILE=/hunter2"], "PASSWORDS_FILE: cannot be read", false),
    (
        &[SASL, "CFG_LISTENER_NAME_SASL_PLAINTEXT_MAX_CONNECTIONS=1"],
        "_plaintext.max.connections = 1",
        true,
    ),
    (&[SASL, "SSL_KEY_CREDENTIALS=hunter2"], "ignored, as by Kafka's image", true),
    (&[SASL, "CREATE_TOPICS=a:1:1"], "only a client with a login", true),
    (&["CFG_LISTENERS=SSL://:1"], "= /bitnami/kafka/config/certs/kafka.keystore.jks", true),
    (&["CFG_LISTENERS=SSL://:1 TLS_SSL_CLIENT_AUTH=none"], "ssl.ssl.client.auth = none", true),
    (&["CFG_ADVERTISED_LISTENERS=SSL://k:1"], "SSL is advertised and is not a listener", false),
    (&[ZOOKEEPER, "OFFSETS_TOPIC_REPLICATION_FACTOR=1"], "this node runs alone", true),
    (&[ZOOKEEPER, "DEFAULT_REPLICATION_FACTOR=3"], "controller.quorum.voters=1@", false),
    (&["CFG_ZOOKEEPER_CONNECT=z OFFSETS_TOPIC_REPLICATION_FACTOR=2"], "would run alone", false),
    (&[ZOOKEEPER, "CREATE_TOPICS=a:1:2"], "would run alone", false),
    (&[ZOOKEEPER, "CREATE_TOPICS=a:1"], "\"a:1\" is no topic", true),
    (&[ZOOKEEPER, BITNAMI, THREE, "MIN_INSYNC_REPLICAS=2"], "connect: ignored", true),
    (&[ZOOKEEPER, "ADVERTISED_HOST_NAME=k PORT=7"], "d.listeners = PLAINTEXT://k:7 ", true),
    (&[ZOOKEEPER, "HOST_NAME=::1 PORT=tcp://a:1"], "listeners = PLAINTEXT://[::1]:9092 ", true),
    (&["ADVERTISED_LISTENERS=PLAINTEXT://k:1,SSL://k:2"], "0.0.0.0:1,SSL://0.0.0.0:2 ", true),
    (&[ZOOKEEPER, "ADVERTISED_LISTENERS=PLAINTEXT://k:1"], "PLAINTEXT://0.0.0.0:1 ", true),
    (&["ADVERTISED_LISTENERS=PLAINTEXT://k:1"], "PLAINTEXT://:9092 ", true),
    (&["LOG_DIR=/a"], "data.dir = /a ", true),
    (&["PROCESS_ROLES=broker,controler", THREE], "which is not a role", false),
];

#[test]
fn a_services_variables_are_honoured_or_refused() {
    for (variables, words, starts) in REPORTS {
        let outcome = service("/nowhere", variables);
        let report = check::report(&outcome);
        assert!(report.contains(words) && !report.contains("hunter2"), "{variables:?}: {report}");
        assert_eq!(outcome.is_ok(), *starts, "{variables:?}: {report}");
    }
}

#[test]
fn bitnamis_variables_neither_grow_nor_hide_a_single_nodes_directory() {
    let data = Directory::new("released");
    for roles in ["", "process.roles=broker,controller"] {
        data.write("meta.properties", &format!("corelog.format=6\nnode.id=1\n{roles}\n"));
        for variables in [
            [BITNAMI, THREE],
            [BITNAMI, "CFG_CONTROLLER_QUORUM_VOTERS=2@n2:9093"],
            ["CFG_PROCESS_ROLES=broker CFG_NODE_ID=4", THREE],
            [ZOOKEEPER, "DEFAULT_REPLICATION_FACTOR=3"],
        ] {
            let Loaded { config, notices, .. } = accepted(service(&data.0, &variables));
            assert_eq!((config.cluster, config.cluster_id), (None, None));
            assert_eq!(config.data_dirs[0].to_str(), Some(&*data.0));
            assert!(notices.iter().any(|one| one.why.contains(" runs a")), "{notices:?}");
        }
    }
    let both = [("KAFKA_LOG_DIR", &*data.0), ("KAFKA_CFG_LOG_DIRS", "/nowhere")];
    for outcome in [loaded((None, &both, &[])), service(&data.0, &["CFG_LOG_DIRS=/nowhere"])] {
        assert!(refused(outcome).contains("has this broker's data, and `/nowhere` has none"));
    }
    accepted(loaded((None, &both, &["data.dir=/nowhere"])));
}

#[test]
fn an_unreadable_directory_does_not_displace_the_metadata() {
    const CONTROLLER: &str = "NODE_ID=1 PROCESS_ROLES=controller LISTENERS=CONTROLLER://:9093 \
        CONTROLLER_LISTENER_NAMES=CONTROLLER CONTROLLER_QUORUM_VOTERS=1@n1:9093";
    let (used, unreadable) = (Directory::new("with-metadata"), Directory::new("unreadable-meta"));
    used.write("meta.properties", "corelog.format=6\nnode.id=1\n");
    fs::create_dir_all(format!("{}/meta.properties", unreadable.0)).unwrap();
    for (node, data, wanted) in [
        ("NODE_ID=1", &used, &unreadable),
        (CONTROLLER, &used, &unreadable),
        (CONTROLLER, &unreadable, &used),
    ] {
        let setting = format!("METADATA_LOG_DIR={}", wanted.0);
        let config = accepted(service(&data.0, &[node, &setting])).config;
        assert_eq!(config.data_dirs, [PathBuf::from(&used.0)], "{node} {setting}");
    }
}

#[test]
fn bitnamis_mounted_files_are_used() {
    let files = Directory::new("bitnami");
    fs::create_dir_all(format!("{}/certs", files.0)).unwrap();
    let authority = Authority::new("ca");
    let issued = authority.issue("n1", &["n1"]);
    files.write("certs/kafka.truststore.pem", &authority.certificate());
    files.write("certs/kafka.keystore.pem", &issued.certificate);
    files.write("certs/kafka.keystore.key", issued.key.expose());
    let passwords = files.write("passwords", "a\"\\;b\r\n");
    let variables = format!(
        "CFG_LISTENERS=SSL://:1,SASL_SSL://:2 TLS_TYPE=PEM MOUNTED_CONF_DIR={} \
         CLIENT_USERS=ann,bob CLIENT_PASSWORDS_FILE={passwords}",
        files.0
    );
    let node = keys::load(&mut accepted(service("/nowhere", &[&variables]))).unwrap();
    assert_eq!(format!("{:?}", node.listeners[0].tls.as_ref().unwrap().client_auth()), "Required");
    let sasl = node.listeners[1].sasl.as_ref().unwrap();
    for (user, password, works) in
        [("ann", "a\"\\", true), ("bob", "b", true), ("user", "bitnami", false)]
    {
        assert_eq!(sasl.check_password(user, password, &NoCredentials).is_ok(), works, "{user}");
    }
    files.write("server.properties", "");
    assert!(refused(service("/nowhere", &[&variables])).contains("name it in CORELOG_CONFIG"));
}

#[test]
fn a_volume_gets_the_data_of_a_new_node_or_a_warning() {
    let used = Directory::new("volume");
    used.write("meta.properties", "corelog.format=6\n");
    let mut known = Vec::from(VOLUMES);
    let used: &'static str = used.0.clone().leak();
    known.push((used, used));
    let read_only = format!("{used} ext4 ro");
    for (data, log_dir, mount, expected, warnings) in [
        ("/nowhere", "/a", "/var/lib/kafka/data ext4 rw", "/var/lib/kafka/data", 0),
        ("/nowhere", "/a", "/bitnami xfs rw,noatime", "/bitnami/kafka/data", 0),
        ("/nowhere", "/a", "/kafka ext4 ro", "/nowhere", 0),
        ("/nowhere", "/a", &*read_only, used, 0),
        ("/nowhere", used, "/kafka ext4 rw", "/nowhere", 1),
        (used, "/a", "/var/lib/kafka/data ext4 rw", used, 1),
    ] {
        let mut settings = toml(&IMAGE.replace("/var/lib/corelog", data)).settings().clone();
        let mounts = format!("overlay / overlay rw 0 0\n/dev/a {mount} 0 0\n");
        let volumes = Volumes::parse(&mounts, &known);
        volumes.adopt(&mut settings, &[Entry::of_variable("KAFKA_LOG_DIR", "log.dir", log_dir)]);
        assert_eq!(
            (settings.text("data.dir"), volumes.unused(&settings).len()),
            (expected, warnings)
        );
    }
}
