//! A leader's part of a purge, after which no object has a record that the log has deleted.
//!
//! The manifest gets the purge's number last, so a new leader does all of it again.

use bytes::Bytes;

use crate::id::Offset;
use crate::io::event::Event;
use crate::io::job::{Finished, Job, RunJob};
use crate::io::packing::Cut;
use crate::remote::manifest::{Name, ObjectRef, Purpose, RemoteManifest};
use crate::remote::store::{Operation, Response};
use crate::remote::{keys, page};
use crate::tiering::objects::PageReader;
use crate::tiering::pool::{Charge, Receiver};
use crate::tiering::revision;
use crate::tiering::sweep::Sweeper;
use crate::tiering::visit::{Halt, Step, Visit, failure, malformed};

/// A manifest, and the objects to upload before it.
pub(super) type Revised = (RemoteManifest, Vec<(String, Bytes)>);

#[derive(Debug)]
pub(super) struct Purge {
    number: u64,
    /// The start that the manifest must reach, and its generation, when the purge began.
    start: Offset,
    generation: u64,
    head: Head,
    /// Whether the manifest has been written without its history.
    is_cleared: bool,
}

/// Rewrites the first object, which may begin below the start.
#[derive(Debug, Default)]
struct Head {
    pages: PageReader,
    /// The object that is read or cut.
    source: Option<Name>,
    charge: Option<Charge>,
    download: Receiver,
    job: Receiver,
}

impl Purge {
    pub(super) fn new(number: u64, manifest: &RemoteManifest, v: &Visit<'_, '_>) -> Purge {
        let (start, generation) =
            (revision::due_start(manifest, v), manifest.history.generation.number);
        Purge { number, start, generation, head: Head::default(), is_cleared: false }
    }

    pub(super) fn number(&self) -> u64 {
        self.number
    }

    /// The last write may have failed.
    pub(super) fn doubt(&mut self) {
        self.is_cleared = false;
    }

    /// Whether the manifest's copy may have records that compaction or pruning has removed.
    pub(super) fn outdates(&self, manifest: &RemoteManifest, v: &Visit<'_, '_>) -> bool {
        let log = v.log();
        manifest.purpose == Purpose::Backup
            && manifest.history.generation.number == self.generation
            && !manifest.log.objects.is_empty()
            && (log.config().compaction.compacts || log.was_compacted() || v.policy.has_positions)
    }

    /// The next write, which the caller must begin at once. `None` while other duties are due.
    pub(super) fn poll(
        &mut self,
        manifest: &RemoteManifest,
        sweeper: &mut Sweeper,
        v: &mut Visit<'_, '_>,
    ) -> Step<Option<Revised>> {
        if self.is_cleared {
            self.head = Head::default();
            let done = || (RemoteManifest { purged: self.number, ..manifest.clone() }, Vec::new());
            return Ok((!sweeper.is_purging()).then(done));
        }
        let is_trimmed = manifest.log.start >= self.start || manifest.log.objects.is_empty();
        if !is_trimmed || self.outdates(manifest, v) {
            return Ok(None);
        }
        let step = self.head.poll(manifest, v);
        if matches!(step, Err(Halt::Stall(_))) {
            self.head = Head::default();
        }
        let (mut next, objects) = step?;
        next.history.purge(v.time.wall);
        self.is_cleared = true;
        sweeper.purge();
        Ok(Some((next, objects)))
    }
}

impl Head {
    fn poll(&mut self, manifest: &RemoteManifest, v: &mut Visit<'_, '_>) -> Step<Revised> {
        let log = &manifest.log;
        if log.start == Offset::ZERO || log.start == log.end {
            return Ok((manifest.clone(), Vec::new()));
        }
        let first = self.pages.objects_from(log, log.start, v)?[0];
        let Some((object, bytes)) = self.cut(first, manifest, v)? else {
            return Ok((manifest.clone(), Vec::new()));
        };
        let (mut next, nonce) = (manifest.clone(), v.nonce());
        let mut uploads = vec![(keys::object(v.partition, object.name), bytes)];
        let listed = self.pages.objects_from(log, log.start, v)?;
        if let Some((one, objects)) = next.log.replace_first(object, listed, nonce) {
            uploads.push((keys::page(v.partition, one.name), page::encode(&one, &objects)));
        }
        Ok((next, uploads))
    }

    fn cut(
        &mut self,
        object: ObjectRef,
        manifest: &RemoteManifest,
        v: &mut Visit<'_, '_>,
    ) -> Step<Option<(ObjectRef, Bytes)>> {
        if self.source.replace(object.name) != Some(object.name) {
            (self.charge, self.download, self.job) = Default::default();
        }
        let (key, length, now) =
            (keys::object(v.partition, object.name), object.total_len(), v.now());
        if self.charge.is_none() {
            self.charge = Some(v.pool.charge(v.partition, 2 * length, now).ok_or(Halt::Wait)?);
        }
        if self.job.is_idle() {
            let get = || Operation::get_whole(key.clone(), length);
            let bytes = match v.request(&mut self.download, get)? {
                Ok(Response::Object(bytes, _)) => bytes,
                other => return Err(failure(&key, other)),
            };
            let name = Name { epoch: manifest.claim.epoch, nonce: v.nonce(), ..object.name };
            let (id, start) = (v.cx.next_effect(), manifest.log.start);
            let job = Job::Cut(Box::new(Cut { object, bytes, start, name }));
            v.cx.fx.jobs.push(RunJob { id, job });
            self.job = v.await_effect(id, self.charge.clone());
        }
        match self.job.take().ok_or(Halt::Wait)? {
            Event::Finished(_, Finished::Cut(cut)) => {
                cut.map(|cut| cut.map(|cut| *cut)).map_err(|why| malformed(&key, why))
            }
            other => unreachable!("a cut ends with {other:?}"),
        }
    }
}
