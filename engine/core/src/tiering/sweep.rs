//! Deletes the objects that a leader's manifest does not list: expired ones and orphans alike.
//!
//! An object is garbage if a settled claim of at least its epoch neither lists it nor is about to.
//! No later manifest can then list the object, so a deposed leader's sweep is safe too.
//!
//! But the manifest may be an earlier version, whose successors listed the only copy of some
//! records. So an orphan of a tiered log stays until it expires, or the manifest has its records.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::id::{Instant, Offset};
use crate::remote::keys::{self, Key};
use crate::remote::manifest::{Name, PageRef, Purpose, RemoteLog, RemoteManifest};
use crate::remote::store::Operation;
use crate::tiering::objects::PageReader;
use crate::tiering::pool::Receiver;
use crate::tiering::visit::{Halt, LISTED, Step, Visit, failure};

pub(super) const EVERYTHING: Range<Offset> = Offset::ZERO..Offset(i64::MAX);

/// The keys of one listing that may be garbage.
#[derive(Debug, Default)]
struct Suspects {
    objects: BTreeSet<Name>,
    pages: BTreeSet<Name>,
    /// The live pages that may list some of the objects, each with the start of its log.
    unread: Vec<(PageRef, Offset)>,
}

#[derive(Debug, Default)]
pub(super) struct Sweeper {
    /// The bases that the next pass covers.
    wanted: Option<Range<Offset>>,
    /// The last listed key of the present pass, and the base at which the pass ends.
    pass: Option<(String, Offset)>,
    suspects: Option<Suspects>,
    pages: PageReader,
    receiver: Receiver,
    next_full: Option<Instant>,
    /// The bases of the orphans that the manifest has yet to reach, and its end at the last poll.
    unreached: Option<Range<Offset>>,
    end: Offset,
}

fn widen(known: &mut Option<Range<Offset>>, bases: Range<Offset>) {
    let old = known.take().unwrap_or(bases.clone());
    *known = Some(old.start.min(bases.start)..old.end.max(bases.end));
}

/// Whether an object or a page is expired, or `remote` has its records. Notes one that `remote` has
/// yet to reach.
fn is_redundant(key: &Key<'_>, remote: &RemoteLog, unreached: &mut Option<Range<Offset>>) -> bool {
    let (name, compared) = match *key {
        Key::Object(_, name) => (name, Some(name.base)),
        Key::Page(_, name) => {
            let at = remote.pages.partition_point(|page| page.end <= name.base);
            (name, remote.pages.get(at).map(|page| page.end.plus(-1)))
        }
        _ => return false,
    };
    if name.base < remote.start {
        return true;
    }
    let Some(offset) = compared.filter(|offset| *offset < remote.end) else {
        widen(unreached, name.base..name.base.plus(1));
        return false;
    };
    // A later epoch has reused the offset: no leader uploads its successors' records.
    remote.epoch_at(offset).is_some_and(|epoch| epoch <= name.epoch)
}

impl Sweeper {
    pub(super) fn request(&mut self, bases: Range<Offset>) {
        widen(&mut self.wanted, bases);
    }

    /// Looks again at the orphans that the manifest's end has passed.
    fn follow(&mut self, end: Offset) {
        if std::mem::replace(&mut self.end, end) < end
            && let Some(bases) = self.unreached.take_if(|bases| bases.start < end)
        {
            self.request(bases.start..bases.end.min(end));
            self.unreached = (end < bases.end).then_some(end..bases.end);
        }
    }

    /// `manifest` must be settled. `is_pending` names the objects that it may yet list.
    /// `Ok` only once nothing is left, so that a failure in every pass backs off and is reported.
    pub(super) fn poll(
        &mut self,
        manifest: &RemoteManifest,
        is_pending: impl Fn(Name) -> bool,
        v: &mut Visit<'_, '_>,
    ) -> Step<()> {
        if self.next_full.take_if(|at| *at <= v.now()).is_some() {
            self.request(EVERYTHING);
        }
        self.next_full.get_or_insert(v.now().plus_ms(v.limits().sweep_interval_ms));
        self.follow(manifest.log.end);
        if self.suspects.is_none() {
            if self.pass.is_none() {
                self.pass = self.wanted.take().map(|bases| (v.key_before(bases.start), bases.end));
            }
            let Some((after, end)) = self.pass.clone() else { return Ok(()) };
            let (mut listed, limit) = (v.list(&mut self.receiver, &after)?, v.key_before(end));
            listed.retain(|(key, _)| *key < limit);
            self.pass = listed.get(LISTED - 1).map(|(key, _)| (key.clone(), end));
            let is_tiered = manifest.purpose == Purpose::Tiered || v.policy.is_tiered;
            let mut found = Vec::from_iter(listed.iter().filter_map(|(key, _)| keys::parse(key)));
            found.retain(|key| {
                matches!(*key, Key::Object(_, name) | Key::Page(_, name)
                    if name.epoch <= manifest.claim.epoch && !is_pending(name))
                    && (!is_tiered || is_redundant(key, &manifest.log, &mut self.unreached))
            });
            self.suspects = Some(Suspects::of(found, manifest));
        }
        let step = self.delete(v);
        if matches!(step, Err(Halt::Wait)) {
            return step;
        }
        // After a failure the suspects are listed again, since their pages may have expired.
        if self.suspects.take().is_some() && step.is_err() {
            self.request(EVERYTHING);
        }
        if self.pass.is_some() || self.wanted.is_some() {
            // Other partitions get their turn first.
            v.wake_in(1);
            return step.and(Err(Halt::Wait));
        }
        self.pages = PageReader::default();
        step
    }

    fn delete(&mut self, v: &mut Visit<'_, '_>) -> Step<()> {
        let (suspects, partition) = (self.suspects.as_mut().expect("keys are listed"), v.partition);
        while let Some(&(page, start)) = suspects.unread.last() {
            for live in self.pages.read(page, v)?.iter().filter(|object| object.end > start) {
                suspects.objects.remove(&live.name);
            }
            suspects.unread.pop();
        }
        if suspects.objects.is_empty() && suspects.pages.is_empty() {
            return Ok(());
        }
        let objects = suspects.objects.iter().map(|name| keys::object(partition, *name));
        let pages = suspects.pages.iter().map(|name| keys::page(partition, *name));
        match v.request(&mut self.receiver, || Operation::Delete(objects.chain(pages).collect()))? {
            Ok(_) => Ok(()),
            failed => Err(failure(&keys::folder(partition), failed)),
        }
    }
}

impl Suspects {
    fn of(found: Vec<Key<'_>>, manifest: &RemoteManifest) -> Suspects {
        let mut suspects = Suspects::default();
        for key in found {
            match key {
                Key::Object(_, name) => _ = suspects.objects.insert(name),
                Key::Page(_, name) => _ = suspects.pages.insert(name),
                _ => {}
            }
        }
        let bases = Vec::from_iter(suspects.objects.iter().map(|name| name.base));
        for remote in manifest.previous.iter().map(|(remote, _)| remote).chain([&manifest.log]) {
            remote.objects.iter().for_each(|live| _ = suspects.objects.remove(&live.name));
            for page in &remote.pages {
                suspects.pages.remove(&page.name);
                let next = bases.get(bases.partition_point(|base| *base < page.name.base));
                if next.is_some_and(|base| *base < page.end) {
                    suspects.unread.push((*page, remote.start));
                }
            }
        }
        suspects
    }
}
