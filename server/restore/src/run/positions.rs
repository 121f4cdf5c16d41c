//! Gives groups and queues of a running cluster their positions of an earlier time.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use corelog_base::id::{Offset, PartitionIndex, Timestamp, TopicId, TopicPartition};
use corelog_coordinator::group::name::partition_of;
use corelog_metadata::metadata::name::{CONSUMER_OFFSETS, SHARE_GROUP_STATE};
use corelog_metadata::metadata::{Image, Topic};
use corelog_metadata::schedule;
use corelog_metadata::tiered::restores::{Restore, is_unfinished};

use super::archive::{self, Archive};
use super::catalog;
use super::context::{Context, all};
use super::coordinators::{Coordinators, Listed, ranges};
use super::timeline::Reader;
use crate::error::{Error, Result};
use crate::order::{GroupOrder, Order};
use crate::plan::positions::{
    Position, Present, Replay, Undo, Wanted, add_older, select, select_deleted, topic_of,
};
use crate::plan::schedules::last_alive;
use crate::plan::some;
use crate::plan::timeline::Piece;
use crate::undo::{GroupRestored, PositionReport};

/// The limit of the positions that one restore holds.
const POSITIONS_BYTES: usize = 64 << 20;

/// The positions of each group in one topic.
pub(super) struct Found(BTreeMap<Arc<str>, Vec<Position>>);

/// What is looked for in the coordinators' logs.
struct Search<'a> {
    cx: &'a Context,
    wanted: Wanted<'a>,
    time: Option<Timestamp>,
    /// Older copies are read too, until one shows a deletion of positions.
    goes_back: bool,
    /// Only the positions that go to one of these count.
    places: Option<&'a Places<'a>>,
    bytes: Cell<usize>,
}

impl<'a> Search<'a> {
    fn new(cx: &'a Context, wanted: Wanted<'a>, time: Option<Timestamp>, goes_back: bool) -> Self {
        Search { cx, wanted, time, goes_back, places: None, bytes: Cell::new(0) }
    }

    /// Reads one of the two topics. A group's offsets are in one partition, its queues in any.
    async fn topic(&self, name: &'a str) -> Result<Vec<Position>> {
        let known = catalog::named(self.cx, name).await?;
        let latest = known.iter().rev().find_map(|one| Some((one.id, one.at(self.time)?)));
        let Some((topic, saved)) = latest else { return Ok(Vec::new()) };
        let own = self.wanted.group.filter(|_| name == CONSUMER_OFFSETS);
        let own = own.map(|group| partition_of(group, saved.partitions));
        let indexes = (0..saved.partitions).filter(|index| own.is_none_or(|own| own == *index));
        let partitions =
            indexes.map(|index| TopicPartition { topic, index: PartitionIndex(index) });
        let found = all(partitions.map(|partition| self.partition(name, partition))).await?;
        Ok(found.into_iter().flatten().collect())
    }

    async fn partition(&self, name: &'a str, partition: TopicPartition) -> Result<Vec<Position>> {
        let mut archive = Archive::open(self.cx, name, partition).await?;
        let mut replay = Replay::new(self.wanted, name == SHARE_GROUP_STATE);
        let reader = Reader::new(&archive, self.time, |piece| self.take(&mut replay, piece));
        reader.read(&mut archive, self.time).await?;
        let mut found = self.positions(replay);
        let goes_back = self.goes_back && found.iter().all(|one| one.removal.is_none());
        let mut older = if goes_back { archive.copies().await? } else { Vec::new() };
        older.pop();
        while let Some(time) = older.pop() {
            let log = archive.copy(time).await?;
            let mut replay = Replay::new(self.wanted, name == SHARE_GROUP_STATE);
            Reader::new(&archive, None, |piece| self.take(&mut replay, piece)).copy(&log).await?;
            let bytes = replay.bytes();
            if add_older(&mut found, self.positions(replay)) {
                break;
            }
            self.bytes.set(self.bytes.get() - bytes);
        }
        Ok(found)
    }

    fn positions(&self, replay: Replay<'_>) -> Vec<Position> {
        let mut all = replay.positions();
        all.retain(|one| self.places.is_none_or(|places| places.of(one).is_some()));
        all
    }

    fn take(&self, replay: &mut Replay<'_>, piece: Piece<'_>) -> Result<(), String> {
        let others = self.bytes.get() - replay.bytes();
        let result = replay.take(piece);
        self.bytes.set(others + replay.bytes());
        if self.bytes.get() > POSITIONS_BYTES {
            return Err(format!(
                "the positions take more than {} MiB; restore one group and topic at a time, with \
                 `corelog group restore NAME --topic TOPIC`",
                POSITIONS_BYTES >> 20
            ));
        }
        result
    }
}

/// Reads the positions in a topic: those of a time, or else its last ones. `saved` is the time of
/// its last upload. Changes nothing.
pub(super) async fn of_topic(
    cx: &Context,
    source: TopicId,
    name: &str,
    as_of: Option<Timestamp>,
    saved: Timestamp,
) -> Result<Found> {
    cx.step("reading the groups", 0);
    let known = catalog::named(cx, name).await?;
    let deleted = known.iter().find(|one| one.id == source).and_then(|one| one.deleted);
    let wanted = Wanted { group: None, topic: Some((name, source)) };
    let search = Search::new(cx, wanted, as_of.or(deleted), false);
    let mut found = search.topic(CONSUMER_OFFSETS).await?;
    found.retain(|one| *one.group != *schedule::GROUP);
    found.extend(search.topic(SHARE_GROUP_STATE).await?);
    Ok(Found(match deleted.filter(|_| as_of.is_none()) {
        Some(noticed) => select_deleted(found, (saved, noticed), &mut cx.report.borrow_mut()),
        None => select(found, Undo::Nothing),
    }))
}

/// Reads the progress that a holding topic had `margin_ms` before the state that is restored. A
/// removed progress counts too, since an old one only repeats records. Changes nothing.
pub(super) async fn progress(
    cx: &Context,
    origin: &Restore,
    margin_ms: u64,
) -> Result<Vec<Position>> {
    cx.step("reading the scheduler's progress", 0);
    let known = catalog::named(cx, &origin.source_name).await?;
    let Some(known) = known.iter().find(|one| one.id == origin.source) else {
        return Ok(Vec::new());
    };
    let topic = Some((origin.source_name.as_str(), origin.source));
    let wanted = Wanted { group: Some(schedule::GROUP), topic };
    let time = origin.time.or(known.deleted).unwrap_or(origin.planned);
    let mut found = Search::new(cx, wanted, Some(time), false).topic(CONSUMER_OFFSETS).await?;
    let is_early = |time: Timestamp| known.created.is_some_and(|created| time < created);
    if margin_ms > 0 {
        let time = Timestamp(last_alive(&found, time).0.saturating_sub_unsigned(margin_ms));
        if is_early(time) {
            return Ok(Vec::new());
        }
        found = Search::new(cx, wanted, Some(time), false).topic(CONSUMER_OFFSETS).await?;
    }
    // A commit without an id may be for an earlier topic of this name.
    found.retain(|one| one.topic_id.is_some() || !is_early(one.time));
    Ok(found)
}

/// Gives a restored holding topic its progress. `ranges` has its partitions' offsets.
pub(super) async fn give_progress(
    cx: &Context,
    mut progress: Vec<Position>,
    topic: &Topic,
    ranges: &[Range<Offset>],
) -> Result<()> {
    progress.retain_mut(|one| {
        let range = usize::try_from(one.partition).ok().and_then(|index| ranges.get(index));
        range.inspect(|range| one.fit_progress(range)).is_some()
    });
    Coordinators::new(cx).set(topic, progress, &BTreeMap::new()).await
}

/// Gives the groups their positions in the restored topic, which a dry run lacks. `ranges` has its
/// partitions' offsets. Returns the groups, and reports those that it leaves out. May be repeated.
pub(super) async fn give(
    cx: &Context,
    Found(groups): Found,
    topic: Option<&Topic>,
    ranges: &[Range<Offset>],
) -> Result<Vec<String>> {
    cx.step("restoring the groups", groups.values().map(|own| own.len() as u64).sum());
    let coordinators = &Coordinators::new(cx);
    let listed = &coordinators.list().await?;
    let one = async |(group, mut own): (Arc<str>, Vec<Position>)| -> Result<_> {
        let range = |one: &Position| ranges.get(usize::try_from(one.partition).ok()?);
        own.retain(|one| range(one).is_some());
        let mut is_moved = false;
        for one in &mut own {
            let saved = one.state.offset();
            one.state.move_into(range(one).expect("the others are dropped"));
            is_moved |= one.state.offset() != saved;
        }
        let Some(first) = own.first() else { return Ok(None) };
        let mut result = check_free(&group, first, listed.get(&*group));
        if let Some(topic) = topic.filter(|_| result.is_ok() && !cx.order.dry_run) {
            // No group has had a position in the new topic.
            result = coordinators.set(topic, own, &BTreeMap::new()).await;
        }
        if let Err(Error::Final(why) | Error::Refused(why) | Error::Transient(why)) = &result {
            let name = topic.map_or("TOPIC", |topic| &*topic.name);
            cx.report.borrow_mut().lost.insert(format!(
                "the positions of a group: {why}; then run `corelog group restore {group} --topic \
                 {name} --as-of TIME`"
            ));
        }
        Ok(result.ok().map(|()| (group.to_string(), is_moved)))
    };
    let done = Vec::from_iter(all(groups.into_iter().map(&one)).await?.into_iter().flatten());
    let moved = Vec::from_iter(done.iter().filter(|it| it.1).map(|it| &it.0));
    if !moved.is_empty() {
        let note = format!("positions are moved into the restored range: {}", some(&moved));
        cx.report.borrow_mut().changed.insert(note);
    }
    Ok(done.into_iter().map(|it| it.0).collect())
}

fn check_free(group: &str, position: &Position, listed: Option<&Listed>) -> Result<()> {
    let why = match listed {
        Some(now) if now.is_queue != position.state.is_queue() => {
            "is now a group of another type; delete that with `corelog group delete`"
        }
        Some(now) if now.has_members => "has members; stop them",
        _ => return Ok(()),
    };
    Err(Error::Final(format!("`{group}` {why}")))
}

/// `corelog group restore`.
pub(super) async fn restore(cx: &Context, order: &GroupOrder) -> Result<GroupRestored> {
    let Order { dry_run, as_of_ms, .. } = cx.order;
    let (group, time) = (&*order.name, as_of_ms.map(Timestamp));
    if group == schedule::GROUP {
        let why = "that group belongs to the schedulers; to send records again, restore their \
                   holding topic with `corelog topic restore --as-of TIME --as NEW`";
        return Err(Error::Final(why.to_owned()));
    }
    archive::check_backups(cx, time).await?;
    let image = cx.image().await?;
    let places = Places::new(&image, order.topic.as_deref());
    let own = read(cx, group, time, order.topic.is_some().then_some(&places)).await?;
    let undo = if time.is_some() { Undo::Nothing } else { Undo::LastDeletion };
    let own = select(own, undo).remove(group).ok_or_else(|| nothing_saved(order, time))?;
    let (coordinators, is_queue) = (Coordinators::new(cx), own[0].state.is_queue());
    check_free(group, &own[0], coordinators.list().await?.get(group))?;
    let mut report = GroupRestored {
        dry_run,
        as_of_ms,
        group: group.to_owned(),
        is_queue,
        ..Default::default()
    };
    let mut placed = BTreeMap::<&str, Vec<Position>>::new();
    for one in own {
        match places.of(&one) {
            Some(name) => placed.entry(name).or_default().push(one),
            None => _ = report.lost.insert(gone(&one)),
        }
    }
    let old = coordinators.positions(group, is_queue).await?;
    let (mut present, mut changes) = (old.clone(), Vec::new());
    for (name, mut own) in placed {
        let topic = image.topic(name).expect("the image has it");
        own.retain(|one| time.is_some() || !present.contains_key(&(topic.id, one.partition)));
        if !own.is_empty() {
            fit(cx, topic, &mut own, &mut present, &mut report).await?;
            changes.push((topic, own));
        }
    }
    if report.partitions.is_empty() {
        return Err(nothing_to_do(group, &report.lost));
    }
    if !present.is_empty() {
        report.changed.insert(format!("other positions stay as they are: {}", present.len()));
    }
    cx.step("restoring the group", report.partitions.len() as u64);
    for (topic, own) in changes.into_iter().filter(|_| !dry_run) {
        coordinators.set(topic, own, &old).await?;
    }
    report.lost.extend(cx.report.take().lost);
    Ok(report)
}

/// The topics that positions may go to.
struct Places<'a> {
    image: &'a Image,
    restored: Vec<Present<'a>>,
    only: Option<&'a str>,
}

impl<'a> Places<'a> {
    fn new(image: &'a Image, only: Option<&'a str>) -> Places<'a> {
        // Positions in a half-loaded copy would be lowered to its present ends.
        let complete = image.topics().filter(|topic| !is_unfinished(&topic.configs));
        let restored = complete.filter_map(|topic| {
            let source = Some(Restore::of(image, topic.id)?.source);
            Some(Present { name: &topic.name, id: topic.id, source })
        });
        Places { image, restored: restored.collect(), only }
    }

    fn of(&self, one: &Position) -> Option<&'a str> {
        let own = match one.topic_id {
            Some(id) => self.image.topic_by_id(id),
            None => self.image.topic(one.topic.as_deref()?),
        };
        let own = own.map(|topic| Present { name: &topic.name, id: topic.id, source: None });
        let all = own.into_iter().chain(self.restored.iter().copied());
        let all = all.filter(|topic| self.only.is_none_or(|name| name == topic.name));
        topic_of(one, &Vec::from_iter(all)).map(|topic| topic.name)
    }
}

/// All positions of a group, also removed ones.
async fn read(
    cx: &Context,
    group: &str,
    time: Option<Timestamp>,
    places: Option<&Places<'_>>,
) -> Result<Vec<Position>> {
    cx.step("reading the positions", 0);
    let mut search =
        Search::new(cx, Wanted { group: Some(group), topic: None }, time, time.is_none());
    search.places = places;
    let mut found = search.topic(CONSUMER_OFFSETS).await?;
    // Only a queue is worth the whole history of the queues.
    search.goes_back &= found.is_empty();
    if found.iter().all(|one| one.removal.is_some()) {
        found.extend(search.topic(SHARE_GROUP_STATE).await?);
    }
    Ok(found)
}

/// Moves positions into the present ranges of their logs, and takes them out of `present`.
async fn fit(
    cx: &Context,
    topic: &Topic,
    own: &mut Vec<Position>,
    present: &mut BTreeMap<(TopicId, i32), i64>,
    report: &mut GroupRestored,
) -> Result<()> {
    own.retain(|one| (0..topic.partitions.cast_signed()).contains(&one.partition));
    // A topic and its restored copy may both have had positions.
    own.sort_by_key(|one| (one.partition, std::cmp::Reverse(one.time)));
    own.dedup_by_key(|one| one.partition);
    let indexes = Vec::from_iter(own.iter().map(|one| one.partition));
    for (one, range) in own.iter_mut().zip(ranges(cx, &topic.name, &indexes).await?) {
        let saved = one.state.offset().0;
        one.state.move_into(&range);
        report.add(PositionReport {
            topic: topic.name.to_string(),
            partition: one.partition,
            before: present.remove(&(topic.id, one.partition)),
            saved,
            after: one.state.offset().0,
            time_ms: one.time.0,
        });
    }
    Ok(())
}

fn gone(one: &Position) -> String {
    let id = || format!("with the id {}", one.topic_id.unwrap_or_default());
    format!(
        "the positions in the deleted topic {}; restore that topic first, or name its copy with \
         --topic",
        one.topic.as_deref().map_or_else(id, str::to_owned)
    )
}

fn nothing_saved(GroupOrder { name, topic }: &GroupOrder, time: Option<Timestamp>) -> Error {
    let within = topic.as_ref().map(|it| format!(" in the records of {it}")).unwrap_or_default();
    Error::Final(match time {
        Some(_) => format!("`{name}` had no position{within} at that time; give another"),
        None => format!("the history has no position of `{name}`{within}; check the name"),
    })
}

fn nothing_to_do(group: &str, lost: &BTreeSet<String>) -> Error {
    Error::Final(match lost.first() {
        Some(loss) => format!("`{group}` cannot get {loss}"),
        None => format!("`{group}` has lost no position; to undo a reset, pass --as-of TIME"),
    })
}
