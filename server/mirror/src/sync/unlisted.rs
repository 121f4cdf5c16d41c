//! Finds the groups to ask the source for, although its lists have brought no offsets of them.
//!
//! Event Hubs lists no group without members, and no source lists a group that it has deleted.

use std::collections::{BTreeSet, HashMap};

use corelog_client::nonblocking::Broker;
use corelog_metadata::schedule;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;
use corelog_wire::text::Str;

use super::configs::BATCH;
use super::context::Context;
use super::coordinator::{Coordinator, Kind};
use super::marks::Marks;
use super::peer::{concurrently, denied, is_too_old, lock};
use super::plan::topics::broker;
use super::problems::quoted;
use crate::report::Problem;

/// The named groups, the schedulers' one, and the local ones that have had offsets from the source,
/// by their coordinators there. Those in `synced` are left out.
pub(super) async fn find(
    marks: Marks<'_, '_>,
    synced: &BTreeSet<(Kind, Str)>,
) -> HashMap<(Broker, Kind), Vec<Str>> {
    let context = marks.context;
    let has_schedules = context.followed.iter().any(|topic| context.target(topic).is_some());
    let named = context.work.mirror.groups.iter().map(String::as_str);
    let named = named.chain(has_schedules.then_some(schedule::GROUP));
    let named = named.map(|group| (Kind::Group, Str::from(group)));
    let mut groups = BTreeSet::from_iter(named.filter(|one| !synced.contains(one)));
    for broker in &context.local_cluster.brokers {
        let at = Coordinator { peer: context.local, broker };
        groups.extend(
            context.tolerate("groups", marked(marks, at, synced).await).unwrap_or_default(),
        );
    }
    let mut each = Vec::new();
    for (kind, group) in groups {
        each.push(coordinator(context, kind, group));
    }
    let mut found = HashMap::<_, Vec<_>>::new();
    for (key, group) in concurrently(each).await.into_iter().flatten() {
        found.entry(key).or_default().push(group);
    }
    found
}

/// A local broker's groups that have a mark for one of their offsets.
async fn marked(
    marks: Marks<'_, '_>,
    at: Coordinator<'_>,
    synced: &BTreeSet<(Kind, Str)>,
) -> Result<Vec<(Kind, Str)>, Problem> {
    let (listed, mut found) = (at.groups().await?, Vec::new());
    for kind in [Kind::Group, Kind::Queue] {
        let own = listed.iter().filter(|group| Kind::of(group) == kind);
        let mut ids = Vec::from_iter(own.map(|group| group.group_id.clone()));
        ids.retain(|id| !synced.contains(&(kind, id.clone())));
        for some in ids.chunks(BATCH) {
            let fetched = at.offsets(kind, some, marks.topics, false).await?;
            let mut copies = Vec::new();
            for (group, copy) in &fetched {
                match copy {
                    Ok(copy) => copies.push((group, copy)),
                    Err(code) => marks.context.report(group, at.unread(group, *code)),
                }
            }
            Box::pin(marks.load(&copies)).await;
            let mut baselines = lock(marks.baselines);
            for (group, copy) in copies {
                let baseline = baselines.of(group);
                if copy.positions.keys().any(|key| baseline.is_marked(marks.context.place(*key))) {
                    found.push((kind, group.clone()));
                }
            }
        }
    }
    Ok(found)
}

/// Asks for one group, as every release can. A failure is reported.
async fn coordinator(
    context: &Context<'_>,
    kind: Kind,
    group: Str,
) -> Option<((Broker, Kind), Str)> {
    let source = context.source;
    let batched =
        FindCoordinatorRequest { coordinator_keys: vec![group.clone()], ..Default::default() };
    let single = FindCoordinatorRequest { key: group.clone(), ..Default::default() };
    let response = match source.attempt(None, &batched).await {
        Err(error) if is_too_old(&error) => source.attempt(None, &single).await,
        result => result,
    };
    let response = context.tolerate("groups", response.map_err(|error| source.problem(&error)))?;
    let (code, broker) = match response.coordinators.first() {
        Some(one) => (one.error_code, broker(one.node_id, &one.host, one.port)),
        None => (response.error_code, broker(response.node_id, &response.host, response.port)),
    };
    let subject = format!("group {}", quoted(&group));
    let result = match code {
        ErrorCode::GroupAuthorizationFailed => Err(denied("Describe", &subject)),
        code => source.check(code, None, &format!("find the coordinator of {subject}")),
    };
    context.tolerate(&group, result).map(|()| ((broker, kind), group))
}
