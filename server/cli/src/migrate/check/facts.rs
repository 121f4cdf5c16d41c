//! What was read from a cluster, and what could not be.

use std::collections::{BTreeMap, BTreeSet};

pub(super) const ROLES: &str = "process.roles";
pub(super) const VOTERS: &str = "controller.quorum.voters";
pub(super) const SERVERS: &str = "controller.quorum.bootstrap.servers";
/// The first `metadata.version` of Kafka 4.0.
pub(super) const KAFKA_4: i16 = 22;

/// Settings by name. A value that the node hides is `None`.
pub(super) type Values = BTreeMap<String, Option<String>>;

#[derive(Debug, Default)]
pub(super) struct Facts {
    /// The broker that was asked about the cluster.
    pub(super) address: String,
    pub(super) cluster_id: Option<String>,
    pub(super) has_zookeeper: bool,
    /// The finalized levels. A feature that is off may be missing.
    pub(super) features: BTreeMap<String, i16>,
    /// The nodes that have responded.
    pub(super) nodes: Vec<Node>,
    /// Every node id that the cluster has named.
    pub(super) used_ids: BTreeSet<i32>,
    /// With their addresses, where those are known.
    pub(super) voters: BTreeMap<i32, Option<String>>,
    /// The dedicated controllers that were not asked.
    pub(super) skipped: Vec<i32>,
    /// The dynamic configs of all brokers.
    pub(super) defaults: Values,
    /// Each topic's own configs.
    pub(super) topics: BTreeMap<String, Values>,
    /// The topics with a partition that has no leader.
    pub(super) offline: Vec<String>,
    pub(super) groups: Vec<Group>,
    pub(super) gaps: Vec<Gap>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Node {
    pub(super) id: i32,
    pub(super) address: String,
    pub(super) is_broker: bool,
    pub(super) is_corelog: bool,
    /// The highest `metadata.version` that it supports.
    pub(super) newest_level: Option<i16>,
    /// The settings of its file; empty if they could not be read.
    pub(super) file: Values,
    /// The dynamic configs of this node alone.
    pub(super) dynamic: Values,
}

#[derive(Debug)]
pub(super) struct Group {
    pub(super) name: String,
    /// Such as `classic` or `share`; empty before Kafka 3.8.
    pub(super) kind: String,
    pub(super) has_members: bool,
}

/// Something that could not be read.
#[derive(Debug)]
pub(super) struct Gap {
    pub(super) what: &'static str,
    pub(super) subject: String,
    pub(super) why: String,
    pub(super) cause: Cause,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Cause {
    Denied,
    OldApi,
    Unavailable,
    Fenced,
    Controller,
}

impl Facts {
    /// The Java brokers whose files are known.
    pub(super) fn java_brokers(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| node.is_broker && !node.is_corelog && !node.file.is_empty())
    }
}

impl Node {
    pub(super) fn name(&self) -> String {
        format!("{} {}", if self.is_broker { "broker" } else { "controller" }, self.id)
    }

    pub(super) fn is_controller(&self) -> bool {
        !self.is_broker || self.list(ROLES).any(|role| role == "controller")
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.file.get(name)?.as_deref()
    }

    pub(super) fn list(&self, name: &str) -> impl Iterator<Item = &str> + use<'_> {
        self.get(name).unwrap_or_default().split(',').map(str::trim).filter(|it| !it.is_empty())
    }

    /// Its file as that of a node with only the broker role, and with its own dynamic configs.
    pub(super) fn broker_file(&self) -> Values {
        let is_for_brokers = |listener: &&str| {
            let name = listener.split("://").next().unwrap_or_default();
            !self.list("controller.listener.names").any(|one| one.eq_ignore_ascii_case(name))
        };
        let mut file = self.file.clone();
        let lasting = self.dynamic.iter().filter(|(name, _)| !name.ends_with(".throttled.rate"));
        file.extend(lasting.map(|(name, value)| (name.clone(), value.clone())));
        for name in ["listeners", "advertised.listeners"] {
            let all = file.get(name).cloned().flatten().unwrap_or_default();
            match Vec::from_iter(all.split(',').map(str::trim).filter(is_for_brokers)).join(",") {
                kept if kept.is_empty() => file.remove(name),
                kept => file.insert(name.to_owned(), Some(kept)),
            };
        }
        file
    }
}

/// The release of Kafka that has introduced a `metadata.version`.
pub(super) fn release(level: i16) -> &'static str {
    match level {
        ..=7 => "3.3 or older",
        8 => "3.4",
        9..=11 => "3.5",
        12..=14 => "3.6",
        15..=19 => "3.7",
        20 => "3.8",
        21 => "3.9",
        22..=25 => "4.0",
        26..=27 => "4.1",
        28..=29 => "4.2",
        30 => "4.3",
        31..=33 => "4.4",
        _ => "4.5 or newer",
    }
}
