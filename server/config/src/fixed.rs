//! Settings of Kafka that tools read, and that have one value here, whatever a file says of them.

use super::config_type::ConfigType::{self, Boolean, Int};

/// Name, type, value, and why it is so.
pub(super) const FIXED: &[(&str, ConfigType, &str, &str)] = &[
    ("offsets.topic.compression.codec", Int, "0", "Records of groups are not compressed."),
    ("transaction.partition.verification.enable", Boolean, "true", "Appends are always checked."),
    ("transaction.two.phase.commit.enable", Boolean, "false", "No other system is waited for."),
    ("auto.leader.rebalance.enable", Boolean, "false", "Only a controller has the setting."),
];
