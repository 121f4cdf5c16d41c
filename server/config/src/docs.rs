//! The table as a page of the documentation, `docs/reference/settings.md`.

use std::collections::BTreeMap;

use super::fixed::FIXED;
use super::kafka_environment::JVM_VARIABLES;
use super::kafka_only;
use super::rows::ignored_settings::ALTERABLE;
use super::setting::{Effect, Form, Kind, Scope, Setting, UpdateMode};
use super::{container, image_variables, jvm, mirror, table};

const INTRODUCTION: &str = "\
# Settings

This page is generated from the table in `server/config/src`. Where *allowed* is empty, a number
must be positive, a switch is `true` or `false`, and anything else is text. `corelog config list`
also has the defaults and bounds of the settings without effect.

## Where settings come from

Stronger sources come later:

1. the defaults below;
2. a file: TOML, or a Kafka `server.properties` as it is;
3. `KAFKA_*` variables, as in the apache/kafka image: `KAFKA_NUM_PARTITIONS` is `num.partitions`;
4. `CORELOG_*` variables: `CORELOG_NUM_PARTITIONS`;
5. flags: `--set num.partitions=3`, and `--data-dir`, `--listen`, `--advertise`, `--cores`;
6. what is set over the protocol, first for all brokers, then for one.

In TOML, `\"num.partitions\" = 3`, `num.partitions = 3` and `partitions = 3` under `[num]` are the
same. Sizes and times are numbers in the unit of the setting, or text with a suffix: `\"64MiB\"`,
`\"7d\"`. Over the protocol numbers are digits, as in Kafka.

The broker does not start with a setting that it does not know, or with a value that is not
allowed. It reports all such faults at once, and `corelog config check` reports them beforehand. In
a `server.properties`, an unknown name is only a warning, as in Kafka, unless you give `--strict`.

A file is UTF-8; a `.properties` file may also be Latin-1. UTF-16, JSON, XML and nested YAML are
refused. A file named neither `.toml` nor `.properties` is read as TOML if it parses as TOML, or has
a table or a value in quotes; otherwise as properties. A leading `~` in a path is `$HOME`.

### Variables in containers

In a `KAFKA_*` name, `_` stands for a dot, `__` for an underscore and `___` for a hyphen. The
variables are read like the lines of a `server.properties`, and `corelog config check` shows which
ones are used. Variables that are meant for clients, or that Kubernetes adds, are ignored, even with
`--strict`.

If a `KAFKA_*` variable sets a broker setting, two more variables are read: `CLUSTER_ID` sets
`cluster.id`, and `KAFKA_LOG4J_ROOT_LOGLEVEL` sets `log.level`. If no source sets `listeners`, the
listeners in `KAFKA_ADVERTISED_LISTENERS` are opened on every address.

An empty variable is ignored with a warning if its setting needs a value. So is a setting that
clients have too, such as `KAFKA_COMPRESSION_TYPE`, in an environment that looks like a client's:
one that has `KAFKA_BOOTSTRAP_SERVERS` or `KAFKA_BROKERS`, and no setting that only brokers have.

The node does not start if `KAFKA_LOG_DIRS` or `KAFKA_LOG_DIR` names a directory without Corelog's
data, while the directory that it would replace has data.

As in Apache's and Confluent's images, `KAFKA_SSL_KEYSTORE_FILENAME` and
`KAFKA_SSL_TRUSTSTORE_FILENAME` name stores in `/etc/kafka/secrets`, and
`KAFKA_SSL_KEYSTORE_CREDENTIALS`, `KAFKA_SSL_KEY_CREDENTIALS` and `KAFKA_SSL_TRUSTSTORE_CREDENTIALS`
name files there that hold the passwords.

Bitnami's `KAFKA_CFG_X` is read as `KAFKA_X`. If both are set, `KAFKA_X` is used, and the two must
agree on listeners, controllers and security. If Bitnami's variables set roles or listeners,
internal topics have one replica by default, as in that image.
The images' [other variables](#variables-of-kafkas-images) and [JVM options](#jvm-options) are
listed below.

### Config providers

A `server.properties` may set `config.providers`. Corelog fills in the variables of Kafka's
providers for the environment, for files and for directories. A variable that cannot be filled in
stops the start, unless its setting is ignored anyway. Errors never show a provider's value, and a
security setting that has such a value is described like a password. In a value that is set over
the protocol, a variable is plain text.

### Settings of one listener

A listener overrides the settings under [TLS](#tls) and [SASL](#sasl) with its name in lower case:
`listener.name.internal.ssl.keystore.location`, or for one mechanism
`listener.name.internal.plain.sasl.jaas.config`. [A guide](../security.md) has whole files. A start
and `corelog config check` read the keys that they name. Passwords and keys are never shown, and
`--set` refuses them, since other users can read a command line. A Java class that is not built in,
or any other fault in these settings, prevents the start of a node that has an authorizer or a
secured listener; on other nodes it is a warning. An unknown authorizer always prevents it.

### Changes while a broker runs

A broker setting is read at the start, unless it is marked *live*. Those are Kafka's dynamic
configs: `kafka-configs.sh --alter --entity-type brokers` sets them with `--entity-default` or
`--entity-name`. They are in effect when that returns, also for topics that exist, and after a
restart. *Live per listener* ones need a listener's prefix and `--entity-name`. Ignored settings can
be altered if Kafka allows that. Any other name is refused, except as a default of a cluster, whose
Java brokers may know it. Loggers, quotas and features are in
[administration.md](administration.md).
";

const TOPIC_DEFAULTS: &str = "\
[Topic settings](#topic-settings) inherit from broker settings. Such a broker setting is live, and
has the topic setting's default and allowed values, except for these:

";

const CORES: &str = "
## One core or a range of cores

`N` is a core, a range or a list: `core.4.memory`, `core.8-15.memory`, or `memory` under
`[core.8-15]` in TOML. These override the broker setting in the last column, and are read at the
start. [cores.md](cores.md) has examples.
";

const TOPICS: &str = "
## Topic settings

A topic sets these when it is created or altered. One that it does not set has the value of the
broker setting in the last column, or of the first one there that is set. Other names are refused,
also `internal.segment.bytes`, which Kafka has for its own tests.
";

const MIRRORS: &str = "
## Mirrors

`corelog mirror` sets these as dynamic configs of all brokers. They are refused in a file and for
one broker. NAME has 1 to 64 letters, digits, `-` and `_`.

These and a topic's `mirror.*` configs are described only while they are set. A change needs Alter
and AlterConfigs on the cluster. AlterConfigs, which replaces all other configs, keeps those that it
does not name.

| name | |
|---|---|
";

const GROUPS: &str = "
## Groups

A group may have these of its own, whether it exists yet or not:
`kafka-configs.sh --alter --entity-type groups`. Bounds are the broker's `group.TYPE.min.*` and
`group.TYPE.max.*`, where TYPE is `consumer`, `share` or `streams`.
";

const KAFKA_ONLY: &str = "
## Kafka's settings that are ignored

A `server.properties` may contain these. A start names them in one line, `corelog config check` says
why of each, and nothing else happens. A name that ends in a dot stands for all that begin so.
";

const REFUSED: &str = "
## Kafka's settings that are refused

The broker does not start with these, because their absence would be missed. A node that is only a
broker just warns of the two policies, which Apache's controllers apply. A single node with
`zookeeper.connect` warns that it runs alone. In empty directories it does not start if a
replication factor or a minimum of in-sync replicas is above 1.
";

const DESCRIBED: &str = "
## Kafka's settings that have one value

Tools read these of the ignored and the refused ones, so DescribeConfigs has them, read-only, with
what is true here.
";

const IMAGES: &str = "
## Variables of Kafka's images

These count beside a variable that only a broker has. Beside a `KAFKA_CFG_*` variable,
`KAFKA_CLUSTER_ID` is `cluster.id`, and `X_FILE` names a file with the value of `X`.

| variables | verdict | |
|---|---|---|
";

const JVM: &str = "
## JVM options

A `-D` option that a setting above names is honoured. For any other option the first matching row
counts, and one without a row is ignored. Variables without `KAFKA_` are read only beside a
`server.properties` or a broker's `KAFKA_*` variables. The variables, weakest first:
";

/// The page.
pub(super) fn markdown() -> String {
    let mut page = INTRODUCTION.to_owned();
    for group in table::groups() {
        page.push_str(&format!("\n## {}\n\n", group.title));
        page.push_str(&broker_table(group.rows));
    }
    page.push_str(CORES);
    page.push_str("\n| name | default | allowed | | inherits from |\n|---|---|---|---|---|\n");
    page.extend(table::core().map(resource_line));
    page.push_str(TOPICS);
    page.push_str("\n| name | default | allowed | | inherits from |\n|---|---|---|---|---|\n");
    page.extend(table::topic().map(resource_line));
    page.push_str(MIRRORS);
    page.extend(mirror::SETTINGS.map(|(name, doc)| format!("| `mirror.NAME.{name}` | {doc} |\n")));
    page.push_str(GROUPS);
    let overrides = codes(table::group().filter(|row| is_override(row)).map(|row| row.name));
    page.push_str(&format!("\nEach `NAME` of these overrides `group.NAME` above: {overrides}.\n"));
    page.push_str("\n| name | default | allowed | | inherits from |\n|---|---|---|---|---|\n");
    page.extend(table::group().filter(|row| !is_override(row)).map(resource_line));
    page.push_str(KAFKA_ONLY);
    page.push_str("\n| names | why |\n|---|---|\n");
    for group in kafka_only::IGNORED {
        let names: Vec<String> = group.names().map(code).collect();
        page.push_str(&format!("| {} | {} |\n", names.join(", "), group.why));
    }
    let alterable = codes(ALTERABLE.iter().map(|row| row.name));
    page.push_str(&format!("\nThese can be altered, and are described while set: {alterable}.\n"));
    page.push_str(REFUSED);
    page.push_str("\n| name | why |\n|---|---|\n");
    for (name, why) in kafka_only::refused() {
        page.push_str(&format!("| {} | {why} |\n", code(name)));
    }
    for (name, values, why) in kafka_only::REFUSED_VALUES {
        page.push_str(&format!("| `{name}`, if it is {} | {why} |\n", codes(values.split(' '))));
    }
    page.push_str(DESCRIBED);
    page.push_str("\n| name | value | why |\n|---|---|---|\n");
    for (name, _, value, why) in FIXED {
        page.push_str(&format!("| {} | {} | {why} |\n", code(name), shown(Some(value))));
    }
    page + &images()
}

fn images() -> String {
    let mut page = IMAGES.to_owned();
    for (verdict, why, names) in image_variables::VARIABLES {
        let verdict = match verdict {
            image_variables::Verdict::Warned => "ignored with a warning".to_owned(),
            other => format!("{other:?}").to_lowercase(),
        };
        let names = codes(names.split(' '));
        page.push_str(&format!("| {names} | {verdict} | {why} |\n"));
    }
    page.push_str(&format!(
        "\nIn Corelog's image, a new node without `log.dirs` keeps its data on the first writable \
         mount among {}. A start warns of such a mount that gets no data. It refuses these files \
         unless `CORELOG_CONFIG` names one: {}.\n{JVM}{}.\n\n| options | verdict | why |\n\
         |---|---|---|\n",
        codes(container::VOLUMES.map(|(point, _)| point)),
        codes(container::FILES),
        codes(JVM_VARIABLES),
    ));
    for (stops, why, names) in jvm::OPTIONS {
        page.push_str(&format!("| {} | {} | {why} |\n", codes(names.split(' ')), stops.name()));
    }
    page
}

fn codes<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    Vec::from_iter(names.into_iter().map(code)).join(", ")
}

/// Settings without effect follow the table, in one line for each reason.
fn broker_table(rows: &[Setting]) -> String {
    let mut text = String::new();
    if rows.iter().any(is_like_its_topic_setting) {
        text.push_str(TOPIC_DEFAULTS);
    }
    text.push_str("| name | default | allowed | |\n|---|---|---|---|\n");
    let mut without_effect: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for row in rows.iter().filter(|row| !is_like_its_topic_setting(row)) {
        if let Effect::Never(why) = row.effect {
            without_effect.entry(why).or_default().push(row.name);
        } else {
            text.push_str(&broker_line(row));
        }
    }
    for (why, names) in without_effect {
        text.push_str(&format!("\nWithout effect ({why}): {}.\n", codes(names)));
    }
    text
}

/// Whether a topic setting's row says all there is to say of this broker setting.
fn is_like_its_topic_setting(setting: &Setting) -> bool {
    setting.change == UpdateMode::Live
        && table::topic().any(|topic| {
            setting.scope == Scope::TopicDefault(topic.name)
                && topic.default == setting.default
                && topic.allowed() == setting.allowed()
        })
}

/// Whether a group's setting has the name of a broker setting, less its prefix.
fn is_override(setting: &Setting) -> bool {
    let name = format!("group.{}", setting.name);
    setting.scope.synonyms().iter().any(|synonym| synonym.name == name.as_str())
}

fn broker_line(setting: &Setting) -> String {
    let names: Vec<String> =
        std::iter::once(&setting.name).chain(setting.aliases).map(|name| code(name)).collect();
    let change = if setting.change == UpdateMode::AtStart {
        String::new()
    } else {
        format!(" (*{}*)", setting.change.name())
    };
    format!(
        "| {}{change} | {} | {} | {} |\n",
        names.join(", "),
        shown(setting.default),
        allowed(setting),
        meaning(setting),
    )
}

fn meaning(setting: &Setting) -> String {
    match setting.scope {
        Scope::TopicDefault(topic) => format!("The default of {}.", code(topic)),
        Scope::Broker | Scope::Topic(_) | Scope::Group(_) | Scope::Core(_) => {
            setting.documentation()
        }
    }
}

fn resource_line(setting: &Setting) -> String {
    let from: Vec<String> = setting.scope.inherits_from().into_iter().map(code).collect();
    format!(
        "| {} | {} | {} | {} | {} |\n",
        code(setting.name),
        shown(setting.default),
        allowed(setting),
        setting.documentation(),
        from.join(", "),
    )
}

/// Empty where the type is all there is to say.
fn allowed(setting: &Setting) -> String {
    let text = setting.allowed();
    let is_positive = matches!(text.as_str(), "at least 1" | "at least 1ms" | "at least 1B");
    match setting.kind {
        Kind::Bool if setting.default.is_some() => String::new(),
        Kind::Number(_) if is_positive && setting.default.is_some() => String::new(),
        Kind::Text(Form::Any | Form::Free) => String::new(),
        Kind::List(Form::Any) => "comma-separated".to_owned(),
        _ => text,
    }
}

fn shown(value: Option<&str>) -> String {
    match value {
        None => "unset".to_owned(),
        Some("") => "empty".to_owned(),
        Some(text) => code(text),
    }
}

fn code(text: &str) -> String {
    format!("`{text}`")
}
