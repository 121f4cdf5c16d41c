//! The variables of Kafka's container images that do not spell a setting, each with its verdict.

use super::notice::Notice;
use super::origin::Origin;
use super::patterns::is_among;
use super::problem::{Problem, Wrong};

/// The variables of a process, with their values.
pub(super) type Environment = [(String, String)];

/// The treatment of a variable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Honoured,
    /// No value changes data, membership or security.
    Ignored,
    /// As `Ignored`, but a start warns of it beside a broker's variables.
    Warned,
    /// Beside a broker's variables, any value stops the start.
    Refused,
}

const NO_SHELL: &str = "no shell command is run, so set its result in the setting's own variable";
const NO_LISTENER: &str = "only KAFKA_LISTENERS and KAFKA_ADVERTISED_LISTENERS name listeners";

/// A verdict, its reason, and names separated by white space. `*` stands for any text.
pub(super) const VARIABLES: &[(Verdict, &str, &str)] = &[
    (
        Verdict::Honoured,
        "Apache, Confluent: stores and password files in `/etc/kafka/secrets`",
        "KAFKA_SSL_KEYSTORE_FILENAME KAFKA_SSL_KEYSTORE_CREDENTIALS KAFKA_SSL_KEY_CREDENTIALS \
         KAFKA_SSL_TRUSTSTORE_FILENAME KAFKA_SSL_TRUSTSTORE_CREDENTIALS",
    ),
    (Verdict::Honoured, "`cluster.id`", "CLUSTER_ID KAFKA_KRAFT_CLUSTER_ID"),
    (Verdict::Honoured, "`log.level`", "KAFKA_LOG4J_ROOT_LOGLEVEL"),
    (Verdict::Honoured, "Bitnami: `controller.quorum.voters`", "KAFKA_INITIAL_CONTROLLERS"),
    (
        Verdict::Honoured,
        "Bitnami: the users of PLAIN, and of SCRAM in new metadata; no password has a default",
        "KAFKA_CLIENT_USERS KAFKA_CLIENT_PASSWORDS KAFKA_BROKER_USER KAFKA_BROKER_PASSWORD \
         KAFKA_INTER_BROKER_USER KAFKA_INTER_BROKER_PASSWORD KAFKA_CONTROLLER_USER \
         KAFKA_CONTROLLER_PASSWORD",
    ),
    (
        Verdict::Honoured,
        "Bitnami: `kafka_jaas.conf` and the stores under `certs`, in `/bitnami/kafka/config` or \
         `/opt/bitnami/kafka/config`; client certificates are required by default",
        "KAFKA_MOUNTED_CONF_DIR KAFKA_CERTIFICATE_PASSWORD KAFKA_TLS_TYPE \
         KAFKA_TLS_TRUSTSTORE_FILE KAFKA_TLS_CLIENT_AUTH KAFKA_TLS_*_CLIENT_AUTH",
    ),
    (
        Verdict::Honoured,
        "wurstmeister: `listeners` and `advertised.listeners`, beside `zookeeper.connect`",
        "KAFKA_HOST_NAME KAFKA_PORT KAFKA_ADVERTISED_HOST_NAME KAFKA_ADVERTISED_PORT",
    ),
    (
        Verdict::Honoured,
        "wurstmeister: each start creates the missing topics, trying for 60 s in a cluster; \
         ignored with ACLs or without a PLAINTEXT listener",
        "KAFKA_CREATE_TOPICS KAFKA_CREATE_TOPICS_SEPARATOR",
    ),
    (
        Verdict::Refused,
        NO_SHELL,
        "BROKER_ID_COMMAND KAFKA_BROKER_ID_COMMAND KAFKA_NODE_ID_COMMAND \
         KAFKA_CONTROLLER_QUORUM_VOTERS_COMMAND RACK_COMMAND CUSTOM_INIT_SCRIPT",
    ),
    (Verdict::Refused, NO_LISTENER, "KAFKA_PROTOCOL_NAME"),
    (Verdict::Warned, NO_SHELL, "HOSTNAME_COMMAND PORT_COMMAND"),
    (Verdict::Warned, NO_LISTENER, "KAFKA_ADVERTISED_PROTOCOL_NAME"),
    (
        Verdict::Ignored,
        "for the JVM, its logs and its metrics",
        "KAFKA_HOME KAFKA_VERSION KAFKA_DEBUG KAFKA_JMX_* KAFKA_LOG4J_LOGGERS \
         KAFKA_TOOLS_LOG4J_LOGLEVEL JMX_PORT JAVA_HOME JAVA_DEBUG_* DEBUG_SUSPEND_FLAG CLASSPATH \
         SCALA_VERSION LOG_DIR GC_LOG_ENABLED BITNAMI_DEBUG CONFLUENT_METRICS_* \
         CONFLUENT_SUPPORT_* STRIMZI_JMX_* STRIMZI_KAFKA_GC_LOG_ENABLED STRIMZI_DYNAMIC_HEAP_*",
    ),
    (
        Verdict::Ignored,
        "for the tools inside an image",
        "KAFKA_CLIENT_LISTENER_NAME KAFKA_CLIENT_LISTENER KAFKA_CLIENT_SASL_MECHANISM \
         START_TIMEOUT",
    ),
    (
        Verdict::Ignored,
        "every quorum is dynamic, and a start formats only empty directories",
        "KAFKA_ENABLE_KRAFT KAFKA_KRAFT_VERSION KAFKA_SKIP_KRAFT_STORAGE_INIT",
    ),
    (Verdict::Ignored, "it only lifts a restriction", "ALLOW_PLAINTEXT_LISTENER FIPS_MODE"),
];

/// A variable's verdict and its reason.
pub(super) fn verdict(variable: &str) -> Option<(Verdict, &'static str)> {
    let row = VARIABLES.iter().find(|(.., names)| is_among(names, variable))?;
    Some((row.0, row.1))
}

/// The variables with this verdict that have a value, each with the reason.
fn with_verdict(environment: &Environment, wanted: Verdict) -> Vec<(&String, &'static str)> {
    let set = environment.iter().filter(|(_, text)| !text.is_empty());
    let reason = |name: &str| Some(verdict(name).filter(|(found, _)| *found == wanted)?.1);
    set.filter_map(|(name, _)| Some((name, reason(name)?))).collect()
}

/// The problems of the refused variables.
pub(super) fn refusals(environment: &Environment) -> impl Iterator<Item = Problem> {
    with_verdict(environment, Verdict::Refused).into_iter().map(|(name, why)| {
        let wrong = Wrong::Refused { name: name.clone(), why };
        Problem { origin: Origin::Environment(name.clone()), wrong }
    })
}

pub(super) fn warnings(environment: &Environment) -> impl Iterator<Item = Notice> {
    with_verdict(environment, Verdict::Warned).into_iter().map(|(name, why)| {
        Notice::warning(Origin::Environment(name.clone()), name, format!("ignored: {why}"))
    })
}

/// The value of a variable, unless it is empty.
pub(super) fn value<'a>(environment: &'a Environment, variable: &str) -> Option<&'a str> {
    let (_, text) = environment.iter().find(|(name, _)| name == variable)?;
    Some(text.as_str()).filter(|text| !text.is_empty())
}
