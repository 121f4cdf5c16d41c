//! How far a group's commits are behind the ends of the logs.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};

use corelog_client::nonblocking::{EARLIEST, LATEST};

use super::groups::{find, link_of};
use crate::admin::groups::{Consumer, Group};
use crate::admin::offsets::{self, Partition};
use crate::admin::topics;
use crate::call::{Call, Reply};
use crate::error::{Result, brief, not_found};
use crate::json::Object;
use crate::link::{self, Link};

struct Lag<'a> {
    partition: Partition,
    committed: i64,
    end: i64,
    consumer: Option<&'a Consumer>,
}

impl Lag<'_> {
    fn records(&self) -> i64 {
        self.end.saturating_sub(self.committed).max(0)
    }

    /// The consumer's id, instance id and client id. Confluent has empty ids for no consumer.
    fn ids(&self) -> (&str, Option<&str>, &str) {
        let ids = self.consumer.map(|one| (&*one.id, one.instance_id.as_deref(), &*one.client_id));
        ids.unwrap_or_default()
    }

    fn describe(&self, cluster: &Link, group: &Group) -> Object {
        let ((topic, index), (id, instance_id, client_id)) = (&self.partition, self.ids());
        let link = link_of(cluster, group).child("lag", topic).child("partition", index);
        link.resource("KafkaConsumerLag")
            .with("consumer_group_id", &*group.id)
            .with("topic_name", &**topic)
            .with("partition_id", index)
            .with("consumer_id", id)
            .with("instance_id", instance_id)
            .with("client_id", client_id)
            .with("current_offset", self.committed)
            .with("log_end_offset", self.end)
            .with("lag", self.records())
    }
}

/// The lag in each partition with a commit, the greatest first. Never empty.
async fn lags<'a>(call: &Call, group: &'a Group) -> Result<Vec<Lag<'a>>> {
    let committed = Box::pin(offsets::all(call.client(), &group.id)).await?;
    if committed.is_empty() {
        return Err(not_found(format!("group `{}` has committed no offset", brief(&*group.id))));
    }
    let named = Vec::from_iter(committed.keys().map(|(topic, index)| (&**topic, *index)));
    let ends = topics::offsets(call.client(), &named, LATEST).await?;
    let mut owners = HashMap::new();
    for member in &group.members {
        owners.extend(member.partitions.iter().map(|partition| (partition, member)));
    }
    let mut lags =
        Vec::from_iter(committed.into_iter().zip(ends).map(|((partition, offset), end)| Lag {
            consumer: owners.get(&partition).copied(),
            partition,
            committed: offset.0,
            end,
        }));
    lags.sort_by_key(|lag| Reverse(lag.records()));
    Ok(lags)
}

/// The partitions of the group's topics that have no commit, and may have records. Their lag
/// depends on the consumers' `auto.offset.reset`, so the sums lack it.
async fn uncommitted(call: &Call, group: &Group, lags: &[Lag<'_>]) -> Result<usize> {
    let committed =
        BTreeSet::from_iter(lags.iter().map(|lag| (&*lag.partition.0, lag.partition.1)));
    let assigned = group.members.iter().flat_map(|member| &member.partitions);
    let mut lacking = BTreeSet::from_iter(assigned.map(|(topic, index)| (&**topic, *index)));
    for topic in BTreeSet::from_iter(committed.iter().map(|(topic, _)| *topic)) {
        let count = topics::partition_count(call.client(), topic).await?;
        lacking.extend((0..count).map(|index| (topic, index)));
    }
    let lacking = Vec::from_iter(lacking.difference(&committed).copied());
    let Ok(starts) = topics::offsets(call.client(), &lacking, EARLIEST).await else {
        return Ok(lacking.len());
    };
    let ends = topics::offsets(call.client(), &lacking, LATEST).await.unwrap_or_default();
    Ok(lacking.len() - starts.iter().zip(&ends).filter(|(start, end)| start >= end).count())
}

pub(crate) async fn list(call: Call) -> Reply {
    let (cluster, group) = (call.cluster(), find(&call).await?);
    let lags = lags(&call, &group).await?;
    let data = lags.iter().map(|lag| lag.describe(&cluster, &group));
    call.ok(link::list("KafkaConsumerLagList", &link_of(&cluster, &group).url_of("lags"), data)?)
}

pub(crate) async fn get(call: Call) -> Reply {
    let (group, topic, index) =
        (find(&call).await?, call.path("topic_name"), call.id("partition_id")?);
    let lags = lags(&call, &group).await?;
    let found = lags.iter().find(|lag| (&*lag.partition.0, lag.partition.1) == (topic, index));
    let missing = || not_found(format!("the group has no offset in {}-{index}", brief(topic)));
    call.ok(found.ok_or_else(missing)?.describe(&call.cluster(), &group))
}

pub(crate) async fn summary(call: Call) -> Reply {
    let (cluster, group) = (call.cluster(), find(&call).await?);
    let (link, lags) = (link_of(&cluster, &group), lags(&call, &group).await?);
    let uncommitted = Box::pin(uncommitted(&call, &group, &lags)).await?;
    let ((topic, index), (id, instance_id, client_id)) = (&lags[0].partition, lags[0].ids());
    let consumer = match id {
        "" => link.related_at("consumers"),
        id => link.child("consumer", id).related(),
    };
    let summary = link
        .below("lag-summary", "lag-summary")
        .resource("KafkaConsumerGroupLagSummary")
        .with("consumer_group_id", &*group.id)
        .with("max_lag", lags[0].records())
        .with("total_lag", lags.iter().map(Lag::records).fold(0, i64::saturating_add))
        .with("uncommitted_partitions", i32::try_from(uncommitted).unwrap_or(i32::MAX))
        .with("max_lag_consumer_id", id)
        .with("max_lag_consumer", consumer)
        .with("max_lag_client_id", client_id)
        .with("max_lag_instance_id", instance_id)
        .with("max_lag_topic_name", &**topic)
        .with("max_lag_partition_id", index)
        .with("max_lag_partition", cluster.partition(topic, *index).related());
    call.ok(summary)
}
