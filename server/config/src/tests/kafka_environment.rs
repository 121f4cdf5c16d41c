//! `KAFKA_*` variables: those of the apache/kafka image, and those of other programs.

use super::super::check;
use super::super::images;
use super::super::load::{UnknownNames, load};
use super::super::notice::Notice;
use super::{Directory, accepted, loaded, properties, sources};

fn variables(text: &str) -> Vec<(&str, &str)> {
    text.split_whitespace().map(|pair| pair.split_once('=').unwrap()).collect()
}

/// A file, variables, and a line of the check's report.
const REPORTS: &[(&str, &str, &str)] = &[
    ("num.partitions=2", "KAFKA_NUM_PARTITIONS=3", "= 3  (environment KAFKA_NUM_PARTITIONS)"),
    ("", "CORELOG_NODE_ID=4 KAFKA_NODE_ID=3", "node.id = 4  (environment CORELOG_NODE_ID)"),
    ("", "KAFKA_LISTENER_NAME_A__B___C_SSL_X=1", ": listener.name.a_b-c.ssl.x: ignored"),
    ("", "KAFKA_NUM_PARTITON=3", "did you mean `KAFKA_NUM_PARTITIONS`?\nok"),
    ("", "KAFKA_NUM_PARTITIONS=x", "error: environment KAFKA_NUM_PARTITIONS: num.partitions = x"),
    ("", "KAFKA_AUTHORIZER_CLASS_NAME=a.B", "`authorizer.class.name` cannot be honoured"),
    ("", "KAFKA_COMPRESSION_TYPE=zstd", "compression.type = zstd  (environment"),
    ("", "KAFKA_BROKERS=k:1 KAFKA_NODE_ID=1 KAFKA_COMPRESSION_TYPE=lz4", "type = lz4  (env"),
    ("", "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://k:7", "listeners: opened on every address"),
    ("", "KAFKA_NODE_ID=1 CLUSTER_ID=abc", "cluster.id = abc  (environment CLUSTER_ID)"),
    ("", "KAFKA_NODE_ID=1 KAFKA_LOG4J_ROOT_LOGLEVEL=WARN", "log.level = warn  (environment"),
    ("log.dirs=/a", "KAFKA_LOG_DIR=/b", "data.dir = /a  (s.properties:1)"),
    ("log.dirs=/a", "KAFKA_LOG_DIRS=/b", "data.dir = /b  (environment KAFKA_LOG_DIRS)"),
    ("", "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://k:7", "listeners = PLAINTEXT://0.0.0.0:7  (env"),
    (
        "listeners=PLAINTEXT://127.0.0.1:1",
        "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://k:7",
        "listeners = PLAINTEXT://127.0.0.1:1  (s.properties:1)",
    ),
];

#[test]
fn variables_count_between_the_file_and_corelogs_own() {
    for (file, environment, expected) in REPORTS {
        let outcome = loaded((Some(("s.properties", file)), &variables(environment), &[]));
        let report = check::report(&outcome);
        assert!(report.contains(expected), "{environment}: {report}");
    }
}

#[test]
fn the_variables_of_the_image_mean_the_same_as_its_file() {
    let file = include_str!("files/apache-image.properties");
    let lines = file.lines().filter_map(|line| line.split_once('='));
    let mut from = sources((None, &[], &[]));
    let variable = |name: &str| format!("KAFKA_{}", name.to_uppercase().replace('.', "_"));
    from.environment = lines.map(|(name, text)| (variable(name), text.to_owned())).collect();
    let (found, expected) = (accepted(load(&from)), properties(file));
    assert_eq!(found.config.listeners, expected.config.listeners);
    assert_eq!(found.config.data_dirs, expected.config.data_dirs);
    assert_eq!(found.config.groups, expected.config.groups);
    assert_eq!(found.notices.len(), expected.notices.len());
}

#[test]
fn variables_of_other_programs_change_nothing() {
    let silent = "KAFKA_HOME=/opt/kafka KAFKA_HEAP_OPTS=-Xmx1G KAFKA_OPTS=-Da KAFKA_VERSION=4 \
                  KAFKA_PORT=tcp://10.0.0.1:9092 KAFKA_PORT_9092_TCP_ADDR=10.0.0.1 \
                  KAFKA_SERVICE_HOST=10.0.0.1 CLUSTER_ID=AQEBAQEBAQEBAQEBAQEBAQ";
    let named = "KAFKA_BOOTSTRAP_SERVERS=k:9092 KAFKA_TOPIC=t KAFKA_SASL_PASSWORD=hunter2 \
                 KAFKA_LOG_LEVEL=INFO KAFKA_DATA_DIR=/kafka KAFKA_CLUSTER_ID=lkc-1 KAFKA_=1";
    let warned = "KAFKA_COMPRESSION_TYPE=none KAFKA_FETCH_MAX_BYTES=1";
    let client =
        "KAFKA_BOOTSTRAP_SERVERS=k:1 KAFKA_COMPRESSION_TYPE=gzip KAFKA_MESSAGE_MAX_BYTES=9";
    let empty = "KAFKA_NUM_PARTITIONS= KAFKA_LOG_DIRS= KAFKA_LISTENERS= KAFKA_PROCESS_ROLES=";
    for (environment, lines) in [(silent, 0), (named, 1), (warned, 2), (client, 3), (empty, 2)] {
        let mut from = sources((None, &variables(environment), &[]));
        from.unknown = UnknownNames::Refused;
        let found = accepted(load(&from));
        assert_eq!(found.config, accepted(loaded((None, &[], &[]))).config, "{environment}");
        let logged = Notice::lines(&found.notices);
        assert_eq!(logged.len(), lines, "{logged:?}");
        assert!(!logged.concat().contains("hunter2"), "{logged:?}");
    }
}

#[test]
fn security_variables_of_images_work_or_are_refused() {
    let tls = "KAFKA_ADVERTISED_LISTENERS=SSL://k:7";
    let keys = "KAFKA_SSL_KEYSTORE_FILENAME=a KAFKA_SSL_KEYSTORE_LOCATION=/b";
    let trust = "KAFKA_SSL_TRUSTSTORE_FILENAME=a KAFKA_SSL_TRUSTSTORE_LOCATION=/b";
    let asks = "KAFKA_ADVERTISED_LISTENERS=SSL://k:7 KAFKA_SSL_CLIENT_AUTH=required";
    let secrets = "store.location = /etc/kafka/secrets/a  (";
    // Variables, words of the report, and whether the node starts.
    let table = [
        (tls, "KAFKA_SSL_TRUSTSTORE_FILENAME=a", secrets, true),
        (tls, keys, secrets, true),
        ("KAFKA_LISTENERS=SSL://:7", keys, "ssl.keystore.location = /b  (", true),
        (tls, trust, "ssl.truststore.location = /b  (", true),
        (asks, trust, secrets, true),
        (tls, "KAFKA_SSL_TRUSTSTORE_FILENAME=a KAFKA_SSL_TRUSTSTORE_LOCATION=", secrets, true),
        (tls, "KAFKA_SSL_KEY_CREDENTIALS=hunter2", "in /etc/kafka/secrets cannot be read", false),
        ("", "KAFKA_SSL_KEY_CREDENTIALS=hunter2", "ignored, as by Kafka's image", true),
        ("", "KAFKA_CFG_AUTHORIZER_CLASS_NAME=a.B", "cannot be honoured", false),
        ("", "KAFKA_CFG_LISTENERS=SASL_SSL://:2", "listeners = SASL_SSL://:2", true),
        ("", "KAFKA_OPTS=-Djavax.net.ssl.trustStore=/missing", "location = /missing", true),
        (tls, "KAFKA_CFG_LISTENER_NAME_SSL_SSL_KEY_PASSWORD=hunter2", "word = (hidden)", true),
        (asks, "KAFKA_CFG_SSL_CLIENT_AUTH=none", "is set to something else", false),
        (asks, "KAFKA_CFG_SSL_CLIENT_AUTH=required", "ssl.client.auth = required", true),
        ("", "KAFKA_CFG_LISTENERS=PLAINTEXT://ssl:1", "KAFKA_CFG_LISTENERS)", true),
    ];
    for (base, more, words, starts) in table {
        let environment = format!("{base} {more}");
        let outcome = loaded((None, &variables(&environment), &[]));
        let report = check::report(&outcome);
        assert!(report.contains(words) && !report.contains("hunter2"), "{environment}: {report}");
        assert_eq!(outcome.is_ok(), starts, "{environment}: {report}");
    }
}

#[test]
fn a_credentials_variable_names_a_file_with_the_password() {
    let directory = Directory::new("credentials");
    let table = [
        ("KEYSTORE", "ssl.keystore.password", "hunter2"),
        ("KEY", "ssl.key.password", "hunter2\n"),
        ("TRUSTSTORE", "ssl.truststore.password", "hunter2\r\n"),
    ];
    for (store, name, content) in table {
        directory.write("creds", content);
        let environment = [(format!("KAFKA_SSL_{store}_CREDENTIALS"), "creds".to_owned())];
        let mut entries = Vec::new();
        let (notices, faults) = images::add_stores(&mut entries, &environment, &directory.0);
        assert!(notices.is_empty() && faults.is_empty(), "{notices:?} {faults:?}");
        let found = Vec::from_iter(entries.iter().map(|one| format!("{}={}", one.name, one.raw)));
        assert_eq!(found, [format!("{name}=hunter2")]);
    }
}
