//! Judges a cluster's mode, features, nodes and groups, and what could not be read.

use corelog_core::metadata::image::{KRAFT_VERSION, METADATA_VERSION};
use corelog_core::metadata::registration::cluster_features;
use corelog_core::quorum::admin::controller_features;
use corelog_core::settings::cluster::CORELOG_VERSION;
use corelog_daemon::shell_word;

use super::facts::{Cause, Facts, Gap, Group, KAFKA_4, ROLES, release};
use super::report::Finding;
use super::report::Impact::{Differs, StopsBrokers, StopsControllers, Unknown};

const BY_HAND: &str = "run `corelog config check` on each controller's file";
const MIGRATES: &str = "zookeeper.metadata.migration.enable";

pub(super) fn judge(facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::from_iter(facts.gaps.iter().map(gap));
    found.extend(mode(facts));
    // Only Corelog's controllers finalize its own feature.
    let levels = facts.features.iter().filter(|(name, _)| *name != CORELOG_VERSION);
    found.extend(levels.filter_map(|(name, level)| feature(facts, name, *level)));
    found.extend(facts.groups.iter().filter_map(group));
    for topic in &facts.offline {
        let message = "a partition has no leader, so it cannot be moved";
        let remedy = "start its brokers; `corelog cluster status` names them";
        found.push(StopsBrokers.finding("offline", message, remedy).of(format!("topic {topic}")));
    }
    for node in facts.java_brokers().filter(|node| node.is_controller()) {
        let message = "a broker is a controller too, and must stay one until the controllers' step";
        let remedy = "empty it with `corelog cluster decommission NODE --keep-controller`";
        found.push(Differs.finding("combined_node", message, remedy).of(node.name()));
    }
    for id in &facts.skipped {
        let message = "--skip-controllers has left a controller's settings unchecked";
        // Only the controllers' settings show the last phase of a migration from ZooKeeper.
        let remedy = match facts.features.get(METADATA_VERSION) {
            Some(..KAFKA_4) => &format!("{BY_HAND}; none may set {MIGRATES}=true"),
            _ => BY_HAND,
        };
        found.push(Differs.finding("skipped", message, remedy).of(format!("controller {id}")));
    }
    found
}

fn gap(gap: &Gap) -> Finding {
    let remedy = match gap.cause {
        Cause::Denied => {
            "use a user with DESCRIBE and DESCRIBE_CONFIGS on the cluster and on all topics"
        }
        Cause::OldApi => "upgrade Kafka to 3.9 or newer, and check again",
        Cause::Unavailable => {
            "check again when all nodes run and are reachable from here; `corelog cluster status` \
             shows them"
        }
        Cause::Fenced => {
            "start it; if it is gone for good, remove it with `corelog cluster decommission NODE`"
        }
        Cause::Controller => &format!("make it readable, or add --skip-controllers and {BY_HAND}"),
    };
    let message = format!("{} could not be read: {}", gap.what, gap.why);
    Unknown.finding("unread", message, remedy).of(&gap.subject)
}

fn mode(facts: &Facts) -> Option<Finding> {
    let uses_zookeeper = facts.nodes.iter().any(|node| {
        let migrates = node.get(MIGRATES).unwrap_or_default();
        let has_no_role = node.list(ROLES).next().is_none();
        migrates.trim().eq_ignore_ascii_case("true")
            || (has_no_role && node.get("zookeeper.connect").is_some())
    });
    if facts.has_zookeeper || uses_zookeeper {
        let message = "the cluster uses ZooKeeper, and Corelog joins only KRaft clusters";
        let remedy = "migrate it to KRaft with Kafka 3.9, and finalize that migration; or copy it \
                      to a new cluster (docs/mirroring.md)";
        Some(StopsBrokers.finding("zookeeper", message, remedy))
    } else if !facts.features.contains_key(METADATA_VERSION) {
        let message = "the cluster reports no metadata.version, as before Kafka 3.3";
        Some(StopsBrokers.finding("metadata_version", message, "upgrade Kafka to 3.9 or newer"))
    } else if facts.features.get(KRAFT_VERSION).is_none_or(|level| *level == 0) {
        let message = "the quorum is static (kraft.version 0); Corelog's controllers take it over, \
                       and it becomes dynamic (kraft.version 1)";
        let remedy =
            "afterwards, change voters with `corelog cluster add-voter` and `remove-voter`";
        Some(Differs.finding("static_quorum", message, remedy))
    } else {
        None
    }
}

fn feature(facts: &Facts, name: &str, level: i16) -> Option<Finding> {
    let [brokers, controllers] = [
        cluster_features().find(|(known, _)| *known == name),
        controller_features().find(|(known, _)| *known == name),
    ]
    .map(|found| found.map_or(0..=0, |(_, levels)| levels));
    let (impact, nodes, levels) = if !brokers.contains(&level) {
        (StopsBrokers, "brokers", brokers)
    } else if !controllers.contains(&level) && name != KRAFT_VERSION {
        (StopsControllers, "controllers", controllers)
    } else {
        return None;
    };
    let (min, max) = levels.into_inner();
    let range = if min == max { format!("only {max}") } else { format!("{min} to {max}") };
    let message = format!("{name} is {level}, and Corelog's {nodes} support {range}");
    let tool = format!("kafka-features --bootstrap-server {}", shell_word(&facts.address));
    let word = shell_word(name);
    let remedy = match name {
        METADATA_VERSION if level > max => {
            format!("use a release of Corelog that supports Kafka {}", release(level))
        }
        _ if level < min => format!(
            "once all Java nodes run Kafka {} or newer, run `{tool} upgrade --feature \
             {word}={min}`; that cannot be undone",
            release(min)
        ),
        _ if max == 0 => format!("if no client needs it, run `{tool} disable --feature {word}`"),
        _ => format!("if no client needs it, run `{tool} downgrade --feature {word}={max}`"),
    };
    let kind = if name == METADATA_VERSION { "metadata_version" } else { "feature" };
    Some(impact.finding(kind, message, remedy))
}

fn group(group: &Group) -> Option<Finding> {
    if ["", "classic", "consumer", "share", "streams"].contains(&group.kind.as_str()) {
        return None;
    }
    let remedy = "move its application to a consumer group";
    let (impact, state) = if group.has_members {
        (StopsBrokers, "is in use")
    } else {
        (Differs, "exists, but is empty")
    };
    let message = format!("a {} group {state}; Corelog does not serve such groups", group.kind);
    Some(impact.finding("group", message, remedy).of(format!("group {}", group.name)))
}
