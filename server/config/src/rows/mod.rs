//! The rows of the settings table, by subject.

pub(crate) mod autopilot_settings;
pub(crate) mod broker_settings;
pub(crate) mod change_settings;
pub(crate) mod cluster_settings;
pub(crate) mod core_settings;
pub(crate) mod group_settings;
pub(crate) mod ignored_settings;
pub(crate) mod metadata_settings;
pub(crate) mod network_settings;
pub(crate) mod operation_settings;
pub(crate) mod remote_settings;
pub(crate) mod security_settings;
pub(crate) mod service_settings;
pub(crate) mod share_settings;
pub(crate) mod streams_settings;
pub(crate) mod thread_settings;
pub(crate) mod topic_settings;
