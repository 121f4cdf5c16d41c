//! CreateTopics, CreatePartitions, DeleteTopics and the mutation quota.

use corelog_core::metadata::record::{ClientQuotaRecord, QuotaValue, Record};
use corelog_wire::error_code::ErrorCode as Code;
use corelog_wire::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use corelog_wire::messages::create_topics::{CreatableTopicConfig, CreateTopicsRequest};
use corelog_wire::messages::delete_topics::DeleteTopicsRequest;

use super::{Cluster, create};
use crate::broker::AT_ONCE;

fn configured(topic: &str, name: &str, value: &str) -> CreateTopicsRequest {
    let mut request = create(topic, 1, 1);
    let config = CreatableTopicConfig { name: name.into(), value: Some(value.into()) };
    request.topics[0].configs.push(config);
    request
}

fn grow(topics: &[(&str, i32)]) -> CreatePartitionsRequest {
    let topic = |&(name, count): &(&str, i32)| CreatePartitionsTopic {
        name: name.into(),
        count,
        assignments: None,
    };
    CreatePartitionsRequest { topics: topics.iter().map(topic).collect(), ..Default::default() }
}

fn delete(names: &[&str]) -> DeleteTopicsRequest {
    let topic_names = names.iter().map(|name| (*name).into()).collect();
    DeleteTopicsRequest { topic_names, ..Default::default() }
}

#[test]
fn a_topic_is_created_with_the_controllers_defaults() {
    let defaults = "num.partitions=4\ndefault.replication.factor=2";
    let validation = CreateTopicsRequest { validate_only: true, ..create("u", 1, 3) };
    // The controller's file, the request, and the partitions and replicas or the error.
    for (settings, request, expected) in [
        ("", create("u", -1, -1), Ok((1, 3))),
        ("default.replication.factor=1", create("u", -1, -1), Ok((1, 1))),
        (defaults, create("u", -1, -1), Ok((4, 2))),
        ("", validation, Ok((1, 3))),
        ("", create("u", 1, 4), Err(Code::InvalidReplicationFactor)),
        ("clamp.replication.factor=true", create("u", 1, 4), Ok((1, 3))),
        ("", create("u", 10_001, 1), Err(Code::PolicyViolation)),
        ("", create("u u", 1, 1), Err(Code::InvalidTopicException)),
        ("", configured("u", "write.caching", "true"), Ok((1, 1))),
        ("", configured("u", "retention.ms", "soon"), Err(Code::InvalidConfig)),
        ("", configured("u", "no.such.config", "1"), Err(Code::InvalidConfig)),
        ("", configured("t", "no.such.config", "1"), Err(Code::TopicAlreadyExists)),
    ] {
        let cluster = Cluster::with(settings);
        let topic = cluster.send(request.clone()).topics.remove(0);
        let found = match topic.error_code {
            Code::None => Ok((topic.num_partitions, topic.replication_factor)),
            code => Err(code),
        };
        assert_eq!(found, expected, "{request:?}");
        let is_stored = expected.is_ok() && !request.validate_only;
        let stored = cluster.image().topic("u").map(|stored| stored.id.0);
        assert_eq!(stored, is_stored.then_some(topic.topic_id.0), "{request:?}");
    }
}

#[test]
fn a_new_topic_shows_static_and_dynamic_defaults() {
    for (settings, replicas, name, value) in [
        ("log.retention.ms=5000", 1, "retention.ms", "5000"),
        ("min.insync.replicas=3", 1, "min.insync.replicas", "3"),
        ("min.insync.replicas=1", 3, "min.insync.replicas", "1"),
        ("", 2, "min.insync.replicas", "1"),
        ("", 3, "min.insync.replicas", "2"),
    ] {
        let created = Cluster::with(settings).send(create("u", 1, replicas)).topics.remove(0);
        let config = created.configs.unwrap().into_iter().find(|config| config.name == name);
        assert_eq!(config.unwrap().value.as_deref(), Some(value), "{settings} {replicas}");
    }
}

#[test]
fn partitions_are_added_to_each_topic_that_is_named_once() {
    // The request, its errors, and the partitions of `t` afterwards.
    for (topics, expected, partitions) in [
        (vec![("none", 5), ("t", 5)], vec![Code::UnknownTopicOrPartition, Code::None], 5),
        (vec![("t", 2)], vec![Code::InvalidPartitions], 2),
        (vec![("t", 3), ("t", 4)], vec![Code::InvalidRequest], 2),
    ] {
        let cluster = Cluster::with("");
        let results = cluster.send(grow(&topics)).results;
        assert_eq!(Vec::from_iter(results.iter().map(|one| one.error_code)), expected);
        assert_eq!(cluster.image().partition_count(), partitions, "{topics:?}");
    }
}

#[test]
fn topics_are_deleted_unless_the_controller_forbids_it() {
    let off = "delete.topic.enable=false";
    for (settings, version, names, expected) in [
        ("", 5, vec!["t", "none"], vec![Code::None, Code::UnknownTopicOrPartition]),
        ("", 5, vec!["t", "t"], vec![Code::InvalidRequest]),
        (off, 3, vec!["t"], vec![Code::TopicDeletionDisabled]),
        (off, 2, vec!["t"], vec![Code::InvalidRequest]),
    ] {
        let mut cluster = Cluster::with(settings);
        cluster.call.version = version;
        let responses = cluster.send(delete(&names)).responses;
        assert_eq!(Vec::from_iter(responses.iter().map(|one| one.error_code)), expected);
        assert_eq!(cluster.image().topic("t").is_none(), expected[0] == Code::None);
    }
}

#[test]
fn a_deletion_that_loses_the_leadership_reports_its_committed_part() {
    let unknown: Vec<_> = (0..AT_ONCE).map(|number| number.to_string()).collect();
    let names: Vec<_> = ["t"].into_iter().chain(unknown.iter().map(String::as_str)).collect();
    // The requests that the active controller answers, and the result of the first topic.
    for (active_for, first) in [(0, Code::NotController), (1, Code::NotController), (2, Code::None)]
    {
        let cluster = Cluster::with("");
        cluster.state().active_for = Some(active_for);
        let responses = cluster.send(delete(&names)).responses;
        let found = (responses[0].error_code, responses[AT_ONCE].error_code, responses.len());
        assert_eq!(found, (first, Code::NotController, names.len()));
    }
}

#[test]
fn the_mutation_quota_counts_committed_partitions_by_client_id() {
    enum Change {
        Create(&'static str, i32, i16),
        Grow(&'static str, i32),
        Delete(&'static str),
    }
    use Change::{Create, Delete, Grow};
    const EXCEEDED: Code = Code::ThrottlingQuotaExceeded;
    let mut cluster = Cluster::with("");
    let entity = [("client-id".to_owned(), None)].into();
    let (key, value) = ("controller_mutation_rate".to_owned(), Some(QuotaValue(1.0)));
    let quota = Record::ClientQuota(ClientQuotaRecord { entity, key, value });
    cluster.state().image.replay(&quota).unwrap();
    // A full bucket has 10. Seconds that pass, the client, the version, the change and the result.
    for (step, (seconds, client, version, change, expected)) in [
        (0, "a", 7, Create("refused", 50, 4), (Code::InvalidReplicationFactor, 0)),
        (0, "a", 7, Create("u", 12, 1), (Code::None, 0)),
        (0, "a", 7, Create("v", 1, 1), (EXCEEDED, 2_000)),
        (0, "a", 3, Grow("t", 3), (EXCEEDED, 2_000)),
        (0, "a", 5, Delete("t"), (EXCEEDED, 2_000)),
        (0, "b", 7, Create("v", 1, 1), (Code::None, 0)),
        (0, "a", 2, Grow("t", 5), (Code::None, 5_000)),
        (5, "a", 5, Delete("u"), (Code::None, 0)),
        (1, "a", 7, Create("w", 1, 1), (EXCEEDED, 11_000)),
    ]
    .into_iter()
    .enumerate()
    {
        let now = cluster.state().now.plus_ms(seconds * 1_000);
        cluster.state().now = now;
        (cluster.call.client_id, cluster.call.version) = (client.into(), version);
        let found = match change {
            Create(name, partitions, factor) => {
                let response = cluster.send(create(name, partitions, factor));
                (response.topics[0].error_code, response.throttle_time_ms)
            }
            Grow(name, partitions) => {
                let response = cluster.send(grow(&[(name, partitions)]));
                (response.results[0].error_code, response.throttle_time_ms)
            }
            Delete(name) => {
                let response = cluster.send(delete(&[name]));
                (response.responses[0].error_code, response.throttle_time_ms)
            }
        };
        assert_eq!(found, expected, "step {step}");
    }
}
