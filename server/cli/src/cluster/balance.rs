//! `corelog cluster balance`

use std::fmt;

use clap::Args;
use serde::Serialize;

use super::moves::plan::{Goal, in_progress};
use super::moves::throttle::Throttle;
use super::moves::{self, MoveArguments};
use super::reassignments::Move;
use super::some_partitions;
use super::survey::Survey;
use crate::client::{ClientArguments, connect};
use crate::failure::Failure;
use crate::output::{counted, print};

#[derive(Debug, Args)]
pub(crate) struct BalanceArguments {
    #[command(flatten)]
    moves: MoveArguments,
    /// Instead, cancel the reassignments in progress and remove the throttle of an interrupted
    /// command
    #[arg(long, conflicts_with_all = ["dry_run", "throttle"])]
    cancel: bool,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Serialize)]
struct Cancelled {
    cancelled: Vec<Move>,
    /// They continue, since none of their original replicas is in the ISR.
    skipped: Vec<Move>,
    removed_throttle: bool,
}

pub(super) fn run(arguments: &BalanceArguments) -> Result<(), Failure> {
    let BalanceArguments { moves, cancel, client } = arguments;
    let mut cluster = connect(&client.bootstrap)?;
    let survey = cluster.retrying(Survey::complete)?;
    if !cancel {
        let survey = moves::reports::await_current(&mut cluster, survey, moves.dry_run)?;
        return print(client.output, &moves::relocate(&mut cluster, survey, Goal::Balance, moves)?);
    }
    let (cancelled, skipped): (Vec<Move>, Vec<Move>) =
        in_progress(&survey).into_iter().partition(|one| one.is_cancellable(&survey.topics));
    let mut throttle = Throttle::new(&survey, None);
    let removed_throttle = throttle.is_set();
    let cancellation = moves::cancel(&mut cluster, &cancelled);
    let removal = throttle.remove(&mut cluster);
    cancellation.and(removal)?;
    print(client.output, &Cancelled { cancelled, skipped, removed_throttle })
}

impl fmt::Display for Cancelled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let throttle = if self.removed_throttle { ", and removed the throttle" } else { "" };
        write!(f, "cancelled {}{throttle}", counted(self.cancelled.len(), "reassignment"))?;
        if !self.skipped.is_empty() {
            let names: Vec<String> = self.skipped.iter().map(Move::name).collect();
            let partitions = some_partitions(&names);
            write!(f, "\nskipped {partitions} without an original replica in the ISR")?;
        }
        Ok(())
    }
}
