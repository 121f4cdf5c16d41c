//! A leader's fetch sessions (KIP-227), with evictions and parked partitions.

use std::collections::BTreeMap;

use corelog_core::id::{Offset, Ticket, TopicPartition};
use corelog_core::io::peer::{PeerError, ReplicaFetch, ReplicaFetchPart, ReplicaFetched};

use crate::sim::rng::Rng;

pub(super) type Results = Vec<(TopicPartition, Result<ReplicaFetched, PeerError>)>;

/// The sessions of one broker.
#[derive(Debug, Default)]
pub(super) struct Sessions {
    all: BTreeMap<i32, Session>,
    parkings: u64,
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
    /// Whether the last response has had no news of it.
    is_quiet: bool,
    /// Its standing fetch.
    parked: Option<Ticket>,
}

/// The session of a request in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SessionUse {
    /// 0 for none.
    pub(super) id: i32,
    epoch: i32,
}

impl Session {
    fn unparked(&self) -> Vec<ReplicaFetchPart> {
        self.entries.iter().filter(|one| one.parked.is_none()).map(|one| one.part).collect()
    }
}

impl Sessions {
    /// Parks the idle partitions of every second session. Returns their standing fetches.
    pub(super) fn park(&mut self, id: i32) -> Vec<(Ticket, ReplicaFetchPart)> {
        let Some(session) = self.all.get_mut(&id).filter(|_| id % 2 == 0) else {
            return Vec::new();
        };
        let quiet = session.entries.iter_mut().filter(|one| one.is_quiet && one.parked.is_none());
        let parked = quiet.filter_map(|entry| {
            let (_, log_start) = entry.told.filter(|(high, _)| *high == entry.part.offset)?;
            self.parkings += 1;
            let ticket = *entry.parked.insert(Ticket(1 << 59 | self.parkings));
            Some((ticket, ReplicaFetchPart { log_start, ..entry.part }))
        });
        parked.collect()
    }

    /// A standing fetch has ended. Returns the session's latest request, and all that it must read.
    pub(super) fn unpark(&mut self, ticket: Ticket) -> Option<(SessionUse, Vec<ReplicaFetchPart>)> {
        self.all.iter_mut().find_map(|(id, session)| {
            let entry = session.entries.iter_mut().find(|one| one.parked == Some(ticket))?;
            (entry.parked, entry.is_quiet) = (None, false);
            Some((SessionUse { id: *id, epoch: session.next_epoch - 1 }, session.unparked()))
        })
    }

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
                Some(entry) => (entry.part, entry.parked) = (*part, None),
                None => session.entries.push(Entry {
                    part: *part,
                    told: None,
                    is_quiet: false,
                    parked: None,
                }),
            }
        }
        session.entries.retain(|entry| !fetch.forgotten.contains(&entry.part.partition));
        let parts = session.unparked();
        if session.entries.is_empty() {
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
            session.entries[at].is_quiet = !has_moved
                && result
                    .as_ref()
                    .is_ok_and(|one| one.records.is_empty() && one.diverging.is_none());
            let Ok(fetched) = result else { return true };
            if !fetched.records.is_empty() {
                session.entries[at..].rotate_left(1);
            }
            has_moved || !fetched.records.is_empty() || fetched.diverging.is_some()
        });
        Ok(all)
    }
}
