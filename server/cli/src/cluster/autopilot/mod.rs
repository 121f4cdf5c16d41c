//! `corelog cluster autopilot`

mod advice;
mod page;
mod switch;

use std::time::Duration;

use clap::{Args, ValueEnum};
use corelog_wire::error_code::ErrorCode::ClusterAuthorizationFailed;
use corelog_wire::messages::autopilot::AutopilotState;

use super::nodes::{self, Disks, symptom};
use super::quorum;
use super::survey::{describe_brokers, in_parallel};
use crate::client::{ClientArguments, Cluster, Connection, address, connect};
use crate::failure::Failure;
use crate::output::print;
use page::{Control, Page};

/// For a broker that has responded.
const PATIENCE: Duration = Duration::from_secs(10);

#[derive(Debug, Args)]
pub(crate) struct AutopilotArguments {
    /// Change its mode instead
    action: Option<Action>,
    /// The most past actions to show
    #[arg(long, value_name = "N", default_value_t = 20)]
    rows: usize,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Action {
    /// Let it only advise
    Pause,
    /// Let it act
    Resume,
}

pub(super) fn run(arguments: &AutopilotArguments) -> Result<(), Failure> {
    let AutopilotArguments { action, rows, client } = arguments;
    let mut cluster = connect(&client.bootstrap)?;
    let brokers = cluster.retrying(ask_brokers)?;
    if let Some(action) = action {
        return print(client.output, &switch::run(&mut cluster, &brokers, *action)?);
    }
    let control = match cluster.retrying(|cluster| quorum::autopilot(entry(cluster, &brokers)?)) {
        Ok(Some(state)) => Control::Controller(state),
        Ok(None) if is_single_node(&brokers) => Control::SingleNode,
        Ok(None) => Control::Command(advice::lines(&mut cluster)),
        Err(denial) if denial.has_code(ClusterAuthorizationFailed) => return Err(denial),
        Err(failure) => Control::Unknown(symptom(&failure)),
    };
    print(client.output, &Page::new(&brokers, control, *rows))
}

/// Each registered broker's directories, or why it has not described them.
type Brokers = Vec<(i32, Result<Disks, String>)>;

/// The first broker that knows of the autopilot, and its view.
fn first_view(brokers: &Brokers) -> Option<(i32, &AutopilotState)> {
    brokers.iter().find_map(|(id, disks)| Some((*id, disks.as_ref().ok()?.autopilot.as_ref()?)))
}

fn is_single_node(brokers: &Brokers) -> bool {
    first_view(brokers).is_some_and(|(_, state)| state.is_single_node)
}

/// The broker through which to reach the controller. One of an earlier release would drop the
/// question about the autopilot, so it serves only if no other has responded.
fn entry<'a>(cluster: &'a mut Cluster, brokers: &Brokers) -> Result<&'a mut Connection, Failure> {
    let mut answers = brokers.iter().filter_map(|(_, disks)| disks.as_ref().ok());
    let is_mixed = answers.any(|disks| disks.autopilot.is_none());
    Ok(match first_view(brokers).filter(|_| is_mixed) {
        Some((id, _)) => cluster.broker(id)?,
        None => cluster.any()?,
    })
}

fn ask_brokers(cluster: &mut Cluster) -> Result<Brokers, Failure> {
    let mut brokers = describe_brokers(cluster.any()?)?.brokers;
    brokers.sort_by_key(|broker| broker.broker_id);
    let results = in_parallel(&brokers, |broker| -> Result<Disks, Failure> {
        let mut connection = nodes::open(&address(&broker.host, broker.port))?;
        connection.set_timeout(PATIENCE)?;
        Disks::describe(&mut connection, Some(Vec::new()))
    });
    let answers = brokers.iter().zip(results).map(|(broker, result)| match result {
        Err(denial) if denial.has_code(ClusterAuthorizationFailed) => Err(denial),
        result => Ok((broker.broker_id, result.map_err(|failure| symptom(&failure)))),
    });
    answers.collect()
}
