//! Flags deleted topics, removes their prefixes in time, and reports prefixes that have no topic.
//!
//! A prefix is removed only if `cluster` has named this owner after the flag existed, and no record
//! kept the prefix. A restore takes `cluster` before it lists the flags and the records, so it
//! never restores a prefix that is being removed.
//!
//! All requests form one sequence, so nothing changes the sets below while one is in flight.

mod audit;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use corelog_base::id::{EffectId, Instant, TopicId};
use corelog_metadata::metadata::Image;
use corelog_metadata::tiered::{self, purge, restores};

use self::audit::{Audit, Findings};
use super::context::{Context, KEYS, Output, Task};
use super::deletion::{Deletion, Progress};
use super::kept::{Kept, Name};
use super::problem::Problem;
use super::topics::needs_object;
use super::{backups, marks, purges};
use crate::cluster::ClusterObject;
use crate::keys::{self, Key};
use crate::store::{Response, StoreError, StoreResult};

/// The configs that one change removes.
const FORGOTTEN_AT_ONCE: usize = 100;

#[derive(Debug)]
enum Step {
    Deletion(TopicId),
    Forget,
    Confirm,
    List(TopicId),
    /// With the last key.
    Delete(Option<String>),
    DeleteLitter(usize),
    ReadRecord(Name),
    ListLeftover(TopicId),
    Audit(Box<Audit>),
}

#[derive(Debug, Default)]
pub(super) struct Sweeper {
    task: Task<Step>,
    /// The image that was last searched for deletions.
    compared: Option<Arc<Image>>,
    /// The deletions of that image. Each passes through `unflagged`, then `obsolete`.
    noted: BTreeSet<TopicId>,
    unflagged: BTreeMap<TopicId, Deletion>,
    /// The cluster configs to remove: those of flagged deletions, of finished purges, of ended
    /// grace periods, and of ended backups.
    obsolete: Vec<String>,
    kept: Kept,
    next_expiry: Instant,
    /// The number of the kept topics, and their bytes.
    totals: (u64, u64),
    /// The topics that are doomed once their records, which are litter, have been deleted.
    expiring: BTreeSet<TopicId>,
    /// The purges of deleted topics that an audit has taken up, with their numbers.
    purging: BTreeMap<TopicId, u64>,
    /// The prefixes and the single objects to remove.
    doomed: BTreeSet<TopicId>,
    litter: BTreeSet<String>,
    /// The last key that was deleted below a prefix. A bucket may still list it: other tools store
    /// a folder as an object whose key no request can name.
    swept: Option<String>,
    /// Whether `cluster` was read since either has grown.
    is_confirmed: bool,
    /// `None` before this keeper's first audit.
    next_audit: Option<Instant>,
    findings: Findings,
    /// Whether backups have ended, and their keep time has passed.
    are_backups_over: bool,
    /// The audits that have found folders of such backups.
    leftover_audits: u32,
    /// Those folders that are to be listed, each with the last listed key; and the clean ones.
    unlisted: BTreeMap<TopicId, Option<String>>,
    cleared: BTreeSet<TopicId>,
}

impl Sweeper {
    pub(super) fn problems(&self, cx: &Context) -> Vec<Problem> {
        let mut purged = purge::all(&cx.image).map(|(topic, _)| topic);
        let kept = purged.find(|it| self.is_gone(*it, cx) && self.outlives_purge(*it, cx));
        let own = [self.task.problem(), self.kept.problem(), kept.map(Problem::Unpurged)];
        own.into_iter().chain(self.findings.problems(cx)).flatten().collect()
    }

    /// The number of the deleted topics that the store keeps, and their bytes.
    pub(super) fn totals(&self) -> (u64, u64) {
        self.totals
    }

    pub(super) fn poll(&mut self, cluster: &ClusterObject, cx: &mut Context) {
        if self.compared.as_ref().is_none_or(|old| old.version() != cx.image.version()) {
            self.note_deletions(cx);
        }
        if !self.task.is_ready(cx) {
            return;
        }
        let are_backups_over = backups::are_over(cluster, cx);
        if std::mem::replace(&mut self.are_backups_over, are_backups_over) != are_backups_over {
            self.cleared.clear();
            self.hasten_audit(cx.now.instant);
        }
        if cx.now.instant >= self.next_expiry {
            self.expire(cluster, cx);
        }
        match self.next_request(cx) {
            Some((id, step)) => self.task.wait(id, step),
            None => self.task.succeed(),
        }
    }

    fn next_request(&mut self, cx: &mut Context) -> Option<(EffectId, Step)> {
        let unflagged =
            self.unflagged.first_key_value().filter(|_| self.obsolete.len() < FORGOTTEN_AT_ONCE);
        let has_removals = !self.doomed.is_empty() || !self.litter.is_empty();
        Some(if let Some((&topic, deletion)) = unflagged {
            (deletion.request(cx), Step::Deletion(topic))
        } else if !self.obsolete.is_empty() {
            let names = self.obsolete.iter().take(FORGOTTEN_AT_ONCE);
            let changes = names.map(|name| (name.clone(), None)).collect();
            (cx.request(|id| Output::Configure(id, changes)), Step::Forget)
        } else if let Some((&topic, after)) = self.unlisted.first_key_value() {
            (cx.list(&topic.to_string(), after.clone()), Step::ListLeftover(topic))
        } else if has_removals && !self.is_confirmed {
            (cx.get(keys::CLUSTER.to_owned()), Step::Confirm)
        } else if !self.litter.is_empty() {
            // A topic may have been tiered since its object became litter.
            let is_needed = |key: &&String| {
                matches!(keys::parse(key), Some(Key::Topic(id))
                    if cx.image.topic_by_id(id).is_some_and(|topic| needs_object(topic, cx)))
            };
            let count = self.litter.len().min(KEYS);
            let some = self.litter.iter().take(count).filter(|key| !is_needed(key));
            let some = some.cloned().collect();
            (cx.delete(some), Step::DeleteLitter(count))
        } else if let Some(&topic) = self.doomed.first() {
            let folder = topic.to_string();
            let after = self.swept.take().filter(|key| key.starts_with(&folder));
            (cx.list(&folder, after), Step::List(topic))
        } else if self.next_audit.is_none_or(|due| cx.now.instant >= due) {
            let (id, audit) = Audit::begin(self.due_purges(cx), cx);
            (id, Step::Audit(audit))
        } else {
            let name = self.kept.next_unread()?.clone();
            (cx.get(name.1.clone()), Step::ReadRecord(name))
        })
    }

    fn hasten_audit(&mut self, due: Instant) {
        self.next_audit = self.next_audit.min(Some(due));
    }

    fn note_deletions(&mut self, cx: &Context) {
        let before = self.compared.replace(cx.image.clone());
        let exists = |id: &TopicId| cx.image.topic_by_id(*id).is_some();
        // A restore may have created a deleted id again.
        let deleted: BTreeSet<_> = tiered::deleted(&cx.image).filter(|id| !exists(id)).collect();
        for &id in deleted.difference(&self.noted) {
            let last = before.as_ref().and_then(|image| image.topic_by_id(id));
            let deletion = || Deletion::new(id, last.map(Arc::as_ref), cx);
            self.unflagged.entry(id).or_insert_with(deletion);
        }
        self.noted = deleted;
        self.findings.update(&self.noted, cx);
        self.purging.retain(|topic, _| purge::pending(&cx.image, *topic).is_some());
    }

    /// Whether a topic is deleted, and its deletion is in the store.
    fn is_gone(&self, topic: TopicId, cx: &Context) -> bool {
        cx.image.topic_by_id(topic).is_none()
            && !self.noted.contains(&topic)
            && !self.unflagged.contains_key(&topic)
    }

    /// Whether a record keeps a topic that was deleted before its purge as a live topic had ended.
    fn outlives_purge(&self, topic: TopicId, cx: &Context) -> bool {
        self.kept.has(topic) && !purge::takes_all(&cx.image, topic)
    }

    /// The purges of deleted topics that no audit has taken up.
    fn due_purges(&self, cx: &Context) -> BTreeMap<TopicId, u64> {
        let is_due = |topic| self.is_gone(topic, cx) && !self.outlives_purge(topic, cx);
        let gone = purge::all(&cx.image).filter(|(topic, _)| is_due(*topic));
        let latest = gone.filter_map(|(id, _)| Some((id, purge::pending(&cx.image, id)?)));
        latest.filter(|(topic, number)| self.purging.get(topic) != Some(number)).collect()
    }

    fn expire(&mut self, cluster: &ClusterObject, cx: &Context) {
        self.next_expiry = cx.after(cx.settings.settle_ms);
        self.totals = self.kept.totals(cx);
        for (topic, key) in self.kept.expired(cluster.oldest_snapshot().map(|one| one.taken), cx) {
            if cx.image.topic_by_id(topic).is_some() {
                self.discard(key);
            } else if self.is_gone(topic, cx) && !restores::is_source(&cx.image, topic) {
                self.expiring.insert(topic);
                self.discard(key);
            }
        }
        if !self.due_purges(cx).is_empty() {
            self.hasten_audit(cx.now.instant);
        }
    }

    fn discard(&mut self, key: String) {
        self.is_confirmed &= !self.litter.insert(key);
    }

    fn doom(&mut self, topic: TopicId) {
        self.is_confirmed &= !self.doomed.insert(topic);
    }

    pub(super) fn on_configured(
        &mut self,
        id: EffectId,
        result: &Result<(), String>,
        cx: &Context,
    ) {
        match (self.task.take(id), result) {
            (None, _) => {}
            (_, Ok(())) => _ = self.obsolete.drain(..self.obsolete.len().min(FORGOTTEN_AT_ONCE)),
            (_, Err(why)) => self.task.fail(Problem::Metadata(why.clone()), cx),
        }
    }

    pub(super) fn on_stored(&mut self, id: EffectId, result: &StoreResult, cx: &mut Context) {
        let Some(step) = self.task.take(id) else { return };
        match (step, result) {
            (Step::Deletion(topic), _) => self.on_deletion(topic, result, cx),
            (Step::Confirm, Ok(Response::Object(bytes, _))) => match ClusterObject::decode(bytes) {
                Ok(cluster) if cluster.owner == cx.owner() && marks::is_own(cluster.mark, cx) => {
                    self.is_confirmed = true;
                }
                // The next check of the ownership reports the cause.
                _ => self.task.pause(cx.after(cx.settings.check_ms)),
            },
            (Step::Confirm, Err(StoreError::TooLong(..))) => {
                self.task.pause(cx.after(cx.settings.check_ms));
            }
            (Step::List(topic), Ok(Response::Objects(listed))) if listed.is_empty() => {
                self.doomed.remove(&topic);
                if let Some(&number) = self.purging.get(&topic) {
                    self.obsolete.extend(purges::configs((topic, number), cx));
                }
            }
            (Step::List(_), Ok(Response::Objects(listed))) => {
                let all = Vec::from_iter(listed.iter().map(|(key, _)| key.clone()));
                let step = Step::Delete(all.last().cloned());
                self.task.wait(cx.delete(all), step);
            }
            (Step::Delete(last), Ok(_)) => {
                self.swept = last;
                self.task.succeed();
            }
            (Step::DeleteLitter(count), Ok(_)) => (0..count).for_each(|_| self.on_discarded()),
            (Step::ReadRecord(name), _) => match self.kept.on_read(name, result, cx) {
                true => self.task.succeed(),
                false => self.task.fail(Problem::of(result), cx),
            },
            (Step::ListLeftover(topic), Ok(Response::Objects(listed))) => {
                self.on_leftover(topic, listed);
            }
            (Step::Audit(audit), Ok(response)) => self.on_audit(audit, response, cx),
            _ => self.task.fail(Problem::of(result), cx),
        }
    }

    fn on_deletion(&mut self, topic: TopicId, result: &StoreResult, cx: &Context) {
        let deletion = self.unflagged.get_mut(&topic).expect("it stays until it is flagged");
        match deletion.on_stored(result, &mut self.kept, cx) {
            Progress::Failed => return self.task.fail(Problem::of(result), cx),
            Progress::Advanced => {}
            Progress::Flagged => {
                self.unflagged.remove(&topic);
                self.obsolete.push(tiered::deleted_key(topic));
                if !self.kept.has(topic) {
                    self.doom(topic);
                }
                // A leader that has not seen the deletion may still be uploading.
                if !self.kept.outlasts(topic, cx.settings.check_ms) {
                    self.hasten_audit(cx.after(cx.settings.check_ms));
                }
            }
        }
        self.task.succeed();
    }

    fn on_discarded(&mut self) {
        let Some(key) = self.litter.pop_first() else { return };
        if let Some(Key::Kept(topic, _)) = keys::parse(&key) {
            self.kept.forget(&(topic, key.clone()));
            if !self.kept.has(topic) && self.expiring.remove(&topic) {
                self.doom(topic);
            }
        }
    }

    /// The leaders delete what ended backups have left of a topic, except for the manifests.
    fn on_leftover(&mut self, topic: TopicId, listed: &[(String, u64)]) {
        self.unlisted.remove(&topic);
        let is_spent =
            |key: &str| matches!(keys::parse(key), Some(Key::Manifest(_) | Key::Topic(_)));
        if !listed.iter().all(|(key, _)| is_spent(key)) {
            return;
        }
        if let Some((last, _)) = listed.last().filter(|_| listed.len() >= KEYS) {
            self.unlisted.insert(topic, Some(last.clone()));
        } else {
            self.findings.leftovers.remove(&topic);
            self.cleared.insert(topic);
            self.discard(keys::topic(topic));
        }
    }
}
