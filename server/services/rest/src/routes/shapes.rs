//! The shapes of bodies, and their JSON Schemas.
//!
//! ```text
//! name:TYPE  name?:TYPE   a field of an object, required or not; +Shape has the fields of Shape
//! A|B  [A]  <A>  =X/Y     either type, an array, an object of any names, one of these strings
//! *Topic                  v3's list of that shape
//! ```

use serde_json::{Map, Value, json};

use crate::v3::acls::Field;
use crate::v3::configs::SOURCES;

/// Each shape's name, and its fields or its type. No object has other fields.
const SHAPES: &[(&str, &str)] = &[
    ("Error", "error_code:int message:string"),
    ("Empty", ""),
    ("BrokerIds", "brokers:[int]"),
    ("TopicV2", "name:string configs:<text> partitions:[PartitionV2]"),
    ("PartitionV2", "partition:int leader:int replicas:[ReplicaV2]"),
    ("ReplicaV2", "broker:int leader:bool in_sync:bool"),
    ("OffsetRange", "beginning_offset:long end_offset:long"),
    (
        "Records",
        "records:[RecordV2] key_schema?:text key_schema_id?:loose|null value_schema?:text \
         value_schema_id?:loose|null key_message?:text value_message?:text",
    ),
    ("RecordV2", "key?:any value?:any partition?:loose|null"),
    ("Produced", "offsets:[OffsetV2] key_schema_id:int|null value_schema_id:int|null"),
    ("OffsetV2", "partition:int|null offset:long|null error_code:int|null error:text"),
    (
        "NewInstance",
        "id?:text name?:text format?:=binary/json/avro/jsonschema/protobuf|null \
         auto.offset.reset?:=earliest/latest/none/smallest/largest|null \
         auto.commit.enable?:bool|=true/false|null fetch.min.bytes?:loose|null \
         responseMinBytes?:loose|null consumer.request.timeout.ms?:loose|null \
         requestWaitMs?:loose|null isolation.level?:Isolation|null",
    ),
    ("Isolation", "=read_uncommitted/read_committed"),
    ("Instance", "instance_id:string base_uri:string"),
    ("TopicNames", "topics:[topic] topic_pattern?:null"),
    ("TopicPattern", "topic_pattern:string topics?:null"),
    ("TopicPartition", "topic:topic partition:loose"),
    ("Partitions", "partitions:[TopicPartition]"),
    ("Offset", "+TopicPartition offset:loose metadata?:text"),
    ("Moment", "+TopicPartition timestamp:time metadata?:text"),
    ("Commit", "offsets?:[Offset]|null"),
    ("Committed", "offsets:[Offset]"),
    ("Seek", "offsets?:[Offset]|null timestamps?:[Moment]|null"),
    (
        "Consumed",
        "topic:string key:any value:any partition:int offset:long key_message?:string \
         value_message?:string",
    ),
    ("View", "=auto/schema/json/string/binary"),
    ("Type", "=BINARY/JSON/STRING/AVRO/JSONSCHEMA/PROTOBUF"),
    (
        "Page",
        "kind:=KafkaRecordList metadata:ListMetadata cursor:Cursor held_back:[int] data:[Read]",
    ),
    (
        "Read",
        "topic_name:string partition_id:int offset:long timestamp:text headers:[Header] \
         key:ReadData|null value:ReadData|null",
    ),
    ("ReadData", "type:Type schema_id?:int message?:string data:any error?:string"),
    ("Header", "name:string value?:base64|null"),
    (
        "Data",
        "type?:Type|null subject?:text schema_id?:loose|null schema_version?:loose|null \
         subject_name_strategy?:=TOPIC_NAME/RECORD_NAME/TOPIC_RECORD_NAME|null schema?:text \
         message?:text data?:any",
    ),
    (
        "Record",
        "partition_id?:loose|null headers?:[Header]|null key?:Data|null value?:Data|null \
         timestamp?:time|null",
    ),
    ("Entry", "id:entry +Record"),
    ("Batch", "entries:[Entry]"),
    ("Written", "type:Type subject?:string schema_id?:int schema_version?:int size:int"),
    (
        "Placement",
        "cluster_id:string topic_name:string partition_id:int offset:long timestamp?:string \
         key?:Written value?:Written",
    ),
    ("Receipt", "error_code:int +Placement"),
    ("Success", "id:string +Placement"),
    ("Failure", "id:string +Error"),
    ("BatchResult", "successes:[Success] failures:[Failure]"),
    ("Metadata", "self:string resource_name?:string"),
    ("ListMetadata", "self:string next:text"),
    ("Related", "related:string"),
    ("Resource", "kind:string metadata:Metadata cluster_id:string"),
    (
        "Cluster",
        "+Resource controller:Related|null acls:Related brokers:Related broker_configs:Related \
         consumer_groups:Related topics:Related partition_reassignments:Related",
    ),
    (
        "Broker",
        "+Resource broker_id:int host:string port:int rack:text configs:Related \
         partition_replicas:Related",
    ),
    (
        "Topic",
        "+Resource topic_name:string is_internal:bool replication_factor:int partitions_count:int \
         partitions:Related configs:Related partition_reassignments:Related \
         authorized_operations:[Operation]",
    ),
    (
        "NewTopic",
        "topic_name:topic partitions_count?:loose|null replication_factor?:loose|null \
         replicas_assignments?:<[int]>|null configs?:[Setting]|null validate_only?:bool|null",
    ),
    ("Setting", "name:string value?:scalar|null"),
    ("Growth", "partitions_count:loose"),
    ("OfPartition", "+Resource topic_name:string partition_id:int"),
    ("Partition", "+OfPartition leader:Related|null replicas:Related reassignment:Related"),
    ("PartitionWithOffsets", "+OfPartition earliest_offset:long latest_offset:long"),
    ("Replica", "+OfPartition broker_id:int is_leader:bool is_in_sync:bool broker:Related"),
    ("Reassignment", "+OfPartition adding_replicas:[int] removing_replicas:[int] replicas:Related"),
    ("Synonym", "name:string value:text source:Source"),
    ("Config", "+Resource +Synonym is_default:bool is_read_only:bool is_sensitive:bool"),
    ("TopicConfig", "+Config topic_name:string synonyms:[Synonym]"),
    ("BrokerConfig", "+Config broker_id:int synonyms:[Synonym]"),
    ("ClusterConfig", "+Config config_type:=BROKER synonyms:[Synonym]"),
    ("Update", "value:scalar"),
    ("Change", "+Setting operation?:=SET/DELETE|null"),
    ("Changes", "data:[Change] validate_only?:bool|null"),
    ("TopicChanges", "topic_name:string configs:[Change]"),
    ("ChangesOfTopics", "data:[TopicChanges] validate_only?:bool|null"),
    ("TopicFailure", "topic_name:string +Error"),
    ("TopicFailures", "failures:[TopicFailure]"),
    (
        "NewAcl",
        "resource_type:ResourceType resource_name:string pattern_type:PatternType \
         principal:string host:string operation:Operation permission:Permission",
    ),
    ("NewAcls", "data:[NewAcl]"),
    ("Acl", "+Resource +NewAcl"),
    ("DeletedAcls", "data:[Acl]"),
    ("OfGroup", "+Resource consumer_group_id:string"),
    (
        "ConsumerGroup",
        "+OfGroup is_simple:bool partition_assignor:string state:string type:=CLASSIC/CONSUMER \
         is_mixed_consumer_group:bool coordinator:Related consumers:Related lag_summary:Related",
    ),
    ("Member", "+OfGroup consumer_id:string instance_id:text client_id:string"),
    ("Consumer", "+Member assignments:Related"),
    (
        "ConsumerAssignment",
        "+OfGroup consumer_id:string topic_name:string partition_id:int partition:Related \
         lag:Related",
    ),
    (
        "ConsumerLag",
        "+Member topic_name:string partition_id:int current_offset:long log_end_offset:long \
         lag:long",
    ),
    (
        "ConsumerGroupLagSummary",
        "+OfGroup max_lag:long total_lag:long max_lag_consumer_id:string max_lag_consumer:Related \
         max_lag_client_id:string max_lag_instance_id:text max_lag_topic_name:string \
         max_lag_partition_id:int max_lag_partition:Related uncommitted_partitions:int",
    ),
];

/// The named schemas that a document refers to.
#[derive(Debug, Default)]
pub(super) struct Schemas(pub(super) Map<String, Value>);

/// The name, whether it is required, and the type of each field.
pub(super) fn fields(text: &'static str) -> Vec<(&'static str, bool, &'static str)> {
    let field = |word: &'static str| match word.split_once(':') {
        Some((name, kind)) => vec![(name.trim_end_matches('?'), !name.ends_with('?'), kind)],
        None => fields(definition(word.trim_start_matches('+'))),
    };
    text.split_whitespace().flat_map(field).collect()
}

fn definition(name: &str) -> &'static str {
    let found = SHAPES.iter().find(|shape| shape.0 == name);
    found.unwrap_or_else(|| panic!("no shape is named {name}")).1
}

impl Schemas {
    /// The schema of a type. Adds the shapes that the type names.
    pub(super) fn of(&mut self, kind: &str) -> Value {
        if kind.contains('|') {
            return json!({"anyOf": Vec::from_iter(kind.split('|').map(|one| self.of(one)))});
        }
        let inner = kind.get(1..kind.len() - 1).unwrap_or_default();
        match kind.as_bytes()[0] {
            b'[' => json!({"type": "array", "items": self.of(inner)}),
            b'<' => json!({"type": "object", "additionalProperties": self.of(inner)}),
            b'=' => one_of(kind[1..].split('/')),
            b'a'..=b'z' => primitive(kind),
            _ => {
                let name = kind.strip_prefix('*').map_or(kind.to_owned(), |it| format!("{it}List"));
                if !self.0.contains_key(&name) {
                    let schema = self.named(kind);
                    self.0.insert(name.clone(), schema);
                }
                json!({"$ref": format!("#/components/schemas/{name}")})
            }
        }
    }

    fn named(&mut self, name: &str) -> Value {
        let of_acl = |field: Field| {
            one_of(field.values(name.ends_with("Filter")).into_iter().map(|value| value.0))
        };
        match name.trim_end_matches("Filter") {
            "ResourceType" => of_acl(Field::ResourceType),
            "PatternType" => of_acl(Field::PatternType),
            "Operation" => of_acl(Field::Operation),
            "Permission" => of_acl(Field::Permission),
            "Source" => one_of(SOURCES[1..].iter().copied()),
            "Start" => matching("^(earliest|latest|[-+]?[0-9]{1,19})$"),
            "Cursor" => matching(
                "^[0-9]{1,10}:[0-9]{1,19}(,[0-9]{1,10}:[0-9]{1,19})*(@[A-Za-z0-9_-]{22})?$",
            ),
            _ => match name.strip_prefix('*') {
                Some(item) => {
                    let (kind, data) = (format!("=Kafka{item}List"), format!("[{item}]"));
                    let fields = [("kind", &*kind), ("metadata", "ListMetadata"), ("data", &data)];
                    self.object(fields.map(|(name, kind)| (name, true, kind)).to_vec())
                }
                None if definition(name).starts_with('=') => self.of(definition(name)),
                None => self.object(fields(definition(name))),
            },
        }
    }

    fn object(&mut self, fields: Vec<(&str, bool, &str)>) -> Value {
        let required = Vec::from_iter(fields.iter().filter(|field| field.1).map(|field| field.0));
        let properties = fields.into_iter().map(|(name, _, kind)| (name.to_owned(), self.of(kind)));
        let properties = Map::from_iter(properties);
        json!({
            "type": "object",
            "properties": properties,
            "required": required,
            "additionalProperties": false,
        })
    }
}

fn one_of<'a>(names: impl Iterator<Item = &'a str>) -> Value {
    json!({"type": "string", "enum": Vec::from_iter(names)})
}

fn matching(pattern: &str) -> Value {
    json!({"type": "string", "pattern": pattern})
}

fn primitive(kind: &str) -> Value {
    let between =
        |least: u32, most: u32| json!({"type": "integer", "minimum": least, "maximum": most});
    match kind {
        "any" => json!({}),
        "null" | "string" => json!({"type": kind}),
        "bool" => json!({"type": "boolean"}),
        "text" => json!({"type": ["string", "null"]}),
        "scalar" => json!({"type": ["string", "number", "boolean"]}),
        "int" => json!({"type": "integer", "format": "int32"}),
        "long" => json!({"type": "integer", "format": "int64"}),
        "loose" => json!({"type": ["integer", "string"], "pattern": "^[-+]?[0-9]+$"}),
        "index" => between(0, i32::MAX.unsigned_abs()),
        "count" => between(1, u32::MAX),
        "millis" => between(0, u32::MAX),
        "base64" => json!({"type": "string", "contentEncoding": "base64"}),
        "topic" => matching("^[a-zA-Z0-9._-]{1,249}$"),
        "entry" => matching("^[a-zA-Z0-9_-]{1,80}$"),
        "time" => json!({
            "type": ["string", "number"],
            "description": "RFC 3339, or seconds since 1970",
            "examples": ["2026-03-09T14:00:00Z"],
        }),
        _ => panic!("no type is named {kind}"),
    }
}
