//! The brokers' reports: a round old, noisy, and at times wrong.

use std::cmp::Reverse;
use std::sync::Arc;

use corelog_base::id::{BrokerEpoch, Offset};
use corelog_metadata::autopilot::report::{Disk, Figures, LISTED, Received, Report};
use corelog_metadata::metadata::record::{BrokerId, DirectoryId};

use crate::world::{Lie, World, directory};

/// The error of a replica's load, and the further one of a broker's total in each round.
const NOISE: [f64; 2] = [0.05, 0.02];

impl World {
    /// The lie that a node tells in this round.
    pub(crate) fn lie(&self, node: usize) -> Option<Lie> {
        let lie = self.nodes[node].lie.filter(|(_, from, to)| (*from..*to).contains(&self.round));
        lie.map(|(lie, ..)| lie)
    }

    /// `truths` has each node's totals from when it last measured.
    pub(crate) fn report(&mut self, truths: &mut Vec<Figures>) {
        truths.resize(self.nodes.len(), Figures::default());
        for (number, truth) in truths.iter_mut().enumerate() {
            let (node, id, lie) = (&self.nodes[number], BrokerId(number as i32), self.lie(number));
            if !node.is_up || node.is_java || lie == Some(Lie::Missing) {
                continue;
            }
            let (at, epoch) = (self.now().instant, BrokerEpoch(node.epoch));
            let has_lied = node.lie.is_some_and(|(.., to)| to >= self.round);
            let mut report = match self.reports.remove(&id) {
                Some(old) if lie == Some(Lie::Stale) => {
                    self.reports.insert(id, Received { at, ..old });
                    continue;
                }
                Some(old) if !node.is_dirty && !has_lied => old.report,
                _ => {
                    let disk = self.measure(number);
                    *truth = disk.total;
                    Arc::new(Report { disks: vec![disk], ..Report::default() })
                }
            };
            let Report { metadata_offset, disks, .. } = Arc::make_mut(&mut report);
            *metadata_offset = Offset(self.image.version() as i64 - 1);
            let noise = self.random.between(1.0 - NOISE[1], 1.0 + NOISE[1]);
            disks[0].total.load = (truth.load as f64 * noise) as u64;
            disks[0].total.leader_load = (truth.leader_load as f64 * noise) as u64;
            lie.into_iter().for_each(|lie| distort(&mut disks[0], lie));
            self.reports.insert(id, Received { at, epoch, report });
        }
    }

    fn measure(&mut self, number: usize) -> Disk {
        self.nodes[number].is_dirty = false;
        let (node, mut random) = (&self.nodes[number], self.random.clone());
        let mut total = Figures::default();
        let mut listed = Vec::from_iter(node.held.iter().map(|at| {
            let part = &self.parts[*at];
            let noise = random.between(1.0 - NOISE[0], 1.0 + NOISE[0]);
            let [load, leader_load] = self.loads(part).map(|load| (load * noise) as u64);
            let figures = Figures {
                bytes: (self.bytes(part) * (1.0 - node.copying.get(at).unwrap_or(&0.0))) as u64,
                load: if part.isr.contains(&number) { load } else { 0 },
                leader_load: if part.leader == Some(number) { leader_load } else { 0 },
            };
            total.bytes += figures.bytes;
            total.load += figures.load;
            total.leader_load += figures.leader_load;
            (part.id, figures)
        }));
        if listed.len() > 2 * LISTED {
            listed.select_nth_unstable_by_key(LISTED, |(_, it)| Reverse(it.load + it.leader_load));
            listed[LISTED..].select_nth_unstable_by_key(LISTED, |(_, it)| Reverse(it.bytes));
            listed.truncate(2 * LISTED);
        }
        let shares =
            |other: &usize| *other != number && self.nodes[*other].file_system == node.file_system;
        let others: f64 = (0..self.nodes.len()).filter(shares).map(|it| self.bytes_on(it)).sum();
        self.random = random;
        Disk {
            id: DirectoryId(directory(number)),
            file_system: node.file_system,
            capacity: node.capacity as u64,
            free: (node.capacity - node.foreign - others - total.bytes as f64) as u64,
            shards: node.shards,
            replicas: node.held.len() as u32,
            total,
            listed,
        }
    }
}

fn distort(disk: &mut Disk, lie: Lie) {
    let mut scale = |bytes: u64, load: u64| {
        for it in disk.listed.iter_mut().map(|(_, it)| it).chain([&mut disk.total]) {
            it.bytes = it.bytes.saturating_mul(bytes);
            it.load = it.load.saturating_mul(load);
            it.leader_load = it.leader_load.saturating_mul(load);
        }
    };
    match lie {
        Lie::Missing | Lie::Stale => {}
        Lie::Impossible => {
            scale(u64::MAX, u64::MAX);
            disk.free = u64::MAX;
        }
        Lie::Inflated => scale(10, 1),
        Lie::Zeros => scale(0, 0),
        Lie::Spike => scale(1, 20),
        Lie::Full => disk.free = 0,
        Lie::Roomy => disk.free = disk.capacity,
    }
}
