//! What the broker does, in numbers.
//!
//! ```text
//! shard (counts) ── monitor (questions, answers) ──▶ collect ──▶ report ──▶ prometheus, or JSON
//! ```
//!
//! Only `shard` runs on a shard's thread. Summing, sorting and printing are the control thread's.

#![allow(missing_docs, reason = "public only to the other crates of the server")]

pub mod activity;
pub mod audit;
pub mod clients;
pub mod collect;
pub mod histogram;
mod label;
pub mod mirrors;
pub mod monitor;
pub mod names;
pub mod node_report;
pub mod outbox;
pub mod pace;
pub mod prometheus;
pub mod report;
pub mod scheduler;
pub mod services;
pub mod shard;
pub mod shares;
pub mod store;
pub mod telemetry;
pub mod traffic;
pub mod usage;
pub mod version;
