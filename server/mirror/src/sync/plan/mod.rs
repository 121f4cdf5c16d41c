//! The decisions of the sync and of the check. No I/O.

pub(super) mod acls;
pub(super) mod baselines;
pub(super) mod configs;
pub(super) mod offsets;
pub(super) mod readings;
pub(super) mod schedules;
pub(super) mod topics;

#[cfg(test)]
mod tests;
