//! The guards of mirrors on a controller, and the releases that may join.

use std::net::TcpListener;

use corelog_core::metadata::registration::cluster_features;
use corelog_core::settings::cluster::{COPIES_LEVEL, CORELOG_VERSION, UNFINALIZED_LEVEL};
use corelog_wire::messages::broker_registration::Feature;
use corelog_wire::uuid::Uuid;

use super::*;
use crate::security::HOST;
use crate::security::mirror_guards::{DONE, check_log, check_steps, grant, send};

#[test]
fn a_controller_guards_mirrors_for_a_broker_with_few_rights() {
    let (nodes, source) = (Nodes::new(), TcpListener::bind((HOST, 0)).expect("a free port"));
    let [controller, mut broker] = nodes.launch_pair(
        "offsets.topic.replication.factor=1\nshare.coordinator.state.topic.replication.factor=1",
    );
    for operation in [Operation::ClusterAction, Operation::Create] {
        grant(&mut nodes.stream(ADMIN, 2), "plain", operation, ResourceType::Cluster);
    }
    broker.stop();
    nodes.issue(2, &nodes.site.authority, "plain", &nodes.cluster.host);
    let _broker = nodes.launch(2);
    eventually(|| nodes.ask(ADMIN, 2, "topic list", ""));
    check_steps(|user| nodes.stream(user, 2), 2, &source.local_addr().expect("bound").to_string());
    controller.logs("at most 64 mirrors");
    check_log(&controller.log());
    controller.logs("Node:2");
}

#[test]
fn mirrors_and_older_brokers_exclude_each_other() {
    let (nodes, source) = (Nodes::new(), TcpListener::bind((HOST, 0)).expect("a free port"));
    let [controller, _broker] = nodes.launch_pair("");
    let metadata = nodes.stream(ADMIN, 2).call(4, &MetadataRequest::default()).expect("metadata");
    let register = |level: Option<i16>| {
        let features = cluster_features().chain(level.map(|level| (CORELOG_VERSION, 0..=level)));
        let features = features.map(|(name, levels)| Feature {
            name: name.into(),
            min_supported_version: *levels.start(),
            max_supported_version: *levels.end(),
        });
        let request = BrokerRegistrationRequest {
            broker_id: 7,
            cluster_id: metadata.cluster_id.clone().expect("an id"),
            incarnation_id: Uuid([7; 16]),
            features: features.collect(),
            log_dirs: vec![Uuid([7; 16])],
            ..Default::default()
        };
        nodes.stream(ADMIN, CONTROLLER + 1).call(4, &request).expect("a response").error_code
    };
    let mut admin = nodes.stream(ADMIN, CONTROLLER + 1);
    let source = source.local_addr().expect("bound");
    let mirror = format!("set * mirror.dr.bootstrap.servers={source} mirror.dr.state=paused");
    let changes = [&*mirror, "create m mirror.name=dr", "set own mirror.name=dr"];
    let older = [None, Some(UNFINALIZED_LEVEL)];
    assert_eq!(send(&mut admin, "create own"), DONE);
    for level in older {
        assert_eq!(register(level), DONE);
        assert_eq!(changes.map(|line| send(&mut admin, line)), [ErrorCode::PolicyViolation; 3]);
    }
    assert_eq!(register(Some(COPIES_LEVEL)), DONE);
    assert_eq!(changes.map(|line| send(&mut admin, line)), [DONE; 3]);
    assert_eq!(older.map(register), [ErrorCode::UnsupportedVersion; 2]);
    controller.logs("the cluster has corelog.version 5");
    let downgrade = || nodes.ask(ADMIN, 2, "feature downgrade corelog.version=0", "");
    let refusal = String::from_utf8(downgrade().stderr).expect("text");
    assert!(refusal.contains("is mirrored or tiered"), "{refusal}");
    for line in ["set m mirror.name", "set own mirror.name"] {
        assert_eq!(send(&mut admin, line), ErrorCode::PolicyViolation);
        assert_eq!(send(&mut admin, &format!("{line} mirror.sealed=dr:failed-over")), DONE);
    }
    eventually(downgrade);
    assert_eq!(older.map(register), [DONE; 2]);
}
