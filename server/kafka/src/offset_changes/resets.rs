//! Finds the resets among the commits from outside a group.
//!
//! An admin's reset and the commit of a consumer with `assign()` are the same request. But a
//! consumer commits again and again, moves forward, and usually knows the leader epoch of what it
//! has read. `docs/changes.md` states the rules.

use std::hash::Hash;
use std::ops::Range;
use std::sync::{Arc, LazyLock};

use corelog_core::group::redrive;
use corelog_core::group::request::{CommitOffset, CommitRequest, GroupError};
use corelog_core::id::Instant;
use corelog_core::metadata::changes::Action;

use super::OldOffsets;
use crate::broker::AT_ONCE;
use crate::call::Call;
use crate::change_batch::ChangeBatch;
use crate::mirrored::is_copier;
use crate::streaks::{Progress, Streaks};

/// The client ids of Corelog's commands, at a terminal and in the console. They consume without
/// a group.
const COMMANDS: [&str; 2] = ["corelog-cli", "corelog-console"];

/// The start of the default client id of Java's admin client, and so of Kafka's tools. librdkafka's
/// admin client has the same default as its consumer.
const JAVA_ADMIN: &str = "adminclient-";

/// Of a client's streak of moves in one direction, so many are listed. This bounds a consumer that
/// reconnects for each commit, or reads the same records in a loop.
const LISTED_SKIPS: u32 = 10;
const LISTED_RESETS: u32 = 100;

/// The same for all client ids of a host together. Java numbers those of a process's consumers.
const LISTED_OF_HOST: u32 = 200;

/// Of a connection's streak of commits, so many are compared with the old offsets.
const COMPARED: u32 = LISTED_SKIPS;

static COMMITS: LazyLock<Streaks> = LazyLock::new(|| Streaks::new(120_000));
static MOVES: LazyLock<Streaks> = LazyLock::new(|| Streaks::new(3_600_000));

/// What its client id says about the sender of a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Sender {
    Command,
    /// It is no consumer, but may be a program that copies offsets all day.
    Admin,
    Unknown,
}

impl Sender {
    fn of(client_id: &str) -> Sender {
        if COMMANDS.contains(&client_id) {
            Sender::Command
        } else if client_id.starts_with(JAVA_ADMIN) {
            Sender::Admin
        } else {
            Sender::Unknown
        }
    }
}

/// What a commit does to one partition.
#[derive(Clone, Copy, Debug)]
struct Move {
    partition: i32,
    old: Option<i64>,
    new: i64,
    has_epoch: bool,
}

/// What a commit does to one topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Direction {
    /// Some offset goes back.
    Rewind,
    /// Forward, or to a first offset, and without a sign that the records were read.
    Skip,
    /// Forward, behind records that the client has read.
    Read,
}

/// `None` if no offset changes.
fn direction(moves: &[Move]) -> Option<Direction> {
    let mut changed = moves.iter().filter(|one| one.old != Some(one.new)).peekable();
    changed.peek()?;
    Some(if changed.any(|one| one.old.is_some_and(|old| one.new < old)) {
        Direction::Rewind
    } else if moves.iter().any(|one| one.has_epoch) {
        Direction::Read
    } else {
        Direction::Skip
    })
}

/// Consecutive offsets of one topic that may be a reset.
struct Candidate {
    topic: Arc<str>,
    /// Their indexes among all offsets of the commit.
    places: Range<usize>,
    moves: Vec<Move>,
}

/// The parts of a commit that may be resets, with their old offsets.
#[derive(Default)]
pub(crate) struct Resets(Vec<Candidate>);

impl Resets {
    /// To be called before the commit. A member's commit costs one comparison, and a consumer's
    /// with `assign()` one access to a table for each topic.
    pub(crate) async fn find(call: &Call, commit: &CommitRequest, all: &[CommitOffset]) -> Resets {
        let (group, sender) = (commit.group.as_str(), Sender::of(&call.client_id));
        let is_member = commit.generation.0 >= 0 || commit.instance.is_some();
        let is_bookmark = sender == Sender::Command && group.ends_with(redrive::SUFFIX);
        let is_own = || is_copier(call) || call.is_restore() || call.is_scheduler();
        if is_member || is_bookmark || is_own() {
            return Resets::default();
        }
        let (mut found, mut end, mut kept) = (Vec::new(), 0, 0);
        let same_topic = |a: &CommitOffset, b: &CommitOffset| a.topic_id == b.topic_id;
        for offsets in all.chunks(AT_ONCE).flat_map(|some| some.chunk_by(same_topic)) {
            call.broker.shard.yield_if_needed().await;
            end += offsets.len();
            let key = (call.client.peer, group, &offsets[0].topic, offsets[0].partition);
            let now = call.broker.shard.instant();
            if kept < OldOffsets::MOST
                && (sender != Sender::Unknown
                    || COMMITS.add(key, progress(offsets), now) <= COMPARED)
            {
                kept += offsets.len();
                let (topic, moves) = (offsets[0].topic.clone(), moves(call, group, offsets).await);
                found.push(Candidate { topic, places: end - offsets.len()..end, moves });
            }
        }
        if !found.is_empty() {
            call.begin_change();
        }
        Resets(found)
    }

    /// Records the resets. `results` has one for each offset of the commit.
    pub(crate) async fn record(self, call: &Call, group: &str, results: &[Result<(), GroupError>]) {
        if self.0.is_empty() {
            return;
        }
        let (mut batch, principal) = (ChangeBatch::new(call), call.client.principal());
        let client = ((principal.as_str(), call.client.peer.ip()), &*call.client_id);
        for Candidate { topic, places, moves } in self.0 {
            call.broker.shard.yield_if_needed().await;
            let done = moves.into_iter().zip(&results[places]).filter(|(_, it)| it.is_ok());
            let moves = Vec::from_iter(done.map(|(one, _)| one));
            let now = call.broker.shard.instant();
            if direction(&moves)
                .is_some_and(|it| is_listed(&MOVES, client, (group, &topic), it, now))
            {
                let field =
                    |one: &Move| super::field(&topic, one.partition, one.old, Some(one.new));
                let fields = moves.iter().filter(|one| one.old != Some(one.new)).map(field);
                super::push(
                    &mut batch,
                    Action::Altered,
                    ("group", group),
                    &topic,
                    fields.collect(),
                );
            }
        }
        batch.record(call).await;
    }
}

/// Commits of the same partitions compare by the sum of their offsets.
fn progress(offsets: &[CommitOffset]) -> Progress {
    let mix = |scale: u64, one: &CommitOffset| {
        scale.wrapping_mul(31).wrapping_add(u64::from(one.partition.cast_unsigned()) + 1)
    };
    let position = offsets.iter().map(|one| i128::from(one.offset.0)).sum();
    Progress { scale: offsets.iter().fold(0, mix), position }
}

async fn moves(call: &Call, group: &str, offsets: &[CommitOffset]) -> Vec<Move> {
    let topic = &offsets[0].topic;
    let partitions = [(topic.clone(), offsets.iter().map(|one| one.partition).collect())];
    let old = OldOffsets::committed(&call.broker, group, &partitions).await;
    let of = |one: &CommitOffset| Move {
        partition: one.partition,
        old: old.get(topic, one.partition),
        new: one.offset.0,
        has_epoch: one.epoch.is_some(),
    };
    offsets.iter().map(of).collect()
}

/// Counts a move of a group in a topic by a client id of a host. Returns whether it is listed.
fn is_listed(
    streaks: &Streaks,
    (host, client_id): (impl Hash, &str),
    offsets: (&str, &str),
    direction: Direction,
    now: Instant,
) -> bool {
    let sender = Sender::of(client_id);
    let most = match (sender, direction) {
        (Sender::Command, _) => return true,
        (Sender::Admin, _) | (Sender::Unknown, Direction::Rewind) => LISTED_RESETS,
        (Sender::Unknown, Direction::Skip) => LISTED_SKIPS,
        (Sender::Unknown, Direction::Read) => return false,
    };
    let count = |id: Option<&str>| {
        streaks.add((&host, sender, id, offsets, direction), Progress::default(), now)
    };
    count(Some(client_id)) <= most && count(None) <= LISTED_OF_HOST
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rewind_counts_even_with_an_epoch() {
        use Direction::{Read, Rewind, Skip};
        for (moves, expected) in [
            (&[][..], None),
            (&[(Some(5), 5, false)], None),
            (&[(Some(5), 5, true)], None),
            (&[(None, 0, false)], Some(Skip)),
            (&[(None, 9, true)], Some(Read)),
            (&[(Some(5), 9, false)], Some(Skip)),
            (&[(Some(5), 9, true), (None, 0, false)], Some(Read)),
            (&[(Some(5), 4, true)], Some(Rewind)),
            (&[(Some(5), 9, true), (Some(1), 0, false)], Some(Rewind)),
        ] {
            let of = |&(old, new, has_epoch)| Move { partition: 0, old, new, has_epoch };
            assert_eq!(direction(&Vec::from_iter(moves.iter().map(of))), expected, "{moves:?}");
        }
    }

    #[test]
    fn tools_are_listed_and_no_consumer_floods() {
        use Direction::{Read, Rewind, Skip};
        let (streaks, now) = (Streaks::new(3_600_000), Instant(0));
        let is_kept =
            |id: &str, direction| is_listed(&streaks, ("host", id), ("g", "t"), direction, now);
        // All share a host, so the floods of earlier rows must not hide the later ones.
        for (id, direction, listed) in [
            ("rdkafka", Read, 0),
            ("rdkafka", Skip, 10),
            ("other", Skip, 10),
            ("rdkafka", Rewind, 100),
            ("consumer-g-#", Read, 0),
            ("consumer-g-#", Skip, 180),
            ("adminclient-1", Read, 100),
            ("adminclient-1", Skip, 100),
            ("adminclient-#", Rewind, 200),
            ("corelog-cli", Skip, 300),
            ("corelog-console", Read, 300),
        ] {
            let ids = (0..300).map(|nth| id.replace('#', &nth.to_string()));
            let kept = ids.filter(|id| is_kept(id, direction)).count();
            assert_eq!(kept, listed, "{id} {direction:?}");
        }
    }
}
