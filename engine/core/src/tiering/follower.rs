//! A follower reads the manifest only to delete local segments, or to learn its log start.

use std::sync::Arc;

use crate::id::{Instant, Offset};
use crate::remote::manifest::{Purpose, RemoteManifest};
use crate::tiering::eviction::{self, Eviction};
use crate::tiering::objects::read_manifest;
use crate::tiering::pool::Receiver;
use crate::tiering::visit::{Halt, Step, Visit};

/// After a deletion that awaits this follower, the manifest is read so often, and for so long.
const URGENT_PAUSE_MS: u64 = 1_000;
const URGENT_MS: u64 = 30_000;

#[derive(Debug, Default)]
pub(super) struct Follower {
    manifest: Option<Arc<RemoteManifest>>,
    is_reading: bool,
    receiver: Receiver,
    eviction: Option<Box<Eviction>>,
    /// The log's ends and the manifest's at the last read, and since when they have been these.
    seen: (Offset, Option<Offset>, Option<Offset>),
    unchanged_since: Instant,
    next_read: Instant,
    /// The last `Log::asked_start`, and when it was first seen.
    asked: (Offset, Instant),
}

impl Follower {
    pub(super) fn manifest(&self) -> Option<&Arc<RemoteManifest>> {
        self.manifest.as_ref()
    }

    pub(super) fn poll(&mut self, v: &mut Visit<'_, '_>) -> Step<()> {
        if self.eviction.is_none() {
            self.read(v)?;
        }
        let step = Eviction::poll(&mut self.eviction, v);
        self.is_reading = matches!(step, Err(Halt::Stall(_)));
        step
    }

    fn read(&mut self, v: &mut Visit<'_, '_>) -> Step<()> {
        let (due, end) = (eviction::due(v), v.log().watermarks().end().offset);
        if due.is_none() && v.log().known_start().is_some() {
            self.receiver = Receiver::default();
            return Ok(());
        }
        let has_changed = (end, due) != (self.seen.0, self.seen.1);
        self.is_reading |= v.is_round && (has_changed || self.next_read <= v.now());
        self.is_reading |= self.is_awaited(v);
        if !self.is_reading {
            return Ok(());
        }
        let manifest = read_manifest(&mut self.receiver, v)?.map(|(manifest, _)| manifest);
        let backup = manifest.as_ref().filter(|one| one.purpose == Purpose::Backup);
        let backup_end = backup.map(|backup| backup.log.end);
        self.manifest = manifest.filter(|_| backup_end.is_none());
        // While nothing changes, the pauses double up to a day.
        let seen = (end, due, self.manifest.as_ref().map(|manifest| manifest.log.end));
        if std::mem::replace(&mut self.seen, seen) != seen {
            self.unchanged_since = v.now();
        }
        let pause_ms = v.now().ms_since(self.unchanged_since).min(v.limits().sweep_interval_ms);
        self.next_read = v.now().plus_ms(pause_ms);
        let local = v.local_start();
        if let Some(manifest) = self.manifest.as_ref().filter(|one| one.log.end >= local) {
            self.eviction = due.and_then(|due| Eviction::new(manifest, due, v));
            v.partitions.set_tiered_start(
                v.slot,
                manifest.log.start.min(local),
                &manifest.log.epochs,
            );
        } else if let Some(manifest) = &self.manifest {
            v.partitions.note_stored_start(v.slot, manifest.log.start);
        } else if let Some(backup_end) = backup_end.filter(|_| !v.policy.uploads) {
            // The backup may never be converted. If it is, an election must not lower the start
            // with which this follower has confirmed deletions. A shorter backup cannot lower that
            // start, and may be an old version of a manifest that has earlier records.
            if backup_end >= local {
                v.partitions.set_tiered_start(v.slot, local, &[]);
            } else {
                v.partitions.note_stored_start(v.slot, local);
            }
        }
        Ok(())
    }

    /// Whether a recent deletion waits for this follower, which cannot record an unknown start.
    fn is_awaited(&mut self, v: &mut Visit<'_, '_>) -> bool {
        let (log, now) = (v.log(), v.now());
        if log.known_start().is_some() {
            return false;
        }
        let (asked, reported) = (log.asked_start(), log.reported_start());
        v.wake_in(URGENT_PAUSE_MS);
        if asked != self.asked.0 {
            (self.asked, self.unchanged_since) = ((asked, now), now);
        }
        asked > reported && now.ms_since(self.asked.1) < URGENT_MS
    }
}
