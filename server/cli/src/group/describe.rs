//! `corelog group describe`

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use corelog_core::id::Timestamp;
use serde::Serialize;

use super::committed::{self, Committed, records_behind, seconds_behind};
use super::members::{self, Group, Heading, Member};
use super::pace::{self, Pace};
use super::rebalances::{self, Rebalance};
use super::streams::{self, Task};
use super::{number, share, uncommitted, unjoined, word};
use crate::bulk::{Brokers, Gaps, position};
use crate::client::{ClientArguments, Cluster, Refusal, Start, Topic, connect};
use crate::clock;
use crate::embedded;
use crate::failure::Failure;
use crate::output::{Table, counted, print, print_warning};
use crate::unread::{self, Waited};

#[derive(Debug, PartialEq, Serialize)]
struct GroupDescription {
    name: String,
    #[serde(flatten)]
    group: Group,
    /// Those that are committed or assigned.
    partitions: Vec<PartitionLag>,
    /// Null until the coordinator has measured it.
    pace: Option<Pace>,
    /// The last rebalances, the newest last.
    rebalances: Vec<Rebalance>,
    /// Only in a streams group.
    #[serde(skip_serializing_if = "Option::is_none")]
    tasks: Option<Vec<Task>>,
    /// Partitions of those topics with records, but without a committed offset.
    uncommitted_partitions: usize,
    #[serde(flatten)]
    gaps: Gaps,
}

#[derive(Debug, Default, PartialEq, Eq, Serialize)]
struct PartitionLag {
    topic: String,
    partition: i32,
    /// The offset of the next record that the group will read.
    committed: Option<i64>,
    /// The offset of the next record that will be written; null unless a leader reports it.
    latest: Option<i64>,
    /// In records.
    lag: Option<i64>,
    /// The age of the oldest record that the group has not read.
    lag_seconds: Option<i64>,
    /// The id of the member that reads it.
    member: Option<String>,
}

pub(super) fn run(name: &str, client: &ClientArguments) -> Result<(), Failure> {
    let mut cluster = connect(&client.bootstrap)?;
    let found = match members::find(&mut cluster, name) {
        Err(Failure::NoGroup(_)) => None,
        other => Some(other?),
    };
    if found.is_none()
        && let Some(group) = share::find(&mut cluster, name)?
    {
        return print(client.output, &share::describe::find(&mut cluster, name, group)?);
    }
    let topics = cluster.topics()?;
    let (group, mut tasks) = match found {
        Some(group) => (group, None),
        None => match streams::find(&mut cluster, name, &topics)? {
            Some((group, tasks)) => (group, Some(tasks)),
            None => return without_group(&mut cluster, name, client),
        },
    };
    let committed = committed::find(&mut cluster, name, &topics)?;
    let mut partitions = rows(&group.members, &committed);
    let (uncommitted_partitions, mut gaps) = count_uncommitted(&mut cluster, &topics, &partitions)?;
    let mut waited = Waited::default();
    // Both are sorted by topic name.
    for rows in partitions.chunk_by_mut(|one, next| one.topic == next.topic) {
        if let Ok(at) = topics.binary_search_by(|topic| topic.name.cmp(&rows[0].topic)) {
            look(&mut cluster, &topics[at], rows, &mut waited, &mut gaps)?;
        }
    }
    for task in tasks.iter_mut().flatten() {
        task.add_lag(|topic, index| {
            let at = partitions.binary_search_by_key(&(topic, index), PartitionLag::place);
            let row = &partitions[at.ok()?];
            // Nothing was ever written there, so nothing is committed either.
            row.lag.or(row.latest.filter(|latest| *latest == 0))
        });
    }
    let rebalances = rebalances::find(&mut cluster, name, clock::now().0)?;
    let lacks_age = |row: &PartitionLag| row.unread().is_some() && row.lag_seconds.is_none();
    if waited.is_hurried() && partitions.iter().any(lacks_age) {
        print_warning(
            "some lags in seconds are unknown, since records are slow to come from the store; see \
             `corelog cluster status`",
        );
    }
    let described = GroupDescription {
        name: name.to_owned(),
        pace: find_pace(&mut cluster, name, &partitions, uncommitted_partitions),
        group,
        partitions,
        rebalances,
        tasks,
        uncommitted_partitions,
        gaps,
    };
    print(client.output, &described)
}

fn without_group(
    cluster: &mut Cluster,
    name: &str,
    client: &ClientArguments,
) -> Result<(), Failure> {
    // The console's page of a group needs a real one, and offers to restore a missing one.
    let queue = if embedded::current().is_some() { None } else { unjoined::queue(cluster, name) };
    print(client.output, &queue.ok_or_else(|| Failure::NoGroup(name.to_owned()))?)
}

fn find_pace(
    cluster: &mut Cluster,
    name: &str,
    rows: &[PartitionLag],
    uncommitted: usize,
) -> Option<Pace> {
    let committed = || rows.iter().filter(|row| row.committed.is_some());
    let lag = committed().try_fold(0_i64, |sum, row| Some(sum.saturating_add(row.lag?)));
    let topics = committed().map(|row| row.topic.as_str()).collect();
    pace::find(cluster, name, &topics, lag.filter(|_| uncommitted == 0))
}

fn count_uncommitted(
    cluster: &mut Cluster,
    topics: &[Topic],
    rows: &[PartitionLag],
) -> Result<(usize, Gaps), Failure> {
    let (mut read, mut committed) = (BTreeSet::new(), Vec::new());
    for row in rows {
        if let Some(at) = position(topics, &row.topic) {
            read.insert(at);
            committed.extend(row.committed.map(|offset| ((at, row.partition), offset)));
        }
    }
    let mut brokers = Brokers::new(cluster)?;
    let counts = uncommitted::count(&mut brokers, topics, &[(&read, &committed[..])]);
    Ok((counts[0], brokers.gaps))
}

fn rows(members: &[Member], committed: &Committed) -> Vec<PartitionLag> {
    let mut readers = BTreeMap::new();
    for member in members {
        for (topic, partitions) in &member.partitions {
            let places = partitions.iter().map(|index| (topic.clone(), *index));
            readers.extend(places.map(|place| (place, &member.id)));
        }
    }
    let places: BTreeSet<&(String, i32)> = committed.keys().chain(readers.keys()).collect();
    let row = |place: &(String, i32)| PartitionLag {
        topic: place.0.clone(),
        partition: place.1,
        committed: committed.get(place).copied(),
        member: readers.get(place).map(|id| (*id).clone()),
        ..PartitionLag::default()
    };
    places.into_iter().map(row).collect()
}

/// Finds out how far the logs of a topic's partitions reach.
fn look(
    cluster: &mut Cluster,
    topic: &Topic,
    rows: &mut [PartitionLag],
    waited: &mut Waited,
    gaps: &mut Gaps,
) -> Result<(), Failure> {
    if rows.iter().any(|row| !row.can_be_asked(topic)) {
        gaps.add("offsets", "a partition has no leader");
    }
    let mut rows: Vec<&mut PartitionLag> =
        rows.iter_mut().filter(|row| row.can_be_asked(topic)).collect();
    if rows.is_empty() {
        return Ok(());
    }
    let partitions: Vec<i32> = rows.iter().map(|row| row.partition).collect();
    let latest = cluster.known_ends(topic, &partitions)?;
    for row in &mut rows {
        row.reaches(latest.get(&row.partition).copied().flatten());
        if row.latest.is_none() {
            gaps.add("offsets", "a new leader waits for its followers before it reports an end");
        }
    }
    let behind: Vec<Start> = rows.iter().filter_map(|row| row.unread()).collect();
    if behind.is_empty() {
        return Ok(());
    }
    let mut refusals = Vec::new();
    let since = unread::since(cluster, topic, &behind, waited, &mut refusals)?;
    for refusal in refusals {
        let what = "lags in seconds";
        match refusal {
            Refusal::OutOfRange | Refusal::Diverged { .. } => {
                gaps.add(what, "the record at a committed offset is deleted");
            }
            Refusal::ForNow(failure) | Refusal::ForGood(failure) => {
                gaps.add_failure(what, &Failure::from(failure));
            }
        }
    }
    let now = clock::now();
    for row in &mut rows {
        row.waits_since(since.get(&row.partition).copied(), now);
    }
    Ok(())
}

impl PartitionLag {
    fn place(&self) -> (&str, i32) {
        (&self.topic, self.partition)
    }

    /// Whether it is one of the topic's partitions, and has a leader.
    fn can_be_asked(&self, topic: &Topic) -> bool {
        self.topic == topic.name && topic.leader(self.partition).is_ok()
    }

    fn reaches(&mut self, latest: Option<i64>) {
        self.latest = latest;
        self.lag = self.committed.zip(latest).map(|(offset, end)| records_behind(offset, end));
        self.lag_seconds = self.lag.filter(|lag| *lag == 0);
    }

    /// Where what is not read begins.
    fn unread(&self) -> Option<Start> {
        let offset = self.committed.filter(|_| self.lag.is_some_and(|lag| lag > 0))?;
        Some(Start { partition: self.partition, offset, last_epoch: None })
    }

    fn waits_since(&mut self, since: Option<Timestamp>, now: Timestamp) {
        if let Some(since) = since {
            self.lag_seconds = Some(seconds_behind(since, now));
        }
    }

    fn words(&self) -> Vec<String> {
        vec![
            self.topic.clone(),
            self.partition.to_string(),
            number(self.committed),
            number(self.latest),
            number(self.lag),
            number(self.lag_seconds),
            word(self.member.as_deref()),
        ]
    }
}

impl fmt::Display for GroupDescription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Heading(&self.name, &self.group))?;
        if let Some(tasks) = self.tasks.as_deref().filter(|tasks| !tasks.is_empty()) {
            write!(f, "\n\n{}", streams::tasks_table(tasks))?;
        }
        match self.partitions.as_slice() {
            [] => write!(f, "\n\nnothing committed")?,
            rows => write!(f, "\n\n{}", partitions_table(rows))?,
        }
        if let Some(pace) = &self.pace {
            write!(f, "\n\n{pace}")?;
        }
        if self.uncommitted_partitions > 0 {
            let partitions = counted(self.uncommitted_partitions, "partition");
            write!(
                f,
                "\n\nthe lag is unknown in {partitions} with records but no committed offset"
            )?;
            if self.pace.is_some() {
                f.write_str(", and the rates leave out what is written there")?;
            }
        }
        write!(f, "{}", self.gaps)?;
        match self.rebalances.as_slice() {
            [] => Ok(()),
            rebalances => write!(f, "\n\n{}", rebalances_table(rebalances)),
        }
    }
}

fn rebalances_table(rebalances: &[Rebalance]) -> Table {
    let head = ["rebalance", "seconds ago", "took ms", "moved", "because"];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    rows.extend(rebalances.iter().map(|one| {
        vec![
            one.number.map_or("going on".to_owned(), |number| number.to_string()),
            one.seconds_ago.to_string(),
            one.milliseconds.to_string(),
            one.moved.to_string(),
            one.cause.clone(),
        ]
    }));
    Table(rows)
}

fn partitions_table(partitions: &[PartitionLag]) -> Table {
    let head = ["topic", "partition", "committed", "latest", "lag", "lag in s", "member"];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    rows.extend(partitions.iter().map(PartitionLag::words));
    Table(rows)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::Partition;
    use corelog_wire::uuid::Uuid;

    fn member(id: &str, partitions: &[(&str, &[i32])]) -> Member {
        let topic = |(topic, indexes): &(&str, &[i32])| ((*topic).to_owned(), indexes.to_vec());
        Member {
            id: id.to_owned(),
            instance: None,
            client: "c".to_owned(),
            host: "/127.0.0.1".to_owned(),
            epoch: None,
            partitions: partitions.iter().map(topic).collect(),
        }
    }

    fn group(members: Vec<Member>) -> Group {
        Group {
            kind: "classic",
            state: "Stable".to_owned(),
            protocol_type: Some("consumer".to_owned()),
            assignor: Some("range".to_owned()),
            epoch: None,
            assignment_epoch: None,
            members,
        }
    }

    fn row(committed: Option<i64>) -> PartitionLag {
        PartitionLag { topic: "t".to_owned(), committed, ..PartitionLag::default() }
    }

    fn described(group: Group, committed: &Committed) -> GroupDescription {
        let partitions = rows(&group.members, committed);
        GroupDescription {
            name: "g".to_owned(),
            group,
            partitions,
            pace: None,
            rebalances: Vec::new(),
            tasks: None,
            uncommitted_partitions: 0,
            gaps: Gaps::default(),
        }
    }

    #[test]
    fn rates_that_lack_partitions_say_so() {
        for (is_measured, count, is_said) in [(true, 2, true), (true, 0, false), (false, 2, false)]
        {
            let mut described = described(group(Vec::new()), &Committed::new());
            described.pace = is_measured.then(Pace::default);
            described.uncommitted_partitions = count;
            assert_eq!(described.to_string().contains("the rates leave out"), is_said);
        }
    }

    #[test]
    fn what_is_committed_or_assigned_is_shown() {
        let members = vec![member("m-1", &[("t", &[0, 1]), ("u", &[0])]), member("m-2", &[])];
        let place = |topic: &str, partition| (topic.to_owned(), partition);
        let committed = Committed::from([(place("t", 0), 7), (place("gone", 2), 1)]);
        let mut described = described(group(members), &committed);
        described.partitions[1].reaches(Some(10));
        described.partitions[1].waits_since(Some(Timestamp(1_000)), Timestamp(13_999));
        assert_eq!(
            described.to_string(),
            "g: classic group, Stable, protocol type consumer, assignor range\n\n\
             member  instance  client  host        epoch  partitions\n\
             m-1     -         c       /127.0.0.1  -      t:0,1 u:0\n\
             m-2     -         c       /127.0.0.1  -      -\n\n\
             topic  partition  committed  latest  lag  lag in s  member\n\
             gone   2          1          -       -    -         -\n\
             t      0          7          10      3    12        m-1\n\
             t      1          -          -       -    -         m-1\n\
             u      0          -          -       -    -         m-1"
        );
        let json = serde_json::to_value(&described).expect("serializes");
        assert_eq!((&json["name"], &json["type"]), (&"g".into(), &"classic".into()));
        assert_eq!(json["epoch"], serde_json::Value::Null);
        assert_eq!(json["members"][0]["partitions"]["t"], serde_json::json!([0, 1]));
        assert_eq!(json["partitions"][1]["lag"], 3);
        assert_eq!(json["partitions"][1]["lag_seconds"], 12);
        assert_eq!(json["partitions"][0]["member"], serde_json::Value::Null);
    }

    #[test]
    fn a_group_may_have_next_to_nothing() {
        let mut group = group(Vec::new());
        (group.protocol_type, group.assignor) = (None, None);
        let text = described(group, &Committed::new()).to_string();
        assert_eq!(text, "g: classic group, Stable\n\nno members\n\nnothing committed");
    }

    #[test]
    fn a_group_says_why_it_has_rebalanced() {
        let mut described = described(group(Vec::new()), &Committed::new());
        let rebalance = |number| Rebalance {
            seconds_ago: 9,
            number,
            milliseconds: 12,
            moved: 3,
            cause: "member m left".to_owned(),
        };
        described.rebalances = vec![rebalance(Some(2)), rebalance(None)];
        let text = described.to_string();
        let end = "rebalance  seconds ago  took ms  moved  because\n\
                   2          9            12       3      member m left\n\
                   going on   9            12       3      member m left";
        assert!(text.ends_with(end), "{text}");
    }

    #[test]
    fn consumer_groups_have_epochs() {
        let mut group = group(Vec::new());
        (group.kind, group.epoch, group.assignment_epoch) = ("consumer", Some(4), Some(3));
        let text = described(group, &Committed::new()).to_string();
        let head = "g: consumer group, Stable, assignor range, epoch 4, assigned in epoch 3\n";
        assert!(text.starts_with(head), "{text}");
    }

    #[test]
    fn lag_is_what_there_is_less_what_is_committed() {
        for (committed, latest, lag, seconds) in [
            (Some(7), Some(10), Some(3), None),
            (Some(10), Some(10), Some(0), Some(0)),
            // The log lost its end, or the topic was made anew.
            (Some(11), Some(10), Some(0), Some(0)),
            (None, Some(10), None, None),
            (Some(7), None, None, None),
        ] {
            let mut row = row(committed);
            row.reaches(latest);
            assert_eq!((row.lag, row.lag_seconds), (lag, seconds), "{committed:?} {latest:?}");
            let unread = row.unread().map(|start| start.offset);
            assert_eq!(unread, committed.filter(|_| lag == Some(3)));
        }
        let mut row = row(Some(7));
        row.reaches(Some(10));
        row.waits_since(None, Timestamp(5_000));
        assert_eq!(row.lag_seconds, None);
        row.waits_since(Some(Timestamp(6_000)), Timestamp(5_000));
        assert_eq!(row.lag_seconds, Some(0), "somebody's clock is ahead");
    }

    #[test]
    fn only_partitions_with_a_leader_are_asked() {
        let partition = |index, leader| Partition { index, leader, ..Default::default() };
        let topic = Topic {
            name: "t".to_owned(),
            id: Uuid::ZERO,
            internal: false,
            partitions: vec![partition(0, Some(1)), partition(1, None)],
        };
        let can = |index| PartitionLag { partition: index, ..row(None) }.can_be_asked(&topic);
        assert_eq!([can(0), can(1), can(2)], [true, false, false]);
        assert!(!PartitionLag { topic: "u".to_owned(), ..row(None) }.can_be_asked(&topic));
    }
}
