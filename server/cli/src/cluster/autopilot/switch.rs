//! Pauses the autopilot, or resumes it.

use std::fmt;

use corelog_core::autopilot::settings::{MODE, Mode};
use serde::Serialize;

use super::Action;
use crate::client::{Cluster, Connection};
use crate::cluster::configs::{self, Kind, Operation};
use crate::cluster::nodes::Disks;
use crate::cluster::quorum;
use crate::failure::Failure;

#[derive(Debug, Serialize)]
pub(super) struct Switched {
    mode: &'static str,
    previous_mode: &'static str,
}

/// A broker's mode, and whether it is a single node.
fn view(broker: &mut Connection) -> Result<Option<(Mode, bool)>, Failure> {
    let state = Disks::describe(broker, Some(Vec::new()))?.autopilot;
    Ok(state.map(|it| (Mode::parse(&it.mode).unwrap_or_default(), it.is_single_node)))
}

/// The mode, and whether an autopilot runs that could act.
fn current(cluster: &mut Cluster) -> Result<(Mode, bool), Failure> {
    Ok(match quorum::autopilot(cluster.any()?)? {
        Some(state) => (Mode::parse(&state.mode).unwrap_or_default(), true),
        None => view(cluster.any()?)?.unwrap_or_default(),
    })
}

pub(super) fn run(cluster: &mut Cluster, action: Action) -> Result<Switched, Failure> {
    let (previous, can_act) = cluster.retrying(current)?;
    let mode = match action {
        Action::Pause if previous == Mode::Off => Mode::Off,
        Action::Pause => Mode::Advise,
        Action::Resume if can_act => Mode::On,
        Action::Resume => {
            return Err(Failure::Declined(
                "the active controller is Apache Kafka or an older Corelog, and has no autopilot; \
                 `corelog cluster balance` and `decommission` work with it"
                    .to_owned(),
            ));
        }
    };
    if mode != previous {
        let resources = [("", vec![(MODE, Operation::Set, mode.name().to_owned())])];
        cluster.retrying(|cluster| configs::alter(cluster.any()?, Kind::Broker, &resources))?;
        cluster.await_brokers(|_, broker| Ok(view(broker)?.is_none_or(|(own, _)| own == mode)));
    }
    Ok(Switched { mode: mode.name(), previous_mode: previous.name() })
}

impl fmt::Display for Switched {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_new = self.mode != self.previous_mode;
        f.write_str(match Mode::parse(self.mode).unwrap_or_default() {
            Mode::On if is_new => "the autopilot is on",
            Mode::On => "the autopilot is on already",
            Mode::Advise if is_new => {
                "the autopilot is paused, and only advises\nmoves in progress continue; `corelog \
                 cluster balance --cancel` cancels those between brokers"
            }
            Mode::Advise => "the autopilot only advises already",
            Mode::Off => "the autopilot is off, and stays so",
        })
    }
}
