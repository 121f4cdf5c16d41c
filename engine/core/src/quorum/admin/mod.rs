//! Topics and their placement, configs, quotas and features in a cluster.

use crate::metadata::{Command, Outcome, Refusal};
use crate::quorum::draft::Draft;

/// Decides an operator's command.
///
/// # Errors
///
/// The whole command is refused, and nothing is written.
pub fn decide(draft: &mut Draft<'_>, command: &Command) -> Result<Outcome, Refusal> {
    unimplemented!()
}
