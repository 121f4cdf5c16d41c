//! A broker's directories as a report shows them, and the moves that would even them out.
//!
//! Directories on one file system share their space, so bytes are compared between file systems.
//! Load and replicas are compared between directories, which have their own shards.

use std::cmp::Reverse;

use crate::autopilot::report::{Disk, Report};
use crate::autopilot::space;
use crate::id::TopicPartition;
use crate::metadata::record::DirectoryId;

/// The percentage of a file system beyond which it gets no replica.
pub(super) const CROWDED_PERCENT: u64 = space::LIMIT;

/// The percentage beyond which it is relieved at once.
pub(super) const FILLING_PERCENT: u64 = space::FILLING;

/// A smaller difference of load for each shard does not matter: a twentieth of a core.
const LOAD_FLOOR: u64 = 50_000_000;

/// Nor does one of so many replicas.
const COUNT_FLOOR: u64 = 4;

/// A copy costs about one weight for each byte. The load that moves must repay that in so many
/// seconds.
const REPAY_SECONDS: u64 = 3_600;

/// No larger replica is copied for the sake of counts alone.
const COUNT_BYTES: u64 = 64 << 20;

/// Replicas that one plan looks at: about a millisecond's worth.
const LOOKS: usize = 200_000;

/// Directories that one move is sought from, and to.
const EXTREMES: usize = 12;

/// Why a replica moves to another directory, in the order of priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Goal {
    /// Its file system is filling up.
    Space,
    /// Its directory is cordoned.
    Cordon,
    /// Its file system has more than its share of the bytes, by its room.
    Bytes,
    /// Its directory has more than its share of the load, by its shards.
    Load,
    /// Its directory has more replicas than others.
    Count,
}

/// The thousandths of its share above which a directory has too much, and below which too little.
#[derive(Clone, Copy, Debug)]
struct Band {
    high: u64,
    low: u64,
    /// Divides the difference that does not matter.
    sharpness: u64,
}

impl Goal {
    pub(super) const ALL: [Goal; 5] =
        [Goal::Space, Goal::Cordon, Goal::Bytes, Goal::Load, Goal::Count];

    /// Moves begin outside the first band, and end within the third. Those for a lower goal leave
    /// no directory outside the second.
    fn bands(self) -> [Band; 3] {
        let [start, kept, stop] = match self {
            Goal::Bytes => [(1_100, 800), (1_080, 850), (1_040, 920)],
            _ => [(1_250, 500), (1_150, 650), (1_100, 800)],
        };
        [(start, 1), (kept, 2), (stop, 4)].map(|((high, low), sharpness)| Band {
            high,
            low,
            sharpness,
        })
    }

    fn weight(self, replica: &Replica) -> u64 {
        match self {
            Goal::Space | Goal::Bytes => replica.bytes,
            Goal::Cordon => replica.bytes.max(1),
            Goal::Load if replica.load.saturating_mul(REPAY_SECONDS) < replica.bytes => 0,
            Goal::Load => replica.load,
            Goal::Count => u64::from(replica.bytes <= COUNT_BYTES),
        }
    }
}

/// A replica that may move.
#[derive(Clone, Copy, Debug)]
pub(super) struct Replica {
    pub(super) partition: TopicPartition,
    pub(super) bytes: u64,
    pub(super) load: u64,
    /// Whether it has moved too recently to move for the sake of balance.
    pub(super) is_resting: bool,
}

/// One move of a plan.
#[derive(Clone, Copy, Debug)]
pub(super) struct Step {
    pub(super) replica: Replica,
    pub(super) from: DirectoryId,
    pub(super) to: DirectoryId,
}

/// What a directory has, and what it should have.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Level {
    pub(super) value: u64,
    pub(super) share: u64,
    /// A difference that does not matter.
    floor: u64,
}

fn scaled(value: u64, times: u64, over: u64) -> u64 {
    let exact = u128::from(value) * u128::from(times) / u128::from(over.max(1));
    exact.try_into().unwrap_or(u64::MAX)
}

impl Level {
    fn most(self, band: Band) -> u64 {
        let above_floor = self.share.saturating_add(self.floor / band.sharpness);
        scaled(self.share, band.high, 1_000).max(above_floor)
    }

    fn least(self, band: Band) -> u64 {
        let below_floor = self.share.saturating_sub(self.floor / band.sharpness);
        scaled(self.share, band.low, 1_000).min(below_floor)
    }

    fn is_within(self, band: Band) -> bool {
        (self.least(band)..=self.most(band)).contains(&self.value)
    }

    /// Its value in millionths of its share.
    pub(super) fn ratio(self) -> u64 {
        scaled(self.value, 1_000_000, self.share)
    }

    /// The most that may go from this to an emptier level, so that both end closer together, and
    /// that one no higher than this was.
    fn most_to(self, other: Level) -> u64 {
        let same_ratio = scaled(self.value, other.share, self.share).saturating_sub(other.value);
        let even = scaled(same_ratio, self.share, self.share.saturating_add(other.share));
        scaled(even, 4, 3).min(same_ratio)
    }
}

/// A file system.
#[derive(Clone, Copy, Debug)]
struct Space {
    id: u64,
    capacity: u64,
    free: u64,
    /// Those of this broker's replicas.
    bytes: u64,
    /// Whether one of its directories is not cordoned.
    is_open: bool,
}

impl Space {
    /// The bytes that are in use beyond this percentage.
    fn beyond(self, percent: u64) -> u64 {
        (self.capacity - self.free).saturating_sub(scaled(self.capacity, percent, 100))
    }

    /// The bytes that it may still get.
    fn headroom(self) -> u64 {
        scaled(self.capacity, CROWDED_PERCENT, 100).saturating_sub(self.capacity - self.free)
    }

    /// The bytes that this broker could have there.
    fn room(self) -> u64 {
        self.bytes.saturating_add(self.free)
    }
}

#[derive(Debug)]
struct Directory {
    id: DirectoryId,
    space: usize,
    shards: u64,
    is_cordoned: bool,
    load: u64,
    count: u64,
    movable: Vec<Replica>,
}

/// All directories, with the moves that are planned so far.
#[derive(Debug)]
pub(super) struct Layout {
    spaces: Vec<Space>,
    directories: Vec<Directory>,
    looks: usize,
}

impl Layout {
    pub(super) fn new(report: &Report, cordoned: &[DirectoryId]) -> Layout {
        let (mut spaces, mut directories) = (Vec::<Space>::new(), Vec::new());
        for Disk { id, file_system, capacity, free, shards, replicas, total, .. } in &report.disks {
            let space = spaces.iter().position(|one| one.id == *file_system).unwrap_or_else(|| {
                let (id, capacity, free) = (*file_system, *capacity, *capacity);
                spaces.push(Space { id, capacity, free, bytes: 0, is_open: false });
                spaces.len() - 1
            });
            let (shared, is_cordoned) = (&mut spaces[space], cordoned.contains(id));
            shared.free = shared.free.min(*free);
            shared.bytes = shared.bytes.saturating_add(total.bytes);
            shared.is_open |= !is_cordoned;
            directories.push(Directory {
                id: *id,
                space,
                shards: (*shards).into(),
                is_cordoned,
                load: total.whole_load(),
                count: (*replicas).into(),
                movable: Vec::new(),
            });
        }
        Layout { spaces, directories, looks: LOOKS }
    }

    pub(super) fn add_movable(&mut self, directory: DirectoryId, replica: Replica) {
        let found = self.directories.iter_mut().find(|one| one.id == directory);
        found.into_iter().for_each(|one| one.movable.push(replica));
    }

    fn space(&self, directory: usize) -> Space {
        self.spaces[self.directories[directory].space]
    }

    /// The percentage of a directory's file system that is in use.
    pub(super) fn percent_used(&self, directory: DirectoryId) -> Option<u64> {
        let space = self.space(self.directories.iter().position(|one| one.id == directory)?);
        Some(scaled(space.capacity - space.free, 100, space.capacity))
    }

    /// The directories that should get no new partitions, as another has more room.
    pub(super) fn crowded(&self) -> Vec<DirectoryId> {
        let roomy = self.spaces.iter().filter(|one| one.is_open && one.headroom() > 0);
        let most = roomy.map(|one| one.free).max();
        let is_crowded = |space: Space| space.headroom() == 0 && Some(space.free) < most;
        let all = self.directories.iter();
        all.filter(|one| is_crowded(self.spaces[one.space])).map(|one| one.id).collect()
    }

    /// The level of each directory that is not cordoned, by ascending ratio.
    fn levels(&self, goal: Goal) -> Vec<(usize, Level)> {
        let open = || self.directories.iter().enumerate().filter(|(_, one)| !one.is_cordoned);
        let spaces = self.spaces.iter().filter(|one| one.is_open);
        let sum =
            |(a, b): (u64, u64), (c, d): (u64, u64)| (a.saturating_add(c), b.saturating_add(d));
        // Its value, its weight and its floor.
        let parts = |one: &Directory| match (goal, self.spaces[one.space]) {
            (Goal::Load, _) => (one.load, one.shards, LOAD_FLOOR * one.shards),
            (Goal::Count, _) => (one.count, 1, COUNT_FLOOR),
            (_, space) => (space.bytes, space.room(), space.room() / 100),
        };
        let (total, weights) = match goal {
            Goal::Load | Goal::Count => {
                open().map(|(_, one)| parts(one)).map(|it| (it.0, it.1)).fold((0, 0), sum)
            }
            _ => spaces.map(|one| (one.bytes, one.room())).fold((0, 0), sum),
        };
        let mut levels = Vec::from_iter(open().map(|(at, one)| {
            let (value, weight, floor) = parts(one);
            (at, Level { value, share: scaled(total, weight, weights), floor })
        }));
        levels.sort_by_cached_key(|(at, level)| (level.ratio(), self.directories[*at].count));
        levels
    }

    /// The directories that a goal would relieve, the worst first. Once it `has_begun`, it goes on
    /// to a narrower band.
    fn sources(&self, goal: Goal, has_begun: bool) -> Vec<(usize, Level)> {
        let all = self.directories.iter().enumerate().filter(|(_, one)| one.count > 0);
        let mut sources = match goal {
            Goal::Space => {
                let percent = if has_begun { CROWDED_PERCENT } else { FILLING_PERCENT };
                let level = |space: Space| {
                    let share = scaled(space.capacity, CROWDED_PERCENT, 100);
                    Level { value: space.capacity - space.free, share, floor: 0 }
                };
                let filling = all.filter(|(at, _)| self.space(*at).beyond(percent) > 0);
                let filling = filling.filter(|_| self.spaces.len() > 1);
                Vec::from_iter(filling.map(|(at, _)| (at, level(self.space(at)))))
            }
            Goal::Cordon => {
                let cordoned = all.filter(|(_, one)| one.is_cordoned);
                let level = |one: &Directory| Level { value: one.count, ..Level::default() };
                Vec::from_iter(cordoned.map(|(at, one)| (at, level(one))))
            }
            _ => {
                let (mut levels, band) =
                    (self.levels(goal), goal.bands()[2 * usize::from(has_begun)]);
                let is_uneven = levels.iter().any(|(_, level)| !level.is_within(band));
                levels.retain(|(_, level)| is_uneven && level.value > level.share);
                levels
            }
        };
        sources.sort_by_cached_key(|(at, level)| {
            Reverse((level.ratio(), self.directories[*at].count))
        });
        sources.truncate(EXTREMES);
        sources
    }

    /// The directory that is furthest from a goal, unless that is met.
    pub(super) fn worst(&self, goal: Goal, has_begun: bool) -> Option<(DirectoryId, Level)> {
        let first = self.sources(goal, has_begun).into_iter().next();
        first.map(|(at, level)| (self.directories[at].id, level))
    }

    /// Plans the next move towards a goal, if one brings that closer.
    pub(super) fn next_step(&mut self, goal: Goal) -> Option<Step> {
        let (mut targets, stop) = (self.levels(goal), goal.bands()[2]);
        if goal == Goal::Cordon {
            let is_high = |level: &Level| level.value > level.most(Goal::Bytes.bands()[2]);
            targets.sort_by_key(|(at, level)| (is_high(level), self.directories[*at].count));
        }
        targets.truncate(EXTREMES);
        let higher = [Goal::Bytes, Goal::Load].map(|one| (one < goal).then(|| self.levels(one)));
        for (from, source) in self.sources(goal, true) {
            for &(to, target) in &targets {
                let (excess, lack) =
                    (source.value - source.share, target.share.saturating_sub(target.value));
                let (wanted, most) = match goal {
                    Goal::Space if self.space(to).free <= self.space(from).free => continue,
                    Goal::Space => (excess, u64::MAX),
                    Goal::Cordon => (u64::MAX, u64::MAX),
                    _ if lack == 0 || source.is_within(stop) && target.is_within(stop) => continue,
                    _ => (excess.min(lack), source.most_to(target)),
                };
                let limits = self.limits(goal, (from, to), &higher);
                self.looks = self.looks.checked_sub(self.directories[from].movable.len())?;
                if let Some(at) = self.choose(goal, from, (wanted, most), limits) {
                    return Some(self.carry_out(at, from, to));
                }
            }
        }
        None
    }

    /// The most bytes and the most load that may go from one directory to another. `higher` has the
    /// levels of bytes and of load, if those are higher goals.
    fn limits(
        &self,
        goal: Goal,
        (from, to): (usize, usize),
        higher: &[Option<Vec<(usize, Level)>>; 2],
    ) -> Option<(u64, u64)> {
        let [bytes, load] =
            [(Goal::Bytes, &higher[0]), (Goal::Load, &higher[1])].map(|(goal, all)| {
                let level = |of| Some(all.as_ref()?.iter().find(|(at, _)| *at == of)?.1);
                let kept = goal.bands()[1];
                level(from).zip(level(to)).map_or(u64::MAX, |(source, target)| {
                    let spare = source.value.saturating_sub(source.least(kept));
                    spare.min(target.most(kept).saturating_sub(target.value))
                })
            });
        let target = self.space(to);
        let is_shared = self.directories[from].space == self.directories[to].space;
        if is_shared && goal == Goal::Cordon {
            // Only the copy needs room, and the operator wants it made.
            return Some((target.free / 2, load));
        }
        let bytes = if is_shared { u64::MAX } else { bytes };
        (target.headroom() > 0).then(|| (bytes.min(target.headroom()), load))
    }

    /// The heaviest replica of at most the `wanted` weight, or else the lightest of at most `most`.
    fn choose(
        &self,
        goal: Goal,
        from: usize,
        (wanted, most): (u64, u64),
        limits: Option<(u64, u64)>,
    ) -> Option<usize> {
        let ((bytes, load), directory) = (limits?, &self.directories[from]);
        // Even all replicas of a lower weight would leave most of the difference.
        let least = match goal {
            Goal::Bytes | Goal::Load => (wanted / directory.count.saturating_mul(4).max(1)).max(1),
            _ => 1,
        };
        let allowed = directory.movable.iter().enumerate().filter(|(_, one)| {
            (!one.is_resting || goal <= Goal::Cordon)
                && (one.bytes <= bytes && one.load <= load)
                && (least..=most).contains(&goal.weight(one))
        });
        let misfit = |weight: u64| (weight > wanted, weight.abs_diff(wanted));
        allowed.min_by_key(|(_, one)| (misfit(goal.weight(one)), one.bytes)).map(|(at, _)| at)
    }

    fn carry_out(&mut self, at: usize, from: usize, to: usize) -> Step {
        let source = &mut self.directories[from];
        let replica = source.movable.swap_remove(at);
        source.load = source.load.saturating_sub(replica.load);
        source.count = source.count.saturating_sub(1);
        let target = &mut self.directories[to];
        target.load = target.load.saturating_add(replica.load);
        target.count += 1;
        let [old, new] = [from, to].map(|at| self.directories[at].space);
        if old != new {
            let space = &mut self.spaces[old];
            space.bytes = space.bytes.saturating_sub(replica.bytes);
            space.free = space.free.saturating_add(replica.bytes).min(space.capacity);
            let space = &mut self.spaces[new];
            space.bytes = space.bytes.saturating_add(replica.bytes);
            space.free = space.free.saturating_sub(replica.bytes);
        }
        Step { replica, from: self.directories[from].id, to: self.directories[to].id }
    }
}
