//! Consumer groups, their consumers, and the consumers' partitions.

use crate::admin::groups::{self, Consumer, Group};
use crate::call::{Call, Reply};
use crate::error::{Result, brief, not_found};
use crate::json::Object;
use crate::link::{self, Link};

pub(crate) async fn list(call: Call) -> Reply {
    let (cluster, all) = (call.cluster(), groups::list(call.client()).await?);
    let data = all.iter().map(|group| describe(&cluster, group));
    call.ok(link::list("KafkaConsumerGroupList", &cluster.url_of("consumer-groups"), data)?)
}

/// The group of the path.
pub(super) async fn find(call: &Call) -> Result<Group> {
    Box::pin(groups::describe(call.client(), call.path("consumer_group_id"))).await
}

pub(super) fn link_of(cluster: &Link, group: &Group) -> Link {
    cluster.child("consumer-group", &*group.id)
}

pub(crate) async fn get(call: Call) -> Reply {
    call.ok(describe(&call.cluster(), &find(&call).await?))
}

fn describe(cluster: &Link, group: &Group) -> Object {
    let link = link_of(cluster, group);
    link.resource("KafkaConsumerGroup")
        .with("consumer_group_id", &*group.id)
        .with("is_simple", group.is_simple)
        .with("partition_assignor", &*group.assignor)
        .with("state", group.state.replace("Rebalance", "_Rebalance").to_ascii_uppercase())
        .with("type", if group.is_classic { "CLASSIC" } else { "CONSUMER" })
        .with("is_mixed_consumer_group", group.is_mixed)
        .with("coordinator", cluster.child("broker", group.coordinator).related())
        .with("consumers", link.related_at("consumers"))
        .with("lag_summary", link.related_at("lag-summary"))
}

pub(crate) async fn consumers(call: Call) -> Reply {
    let (cluster, mut group) = (call.cluster(), find(&call).await?);
    group.members.sort_by(|one, other| one.id.cmp(&other.id));
    let data = group.members.iter().map(|member| describe_consumer(&cluster, &group, member));
    call.ok(link::list("KafkaConsumerList", &link_of(&cluster, &group).url_of("consumers"), data)?)
}

fn member<'a>(call: &Call, group: &'a Group) -> Result<&'a Consumer> {
    let id = call.path("consumer_id");
    let found = group.members.iter().find(|member| *member.id == *id);
    found.ok_or_else(|| not_found(format!("the group has no consumer `{}`", brief(id))))
}

pub(crate) async fn consumer(call: Call) -> Reply {
    let group = find(&call).await?;
    call.ok(describe_consumer(&call.cluster(), &group, member(&call, &group)?))
}

fn describe_consumer(cluster: &Link, group: &Group, member: &Consumer) -> Object {
    let link = link_of(cluster, group).child("consumer", &*member.id);
    link.resource("KafkaConsumer")
        .with("consumer_group_id", &*group.id)
        .with("consumer_id", &*member.id)
        .with("instance_id", member.instance_id.as_deref())
        .with("client_id", &*member.client_id)
        .with("assignments", link.related_at("assignments"))
}

pub(crate) async fn assignments(call: Call) -> Reply {
    let (cluster, group) = (call.cluster(), find(&call).await?);
    let member = member(&call, &group)?;
    let data = member.partitions.iter();
    let data = data.map(|(topic, index)| assignment_of(&cluster, &group, member, topic, *index));
    let url = link_of(&cluster, &group).child("consumer", &*member.id).url_of("assignments");
    call.ok(link::list("KafkaConsumerAssignmentList", &url, data)?)
}

pub(crate) async fn assignment(call: Call) -> Reply {
    let (group, topic, index) =
        (find(&call).await?, call.path("topic_name"), call.id("partition_id")?);
    let member = member(&call, &group)?;
    if !member.partitions.contains(&(topic.into(), index)) {
        return Err(not_found(format!("{}-{index} is not assigned to the consumer", brief(topic))));
    }
    call.ok(assignment_of(&call.cluster(), &group, member, topic, index))
}

fn assignment_of(
    cluster: &Link,
    group: &Group,
    member: &Consumer,
    topic: &str,
    index: i32,
) -> Object {
    let of_group = link_of(cluster, group);
    let link = of_group.child("consumer", &*member.id).child("assignment", topic);
    link.child("partition", index)
        .resource("KafkaConsumerAssignment")
        .with("consumer_group_id", &*group.id)
        .with("consumer_id", &*member.id)
        .with("topic_name", topic)
        .with("partition_id", index)
        .with("partition", cluster.partition(topic, index).related())
        .with("lag", of_group.child("lag", topic).child("partition", index).related())
}
