//! Asks the brokers for their retention, and the store for the age of the records.

use std::collections::{BTreeMap, BTreeSet};

use corelog_client::nonblocking::Target;
use corelog_core::id::TopicId;
use corelog_core::metadata::record::BrokerId;
use corelog_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use corelog_wire::text::Str;

use super::context::{Context, all};
use super::objects::Source;
use crate::error::{Result, check};
use crate::plan::retention::{Defaults, Described, SETTINGS};
use crate::plan::topics::Planned;

/// A resource type of DescribeConfigs.
const BROKER: i8 = 4;

/// The settings of all unfenced brokers, since each applies its own.
pub(super) async fn brokers(cx: &Context) -> Result<Vec<Described>> {
    let attempt = async || {
        let image = cx.image().await?;
        let unfenced = image.brokers().filter(|one| !one.is_fenced).map(|one| one.id.0);
        let ids = BTreeSet::from_iter(unfenced.chain([cx.node.id]));
        all(ids.into_iter().map(|id| describe(cx, id))).await
    };
    cx.retry(attempt).await
}

async fn describe(cx: &Context, id: i32) -> Result<Described> {
    let resources = vec![DescribeConfigsResource {
        resource_type: BROKER,
        resource_name: Str::from(id.to_string()),
        configuration_keys: Some(Vec::from(SETTINGS.map(Str::from_static))),
    }];
    let request = DescribeConfigsRequest { resources, ..Default::default() };
    let target = if id == cx.node.id { Target::Any } else { Target::Broker(id) };
    let (response, mut values) = (cx.client.call(target, &request).await?, BTreeMap::new());
    for result in &response.results {
        let what = format!("the settings of broker {id}");
        check(result.error_code, result.error_message.as_ref(), what)?;
        for one in &result.configs {
            values.extend(one.value.as_ref().map(|it| (one.name.to_string(), it.to_string())));
        }
    }
    Ok((BrokerId(id), values))
}

/// Adds the configs that keep the topics' records, and reports them.
pub(super) async fn guard(cx: &Context, defaults: &Defaults, topics: &mut [Planned]) -> Result<()> {
    cx.step("checking the retention", 0);
    let due = topics.iter().filter(|topic| defaults.needs_age(topic));
    let sources = due.flat_map(|topic| Source::all(cx, topic));
    let reads = sources.map(|one| async move { one.age_ms().await.map(|ms| (one.topic.id, ms)) });
    let mut ages = BTreeMap::<TopicId, u64>::new();
    for (id, ms) in all(reads).await? {
        let greatest = ages.entry(id).or_default();
        *greatest = ms.max(*greatest);
    }
    let image = cx.image().await?;
    for topic in topics.iter_mut() {
        let age_ms = ages.get(&topic.id).copied().unwrap_or(0);
        defaults.guard(topic, age_ms, &image);
    }
    defaults.describe(topics, &mut cx.report.borrow_mut());
    Ok(())
}
