//! Compares the brokers by their reports, for the placement of new partitions and for operators.

use std::collections::BTreeMap;

use crate::autopilot::figures::{is_plausible, shards};
use crate::autopilot::report::{Report, Reports};
use crate::autopilot::settings::{Mode, Settings};
use crate::autopilot::space;
use crate::balance::thresholds::NOISE_LOAD;
use crate::id::Instant;
use crate::metadata::Image;
use crate::metadata::image::RegisteredBroker;
use crate::metadata::record::BrokerId;

/// The [`Room::pressure`] of a broker at the mean.
const MEAN: u16 = 1_000;

/// A smaller difference of disk use is noise.
const NOISE_USE: f64 = 0.02;

/// A broker's figures, as the planner sees them.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Standing {
    /// Its load for each shard.
    pub load: f64,
    /// That against the mean of the brokers; `None` if the mean is 0.
    pub load_ratio: Option<f64>,
    /// The replicas' part of the space that they can have, from 0 to 1.
    pub disk_use: f64,
    /// That against the mean.
    pub disk_use_ratio: Option<f64>,
    /// The means of the load and of the disk use.
    means: [f64; 2],
}

/// The standing of each broker whose report is plausible.
#[must_use]
pub fn compare(mut reports: BTreeMap<BrokerId, &Report>) -> BTreeMap<BrokerId, Standing> {
    reports.retain(|_, report| is_plausible(report));
    let figures = space::pools(&reports, |_, _| false).into_iter().map(|(id, pool)| {
        let load = reports[&id].total().whole_load() as f64 / shards(reports[&id]) as f64;
        // Without any usable space, other files have filled the disk.
        let disk_use = if pool.usable == 0 { 1.0 } else { pool.used as f64 / pool.usable as f64 };
        (id, [load, disk_use])
    });
    let figures = Vec::from_iter(figures);
    let means =
        [0, 1].map(|at| figures.iter().map(|it| it.1[at]).sum::<f64>() / figures.len() as f64);
    let standing = |(id, own): &(BrokerId, [f64; 2])| {
        let [load_ratio, disk_use_ratio] =
            [0, 1].map(|at| (means[at] > 0.0).then(|| own[at] / means[at]));
        (*id, Standing { load: own[0], load_ratio, disk_use: own[1], disk_use_ratio, means })
    };
    figures.iter().map(standing).collect()
}

/// One broker's room for new partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Room {
    /// Its disk use in percent.
    pub percent: u64,
    /// Its disk use and its load, in thousandths of the mean. It stays between half and twice the
    /// mean, so that neither a new broker nor a wrong report attracts everything.
    pub pressure: u16,
}

impl From<Standing> for Room {
    fn from(own: Standing) -> Room {
        let ratio = |figure: f64, mean: f64, noise: f64| {
            if (figure - mean).abs() < noise { 1.0 } else { figure / mean }
        };
        let load = ratio(own.load, own.means[0], NOISE_LOAD as f64);
        let ratio = f64::midpoint(load, ratio(own.disk_use, own.means[1], NOISE_USE));
        Room {
            percent: (own.disk_use * 100.0).round() as u64,
            pressure: (ratio.clamp(0.5, 2.0) * f64::from(MEAN)).round() as u16,
        }
    }
}

/// The room of all brokers. They count as equal while an active one has no fresh and plausible
/// report: its disk may be the fullest.
#[derive(Clone, Debug, Default)]
pub struct Rooms(BTreeMap<BrokerId, Standing>);

impl Rooms {
    /// By the reports that the active controller has at this time.
    #[must_use]
    pub fn new(image: &Image, reports: &Reports, now: Instant) -> Rooms {
        let settings = Settings::of(image);
        let current = |broker: &RegisteredBroker| {
            let received = reports.get(&broker.id).filter(|it| it.epoch == broker.epoch)?;
            let is_good = received.is_fresh(now, settings) && is_plausible(&received.report);
            is_good.then_some((broker.id, &*received.report))
        };
        let all: Option<_> = image.brokers().filter(|it| it.is_active()).map(current).collect();
        Rooms(all.filter(|_| settings.mode != Mode::Off).map(compare).unwrap_or_default())
    }

    /// A broker of which nothing is known is at the mean.
    #[must_use]
    pub fn of(&self, broker: BrokerId) -> Room {
        self.0.get(&broker).map_or(Room { percent: 0, pressure: MEAN }, |it| (*it).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::autopilot::report::{Disk, Figures};
    use crate::metadata::record::DirectoryId;

    #[test]
    fn a_broker_is_compared_with_the_mean_within_bounds() {
        const HOT: u64 = 9_000_000;
        // Of each broker: its bytes, the free ones of 100, its load; its room.
        type Row = [(u64, u64, u64, u64, u16); 3];
        let rows: [Row; 6] = [
            [(1, 99, 9_000, 1, 1_000), (0, 50, 0, 0, 1_000), (0, 100, 0, 0, 1_000)],
            [(60, 40, HOT, 60, 1_500), (60, 40, HOT, 60, 1_500), (0, 100, 0, 0, 500)],
            [(90, 10, 0, 90, 1_250), (60, 40, 0, 60, 1_000), (30, 70, 0, 30, 750)],
            [(9, 1, 0, 90, 1_250), (6, 4, 0, 60, 1_000), (3, 7, 0, 30, 750)],
            [(0, 0, HOT, 100, 2_000), (0, 100, 0, 0, 500), (0, 100, 0, 0, 500)],
            [(9, 0, u64::MAX, 0, 1_000), (9, 101, 0, 0, 1_000), (1, 9, 0, 10, 1_000)],
        ];
        for row in rows {
            let report = |(file_system, (bytes, free, load, _, _))| {
                let disk = Disk {
                    id: DirectoryId([1; 16]),
                    file_system,
                    capacity: 100,
                    free,
                    shards: 1,
                    replicas: 1,
                    total: Figures { bytes, load, leader_load: load },
                    listed: Vec::new(),
                };
                Report { disks: vec![disk], ..Report::default() }
            };
            let reports = Vec::from_iter((0..).zip(row).map(report));
            let rooms = Rooms(compare((0..).map(BrokerId).zip(&reports).collect()));
            for (id, (.., percent, pressure)) in (0..).zip(row) {
                assert_eq!(rooms.of(BrokerId(id)), Room { percent, pressure }, "{row:?}");
            }
        }
    }
}
