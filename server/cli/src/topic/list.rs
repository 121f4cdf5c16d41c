//! `corelog topic list`

use std::fmt;

use serde::Serialize;

use crate::client::{ClientArguments, Topic, connect};
use crate::failure::Failure;
use crate::output::{Table, print};

#[derive(Debug, PartialEq, Eq, Serialize)]
struct TopicList {
    topics: Vec<TopicListing>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct TopicListing {
    name: String,
    id: String,
    partitions: usize,
    replication_factor: usize,
    /// Written by brokers, not by clients.
    internal: bool,
}

pub(super) fn run(client: &ClientArguments) -> Result<(), Failure> {
    let topics = connect(&client.bootstrap)?.topics()?;
    print(client.output, &TopicList { topics: topics.iter().map(TopicListing::new).collect() })
}

impl TopicListing {
    pub(super) fn new(topic: &Topic) -> TopicListing {
        TopicListing {
            name: topic.name.clone(),
            id: topic.id.to_string(),
            partitions: topic.partitions.len(),
            replication_factor: topic.partitions.first().map_or(0, |first| first.replicas.len()),
            internal: topic.internal,
        }
    }

    pub(super) fn words(&self) -> Vec<String> {
        vec![
            self.name.clone(),
            self.partitions.to_string(),
            self.replication_factor.to_string(),
            if self.internal { "internal".to_owned() } else { String::new() },
        ]
    }
}

impl fmt::Display for TopicList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.topics.is_empty() {
            return f.write_str("no topics");
        }
        let mut rows = vec![["topic", "partitions", "replicas", ""].map(str::to_owned).to_vec()];
        rows.extend(self.topics.iter().map(TopicListing::words));
        Table(rows).fmt(f)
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
        };
        let listed = TopicList { topics: vec![row("__consumer_offsets", true), row("t", false)] };
        assert_eq!(
            listed.to_string(),
            "topic               partitions  replicas\n\
             __consumer_offsets  3           1         internal\n\
             t                   3           1"
        );
        let json = serde_json::to_value(&listed).expect("serializes");
        assert_eq!(json["topics"][1]["name"], "t");
        assert_eq!(json["topics"][0]["internal"], true);
        assert_eq!(TopicList { topics: Vec::new() }.to_string(), "no topics");
    }
}
