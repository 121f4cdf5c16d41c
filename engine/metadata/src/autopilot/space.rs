//! The disks of each broker as one pool.
//!
//! A file system's *use* is the replicas' part of the space that they can have: their own bytes and
//! the free ones. Other programs' files only make that space smaller.

use std::collections::BTreeMap;

use crate::autopilot::report::{Disk, Report};
use crate::metadata::record::{BrokerId, DirectoryId};

/// Above this percentage of use, replicas move off a broker.
pub const FILLING: u64 = 85;
/// No repair or relief takes a disk above this one, and a relief ends here.
pub const LIMIT: u64 = 80;
/// No move for balance takes a disk above this one, so none undoes a relief.
pub const BALANCE_LIMIT: u64 = 75;

/// A broker's part of its file systems.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pool {
    /// The size that sets its share of the bytes.
    pub(crate) space: u64,
    /// The bytes of replicas.
    pub(crate) used: u64,
    /// Those and the free ones.
    pub(crate) usable: u64,
    /// The file systems that may get a new replica, each whole: its number, used and usable bytes.
    pub(crate) open: Vec<(u64, u64, u64)>,
}

impl Pool {
    /// The bytes that it can take before a disk passes a percentage. The broker chooses the disk,
    /// so this goes by the fullest.
    pub(crate) fn room(&self, percent: u64) -> u64 {
        let room =
            |(_, used, usable): &(u64, u64, u64)| part(*usable, percent).saturating_sub(*used);
        self.open.iter().map(room).min().unwrap_or(0)
    }

    /// The bytes above a percentage of the whole pool.
    pub(crate) fn excess(&self, percent: u64) -> u64 {
        self.used.saturating_sub(part(self.usable, percent))
    }

    pub(crate) fn percent(&self) -> u64 {
        (u128::from(self.used) * 100 / u128::from(self.usable.max(1))) as u64
    }
}

fn part(bytes: u64, percent: u64) -> u64 {
    bytes / 100 * percent
}

/// The first directory of each of a broker's file systems.
fn file_systems(report: &Report) -> impl Iterator<Item = &Disk> {
    let disks = report.disks.iter().enumerate();
    let is_first = |(at, disk): &(usize, &Disk)| {
        report.disks[..*at].iter().all(|other| other.file_system != disk.file_system)
    };
    disks.filter(is_first).map(|(_, disk)| disk)
}

/// The pools of the brokers. Those that share a file system have equal parts of it.
pub(crate) fn pools(
    reports: &BTreeMap<BrokerId, &Report>,
    is_cordoned: impl Fn(BrokerId, DirectoryId) -> bool,
) -> BTreeMap<BrokerId, Pool> {
    let mut shared: BTreeMap<u64, (u64, u64)> = BTreeMap::new();
    // Brokers on one file system have looked at it at different times.
    let mut free: BTreeMap<u64, u64> = BTreeMap::new();
    for report in reports.values() {
        for disk in &report.disks {
            let least = free.entry(disk.file_system).or_insert(disk.free);
            *least = disk.free.min(*least);
            let (bytes, _) = shared.entry(disk.file_system).or_default();
            *bytes = bytes.saturating_add(disk.total.bytes);
        }
        file_systems(report).for_each(|disk| shared.entry(disk.file_system).or_default().1 += 1);
    }
    let pool = |(&id, &report): (&BrokerId, &&Report)| {
        let mut pool = Pool::default();
        for disk in file_systems(report) {
            let (used, brokers) = shared[&disk.file_system];
            let usable = used.saturating_add(free[&disk.file_system]);
            // Other files count only once they take half, so that their changes move no replica.
            let space = disk.capacity.min(usable.saturating_mul(2));
            pool.space = pool.space.saturating_add(space / brokers);
            pool.used = pool.used.saturating_add(used / brokers);
            pool.usable = pool.usable.saturating_add(usable / brokers);
            let is_open =
                |one: &Disk| one.file_system == disk.file_system && !is_cordoned(id, one.id);
            if report.disks.iter().any(is_open) {
                pool.open.push((disk.file_system, used, usable));
            }
        }
        (id, pool)
    };
    reports.iter().map(pool).collect()
}
