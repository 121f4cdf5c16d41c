//! Deletes the objects that a leader's manifest does not list: expired ones and orphans alike.
//!
//! An object is garbage if a settled claim of at least its epoch neither lists it nor is about to.
//! No later manifest can then list the object, so a deposed leader's sweep is safe too.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::id::{Instant, Offset};
use crate::remote::keys::{self, Key};
use crate::remote::manifest::{Manifest, Name, PageRef};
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
}

impl Sweeper {
    pub(super) fn request(&mut self, bases: Range<Offset>) {
        let known = self.wanted.take().unwrap_or(bases.clone());
        self.wanted = Some(known.start.min(bases.start)..known.end.max(bases.end));
    }

    /// `manifest` must be settled. `is_pending` names the objects that it may yet list.
    pub(super) fn poll(
        &mut self,
        manifest: &Manifest,
        is_pending: impl Fn(Name) -> bool,
        v: &mut Visit<'_, '_>,
    ) -> Step<()> {
        if self.next_full.take_if(|at| *at <= v.now()).is_some() {
            self.request(EVERYTHING);
        }
        self.next_full.get_or_insert(v.now().plus_ms(v.limits().sweep_interval_ms));
        if self.suspects.is_none() {
            if self.pass.is_none() {
                self.pass = self.wanted.take().map(|bases| (v.key_before(bases.start), bases.end));
            }
            let Some((after, end)) = self.pass.clone() else { return Ok(()) };
            let (mut listed, limit) = (v.list(&mut self.receiver, &after)?, v.key_before(end));
            listed.retain(|(key, _)| *key < limit);
            self.pass = listed.get(LISTED - 1).map(|(key, _)| (key.clone(), end));
            self.suspects = Some(Suspects::of(&listed, manifest, is_pending));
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
        } else {
            self.pages = PageReader::default();
        }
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
    fn of(
        listed: &[(String, u64)],
        manifest: &Manifest,
        is_pending: impl Fn(Name) -> bool,
    ) -> Suspects {
        let mut suspects = Suspects::default();
        let is_fenced = |name: Name| name.epoch <= manifest.claim.epoch && !is_pending(name);
        for key in listed.iter().filter_map(|(key, _)| keys::parse(key)) {
            match key {
                Key::Object(_, name) if is_fenced(name) => _ = suspects.objects.insert(name),
                Key::Page(_, name) if is_fenced(name) => _ = suspects.pages.insert(name),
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
