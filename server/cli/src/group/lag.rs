//! `corelog group list --lag`: the members and the lag of every group.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use corelog_core::id::Timestamp;
use corelog_core::metadata::name::CONSUMER_OFFSETS;
use corelog_wire::messages::list_groups::ListedGroup;
use serde::Serialize;

use super::committed::{self, Committed, TopicNames, records_behind, seconds_behind};
use super::list::{GroupListing, ListArguments, groups_at};
use super::members::{self, Group};
use super::share::offsets::Queues;
use super::share::{self, SHARE};
use super::streams::{self, STREAMS};
use super::{uncommitted, word};
use crate::bulk::offsets::{self, End, Offsets};
use crate::bulk::timestamps::{self, Timestamps, Wanted};
use crate::bulk::{Brokers, Gaps, PartitionKey, all_partitions, position};
use crate::client::{Cluster, Topic, connect};
use crate::clock;
use crate::failure::Failure;
use crate::output::{Table, at_least, print};

const CLASSIC: &str = "classic";
const TYPES: [&str; 4] = [CLASSIC, "consumer", SHARE, STREAMS];

#[derive(Debug, Serialize)]
struct LagList {
    groups: Vec<GroupRow>,
    #[serde(flatten)]
    gaps: Gaps,
}

#[derive(Debug, Serialize)]
struct GroupRow {
    #[serde(flatten)]
    listing: GroupListing,
    /// Null if the group cannot be described.
    members: Option<usize>,
    /// Those with committed offsets or assigned partitions.
    topics: Vec<String>,
    #[serde(flatten)]
    lag: Lag,
}

#[derive(Debug, Default, PartialEq, Eq, Serialize)]
struct Lag {
    /// The sum over the partitions whose lag is known; null without any.
    lag: Option<i64>,
    /// The age of the oldest record that the group has not read, of those whose age is known.
    lag_seconds: Option<i64>,
    /// Partitions with a committed offset whose end is unknown. `lag` is too low by theirs.
    unknown_partitions: usize,
    /// Partitions of the group's topics with records, but without a committed offset.
    uncommitted_partitions: usize,
    /// Partitions in which the group is behind by an unknown time.
    unknown_ages: usize,
    /// Whether `lag` and `lag_seconds` are lower bounds, for one of those reasons.
    is_lag_partial: bool,
    is_age_partial: bool,
}

/// What a coordinator has told of a group. Topics are positions in the list of topics.
#[derive(Debug, Default)]
struct Reader {
    members: Option<usize>,
    topics: BTreeSet<usize>,
    committed: Vec<(PartitionKey, i64)>,
    /// Of a share group: the unfinished records.
    depths: BTreeMap<PartitionKey, i64>,
}

/// By name: two brokers list a group that moves meanwhile.
type Readers = BTreeMap<String, (GroupListing, Reader)>;

pub(super) fn run(arguments: &ListArguments) -> Result<(), Failure> {
    let client = &arguments.client;
    print(client.output, &find(&mut connect(&client.bootstrap)?, arguments)?)
}

fn find(cluster: &mut Cluster, arguments: &ListArguments) -> Result<LagList, Failure> {
    let topics = match &arguments.topic {
        Some(name) => vec![cluster.topic(name)?],
        None => cluster.topics()?,
    };
    let (mut brokers, mut readers) = (Brokers::new(cluster)?, Readers::new());
    // No broker lists the groups of a partition without a leader.
    let states = all_partitions(&topics).filter(|(at, _)| topics[*at].name == CONSUMER_OFFSETS);
    brokers.by_leader("groups", &topics, states);
    for node in brokers.listed() {
        readers.extend(readers_at(&mut brokers, node, arguments, &topics));
    }
    readers.retain(|_, (_, reader)| arguments.topic.is_none() || !reader.topics.is_empty());
    // The ends are newer than the commits, so that no lag is too low.
    let committed = || readers.values().flat_map(|(_, reader)| &reader.committed);
    let read: BTreeSet<PartitionKey> = committed().map(|(key, _)| *key).collect();
    let latest = offsets::find(&mut brokers, &topics, read, End::Latest);
    let mut unread = Wanted::new();
    for (key, offset) in committed() {
        if latest.get(key).is_some_and(|latest| latest > offset) {
            unread.entry(*key).or_default().insert(*offset);
        }
    }
    let written = timestamps::find(&mut brokers, &topics, unread);
    let now = clock::now();
    let all = Vec::from_iter(readers.values().map(|(_, one)| (&one.topics, &one.committed[..])));
    let uncommitted = uncommitted::count(&mut brokers, &topics, &all);
    let row = |((listing, reader), uncommitted): ((GroupListing, Reader), usize)| GroupRow {
        listing,
        members: reader.members,
        topics: reader.topics.iter().map(|at| topics[*at].name.clone()).collect(),
        lag: reader.lag(&latest, &written, now).without(uncommitted),
    };
    let groups = readers.into_values().zip(uncommitted).map(row).collect();
    Ok(LagList { groups, gaps: brokers.gaps })
}

/// The groups that one broker coordinates.
fn readers_at(
    brokers: &mut Brokers<'_>,
    node: i32,
    arguments: &ListArguments,
    topics: &[Topic],
) -> Readers {
    let listed = brokers.ask(node, "groups", |broker| groups_at(broker, node, arguments));
    let listed = listed.unwrap_or_default();
    let mut readers: BTreeMap<&str, Reader> = BTreeMap::new();
    let named = |is_wanted: &dyn Fn(&str) -> bool| -> Vec<&str> {
        let wanted = listed.iter().filter(|group| is_wanted(type_of(group)));
        wanted.map(|group| &*group.group_id).collect()
    };
    let (names, topic_names) = (named(&|kind| kind != SHARE), TopicNames::new(topics));
    readers.extend(brokers.ask_each(node, "committed offsets", &names, |broker, names| {
        let found = committed::find_all(broker, names, &topic_names)?.into_iter();
        Ok(found.map(|one| one.map(|committed| Reader::new(&committed, topics))).collect())
    }));
    let names = named(&|kind| kind == SHARE);
    readers.extend(brokers.ask_each(node, "start offsets", &names, |broker, names| {
        let found = share::offsets::find_all(broker, names)?.into_iter();
        Ok(found.map(|one| one.map(|queues| Reader::of_queues(&queues, topics))).collect())
    }));
    for kind in TYPES {
        let names = named(&|other| other == kind);
        let described = brokers.ask_each(node, "members", &names, |broker, names| match kind {
            SHARE => share::find_all(broker, names),
            STREAMS => streams::find_all(broker, names, topics),
            _ => members::find_all(broker, names, kind == CLASSIC),
        });
        for (name, group) in described {
            readers.entry(name).or_default().add_members(&group, topics);
        }
    }
    let mut found = Readers::new();
    for group in &listed {
        let reader = readers.remove(&*group.group_id).unwrap_or_default();
        found.insert(group.group_id.to_string(), (GroupListing::new(group), reader));
    }
    found
}

/// Brokers older than Kafka 3.8 tell no type.
fn type_of(group: &ListedGroup) -> &'static str {
    TYPES.into_iter().find(|kind| group.group_type.eq_ignore_ascii_case(kind)).unwrap_or(CLASSIC)
}

impl Reader {
    /// A share group, whose start offsets take the place of committed ones.
    fn of_queues(queues: &Queues, topics: &[Topic]) -> Reader {
        let mut reader = Reader::new(&share::offsets::starts(queues), topics);
        for ((topic, partition), queue) in queues {
            if let Some(at) = position(topics, topic) {
                reader.topics.insert(at);
                reader.depths.extend(queue.depth.map(|depth| ((at, *partition), depth)));
            }
        }
        reader
    }

    /// A share group's lag lacks the finished records above its start offsets.
    fn lag(&self, latest: &Offsets, written: &Timestamps, now: Timestamp) -> Lag {
        let mut sum = Lag::new(&self.committed, latest, written, now);
        for (key, start) in &self.committed {
            if let Some((depth, end)) = self.depths.get(key).zip(latest.get(key)) {
                let finished = records_behind(*depth, records_behind(*start, *end));
                sum.lag = sum.lag.map(|lag| records_behind(finished, lag));
            }
        }
        sum
    }

    /// Without the offsets of other topics than these.
    fn new(committed: &Committed, topics: &[Topic]) -> Reader {
        let mut reader = Reader::default();
        for ((topic, partition), offset) in committed {
            if let Some(at) = position(topics, topic) {
                reader.topics.insert(at);
                reader.committed.push(((at, *partition), *offset));
            }
        }
        reader
    }

    fn add_members(&mut self, group: &Group, topics: &[Topic]) {
        self.members = Some(group.members.len());
        let assigned = group.members.iter().flat_map(|member| member.partitions.keys());
        self.topics.extend(assigned.filter_map(|topic| position(topics, topic)));
    }
}

impl Lag {
    fn new(
        committed: &[(PartitionKey, i64)],
        latest: &Offsets,
        written: &Timestamps,
        now: Timestamp,
    ) -> Lag {
        let mut sum = Lag::default();
        for &(key, offset) in committed {
            let Some(&latest) = latest.get(&key) else {
                sum.unknown_partitions += 1;
                continue;
            };
            sum.lag = Some(sum.lag.unwrap_or(0).saturating_add(records_behind(offset, latest)));
            let seconds = written.get(&(key, offset)).map(|since| seconds_behind(*since, now));
            sum.lag_seconds = sum.lag_seconds.max(seconds);
            sum.unknown_ages += usize::from(offset < latest && seconds.is_none());
        }
        Lag { lag_seconds: sum.lag_seconds.or(sum.lag.filter(|lag| *lag == 0)), ..sum }
    }

    /// Marks the sums, which lack so many partitions without a committed offset.
    fn without(self, uncommitted_partitions: usize) -> Lag {
        let is_lag_partial = self.unknown_partitions + uncommitted_partitions > 0;
        let is_age_partial = is_lag_partial || self.unknown_ages > 0;
        Lag { uncommitted_partitions, is_lag_partial, is_age_partial, ..self }
    }
}

impl GroupRow {
    fn words(&self) -> Vec<String> {
        let topics = Some(self.topics.join(",")).filter(|topics| !topics.is_empty());
        let mut words = self.listing.words();
        words.extend([
            word(self.members.map(|count| count.to_string()).as_deref()),
            at_least(self.lag.lag, self.lag.is_lag_partial),
            at_least(self.lag.lag_seconds, self.lag.is_age_partial),
            word(topics.as_deref()),
        ]);
        words
    }
}

impl fmt::Display for LagList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.groups.is_empty() {
            return write!(f, "no groups{}", self.gaps);
        }
        let head = GroupListing::HEAD.into_iter().chain(["members", "lag", "lag in s", "topics"]);
        let mut rows = vec![head.map(str::to_owned).collect()];
        rows.extend(self.groups.iter().map(GroupRow::words));
        write!(f, "{}", Table(rows))?;
        if self.groups.iter().any(|row| row.lag.lag.is_some() && row.lag.is_age_partial) {
            f.write_str(
                "\n\n+ marks a figure that lacks partitions; `corelog group describe` says why",
            )?;
        }
        write!(f, "{}", self.gaps)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Partitions 0 and 1 end at 10, and nothing is known of partition 2.
    fn lag(committed: &[(i32, i64)]) -> Lag {
        let latest = Offsets::from([((0, 0), 10), ((0, 1), 10)]);
        let written =
            Timestamps::from([(((0, 0), 7), Timestamp(55_000)), (((0, 1), 2), Timestamp(1_000))]);
        let committed: Vec<_> = committed.iter().map(|(index, at)| ((0, *index), *at)).collect();
        Lag::new(&committed, &latest, &written, Timestamp(60_000))
    }

    #[test]
    fn records_add_up_and_the_oldest_counts() {
        let rows: [(&[(i32, i64)], _); 6] = [
            (&[], (None, None, 0)),
            (&[(0, 10), (1, 12)], (Some(0), Some(0), 0)),
            (&[(0, 7), (1, 2)], (Some(11), Some(59), 0)),
            // The age at offset 9 is unknown, which is not zero.
            (&[(0, 10), (1, 9)], (Some(1), None, 0)),
            (&[(0, 7), (2, 0)], (Some(3), Some(5), 1)),
            (&[(2, 0)], (None, None, 1)),
        ];
        for (committed, expected) in rows {
            let found = lag(committed);
            assert_eq!((found.lag, found.lag_seconds, found.unknown_partitions), expected);
        }
    }

    #[test]
    fn a_lag_that_is_too_low_is_marked() {
        let listed = ListedGroup { group_id: "g".into(), ..Default::default() };
        let row = GroupRow {
            listing: GroupListing::new(&listed),
            members: Some(2),
            topics: vec!["t".to_owned(), "u".to_owned()],
            lag: lag(&[(0, 7), (2, 0)]).without(0),
        };
        let list = LagList { groups: vec![row], gaps: Gaps::default() };
        assert_eq!(
            list.to_string(),
            "group  protocol type  type  state  members  lag  lag in s  topics\n\
             g      -              -     -      2        3+   5+        t,u\n\n\
             + marks a figure that lacks partitions; `corelog group describe` says why"
        );
    }
}
