//! Asks the coordinators of a running cluster about groups, and sets their positions.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use corelog_base::id::{Offset, PartitionIndex, TopicId, TopicPartition};
use corelog_client::ClientError;
use corelog_client::nonblocking::{
    BoxFuture, Broker, Client, Connection, Connector, EARLIEST, Identity, LATEST, Pool, Target,
};
use corelog_coordinator::group::name::GroupId;
use corelog_coordinator::group::record::{Committed, OffsetKey};
use corelog_coordinator::share::ShareKey;
use corelog_metadata::metadata::Topic;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, ShareOffsetsGroup,
};
use corelog_wire::messages::list_groups::ListGroupsRequest;
use corelog_wire::messages::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};

use super::context::{Context, all};
use super::groups;
use crate::error::{Result, check};
use crate::host::{Host, Moved};
use crate::plan::positions::{Position, State};

struct Plain(Arc<dyn Host>);

impl Connector for Plain {
    fn connect<'a>(
        &'a self,
        broker: Option<&'a Broker>,
        identity: &'a Identity,
    ) -> BoxFuture<'a, Result<Connection, ClientError>> {
        let client_id = self.0.groups_client_id();
        Box::pin(async move { Ok(self.0.connect(broker, identity).await?.named(client_id)) })
    }
}

pub(super) struct Coordinators<'a> {
    cx: &'a Context,
    client: Client,
}

/// A group that exists.
pub(super) struct Listed {
    pub(super) is_queue: bool,
    pub(super) has_members: bool,
}

impl Coordinators<'_> {
    pub(super) fn new(cx: &Context) -> Coordinators<'_> {
        let client = Pool::new(Arc::new(Plain(cx.host.clone()))).client(Identity::Node);
        Coordinators { cx, client: client.with_timeout(cx.client.timeout()) }
    }

    /// All groups. A coordinator refuses a change by itself, if members have joined since.
    pub(super) async fn list(&self) -> Result<BTreeMap<String, Listed>> {
        let of = async |id: i32| -> Result<_> {
            let target = if id == self.cx.node.id { Target::Any } else { Target::Broker(id) };
            let response = self.client.call(target, &ListGroupsRequest::default()).await?;
            check(response.error_code, None, format_args!("the groups of broker {id}"))?;
            Ok(response.groups)
        };
        let attempt = async || {
            let image = self.cx.image().await?;
            all(image.brokers().filter(|one| !one.is_fenced).map(|one| of(one.id.0))).await
        };
        let groups = self.cx.retry(attempt).await?.into_iter().flatten().map(|one| {
            let is_queue = one.group_type.eq_ignore_ascii_case("share");
            let has_members = !matches!(&*one.group_state, "Empty" | "Dead");
            (one.group_id.to_string(), Listed { is_queue, has_members })
        });
        Ok(groups.collect())
    }

    /// A group's present offsets, or a queue's start offsets.
    pub(super) async fn positions(
        &self,
        group: &str,
        is_queue: bool,
    ) -> Result<BTreeMap<(TopicId, i32), i64>> {
        let attempt = async || {
            let found = if is_queue { self.starts(group).await } else { self.offsets(group).await };
            found.inspect_err(|_| self.client.forget_group(group))
        };
        let found = self.cx.retry(attempt).await?;
        Ok(found.into_iter().filter(|(_, offset)| *offset >= 0).collect())
    }

    async fn offsets(&self, group: &str) -> Result<Vec<((TopicId, i32), i64)>> {
        let asked = OffsetFetchRequestGroup { group_id: group.into(), ..Default::default() };
        let groups = vec![OffsetFetchRequestGroup { topics: None, ..asked }];
        let request = OffsetFetchRequest { groups, ..Default::default() };
        let (image, mut found) = (self.cx.image().await?, Vec::new());
        for one in self.client.call(Target::Group(group), &request).await?.groups {
            if one.error_code != ErrorCode::GroupIdNotFound {
                check(one.error_code, None, format_args!("group {group}"))?;
            }
            for topic in one.topics {
                let id = image.topic(&topic.name).map_or(TopicId(topic.topic_id.0), |it| it.id);
                let own = topic.partitions.iter();
                found.extend(own.map(|it| ((id, it.partition_index), it.committed_offset)));
            }
        }
        Ok(found)
    }

    async fn starts(&self, group: &str) -> Result<Vec<((TopicId, i32), i64)>> {
        let groups = vec![ShareOffsetsGroup { group_id: group.into(), topics: None }];
        let (request, mut found) = (DescribeShareGroupOffsetsRequest { groups }, Vec::new());
        let what = format!("share group {group}");
        for one in self.client.call(Target::Group(group), &request).await?.groups {
            if one.error_code != ErrorCode::GroupIdNotFound {
                check(one.error_code, one.error_message.as_ref(), &what)?;
            }
            for topic in &one.topics {
                for it in &topic.partitions {
                    check(it.error_code, it.error_message.as_ref(), &what)?;
                    found.push(((TopicId(topic.topic_id.0), it.partition_index), it.start_offset));
                }
            }
        }
        Ok(found)
    }

    /// Sets the positions of one group in a topic, and records that as the operator's change. `old`
    /// has the group's [`Self::positions`].
    pub(super) async fn set(
        &self,
        topic: &Topic,
        positions: Vec<Position>,
        old: &BTreeMap<(TopicId, i32), i64>,
    ) -> Result<()> {
        assert!(!self.cx.order.dry_run, "a dry run writes nothing");
        let Some(first) = positions.first() else { return Ok(()) };
        let (name, is_queue) = (first.group.clone(), first.state.is_queue());
        let moves = Vec::from_iter(positions.iter().map(|one| {
            (one.partition, old.get(&(topic.id, one.partition)).copied(), one.state.offset().0)
        }));
        let (mut offsets, mut shares) = (Vec::new(), Vec::new());
        for Position { group, partition, state, .. } in positions {
            match state {
                State::Offset(committed) => {
                    let key =
                        OffsetKey { group: GroupId(group), topic: topic.name.clone(), partition };
                    offsets.push((key, Committed { topic: Some(topic.id), ..committed }));
                }
                State::Queue(progress) => {
                    let index = PartitionIndex(partition.cast_unsigned());
                    let partition = TopicPartition { topic: topic.id, index };
                    shares.push((ShareKey { group, partition }, progress));
                }
            }
        }
        groups::set(self.cx, &self.client, &offsets, shares).await?;
        let moved = Moved { group: &name, is_queue, topic: &topic.name, offsets: moves };
        self.cx.host.record(&self.cx.operator, &moved);
        Ok(())
    }
}

/// The present offsets of these partitions.
pub(super) async fn ranges(cx: &Context, topic: &str, of: &[i32]) -> Result<Vec<Range<Offset>>> {
    let places = Vec::from_iter(of.iter().map(|index| (topic, *index)));
    let offsets = async |time: i64| -> Result<Vec<Offset>> {
        let found = cx.client.list_offsets(&places, time).await?;
        found.into_iter().map(|one| Ok(Offset(one?))).collect()
    };
    let starts = cx.retry(async || offsets(EARLIEST).await).await?;
    let ends = cx.retry(async || offsets(LATEST).await).await?;
    Ok(starts.into_iter().zip(ends).map(|(start, end)| start..end).collect())
}
