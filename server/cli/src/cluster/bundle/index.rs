//! The index of a bundle: its nodes, its files, and why the others are missing.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Formatter};

use corelog_metrics::version;
use serde::Serialize;

use super::collect::NODES;
use super::contents::{VERSION_FILE, Version};
use super::members::Members;
use super::redact;
use crate::cluster::size;
use crate::escape::Escaped;
use crate::output::{Table, counted};

pub(super) const FILE: &str = "index.json";

const CONTENT: &str = "It has no record and no secret, but it has the names of topics, groups, \
                       users and hosts, and addresses.\nRead it before you share it.";

#[derive(Debug, Default, Serialize)]
pub(super) struct Index {
    created: String,
    /// The version of the command.
    collected_by: &'static str,
    cluster_id: Option<String>,
    complete: bool,
    nodes: Vec<Node>,
    /// The size of each file, by its path.
    files: BTreeMap<String, usize>,
    /// The reason for each file that the bundle lacks, by its path.
    missing: BTreeMap<String, String>,
    #[serde(skip)]
    awaited: BTreeSet<String>,
}

#[derive(Debug, Serialize)]
struct Node {
    id: Option<i32>,
    addresses: Vec<String>,
    /// The start of the paths of its files.
    directory: String,
    /// Null if it has not reported one.
    version: Option<String>,
}

impl Index {
    pub(super) fn new(created: String) -> Index {
        Index { created, collected_by: version::with_commit(), ..Index::default() }
    }

    pub(super) fn expect(&mut self, paths: Vec<String>) {
        self.awaited.extend(paths);
    }

    pub(super) fn set_members(&mut self, members: &Members) {
        self.awaited.remove(NODES);
        self.cluster_id.clone_from(&members.cluster_id);
        self.nodes = Vec::from_iter(members.nodes.iter().map(|member| Node {
            id: member.id,
            addresses: member.addresses.clone(),
            directory: member.path(""),
            version: None,
        }));
    }

    pub(super) fn add(&mut self, path: String, content: &[u8]) {
        let directory = path.strip_suffix(VERSION_FILE);
        if let Some(node) = self.nodes.iter_mut().find(|it| Some(&*it.directory) == directory) {
            node.version = Version::parse(content).map(|it| it.version);
        }
        self.awaited.remove(&path);
        self.files.insert(path, content.len());
    }

    pub(super) fn miss(&mut self, path: String, why: &str) {
        self.awaited.remove(&path);
        self.missing.insert(path, redact::urls(why).into_owned());
    }

    /// The files that have not arrived are missing for this reason.
    pub(super) fn close(&mut self, why: &str) {
        std::mem::take(&mut self.awaited).into_iter().for_each(|path| self.miss(path, why));
        self.complete = self.missing.is_empty() && !self.files.is_empty();
    }

    pub(super) fn awaited(&self) -> usize {
        self.awaited.len()
    }

    pub(super) fn missing(&self) -> usize {
        self.missing.len()
    }

    /// The missing files by their directory and their reason.
    fn gaps(&self) -> BTreeMap<(&str, &str), Vec<&str>> {
        let mut gaps: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (path, why) in &self.missing {
            let (directory, file) = path.split_at(path.rfind('/').map_or(0, |slash| slash + 1));
            gaps.entry((directory, why.as_str())).or_default().push(file);
        }
        gaps
    }
}

/// What the command prints.
#[derive(Serialize)]
pub(super) struct Summary {
    pub(super) file: String,
    pub(super) bytes: usize,
    #[serde(flatten)]
    pub(super) index: Index,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Summary { file, bytes, index } = self;
        let (bytes, files) = (size(*bytes as u64), counted(index.files.len(), "file"));
        write!(f, "wrote {} ({bytes}, {files})", Escaped(file))?;
        let mut rows = vec![["node", "address", "version", "files"].map(str::to_owned).into()];
        rows.extend(index.nodes.iter().map(|node| {
            let from = index.files.range(node.directory.clone()..);
            let files = from.take_while(|(path, _)| path.starts_with(&node.directory)).count();
            let or_dash = |word: Option<String>| word.unwrap_or_else(|| "-".to_owned());
            let id = or_dash(node.id.map(|id| id.to_string()));
            vec![id, node.addresses.join(","), or_dash(node.version.clone()), files.to_string()]
        }));
        write!(f, "\n\n{}", Table(rows))?;
        if !index.missing.is_empty() {
            f.write_str("\n\nmissing")?;
        }
        for ((directory, why), files) in index.gaps() {
            let place = if directory.is_empty() { String::new() } else { format!("{directory} ") };
            write!(f, "\n- {place}{}\n  {}", files.join(", "), Escaped(why))?;
        }
        write!(f, "\n\n{CONTENT}")
    }
}

#[cfg(test)]
mod tests {
    use super::super::members::Member;
    use super::*;

    #[test]
    fn every_expected_file_is_there_or_has_a_reason() {
        let member = |id| Member { id: Some(id), addresses: vec![format!("h:{id}")] };
        let members = Members { cluster_id: None, nodes: vec![member(1), member(10)] };
        let mut index = Index::new(String::new());
        let paths = [NODES, "late", "nodes/1/version.json", "nodes/10/a", "nodes/10/b"];
        index.expect(paths.map(str::to_owned).into());
        index.set_members(&members);
        index.add(paths[2].into(), br#"{"node": 1, "version": "9.9"}"#);
        index.miss(paths[3].into(), "down\n");
        index.miss(paths[4].into(), "down\n");
        index.close("no time");
        assert!(!index.complete);
        let text = Summary { file: "f".into(), bytes: 1, index }.to_string();
        let expected = "1 h:1 9.9 1 10 h:10 - 0 missing - late no time - nodes/10/ a, b down\\n It";
        assert!(Vec::from_iter(text.split_whitespace()).join(" ").contains(expected), "{text}");
    }

    #[test]
    fn nodes_that_were_not_found_in_time_are_missing() {
        let mut index = Index::new(String::new());
        index.expect(vec![NODES.to_owned()]);
        index.close("no time");
        assert_eq!(index.missing[NODES], "no time");
    }
}
