//! Compares the store's folders, flags and records with the metadata. It only lists, and reads no
//! object.

use std::collections::{BTreeMap, BTreeSet};

use corelog_base::id::{EffectId, TopicId};
use corelog_metadata::tiered::{self, grace, restores};

use super::{Step, Sweeper};
use crate::catalog::context::{Context, KEYS, Output};
use crate::catalog::kept::Name;
use crate::catalog::probe::is_abandoned;
use crate::catalog::problem::Problem;
use crate::catalog::topics::needs_object;
use crate::keys::{self, Key};
use crate::store::{Operation, Response};

#[derive(Debug, Default)]
pub(super) struct Findings {
    unknown: BTreeSet<TopicId>,
    /// Existing topics with this owner's flag, and their names.
    revived: BTreeMap<TopicId, String>,
    /// Existing topics that have objects, although their backups are over.
    pub(super) leftovers: BTreeSet<TopicId>,
}

/// An audit under way.
#[derive(Debug, Default)]
pub(super) struct Audit {
    /// The folder that is being listed; empty for the store's own.
    folder: &'static str,
    findings: Findings,
    /// The deleted topics that have a folder, and whose deletions were in the store before the
    /// records are listed.
    flagged: BTreeSet<TopicId>,
    records: BTreeSet<Name>,
    purges: BTreeMap<TopicId, u64>,
}

impl Findings {
    pub(super) fn problems(&self, cx: &Context) -> [Option<Problem>; 3] {
        let flag = |id: &TopicId| keys::deleted(*id, cx.owner());
        [
            self.revived.first_key_value().map(|(id, it)| Problem::Revived(it.clone(), flag(id))),
            self.unknown.first().map(|first| Problem::Unknown(self.unknown.len(), *first)),
            self.leftovers.first().map(|first| Problem::Leftovers(self.leftovers.len(), *first)),
        ]
    }

    /// Follows a new image, which has these deletions.
    pub(super) fn update(&mut self, deleted: &BTreeSet<TopicId>, cx: &Context) {
        let exists = |id: &TopicId| cx.image.topic_by_id(*id).is_some();
        self.unknown.retain(|id| !exists(id) && !deleted.contains(id));
        self.revived.retain(|id, _| exists(id));
        self.leftovers.retain(exists);
    }
}

impl Audit {
    /// It takes up these purges of deleted topics.
    pub(super) fn begin(
        purges: BTreeMap<TopicId, u64>,
        cx: &mut Context,
    ) -> (EffectId, Box<Audit>) {
        let id = cx.request(|id| Output::Store(id, Operation::Folders(String::new())));
        (id, Box::new(Audit { purges, ..Audit::default() }))
    }

    fn on_record(&mut self, key: &str) {
        let Some(Key::Kept(id, _)) = keys::parse(key) else { return };
        self.findings.unknown.remove(&id);
        self.flagged.remove(&id);
        self.records.insert((id, key.to_owned()));
    }
}

impl Sweeper {
    pub(super) fn on_audit(
        &mut self,
        mut audit: Box<Audit>,
        response: &Response,
        cx: &mut Context,
    ) {
        let (listed, following) = match (audit.folder, response) {
            (keys::DELETED, Response::Objects(flags)) => {
                flags.iter().for_each(|(key, _)| self.audit_flag(&mut audit, key, cx));
                (&flags[..], keys::KEPT)
            }
            (keys::KEPT, Response::Objects(records)) => {
                records.iter().for_each(|(key, _)| audit.on_record(key));
                (&records[..], keys::PROBES)
            }
            (_, Response::Objects(probes)) => return self.end_audit(*audit, probes, cx),
            (_, Response::Folders(names)) => {
                let folders = names.iter().filter_map(|name| TopicId::parse(name));
                audit.findings.unknown = folders.collect();
                let live = audit.findings.unknown.iter().filter_map(|id| cx.image.topic_by_id(*id));
                let left = live.filter(|topic| self.are_backups_over && !needs_object(topic, cx));
                audit.findings.leftovers =
                    left.map(|topic| topic.id).filter(|id| !self.cleared.contains(id)).collect();
                (&[][..], keys::DELETED)
            }
            _ => return self.task.fail(Problem::of(&Ok(response.clone())), cx),
        };
        let after = listed.last().filter(|_| listed.len() >= KEYS).map(|(key, _)| key.clone());
        if after.is_none() {
            audit.folder = following;
        }
        self.task.wait(cx.list(audit.folder, after), Step::Audit(audit));
    }

    fn audit_flag(&mut self, audit: &mut Audit, key: &str, cx: &Context) {
        let Some(Key::Deleted(id, owner)) = keys::parse(key) else { return };
        let has_folder = audit.findings.unknown.remove(&id);
        match cx.image.topic_by_id(id) {
            None => audit.flagged.extend((has_folder && self.is_gone(id, cx)).then_some(id)),
            // A previous owner has deleted its topic after the time that was restored.
            Some(_) if owner != cx.owner() => self.discard(key.to_owned()),
            Some(topic) => _ = audit.findings.revived.insert(id, topic.name.to_string()),
        }
    }

    fn end_audit(&mut self, audit: Audit, probes: &[(String, u64)], cx: &Context) {
        self.kept.set(audit.records);
        audit.flagged.into_iter().for_each(|topic| self.doom(topic));
        let has_purges = !audit.purges.is_empty();
        for (topic, number) in audit.purges {
            if !self.outlives_purge(topic, cx) {
                self.purge(topic, number);
            }
        }
        self.findings = audit.findings;
        self.findings.update(&self.noted, cx);
        let abandoned = probes.iter().filter(|(key, _)| is_abandoned(key, cx.now.wall));
        abandoned.for_each(|(key, _)| self.discard(key.clone()));
        self.obsolete
            .extend(grace::ended(&cx.image, cx.now.wall).chain(restores::stale(&cx.image)));
        if self.next_audit.is_none() {
            // An adoption starts a generation, and with it a sweeper.
            self.discard(keys::adoption(cx.owner()));
        }
        // A leader that has not seen a deletion may upload after its prefix was removed.
        let is_clean = self.findings.unknown.is_empty()
            && self.findings.revived.is_empty()
            && self.doomed.is_empty()
            && !has_purges;
        self.next_audit =
            Some(cx.after(if is_clean { cx.settings.audit_ms } else { cx.settings.check_ms }));
        self.follow_leftovers(cx);
    }

    fn purge(&mut self, topic: TopicId, number: u64) {
        self.purging.insert(topic, number);
        let records = Vec::from_iter(self.kept.keys_of(topic).cloned());
        if records.is_empty() {
            return self.doom(topic);
        }
        self.expiring.insert(topic);
        records.into_iter().for_each(|key| self.discard(key));
    }

    /// While ended backups have left folders, the audits follow at doubling intervals.
    fn follow_leftovers(&mut self, cx: &Context) {
        self.unlisted = self.findings.leftovers.iter().map(|topic| (*topic, None)).collect();
        if !self.unlisted.is_empty() {
            self.leftover_audits = (self.leftover_audits + 1).min(20);
            self.hasten_audit(cx.after(cx.settings.settle_ms << self.leftover_audits));
        } else if self.are_backups_over {
            self.obsolete.push(tiered::BACKED_UP.to_owned());
        }
    }
}
