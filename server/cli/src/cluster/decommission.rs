//! `corelog cluster decommission`: drains a node, moves its replicas, removes it as a voter, and
//! unregisters it once it has stopped. Each step is skipped if it is done.

use std::fmt;
use std::thread;
use std::time::Duration;

use clap::Args;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::unregister_broker::UnregisterBrokerRequest;
use corelog_wire::uuid::Uuid;
use serde::Serialize;

use super::drain::{set_drained, try_drain};
use super::moves::plan::Goal;
use super::moves::{MoveArguments, Outcome, relocate, settled_plan};
use super::quorum::Quorum;
use super::survey::{Survey, describe_brokers};
use super::voters::{self, Route};
use super::{NodeArguments, nodes};
use crate::client::{Cluster, connect};
use crate::confirm::Unasked;
use crate::failure::{Failure, check};
use crate::output::print;
use crate::progress;

const PAUSE: Duration = Duration::from_millis(500);
/// After so many pauses a stopped broker counts as a silent observer.
const PAUSES_TO_SILENCE: usize = 8;

const RESTART: &str = " and start it with process.roles=controller";

#[derive(Debug, Args)]
pub(crate) struct DecommissionArguments {
    #[command(flatten)]
    steps: Steps,
    #[command(flatten)]
    _yes: Unasked,
    #[command(flatten)]
    common: NodeArguments,
}

#[derive(Debug, Args)]
pub(super) struct Steps {
    #[command(flatten)]
    pub(super) moves: MoveArguments,
    /// Do not wait for the emptied node to be stopped; the next run then unregisters it
    #[arg(long)]
    pub(super) no_wait: bool,
    /// Remove only the broker of a combined node, which then restarts with process.roles=controller
    #[arg(long)]
    pub(super) keep_controller: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum State {
    /// The cluster did not know the node.
    Unknown,
    Planned,
    /// It has no replica and no vote, but runs.
    AwaitingStop,
    Removed,
}

#[derive(Debug, Serialize)]
pub(super) struct Decommissioned {
    node: i32,
    state: State,
    was_voter: bool,
    stays_voter: bool,
    #[serde(flatten)]
    outcome: Outcome,
}

pub(super) fn run(arguments: &DecommissionArguments) -> Result<(), Failure> {
    let NodeArguments { node, client } = &arguments.common;
    let mut cluster = connect(&client.bootstrap)?;
    print(client.output, &decommission(&mut cluster, *node, &arguments.steps)?)
}

pub(super) fn decommission(
    cluster: &mut Cluster,
    node: i32,
    arguments: &Steps,
) -> Result<Decommissioned, Failure> {
    let (mut survey, goal) = (cluster.retrying(Survey::complete)?, Goal::Evacuate(node));
    let was_voter = survey.control.voters().contains_key(&node);
    let stays_voter = was_voter && arguments.keep_controller;
    let result =
        |state, outcome| Ok(Decommissioned { node, state, was_voter, stays_voter, outcome });
    if !survey.has_node(node) {
        if arguments.moves.dry_run {
            return result(State::Unknown, Outcome::default());
        }
        // The survey lacks brokers without this listener, and fenced ones before Kafka 4.0.
        let state = if unregister(cluster, node, None)? { State::Removed } else { State::Unknown };
        if survey.drained().contains(&node) {
            set_drained(cluster, node, false)?;
        }
        return result(state, Outcome::default());
    }
    check_possible(&survey, node, stays_voter)?;
    settled_plan(cluster, &mut survey, goal)?.check_space(&survey)?;
    if arguments.moves.dry_run {
        return result(State::Planned, relocate(cluster, survey, goal, &arguments.moves)?);
    }
    try_drain(cluster, &survey, node)?;
    let address = survey.brokers.get(&node).map(|broker| broker.address.clone());
    let mut outcome = relocate(cluster, survey, goal, &arguments.moves)?;
    if was_voter && !stays_voter {
        voters::remove(&mut Route::new(cluster.candidates()), node)?;
    }
    // A new topic may get a replica on the node for as long as it is registered.
    let mut empty_again = |cluster: &mut Cluster| -> Result<(), Failure> {
        let survey = cluster.persisting(Survey::complete)?;
        outcome.extend(relocate(cluster, survey, goal, &arguments.moves)?);
        Ok(())
    };
    loop {
        empty_again(cluster)?;
        if !is_running(cluster, node, address.as_deref())? {
            break;
        }
        if arguments.no_wait {
            return result(State::AwaitingStop, outcome);
        }
        await_stop(cluster, node, address.as_deref(), stays_voter)?;
    }
    unregister(cluster, node, address.as_deref())?;
    cluster.await_brokers(|_, broker| {
        Ok(describe_brokers(broker)?.brokers.iter().all(|one| one.broker_id != node))
    });
    empty_again(cluster)?;
    set_drained(cluster, node, false)?;
    result(State::Removed, outcome)
}

/// Refuses before anything has changed.
pub(super) fn check_possible(survey: &Survey, node: i32, stays_voter: bool) -> Result<(), Failure> {
    if survey.brokers.keys().eq([&node]) {
        return Err(Failure::Declined(format!(
            "node {node} is the only broker; add another first"
        )));
    }
    if let Some(quorum) =
        survey.control.quorum.as_ref().filter(|one| !stays_voter && one.voter(node).is_some())
    {
        if quorum.voters.iter().all(|voter| voter.directory_id == Uuid::ZERO) {
            return Err(Failure::Declined(format!(
                "node {node} is a voter of a static quorum, which cannot lose one; to remove only \
                 its broker, add --keep-controller"
            )));
        }
        voters::check_removal(quorum, node)?;
    }
    Ok(())
}

/// A broker that runs would register again, even a fenced one.
fn is_running(cluster: &mut Cluster, node: i32, address: Option<&str>) -> Result<bool, Failure> {
    let is_unfenced = cluster.persisting(|cluster| Ok(cluster.brokers()?.contains(&node)))?;
    Ok(is_unfenced || address.is_some_and(|address| nodes::is_listening(node, address)))
}

fn await_stop(
    cluster: &mut Cluster,
    node: i32,
    address: Option<&str>,
    stays_voter: bool,
) -> Result<(), Failure> {
    let restart = if stays_voter { RESTART } else { "" };
    progress::note(format_args!(
        "node {node} is empty: stop node {node} now{restart}, since a running broker would \
         register again; or interrupt this, and run it again afterwards"
    ));
    while is_running(cluster, node, address)? {
        progress::set(format_args!("waiting for node {node} to stop"));
        thread::sleep(PAUSE);
    }
    Ok(())
}

/// A broker without a known address shows only by its fetches that it runs. This follows the
/// unregistration, which tells it from a controller that is no voter and may keep fetching.
fn check_silent(cluster: &mut Cluster, node: i32) -> Result<(), Failure> {
    for _ in 0..=PAUSES_TO_SILENCE {
        if !cluster.persisting(|cluster| Quorum::describe(cluster.any()?))?.hears_observer(node) {
            return Ok(());
        }
        thread::sleep(PAUSE);
    }
    Err(Failure::Declined(format!(
        "broker {node} is empty, but still runs and would register again; stop it, and run this \
         again"
    )))
}

/// Returns whether the broker was registered.
fn unregister(cluster: &mut Cluster, node: i32, address: Option<&str>) -> Result<bool, Failure> {
    let was_registered = cluster.persisting(|cluster| {
        let response = cluster.any()?.call(&UnregisterBrokerRequest { broker_id: node })?;
        let what = || format!("broker {node} cannot be unregistered");
        match response.error_code {
            ErrorCode::BrokerIdNotRegistered => Ok(false),
            code => check(code, response.error_message, what).map(|()| true),
        }
    })?;
    if was_registered && address.is_none() {
        check_silent(cluster, node)?;
    }
    Ok(was_registered)
}

impl fmt::Display for Decommissioned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Decommissioned { node, state, was_voter, stays_voter, outcome } = self;
        let vote = |text: &'static str| if *was_voter && !stays_voter { text } else { "" };
        match state {
            State::Unknown => write!(f, "node {node} is not part of the cluster"),
            State::Planned => write!(
                f,
                "{outcome}\nthen node {node} would {}be unregistered once it has stopped",
                vote("leave the quorum, and ")
            ),
            State::AwaitingStop if *stays_voter => {
                write!(f, "{outcome}\nnode {node} is empty: stop it{RESTART}, and run this again")
            }
            State::Removed if *stays_voter => {
                write!(f, "{outcome}\nnode {node} is a voter, and no longer a broker")
            }
            State::AwaitingStop => write!(
                f,
                "{outcome}\nnode {node} is empty{}: stop it, and run this again to unregister it",
                vote(" and no longer a voter")
            ),
            State::Removed => {
                write!(f, "{outcome}\nnode {node} has left the cluster{}", vote(" and its quorum"))
            }
        }
    }
}
