//! The partitions of a consumer instance, and how far each was delivered and committed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use corelog_client::nonblocking::member::Generation;
use corelog_coordinator::group::embedded::Named;
use corelog_http_listener::ApiError;

use crate::admin::offsets::{Offsets, Partition};
use crate::error::{ILLEGAL_STATE, Result};

/// Where the partitions come from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Mode {
    #[default]
    Idle,
    Assigned,
    Subscribed,
}

/// The offset of the next record to deliver.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Position {
    /// That of the group's commit, which is not known yet.
    #[default]
    Committed,
    /// The log does not have the offset: `auto.offset.reset` decides.
    OutOfRange,
    At(i64),
}

#[derive(Clone, Copy, Debug, Default)]
struct Cursor {
    position: Position,
    /// The offset after the records that the client has processed, for an automatic commit.
    acknowledged: Option<i64>,
    /// The last position that this instance has committed or has read from a commit.
    committed: Option<i64>,
}

/// The state of an instance.
#[derive(Debug, Default)]
pub(super) struct Positions {
    pub(super) mode: Mode,
    /// The subscribed topics.
    pub(super) topics: BTreeSet<Arc<str>>,
    /// Why the instance cannot join its group.
    pub(super) fault: Option<ApiError>,
    generation: Generation,
    is_rebalancing: bool,
    cursors: BTreeMap<Partition, Cursor>,
    /// Changes whenever records that were fetched before must not be delivered.
    epoch: u64,
}

impl Positions {
    pub(super) fn epoch(&self) -> u64 {
        self.epoch
    }

    pub(super) fn generation(&self) -> &Generation {
        &self.generation
    }

    pub(super) fn is_rebalancing(&self) -> bool {
        self.is_rebalancing
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = &Partition> {
        self.cursors.keys()
    }

    /// The partitions that may be read.
    pub(super) fn readable(&self) -> BTreeMap<Partition, Position> {
        let cursors = self.cursors.iter().filter(|_| !self.is_rebalancing);
        cursors.map(|(partition, cursor)| (partition.clone(), cursor.position)).collect()
    }

    /// `topics` is empty for a pattern.
    pub(super) fn subscribe(&mut self, topics: BTreeSet<Arc<str>>) -> Result<()> {
        if self.mode == Mode::Assigned {
            let message = "the instance has assigned partitions; assign none before you subscribe";
            return Err(ApiError::new(ILLEGAL_STATE, message));
        }
        (self.mode, self.topics, self.fault) = (Mode::Subscribed, topics, None);
        self.revoke();
        Ok(())
    }

    /// Assigns partitions without a group. Those that stay keep their positions.
    pub(super) fn assign(&mut self, partitions: BTreeSet<Partition>) -> Result<()> {
        if self.mode == Mode::Subscribed {
            let message = "the instance has a subscription; delete it before you assign partitions";
            return Err(ApiError::new(ILLEGAL_STATE, message));
        }
        self.mode = Mode::Assigned;
        self.keep(partitions);
        Ok(())
    }

    /// Stops deliveries, so that the positions stay as they are committed next.
    pub(super) fn revoke(&mut self) {
        self.is_rebalancing = true;
        self.epoch += 1;
    }

    /// Forgets the partitions without a commit.
    pub(super) fn lose(&mut self, fault: Option<ApiError>) {
        self.revoke();
        self.cursors.clear();
        self.fault = fault;
    }

    pub(super) fn rebalanced(
        &mut self,
        generation: Generation,
        named: &Named,
        is_continuous: bool,
    ) {
        if !is_continuous {
            self.cursors.clear();
        }
        let partitions = named.iter().flat_map(|(topic, indexes)| {
            indexes.iter().map(move |&index| (Arc::clone(topic), index))
        });
        self.keep(partitions.collect());
        (self.generation, self.is_rebalancing, self.fault) = (generation, false, None);
    }

    /// Forgets the subscription or assignment.
    pub(super) fn clear(&mut self) {
        *self = Positions { epoch: self.epoch + 1, ..Positions::default() };
    }

    fn keep(&mut self, partitions: BTreeSet<Partition>) {
        self.cursors.retain(|partition, _| partitions.contains(partition));
        for partition in partitions {
            self.cursors.entry(partition).or_default();
        }
        self.epoch += 1;
    }

    pub(super) fn check_owns<'a>(
        &self,
        mut all: impl Iterator<Item = &'a Partition>,
    ) -> Result<()> {
        let Some((topic, index)) = all.find(|one| !self.cursors.contains_key(*one)) else {
            return Ok(());
        };
        let message = format!("{topic}-{index} is not assigned to this instance; see /assignments");
        Err(ApiError::new(ILLEGAL_STATE, message))
    }

    /// Moves all of these partitions, or none.
    pub(super) fn seek(&mut self, offsets: &BTreeMap<Partition, i64>) -> Result<()> {
        self.check_owns(offsets.keys())?;
        for (partition, offset) in offsets {
            let cursor = self.cursors.entry(partition.clone()).or_default();
            (cursor.position, cursor.acknowledged) = (Position::At(*offset), Some(*offset));
        }
        self.epoch += 1;
        Ok(())
    }

    /// Sets a position that was not known in `epoch`, unless the position is known by now.
    pub(super) fn found(
        &mut self,
        epoch: u64,
        partition: &Partition,
        offset: i64,
        is_commit: bool,
    ) {
        if let Some(cursor) = self.cursors.get_mut(partition).filter(|_| epoch == self.epoch)
            && !matches!(cursor.position, Position::At(_))
        {
            (cursor.position, cursor.acknowledged) = (Position::At(offset), Some(offset));
            cursor.committed = is_commit.then_some(offset);
        }
    }

    /// Advances after records that were fetched in `epoch`. False if they must not be delivered.
    pub(super) fn deliver(&mut self, epoch: u64, next: BTreeMap<Partition, Position>) -> bool {
        if epoch != self.epoch {
            return false;
        }
        for (partition, position) in next {
            self.cursors.entry(partition).and_modify(|cursor| {
                cursor.position = position;
                // The offset is of a deleted topic, or is not in the log.
                cursor.acknowledged.take_if(|_| !matches!(position, Position::At(_)));
            });
        }
        true
    }

    /// The client has come back, as for its next read, so it has processed what was delivered.
    pub(super) fn acknowledge(&mut self) {
        for cursor in self.cursors.values_mut() {
            if let Position::At(offset) = cursor.position {
                cursor.acknowledged = Some(offset);
            }
        }
    }

    /// The known positions.
    pub(super) fn to_commit(&self) -> Offsets {
        self.offsets(|cursor| if let Position::At(at) = cursor.position { Some(at) } else { None })
    }

    /// The acknowledged offsets that have moved since their commit.
    pub(super) fn to_auto_commit(&self) -> Offsets {
        self.offsets(|cursor| cursor.acknowledged.filter(|at| cursor.committed != Some(*at)))
    }

    fn offsets(&self, choose: impl Fn(&Cursor) -> Option<i64>) -> Offsets {
        let chosen = self.cursors.iter().filter_map(|(partition, cursor)| {
            choose(cursor).map(|offset| (partition.clone(), (offset, "".into())))
        });
        chosen.collect()
    }

    pub(super) fn committed(&mut self, offsets: &Offsets) {
        for (partition, (offset, _)) in offsets {
            if let Some(cursor) = self.cursors.get_mut(partition) {
                cursor.committed = Some(*offset);
            }
        }
    }

    /// The client has committed offsets of its own choice. What it acknowledged before is older, so
    /// no automatic commit may replace them with that.
    pub(super) fn overridden(&mut self, offsets: &Offsets) {
        for partition in offsets.keys() {
            if let Some(cursor) = self.cursors.get_mut(partition) {
                cursor.acknowledged = None;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partition(index: i32) -> Partition {
        ("t".into(), index)
    }

    fn rebalance(positions: &mut Positions, indexes: &[i32], is_continuous: bool) {
        let named = Named::from([("t".into(), indexes.iter().copied().collect())]);
        positions.rebalanced(Generation::default(), &named, is_continuous);
    }

    /// A subscriber at its commit 5 in partition 0, that has delivered up to 8 in partition 1.
    fn reading() -> Positions {
        let mut positions = Positions::default();
        positions.subscribe(BTreeSet::new()).expect("it is idle");
        rebalance(&mut positions, &[0, 1, 2], false);
        positions.found(positions.epoch(), &partition(0), 5, true);
        assert!(positions.deliver(positions.epoch(), [(partition(1), Position::At(8))].into()));
        positions
    }

    fn moved(positions: &Positions) -> Vec<(i32, i64)> {
        positions.to_auto_commit().iter().map(|(key, value)| (key.1, value.0)).collect()
    }

    #[test]
    fn only_what_was_acknowledged_is_committed_and_only_once() {
        let mut positions = reading();
        assert_eq!(moved(&positions), []);
        positions.acknowledge();
        assert_eq!((moved(&positions), positions.to_commit().len()), (vec![(1, 8)], 2));
        positions.committed(&positions.to_auto_commit());
        assert_eq!(moved(&positions), []);
    }

    #[test]
    fn an_automatic_commit_does_not_undo_the_clients_own() {
        let mut positions = reading();
        positions.acknowledge();
        assert!(positions.deliver(positions.epoch(), [(partition(1), Position::At(12))].into()));
        positions.overridden(&[(partition(1), (11, "".into()))].into());
        assert_eq!(moved(&positions), []);
        positions.acknowledge();
        assert_eq!(moved(&positions), [(1, 12)]);
    }

    #[test]
    fn records_from_before_a_change_are_not_delivered() {
        let changes: [fn(&mut Positions); 4] = [
            Positions::revoke,
            Positions::clear,
            |positions| positions.lose(None),
            |positions| positions.seek(&[(partition(2), 0)].into()).expect("it is assigned"),
        ];
        for change in changes {
            let mut positions = reading();
            let epoch = positions.epoch();
            change(&mut positions);
            assert!(!positions.deliver(epoch, [(partition(1), Position::At(9))].into()));
            positions.acknowledge();
            assert!(!moved(&positions).contains(&(1, 9)));
        }
    }

    #[test]
    fn a_partition_keeps_its_position_only_if_nobody_else_had_it() {
        for (is_continuous, position) in [(true, Position::At(8)), (false, Position::Committed)] {
            let mut positions = reading();
            positions.revoke();
            assert!(positions.readable().is_empty());
            rebalance(&mut positions, &[1, 3], is_continuous);
            let expected = [(partition(1), position), (partition(3), Position::Committed)];
            assert_eq!(positions.readable(), expected.into());
        }
    }

    #[test]
    fn a_subscriber_cannot_assign_or_seek_in_other_partitions() {
        let mut positions = reading();
        let seek = positions.seek(&[(partition(1), 0), (partition(7), 0)].into());
        for refused in [seek, positions.assign([partition(0)].into())] {
            assert_eq!(refused.map_err(|error| error.code), Err(ILLEGAL_STATE));
        }
        positions.acknowledge();
        assert_eq!(moved(&positions), [(1, 8)]);
    }
}
