//! `corelog topic describe`

use std::fmt;

use corelog_core::{mirror, schedule};
use serde::Serialize;

use super::cores::{self, Cores, ReplicaCore};
use super::directories::{self, ReplicaDirectory};
use super::open::{self, OpenTransaction};
use super::replicas::{self, Replicas, Survey};
use super::sizes::Size;
use super::usage::{Uses, Verdict};
use crate::bulk::Gaps;
use crate::client::{ClientArguments, Config, Found, Partition, Resource, Topic, connect};
use crate::cluster::nodes::QUICK;
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::{Table, counted, print};
use crate::remote::Tiers;
use crate::{clock, holding};

#[derive(Debug, PartialEq, Eq, Serialize)]
struct TopicDescription {
    name: String,
    id: String,
    internal: bool,
    /// The mirror that writes the topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    mirror: Option<String>,
    /// The topic to which a holding topic sends its records.
    #[serde(skip_serializing_if = "Option::is_none")]
    target: Option<String>,
    #[serde(flatten)]
    size: Size,
    /// Absent if no broker keeps a record.
    #[serde(flatten)]
    usage: Option<Verdict>,
    #[serde(flatten)]
    gaps: Gaps,
    partitions: Vec<PartitionRow>,
    open_transactions: Vec<OpenTransaction>,
    /// Those that are not default.
    configs: Vec<Config>,
    /// Whether the table has the columns of replication.
    #[serde(skip)]
    is_in_cluster: bool,
    /// Whether it has that of the directories.
    #[serde(skip)]
    has_directories: bool,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct PartitionRow {
    partition: i32,
    leader: Option<i32>,
    replicas: Vec<i32>,
    in_sync: Vec<i32>,
    /// Null without a leader to ask, or while the leader has to read it from the store.
    earliest: Option<i64>,
    /// The offset of the next record; also null while a new leader withholds it.
    latest: Option<i64>,
    #[serde(flatten)]
    size: Size,
    #[serde(flatten)]
    replication: Replicas,
    /// Of each replica.
    cores: Vec<ReplicaCore>,
    directories: Vec<ReplicaDirectory>,
}

pub(super) fn run(name: &str, has_configs: bool, client: &ClientArguments) -> Result<(), Failure> {
    let mut cluster = connect(&client.bootstrap)?;
    let topic = cluster.topic(name)?;
    let survey = Survey::take(&mut cluster, &topic)?;
    let (cores, sizes, directories) = Cores::ask(&mut cluster, &topic, &survey.silent);
    let mut led: Vec<i32> = led_partitions(&topic, &survey.silent);
    led.retain(|index| !sizes.of(name, *index).remote.is_some_and(|remote| remote.held));
    let earliest = cluster.known_starts(&topic, &led)?;
    let latest = cluster.known_ends(&topic, &led)?;
    let mut configs =
        if has_configs { cluster.configs(&Resource::topic(name))? } else { Vec::new() };
    configs.retain(|config| !config.is_default());
    let mut description = TopicDescription::new(&topic, &earliest, &latest, configs, &survey);
    description.is_in_cluster = cluster.has_several_brokers();
    description.has_directories = directories.are_several;
    description.open_transactions = open::find(&mut cluster, &topic, &latest)?;
    for (row, partition) in description.partitions.iter_mut().zip(&topic.partitions) {
        row.cores = cores.of(partition);
        row.directories = directories.of(partition);
        row.size = sizes.of_replicas(name, partition);
    }
    description.size = Size::total(description.partitions.iter().map(|row| row.size));
    let mut uses = Uses::ask(&cluster, std::slice::from_ref(&topic), &survey.silent, QUICK);
    uses.add_gaps(&mut description.gaps);
    description.usage = uses.verdicts.pop().filter(|_| uses.is_recorded);
    print(client.output, &description)
}

fn led_partitions(topic: &Topic, silent: &[i32]) -> Vec<i32> {
    let led = topic
        .partitions
        .iter()
        .filter(|partition| partition.leader.is_some_and(|leader| !silent.contains(&leader)));
    led.map(|partition| partition.index).collect()
}

impl TopicDescription {
    fn new(
        topic: &Topic,
        earliest: &Found,
        latest: &Found,
        configs: Vec<Config>,
        survey: &Survey,
    ) -> TopicDescription {
        let row = |partition: &Partition| PartitionRow {
            partition: partition.index,
            leader: partition.leader,
            replicas: partition.replicas.clone(),
            in_sync: partition.in_sync.clone(),
            earliest: earliest.get(&partition.index).copied().flatten(),
            latest: latest.get(&partition.index).copied().flatten(),
            size: Size::default(),
            replication: survey.replicas(partition),
            cores: Vec::new(),
            directories: Vec::new(),
        };
        let mirror = configs.iter().find(|one| one.name == mirror::NAME).and_then(Config::text);
        TopicDescription {
            name: topic.name.clone(),
            id: topic.id.to_string(),
            internal: topic.internal,
            mirror: mirror.filter(|name| !name.is_empty()).map(str::to_owned),
            target: holding::target(&configs).map(str::to_owned),
            size: Size::default(),
            usage: None,
            gaps: Gaps::default(),
            partitions: topic.partitions.iter().map(row).collect(),
            open_transactions: Vec::new(),
            configs,
            is_in_cluster: false,
            has_directories: false,
        }
    }
}

impl fmt::Display for TopicDescription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let partitions = counted(self.partitions.len(), "partition");
        let internal = if self.internal { ", internal" } else { "" };
        writeln!(f, "{}: {partitions}, id {}{internal}", Escaped(&self.name), self.id)?;
        if let Some(mirror) = &self.mirror {
            writeln!(f, "mirrored by `{}`: read-only until it is promoted", Escaped(mirror))?;
        }
        if let Some(target) = &self.target {
            let pauses = |one: &Config| one.name == schedule::PAUSED && one.text() == Some("true");
            let state = if self.configs.iter().any(pauses) { " (paused)" } else { "" };
            let target = Escaped(target);
            writeln!(f, "holding topic{state}: records go to `{target}` when they are due")?;
        }
        writeln!(f)?;
        let head = ["partition", "leader", "replicas", "in sync", "earliest", "latest"];
        let mut rows = vec![head.map(str::to_owned).to_vec()];
        rows.extend(self.partitions.iter().map(PartitionRow::words));
        if self.is_in_cluster {
            rows[0].extend(replicas::HEAD.map(str::to_owned));
            for (row, partition) in rows[1..].iter_mut().zip(&self.partitions) {
                row.extend(partition.replication.words());
            }
        }
        if self.partitions.iter().any(|partition| cores::has_any(&partition.cores)) {
            rows[0].push("core".to_owned());
            for (row, partition) in rows[1..].iter_mut().zip(&self.partitions) {
                row.push(cores::cell(&partition.cores, self.is_in_cluster));
            }
        }
        if self.has_directories {
            rows[0].push("directory".to_owned());
            for (row, partition) in rows[1..].iter_mut().zip(&self.partitions) {
                row.push(directories::cell(&partition.directories, self.is_in_cluster));
            }
        }
        Table(rows).fmt(f)?;
        let tiers = |row: &PartitionRow| (row.partition, row.size.bytes, row.size.remote);
        Tiers(self.partitions.iter().map(tiers).collect()).fmt(f)?;
        if let Some([write, read]) = self.usage.as_ref().map(|it| it.words(clock::now().0)) {
            write!(f, "\n\nlast write: {write}\nlast read: {read}{}", self.gaps)?;
        }
        if !self.open_transactions.is_empty() {
            write!(f, "\n\nopen transactions:\n{}", open::table(&self.open_transactions))?;
        }
        if !self.configs.is_empty() {
            f.write_str("\n")?;
        }
        self.configs.iter().try_for_each(|config| write!(f, "\n{config}"))
    }
}

impl PartitionRow {
    fn words(&self) -> Vec<String> {
        let number = |number: Option<i64>| number.map_or("-".to_owned(), |n| n.to_string());
        let list = |nodes: &[i32]| nodes.iter().map(i32::to_string).collect::<Vec<_>>().join(",");
        vec![
            self.partition.to_string(),
            number(self.leader.map(i64::from)),
            list(&self.replicas),
            list(&self.in_sync),
            number(self.earliest),
            number(self.latest),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use corelog_wire::messages::describe_configs::DescribeConfigsResourceResult;
    use corelog_wire::uuid::Uuid;

    fn partition(index: i32, leader: Option<i32>) -> Partition {
        Partition { index, leader, replicas: vec![1, 2], in_sync: vec![1], ..Default::default() }
    }

    fn described(configs: Vec<Config>) -> TopicDescription {
        let topic = Topic {
            name: "t".to_owned(),
            id: Uuid([1; 16]),
            internal: false,
            partitions: vec![partition(0, Some(1)), partition(1, None)],
        };
        assert_eq!(led_partitions(&topic, &[]), [0]);
        assert!(led_partitions(&topic, &[1]).is_empty());
        TopicDescription::new(
            &topic,
            &[(0, Some(3))].into(),
            &[(0, Some(12))].into(),
            configs,
            &Survey::default(),
        )
    }

    #[test]
    fn partitions_and_settings_are_shown() {
        let config = |name: &str, source, sensitive| DescribeConfigsResourceResult {
            name: name.into(),
            value: Some("v".into()),
            config_source: source,
            is_sensitive: sensitive,
            ..Default::default()
        };
        let described = described(vec![config("b", 4, true).into(), config("z", 1, false).into()]);
        assert_eq!(
            described.to_string(),
            "t: 2 partitions, id AQEBAQEBAQEBAQEBAQEBAQ\n\n\
             partition  leader  replicas  in sync  earliest  latest\n\
             0          1       1,2       1        3         12\n\
             1          -       1,2       1        -         -\n\n\
             b = (hidden)  (broker, static)\n\
             z = v  (topic)"
        );
        let json = serde_json::to_value(&described).expect("serializes");
        assert_eq!(json["partitions"][0]["latest"], 12);
        assert_eq!(json["partitions"][1]["leader"], serde_json::Value::Null);
        assert_eq!(json["configs"][0]["value"], serde_json::Value::Null);
        assert_eq!(json["configs"][1]["source"], "topic");
    }

    #[test]
    fn a_holding_topic_names_its_target() {
        let config = |name: &str, value: &str| {
            let (name, value) = (name.into(), Some(value.into()));
            Config::from(DescribeConfigsResourceResult { name, value, ..Default::default() })
        };
        for (target, paused, expected) in [
            ("jobs", "false", "holding topic: records go to `jobs` when they are due"),
            ("jobs", "true", "holding topic (paused): records go to `jobs` when they are due"),
            ("", "true", ""),
        ] {
            let configs = vec![config(schedule::TARGET, target), config(schedule::PAUSED, paused)];
            assert_eq!(described(configs).to_string().lines().nth(1), Some(expected));
        }
    }

    #[test]
    fn without_settings_the_table_ends_it() {
        let text = described(Vec::new()).to_string();
        assert!(text.ends_with("-         -"), "{text}");
    }

    #[test]
    fn open_transactions_have_a_table_of_their_own() {
        let mut described = described(Vec::new());
        described.open_transactions = vec![OpenTransaction {
            partition: 0,
            start_offset: 7,
            open_ms: Some(65_000),
            producer_id: Some(1000),
        }];
        let end = "-         -\n\n\
                   open transactions:\n\
                   partition  committed up to  open for   producer\n\
                   0          7                1 min 5 s  1000";
        assert!(described.to_string().ends_with(end), "{described}");
        let json = serde_json::to_value(&described).expect("serializes");
        assert_eq!(json["open_transactions"][0]["start_offset"], 7);
    }
}
