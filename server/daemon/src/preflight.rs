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
    /// The name of the I/O backend; `None` if the host is refused.
    pub backend: Option<&'static str>,
    /// Why a start would fall back to epoll.
    pub fallback: Option<Refusal>,
}

/// Checks this process's host for a broker with these settings. Like a start, it raises the soft
/// limits of this process.
#[must_use]
pub fn preflight(config: &Config) -> Preflight {
    let of_settings = run_settings::of(config).err().into_iter().flatten();
    let mut refusals: Vec<_> = of_settings.map(|one| (Requirement::Settings, one)).collect();
    let checked = corelog_drive::check_host(config.layout().shards, run_settings::backend(config));
    match &checked {
        Ok(_) => {}
        Err(error @ RunError::Preflight(obstacles)) => {
            refusals.extend(obstacles.iter().map(requirement).zip(remedy::of_run(error, false)));
        }
        Err(other) => unreachable!("the check of the host fails only with obstacles: {other}"),
    }
    let (connections, io) = checked.ok().unzip();
    Preflight {
        connections: connections.filter(|_| refusals.is_empty()),
        refusals,
        backend: io.as_ref().map(|io| io.backend.name()),
        fallback: io.as_ref().and_then(remedy::of_fallback),
    }
}

/// Tests a write in an existing directory, as a start does, and removes the file. Returns a warning
/// if a start would write the directory through the page cache.
///
/// # Errors
/// Why a start cannot use the directory.
pub fn preflight_directory(config: &Config, directory: &Path) -> Result<Option<Refusal>, Refusal> {
    match corelog_drive::needs_buffering(directory, run_settings::direct_io(config)) {
        Ok(is_buffered) => Ok(is_buffered.then(|| remedy::of_buffering(directory))),
        Err(error) => Err(remedy::of_run(&error, false).remove(0)),
    }
}

fn requirement(obstacle: &Obstacle) -> Requirement {
    match obstacle {
        Obstacle::LockedMemoryTooSmall { .. }
        | Obstacle::OpenFilesTooFew { .. }
        | Obstacle::PinningDenied(_) => Requirement::Limits,
        _ => Requirement::IoUring,
    }
}
