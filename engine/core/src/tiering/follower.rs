//! A follower reads the manifest only to delete local segments, or after a rescan.

use std::sync::Arc;

use crate::id::{Instant, Offset};
use crate::remote::manifest::{Purpose, RemoteManifest};
use crate::tiering::eviction::{self, Eviction};
use crate::tiering::objects::read_manifest;
use crate::tiering::pool::Receiver;
use crate::tiering::visit::{Halt, Step, Visit};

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
        if due.is_none() && !v.log().lacks_epochs() {
            self.receiver = Receiver::default();
            return Ok(());
        }
        let has_changed = (end, due) != (self.seen.0, self.seen.1);
        self.is_reading |= v.is_round && (has_changed || self.next_read <= v.now());
        if !self.is_reading {
            return Ok(());
        }
        let manifest = read_manifest(&mut self.receiver, v)?.map(|(manifest, _)| manifest);
        self.manifest = manifest.filter(|one| one.purpose == Purpose::Tiered);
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
            v.partitions.raise_start(v.slot, manifest.log.start.min(local));
            v.partitions.add_earlier_epochs(v.slot, &manifest.log);
        }
        Ok(())
    }
}
