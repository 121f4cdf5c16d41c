//! Reads and fences the directory of an old controller.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use corelog_client::read_properties;
use corelog_config::controller::QUORUM_DIRECTORY;
use corelog_core::file::SnapshotId;
use corelog_core::id::{LeaderEpoch, TopicId};
use corelog_core::metadata::record::{BrokerId, DirectoryId};
use corelog_core::quorum::migration::{ApacheLog, VoterLog};
use corelog_core::quorum::voters::{ANY_DIRECTORY, VoterId};
use corelog_drive::Formatted;
use corelog_quorum::host::Survivor;

use super::unwritable;
use crate::ownership::META;
use crate::probe::is_storable;
use crate::refusal::Refusal;

pub(super) const APACHE_LOG: &str = "__cluster_metadata-0";

/// A `version` in `meta.properties` with which Kafka neither starts nor formats the directory.
/// Both fences end in the founder's id.
const APACHE_FENCE: &str = "migrated-to-corelog-";
/// The name of a fenced quorum directory. A node without its quorum directory is no voter.
const FENCED_QUORUM: &str = "quorum.migrated-to-";

#[derive(Debug)]
pub(super) struct Source {
    pub(super) path: PathBuf,
    pub(super) cluster_id: String,
    pub(super) log: VoterLog,
    /// The founder for which it was fenced before this run.
    pub(super) fenced_for: Option<i32>,
    /// Corelog's quorum directory, locked.
    quorum: Option<(PathBuf, Survivor)>,
}

impl Source {
    pub(super) fn of_apache(path: &Path) -> Result<Source, Refusal> {
        let other = |why: &str| {
            Refusal::new(
                format!("{} is not an Apache controller's directory: {why}", path.display()),
                "give the directory with meta.properties and __cluster_metadata-0; to leave \
                 Corelog's controllers, add --to kafka",
            )
        };
        let (meta, files) = (read_properties(&path.join(META)), path.join(APACHE_LOG));
        let meta = meta.map_err(|why| other(&why))?;
        let node = meta.get("node.id").and_then(|id| id.parse().ok()).map(BrokerId);
        let cluster_id = meta.get("cluster.id").filter(|id| is_storable(id)).map(str::to_owned);
        let (node, cluster_id) =
            node.zip(cluster_id).ok_or_else(|| other("it has no node.id or no cluster.id"))?;
        if !files.is_dir() {
            return Err(other("it has no metadata log"));
        }
        let directory = meta.get("directory.id").and_then(TopicId::parse);
        let id =
            VoterId { node, directory: directory.map_or(ANY_DIRECTORY, |id| DirectoryId(id.0)) };
        let (epoch, voters) = quorum_state(&files.join("quorum-state"))?;
        let log = replay(&files)?.finish(id, epoch, &voters).map_err(|BrokerId(voter)| {
            Refusal::new(
                format!("voter {voter} has no registration in {}", files.display()),
                "run every voter with Kafka 4.3 or 4.4 and its metadata.version first",
            )
        })?;
        let fenced_for =
            meta.get("version").and_then(|it| it.strip_prefix(APACHE_FENCE)?.parse().ok());
        Ok(Source { path: path.to_owned(), cluster_id, log, fenced_for, quorum: None })
    }

    pub(super) fn of_corelog(path: &Path) -> Result<Source, Refusal> {
        let live = path.join(QUORUM_DIRECTORY);
        let fenced = fs::read_dir(path).map_err(unreadable(path))?.flatten().find_map(|entry| {
            let founder = entry.file_name().to_str()?.strip_prefix(FENCED_QUORUM)?.parse().ok()?;
            Some((entry.path(), founder))
        });
        let Some(meta) = Formatted::read(path).filter(|_| live.exists() || fenced.is_some()) else {
            return Err(Refusal::new(
                format!("{} is not the data directory of a Corelog controller", path.display()),
                "give the directory with meta.properties and quorum",
            ));
        };
        // A start after the fencing leaves an empty quorum directory.
        let (read, quorum, fenced_for) = match (Survivor::read(&live), fenced) {
            (Err(_), Some((fenced, founder))) => (Survivor::read(&fenced), fenced, Some(founder)),
            (Ok(_), Some((fenced, _))) => Err(Refusal::new(
                format!("{} is from an abandoned migration", fenced.display()),
                "remove it: this node has joined its quorum again",
            ))?,
            (read, None) => (read, live, None),
        };
        let voter = read.map_err(|error| {
            let fact = format!("{}: {}", path.display(), error.fault);
            Refusal::new(fact, "stop that controller, or give the directories of other voters")
        })?;
        if voter.is_joint {
            return Err(Refusal::new(
                format!("the log in {} ends during a change of the voters", path.display()),
                "start the controllers, which completes the change, and stop them again",
            ));
        }
        let log = VoterLog {
            id: voter.id,
            voters: voter.voters.to_vec(),
            last_entry: voter.position().1,
            epoch: voter.epoch,
            image: voter.image.clone(),
        };
        let (path, quorum) = (path.to_owned(), Some((quorum, voter)));
        Ok(Source { path, cluster_id: meta.cluster_id, log, fenced_for, quorum })
    }

    pub(super) fn has_quorum_of(&self, other: &Source) -> bool {
        let quorum = |source: &Source| source.quorum.as_ref().map(|(_, voter)| voter.position().0);
        self.cluster_id == other.cluster_id && quorum(self) == quorum(other)
    }

    /// The file or directory that [`fence`](Self::fence) writes.
    pub(super) fn fenced_path(&self) -> PathBuf {
        if self.quorum.is_some() { self.path.clone() } else { self.path.join(META) }
    }

    /// Keeps the old controller from voting again, durably.
    pub(super) fn fence(&self, founder: i32) -> Result<(), Refusal> {
        let path = self.fenced_path();
        let written = match &self.quorum {
            _ if self.fenced_for == Some(founder) => Ok(()),
            Some((quorum, _)) => fs::rename(quorum, path.join(format!("{FENCED_QUORUM}{founder}"))),
            // It is appended, so that the file keeps its owner.
            None => File::options().append(true).open(&path).and_then(|mut file| {
                file.write_all(format!("\nversion={APACHE_FENCE}{founder}\n").as_bytes())
            }),
        };
        let sync = |()| match self.quorum {
            Some(_) => corelog_drive::sync_directory(&path),
            None => File::open(&path)?.sync_all(),
        };
        written.and_then(sync).map_err(unwritable(&path))?;
        // Apache's directory is not locked, and its controller may have stopped only just now.
        if self.quorum.is_none()
            && Source::of_apache(&self.path)?.log.last_entry != self.log.last_entry
        {
            let fact = format!("the log in {} has changed since it was read", self.path.display());
            return Err(Refusal::new(fact, "stop its controller, and run this again"));
        }
        Ok(())
    }
}

fn unreadable<E: Display>(path: &Path) -> impl Fn(E) -> Refusal {
    move |why| {
        Refusal::new(
            format!("{} cannot be read: {why}", path.display()),
            "check the path and its permissions, or copy the whole directory again; a voter whose \
             directory is lost or damaged joins later (docs/migration.md#interruptions)",
        )
    }
}

/// The highest epoch, and the voters of a static quorum.
fn quorum_state(path: &Path) -> Result<(LeaderEpoch, Vec<BrokerId>), Refusal> {
    let file = fs::read(path).map_err(unreadable(path))?;
    let state: serde_json::Value = serde_json::from_slice(&file).map_err(unreadable(path))?;
    let number = |value: &serde_json::Value| {
        let number = value.as_i64().and_then(|number| i32::try_from(number).ok());
        number.ok_or("an epoch or an id is missing").map_err(unreadable(path))
    };
    let voters = state["currentVoters"].as_array().into_iter().flatten();
    let voters = voters.map(|voter| number(&voter["voterId"]).map(BrokerId));
    Ok((LeaderEpoch(number(&state["leaderEpoch"])?), voters.collect::<Result<_, _>>()?))
}

/// Reads the newest snapshot, and the segments from there on.
fn replay(directory: &Path) -> Result<ApacheLog, Refusal> {
    let (mut snapshots, mut segments) = (BTreeMap::new(), BTreeMap::new());
    for entry in fs::read_dir(directory).map_err(unreadable(directory))? {
        let entry = entry.map_err(unreadable(directory))?;
        let name = entry.file_name().to_string_lossy().into_owned();
        // The first leader copies the snapshot at offset 0 into the log.
        let id = SnapshotId::parse(&name).filter(|id| id.end.0 > 0);
        snapshots.extend(id.map(|id| (id, entry.path())));
        let base = name.strip_suffix(".log").and_then(|base| base.parse::<i64>().ok());
        segments.extend(base.map(|base| (base, entry.path())));
    }
    let read = |path: &Path| fs::read(path).map_err(unreadable(path));
    let (mut log, from) = match snapshots.last_key_value() {
        None => (ApacheLog::default(), 0),
        Some((id, path)) => {
            (ApacheLog::of_snapshot(*id, &read(path)?).map_err(unreadable(path))?, id.end.0)
        }
    };
    let first = segments.range(..=from).next_back().map_or(from, |(base, _)| *base);
    let mut paths = segments.range(first..).map(|(_, path)| path).peekable();
    while let Some(path) = paths.next() {
        log.append(&read(path)?, paths.peek().is_none()).map_err(unreadable(path))?;
    }
    Ok(log)
}
