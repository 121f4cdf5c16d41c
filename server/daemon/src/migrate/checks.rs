//! The preconditions of a migration, judged without I/O.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use corelog_config::{mirror, parse_voter};
use corelog_core::metadata::Image;
use corelog_core::metadata::image::{Address, KRAFT_VERSION};
use corelog_core::metadata::record::BrokerId;
use corelog_core::quorum::admin::controller_features;
use corelog_core::quorum::migration::{Election, OFFSET_LEAP};
use corelog_core::settings::controller::CORELOG_VERSION;
use corelog_core::{schedule, tiered};

use super::target::{PROTOCOLS, Target};
use crate::refusal::Refusal;

/// A running broker's own account.
#[derive(Clone, Debug)]
pub struct BrokerView {
    /// The id of its cluster.
    pub cluster_id: String,
    /// The end offset of the metadata that it has applied.
    pub applied: u64,
    /// The controllers in its settings, with their ids if they are static voters.
    pub controllers: Vec<(Option<i32>, String)>,
}

/// One precondition.
#[derive(Debug)]
pub struct Check {
    /// Its name, for programs.
    pub name: &'static str,
    /// The condition, for people.
    pub condition: &'static str,
    /// Whether it can hold only once the old controllers have stopped.
    pub needs_stop: bool,
    /// Empty if it holds.
    pub faults: Vec<Refusal>,
}

/// The state of a listener. Of a name with several addresses, the least counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Port {
    Open,
    Closed,
    Unreachable(String),
}

pub(super) struct Facts<'a> {
    pub(super) cluster_id: &'a str,
    pub(super) election: Election<'a>,
    pub(super) target: &'a Target,
    pub(super) founder: i32,
    pub(super) directory: Result<(), Refusal>,
    /// Whether an earlier run has completed, so that new controllers may run.
    pub(super) is_written: bool,
    /// The unfenced brokers, or the reasons for their silence.
    pub(super) brokers: &'a BTreeMap<i32, Result<BrokerView, String>>,
    /// The listeners of the old voters.
    pub(super) ports: Vec<(i32, Address, Port)>,
    pub(super) skipped: &'a [i32],
}

/// Whether a broker has the snapshot of a founder. The founder's log may have been shorter than
/// this node's, which can end in uncommitted records.
pub(super) fn has_new_quorum(
    election: &Election<'_>,
    brokers: &BTreeMap<i32, Result<BrokerView, String>>,
) -> bool {
    let first = election.winner.image.version() + OFFSET_LEAP / 2;
    brokers.values().flatten().any(|broker| broker.applied >= first)
}

impl Facts<'_> {
    pub(super) fn check(&self) -> Vec<Check> {
        let now = |name, condition, faults| Check { name, condition, needs_stop: false, faults };
        let later = |name, condition, faults| Check { name, condition, needs_stop: true, faults };
        let directory = Vec::from_iter(self.directory.clone().err());
        let mut all = vec![
            now("directory", "the new directory is empty, and both are writable", directory),
            now("features", "the new controller supports every feature", self.features()),
            now("roles", "no controller is also a broker", self.roles()),
            now("settings", "the listener and its security stay the same", self.settings()),
            now("brokers", "every broker will find the new controller", self.addresses()),
            later("stopped", "the old controllers have stopped", self.stopped()),
        ];
        if self.is_founder() {
            all.push(later("majority", "the logs are those of a majority", self.majority()));
            if self.brokers.values().any(Result::is_ok) {
                all.push(later("current", "no broker is ahead of the logs", self.current()));
            }
        } else if self.is_late() {
            // The founder has checked these in a newer log.
            all.retain(|check| !["features", "roles"].contains(&check.name));
        }
        all
    }

    fn is_founder(&self) -> bool {
        self.target.node == self.founder
    }

    /// Whether this node joins a quorum that runs already.
    fn is_late(&self) -> bool {
        !self.is_founder() && has_new_quorum(&self.election, self.brokers)
    }

    fn image(&self) -> &Image {
        self.election.winner.image.committed()
    }

    /// Kafka 4.4 supports all levels that Corelog's controllers do, so both directions are alike.
    fn features(&self) -> Vec<Refusal> {
        // The migration drops Corelog's own level.
        let kept = self.image().features().iter().filter(|(name, _)| *name != CORELOG_VERSION);
        let unsupported = kept.filter_map(|(name, level)| {
            let known = controller_features().find(|(known, _)| known == name);
            let (min, max) = known.map_or((0, 0), |(_, levels)| levels.into_inner());
            let (verb, wanted) = if *level < min { ("upgrade", min) } else { ("downgrade", max) };
            (!(min..=max).contains(level)).then(|| {
                Refusal::new(
                    format!("{name} is {level}, which Corelog's controllers do not support"),
                    format!(
                        "under Kafka 4.3 or newer, run `kafka-features.sh {verb} --feature \
                         {}={wanted}`",
                        corelog_config::shell::word(name)
                    ),
                )
            })
        });
        let old = self.image().brokers().filter(|broker| {
            !broker.features.iter().any(|(name, all)| **name == *KRAFT_VERSION && all.contains(&1))
        });
        let old = old.map(|broker| {
            let fact = format!("broker {} does not support {KRAFT_VERSION} 1", broker.id.0);
            Refusal::new(fact, "upgrade or decommission it")
        });
        let of_apache = [self.mirror(), self.tiering(), self.holding(), self.minimum()];
        unsupported.chain(old).chain(of_apache.into_iter().flatten()).collect()
    }

    /// Kafka's default is 1 for all topics, where Corelog's is 2 for those with three replicas.
    fn minimum(&self) -> Option<Refusal> {
        let is_set = self.image().broker_configs(None).contains_key("min.insync.replicas");
        (!is_set && !self.target.is_corelog()).then(|| {
            Refusal::new(
                "the cluster has no min.insync.replicas of its own, so Kafka would lower it to 1",
                "run `corelog config set broker all min.insync.replicas=2`, or choose a value",
            )
        })
    }

    /// Apache's controllers hold no leaders, and would admit brokers that cannot read the store.
    fn tiering(&self) -> Option<Refusal> {
        let image = self.image();
        tiered::owner(image).filter(|_| !self.target.is_corelog())?;
        if tiered::is_restoring(image) {
            return Some(Refusal::new("a restore is unfinished", "run `corelog cluster restore`"));
        }
        let topic = image.topics().find(|topic| tiered::is_tiered(topic))?;
        Some(Refusal::new(
            format!("the topic {} is tiered, which needs Corelog's controllers", topic.name),
            "copy the records that you need to a local topic; then set remote.storage.enable=false \
             and remote.log.delete.on.disable=true, which deletes the remote records",
        ))
    }

    /// Apache's controllers would admit brokers whose retention deletes waiting records.
    fn holding(&self) -> Option<Refusal> {
        let topic = schedule::any_holding(self.image()).filter(|_| !self.target.is_corelog())?;
        Some(Refusal::new(
            format!("the topic {topic} is a holding topic, which needs Corelog's controllers"),
            format!("let its records be sent, and then unset its {}", schedule::TARGET),
        ))
    }

    /// Apache's controllers can seal no copy, and would admit brokers that write to one.
    fn mirror(&self) -> Option<Refusal> {
        let configs = self.image().broker_configs(None);
        let name = mirror::names(&configs).next().filter(|_| !self.target.is_corelog())?;
        Some(Refusal::new(
            format!("the cluster has the mirror {name}, which needs Corelog's controllers"),
            format!("promote the mirror, and run `corelog mirror delete {name}`"),
        ))
    }

    fn roles(&self) -> Vec<Refusal> {
        let is_broker = |id: &i32| self.image().broker(BrokerId(*id)).is_some();
        let voters = Vec::from_iter(self.election.winner.voters.iter().map(|it| it.id.node.0));
        let combined = voters.iter().copied().filter(is_broker).map(|id| {
            Refusal::new(
                format!("voter {id} is registered as a broker"),
                format!("run `corelog cluster decommission {id} --keep-controller` first"),
            )
        });
        let taken = Some(self.target.node).filter(|id| is_broker(id) && !voters.contains(id));
        let taken =
            taken.map(|id| Refusal::new(format!("node.id {id} is a broker's"), "change it"));
        combined.chain(taken).collect()
    }

    fn settings(&self) -> Vec<Refusal> {
        let (image, target) = (self.image(), self.target);
        let (name, protocol) = (&target.endpoints[0].0, &target.protocol);
        let mut listeners =
            image.controllers().flat_map(|it| it.endpoints.iter().zip(&it.protocols));
        let is_known = listeners.any(|((other, _), number)| {
            other == name && PROTOCOLS.get(*number as usize) == Some(&protocol.as_str())
        });
        let listener = format!("no old controller has a listener {name} with {protocol}");
        let id = target.config.as_ref().and_then(|config| config.cluster_id.as_deref());
        let faults = [
            (!is_known, &*listener, "controller.listener.names and listener.security.protocol.map"),
            (
                image.has_acls() && !target.has_authorizer,
                "the cluster has ACLs",
                "authorizer.class.name and super.users",
            ),
            (
                image.token_count() > 0 && !target.has_token_key,
                "the cluster has delegation tokens",
                "delegation.token.secret.key",
            ),
            (
                id.is_some_and(|id| id != self.cluster_id),
                "the cluster has another id",
                "cluster.id",
            ),
        ];
        let faults = faults.into_iter().filter(|(is_fault, ..)| *is_fault);
        faults
            .map(|(_, fact, names)| {
                Refusal::new(fact, format!("set {names} as on the old controllers"))
            })
            .collect()
    }

    /// A broker must list the founder. It learns the other addresses, unless its voters are static.
    fn addresses(&self) -> Vec<Refusal> {
        let Target { node, endpoints, .. } = self.target;
        let is_own = |text: &str| {
            let is_equal =
                |a: &Address, b: &Address| a.port == b.port && a.host.eq_ignore_ascii_case(&b.host);
            parse_voter(&format!("0@{text}"))
                .is_some_and(|(_, at)| endpoints.iter().any(|(_, own)| is_equal(own, &at)))
        };
        let fault = |(id, view): (&i32, &Result<BrokerView, String>)| match view {
            Ok(view) if view.cluster_id != self.cluster_id => Some(Refusal::new(
                format!("broker {id} is in cluster {}, not {}", view.cluster_id, self.cluster_id),
                "correct --bootstrap or --from",
            )),
            _ if self.skipped.contains(id) => None,
            Err(_) if self.is_late() => None,
            Err(why) => Some(Refusal::new(
                format!("broker {id} cannot be asked: {why}"),
                format!("check --bootstrap and the credentials; if it is down, add --skip {id}"),
            )),
            Ok(BrokerView { controllers, .. }) => {
                let is_listed = controllers.iter().any(|(_, at)| is_own(at));
                let is_moved = controllers.iter().any(|(id, at)| *id == Some(*node) && !is_own(at));
                let listed = Vec::from_iter(controllers.iter().map(|(_, at)| &**at)).join(",");
                (is_moved || (self.is_founder() && !is_listed)).then(|| {
                    Refusal::new(
                        format!(
                            "broker {id} lists the controllers {listed}, and \
                             node {node} will be at {}",
                            endpoints[0].1
                        ),
                        format!(
                            "keep the old controller's address, or restart the broker with the \
                             new one; if one of those names leads there, add --skip {id}"
                        ),
                    )
                })
            }
        };
        self.brokers.iter().filter_map(fault).collect()
    }

    /// A node that joins late finds new controllers at the addresses of the others.
    fn stopped(&self) -> Vec<Refusal> {
        let fault = |(id, address, port): &(i32, Address, Port)| match port {
            _ if self.is_late() && *id != self.target.node => None,
            Port::Open => Some(Refusal::new(
                format!("controller {id} still answers at {address}"),
                match self.is_written {
                    true => "this node is migrated already; stop that one only if it is an old one",
                    false => "stop it, and disable its service",
                },
            )),
            Port::Unreachable(why) if !self.skipped.contains(id) => Some(Refusal::new(
                format!("controller {id} at {address} may still run: {why}"),
                format!("if it has certainly stopped, add --skip {id}"),
            )),
            _ => None,
        };
        self.ports.iter().filter_map(fault).collect()
    }

    fn majority(&self) -> Vec<Refusal> {
        let voters = Vec::from_iter(self.election.winner.voters.iter().map(|it| it.id.node.0));
        let present = Vec::from_iter(self.election.present.iter().map(|id| id.0));
        let fault = Refusal::new(
            format!("of the voters {voters:?}, only the logs of {present:?} are given"),
            "run this for other voters, copy their old directories here, and add each with --copy",
        );
        Vec::from_iter((!self.election.has_majority()).then_some(fault))
    }

    fn current(&self) -> Vec<Refusal> {
        let end = self.election.winner.image.version();
        let views =
            self.brokers.iter().filter_map(|(id, it)| Some((it.as_ref().ok()?.applied, id)));
        let remedy = match has_new_quorum(&self.election, self.brokers) {
            true => "these logs have been migrated already; join the running quorum instead",
            false => "give the present logs of a majority of the voters",
        };
        Vec::from_iter(views.max().filter(|(applied, _)| *applied > end).map(|(applied, id)| {
            let fact = format!(
                "broker {id} has metadata up to offset {applied}, and the log end offset is {end}"
            );
            Refusal::new(fact, remedy)
        }))
    }
}
