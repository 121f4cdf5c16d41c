//! Turns the brokers' reports into the figures that `balance` plans with.
//!
//! A partition has the median of what its replicas list, so one wrong broker does not change it.
//! Partitions that no broker lists share the rest of their brokers' totals equally.

use std::collections::{BTreeMap, BTreeSet};

use crate::autopilot::report::{Disk, Figures, Report};
use crate::autopilot::space::{self, BALANCE_LIMIT};
use crate::balance::thresholds::NOISE_LOAD;
use crate::balance::{Broker, Partition};
use crate::id::TopicPartition;
use crate::metadata::record::BrokerId;

/// The load that keeps one core busy.
pub const CORE: u64 = 1_000_000_000;

/// Weights are rough, but no shard does the work of so many cores.
const MOST_CORES: u64 = 16;

/// No disk has more bytes. Sums of figures below this do not overflow.
const MOST_BYTES: u64 = 1 << 54;
/// No broker has more directories.
const MOST_DISKS: usize = 1024;

/// Replicas differ, as compaction and retention do not run in step. Sizes contradict each other if
/// one is over so many times the other, and so many bytes more.
const CONTRADICTION: (u64, u64) = (3, 1 << 30);

/// Gives brokers and partitions the figures of the reports. `ids` names the partitions. If any of
/// them has a size, all keep theirs.
///
/// Returns false, and changes nothing, unless each available broker has a plausible report.
pub fn apply(
    reports: &BTreeMap<BrokerId, &Report>,
    ids: &[TopicPartition],
    brokers: &mut [Broker],
    partitions: &mut [Partition],
) -> bool {
    assert_eq!(ids.len(), partitions.len(), "each partition has an id");
    let mut reports = reports.clone();
    reports.retain(|_, report| is_plausible(report));
    if brokers.iter().any(|one| one.is_available && !reports.contains_key(&one.id)) {
        return false;
    }
    let sizes = Vec::from_iter(partitions.iter().map(|one| one.bytes));
    let has_sizes = sizes.iter().any(|bytes| *bytes > 0);
    let rests = estimate(&reports, &Positions::new(ids), partitions, &[]);
    if has_sizes {
        partitions.iter_mut().zip(sizes).for_each(|(one, bytes)| one.bytes = bytes);
    }
    let pools = space::pools(&reports, |_, _| false);
    for Broker { id, resources, .. } in brokers {
        let (Some(pool), Some(rest)) = (pools.get(id), rests.get(id)) else { continue };
        (resources.space, resources.shards) = (pool.space, shards(reports[id]));
        resources.room = Some(pool.room(BALANCE_LIMIT));
        resources.other_bytes = if has_sizes { 0 } else { rest.bytes };
        resources.other_load = rest.load;
    }
    true
}

/// Whether a report could be true, judged by its totals alone.
pub(crate) fn is_plausible(report: &Report) -> bool {
    let most_load = shards(report) * MOST_CORES * CORE;
    let is_possible = |disk: &Disk| {
        // A file system may compress.
        (1..MOST_BYTES).contains(&disk.capacity)
            && disk.free <= disk.capacity
            && disk.total.bytes <= (disk.capacity * 16).min(MOST_BYTES)
    };
    most_load > 0
        && total(report).whole_load() <= most_load
        && report.disks.len() <= MOST_DISKS
        && report.disks.iter().all(is_possible)
}

/// Whether a broker's whole load is too small to cause a move.
#[must_use]
pub fn is_idle(report: &Report) -> bool {
    total(report).whole_load() <= NOISE_LOAD
}

/// The shards of a broker.
pub(crate) fn shards(report: &Report) -> u64 {
    report.disks.iter().take(MOST_DISKS).map(|disk| u64::from(disk.shards)).sum()
}

/// The sums over a broker's disks.
pub(crate) fn total(report: &Report) -> Figures {
    report.disks.iter().fold(Figures::default(), |sum, disk| Figures {
        bytes: sum.bytes.saturating_add(disk.total.bytes),
        load: sum.load.saturating_add(disk.total.load),
        leader_load: sum.leader_load.saturating_add(disk.total.leader_load),
    })
}

/// Finds partitions in a list.
#[derive(Clone, Debug, Default)]
pub(crate) struct Positions {
    /// The runs of consecutive partitions, sorted: the first, its position, and their number.
    runs: Vec<((u128, u32), usize, u32)>,
}

impl Positions {
    pub(crate) fn new(ids: &[TopicPartition]) -> Positions {
        let mut runs: Vec<((u128, u32), usize, u32)> = Vec::new();
        for (position, id) in ids.iter().enumerate() {
            let (topic, index) = Positions::key(*id);
            match runs.last_mut() {
                Some(((of, first), _, count))
                    if *of == topic && index.checked_sub(*first) == Some(*count) =>
                {
                    *count += 1;
                }
                _ => runs.push(((topic, index), position, 1)),
            }
        }
        runs.sort_unstable();
        Positions { runs }
    }

    pub(crate) fn get(&self, id: TopicPartition) -> Option<usize> {
        let key = Positions::key(id);
        let after = self.runs.partition_point(|(first, ..)| *first <= key);
        let ((topic, first), position, count) = self.runs[after.checked_sub(1)?];
        (topic == key.0 && key.1 - first < count).then(|| position + (key.1 - first) as usize)
    }

    fn key(id: TopicPartition) -> (u128, u32) {
        (u128::from_be_bytes(id.topic.0), id.index.0)
    }
}

/// What a broker has reported beyond the figures of its partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rest {
    pub(crate) bytes: i64,
    pub(crate) load: i64,
    /// Whether its sizes are far from those of its peers for the same partitions, or from its own.
    pub(crate) is_contradicted: bool,
}

/// The account of a broker that has reported.
#[derive(Clone, Copy, Debug, Default)]
struct Account {
    /// Its totals, without replicas that are not in sync.
    total: Figures,
    /// The part of those that no list explains.
    unlisted: Figures,
    /// Its replicas, and its leaderships, that no broker lists.
    unknown: u64,
    unknown_led: u64,
    /// The bytes of the replicas that it lists, by itself and by the lower medians.
    claimed: u64,
    agreed: u64,
    /// The bytes of its replicas that any broker lists.
    known: u64,
    /// Those three leave tiered replicas out. These are the bytes that it lists of them.
    tiered: u64,
    /// Whether it has replicas outside the ISR, which its totals include.
    lags: bool,
    /// The sums of the estimates.
    bytes: u64,
    load: u64,
}

/// One replica: its broker's account if it is in sync and has reported, and its entry in that list.
type Replica<'a> = (Option<u32>, Option<&'a Figures>);

/// Sets the sizes and loads of partitions whose first replica leads. The reports must be plausible.
///
/// The topics that are `tiered`, by their numbers, contradict nobody: a new replica of theirs may
/// have hardly any bytes.
pub(crate) fn estimate(
    reports: &BTreeMap<BrokerId, &Report>,
    positions: &Positions,
    partitions: &mut [Partition],
    tiered: &[bool],
) -> BTreeMap<BrokerId, Rest> {
    let (mut accounts, replicas) = gather(reports, positions, partitions);
    let (mut values, mut known) = (Vec::new(), Vec::with_capacity(partitions.len()));
    let mut later = &replicas[..];
    for partition in partitions.iter_mut() {
        let own = later.split_off(..partition.replicas.len()).expect("each replica has an entry");
        let is_tiered = tiered.get(partition.topic) == Some(&true);
        known.push(take_listed(partition, own, is_tiered, &mut accounts, &mut values));
    }
    // A partition whose brokers have not reported counts as a mean one.
    let (bytes, count) = (reports.values().map(|one| total(one).bytes), replicas.len() as u64);
    let mean_bytes = bytes.fold(0, u64::saturating_add) / count.max(1);
    let mut later = &replicas[..];
    for (partition, [is_known, is_lead_known]) in partitions.iter_mut().zip(known) {
        let own = later.split_off(..partition.replicas.len()).expect("each replica has an entry");
        let holders = || own.iter().filter_map(|(account, _)| Some((*account)? as usize));
        let leader = own.first().and_then(|(account, _)| Some((*account)? as usize));
        partition.is_guessed = !is_known || !is_lead_known;
        if !is_known {
            let all = || holders().map(|at| (accounts[at].unlisted, accounts[at].unknown));
            let bytes = median(&mut values, all().map(|(rest, count)| rest.bytes / count), 0);
            let load = median(&mut values, all().map(|(rest, count)| rest.load / count), 1);
            (partition.bytes, partition.load) = (bytes.unwrap_or(mean_bytes), load.unwrap_or(0));
        }
        if let Some(account) = leader.map(|at| &mut accounts[at]) {
            if !is_lead_known {
                partition.leader_load = account.unlisted.leader_load / account.unknown_led;
            }
            account.load = account.load.saturating_add(partition.leader_load);
        }
        for at in holders() {
            accounts[at].bytes = accounts[at].bytes.saturating_add(partition.bytes);
            accounts[at].load = accounts[at].load.saturating_add(partition.load);
        }
    }
    reports.keys().copied().zip(accounts.iter().map(Account::rest)).collect()
}

/// Opens the accounts, and finds each replica's entry in its broker's lists.
fn gather<'a>(
    reports: &BTreeMap<BrokerId, &'a Report>,
    positions: &Positions,
    partitions: &[Partition],
) -> (Vec<Account>, Vec<Replica<'a>>) {
    let ids = Vec::from_iter(reports.keys().copied());
    let (mut replicas, mut starts) = (Vec::new(), Vec::with_capacity(partitions.len() + 1));
    for partition in partitions {
        starts.push(replicas.len());
        replicas.extend(partition.replicas.iter().map(|id| -> Replica<'a> {
            let account = ids.binary_search(id).ok().map(|at| at as u32);
            (account.filter(|_| !partition.out_of_sync.contains(id)), None)
        }));
    }
    starts.push(replicas.len());
    let lagging = BTreeSet::from_iter(partitions.iter().flat_map(|one| &one.out_of_sync));
    let mut accounts = Vec::new();
    for (number, (broker, report)) in (0..).zip(reports) {
        let mut total = total(report);
        for (id, figures) in report.disks.iter().flat_map(|disk| &disk.listed) {
            let own = positions.get(*id).map(|at| &mut replicas[starts[at]..starts[at + 1]]);
            match own.and_then(|own| own.iter_mut().find(|one| one.0 == Some(number))) {
                Some((_, entry @ None)) => *entry = Some(figures),
                _ => subtract(&mut total, *figures),
            }
        }
        let lags = lagging.contains(broker);
        accounts.push(Account { total, unlisted: total, lags, ..Account::default() });
    }
    (accounts, replicas)
}

/// Gives a partition what the lists say. Returns whether they have its replicas' figures, and its
/// leader's.
fn take_listed(
    partition: &mut Partition,
    replicas: &[Replica<'_>],
    is_tiered: bool,
    accounts: &mut [Account],
    values: &mut Vec<u64>,
) -> [bool; 2] {
    let entries = || replicas.iter().filter_map(|(_, entry)| *entry);
    let bytes = median(values, entries().map(|one| one.bytes), 0);
    let lower = median(values, entries().map(|one| one.bytes), 1).unwrap_or(0);
    let load = median(values, entries().map(|one| one.load), 1).unwrap_or(0);
    let leader_load = match replicas.first().and_then(|(_, entry)| *entry) {
        Some(own) if own.leader_load > 0 || entries().all(|one| one.leader_load == 0) => {
            Some(own.leader_load.saturating_add(own.load.saturating_sub(load)))
        }
        _ => entries().map(|one| one.leader_load).max().filter(|load| *load > 0),
    };
    let agreed = Figures { bytes: bytes.unwrap_or(0), load, leader_load: 0 };
    (partition.bytes, partition.load) = (agreed.bytes, load);
    partition.leader_load = leader_load.unwrap_or(0);
    for (position, (account, entry)) in replicas.iter().enumerate() {
        let Some(account) = account.map(|at| &mut accounts[at as usize]) else { continue };
        subtract(&mut account.unlisted, entry.copied().unwrap_or(agreed));
        account.unknown += u64::from(bytes.is_none());
        account.unknown_led += u64::from(position == 0 && leader_load.is_none());
        if is_tiered {
            account.tiered = account.tiered.saturating_add(entry.map_or(0, |it| it.bytes));
            continue;
        }
        account.known = account.known.saturating_add(agreed.bytes);
        if let Some(entry) = entry {
            account.claimed = account.claimed.saturating_add(entry.bytes);
            account.agreed = account.agreed.saturating_add(lower);
        }
    }
    [bytes.is_some(), leader_load.is_some()]
}

impl Account {
    fn rest(&self) -> Rest {
        let (times, more) = CONTRADICTION;
        let exceeds = |a: u64, b: u64| a > b.saturating_mul(times).saturating_add(more);
        let difference = |a: u64, b: u64| {
            (i128::from(a) - i128::from(b)).clamp(i64::MIN.into(), i64::MAX.into()) as i64
        };
        Rest {
            bytes: difference(self.total.bytes, self.bytes),
            load: difference(self.total.load.saturating_add(self.total.leader_load), self.load),
            is_contradicted: exceeds(self.claimed, self.agreed)
                || exceeds(self.known, self.total.bytes)
                || (!self.lags
                    && exceeds(self.total.bytes.saturating_sub(self.tiered), self.bytes)),
        }
    }
}

fn subtract(from: &mut Figures, figures: Figures) {
    from.bytes = from.bytes.saturating_sub(figures.bytes);
    from.load = from.load.saturating_sub(figures.load);
    from.leader_load = from.leader_load.saturating_sub(figures.leader_load);
}

/// Of two middle values, it is the upper one if `down` is 0, and the lower one if that is 1.
fn median(buffer: &mut Vec<u64>, values: impl Iterator<Item = u64>, down: usize) -> Option<u64> {
    buffer.clear();
    buffer.extend(values);
    buffer.sort_unstable();
    buffer.get(buffer.len().checked_sub(down)? / 2).copied()
}
