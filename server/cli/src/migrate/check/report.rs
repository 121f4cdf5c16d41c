//! The findings, as text and as JSON.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;

use super::facts::{Facts, release};
use crate::escape::Escaped;
use crate::output::{Table, counted};

/// Text names so many subjects of a finding. JSON has all.
const SUBJECTS_SHOWN: usize = 8;

/// In the order of the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Impact {
    StopsBrokers,
    StopsControllers,
    /// It could not be read, and may stop either step.
    Unknown,
    Differs,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Finding {
    pub(super) impact: Impact,
    pub(super) kind: &'static str,
    pub(super) message: String,
    pub(super) remedy: String,
    /// The nodes, topics or groups that it concerns.
    pub(super) subjects: Vec<String>,
}

impl Impact {
    pub(super) fn finding(
        self,
        kind: &'static str,
        message: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Finding {
        let (message, remedy) = (message.into(), remedy.into());
        Finding { impact: self, kind, message, remedy, subjects: Vec::new() }
    }

    fn label(self) -> &'static str {
        match self {
            Impact::StopsBrokers => "STOPS BROKERS",
            Impact::StopsControllers => "STOPS CONTROLLERS",
            Impact::Unknown => "UNKNOWN",
            Impact::Differs => "differs",
        }
    }
}

impl Finding {
    pub(super) fn of(self, subject: impl Into<String>) -> Finding {
        Finding { subjects: vec![subject.into()], ..self }
    }
}

#[derive(Serialize)]
struct NodeRow {
    id: i32,
    role: &'static str,
    address: String,
    software: Option<String>,
}

#[derive(Serialize)]
pub(super) struct Report {
    /// Everything was read, and nothing stops either step.
    pub(super) ready: bool,
    cluster_id: Option<String>,
    nodes: Vec<NodeRow>,
    features: BTreeMap<String, i16>,
    topics: usize,
    groups: usize,
    pub(super) findings: Vec<Finding>,
    /// The file that was written.
    pub(super) config: Option<String>,
}

impl Report {
    /// Findings that differ only in their subjects become one.
    pub(super) fn new(facts: &Facts, found: Vec<Finding>) -> Report {
        let mut merged: BTreeMap<Finding, Vec<String>> = BTreeMap::new();
        for mut finding in found {
            let subjects = std::mem::take(&mut finding.subjects);
            merged.entry(finding).or_default().extend(subjects);
        }
        let nodes = facts.nodes.iter().map(|node| NodeRow {
            id: node.id,
            role: if node.is_broker { "broker" } else { "controller" },
            address: node.address.clone(),
            software: match node.newest_level {
                _ if node.is_corelog => Some("Corelog".to_owned()),
                _ if node.file.is_empty() => None,
                level => level.map(|level| format!("Kafka {}", release(level))),
            },
        });
        Report {
            ready: merged.keys().all(|finding| finding.impact == Impact::Differs),
            cluster_id: facts.cluster_id.clone(),
            nodes: nodes.collect(),
            features: facts.features.clone(),
            topics: facts.topics.len(),
            groups: facts.groups.len(),
            findings: merged.into_iter().map(|(it, subjects)| Finding { subjects, ..it }).collect(),
            config: None,
        }
    }

    fn verdict(&self) -> &'static str {
        let has = |impact| self.findings.iter().any(|finding| finding.impact == impact);
        match [Impact::StopsBrokers, Impact::StopsControllers, Impact::Unknown].map(has) {
            [true, _, _] => "the migration would stop at the brokers",
            [_, true, true] => {
                "the check is incomplete, and the controllers cannot be migrated yet"
            }
            [_, true, _] => "the brokers can be migrated, but the controllers not yet",
            [_, _, true] => "the check is incomplete",
            _ => "none stops the migration",
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:<18} {}", self.impact.label(), Escaped(&self.message))?;
        let (shown, rest) = self.subjects.split_at(self.subjects.len().min(SUBJECTS_SHOWN));
        if !shown.is_empty() {
            let more = (!rest.is_empty()).then(|| format!(" and {} more", rest.len()));
            let shown = Escaped(shown.join(", "));
            writeln!(f, "{:19}where:  {shown}{}", "", more.unwrap_or_default())?;
        }
        write!(f, "{:19}remedy: {}", "", Escaped(&self.remedy))
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let id = Escaped(self.cluster_id.as_deref().unwrap_or("?"));
        let (topics, groups) = (counted(self.topics, "topic"), counted(self.groups, "group"));
        writeln!(f, "cluster {id}: {topics}, {groups}")?;
        let features = self.features.iter().map(|(name, level)| format!(" {name}={level}"));
        writeln!(f, "features:{}\n", Escaped(String::from_iter(features)))?;
        let mut rows = vec![["node", "role", "address", "software"].map(String::from).to_vec()];
        rows.extend(self.nodes.iter().map(|node| {
            let software = node.software.as_deref().unwrap_or("?");
            [&node.id.to_string(), node.role, &node.address, software].map(String::from).to_vec()
        }));
        writeln!(f, "{}\n", Table(rows))?;
        self.findings.iter().try_for_each(|finding| writeln!(f, "{finding}"))?;
        if let Some(path) = &self.config {
            write!(f, "\nwrote {}; fill in its marked values", Escaped(path))?;
        }
        write!(f, "\n{}; {}", counted(self.findings.len(), "finding"), self.verdict())
    }
}
