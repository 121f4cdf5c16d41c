//! `corelog topic list --details`: the size, the rates and the health of every topic.

use std::fmt;
use std::time::Duration;

use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;
use serde::Serialize;

use super::list::{Chosen, TopicListing, nothing};
use super::sizes::{Size, Sizes};
use super::unused::Undecided;
use crate::bulk::offsets::{self, End, Offsets};
use crate::bulk::{Brokers, Gaps, all_partitions};
use crate::client::{ClientArguments, Cluster, Topic, connect};
use crate::cluster::activity::topic_rates;
use crate::embedded;
use crate::failure::{Failure, check};
use crate::mirror::topics::mirrors_of;
use crate::output::{Table, print, size};
use crate::remote::known_size;

#[derive(Debug, Serialize)]
struct DetailedList {
    topics: Vec<TopicRow>,
    /// Only with `--unused`.
    #[serde(skip_serializing_if = "Option::is_none")]
    undecided: Option<Vec<Undecided>>,
    #[serde(flatten)]
    gaps: Gaps,
}

/// Null stands for a figure that is unknown.
#[derive(Debug, Serialize)]
struct TopicRow {
    #[serde(flatten)]
    listing: TopicListing,
    /// The offsets between the ends of the logs: compaction and transactions leave fewer records.
    records: Option<i64>,
    #[serde(flatten)]
    size: Size,
    bytes_in_per_second: Option<f64>,
    bytes_out_per_second: Option<f64>,
    records_in_per_second: Option<f64>,
    /// With a leader, and with a replica that is not in sync.
    under_replicated_partitions: usize,
    /// Without a leader that serves.
    offline_partitions: usize,
    /// The mirror that writes the topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    mirror: Option<String>,
}

pub(super) fn run(unused: Option<Duration>, client: &ClientArguments) -> Result<(), Failure> {
    let mut cluster = connect(&client.bootstrap)?;
    let chosen = Chosen::find(&mut cluster, unused, client)?;
    print(client.output, &find(&mut cluster, chosen)?)
}

fn find(cluster: &mut Cluster, chosen: Chosen) -> Result<DetailedList, Failure> {
    let Chosen { topics, listings, undecided, gaps } = chosen;
    // The console asks again, and then the brokers have measured.
    let rates = topic_rates(cluster, embedded::current().is_none());
    let mut mirrors = mirrors_of(cluster, &topics);
    let mut brokers = Brokers::new(cluster)?;
    brokers.gaps = gaps;
    let sizes = sizes(&mut brokers);
    let [earliest, latest] = [End::Earliest, End::Latest]
        .map(|end| offsets::find(&mut brokers, &topics, all_partitions(&topics), end));
    let mut rows = Vec::new();
    for ((at, topic), listing) in topics.iter().enumerate().zip(listings) {
        let mut row = TopicRow::new(topic, records(at, topic, &earliest, &latest), &sizes);
        if let Some(found) = rates.of(&topic.name) {
            row.bytes_in_per_second = Some(found.bytes_in_per_second);
            row.bytes_out_per_second = Some(found.bytes_out_per_second);
            row.records_in_per_second = Some(found.records_in_per_second);
        }
        row.listing = listing;
        row.mirror = mirrors.remove(&topic.name);
        rows.push(row);
    }
    if !rates.is_complete && rows.iter().any(|row| row.bytes_in_per_second.is_some()) {
        brokers.gaps.add("parts of the rates", "not every broker has reported its own");
    }
    Ok(DetailedList { topics: rows, undecided, gaps: brokers.gaps })
}

fn sizes(brokers: &mut Brokers<'_>) -> Sizes {
    let request =
        DescribeLogDirsRequest { topics: None, include_remote: true, ..Default::default() };
    let mut sizes = Sizes::default();
    for node in brokers.listed() {
        brokers.ask(node, "sizes", |broker| {
            let response = broker.call(&request)?;
            sizes.add(&response);
            check(response.error_code, None, String::new)
        });
    }
    sizes
}

/// Unknown if an end of one partition is.
fn records(at: usize, topic: &Topic, earliest: &Offsets, latest: &Offsets) -> Option<i64> {
    let keys = topic.partitions.iter().map(|partition| (at, partition.index));
    keys.map(|key| Some((latest.get(&key)? - earliest.get(&key)?).max(0))).sum()
}

impl TopicRow {
    fn new(topic: &Topic, records: Option<i64>, sizes: &Sizes) -> TopicRow {
        let partitions = topic.partitions.iter();
        let is_held = |index| sizes.of(&topic.name, index).remote.is_some_and(|it| it.held);
        let led = partitions.clone().filter(|one| one.leader.is_some() && !is_held(one.index));
        TopicRow {
            listing: TopicListing::new(topic),
            records,
            size: Size::total(
                partitions.map(|partition| sizes.of_replicas(&topic.name, partition)),
            ),
            bytes_in_per_second: None,
            bytes_out_per_second: None,
            records_in_per_second: None,
            mirror: None,
            offline_partitions: topic.partitions.len() - led.clone().count(),
            under_replicated_partitions: led
                .filter(|partition| partition.in_sync.len() < partition.replicas.len())
                .count(),
        }
    }

    fn words(&self) -> Vec<String> {
        let known = |word: Option<String>| word.unwrap_or_else(|| "?".to_owned());
        let rate = |rate: Option<f64>| known(rate.map(|rate| format!("{}/s", size(rate as i64))));
        let mut words = self.listing.words();
        let details = [
            known(self.records.map(|records| records.to_string())),
            known(self.size.bytes.map(size)),
            rate(self.bytes_in_per_second),
            rate(self.bytes_out_per_second),
            self.under_replicated_partitions.to_string(),
            self.offline_partitions.to_string(),
        ];
        // The mark of internal topics stays last.
        let mark = words.pop();
        let mark = self.mirror.as_ref().map(|_| "mirrored".to_owned()).or(mark);
        words.into_iter().chain(details).chain(mark).collect()
    }
}

impl fmt::Display for DetailedList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(first) = self.topics.first() else {
            return f.write_str(nothing(self.undecided.is_some()));
        };
        let details = ["records", "size", "in", "out", "under-replicated", "offline"];
        let head = first.listing.head().chain(details);
        let mut rows: Vec<Vec<String>> = vec![head.map(str::to_owned).collect()];
        rows.extend(self.topics.iter().map(TopicRow::words));
        if self.topics.iter().any(|topic| topic.size.remote.is_some()) {
            let at = 1 + rows[0].iter().position(|name| name == "size").expect("a column");
            rows[0].insert(at, "remote".to_owned());
            for (row, topic) in rows[1..].iter_mut().zip(&self.topics) {
                row.insert(at, topic.size.remote.map_or("-".to_owned(), |it| known_size(it.bytes)));
            }
        }
        write!(f, "{}{}", Table(rows), self.gaps)
    }
}

#[cfg(test)]
mod tests {
    use corelog_wire::uuid::Uuid;

    use super::*;
    use crate::client::Partition;

    fn topic() -> Topic {
        let partition = |index, leader, in_sync| Partition {
            index,
            leader,
            replicas: vec![1, 2],
            in_sync,
            ..Default::default()
        };
        let partitions = vec![
            partition(0, Some(1), vec![1, 2]),
            partition(1, Some(1), vec![1]),
            partition(2, None, Vec::new()),
        ];
        Topic { name: "t".to_owned(), id: Uuid::ZERO, internal: true, partitions }
    }

    #[test]
    fn records_are_known_if_every_partitions_ends_are() {
        let offsets =
            |all: &[i64]| -> Offsets { (0..).map(|at| (4, at)).zip(all.iter().copied()).collect() };
        let rows: [(&[i64], &[i64], _); 3] = [
            (&[0, 5, 7], &[3, 9, 7], Some(7)),
            (&[0, 5, 7], &[3, 9], None),
            // The log has lost its end between the requests.
            (&[0, 5, 7], &[3, 4, 7], Some(3)),
        ];
        for (earliest, latest, expected) in rows {
            assert_eq!(records(4, &topic(), &offsets(earliest), &offsets(latest)), expected);
        }
    }

    #[test]
    fn unknown_figures_are_question_marks() {
        let mut row = TopicRow::new(&topic(), Some(7), &Sizes::default());
        row.bytes_in_per_second = Some(1536.0);
        let list = DetailedList { topics: vec![row], undecided: None, gaps: Gaps::default() };
        assert_eq!(
            list.to_string(),
            "topic  partitions  replicas  records  size  in         out  under-replicated  \
             offline\n\
             t      3           2         7        ?     1.5 KiB/s  ?    1                 \
             1        internal"
        );
    }
}
