//! Reads `cluster`, and on the keeper creates and renews it. A read precedes every write, so a
//! failed write needs no verdict.

use corelog_base::id::{EffectId, Instant, TopicId};
use corelog_metadata::tiered;

use super::context::{CLAIMED, Context, Output, Task};
use super::problem::Problem;
use super::{backups, marks};
use crate::cluster::{ClusterObject, Revision, SnapshotRef};
use crate::frame::Malformed;
use crate::keys;
use crate::store::{Operation, PutMode, Response, StoreError, StoreResult};

/// The ticks for which an image or a keeper may lag before that is reported.
const GRACE_TICKS: u64 = 60;
/// The ticks for which an image may lack a new mark before that is reported.
const MARK_TICKS: u64 = 5;
/// The ticks between reads while something is wrong.
const RECHECK_TICKS: u64 = 10;

/// The state of the catalog's other parts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Progress {
    pub(super) is_probed: bool,
    pub(super) uploaded: Option<SnapshotRef>,
    /// Whether a `topic` object is newer than the image.
    pub(super) is_behind: bool,
}

#[derive(Debug, Default)]
enum Seen {
    #[default]
    Unread,
    Missing,
    Unreadable(Malformed),
    Object(Box<ClusterObject>),
}

#[derive(Debug)]
enum Step {
    Read,
    ListFolders,
    ReadAdoption(PutMode),
    /// Commits a mark for this write.
    Mark(u64, Box<ClusterObject>, PutMode),
    Write(Box<ClusterObject>),
    Configure,
}

#[derive(Debug, Default)]
pub(super) struct Ownership {
    task: Task<Step>,
    seen: Seen,
    /// Whether the image has changed since the last read began.
    is_outdated: bool,
    was_probed: bool,
    read_at: Instant,
    renewal: Instant,
    /// From then on even a mere renewal gets a new mark.
    next_mark: Instant,
    /// The finding of the last read, and the time from which it is reported.
    finding: Option<(Problem, Instant)>,
}

impl Ownership {
    /// The object, if it names this cluster, and no other copy of the cluster has written it.
    pub(super) fn owned(&self, cx: &Context) -> Option<&ClusterObject> {
        self.named(cx).filter(|cluster| marks::is_own(cluster.mark, cx))
    }

    fn named(&self, cx: &Context) -> Option<&ClusterObject> {
        match &self.seen {
            Seen::Object(cluster) if tiered::owner(&cx.image) == Some(cluster.owner.as_str()) => {
                Some(cluster.as_ref())
            }
            _ => None,
        }
    }

    /// Nothing is written to another cluster's store, or to one that may not be mounted.
    pub(super) fn allows_probe(&self, cx: &Context) -> bool {
        self.owned(cx).is_some() || self.is_new(cx)
    }

    fn is_new(&self, cx: &Context) -> bool {
        matches!(self.seen, Seen::Missing) && !cx.has_claimed()
    }

    pub(super) fn problem(&self, cx: &Context) -> Option<Problem> {
        let finding = self.finding.clone().filter(|(_, from)| cx.now.instant >= *from);
        let has_passed =
            |it: &Problem| matches!(it, Problem::Forked(_)) && self.owned(cx).is_some();
        self.task.problem().or(finding.map(|(problem, _)| problem).filter(|it| !has_passed(it)))
    }

    pub(super) fn read_again(&mut self) {
        self.is_outdated = true;
    }

    pub(super) fn poll(&mut self, progress: Progress, cx: &mut Context) {
        let wait_ms = match self.owned(cx) {
            _ if self.is_outdated || matches!(self.seen, Seen::Unread) => 0,
            _ if self.was_probed != progress.is_probed => 0,
            Some(cluster) if self.must_write(cluster, progress, cx) => 0,
            Some(_) if self.finding.is_none() && !progress.is_behind => cx.settings.check_ms,
            None if tiered::is_restoring(&cx.image) => cx.settings.settle_ms,
            _ => cx.settings.check_ms.min(cx.settings.settle_ms * RECHECK_TICKS),
        };
        if self.task.is_ready(cx) && cx.now.instant >= self.read_at.plus_ms(wait_ms) {
            (self.is_outdated, self.was_probed) = (false, progress.is_probed);
            self.task.wait(cx.get(keys::CLUSTER.to_owned()), Step::Read);
        }
    }

    fn must_write(&self, cluster: &ClusterObject, progress: Progress, cx: &Context) -> bool {
        // The second condition holds once the interval has been shortened.
        let is_due =
            cx.now.instant >= self.renewal || self.renewal > cx.after(cx.settings.renew_ms());
        let has_news = || {
            publishable(cluster, progress).is_some()
                || has_old_defaults(cluster, cx)
                || backups::has_news(cluster, cx)
        };
        progress.is_probed && cx.is_keeper() && (is_due || has_news())
    }

    pub(super) fn on_configured(
        &mut self,
        id: EffectId,
        result: &Result<(), String>,
        cx: &mut Context,
    ) {
        match (self.task.take(id), result) {
            (None, _) => {}
            (Some(Step::Mark(mark, mut cluster, mode)), Ok(())) => {
                cx.marks.retain(|own| *own >= cluster.mark);
                cx.marks.push(mark);
                (cluster.mark, self.next_mark) = (mark, cx.after(cx.settings.check_ms));
                self.put(cluster, mode, cx);
            }
            // Without controllers the brokers still upload, so the owner must not seem stopped.
            (Some(Step::Mark(_, cluster, mode)), Err(_)) => self.put(cluster, mode, cx),
            (_, Ok(())) => self.task.succeed(),
            (_, Err(why)) => self.fail(Problem::Metadata(why.clone()), cx),
        }
    }

    pub(super) fn on_stored(
        &mut self,
        id: EffectId,
        result: &StoreResult,
        progress: Progress,
        cx: &mut Context,
    ) {
        let Some(step) = self.task.take(id) else { return };
        match (step, result) {
            (Step::Read, Ok(Response::Object(bytes, version))) => {
                self.seen = ClusterObject::decode(bytes)
                    .map(Box::new)
                    .map_or_else(Seen::Unreadable, Seen::Object);
                self.on_read(PutMode::Update(version.clone()), progress, cx);
            }
            (Step::Read, Err(StoreError::TooLong(excess, version))) => {
                self.seen = Seen::Unreadable(Malformed::TooLong(*excess));
                self.on_read(PutMode::Update(version.clone()), progress, cx);
            }
            // The keeper may have created the object since this read began.
            (Step::Read, Err(StoreError::NotFound)) if self.is_outdated => {}
            (Step::Read, Err(StoreError::NotFound)) if cx.owner().is_empty() => {
                let id = cx.request(|id| Output::Store(id, Operation::Folders(String::new())));
                self.task.wait(id, Step::ListFolders);
            }
            (Step::ListFolders, Ok(_)) if self.is_outdated => {}
            // A claim would delete the snapshots of a cluster that has lost only this object.
            (Step::ListFolders, Ok(Response::Folders(names))) if is_foreign(names, cx) => {
                self.seen = Seen::Unreadable(Malformed::Invalid);
                self.on_read(PutMode::Create, progress, cx);
            }
            (Step::Read, Err(StoreError::NotFound)) | (Step::ListFolders, Ok(_)) => {
                self.seen = Seen::Missing;
                self.on_read(PutMode::Create, progress, cx);
            }
            (Step::ReadAdoption(mode), Ok(_) | Err(StoreError::TooLong(..))) => {
                self.adopt(mode, cx)
            }
            (Step::ReadAdoption(mode), Err(StoreError::NotFound)) => {
                self.advance(mode, progress, cx)
            }
            (Step::Write(cluster), Ok(_)) => {
                self.renewal = cx.after(cluster.renew_ms);
                self.seen = Seen::Object(cluster);
                self.diagnose(progress, cx);
                self.confirm_claim(cx);
            }
            _ => self.fail(Problem::of(result), cx),
        }
    }

    fn fail(&mut self, problem: Problem, cx: &Context) {
        self.is_outdated = true;
        self.task.fail(problem, cx);
    }

    fn on_read(&mut self, mode: PutMode, progress: Progress, cx: &mut Context) {
        self.read_at = cx.now.instant;
        self.diagnose(progress, cx);
        let may_adopt =
            cx.is_keeper() && !cx.owner().is_empty() && !tiered::is_restoring(&cx.image);
        match &self.finding {
            Some((
                Problem::Missing(key)
                | Problem::Damaged(key)
                | Problem::Forked(key)
                | Problem::Behind(key),
                _,
            )) if may_adopt => {
                self.task.wait(cx.get(key.clone()), Step::ReadAdoption(mode));
            }
            _ => self.advance(mode, progress, cx),
        }
    }

    fn diagnose(&mut self, progress: Progress, cx: &Context) {
        let key = keys::adoption(cx.owner());
        let problem = match &self.seen {
            Seen::Missing if cx.has_claimed() => Some(Problem::Missing(key)),
            Seen::Unread | Seen::Missing => Some(Problem::NoKeeper),
            Seen::Unreadable(newer @ Malformed::Newer(_)) => Some(Problem::Newer(*newer)),
            Seen::Unreadable(_) if cx.owner().is_empty() => {
                Some(Problem::Foreign("unreadable".to_owned()))
            }
            Seen::Unreadable(_) => Some(Problem::Damaged(key)),
            Seen::Object(cluster) if self.named(cx).is_none() => {
                Some(Problem::Foreign(cluster.cluster_id.clone()))
            }
            Seen::Object(_) if self.owned(cx).is_none() => Some(Problem::Forked(key)),
            Seen::Object(cluster) if cx.is_keeper() => {
                let is_behind = progress.is_behind || cluster.revision.offset > cx.image.version();
                is_behind.then_some(Problem::Behind(key))
            }
            Seen::Object(cluster) => (cluster.expires() < cx.now.wall).then_some(Problem::NoKeeper),
        };
        if problem.as_ref() != self.finding.as_ref().map(|(known, _)| known) {
            let ticks = match problem {
                Some(Problem::NoKeeper | Problem::Behind(_)) => GRACE_TICKS,
                Some(Problem::Forked(_)) => MARK_TICKS,
                _ => 0,
            };
            let from = cx.after(cx.settings.settle_ms * ticks);
            self.finding = problem.map(|problem| (problem, from));
        }
    }

    /// A new store takes three steps: the owner's name, the object, then [`CLAIMED`].
    fn advance(&mut self, mode: PutMode, progress: Progress, cx: &mut Context) {
        match self.owned(cx) {
            _ if !progress.is_probed || !cx.is_keeper() => self.task.succeed(),
            Some(cluster) if self.must_write(cluster, progress, cx) => {
                let mut next = cluster.clone();
                if let Some(snapshot) = publishable(cluster, progress) {
                    next.publish(snapshot, backups::keep_ms(cluster, cx));
                }
                self.write(next, mode, cx);
            }
            Some(_) => self.confirm_claim(cx),
            None if !self.is_new(cx) => self.task.succeed(),
            None if cx.owner().is_empty() => {
                self.configure(vec![(tiered::OWNER.into(), Some(format!("{:032x}", cx.seed)))], cx)
            }
            None => self.write(ClusterObject::default(), mode, cx),
        }
    }

    /// Also notes that the store has backups, for the leaders that are started without them.
    fn confirm_claim(&mut self, cx: &mut Context) {
        let has_backups = self.owned(cx).is_some_and(|cluster| backups::exist(cluster, cx));
        let wanted = [CLAIMED].into_iter().chain(has_backups.then_some(tiered::BACKED_UP));
        let missing = wanted.filter(|name| !cx.image.tiering_configs().contains_key(*name));
        let changes = Vec::from_iter(missing.map(|name| (name.into(), Some("true".into()))));
        if changes.is_empty() {
            self.task.succeed();
        } else {
            self.configure(changes, cx);
        }
    }

    fn configure(&mut self, changes: Vec<(String, Option<String>)>, cx: &mut Context) {
        let id = cx.request(|id| Output::Configure(id, changes));
        self.task.wait(id, Step::Configure);
    }

    /// The generation of a lost object is unknown. The clock's minutes are higher.
    fn adopt(&mut self, mode: PutMode, cx: &mut Context) {
        let cluster = self.named(cx).cloned().unwrap_or_default();
        let minutes = u32::try_from(cx.now.wall.0 / 60_000).unwrap_or(0);
        let generation = cluster.revision.generation.saturating_add(1).max(minutes);
        self.write(
            ClusterObject { revision: Revision { generation, offset: 0 }, ..cluster },
            mode,
            cx,
        );
    }

    fn write(&mut self, mut cluster: ClusterObject, mode: PutMode, cx: &mut Context) {
        let is_renewal = self.owned(cx) == Some(&cluster);
        cluster.owner = cx.owner().to_owned();
        cluster.cluster_id.clone_from(&cx.settings.cluster_id);
        cluster.writes = cluster.writes.wrapping_add(1);
        (cluster.renewed, cluster.renew_ms) = (cx.now.wall, cx.settings.renew_ms());
        cluster.revision.offset = cluster.revision.offset.max(cx.image.version());
        backups::update(&mut cluster, cx);
        if has_old_defaults(&cluster, cx) {
            cluster.defaults = cx.defaults();
        }
        // A failed write has left its mark unused. One for each retry would fill the metadata.
        let unused = cx.marks.last().copied().filter(|own| *own > cluster.mark);
        if unused.is_some() || (is_renewal && cx.now.instant < self.next_mark) {
            cluster.mark = unused.unwrap_or(cluster.mark);
            return self.put(Box::new(cluster), mode, cx);
        }
        let (mark, changes) = marks::next(cluster.mark, cx);
        let id = cx.request(|id| Output::Configure(id, changes));
        self.task.wait(id, Step::Mark(mark, Box::new(cluster), mode));
    }

    fn put(&mut self, cluster: Box<ClusterObject>, mode: PutMode, cx: &mut Context) {
        let id = cx.put(keys::CLUSTER.to_owned(), cluster.encode(), mode);
        self.task.wait(id, Step::Write(cluster));
    }
}

fn is_foreign(folders: &[String], cx: &Context) -> bool {
    let is_new = |id| cx.image.topic_by_id(id).is_none() && !cx.image.was_removed(id);
    folders.iter().any(|name| name == keys::SNAPSHOTS || TopicId::parse(name).is_some_and(is_new))
}

/// A lost cluster's defaults stay until the store has the topic configs that replace them.
fn has_old_defaults(cluster: &ClusterObject, cx: &Context) -> bool {
    let generation = cluster.snapshot.map(|saved| saved.revision.generation);
    !tiered::is_restoring(&cx.image)
        && (cx.settings.backup_interval_ms.is_none()
            || generation == Some(cluster.revision.generation))
        && cluster.defaults != cx.defaults()
}

fn publishable(cluster: &ClusterObject, progress: Progress) -> Option<SnapshotRef> {
    progress.uploaded.filter(|new| {
        new.revision.generation == cluster.revision.generation
            && new.revision >= cluster.dropped
            && cluster.snapshot.is_none_or(|old| old.revision < new.revision)
    })
}
