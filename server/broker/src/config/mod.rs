//! Settings: one table says what exists, everything else is derived from it.
//!
//! ```text
//! defaults < file (TOML or server.properties) < environment < flags      static, read once <
//! dynamic default < dynamic for this broker                   changed over the protocol
//! ```
//!
//! `load` reads the static sources and checks every entry against the table; what comes out is a
//! `broker::Config`, the parsed settings. No other module reads a file of settings or the
//! environment, and only `load::ConfigFile::read` and `providers` do I/O. A topic's settings are
//! the broker's defaults with the topic's own entries over them (`topic::TopicConfig`), a group's
//! likewise (`group`).

pub(crate) mod setting;

mod broker_settings;
pub(crate) use broker_settings::DEFAULT_HTTP_LISTENER;
mod fixed;
mod group_settings;
mod metadata_settings;
mod network_settings;
pub(crate) mod table;
mod thread_settings;
mod topic_settings;

mod form;
pub(crate) mod units;
pub(crate) mod value;

pub(crate) mod notice;
pub(crate) mod origin;
pub(crate) mod settings;

mod entry;
mod host_names;
mod kafka_only;
mod properties;
mod providers;
mod toml_file;

pub(crate) mod conflict;
mod cordon;
pub(crate) mod listener;
mod memory;
pub(crate) mod problem;

pub(crate) mod load;

pub(crate) mod broker;
pub(crate) mod client_metrics;
mod dynamic;
pub(crate) mod group;
pub(crate) mod topic;
mod topic_values;

pub(crate) mod alteration;
pub(crate) mod check;
pub(crate) mod config_type;
pub(crate) mod describe;
mod docs;
pub(crate) mod list;

#[cfg(test)]
mod tests;
