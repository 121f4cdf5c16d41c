//! Surveys for tests.

use corelog_core::autopilot::report::{Disk, Figures, Report as Measured};
use corelog_core::id::{PartitionIndex, TopicId, TopicPartition};
use corelog_core::metadata::record::DirectoryId;
use corelog_wire::messages::autopilot::AutopilotState;

use super::configs::{Configs, MIN_ISR};
use super::nodes::{Report, View};
use super::quorum::{Quorum, Replica, State};
use super::reassignments::Open;
use super::survey::{Broker, Control, Controller, Survey};
use crate::client::{Partition, Topic};

impl Survey {
    /// Three combined nodes. Topic `t` has three partitions, each on all and led by another.
    pub(super) fn healthy() -> Survey {
        let voters = [1, 2, 3].map(|id| (id, format!("c{id}:1")));
        let voter = |(id, address): &(i32, String)| Replica {
            id: *id,
            address: Some(address.clone()),
            state: if *id == 1 { State::Leader } else { State::Follower },
            lag: Some(0),
            last_contact_ms_ago: Some(0),
            ..Replica::default()
        };
        let view = View {
            is_corelog: true,
            leader: Some(1),
            voters: voters.clone().into(),
            ..View::default()
        };
        let controller = |(id, at)| (at, Controller { id: Some(id), view: Ok(view.clone()) });
        let quorum =
            Quorum { leader: 1, voters: voters.iter().map(voter).collect(), ..Quorum::default() };
        let mut survey = Survey {
            source: "b1:1".to_owned(),
            has_metadata: true,
            reassignments: Some(Open::default()),
            control: Control {
                quorum: Some(quorum),
                source_failure: None,
                controllers: voters.map(controller).into(),
            },
            ..Survey::default()
        };
        (1..=3).for_each(|id| survey.add_broker(id, "broker,controller"));
        survey.add_topic("t", &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]]);
        survey
    }

    /// Three brokers, with two partitions of one replica each. Those of broker 1 are hot.
    pub(super) fn with_loads(capacities: [u64; 3], hot: u64) -> Survey {
        let mut survey = Survey::healthy();
        survey.topics.clear();
        survey.add_topic("u", &[&[1], &[1], &[2], &[2], &[3], &[3]]);
        survey.topic_configs.clear();
        for (id, capacity) in (1_u32..).zip(capacities) {
            let mut disk = Disk {
                id: DirectoryId([1; 16]),
                file_system: id.into(),
                capacity: capacity << 30,
                free: (capacity - 2) << 30,
                shards: 1,
                replicas: 0,
                total: Figures::default(),
                listed: Vec::new(),
            };
            for index in [2 * id - 2, 2 * id - 1].map(PartitionIndex) {
                let load = if id == 1 { hot } else { 0 };
                let partition = TopicPartition { topic: TopicId([0; 16]), index };
                disk.add(partition, Figures { bytes: 1 << 30, load, leader_load: load });
            }
            let report = Some(Measured { disks: vec![disk], ..Measured::default() }.encode());
            let state = AutopilotState { report, ..AutopilotState::default() };
            survey.report_mut(id.cast_signed()).disks.autopilot = Some(state);
        }
        survey
    }

    pub(super) fn add_broker(&mut self, id: i32, roles: &str) {
        let voters = format!("{id}@c{id}:1");
        let configs = Configs::of(&[
            ("process.roles", roles),
            ("controller.quorum.voters", &voters),
            ("memory.per.core", "1"),
        ]);
        let (address, report) = (format!("b{id}:1"), Ok(Report { configs, ..Report::default() }));
        self.brokers.insert(id, Broker { address, rack: None, is_fenced: false, report });
    }

    /// With a `min.insync.replicas` of 2, and all replicas in sync.
    pub(super) fn add_topic(&mut self, name: &str, assignment: &[&[i32]]) {
        let partition = |(index, replicas): (i32, &&[i32])| Partition {
            index,
            leader: Some(replicas[0]),
            replicas: replicas.to_vec(),
            in_sync: replicas.to_vec(),
            ..Partition::default()
        };
        self.topics.push(Topic {
            name: name.to_owned(),
            id: Default::default(),
            internal: name.starts_with("__"),
            partitions: (0..).zip(assignment).map(partition).collect(),
        });
        self.topics.sort_by(|one, other| one.name.cmp(&other.name));
        self.topic_configs.insert(name.to_owned(), Configs::of(&[(MIN_ISR, "2")]));
    }

    pub(super) fn broker_mut(&mut self, id: i32) -> &mut Broker {
        self.brokers.get_mut(&id).expect("a broker")
    }

    pub(super) fn report_mut(&mut self, id: i32) -> &mut Report {
        self.broker_mut(id).report.as_mut().expect("a report")
    }

    pub(super) fn quorum_mut(&mut self) -> &mut Quorum {
        self.control.quorum.as_mut().expect("a quorum")
    }

    pub(super) fn view_mut(&mut self, id: i32) -> &mut Result<View, String> {
        &mut self.control.controllers.get_mut(&format!("c{id}:1")).expect("a controller").view
    }

    /// The first partition of the first topic.
    pub(super) fn partition_mut(&mut self) -> &mut Partition {
        &mut self.topics[0].partitions[0]
    }

    pub(super) fn set_defaults(&mut self, defaults: &[(&str, &str)]) {
        self.report_mut(1).defaults = Configs::of(defaults);
    }
}
