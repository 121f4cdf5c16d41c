//! What a run found: the same numbers for people, as text, and for programs, as a line of JSON.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::Serialize;
use serde_json::Value;

use crate::latencies::{Latencies, Summary};
use crate::process::{Side, Usage};
use crate::units::mb_per_second;

/// How often each kind of error was answered, by the broker's name of it.
pub type Errors = BTreeMap<Cow<'static, str>, u64>;

/// The error where there is nothing to divide by.
const NOTHING: &str = "nothing was answered";
const LOST: &str = "acknowledged, not received";

/// What a result is filed under.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Labels {
    /// Name of the scenario.
    pub scenario: Option<String>,
    /// Name of what is measured.
    pub system: Option<String>,
    /// Which repetition this is.
    pub round: Option<u32>,
}

/// The result of one run.
#[derive(Debug, Serialize)]
pub struct Report {
    test: &'static str,
    #[serde(flatten)]
    labels: Labels,
    /// When the run began, in milliseconds of the wall clock.
    started_ms: u64,
    /// The flags of the run.
    settings: Value,
    kernel: String,
    cores: usize,
    readings: Vec<Reading>,
    latencies: Vec<(&'static str, Summary)>,
    timeline: Vec<Second>,
    errors: Errors,
}

#[derive(Debug, Serialize)]
struct Reading {
    name: Cow<'static, str>,
    value: f64,
    unit: &'static str,
}

/// A whole second since the warm-up ended.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Second {
    /// The end of the second.
    pub at_ms: u64,
    /// Answers.
    pub events: u64,
    /// Of what was acknowledged.
    pub bytes: u64,
    /// Half of the answers took no longer.
    pub p50_us: f64,
    /// All but one of a hundred took no longer.
    pub p99_us: f64,
    /// None took longer.
    pub max_us: f64,
}

impl Second {
    /// The second with that number, from 1 on, in which these answers came.
    pub fn new(number: u32, answers: &Latencies, bytes: u64) -> Second {
        Second {
            at_ms: u64::from(number) * 1000,
            events: answers.count(),
            bytes,
            p50_us: answers.at_us(0.5),
            p99_us: answers.at_us(0.99),
            max_us: answers.at_us(1.0),
        }
    }
}

impl Report {
    /// A report without results of a run that begins now. `settings` are its flags.
    pub fn new(test: &'static str, settings: &impl Serialize, labels: Labels) -> Report {
        let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
        Report {
            test,
            labels,
            started_ms: now_ms(),
            // Flags are maps of plain values, which JSON has.
            settings: serde_json::to_value(settings).unwrap_or_default(),
            kernel: kernel.trim().to_owned(),
            cores: std::thread::available_parallelism().map_or(0, usize::from),
            readings: Vec::new(),
            latencies: Vec::new(),
            timeline: Vec::new(),
            errors: Errors::new(),
        }
    }

    /// What was run.
    pub fn test(&self) -> &'static str {
        self.test
    }

    /// A number, or, where it is none because it would be a share of nothing, an error.
    pub fn reading(&mut self, name: impl Into<Cow<'static, str>>, value: f64, unit: &'static str) {
        match value.is_finite() {
            true => self.readings.push(Reading { name: name.into(), value, unit }),
            false => drop(self.errors.insert(NOTHING.into(), 1)),
        }
    }

    /// How long events of a kind took.
    pub fn latencies(&mut self, name: &'static str, latencies: &Latencies) {
        self.latencies.push((name, latencies.summary()));
    }

    /// What happened in each second.
    pub fn timeline(&mut self, timeline: Vec<Second>) {
        self.timeline = timeline;
    }

    /// Adds errors to those that are told already.
    pub fn errors(&mut self, errors: &Errors) {
        for (name, count) in errors {
            *self.errors.entry(name.clone()).or_default() += count;
        }
    }

    /// The first of the errors, and how often it was answered.
    pub fn first_error(&self) -> Option<(String, u64)> {
        self.errors.first_key_value().map(|(error, count)| (error.to_string(), *count))
    }

    /// How many records were acknowledged and did not come: an error, unless there are none.
    pub fn lost(&mut self, records: u64) {
        self.reading(LOST, records as f64, "");
        if records > 0 {
            self.errors(&Errors::from([(LOST.into(), records)]));
        }
    }

    /// Bytes per second, and the processor time that a gigabyte of them took.
    pub fn throughput(&mut self, bytes: u64, elapsed: Duration, usage: Usage) {
        self.reading("throughput", mb_per_second(bytes, elapsed), "MB/s");
        let gigabytes = bytes as f64 / 1e9;
        if let Some(broker) = usage.broker.filter(|_| bytes > 0) {
            let both = (usage.client.cpu + broker.cpu).as_secs_f64();
            self.reading("cpu per GB", both / gigabytes, "s");
            self.reading("machine cpu per GB", usage.machine.busy_seconds() / gigabytes, "s");
            self.reading(
                "written to disks per GB",
                usage.machine.written as f64 / bytes as f64,
                "GB",
            );
        }
        usage.sides().for_each(|side| self.cost(side, gigabytes, "GB"));
    }

    /// Events of a kind per second.
    pub fn rate(&mut self, name: impl Into<Cow<'static, str>>, count: u64, elapsed: Duration) {
        self.reading(name, count as f64 / elapsed.as_secs_f64(), "/s");
    }

    /// Processor time for a million requests. If the broker is on this machine, also its context
    /// switches and page faults, and the machine's device writes and flushes, for one request.
    pub fn request_cost(&mut self, usage: Usage, requests: u64) {
        usage.sides().for_each(|side| self.cost(side, requests as f64 / 1e6, "1M requests"));
        let Some(broker) = usage.broker.filter(|_| requests > 0) else { return };
        let devices = usage.machine.devices;
        for (name, count) in [
            ("broker context switches per request", broker.switches),
            ("broker page faults per request", broker.faults),
            ("device writes per request", devices.writes),
            ("device flushes per request", devices.flushes),
        ] {
            self.reading(name, count as f64 / requests as f64, "");
        }
        let kib = devices.bytes as f64 / 1024.0;
        for (name, count) in
            [("mean device write", devices.writes), ("written per device flush", devices.flushes)]
        {
            if count > 0 {
                self.reading(name, kib / count as f64, "KiB");
            }
        }
    }

    /// What the host took of the machine, context switches of both sides, and the most memory that
    /// they ever had.
    pub fn footprint(&mut self, usage: Usage, elapsed: Duration) {
        self.reading("steal", usage.machine.steal(), "%");
        usage.sides().for_each(|side| self.switches(side, elapsed));
        usage.sides().for_each(|side| self.peak_memory(side));
    }

    /// Processor time of a side for each `unit`, of which there were `amount`.
    pub fn cost(&mut self, (side, used): Side, amount: f64, unit: &str) {
        if amount > 0.0 {
            self.reading(format!("{side} cpu per {unit}"), used.cpu.as_secs_f64() / amount, "s");
        }
    }

    /// Context switches of a side per second.
    fn switches(&mut self, (side, used): Side, elapsed: Duration) {
        self.rate(format!("{side} context switches"), used.switches, elapsed);
    }

    /// The most memory that a side ever had.
    fn peak_memory(&mut self, (side, used): Side) {
        // The account was read before; whoever has ended since then has no memory.
        if let Ok(bytes) = used.process.peak() {
            let name = format!("{side} peak memory");
            self.reading(name, bytes as f64 / f64::from(1 << 20), "MiB");
        }
    }

    /// Prints the text below a title, and appends a line to the JSON file if there is one.
    ///
    /// # Errors
    /// What writing says.
    pub fn publish(&self, title: &str, json: Option<&Path>) -> io::Result<()> {
        io::stdout().write_all(format!("{title}\n{self}").as_bytes())?;
        json.map_or(Ok(()), |path| append_json(path, self))
    }
}

/// Milliseconds of the wall clock.
pub fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// Appends `value` as one line of JSON to a file that is made if need be.
///
/// # Errors
/// What opening or writing says.
pub fn append_json(path: &Path, value: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(value)?;
    line.push(b'\n');
    OpenOptions::new().append(true).create(true).open(path)?.write_all(&line)
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Reading { name, value, unit } in &self.readings {
            writeln!(f, "  {name:<28}{value:>14.3} {unit}")?;
        }
        for (name, s) in &self.latencies {
            writeln!(
                f,
                "  {name:<12} n={} mean={:.1} p50={:.1} p90={:.1} p99={:.1} p99.9={:.1} \
                 max={:.1} us",
                s.count, s.mean_us, s.p50_us, s.p90_us, s.p99_us, s.p999_us, s.max_us
            )?;
        }
        for (name, count) in &self.errors {
            writeln!(f, "  error {name}: {count}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::devices::Devices;
    use crate::process::{Machine, Pid, Taken};

    fn usage(client: u64, broker: Option<u64>) -> Usage {
        let process = Pid::own();
        let taken = |millis| Taken {
            process,
            cpu: Duration::from_millis(millis),
            switches: millis,
            faults: 50,
        };
        let mut machine = Machine::default();
        machine.written = 750_000_000;
        Usage { machine, client: taken(client), broker: broker.map(taken) }
    }

    fn empty(test: &'static str) -> Report {
        Report::new(test, &(), Labels::default())
    }

    fn report() -> Report {
        let labels =
            Labels { scenario: Some("s".into()), system: Some("x".into()), round: Some(2) };
        let mut report = Report::new("produce", &BTreeMap::from([("acks", 1)]), labels);
        let usage = usage(1000, Some(500));
        report.throughput(500_000_000, Duration::from_secs(2), usage);
        report.footprint(usage, Duration::from_secs(2));
        report.rate("requests", 100, Duration::from_secs(2));
        let mut latencies = Latencies::new();
        latencies.record(Duration::from_micros(10));
        report.latencies("ack", &latencies);
        report.errors(&Errors::from([("NOT_LEADER_OR_FOLLOWER".into(), 1)]));
        report.errors(&Errors::from([("NOT_LEADER_OR_FOLLOWER".into(), 2)]));
        report
    }

    #[test]
    fn programs_read_it_as_json() {
        let value = serde_json::to_value(report()).expect("JSON");
        assert_eq!(value["settings"], serde_json::json!({"acks": 1}));
        let readings: Vec<_> = (0..9).map(|i| value["readings"][i]["value"].as_f64()).collect();
        assert_eq!(readings, [250.0, 3.0, 0.0, 1.5, 2.0, 1.0, 0.0, 500.0, 250.0].map(Some));
        assert_eq!((&value["scenario"], &value["round"]), (&"s".into(), &2.into()));
        assert!(value["started_ms"].as_u64() > Some(1_600_000_000_000));
        assert_eq!(value["timeline"], Value::Array(vec![]));
        assert_eq!(value["latencies"][0][1]["count"], 1);
        assert_eq!(value["errors"]["NOT_LEADER_OR_FOLLOWER"], 3);
    }

    #[test]
    fn its_line_of_json_is_the_same_to_the_byte() {
        let mut report = Report { started_ms: 7, kernel: "6".into(), cores: 2, ..report() };
        let mut answers = Latencies::coarse();
        answers.record(Duration::from_micros(10));
        report.timeline(vec![Second::new(3, &answers, 9)]);
        report.readings.truncate(1);
        let expected = concat!(
            r#"{"test":"produce","scenario":"s","system":"x","round":2,"started_ms":7,"#,
            r#""settings":{"acks":1},"kernel":"6","cores":2,"#,
            r#""readings":[{"name":"throughput","value":250.0,"unit":"MB/s"}],"#,
            r#""latencies":[["ack",{"count":1,"mean_us":10.004,"p50_us":10.007,"p90_us":10.007,"#,
            r#""p99_us":10.007,"p999_us":10.007,"max_us":10.007,"#,
            r#""distribution":[[0.0,10.007,1],[1.0,10.007,1]]}]],"#,
            r#""timeline":[{"at_ms":3000,"events":1,"bytes":9,"p50_us":10.047,"p99_us":10.047,"#,
            r#""max_us":10.047}],"errors":{"NOT_LEADER_OR_FOLLOWER":3}}"#,
        );
        assert_eq!(serde_json::to_string(&report).expect("JSON"), expected);
    }

    #[test]
    fn people_read_it_as_text() {
        let text = report().to_string();
        for part in [
            "  throughput                         250.000 MB/s\n",
            "  broker cpu per GB                    1.000 s\n",
            "broker peak memory",
            "p99.9=10.0",
            "  error NOT_LEADER_OR_FOLLOWER: 3\n",
        ] {
            assert!(text.contains(part), "{part} in {text}");
        }
    }

    #[test]
    fn what_is_no_number_and_what_is_lost_are_errors() {
        type Tell = fn(&mut Report);
        for (tell, error, readings) in [
            ((|report| report.reading("x", 0.0, "x")) as Tell, None, 1),
            (|report| report.reading("x", f64::NAN, "x"), Some((NOTHING, 1)), 0),
            (|report| report.rate("x", 7, Duration::ZERO), Some((NOTHING, 1)), 0),
            (|report| report.lost(0), None, 1),
            (|report| report.lost(5), Some((LOST, 5)), 1),
        ] {
            let mut report = empty("tail");
            tell(&mut report);
            assert_eq!(report.readings.len(), readings);
            assert_eq!(report.first_error(), error.map(|(name, count)| (name.to_owned(), count)));
        }
    }

    #[test]
    fn counts_are_divided_by_the_requests() {
        for (flushes, expected) in
            [(0, &[5.0, 0.5, 4.0, 0.0, 25.0][..]), (200, &[5.0, 0.5, 4.0, 2.0, 25.0, 50.0])]
        {
            let mut usage = usage(1000, Some(500));
            usage.machine.devices = Devices { writes: 400, flushes, bytes: 10_000 << 10 };
            let mut report = empty("produce");
            report.request_cost(usage, 100);
            let values: Vec<f64> = report.readings.iter().map(|reading| reading.value).collect();
            assert_eq!(values[2..], *expected);
        }
    }

    #[test]
    fn nothing_done_costs_nothing() {
        let mut report = empty("produce");
        report.request_cost(usage(1000, None), 0);
        assert_eq!(report.readings.len(), 0);
    }
}
