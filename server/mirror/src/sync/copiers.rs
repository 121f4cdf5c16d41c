//! Asks the copiers of this cluster how far offsets may follow.

use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;

use super::context::Context;
use super::peer::concurrently;
use super::plan::offsets::Limits;
use crate::report::{Answer, Query};

/// Only the copiers know whether their partitions still continue the source's.
pub(super) async fn limits(context: &Context<'_>) -> Limits {
    let query = Query::Status(Some(context.work.mirror.name.clone()));
    let mirrors = Some(serde_json::to_vec(&query).expect("a query is JSON").into());
    let request =
        DescribeLogDirsRequest { topics: Some(Vec::new()), mirrors, ..Default::default() };
    let mut each = Vec::new();
    for broker in &context.local_cluster.brokers {
        each.push(context.local.call(Some(broker), &request));
    }
    let mut limits = Limits::default();
    for response in concurrently(each).await {
        let Some(response) = context.tolerate("copiers", response) else { continue };
        let json = response.mirrors.unwrap_or_default();
        let Ok(Answer::Status(reports)) = serde_json::from_slice(&json) else {
            let why = "a broker has refused the query, so offsets wait";
            context.report("copiers", context.local.failure("report all copies", why));
            continue;
        };
        for (name, topic) in reports.into_values().flat_map(|report| report.topics) {
            limits.learn(name, &topic.led);
        }
    }
    limits
}
