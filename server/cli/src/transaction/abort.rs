//! `corelog transaction abort`

use std::collections::BTreeMap;
use std::fmt;

use clap::Args;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_producers::ProducerState;
use corelog_wire::messages::init_producer_id::InitProducerIdRequest;
use corelog_wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
use serde::Serialize;

use super::describe;
use crate::client::{ClientArguments, Cluster, Connection, Topic, connect, producers_at};
use crate::failure::{Failure, check};
use crate::output::{partitions_words, print};

/// clap's own would mix the two ways to name a transaction.
const USAGE: &str = "corelog transaction abort [OPTIONS] --id <TRANSACTIONAL_ID>
       corelog transaction abort [OPTIONS] <TOPIC> <PARTITION> --start-offset <N>";

#[derive(Debug, Args)]
#[command(override_usage = USAGE)]
pub(crate) struct AbortArguments {
    /// Abort what this transactional id has open; its producer cannot go on
    #[arg(
        long,
        value_name = "TRANSACTIONAL_ID",
        conflicts_with = "Hanging",
        required_unless_present = "Hanging"
    )]
    id: Option<String>,
    #[command(flatten)]
    hanging: Option<Hanging>,
    #[command(flatten)]
    client: ClientArguments,
}

/// A transaction that is open in a partition, while its coordinator knows nothing of it.
#[derive(Debug, Args)]
struct Hanging {
    /// The topic in which a transaction hangs; only for one that no transactional id has open: if
    /// it is committed later, its records are lost
    topic: String,
    /// The partition
    partition: i32,
    /// Where it begins, as `corelog topic describe` shows
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i64).range(0..))]
    start_offset: i64,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Aborted {
    producer_id: i64,
    /// Where its records were.
    partitions: BTreeMap<String, Vec<i32>>,
}

pub(super) fn run(arguments: &AbortArguments) -> Result<(), Failure> {
    let mut cluster = connect(&arguments.client.bootstrap)?;
    let aborted = match &arguments.hanging {
        Some(hanging) => end(&mut cluster, hanging)?,
        None => fence(&mut cluster, arguments.id.as_deref().unwrap_or_default())?,
    };
    print(arguments.client.output, &aborted)
}

/// Begins anew with an id, as its next producer would: the coordinator aborts what is open.
fn fence(cluster: &mut Cluster, id: &str) -> Result<Aborted, Failure> {
    let open = describe::find(cluster, id)?;
    if open.state != "Ongoing" {
        return Err(Failure::NoTransaction { id: id.to_owned(), state: open.state });
    }
    let mut begin = |transaction_timeout_ms: i32| {
        let request = |_| InitProducerIdRequest {
            transactional_id: Some(id.into()),
            transaction_timeout_ms,
            ..Default::default()
        };
        cluster.ask_transaction_coordinator(id, request, |response| {
            let what = || format!("the transaction of `{id}` cannot be aborted");
            check(response.error_code, None, what)
        })
    };
    match begin(open.timeout_ms) {
        // transaction.max.timeout.ms has been lowered since. The next producer sets its own.
        Err(refusal) if refusal.has_code(ErrorCode::InvalidTransactionTimeout) => begin(1)?,
        result => result?,
    }
    Ok(Aborted { producer_id: open.producer_id, partitions: open.partitions })
}

/// Tells a partition that a transaction was aborted, in the coordinator's place.
fn end(cluster: &mut Cluster, hanging: &Hanging) -> Result<Aborted, Failure> {
    let topic = cluster.topic(&hanging.topic)?;
    topic.partition(hanging.partition)?;
    let producers = cluster.producers(&topic, &[hanging.partition])?.remove(&hanging.partition);
    let producers = producers.unwrap_or_default();
    let open = producers.iter().find(|one| one.current_txn_start_offset == hanging.start_offset);
    let Some(producer) = open else {
        return Err(Failure::NoTransactionAt {
            topic: topic.name,
            partition: hanging.partition,
            offset: hanging.start_offset,
        });
    };
    let request = markers(&topic, hanging.partition, producer);
    cluster.ask_leaders(&topic, &[hanging.partition], |leader, _| {
        // A repeated marker must not abort the producer's next transaction.
        if !is_open(leader, &topic, hanging)? {
            return Ok(());
        }
        outcome(&topic, hanging.partition, leader.call(&request)?)
    })?;
    let partitions = BTreeMap::from([(topic.name, vec![hanging.partition])]);
    Ok(Aborted { producer_id: producer.producer_id, partitions })
}

fn is_open(leader: &mut Connection, topic: &Topic, hanging: &Hanging) -> Result<bool, Failure> {
    let producers = producers_at(leader, topic, &[hanging.partition])?.into_values();
    Ok(producers.flatten().any(|one| one.current_txn_start_offset == hanging.start_offset))
}

fn markers(topic: &Topic, partition: i32, producer: &ProducerState) -> WriteTxnMarkersRequest {
    let marker = WritableTxnMarker {
        producer_id: producer.producer_id,
        producer_epoch: i16::try_from(producer.producer_epoch).unwrap_or(i16::MAX),
        transaction_result: false,
        topics: vec![WritableTxnMarkerTopic {
            name: topic.wire_name(),
            partition_indexes: vec![partition],
        }],
        // Negative if the partition has heard of none yet.
        coordinator_epoch: producer.coordinator_epoch.max(0),
        ..Default::default()
    };
    WriteTxnMarkersRequest { markers: vec![marker] }
}

fn outcome(topic: &Topic, index: i32, response: WriteTxnMarkersResponse) -> Result<(), Failure> {
    let what = || format!("the transaction in partition {index} of `{}` cannot end", topic.name);
    let topics = response.markers.into_iter().flat_map(|marker| marker.topics);
    let Some(partition) = topics.flat_map(|topic| topic.partitions).next() else {
        return Err(Failure::NoAnswer { what: what() });
    };
    check(partition.error_code, None, what)
}

impl fmt::Display for Aborted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let partitions = partitions_words(&self.partitions);
        write!(f, "aborted the transaction of producer {} in {partitions}", self.producer_id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;
    use corelog_wire::error_code::ErrorCode;
    use corelog_wire::messages::write_txn_markers::{
        WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
    };
    use corelog_wire::uuid::Uuid;

    #[derive(Debug, Parser)]
    struct CommandLine {
        #[command(flatten)]
        arguments: AbortArguments,
    }

    fn topic() -> Topic {
        let (name, id) = ("t".to_owned(), Uuid::ZERO);
        Topic { name, id, internal: false, partitions: Vec::new() }
    }

    #[test]
    fn a_transaction_is_named_by_its_id_or_its_place() {
        let parsed = |words: &str| {
            let line = CommandLine::try_parse_from(format!("corelog {words}").split_whitespace());
            let place = |one: Hanging| (one.topic, one.partition, one.start_offset);
            line.map(|line| (line.arguments.id, line.arguments.hanging.map(place)))
        };
        assert_eq!(parsed("--id x").expect("an id"), (Some("x".to_owned()), None));
        let place = parsed("t 3 --start-offset 7").expect("a place");
        assert_eq!(place, (None, Some(("t".to_owned(), 3, 7))));
        for words in [
            "",
            "t",
            "t 3",
            "--start-offset 7",
            "t 3 --start-offset=-1",
            "--id x t",
            "--id x t 3 --start-offset 7",
        ] {
            assert!(parsed(words).is_err(), "{words}");
        }
    }

    #[test]
    fn a_marker_is_of_the_producer_that_is_open() {
        for (known, told) in [(-1, 0), (0, 0), (5, 5)] {
            let producer = ProducerState {
                producer_id: 1000,
                producer_epoch: 3,
                coordinator_epoch: known,
                ..Default::default()
            };
            let marker = markers(&topic(), 2, &producer).markers.remove(0);
            assert_eq!((marker.producer_id, marker.producer_epoch), (1000, 3));
            assert_eq!((marker.coordinator_epoch, marker.transaction_result), (told, false));
            assert_eq!(marker.topics[0].partition_indexes, [2]);
        }
    }

    #[test]
    fn a_refusal_is_told() {
        let answer = |error_code| {
            let partition = WritableTxnMarkerPartitionResult { partition_index: 2, error_code };
            let topic =
                WritableTxnMarkerTopicResult { partitions: vec![partition], ..Default::default() };
            let marker = WritableTxnMarkerResult { topics: vec![topic], ..Default::default() };
            outcome(&super::tests::topic(), 2, WriteTxnMarkersResponse { markers: vec![marker] })
        };
        assert!(answer(ErrorCode::None).is_ok());
        let text = answer(ErrorCode::InvalidProducerEpoch).expect_err("refused").to_string();
        assert!(text.starts_with("the transaction in partition 2 of `t` cannot end: "), "{text}");
        let nothing = outcome(&topic(), 2, WriteTxnMarkersResponse::default());
        assert!(matches!(nothing, Err(Failure::NoAnswer { .. })));
    }

    #[test]
    fn what_was_aborted_is_told() {
        let partitions = BTreeMap::from([("t".to_owned(), vec![0, 1])]);
        let aborted = Aborted { producer_id: 1000, partitions };
        assert_eq!(aborted.to_string(), "aborted the transaction of producer 1000 in t:0,1");
        let json = serde_json::to_string(&aborted).expect("serializes");
        assert_eq!(json, r#"{"producer_id":1000,"partitions":{"t":[0,1]}}"#);
    }
}
