//! The suite's loads, and how its time and bytes are divided among them.

use std::time::Duration;

use crate::scenario::Words;
use crate::topic::TopicArgs;

/// The name under which results are filed.
pub(super) const SYSTEM: &str = "cluster";
/// The share of a load's time that is not measured.
const WARM_UP: f64 = 0.15;
/// At least the size of a batch with one record of 1 KiB.
const PACED_BATCH_BYTES: u64 = 1200;

/// A scenario of the suite.
#[derive(Debug)]
pub(super) struct Load {
    pub(super) name: &'static str,
    pub(super) title: &'static str,
    pub(super) description: &'static str,
    pub(super) partitions: u32,
    kind: Kind,
    /// Its share of the suite's bytes.
    percent: u64,
    flags: &'static str,
}

/// A load has one connection to each leader, and at least `connections`.
#[derive(Clone, Copy, Debug)]
enum Kind {
    Closed {
        connections: usize,
    },
    Open {
        connections: usize,
        rate: u64,
    },
    Tail {
        rate: u64,
    },
    /// Reads the topic of the previous load.
    Fetch {
        connections: usize,
    },
}

pub(super) const LOADS: [Load; 7] = [
    Load {
        name: "latency",
        title: "1,000 requests/s of 1 KiB",
        description: "Single records at a fixed rate on 6 partitions. Latency counts from the \
                      scheduled send to the acknowledgement.",
        partitions: 6,
        kind: Kind::Open { connections: 6, rate: 1000 },
        percent: 4,
        flags: "--record-size=1KiB",
    },
    Load {
        name: "end-to-end",
        title: "Producer to consumer, 500/s",
        description: "Records of 1 KiB at a fixed rate on one partition. The receipt counts from \
                      the scheduled send until a waiting consumer has the record.",
        partitions: 1,
        kind: Kind::Tail { rate: 500 },
        percent: 2,
        flags: "--record-size=1KiB",
    },
    Load {
        name: "one-by-one",
        title: "170 bytes, one in flight",
        description: "8 connections on 8 partitions. Each waits for a response before it sends \
                      the next record.",
        partitions: 8,
        kind: Kind::Closed { connections: 8 },
        percent: 2,
        flags: "--in-flight=1 --record-size=40 --records-per-batch=1",
    },
    Load {
        name: "small-requests",
        title: "170 bytes, 16 in flight",
        description: "8 connections on 8 partitions, with one record in each request.",
        partitions: 8,
        kind: Kind::Closed { connections: 8 },
        percent: 7,
        flags: "--in-flight=16 --record-size=40 --records-per-batch=1",
    },
    Load {
        name: "java-batches",
        title: "16 KiB batches of 100-byte records",
        description: "The requests of one saturated Java producer with its defaults, on 6 \
                      partitions.",
        partitions: 6,
        kind: Kind::Closed { connections: 1 },
        percent: 35,
        flags: "--in-flight=5 --record-size=100 --batch-bytes=16KiB --idempotent \
                --partitions-per-request=all",
    },
    Load {
        name: "bulk",
        title: "100 KiB batches",
        description: "Records of 1 KiB on 16 partitions, with 5 requests in flight on each of at \
                      least 4 connections.",
        partitions: 16,
        kind: Kind::Closed { connections: 4 },
        percent: 50,
        flags: "--in-flight=5 --record-size=1KiB --batch-bytes=100KiB",
    },
    Load {
        name: "fetch",
        title: "Fetch of those batches",
        description: "Consumers read the 100 KiB batches from the start, repeatedly, and check \
                      their CRCs. Most reads come from the brokers' memory.",
        partitions: 16,
        kind: Kind::Fetch { connections: 4 },
        percent: 0,
        flags: "--check-crc",
    },
];

/// The time of one load, and the bytes of all.
#[derive(Clone, Copy, Debug)]
pub(super) struct Allowance {
    pub(super) time: Duration,
    pub(super) suite_bytes: u64,
}

impl Load {
    pub(super) fn is_reader(&self) -> bool {
        matches!(self.kind, Kind::Fetch { .. })
    }

    /// The command line, and the time that it measures at most.
    pub(super) fn words(
        &self,
        topic: &TopicArgs,
        leaders: usize,
        allowance: Allowance,
    ) -> (Words, Duration) {
        let bytes = allowance.suite_bytes / 100 * self.percent;
        let paced = |rate: u64| {
            let lasts = Duration::from_millis(bytes / (rate * PACED_BATCH_BYTES / 1000));
            allowance.time.min(lasts)
        };
        let at_least = |connections: usize| format!("--connections={}", connections.max(leaders));
        let (command, time, mut flags) = match self.kind {
            Kind::Closed { connections } => (
                "produce",
                allowance.time,
                vec![at_least(connections), format!("--byte-limit={bytes}")],
            ),
            Kind::Open { connections, rate } => {
                ("open", paced(rate), vec![at_least(connections), format!("--rate={rate}")])
            }
            Kind::Tail { rate } => ("tail", paced(rate), vec![format!("--rate={rate}")]),
            Kind::Fetch { connections } => ("fetch", allowance.time, vec![at_least(connections)]),
        };
        let warm_up = time.mul_f64(WARM_UP);
        let measured = time - warm_up;
        flags.extend(self.flags.split(' ').map(str::to_owned));
        flags.extend([
            format!("--bootstrap={}", topic.bootstrap),
            format!("--topic={}", topic.topic),
            format!("--warm-up={}", warm_up.as_secs_f64()),
            format!("--seconds={}", measured.as_secs_f64()),
            format!("--scenario={}", self.name),
            format!("--system={SYSTEM}"),
            "--existing".to_owned(),
            "--quiet".to_owned(),
        ]);
        (Words { command: command.to_owned(), flags }, measured)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measurement::Measurement;

    fn words(load: &Load, leaders: usize, suite_bytes: u64) -> (Words, Duration) {
        let topic = TopicArgs::of(&"[::1]:1".parse().expect("an address"), "t", load.partitions);
        load.words(&topic, leaders, Allowance { time: Duration::from_secs(40), suite_bytes })
    }

    #[test]
    fn every_load_is_a_command_line_and_the_shares_are_the_whole() {
        for load in &LOADS {
            Measurement::parse(&words(load, 3, u64::MAX).0).expect(load.name);
        }
        assert_eq!(LOADS.iter().map(|load| load.percent).sum::<u64>(), 100);
    }

    #[test]
    fn a_load_stays_within_its_bytes_and_reaches_every_leader() {
        for (name, leaders, suite_bytes, flag, seconds) in [
            ("bulk", 1, 1_000_000_000, "--byte-limit=500000000", 34.0),
            ("bulk", 3, 1_000_000_000, "--connections=4", 34.0),
            ("bulk", 9, 1_000_000_000, "--connections=9", 34.0),
            ("latency", 1, 10_000_000_000, "--rate=1000", 34.0),
            ("latency", 1, 300_000_000, "--rate=1000", 8.5),
        ] {
            let load = LOADS.iter().find(|load| load.name == name).expect(name);
            let (words, time) = words(load, leaders, suite_bytes);
            assert!(words.flags.iter().any(|one| one == flag), "{flag} in {words:?}");
            assert!((time.as_secs_f64() - seconds).abs() < 0.01, "{name}: {time:?}");
        }
    }
}
