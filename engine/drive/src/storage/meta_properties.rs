//! `meta.properties`: whose directory this is. Written at every start before anything else is
//! changed, and once more when the manifests of the start are durable.

use std::collections::BTreeMap;
use std::fmt::Write;

use corelog_core::id::TopicId;

use crate::settings::Roles;

/// The newest layout and formats that this program reads and writes.
///
/// Up to format 5 there were no clusters, and no stored high watermarks.
/// Up to format 4 the metadata log had all records since the first.
/// Up to format 3 a broker had one directory.
/// Up to format 2 every partition had the number of the start for its leader epoch. Format 1,
/// besides, does not tell which start was settled; manifests of that time name no other files.
pub(crate) const FORMAT: u32 = 6;

/// The first format that a program with retention has written.
const FIRST_WITH_RETENTION: u32 = 3;

/// Present from the first change of an older directory until its upgrade is durable.
const PREDATES_RETENTION: &str = "predates.retention";

/// The contents of `meta.properties`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MetaProperties {
    pub(crate) cluster_id: String,
    /// `None` in a single node's directory that a release without clusters has created, until a
    /// start with a single node's settings.
    pub(crate) roles: Option<Roles>,
    pub(crate) node_id: i32,
    pub(crate) directory_id: [u8; 16],
    /// The directory whose metadata say what is in this one; may be this one.
    pub(crate) metadata_id: [u8; 16],
    /// How many starts there have been.
    pub(crate) start: u32,
    /// The last start whose manifests were all durable: since then there are manifests. 0 when
    /// there was none.
    pub(crate) settled: u32,
    /// Clients may know leader epochs up to this one of partitions whose own are lower. 0 once all
    /// have higher ones.
    pub(crate) told_epoch: u32,
    /// The topics are from a program without retention, and no start has upgraded them yet.
    pub(crate) predates_retention: bool,
}

impl Roles {
    fn name(self) -> &'static str {
        match self {
            Roles::SingleNode => "broker,controller",
            Roles::Broker => "broker",
            Roles::Controller => "controller",
        }
    }

    fn parse(text: &str) -> Result<Roles, BadMeta> {
        let roles = [Roles::SingleNode, Roles::Broker, Roles::Controller];
        roles
            .into_iter()
            .find(|one| one.name() == text)
            .ok_or(BadMeta::Foreign("no readable process.roles"))
    }
}

/// Why a `meta.properties` is not ours to go on from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BadMeta {
    /// A newer program has written it.
    Newer(u32),
    /// It is no Corelog's.
    Foreign(&'static str),
}

/// Kafka spells the ids of clusters and directories as it does those of topics.
pub(crate) fn spelled(id: [u8; 16]) -> String {
    TopicId(id).to_string()
}

impl MetaProperties {
    pub(crate) fn has_metadata(&self) -> bool {
        self.metadata_id == self.directory_id
    }

    /// Decisive only in the directory with the metadata; the others follow it at a start.
    pub(crate) fn is_in_cluster(&self) -> bool {
        self.roles.is_some_and(|roles| roles != Roles::SingleNode)
    }

    /// Whether a cluster's broker has started in the directory.
    pub(crate) fn is_cluster_brokers(&self) -> bool {
        self.is_in_cluster() && self.settled > 0
    }

    pub(crate) fn encode(&self) -> String {
        let mut text = String::new();
        let lines = [
            ("corelog.format", FORMAT.to_string()),
            ("cluster.id", self.cluster_id.clone()),
            ("node.id", self.node_id.to_string()),
            ("directory.id", spelled(self.directory_id)),
            ("metadata.directory.id", spelled(self.metadata_id)),
            ("settled", self.settled.to_string()),
            ("start", self.start.to_string()),
            ("told.epoch", self.told_epoch.to_string()),
        ];
        let upgrade = self.predates_retention.then(|| (PREDATES_RETENTION, true.to_string()));
        let roles = self.roles.map(|roles| ("process.roles", roles.name().to_owned()));
        for (key, value) in lines.into_iter().chain(roles).chain(upgrade) {
            // Writing to a String cannot fail.
            let _ = writeln!(text, "{key}={value}");
        }
        text
    }

    pub(crate) fn decode(text: &str) -> Result<MetaProperties, BadMeta> {
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        let values: BTreeMap<_, _> = lines.filter_map(|line| line.split_once('=')).collect();
        let value = |key: &str| values.get(key).map(|value| value.trim());
        let format = value("corelog.format").and_then(|format| format.parse().ok());
        let settled = match format {
            None => return Err(BadMeta::Foreign("no corelog.format: not Corelog's")),
            Some(newer) if newer > FORMAT => return Err(BadMeta::Newer(newer)),
            Some(1) => Some(0),
            Some(_) => value("settled").and_then(|start| start.parse().ok()),
        };
        let number = |key: &str| value(key).and_then(|number| number.parse().ok());
        let told = if format < Some(3) { number("start") } else { number("told.epoch") };
        let id = |key: &str| value(key).and_then(TopicId::parse).map(|id| id.0);
        let metadata = if format < Some(4) { "directory.id" } else { "metadata.directory.id" };
        Ok(MetaProperties {
            cluster_id: value("cluster.id")
                .filter(|id| !id.is_empty())
                .map(str::to_owned)
                .ok_or(BadMeta::Foreign("no readable cluster.id"))?,
            roles: value("process.roles").map(Roles::parse).transpose()?,
            node_id: value("node.id")
                .and_then(|node| node.parse().ok())
                .ok_or(BadMeta::Foreign("no readable node.id"))?,
            directory_id: id("directory.id").ok_or(BadMeta::Foreign("no readable directory.id"))?,
            metadata_id: id(metadata)
                .ok_or(BadMeta::Foreign("no readable metadata.directory.id"))?,
            start: number("start").ok_or(BadMeta::Foreign("no readable start"))?,
            settled: settled.ok_or(BadMeta::Foreign("no readable settled"))?,
            told_epoch: told.ok_or(BadMeta::Foreign("no readable told.epoch"))?,
            predates_retention: format < Some(FIRST_WITH_RETENTION)
                || value(PREDATES_RETENTION) == Some("true"),
        })
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) fn meta() -> MetaProperties {
        MetaProperties {
            cluster_id: spelled([1; 16]),
            roles: None,
            node_id: 7,
            directory_id: [2; 16],
            metadata_id: [2; 16],
            start: 41,
            settled: 40,
            told_epoch: 0,
            predates_retention: false,
        }
    }

    #[test]
    fn what_is_written_is_read() {
        assert_eq!(MetaProperties::decode(&meta().encode()), Ok(meta()));
        let commented = format!("# a remark\n{}", meta().encode());
        assert_eq!(MetaProperties::decode(&commented), Ok(meta()));
        let third = meta().encode().replace("format=6", "format=3").replace("metadata.", "#");
        assert_eq!(MetaProperties::decode(&third), Ok(meta()));
        let second = third.replace("format=3", "format=2").replace("told.epoch=0\n", "");
        let first = second.replace("format=2", "format=1").replace("settled=40\n", "");
        for (earlier, settled) in [(second, 40), (first, 0)] {
            let read =
                MetaProperties { settled, told_epoch: 41, predates_retention: true, ..meta() };
            assert_eq!(
                MetaProperties::decode(&read.encode()),
                Ok(read.clone()),
                "an interrupted upgrade"
            );
            assert_eq!(MetaProperties::decode(&earlier), Ok(read), "{earlier}");
        }
    }

    #[test]
    fn roles_and_any_cluster_id_are_read_back() {
        for (roles, id) in [(Roles::SingleNode, "a"), (Roles::Broker, "MkU3OEVBNTcwNTJENDM2Qk=")] {
            let written = MetaProperties { cluster_id: id.into(), roles: Some(roles), ..meta() };
            assert_eq!(MetaProperties::decode(&written.encode()), Ok(written));
        }
    }

    #[test]
    fn other_files_are_told_apart() {
        let kafka = "version=1\ncluster.id=AAAAAAAAAAAAAAAAAAAAAQ\nnode.id=1\n";
        let newer = meta().encode().replace("corelog.format=6", "corelog.format=7");
        let without = |key: &str| -> String {
            meta()
                .encode()
                .lines()
                .filter(|l| !l.starts_with(key))
                .map(|l| format!("{l}\n"))
                .collect()
        };
        let rows = [
            (kafka.to_owned(), BadMeta::Foreign("no corelog.format: not Corelog's")),
            (newer, BadMeta::Newer(7)),
            (without("cluster.id"), BadMeta::Foreign("no readable cluster.id")),
            (without("node.id"), BadMeta::Foreign("no readable node.id")),
            (without("directory.id"), BadMeta::Foreign("no readable directory.id")),
            (without("start"), BadMeta::Foreign("no readable start")),
            (without("settled"), BadMeta::Foreign("no readable settled")),
            (without("told.epoch"), BadMeta::Foreign("no readable told.epoch")),
            (String::new(), BadMeta::Foreign("no corelog.format: not Corelog's")),
        ];
        for (text, expected) in rows {
            assert_eq!(MetaProperties::decode(&text), Err(expected), "{text}");
        }
    }
}
