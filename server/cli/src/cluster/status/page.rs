//! The page that is printed.

use std::collections::BTreeMap;
use std::fmt::{self, Formatter};

use serde::Serialize;

use super::Finding;
use crate::cluster::moves::plan::in_progress;
use crate::cluster::nodes::Directory;
use crate::cluster::quorum::{Quorum, Replica, State};
use crate::cluster::reassignments::Move;
use crate::cluster::size;
use crate::cluster::survey::Survey;
use crate::escape::Escaped;
use crate::output::{Table, counted, duration};
use crate::remote::Remote;

/// Reassignments that the JSON lists.
const LISTED_MOVES: usize = 1_000;

#[derive(Debug, Serialize)]
pub(in crate::cluster) struct Page {
    pub(super) healthy: bool,
    cluster_id: Option<String>,
    /// Null if only a controller was asked.
    topics: Option<usize>,
    partitions: Option<usize>,
    nodes: Vec<Node>,
    /// Null without an active controller.
    quorum: Option<Quorum>,
    findings: Vec<Finding>,
    /// A single node can neither be drained nor balanced.
    is_single_node: bool,
    /// The number of reassignments in progress; null if no active controller has listed them.
    reassigning: Option<usize>,
    /// The first of them.
    reassignments: Vec<Move>,
    /// Absent if no partition uses an object store.
    #[serde(skip_serializing_if = "Option::is_none")]
    remote: Option<Remote>,
}

/// Null stands for a fact that is unknown, or that a controller does not have.
#[derive(Debug, Default, Serialize)]
struct Node {
    id: i32,
    roles: Vec<&'static str>,
    rack: Option<String>,
    address: Option<String>,
    /// `up`, `fenced`, `unreachable` or `unregistered`.
    state: &'static str,
    drained: bool,
    replicas: Option<usize>,
    leaders: Option<usize>,
    bytes: Option<u64>,
    free_bytes: Option<u64>,
    directories: Vec<Directory>,
    /// Of the partitions that it leads.
    #[serde(skip_serializing_if = "Option::is_none")]
    remote: Option<Remote>,
}

impl Page {
    pub(super) fn new(survey: &Survey, findings: Vec<Finding>) -> Page {
        let nodes = nodes(survey);
        Page {
            healthy: !findings.iter().any(|finding| finding.is_fault),
            cluster_id: survey.cluster_id.clone(),
            topics: survey.has_metadata.then_some(survey.topics.len()),
            partitions: survey.has_metadata.then(|| survey.partitions().count()),
            remote: remote(survey, &nodes),
            nodes,
            quorum: survey.control.quorum.clone(),
            findings,
            is_single_node: survey.is_single_node(),
            reassigning: survey.reassignments.as_ref().map(|open| open.0.len()),
            reassignments: in_progress(survey).into_iter().take(LISTED_MOVES).collect(),
        }
    }
}

/// The sizes are unknown while a partition has no leader that has reported.
fn remote(survey: &Survey, nodes: &[Node]) -> Option<Remote> {
    let has_reported = |id: i32| survey.brokers.get(&id).is_some_and(|one| one.report.is_ok());
    let has_gap = survey.partitions().any(|(_, one)| !one.leader.is_some_and(has_reported));
    let reported = nodes.iter().map(|node| node.remote).filter(Option::is_some);
    Remote::total(reported.chain(has_gap.then_some(None)))
}

fn nodes(survey: &Survey) -> Vec<Node> {
    let broker = |id: i32, state| {
        let (replicas, leaders) = (Some(0), Some(0));
        Node { id, roles: vec!["broker"], state, replicas, leaders, ..Node::default() }
    };
    let mut nodes = BTreeMap::new();
    for (&id, one) in &survey.brokers {
        let report = one.report.as_ref().ok();
        let running = if report.is_some() { "up" } else { "unreachable" };
        let mut node = broker(id, if one.is_fenced { "fenced" } else { running });
        node.roles.extend(report.filter(|report| report.is_controller()).map(|_| "controller"));
        (node.rack, node.address) = (one.rack.clone(), Some(one.address.clone()));
        node.bytes = report.map(|report| report.disks.bytes());
        node.free_bytes = report.and_then(|report| report.disks.free_bytes);
        node.directories = report.map_or_else(Vec::new, |report| report.disks.directories.clone());
        node.remote = report.and_then(|report| report.disks.remote);
        nodes.insert(id, node);
    }
    for (_, partition) in survey.partitions() {
        for &id in &partition.replicas {
            let node = nodes.entry(id).or_insert_with(|| broker(id, "unregistered"));
            *node.replicas.get_or_insert(0) += 1;
            *node.leaders.get_or_insert(0) += usize::from(partition.leader == Some(id));
        }
    }
    for (id, address) in survey.control.voters() {
        let voter = survey.control.quorum.as_ref().and_then(|quorum| quorum.voter(id));
        let is_up = voter.is_some_and(|voter| voter.state != State::Silent)
            || survey.control.view_of(address.as_ref()).is_some_and(Result::is_ok);
        let state = if is_up { "up" } else { "unreachable" };
        let node = nodes.entry(id).or_insert(Node { id, address, state, ..Node::default() });
        if !node.roles.contains(&"controller") {
            node.roles.push("controller");
        }
    }
    let drained = survey.drained();
    nodes.into_values().map(|node| Node { drained: drained.contains(&node.id), ..node }).collect()
}

fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or("-".to_owned(), |value| value.to_string())
}

fn table<const N: usize>(head: [&str; N], rows: impl Iterator<Item = [String; N]>) -> Table {
    Table([head.map(str::to_owned)].into_iter().chain(rows).map(Vec::from).collect())
}

impl Node {
    fn row(&self) -> [String; 9] {
        let drained = if self.drained { ", drained" } else { "" };
        [
            self.id.to_string(),
            self.roles.join(","),
            or_dash(self.rack.as_ref()),
            or_dash(self.address.as_ref()),
            format!("{}{drained}", self.state),
            or_dash(self.replicas),
            or_dash(self.leaders),
            or_dash(self.bytes.map(size)),
            or_dash(self.free_bytes.map(size)),
        ]
    }
}

fn voter_row(voter: &Replica) -> [String; 5] {
    let state = match voter.state {
        State::Leader => "leader",
        State::Follower => "follower",
        State::Lagging => "lagging",
        State::Silent => "silent",
    };
    let contact = voter.last_contact_ms_ago.filter(|_| voter.state != State::Leader);
    let contact = contact.map(|ms| match ms {
        ..1_000 => format!("{ms} ms ago"),
        _ => format!("{} ago", duration(ms)),
    });
    let (address, lag) = (or_dash(voter.address.as_ref()), or_dash(voter.lag));
    [voter.id.to_string(), address, state.to_owned(), lag, or_dash(contact)]
}

impl fmt::Display for Page {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let health = if self.healthy { "healthy" } else { "unhealthy" };
        let cluster = Escaped(self.cluster_id.as_deref().unwrap_or("without an id"));
        match self.topics.zip(self.partitions) {
            Some((topics, partitions)) => {
                let (topics, partitions) =
                    (counted(topics, "topic"), counted(partitions, "partition"));
                write!(f, "{health}: cluster {cluster}, {topics}, {partitions}")?;
            }
            None => write!(
                f,
                "{health}: the quorum of cluster {cluster}; ask a broker for brokers and partitions"
            )?,
        }
        if !self.nodes.is_empty() {
            let head = [
                "node", "roles", "rack", "address", "state", "replicas", "leaders", "size", "free",
            ];
            write!(f, "\n\n{}", table(head, self.nodes.iter().map(Node::row)))?;
        }
        self.remote.iter().try_for_each(|remote| write!(f, "\n\nremote store: {remote}"))?;
        match &self.quorum {
            Some(Quorum { leader, epoch, high_watermark, voters, .. }) => {
                let head = ["voter", "address", "state", "lag", "last contact"];
                write!(f, "\n\nquorum: leader {leader}, epoch {epoch}, offset {high_watermark}")?;
                write!(f, "\n{}", table(head, voters.iter().map(voter_row)))?;
            }
            None => f.write_str("\n\nquorum: no leader")?,
        }
        for (heading, is_fault) in [("problems", true), ("notes", false)] {
            let findings = self.findings.iter().filter(|finding| finding.is_fault == is_fault);
            for (position, Finding { problem, remedy, .. }) in findings.enumerate() {
                if position == 0 {
                    write!(f, "\n\n{heading}")?;
                }
                write!(f, "\n- {}\n  {}", Escaped(problem), Escaped(remedy))?;
            }
        }
        Ok(())
    }
}
