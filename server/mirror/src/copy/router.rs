//! The task that reads the source's metadata, and keeps lanes to the leaders.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use corelog_client::nonblocking::{Broker, Client, Error, Identity, Pool, Target};
use corelog_config::mirror::Mirror;
use corelog_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use corelog_wire::text::Str;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::budget::Budget;
use super::lag::Millis;
use super::lane::{self, Link};
use super::place::Id;
use super::problems;
use super::route::{NoRoute, Route, Routes, supersedes};
use super::table::{LaneId, Shared, Table};
use crate::report::Problem;
use crate::source::Source;

/// A deposed leader that is cut off reports no error, so brokers are also asked in turn.
const INTERVAL: Duration = Duration::from_secs(5);
/// While a partition has no route, and before another broker is asked as well.
const SOON: Duration = Duration::from_secs(1);
const LEAST_PAUSE: Duration = Duration::from_millis(250);
const TIMEOUT: Duration = Duration::from_secs(10);
/// A connection carries one fetch per round trip. Many brokers get fewer each.
const LANES_PER_BROKER: usize = 8;
const LANES: usize = 32;

struct Router {
    shared: Arc<Shared>,
    source: Arc<Source>,
    cluster_id: String,
    /// Dropping a set ends its task.
    tasks: HashMap<LaneId, JoinSet<()>>,
    receiving: HashMap<Broker, Arc<Budget>>,
}

pub(super) async fn run(shared: Arc<Shared>, mirror: Mirror) {
    let source = loop {
        match Source::new(&mirror) {
            Ok(source) => break Arc::new(source),
            Err(problem) => fail(&mut shared.table(), problem, shared.now()),
        }
        sleep(INTERVAL).await;
    };
    let client = Pool::new(source.clone()).client(Identity::Node).with_timeout(TIMEOUT);
    let (cluster_id, tasks, receiving) = Default::default();
    let mut router = Router { shared: shared.clone(), source, cluster_id, tasks, receiving };
    let mut brokers: Vec<Broker> = Vec::new();
    for turn in 0_usize.. {
        let (ids, request) = request(&shared.table());
        let (asked, mut interval) = (shared.now(), SOON);
        if ids.is_empty() {
            shared.table().disconnect();
        } else {
            match ask(&client, &brokers, turn, &request).await.map(Routes::new) {
                Ok(routes) => {
                    if router.apply(&ids, &routes) {
                        interval = INTERVAL;
                    }
                    // Another cluster at a broker's address must not keep the router to itself.
                    let is_ours =
                        mirror.cluster_id.as_ref().is_none_or(|id| *id == routes.cluster_id);
                    brokers = if is_ours { routes.brokers } else { Vec::new() };
                }
                Err(error) => {
                    fail(&mut shared.table(), router.source.problem(&error), asked);
                    sleep(SOON).await;
                }
            }
        }
        router.staff();
        sleep(LEAST_PAUSE).await;
        let _ = timeout(interval, shared.signals.route.notified()).await;
    }
}

fn request(table: &Table) -> (Vec<Id>, MetadataRequest) {
    let names = BTreeSet::from_iter(table.slots.values().map(|slot| &slot.local.topic));
    let topic =
        |name: &Str| MetadataRequestTopic { name: Some(name.clone()), ..Default::default() };
    let topics = Some(names.into_iter().map(topic).collect());
    (
        table.ids(),
        MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() },
    )
}

/// Asks two brokers and the bootstrap servers, each once the one before has failed or is slow.
async fn ask(
    client: &Client,
    brokers: &[Broker],
    turn: usize,
    request: &MetadataRequest,
) -> Result<MetadataResponse, Error> {
    let (mut asked, mut failure) = (FuturesUnordered::new(), None);
    let count = brokers.len().min(2);
    for step in 0..=count {
        asked.push(Box::pin(async move {
            match step < count {
                true => client.call_at(&brokers[(turn + step) % brokers.len()], request).await,
                false => client.call(Target::Any, request).await,
            }
        }));
        match timeout(SOON, asked.next()).await {
            Ok(Some(Ok(response))) => return Ok(response),
            Ok(Some(Err(error))) => failure = Some(error),
            _ => {}
        }
    }
    while let Some(result) = asked.next().await {
        match result {
            Ok(response) => return Ok(response),
            Err(error) => failure = Some(error),
        }
    }
    Err(failure.expect("the bootstrap servers were asked"))
}

fn fail(table: &mut Table, problem: Problem, asked: Millis) {
    if table.outage.is_none() && table.warns(None) {
        let mirror = &table.work.mirror.name;
        tracing::warn!(%mirror, "cannot read the source's metadata: {}", problem.problem);
    }
    let since = table.outage.as_ref().map_or(asked, |outage| outage.1);
    table.outage = Some((problem, since));
    for id in table.ids() {
        if table.slots[&id].route.is_none() {
            table.update(id, |slot, _| slot.machine.unreachable(None, since));
        }
    }
}

/// Gives a partition to the leader's lane with the fewest partitions.
fn join(table: &mut Table, id: Id, route: Route, brokers: usize) {
    let count = (LANES / brokers).clamp(2, LANES_PER_BROKER);
    let lanes = (0..count).map(|number| Arc::new((route.leader.clone(), number)));
    let load = |id: &LaneId| table.lanes.get(id).map_or(0, |lane| lane.members.len());
    let least = lanes.min_by_key(load).expect("there are lanes");
    let lane = table.lanes.entry(least);
    let route = (route, lane.key().clone());
    lane.or_default().members.insert(id);
    table.update(id, |slot, _| {
        slot.route = Some(route);
        slot.machine.reroute();
    });
}

impl Router {
    /// Returns whether each partition has a route, or is stopped.
    fn apply(&mut self, ids: &[Id], routes: &Routes) -> bool {
        let mut table = self.shared.table();
        if self.cluster_id != routes.cluster_id {
            self.cluster_id.clone_from(&routes.cluster_id);
            self.tasks.clear();
            table.disconnect();
        }
        table.outage = None;
        for &id in ids {
            let Some(slot) = table.slots.get(&id) else { continue };
            let found = routes.find(&slot.local.topic, slot.local.index, &slot.origin);
            if let Some((route, _)) = &slot.route {
                let works = slot.machine.want().is_some() && !slot.machine.is_unserved();
                if found.as_ref().ok() == Some(route) || works && !supersedes(&found, route) {
                    continue;
                }
                table.unroute(id);
            }
            match found {
                Ok(route) => join(&mut table, id, route, routes.brokers.len()),
                Err(why) => table.update(id, |slot, now| match why {
                    NoRoute::Unserved(problem) => {
                        slot.machine.reroute();
                        slot.machine.unreachable(Some(problem), now);
                    }
                    NoRoute::Missing { has_id } => {
                        slot.machine.disown(problems::topic_missing(), has_id, now)
                    }
                    NoRoute::Foreign(problem) => slot.machine.disown(problem, true, now),
                }),
            }
        }
        table
            .slots
            .values()
            .all(|slot| slot.route.is_some() || slot.machine.stop(table.now).is_some())
    }

    /// Has one task run for each lane with partitions.
    fn staff(&mut self) {
        let mut table = self.shared.table();
        table.lanes.retain(|_, lane| !lane.members.is_empty());
        self.tasks.retain(|id, _| table.lanes.contains_key(id));
        self.receiving.retain(|_, budget| Arc::strong_count(budget) > 1);
        for (id, lane) in &table.lanes {
            let task = self.tasks.entry(id.clone()).or_default();
            if task.is_empty() {
                let receiving = self.receiving.entry(id.0.clone());
                task.spawn(lane::run(Link {
                    shared: self.shared.clone(),
                    source: self.source.clone(),
                    id: id.clone(),
                    wake: lane.wake.clone(),
                    cluster_id: self.cluster_id.clone(),
                    receiving: receiving.or_insert_with(Budget::of_broker).clone(),
                }));
            }
        }
    }
}
