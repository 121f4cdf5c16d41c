//! The choices of a seed. Each kind of fault is on or off for the whole run, so that seeds differ.

use std::ops::RangeInclusive;

use corelog_core::settings::controller::ControllerSettings;
use corelog_tests::sim::rng::Rng;

use crate::nemesis::Fault;
use crate::world::Host;

/// The way in which the first quorum forms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    /// From `controller.quorum.voters`, on empty disks.
    Unformatted,
    /// The same, after `corelog format`.
    Formatted,
    /// From `--initial-controllers`.
    Listed,
    /// One node is formatted with `--standalone`, and the operator adds the others.
    Alone,
}

/// The extent of the faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Style {
    /// None, so there must be no election.
    Calm,
    /// They all hit one follower, so there must be no election either.
    OneFollower,
    /// They hit any node at any time.
    Storm,
}

/// The behaviour of disks, links and schedulers between faults. Odds of 0 mean never.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Weather {
    /// The longest time of a packet, and of a sync.
    pub(crate) latency_us: u64,
    pub(crate) sync_us: u64,
    /// Odds that a packet must be retransmitted, resets its connection, or arrives again.
    pub(crate) loss: u64,
    pub(crate) reset: u64,
    pub(crate) duplicate: u64,
    /// Odds that a runnable task is passed over for a moment.
    pub(crate) jitter: u64,
}

impl Weather {
    pub(crate) const FAIR: Weather =
        Weather { latency_us: 400, sync_us: 1_500, loss: 0, reset: 0, duplicate: 0, jitter: 0 };

    fn draw(unit: u64, rng: &mut Rng) -> Weather {
        Weather {
            latency_us: rng.pick(&[400, 400, unit / 50, unit / 10]),
            sync_us: rng.pick(&[200, 1_500, unit / 20, unit / 5]),
            loss: rng.pick(&[0, 0, 200, 30]),
            reset: rng.pick(&[0, 0, 200, 30]),
            duplicate: rng.pick(&[0, 0, 50, 10]),
            jitter: rng.pick(&[0, 30, 5]),
        }
    }
}

/// One run.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) style: Style,
    pub(crate) start: Start,
    /// The nodes from 1 to `voters` are meant to vote; those up to `nodes` may be added.
    pub(crate) voters: Host,
    pub(crate) nodes: Host,
    /// The node that has the metadata of a single node.
    pub(crate) grown: Option<Host>,
    /// The election timeout in microseconds. Most other times are multiples of it.
    pub(crate) unit: u64,
    pub(crate) segment_sectors: u64,
    pub(crate) settings: ControllerSettings,
    /// Whether a full disk also refuses overwrites.
    pub(crate) copies_on_write: bool,
    pub(crate) weather: Weather,
    pub(crate) faults: Vec<Fault>,
    /// The longest time between two faults, and the time for which faults happen.
    pub(crate) fault_gap: u64,
    pub(crate) duration: u64,
    /// Odds of another fault just after a vote, a hand-over, a snapshot or a change of the voters.
    pub(crate) ambush: u64,
    pub(crate) auto_join: Option<bool>,
    /// Whether cuts get a voter elected during its own removal.
    pub(crate) favours_removed_voters: bool,
}

impl Plan {
    pub(crate) fn draw(rng: &mut Rng) -> Plan {
        let voters = rng.pick(&[1, 3, 3, 3, 3, 3, 3, 5, 5]);
        let style = match rng.below(16) {
            0 => Style::Calm,
            1 | 2 if voters > 1 => Style::OneFollower,
            _ => Style::Storm,
        };
        let mut faults = match style {
            Style::Calm => Vec::new(),
            Style::OneFollower => Fault::OF_ONE_NODE.to_vec(),
            Style::Storm => [Fault::OF_ONE_NODE, Fault::OF_THE_CLUSTER].concat(),
        };
        rng.shuffle(&mut faults);
        faults.truncate(rng.pick(&[1, 2, 3, 5, 8]));
        let mut start =
            rng.pick(&[Start::Unformatted, Start::Formatted, Start::Listed, Start::Alone]);
        let spares = if faults.contains(&Fault::ChangeVoters) { rng.pick(&[0, 1, 2]) } else { 0 };
        if voters == 1 && spares > 0 {
            // A sole static voter would form a new quorum after a wipe, despite added voters.
            start = Start::Alone;
        }
        let founder = if start == Start::Alone { 1 } else { rng.within(1..=u64::from(voters)) };
        let unit = rng.pick(&[100_000, 200_000, 200_000, 1_000_000]);
        Plan {
            style,
            start,
            voters,
            nodes: voters + spares,
            grown: (start != Start::Unformatted && rng.one_in(3)).then_some(founder as Host),
            unit,
            segment_sectors: rng.pick(&[2, 3, 8, 32]),
            settings: draw_settings(unit / 1_000, rng),
            copies_on_write: rng.one_in(3),
            weather: if style == Style::Storm { Weather::draw(unit, rng) } else { Weather::FAIR },
            faults,
            fault_gap: rng.pick(&[1, 2, 5]) * unit,
            duration: rng.within(8 * unit..=24 * unit),
            ambush: if style == Style::Storm { rng.pick(&[0, 8, 3]) } else { 0 },
            auto_join: rng.pick(&[None, None, Some(true), Some(false)]),
            favours_removed_voters: style == Style::Storm && rng.one_in(2),
        }
    }

    /// A rollback is survived if the other voters return within this wait.
    pub(crate) fn restart_wait_ms(&self) -> u64 {
        let rolls_back = self.faults.iter().any(|fault| matches!(fault, Fault::RollBack(_)));
        self.unit / 1_000 * if rolls_back { 1_000 } else { 3 }
    }

    pub(crate) fn hosts(&self) -> RangeInclusive<Host> {
        1..=self.nodes
    }

    /// The nodes that form the first quorum.
    pub(crate) fn founders(&self) -> RangeInclusive<Host> {
        1..=if self.start == Start::Alone { 1 } else { self.voters }
    }
}

fn draw_settings(unit_ms: u64, rng: &mut Rng) -> ControllerSettings {
    ControllerSettings {
        short_session_ms: 3 * unit_ms,
        idle_interval_ms: rng.pick(&[None, Some(unit_ms / 2), Some(2 * unit_ms)]),
        snapshot_bytes: rng.pick(&[300, 1_500, 1_500, 6_000, 1 << 20]),
        snapshot_ms: rng.pick(&[None, Some(4 * unit_ms)]),
        batch_records: rng.pick(&[1, 3, 10_000]),
        ..ControllerSettings::default()
    }
}
