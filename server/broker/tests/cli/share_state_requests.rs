//! Requests to share coordinators: for states that exist, for others, and invalid ones.

use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;
use corelog_wire::messages::share_group_state::{
    DeleteShareGroupStateRequest, DeleteStatePartition, DeleteStateTopic,
    InitializeShareGroupStateRequest, InitializeStatePartition, InitializeStateTopic,
    ReadShareGroupStateRequest, ReadShareGroupStateSummaryRequest, ReadStatePartition,
    ReadStateTopic, StateBatch, WriteShareGroupStateRequest, WriteStatePartition, WriteStateTopic,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::answers::Asker;

/// The first id is that of a topic.
pub(crate) fn ask_everything(asker: &mut Asker, groups: &[Str], ids: [Uuid; 3]) {
    let coordinator_keys = vec![format!("g:{}:0", ids[0]).into()];
    asker.ask_all(&FindCoordinatorRequest { key_type: 2, coordinator_keys, ..Default::default() });
    for group in groups {
        for topic_id in ids {
            for partition in [0, -1, i32::MAX] {
                ask_about(asker, group, topic_id, partition);
            }
        }
    }
}

fn ask_about(asker: &mut Asker, group: &Str, topic_id: Uuid, partition: i32) {
    let partitions = vec![InitializeStatePartition { partition, state_epoch: 1, start_offset: -1 }];
    let topics = vec![InitializeStateTopic { topic_id, partitions }];
    asker.ask_all(&InitializeShareGroupStateRequest { group_id: group.clone(), topics });
    for (last_offset, delivery_state) in [(9, 2), (-5, 0), (i64::MAX, 4), (9, 5)] {
        let batch = StateBatch { first_offset: 5, last_offset, delivery_state, delivery_count: 1 };
        let (state_batches, state_epoch) = (vec![batch], 1);
        let part =
            WriteStatePartition { partition, state_epoch, state_batches, ..Default::default() };
        let topics = vec![WriteStateTopic { topic_id, partitions: vec![part] }];
        asker.ask_all(&WriteShareGroupStateRequest { group_id: group.clone(), topics });
    }
    let partitions = vec![ReadStatePartition { partition, ..Default::default() }];
    let topics = vec![ReadStateTopic { topic_id, partitions }];
    asker.ask_all(&ReadShareGroupStateRequest { group_id: group.clone(), topics: topics.clone() });
    asker.ask_all(&ReadShareGroupStateSummaryRequest { group_id: group.clone(), topics });
    let partitions = vec![DeleteStatePartition { partition }];
    let topics = vec![DeleteStateTopic { topic_id, partitions }];
    asker.ask_all(&DeleteShareGroupStateRequest { group_id: group.clone(), topics });
}
