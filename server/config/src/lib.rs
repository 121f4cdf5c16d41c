//! Settings: one table says what exists, everything else is derived from it.
//!
//! ```text
//! defaults < file (TOML or server.properties) < KAFKA_* < CORELOG_* < flags   static, read once <
//! dynamic default < dynamic for this broker                        changed over the protocol
//! ```
//!
//! `load` reads the static sources and checks every entry against the table; what comes out is a
//! `broker::Config`, the parsed settings. No other module reads a file of settings or the
//! environment. A topic's settings are the broker's defaults with the topic's own entries over them
//! (`topic::TopicConfig`), a group's likewise (`group`).

#![allow(missing_docs, reason = "public only to the other crates of the server")]

pub mod setting;
pub mod shell;

mod rows;
pub use rows::operation_settings::DEFAULT_HTTP_LISTENER;
mod fixed;
mod security_names;
pub mod table;

mod form;
pub mod units;
pub mod value;

pub mod core_layout;
pub mod machine;
pub mod mirror;
pub mod notice;
pub mod odd_spaces;
pub mod origin;
pub mod settings;

mod bitnami;
mod container;
mod core_names;
mod entry;
mod file;
mod host_names;
mod image_variables;
mod images;
mod jvm;
mod kafka_environment;
pub use form::connect_clusters;
pub use kafka_environment::java_properties;
pub use providers::BLANK;
mod kafka_only;
mod paths;
mod patterns;
mod properties;
mod providers;
mod toml_file;
mod wurstmeister;

pub mod batch_limit;
mod cluster;
pub use cluster::voter as parse_voter;
pub(crate) mod conflict;
pub mod controller;
mod cordon;
pub mod core_fault;
mod group_types;
pub mod listener;
pub mod memory;
mod metadata_directory;
mod metadata_log;
mod mode;
pub use mode::Alone;
pub mod problem;
pub mod remote;
mod roles;
pub mod security;
pub mod services;

pub mod load;
pub use load::security::stray_line;

pub mod broker;
pub mod client_metrics;
mod dynamic;
pub mod group;
pub mod keys;
mod per_core;
pub mod topic;
mod topic_values;

pub mod alteration;
pub mod check;
mod cleaner_threads;
pub mod config_type;
pub mod describe;
mod docs;
pub mod keeping;
pub mod list;
pub mod loggers;

#[cfg(test)]
mod tests;
