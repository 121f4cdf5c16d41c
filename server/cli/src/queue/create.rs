//! `corelog queue create`

use std::fmt;

use clap::Args;
use corelog_client::shell;
use serde::Serialize;

use super::plan::{self, Plan, TopicPlan, Wanted};
use super::retries::{Retries, RetryArguments};
use crate::client::{Changes, ClientArguments, Cluster, Resource, connect};
use crate::failure::Failure;
use crate::group::dead_letter_topic;
use crate::output::{counted, duration, print, print_warning};
use crate::topic::create::{Created, Shape, create};

#[derive(Debug, Args)]
pub(crate) struct CreateArguments {
    /// Of the topic and of the share group: letters, digits, `.`, `_` and `-`
    name: String,
    #[command(flatten)]
    shape: Shape,
    #[command(flatten)]
    retries: RetryArguments,
    /// Where the jobs go that keep failing; queues may share one [default: dlq.NAME]
    #[arg(long, value_name = "TOPIC")]
    dead_letter_topic: Option<String>,
    /// Have the brokers check the queue, and create nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Serialize)]
struct CreatedQueue<'a> {
    name: &'a str,
    topic: Created,
    dead_letter_topic: Created,
    /// Only the configs that the group lacked.
    group: Changes,
    #[serde(flatten)]
    retries: Retries,
    dry_run: bool,
}

pub(super) fn run(arguments: &CreateArguments) -> Result<(), Failure> {
    let (name, dry_run) = (arguments.name.as_str(), arguments.dry_run);
    let retries = arguments.retries.resolve().map_err(Failure::Usage)?;
    if arguments.dead_letter_topic.as_deref() == Some(name) {
        let why = "--dead-letter-topic is the queue itself; name another topic";
        return Err(Failure::Usage(why.to_owned()));
    }
    let mut cluster = connect(&arguments.client.bootstrap)?;
    let letters = match &arguments.dead_letter_topic {
        Some(topic) => topic.clone(),
        None => dead_letter_topic::name_for(&mut cluster, name)?,
    };
    let wanted = Wanted { name, shape: &arguments.shape, dead_letter_topic: &letters, retries };
    let Plan { letters, group, jobs } = plan::make(&mut cluster, &wanted)?;
    // The jobs' topic comes last. A worker that polls already would otherwise start at its end, or
    // discard a job that fails.
    let dead_letter_topic = carry_out(&mut cluster, letters, dry_run)?;
    if !dry_run && !group.set.is_empty() {
        cluster.alter_configs(&Resource::group(name), &group, false)?;
    }
    let topic = carry_out(&mut cluster, jobs, dry_run)?;
    let done = CreatedQueue { name, topic, dead_letter_topic, group, retries, dry_run };
    print(arguments.client.output, &done)
}

fn carry_out(cluster: &mut Cluster, plan: TopicPlan, dry_run: bool) -> Result<Created, Failure> {
    let Some(request) = plan.request.filter(|_| !dry_run) else { return Ok(plan.topic) };
    let done = create(cluster, &request, true)?;
    if done.existed == Some(true) {
        print_warning(format_args!(
            "another client has just created `{}`; repeat the command to compare its settings",
            done.name
        ));
    }
    Ok(done)
}

impl CreatedQueue<'_> {
    fn write_topic(&self, f: &mut fmt::Formatter<'_>, what: &str, topic: &Created) -> fmt::Result {
        match (topic.existed, self.dry_run) {
            (Some(true), _) => write!(f, "{what} `{}` exists already", topic.name)?,
            (_, true) => write!(f, "would create {what} `{}`", topic.name)?,
            (_, false) => write!(f, "created {what} `{}`", topic.name)?,
        }
        if let (Some(partitions), Some(replicas)) = (topic.partitions, topic.replication_factor) {
            let partitions = counted(partitions.unsigned_abs() as usize, "partition");
            write!(f, " with {partitions}, replication factor {replicas}")?;
        }
        writeln!(f)
    }
}

impl fmt::Display for CreatedQueue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, Retries { delivery_limit, outlasts_ms, .. }) = (self.name, self.retries);
        self.write_topic(f, "topic", &self.topic)?;
        self.write_topic(f, "dead-letter topic", &self.dead_letter_topic)?;
        match (self.group.set.is_empty(), self.dry_run) {
            (true, _) => writeln!(f, "share group `{name}` has its configs already")?,
            (false, true) => writeln!(f, "would configure share group `{name}`:")?,
            (false, false) => writeln!(f, "configured share group `{name}`:")?,
        }
        self.group.set.iter().try_for_each(|setting| writeln!(f, "  {setting}"))?;
        write!(
            f,
            "\na job that keeps failing becomes a dead letter after {delivery_limit} deliveries"
        )?;
        if outlasts_ms >= 1000 {
            write!(f, ", which take at least {}", duration(outlasts_ms))?;
        }
        if self.dry_run {
            return Ok(());
        }
        let worker = format!("{} --exec cat", shell::flag("share-group", name));
        write!(f, "\n\nadd a job:     echo hello | {}", shell::command("produce", name, ""))?;
        write!(f, "\nrun a worker:  {}", shell::command("consume", name, &worker))?;
        write!(f, "\nwatch it:      {}", shell::command("group describe", name, ""))
    }
}
