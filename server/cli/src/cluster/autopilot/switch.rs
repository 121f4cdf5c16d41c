//! Pauses the autopilot, or resumes it.

use std::fmt;

use corelog_core::autopilot::settings::{MODE, Mode};
use serde::Serialize;

use super::{Action, Brokers, entry, first_view, is_single_node};
use crate::client::{Cluster, Connection};
use crate::cluster::configs::{self, Kind, Operation};
use crate::cluster::nodes::Disks;
use crate::cluster::quorum;
use crate::failure::Failure;

#[derive(Debug, Serialize)]
pub(super) struct Switched {
    mode: &'static str,
    /// Null if no node has told it.
    previous_mode: Option<&'static str>,
}

fn mode_of(broker: &mut Connection) -> Result<Option<Mode>, Failure> {
    Ok(Disks::describe(broker, Some(Vec::new()))?.autopilot.and_then(|it| Mode::parse(&it.mode)))
}

pub(super) fn run(
    cluster: &mut Cluster,
    brokers: &Brokers,
    action: Action,
) -> Result<Switched, Failure> {
    let controller = cluster.retrying(|cluster| quorum::autopilot(entry(cluster, brokers)?))?;
    let can_act = controller.is_some() || is_single_node(brokers);
    let state = controller.as_ref().or(first_view(brokers).map(|(_, state)| state));
    let previous = state.and_then(|state| Mode::parse(&state.mode));
    let mode = match action {
        Action::Pause if previous == Some(Mode::Off) => Mode::Off,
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
    if Some(mode) != previous {
        let resources = [("", vec![(MODE, Operation::Set, mode.name().to_owned())])];
        cluster.retrying(|it| configs::alter(entry(it, brokers)?, Kind::Broker, &resources))?;
        cluster.await_brokers(|_, broker| Ok(mode_of(broker)?.is_none_or(|own| own == mode)));
    }
    Ok(Switched { mode: mode.name(), previous_mode: previous.map(Mode::name) })
}

impl fmt::Display for Switched {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_new = Some(self.mode) != self.previous_mode;
        f.write_str(match Mode::parse(self.mode).unwrap_or_default() {
            Mode::On if is_new => "the autopilot is on",
            Mode::On => "the autopilot is on already",
            Mode::Advise if is_new => {
                "the autopilot is paused: it only advises, and cancels its copies between brokers"
            }
            Mode::Advise => "the autopilot only advises already",
            Mode::Off => "the autopilot is off, and stays so",
        })
    }
}
