//! Deletes the objects that a leader's manifest does not list: expired ones and orphans alike.
//!
//! An object is garbage if a settled claim of at least its epoch neither lists it, in its log or in
//! its history, nor is about to. No later manifest can then need the object, so a deposed leader's
//! sweep is safe too.
//!
//! But the manifest may be an earlier version, or a new one in place of a lost one. So where it has
//! a history, the first pass after a claim, the *survey*, retires what it finds. And an orphan of a
//! tiered log stays until it expires, or the manifest has its records.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::id::{Instant, LeaderEpoch, Offset};
use crate::io::notice::remote::Stall;
use crate::remote::history::{Change, HistoryPage, Item, Kind};
use crate::remote::keys;
use crate::remote::manifest::{Name, ObjectRef, PageRef, Purpose, RemoteManifest};
use crate::remote::store::Operation;
use crate::tiering::objects::{PageReader, read_changes};
use crate::tiering::pool::Receiver;
use crate::tiering::visit::{Halt, Step, Visit, failure};

pub(super) const EVERYTHING: Range<Offset> = Offset::ZERO..Offset(i64::MAX);

/// The keys of one listing that may be garbage.
#[derive(Debug, Default)]
struct Suspects {
    /// With their lengths.
    items: BTreeMap<Item, u64>,
    /// The pages that may list some of the objects, each with the earliest start that needs it.
    unread: BTreeMap<Name, (PageRef, Offset)>,
    /// The same for the history, with the oldest page last.
    unread_changes: Vec<HistoryPage>,
    /// Whether they are to be retired rather than deleted.
    are_strays: bool,
    /// The last key of the listing, if there may be more.
    last: Option<String>,
    /// Why a page is unusable. All that it may list has been spared.
    flaw: Option<Stall>,
}

/// One pass over a range of bases.
#[derive(Debug)]
struct Pass {
    after: String,
    end: Offset,
    /// Whether it covers everything, and has not failed so far.
    is_whole: bool,
    /// Whether it has spared objects for an unusable page.
    is_flawed: bool,
}

#[derive(Debug, Default)]
pub(super) struct Sweeper {
    /// The bases that the next pass covers.
    wanted: Option<Range<Offset>>,
    pass: Option<Pass>,
    suspects: Option<Suspects>,
    pages: PageReader,
    receiver: Receiver,
    next_full: Option<Instant>,
    /// The bases of the orphans that the manifest has yet to reach, and its end at the last poll.
    unreached: Option<Range<Offset>>,
    end: Offset,
    is_surveyed: bool,
    /// What the survey has found, with its bytes. It goes on once the manifest lists them.
    strays: Option<(Vec<Item>, u64)>,
    is_purging: bool,
    /// The pages of a generation that has been replaced without a history.
    replaced: BTreeSet<Name>,
}

fn widen(known: &mut Option<Range<Offset>>, bases: Range<Offset>) {
    let old = known.take().unwrap_or(bases.clone());
    *known = Some(old.start.min(bases.start)..old.end.max(bases.end));
}

/// Whether an orphan of a tiered log is expired, or of an earlier generation, or the manifest has
/// its records. Notes one that the manifest has yet to reach.
fn is_redundant(
    Item { name, kind }: Item,
    manifest: &RemoteManifest,
    unreached: &mut Option<Range<Offset>>,
) -> bool {
    let (remote, history) = (&manifest.log, &manifest.history);
    let compared = match kind {
        _ if name.base < remote.start || name.epoch < history.generation.epoch => return true,
        Kind::Object => Some(name.base),
        Kind::Page if !history.is_recording() => {
            let at = remote.pages.partition_point(|page| page.end <= name.base);
            remote.pages.get(at).map(|page| page.end.plus(-1))
        }
        Kind::Page | Kind::History => return true,
    };
    let Some(offset) = compared.filter(|offset| *offset < remote.end) else {
        widen(unreached, name.base..Offset(name.base.0.saturating_add(1)));
        return false;
    };
    // A later epoch has reused the offset: no leader uploads its successors' records. An offset
    // without an epoch was compacted away before the log was tiered.
    remote.epoch_at(offset).is_none_or(|epoch| epoch <= name.epoch)
}

impl Sweeper {
    pub(super) fn request(&mut self, bases: Range<Offset>) {
        if !bases.is_empty() {
            widen(&mut self.wanted, bases);
        }
    }

    /// A generation with these pages is gone.
    pub(super) fn on_replaced(&mut self, pages: &[PageRef]) {
        self.replaced = pages.iter().map(|page| page.name).collect();
        self.request(EVERYTHING);
    }

    /// Begins again, with a manifest that may be another than this leader has written.
    pub(super) fn restart(&mut self) {
        *self = Sweeper { next_full: self.next_full, ..Sweeper::default() };
    }

    /// Deletes all that is unlisted, whatever its age and its records.
    pub(super) fn purge(&mut self) {
        self.restart();
        (self.is_purging, self.wanted) = (true, Some(EVERYTHING));
    }

    pub(super) fn is_purging(&self) -> bool {
        self.is_purging
    }

    /// Whether what expires now would be deleted, and not be retired again by the survey.
    pub(super) fn takes_expired(&self) -> bool {
        self.is_surveyed
    }

    pub(super) fn has_strays(&self) -> bool {
        self.strays.is_some()
    }

    pub(super) fn take_strays(&mut self) -> Option<(Vec<Item>, u64)> {
        self.strays.take()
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
        let needs_survey = !self.is_surveyed && self.pass.is_none() && !manifest.history.is_empty();
        if self.next_full.take_if(|at| *at <= v.now()).is_some() || needs_survey {
            self.request(EVERYTHING);
        }
        self.next_full.get_or_insert(v.now().plus_ms(v.limits().sweep_interval_ms));
        self.follow(manifest.log.end);
        if self.has_strays() {
            return Err(Halt::Wait);
        }
        if self.pass.is_none() {
            let Some(bases) = self.wanted.take() else { return Ok(()) };
            let (after, is_whole) = (v.key_before(bases.start), bases == EVERYTHING);
            self.pass = Some(Pass { after, end: bases.end, is_whole, is_flawed: false });
        }
        if self.suspects.is_none() {
            self.suspects = Some(self.list(manifest, is_pending, v)?);
        }
        let step = self.delete(v);
        if matches!(step, Err(Halt::Wait)) {
            return step;
        }
        let flaw = self.go_on(step.is_ok(), v);
        let step = flaw.map_or(step, |stall| Err(Halt::Stall(stall)));
        if self.pass.is_some() || self.wanted.is_some() {
            // Other partitions get their turn first.
            v.wake_in(1);
            return step.and(Err(Halt::Wait));
        }
        self.pages = PageReader::default();
        step
    }

    fn list(
        &mut self,
        manifest: &RemoteManifest,
        is_pending: impl Fn(Name) -> bool,
        v: &mut Visit<'_, '_>,
    ) -> Step<Suspects> {
        let pass = self.pass.as_ref().expect("a pass has begun");
        let (mut listed, limit) =
            (v.list(&mut self.receiver, &pass.after)?, v.key_before(pass.end));
        listed.retain(|(key, _)| *key < limit);
        let are_strays = manifest.history.is_recording() && !(self.is_surveyed || self.is_purging);
        let is_tiered = manifest.purpose == Purpose::Tiered || v.policy.is_tiered;
        let is_careful = is_tiered && !are_strays && !self.is_purging;
        let found = listed.iter().filter_map(|(key, bytes)| Some((Item::of(key)?, *bytes)));
        let found = found.filter(|(item, _)| {
            item.name.epoch <= manifest.claim.epoch
                && !is_pending(item.name)
                && (!is_careful
                    || self.replaced.contains(&item.name)
                    || is_redundant(*item, manifest, &mut self.unreached))
        });
        let items = found.collect();
        let last = listed.get(v.limits().listed_keys - 1).map(|(key, _)| key.clone());
        let mut suspects = Suspects { items, are_strays, last, ..Suspects::default() };
        suspects.spare_manifest(manifest);
        Ok(suspects)
    }

    fn delete(&mut self, v: &mut Visit<'_, '_>) -> Step<()> {
        let (suspects, partition) = (self.suspects.as_mut().expect("keys are listed"), v.partition);
        loop {
            if let Some((&name, &(page, start))) = suspects.unread.first_key_value() {
                if suspects.has_within(name.base..page.end) {
                    let read = self.pages.read(page, v);
                    let listed = suspects.usable(read, name.base..page.end)?.unwrap_or_default();
                    let needed = &listed[listed.partition_point(|it| it.end <= start)..];
                    suspects.spare(&[], needed, start);
                }
                suspects.unread.remove(&name);
            } else if let Some(page) = suspects.unread_changes.last().cloned() {
                let matters = suspects.has_within(page.offsets.clone());
                if matters {
                    let read = read_changes(&mut self.receiver, &page, v);
                    let changes = suspects.usable(read, page.offsets)?.unwrap_or_default();
                    suspects.spare_changes(&changes);
                }
                suspects.unread_changes.pop();
            } else {
                break;
            }
        }
        if suspects.items.is_empty() || suspects.are_strays {
            return Ok(());
        }
        let keys =
            || Operation::Delete(suspects.items.keys().map(|it| it.key(partition)).collect());
        match v.request(&mut self.receiver, keys)? {
            Ok(_) => Ok(()),
            failed => Err(failure(&keys::folder(partition), failed)),
        }
    }

    /// Ends one listing, and returns its flaw. One with strays is repeated, since their write may
    /// fail.
    fn go_on(&mut self, is_sound: bool, v: &mut Visit<'_, '_>) -> Option<Stall> {
        let Suspects { items, are_strays, last, flaw, .. } = self.suspects.take()?;
        if is_sound && are_strays && !items.is_empty() {
            let bytes = items.values().copied().fold(0, u64::saturating_add);
            self.strays = Some((items.into_keys().collect(), bytes));
            return flaw;
        }
        if !is_sound || flaw.is_some() {
            // The suspects are listed again, since their pages may have expired.
            self.request(EVERYTHING);
        }
        let pass = self.pass.take()?;
        let (is_whole, is_flawed) = (pass.is_whole && is_sound, pass.is_flawed || flaw.is_some());
        self.pass = last.map(|after| Pass { after, end: pass.end, is_whole, is_flawed });
        if self.pass.is_none() && is_whole {
            self.is_surveyed = true;
            if !is_flawed && std::mem::take(&mut self.is_purging) {
                v.wake_in(0);
            }
        }
        flaw
    }
}

impl Suspects {
    /// A page's content. If the page is unusable, spares all with these bases instead.
    fn usable<T>(&mut self, read: Step<T>, bases: Range<Offset>) -> Step<Option<T>> {
        match read {
            Err(Halt::Stall(stall @ Stall::Object(..))) => {
                self.items.retain(|item, _| !bases.contains(&item.name.base));
                self.flaw = Some(stall);
                Ok(None)
            }
            read => read.map(Some),
        }
    }

    fn has_within(&self, bases: Range<Offset>) -> bool {
        let name = Name { base: bases.start, epoch: LeaderEpoch(i32::MIN), nonce: 0 };
        let next = self.items.range(Item { name, kind: Kind::Object }..).next();
        next.is_some_and(|(item, _)| item.name.base < bases.end)
    }

    fn spare_manifest(&mut self, RemoteManifest { log, history, .. }: &RemoteManifest) {
        self.spare(&log.pages, &log.objects, log.start);
        self.spare_changes(&history.changes);
        for page in history.pages.iter().rev() {
            self.items.remove(&Item { name: page.name, kind: Kind::History });
            self.unread_changes.push(page.clone());
        }
    }

    fn spare_changes(&mut self, changes: &[Change]) {
        for Change { before, retired, .. } in changes {
            self.spare(&retired.pages, &retired.objects, before.start);
            retired.strays.iter().for_each(|stray| _ = self.items.remove(stray));
        }
    }

    /// These entries are of a state that starts at `start`.
    fn spare(&mut self, pages: &[PageRef], objects: &[ObjectRef], start: Offset) {
        for object in objects {
            self.items.remove(&Item { name: object.name, kind: Kind::Object });
        }
        for page in pages {
            self.items.remove(&Item { name: page.name, kind: Kind::Page });
            let (_, earliest) = self.unread.entry(page.name).or_insert((*page, start));
            *earliest = start.min(*earliest);
        }
    }
}
