//! Judges the configs of nodes and topics, with the loader and the table that a start uses.

use std::collections::{BTreeMap, BTreeSet};

use corelog_config::load::{ConfigFile, Flags, Loaded, Mode, Sources, UnknownNames, load};
use corelog_config::machine::Machine;
use corelog_config::origin::Origin;
use corelog_config::problem::{Rejected, Wrong};
use corelog_config::setting::Effect;
use corelog_config::value::{Dialect, Raw};
use corelog_config::{table, topic};

use super::facts::{Facts, KAFKA_4, Node, ROLES, SERVERS, VOTERS, Values};
use super::listeners::{self, stand_in};
use super::properties::line;
use super::report::Finding;
use super::report::Impact::{Differs, StopsBrokers, StopsControllers};

/// A new node gets values of its own for these.
const IDENTITY: [&str; 10] = [
    ROLES,
    VOTERS,
    SERVERS,
    "cluster.id",
    "node.id",
    "data.dir",
    "metadata.log.dir",
    "cordoned.log.dirs",
    "lost.log.dirs",
    "java.security.auth.login.config",
];
/// Stands in for them. The directory cannot exist.
const STAND_IN: &str = "process.roles=broker\ncontroller.quorum.bootstrap.servers=controller:9093\n\
                        node.id=1\nlog.dirs=/dev/null/data\n";
pub(super) const PROVIDERS: &str = "config.providers";
const OVERRIDES: &str = "max.connections.per.ip.overrides";
const NOTHING: &str =
    "none, unless you rely on it; docs/reference/settings.md has Corelog's settings";

pub(super) fn is_identity(name: &str) -> bool {
    table::find_broker(name).is_some_and(|row| IDENTITY.contains(&row.name))
}

pub(super) fn is_per_host(name: &str) -> bool {
    ["listeners", "advertised.listeners", "http.listener", "broker.rack"].contains(&name)
        || name.ends_with("store.location")
}

/// The timestamp limits that a broker before Kafka 4.0 implies, and Corelog must be given. That
/// release has lowered one default (KIP-1030), and removed the setting for both directions.
pub(super) fn implied_timestamp_limits(node: &Node) -> Values {
    if !node.is_broker || node.newest_level.is_none_or(|level| level >= KAFKA_4) {
        return Values::new();
    }
    let file = node.broker_file();
    let both = file.get("log.message.timestamp.difference.max.ms").cloned().flatten();
    let limits = [
        ("log.message.timestamp.after.max.ms", both.clone().or(Some(i64::MAX.to_string()))),
        ("log.message.timestamp.before.max.ms", both),
    ];
    let limits = limits.into_iter().filter(|(name, it)| it.is_some() && !file.contains_key(*name));
    limits.map(|(name, limit)| (name.to_owned(), limit)).collect()
}

pub(super) fn judge(facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::new();
    for node in facts.nodes.iter().filter(|node| !node.is_corelog) {
        let own = of_node(node, &facts.defaults);
        found.extend(own.into_iter().map(|finding| finding.of(node.name())));
    }
    found.extend(defaults(&facts.defaults).into_iter().map(|it| it.of("the cluster's defaults")));
    for name in uneven(facts) {
        let message = format!("{name} is not the same in all brokers' files");
        found.push(Differs.finding("uneven_setting", message, "choose the new brokers' value"));
    }
    for (topic, configs) in &facts.topics {
        let own = configs.iter().filter_map(|(name, value)| of_topic(name, value.as_deref()));
        found.extend(own.map(|finding| finding.of(format!("topic {topic}"))));
    }
    found
}

fn of_node(node: &Node, defaults: &Values) -> Vec<Finding> {
    let mut file = node.broker_file();
    if !node.is_broker {
        // Without a broker's listeners, only the classes and the ignored names can be judged.
        file.retain(|name, _| table::find_key(name).is_none() || name.contains(".class"));
        let protocols = "PLAINTEXT:SSL,CONTROLLER:SSL".to_owned();
        file.insert("listener.security.protocol.map".to_owned(), Some(protocols));
        for listener in node.list("controller.listener.names") {
            let prefix = format!("listener.name.{}.", listener.to_lowercase());
            let own = file.clone().into_iter().filter(|(name, _)| name.starts_with(&prefix));
            file.extend(own.map(|(name, value)| (unprefixed(name), value)));
        }
        file.retain(|name, _| !name.starts_with("listener.name."));
    }
    let mut found = Vec::from_iter(review(&file).into_values());
    if !node.is_broker {
        found.retain(|finding| finding.impact != Differs || finding.kind != "setting");
        found.iter_mut().for_each(|it| it.impact = it.impact.max(StopsControllers));
    }
    let is_hidden = |(name, value): &(&String, &Option<String>)| {
        value.is_none() && table::find_key(name).is_some()
    };
    for (name, _) in node.file.iter().filter(is_hidden) {
        let message = format!("{name} is not checked, since Kafka hides its value");
        let remedy = "copy it from the node's file, and run `corelog config check` on the new one";
        found.push(Differs.finding("hidden_setting", message, remedy));
    }
    found.extend(listeners::judge_controller_listeners(node));
    found.extend(not_carried(node, defaults));
    found
}

/// The behaviour that a copy of the node's file would not keep.
fn not_carried(node: &Node, defaults: &Values) -> Vec<Finding> {
    let mut found = Vec::new();
    for (name, limit) in implied_timestamp_limits(node) {
        let message = format!("{name} would get the default of Kafka 4");
        let remedy = format!("set it to {}, as --write-config does", limit.unwrap_or_default());
        found.push(Differs.finding("default", message, remedy));
    }
    if listeners::lacks_truststore(&node.broker_file()) {
        let message = "client certificates are checked against the JVM's truststore; without it \
                       Corelog would accept those of any public authority";
        let remedy = "set ssl.truststore.location, which --write-config marks";
        found.push(Differs.finding("truststore", message, remedy));
    }
    for name in node.dynamic.keys() {
        let message = format!("{name} is a dynamic config of one node id, which a new node lacks");
        let remedy = match defaults.contains_key(name) {
            true => {
                "the cluster's dynamic default overrides a file: before the new node gets \
                 replicas, set it with `corelog config set broker NODE`"
            }
            false => "if it is needed, set it in the new node's file, as --write-config does",
        };
        found.push(Differs.finding("broker_config", message, remedy));
    }
    found
}

fn unprefixed(name: String) -> String {
    table::find_key(&name).map_or(name, |(_, row)| row.name.to_owned())
}

pub(super) fn load_text(text: String) -> Result<Loaded, Rejected> {
    load(&Sources {
        mode: Mode::Production,
        file: Some(ConfigFile::in_format("server.properties", text, false)),
        environment: Vec::new(),
        flags: Flags::default(),
        unknown: UnknownNames::Ignored,
        host_name: "localhost".to_owned(),
        machine: Machine::default(),
    })
}

/// What a Corelog broker's start would say of this file, by setting.
pub(super) fn review(file: &Values) -> BTreeMap<String, Finding> {
    let mut found = BTreeMap::new();
    if file.get(PROVIDERS).is_some_and(|value| value.as_deref() != Some("")) {
        let message = "config.providers is set, and Corelog has only Kafka's own providers";
        let remedy = "supply the values of other providers in files or environment variables";
        found.insert(PROVIDERS.to_owned(), Differs.finding("plugin", message, remedy));
    }
    // Providers would make the loader read local files, and the overrides would resolve hosts.
    let is_loaded = |(name, value): &(&str, Option<&str>)| {
        let does_io = name.starts_with(PROVIDERS);
        !does_io && !is_identity(name) && (value.is_some() || table::find_key(name).is_none())
    };
    let entries = file.iter().map(|(name, it)| (&**name, it.as_deref().or(stand_in(name))));
    let mut entries = Vec::from_iter(entries.filter(is_loaded));
    for (_, value) in entries.iter_mut().filter(|it| it.0 == OVERRIDES && it.1 != Some("")) {
        *value = Some("127.0.0.1:1");
    }
    // Conflicts show only once all single values are valid.
    loop {
        let lines = entries.iter().map(|(name, value)| line(name, value.unwrap_or("(hidden)")));
        let (problems, notices) = match load_text(String::from_iter(lines) + STAND_IN) {
            Ok(loaded) => {
                let all = loaded.config.security.listeners.iter();
                found.extend(all.filter_map(|one| listeners::judge(one, StopsBrokers)));
                (Vec::new(), loaded.notices)
            }
            Err(rejected) => (rejected.problems, rejected.notices),
        };
        let at = |origin: &Origin| match origin {
            Origin::File { line, .. } => entries.get(line.checked_sub(1)?).copied(),
            _ => None,
        };
        for notice in notices {
            // A notice about super users may only be due to their hidden value.
            let is_moot = notice.name == "super.users" || notice.why.contains("super.users");
            if let Some((name, value)) =
                at(&notice.origin).filter(|it| !is_moot && it.1 != Some(""))
            {
                found.entry(name.to_owned()).or_insert_with(|| noticed(name, value, &notice.why));
            }
        }
        let mut invalid = Vec::new();
        for problem in &problems {
            let (name, value) = at(&problem.origin).unwrap_or_default();
            found.insert(name.to_owned(), refused(&problem.wrong, value));
            if let Wrong::JavaClass { .. } | Wrong::Refused { .. } | Wrong::BadValue(_) =
                problem.wrong
            {
                invalid.push(name);
            }
        }
        let before = entries.len();
        entries.retain(|(name, _)| !invalid.contains(name));
        if entries.len() == before {
            return found;
        }
    }
}

fn refused(wrong: &Wrong, value: Option<&str>) -> Finding {
    match wrong {
        Wrong::JavaClass { .. } | Wrong::Refused { .. } => {
            let message = format!("{wrong} ({})", value.unwrap_or("hidden"));
            StopsBrokers.finding("plugin", message, wrong.remedy())
        }
        _ => StopsBrokers.finding("setting", wrong.to_string(), wrong.remedy()),
    }
}

fn noticed(name: &str, value: Option<&str>, why: &str) -> Finding {
    let is_class = name.contains(".class") || name.ends_with(".reporters");
    if !is_class {
        let kind = if table::find_key(name).is_some() { "setting" } else { "ignored_setting" };
        return Differs.finding(kind, format!("{name}: {why}"), NOTHING);
    }
    // Without roles the loader reads the file of a node that is its own controller.
    let class = value.unwrap_or("(hidden)");
    let alone = load_text(line(name, class) + "log.dirs=/dev/null/data\n").err();
    let mut problems = alone.into_iter().flat_map(|rejected| rejected.problems);
    match problems.find(|problem| matches!(problem.wrong, Wrong::Refused { .. })) {
        Some(problem) => Finding { impact: StopsControllers, ..refused(&problem.wrong, value) },
        None => Differs.finding("plugin", format!("{name}={class}: {why}"), NOTHING),
    }
}

fn defaults(values: &Values) -> Vec<Finding> {
    let config = load_text(STAND_IN.to_owned()).expect("the stand-in is valid").config;
    let judge = |(name, value): (&String, &Option<String>)| {
        let Some((_, row)) = table::find_key(name) else {
            return review(&Values::from([(name.clone(), value.clone())])).into_values().next();
        };
        if let Effect::Later(why) | Effect::Never(why) = row.effect {
            return Some(noticed(name, value.as_deref(), &format!("has no effect: {why}")));
        }
        let all = BTreeMap::from([(name.clone(), value.clone()?)]);
        let wrong = config.restore_dynamic(&all, &BTreeMap::new()).1.pop()?.wrong;
        let message = format!("Corelog would skip a dynamic config: {wrong}");
        Some(Differs.finding("setting", message, wrong.remedy()))
    };
    values.iter().filter_map(judge).collect()
}

/// Corelog's settings that brokers usually share, and these do not.
pub(super) fn uneven(facts: &Facts) -> BTreeSet<&String> {
    let mut names = BTreeSet::from_iter(facts.java_brokers().flat_map(|node| node.file.keys()));
    names.retain(|name| {
        let values = BTreeSet::from_iter(facts.java_brokers().map(|node| node.file.get(*name)));
        values.len() > 1
            && table::find_key(name).is_some()
            && !is_identity(name)
            && !is_per_host(name)
    });
    names
}

fn of_topic(name: &str, value: Option<&str>) -> Option<Finding> {
    let differs = |message: String| Some(Differs.finding("topic_config", message, NOTHING));
    let Some(row) = table::find_topic(name) else {
        return differs(format!("{name} has no effect: Corelog has no such topic config"));
    };
    let value = value?;
    let is_tiered = name == "remote.storage.enable" && value.trim().eq_ignore_ascii_case("true");
    match topic::accepts(name, value) {
        _ if is_tiered => Some(StopsBrokers.finding(
            "tiered_topic",
            "a topic is tiered, and Corelog cannot read its remote segments",
            "copy the records that you need to a local topic; then set remote.storage.enable=false \
             and remote.log.delete.on.disable=true, which deletes the remote segments",
        )),
        false => Some(Differs.finding(
            "topic_config",
            format!("{name}={value} is not allowed, and Corelog would use the broker's default"),
            format!("change it with `corelog topic alter`; allowed is {}", row.allowed()),
        )),
        true => {
            let parsed = row.parse(&Raw::Plain(value.to_owned()), Dialect::Digits).ok();
            match row.effect {
                _ if parsed == row.default_value() => None,
                Effect::Full => None,
                Effect::Partly(why) => differs(format!("{name} is partly in effect: {why}")),
                Effect::Later(why) | Effect::Never(why) => {
                    differs(format!("{name} has no effect: {why}"))
                }
            }
        }
    }
}
