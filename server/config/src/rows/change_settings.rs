//! The rows for the list of changes. They count only as dynamic configs of all brokers.

use corelog_metadata::metadata::changes::{AGES, RETENTION_BYTES, RETENTION_MS, SIZES};

use super::autopilot_settings::number;
use crate::setting::{Setting, Unit, row};

pub(crate) const CHANGES: &[Setting] = &[
    row(RETENTION_MS, number(AGES, Unit::Millis)).live().doc(
        "How long `corelog cluster changes` lists a change; 90 days if unset. The settings of this \
         section count only as dynamic configs of all brokers.",
    ),
    row(RETENTION_BYTES, number(SIZES, Unit::Bytes)).live().doc(
        "The cap on the list, which every node holds in memory; 16 MiB if unset. At the cap, the \
         kind of change with the most bytes loses its oldest.",
    ),
];
