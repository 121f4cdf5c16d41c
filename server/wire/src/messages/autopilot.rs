//! Corelog's own: a node's view of the autopilot, in tagged fields of DescribeQuorum and
//! DescribeLogDirs.

use bytes::Bytes;

use crate::text::Str;

messages! {
    /// What the active controller does for the cluster, or a broker for its disks.
    struct AutopilotState {
        /// `on`, `advise` or `off`.
        mode: Str,
        interval_ms: i64,
        /// What holds now, and then the past actions, the latest first.
        lines: Vec<AutopilotLine>,
        is_single_node: bool,
        /// In a broker's view; -1 for none.
        sidelined_broker: i32 = -1,
        /// A broker's latest report, as in its heartbeats.
        report: Option<Bytes>,
        report_age_ms: i64,
    }

    /// An action, or a reason not to act.
    struct AutopilotLine {
        /// In milliseconds since 1970.
        time_ms: i64,
        /// `does`, `did`, `advises` or `declines`.
        stance: Str,
        kind: Str,
        text: Str,
    }
}
