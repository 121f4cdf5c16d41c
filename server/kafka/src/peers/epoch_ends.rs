//! A coordinator's question to a leader: OffsetForLeaderEpoch.

use std::collections::BTreeMap;

use corelog_core::id::Offset;
use corelog_core::io::peer::{LogBound, OffsetQuestion, PeerError, PeerFailure, PeerResponse};
use corelog_wire::messages::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};

use crate::peers::call::{PeerCall, ResponseOf, Sender, grouped};
use crate::peers::errors::{MISSING, result_of};

/// The replica id of a consumer.
const CONSUMER: i32 = -1;

pub(super) struct EpochEnds(pub(super) Vec<OffsetQuestion>);

impl EpochEnds {
    /// Whether these questions are for this API, and not for ListOffsets.
    pub(super) fn are_asked(questions: &[OffsetQuestion]) -> bool {
        questions.first().is_some_and(|first| matches!(first.bound, LogBound::EpochEnd(_)))
    }
}

impl PeerCall for EpochEnds {
    type Request = OffsetForLeaderEpochRequest;

    fn elements(&self) -> usize {
        self.0.len()
    }

    fn request(&self, _: &Sender, _: i16) -> Self::Request {
        let parts =
            self.0.iter().map(|OffsetQuestion { partition: (name, index), epoch, bound }| {
                let LogBound::EpochEnd(ended) = bound else {
                    unreachable!("{bound:?} is no epoch")
                };
                let (current_leader_epoch, leader_epoch) = (epoch.0, ended.0);
                (
                    &**name,
                    OffsetForLeaderPartition {
                        partition: *index,
                        current_leader_epoch,
                        leader_epoch,
                    },
                )
            });
        let topics = grouped(parts)
            .map(|(name, partitions)| OffsetForLeaderTopic { topic: name.into(), partitions });
        OffsetForLeaderEpochRequest { replica_id: CONSUMER, topics: topics.collect() }
    }

    fn response(self, response: ResponseOf<Self>) -> Result<PeerResponse, PeerFailure> {
        let mut results = BTreeMap::new();
        for topic in &response.topics {
            for part in &topic.partitions {
                let end = match part.end_offset {
                    end @ 0.. => Ok(Offset(end)),
                    _ => Err(PeerError::OffsetNotAvailable),
                };
                results
                    .insert((&*topic.topic, part.partition), result_of(part.error_code).and(end));
            }
        }
        let ordered = self.0.iter().map(|OffsetQuestion { partition: (name, index), .. }| {
            results.get(&(&**name, *index)).copied().unwrap_or(Err(MISSING))
        });
        Ok(PeerResponse::ListOffsets(ordered.collect()))
    }
}
