//! Flags deleted topics, removes their prefixes, and reports prefixes that have no topic.
//!
//! A prefix is removed only if `cluster` has named this owner after the flag existed. A restore
//! takes `cluster` before it lists the flags, so it never restores a prefix that is being removed.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use corelog_base::id::{EffectId, Instant, TopicId};
use corelog_metadata::tiered::{self, grace};

use super::context::{Context, KEYS, Output, Task};
use super::marks;
use super::probe::is_abandoned;
use super::problem::Problem;
use crate::cluster::ClusterObject;
use crate::keys::{self, Key};
use crate::store::{Operation, PutMode, Response, StoreError, StoreResult};

/// The configs that one change removes.
const FORGOTTEN_AT_ONCE: usize = 100;

#[derive(Debug)]
enum Step {
    Flag(TopicId),
    Forget,
    Confirm,
    List(TopicId),
    /// With the last key.
    Delete(Option<String>),
    DeleteLitter(usize),
    AuditFolders,
    AuditFlags(Findings),
    AuditProbes,
}

#[derive(Debug, Default)]
struct Findings {
    unknown: BTreeSet<TopicId>,
    /// Existing topics with this owner's flag, and their names.
    revived: BTreeMap<TopicId, String>,
}

#[derive(Debug, Default)]
pub(super) struct Sweeper {
    task: Task<Step>,
    /// The image version that was last searched for deletions.
    version: u64,
    /// The deletions of that image. Each passes through `unflagged`, then `obsolete`.
    noted: BTreeSet<TopicId>,
    unflagged: BTreeSet<TopicId>,
    /// The cluster configs to remove: those of flagged deletions, and of ended grace periods.
    obsolete: Vec<String>,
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
}

impl Sweeper {
    pub(super) fn problems(&self, cx: &Context) -> Vec<Problem> {
        let Findings { unknown, revived } = &self.findings;
        let unknown = unknown.first().map(|first| Problem::Unknown(unknown.len(), *first));
        let revived = revived
            .first_key_value()
            .map(|(id, name)| Problem::Revived(name.clone(), keys::deleted(*id, cx.owner())));
        [self.task.problem(), revived, unknown].into_iter().flatten().collect()
    }

    pub(super) fn poll(&mut self, cx: &mut Context) {
        if std::mem::replace(&mut self.version, cx.image.version()) != self.version {
            self.note_deletions(cx);
        }
        if !self.task.is_ready(cx) {
            return;
        }
        let unflagged = self.unflagged.first().filter(|_| self.obsolete.len() < FORGOTTEN_AT_ONCE);
        let has_removals = !self.doomed.is_empty() || !self.litter.is_empty();
        let (id, step) = if let Some(&topic) = unflagged {
            let key = keys::deleted(topic, cx.owner());
            (cx.put(key, Bytes::from_static(b"deleted\n"), PutMode::Immutable), Step::Flag(topic))
        } else if !self.obsolete.is_empty() {
            let names = self.obsolete.iter().take(FORGOTTEN_AT_ONCE);
            let changes = names.map(|name| (name.clone(), None)).collect();
            (cx.request(|id| Output::Configure(id, changes)), Step::Forget)
        } else if has_removals && !self.is_confirmed {
            (cx.get(keys::CLUSTER.to_owned()), Step::Confirm)
        } else if !self.litter.is_empty() {
            let count = self.litter.len().min(KEYS);
            (
                cx.delete(self.litter.iter().take(count).cloned().collect()),
                Step::DeleteLitter(count),
            )
        } else if let Some(&topic) = self.doomed.first() {
            let folder = topic.to_string();
            let after = self.swept.take().filter(|key| key.starts_with(&folder));
            (cx.list(&folder, after), Step::List(topic))
        } else if self.next_audit.is_none_or(|due| cx.now.instant >= due) {
            (
                cx.request(|id| Output::Store(id, Operation::Folders(String::new()))),
                Step::AuditFolders,
            )
        } else {
            return self.task.succeed();
        };
        self.task.wait(id, step);
    }

    fn note_deletions(&mut self, cx: &Context) {
        let exists = |id: &TopicId| cx.image.topic_by_id(*id).is_some();
        // A restore may have created a deleted id again.
        let deleted: BTreeSet<_> = tiered::deleted(&cx.image).filter(|id| !exists(id)).collect();
        self.unflagged.extend(deleted.difference(&self.noted));
        self.findings.unknown.retain(|id| !exists(id) && !deleted.contains(id));
        self.findings.revived.retain(|id, _| exists(id));
        self.noted = deleted;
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
            (Step::Flag(topic), Ok(_)) => {
                self.unflagged.remove(&topic);
                self.obsolete.push(tiered::deleted_key(topic));
                self.doomed.insert(topic);
                self.is_confirmed = false;
                self.task.succeed();
            }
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
            }
            (Step::List(_), Ok(Response::Objects(listed))) => {
                let all = Vec::from_iter(listed.iter().map(|(key, _)| key.clone()));
                let step = Step::Delete(all.last().cloned());
                self.task.wait(cx.delete(all), step);
            }
            (Step::Delete(last), Ok(_)) => {
                self.swept = last;
                // A leader that has not seen the deletion may still be uploading.
                self.next_audit = self.next_audit.min(Some(cx.after(cx.settings.check_ms)));
                self.task.succeed();
            }
            (Step::DeleteLitter(count), Ok(_)) => {
                (0..count).for_each(|_| _ = self.litter.pop_first())
            }
            (Step::AuditFolders, Ok(Response::Folders(names))) => {
                let unknown = names.iter().filter_map(|name| TopicId::parse(name)).collect();
                let findings = Findings { unknown, ..Findings::default() };
                self.task.wait(cx.list(keys::DELETED, None), Step::AuditFlags(findings));
            }
            (Step::AuditFlags(findings), Ok(Response::Objects(flags))) => {
                self.audit_flags(findings, flags, cx)
            }
            (Step::AuditProbes, Ok(Response::Objects(probes))) => self.end_audit(probes, cx),
            _ => self.task.fail(Problem::of(result), cx),
        }
    }

    fn audit_flags(&mut self, mut findings: Findings, flags: &[(String, u64)], cx: &mut Context) {
        self.is_confirmed = false;
        for (key, _) in flags {
            let Some(Key::Deleted(id, owner)) = keys::parse(key) else { continue };
            let has_folder = findings.unknown.remove(&id);
            match cx.image.topic_by_id(id) {
                None => self.doomed.extend(has_folder.then_some(id)),
                // The previous owner has deleted its topic after the restore.
                Some(_) if owner != cx.owner() => _ = self.litter.insert(key.clone()),
                Some(topic) => _ = findings.revived.insert(id, topic.name.to_string()),
            }
        }
        if let Some((last, _)) = flags.last().filter(|_| flags.len() >= KEYS) {
            self.task.wait(cx.list(keys::DELETED, Some(last.clone())), Step::AuditFlags(findings));
        } else {
            self.findings = findings;
            self.note_deletions(cx);
            self.task.wait(cx.list(keys::PROBES, None), Step::AuditProbes);
        }
    }

    fn end_audit(&mut self, probes: &[(String, u64)], cx: &Context) {
        let abandoned = probes.iter().filter(|(key, _)| is_abandoned(key, cx.now.wall));
        self.litter.extend(abandoned.map(|(key, _)| key.clone()));
        self.obsolete.extend(grace::ended(&cx.image, cx.now.wall));
        if self.next_audit.is_none() {
            // An adoption starts a generation, and with it a sweeper.
            self.litter.insert(keys::adoption(cx.owner()));
        }
        let is_clean = self.findings.unknown.is_empty() && self.findings.revived.is_empty();
        self.next_audit =
            Some(cx.after(if is_clean { cx.settings.audit_ms } else { cx.settings.check_ms }));
    }
}
