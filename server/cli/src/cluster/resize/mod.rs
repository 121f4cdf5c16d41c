//! `corelog cluster resize`: the cluster's part when an orchestrator changes the number of nodes.
//! Each stage starts from the cluster's state, so repeating one is harmless.

mod plan;

use std::fmt;
use std::process::{self, ExitCode};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use super::configs::{self, Kind, MIN_ISR};
use super::decommission::{self, Steps};
use super::drain::{set_drained, try_drain};
use super::moves::plan::Goal;
use super::moves::{MoveArguments, rate, relocate, settled_plan};
use super::survey::{Survey, first_to_respond};
use super::voters::{self, Route};
use super::{ids, print_verdict};
use crate::client::{ClientArguments, Cluster, connect};
use crate::failure::Failure;
use crate::progress;
use plan::{Plan, Size};

/// For an election, or for a broker to learn of a change.
const PATIENCE: Duration = Duration::from_secs(30);
/// For a rolling update to reach a new voter.
const VOTER_PATIENCE: Duration = Duration::from_secs(3_600);
const PAUSE: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
pub(crate) struct ResizeArguments {
    /// The part of the work to do
    #[arg(value_enum)]
    stage: Stage,
    #[command(flatten)]
    size: Size,
    /// Exit with 10, and change nothing, if more of the wanted voters than this share a rack
    #[arg(long, value_name = "COUNT")]
    controllers_per_rack: Option<usize>,
    /// The most bytes a second that each broker sends or receives for new copies, such as 50MiB
    #[arg(long, value_name = "RATE", value_parser = rate)]
    throttle: Option<i64>,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Stage {
    /// Only print what is left to do
    Check,
    /// Before nodes stop: empty the brokers that leave, and remove the voters that leave
    Prepare,
    /// After nodes have started or stopped: add the new voters, and unregister the brokers that
    /// have left
    Finish,
}

/// The brokers that this run has drained. They are undrained unless the run succeeds.
type Drained = Arc<Mutex<Vec<i32>>>;

pub(super) fn run(arguments: &ResizeArguments) -> Result<ExitCode, Failure> {
    let ResizeArguments { stage, size, client, .. } = arguments;
    if size.controllers > size.nodes {
        return Err(Failure::Usage("--controllers is above --nodes".to_owned()));
    }
    let drained = undrain_at_signal(&client.bootstrap)?;
    let patience = if *stage == Stage::Check { Duration::ZERO } else { PATIENCE };
    let mut plan = patiently(patience, || arguments.plan())?;
    if arguments.controllers_per_rack.is_some_and(|most| plan.controllers_in_a_rack > most) {
        return print_verdict(client.output, &plan, false);
    }
    match stage {
        Stage::Check => {}
        Stage::Prepare => {
            let prepared = arguments.prepare(&plan, &drained);
            let drained = std::mem::take(&mut *drained.lock().expect("no holder panics"));
            plan = prepared.inspect_err(|_| undrain(&client.bootstrap, &drained))?;
        }
        Stage::Finish => plan = arguments.finish(&plan)?,
    }
    print_verdict(client.output, &plan, true)
}

impl ResizeArguments {
    fn plan(&self) -> Result<Plan, Failure> {
        let survey = first_to_respond(&self.client.bootstrap).map_err(Failure::from);
        let why = match survey.and_then(Survey::take).map(|survey| self.size.plan(&survey)) {
            Ok(Some(plan)) => return Ok(plan),
            Ok(None) => format!("no leader names a voter at {}", self.size.address),
            Err(failure) => failure.to_string(),
        };
        Err(Failure::Declined(format!(
            "the cluster does not respond, so no node can join or leave; repair it first, with the \
             present numbers of nodes and controllers: {why}"
        )))
    }

    fn prepare(&self, plan: &Plan, drained: &Drained) -> Result<Plan, Failure> {
        if !plan.leaving.is_empty() {
            self.evacuate(&mut connect(&self.client.bootstrap)?, &plan.leaving, drained)?;
        }
        self.remove_voters(plan)?;
        patiently(PATIENCE, || match self.plan()? {
            plan if plan.occupied.is_empty() && plan.voters_to_remove.is_empty() => Ok(plan),
            _ => Err(Failure::Declined(
                "the nodes that leave still have replicas or votes: see `corelog cluster status`, \
                 and try again"
                    .to_owned(),
            )),
        })
    }

    fn evacuate(
        &self,
        cluster: &mut Cluster,
        leaving: &[i32],
        drained: &Drained,
    ) -> Result<(), Failure> {
        let survey = cluster.retrying(Survey::complete)?;
        let defaults = cluster.retrying(|cluster| {
            configs::describe(cluster.any()?, Kind::Broker, &[""], &[MIN_ISR])
        })?;
        let of_cluster = defaults.values().find_map(|configs| configs.get(MIN_ISR));
        self.size.check_minimums(&survey, of_cluster).map_err(Failure::Declined)?;
        // All at once, so that no replica moves to another broker that leaves.
        for &id in leaving.iter().filter(|id| !survey.drained().contains(id)) {
            let mut drained = drained.lock().expect("no holder panics");
            drained.push(id);
            try_drain(cluster, &survey, id)?;
        }
        let mut survey = cluster.retrying(Survey::complete)?;
        for &id in leaving {
            decommission::check_possible(&survey, id, false)?;
            settled_plan(cluster, &mut survey, Goal::Evacuate(id))?.check_space(&survey)?;
        }
        // The second round moves the replicas that new topics have put there meanwhile.
        let moves = MoveArguments { dry_run: false, throttle: self.throttle };
        for &id in leaving.iter().chain(leaving) {
            let survey = cluster.persisting(Survey::complete)?;
            relocate(cluster, survey, Goal::Evacuate(id), &moves)?;
        }
        Ok(())
    }

    fn remove_voters(&self, plan: &Plan) -> Result<(), Failure> {
        for &id in &plan.voters_to_remove {
            voters::remove(&mut Route::through(&self.client.bootstrap), id)?;
        }
        Ok(())
    }

    fn finish(&self, plan: &Plan) -> Result<Plan, Failure> {
        let bootstrap = &self.client.bootstrap;
        if !plan.occupied.is_empty() {
            return Err(Failure::Declined(format!(
                "the brokers {} are not to stay, and still hold replicas: raise the number of \
                 nodes to start them on their disks, or give them up with `corelog cluster \
                 decommission`",
                ids(plan.occupied.iter().copied())
            )));
        }
        // An earlier run that was still waiting may have added one since the preparation.
        self.remove_voters(plan)?;
        for &id in &plan.voters_to_add {
            let address = voters::endpoint(&self.size.address_of(id))
                .map_err(|why| Failure::Usage(format!("the address of node {id} is {why}")))?;
            patiently(VOTER_PATIENCE, || {
                voters::add(&mut Route::through(bootstrap), id, &address)
            })?;
        }
        let moves = MoveArguments { dry_run: false, throttle: self.throttle };
        let steps = Steps { moves, no_wait: false, keep_controller: false };
        for &id in &plan.leaving {
            let leave = || decommission::decommission(&mut connect(bootstrap)?, id, &steps);
            patiently(4 * PATIENCE, leave)?;
        }
        patiently(PATIENCE, || self.plan())
    }
}

/// Repeats an attempt after any failure, since nodes start and stop meanwhile.
fn patiently<T>(
    patience: Duration,
    mut attempt: impl FnMut() -> Result<T, Failure>,
) -> Result<T, Failure> {
    let deadline = Instant::now() + patience;
    loop {
        match attempt() {
            Err(failure) if Instant::now() < deadline => progress::warn(failure),
            done => return done,
        }
        thread::sleep(PAUSE);
    }
}

/// Ends the process at SIGINT or SIGTERM, also as process 1 of a container.
fn undrain_at_signal(bootstrap: &str) -> Result<Drained, Failure> {
    let mut signals = Signals::new([SIGINT, SIGTERM])
        .map_err(|error| Failure::Declined(format!("signals cannot be received: {error}")))?;
    let (drained, bootstrap) = (Drained::default(), bootstrap.to_owned());
    let shared = drained.clone();
    let end = move || {
        signals.forever().next();
        // The lock is kept, so that the run drains no further broker.
        let drained = shared.lock().expect("no holder panics");
        undrain(&bootstrap, &drained);
        process::exit(1)
    };
    thread::Builder::new().spawn(end).map_err(Failure::Thread)?;
    Ok(drained)
}

fn undrain(bootstrap: &str, nodes: &[i32]) {
    for &id in nodes {
        let cluster = connect(bootstrap).map_err(Failure::from);
        if let Err(why) = cluster.and_then(|mut cluster| set_drained(&mut cluster, id, false)) {
            progress::warn(format_args!("node {id} stays drained: {why}"));
        }
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, nodes) in [
            ("voters", &self.voters),
            ("voters to remove", &self.voters_to_remove),
            ("voters to add", &self.voters_to_add),
            ("brokers to unregister", &self.leaving),
            ("brokers to empty", &self.occupied),
        ] {
            writeln!(f, "{name}: {}", ids(nodes.iter().copied()))?;
        }
        write!(f, "most controllers in one rack: {}", self.controllers_in_a_rack)
    }
}
