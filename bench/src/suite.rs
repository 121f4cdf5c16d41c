//! The default suite of `corelog bench`: a fixed set of loads against any cluster, in topics of its
//! own, within a time and a number of bytes.

mod cluster;
mod loads;
mod outcome;
mod topics;

use std::sync::Arc;
use std::time::Duration;

use corelog_measure::address::Address;
use corelog_measure::report::Report;

use crate::failure::Failure;
use crate::measurement::Measurement;
use crate::results::Line;
use crate::topic::{Topic, TopicArgs};
use crate::{closed, fetch, open, tail};
pub use cluster::{Setup, SuiteError};
use loads::{Allowance, LOADS, Load};
pub use outcome::{Figures, Outcome, Row};
use topics::Topics;

/// The smallest `max_bytes`: every load has room for a request on each of its connections.
pub const MIN_BYTES: u64 = 32 << 20;
/// The share of the duration that is left for creating and deleting topics.
const OVERHEAD: f64 = 0.05;

/// What the user chooses.
#[derive(Clone, Debug)]
pub struct Options {
    /// `HOST:PORT[,HOST:PORT...]`.
    pub bootstrap: String,
    /// Of the whole suite.
    pub duration: Duration,
    /// The most bytes to produce. By default it follows from the brokers' free space.
    pub max_bytes: Option<u64>,
    /// By default 3, or the number of brokers if that is less.
    pub replication_factor: Option<i16>,
}

/// The progress of a run.
#[derive(Debug)]
pub enum Event<'a> {
    /// A scenario begins.
    Started {
        /// From 1 on.
        number: usize,
        /// The number of scenarios.
        count: usize,
        /// Describes the load.
        title: &'static str,
        /// The longest time that it is planned to take.
        time: Duration,
    },
    /// A scenario has ended.
    Finished(&'a Row),
}

/// A suite whose cluster has been checked.
#[derive(Debug)]
pub struct Suite {
    setup: Setup,
    address: Address,
    duration: Duration,
    topics: Arc<Topics>,
}

impl Suite {
    /// Checks that all brokers respond, and that a topic can be created and deleted.
    ///
    /// From here on SIGINT, SIGTERM and SIGHUP delete the suite's topics and end the process;
    /// `warn` prints the messages of that.
    ///
    /// # Errors
    /// The cluster is unreachable, refuses, or does not fit the options.
    pub fn prepare(options: &Options, warn: fn(&str)) -> Result<Suite, SuiteError> {
        let (setup, address, admins) = cluster::inspect(options)?;
        let topics = Arc::new(Topics::new(admins, &setup));
        Topics::delete_on_signals(&topics, warn).map_err(SuiteError::Signals)?;
        let created = topics.create("probe", 1);
        let deleted = topics.delete_all();
        created.and(deleted)?;
        Ok(Suite { setup, address, duration: options.duration, topics })
    }

    /// The cluster, and the choices made for it.
    pub fn setup(&self) -> &Setup {
        &self.setup
    }

    /// Runs the scenarios. It goes on after a failed load, but stops if a topic cannot be created
    /// or deleted.
    pub fn run(self, mut progress: impl FnMut(Event<'_>)) -> Outcome {
        let count = LOADS.len();
        let time = self.duration.mul_f64((1.0 - OVERHEAD) / count as f64);
        let mut outcome = Outcome::new(self.setup.clone());
        let mut topic = String::new();
        for (index, load) in LOADS.iter().enumerate() {
            progress(Event::Started { number: index + 1, count, title: load.title, time });
            if !load.is_reader() {
                match self.topics.create(load.name, load.partitions) {
                    Ok(name) => topic = name,
                    Err(error) => outcome.stop(&error),
                }
            }
            let measured = outcome.stopped.is_none().then(|| self.measure(load, &topic, time));
            let is_read_next = LOADS.get(index + 1).is_some_and(Load::is_reader);
            if (!is_read_next || outcome.stopped.is_some())
                && let Err(error) = self.topics.delete_all()
            {
                outcome.stop(&error);
            }
            if let Some(measured) = measured {
                progress(Event::Finished(outcome.add(load, measured)));
            }
            if outcome.stopped.is_some() {
                break;
            }
        }
        outcome
    }

    /// Returns the result, and the time that was planned for the measurement.
    fn measure(
        &self,
        load: &Load,
        topic: &str,
        time: Duration,
    ) -> Result<(Line, Duration), Failure> {
        let args = TopicArgs {
            replicas: Some(self.setup.replication_factor),
            existing: true,
            ..TopicArgs::of(&self.address, topic, load.partitions)
        };
        let leaders = Topic::prepare(&args)?.leaders();
        let allowance = Allowance { time, suite_bytes: self.setup.max_bytes };
        let (words, planned) = load.words(&args, leaders, allowance);
        let report = match Measurement::parse(&words).expect("the suite's flags are valid") {
            Measurement::Produce(args) => closed::measure(&args),
            Measurement::Open(args) => open::measure(&args),
            Measurement::Tail(args) => tail::measure(&args),
            Measurement::Fetch(args) => fetch::measure(&args),
            other => unreachable!("the suite has no load like {other:?}"),
        };
        Ok((line_of(&report?), planned))
    }
}

fn line_of(report: &Report) -> Line {
    let line = serde_json::to_value(report).and_then(serde_json::from_value);
    line.expect("a report can be read back")
}
