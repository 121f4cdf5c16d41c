//! A starting `server.properties` for a new Corelog broker.

use std::collections::BTreeSet;

use corelog_config::setting::Effect;
use corelog_config::{BLANK, table};

use super::facts::{Facts, Node, ROLES, SERVERS, Values};
use super::listeners::lacks_truststore;
use super::properties::{comment, line};
use super::report::Impact;
use super::settings::{
    PROVIDERS, implied_timestamp_limits, is_identity, is_per_host, review, uneven,
};

const HEADER: &str = "\
# A new Corelog broker. Fill in the marked values, and run `corelog config check` on this file.

# Each further broker needs another unused node.id.
";

/// The text, or the reason why there is none.
pub(super) fn broker(facts: &Facts) -> Result<String, &'static str> {
    if facts.has_zookeeper {
        return Err("the cluster has no KRaft controllers");
    }
    let any = facts.nodes.iter().filter(|node| node.is_broker && !node.file.is_empty());
    let model = facts.java_brokers().chain(any).next().ok_or("no broker's settings were read")?;
    // An id below the highest may be that of a node that is down.
    let next = facts.used_ids.last().and_then(|id| id.checked_add(1)).filter(|id| *id >= 0);
    let id = next.or_else(|| (0..).find(|id| !facts.used_ids.contains(id))).unwrap_or_default();
    let mut text = HEADER.to_owned() + &line("node.id", &id.to_string()) + &line(ROLES, "broker");
    text.extend(facts.cluster_id.iter().map(|id| line("cluster.id", id)));
    let voters = facts.voters.values().flatten().map(String::as_str);
    let servers = Vec::from_iter(BTreeSet::from_iter(voters.chain(model.list(SERVERS)))).join(",");
    text += &comment("Add the future Corelog controllers, unless they will take these addresses.");
    text += &line(SERVERS, if servers.is_empty() { BLANK } else { &servers });
    let mut file = model.broker_file();
    file.retain(|name, _| !is_identity(name));
    file.extend(implied_timestamp_limits(model));
    file.entry("listeners".to_owned()).or_insert_with(|| Some("PLAINTEXT://:9092".to_owned()));
    Ok([text, blanks(model, &file), carried(facts, model, &file)].join("\n"))
}

/// Without its provider, a variable in a copied secret would count as the secret itself.
fn is_provider(name: &str) -> bool {
    name == PROVIDERS || (name.starts_with(PROVIDERS) && name.ends_with(".class"))
}

fn blanks(model: &Node, file: &Values) -> String {
    let blank = |name: &str, hint: &str| comment(&format!("FILL IN: {hint}")) + &line(name, BLANK);
    let mut text = blank("log.dirs", "empty directories; Corelog cannot use Kafka's");
    for (name, value) in
        file.iter().filter(|(name, _)| table::find_key(name).is_some() || is_provider(name))
    {
        text += &match value {
            None => blank(name, &format!("{} hides it; see its file", model.name())),
            Some(value) if is_per_host(name) => {
                blank(name, &format!("this host's value; {} has {value}", model.name()))
            }
            Some(_) => continue,
        };
    }
    if lacks_truststore(file) {
        text += &blank("ssl.truststore.location", "the authorities of the clients' certificates");
    }
    let is_sasl = |name| model.get(name).is_some_and(|it| it.to_uppercase().contains("SASL_"));
    if ["listeners", "listener.security.protocol.map"].into_iter().any(is_sasl) {
        text += &comment("A SASL listener without sasl.jaas.config needs the JVM's JAAS file:");
        text += &comment("java.security.auth.login.config=");
    }
    text
}

/// A refused setting stays in the file: without it, the broker might be less protected.
fn carried(facts: &Facts, model: &Node, file: &Values) -> String {
    let (findings, uneven) = (review(file), uneven(facts));
    let mut text = comment(&format!("From the file of {}.", model.name()));
    let mut omitted = String::new();
    for (name, value) in file {
        let stop = findings.get(name).filter(|finding| finding.impact == Impact::StopsBrokers);
        let row = table::find_key(name).map(|(_, row)| row);
        let has_effect =
            row.is_some_and(|it| matches!(it.effect, Effect::Full | Effect::Partly(_)));
        if stop.is_none() && !has_effect && !is_provider(name) {
            omitted += &comment(name);
        } else if let Some(value) = value.as_ref().filter(|_| !is_per_host(name)) {
            text.extend(stop.map(|it| comment(&format!("CHANGE: {}; {}", it.message, it.remedy))));
            text.extend(uneven.contains(name).then(|| comment("Other brokers differ in this:")));
            text += &line(name, value);
        }
    }
    if !omitted.is_empty() {
        text += &format!("\n# Left out, since this broker has no use for them:\n{omitted}");
    }
    text
}
