//! The rights on single topics.

use corelog_core::acl::{Acl, Operation, PatternType, Permission, ResourceType};
use corelog_core::metadata::image::acl_record;
use corelog_wire::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use corelog_wire::messages::delete_topics::DeleteTopicsRequest;
use corelog_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use corelog_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, IncrementalAlterConfigsRequest,
};

use super::*;
use crate::config_resource::TOPIC;

/// The errors of CreateTopics, CreatePartitions, DescribeConfigs, AlterConfigs and DeleteTopics.
fn errors(cluster: &Cluster, name: &'static str) -> [ErrorCode; 5] {
    let grown = CreatePartitionsTopic { name: name.into(), count: 9, assignments: None };
    let grow = CreatePartitionsRequest { topics: vec![grown], ..Default::default() };
    let (resource_type, resource_name) = (TOPIC, name.into());
    let described = DescribeConfigsResource { resource_type, resource_name, ..Default::default() };
    let describe = DescribeConfigsRequest { resources: vec![described], ..Default::default() };
    let altered =
        AlterConfigsResource { resource_type, resource_name: name.into(), configs: Vec::new() };
    let alter = IncrementalAlterConfigsRequest { resources: vec![altered], ..Default::default() };
    let delete = DeleteTopicsRequest { topic_names: vec![name.into()], ..Default::default() };
    [
        cluster.send(create(name, 1, 1)).topics[0].error_code,
        cluster.send(grow).results[0].error_code,
        cluster.send(describe).results[0].error_code,
        cluster.send(alter).responses[0].error_code,
        cluster.send(delete).responses[0].error_code,
    ]
}

#[test]
fn a_client_changes_only_its_own_topics_and_cannot_tell_whether_others_exist() {
    let mut cluster = Cluster::with(
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
         super.users=User:ANONYMOUS",
    );
    let acl = Acl {
        resource_type: ResourceType::Topic,
        resource_name: "own".to_owned(),
        pattern_type: PatternType::Literal,
        principal: "User:alice".to_owned(),
        host: "*".to_owned(),
        operation: Operation::All,
        permission: Permission::Allow,
    };
    cluster.state().image.replay(&acl_record([1; 16], &acl)).unwrap();
    cluster.call.principal = Principal::user("alice");
    let before = cluster.image();
    for name in ["t", "missing"] {
        assert_eq!(errors(&cluster, name), [ErrorCode::TopicAuthorizationFailed; 5], "{name}");
    }
    assert_eq!(cluster.image(), before);
    assert_eq!(errors(&cluster, "own"), [ErrorCode::None; 5]);
}
