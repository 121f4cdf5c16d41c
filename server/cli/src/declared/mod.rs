//! `corelog export` and `corelog apply`: a cluster's topics, configs, ACLs and quotas as one file.
//! Both use only Kafka's standard requests.
//!
//! - `model`, `scope`: what a file declares, what a cluster has, and the part that a command covers
//! - `values`: which topics and configs a file may have, and when two values are the same
//! - `syntax`, `fields`, `parse`: from a file's text to its entries and its problems
//! - `write`: from a cluster's state to that text
//! - `step`, `plan`: the changes, and the pure function that decides on them
//! - `read`, `unseen`: a broker's state, and whether ACLs hide topics from the user
//! - `agreement`: plans that no lagging broker distorts
//! - `requests`, `submit`: the steps as requests, to be checked or performed
//! - `report`: the difference, and the records at stake
//! - `export`, `apply`: the commands

mod agreement;
mod apply;
mod export;
mod fields;
mod model;
mod parse;
mod plan;
mod read;
mod report;
mod requests;
mod scope;
mod step;
mod submit;
mod syntax;
#[cfg(test)]
mod tests;
mod unseen;
mod values;
mod write;

pub(super) use apply::{ApplyArguments, run as apply};
pub(super) use export::{ExportArguments, run as export};

/// The exit code for drift, and for an incomplete export.
const NEGATIVE: u8 = 10;
