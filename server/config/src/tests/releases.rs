//! A node that an earlier release has started starts again, unless that lets someone in or loses
//! data.

use super::super::load::Loaded;
use super::super::problem::Rejected;
use super::super::{check, keys, waiver_record};
use super::{Directory, accepted, loaded, properties, value};

/// Whether a new node starts, and whether a node with an earlier release's data does.
type Starts = [bool; 2];
const ALWAYS: Starts = [true, true];
const WITH_DATA: Starts = [false, true];
const NEVER: Starts = [false, false];

/// Lines of a `server.properties`, and variables in upper case.
const CASES: &[(&str, Starts)] = &[
    ("HOSTNAME_COMMAND=hostname", ALWAYS),
    ("PORT_COMMAND=x", ALWAYS),
    ("KAFKA_ADVERTISED_PROTOCOL_NAME=OUTSIDE", ALWAYS),
    ("KAFKA_CREATE_TOPICS=a", ALWAYS),
    ("listeners=SSL://:1 KAFKA_CREATE_TOPICS=a:1:1", ALWAYS),
    ("KAFKA_OPTS=-Djdk.net.hosts.file=/hosts", ALWAYS),
    ("zookeeper.metadata.migration.enable=true", WITH_DATA),
    ("confluent.tier.enable=true", WITH_DATA),
    ("confluent.log.placement.constraints={}", WITH_DATA),
    ("confluent.security.event.router.config={}", WITH_DATA),
    ("enable.fips=true KAFKA_ENABLE_FIPS=true", WITH_DATA),
    ("listeners=SSL://:1 ssl.provider=BCFIPS", WITH_DATA),
    ("listeners=SSL://:1 CORELOG_SSL_PROVIDER=SunPKCS11", WITH_DATA),
    ("listeners=SSL://:1 KAFKA_OPTS=-Djdk.tls.namedGroups=x25519", WITH_DATA),
    ("listeners=SASL_PLAINTEXT://:1 KAFKA_OPTS=-Djava.security.krb5.kdc=k", WITH_DATA),
    ("BROKER_ID_COMMAND=x RACK_COMMAND=x CUSTOM_INIT_SCRIPT=x", WITH_DATA),
    ("KAFKA_PROTOCOL_NAME=INSIDE", WITH_DATA),
    ("group.share.delivery.count.limit=1000", WITH_DATA),
    ("group.share.record.lock.duration.ms=120000", WITH_DATA),
    ("group.share.min.session.timeout.ms=1000 group.share.session.timeout.ms=5000", WITH_DATA),
    ("group.streams.num.standby.replicas=3", WITH_DATA),
    ("share.coordinator.state.topic.num.partitions=0", WITH_DATA),
    (
        "process.roles=broker,controller controller.quorum.voters=1@a:2,2@b:2,3@c:2 \
         listeners=PLAINTEXT://a:1,CONTROLLER://a:2 controller.listener.names=CONTROLLER \
         share.coordinator.state.topic.replication.factor=three",
        WITH_DATA,
    ),
    ("errors.deadletterqueue.auto.create.topics.enable=perhaps", WITH_DATA),
    ("listener.name.plaintext.max.connections=-1", WITH_DATA),
    ("max.decompressed.message.bytes=0", WITH_DATA),
    ("num.io.threads=0", WITH_DATA),
    ("remote.log.storage.system.enable=yes remote.fetch.max.wait.ms=0", WITH_DATA),
    ("remote.log.storage.url=bucket remote.log.backup.interval.ms=1000", WITH_DATA),
    ("rsm.config.storage.s3.bucket.name=${vault:s3:bucket}", WITH_DATA),
    ("rsm.config.key.prefix=${vault:s3:prefix}", WITH_DATA),
    ("KAFKA_NUM_PARTITIONS=0", WITH_DATA),
    ("KAFKA_CFG_NUM_PARTITIONS=0", WITH_DATA),
    ("KAFKA_CFG_ADVERTISED_LISTENERS=OUTSIDE://k:1", WITH_DATA),
    ("KAFKA_LISTENERS=PLAINTEXT://:1 KAFKA_CFG_LISTENERS=PLAINTEXT://:2", WITH_DATA),
    // These would let someone in.
    ("KAFKA_LISTENERS=PLAINTEXT://:1 KAFKA_CFG_LISTENERS=SSL://:2", NEVER),
    ("KAFKA_CFG_LISTENERS=PLAINTEXT://127.0.0.1:port", NEVER),
    ("KAFKA_CFG_AUTHORIZER_CLASS_NAME=a.B", NEVER),
    ("KAFKA_PROTOCOL_NAME=SSL", NEVER),
    ("broker.interceptor.class=a.B", NEVER),
    ("listeners=SSL://:1 KAFKA_CFG_CONNECTIONS_MAX_REAUTH_MS=soon", NEVER),
    ("listeners=SSL://:1 KAFKA_OPTS=-Djdk.certpath.disabledAlgorithms=RSA", NEVER),
    ("listeners=SSL://:1 KAFKA_OPTS=@/options", NEVER),
    // These would lose data.
    ("KAFKA_CFG_LOG_RETENTION_HOURS=forever", NEVER),
    ("KAFKA_CFG_LOG_CLEANUP_POLICY=compacted", NEVER),
    ("KAFKA_MIN_INSYNC_REPLICAS=two", NEVER),
    ("KAFKA_DELETE_TOPIC_ENABLE=flase", NEVER),
    ("KAFKA_LOG_MESSAGE_TIMESTAMP_TYPE=Append", NEVER),
    ("log.write.caching=true KAFKA_LOG_WRITE_CACHING=flase", NEVER),
    // No release has started with these.
    ("num.partitions=0", NEVER),
    ("CORELOG_NUM_PARTITIONS=0", NEVER),
    ("CORELOG_GROUP_SHARE_DELIVERY_COUNT_LIMIT=1000", NEVER),
    ("HOSTNAME_COMMAND=hostname num.partitions=0", NEVER),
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
fn a_later_refusal_is_a_warning_unless_it_protects_access_or_data() {
    let data = with_data("waivers");
    let mut wrong = Vec::new();
    for (words, expected) in CASES {
        for (directory, starts) in ["/nowhere", &data.0].into_iter().zip(*expected) {
            let outcome = node(directory, words);
            let report = check::report(&outcome);
            if outcome.is_ok() != starts || (starts && !report.contains("as by earlier releases")) {
                wrong.push(format!("{words}: {report}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn only_the_settings_of_the_first_start_stay_waived() {
    let (earlier, upgraded) = (with_data("before-upgrade"), with_data("after-upgrade"));
    for (words, [is_harmless, _]) in CASES.iter().filter(|(_, starts)| *starts != NEVER) {
        let own = accepted(node(&earlier.0, words)).waived.encode();
        for (record, starts) in [(&*own, true), ("", *is_harmless), ("other\n", *is_harmless)] {
            upgraded.write(waiver_record::FILE, record);
            assert_eq!(node(&upgraded.0, words).is_ok(), starts, "{words} with {record:?}");
        }
    }
}

#[test]
fn a_waiver_ignores_only_its_own_entry() {
    let data = with_data("own-entry");
    let words = "num.partitions=4 KAFKA_NUM_PARTITIONS=0 group.share.max.size=7 \
                 group.streams.num.standby.replicas=3";
    let config = accepted(node(&data.0, words)).config;
    let names = ["num.partitions", "group.share.max.size", "group.streams.num.standby.replicas"];
    assert_eq!(names.map(|name| value(&config, name).unwrap()), ["4", "7", "0"]);
}

#[test]
fn an_unread_file_stops_a_node_with_data_only_if_it_protects_access_or_data() {
    let data = with_data("unread-file");
    let words = format!("container.defaults=true KAFKA_MOUNTED_CONF_DIR={}", data.0);
    for (text, starts) in [
        ("num.partitions=3\nlog.retention.hours=168\n#listeners=SSL://:1", true),
        ("listener.security.protocol.map=CONTROLLER:PLAINTEXT,SSL:SSL", true),
        ("listener.security.protocol.map=CLIENT:SSL", false),
        ("listeners=sasl_plaintext://:1", false),
        ("authorizer.class.name=a.B", false),
        ("log.retention.ms=-1", false),
    ] {
        data.write("server.properties", text);
        assert_eq!(node(&data.0, &words).is_ok(), starts, "{text}");
    }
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
fn bitnamis_roles_need_no_truststore_on_a_node_that_has_run_without_one() {
    let data = with_data("stray-roles");
    let words =
        format!("KAFKA_CFG_PROCESS_ROLES=broker,controller KAFKA_MOUNTED_CONF_DIR={}", data.0);
    let is_refused = |directory: &str, more: &str| {
        tls_node(directory, &format!("{words} {more}")).is_err_and(|why| why.contains("truststore"))
    };
    assert!(is_refused("/nowhere", ""));
    for more in [
        "ssl.client.auth=required",
        "listener.name.ssl.ssl.client.auth=required",
        "listener.name.ssl.ssl.truststore.location=/nowhere",
        "KAFKA_TLS_CLIENT_AUTH=required",
        "KAFKA_TLS_TRUSTSTORE_FILE=/nowhere",
        "KAFKA_TLS_TYPE=PEM",
        "KAFKA_CFG_LISTENERS=SSL://127.0.0.1:1",
    ] {
        assert!(is_refused(&data.0, more), "{more}");
    }
    assert!(tls_node(&data.0, &format!("{words} ssl.client.auth=none")).is_ok());
    let upgraded = tls_node(&data.0, &words).unwrap();
    assert!(upgraded.notices.iter().any(|one| one.why.contains("clients need no certificate")));
    data.write(waiver_record::FILE, "");
    assert!(is_refused(&data.0, ""));
    data.write(waiver_record::FILE, &upgraded.waived.encode());
    assert!(tls_node(&data.0, &words).is_ok());
    std::fs::create_dir_all(format!("{}/certs", data.0)).unwrap();
    data.write("certs/kafka.truststore.jks", "damaged");
    assert!(is_refused(&data.0, ""));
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
