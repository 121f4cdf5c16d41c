//! `corelog mirror pause`, `resume`, `limit` and `delete`

use std::fmt;
use std::process::ExitCode;

use corelog_config::mirror::{Mirror, State, key};
use corelog_mirror::report::CopyState;
use serde::Serialize;

use super::arguments::{Limit, Target};
use super::stored::{self, Stored, refuse_sealed};
use super::view::View;
use super::words::{command, some};
use super::{ask, topics};
use crate::client::Cluster;
use crate::failure::Failure;
use crate::output::size;

#[derive(Serialize)]
struct Changed<'a> {
    name: &'a str,
    dry_run: bool,
    /// Null after a deletion.
    state: Option<State>,
    limit_bytes_per_second: Option<u64>,
    #[serde(skip)]
    result: &'a str,
}

pub(super) fn switch(target: &Target, state: State) -> Result<ExitCode, Failure> {
    let (mut cluster, name) = (target.common.connect()?, &target.name);
    let mut mirror = Stored::read(&mut cluster)?.mirror(name)?;
    refuse_sealed(&mirror)?;
    stored::write(&mut cluster, &[stored::state(name, state)], target.dry_run)?;
    mirror.state = state;
    let is_paused = state == State::Paused;
    if !target.dry_run {
        if is_paused {
            ask::await_rest(&mut cluster, name)?;
        }
        let former = if is_paused { CopyState::Copying } else { CopyState::Paused };
        ask::status_when(&mut cluster, name, |reports| {
            View::new(&mirror, reports).partitions().all(|(_, one)| one.state != former)
        })?;
    }
    let paused = "paused; resume it before the source's retention deletes what is not copied";
    print(target, Some(&mirror), if is_paused { paused } else { "active" })
}

pub(super) fn limit(target: &Target, Limit(limit): Limit) -> Result<ExitCode, Failure> {
    let mut cluster = target.common.connect()?;
    let mut mirror = Stored::read(&mut cluster)?.mirror(&target.name)?;
    refuse_sealed(&mirror)?;
    let change = (key(&target.name, stored::LIMIT), limit.map(|limit| limit.to_string()));
    stored::write(&mut cluster, &[change], target.dry_run)?;
    mirror.bytes_per_second = limit.map(i64::unsigned_abs);
    let result = limit.map(|limit| format!("limited to {}/s", size(limit)));
    print(target, Some(&mirror), result.as_deref().unwrap_or("unlimited"))
}

/// Sealed topics keep their marks, which the registry and a mirror the other way read.
pub(super) fn delete(target: &Target) -> Result<ExitCode, Failure> {
    let (mut cluster, name) = (target.common.connect()?, &target.name);
    let stored = Stored::read(&mut cluster)?;
    if !stored.has(name) {
        return Err(stored::missing(name));
    }
    refuse_mirrored(&mut cluster, name)?;
    if !target.dry_run && stored.mirror(name).is_ok_and(|one| one.state == State::Active) {
        // A running round may be about to create a topic.
        stored::write(&mut cluster, &[stored::state(name, State::Paused)], false)?;
        ask::await_rest(&mut cluster, name)?;
        if let Err(refusal) = refuse_mirrored(&mut cluster, name) {
            stored::write(&mut cluster, &[stored::state(name, State::Active)], false)?;
            return Err(refusal);
        }
    }
    let removal = Stored::read(&mut cluster)?.removal(name);
    stored::write(&mut cluster, &removal, target.dry_run)?;
    print(target, None, "deleted, with its credentials")
}

fn refuse_mirrored(cluster: &mut Cluster, name: &str) -> Result<(), Failure> {
    let bare = Mirror { name: name.to_owned(), ..Mirror::default() };
    let view = View::new(&bare, &ask::status(cluster, Some(name), ask::BRIEF)?);
    let reported = Vec::from_iter(view.mirrored().map(|one| one.topic.as_str()));
    let mut marked = topics::read(cluster, &reported)?;
    marked.retain(|_, marks| marks.is_written_by(name));
    if marked.is_empty() {
        return Ok(());
    }
    let [promote, failover, pause] = ["promote", "failover", "pause"].map(|to| command(to, name));
    Err(Failure::Declined(format!(
        "mirror `{name}` still has {}; keep the records with {promote} or {failover}, or run \
         {pause} and delete the topics",
        some("mirrored topic", marked.keys())
    )))
}

fn print(target: &Target, mirror: Option<&Mirror>, result: &str) -> Result<ExitCode, Failure> {
    let changed = Changed {
        name: &target.name,
        dry_run: target.dry_run,
        state: mirror.map(|mirror| mirror.state),
        limit_bytes_per_second: mirror.and_then(|mirror| mirror.bytes_per_second),
        result,
    };
    target.common.print(&changed, true)
}

impl fmt::Display for Changed<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.dry_run { "would be" } else { "is" };
        write!(f, "mirror `{}` {verb} {}", self.name, self.result)
    }
}
