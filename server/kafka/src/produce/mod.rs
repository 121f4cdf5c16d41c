//! The parts of the Produce handler: validation, refusals, and appends that wait.

pub(crate) mod check;
pub(crate) mod conditional;
pub(crate) mod held;
pub(crate) mod letters;
pub(crate) mod mirrored;
pub(crate) mod oversized;
pub(crate) mod refusal;
pub(crate) mod replicated_appends;
pub(crate) mod schemas;
pub(crate) mod transactional_appends;
