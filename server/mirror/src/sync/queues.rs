//! Has the configs of queues follow: they decide where a queue starts, and what it delivers.

use std::collections::BTreeMap;

use super::configs::{self, GROUP};
use super::context::Context;
use super::plan;
use super::problems::quoted;
use crate::report::Problem;

pub(super) async fn configure(context: &Context<'_>, queues: &[&str]) -> Result<(), Problem> {
    let source = configs::describe(context.source, GROUP, queues, None).await?;
    let local = configs::describe(context.local, GROUP, queues, None).await?;
    let mut changes = BTreeMap::new();
    for &queue in queues {
        match (&source[queue], &local[queue]) {
            (Ok(source), Ok(local)) => {
                changes.insert(queue, plan::configs::of_queue(source, local));
            }
            (Err(code), _) | (_, Err(code)) => {
                let text = format!("the configs of queue {} cannot be read: {code}", quoted(queue));
                let remedy = "grant the mirror's user DescribeConfigs on the group at the source, \
                              or use `corelog config set group`";
                context.report(queue, Problem::note("config_omitted", text, remedy));
            }
        }
    }
    for (queue, problem) in configs::alter(context.local, GROUP, changes, |_, _, _| {}).await? {
        context.report(queue, problem);
    }
    Ok(())
}
