//! Every route of the proxy.

use super::route::Route;
use crate::read;
use crate::v2::{self, consumers, metadata};
use crate::v3::{acls, clusters, configs, groups, lags, partitions, produce, topics};

macro_rules! routes {
    ($($line:literal => $handler:path, $replies:literal, $summary:literal
        $(, $part:ident: $text:expr)*;)*) => {
        &[$(Route {
            line: $line,
            handler: |call| Box::pin($handler(call)),
            summary: $summary,
            query: "",
            body: "",
            replies: $replies,
        }$(.$part($text))*),*]
    };
}

const READ: &str = "offset?:Start timestamp?:time cursor?:Cursor follow?:bool format?:View \
                    key_format?:View isolation_level?:Isolation max_records?:count \
                    max_bytes?:count timeout?:millis message_names?:bool";
const OPERATIONS: &str = "include_authorized_operations?:bool includeAuthorizedOperations?:bool";

pub(super) const ROUTES: &[Route] = routes! {
    "GET /" => metadata::root, "200:Empty", "Check that the proxy answers";
    "POST /" => metadata::root, "200:Empty", "Check that the proxy answers", body: "<any>?";
    "GET /brokers" => metadata::brokers, "200:BrokerIds", "List the brokers' ids";
    "GET /topics" => metadata::topics, "200:[string]", "List the topics' names";
    "GET /topics/{topic_name}" => metadata::topic, "200:TopicV2", "Describe a topic";
    "POST /topics/{topic_name}" => v2::produce::records, "200:Produced 403:Produced|Error",
        "Produce records", body: "Records";
    "GET /topics/{topic_name}/partitions" => metadata::partitions, "200:[PartitionV2]",
        "List a topic's partitions";
    "GET /topics/{topic_name}/partitions/{partition_id}" => metadata::partition,
        "200:PartitionV2", "Describe a partition";
    "POST /topics/{topic_name}/partitions/{partition_id}" => v2::produce::records,
        "200:Produced 403:Produced|Error", "Produce records to a partition", body: "Records";
    "GET /topics/{topic_name}/partitions/{partition_id}/offsets" => metadata::offsets,
        "200:OffsetRange", "Get a partition's first and next offset";
    "GET /topics/{topic_name}/records" => read::records, "200:Page",
        "Read or follow a topic", query: READ;
    "GET /topics/{topic_name}/partitions/{partition_id}/records" => read::records, "200:Page",
        "Read or follow a partition", query: READ;

    "POST /consumers/{group_name}" => consumers::create, "200:Instance",
        "Create a consumer instance", body: "NewInstance?";
    "DELETE @" => consumers::delete, "204", "Delete a consumer instance";
    "POST @/subscription" => consumers::subscribe, "204", "Subscribe to topics",
        body: "TopicNames|TopicPattern";
    "GET @/subscription" => consumers::subscription, "200:TopicNames", "List the subscribed topics";
    "DELETE @/subscription" => consumers::unsubscribe, "204", "Unsubscribe";
    "POST @/assignments" => consumers::assign, "204", "Assign partitions", body: "Partitions";
    "GET @/assignments" => consumers::assignment, "200:Partitions",
        "List the assigned partitions";
    "POST @/offsets" => consumers::commit, "200:[any]",
        "Commit what was delivered, or the offsets after the given ones", body: "Commit?";
    "GET @/offsets" => consumers::committed, "200:Committed", "Get the group's committed offsets",
        body: "Partitions";
    "POST @/positions" => consumers::seek, "204", "Seek to offsets or times", body: "Seek";
    "POST @/positions/beginning" => consumers::seek_to_beginning, "204",
        "Seek to the first offsets", body: "Partitions";
    "POST @/positions/end" => consumers::seek_to_end, "204", "Seek to the ends", body: "Partitions";
    "GET @/records" => consumers::records, "200:[Consumed]", "Consume records",
        query: "timeout?:long max_bytes?:long message_names?:bool";

    "GET /v3/clusters" => clusters::list, "200:*Cluster", "List the one cluster";
    "GET ~" => clusters::get, "200:Cluster", "Describe the cluster";
    "GET ~/brokers" => clusters::brokers, "200:*Broker", "List brokers";
    "GET ~/brokers/{broker_id}" => clusters::broker, "200:Broker", "Describe a broker";
    "GET ~/brokers/{broker_id}/partition-replicas" => partitions::replicas_of_broker,
        "200:*Replica", "List a broker's replicas";

    "GET ~/topics" => topics::list, "200:*Topic", "List topics", query: OPERATIONS;
    "POST ~/topics" => topics::create, "200:Topic 201:Topic", "Create a topic", body: "NewTopic";
    "GET ~/topics/{topic_name}" => topics::get, "200:Topic", "Describe a topic", query: OPERATIONS;
    "PATCH ~/topics/{topic_name}" => topics::grow, "200:Topic", "Add partitions", body: "Growth";
    "DELETE ~/topics/{topic_name}" => topics::delete, "204", "Delete a topic";
    "GET ~/topics/{topic_name}/partitions" => partitions::list, "200:*Partition", "List partitions";
    "GET ~/topics/{topic_name}/partitions/{partition_id}" => partitions::get, "200:Partition",
        "Describe a partition";
    "GET ~/topics/{topic_name}/partitions/{partition_id}/offset" => partitions::offset,
        "200:PartitionWithOffsets", "Get a partition's first and next offset",
        query: "offset_type?:=earliest_and_latest";
    "GET ~/topics/{topic_name}/partitions/{partition_id}/replicas" => partitions::replicas,
        "200:*Replica", "List a partition's replicas";
    "GET ~/topics/{topic_name}/partitions/{partition_id}/replicas/{broker_id}" =>
        partitions::replica, "200:Replica", "Describe a replica";
    "GET ~/topics/{topic_name}/partitions/{partition_id}/reassignment" => partitions::reassignment,
        "200:Reassignment", "Describe a partition's reassignment";
    "GET ~/topics/{topic_name}/partitions/-/reassignment" => partitions::reassignments,
        "200:*Reassignment", "List a topic's reassignments";
    "GET ~/topics/-/partitions/-/reassignment" => partitions::reassignments, "200:*Reassignment",
        "List all reassignments";

    "POST ~/topics/{topic_name}/records" => produce::stream, "200:Receipt|Error",
        "Produce a record, or a stream of records that each get a line of the response",
        body: "Record";
    "POST ~/topics/{topic_name}/records:batch" => produce::batch, "207:BatchResult",
        "Produce a batch of records", body: "Batch";
    "GET ~/topics/{topic_name}/records" => read::records, "200:Page", "Read or follow a topic",
        query: READ;
    "GET ~/topics/{topic_name}/partitions/{partition_id}/records" => read::records, "200:Page",
        "Read or follow a partition", query: READ;

    "GET ~/topics/-/configs" => configs::of_all_topics, "200:*TopicConfig",
        "List the configs of all topics";
    "POST ~/topics/-/configs:alter" => configs::alter_topics, "204 207:TopicFailures",
        "Alter the configs of several topics", body: "ChangesOfTopics";
    "GET ~/topics/{topic_name}/configs" => configs::list, "200:*TopicConfig", "List topic configs";
    "POST ~/topics/{topic_name}/configs:alter" => configs::alter, "204", "Alter topic configs",
        body: "Changes";
    "GET ~/topics/{topic_name}/configs/{name}" => configs::get, "200:TopicConfig",
        "Get a topic config";
    "PUT ~/topics/{topic_name}/configs/{name}" => configs::update, "204", "Set a topic config",
        body: "Update";
    "DELETE ~/topics/{topic_name}/configs/{name}" => configs::reset, "204", "Reset a topic config";
    "GET ~/brokers/-/configs" => configs::of_all_brokers, "200:*BrokerConfig",
        "List the configs of all brokers";
    "GET ~/brokers/{broker_id}/configs" => configs::list, "200:*BrokerConfig",
        "List broker configs";
    "POST ~/brokers/{broker_id}/configs:alter" => configs::alter, "204", "Alter broker configs",
        body: "Changes";
    "GET ~/brokers/{broker_id}/configs/{name}" => configs::get, "200:BrokerConfig",
        "Get a broker config";
    "PUT ~/brokers/{broker_id}/configs/{name}" => configs::update, "204", "Set a broker config",
        body: "Update";
    "DELETE ~/brokers/{broker_id}/configs/{name}" => configs::reset, "204", "Reset a broker config";
    "GET ~/broker-configs" => configs::list, "200:*ClusterConfig", "List the brokers' defaults";
    "POST ~/broker-configs:alter" => configs::alter, "204", "Alter the brokers' defaults",
        body: "Changes";
    "GET ~/broker-configs/{name}" => configs::get, "200:ClusterConfig", "Get a default of brokers";
    "PUT ~/broker-configs/{name}" => configs::update, "204", "Set a default of brokers",
        body: "Update";
    "DELETE ~/broker-configs/{name}" => configs::reset, "204", "Reset a default of brokers";

    "GET ~/acls" => acls::search, "200:*Acl", "Search ACLs",
        query: "resource_type?:ResourceTypeFilter pattern_type?:PatternTypeFilter \
                operation?:OperationFilter permission?:PermissionFilter resource_name?:string \
                principal?:string host?:string";
    "DELETE ~/acls" => acls::delete, "200:DeletedAcls", "Delete the matching ACLs",
        query: "resource_type:ResourceTypeFilter pattern_type:PatternTypeFilter \
                operation:OperationFilter permission:PermissionFilter resource_name?:string \
                principal?:string host?:string";
    "POST ~/acls" => acls::create, "201", "Create an ACL", body: "NewAcl";
    "POST ~/acls:batch" => acls::create_batch, "204", "Create ACLs", body: "NewAcls";

    "GET ~/consumer-groups" => groups::list, "200:*ConsumerGroup", "List consumer groups";
    "GET ~/consumer-groups/{consumer_group_id}" => groups::get, "200:ConsumerGroup",
        "Describe a consumer group";
    "GET ~/consumer-groups/{consumer_group_id}/consumers" => groups::consumers, "200:*Consumer",
        "List a group's consumers";
    "GET ~/consumer-groups/{consumer_group_id}/consumers/{consumer_id}" => groups::consumer,
        "200:Consumer", "Describe a consumer";
    "GET ~/consumer-groups/{consumer_group_id}/consumers/{consumer_id}/assignments" =>
        groups::assignments, "200:*ConsumerAssignment", "List a consumer's partitions";
    "GET ~/consumer-groups/{consumer_group_id}/consumers/{consumer_id}/assignments/{topic_name}\
     /partitions/{partition_id}" => groups::assignment, "200:ConsumerAssignment",
        "Describe a consumer's partition";
    "GET ~/consumer-groups/{consumer_group_id}/lags" => lags::list, "200:*ConsumerLag",
        "List a group's lags";
    "GET ~/consumer-groups/{consumer_group_id}/lags/{topic_name}/partitions/{partition_id}" =>
        lags::get, "200:ConsumerLag", "Get a group's lag in a partition";
    "GET ~/consumer-groups/{consumer_group_id}/lag-summary" => lags::summary,
        "200:ConsumerGroupLagSummary", "Get a group's greatest and total lag";
};
