//! Extends a retriable refusal to the batches that a producer has pipelined behind it.
//!
//! If this broker takes a partition over between two batches, the first gets NOT_LEADER_OR_FOLLOWER
//! and the second is out of order. For OUT_OF_ORDER_SEQUENCE_NUMBER librdkafka raises its epoch and
//! resends all unacknowledged batches, which duplicates those that the previous leader has stored.

use std::collections::BTreeMap;

use crate::id::TopicPartition;
use crate::io::request::AppendError;
use crate::record::Sequence;

/// Partitions that one connection remembers. A further one evicts another.
const MAX_PARTITIONS: usize = 256;

/// An idempotent producer has at most five batches of a partition in flight.
const MAX_PIPELINED: u8 = 4;

/// The partitions whose latest batch on one connection was refused before its sequence was checked.
#[derive(Debug, Default)]
pub struct PipelinedRefusals(BTreeMap<TopicPartition, Refusal>);

#[derive(Debug)]
struct Refusal {
    error: AppendError,
    sequence: Sequence,
    /// Later batches that have got its error.
    pipelined: u8,
}

impl PipelinedRefusals {
    /// Takes the result of each batch with a sequence, in the order of the requests.
    pub fn apply<T>(
        &mut self,
        partition: TopicPartition,
        sequence: Sequence,
        result: &mut Result<T, AppendError>,
    ) {
        use AppendError::{
            Busy, DiskFull, NotEnoughReplicas, NotLeader, OutOfOrder, Unchecked, Undecided,
        };
        let refusal = match (&*result, self.0.remove(&partition)) {
            (
                Err(
                    error @ (NotLeader
                    | NotEnoughReplicas
                    | Busy
                    | DiskFull
                    | Undecided
                    | Unchecked
                    | AppendError::NotRecompressed
                    | AppendError::TooManyProducers
                    | AppendError::Mirror(_)),
                ),
                _,
            ) => Refusal { error: error.clone(), sequence, pipelined: 0 },
            (Err(OutOfOrder { .. }), Some(earlier))
                if earlier.sequence.precedes(sequence) && earlier.pipelined < MAX_PIPELINED =>
            {
                *result = Err(earlier.error.clone());
                Refusal { pipelined: earlier.pipelined + 1, ..earlier }
            }
            _ => return,
        };
        if self.0.len() == MAX_PARTITIONS {
            self.0.pop_first();
        }
        self.0.insert(partition, refusal);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{PartitionIndex, TopicId};

    fn partition(index: u32) -> TopicPartition {
        TopicPartition { topic: TopicId::default(), index: PartitionIndex(index) }
    }

    /// Results as letters: not leader, busy, undecided, unchecked schemas, gap, accepted.
    fn result(letter: char) -> Result<(), AppendError> {
        match letter {
            'n' => Err(AppendError::NotLeader),
            'b' => Err(AppendError::Busy),
            'u' => Err(AppendError::Undecided),
            's' => Err(AppendError::Unchecked),
            'g' => Err(AppendError::OutOfOrder { expected: Sequence(0), got: Sequence(0) }),
            _ => Ok(()),
        }
    }

    #[test]
    fn only_a_gap_behind_a_refused_batch_gets_its_error() {
        let rows: [(&str, &[i32], &str, &str); 10] = [
            ("a takeover between batches", &[1, 2, 3, 4], "nngg", "nnnn"),
            ("a takeover without memory", &[1, 2, 3], "nbg", "nbb"),
            ("the coordinator moves", &[1, 2], "ug", "uu"),
            ("the schemas are loaded between batches", &[1, 2], "sg", "ss"),
            ("sequences wrap", &[i32::MAX, 0], "ng", "nn"),
            ("no refusal", &[1, 3], "ag", "ag"),
            ("the refused batch is out of order", &[5, 6, 5, 6], "nggg", "nngg"),
            ("the retry was accepted", &[1, 1, 7], "nag", "nag"),
            ("a gap persists", &[1, 9, 9, 9, 9, 9, 9], "ngggggg", "nnnnngg"),
            ("a later batch is accepted", &[1, 2], "na", "na"),
        ];
        for (name, sequences, results, expected) in rows {
            let mut refusals = PipelinedRefusals::default();
            for ((sequence, given), expected) in
                sequences.iter().zip(results.chars()).zip(expected.chars())
            {
                let mut found = result(given);
                refusals.apply(partition(0), Sequence(*sequence), &mut found);
                assert_eq!(found, result(expected), "{name}: sequence {sequence}");
            }
        }
    }

    #[test]
    fn a_connection_remembers_a_bounded_number_of_partitions() {
        let (mut refusals, last) = (PipelinedRefusals::default(), 2 * MAX_PARTITIONS as u32);
        for index in 0..=last {
            refusals.apply(partition(index), Sequence(1), &mut result('n'));
        }
        assert_eq!(refusals.0.len(), MAX_PARTITIONS);
        for (index, expected) in [(0, 'g'), (last, 'n'), (last + 1, 'g')] {
            let mut found = result('g');
            refusals.apply(partition(index), Sequence(2), &mut found);
            assert_eq!(found, result(expected), "partition {index}");
        }
    }
}
