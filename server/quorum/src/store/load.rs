//! Reads and checks every byte of a quorum directory, and changes nothing.

use std::collections::VecDeque;
use std::io;

use bytes::{Bytes, BytesMut};
use corelog_core::quorum::voters::VoterId;

use super::files::{
    FOUNDATION, IDENTITY, Identity, MAGIC, Mark, MarkId, Record, STATE, SUFFIXES, State, VERSION,
    segment_name,
};
use super::sector::{SECTOR, Sector};
use crate::codec::{Codec, Decoded, require, take, unseal};
use crate::error::QuorumError;
use crate::options::Options;
use crate::platform::Disk;
use crate::types::{Entry, Snapshot, SnapshotFile};

/// Why a quorum directory cannot be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoadError {
    /// A file is missing or damaged in this way. The voter's identity must never be used again.
    Damaged(String),
    /// The directory may be intact.
    Failed(QuorumError),
}

impl From<io::Error> for LoadError {
    fn from(error: io::Error) -> LoadError {
        LoadError::Failed(QuorumError::io(error))
    }
}

/// The checked contents of a quorum directory.
pub struct Contents {
    pub(super) identity: Identity,
    pub(super) state: State,
    pub(super) log: Log,
    pub(super) snapshot: Option<Snapshot>,
    pub(super) foundation: Option<Bytes>,
    /// Files that the state does not name any more, or not yet.
    pub(super) leftovers: Vec<String>,
}

impl Contents {
    /// The voter's identity.
    #[must_use]
    pub fn id(&self) -> VoterId {
        self.identity.id
    }

    /// Checks that the directory belongs to the node and the cluster of the settings.
    pub(crate) fn check_owner(&self, options: &Options) -> Result<(), QuorumError> {
        let (found, node) = (self.identity.id.node.0, options.node.0);
        let fault = match (&self.state.standing.cluster_id, &options.cluster_id) {
            _ if found != node => format!("node {found}, not to node {node}"),
            (Some(found), Some(id)) if found != id => format!("cluster {found:?}, not to {id:?}"),
            _ => return Ok(()),
        };
        Err(QuorumError::new(
            format!("the quorum directory belongs to {fault}"),
            "correct node.id, cluster.id or log.dirs",
        ))
    }
}

/// The result of replaying the sectors in their order.
#[derive(Default)]
pub(super) struct Log {
    /// Each with the position of its commit.
    pub(super) entries: VecDeque<(u64, Entry)>,
    /// The position after the last complete commit.
    pub(super) end: u64,
    /// The position after the last sector that is not blank.
    pub(super) written_end: u64,
    /// The position and the records of the last complete commit.
    pub(super) last: Option<(u64, Bytes)>,
    /// The payload so far of the commit at `end`, and its sectors.
    partial: BytesMut,
    parts: Option<u32>,
    has_seen_blank: bool,
}

impl Log {
    fn replay(&mut self, position: u64, sector: &Sector) -> Decoded<()> {
        if sector.parts == 0 {
            self.has_seen_blank = true;
            return Ok(());
        }
        // A commit is written only when the one before it is durable.
        let is_next = position == self.end + u64::from(sector.part) && sector.part < sector.parts;
        let parts = *self.parts.get_or_insert(sector.parts);
        require(is_next && parts == sector.parts, "a commit follows an incomplete one")?;
        self.written_end = position + 1;
        if self.has_seen_blank {
            return Ok(());
        }
        self.partial.extend_from_slice(&sector.payload);
        if sector.part + 1 == parts {
            // A copy, so that an entry does not keep the padding in memory.
            let records = Bytes::copy_from_slice(&Bytes::take(&mut self.partial.split().freeze())?);
            self.apply(records.clone())?;
            (self.last, self.end, self.parts) = (Some((self.end, records)), position + 1, None);
        }
        Ok(())
    }

    fn apply(&mut self, mut records: Bytes) -> Decoded<()> {
        while !records.is_empty() {
            match take(&mut records)? {
                Record::Append(entry) => self.entries.push_back((self.end, entry)),
                Record::Truncate(from) => {
                    while self.entries.pop_back_if(|(_, it)| it.log_id.index >= from).is_some() {}
                }
            }
        }
        Ok(())
    }
}

/// Reads the files that must exist.
struct Reader<'a> {
    disk: &'a dyn Disk,
    unread: Vec<String>,
}

fn damaged(name: &str, fault: &str) -> LoadError {
    LoadError::Damaged(format!("the file {name} is damaged: {fault}"))
}

impl Reader<'_> {
    async fn read(&mut self, name: &str) -> Result<Bytes, LoadError> {
        let Some(index) = self.unread.iter().position(|unread| unread == name) else {
            return Err(LoadError::Damaged(format!("the file {name} is missing")));
        };
        self.unread.remove(index);
        Ok(self.disk.read(name).await?)
    }

    async fn read_checked(&mut self, name: &str, checksum: u32) -> Result<Bytes, LoadError> {
        let file = self.read(name).await?;
        match crc32c::crc32c(&file) == checksum {
            true => Ok(file),
            false => Err(damaged(name, "its checksum does not match")),
        }
    }

    async fn identity(&mut self) -> Result<Identity, LoadError> {
        let damaged = |fault| damaged(IDENTITY, fault);
        let mut file = unseal(self.read(IDENTITY).await?).map_err(damaged)?;
        match take(&mut file).map_err(damaged)? {
            (MAGIC, VERSION) => Identity::decode(file).map_err(damaged),
            (MAGIC, version) => Err(LoadError::Failed(QuorumError::new(
                format!("the quorum directory has format {version}; this release reads {VERSION}"),
                "start the newer release of Corelog that wrote it",
            ))),
            _ => Err(damaged("it has another type")),
        }
    }

    async fn snapshot(&mut self, id: MarkId) -> Result<Snapshot, LoadError> {
        let [snapshot_name, mark_name] = id.names();
        let mark = unseal(self.read(&mark_name).await?).and_then(Mark::decode);
        let mark =
            mark.and_then(|mark| require(mark.id == id, "it is another mark").map(|()| mark));
        let mark = mark.map_err(|fault| damaged(&mark_name, fault))?;
        let bytes = self.read_checked(&snapshot_name, mark.checksum).await?;
        Ok(Snapshot {
            meta: mark.meta,
            snapshot: SnapshotFile { id: id.snapshot, bytes, image: None },
        })
    }

    async fn log(&mut self, identity: &Identity, state: &State) -> Result<Log, LoadError> {
        let (sectors, sealer) = (identity.segment_sectors, identity.sealer());
        let mut log = Log { end: state.start, written_end: state.start, ..Log::default() };
        for number in state.start / sectors..state.segments {
            let name = segment_name(number);
            let mut file = self.read(&name).await?;
            if file.len() as u64 != sectors * SECTOR as u64 {
                return Err(damaged(&name, "it has the wrong length"));
            }
            for position in number * sectors..(number + 1) * sectors {
                let replayed = sealer.check(position, file.split_to(SECTOR)).and_then(|sector| {
                    if position < state.start { Ok(()) } else { log.replay(position, &sector) }
                });
                let at = position % sectors;
                replayed.map_err(|fault| damaged(&name, &format!("sector {at}: {fault}")))?;
            }
        }
        if log.end < state.end {
            let name = segment_name(log.end / sectors);
            return Err(damaged(&name, "a commit that was durable is incomplete"));
        }
        let first = state.purged.map_or(0, |purged| purged.index + 1);
        while log.entries.pop_front_if(|(_, entry)| entry.log_id.index < first).is_some() {}
        match (first..).zip(&log.entries).find(|(index, (_, entry))| entry.log_id.index != *index) {
            Some((index, _)) => Err(LoadError::Damaged(format!("entry {index} is missing"))),
            None => Ok(log),
        }
    }
}

/// Reads a quorum directory. A torn last commit is left out.
///
/// # Errors
/// It is damaged, unreadable, or of a newer format.
pub async fn load(disk: &dyn Disk) -> Result<Contents, LoadError> {
    let mut reader = Reader { disk, unread: disk.list().await? };
    let identity = reader.identity().await?;
    let state = State::of_file(reader.read(STATE).await?, identity.sealer());
    let state = state.map_err(|fault| damaged(STATE, fault))?;
    let log = reader.log(&identity, &state).await?;
    let snapshot = match state.snapshot {
        Some(id) => Some(reader.snapshot(id).await?),
        None => None,
    };
    let foundation = match identity.foundation.filter(|_| state.standing.quorum.is_none()) {
        Some(foundation) => Some(reader.read_checked(FOUNDATION, foundation.checksum).await?),
        None => None,
    };
    let mut leftovers = reader.unread;
    leftovers
        .retain(|name| name == FOUNDATION || SUFFIXES.iter().any(|suffix| name.ends_with(suffix)));
    Ok(Contents { identity, state, log, snapshot, foundation, leftovers })
}
