//! The checks that a start makes of the host, without the start: for `corelog doctor`.

use std::path::Path;

use corelog_config::broker::Config;
use corelog_drive::{Obstacle, RunError};

use super::refusal::Refusal;
use super::{remedy, run_settings};

/// The part of the host that a refusal is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Requirement {
    /// The cores and addresses that the settings name.
    Settings,
    /// io_uring and its operations.
    IoUring,
    /// Resource limits, and permission to pin threads.
    Limits,
}

/// The result of [`preflight`].
#[derive(Debug)]
pub struct Preflight {
    /// The reasons why a start would fail.
    pub refusals: Vec<(Requirement, Refusal)>,
    /// The connections that the limit on open files allows; `None` after a refusal.
    pub connections: Option<usize>,
}

/// Checks this process's host for a broker with these settings. Like a start, it raises the soft
/// limits of this process.
#[must_use]
pub fn preflight(config: &Config) -> Preflight {
    let of_settings = run_settings::of(config).err().into_iter().flatten();
    let mut refusals: Vec<_> = of_settings.map(|one| (Requirement::Settings, one)).collect();
    let connections = corelog_drive::check_host(config.layout().shards);
    match &connections {
        Ok(_) => {}
        Err(error @ RunError::Preflight(obstacles)) => {
            refusals.extend(obstacles.iter().map(requirement).zip(remedy::of_run(error, false)));
        }
        Err(other) => unreachable!("the check of the host fails only with obstacles: {other}"),
    }
    Preflight { connections: connections.ok().filter(|_| refusals.is_empty()), refusals }
}

/// Tests a direct write in an existing directory, as a start does, and removes the file.
#[must_use]
pub fn preflight_directory(directory: &Path) -> Option<Refusal> {
    let obstacle = corelog_drive::directory_obstacle(directory)?;
    remedy::of_run(&RunError::Preflight(vec![obstacle]), false).pop()
}

fn requirement(obstacle: &Obstacle) -> Requirement {
    match obstacle {
        Obstacle::LockedMemoryTooSmall { .. }
        | Obstacle::OpenFilesTooFew { .. }
        | Obstacle::PinningDenied(_) => Requirement::Limits,
        _ => Requirement::IoUring,
    }
}
