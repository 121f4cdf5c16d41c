//! `producer-perf-test`, `consumer-perf-test` and `e2e-latency`: runs Kafka's own tools, and turns
//! their output into a report.

use std::io::{self, Read};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use clap::Args;
use corelog_client::ClientSettings;
use corelog_measure::process::Usage;
use corelog_measure::report::Report;
use corelog_measure::units;
use serde::Serialize;

use crate::failure::Failure;
use crate::held::Group;
use crate::report::ResultArgs;
use crate::topic::{Topic, TopicArgs};

/// The JVM flags of Kafka's scripts, and a locale in which numbers can be parsed.
const JVM: [&str; 7] = [
    "-Xmx512M",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-Duser.language=en",
    "-Duser.country=US",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
];

/// Flags of all tools.
#[derive(Args, Clone, Debug, Serialize)]
pub(crate) struct ToolArgs {
    #[command(flatten)]
    topic: TopicArgs,
    /// The directory of Kafka's jars, 4.2 or later: `libs` of a distribution
    #[arg(long, default_value = "tests/clients/.cache/jars")]
    jars: PathBuf,
    /// Records to measure
    #[arg(long, value_parser = clap::value_parser!(u32).range(2..))]
    records: u32,
    /// Bytes of a produced record's value
    #[arg(long, default_value = "100", value_parser = units::bytes)]
    record_size: u64,
    #[command(flatten)]
    result: ResultArgs,
}

/// Flags of `producer-perf-test`.
#[derive(Args, Clone, Debug, Serialize)]
pub(crate) struct PerfTestArgs {
    #[command(flatten)]
    tool: ToolArgs,
    /// Records before those that are measured, while the tool's JVM compiles
    #[arg(long, default_value_t = 0)]
    warm_up_records: u32,
    /// A setting of the producer, as name=value
    #[arg(long = "property")]
    properties: Vec<String>,
}

/// A reading's name, value and unit.
type Reading = (&'static str, f64, &'static str);

/// Runs `kafka-producer-perf-test` without a rate limit, and reports.
///
/// # Errors
/// The tool fails, or not all records are acknowledged.
pub(crate) fn producer_perf_test(args: &PerfTestArgs) -> Result<(), Failure> {
    let tool = &args.tool;
    let total = u64::from(tool.records) + u64::from(args.warm_up_records);
    let mut command = tool.command("ProducerPerformance", total)?;
    command.args(["--record-size", &tool.record_size.to_string()]);
    command.args(["--throughput", "-1", "--warmup-records", &args.warm_up_records.to_string()]);
    if !args.properties.is_empty() {
        command.arg("--command-property").args(&args.properties);
    }
    let report = tool.result.report("producer-perf-test", args);
    tool.run(command, total, report, |output| perf_test_readings(output, tool))
}

/// Runs `kafka-consumer-perf-test` from the start of a topic, and reports.
///
/// # Errors
/// The tool fails, or the topic has too few records.
pub(crate) fn consumer_perf_test(args: &ToolArgs) -> Result<(), Failure> {
    let mut command = args.command("ConsumerPerformance", args.records.into())?;
    // The default of 10 s includes the creation of the offsets topic and the first rebalance.
    command.args(["--timeout", "60000"]);
    let report = args.result.report("consumer-perf-test", args);
    args.run(command, args.records.into(), report, |output| consumer_readings(output, args.records))
}

/// Runs `kafka-e2e-latency` with `acks=all`, and reports.
///
/// # Errors
/// The tool fails.
pub(crate) fn e2e_latency(args: &ToolArgs) -> Result<(), Failure> {
    let mut command = args.command("EndToEndLatency", args.records.into())?;
    command.args(["--producer-acks", "all", "--record-size", &args.record_size.to_string()]);
    let report = args.result.report("e2e-latency", args);
    args.run(command, args.records.into(), report, e2e_readings)
}

impl ToolArgs {
    fn command(&self, class: &str, records: u64) -> Result<Command, Failure> {
        let (options, security) = ClientSettings::current().for_kafka_tools().ok_or_else(|| {
            Failure::Security("Kafka's tools take TLS and SASL only from --command-config".into())
        })?;
        let mut command = Command::new("java");
        command.args(JVM).args(options).arg("-cp").arg(self.jars.join("*"));
        command.arg(format!("org.apache.kafka.tools.{class}")).args(security);
        command.args(["--bootstrap-server", &self.topic.bootstrap.to_string()]);
        command.args(["--topic", &self.topic.topic, "--num-records", &records.to_string()]);
        Ok(command)
    }

    /// The broker's costs cover the whole run of the tool, which sends or reads `records`.
    fn run(
        &self,
        mut command: Command,
        records: u64,
        mut report: Report,
        parse: impl Fn(&str) -> Option<Vec<Reading>>,
    ) -> Result<(), Failure> {
        if !self.jars.is_dir() {
            return Err(Failure::NoJars(self.jars.clone()));
        }
        Topic::prepare(&self.topic)?;
        let usage = || Usage::now(self.result.broker()).map_err(Failure::Account);
        let before = usage()?;
        let output = output_of(&mut command)
            .map_err(|source| Failure::Start { command: "java".to_owned(), source })?;
        let used = usage()?.since(before);
        let failed = || Failure::Tool {
            tool: report.test(),
            last_line: output.lines().last().unwrap_or_default().to_owned(),
        };
        for (name, value, unit) in parse(&output).ok_or_else(failed)? {
            report.reading(name, value, unit);
        }
        if let Some(broker) = used.broker {
            report.cost(("broker", broker), records as f64 / 1e6, "1M records");
        }
        report.reading("steal", used.machine.steal(), "%");
        self.result.publish(&report)
    }
}

/// Standard output. The tools exit with 0 after some failures, so only the output counts.
fn output_of(command: &mut Command) -> io::Result<String> {
    let mut group = Group::spawn(command.stdin(Stdio::null()).stdout(Stdio::piped()))?;
    let mut output = String::new();
    if let Some(mut stdout) = group.output() {
        stdout.read_to_string(&mut output)?;
    }
    group.wait()?;
    Ok(output)
}

/// Parses the last summary, which excludes the warm-up. `None` unless it counts every record.
fn perf_test_readings(output: &str, args: &ToolArgs) -> Option<Vec<Reading>> {
    let summary = output.lines().rfind(|line| line.contains("ms 99.9th"))?;
    let field = |label: &str| -> Option<f64> {
        summary.split(", ").find(|field| field.contains(label))?.split(' ').next()?.parse().ok()
    };
    let (sent, rate) = (field("records sent")?, field("records/sec")?);
    let readings = vec![
        ("records", rate, "/s"),
        // The tool's own "MB" are MiB.
        ("throughput", rate * args.record_size as f64 / 1e6, "MB/s"),
        ("answer mean", field("avg latency")? * 1e3, "us"),
        ("answer p50", field("ms 50th")? * 1e3, "us"),
        ("answer p99", field("ms 99th")? * 1e3, "us"),
        ("answer p99.9", field("ms 99.9th")? * 1e3, "us"),
    ];
    (sent == f64::from(args.records)).then_some(readings)
}

/// The rates without the time of the rebalance. `None` unless the tool has read `records`.
fn consumer_readings(output: &str, records: u32) -> Option<Vec<Reading>> {
    let header = output.lines().find(|line| line.starts_with("start.time"))?;
    let summary = output.lines().next_back()?;
    let field = |name: &str| -> Option<f64> {
        let column = header.split(',').position(|label| label.trim() == name)?;
        summary.split(',').nth(column)?.trim().parse().ok()
    };
    let readings = vec![
        ("records", field("fetch.nMsg.sec")?, "/s"),
        ("throughput", field("fetch.MB.sec")? * 1_048_576.0 / 1e6, "MB/s"),
        ("rebalance", field("rebalance.time.ms")? * 1e3, "us"),
    ];
    (field("data.consumed.in.nMsg")? >= f64::from(records)).then_some(readings)
}

fn e2e_readings(output: &str) -> Option<Vec<Reading>> {
    let micros = |label: &str| -> Option<f64> {
        let (_, rest) = output.split_once(label)?;
        Some(rest.split([' ', ',', '\n']).next()?.parse::<f64>().ok()? * 1e3)
    };
    Some(vec![
        ("receipt mean", micros("Avg latency: ")?, "us"),
        ("receipt p50", micros("50th = ")?, "us"),
        ("receipt p99", micros("99th = ")?, "us"),
        ("receipt p99.9", micros("99.9th = ")?, "us"),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(readings: Option<Vec<Reading>>) -> Option<Vec<f64>> {
        readings.map(|readings| readings.iter().map(|(_, value, _)| *value).collect())
    }

    #[test]
    fn the_last_summary_counts_if_it_has_all_records() {
        let args = ToolArgs {
            topic: TopicArgs::of(&"h:1".parse().expect("an address"), "t", 1),
            jars: PathBuf::new(),
            records: 1000,
            record_size: 100,
            result: ResultArgs::default(),
        };
        let summary = |count: &str| {
            format!(
                "{count} records sent, 20000.000000 records/sec (1.91 MB/sec), 2.50 ms avg \
                 latency, 40.00 ms max latency, 2 ms 50th, 5 ms 95th, 9 ms 99th, 30 ms 99.9th.\n"
            )
        };
        let window = "1000 records sent, 5.0 records/sec (0.00 MB/sec), 1.0 ms avg latency.\n";
        let expected = vec![20_000.0, 2.0, 2500.0, 2000.0, 9000.0, 30_000.0];
        for (output, expected) in [
            (summary("1000"), Some(expected.clone())),
            (window.to_owned() + &summary("1500") + &summary("1000 steady state"), Some(expected)),
            (summary("999"), None),
            (window.to_owned(), None),
        ] {
            assert_eq!(values(perf_test_readings(&output, &args)), expected, "{output}");
        }
    }

    #[test]
    fn a_consumers_rates_exclude_the_rebalance_and_need_all_records() {
        let header = "start.time, end.time, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, \
                      nMsg.sec, rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec\n";
        let summary = "10:00:00:000, 10:00:04:000, 1.0, 0.25, 1000, 250.0, 3000, 1000, 1.0, 1000\n";
        for (summary, records, expected) in [
            (summary, 1000, Some(vec![1000.0, 1.048_576, 3e6])),
            (summary, 1001, None),
            ("", 1000, None),
        ] {
            let output = format!("{header}{summary}");
            assert_eq!(values(consumer_readings(&output, records)), expected, "{output}");
        }
    }

    #[test]
    fn end_to_end_latencies_are_converted_to_microseconds() {
        let output =
            "0\t35.2\nAvg latency: 0.7500 ms\nPercentiles: 50th = 0, 99th = 3, 99.9th = 8\n";
        assert_eq!(values(e2e_readings(output)), Some(vec![750.0, 0.0, 3000.0, 8000.0]));
        assert_eq!(values(e2e_readings("0\t35.2\n")), None);
    }
}
