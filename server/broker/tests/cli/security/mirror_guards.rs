//! Who may change mirrors and their topics. `cluster::mirrors` runs the same steps in a cluster.

use std::collections::BTreeSet;
use std::net::TcpListener;

use corelog_client::Stream;
use corelog_config::mirror::{MAX_CREDENTIALS_BYTES, MAX_MIRRORS, Mirror, State};
use corelog_core::acl::{CLUSTER, Operation, PatternType, Permission, ResourceType};
use corelog_core::mirror::CLIENT_ID;
use corelog_wire::error_code::ErrorCode::{
    self, ClusterAuthorizationFailed as Denied, GroupAuthorizationFailed, InvalidConfig,
    InvalidRequest, PolicyViolation, UnknownTopicOrPartition,
};
use corelog_wire::messages::{
    acls, alter_configs as legacy, alter_share_group_offsets as share, api_versions,
    create_partitions, create_topics, delete_groups, describe_configs, find_coordinator, heartbeat,
    incremental_alter_configs as incremental, list_groups, metadata, offset_commit,
};
use corelog_wire::text::Str;

use super::rights::creation;
use super::{ADMIN, HOST, Secured};
use crate::broker::{corelog, run};
use crate::printed;
use crate::waits::wait_for;

pub(super) const DONE: ErrorCode = ErrorCode::None;
const SECRET: &str = "hunter2";

/// A user, a request as [`send`] takes it, and the result. Alice has all rights on topics and
/// groups, and AlterConfigs on the cluster; the impostor is Alice with the copier's client id.
const STEPS: &[(&str, &str, ErrorCode)] = &[
    ("alice", "set * mirror.dr.bootstrap.servers=SOURCE", Denied),
    (ADMIN, "set * mirror.dr.bootstrap.servers=nowhere", InvalidRequest),
    (ADMIN, "set * mirror.dr.credentials=hunter2", InvalidRequest),
    (ADMIN, "set NODE mirror.dr.bootstrap.servers=SOURCE", InvalidRequest),
    (ADMIN, "set * mirror.dr.bootstrap.servers=SOURCE mirror.dr.state=paused", DONE),
    (ADMIN, "set * mirror.dr.credentials=hunter2 mirror.dr.topics=m.*", DONE),
    (ADMIN, "set * mirror.dr.sasl.jaas.config=hunter2", InvalidRequest),
    ("alice", "set * mirror.dr.credentials", Denied),
    ("alice", "replace * mirror.dr.state=active", Denied),
    ("alice", "replace * min.insync.replicas=1", DONE),
    ("alice", "create m mirror.name=dr", Denied),
    ("impostor", "create m mirror.sealed=dr:promoted", Denied),
    (ADMIN, "create m mirror.name=a.b", InvalidConfig),
    (ADMIN, "create m mirror.sealed=dr", InvalidConfig),
    ("copier", "create m mirror.name=dr mirror.source=c/", DONE),
    ("copier", "create late mirror.name=deleted", PolicyViolation),
    ("alice", "create own", DONE),
    ("alice", "set own mirror.name=dr", Denied),
    ("alice", "set m mirror.name", Denied),
    (ADMIN, "set m mirror.name", PolicyViolation),
    ("alice", "replace m mirror.source=d/", Denied),
    ("alice", "replace m retention.ms=5 mirror.name=dr", DONE),
    ("alice", "replace m", DONE),
    (ADMIN, "grow m", PolicyViolation),
    ("impostor", "grow m", PolicyViolation),
    ("copier", "grow m", DONE),
    ("copier", "set m retention.ms=7", DONE),
    ("copier", "commit m g", DONE),
    ("copier", "commit m __corelog_mirrors", DONE),
    (ADMIN, "commit m __corelog_mirrors", GroupAuthorizationFailed),
    ("impostor", "commit m __corelog_mirrors", GroupAuthorizationFailed),
    ("copier", "commit m __corelog_mirrors:g", DONE),
    (ADMIN, "commit m __corelog_mirrors:g", GroupAuthorizationFailed),
    (ADMIN, "heartbeat __corelog_mirrors", GroupAuthorizationFailed),
    (ADMIN, "delete __corelog_mirrors", GroupAuthorizationFailed),
    (ADMIN, "set __consumer_offsets mirror.name=dr", PolicyViolation),
    ("alice", "look missing", UnknownTopicOrPartition),
    ("alice", "look automatic", DONE),
    ("alice", "create missing", DONE),
    (ADMIN, "set * mirror.dr.bootstrap.servers", PolicyViolation),
    (ADMIN, "set m mirror.name mirror.sealed=dr:promoted mirror.sealed.ends=0,0", DONE),
    ("copier", "set m retention.ms=9", PolicyViolation),
    ("copier", "set m mirror.name=dr", PolicyViolation),
    ("copier", "grow own", PolicyViolation),
    ("copier", "commit m g", PolicyViolation),
    ("copier", "start m queue", PolicyViolation),
    ("alice", "commit m g", DONE),
    ("alice", "commit m __corelog_mirrors2", DONE),
    (ADMIN, "set * mirror.dr.state=sealed", DONE),
    ("copier", "create more mirror.name=dr", PolicyViolation),
    ("alice", "look more", DONE),
];

/// A topic, a broker, or with `*` all brokers.
fn resource(name: &str) -> (i8, Str) {
    let name = name.trim_matches('*');
    (if name.bytes().all(|byte| byte.is_ascii_digit()) { 4 } else { 2 }, name.into())
}

/// Sends `VERB NAME [KEY[=VALUE]...]`.
pub(super) fn send(stream: &mut Stream, line: &str) -> ErrorCode {
    let words = Vec::from_iter(line.split(' '));
    let (resource_type, resource_name) = resource(words[1]);
    let pairs = words[2..].iter().map(|word| match word.split_once('=') {
        Some((name, value)) => (Str::from(name), Some(Str::from(value))),
        None => (Str::from(*word), None),
    });
    match words[0] {
        "set" => {
            let configs = Vec::from_iter(pairs.map(|(name, value)| incremental::AlterableConfig {
                name,
                config_operation: value.is_none().into(),
                value,
            }));
            let resources =
                vec![incremental::AlterConfigsResource { resource_type, resource_name, configs }];
            let request =
                incremental::IncrementalAlterConfigsRequest { resources, validate_only: false };
            stream.call(1, &request).expect("a response").responses[0].error_code
        }
        "replace" => {
            let configs =
                pairs.map(|(name, value)| legacy::AlterableConfig { name, value }).collect();
            let resources =
                vec![legacy::AlterConfigsResource { resource_type, resource_name, configs }];
            let request = legacy::AlterConfigsRequest { resources, validate_only: false };
            stream.call(1, &request).expect(line).responses[0].error_code
        }
        "create" => {
            let mut request = creation(words[1], 1);
            let config = |(name, value)| create_topics::CreatableTopicConfig { name, value };
            request.topics[0].configs = pairs.map(config).collect();
            stream.call(7, &request).expect(line).topics[0].error_code
        }
        "grow" => {
            let (name, assignments) = (resource_name, None);
            let topics =
                vec![create_partitions::CreatePartitionsTopic { name, count: 2, assignments }];
            let request =
                create_partitions::CreatePartitionsRequest { topics, ..Default::default() };
            stream.call(3, &request).expect(line).results[0].error_code
        }
        "look" => {
            let name = Some(resource_name);
            let topics = Some(vec![metadata::MetadataRequestTopic { name, ..Default::default() }]);
            let request = metadata::MetadataRequest { topics, ..Default::default() };
            stream.call(4, &request).expect(line).topics[0].error_code
        }
        verb => send_to_group(stream, verb, resource_name, words[words.len() - 1].into()),
    }
}

fn send_to_group(stream: &mut Stream, verb: &str, name: Str, group_id: Str) -> ErrorCode {
    let find = find_coordinator::FindCoordinatorRequest { key: "g".into(), ..Default::default() };
    stream.call(3, &find).expect(verb);
    match verb {
        "commit" => {
            let partitions = vec![Default::default()];
            let topics = vec![offset_commit::OffsetCommitRequestTopic {
                name,
                partitions,
                ..Default::default()
            }];
            let request =
                offset_commit::OffsetCommitRequest { group_id, topics, ..Default::default() };
            stream.call(8, &request).expect(verb).topics[0].partitions[0].error_code
        }
        "start" => {
            let partitions = vec![Default::default()];
            let topics = vec![share::AlterShareTopic { topic_name: name, partitions }];
            let request = share::AlterShareGroupOffsetsRequest { group_id, topics };
            let response = stream.call(0, &request).expect(verb);
            response.responses.first().map_or(response.error_code, |it| it.partitions[0].error_code)
        }
        "heartbeat" => {
            let request = heartbeat::HeartbeatRequest { group_id, ..Default::default() };
            stream.call(3, &request).expect(verb).error_code
        }
        _ => {
            let request = delete_groups::DeleteGroupsRequest { groups_names: vec![group_id] };
            stream.call(2, &request).expect(verb).results[0].error_code
        }
    }
}

/// The `mirror.*` configs of a resource.
fn described(stream: &mut Stream, name: &str) -> String {
    use describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
    let (resource_type, resource_name) = resource(name);
    let resources =
        vec![DescribeConfigsResource { resource_type, resource_name, configuration_keys: None }];
    let request =
        DescribeConfigsRequest { resources, include_synonyms: true, ..Default::default() };
    let configs = stream.call(4, &request).expect(name).results.remove(0).configs;
    assert!(!format!("{configs:?}").contains(SECRET));
    let pairs = configs.iter().filter_map(|it| {
        Some(format!("{}={}", it.name.strip_prefix("mirror.")?, it.value.as_deref().unwrap_or("")))
    });
    Vec::from_iter(pairs).join(" ")
}

/// Allows a user an operation on all resources of a type.
pub(super) fn grant(stream: &mut Stream, user: &str, operation: Operation, kind: ResourceType) {
    let creations = vec![acls::AclCreation {
        resource_type: kind.code(),
        resource_name: Str::from(if kind == ResourceType::Cluster { CLUSTER } else { "*" }),
        resource_pattern_type: PatternType::Literal as i8,
        principal: format!("User:{user}").into(),
        host: "*".into(),
        operation: operation.code(),
        permission_type: Permission::Allow as i8,
    }];
    let response = stream.call(3, &acls::CreateAclsRequest { creations }).expect("a response");
    assert_eq!(response.results[0].error_code, DONE);
}

/// Runs [`STEPS`] against the broker with this id.
pub(super) fn check_steps(connect: impl Fn(&str) -> Stream, node: i32, source: &str) {
    let users = [ADMIN, "alice", "copier", "impostor"];
    let mut streams = [ADMIN, "alice", ADMIN, "alice"].map(connect);
    streams[2..].iter_mut().for_each(|stream| stream.set_client_id(CLIENT_ID));
    let acting = api_versions::ApiVersionsRequest {
        client_software_name: "test".into(),
        client_software_version: "1".into(),
        acting_node_id: node,
        ..Default::default()
    };
    assert_eq!(streams[2].call(4, &acting).expect("a response").error_code, DONE);
    grant(&mut streams[2], "alice", Operation::All, ResourceType::Topic);
    grant(&mut streams[2], "alice", Operation::All, ResourceType::Group);
    grant(&mut streams[2], "alice", Operation::AlterConfigs, ResourceType::Cluster);
    for (index, (user, line, expected)) in STEPS.iter().enumerate() {
        let line = line.replace("SOURCE", source).replace("NODE", &node.to_string());
        let stream = &mut streams[users.iter().position(|one| one == user).expect(user)];
        let is_final = |code: &ErrorCode| {
            let is_early = code.name().contains("COORDINATOR")
                || matches!(code, UnknownTopicOrPartition | ErrorCode::LeaderNotAvailable);
            code == expected || !is_early
        };
        let found = wait_for(&line, || Some(send(stream, &line)).filter(is_final));
        assert_eq!(found, *expected, "{user}: {line}");
        if found == DONE {
            // A broker that has a later change has this one too.
            let mark = format!("look step{index}");
            assert_eq!(send(&mut streams[0], &mark.replace("look", "create")), DONE);
            wait_for(&mark, || (send(&mut streams[0], &mark) == DONE).then_some(()));
        }
    }
    let admin = &mut streams[0];
    let mirror =
        format!("dr.bootstrap.servers={source} dr.credentials= dr.state=sealed dr.topics=m.*");
    assert_eq!(described(admin, "*"), mirror);
    assert_eq!(described(admin, "m"), "sealed=dr:promoted sealed.ends=0,0 source=c/");
    assert_eq!(described(admin, "own") + &described(admin, &node.to_string()), "");
    let groups = admin.call(4, &list_groups::ListGroupsRequest::default()).expect("a list").groups;
    let names = groups.iter().map(|group| &*group.group_id).filter(|name| *name != "queue");
    assert_eq!(BTreeSet::from_iter(names), BTreeSet::from(["__corelog_mirrors2", "g"]));
    check_limits(admin, source);
}

fn check_limits(admin: &mut Stream, source: &str) {
    for index in 1..=MAX_MIRRORS {
        let largest = || SECRET.repeat(MAX_CREDENTIALS_BYTES / SECRET.len()).into();
        let mirror = Mirror {
            name: format!("n{index}"),
            bootstrap: source.to_owned(),
            state: State::Sealed,
            credentials: (index == MAX_MIRRORS - 1).then(largest),
            ..Mirror::default()
        };
        let set = |(key, value): (String, Option<String>)| Some(format!(" {key}={}", value?));
        let line = String::from_iter(mirror.changes().into_iter().filter_map(set));
        let expected = if index < MAX_MIRRORS { DONE } else { PolicyViolation };
        assert_eq!(send(admin, &format!("set *{line}")), expected, "{index}");
    }
    wait_for("the last part", || described(admin, "*").contains("credentials.23= ").then_some(()));
}

/// The log of the node that has decided [`STEPS`].
pub(super) fn check_log(log: &str) {
    assert!(!log.contains(SECRET));
    for words in ["mirror.dr.credentials", "at most 64 mirrors"] {
        assert!(log.contains(words), "{words}");
    }
    let creation = [r#"change="created topic m""#, "mirror.name: (none) -> dr"];
    assert!(log.lines().any(|line| creation.iter().all(|words| line.contains(words))));
}

#[test]
fn a_single_node_guards_mirrors_and_shows_no_credentials() {
    let source = TcpListener::bind((HOST, 0)).expect("a free port");
    let node = Secured::start(&["log.level=trace"]);
    check_steps(|user| node.stream(user), 1, &source.local_addr().expect("bound").to_string());
    let set = node.ask(ADMIN, &["config", "set", "broker", "all", "mirror.n1.credentials=hunter2"]);
    assert!(!printed(set).contains(SECRET));
    for line in ["config set topic own mirror.name=dr", "topic create new --config mirror.name=dr"]
    {
        let denied = node.ask("alice", &Vec::from_iter(line.split(' ')));
        let text = String::from_utf8_lossy(&denied.stderr);
        assert!(text.contains("ALTER and ALTER_CONFIGS") && !text.contains("` needs"), "{text}");
    }
    let (_, log, site) = node.stop();
    check_log(&log);
    for arguments in [&["metadata", "dump"][..], &["log", "dump", "--records"]] {
        let mut dump = corelog();
        dump.args(arguments).arg(&site.data.0);
        let dump = printed(run(dump, b""));
        assert!(dump.contains("mirror.dr.credentials") && !dump.contains(SECRET), "{arguments:?}");
    }
}
