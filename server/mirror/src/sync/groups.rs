//! Has the offsets of groups and queues follow, one batch of each source broker at a time. Both
//! sides are read again in each round, and the source wholly before the first write.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::mem::discriminant;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use corelog_client::nonblocking::Broker;
use corelog_metadata::schedule;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::list_groups::ListedGroup;
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;
use tokio::sync::OnceCell;

use super::commits::{self, Commit, has_members, uncommitted};
use super::configs::BATCH;
use super::context::Context;
use super::coordinator::{Coordinator, Kind, Offsets, Wanted};
use super::copiers::limits;
use super::idle;
use super::marks::Marks;
use super::peer::{concurrently, lock};
use super::plan::baselines::Baselines;
use super::plan::offsets::{Key, Limits, Obstacle, Position, follow};
use super::plan::readings::{Bounds, Reading, Readings, held};
use super::plan::schedules;
use super::{bounds, deletions, members, queues, unlisted};
use crate::report::Problem;

/// The source's offsets, by group.
type Originals<'a> = BTreeMap<Str, Offsets<'a>>;

/// The batches that were read from one broker of the source.
type Batches<'a> = Vec<(Kind, Originals<'a>)>;

struct Groups<'a> {
    context: &'a Context<'a>,
    source_topics: Wanted<'a>,
    local_topics: Wanted<'a>,
    baselines: &'a Mutex<Baselines>,
    renews: bool,
    readings: Readings,
    /// Asked for at the first offset that differs.
    limits: OnceCell<Limits>,
    /// Asked for at the first offset that is not released.
    starts: OnceCell<Bounds>,
    has_held: AtomicBool,
}

/// What a round has done.
#[derive(Default)]
pub(super) struct Synced {
    /// The groups with offsets in mirrored topics.
    pub(super) count: usize,
    /// When the offsets were read that groups keep for now, if any do.
    pub(super) held_since: Option<Instant>,
}

/// `renews` commits all offsets.
pub(super) async fn sync(
    context: &Context<'_>,
    baselines: &Mutex<Baselines>,
    readings: &mut Readings,
    renews: bool,
) -> Synced {
    lock(baselines).next_round();
    if context.followed.is_empty() {
        return Synced::default();
    }
    if context.source_cluster.hides_groups {
        let why = "a partition of __consumer_offsets has no leader";
        context.report("groups", context.source.failure("list all groups", why));
    }
    let (mut source_topics, mut local_topics) = (Wanted::default(), Wanted::default());
    for &name in &context.followed {
        source_topics.add(name, context.source_cluster.topics[name].id);
        local_topics.add(name, Uuid(context.work.topics[name].id));
    }
    let mut groups = Groups {
        context,
        source_topics,
        local_topics,
        baselines,
        renews,
        readings: std::mem::take(readings),
        limits: OnceCell::new(),
        starts: OnceCell::new(),
        has_held: AtomicBool::new(false),
    };
    let began = Instant::now();
    let all = Box::pin(groups.read_all()).await;
    let (reading, count) = reading(context, &all);
    let synced = BTreeSet::from_iter(reading.keys().cloned());
    if groups.readings.read(&reading, began) && !context.promotes() {
        let held = Box::pin(bounds::hold(context, &mut groups.readings, (reading, began))).await;
        context.tolerate("groups", held);
    }
    let mut each = Vec::new();
    for batches in &all {
        each.push(groups.write_all(batches));
    }
    concurrently(each).await;
    context.tolerate("queues", Box::pin(idle::sync(context, &synced)).await);
    *readings = groups.readings;
    let has_held = groups.has_held.into_inner();
    if let Some(note) =
        readings.note(|topic| context.work.topics.contains_key(topic)).filter(|_| has_held)
    {
        context.report("groups", note);
    }
    Synced { count, held_since: readings.since().filter(|_| has_held) }
}

/// The offsets of all batches, and the number of groups that have any.
fn reading(context: &Context<'_>, all: &[Batches<'_>]) -> (Reading, usize) {
    let mut reading = Reading::new();
    for (group, offsets) in all.iter().flatten().flat_map(|(_, originals)| originals) {
        if !offsets.topics.is_empty() {
            let positions = offsets.positions.iter();
            let positions =
                positions.map(|(key, position)| (context.place(*key), position.clone()));
            reading.entry(group.to_string()).or_default().extend(positions);
        }
    }
    let count = reading.len();
    (reading, count)
}

impl<'a> Groups<'a> {
    fn marks(&self) -> Marks<'_, 'a> {
        Marks { context: self.context, topics: &self.local_topics, baselines: self.baselines }
    }

    async fn read_all(&self) -> Vec<Batches<'a>> {
        let (context, mut each) = (self.context, Vec::new());
        for broker in &context.source_cluster.brokers {
            each.push(self.of_broker(broker));
        }
        let (mut all, mut listed) = (concurrently(each).await, BTreeSet::new());
        for (kind, originals) in all.iter().flatten() {
            listed.extend(originals.keys().map(|group| (*kind, group.clone())));
        }
        for ((broker, kind), ids) in Box::pin(unlisted::find(self.marks(), &listed)).await {
            let (at, mut batches) =
                (Coordinator { peer: context.source, broker: &broker }, Vec::new());
            for some in ids.chunks(BATCH) {
                let read = self.read(at, kind, some, &[]).await;
                batches.push((kind, context.tolerate(&broker.address(), read).unwrap_or_default()));
            }
            all.push(batches);
        }
        all
    }

    /// The groups that the broker lists, and that have offsets in mirrored topics.
    async fn of_broker(&self, broker: &Broker) -> Batches<'a> {
        let (context, subject) = (self.context, broker.address());
        let at = Coordinator { peer: context.source, broker };
        let listed = context.tolerate(&subject, at.groups().await).unwrap_or_default();
        let (queues, groups): (Vec<_>, Vec<_>) =
            listed.into_iter().partition(|group| Kind::of(group) == Kind::Queue);
        let mut batches = Vec::new();
        for (kind, listed) in [(Kind::Group, groups), (Kind::Queue, queues)] {
            for some in listed.chunks(BATCH) {
                let ids = Vec::from_iter(some.iter().map(|group| group.group_id.clone()));
                let read = context.tolerate(&subject, self.read(at, kind, &ids, some).await);
                let mut originals = read.unwrap_or_default();
                originals.retain(|_, offsets| !offsets.topics.is_empty());
                if kind == Kind::Queue {
                    let unsealed = self.unsealed(&originals);
                    context.tolerate("queues", queues::configure(context, &unsealed).await);
                }
                batches.push((kind, originals));
            }
        }
        batches
    }

    async fn write_all(&self, batches: &Batches<'a>) {
        for (kind, originals) in batches {
            self.context.tolerate("groups", Box::pin(self.write(*kind, originals)).await);
        }
    }

    /// The queues that have no sealed topic. The configs of the others belong to this cluster.
    fn unsealed<'q>(&self, queues: &'q Originals<'a>) -> Vec<&'q str> {
        let is_sealed = |topic: &Str| self.context.work.sealed.contains_key(&**topic);
        let unsealed = queues.iter().filter(|(_, it)| !it.other_topics.iter().any(is_sealed));
        unsealed.map(|(name, _)| &**name).collect()
    }

    /// The offsets of `ids`. Only groups that are `listed` can have members.
    async fn read(
        &self,
        at: Coordinator<'_>,
        kind: Kind,
        ids: &[Str],
        listed: &[ListedGroup],
    ) -> Result<Originals<'a>, Problem> {
        let promotes = self.context.promotes();
        // Members first: one that leaves between the two requests commits as it leaves.
        let readings = members::readings(at, if promotes { listed } else { &[] }).await?;
        let mut originals = Originals::new();
        for (group, found) in at.offsets(kind, ids, &self.source_topics, promotes).await? {
            let found = found.map_err(|code| at.unread(&group, code));
            let Some(offsets) = self.context.tolerate(&group, found) else { continue };
            if let Some(reading) = readings.get(&group) {
                self.report_members(&group, reading, &offsets);
            }
            for (&key, &code) in &offsets.errors {
                match code {
                    ErrorCode::UnstableOffsetCommit => self.report(&group, key, Obstacle::Unstable),
                    _ => self.context.report_offsets(&group, key.0, at.unread(&group, code)),
                }
            }
            originals.insert(group, offsets);
        }
        Ok(originals)
    }

    fn report_members(&self, group: &str, reading: &members::Reading, offsets: &Offsets<'_>) {
        let presumed = offsets.topics.iter().copied().filter(|_| reading.is_partial);
        let mut topics = reading.topics.iter().map(String::as_str).chain(presumed);
        if let Some(topic) = topics.find(|topic| self.context.promoted.contains(*topic)) {
            self.report(group, (topic, 0), Obstacle::Active);
        }
    }

    fn report(&self, group: &str, key: Key<'_>, obstacle: Obstacle) {
        let is_fault = self.context.promotes_offsets(group, key.0);
        self.context.report(group, Problem { is_fault, ..obstacle.note(group, key) });
    }

    async fn write(&self, kind: Kind, originals: &Originals<'a>) -> Result<(), Problem> {
        let local = self.context.local;
        let coordinators = self.context.coordinators(originals.keys().cloned().collect()).await;
        let mut each = Vec::new();
        for (broker, groups) in &coordinators {
            each.push(self.write_at(Coordinator { peer: local, broker }, kind, groups, originals));
        }
        concurrently(each).await.into_iter().collect()
    }

    async fn write_at(
        &self,
        at: Coordinator<'_>,
        kind: Kind,
        groups: &[Str],
        originals: &Originals<'a>,
    ) -> Result<(), Problem> {
        let (context, marks) = (self.context, self.marks());
        let own = Vec::from_iter(groups.iter().map(|group| (group, &originals[group])));
        Box::pin(marks.load(&own)).await;
        let copies = at.offsets(kind, groups, &self.local_topics, false).await?;
        let read =
            Vec::from_iter(copies.iter().filter_map(|(id, it)| Some((id, it.as_ref().ok()?))));
        Box::pin(marks.load(&read)).await;
        let (mut each, mut gone) = (Vec::new(), Vec::new());
        for (group, copy) in &copies {
            match copy {
                Ok(copy) => {
                    let keys = deletions::gone(marks, kind, group, &originals[group], copy);
                    gone.extend((!keys.is_empty()).then_some((group, keys)));
                    let ahead = self.ahead(group, &originals[group], copy);
                    each.push(self.write_group(at, kind, group, &originals[group], copy, ahead));
                }
                Err(code) => context.report(group, at.unread(group, *code)),
            }
        }
        Box::pin(marks.save(&own, false)).await;
        let written = concurrently(each).await;
        Box::pin(marks.save(&own, self.renews)).await;
        if !gone.is_empty() {
            Box::pin(deletions::delete(marks, at, kind, gone)).await?;
        }
        written.into_iter().collect()
    }

    /// The partitions in which the group has read on in this cluster.
    fn ahead(&self, group: &str, original: &Offsets<'a>, copy: &Offsets<'a>) -> BTreeSet<Key<'a>> {
        let mut baselines = lock(self.baselines);
        let (baseline, mut ahead) = (baselines.of(group), BTreeSet::new());
        for (&key, source) in &original.positions {
            if copy.errors.contains_key(&key) {
                continue;
            }
            let local = copy.positions.get(&key).map_or(-1, |it| it.offset);
            let has_epoch = copy.with_epoch.contains(&key);
            let stays = baseline.keeps(self.context.place(key), source.offset, local, has_epoch);
            // No scheduler runs for a mirrored topic.
            if stays && group != schedule::GROUP {
                ahead.insert(key);
            }
        }
        ahead
    }

    /// Whether the local offset was read, and the mark that announces its change is saved.
    fn may_change(&self, group: &str, key: Key<'a>, copy: &Offsets<'a>) -> bool {
        !copy.errors.contains_key(&key)
            && lock(self.baselines).of(group).is_saved(self.context.place(key))
    }

    /// The source's offset, or an earlier one while the group's output may be missing here. A
    /// promotion has seen the source stand still, and the mirror goes on for other topics.
    async fn due(
        &self,
        group: &str,
        key: Key<'a>,
        source: &Position,
        local: Option<&Position>,
    ) -> Option<Position> {
        if group == schedule::GROUP {
            return self.progress(key, source, local);
        }
        let released = self.readings.released(group, self.context.place(key));
        if [released, local].contains(&Some(source)) || self.context.promoted.contains(key.0) {
            return Some(source.clone());
        }
        let starts = self.starts.get_or_init(|| Box::pin(bounds::starts(self.context))).await;
        let start = starts.get(&(key.0.to_owned(), key.1)).copied().flatten();
        let due = held(source, released, local, start);
        self.has_held.fetch_or(due.as_ref() != Some(source), Ordering::Relaxed);
        due
    }

    /// The same for a scheduler. Its progress stands still once the target's copy does, since what
    /// the source sends from then on does not get here.
    fn progress(
        &self,
        key: Key<'a>,
        source: &Position,
        local: Option<&Position>,
    ) -> Option<Position> {
        let Context { work, followed, .. } = self.context;
        let has_stopped = |target: &str| {
            work.sealed.contains_key(target)
                || work.topics.contains_key(target) && !followed.contains(target)
        };
        if self.context.target(key.0).is_some_and(has_stopped) {
            return local.cloned();
        }
        if self.context.promotes_schedule(key.0) {
            return Some(source.clone());
        }
        let released = self.readings.released(schedule::GROUP, self.context.place(key));
        let due = schedules::held(source, released, local);
        self.has_held.fetch_or(due != Some(source), Ordering::Relaxed);
        due.cloned()
    }

    async fn write_group(
        &self,
        at: Coordinator<'_>,
        kind: Kind,
        group: &Str,
        original: &Offsets<'a>,
        copy: &Offsets<'a>,
        ahead: BTreeSet<Key<'a>>,
    ) -> Result<(), Problem> {
        // A queue's offsets never expire.
        let (context, renews) = (self.context, self.renews && kind == Kind::Group);
        if !renews && original.positions == copy.positions {
            return Ok(());
        }
        let limits = self.limits.get_or_init(|| Box::pin(limits(context))).await;
        let (mut commits, mut obstacles) = (Vec::new(), Vec::new());
        for (&key, source) in &original.positions {
            if ahead.contains(&key) {
                obstacles.push((key, Obstacle::Ahead, false));
                continue;
            }
            let may_change = self.may_change(group, key, copy);
            let limit = if may_change { limits.get(key) } else { Err(Obstacle::Unverified) };
            // A renewal erases the leader epoch, which may still have to stand in for the mark.
            let renews = renews && lock(self.baselines).of(group).is_loaded(context.place(key));
            let local = copy.positions.get(&key);
            let Some(due) = self.due(group, key, source, local).await else { continue };
            let limit =
                if **group == *schedule::GROUP { schedules::limit(&due, limit) } else { limit };
            let (wanted, obstacle) = follow(&due, local, limit, renews);
            let topic_id = Uuid(context.work.topics[key.0].id);
            commits.extend(wanted.map(|position| Commit { key, topic_id, position }));
            obstacles.extend(obstacle.map(|obstacle| (key, obstacle, true)));
        }
        let refused = commits::send(at, kind, group, &commits, &self.local_topics).await?;
        for Commit { key, position, .. } in commits {
            if position == original.positions[&key]
                && refused.get(&key).copied().is_none_or(has_members)
            {
                lock(self.baselines).of(group).settle(context.place(key), position.offset);
            }
        }
        for (key, code) in refused {
            if has_members(code) {
                // A group that has moved here before the promotion is ahead, and loses nothing.
                let offset = |side: &Offsets<'a>| side.positions.get(&key).map(|it| it.offset);
                obstacles.push((key, Obstacle::Skipped, offset(copy) < offset(original)));
            } else {
                context.report_offsets(group, key.0, uncommitted(at, group, code));
            }
        }
        let mut reported = HashSet::new();
        for (key, obstacle, matters) in obstacles {
            let is_fault = matters && context.promotes_offsets(group, key.0);
            if reported.insert((discriminant(&obstacle), is_fault)) {
                context.report(group, Problem { is_fault, ..obstacle.note(group, key) });
            }
        }
        Ok(())
    }
}
