//! The stages of a plan, one at a time.

use std::collections::BTreeMap;

use super::layout::Layout;
use super::loads::{Loads, Measure, Subject};
use super::thresholds::Thresholds;
use super::{Broker, Move, Partition, required, spread};
use crate::metadata::record::BrokerId;

/// What to plan.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Stage<'a> {
    /// Other brokers for the replicas on `gone` ones. The whole rack of the `dark` ones is absent.
    Replace { gone: &'a [BrokerId], dark: &'a [BrokerId] },
    /// So many bytes off each of these brokers, which have no room.
    Relieve(&'a BTreeMap<BrokerId, u64>),
    /// More racks, and then even replicas.
    Replicas(Thresholds),
    /// Even leaders. Only the load of the brokers in `focus` is corrected.
    Leaders { thresholds: Thresholds, focus: &'a [BrokerId] },
}

/// What a broker has, in percent of its fair share.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Shares {
    pub(crate) load: u64,
    pub(crate) bytes: u64,
    pub(crate) count: u64,
}

/// The result of a stage.
#[derive(Clone, Debug, Default)]
pub(crate) struct Staged {
    /// In the order of the partitions.
    pub(crate) moves: Vec<Move>,
    /// Before the moves.
    pub(crate) shares: BTreeMap<BrokerId, Shares>,
}

/// Plans as much of a stage as the brokers have room for.
pub(crate) fn plan(brokers: &[Broker], partitions: &[Partition], stage: Stage<'_>) -> Staged {
    let (mut layout, order) = Layout::new(
        brokers,
        partitions,
        |id| matches!(stage, Stage::Replace { gone, .. } if gone.contains(&id)),
        |Partition { replicas, .. }, is_registered| match stage {
            Stage::Replace { gone, .. } => replicas.iter().any(|id| gone.contains(id)),
            Stage::Relieve(of) => is_registered && replicas.iter().any(|id| of.contains_key(id)),
            Stage::Replicas(_) | Stage::Leaders { .. } => is_registered,
        },
    );
    layout.is_piecemeal = true;
    let mut shares = BTreeMap::new();
    match stage {
        Stage::Replace { gone, dark } => required::replace(&mut layout, &order, gone, dark),
        Stage::Relieve(of) => {
            let excess = layout.nodes.iter().map(|node| of.get(&node.id).copied().unwrap_or(0));
            let excess = excess.collect();
            required::relieve(&mut layout, &order, excess);
            required::succeed_leaders(&mut layout, &order);
        }
        Stage::Replicas(thresholds) => {
            shares = shares_of(&layout, Subject::Replicas);
            required::fix_racks(&mut layout, &order);
            spread::even_out(&mut layout, &order, Subject::Replicas, thresholds);
            required::succeed_leaders(&mut layout, &order);
        }
        Stage::Leaders { thresholds, focus } => {
            shares = shares_of(&layout, Subject::Leaders);
            layout.nodes.iter_mut().for_each(|node| node.is_in_focus = focus.contains(&node.id));
            spread::even_out(&mut layout, &order, Subject::Leaders, thresholds);
        }
    }
    Staged { moves: layout.moves(), shares }
}

fn shares_of(layout: &Layout<'_>, subject: Subject) -> BTreeMap<BrokerId, Shares> {
    let loads = Loads::new(layout, subject);
    let shares = |node: usize| {
        let [load, bytes, count] = [Measure::Load, Measure::Bytes, Measure::Count].map(|measure| {
            let percent = loads.get(node, measure) * 100 / loads.mean(measure).max(1);
            u64::try_from(percent).unwrap_or(u64::MAX)
        });
        (layout.nodes[node].id, Shares { load, bytes, count })
    };
    (0..layout.nodes.len()).map(shares).collect()
}
