//! Requests to the share coordinators of another broker: APIs 83 to 87.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::id::{LeaderEpoch, Offset};
use corelog_core::io::peer::{PeerError, PeerFailure, PeerResponse};
use corelog_core::share::state::{Reply, Request, StateError};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::share_group_state::{
    DeleteShareGroupStateRequest, DeleteStatePartition, DeleteStateTopic,
    InitializeShareGroupStateRequest, InitializeStatePartition, InitializeStateTopic,
    LogEpochStart, ReadShareGroupStateRequest, ReadShareGroupStateSummaryRequest,
    ReadStatePartition, ReadStatePartitionResult, ReadStateTopic, StatePartitionResult,
    SummaryPartitionResult, WriteShareGroupStateRequest, WriteStatePartition, WriteStateTopic,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::peers::call::{PeerCall, ResponseOf, Sender, grouped, wire_index};
use crate::share_state;
use crate::translate::share_state::of_code;

/// Defines the call of an API from its translations of one share-partition. All requests of a call
/// are of its kind and of one group.
macro_rules! state_call {
    ($call:ident => $request:ident, $topic:ident, $part:ident, $reply:ident) => {
        pub(super) struct $call(pub(super) Vec<Arc<Request>>);

        impl PeerCall for $call {
            type Request = $request;

            fn elements(&self) -> usize {
                self.0.iter().map(|request| elements(request)).sum()
            }

            fn request(&self, _: &Sender, _: i16) -> $request {
                let parts = self.0.iter().map(|request| {
                    let (topic, index) = place(request);
                    (topic, $part(index, request))
                });
                let topics =
                    grouped(parts).map(|(topic_id, partitions)| $topic { topic_id, partitions });
                let group = self.0.first().map_or("", |request| &request.key().group);
                $request { group_id: Str::from(group), topics: topics.collect() }
            }

            fn response(self, response: ResponseOf<Self>) -> Result<PeerResponse, PeerFailure> {
                let mut found = BTreeMap::new();
                for topic in &response.results {
                    for part in &topic.partitions {
                        // As a failure of the whole request, the missing right is logged.
                        if part.error_code == ErrorCode::ClusterAuthorizationFailed {
                            let error = PeerError::ClusterAuthorizationFailed;
                            return Err(PeerFailure::Refused(error));
                        }
                        let result = of_code(part.error_code).and_then(|()| $reply(part));
                        found.insert((topic.topic_id, part.partition), result);
                    }
                }
                let ordered = self.0.iter().map(|request| found.remove(&place(request)));
                let ordered = ordered.map(|result| result.unwrap_or(Err(StateError::Unknown)));
                Ok(PeerResponse::ShareState(ordered.collect()))
            }
        }
    };
}

state_call!(InitializeState => InitializeShareGroupStateRequest, InitializeStateTopic,
    initialize, done);
state_call!(ReadState => ReadShareGroupStateRequest, ReadStateTopic, read, state);
state_call!(WriteState => WriteShareGroupStateRequest, WriteStateTopic, write, done);
state_call!(DeleteState => DeleteShareGroupStateRequest, DeleteStateTopic, delete, done);
state_call!(ReadSummary => ReadShareGroupStateSummaryRequest, ReadStateTopic, read, summary);

fn elements(request: &Request) -> usize {
    match request {
        Request::Write { batches, .. } => 1 + batches.len(),
        Request::Read { log: Some(log), .. } => 1 + log.starts.len(),
        _ => 1,
    }
}

fn place(request: &Request) -> (Uuid, i32) {
    let partition = request.key().partition;
    (Uuid(partition.topic.0), wire_index(partition))
}

fn initialize(partition: i32, request: &Request) -> InitializeStatePartition {
    let Request::Initialize { state_epoch, start, .. } = request else {
        unreachable!("an Initialize has {request:?}")
    };
    InitializeStatePartition { partition, state_epoch: *state_epoch, start_offset: start.0 }
}

/// The coordinator ignores the leader epoch of a summary.
fn read(partition: i32, request: &Request) -> ReadStatePartition {
    let leader_epoch = match request {
        Request::Read { leader_epoch, .. } => leader_epoch.0,
        _ => 0,
    };
    let mut part = ReadStatePartition { partition, leader_epoch, ..Default::default() };
    if let Request::Read { log: Some(log), .. } = request {
        let convert = |(epoch, start): &(LeaderEpoch, Offset)| LogEpochStart {
            leader_epoch: epoch.0,
            start_offset: start.0,
        };
        part.log_end_offset = log.end.0;
        part.log_epochs = log.starts.iter().map(convert).collect();
    }
    part
}

fn write(partition: i32, request: &Request) -> WriteStatePartition {
    let Request::Write {
        state_epoch, leader_epoch, start, delivery_complete_count, batches, ..
    } = request
    else {
        unreachable!("a Write has {request:?}")
    };
    WriteStatePartition {
        partition,
        state_epoch: *state_epoch,
        leader_epoch: leader_epoch.0,
        start_offset: start.0,
        delivery_complete_count: *delivery_complete_count,
        state_batches: share_state::to_wire(batches),
    }
}

fn delete(partition: i32, _: &Request) -> DeleteStatePartition {
    DeleteStatePartition { partition }
}

fn done(_: &StatePartitionResult) -> Result<Reply, StateError> {
    Ok(Reply::Done)
}

fn state(part: &ReadStatePartitionResult) -> Result<Reply, StateError> {
    let batches = share_state::from_wire(&part.state_batches).ok_or(StateError::Unknown)?;
    Ok(Reply::State { state_epoch: part.state_epoch, start: Offset(part.start_offset), batches })
}

fn summary(part: &SummaryPartitionResult) -> Result<Reply, StateError> {
    Ok(Reply::Summary {
        state_epoch: part.state_epoch,
        leader_epoch: LeaderEpoch(part.leader_epoch),
        start: Offset(part.start_offset),
        delivery_complete_count: part.delivery_complete_count,
        has_due_letters: part.has_due_letters,
        waiting: u32::try_from(part.waiting_records).ok(),
    })
}
