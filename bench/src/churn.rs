//! `churn`: whether producers at a given rate feel that other topics come and go.

use std::thread::sleep;
use std::time::{Duration, Instant};

use clap::Args;
use corelog_measure::units;
use serde::Serialize;

use crate::client::{ClientError, Connection, connect};
use crate::failure::Failure;
use crate::load::Order;
use crate::open::{BATCH, tell, tell_rise};
use crate::produce::{Pacing, ProduceArgs};
use crate::threads::each;
use crate::topic::{TopicArgs, alter, create, delete};

/// What is done to each topic, in this order.
const STEPS: [Step; 3] = [
    create,
    |connection, args| alter(connection, &args.topic, "retention.ms", "3600000"),
    |connection, args| delete(connection, &args.topic),
];

type Step = fn(&mut Connection, &TopicArgs) -> Result<(), ClientError>;

/// Flags of `churn`.
#[derive(Args, Clone, Debug, Serialize)]
pub(crate) struct ChurnArgs {
    #[command(flatten)]
    produce: ProduceArgs,
    /// Requests per second, of all connections together
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
    /// How long to measure, first alone and then beside the changes, which are spread over it
    #[arg(long, default_value = "10s", value_parser = units::time)]
    seconds: Duration,
    /// Clients that create, alter and delete topics
    #[arg(long, default_value_t = 10)]
    admins: u32,
    /// Topics of each of them
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    topics: u32,
}

/// Runs the load twice and reports.
///
/// # Errors
/// As [`ProduceArgs::run`], or a change is refused.
pub(crate) fn run(args: &ChurnArgs) -> Result<(), Failure> {
    let (rate, time) = (args.rate, args.seconds);
    let pacing = Pacing::Open { rate, order: Order::InTurn, time, in_flight: usize::MAX };
    let mut report = args.produce.result.report("churn", args);
    let alone = args.produce.run(BATCH, pacing, &mut report)?;

    let at_once = ProduceArgs { steady: None, warm_up: Duration::ZERO, ..args.produce.clone() };
    let (mut admins, began) = (Vec::from_iter(0..args.admins), Instant::now());
    let beside = each(
        &mut admins,
        |nth| args.change(*nth, began),
        || at_once.run(BATCH, pacing, &mut report),
    )??;
    report.reading("all changed after", began.elapsed().as_secs_f64(), "s");
    tell_rise(&mut report, &alone, &beside);
    tell(&mut report, beside);
    args.produce.result.publish(&report)
}

impl ChurnArgs {
    /// One client's share. The requests of all clients are due at the same moments.
    fn change(&self, admin: u32, mut due: Instant) -> Result<(), ClientError> {
        let bootstrap = &self.produce.topic.bootstrap;
        let mut connection = connect(bootstrap)?;
        for step in STEPS {
            for nth in 0..self.topics {
                sleep(due.saturating_duration_since(Instant::now()));
                due += self.seconds / self.topics / STEPS.len() as u32;
                let topic = TopicArgs::of(bootstrap, &format!("churn-{admin}-{nth}"), 1);
                step(&mut connection, &topic)?;
            }
        }
        Ok(())
    }
}
