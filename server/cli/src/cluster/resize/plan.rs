//! The difference between a cluster and the size that its numbered nodes are to have.

use std::collections::BTreeMap;

use clap::Args;
use serde::Serialize;

use crate::cluster::configs::MIN_ISR;
use crate::cluster::survey::Survey;
use crate::cluster::voters::endpoint;

/// The topics that store a minimum of their own when they are created.
const WITH_OWN_MINIMUM: [&str; 2] = ["__transaction_state", "__share_group_state"];

#[derive(Debug, Args)]
pub(super) struct Size {
    /// The nodes with a lower id stay
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(i32).range(1..=10_000))]
    pub(super) nodes: i32,
    /// The nodes with a lower id are the voters
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(i32).range(1..=10_000))]
    pub(super) controllers: i32,
    /// A node's controller listener, with `{id}` for its id; nodes on other hosts are left alone
    #[arg(long, value_name = "HOST:PORT", value_parser = pattern)]
    pub(super) address: String,
}

fn pattern(text: &str) -> Result<String, &'static str> {
    match text.contains("{id}") {
        true => endpoint(&text.replace("{id}", "0")).map(|_| text.to_owned()),
        false => Err("it lacks {id}"),
    }
}

/// Only the nodes on the hosts of [`Size::address`] count.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Plan {
    pub(super) voters: Vec<i32>,
    pub(super) voters_to_remove: Vec<i32>,
    /// The highest id first, which is the order of a rolling update in Kubernetes.
    pub(super) voters_to_add: Vec<i32>,
    /// The registered brokers that are not to stay.
    pub(super) leaving: Vec<i32>,
    /// Those of them that hold replicas.
    pub(super) occupied: Vec<i32>,
    /// The most nodes in one rack, of those that are to be voters.
    pub(super) controllers_in_a_rack: usize,
}

impl Size {
    pub(super) fn address_of(&self, id: i32) -> String {
        self.address.replace("{id}", &id.to_string())
    }

    fn has(&self, id: i32, address: &str) -> bool {
        let host = |address: &str| address.rsplit_once(':').map(|(host, _)| host.to_owned());
        host(address) == host(&self.address_of(id))
    }

    /// `None` unless a broker and the leader of the quorum have responded, and a voter counts.
    pub(super) fn plan(&self, survey: &Survey) -> Option<Plan> {
        let quorum = survey.control.quorum.as_ref().filter(|_| survey.has_metadata)?;
        let mut plan = Plan::default();
        for voter in &quorum.voters {
            if voter.address.as_ref().is_some_and(|address| self.has(voter.id, address)) {
                plan.voters.push(voter.id);
                plan.voters_to_remove.extend((voter.id >= self.controllers).then_some(voter.id));
            }
        }
        plan.voters_to_add =
            (0..self.controllers).rev().filter(|id| !plan.voters.contains(id)).collect();
        let mut racks = BTreeMap::new();
        for (&id, broker) in survey.brokers.iter().filter(|(id, it)| self.has(**id, &it.address)) {
            if id >= self.nodes {
                plan.leaving.push(id);
                let is_occupied = survey.partitions().any(|(_, one)| one.replicas.contains(&id));
                plan.occupied.extend(is_occupied.then_some(id));
            } else if let Some(rack) = broker.rack.as_ref().filter(|_| id < self.controllers) {
                *racks.entry(rack).or_insert(0) += 1;
            }
        }
        plan.controllers_in_a_rack = racks.into_values().max().unwrap_or(0);
        (!plan.voters.is_empty()).then_some(plan)
    }

    /// Refuses a stored `min.insync.replicas` that the remaining nodes miss when one restarts. An
    /// unset minimum of the cluster follows the number of replicas.
    pub(super) fn check_minimums(
        &self,
        survey: &Survey,
        of_cluster: Option<&str>,
    ) -> Result<(), String> {
        let of_topic = |name: &str| survey.topic_configs.get(name)?.get(MIN_ISR);
        let topics = WITH_OWN_MINIMUM.map(|name| (format!("topic {name}"), of_topic(name)));
        for (owner, minimum) in [("broker all".to_owned(), of_cluster)].into_iter().chain(topics) {
            let (nodes, minimum) = (self.nodes, minimum.and_then(|it| it.parse::<i32>().ok()));
            if minimum.is_some_and(|minimum| minimum > 1 && minimum >= nodes) {
                return Err(format!(
                    "with {nodes} node(s), a restart would block writes: first run `corelog config \
                     set {owner} {MIN_ISR}={}`",
                    (nodes - 1).max(1)
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn size(nodes: i32, controllers: i32) -> Size {
        Size { nodes, controllers, address: "n{id}:9093".to_owned() }
    }

    /// The voters 1 to 3 with replicas, the empty broker 4, and broker 5 on another host.
    fn survey() -> Survey {
        let mut survey = Survey::healthy();
        [4, 5].into_iter().for_each(|id| survey.add_broker(id, "broker"));
        for (id, rack) in (1..=4).zip(["a", "b", "a", "a"]) {
            let broker = survey.broker_mut(id);
            (broker.address, broker.rack) = (format!("n{id}:9092"), Some(rack.to_owned()));
        }
        for voter in &mut survey.quorum_mut().voters {
            voter.address = Some(format!("n{}:9093", voter.id));
        }
        survey
    }

    #[test]
    fn the_highest_ids_leave_and_other_hosts_are_left_alone() {
        // The size; the voters to remove and to add; the leaving and the occupied brokers.
        let rows: [(_, [&[i32]; 4], usize); 4] = [
            (size(5, 4), [&[], &[0], &[], &[]], 2),
            (size(6, 5), [&[], &[4, 0], &[], &[]], 3),
            (size(4, 3), [&[3], &[0], &[4], &[]], 1),
            (size(2, 1), [&[1, 2, 3], &[0], &[2, 3, 4], &[2, 3]], 0),
        ];
        for (size, expected, in_a_rack) in rows {
            let plan = size.plan(&survey()).expect("a quorum");
            let found = [plan.voters_to_remove, plan.voters_to_add, plan.leaving, plan.occupied];
            assert_eq!(found, expected, "{size:?}");
            assert_eq!(plan.controllers_in_a_rack, in_a_rack, "{size:?}");
        }
        let mut survey = survey();
        survey.quorum_mut().voters[2].address = Some("n3.elsewhere:9093".to_owned());
        assert_eq!(size(3, 3).plan(&survey).expect("a quorum").voters, [1, 2]);
    }

    #[test]
    fn nothing_is_planned_without_the_quorum_or_for_another_cluster() {
        let changes: [fn(&mut Survey); 3] = [
            |survey| survey.control.quorum = None,
            |survey| survey.has_metadata = false,
            |survey| *survey = Survey::healthy(),
        ];
        for change in changes {
            let mut survey = survey();
            change(&mut survey);
            assert_eq!(size(3, 3).plan(&survey), None);
        }
    }

    #[test]
    fn a_stored_minimum_must_leave_room_for_a_restart() {
        for (nodes, of_cluster, topic, remedy) in [
            (1, None, "other", None),
            (1, Some("1"), "other", None),
            (1, Some("2"), "other", Some("broker all min.insync.replicas=1")),
            (3, Some("2"), "__transaction_state", None),
            (3, Some("3"), "other", Some("broker all min.insync.replicas=2")),
            (
                2,
                None,
                "__transaction_state",
                Some("topic __transaction_state min.insync.replicas=1"),
            ),
            (2, None, "__share_group_state", Some("topic __share_group_state")),
        ] {
            let mut survey = survey();
            survey.add_topic(topic, &[&[1, 2, 3]]);
            let found = size(nodes, 1).check_minimums(&survey, of_cluster).err();
            assert_eq!(found.is_some(), remedy.is_some(), "{nodes} {of_cluster:?} {topic}");
            assert!(found.unwrap_or_default().contains(remedy.unwrap_or_default()));
        }
    }

    #[test]
    fn an_address_has_a_place_for_the_id() {
        let texts = ["n{id}:9093", "n:909{id}", "n:9093", "n{id}"];
        assert_eq!(texts.map(|text| pattern(text).is_ok()), [true, true, false, false]);
    }
}
