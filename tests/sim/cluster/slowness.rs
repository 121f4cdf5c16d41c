//! Brokers that are slow for long enough to be sidelined, while the other faults go on.

use std::sync::Arc;

use corelog_core::autopilot::settings::MODE;
use corelog_core::metadata::record::BrokerId;

use super::broker::Freeze;
use super::controller::Admin;
use super::faults::Fault;
use super::plan::Plan;
use super::{Action, Cluster};
use crate::sim::rng::Rng;
use crate::sim::world::Step;

/// The delay of each packet on a slow link.
const LINK_US: u64 = 60_000;

/// The time by which a broker that is slow from the first second has been sidelined.
const FIRST_VERDICT_US: u64 = 3_500_000;

/// The kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Slowness {
    /// The process is frozen for nine tenths of the time.
    Pauses,
    /// Its disk is.
    Disk,
    Link,
}

/// The slow broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Slow {
    broker: BrokerId,
    kind: Slowness,
    since: u64,
}

impl Slowness {
    const ALL: [Slowness; 3] = [Slowness::Pauses, Slowness::Disk, Slowness::Link];
}

impl Slow {
    pub(super) fn delay_us(self, from: BrokerId, to: BrokerId) -> u64 {
        if self.kind == Slowness::Link && [from, to].contains(&self.broker) { LINK_US } else { 0 }
    }
}

impl Plan {
    /// Short heartbeats and a short patience leave the run time for several verdicts.
    pub(super) fn with_slow_brokers(mut self, seed: u64) -> Plan {
        let Some(quorum) = &mut self.quorum else { return self };
        quorum.machine.slow_patience_ms = 400;
        Arc::make_mut(&mut self.settings).heartbeat_interval_ms = 100;
        self.faults.push(Fault::Slow(Rng::stream(seed, "slowness").pick(&Slowness::ALL)));
        self.heal_at += FIRST_VERDICT_US - 1_000_000;
        self
    }
}

impl Cluster {
    /// Slows a broker down before all other faults, since each outage ends a suspicion.
    pub(super) fn begin_slowly(&mut self) -> Step<()> {
        let Some(&Fault::Slow(kind)) = self.plan.faults.last() else { return Ok(()) };
        self.run_until(800_000)?;
        let broker = self.env.rng.faults.pick(&self.plan.brokers);
        self.slow_down(kind, broker);
        self.after_controller()?;
        self.run_until(FIRST_VERDICT_US - 750_000)
    }

    /// Lasts until the healing, or until another broker takes over after some seconds.
    pub(super) fn slow_down(&mut self, kind: Slowness, broker: BrokerId) {
        if self.controller.state().configs.get(MODE).is_none_or(|mode| mode != "on") {
            let on = Admin::Configure(None, MODE, Some("on".to_owned()));
            self.controller.execute_directly(&mut self.env, on);
        }
        if self.network.slow.is_none_or(|slow| slow.since + FIRST_VERDICT_US < self.env.now) {
            let slow = *self.network.slow.insert(Slow { broker, kind, since: self.env.now });
            if kind != Slowness::Link {
                self.after(0, Action::Stutter(slow, true));
            }
        }
    }

    pub(super) fn stutter(&mut self, slow: Slow, freezes: bool) -> Step<()> {
        let tenth_us = 200 * self.plan.settings.heartbeat_interval_ms.min(500);
        let freeze = if slow.kind == Slowness::Disk { Freeze::Disk } else { Freeze::Process };
        if !freezes {
            self.broker(slow.broker).freeze = Freeze::Nothing;
            self.thaw(slow.broker);
            self.after(tenth_us, Action::Stutter(slow, true));
        } else if self.network.slow == Some(slow) {
            self.broker(slow.broker).freeze = freeze;
            if let Some(quorum) = self.controller.quorum().filter(|_| freeze == Freeze::Process) {
                quorum.on_broker_paused(&mut self.env, slow.broker, 9 * tenth_us);
            }
            self.after(9 * tenth_us, Action::Stutter(slow, false));
        }
        self.after_controller()
    }
}

#[cfg(test)]
mod tests {
    use super::super::Path;
    use super::super::plan::PLAIN;
    use super::super::scripted::{finish, ledger, loaded, pass};
    use super::*;

    #[test]
    fn a_slow_leader_is_sidelined_stands_in_for_a_failed_broker_and_returns() {
        let slow = BrokerId(1);
        for (seed, kind) in [1, 2, 4].into_iter().zip(Slowness::ALL) {
            let cluster = &mut loaded(seed, PLAIN);
            cluster.slow_down(kind, slow);
            pass(cluster, 15_000);
            let (state, end) = (ledger(cluster).state.clone(), ledger(cluster).end);
            assert_eq!(state.isr, [2, 3].map(BrokerId), "{kind:?}");
            pass(cluster, 3_000);
            assert!(ledger(cluster).state == state && ledger(cluster).end > end, "{kind:?}");
            cluster.broker(state.leader).freeze = Freeze::Process;
            pass(cluster, 8_000);
            let later = &ledger(cluster).state;
            assert!(later.isr.contains(&slow) && later.leader != slow, "{kind:?}: {later:?}");
            // Its quiet time and the preferred election take longer than `finish` waits.
            cluster.heal();
            pass(cluster, 15_000);
            finish(cluster);
            assert_eq!(cluster.counters.get(Path::SidelinedReturn), 1, "{kind:?}");
        }
    }
}
