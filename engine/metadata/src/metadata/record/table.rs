//! Every type of record of `metadata.version` 33: its fields in all versions, and what it does.

use Kind::{Bool, Bytes, Float, Int8, Int16, Int32, Int64, List, Struct, Text, Uint16, Uuid};

/// A type of record.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::metadata) struct RecordType {
    pub key: u16,
    pub name: &'static str,
    /// The newest, which is written. All from 0 on are read.
    pub version: u16,
    pub action: Action,
    pub fields: &'static [Field],
}

/// What a record does to the image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::metadata) enum Action {
    /// What its own variant of `Record` does.
    Apply,
    /// It is kept, in the place of the one with the same identity.
    Keep,
    /// The one of this type with the same identity is kept no more.
    Forget(u16),
    /// Fences a broker, or unfences it.
    Fence(bool),
    ChangeRegistration,
    ClearEligibleLeaders,
    Begin,
    End,
    Abort,
    Nothing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::metadata) struct Field {
    pub name: &'static str,
    pub kind: Kind,
    /// The first version that has it.
    pub since: u16,
    /// Tagged fields are listed by ascending tag.
    pub tag: Option<u32>,
    pub is_nullable: bool,
    /// Whether it says, with others, what the record is about.
    pub is_identity: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::metadata) enum Kind {
    Bool,
    Int8,
    Int16,
    Uint16,
    Int32,
    Int64,
    Float,
    Uuid,
    Text,
    Bytes,
    List(&'static Kind),
    Struct(&'static [Field]),
}

const fn field(name: &'static str, kind: Kind) -> Field {
    Field { name, kind, since: 0, tag: None, is_nullable: false, is_identity: false }
}

const fn identity(name: &'static str, kind: Kind) -> Field {
    Field { is_identity: true, ..field(name, kind) }
}

const fn nullable(name: &'static str, kind: Kind) -> Field {
    Field { is_nullable: true, ..field(name, kind) }
}

const fn tagged(tag: u32, name: &'static str, kind: Kind) -> Field {
    Field { tag: Some(tag), ..nullable(name, kind) }
}

impl Field {
    const fn since(self, since: u16) -> Field {
        Field { since, ..self }
    }
}

const fn row(
    key: u16,
    name: &'static str,
    version: u16,
    action: Action,
    fields: &'static [Field],
) -> RecordType {
    RecordType { key, name, version, action, fields }
}

const BROKERS: Kind = List(&Int32);
const DIRECTORIES: Kind = List(&Uuid);
const ENDPOINTS: Kind = List(&Struct(&[
    field("name", Text),
    field("host", Text),
    field("port", Uint16),
    field("security_protocol", Int16),
]));
const FEATURES: Kind = List(&Struct(&[
    field("name", Text),
    field("min_supported_version", Int16),
    field("max_supported_version", Int16),
]));
const ENTITY: Kind = List(&Struct(&[field("entity_type", Text), nullable("entity_name", Text)]));
const FENCING: &[Field] = &[identity("id", Int32), field("epoch", Int64)];

pub(in crate::metadata) const DELEGATION_TOKEN: u16 = 10;
pub(in crate::metadata) const USER_SCRAM_CREDENTIAL: u16 = 11;
pub(in crate::metadata) const ACCESS_CONTROL_ENTRY: u16 = 18;
pub(in crate::metadata) const REGISTER_CONTROLLER: u16 = 27;
pub(in crate::metadata) static REGISTER_BROKER: &RecordType = &TYPES[0];

#[rustfmt::skip]
pub(super) static TYPES: &[RecordType] = &[
    row(0, "register_broker", 4, Action::Keep, &[
        identity("broker_id", Int32),
        field("is_migrating_zk_broker", Bool).since(2),
        field("incarnation_id", Uuid),
        field("broker_epoch", Int64),
        field("end_points", ENDPOINTS),
        field("features", FEATURES),
        nullable("rack", Text),
        field("fenced", Bool),
        field("in_controlled_shutdown", Bool).since(1),
        tagged(0, "log_dirs", DIRECTORIES).since(3),
        tagged(1, "cordoned_log_dirs", DIRECTORIES).since(4),
    ]),
    row(1, "unregister_broker", 0, Action::Forget(0), &[
        identity("broker_id", Int32),
        field("broker_epoch", Int64),
    ]),
    row(2, "topic", 0, Action::Apply, &[field("name", Text), field("topic_id", Uuid)]),
    row(3, "partition", 2, Action::Apply, &[
        field("partition_id", Int32),
        field("topic_id", Uuid),
        field("replicas", BROKERS),
        field("isr", BROKERS),
        field("removing_replicas", BROKERS),
        field("adding_replicas", BROKERS),
        field("leader", Int32),
        field("leader_epoch", Int32),
        field("partition_epoch", Int32),
        field("directories", DIRECTORIES).since(1),
        tagged(0, "leader_recovery_state", Int8),
        tagged(1, "eligible_leader_replicas", BROKERS).since(2),
        tagged(2, "last_known_elr", BROKERS).since(2),
    ]),
    row(4, "config", 0, Action::Apply, &[
        field("resource_type", Int8),
        field("resource_name", Text),
        field("name", Text),
        nullable("value", Text),
    ]),
    row(5, "partition_change", 2, Action::Apply, &[
        field("partition_id", Int32),
        field("topic_id", Uuid),
        tagged(0, "isr", BROKERS),
        tagged(1, "leader", Int32),
        tagged(2, "replicas", BROKERS),
        tagged(3, "removing_replicas", BROKERS),
        tagged(4, "adding_replicas", BROKERS),
        tagged(5, "leader_recovery_state", Int8),
        tagged(6, "eligible_leader_replicas", BROKERS).since(2),
        tagged(7, "last_known_elr", BROKERS).since(2),
        tagged(8, "directories", DIRECTORIES).since(1),
    ]),
    row(7, "fence_broker", 0, Action::Fence(true), FENCING),
    row(8, "unfence_broker", 0, Action::Fence(false), FENCING),
    row(9, "remove_topic", 0, Action::Apply, &[field("topic_id", Uuid)]),
    row(DELEGATION_TOKEN, "delegation_token", 0, Action::Keep, &[
        field("owner", Text),
        field("requester", Text),
        field("renewers", List(&Text)),
        field("issue_timestamp", Int64),
        field("max_timestamp", Int64),
        field("expiration_timestamp", Int64),
        identity("token_id", Text),
    ]),
    row(USER_SCRAM_CREDENTIAL, "user_scram_credential", 0, Action::Keep, &[
        identity("name", Text),
        identity("mechanism", Int8),
        field("salt", Bytes),
        field("stored_key", Bytes),
        field("server_key", Bytes),
        field("iterations", Int32),
    ]),
    row(12, "feature_level", 0, Action::Apply, &[
        field("name", Text),
        field("feature_level", Int16),
    ]),
    row(14, "client_quota", 0, Action::Apply, &[
        field("entity", ENTITY),
        field("key", Text),
        field("value", Float),
        field("remove", Bool),
    ]),
    row(15, "producer_ids", 0, Action::Apply, &[
        field("broker_id", Int32),
        field("broker_epoch", Int64),
        field("next_producer_id", Int64),
    ]),
    row(17, "broker_registration_change", 3, Action::ChangeRegistration, &[
        identity("broker_id", Int32),
        field("broker_epoch", Int64),
        tagged(0, "fenced", Int8),
        tagged(1, "in_controlled_shutdown", Int8).since(1),
        tagged(2, "log_dirs", DIRECTORIES).since(2),
        tagged(3, "cordoned_log_dirs", DIRECTORIES).since(3),
    ]),
    row(ACCESS_CONTROL_ENTRY, "access_control_entry", 0, Action::Keep, &[
        identity("id", Uuid),
        field("resource_type", Int8),
        field("resource_name", Text),
        field("pattern_type", Int8),
        field("principal", Text),
        field("host", Text),
        field("operation", Int8),
        field("permission_type", Int8),
    ]),
    row(19, "remove_access_control_entry", 0, Action::Forget(18), &[identity("id", Uuid)]),
    row(20, "no_op", 0, Action::Nothing, &[]),
    row(21, "zk_migration_state", 0, Action::Nothing, &[field("zk_migration_state", Int8)]),
    row(22, "remove_user_scram_credential", 0, Action::Forget(11), &[
        identity("name", Text),
        identity("mechanism", Int8),
    ]),
    row(23, "begin_transaction", 0, Action::Begin, &[tagged(0, "name", Text)]),
    row(24, "end_transaction", 0, Action::End, &[]),
    row(25, "abort_transaction", 0, Action::Abort, &[tagged(0, "reason", Text)]),
    row(26, "remove_delegation_token", 0, Action::Forget(10), &[identity("token_id", Text)]),
    row(REGISTER_CONTROLLER, "register_controller", 0, Action::Keep, &[
        identity("controller_id", Int32),
        field("incarnation_id", Uuid),
        field("zk_migration_ready", Bool),
        field("end_points", ENDPOINTS),
        field("features", FEATURES),
    ]),
    row(28, "clear_elr", 0, Action::ClearEligibleLeaders, &[field("topic_name", Text)]),
    row(29, "unregister_controller", 0, Action::Forget(REGISTER_CONTROLLER), &[
        identity("controller_id", Int32),
    ]),
];
