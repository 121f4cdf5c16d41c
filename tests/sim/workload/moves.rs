//! An operator who moves partitions between directories, whatever else goes on, and thinks better
//! of it.

use corelog_core::id::{DirectoryIndex, TopicPartition};
use corelog_core::io::request::{Move, Request};

use super::{Asking, Setting, Wish, Workload};
use crate::sim::model::Model;
use crate::sim::rng::Rng;

/// The operator.
#[derive(Debug)]
pub(super) struct Mover {
    /// One of so many requests is a move.
    odds: u64,
    last: Option<TopicPartition>,
}

impl Mover {
    pub(super) fn new(rng: &mut Rng) -> Mover {
        Mover { odds: rng.pick(&[6, 20, 60]), last: None }
    }
}

impl Workload {
    /// Whether it is the operator's turn.
    pub(super) fn is_for_moves(&mut self, setting: Setting) -> bool {
        setting.directories > 1 && self.rng.one_in(self.mover.odds)
    }

    pub(super) fn move_partitions(
        &mut self,
        model: &mut Model,
        setting: Setting,
    ) -> Option<Asking> {
        let mut parts = Vec::new();
        for _ in 0..self.rng.pick(&[1, 1, 2, 5]) {
            let Some(partition) = self.partition_to_move(model) else { continue };
            let to = DirectoryIndex(self.rng.below(u64::from(setting.directories)) as u16);
            let known = model.known(partition);
            if model.ask_move(partition) {
                self.mover.last = Some(partition);
                parts.push((Move { partition, to }, known));
            }
        }
        let request = Request::Move(parts.iter().map(|(one, _)| *one).collect());
        (!parts.is_empty()).then(|| self.ask(setting, request, Wish::Move(parts)))
    }

    fn partition_to_move(&mut self, model: &Model) -> Option<TopicPartition> {
        match self.rng.below(4) {
            0 => self.mover.last,
            1 => self.any_partition(model),
            // Those of groups and of transactions, too.
            _ => {
                let all = self.groups.image.topics().flat_map(|topic| topic.partitions_from(0));
                let live: Vec<_> = all.filter(|partition| model.is_there(*partition)).collect();
                (!live.is_empty()).then(|| self.rng.pick(&live))
            }
        }
    }
}
