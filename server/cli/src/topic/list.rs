//! `corelog topic list`

use std::fmt;
use std::time::Duration;

use serde::Serialize;

use super::unused::{self, Undecided};
use super::usage::{self, Uses, Verdict};
use crate::bulk::Gaps;
use crate::client::{ClientArguments, Cluster, Topic, connect};
use crate::cluster::nodes::{BULK, QUICK};
use crate::failure::Failure;
use crate::output::{Table, print};
use crate::{clock, embedded, holding};

#[derive(Debug, PartialEq, Eq, Serialize)]
struct TopicList {
    topics: Vec<TopicListing>,
    /// Only with `--unused`.
    #[serde(skip_serializing_if = "Option::is_none")]
    undecided: Option<Vec<Undecided>>,
    #[serde(flatten)]
    gaps: Gaps,
}

/// The topics that a list shows.
pub(super) struct Chosen {
    pub(super) topics: Vec<Topic>,
    /// In the same order.
    pub(super) listings: Vec<TopicListing>,
    pub(super) undecided: Option<Vec<Undecided>>,
    pub(super) gaps: Gaps,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct TopicListing {
    name: String,
    id: String,
    partitions: usize,
    replication_factor: usize,
    /// Written by brokers, not by clients.
    internal: bool,
    /// Absent if no broker keeps a record.
    #[serde(flatten)]
    usage: Option<Verdict>,
}

pub(super) fn run(unused: Option<Duration>, client: &ClientArguments) -> Result<(), Failure> {
    let mut cluster = connect(&client.bootstrap)?;
    // The console shows the names at once, and asks for the details next.
    let list = if embedded::current().is_some() && unused.is_none() {
        let topics = cluster.topics()?.iter().map(TopicListing::new).collect();
        TopicList { topics, undecided: None, gaps: Gaps::default() }
    } else {
        let Chosen { listings, undecided, gaps, .. } = Chosen::find(&mut cluster, unused, client)?;
        TopicList { topics: listings, undecided, gaps }
    };
    print(client.output, &list)
}

impl Chosen {
    /// All topics, or those that were `unused` for so long.
    pub(super) fn find(
        cluster: &mut Cluster,
        unused: Option<Duration>,
        client: &ClientArguments,
    ) -> Result<Chosen, Failure> {
        let (mut topics, mut gaps) = (cluster.topics()?, Gaps::default());
        // A stalled broker must not hold up a list that only shows the use beside other things.
        let patience = if unused.is_some() { BULK } else { QUICK };
        let mut uses = Uses::ask(cluster, &topics, &[], patience);
        uses.add_gaps(&mut gaps);
        let mut undecided = None;
        if let Some(period) = unused {
            let awaited = holding::awaited(cluster, &topics)?;
            undecided = Some(unused::select(&mut topics, &mut uses, period, &awaited)?);
        }
        unused::warn(undecided.as_deref().unwrap_or_default(), client.output);
        let listing = |(topic, verdict)| TopicListing {
            usage: uses.is_recorded.then_some(verdict),
            ..TopicListing::new(topic)
        };
        let listings = topics.iter().zip(uses.verdicts).map(listing).collect();
        Ok(Chosen { topics, listings, undecided, gaps })
    }
}

/// What a list without rows says.
pub(super) fn nothing(is_of_unused: bool) -> &'static str {
    if is_of_unused { "no topic is known to be unused" } else { "no topics" }
}

impl TopicListing {
    pub(super) fn new(topic: &Topic) -> TopicListing {
        TopicListing {
            name: topic.name.clone(),
            id: topic.id.to_string(),
            partitions: topic.partitions.len(),
            replication_factor: topic.partitions.first().map_or(0, |first| first.replicas.len()),
            internal: topic.internal,
            usage: None,
        }
    }

    /// The names of the columns of [`words`](Self::words), without the mark at the end.
    pub(super) fn head(&self) -> impl Iterator<Item = &'static str> {
        let usage = self.usage.iter().flat_map(|_| usage::HEAD);
        ["topic", "partitions", "replicas"].into_iter().chain(usage)
    }

    pub(super) fn words(&self) -> Vec<String> {
        let counts = [self.partitions, self.replication_factor].map(|count| count.to_string());
        let usage = self.usage.iter().flat_map(|usage| usage.words(clock::now().0));
        let mark = if self.internal { "internal".to_owned() } else { String::new() };
        [self.name.clone()].into_iter().chain(counts).chain(usage).chain([mark]).collect()
    }
}

impl fmt::Display for TopicList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(first) = self.topics.first() else {
            return write!(f, "{}{}", nothing(self.undecided.is_some()), self.gaps);
        };
        let mut rows = vec![first.head().map(str::to_owned).collect()];
        rows.extend(self.topics.iter().map(TopicListing::words));
        write!(f, "{}{}", Table(rows), self.gaps)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_are_listed() {
        let row = |name: &str, internal| TopicListing {
            name: name.to_owned(),
            id: "AQEBAQEBAQEBAQEBAQEBAQ".to_owned(),
            partitions: 3,
            replication_factor: 1,
            internal,
            usage: None,
        };
        let list = |topics| TopicList { topics, undecided: None, gaps: Gaps::default() };
        let listed = list(vec![row("__consumer_offsets", true), row("t", false)]);
        assert_eq!(
            listed.to_string(),
            "topic               partitions  replicas\n\
             __consumer_offsets  3           1         internal\n\
             t                   3           1"
        );
        let json = serde_json::to_value(&listed).expect("serializes");
        assert_eq!(json["topics"][1]["name"], "t");
        assert_eq!(json["topics"][0]["internal"], true);
        assert_eq!(list(Vec::new()).to_string(), "no topics");
    }
}
