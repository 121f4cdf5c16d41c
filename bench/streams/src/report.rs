//! What is told of a load: the readings of `corelog-bench`, by the same names.

use std::time::Duration;

use corelog_measure::report::Report;
use corelog_measure::units::mb_per_second;

use crate::load::Outcome;
use crate::scenario::{Pacing, Plan};

/// Tells of a load that is over.
pub(crate) fn tell(report: &mut Report, plan: &Plan, outcome: &Outcome) {
    let tally = &outcome.tally;
    rates(report, plan, outcome);
    costs(report, plan, outcome);
    report.latencies("answer", &tally.answers);
    report.latencies("sending lag", &tally.lags);
    report.timeline(tally.timeline(plan.shape.request_bytes()));
    report.errors(&tally.errors);
}

fn rates(report: &mut Report, plan: &Plan, outcome: &Outcome) {
    let (requests, elapsed) = (outcome.tally.requests(), outcome.tally.elapsed());
    // Nothing was acknowledged.
    if elapsed == Duration::ZERO {
        return;
    }
    let per_second = requests as f64 / elapsed.as_secs_f64();
    if let Pacing::Open { rate, .. } = plan.pacing {
        report.reading("intended rate", f64::from(rate), "/s");
        report.reading("achieved rate", per_second, "/s");
    }
    let bytes = requests * plan.shape.request_bytes();
    report.reading("throughput", mb_per_second(bytes, elapsed), "MB/s");
    report.reading("records", per_second * plan.shape.messages as f64, "/s");
    report.reading("requests", per_second, "/s");
}

fn costs(report: &mut Report, plan: &Plan, outcome: &Outcome) {
    let (requests, elapsed) = (outcome.tally.requests(), outcome.tally.elapsed());
    let gigabytes = (requests * plan.shape.request_bytes()) as f64 / 1e9;
    for side in outcome.usage.sides() {
        report.cost(side, gigabytes, "GB");
        report.cost(side, requests as f64 / 1e6, "1M requests");
        if requests > 0 {
            report.switches(side, elapsed);
        }
        report.peak_memory(side);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tally::Tally;
    use corelog_measure::process::{Machine, Pid, Taken, Usage};
    use corelog_measure::report::Labels;
    use std::time::Instant;

    fn report() -> serde_json::Value {
        let load = "command = 'produce'\npartitions = 3".parse().expect("TOML");
        let plan = Plan::translate(&load).expect("a plan");
        let from = Instant::now();
        let mut tally = Tally::new(from);
        (0..10).for_each(|n| tally.answered(from, from + n * Duration::from_millis(222)));
        tally.refused(from, "E".to_owned());
        let used =
            Taken { process: Pid::own(), cpu: Duration::from_secs(1), switches: 1998, faults: 0 };
        let outcome = Outcome {
            tally,
            usage: Usage { machine: Machine::default(), client: used, broker: Some(used) },
        };
        let mut report = Report::new(plan.test.name(), &plan.words, Labels::default());
        tell(&mut report, &plan, &outcome);
        serde_json::to_value(report).expect("JSON")
    }

    #[test]
    fn programs_read_what_was_run_and_what_came_of_it() {
        let report = report();
        assert_eq!(
            (&report["test"], &report["settings"]["partitions"]),
            (&"produce".into(), &3.into())
        );
        assert_eq!(report["errors"], serde_json::json!({"E": 1}));
        assert_eq!(report["latencies"][0][0], "answer");
        assert_eq!(report["timeline"].as_array().map(Vec::len), Some(2));
    }

    #[test]
    fn readings_have_the_names_of_corelog_bench() {
        let report = report();
        let readings = report["readings"].as_array().expect("readings");
        let value =
            |name| readings.iter().find(|reading| reading["name"] == name)?["value"].as_f64();
        for (name, expected) in [
            ("requests", 10.0 / 1.998),
            ("records", 1000.0 / 1.998),
            ("throughput", 1.024 / 1.998),
            ("broker cpu per GB", 1.0 / 0.001024),
            ("client cpu per 1M requests", 100_000.0),
            ("client context switches", 1000.0),
        ] {
            let value = value(name).unwrap_or_default();
            assert!((value / expected - 1.0).abs() < 1e-9, "{name}: {value} for {expected}");
        }
        assert!(value("broker peak memory") > Some(0.0));
    }
}
