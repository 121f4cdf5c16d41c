//! Which topics follow the source, and which are created or adopted.

use std::collections::BTreeMap;

use corelog_client::nonblocking::Broker;
use corelog_client::shell;
use corelog_config::mirror::Mirror;
use corelog_metadata::metadata::name;
use corelog_metadata::mirror::{NAME, SEALED, SEALED_ENDS, SOURCE, Seal};
use corelog_wire::messages::metadata::MetadataResponse;
use corelog_wire::uuid::Uuid;

use super::configs::Described;
use crate::assignment::MirroredTopic;
use crate::report::Problem;
use crate::sync::problems::quoted;

/// The replicas of a copy in a cluster that has no default of its own.
const REPLICAS: usize = 3;

/// What a Metadata response says.
#[derive(Debug, Default)]
pub(crate) struct Cluster {
    pub(crate) id: String,
    pub(crate) brokers: Vec<Broker>,
    /// Without the brokers' own topics.
    pub(crate) topics: BTreeMap<String, SourceTopic>,
    /// Whether some groups have no coordinator, so that no broker lists them.
    pub(crate) hides_groups: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct SourceTopic {
    /// Zero before Kafka 2.8.
    pub(crate) id: Uuid,
    /// Zero while the source creates the topic.
    pub(crate) partitions: u32,
}

impl Cluster {
    pub(crate) fn new(response: MetadataResponse) -> Cluster {
        let id = response.cluster_id.map(String::from).unwrap_or_default();
        let brokers = response.brokers.iter().map(|one| broker(one.node_id, &one.host, one.port));
        let mut cluster = Cluster { id, brokers: brokers.collect(), ..Cluster::default() };
        for topic in response.topics {
            let name = topic.name.map(String::from).unwrap_or_default();
            if name == "__consumer_offsets" {
                cluster.hides_groups = topic.partitions.iter().any(|one| one.leader_id < 0);
            }
            if !(name::is_internal(&name) || topic.is_internal && name.starts_with("__")) {
                let partitions = u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX);
                cluster.topics.insert(name, SourceTopic { id: topic.topic_id, partitions });
            }
        }
        cluster
    }

    pub(crate) fn selected(&self, mirror: &Mirror) -> Result<Vec<&str>, Problem> {
        let selection = mirror.selection().map_err(|why| {
            Problem::fault("invalid", why, "give --topics a regular expression for whole names")
        })?;
        let ready = self.topics.iter().filter(|(_, topic)| topic.partitions > 0);
        Ok(ready.map(|(name, _)| name.as_str()).filter(|name| selection.has(name)).collect())
    }

    /// The value of `mirror.source` for a topic of this cluster.
    pub(crate) fn origin(&self, topic: Uuid) -> String {
        if topic.is_zero() { format!("{}/", self.id) } else { format!("{}/{topic}", self.id) }
    }

    /// Refuses a source that is not the mirror's.
    pub(crate) fn identify(&self, own: &str, stored: Option<&str>) -> Result<(), Problem> {
        if self.id == own {
            let text = format!("the source has this cluster's own id, {}", quoted(own));
            let remedy = "give --from a broker of another cluster, which has an id of its own";
            return Err(Problem::fault("own_cluster", text, remedy));
        }
        let Some(stored) = stored.filter(|stored| *stored != self.id) else { return Ok(()) };
        let (found, stored) = (quoted(&self.id), quoted(stored));
        Err(Problem::fault(
            "other_cluster",
            format!("the address leads to cluster {found}, but the mirror follows {stored}"),
            "correct the address, or create another mirror for that cluster",
        ))
    }

    /// Refuses a local topic whose original is gone.
    pub(crate) fn has_original(&self, name: &str, copy: &MirroredTopic) -> Result<(), Problem> {
        let stopped = |kind, what: &str| {
            let text = format!("topic {} {what}; its configs and offsets stay", quoted(name));
            let remedy = format!(
                "keep the copy with `corelog mirror failover` and --topics, or drop it with `{}` \
                 in this cluster, not at the source",
                shell::command("topic delete", name, "")
            );
            Err(Problem::fault(kind, text, remedy))
        };
        let Some(found) = self.topics.get(name) else {
            return stopped("topic_missing", "is deleted at the source, or Describe is denied");
        };
        let origin = copy.configs.get(SOURCE).and_then(|origin| origin.rsplit_once('/'));
        let (cluster, id) = origin.unwrap_or((self.id.as_str(), ""));
        let has_other_id = !id.is_empty() && !found.id.is_zero() && id != found.id.to_string();
        if cluster != self.id {
            stopped("other_cluster", "was copied from another cluster")
        } else if has_other_id || (1..copy.partitions).contains(&found.partitions) {
            stopped("topic_recreated", "was created again at the source")
        } else {
            Ok(())
        }
    }
}

pub(crate) fn broker(id: i32, host: &str, port: i32) -> Broker {
    Broker { id, host: host.to_owned(), port: u16::try_from(port).unwrap_or(0), rack: None }
}

/// Who writes a local topic that has the name of a selected one.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Writer<'a> {
    ThisMirror,
    OtherMirror(&'a str),
    /// Clients, since this mirror has sealed the topic.
    Sealed,
    Clients,
}

pub(crate) fn writer<'a>(mirror: &str, local: &'a Described) -> Writer<'a> {
    let sealer = local.get(SEALED).and_then(Seal::parse).map(|(name, _)| name);
    match local.get(NAME).filter(|name| !name.is_empty()) {
        Some(name) if name == mirror => Writer::ThisMirror,
        Some(name) => Writer::OtherMirror(name),
        None if sealer == Some(mirror) => Writer::Sealed,
        None => Writer::Clients,
    }
}

/// The replication factor to ask for; -1 is the cluster's `default`. Nobody chooses a copy's
/// factor, so a default of 1 counts only if the operator has set it.
pub(crate) fn replication_factor(default: i16, is_set: bool, brokers: usize) -> i16 {
    if default == 1 && !is_set && brokers > 1 { brokers.min(REPLICAS) as i16 } else { -1 }
}

/// The ends at which the source's topic was promoted, if it was a copy of the topic `origin`.
pub(crate) fn promoted_ends(source: &Described, origin: &str) -> Vec<i64> {
    let ends = source.get(SEALED_ENDS).filter(|_| source.get(SOURCE) == Some(origin));
    let parsed = |ends: &str| ends.split(',').map(|end| end.parse().ok()).collect();
    ends.and_then(parsed).unwrap_or_default()
}
