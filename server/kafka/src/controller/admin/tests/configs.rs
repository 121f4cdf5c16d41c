//! AlterConfigs, IncrementalAlterConfigs and DescribeConfigs.

use std::sync::Arc;

use corelog_core::metadata::command::{AlterConfigs, Alteration, Configured, Mode};
use corelog_core::metadata::record::{BrokerId, MAX_STRING};
use corelog_core::metadata::{Command, Image};
use corelog_wire::error_code::ErrorCode as Code;
use corelog_wire::messages::alter_configs::{self, AlterConfigsRequest};
use corelog_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use corelog_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};

use super::Cluster;
use crate::config_resource::{BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC};

const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

fn resource(
    (resource_type, resource_name): (i8, &str),
    (config_operation, name, value): (i8, &str, &str),
) -> AlterConfigsResource {
    let config = AlterableConfig { name: name.into(), config_operation, value: Some(value.into()) };
    let resource_name = resource_name.into();
    AlterConfigsResource { resource_type, resource_name, configs: vec![config] }
}

fn alter(cluster: &Cluster, resources: Vec<AlterConfigsResource>) -> Vec<Code> {
    let response = cluster.send(IncrementalAlterConfigsRequest { resources, validate_only: false });
    response.responses.iter().map(|one| one.error_code).collect()
}

fn stored(image: &Image, (resource_type, name): (i8, &str), config: &str) -> Option<String> {
    let configs = match resource_type {
        TOPIC => image.topic(name)?.configs.clone(),
        GROUP => image.group_configs(name)?.clone(),
        CLIENT_METRICS => image.client_metrics().get(name)?.clone(),
        _ => image.broker_configs(name.parse().ok().map(BrokerId)),
    };
    configs.get(config).cloned()
}

#[test]
fn the_configs_of_brokers_are_stored_unchecked_and_others_are_checked() {
    const MIN_ISR: &str = "min.insync.replicas";
    for (of, change, expected) in [
        ((TOPIC, "t"), (SET, "write.caching", "true"), Ok("true")),
        ((TOPIC, "t"), (APPEND, "cleanup.policy", "compact"), Ok("delete,compact")),
        ((TOPIC, "t"), (SET, "retention.ms", "soon"), Err(Code::InvalidConfig)),
        ((TOPIC, "none"), (SET, "retention.ms", "1"), Err(Code::UnknownTopicOrPartition)),
        ((GROUP, "g"), (SET, "consumer.session.timeout.ms", "50000"), Ok("50000")),
        ((GROUP, "g"), (SET, "no.such.config", "1"), Err(Code::InvalidConfig)),
        ((CLIENT_METRICS, "s"), (SET, "interval.ms", "1000"), Ok("1000")),
        ((CLIENT_METRICS, "s"), (SET, "interval.ms", "1"), Err(Code::InvalidRequest)),
        ((BROKER, "2"), (SET, "listener.name.x.ssl.keystore.type", "?"), Ok("?")),
        ((BROKER, "9"), (SET, "log.retention.ms", "soon"), Ok("soon")),
        ((BROKER, ""), (APPEND, "only.for.java", "a,b"), Ok("a,b")),
        ((BROKER, ""), (APPEND, "log.retention.ms", "1"), Err(Code::InvalidConfig)),
        ((BROKER, "4"), (SET, "log.retention.ms", "1"), Err(Code::BrokerIdNotRegistered)),
        ((BROKER, "-1"), (SET, "log.retention.ms", "1"), Err(Code::InvalidRequest)),
        ((BROKER, "02"), (SET, "log.retention.ms", "1"), Err(Code::InvalidRequest)),
        ((BROKER, ""), (SET, "drained.nodes", "one"), Err(Code::InvalidConfig)),
        ((BROKER, ""), (SET, MIN_ISR, "0"), Err(Code::InvalidConfig)),
        ((BROKER, "2"), (SET, MIN_ISR, "2"), Err(Code::InvalidConfig)),
        ((BROKER_LOGGER, "2"), (SET, "root", "INFO"), Err(Code::InvalidRequest)),
        ((3, "t"), (SET, "retention.ms", "1"), Err(Code::InvalidRequest)),
    ] {
        let cluster = Cluster::with("");
        let before = cluster.image();
        let codes = alter(&cluster, vec![resource(of, change)]);
        assert_eq!(codes, [expected.err().unwrap_or(Code::None)], "{of:?} {change:?}");
        match expected {
            Ok(value) => assert_eq!(stored(&cluster.image(), of, change.1).unwrap(), value),
            Err(_) => assert_eq!(cluster.image(), before, "{of:?} {change:?}"),
        }
    }
}

#[test]
fn only_a_broker_can_cordon_its_directories() {
    let mut cluster = Cluster::with("");
    for (is_forwarded, operation, paths, expected) in [
        (false, SET, "/a", Code::InvalidConfig),
        (true, SET, "/a,/b", Code::None),
        (false, APPEND, "/c", Code::InvalidConfig),
        (false, SUBTRACT, "/a", Code::None),
        (false, DELETE, "", Code::None),
    ] {
        cluster.call.is_forwarded = is_forwarded;
        let change = resource((BROKER, "1"), (operation, "cordoned.log.dirs", paths));
        assert_eq!(alter(&cluster, vec![change]), [expected], "{operation} {paths}");
    }
}

#[test]
fn a_change_that_is_overtaken_keeps_the_other_one() {
    let cluster = Cluster::with("");
    let from = cluster.image().broker_configs(None);
    let mut to = (*from).clone();
    to.insert("drained.nodes".to_owned(), "1".to_owned());
    let alterations = vec![Alteration { of: Configured::Broker(None), from, to: Arc::new(to) }];
    let other = AlterConfigs { alterations, mode: Mode::Apply, max_groups: 1 };
    cluster.state().overtaking = Some(Command::AlterConfigs(other));
    for (operation, id, expected) in
        [(APPEND, "2", "1,2"), (SUBTRACT, "1", "2"), (SUBTRACT, "2", "")]
    {
        let change = resource((BROKER, ""), (operation, "drained.nodes", id));
        assert_eq!(alter(&cluster, vec![change]), [Code::None]);
        assert_eq!(stored(&cluster.image(), (BROKER, ""), "drained.nodes").unwrap(), expected);
    }
}

#[test]
fn each_resource_has_its_own_result() {
    let cluster = Cluster::with("");
    let names = [(BROKER, "1"), (TOPIC, "t"), (BROKER, "1"), (TOPIC, "none")];
    let resources = names.map(|of| resource(of, (SET, "retention.ms", "1"))).into();
    let expected =
        [Code::InvalidRequest, Code::None, Code::InvalidRequest, Code::UnknownTopicOrPartition];
    assert_eq!(alter(&cluster, resources), expected);
}

#[test]
fn the_legacy_request_replaces_all_configs() {
    let cluster = Cluster::with("");
    alter(&cluster, vec![resource((TOPIC, "t"), (SET, "retention.ms", "1"))]);
    for (validate_only, expected) in [(true, "retention.ms"), (false, "segment.ms")] {
        let (name, value) = ("segment.ms".into(), Some("60000".into()));
        let resources = vec![alter_configs::AlterConfigsResource {
            resource_type: TOPIC,
            resource_name: "t".into(),
            configs: vec![alter_configs::AlterableConfig { name, value }],
        }];
        let response = cluster.send(AlterConfigsRequest { resources, validate_only });
        assert_eq!(response.responses[0].error_code, Code::None);
        assert_eq!(Vec::from_iter(cluster.image().topic("t").unwrap().configs.keys()), [expected]);
    }
}

#[test]
fn a_change_must_fit_the_batch_that_a_java_broker_reads() {
    let value = "v".repeat(MAX_STRING);
    // Three brokers get so many configs of 32 KiB.
    for (count, expected) in [(85, Code::None), (86, Code::PolicyViolation)] {
        let large = |id| {
            let one = |number: i32| resource((BROKER, id), (SET, &number.to_string(), &value));
            let configs = (0..count).flat_map(|number| one(number).configs).collect();
            AlterConfigsResource { configs, ..one(0) }
        };
        assert_eq!(alter(&Cluster::with(""), ["1", "2", "3"].map(large).into()), [expected; 3]);
    }
}

#[test]
fn a_standby_describes_configs_and_checks_its_loggers() {
    let cluster = Cluster::with("num.partitions=4");
    alter(&cluster, vec![resource((BROKER, ""), (SET, "drained.nodes", "3"))]);
    cluster.state().active_for = Some(0);
    for (resource_type, name, key, times, expected) in [
        (BROKER, "9", "num.partitions", 1, Ok("4")),
        (BROKER, "", "drained.nodes", 1, Ok("3")),
        (TOPIC, "t", "cleanup.policy", 1, Ok("delete")),
        (BROKER, "1", "num.partitions", 1, Err(Code::InvalidRequest)),
        (BROKER, "9", "num.partitions", 1_000, Err(Code::PolicyViolation)),
    ] {
        let (resource_name, configuration_keys) = (name.into(), Some(vec![key.into()]));
        let resource = DescribeConfigsResource { resource_type, resource_name, configuration_keys };
        let request =
            DescribeConfigsRequest { resources: vec![resource; times], ..Default::default() };
        let result = cluster.send(request).results.remove(0);
        let value = result.configs.first().and_then(|config| config.value.as_deref());
        assert_eq!(value.ok_or(result.error_code), expected, "{name} {key}");
    }
    for (of, change, expected) in [
        ((BROKER_LOGGER, "9"), (SET, "root", "LOUD"), Code::InvalidConfig),
        ((TOPIC, "t"), (SET, "retention.ms", "1"), Code::NotController),
    ] {
        assert_eq!(alter(&cluster, vec![resource(of, change)]), [expected]);
    }
}
