//! Settings of Kafka that tools read, and that have one value here, whatever a file says of them.

use super::config_type::ConfigType::{self, Boolean, Int, List, Short};

/// Name, type, value, and why it is so.
pub(super) const FIXED: &[(&str, ConfigType, &str, &str)] = &[
    ("process.roles", List, "broker,controller", "One process serves clients and the metadata."),
    ("offsets.topic.replication.factor", Short, "1", ONE_REPLICA),
    ("offsets.topic.compression.codec", Int, "0", "Records of groups are not compressed."),
    ("transaction.state.log.replication.factor", Short, "1", ONE_REPLICA),
    ("transaction.state.log.min.isr", Int, "1", ONE_REPLICA),
    ("transaction.partition.verification.enable", Boolean, "true", "Appends are always checked."),
    ("transaction.two.phase.commit.enable", Boolean, "false", "No other system is waited for."),
    ("auto.leader.rebalance.enable", Boolean, "false", ONE_REPLICA),
    ("security.inter.broker.protocol", ConfigType::String, "PLAINTEXT", "No other is served."),
    ("authorizer.class.name", ConfigType::String, "", "Every client may do everything."),
    ("remote.log.storage.system.enable", Boolean, "false", "There is no tiered storage."),
];

const ONE_REPLICA: &str = "A partition has one replica.";
