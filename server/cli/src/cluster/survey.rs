//! The state of a whole cluster. All nodes are asked at once, each on a thread with short
//! timeouts, so dead or paused ones cost a few seconds together.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc;
use std::thread::{self, Scope, ScopedJoinHandle};

use corelog_client::ClientError;
use corelog_core::settings::controller::DRAINED_NODES;
use corelog_wire::error_code::ErrorCode::ClusterAuthorizationFailed;
use corelog_wire::messages::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};

use super::configs::{self, Configs, Described, Kind, MIN_ISR, THROTTLED_REPLICAS};
use super::nodes::{self, BULK, Report, View, symptom};
use super::quorum::{Quorum, State, has_lasting_outage};
use super::reassignments::Open;
use crate::client::{Cluster, Connection, Partition, Topic, address, topics_at};
use crate::embedded::inherit;
use crate::failure::{Failure, check};
use crate::progress;

/// The first version of DescribeCluster that lists fenced brokers (KIP-1073).
const FENCED_FROM: i16 = 2;

/// Stacks count towards the memory limit of the services, where the console asks every broker.
const STACK_BYTES: usize = 512 << 10;

#[derive(Debug, Default)]
pub(super) struct Survey {
    /// The address of the node that was asked for the metadata.
    pub(super) source: String,
    /// False if that node is a controller, which names no brokers and no topics.
    pub(super) has_metadata: bool,
    pub(super) cluster_id: Option<String>,
    pub(super) brokers: BTreeMap<i32, Broker>,
    /// Sorted by name.
    pub(super) topics: Vec<Topic>,
    pub(super) topic_configs: BTreeMap<String, Configs>,
    /// Why the configs of some topics are missing.
    pub(super) configs_denial: Option<Failure>,
    /// `None` if no active controller has listed them.
    pub(super) reassignments: Option<Open>,
    pub(super) control: Control,
}

/// A registered broker.
#[derive(Debug)]
pub(super) struct Broker {
    pub(super) address: String,
    pub(super) rack: Option<String>,
    pub(super) is_fenced: bool,
    pub(super) report: Result<Report, String>,
}

/// The state of the controllers.
#[derive(Debug, Default)]
pub(super) struct Control {
    /// `None` if no leader has responded.
    pub(super) quorum: Option<Quorum>,
    /// Why the source has not described the quorum.
    pub(super) source_failure: Option<String>,
    /// By address.
    pub(super) controllers: BTreeMap<String, Controller>,
}

#[derive(Debug)]
pub(super) struct Controller {
    pub(super) id: Option<i32>,
    pub(super) view: Result<View, String>,
}

fn start<'scope, T: Send + 'scope>(
    scope: &'scope Scope<'scope, '_>,
    work: impl FnOnce() -> T + Send + 'scope,
) -> Result<ScopedJoinHandle<'scope, T>, Failure> {
    thread::Builder::new().spawn_scoped(scope, inherit(work)).map_err(Failure::Thread)
}

fn joined<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// The results of a function for all items, each on a thread while threads can be had.
pub(crate) fn in_parallel<I: Sync, T: Send>(items: &[I], ask: impl Fn(&I) -> T + Sync) -> Vec<T> {
    let ask = &ask;
    thread::scope(|scope| {
        let mut threads = Vec::new();
        for item in items {
            let builder = thread::Builder::new().stack_size(STACK_BYTES);
            threads.push((item, builder.spawn_scoped(scope, inherit(move || ask(item)))));
        }
        let results = threads.into_iter();
        results.map(|(item, thread)| thread.map_or_else(|_| ask(item), joined)).collect()
    })
}

/// Connects to all of these addresses at once, and keeps the first that responds.
pub(super) fn first_to_respond(addresses: &str) -> Result<Connection, ClientError> {
    let (sender, results) = mpsc::channel();
    let mut failure = ClientError::NotAnAddress(addresses.to_owned());
    for address in addresses.split(',').map(str::trim) {
        let (sender, owned) = (sender.clone(), address.to_owned());
        let open = inherit(move || drop(sender.send(nodes::open(&owned))));
        if let Err(error) = thread::Builder::new().spawn(open) {
            failure = ClientError::Unreachable { address: address.to_owned(), error };
        }
    }
    drop(sender);
    for result in results {
        match result {
            Ok(connection) => return Ok(connection),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

/// A broker that denies a request must not be reported as down.
fn fail_on_denial(
    reports: Vec<Result<Report, Failure>>,
) -> Result<Vec<Result<Report, Failure>>, Failure> {
    let checked = reports.into_iter().map(|report| match report {
        Err(denial) if denial.has_code(ClusterAuthorizationFailed) => Err(denial),
        report => Ok(report),
    });
    checked.collect()
}

impl Survey {
    /// Surveys the cluster of this broker or controller.
    pub(super) fn take(mut node: Connection) -> Result<Survey, Failure> {
        let source = node.address().to_owned();
        progress::set(format_args!("asking the nodes of the cluster at {source}"));
        if !nodes::is_broker(&node) {
            let view = View::take(&mut node)?;
            let known = view.voters.iter().chain(&view.initial_voters);
            let known = known.map(|(id, address)| (Some(*id), address.clone()));
            let mut known: Vec<_> = known.collect();
            if known.is_empty() {
                known.push((None, source.clone()));
            }
            let control = Control::take(&source, view.cluster_id.as_deref(), || known);
            return Ok(Survey {
                source,
                cluster_id: view.cluster_id,
                control,
                ..Survey::default()
            });
        }
        let cluster = describe_brokers(&mut node)?;
        let listed =
            cluster.brokers.iter().map(|one| (one.broker_id, address(&one.host, one.port)));
        let listed: Vec<_> = listed.collect();
        let cluster_id = String::from(cluster.cluster_id);
        let (reports, control, reassignments, topics) = thread::scope(|scope| {
            let (sender, named) = mpsc::channel();
            let (source, cluster_id, listed) = (&source, &cluster_id, &listed);
            let control = start(scope, move || {
                Control::take(source, Some(cluster_id), || named.recv().unwrap_or_default())
            })?;
            let reports = start(scope, move || {
                let reports = in_parallel(listed, |(id, address)| Report::take(*id, address));
                let named: Vec<_> =
                    reports.iter().flatten().flat_map(Report::controllers).collect();
                let _ = sender.send(named);
                reports
            })?;
            let open = start(scope, move || Open::list(&mut nodes::open(source).ok()?).ok())?;
            let topics = topics_with_configs(&mut node);
            Ok::<_, Failure>((joined(reports), joined(control), joined(open), topics))
        })?;
        let (topics, configs) = topics?;
        let all = cluster.brokers.into_iter().zip(listed).zip(fail_on_denial(reports)?);
        let brokers = all.map(|((one, (id, address)), report)| {
            let (rack, report) = (one.rack.map(String::from), report.map_err(|why| symptom(&why)));
            (id, Broker { address, rack, is_fenced: one.is_fenced, report })
        });
        Ok(Survey {
            source,
            has_metadata: true,
            cluster_id: Some(cluster_id),
            brokers: brokers.collect(),
            topics,
            topic_configs: configs.found,
            configs_denial: configs.denial,
            reassignments,
            control,
        })
    }

    /// A survey with the quorum and the reassignments, as a change of the cluster needs it.
    pub(super) fn complete(cluster: &mut Cluster) -> Result<Survey, Failure> {
        let mut node = nodes::open(cluster.any()?.address())?;
        let list = |node: &mut Connection| {
            let failed = |why| format!("reassignments cannot be listed: {}", symptom(&why));
            Open::list(node).map_err(|why| match why.has_code(ClusterAuthorizationFailed) {
                true => why,
                false => Failure::NoQuorum(failed(why)),
            })
        };
        // A reassignment may start or end while the broker describes the topics.
        let earlier = list(&mut node)?;
        let mut survey = Survey::take(node)?;
        if let Some(denial) = survey.configs_denial.take() {
            return Err(denial);
        }
        if let Some(why) = &survey.control.source_failure {
            return Err(Failure::NoQuorum(why.clone()));
        }
        let mut open = list(&mut nodes::open(&survey.source)?)?;
        open.add_ended(earlier, &survey.topics);
        survey.reassignments = Some(open);
        Ok(survey)
    }

    /// The reports of the brokers that have responded, the source's first.
    pub(super) fn reports(&self) -> impl Iterator<Item = (i32, &Broker, &Report)> {
        let mut brokers: Vec<_> = self.brokers.iter().collect();
        brokers.sort_by_key(|(_, broker)| (broker.address != self.source, broker.is_fenced));
        brokers.into_iter().filter_map(|(id, one)| Some((*id, one, one.report.as_ref().ok()?)))
    }

    /// The defaults of all brokers from each node that has responded, the most current first.
    pub(super) fn defaults(&self) -> impl Iterator<Item = &Configs> {
        let leader = self.control.leader_view().and_then(|(_, view)| view.defaults.as_ref());
        leader.into_iter().chain(self.reports().map(|(.., report)| &report.defaults))
    }

    /// The broker that is sidelined as slow, if it runs and is not fenced.
    pub(super) fn sidelined(&self) -> Option<i32> {
        let state = self.reports().find_map(|(.., report)| report.disks.autopilot.as_ref())?;
        let id = state.sidelined_broker;
        self.brokers.get(&id).filter(|one| one.report.is_ok() && !one.is_fenced).map(|_| id)
    }

    pub(super) fn drained(&self) -> BTreeSet<i32> {
        // A Java broker hides the value.
        let is_visible =
            |one: &&Configs| !one.has(DRAINED_NODES) || one.get(DRAINED_NODES).is_some();
        let listed = self.defaults().find(is_visible).into_iter();
        listed.flat_map(|one| one.list(DRAINED_NODES)).filter_map(|id| id.parse().ok()).collect()
    }

    /// The brokers that can take new replicas and leaderships.
    pub(super) fn available(&self) -> BTreeSet<i32> {
        let usable =
            self.reports().filter(|(_, one, report)| !one.is_fenced && !report.disks.is_cordoned);
        let sidelined = self.sidelined();
        let usable = usable.map(|(id, ..)| id).filter(|id| Some(*id) != sidelined);
        &usable.collect::<BTreeSet<i32>>() - &self.drained()
    }

    /// The brokers that have cordoned all their directories. No reassignment may name one.
    pub(super) fn cordoned(&self) -> BTreeSet<i32> {
        self.reports().filter(|(.., report)| report.disks.is_cordoned).map(|(id, ..)| id).collect()
    }

    /// A single node names its broker listener as that of its only voter.
    pub(super) fn is_single_node(&self) -> bool {
        let voters = self.control.voters();
        let is_broker = |at: &String| self.brokers.values().any(|broker| broker.address == *at);
        voters.len() == 1 && voters.values().flatten().any(is_broker)
    }

    /// Whether the controllers are Corelog's; `None` if none can be reached from here.
    pub(super) fn has_corelog_controllers(&self) -> Option<bool> {
        let voters = self.control.voters();
        let mut combined = self.reports().filter(|(id, ..)| voters.contains_key(id));
        let of_broker = combined.next().map(|(.., report)| report.is_corelog());
        of_broker.or_else(|| self.control.views().next().map(|view| view.is_corelog))
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = (&Topic, &Partition)> {
        self.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |one| (topic, one)))
    }

    /// The size of the leader's log, or else of the largest replica.
    pub(super) fn bytes(&self, topic: &str, partition: &Partition) -> u64 {
        let size = |id: &i32| {
            self.brokers.get(id)?.report.as_ref().ok()?.disks.size(topic, partition.index)
        };
        let largest = || partition.replicas.iter().filter_map(size).max();
        partition.leader.as_ref().and_then(size).or_else(largest).unwrap_or(0)
    }

    /// The ISR size that `acks=all` needs of a partition with so many replicas.
    pub(super) fn min_isr(&self, topic: &str, replicas: usize) -> usize {
        let set = self.topic_configs.get(topic).and_then(|configs| configs.get(MIN_ISR));
        set.and_then(|value| value.parse().ok()).unwrap_or(1_usize).min(replicas)
    }

    /// Whether the cluster knows the node as a broker, a voter or the place of a replica.
    pub(super) fn has_node(&self, id: i32) -> bool {
        self.brokers.contains_key(&id)
            || self.control.voters().contains_key(&id)
            || self.partitions().any(|(_, partition)| partition.replicas.contains(&id))
    }
}

/// The registered brokers, with the fenced ones if this broker can list them.
pub(crate) fn describe_brokers(
    broker: &mut Connection,
) -> Result<DescribeClusterResponse, Failure> {
    let include_fenced_brokers = broker.version::<DescribeClusterRequest>()? >= FENCED_FROM;
    let cluster =
        broker.call(&DescribeClusterRequest { include_fenced_brokers, ..Default::default() })?;
    check(cluster.error_code, cluster.error_message.clone(), || "the cluster".to_owned())?;
    Ok(cluster)
}

fn topics_with_configs(broker: &mut Connection) -> Result<(Vec<Topic>, Described), Failure> {
    broker.set_timeout(BULK)?;
    let topics = topics_at(broker, None)?;
    let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
    let keys = [&THROTTLED_REPLICAS[..], &[MIN_ISR]].concat();
    let configs = configs::describe_allowed(broker, Kind::Topic, &names, &keys)?;
    Ok((topics, configs))
}

impl Control {
    /// Asks the source for the quorum, and then the voters. If the source fails, `named` gives the
    /// controllers that are known otherwise.
    pub(super) fn take(
        source: &str,
        cluster_id: Option<&str>,
        named: impl FnOnce() -> Vec<(Option<i32>, String)>,
    ) -> Control {
        let describe = |address: &str| -> Result<Quorum, Failure> {
            Quorum::describe(&mut nodes::open(address)?)
        };
        let mut control = Control::default();
        match describe(source) {
            Ok(quorum) => control.quorum = Some(quorum),
            Err(failure) => {
                control.source_failure = Some(symptom(&failure));
                control.ask(named(), cluster_id);
            }
        }
        let voters = control.voters().into_iter();
        control.ask(voters.filter_map(|(id, at)| Some((Some(id), at?))).collect(), cluster_id);
        let mut describer = source.to_owned();
        if control.quorum.is_none() {
            // Only the active controller names itself.
            let is_leader = |(_, one): &(&String, &Controller)| {
                one.view.as_ref().is_ok_and(|view| view.leader.is_some() && view.leader == one.id)
            };
            let mut leaders = control.controllers.iter().filter(is_leader);
            let found = leaders.find_map(|(at, _)| Some((at.clone(), describe(at).ok()?)));
            if let Some((address, quorum)) = found {
                (describer, control.quorum) = (address, Some(quorum));
            }
        }
        if control.has_doubtful_voter() {
            let node = nodes::open(&describer).map_err(Failure::from);
            let confirmed = node.and_then(|mut node| Quorum::confirmed(&mut node));
            control.quorum = confirmed.or_else(|_| describe(&describer)).ok();
        }
        control
    }

    /// Whether the leader has lately heard a voter that does not respond here, or not with its log.
    /// That voter has just stopped, or only this machine cannot reach it.
    fn has_doubtful_voter(&self) -> bool {
        let voters = self.quorum.iter().flat_map(|quorum| &quorum.voters);
        voters.filter(|voter| voter.state != State::Silent).any(|voter| {
            let view = self.view_of(voter.address.as_ref());
            view.is_some_and(|view| view.as_ref().ok().is_none_or(|it| it.may_lack_log(voter.id)))
        })
    }

    /// Asks those of these controllers that have not been asked.
    fn ask(&mut self, controllers: Vec<(Option<i32>, String)>, cluster_id: Option<&str>) {
        let mut new = BTreeMap::new();
        for (id, address) in controllers {
            let known = match self.controllers.get_mut(&address) {
                Some(controller) => &mut controller.id,
                None => new.entry(address).or_insert(None),
            };
            *known = id.or(*known);
        }
        let new: Vec<(String, Option<i32>)> = new.into_iter().collect();
        let views = in_parallel(&new, |(address, _)| view_at(address, cluster_id));
        for ((address, id), view) in new.into_iter().zip(views) {
            let view = view.map_err(|failure| symptom(&failure));
            self.controllers.insert(address, Controller { id, view });
        }
    }

    pub(super) fn views(&self) -> impl Iterator<Item = &View> {
        self.controllers.values().filter_map(|controller| controller.view.as_ref().ok())
    }

    /// The view of the controller at an address or why there is none, if it was asked.
    pub(super) fn view_of(&self, address: Option<&String>) -> Option<&Result<View, String>> {
        self.controllers.get(address?).map(|controller| &controller.view)
    }

    /// The active controller's address and view.
    pub(super) fn leader_view(&self) -> Option<(&String, &View)> {
        let quorum = self.quorum.as_ref()?;
        let address = quorum.voter(quorum.leader)?.address.as_ref();
        address.zip(self.view_of(address)?.as_ref().ok())
    }

    /// The voters with their addresses: from the leader, else from any voter, else from the
    /// brokers' settings.
    pub(super) fn voters(&self) -> BTreeMap<i32, Option<String>> {
        if let Some(quorum) = &self.quorum {
            return quorum.voters.iter().map(|voter| (voter.id, voter.address.clone())).collect();
        }
        let of_voter = self.controllers.iter().find_map(|(address, controller)| {
            let view = controller.view.as_ref().ok()?;
            (view.voters.len() > 1 || view.voters.values().eq([address])).then_some(view)
        });
        if let Some(view) = of_voter {
            return view.voters.iter().map(|(id, at)| (*id, Some(at.clone()))).collect();
        }
        self.controllers.iter().filter_map(|(at, one)| Some((one.id?, Some(at.clone())))).collect()
    }
}

/// An address such as `localhost:9093` may lead to another cluster from here.
fn view_at(address: &str, cluster_id: Option<&str>) -> Result<View, Failure> {
    let mut controller = nodes::open(address)?;
    let view = View::take(&mut controller)?;
    match view.cluster_id.as_deref().zip(cluster_id) {
        Some((found, expected)) if found != expected => {
            Err(Failure::Declined(format!("{address} belongs to cluster {found}")))
        }
        _ => Ok(View {
            has_lasting_outage: view.is_corelog
                && view.leader.is_none()
                && has_lasting_outage(&mut controller),
            defaults: nodes::defaults(&mut controller).ok(),
            ..view
        }),
    }
}
