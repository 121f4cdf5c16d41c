//! T9: a restore of one partition as of a random time, and its comparison with the ledger.

use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use corelog_core::id::{Offset, TopicPartition};
use corelog_core::remote::keys;
use corelog_core::remote::load::{Damage, Loader, LogState, Plan, Settings, Step};
use corelog_core::remote::manifest::{Name, ObjectRef};
use corelog_core::remote::memory::MemoryStore;

use super::audit::Audit;
use super::listing::{Listing, objects};
use super::{Fate, TierPath, Tiering};
use crate::sim::batch::{Batch, Record, resolve};
use crate::sim::model::Check;
use crate::sim::rng::Rng;

/// A saved state that is being loaded. It outlasts crashes, as the metadata of a restore do.
#[derive(Debug)]
pub(crate) struct Restore {
    /// The partition that gets the records, once it has been asked for.
    pub(crate) target: Option<TopicPartition>,
    plan: Plan,
    /// A restore keeps its source from expiring. `None` stands for an object that is lost.
    objects: BTreeMap<Name, Option<Bytes>>,
    damaged: Option<Name>,
    /// What a `read_committed` consumer would have got from the source.
    expected: Vec<Record>,
    skips_damage: bool,
    skipped: Option<Range<Offset>>,
    loaders: u32,
    rng: Rng,
}

/// One run of the loader, which a crash ends.
#[derive(Debug)]
pub(crate) struct Attempt {
    loader: Loader,
    /// The downloads in flight, and whether each is the second of its object.
    downloads: Vec<(ObjectRef, bool)>,
}

fn flipped(bytes: &[u8], rng: &mut Rng) -> Bytes {
    let mut bytes = bytes.to_vec();
    let at = rng.below(bytes.len() as u64) as usize;
    bytes[at] ^= 1 << rng.below(8);
    bytes.into()
}

/// A partition, its saved state, and the ledger's batches for that.
type Recalled = (TopicPartition, Listing, Vec<Rc<Batch>>);

impl Audit {
    /// Any partition as of any time. Without a history that is its present state.
    fn recall(
        &mut self,
        store: &MemoryStore,
        wall: i64,
        rng: &mut Rng,
    ) -> Result<Option<Recalled>, String> {
        let all = self.histories.iter();
        let saved =
            Vec::from_iter(all.filter_map(|(id, it)| Some((*id, it, it.listing.as_ref()?))));
        let Some(&(id, history, now)) = saved.get(rng.below(saved.len().max(1) as u64) as usize)
        else {
            return Ok(None);
        };
        let (manifest, parsed) = (&now.manifest, &mut self.parsed);
        let then = match self.promises.get(&manifest.claim.incarnation) {
            Some(promise) => {
                history.past.recall((id, manifest), (store, &mut *parsed), (*promise, wall))?
            }
            None => None,
        };
        let then = then.map_or_else(|| Listing::read(id, store, parsed), Ok)?;
        let Some(last) = then.batches.last() else { return Ok(None) };
        history.check_recalled(&then)?;
        let ledger = [then.batches.clone(), history.markers_after(last)].concat();
        Ok(Some((id, then, ledger)))
    }
}

impl Tiering {
    /// Chooses a partition and a time. `None` if the store has no record of them.
    pub(crate) fn plan_restore(&mut self, wall: i64) -> Result<Option<Restore>, String> {
        let mut rng = Rng::stream(self.restore_rng.bits(), "restore");
        let Some((source, then, ledger)) = self.audit.recall(&self.store, wall, &mut rng)? else {
            return Ok(None);
        };
        let log = &then.manifest.log;
        let plan = Plan::of(log, objects((source, log), &self.store, &mut Default::default())?);
        let stored = |one: &ObjectRef| self.store.objects.get(&keys::object(source, one.name));
        let mut objects =
            BTreeMap::from_iter(plan.objects.iter().map(|one| (one.name, stored(one).cloned())));
        let damaged = rng.one_in(2).then(|| rng.pick(&plan.objects).name);
        if let Some(bytes) = damaged.and_then(|name| objects.get_mut(&name)) {
            *bytes = bytes.take().filter(|_| rng.one_in(2)).map(|sound| flipped(&sound, &mut rng));
        }
        let mut expected = resolve(&ledger).0;
        expected.retain(|record| plan.offsets.contains(&record.offset));
        Ok(Some(Restore {
            target: None,
            plan,
            objects,
            damaged,
            expected,
            skips_damage: false,
            skipped: None,
            loaders: 0,
            rng,
        }))
    }
}

impl Restore {
    pub(crate) fn rng(&mut self) -> &mut Rng {
        &mut self.rng
    }

    /// Begins, or resumes at the target's end.
    pub(crate) fn attempt(&mut self, end: Offset, tiering: &mut Tiering) -> Attempt {
        self.loaders += 1;
        let is_resumed = self.loaders > 1 && end > Offset::ZERO;
        tiering.audit.reached.extend(is_resumed.then_some(TierPath::RestoreResumed));
        let settings = Settings {
            skips_damage: self.skips_damage,
            ends_transactions: true,
            append_bytes: self.rng.pick(&[1, 500, 4_000]),
            local_bytes: None,
        };
        Attempt { loader: Loader::new(self.plan.clone(), settings, end), downloads: Vec::new() }
    }

    /// The loader's next step. While it waits, any one download meets its fate.
    pub(crate) fn step(&mut self, attempt: &mut Attempt, log: LogState, fate: Fate) -> Step {
        let Attempt { loader, downloads } = attempt;
        let step = loader.step(log);
        downloads.extend(std::iter::from_fn(|| loader.next_download()).map(|one| (one, false)));
        if step == Step::Wait && matches!(fate, Fate::Served | Fate::Slow | Fate::Retried) {
            assert!(!downloads.is_empty(), "a loader waits only for downloads");
            let at = self.rng.below(downloads.len() as u64) as usize;
            let (object, is_second) = downloads.swap_remove(at);
            let found = self.objects[&object.name].clone().map(|bytes| {
                let is_garbled = !is_second && Some(object.name) != self.damaged;
                if is_garbled && self.rng.one_in(8) {
                    flipped(&bytes, &mut self.rng)
                } else {
                    bytes
                }
            });
            downloads
                .extend(loader.on_download(object.name, found.map(Ok)).then_some((object, true)));
        }
        step
    }

    /// The loader has met damage. After a refusal the operator accepts the loss.
    pub(crate) fn on_damage(&mut self, damage: Damage, is_skipped: bool) -> Check {
        if Some(damage.object) != self.damaged || is_skipped != self.skips_damage {
            return Err(format!("T9: {damage:?} is met, and {:?} is damaged", self.damaged));
        }
        self.skipped = is_skipped.then_some(damage.offsets);
        self.skips_damage = true;
        Ok(())
    }

    /// The complete target has this start, and these batches.
    pub(crate) fn check(&self, start: Offset, log: &[Rc<Batch>], tiering: &mut Tiering) -> Check {
        let (mut found, open) = resolve(log);
        found.retain(|record| record.offset >= start);
        let is_kept = |one: &&Record| !self.skipped.iter().any(|gap| gap.contains(&one.offset));
        let expected = Vec::from_iter(self.expected.iter().filter(is_kept).copied());
        let (offsets, end) = (&self.plan.offsets, log.last().map_or(start, |last| last.end()));
        if start != offsets.start || end < offsets.end || !open.is_empty() {
            return Err(format!("T9: {offsets:?} is restored as {start}..{end}, with {open:?}"));
        } else if self.damaged.is_some() != self.skipped.is_some() {
            return Err(format!("T9: the damage of {:?} is not reported", self.damaged));
        } else if found != expected {
            let at = found.iter().zip(&expected).take_while(|(a, b)| a == b).count();
            let (found, expected, gap) = (found.get(at), expected.get(at), &self.skipped);
            return Err(format!("T9: {found:?} is restored for {expected:?}, without {gap:?}"));
        }
        let path = self.skipped.as_ref().map_or(TierPath::Restored, |_| TierPath::RestoredWithGap);
        tiering.audit.reached.push(path);
        Ok(())
    }
}
