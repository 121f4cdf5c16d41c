//! A leader's fetch sessions (KIP-227), with evictions.

use std::collections::BTreeMap;

use corelog_core::id::{Offset, TopicPartition};
use corelog_core::io::peer::{PeerError, ReplicaFetch, ReplicaFetchPart, ReplicaFetched};

use crate::sim::rng::Rng;

pub(super) type Results = Vec<(TopicPartition, Result<ReplicaFetched, PeerError>)>;

/// The sessions of one broker.
#[derive(Debug, Default)]
pub(super) struct Sessions {
    all: BTreeMap<i32, Session>,
}

#[derive(Debug)]
struct Session {
    next_epoch: i32,
    entries: Vec<Entry>,
}

#[derive(Debug)]
struct Entry {
    part: ReplicaFetchPart,
    /// The high watermark and the log start offset of the last response.
    told: Option<(Offset, Offset)>,
}

/// The session of a request in progress.
#[derive(Clone, Copy, Debug)]
pub(super) struct SessionUse {
    /// 0 for none.
    pub(super) id: i32,
    epoch: i32,
}

impl Sessions {
    /// Applies a request, and returns all partitions to read. One request in `odds` loses its
    /// session, or gets none.
    pub(super) fn begin(
        &mut self,
        fetch: &ReplicaFetch,
        odds: u64,
        rng: &mut Rng,
    ) -> Result<(SessionUse, Vec<ReplicaFetchPart>), PeerError> {
        let (mut id, epoch, is_evicted) = (fetch.session_id, fetch.session_epoch, rng.one_in(odds));
        if epoch <= 0 || is_evicted {
            self.all.remove(&id);
        }
        if epoch < 0 || (epoch == 0 && is_evicted) {
            return Ok((SessionUse { id: 0, epoch }, fetch.parts.clone()));
        }
        if epoch == 0 {
            id = rng.within(1..=i32::MAX as u64) as i32;
            self.all.insert(id, Session { next_epoch: 0, entries: Vec::new() });
        }
        let session = self.all.get_mut(&id).ok_or(PeerError::FetchSessionIdNotFound)?;
        if session.next_epoch != epoch {
            return Err(PeerError::InvalidFetchSessionEpoch);
        }
        session.next_epoch += 1;
        for part in &fetch.parts {
            match session.entries.iter_mut().find(|entry| entry.part.partition == part.partition) {
                Some(entry) => entry.part = *part,
                None => session.entries.push(Entry { part: *part, told: None }),
            }
        }
        session.entries.retain(|entry| !fetch.forgotten.contains(&entry.part.partition));
        let parts = Vec::from_iter(session.entries.iter().map(|entry| entry.part));
        if parts.is_empty() {
            self.all.remove(&id);
            id = 0;
        }
        Ok((SessionUse { id, epoch }, parts))
    }

    /// Leaves out the partitions without news. Those with records go to the end of the session.
    pub(super) fn finish(
        &mut self,
        used: SessionUse,
        mut all: Results,
    ) -> Result<Results, PeerError> {
        let Some(session) = self.all.get_mut(&used.id) else { return Ok(all) };
        if session.next_epoch != used.epoch + 1 {
            return Err(PeerError::InvalidFetchSessionEpoch);
        }
        all.retain(|(partition, result)| {
            let at = session.entries.iter().position(|entry| entry.part.partition == *partition);
            let at = at.expect("the session has not changed");
            let marks = result.as_ref().ok().map(|one| (one.high_watermark, one.log_start));
            let has_moved = std::mem::replace(&mut session.entries[at].told, marks) != marks;
            let Ok(fetched) = result else { return true };
            if !fetched.records.is_empty() {
                session.entries[at..].rotate_left(1);
            }
            has_moved || !fetched.records.is_empty() || fetched.diverging.is_some()
        });
        Ok(all)
    }
}
