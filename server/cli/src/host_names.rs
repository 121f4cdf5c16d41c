//! Waits for the host names that a node needs before it can start. A name server often learns a
//! new machine's or pod's name only after the process has begun.

use std::net::ToSocketAddrs;
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

use corelog_config::Alone;
use corelog_config::load::Loaded;
use corelog_config::problem::{Problem, Rejected, Wrong};

use crate::output::print_error;
use crate::progress;

const TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(500);

/// Loads the settings until `missing` reports no name. The exit code after the timeout is not that
/// of wrong settings, so systemd starts the node again.
pub(crate) fn load_resolved(
    load: impl Fn() -> Result<Loaded, Rejected>,
    refuse: fn(&Rejected) -> ExitCode,
    missing: fn(&Loaded) -> Option<String>,
) -> Result<Loaded, ExitCode> {
    let (deadline, mut reported) = (Instant::now() + TIMEOUT, None);
    loop {
        let problem = match load() {
            Ok(loaded) => match missing(&loaded) {
                Some(problem) => problem,
                None => return Ok(loaded),
            },
            Err(rejected) => unknown_host(&rejected).ok_or_else(|| refuse(&rejected))?,
        };
        if Instant::now() >= deadline {
            print_error(&problem);
            return Err(ExitCode::FAILURE);
        }
        if reported.as_ref() != Some(&problem) {
            let seconds = TIMEOUT.as_secs();
            progress::warn(format_args!("{problem} (retrying for up to {seconds} s)"));
            reported = Some(problem);
        }
        thread::sleep(PAUSE);
    }
}

/// The first problem, if names that do not resolve are the only ones.
fn unknown_host(rejected: &Rejected) -> Option<String> {
    let is_host = |problem: &Problem| matches!(problem.wrong, Wrong::UnknownHost(_));
    let all = &rejected.problems;
    all.first().filter(|_| all.iter().all(is_host)).map(Problem::to_string)
}

/// The name that decides between a single node and a cluster.
pub(crate) fn for_format(loaded: &Loaded) -> Option<String> {
    let Some(Alone::Unresolved(server)) = &loaded.alone else { return None };
    Some(format!(
        "the host {:?} in `controller.quorum.bootstrap.servers` does not resolve; check the name \
         and the name server, or remove the setting for a single node",
        server.host
    ))
}

/// That name, or in a cluster one that a listener binds.
pub(crate) fn for_start(loaded: &Loaded) -> Option<String> {
    let config = &loaded.config;
    if config.cluster.is_none() && config.controller.is_none() {
        return for_format(loaded);
    }
    let controllers = config.controller.iter().flat_map(|own| &own.listeners);
    let hosts = config.listeners.iter().chain(controllers).map(|one| &*one.bind.host);
    let host =
        hosts.filter(|host| !host.is_empty()).find(|host| (*host, 0).to_socket_addrs().is_err())?;
    Some(format!(
        "the host {host:?} in `listeners` does not resolve; check the name and the name server"
    ))
}
