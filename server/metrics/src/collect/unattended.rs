//! Has leaders load the share-partitions that have work to do without a worker: a dead letter is
//! due, or the log has deleted unfinished jobs. Only the survey of lag sees all of those.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::id::TopicPartition;
use corelog_core::io::request::Request;
use corelog_core::io::share::{ShareCall, ShareRequest};
use corelog_core::metadata::Image;
use corelog_core::mirror;

use super::leaders::Leaders;
use crate::monitor::Shards;

/// Partitions of one request.
const AT_ONCE: usize = 250;

/// Share groups, each with such partitions.
pub(super) type Unattended = Vec<(Arc<str>, Vec<TopicPartition>)>;

/// A request that fails is repeated after the next survey.
pub(super) async fn load(
    shards: &Shards,
    image: &Image,
    mut leaders: Option<&mut Leaders>,
    unattended: Unattended,
) {
    for (group, partitions) in unattended {
        let mut parts = BTreeMap::<_, Vec<TopicPartition>>::new();
        for partition in partitions {
            // A mirror or a restore sets the start offsets in the topics that it writes.
            let topic = image.topic_by_id(partition.topic);
            if topic.is_some_and(|topic| mirror::mirror_of(topic).is_none())
                && let Some(state) = image.partition(partition)
            {
                parts.entry((state.leader.0, partition.topic)).or_default().push(partition);
            }
        }
        for ((leader, _), partitions) in parts {
            for some in partitions.chunks(AT_ONCE) {
                if let Some(leaders) = &mut leaders
                    && leader != shards.identity.node_id
                {
                    leaders.load_queues(image, &group, some).await;
                } else if shards.submit(vec![request(&group, some)]).await.is_err() {
                    return;
                }
            }
        }
    }
}

fn request(group: &Arc<str>, partitions: &[TopicPartition]) -> Request {
    let (group, member, partitions) = (group.clone(), "".into(), partitions.to_vec());
    let call = ShareCall { group, member, session: 0, partitions, request: ShareRequest::Load };
    Request::Share(Box::new(call))
}
