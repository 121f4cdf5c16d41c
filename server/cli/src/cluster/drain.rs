//! `corelog cluster drain` and `undrain`. The controllers move the leaderships; these commands
//! change `drained.nodes` and wait.

use std::collections::BTreeSet;
use std::fmt;
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use corelog_core::settings::controller::DRAINED_NODES;
use corelog_wire::error_code::ErrorCode;
use serde::Serialize;

use super::configs::{self, Kind, Operation};
use super::moves::plan::{Goal, elections};
use super::nodes::{self, BULK};
use super::quorum::{Quorum, majority};
use super::reassignments::elect_preferred;
use super::status::is_degraded;
use super::survey::Survey;
use super::{NodeArguments, ids, print_verdict, some_partitions};
use crate::client::{Cluster, connect, open_within};
use crate::failure::Failure;
use crate::output::{counted, print};
use crate::progress;

/// The wait ends if no leadership has moved for so long.
const PATIENCE: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(200);

#[derive(Debug, Args)]
pub(crate) struct StopArguments {
    /// Exit with 10 only while another node is absent or behind, so that waiting can help
    #[arg(long)]
    if_degraded: bool,
    #[command(flatten)]
    drain: DrainArguments,
}

#[derive(Debug, Args)]
pub(crate) struct DrainArguments {
    /// Only print what would happen
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    common: NodeArguments,
}

/// The consequences of stopping a node.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
struct Drained {
    node: i32,
    safe_to_stop: bool,
    /// The partitions that it leads, since no other replica can.
    still_leads: Vec<String>,
    /// The partitions that would have no leader.
    would_be_offline: Vec<String>,
    /// The other partitions that would refuse `acks=all`.
    would_be_under_min_isr: Vec<String>,
    quorum_survives: bool,
    /// The other drained nodes, which count as stopped.
    also_drained: Vec<i32>,
    /// Leaderships, that of the quorum too, which the controllers have yet to move.
    pending: usize,
    /// Whether the leadership of the quorum is among them.
    is_quorum_pending: bool,
    /// Whether the node is not drained yet.
    dry_run: bool,
}

#[derive(Debug, Serialize)]
struct Undrained {
    node: i32,
    was_drained: bool,
    elections: usize,
    dry_run: bool,
}

pub(super) fn drain(arguments: &StopArguments) -> Result<ExitCode, Failure> {
    let DrainArguments { common: NodeArguments { node, client }, dry_run } = &arguments.drain;
    let mut cluster = connect(&client.bootstrap)?;
    let survey = cluster.retrying(Survey::complete)?;
    check(&survey, *node)?;
    let is_possible = match dry_run {
        true => survey.has_corelog_controllers() != Some(false),
        false => try_drain(&mut cluster, &survey, *node)?,
    };
    if !is_possible {
        return Err(Failure::Declined(
            "only Corelog's controllers can drain a node, and this cluster has Apache Kafka's; a \
             broker hands over its leaderships when it gets SIGTERM"
                .to_owned(),
        ));
    }
    let (mut least, mut deadline) = (usize::MAX, Instant::now());
    loop {
        let survey = cluster.retrying(confirmed_survey)?;
        // A sidelined broker joins the ISRs that the drain leaves short, and that takes a moment.
        let expected = Drained::with(&survey, *node, survey.sidelined());
        let is_expected_safe = expected.safe_to_stop;
        let drained = match dry_run {
            true => Drained { dry_run: true, ..expected },
            false => Drained::new(&survey, *node),
        };
        let pending = counted(drained.pending, "leadership");
        let is_late = least == 0 && Instant::now() > deadline;
        let awaits_sidelined = is_expected_safe && !drained.safe_to_stop && !is_late;
        if drained.pending == 0 && !awaits_sidelined || *dry_run {
            let is_lasting = arguments.if_degraded && !is_degraded(&survey);
            return print_verdict(client.output, &drained, drained.safe_to_stop || is_lasting);
        } else if drained.pending < least {
            (least, deadline) = (drained.pending, Instant::now() + PATIENCE);
        } else if drained.pending > 0 && Instant::now() > deadline {
            return Err(Failure::Declined(format!(
                "node {node} is listed in {DRAINED_NODES}, but keeps {pending} that another node \
                 could take: read the log of the active controller"
            )));
        }
        progress::set(format_args!("node {node} has {pending} to hand over"));
        thread::sleep(PAUSE);
    }
}

/// A voter that has stopped a moment ago must not count towards a majority.
fn confirmed_survey(cluster: &mut Cluster) -> Result<Survey, Failure> {
    let quorum = Quorum::confirmed(&mut nodes::open(cluster.any()?.address())?)?;
    let mut survey = Survey::complete(cluster)?;
    survey.control.quorum = Some(quorum);
    Ok(survey)
}

fn check(survey: &Survey, node: i32) -> Result<(), Failure> {
    let why = if survey.is_single_node() {
        "this is a single node, so no other node can take its leaderships".to_owned()
    } else if !survey.has_node(node) {
        let voters = survey.control.voters().into_keys();
        let known: BTreeSet<i32> = survey.brokers.keys().copied().chain(voters).collect();
        format!("there is no node {node}; the nodes are {}", ids(known))
    } else {
        return Ok(());
    };
    Err(Failure::Declined(why))
}

pub(super) fn undrain(arguments: &DrainArguments) -> Result<(), Failure> {
    let DrainArguments { common: NodeArguments { node, client }, dry_run } = arguments;
    let mut cluster = connect(&client.bootstrap)?;
    if *dry_run {
        let survey = cluster.retrying(Survey::complete)?;
        return print(client.output, &Undrained::preview(&survey, *node)?);
    }
    let was_drained = set_drained(&mut cluster, *node, false)?;
    let survey = cluster.retrying(Survey::complete)?;
    if !was_drained {
        check(&survey, *node)?;
    }
    let mut due = elections(&survey, Goal::Balance, &[]);
    due.retain(|one| one.to.first() == Some(node));
    let elections = elect_preferred(&mut cluster, &due)?;
    print(client.output, &Undrained { node: *node, was_drained, elections, dry_run: false })
}

impl Undrained {
    fn preview(survey: &Survey, node: i32) -> Result<Undrained, Failure> {
        let was_drained = survey.drained().contains(&node);
        if !was_drained {
            check(survey, node)?;
        }
        let due = survey.partitions().filter(|(_, one)| {
            let is_preferred = one.replicas.first() == Some(&node);
            is_preferred && one.leader != Some(node) && one.in_sync.contains(&node)
        });
        Ok(Undrained { node, was_drained, elections: due.count(), dry_run: true })
    }
}

/// Lists a node as drained, unless the controllers are Apache's. Returns whether it has.
pub(super) fn try_drain(
    cluster: &mut Cluster,
    survey: &Survey,
    node: i32,
) -> Result<bool, Failure> {
    let is_corelog = survey.has_corelog_controllers();
    if is_corelog == Some(false) {
        return Ok(false);
    }
    match set_drained(cluster, node, true) {
        // Apache's controllers do not append to a config that they do not know.
        Err(failure) if is_corelog.is_none() && failure.has_code(ErrorCode::InvalidConfig) => {
            Ok(false)
        }
        result => result.map(|_| true),
    }
}

/// Adds a node to the list or takes it out, atomically. Returns whether that was a change.
pub(super) fn set_drained(cluster: &mut Cluster, node: i32, drains: bool) -> Result<bool, Failure> {
    let operation = if drains { Operation::Append } else { Operation::Subtract };
    let resources = [("", vec![(DRAINED_NODES, operation, node.to_string())])];
    let mut is_change = false;
    cluster.retrying(|cluster| {
        let survey = Survey::complete(cluster)?;
        if survey.drained().contains(&node) == drains {
            return Ok(());
        }
        is_change = true;
        // A Java broker refuses to append to a config that it does not know.
        let mut corelog = survey.reports().filter(|(.., report)| report.is_corelog());
        let broker = corelog.next().map(|(_, broker, _)| &broker.address);
        let address = broker.or(survey.control.leader_view().map(|(address, _)| address));
        let mut server = open_within(address.unwrap_or(&survey.source), BULK)?;
        configs::alter(&mut server, Kind::Broker, &resources)
    })?;
    cluster.await_brokers(|_, broker| {
        let defaults = nodes::defaults(broker)?;
        let is_listed = defaults.list(DRAINED_NODES).any(|id| id.parse() == Ok(node));
        let is_hidden = defaults.has(DRAINED_NODES) && defaults.get(DRAINED_NODES).is_none();
        Ok(is_listed == drains || is_hidden)
    });
    Ok(is_change)
}

impl Drained {
    fn new(survey: &Survey, node: i32) -> Drained {
        Drained::with(survey, node, None)
    }

    /// The replicas of `joining` count as in sync.
    fn with(survey: &Survey, node: i32, joining: Option<i32>) -> Drained {
        let drained = survey.drained();
        let also_drained = drained.iter().copied().filter(|id| *id != node).collect();
        let mut found = Drained { node, also_drained, quorum_survives: true, ..Drained::default() };
        // A broker that has just stopped is still in its ISRs.
        let running: BTreeSet<i32> = survey.reports().map(|(id, ..)| id).collect();
        let is_successor = |id: &i32| *id != node && !drained.contains(id);
        let survives = |id: &i32| is_successor(id) && running.contains(id);
        for (topic, partition) in survey.partitions() {
            let name = || format!("{}-{}", topic.name, partition.index);
            let in_sync = &partition.in_sync;
            if partition.leader == Some(node) && in_sync.iter().any(survives) {
                found.pending += 1;
            } else if partition.leader == Some(node) {
                found.still_leads.push(name());
            }
            // The ISR and the number of replicas, now and once a reassignment has completed.
            let open = survey.reassignments.as_ref();
            let later = open.and_then(|open| open.get(&topic.name, partition.index)).map(|one| {
                let joins = |id: &i32| in_sync.contains(id) || !one.from.contains(id);
                (one.to.iter().copied().filter(joins).collect::<Vec<_>>(), one.to.len())
            });
            let later = later.as_ref().map(|(isr, replicas)| (isr, *replicas));
            let (mut is_offline, mut is_short) = (false, false);
            for (isr, replicas) in later.into_iter().chain([(in_sync, partition.replicas.len())]) {
                if isr.contains(&node) && partition.leader.is_some() {
                    let joins = |id: &i32| partition.replicas.contains(id) && !isr.contains(id);
                    let count =
                        isr.iter().copied().chain(joining.filter(joins)).filter(survives).count();
                    is_offline |= count == 0;
                    is_short |= count < survey.min_isr(&topic.name, replicas);
                }
            }
            if is_offline {
                found.would_be_offline.push(name());
            } else if is_short {
                found.would_be_under_min_isr.push(name());
            }
        }
        if let Some(quorum) = survey.control.quorum.as_ref().filter(|one| one.voter(node).is_some())
        {
            let others = quorum.voters.iter().filter(|one| one.is_healthy());
            let others = others.filter(|one| is_successor(&one.id)).count();
            found.quorum_survives = others >= majority(quorum.voters.len());
            found.is_quorum_pending = quorum.leader == node && others > 0;
            found.pending += usize::from(found.is_quorum_pending);
        }
        found.safe_to_stop = found.quorum_survives
            && found.would_be_offline.is_empty()
            && found.would_be_under_min_isr.is_empty();
        found
    }
}

impl fmt::Display for Drained {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = self.node;
        let (leads, is) = if self.dry_run { ("lead", "would be") } else { ("leads", "is") };
        match self.dry_run {
            true => {
                let led = counted(self.pending - usize::from(self.is_quorum_pending), "partition");
                let quorum = if self.is_quorum_pending { " and the quorum" } else { "" };
                write!(f, "node {node} would hand over the leadership of {led}{quorum}")
            }
            false => write!(f, "node {node} is drained"),
        }?;
        if !self.still_leads.is_empty() {
            let partitions = some_partitions(&self.still_leads);
            write!(f, ", but {leads} {partitions} that no other node can take")?;
        }
        if self.safe_to_stop {
            return write!(
                f,
                "\nit {is} safe to stop; afterwards run `corelog cluster undrain {node}`"
            );
        }
        let is_not = if self.dry_run { "would not be" } else { "is not" };
        write!(f, "\nit {is_not} safe to stop:")?;
        if !self.would_be_offline.is_empty() {
            write!(
                f,
                "\n- {} would be offline: wait for their other replicas, or add some with \
                 `corelog topic alter TOPIC --replication-factor 3`",
                some_partitions(&self.would_be_offline)
            )?;
        }
        if !self.would_be_under_min_isr.is_empty() {
            write!(
                f,
                "\n- {} would fall below min.insync.replicas and refuse acks=all: wait until \
                 their other replicas are in sync, or add some",
                some_partitions(&self.would_be_under_min_isr)
            )?;
        }
        if !self.quorum_survives {
            f.write_str(
                "\n- the quorum would lose its majority, so no leader could change: start or add \
                 other voters",
            )?;
        }
        if !self.also_drained.is_empty() {
            let others = ids(self.also_drained.iter().copied());
            write!(f, "\ndrained node {others} counts as stopped; undrain it if it keeps running")?;
        }
        Ok(())
    }
}

impl fmt::Display for Undrained {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.dry_run {
            let state = if self.was_drained { "is drained" } else { "is not drained" };
            let leaderships = counted(self.elections, "leadership");
            return write!(f, "node {} {state}, and would take back {leaderships}", self.node);
        }
        let state = if self.was_drained { "is no longer drained" } else { "was not drained" };
        write!(f, "node {} {state}", self.node)?;
        match self.elections {
            0 => Ok(()),
            count => write!(f, "; it has taken back {}", counted(count, "leadership")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::configs::Configs;
    use crate::cluster::nodes::View;
    use crate::cluster::quorum::State;
    use crate::cluster::reassignments::{Move, Open};

    type Change = fn(&mut Survey);

    #[test]
    fn only_leaderships_that_can_move_are_awaited() {
        let changes: [(Change, usize, usize); 4] = [
            (|_| {}, 2, 0),
            (|survey| survey.partition_mut().in_sync = vec![1], 1, 1),
            (|survey| survey.set_defaults(&[(DRAINED_NODES, "1,2,3")]), 0, 1),
            (|survey| survey.quorum_mut().voters.truncate(1), 1, 0),
        ];
        for (change, pending, kept) in changes {
            let mut survey = Survey::healthy();
            change(&mut survey);
            let drained = Drained::new(&survey, 1);
            assert_eq!((drained.pending, drained.still_leads.len()), (pending, kept));
        }
    }

    #[test]
    fn a_dry_run_says_what_would_happen() {
        let mut survey = Survey::healthy();
        let preview = Drained { dry_run: true, ..Drained::new(&survey, 1) }.to_string();
        let expected = "node 1 would hand over the leadership of 1 partition and the quorum\n\
                        it would be safe";
        assert!(preview.starts_with(expected), "{preview}");
        survey.set_defaults(&[(DRAINED_NODES, "1")]);
        survey.partition_mut().leader = Some(2);
        let preview = Undrained::preview(&survey, 1).expect("a node").to_string();
        assert_eq!(preview, "node 1 is drained, and would take back 1 leadership");
        assert!(Undrained::preview(&survey, 9).is_err());
    }

    #[test]
    fn each_danger_of_a_stop_is_named() {
        fn moving(survey: &mut Survey) {
            survey.add_topic("u", &[&[1]]);
            let (topic, from, to) = ("u".to_owned(), vec![1], vec![2]);
            survey.reassignments = Some(Open(vec![Move { topic, from, to, ..Move::default() }]));
        }
        let changes: [(Change, &str); 9] = [
            (moving, "1 partition (u-0) would be offline"),
            (|survey| survey.set_defaults(&[(DRAINED_NODES, "1,2")]), "would fall below"),
            (|survey| survey.set_defaults(&[(DRAINED_NODES, "1,2")]), "lose its majority"),
            (|_| {}, "it is safe to stop"),
            (|survey| survey.partition_mut().in_sync = vec![1, 3], "it is safe to stop"),
            (|survey| survey.add_topic("u", &[&[2]]), "1 partition (u-0) would be offline"),
            (|survey| survey.partition_mut().in_sync = vec![1, 2], "(t-0) would fall below"),
            (|survey| survey.broker_mut(3).report = Err(String::new()), "would fall below"),
            (|survey| survey.quorum_mut().voters[2].state = State::Silent, "lose its majority"),
        ];
        for (change, words) in changes {
            let mut survey = Survey::healthy();
            change(&mut survey);
            let drained = Drained::new(&survey, 2);
            assert!(drained.to_string().contains(words), "{drained}");
            assert_eq!(drained.safe_to_stop, words.contains("is safe"));
        }
    }

    #[test]
    fn the_controllers_are_told_by_a_combined_node_or_by_themselves() {
        fn separate(survey: &mut Survey, is_corelog: Option<bool>) {
            survey.brokers.clear();
            for id in 1..=3 {
                let view = is_corelog.map(|is_corelog| View { is_corelog, ..View::default() });
                *survey.view_mut(id) = view.ok_or_else(String::new);
            }
        }
        let changes: [(Change, Option<bool>); 5] = [
            (|_| {}, Some(true)),
            (|survey| survey.report_mut(1).configs = Configs::default(), Some(false)),
            (|survey| separate(survey, Some(true)), Some(true)),
            (|survey| separate(survey, Some(false)), Some(false)),
            (|survey| separate(survey, None), None),
        ];
        for (change, expected) in changes {
            let mut survey = Survey::healthy();
            change(&mut survey);
            assert_eq!(survey.has_corelog_controllers(), expected);
        }
    }
}
