//! The loads of the scenarios, for brokers that do not speak Kafka's protocol.
//!
//! From the top: [`scenario`] reads what `corelog-bench` would do, as far as it translates;
//! [`tail`] adds a consumer to a [`load`], which goes through a [`system`]: [`nats`] or
//! [`rabbitmq`]; [`report`] tells what `corelog-bench` tells. [`queue`] goes through
//! [`queue_system`]: [`nats::pull`] or [`quorum_queues`]. `bench/METHOD.md` defines the numbers.

mod queue;
mod tail;

mod report;

mod load;

mod scenario;

mod nats;
mod queue_system;
mod quorum_queues;
mod rabbitmq;
mod system;

mod content;
mod pace;
mod tally;

mod failure;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use corelog_measure::address::Address;
use corelog_measure::process::Pid;
use corelog_measure::report::{Labels, Report};

use crate::content::Content;
use crate::failure::Failure;
use crate::load::Run;
use crate::nats::Nats;
use crate::nats::pull::PullConsumers;
use crate::quorum_queues::QuorumQueues;
use crate::rabbitmq::RabbitMq;
use crate::scenario::{Plan, Test};
use crate::system::System;

/// What does not translate ends with this code.
const UNTRANSLATABLE: u8 = 3;

/// Runs the load of a scenario against NATS JetStream or RabbitMQ.
#[derive(Debug, Parser)]
#[command(name = "corelog-bench-streams", version)]
struct Cli {
    /// What the broker speaks
    #[arg(long, value_enum)]
    protocol: Protocol,
    /// Where it listens, as host:port
    #[arg(long)]
    address: Address,
    /// File that describes the load
    #[arg(long)]
    scenario: PathBuf,
    /// Name of the broker in the result
    #[arg(long)]
    system: String,
    /// Number of the round in the result
    #[arg(long, default_value_t = 1)]
    round: u32,
    /// Process of the broker, to account for what it uses
    #[arg(long)]
    broker_pid: Option<u32>,
    /// Append the result to this file as a line of JSON
    #[arg(long)]
    json: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Protocol {
    Nats,
    #[value(name = "rabbitmq")]
    RabbitMq,
}

fn main() -> ExitCode {
    match run(&Cli::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("corelog-bench-streams: {failure}");
            match failure {
                Failure::Untranslatable(_) => ExitCode::from(UNTRANSLATABLE),
                _ => ExitCode::FAILURE,
            }
        }
    }
}

fn run(cli: &Cli) -> Result<(), Failure> {
    let plan = Plan::read(&cli.scenario)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(Failure::Runtime)?;
    let (address, shape) = (cli.address.clone(), &plan.shape);
    let run = Run { plan: &plan, broker: cli.broker_pid.map(Pid) };
    let mut report = Report::new(plan.test.name(), &plan.words, cli.labels());
    runtime.block_on(async {
        match (cli.protocol, plan.test) {
            (Protocol::Nats, Test::Queue(work)) => {
                let queues = PullConsumers::new(Nats::new(address, shape), work);
                queue::run(&run, work, &queues, &mut report).await
            }
            (Protocol::RabbitMq, Test::Queue(work)) => {
                queue::run(&run, work, &QuorumQueues::new(address, shape, work), &mut report).await
            }
            (Protocol::Nats, _) => measure(&run, Nats::new(address, shape), &mut report).await,
            (Protocol::RabbitMq, _) => {
                measure(&run, RabbitMq::new(address, shape), &mut report).await
            }
        }
    })?;
    let title = format!("{} of {}", plan.test.name(), cli.system);
    report.publish(&title, cli.json.as_deref()).map_err(Failure::Output)
}

async fn measure(run: &Run<'_>, system: impl System, report: &mut Report) -> Result<(), Failure> {
    let plan = run.plan;
    system.prepare().await?;
    if plan.test == Test::Tail {
        tail::run(run, &system, report).await?;
    } else {
        let content = Content::fixed(plan.shape.messages, plan.shape.message_bytes);
        report::tell(report, plan, &run.drive(&system, &content).await?);
    }
    report.setting("translation", &system.translation());
    Ok(())
}

impl Cli {
    fn labels(&self) -> Labels {
        let name = self.scenario.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        Labels { scenario: Some(name), system: Some(self.system.clone()), round: Some(self.round) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_command_line_contradicts_itself_nowhere() {
        Cli::command().debug_assert();
    }
}
