//! Reads a cluster with requests that change nothing. After the first broker has named the others,
//! a failure is recorded as a gap.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use corelog_client::ClientError;
use corelog_config::origin::Source;
use corelog_core::metadata::image::METADATA_VERSION;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult as Entry,
};
use corelog_wire::messages::list_groups::ListGroupsRequest;
use corelog_wire::messages::metadata::MetadataRequest;

use super::facts::{Cause, Facts, Gap, Group, Node, VOTERS, Values};
use crate::client::{Connection, address, connect, feature_levels, open_within};
use crate::cluster::configs::{Kind, RESOURCES_PER_REQUEST};
use crate::cluster::nodes::{self, BULK, CORELOG_QUORUM_KEY, CORELOG_SETTING, Disks, symptom};
use crate::cluster::quorum::Quorum;
use crate::cluster::survey::{describe_brokers, in_parallel};
use crate::failure::{Failure, check};

const CONNECT: Duration = Duration::from_secs(10);
const NODES_AT_ONCE: usize = 32;

pub(super) fn cluster(bootstrap: &str, skips_controllers: bool) -> Result<Facts, Failure> {
    let mut cluster = connect(bootstrap)?;
    let first = cluster.any()?;
    let mut facts = Facts { address: first.address().to_owned(), ..Facts::default() };
    if !nodes::is_broker(first) {
        let why = format!("{} is a controller; give --bootstrap a broker's address", facts.address);
        return Err(Failure::Usage(why));
    }
    // Only a KRaft broker forwards this request.
    facts.has_zookeeper = !first.serves(ApiKey::DescribeQuorum as i16);
    facts.features = feature_levels(first)?;
    let brokers = facts.read_metadata(first)?;
    let described = BTreeSet::from_iter(facts.topics.keys().cloned());
    facts.read_brokers(&brokers);
    let topics = facts.read_topics(cluster.any()?);
    facts.note("the topics' configs", "the cluster", topics);
    facts.note_hidden_topics(cluster.any()?, &described)?;
    if !facts.has_zookeeper {
        facts.read_quorum(cluster.any()?);
        facts.read_controllers(skips_controllers);
    }
    Ok(facts)
}

impl Facts {
    fn note<T>(&mut self, what: &'static str, of: &str, read: Result<T, Failure>) -> Option<T> {
        let gap = |failure| Gap {
            what,
            subject: of.to_owned(),
            why: symptom(&failure),
            cause: cause(&failure),
        };
        read.map_err(|failure| self.gaps.push(gap(failure))).ok()
    }

    /// Returns the brokers that are not fenced, with their addresses.
    fn read_metadata(&mut self, first: &mut Connection) -> Result<Vec<(i32, String)>, Failure> {
        let metadata = first.call(&MetadataRequest { topics: None, ..Default::default() })?;
        self.cluster_id = metadata.cluster_id.map(String::from);
        for topic in metadata.topics {
            let name = topic.name.map(String::from).unwrap_or_default();
            self.used_ids.extend(topic.partitions.iter().flat_map(|one| &one.replica_nodes));
            if topic.partitions.iter().any(|one| one.leader_id < 0) {
                self.offline.push(name.clone());
            }
            self.topics.insert(name, Values::new());
        }
        if let Some(all) = self.note("the fenced brokers", "the cluster", describe_brokers(first)) {
            self.used_ids.extend(all.brokers.iter().map(|one| one.broker_id));
        }
        let listed = metadata.brokers.iter().map(|one| (one.node_id, address(&one.host, one.port)));
        let listed: BTreeMap<i32, String> = listed.collect();
        self.gaps.extend(self.used_ids.iter().filter(|id| !listed.contains_key(id)).map(|id| {
            Gap {
                what: "a broker",
                subject: format!("broker {id}"),
                why: "it is fenced or not registered".to_owned(),
                cause: Cause::Fenced,
            }
        }));
        self.used_ids.extend(listed.keys());
        Ok(listed.into_iter().collect())
    }

    fn read_brokers(&mut self, brokers: &[(i32, String)]) {
        let ask = |(id, address): &(i32, String)| -> Result<_, Failure> {
            let (mut link, mut node) = open(*id, address)?;
            let own = settings(&mut link, &mut node);
            let defaults = broker_configs(&mut link, "");
            Ok((node, own.and(defaults), groups(&mut link), Disks::describe(&mut link, None)))
        };
        let answers = brokers.chunks(NODES_AT_ONCE).flat_map(|some| in_parallel(some, ask));
        for ((id, _), answer) in brokers.iter().zip(answers) {
            let of = &format!("broker {id}");
            let Some((node, defaults, groups, disks)) = self.note("a broker", of, answer) else {
                continue;
            };
            self.nodes.push(node);
            // Java and Corelog each hide the values that only the other knows.
            for entry in self.note("the settings", of, defaults).unwrap_or_default() {
                let known = self.defaults.entry(entry.name.into()).or_default();
                *known = known.take().or(entry.value.map(String::from));
            }
            let groups = self.note("the groups", of, groups);
            self.groups.extend(groups.unwrap_or_default());
            // Metadata and ListGroups silently omit what the user may not describe. The directories
            // name every topic, and need the right with which ListGroups names every group.
            let disks = self.note("the full lists of topics and groups", of, disks);
            for topic in disks.unwrap_or_default().sizes.into_keys() {
                self.topics.entry(topic).or_default();
            }
        }
    }

    /// Prefers a Java broker, since Corelog's omit the configs that they do not know.
    fn read_topics(&mut self, first: &mut Connection) -> Result<(), Failure> {
        let java = self.java_brokers().next().map(|node| open(node.id, &node.address));
        let mut java = java.transpose()?;
        let link = java.as_mut().map_or(first, |(link, _)| link);
        let names = Vec::from_iter(self.topics.keys().cloned());
        for some in names.chunks(RESOURCES_PER_REQUEST) {
            for (name, read) in some.iter().zip(configs(link, Kind::Topic, some)?) {
                if read.as_ref().is_err_and(|it| it.has_code(ErrorCode::UnknownTopicOrPartition)) {
                    self.topics.remove(name);
                } else if let Some(entries) = self.note("configs", &format!("topic {name}"), read) {
                    let own =
                        entries.into_iter().filter(|it| it.config_source == Source::Topic as i8);
                    let own = own.map(|it| (it.name.into(), it.value.map(String::from)));
                    self.topics.insert(name.clone(), own.collect());
                }
            }
        }
        Ok(())
    }

    /// Metadata omits a topic without DESCRIBE, and with it the partitions that have no leader.
    fn note_hidden_topics(
        &mut self,
        first: &mut Connection,
        described: &BTreeSet<String>,
    ) -> Result<(), Failure> {
        let mut hidden = Vec::from_iter(self.topics.keys().filter(|it| !described.contains(*it)));
        if !hidden.is_empty() {
            // A topic may have been created meanwhile.
            let now = first.call(&MetadataRequest { topics: None, ..Default::default() })?.topics;
            let now = BTreeSet::from_iter(now.iter().filter_map(|topic| topic.name.as_deref()));
            hidden.retain(|name| !now.contains(name.as_str()));
        }
        self.gaps.extend(hidden.into_iter().map(|name| Gap {
            what: "the partitions",
            subject: format!("topic {name}"),
            why: "Metadata omits the topic".to_owned(),
            cause: Cause::Denied,
        }));
        Ok(())
    }

    fn read_quorum(&mut self, first: &mut Connection) {
        let items = self.nodes.iter().flat_map(|node| node.list(VOTERS));
        let listed: BTreeMap<i32, Option<String>> = items
            .filter_map(|item| item.split_once('@'))
            .filter_map(|(id, address)| Some((id.parse().ok()?, Some(address.to_owned()))))
            .collect();
        self.used_ids.extend(listed.keys());
        let Some(quorum) = self.note("the quorum", "the cluster", Quorum::describe(first)) else {
            self.voters = listed;
            return;
        };
        self.used_ids.extend(quorum.voters.iter().chain(&quorum.observers).map(|one| one.id));
        for voter in quorum.voters {
            self.voters.insert(voter.id, voter.address.or_else(|| listed.get(&voter.id)?.clone()));
        }
    }

    fn read_controllers(&mut self, skips: bool) {
        let known = BTreeSet::from_iter(self.nodes.iter().map(|node| node.id));
        let mut others = Vec::from_iter(self.voters.clone());
        others.retain(|(id, _)| !known.contains(id));
        if skips {
            self.skipped.extend(others.iter().map(|(id, _)| id));
            return;
        }
        let ask = |(id, address): &(i32, Option<String>)| -> Result<Node, Failure> {
            let unknown = || Failure::Declined("its address is unknown".to_owned());
            let (mut link, mut node) = open(*id, address.as_ref().ok_or_else(unknown)?)?;
            if !node.is_corelog {
                settings(&mut link, &mut node)?;
            }
            Ok(node)
        };
        let answers = others.chunks(NODES_AT_ONCE).flat_map(|some| in_parallel(some, ask));
        for ((id, _), answer) in others.iter().zip(answers) {
            match answer {
                Ok(node) => self.nodes.push(node),
                Err(failure) => self.gaps.push(Gap {
                    what: "a controller's settings",
                    subject: format!("controller {id}"),
                    why: symptom(&failure),
                    cause: Cause::Controller,
                }),
            }
        }
    }
}

fn cause(failure: &Failure) -> Cause {
    use ErrorCode::{ClusterAuthorizationFailed, TopicAuthorizationFailed, UnsupportedVersion};
    match failure {
        Failure::Refused {
            code: ClusterAuthorizationFailed | TopicAuthorizationFailed, ..
        } => Cause::Denied,
        Failure::Refused { code: UnsupportedVersion, .. }
        | Failure::Client(ClientError::Versions { .. }) => Cause::OldApi,
        _ => Cause::Unavailable,
    }
}

fn open(id: i32, address: &str) -> Result<(Connection, Node), Failure> {
    let mut link = open_within(address, CONNECT)?;
    link.set_timeout(BULK)?;
    let levels = link.features().iter().find(|feature| &*feature.name == METADATA_VERSION);
    let node = Node {
        id,
        address: address.to_owned(),
        is_broker: nodes::is_broker(&link),
        is_corelog: link.serves(CORELOG_QUORUM_KEY),
        newest_level: levels.map(|levels| levels.max_version),
        ..Node::default()
    };
    Ok((link, node))
}

/// An entry's own source may be that of another name, and a dynamic value covers the file's. The
/// synonyms have each value under the name with which it was set.
fn settings(link: &mut Connection, node: &mut Node) -> Result<(), Failure> {
    for entry in broker_configs(link, &node.id.to_string())? {
        node.is_corelog |= &*entry.name == CORELOG_SETTING;
        for synonym in entry.synonyms {
            let values = match synonym.source {
                source if source == Source::Static as i8 => &mut node.file,
                source if source == Source::DynamicBroker as i8 => &mut node.dynamic,
                _ => continue,
            };
            let known = values.entry(synonym.name.into()).or_default();
            *known = known.take().or(synonym.value.map(String::from));
        }
    }
    Ok(())
}

type Described = Result<Vec<Entry>, Failure>;

fn broker_configs(link: &mut Connection, name: &str) -> Described {
    configs(link, Kind::Broker, &[name.to_owned()])?.remove(0)
}

/// One result for each name, in their order.
fn configs(link: &mut Connection, kind: Kind, names: &[String]) -> Result<Vec<Described>, Failure> {
    let resource = |name: &String| DescribeConfigsResource {
        resource_type: kind as i8,
        resource_name: name.as_str().into(),
        configuration_keys: None,
    };
    let response = link.call(&DescribeConfigsRequest {
        resources: names.iter().map(resource).collect(),
        include_synonyms: kind == Kind::Broker,
        ..Default::default()
    })?;
    let results = response.results.into_iter().map(|one| (one.resource_name.to_string(), one));
    let (mut results, what) = (BTreeMap::from_iter(results), || "DescribeConfigs".to_owned());
    let take = |name: &String| {
        let result = results.remove(name).ok_or_else(|| Failure::NoAnswer { what: what() })?;
        check(result.error_code, result.error_message, what).map(|()| result.configs)
    };
    Ok(names.iter().map(take).collect())
}

fn groups(link: &mut Connection) -> Result<Vec<Group>, Failure> {
    let response = link.call(&ListGroupsRequest::default())?;
    check(response.error_code, None, || "ListGroups".to_owned())?;
    let groups = response.groups.into_iter().map(|group| Group {
        name: group.group_id.into(),
        kind: group.group_type.to_ascii_lowercase(),
        has_members: !["empty", "dead"].contains(&&*group.group_state.to_ascii_lowercase()),
    });
    Ok(groups.collect())
}
