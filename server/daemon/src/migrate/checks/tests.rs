//! The preconditions, and the settings of an Apache controller.

use corelog_core::id::{LeaderEpoch, TopicId};
use corelog_core::metadata::Record;
use corelog_core::metadata::record::{ConfigRecord, ConfigResource};
use corelog_core::quorum::migration::VoterLog;
use corelog_core::quorum::voters::{ANY_DIRECTORY, Voter, VoterId};

use super::*;

/// Node 1 at c1:9093, with these settings over those.
fn target(settings: &str) -> Result<Target, Refusal> {
    let usual = "process.roles=controller node.id=1 log.dirs=/a,/b controller.listener.names=c \
                 listeners=C://c1:9093 controller.quorum.bootstrap.servers=c1:9093";
    let pairs = usual.split(' ').chain(settings.split(' ')).filter_map(|it| it.split_once('='));
    Target::of_properties(&pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
}

#[test]
fn an_apache_controllers_file_is_read_or_refused_by_its_cause() {
    for (settings, expected) in [
        ("", r#"/a C://c1:9093 PLAINTEXT ["/b"]"#),
        ("metadata.log.dir=/m log.dirs=", "/tmp/kafka-logs"),
        ("metadata.log.dir=/m listener.security.protocol.map=c:ssl", "/m C://c1:9093 SSL"),
        ("listeners=C://:9093 advertised.listeners=C://[::1]:7", "/a C://[::1]:7 PLAINTEXT"),
        ("listeners=C://:9093", "advertised.listeners is missing"),
        ("listeners=C://0.0.0.0:9093", "advertised.listeners is missing"),
        ("process.roles=broker,controller", "dedicated"),
        ("controller.quorum.voters=1@c1:9093", "dynamic"),
        ("node.id=one", "node.id"),
        ("log.dirs=", "log.dirs"),
    ] {
        let found = target(settings).map_or_else(
            |refusal| refusal.what,
            |it| {
                let (name, at) = &it.endpoints[0];
                format!("{} {name}://{at} {} {:?}", it.directory.display(), it.protocol, it.others)
            },
        );
        assert!(found.contains(expected), "{settings}: {found}");
    }
}

struct Case {
    level: i16,
    has_mirror: bool,
    has_minimum: bool,
    /// That of a topic, in a cluster with a store.
    config: (&'static str, &'static str),
    logs: usize,
    founder: i32,
    broker: Result<BrokerView, String>,
    /// That of voter 2.
    port: Port,
    skipped: &'static [i32],
}

impl Case {
    fn view(&mut self) -> &mut BrokerView {
        self.broker.as_mut().unwrap()
    }

    /// These metadata have no registrations; the drill covers the checks of those.
    fn failed(self) -> String {
        let (target, mut image) = (target("").unwrap(), Image::default());
        image
            .replay(&Record::FeatureLevel { name: "metadata.version".into(), level: self.level })
            .unwrap();
        let config = Record::Config(ConfigRecord {
            resource: ConfigResource::Topic,
            resource_name: "t".to_owned(),
            name: self.config.0.to_owned(),
            value: Some(self.config.1.to_owned()),
        });
        let topic = Record::Topic { name: "t".into(), id: TopicId([7; 16]) };
        for record in [tiered::config_record(tiered::OWNER, Some("a")), topic, config] {
            image.replay(&record).unwrap();
        }
        let configs = [
            (self.has_mirror, "mirror.dr.bootstrap.servers", "a:1"),
            (self.has_minimum, "min.insync.replicas", "2"),
        ];
        for (_, name, value) in configs.into_iter().filter(|(is_set, ..)| *is_set) {
            let config = ConfigRecord {
                resource: ConfigResource::Broker,
                resource_name: String::new(),
                name: name.to_owned(),
                value: Some(value.to_owned()),
            };
            image.replay(&Record::Config(config)).unwrap();
        }
        let ids = [1, 2, 3].map(|id| VoterId { node: BrokerId(id), directory: ANY_DIRECTORY });
        let voters = Vec::from(ids.map(|id| Voter { id, endpoints: target.endpoints.clone() }));
        let log = VoterLog { id: ids[0], voters, last_entry: (1, 1), epoch: LeaderEpoch(1), image };
        let logs = ids.map(|id| VoterLog { id, ..log.clone() });
        let facts = Facts {
            cluster_id: "id",
            election: Election::among(logs[..self.logs].iter()),
            target: &target,
            founder: self.founder,
            directory: Ok(()),
            is_written: false,
            brokers: &BTreeMap::from([(7, self.broker)]),
            ports: vec![(2, target.endpoints[0].1.clone(), self.port)],
            skipped: self.skipped,
        };
        let failed = facts.check().into_iter().filter(|check| !check.faults.is_empty());
        failed.map(|check| check.name).filter(|name| *name != "settings").collect()
    }
}

#[test]
fn each_precondition_fails_alone() {
    const MIGRATED: u64 = 5 + OFFSET_LEAP;
    const SILENT: Port = Port::Unreachable(String::new());
    type Change = fn(&mut Case);
    let rows: &[(Change, &str)] = &[
        (|_| {}, ""),
        (|it| it.level = 21, "features"),
        (|it| it.has_mirror = true, "features"),
        (|it| it.has_minimum = false, "features"),
        (|it| it.config.1 = "true", "features"),
        (|it| it.config = (schedule::TARGET, "jobs"), "features"),
        (|it| it.logs = 1, "majority"),
        (|it| (it.logs, it.founder) = (1, 2), ""),
        (|it| (it.port, it.skipped) = (Port::Open, &[2]), "stopped"),
        (|it| (it.port, it.founder) = (Port::Open, 2), "stopped"),
        (|it| (it.port, it.founder, it.view().applied) = (Port::Open, 2, MIGRATED), ""),
        (|it| (it.port, it.founder, it.view().applied) = (Port::Open, 2, MIGRATED - 9), ""),
        (|it| (it.level, it.founder, it.view().applied) = (21, 2, MIGRATED), ""),
        (|it| it.port = SILENT, "stopped"),
        (|it| (it.port, it.skipped) = (SILENT, &[2]), ""),
        (|it| (it.view().applied, it.skipped) = (6, &[7]), "current"),
        (|it| it.view().applied = MIGRATED, "current"),
        (|it| it.broker = Err(String::new()), "brokers"),
        (|it| (it.broker, it.skipped) = (Err(String::new()), &[7]), ""),
        (|it| (it.view().cluster_id, it.skipped) = ("other".into(), &[7]), "brokers"),
        (|it| it.view().controllers.clear(), "brokers"),
        (|it| (it.view().controllers, it.founder) = (Vec::new(), 2), ""),
        (|it| it.view().controllers.push((Some(1), "old:9093".into())), "brokers"),
    ];
    for (row, (change, expected)) in rows.iter().enumerate() {
        let controllers = vec![(None, "C1:9093".to_owned())];
        let broker = Ok(BrokerView { cluster_id: "id".to_owned(), applied: 1, controllers });
        let mut case = Case {
            level: 30,
            has_mirror: false,
            has_minimum: true,
            config: (tiered::ENABLE, "false"),
            logs: 2,
            founder: 1,
            broker,
            port: Port::Closed,
            skipped: &[],
        };
        change(&mut case);
        assert_eq!(case.failed(), *expected, "row {row}");
    }
}
