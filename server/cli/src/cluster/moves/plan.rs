//! Gives a survey to the planner, and checks its plan against the cluster.

use std::collections::{BTreeMap, BTreeSet};

use corelog_client::shell;
use corelog_core::autopilot::figures;
use corelog_core::autopilot::report::{Report, is_fresh};
use corelog_core::balance;
use corelog_core::id::{PartitionIndex, TopicId, TopicPartition};
use corelog_core::metadata::record::BrokerId;
use serde::Serialize;

use crate::client::{Partition, Topic};
use crate::cluster::reassignments::Move;
use crate::cluster::survey::Survey;
use crate::cluster::{ids, size, some_partitions};
use crate::failure::Failure;
use crate::output::counted;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::cluster) enum Goal<'a> {
    Balance,
    Evacuate(i32),
    /// A topic and its new replication factor.
    Factor(&'a str, usize),
}

/// A broker's part of all partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(in crate::cluster) struct Share {
    pub(in crate::cluster) replicas: u64,
    pub(in crate::cluster) preferred_leaders: u64,
    pub(in crate::cluster) bytes: u64,
    /// In work per second; 0 unless the brokers have reported their loads.
    pub(in crate::cluster) load: u64,
}

/// The moves that follow the reassignments in progress.
#[derive(Debug)]
pub(in crate::cluster) struct Plan {
    pub(in crate::cluster) moves: Vec<Move>,
    /// Each broker's share without the reassignments in progress, and with all moves.
    pub(in crate::cluster) before: BTreeMap<i32, Share>,
    pub(in crate::cluster) after: BTreeMap<i32, Share>,
    /// The partitions that would have to move, but have no leader to copy from.
    pub(super) leaderless: Vec<String>,
    /// Whether it goes by the brokers' reports.
    is_measured: bool,
}

/// The treatment of the reassignments in progress.
#[derive(Debug, Default)]
pub(super) struct Pending {
    pub(super) kept: Vec<Move>,
    /// Those whose target has a broker that is being emptied, with their new targets.
    pub(super) retargeted: Vec<Move>,
    /// To be cancelled before their new targets are set.
    pub(super) cancelled: Vec<Move>,
}

impl Pending {
    pub(super) fn is_empty(&self) -> bool {
        self.kept.is_empty() && self.retargeted.is_empty() && self.cancelled.is_empty()
    }
}

/// A partition's replicas before and after its reassignment in progress.
fn replicas<'a>(survey: &'a Survey, topic: &Topic, partition: &'a Partition) -> [&'a [i32]; 2] {
    match survey.reassignments.as_ref().and_then(|open| open.get(&topic.name, partition.index)) {
        Some(open) => [&open.from[..], &open.to[..]],
        None => [&partition.replicas[..]; 2],
    }
}

/// The planner's input, in the order of [`Survey::partitions`].
fn input(survey: &Survey, goal: Goal<'_>) -> (Vec<balance::Broker>, Vec<balance::Partition>) {
    let (available, cordoned) = (survey.available(), survey.cordoned());
    let brokers = survey.brokers.iter().map(|(id, broker)| balance::Broker {
        id: BrokerId(*id),
        rack: broker.rack.clone(),
        is_available: available.contains(id),
        resources: balance::Resources::default(),
    });
    let mut partitions = Vec::new();
    for (number, topic) in survey.topics.iter().enumerate() {
        for partition in &topic.partitions {
            let [_, target] = replicas(survey, topic, partition);
            let out_of_sync = target.iter().filter(|id| !partition.in_sync.contains(id));
            partitions.push(balance::Partition {
                topic: number,
                replicas: target.iter().copied().map(BrokerId).collect(),
                out_of_sync: out_of_sync.copied().map(BrokerId).collect(),
                bytes: survey.bytes(&topic.name, partition),
                is_pinned: partition.leader.is_none()
                    || (goal == Goal::Balance && target.iter().any(|id| cordoned.contains(id))),
                ..balance::Partition::default()
            });
        }
    }
    (brokers.collect(), partitions)
}

/// Adds the loads and the sizes of the disks, unless an available broker has not reported them.
fn measure(
    survey: &Survey,
    brokers: &mut [balance::Broker],
    partitions: &mut [balance::Partition],
) -> bool {
    let fresh = survey.reports().filter_map(|(id, _, own)| {
        let state = own.disks.autopilot.as_ref()?;
        let [age, round] = [state.report_age_ms, state.interval_ms].map(i64::unsigned_abs);
        Some((BrokerId(id), own.disks.measured().filter(|_| is_fresh(age, round))?))
    });
    let fresh: Vec<(BrokerId, Report)> = fresh.collect();
    let reports = fresh.iter().map(|(id, report)| (*id, report)).collect();
    let ids = Vec::from_iter(survey.partitions().map(|(topic, partition)| TopicPartition {
        topic: TopicId(topic.id.0),
        index: PartitionIndex(partition.index.cast_unsigned()),
    }));
    let is_measured = figures::apply(&reports, &ids, brokers, partitions);
    // Until its next report, only a former leader knows the load of a leadership that has moved.
    let listed = fresh.iter().flat_map(|(_, it)| &it.disks).flat_map(|disk| &disk.listed);
    let led = listed.filter(|(_, it)| is_measured && it.leader_load > 0);
    let led = BTreeMap::from_iter(led.map(|(id, it)| (*id, it.leader_load)));
    for (id, one) in ids.iter().zip(partitions).filter(|(_, one)| one.leader_load == 0) {
        one.leader_load = led.get(id).copied().unwrap_or(0);
    }
    // An operator may even out disks that are all fuller than the autopilot would make them.
    let is_all_full = brokers.iter().all(|it| !it.is_available || it.resources.room == Some(0));
    for balance::Broker { resources, .. } in brokers {
        // A broker's totals may be older than the last moves. A partition's own figures still hold.
        (resources.other_bytes, resources.other_load) = (0, 0);
        resources.room.take_if(|_| is_all_full);
    }
    is_measured
}

impl Plan {
    /// # Errors
    /// Too few brokers are available, or a partition that must move stays on a cordoned one.
    pub(in crate::cluster) fn new(survey: &Survey, goal: Goal<'_>) -> Result<Plan, Failure> {
        let all: Vec<(&Topic, &Partition)> = survey.partitions().collect();
        let (mut brokers, mut partitions) = input(survey, goal);
        let is_measured = measure(survey, &mut brokers, &mut partitions);
        let wanted = match goal {
            Goal::Balance => balance::Goal::Balance,
            Goal::Evacuate(id) => balance::Goal::Evacuate(BrokerId(id)),
            Goal::Factor(name, factor) => {
                let topic = survey.topics.iter().position(|topic| topic.name == name);
                let topic = topic.ok_or_else(|| Failure::NoTopic(name.to_owned()))?;
                balance::Goal::Factor { topic, factor }
            }
        };
        let planned = balance::plan(&brokers, &partitions, wanted)
            .map_err(|few| too_few(survey, goal, all[few.partition].0, few.factor))?;
        let before: BTreeMap<_, _> =
            survey.brokers.keys().map(|id| (*id, Share::default())).collect();
        let (moves, leaderless) = (Vec::new(), Vec::new());
        let mut plan = Plan { moves, after: before.clone(), before, leaderless, is_measured };
        let mut planned = planned.into_iter().peekable();
        for (number, (topic, partition)) in all.into_iter().enumerate() {
            let ([current, target], figures) =
                (replicas(survey, topic, partition), &partitions[number]);
            count(&mut plan.before, current, figures);
            if let Some(planned) = planned.next_if(|one| one.partition == number) {
                let to: Vec<i32> = planned.replicas.iter().map(|id| id.0).collect();
                count(&mut plan.after, &to, figures);
                let (topic, from, bytes) = (topic.name.clone(), target.to_vec(), figures.bytes);
                plan.moves.push(Move { topic, partition: partition.index, from, to, bytes });
                continue;
            }
            count(&mut plan.after, target, figures);
            let must_move = match goal {
                Goal::Balance => false,
                Goal::Evacuate(id) => target.contains(&id),
                Goal::Factor(name, factor) => topic.name == name && target.len() != factor,
            };
            if must_move {
                plan.leaderless.push(format!("{}-{}", topic.name, partition.index));
            }
        }
        check_cordoned(survey, &plan.moves)?;
        Ok(plan)
    }

    /// Takes the moves of the partitions that are not being reassigned.
    pub(super) fn take_ready(&mut self, survey: &Survey) -> Vec<Move> {
        let open = survey.reassignments.as_ref();
        let is_ready =
            |it: &mut Move| open.and_then(|all| all.get(&it.topic, it.partition)).is_none();
        self.moves.extract_if(.., is_ready).collect()
    }

    /// Keeps the reassignments that must end before the goal is reached.
    pub(super) fn retain_concerned(&self, open: &mut Vec<Move>, goal: Goal<'_>) {
        let planned = BTreeSet::from_iter(self.moves.iter().map(Move::name));
        open.retain(|one| match goal {
            _ if planned.contains(&one.name()) => true,
            Goal::Balance => false,
            Goal::Evacuate(id) => one.from.contains(&id),
            Goal::Factor(topic, _) => one.topic == topic,
        });
    }

    /// A reassignment whose target has a broker that is being emptied gets the planned target,
    /// since it may be waiting for that broker. Without a leader it has none, and is left alone.
    pub(super) fn pending(&self, survey: &Survey, goal: Goal<'_>) -> Pending {
        let planned: BTreeMap<_, _> =
            self.moves.iter().map(|one| ((one.topic.as_str(), one.partition), &one.to)).collect();
        let mut pending = Pending::default();
        for open in in_progress(survey) {
            if !open.to.iter().any(|broker| goal == Goal::Evacuate(*broker)) {
                pending.kept.push(open);
                continue;
            }
            let to = planned.get(&(open.topic.as_str(), open.partition)).map(|to| (*to).clone());
            let Some(to) = to else { continue };
            // If a target adds no replica, Apache's controllers keep waiting for the former ones.
            let adds_none = to.iter().all(|id| open.from.contains(id) || open.to.contains(id));
            let cancels = adds_none && open.is_cancellable(&survey.topics);
            if cancels {
                pending.cancelled.push(open.clone());
            }
            if !cancels || to != open.from {
                pending.retargeted.push(Move { to, ..open });
            }
        }
        pending
    }

    /// Refuses a plan that gives a broker more bytes than it has free.
    pub(in crate::cluster) fn check_space(&self, survey: &Survey) -> Result<(), Failure> {
        let mut growth: BTreeMap<i32, i128> = BTreeMap::new();
        for one in &self.moves {
            one.to.iter().for_each(|id| *growth.entry(*id).or_default() += i128::from(one.bytes));
            one.from.iter().for_each(|id| *growth.entry(*id).or_default() -= i128::from(one.bytes));
        }
        for (id, _, report) in survey.reports() {
            let needed = growth.get(&id).and_then(|bytes| u64::try_from(*bytes).ok()).unwrap_or(0);
            if let Some(free) = report.disks.free_bytes.filter(|free| *free < needed) {
                let (needed, free) = (size(needed), size(free));
                return Err(Failure::Declined(format!(
                    "broker {id} would get {needed} and has {free} free: give it more space, or \
                     add a broker"
                )));
            }
        }
        Ok(())
    }

    pub(super) fn warnings(&self, survey: &Survey, goal: Goal<'_>) -> Vec<String> {
        let mut warnings = Vec::new();
        let skipped = unavailable(survey, goal);
        if !skipped.is_empty() && (goal == Goal::Balance || !self.moves.is_empty()) {
            warnings.push(format!("{}; such a broker gets no replicas", skipped.join(", ")));
        }
        if goal == Goal::Balance && !self.is_measured && survey.available().len() > 1 {
            let why = "not every broker reports its load, so the plan goes by bytes and counts";
            warnings.push(why.to_owned());
        }
        if !self.leaderless.is_empty() {
            let partitions = some_partitions(&self.leaderless);
            warnings.push(format!("{partitions} cannot move without a leader"));
        }
        // The minimum is capped by the number of replicas, and new replicas count at once.
        let stops_writes = |one: &&Move| {
            let in_sync = one.find(&survey.topics).map_or(0, |found| found.in_sync.len());
            let min_isr = |replicas: usize| survey.min_isr(&one.topic, replicas);
            (min_isr(one.from.len())..min_isr(one.from.len() + one.adding().count()))
                .contains(&in_sync)
        };
        let stopped: Vec<String> = self.moves.iter().filter(stops_writes).map(Move::name).collect();
        if !stopped.is_empty() {
            warnings.push(format!(
                "{} will refuse acks=all while new replicas catch up, since min.insync.replicas \
                 is above the present replication factor",
                some_partitions(&stopped)
            ));
        }
        warnings
    }
}

/// Controllers refuse a target with a cordoned broker, even if that has the replica already.
fn check_cordoned(survey: &Survey, moves: &[Move]) -> Result<(), Failure> {
    for id in survey.cordoned() {
        let names: Vec<String> =
            moves.iter().filter(|one| one.to.contains(&id)).map(Move::name).collect();
        if !names.is_empty() {
            return Err(Failure::Declined(format!(
                "{} cannot be reassigned while broker {id} keeps a replica and has cordoned all \
                 its directories: take one out of its cordoned.log.dirs, or decommission it first",
                some_partitions(&names)
            )));
        }
    }
    Ok(())
}

fn count(shares: &mut BTreeMap<i32, Share>, replicas: &[i32], figures: &balance::Partition) {
    for (position, id) in replicas.iter().enumerate() {
        let share = shares.entry(*id).or_default();
        share.replicas += 1;
        share.preferred_leaders += u64::from(position == 0);
        share.bytes = share.bytes.saturating_add(figures.bytes);
        let further = if position == 0 { figures.leader_load } else { 0 };
        share.load = share.load.saturating_add(figures.load).saturating_add(further);
    }
}

/// Why each broker, other than one that is being emptied, takes no replicas.
fn unavailable(survey: &Survey, goal: Goal<'_>) -> Vec<String> {
    let (available, drained) = (survey.available(), survey.drained());
    let others = survey.brokers.iter().filter(|(id, _)| goal != Goal::Evacuate(**id));
    let reasons = others.filter(|(id, _)| !available.contains(id)).map(|(id, broker)| {
        let state = match &broker.report {
            _ if broker.is_fenced => "is fenced",
            _ if drained.contains(id) => "is drained",
            _ if survey.sidelined() == Some(*id) => "is sidelined as slow",
            Ok(_) => "has cordoned its directories",
            Err(_) => "does not respond",
        };
        format!("broker {id} {state}")
    });
    reasons.collect()
}

fn too_few(survey: &Survey, goal: Goal<'_>, topic: &Topic, factor: usize) -> Failure {
    let mut available = survey.available();
    available.retain(|id| goal != Goal::Evacuate(*id));
    let (name, count, available) =
        (&topic.name, counted(available.len(), "broker"), ids(available));
    let skipped: String = unavailable(survey, goal).iter().map(|why| format!("; {why}")).collect();
    Failure::Declined(match goal {
        Goal::Evacuate(id) => format!(
            "topic `{name}` has replication factor {factor}, and without node {id} only {count} \
             ({available}) can take replicas{skipped}: add a broker, or lower the factor with \
             `{}`",
            shell::command("topic alter", name, "--replication-factor N")
        ),
        _ => format!(
            "topic `{name}` cannot have replication factor {factor}: only {count} ({available}) \
             can take replicas{skipped}"
        ),
    })
}

/// The reassignments in progress, with their sizes.
pub(in crate::cluster) fn in_progress(survey: &Survey) -> Vec<Move> {
    let sized = |one: &Move| {
        let bytes = one.find(&survey.topics).map_or(0, |found| survey.bytes(&one.topic, found));
        Move { bytes, ..one.clone() }
    };
    survey.reassignments.iter().flat_map(|open| &open.0).map(sized).collect()
}

/// The partitions whose preferred replica could lead and does not, apart from these moves.
pub(in crate::cluster) fn elections(survey: &Survey, goal: Goal<'_>, moves: &[Move]) -> Vec<Move> {
    let available = survey.available();
    let moving: BTreeSet<_> = moves.iter().map(|one| (one.topic.as_str(), one.partition)).collect();
    let elections = survey.partitions().filter(|(topic, partition)| {
        let is_due = |id: &i32| {
            partition.leader != Some(*id)
                && partition.in_sync.contains(id)
                && available.contains(id)
        };
        !matches!(goal, Goal::Factor(name, _) if name != topic.name)
            && partition.replicas.first().is_some_and(is_due)
            && !moving.contains(&(topic.name.as_str(), partition.index))
    });
    let election = |(topic, partition): (&Topic, &Partition)| Move {
        topic: topic.name.clone(),
        partition: partition.index,
        to: partition.replicas.clone(),
        ..Move::default()
    };
    elections.map(election).collect()
}

#[cfg(test)]
mod tests {
    use corelog_wire::messages::autopilot::AutopilotState;

    use super::*;
    use crate::cluster::reassignments::Open;

    fn with_fourth_broker() -> Survey {
        let mut survey = Survey::healthy();
        survey.add_broker(4, "broker");
        survey
    }

    #[test]
    fn a_refusal_names_the_topic_and_the_missing_broker() {
        type Fault = fn(&mut Survey);
        let faults: [(Fault, &str); 5] = [
            (
                |survey| {
                    let state = AutopilotState { sidelined_broker: 4, ..Default::default() };
                    survey.report_mut(1).disks.autopilot = Some(state);
                },
                "is sidelined",
            ),
            (|survey| survey.broker_mut(4).is_fenced = true, "is fenced"),
            (|survey| survey.set_defaults(&[("drained.nodes", "4")]), "is drained"),
            (|survey| survey.broker_mut(4).report = Err(String::new()), "does not respond"),
            (|survey| survey.report_mut(4).disks.is_cordoned = true, "has cordoned"),
        ];
        for (fault, state) in faults {
            let mut survey = with_fourth_broker();
            fault(&mut survey);
            let text = Plan::new(&survey, Goal::Evacuate(1)).expect_err(state).to_string();
            assert!(text.starts_with("topic `t` has replication factor 3"), "{text}");
            assert!(text.contains(&format!("(2,3) can take replicas; broker 4 {state}")), "{text}");
        }
    }

    #[test]
    fn a_reassignment_in_progress_counts_as_done() {
        let mut survey = with_fourth_broker();
        survey.partition_mut().replicas = vec![4, 2, 3, 1];
        let (from, to) = (vec![2, 3, 1], vec![4, 2, 3]);
        let open = Move { topic: "t".to_owned(), partition: 0, from, to, bytes: 0 };
        survey.reassignments = Some(Open(vec![open]));
        let plan = Plan::new(&survey, Goal::Evacuate(1)).expect("a plan");
        assert_eq!(plan.moves.iter().map(Move::name).collect::<Vec<_>>(), ["t-1", "t-2"]);
        assert_eq!((plan.before[&1].replicas, plan.after[&1].replicas), (3, 0));
    }

    #[test]
    fn a_broker_that_is_not_listed_is_emptied() {
        let mut survey = Survey::healthy();
        assert!(!survey.has_node(4));
        survey.add_topic("late", &[&[4, 1]]);
        survey.partition_mut().leader = Some(1);
        assert!(survey.has_node(4));
        let plan = Plan::new(&survey, Goal::Evacuate(4)).expect("a plan");
        assert_eq!(plan.moves.iter().map(Move::name).collect::<Vec<_>>(), ["late-0"]);
        let to = &plan.moves[0].to;
        assert!(to.len() == 2 && to.contains(&1) && !to.contains(&4), "{to:?}");
    }

    #[test]
    fn a_partition_without_a_leader_is_named() {
        let mut survey = with_fourth_broker();
        survey.partition_mut().leader = None;
        let plan = Plan::new(&survey, Goal::Evacuate(1)).expect("a plan");
        assert_eq!((plan.moves.len(), plan.leaderless), (2, vec!["t-0".to_owned()]));
    }

    #[test]
    fn a_balance_goes_by_the_reported_loads_and_disks() {
        let plan = |survey: &Survey| Plan::new(survey, Goal::Balance).expect("a plan");
        assert_eq!(plan(&Survey::with_loads([100; 3], 0)).moves, []);
        assert_eq!(plan(&Survey::with_loads([100, 100, 400], 0)).after[&3].replicas, 4);
        let mut survey = Survey::with_loads([100; 3], 50_000_000);
        let loads = |shares: &BTreeMap<i32, Share>| shares.values().map(|it| it.load).max();
        let hot = plan(&survey);
        assert_eq!([loads(&hot.before), loads(&hot.after)], [Some(200_000_000), Some(100_000_000)]);
        assert!(hot.warnings(&survey, Goal::Balance).is_empty());
        let old = survey.report_mut(3).disks.autopilot.as_mut().expect("a report");
        old.report_age_ms = 3_600_000;
        let blind = plan(&survey);
        assert_eq!((blind.moves.len(), blind.warnings(&survey, Goal::Balance).len()), (0, 1));
    }

    #[test]
    fn a_plan_must_fit_the_disks() {
        for (free, fits) in [(999, false), (1000, true)] {
            let mut survey = with_fourth_broker();
            survey.report_mut(1).disks.sizes = [("t".to_owned(), [(0, 1000)].into())].into();
            survey.report_mut(4).disks.free_bytes = Some(free);
            let plan = Plan::new(&survey, Goal::Evacuate(1)).expect("a plan");
            assert_eq!(plan.check_space(&survey).is_ok(), fits);
        }
    }

    #[test]
    fn a_copy_that_stops_writes_gets_a_warning() {
        for (replicas, expected) in [(&[1][..], 1), (&[1, 2], 0)] {
            let (mut survey, goal) = (Survey::healthy(), Goal::Factor("u", 3));
            survey.add_topic("u", &[replicas]);
            let warnings = Plan::new(&survey, goal).expect("a plan").warnings(&survey, goal);
            assert_eq!(warnings.len(), expected, "{warnings:?}");
        }
    }

    #[test]
    fn a_reassignment_onto_an_emptied_broker_keeps_its_factor_and_its_isr() {
        // The reassignment, the ISR, the new target, and whether it is cancelled first.
        for (from, to, in_sync, target, cancels) in [
            (vec![1], vec![1, 2, 3], vec![2], Some(vec![1, 2, 4]), false),
            (vec![1, 2, 4], vec![1, 2, 3], vec![1], None, true),
            (vec![1, 2, 4], vec![1, 2, 3], vec![3], Some(vec![1, 2, 4]), false),
            (vec![1, 2, 4], vec![1, 2, 3], vec![], None, false),
            // It stays on that broker, and may be waiting for it.
            (vec![1, 2, 3], vec![1, 3, 4], vec![1, 4], Some(vec![1, 4, 2]), true),
        ] {
            let (mut survey, goal) = (with_fourth_broker(), Goal::Evacuate(3));
            survey.topics[0].partitions.truncate(1);
            let partition = survey.partition_mut();
            (partition.leader, partition.in_sync) = (in_sync.first().copied(), in_sync);
            let open = Move { topic: "t".to_owned(), from, to, ..Move::default() };
            survey.reassignments = Some(Open(vec![open]));
            let mut pending = Plan::new(&survey, goal).expect("a plan").pending(&survey, goal);
            assert_eq!(pending.retargeted.pop().map(|one| one.to), target);
            assert_eq!((pending.cancelled.len(), pending.kept.len()), (usize::from(cancels), 0));
        }
    }

    #[test]
    fn others_reassignments_delay_only_their_own_partitions() {
        let (mut survey, goal) = (with_fourth_broker(), Goal::Factor("u", 2));
        survey.add_topic("u", &[&[1], &[1]]);
        let open =
            |topic: &str, from, to| Move { topic: topic.into(), from, to, ..Move::default() };
        let (other, own) = (open("t", vec![1, 2, 3], vec![1, 2, 4]), open("u", vec![1], vec![4]));
        survey.reassignments = Some(Open(vec![other, own]));
        let mut plan = Plan::new(&survey, goal).expect("a plan");
        let mut kept = plan.pending(&survey, goal).kept;
        plan.retain_concerned(&mut kept, goal);
        let names = |moves: &[Move]| Vec::from_iter(moves.iter().map(Move::name));
        assert_eq!([names(&kept), names(&plan.take_ready(&survey))], [["u-0"], ["u-1"]]);
    }

    #[test]
    fn no_target_names_a_cordoned_broker() {
        let mut survey = with_fourth_broker();
        survey.add_topic("u", &[&[1, 2][..]; 8]);
        survey.report_mut(2).disks.is_cordoned = true;
        assert!(Plan::new(&survey, Goal::Balance).expect("a plan").moves.is_empty());
        assert_eq!(Plan::new(&survey, Goal::Evacuate(2)).expect("a plan").moves.len(), 11);
        for goal in [Goal::Evacuate(1), Goal::Factor("u", 3)] {
            let text = Plan::new(&survey, goal).expect_err("refused").to_string();
            assert!(text.contains("while broker 2 keeps a replica"), "{text}");
        }
    }
}
