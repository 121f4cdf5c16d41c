//! Leaders, ISRs, eligible leader replicas and reassignments. These functions write only partition
//! records; the caller checks broker epochs and writes the records about brokers.
//!
//! Modules, lowest first:
//!
//! - [`builder`]: the change record of one partition, equal to Kafka's
//! - `brokers`: each broker's fitness for replicas and leaderships
//! - `shrinks`: the eligible replicas that have lately left a live ISR
//! - `planner`: the builder's inputs from the image, and the rules that Kafka does not have
//! - `writer`: writes changes into the draft, and counts and logs them
//! - `comparison`, `departure`, `elections`, `handover`, `isr`, `reassignment`, `moves`: the
//!   operations

mod brokers;
pub mod builder;
mod comparison;
mod departure;
mod elections;
mod handover;
mod isr;
mod moves;
mod planner;
mod reassignment;
mod shrinks;
mod writer;

#[cfg(test)]
mod tests;

pub use brokers::{avoided_nodes, default_directory, drained_nodes, is_cordoned};
pub use comparison::{Comparison, Verdict, elect_by_logs};
pub use departure::{
    Departure, has_leaderships, remove_broker, remove_brokers, remove_directories,
};
pub use elections::{balance_leaders, elect, elect_for_leaderless, elect_uncleanly};
pub use handover::hand_over_unfit;
pub use isr::{alter_isr, assign_directory, changes_minimum, refuse_isr, relies_on_minimum};
pub use moves::begin_move;
pub use planner::has_elr;
pub use reassignment::{complete_moves, has_reassignments, reassign, throttle_moves};
pub use shrinks::Shrinks;

/// The feature of eligible leader replicas (KIP-966).
pub const ELR_VERSION: &str = "eligible.leader.replicas.version";
