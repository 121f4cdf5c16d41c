//! The rows for the autopilot. They count only as dynamic configs of all brokers.

use std::ops::RangeInclusive;

use corelog_metadata::autopilot::settings::{
    ABSENCES, COPY_RATE, INTERVAL, INTERVALS, MODE, RATES, REPLACE_AFTER,
};

use crate::setting::{Kind, Setting, Unit, long, row};

pub(crate) const AUTOPILOT: &[Setting] = &[
    row(MODE, Kind::Choice(&["on", "advise", "off"])).live().doc(
        "With `on`, the cluster heals and balances itself. With `advise`, or unset, it only says \
         what it would do. A new cluster is formed with `on`. The settings of this section count \
         only as dynamic configs of all brokers.",
    ),
    row(INTERVAL, number(INTERVALS, Unit::Millis)).live().doc(
        "The length of a round, in which brokers report and the autopilot decides once; 30 s if \
         unset. Its waits and rests are counted in rounds.",
    ),
    row(REPLACE_AFTER, number(ABSENCES, Unit::Millis)).live().doc(
        "The absence after which a broker's replicas are rebuilt elsewhere, and a spare \
         controller takes a voter's place; 15 minutes if unset.",
    ),
    row(COPY_RATE, number(RATES, Unit::Bytes)).live().doc(
        "The most bytes a second that a broker copies for the autopilot's moves, beyond those \
         that keep up with the producers. Set or not, these copies pause to leave time for \
         clients.",
    ),
];

pub(super) const fn number(values: RangeInclusive<i64>, unit: Unit) -> Kind {
    long(*values.start(), *values.end()).of(unit)
}
