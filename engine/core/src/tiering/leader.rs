//! The duties of a leader, in one epoch and under one policy.

use std::sync::Arc;

use crate::id::{Instant, Offset};
use crate::io::notice::remote::Stall;
use crate::io::remote::RemoteFacts;
use crate::log::Log;
use crate::position::Boundary;
use crate::remote::history::History;
use crate::remote::manifest::{Purpose, RemoteLog, RemoteManifest};
use crate::tiered;
use crate::tiering::backlog::Backlog;
use crate::tiering::claim::{Progress, Writer};
use crate::tiering::eviction::{self, Eviction};
use crate::tiering::expiry::Expiry;
use crate::tiering::hold::HeldLeader;
use crate::tiering::local::{SpanReader, Verdict};
use crate::tiering::objects::PageReader;
use crate::tiering::purge::{Purge, Revised};
use crate::tiering::schedule::Schedule;
use crate::tiering::sweep::{EVERYTHING, Sweeper};
use crate::tiering::troubles::{Duty, Troubles};
use crate::tiering::upload::Uploader;
use crate::tiering::visit::{Halt, POLL_MS, Step, Visit};
use crate::tiering::{policy, revision, start};

#[derive(Debug, Default)]
pub(super) struct Leader {
    writer: Writer,
    reader: SpanReader,
    /// How the log relates to the writer's manifest.
    verdict: Option<Verdict>,
    /// The store contradicts this leader, which then deletes nothing.
    is_disputed: bool,
    hold: HeldLeader,
    schedule: Schedule,
    backlog: Backlog,
    uploader: Option<Box<Uploader>>,
    /// The end of the offsets that need no upload, and a local boundary near it.
    saved: Offset,
    position: Option<Boundary>,
    trimmed_page: PageReader,
    oldest_page: PageReader,
    eviction: Option<Box<Eviction>>,
    sweeper: Sweeper,
    expiry: Expiry,
    purge: Option<Box<Purge>>,
    /// Whether this leader has created the manifest.
    is_creator: bool,
}

impl Leader {
    pub(super) fn manifest(&self) -> Option<&Arc<RemoteManifest>> {
        self.writer.manifest()
    }

    pub(super) fn schedule(&self) -> &Schedule {
        &self.schedule
    }

    pub(super) fn backlog(&self) -> &Backlog {
        &self.backlog
    }

    pub(super) fn position(&self) -> Option<Boundary> {
        self.position
    }

    /// The offset from which the store has nothing, and no upload is planned. It is known while
    /// the manifest is claimed, and agrees with the log.
    pub(super) fn unstored_from(&self) -> Option<Offset> {
        let is_known = self.writer.is_settled() && self.agrees();
        let manifest = self.manifest().filter(|one| is_known && one.purpose == Purpose::Tiered)?;
        Some(manifest.log.end.max(self.saved).max(self.schedule.target()))
    }

    pub(super) fn add_facts(&self, facts: &mut RemoteFacts, log: &Log, now: Instant) {
        facts.end = facts.end.or(self.writer.is_absent().then_some(facts.local_start));
        facts.stored_bytes += self.uploader.as_deref().map_or(0, Uploader::unlisted_bytes);
        facts.lag_ms = self.schedule.lag_ms(now);
        facts.unsaved_ms = self.schedule.unsaved_ms(now).max(self.backlog.age_ms(now));
        let [saved, due] = [self.saved, self.schedule.target()];
        if due > saved.max(facts.local_start) {
            let [all, later] = [saved, due].map(|at| policy::bytes_from(log, at, self.position));
            facts.lag_bytes = all.saturating_sub(later).max(1);
        }
    }

    pub(super) fn poll(&mut self, troubles: &mut Troubles, v: &mut Visit<'_, '_>) {
        if v.is_held() {
            return troubles.attempt(Duty::Manifest, v, |v| self.recover(v));
        }
        if v.policy.is_restoring {
            return;
        }
        let due = eviction::due(v);
        if v.policy.uploads {
            self.schedule.plan(v);
        }
        if tiered::owner(v.cx.placement.image()).is_some() {
            troubles.attempt(Duty::Upload, v, |v| self.upload(v));
            troubles.attempt(Duty::Manifest, v, |v| {
                let step = self.maintain(v).and_then(|()| self.end_copied(v));
                if let Err(Halt::Stall(Stall::Foreign | Stall::Fenced(_) | Stall::Diverged(_))) =
                    step
                {
                    (self.is_disputed, self.uploader, self.eviction) = (true, None, None);
                }
                step
            });
        }
        if let Some(manifest) = self.writer.manifest().filter(|_| self.agrees()) {
            self.backlog.poll(&manifest.log, v);
        }
        self.schedule.pass(self.saved.max(v.local_start()));
        if !self.is_disputed {
            self.delete(due, troubles, v);
        }
    }

    fn delete(&mut self, due: Option<Offset>, troubles: &mut Troubles, v: &mut Visit<'_, '_>) {
        let manifest = self.writer.manifest().filter(|_| self.verdict.is_some());
        let tiered = manifest.filter(|one| one.purpose == Purpose::Tiered && self.agrees());
        // Retention could delete the batch that shows the manifest to be another log's.
        let is_comparing = tiered::owner(v.cx.placement.image()).is_some()
            && !(self.verdict.is_some() || self.writer.is_absent() || troubles.has(Duty::Manifest));
        if !is_comparing {
            troubles.attempt(Duty::Expiry, v, |v| {
                start::expire(tiered.map(|one| &one.log), (&mut self.oldest_page, self.position), v)
            });
        }
        troubles.attempt(Duty::Eviction, v, |v| {
            if self.eviction.is_none() {
                self.eviction = tiered.zip(due).and_then(|(one, due)| Eviction::new(one, due, v));
            }
            Eviction::poll(&mut self.eviction, v)
        });
        let may_sweep = self.writer.is_settled() && !self.owes_positions(v);
        if let Some(manifest) = manifest.filter(|_| may_sweep) {
            let is_pending = |name| self.uploader.as_ref().is_some_and(|one| one.holds(name));
            troubles.attempt(Duty::Sweep, v, |v| self.sweeper.poll(manifest, is_pending, v));
        }
        if v.log().awaits_start() {
            v.wake_in(POLL_MS);
        }
    }

    /// Whether this leader has yet to upload positions. An orphan may have their only copy, in
    /// which a restore finds the newest groups.
    fn owes_positions(&self, v: &Visit<'_, '_>) -> bool {
        if v.policy.delay_ms() == 0 {
            return false;
        }
        let log = v.log();
        let due = self.schedule.target().max(log.epoch_start().min(policy::stable(log)));
        let is_stored = match self.uploader.as_deref() {
            Some(copy) if copy.is_replacement() => copy.is_ready(),
            Some(uploader) => uploader.stored_until() >= due,
            None => self.agrees() && self.manifest().is_some_and(|one| one.log.end >= due),
        };
        !is_stored || log.is_behind_epoch_start()
    }

    fn end_copied(&mut self, v: &mut Visit<'_, '_>) -> Step<()> {
        let manifest = self.writer.manifest().filter(|_| self.agrees());
        manifest.map_or(Ok(()), |one| self.hold.end_copied(&one.log, v))
    }

    fn agrees(&self) -> bool {
        matches!(self.verdict, Some(Verdict::Same(_)))
    }

    /// Claims the manifest, or completes a write. Returns whether a change has been written.
    fn settle(&mut self, v: &mut Visit<'_, '_>) -> Step<bool> {
        match self.writer.poll(v)? {
            progress @ (Progress::Created | Progress::Claimed | Progress::Reclaimed) => {
                (self.verdict, self.reader) = (None, SpanReader::default());
                self.purge.iter_mut().for_each(|purge| purge.doubt());
                if !matches!(progress, Progress::Reclaimed) {
                    self.sweeper.restart();
                    (self.expiry, self.purge) = Default::default();
                    self.is_creator = matches!(progress, Progress::Created);
                }
                if matches!(progress, Progress::Created) {
                    // No earlier leader was to save this log.
                    self.backlog = Backlog::Empty;
                } else {
                    self.sweeper.request(EVERYTHING);
                }
            }
            Progress::Replaced(old) => {
                let new = self.writer.manifest().expect("it has been written");
                let layout = |History { is_old_format, generation, .. }: &History| {
                    (*is_old_format, generation.number)
                };
                // What the history has retired is swept when it expires.
                if !new.history.is_old_format && !new.history.is_empty() {
                    return Ok(true);
                } else if layout(&old.history) != layout(&new.history) {
                    self.sweeper.on_replaced(&old.log.pages);
                } else if old.log.start < new.log.start {
                    self.sweeper.request(Offset::ZERO..new.log.start);
                }
                return Ok(true);
            }
            Progress::Absent | Progress::Unchanged => {}
        }
        Ok(false)
    }

    fn compare(&mut self, remote: &RemoteLog, v: &mut Visit<'_, '_>) -> Step<Verdict> {
        let verdict = match (self.verdict, remote.objects.last()) {
            (Some(verdict), _) => return Ok(verdict),
            (None, Some(last)) => self.reader.compare(remote, last, v)?,
            (None, None) if v.log().watermarks().end().offset < remote.end => Verdict::Shorter,
            (None, None) => Verdict::Same(None),
        };
        if let Verdict::Same(position) = verdict {
            self.position = position;
        }
        (self.verdict, self.reader) = (Some(verdict), SpanReader::default());
        Ok(verdict)
    }

    /// Offsets that neither tier has are no reason to withhold the others.
    fn recover(&mut self, v: &mut Visit<'_, '_>) -> Step<()> {
        let step = self.settle(v).and_then(|_| {
            let manifest = self.manifest().expect("a held leader creates its manifest").clone();
            if manifest.purpose == Purpose::Tiered {
                let verdict = self.compare(&manifest.log, v)?;
                self.hold.catch_up(&manifest.log, verdict, v)?;
            }
            start::learn(Some(&manifest), v)
        });
        if v.log().awaits_start() {
            v.wake_in(POLL_MS);
        } else if matches!(step, Ok(()) | Err(Halt::Stall(Stall::Uncovered(_)))) {
            self.hold.release(v);
        }
        step
    }

    fn upload(&mut self, v: &mut Visit<'_, '_>) -> Step<()> {
        if self.uploader.as_ref().is_some_and(|uploader| uploader.is_overtaken(v)) {
            self.abandon_uploads();
        }
        let is_claimed = self.writer.is_settled();
        let Some(uploader) = &mut self.uploader else { return Ok(()) };
        // Objects do not pile up behind a manifest that cannot be written.
        if is_claimed {
            uploader.aim_at(self.schedule.target());
        }
        let step = uploader.poll(self.schedule.recent(), v);
        let is_backup = self.writer.manifest().is_some_and(|one| one.purpose == Purpose::Backup);
        if is_claimed && is_backup && matches!(step, Err(Halt::Stall(Stall::Object(..)))) {
            // The copy has lost its last object, and the log has all that a new copy needs.
            self.verdict = Some(Verdict::Differs);
        }
        step?;
        if let Some(base) = uploader.take_litter() {
            self.sweeper.request(base..EVERYTHING.end);
        }
        Ok(())
    }

    fn abandon_uploads(&mut self) {
        if let Some(uploader) = self.uploader.take() {
            self.sweeper.request(uploader.unlisted_from()..EVERYTHING.end);
        }
    }

    /// Keeps the manifest up to date.
    fn maintain(&mut self, v: &mut Visit<'_, '_>) -> Step<()> {
        let was_settled = self.writer.is_settled();
        let has_written = self.settle(v)?;
        let Some(manifest) = self.manifest().cloned() else { return Ok(()) };
        if !was_settled {
            // The uploader takes its next target.
            v.wake_in(0);
        }
        if has_written {
            return Ok(());
        }
        self.compare(&manifest.log, v)?;
        let purposes = (manifest.purpose, revision::due_purpose(&manifest, v));
        if purposes == (Purpose::Tiered, Purpose::Tiered) && !self.agrees() {
            return Err(Halt::Stall(Stall::Diverged(manifest.log.end)));
        }
        self.is_disputed = false;
        if purposes != (Purpose::Tiered, Purpose::Backup) {
            // A manifest that lacks offsets may be an old version, whose sweep would delete them.
            start::learn(Some(&manifest), v).inspect_err(|_| self.writer.doubt())?;
        }
        match self.tend(&manifest, v) {
            Err(Halt::Wait) => Err(Halt::Wait),
            // A damaged history must not hold up uploads.
            tended => self.save(&manifest, v).and(tended),
        }
    }

    /// Makes the next change of the manifest's history, if one is due.
    fn tend(&mut self, manifest: &RemoteManifest, v: &mut Visit<'_, '_>) -> Step<()> {
        let history = &manifest.history;
        let order = tiered::purge::pending(v.cx.placement.image(), v.partition.topic)
            .filter(|number| *number != manifest.purged && !history.is_old_format);
        if self.purge.as_ref().map(|purge| purge.number()) != order {
            self.purge = order.map(|number| Box::new(Purge::new(number, manifest, v)));
            if order.is_some() {
                self.abandon_uploads();
            }
        }
        let is_revised = revision::needs_adoption(manifest, v) || self.sweeper.has_strays();
        let is_overdue =
            self.sweeper.takes_expired() && history.is_overdue(self.expiry.deadline(history, v));
        if is_revised || is_overdue {
            v.wait_until(self.writer.next_write())?;
        }
        if is_revised {
            let mut next = manifest.clone();
            revision::adopt(&mut next, v);
            if let Some((strays, bytes)) = self.sweeper.take_strays() {
                next.retire_strays(strays, bytes, v.time.wall);
                // The manifest precedes every upload, so an earlier one is lost.
                if self.is_creator {
                    next.history.from = next.history.from.max(next.history.generation.began);
                }
            }
            return self.write((next, Vec::new()), v);
        }
        if let Some(purge) = self.purge.as_mut().filter(|_| !revision::is_switched(manifest, v))
            && let Some(revised) = purge.poll(manifest, &mut self.sweeper, v)?
        {
            if !revised.1.is_empty() {
                // They may continue the object that is rewritten.
                self.abandon_uploads();
            }
            return self.write(revised, v);
        }
        if is_overdue && let Some((history, bases)) = self.expiry.poll(history, v)? {
            self.sweeper.request(bases);
            return self.write((RemoteManifest { history, ..manifest.clone() }, Vec::new()), v);
        }
        Ok(())
    }

    /// Begins a write. It also ends the changes that are over, as far as that needs no request.
    fn write(&mut self, (mut next, objects): Revised, v: &mut Visit<'_, '_>) -> Step<()> {
        if self.sweeper.takes_expired() {
            let deadline = self.expiry.deadline(&next.history, v);
            self.sweeper.request(next.history.expire(deadline));
        }
        self.writer.write(next, objects, v);
        Err(Halt::Wait)
    }

    /// Extends the manifest's generation, or makes the next one.
    fn save(&mut self, manifest: &RemoteManifest, v: &mut Visit<'_, '_>) -> Step<()> {
        let (is_backup, is_switched) =
            (manifest.purpose == Purpose::Backup, revision::is_switched(manifest, v));
        // A tier is replaced only when it ends.
        let fits = |uploader: &mut Uploader| {
            uploader.follow(&manifest.log)
                && (is_backup || is_switched || !uploader.is_replacement())
        };
        if self.uploader.as_deref_mut().is_some_and(|uploader| !fits(uploader)) {
            self.abandon_uploads();
        }
        if is_backup && !is_switched && !v.policy.uploads {
            return Ok(());
        }
        let is_replacing = self.uploader.as_ref().map(|uploader| uploader.is_replacement());
        let is_stale = is_backup
            && (!self.agrees()
                || is_replacing == Some(true)
                || revision::is_resumed(manifest, v)
                || self.purge.as_ref().is_some_and(|purge| purge.outdates(manifest, v))
                || revision::is_outdated(manifest, (is_replacing.is_some(), self.position), v));
        if is_switched || is_stale { self.replace(manifest, v) } else { self.extend(manifest, v) }
    }

    /// Begins the next generation. With backups, the old one stays until the new one is complete.
    fn replace(&mut self, manifest: &RemoteManifest, v: &mut Visit<'_, '_>) -> Step<()> {
        if !self.agrees() {
            self.saved = Offset::ZERO;
        }
        let has_nothing = manifest.log.objects.is_empty() && !revision::is_resumed(manifest, v);
        let is_direct =
            v.policy.tail_ms.is_none() || (has_nothing && revision::is_switched(manifest, v));
        let successor = match self.uploader.as_mut().filter(|uploader| uploader.is_replacement()) {
            _ if is_direct => (RemoteLog::starting_at(v.local_start()), revision::generation(v)),
            _ if v.log().is_behind_epoch_start() => return Ok(()),
            Some(uploader) => {
                let Some(prefix) = uploader.listable(self.schedule.planned(), v) else {
                    return Ok(());
                };
                let mut copy = RemoteLog::starting_at(uploader.unlisted_from());
                uploader.append_to(&mut copy, prefix);
                (copy, uploader.generation())
            }
            None => {
                self.abandon_uploads();
                self.uploader = Some(Box::new(Uploader::replacing(revision::generation(v), v)));
                v.wake_in(0);
                return Ok(());
            }
        };
        v.wait_until(self.writer.next_write())?;
        if successor.0.objects.is_empty() {
            self.abandon_uploads();
        }
        let next = revision::replaced(manifest, successor, self.agrees(), v);
        self.verdict = None;
        self.write((next, Vec::new()), v)
    }

    fn extend(&mut self, manifest: &RemoteManifest, v: &mut Visit<'_, '_>) -> Step<()> {
        let (remote, is_backup) = (&manifest.log, manifest.purpose == Purpose::Backup);
        // Objects that have all expired cannot be compared, and may be of another history.
        let is_expired =
            !remote.objects.is_empty() && revision::due_start(manifest, v) >= remote.end;
        let is_due = !is_expired && (v.local_start()..self.schedule.target()).contains(&remote.end);
        if self.uploader.is_none() && is_due {
            self.uploader = Some(Box::new(Uploader::extending(remote, is_backup, v)));
            v.wake_in(0);
        }
        let plan = self.schedule.planned();
        let prefix = self.uploader.as_mut().and_then(|uploader| uploader.listable(plan, v));
        let uploader = self.uploader.as_deref();
        self.saved = uploader.map_or(remote.end, Uploader::listed_until);
        self.position = uploader.and_then(Uploader::position).or(self.position);
        let uploads = uploader.zip(prefix);
        if uploads.is_some() {
            v.wait_until(self.writer.next_write())?;
        }
        let Some(next) = revision::continued(manifest, uploads, &mut self.trimmed_page, v)? else {
            return Ok(());
        };
        v.wait_until(self.writer.next_write())?;
        self.write((next, Vec::new()), v)
    }
}
