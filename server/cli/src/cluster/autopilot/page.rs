//! The page that is printed.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::{self, Formatter};

use corelog_core::autopilot::history::Stance;
use corelog_core::autopilot::room;
use corelog_core::autopilot::settings::Mode;
use corelog_core::metadata::record::BrokerId;
use corelog_wire::messages::autopilot::{AutopilotLine, AutopilotState};
use serde::Serialize;

use super::Brokers;
use crate::clock;
use crate::cluster::nodes::Disks;
use crate::cluster::size;
use crate::escape::Escaped;
use crate::output::{Table, at_least, duration};

/// Who decides about moves between brokers.
#[derive(Debug)]
pub(super) enum Control {
    Controller(AutopilotState),
    SingleNode,
    /// The controllers have no autopilot, so the command has found this advice.
    Command(Vec<AutopilotLine>),
    /// Why no active controller has responded.
    Unknown(String),
}

#[derive(Debug, Serialize)]
pub(super) struct Page {
    /// `on`, `advise` or `off`; null if no node has told it.
    mode: Option<&'static str>,
    /// What that means for this cluster.
    summary: String,
    /// Whether it can be paused and resumed now.
    can_act: bool,
    interval_ms: Option<i64>,
    brokers: Vec<Broker>,
    /// What holds now, and then the past actions, the latest first.
    lines: Vec<Line>,
}

/// Null stands for a figure that is unknown. A ratio is that to the mean of the brokers.
#[derive(Debug, Default, Serialize)]
struct Broker {
    id: i32,
    replicas: Option<u64>,
    /// In work per second for each of its shards.
    load: Option<f64>,
    load_ratio: Option<f64>,
    /// The sum of its leaders' further load, in work per second.
    leader_load: Option<u64>,
    bytes: Option<u64>,
    /// The replicas' part of the space that they can have.
    disk_use: Option<f64>,
    disk_use_ratio: Option<f64>,
    report_age_ms: Option<i64>,
    /// Why it has no report.
    problem: Option<String>,
}

#[derive(Debug, Serialize)]
struct Line {
    time_ms: i64,
    stance: String,
    kind: String,
    /// The broker whose disks it is about; null for a line about the cluster.
    broker: Option<i32>,
    text: String,
}

impl Broker {
    fn all(answers: &Brokers) -> Vec<Broker> {
        let measured = answers
            .iter()
            .filter_map(|(id, disks)| Some((BrokerId(*id), disks.as_ref().ok()?.measured()?)));
        let reports = BTreeMap::from_iter(measured);
        let standings = room::compare(reports.iter().map(|(id, it)| (*id, it)).collect());
        let broker = |(id, disks): &(i32, Result<Disks, String>)| {
            let report = reports.get(&BrokerId(*id));
            let (Some(report), Some(own)) = (report, standings.get(&BrokerId(*id))) else {
                let problem = Some(problem(disks, report.is_some()).to_owned());
                return Broker { id: *id, problem, ..Broker::default() };
            };
            let state = disks.as_ref().ok().and_then(|disks| disks.autopilot.as_ref());
            Broker {
                id: *id,
                replicas: Some(report.disks.iter().map(|disk| u64::from(disk.replicas)).sum()),
                load: Some(own.load),
                load_ratio: own.load_ratio,
                leader_load: Some(report.total().leader_load),
                bytes: Some(report.total().bytes),
                disk_use: Some(own.disk_use),
                disk_use_ratio: own.disk_use_ratio,
                report_age_ms: state.map(|state| state.report_age_ms),
                problem: None,
            }
        };
        answers.iter().map(broker).collect()
    }

    fn row(&self) -> Vec<String> {
        let cell = |text: Option<String>| at_least(text, false);
        let ratio = |ratio: Option<f64>| cell(ratio.map(|ratio| format!("{ratio:.2}")));
        let age = self.report_age_ms.map(|ms| format!("{} ago", duration(ms)));
        vec![
            self.id.to_string(),
            at_least(self.replicas, false),
            ratio(self.load_ratio),
            cell(self.bytes.map(size)),
            cell(self.disk_use.map(|share| format!("{:.0} %", share * 100.0))),
            ratio(self.disk_use_ratio),
            cell(age.or_else(|| self.problem.as_ref().map(|why| format!("none: {why}")))),
        ]
    }
}

/// Why a broker has no figures.
fn problem(disks: &Result<Disks, String>, has_report: bool) -> &str {
    match disks.as_ref().map(|disks| (&disks.autopilot, disks.directories.len())) {
        Err(why) => why.as_str(),
        Ok((None, _)) => "it is Apache Kafka or an older Corelog",
        Ok(_) if has_report => "its figures are impossible, or all its directories are offline",
        Ok((Some(state), 1)) if state.is_single_node => {
            "it has one directory, and so nothing to balance"
        }
        Ok(_) => "it has just started",
    }
}

fn summary(mode: Option<Mode>, control: &Control) -> String {
    let resume = "`corelog cluster autopilot resume` lets it act";
    match (control, mode) {
        (Control::Unknown(why), _) => {
            format!("the autopilot moves nothing between brokers without a controller: {why}")
        }
        (Control::Command(_), _) => "the autopilot only advises, since the active controller is \
                                     Apache Kafka or an older Corelog"
            .to_owned(),
        (Control::SingleNode, Some(Mode::On)) => {
            "the autopilot is on; on a single node it evens out the disks".to_owned()
        }
        (_, Some(Mode::On)) => "the autopilot is on".to_owned(),
        (_, Some(Mode::Off)) => format!("the autopilot is off; {resume}"),
        (_, Some(Mode::Advise) | None) => format!("the autopilot only advises; {resume}"),
    }
}

impl Page {
    /// With at most `rows` past actions.
    pub(super) fn new(answers: &Brokers, control: Control, rows: usize) -> Page {
        let states = answers
            .iter()
            .filter_map(|(id, disks)| Some((Some(*id), disks.as_ref().ok()?.autopilot.as_ref()?)));
        let (state, own) = match &control {
            Control::Controller(state) => (Some(state), &state.lines[..]),
            Control::Command(advice) => (None, &advice[..]),
            Control::SingleNode | Control::Unknown(_) => {
                (states.clone().next().map(|(_, state)| state), &[][..])
            }
        };
        let mode = match control {
            Control::Command(_) => Some(Mode::Advise),
            _ => state.and_then(|state| Mode::parse(&state.mode)),
        };
        let of_brokers = states.map(|(broker, state)| (broker, &state.lines[..]));
        let lines = [(None, own)].into_iter().chain(of_brokers).flat_map(|(broker, lines)| {
            lines.iter().map(move |line| Line {
                time_ms: line.time_ms,
                stance: line.stance.to_string(),
                kind: line.kind.to_string(),
                broker,
                text: line.text.to_string(),
            })
        });
        let (mut past, mut lines): (Vec<_>, Vec<_>) =
            lines.partition(|line| line.stance == Stance::Did.name());
        past.sort_by_key(|line| Reverse(line.time_ms));
        lines.extend(past.into_iter().take(rows));
        Page {
            mode: mode.map(Mode::name),
            summary: summary(mode, &control),
            can_act: matches!(control, Control::Controller(_) | Control::SingleNode),
            interval_ms: state.map(|state| state.interval_ms),
            brokers: Broker::all(answers),
            lines,
        }
    }
}

impl fmt::Display for Page {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let head = ["broker", "replicas", "load/mean", "size", "disk use", "use/mean", "report"];
        let rows = self.brokers.iter().map(Broker::row);
        let table = Table([head.map(str::to_owned).to_vec()].into_iter().chain(rows).collect());
        write!(f, "{}\n\n{table}", Escaped(&self.summary))?;
        for stance in [Stance::Does, Stance::Advises, Stance::Declines, Stance::Did] {
            let lines = self.lines.iter().filter(|line| line.stance == stance.name());
            for (position, line) in lines.enumerate() {
                if position == 0 {
                    write!(f, "\n\n{}", stance.name())?;
                }
                f.write_str("\n- ")?;
                if stance == Stance::Did {
                    let ago = clock::now().0.saturating_sub(line.time_ms).max(0);
                    write!(f, "{} ago: ", duration(ago))?;
                }
                line.broker.iter().try_for_each(|id| write!(f, "broker {id}: "))?;
                write!(f, "{}", Escaped(&line.text))?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use corelog_core::autopilot::report::{Disk, Figures, Report};
    use corelog_core::metadata::record::DirectoryId;

    use super::*;

    fn state(mode: &'static str, lines: &[(i64, &'static str, &'static str)]) -> AutopilotState {
        let line = |&(time_ms, stance, text): &(i64, &'static str, &'static str)| AutopilotLine {
            time_ms,
            stance: stance.into(),
            kind: "load".into(),
            text: text.into(),
        };
        let lines = lines.iter().map(line).collect();
        AutopilotState { mode: mode.into(), lines, ..AutopilotState::default() }
    }

    fn brokers() -> Brokers {
        let measured = |load, free, state| {
            let disk = Disk {
                id: DirectoryId([1; 16]),
                file_system: free,
                capacity: 100,
                free,
                shards: 2,
                replicas: 5,
                total: Figures { bytes: 100 - free, load, leader_load: load },
                listed: Vec::new(),
            };
            let report = Some(Report { disks: vec![disk], ..Report::default() }.encode());
            let autopilot = Some(AutopilotState { report, report_age_ms: 3_000, ..state });
            Ok(Disks { autopilot, ..Disks::default() })
        };
        vec![
            (1, measured(30, 40, state("on", &[(2, "did", "two"), (0, "declines", "full")]))),
            (2, measured(10, 80, state("on", &[]))),
            (3, Ok(Disks::default())),
            (4, Err("it refuses".to_owned())),
        ]
    }

    #[test]
    fn the_page_compares_the_brokers_and_joins_all_lines() {
        let own = state("on", &[(0, "does", "a\nmove"), (3, "did", "three"), (1, "did", "one")]);
        let text = Page::new(&brokers(), Control::Controller(own), 2).to_string();
        let expected = "the autopilot is on\n\n\
            broker  replicas  load/mean  size  disk use  use/mean  report\n\
            1       5         1.50       60 B  60 %      1.50      3 s ago\n\
            2       5         0.50       20 B  20 %      0.50      3 s ago\n\
            3       -         -          -     -         -         none: it is Apache Kafka or \
            an older Corelog\n\
            4       -         -          -     -         -         none: it refuses\n\n\
            does\n- a\\nmove\n\ndeclines\n- broker 1: full\n\ndid\n";
        let past = text.strip_prefix(expected).unwrap_or_else(|| panic!("{text}"));
        let past = past.lines().filter_map(|line| Some(line.split_once(" ago: ")?.1));
        assert_eq!(Vec::from_iter(past), ["three", "broker 1: two"]);
    }

    #[test]
    fn the_mode_is_the_one_in_effect() {
        for (control, mode, can_act, words) in [
            (Control::Controller(state("advise", &[])), "advise", true, "resume` lets it act"),
            (Control::Controller(state("off", &[])), "off", true, "is off"),
            (Control::SingleNode, "on", true, "evens out the disks"),
            (Control::Command(Vec::new()), "advise", false, "Apache Kafka"),
            (Control::Unknown("no leader".to_owned()), "on", false, "controller: no leader"),
        ] {
            let page = Page::new(&brokers(), control, 0);
            assert_eq!((page.mode, page.can_act), (Some(mode), can_act), "{words}");
            assert!(page.summary.contains(words), "{}", page.summary);
        }
    }
}
