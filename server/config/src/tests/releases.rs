//! Settings that a node cannot honour, whether it is new or has data.

use super::super::load::Loaded;
use super::super::problem::Rejected;
use super::super::{check, keys};
use super::{Directory, accepted, loaded, properties};

/// Lines of a `server.properties`, and variables in upper case.
const WARNED: &[&str] = &[
    "HOSTNAME_COMMAND=hostname",
    "PORT_COMMAND=x",
    "KAFKA_ADVERTISED_PROTOCOL_NAME=OUTSIDE",
    "KAFKA_CREATE_TOPICS=a",
    "listeners=SSL://:1 KAFKA_CREATE_TOPICS=a:1:1",
    "KAFKA_OPTS=-Djdk.net.hosts.file=/hosts",
];

const REFUSED: &[&str] = &[
    "zookeeper.metadata.migration.enable=true",
    "confluent.tier.enable=true",
    "confluent.log.placement.constraints={}",
    "confluent.security.event.router.config={}",
    "enable.fips=true KAFKA_ENABLE_FIPS=true",
    "listeners=SSL://:1 ssl.provider=BCFIPS",
    "listeners=SSL://:1 CORELOG_SSL_PROVIDER=SunPKCS11",
    "listeners=SSL://:1 KAFKA_OPTS=-Djdk.tls.namedGroups=x25519",
    "listeners=SASL_PLAINTEXT://:1 KAFKA_OPTS=-Djava.security.krb5.kdc=k",
    "BROKER_ID_COMMAND=x RACK_COMMAND=x CUSTOM_INIT_SCRIPT=x",
    "KAFKA_PROTOCOL_NAME=INSIDE",
    "group.share.delivery.count.limit=1000",
    "group.share.record.lock.duration.ms=120000",
    "group.share.min.session.timeout.ms=1000 group.share.session.timeout.ms=5000",
    "group.streams.num.standby.replicas=3",
    "share.coordinator.state.topic.num.partitions=0",
    "process.roles=broker,controller controller.quorum.voters=1@a:2,2@b:2,3@c:2 \
     listeners=PLAINTEXT://a:1,CONTROLLER://a:2 controller.listener.names=CONTROLLER \
     share.coordinator.state.topic.replication.factor=three",
    "errors.deadletterqueue.auto.create.topics.enable=perhaps",
    "listener.name.plaintext.max.connections=-1",
    "max.decompressed.message.bytes=0",
    "num.io.threads=0",
    "remote.log.storage.system.enable=yes remote.fetch.max.wait.ms=0",
    "remote.log.storage.url=bucket remote.log.backup.interval.ms=1000",
    "rsm.config.storage.s3.bucket.name=${vault:s3:bucket}",
    "rsm.config.key.prefix=${vault:s3:prefix}",
    "KAFKA_NUM_PARTITIONS=0",
    "KAFKA_CFG_NUM_PARTITIONS=0",
    "KAFKA_CFG_ADVERTISED_LISTENERS=OUTSIDE://k:1",
    "KAFKA_LISTENERS=PLAINTEXT://:1 KAFKA_CFG_LISTENERS=PLAINTEXT://:2",
    "KAFKA_LISTENERS=PLAINTEXT://:1 KAFKA_CFG_LISTENERS=SSL://:2",
    "KAFKA_CFG_LISTENERS=PLAINTEXT://127.0.0.1:port",
    "KAFKA_CFG_AUTHORIZER_CLASS_NAME=a.B",
    "KAFKA_PROTOCOL_NAME=SSL",
    "broker.interceptor.class=a.B",
    "listeners=SSL://:1 KAFKA_CFG_CONNECTIONS_MAX_REAUTH_MS=soon",
    "listeners=SSL://:1 KAFKA_OPTS=-Djdk.certpath.disabledAlgorithms=RSA",
    "listeners=SSL://:1 KAFKA_OPTS=@/options",
    "KAFKA_CFG_LOG_RETENTION_HOURS=forever",
    "KAFKA_CFG_LOG_CLEANUP_POLICY=compacted",
    "KAFKA_MIN_INSYNC_REPLICAS=two",
    "KAFKA_DELETE_TOPIC_ENABLE=flase",
    "KAFKA_LOG_MESSAGE_TIMESTAMP_TYPE=Append",
    "log.write.caching=true KAFKA_LOG_WRITE_CACHING=flase",
    "num.partitions=0",
    "CORELOG_NUM_PARTITIONS=0",
    "CORELOG_GROUP_SHARE_DELIVERY_COUNT_LIMIT=1000",
    "HOSTNAME_COMMAND=hostname num.partitions=0",
];

fn with_data(test: &str) -> Directory {
    let data = Directory::new(test);
    data.write("meta.properties", "corelog.format=6\nnode.id=1\nprocess.roles=broker,controller\n");
    data
}

fn node(directory: &str, words: &str) -> Result<Loaded, Rejected> {
    let words = words.split(' ').chain(["KAFKA_NODE_ID=1"]);
    let (variables, lines): (Vec<_>, Vec<_>) =
        words.partition(|word| word.starts_with(char::is_uppercase));
    let variables = Vec::from_iter(variables.iter().map(|word| word.split_once('=').unwrap()));
    let file = format!("log.dirs={directory}\n{}", lines.join("\n"));
    loaded((Some(("server.properties", &file)), &variables, &[]))
}

#[test]
fn data_make_no_refusal_a_warning() {
    let data = with_data("refusals");
    let mut wrong = Vec::new();
    for words in WARNED.iter().chain(REFUSED) {
        for directory in ["/nowhere", &data.0] {
            let (outcome, starts) = (node(directory, words), WARNED.contains(words));
            let report = check::report(&outcome);
            let is_warning = |line: &str| line.starts_with("warning: ") && line.contains("ignored");
            if outcome.is_ok() != starts || (starts && !report.lines().any(is_warning)) {
                wrong.push(format!("{words}: {report}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn an_unread_file_stops_a_node_with_data() {
    let data = with_data("unread-file");
    let words = format!("container.defaults=true KAFKA_MOUNTED_CONF_DIR={}", data.0);
    data.write("server.properties", "num.partitions=3");
    let report = check::report(&node(&data.0, &words));
    assert!(report.contains("name it in CORELOG_CONFIG"), "{report}");
    assert!(report.contains("CORELOG_DATA_DIR"), "{report}");
}

/// `unsigning.pem` there has a key usage without digitalSignature, which 0.2.0 accepted.
const FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/tests/files");
const BROKER: &str = "controller.quorum.voters=2@127.0.0.1:2 controller.listener.names=C \
    listener.security.protocol.map=C:SSL,SSL:SSL inter.broker.listener.name=SSL";

/// Also reads the stores, as a start does.
fn tls_node(directory: &str, words: &str) -> Result<Loaded, String> {
    let key = format!("ssl.keystore.type=PEM ssl.keystore.location={FILES}/unsigning.pem");
    let mut found =
        accepted(node(directory, &format!("listeners=SSL://127.0.0.1:1 {key} {words}")));
    keys::load(&mut found).map_err(|problems| problems[0].to_string())?;
    Ok(found)
}

#[test]
fn bitnamis_roles_ask_for_a_truststore() {
    let data = with_data("bitnamis-roles");
    let words =
        format!("KAFKA_CFG_PROCESS_ROLES=broker,controller KAFKA_MOUNTED_CONF_DIR={}", data.0);
    for directory in ["/nowhere", &data.0] {
        assert!(tls_node(directory, &words).is_err_and(|why| why.contains("truststore")));
    }
}

/// A leader whose followers refuse its certificate would take records that it later drops.
#[test]
fn a_newly_refused_own_certificate_stops_only_a_node_of_a_cluster() {
    let data = with_data("own-certificate");
    let trust = format!("ssl.truststore.type=PEM ssl.truststore.location={FILES}/unsigning-ca.pem");
    assert!(tls_node(&data.0, &format!("{trust} ssl.client.auth=required")).is_ok());
    data.write("meta.properties", "corelog.format=6\nnode.id=1\nprocess.roles=broker\n");
    let outcome = tls_node(&data.0, &format!("{trust} process.roles=broker {BROKER}"));
    assert!(outcome.is_err_and(|why| why.contains("without digitalSignature")));
}

#[test]
fn no_cleaner_threads_turn_compaction_off_until_a_restart() {
    const NAME: &str = "log.cleaner.threads";
    for (threads, compacts) in [(0, false), (1, true), (4, true)] {
        let Loaded { config, notices, .. } = properties(&format!("{NAME}={threads}"));
        assert_eq!(config.topics.cleaner.is_enabled, compacts);
        assert_eq!(notices.iter().any(|one| one.why.contains("no log is compacted")), !compacts);
        assert_eq!(["0", "2"].map(|text| config.accepts_dynamic(NAME, text)), [false, compacts]);
    }
}
