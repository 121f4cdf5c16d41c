//! Asks the brokers for their retention.

use std::collections::{BTreeMap, BTreeSet};

use corelog_client::nonblocking::Target;
use corelog_metadata::metadata::record::BrokerId;
use corelog_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use corelog_wire::text::Str;

use super::context::{Context, all};
use crate::error::{Result, check};
use crate::plan::retention::{Described, SETTINGS};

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
