//! The urgent moves: off brokers that stay absent, and off disks that fill up. They are planned
//! anew in each round, and neither rests nor the other brokers' restarts hold them up.

use std::collections::BTreeMap;

use super::flights::is_moving;
use super::launch::{Launcher, Wish, substituted};
use super::round::Round;
use super::survey::Survey;
use super::watch::{Seen, Watch};
use super::words::{self, without};
use crate::autopilot::history::{Line, Stance};
use crate::autopilot::space::LIMIT;
use crate::balance::stage::{self, Stage};
use crate::finding::Finding;
use crate::metadata::image::{PartitionState, Reason};
use crate::metadata::record::BrokerId;

/// The brokers that need help.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Needs {
    gone: Vec<BrokerId>,
    filling: Vec<BrokerId>,
    /// The brokers that could give it, and whether the autopilot acts.
    means: Option<(Vec<BrokerId>, bool)>,
}

impl Needs {
    pub(super) fn of(round: Round<'_>, watch: &Watch) -> Needs {
        let has_replicas = |id| round.image.replica_load(id).replicas > 0;
        let gone = watch.those(|id, seen| seen.is_gone && has_replicas(id));
        let filling = watch.those(|_, seen| seen.is_filling && !seen.is_avoided);
        let means = (!gone.is_empty() || !filling.is_empty())
            .then(|| (watch.those(|_, seen| seen.is_candidate()), round.acts()));
        Needs { gone, filling, means }
    }
}

/// The result of the last plan.
#[derive(Debug, Default)]
pub(super) struct Healer {
    needs: Needs,
    /// Whether it had moves. If not, it stands until the needs change or a survey is made.
    is_busy: bool,
    lines: Vec<Line>,
    findings: Vec<Finding>,
}

impl Healer {
    pub(super) fn wants_survey(&self, needs: &Needs) -> bool {
        needs.means.is_some() && (self.is_busy || *needs != self.needs)
    }

    pub(super) fn run(&mut self, needs: Needs, cx: &mut Launcher<'_>, survey: Option<&mut Survey>) {
        if survey.is_some() || needs != self.needs {
            *self = Healer { needs, ..Healer::default() };
        }
        if let Some(survey) = survey {
            if !self.needs.gone.is_empty() {
                self.repair(cx, survey);
            }
            if !self.needs.filling.is_empty() {
                self.relieve(cx, survey);
            }
        }
        cx.out.lines.extend_from_slice(&self.lines);
        cx.out.findings.extend_from_slice(&self.findings);
    }

    fn repair(&mut self, cx: &mut Launcher<'_>, survey: &mut Survey) {
        let (round, gone) = (cx.round, self.needs.gone.clone());
        let (mut open, mut offline) = (BTreeMap::new(), Vec::new());
        for (position, (partition, id)) in survey.partitions.iter_mut().zip(&survey.ids).enumerate()
        {
            partition.is_pinned = true;
            let is_hit = partition.replicas.iter().any(|id| gone.contains(id));
            let Some(state) = is_hit.then(|| round.image.partition(*id)).flatten() else {
                continue;
            };
            // A move of ours gets other targets once it waits only for brokers that are gone.
            let is_stuck = || {
                cx.flights.all.get(id).is_some_and(|flight| flight.is_ours())
                    && state.adding.iter().all(|id| state.isr.contains(id) || gone.contains(id))
                    && cx.out.moves.iter().all(|one| one.partition != *id)
            };
            if state.leader == BrokerId::NONE {
                offline.push(position);
            } else if !is_moving(&state) || is_stuck() {
                partition.is_pinned = false;
                open.insert(position, state);
            }
        }
        let (brokers, dark) = (cx.brokers(survey, Reason::Repair, Seen::is_candidate), dark(cx));
        let stage = Stage::Replace { gone: &gone, dark: &dark };
        let mut moves = stage::plan(&brokers, &survey.partitions, stage).moves;
        moves.retain(|one| one.replicas.iter().all(|id| round.image.broker(*id).is_some()));
        moves.sort_by_key(|one| open[&one.partition].isr.len());
        let mut wishes = Vec::new();
        for one in moves {
            let state = open.remove(&one.partition).expect("it was not pinned");
            let before = without(state.replicas, state.removing);
            let lost = without(&before, &one.replicas);
            let after = [without(&before, &lost), without(&one.replicas, &before)].concat();
            let why = words::justified(absence(cx, &lost, &state), one.gathers);
            let id = survey.ids[one.partition];
            wishes.push(Wish { id, before, after, reason: Reason::Repair, why });
        }
        self.launch(cx, survey, wishes);
        let (in_dark, stuck) = open.keys().partition::<Vec<usize>, _>(|position| {
            let replicas = &survey.partitions[**position].replicas;
            replicas.iter().all(|id| !gone.contains(id) || dark.contains(id))
        });
        self.refuse(round, survey, [&offline, &in_dark, &stuck]);
    }

    /// Explains the partitions without a leader, those in an absent rack, and those without a
    /// target.
    fn refuse(&mut self, round: Round<'_>, survey: &Survey, groups: [&[usize]; 3]) {
        let no_target = format!(
            "each other broker has a replica already, is absent, drained or cordoned, does not \
             report, or would pass {LIMIT}% of a disk or its replica.memory.bytes"
        );
        let reasons = [
            ("there is no leader to copy from", None),
            (
                "a whole rack is absent, and the other racks have their share or no room",
                Some("bring a broker of that rack back, or decommission the absent ones"),
            ),
            (&no_target[..], Some("bring the broker back, or add a broker or a disk")),
        ];
        for (positions, (why, remedy)) in groups.into_iter().zip(reasons) {
            let Some(first) = positions.first().map(|position| survey.ids[*position]) else {
                continue;
            };
            let what = format!(
                "{} of {}, such as {}",
                words::counted(positions.len(), "partition"),
                words::brokers(&self.needs.gone),
                round.name(first)
            );
            let text = format!("Does not repair {what}: {why}.");
            self.lines.push(round.line(Stance::Declines, Reason::Repair.name(), text));
            let problem = format!("the autopilot cannot repair {what}: {why}");
            self.findings.extend(remedy.map(|it| Finding::note("rebuild_blocked", problem, it)));
        }
    }

    fn relieve(&mut self, cx: &mut Launcher<'_>, survey: &mut Survey) {
        let round = cx.round;
        let mut excess = BTreeMap::new();
        for id in &self.needs.filling {
            let seen = &cx.watch.brokers[id];
            let leaves = |state: PartitionState<'_>| state.removing.contains(id);
            let leaving = cx.flights.all.keys();
            let leaving = leaving.filter(|it| round.image.partition(**it).is_some_and(leaves));
            let leaving = leaving.map(|it| cx.day.bytes(*it)).fold(0, u64::saturating_add);
            let bytes = seen.excess().saturating_sub(leaving);
            self.is_busy |= round.acts() && (leaving > 0 || !seen.is_current);
            if seen.is_trusted() && seen.is_current && bytes > 0 {
                excess.insert(*id, bytes);
            }
        }
        if excess.is_empty() {
            return;
        }
        survey.open(|traits| traits.may_relieve, &[]);
        let brokers = cx.brokers(survey, Reason::Disk, Seen::is_candidate);
        let mut wishes = Vec::new();
        for one in stage::plan(&brokers, &survey.partitions, Stage::Relieve(&excess)).moves {
            let id = survey.ids[one.partition];
            let Some(state) = round.image.partition(id) else { continue };
            let from = without(state.replicas, &one.replicas)[0];
            let percent = cx.watch.brokers[&from].pool.percent();
            let why = format!("the disks of broker {} are {percent}% full", from.0);
            let why = words::justified(why, one.gathers);
            let (before, after) =
                (state.replicas.into(), substituted(state.replicas, &one.replicas));
            wishes.push(Wish { id, before, after, reason: Reason::Disk, why });
        }
        let is_relieved = |id| wishes.iter().any(|it| without(&it.before, &it.after) == [id]);
        let stuck = Vec::from_iter(excess.keys().copied().filter(|id| !is_relieved(*id)));
        if let Some(percent) = stuck.iter().map(|id| cx.watch.brokers[id].pool.percent()).max() {
            let problem = format!(
                "the disks of {} are up to {percent}% full, and no replica that may move fits on \
                 another disk below {LIMIT}%",
                words::brokers(&stuck)
            );
            let text = format!("Relieves no disk: {problem}.");
            self.lines.push(round.line(Stance::Declines, Reason::Disk.name(), text));
            let remedy = "add a broker or a disk, or lower the retention of large topics";
            self.findings.push(Finding::note("no_room", problem, remedy));
        }
        self.launch(cx, survey, wishes);
    }

    fn launch(&mut self, cx: &mut Launcher<'_>, survey: &mut Survey, mut wishes: Vec<Wish>) {
        if !cx.round.acts() {
            return self.lines.extend(cx.advice(&wishes));
        }
        self.is_busy |= !wishes.is_empty();
        wishes.retain(|wish| {
            let begun = cx.begin(wish).ok().and_then(|()| survey.positions.get(wish.id));
            begun.map(|position| survey.place(position, wish.after.clone())).is_none()
        });
        self.lines.extend(cx.backlog(&wishes));
    }
}

/// The absent brokers in whose rack all are absent.
fn dark(cx: &Launcher<'_>) -> Vec<BrokerId> {
    let image = cx.round.image;
    let is_lit = |rack| image.brokers().any(|one| one.rack == rack && one.is_active());
    let is_dark = |id| image.broker(id).is_some_and(|one| !is_lit(one.rack.clone()));
    cx.watch.those(|id, seen| seen.is_gone && is_dark(id))
}

fn absence(cx: &Launcher<'_>, lost: &[BrokerId], state: &PartitionState<'_>) -> String {
    let times = lost.iter().filter_map(|id| Some(cx.watch.brokers.get(id)?.absent_ms(cx.round)));
    format!(
        "{} {} been absent for {}, which leaves {} in sync",
        words::brokers(lost),
        if lost.len() == 1 { "has" } else { "have" },
        words::duration(times.min().unwrap_or(0)),
        words::counted(state.isr.len(), "replica"),
    )
}
