//! The rounds of the autopilot, and the throttle that a dead command has left.

use super::*;
use crate::autopilot::history::{Line, Stance};
use crate::autopilot::round::{Decision, Move};
use crate::finding::Finding;
use crate::metadata::image::Reason;
use crate::quorum::io::{Planned, Round};
use crate::quorum::notice::ControllerNotice;
use crate::quorum::request::Reassignments;
use crate::settings::throttle::{
    BEGIN, END, TEMPORARY_THROTTLE, THROTTLED_RATES, THROTTLED_REPLICAS,
};

const ALL: [i32; 4] = [1, 2, 3, 4];

impl Rig {
    /// Four brokers, of which the last is empty, and rounds of a second.
    fn with_rounds() -> Rig {
        let mut rig = Rig::cluster(settings());
        rig.join(registration(4, 1));
        rig.configure("autopilot.interval.ms", "1000");
        rig
    }

    fn take_round(&mut self) -> Option<Round> {
        let at = self.effects.iter().position(|effect| matches!(effect, Effect::Plan(_)))?;
        let Effect::Plan(round) = self.effects.remove(at) else { unreachable!() };
        Some(*round)
    }

    fn next_round(&mut self) -> Round {
        self.run(1_500, &ALL);
        self.take_round().expect("a round has begun")
    }

    fn decided(&mut self, Round { number, planner, .. }: Round, decision: Decision) {
        self.step(Event::Planned(Box::new(Planned { number, planner, decision })));
    }

    pub(super) fn lines(&mut self) -> Vec<(Stance, String)> {
        self.take(|effect| match effect {
            Effect::Notice(ControllerNotice::Autopilot(it)) => Some((it.stance, it.text.clone())),
            _ => None,
        })
    }

    pub(super) fn findings(&mut self) -> Vec<Finding> {
        let Ok(Response::DescribeQuorum(quorum)) = self.call(Request::DescribeQuorum) else {
            panic!("the quorum is not described")
        };
        quorum.findings.kinds().flat_map(|(examples, _)| examples.to_vec()).collect()
    }

    fn replicas(&self) -> Vec<i32> {
        self.image().partition(PARTITION).unwrap().replicas.iter().map(|id| id.0).collect()
    }

    fn reassign_to(&mut self, to: Option<[i32; 3]>) {
        let targets = vec![(PARTITION, to.map(|ids| ids.map(BrokerId).into()))];
        let request = Reassignments { targets, may_change_factor: true, rate: None };
        self.call(Request::Reassign(request)).unwrap();
    }
}

fn line(stance: Stance, text: &str) -> Line {
    Line { at: Timestamp(1), stance, kind: "load", text: text.to_owned() }
}

fn one_move(round: &Round) -> Decision {
    let one = Move {
        partition: PARTITION,
        partition_epoch: round.situation.image.partition(PARTITION).unwrap().epochs.partition,
        replicas: Some([1, 2, 4].map(BrokerId).into()),
        reason: Reason::Load,
        line: line(Stance::Did, "moved"),
    };
    Decision { moves: vec![one], ..Decision::default() }
}

#[test]
fn a_move_is_committed_and_then_told_unless_its_round_is_outdated() {
    let rows: [(&str, Action, bool); 5] = [
        ("nothing happens", |_| {}, true),
        ("a failover", Rig::fail_over, false),
        ("a pause", |rig| rig.configure("autopilot", "advise"), false),
        ("the ISR shrinks", |rig| _ = rig.beat(2, |it| it.wants_fence = true), false),
        ("the target is fenced", |rig| _ = rig.beat(4, |it| it.wants_fence = true), false),
    ];
    for (name, meanwhile, moves) in rows {
        let mut rig = Rig::with_rounds();
        let round = rig.next_round();
        meanwhile(&mut rig);
        let decision = one_move(&round);
        rig.decided(round, decision);
        assert_eq!(rig.lines(), [], "{name}");
        rig.commit();
        assert_eq!(rig.replicas().contains(&4), moves, "{name}");
        assert_eq!(rig.image().last_move(PARTITION).is_some(), moves, "{name}");
        assert_eq!(rig.lines().len(), usize::from(moves), "{name}");
        rig.next_round();
    }
}

#[test]
fn one_round_runs_at_a_time_and_a_lasting_line_is_logged_once() {
    let mut rig = Rig::with_rounds();
    let rows: [(&[&str], usize); 5] =
        [(&["1 s"], 1), (&["20 s"], 0), (&["3 s", "4 s"], 1), (&[], 0), (&["5 s"], 1)];
    for (texts, logged) in rows {
        let round = rig.next_round();
        rig.run(3_000, &ALL);
        assert!(rig.take_round().is_none());
        let lines = texts.iter().map(|text| line(Stance::Declines, text)).collect();
        let findings = Vec::from_iter(texts.iter().map(|text| Finding::note("a", *text, "")));
        rig.decided(round, Decision { moves: Vec::new(), lines, findings: findings.clone() });
        assert_eq!((rig.lines().len(), rig.findings()), (logged, findings), "{texts:?}");
    }
}

#[test]
fn a_marked_throttle_is_removed_once_nothing_moves() {
    let ([leader, follower], [list, _]) = (THROTTLED_RATES, THROTTLED_REPLICAS);
    let mut rig = Rig::with_rounds();
    for (name, value) in [(leader, "5"), (follower, "9"), (TEMPORARY_THROTTLE, "5")] {
        rig.configure(name, value);
    }
    let to = Arc::new([(list.to_owned(), format!("7:1,{BEGIN},0:1,{END}"))].into());
    let alteration = Alteration { of: Configured::Topic("t1".into()), from: Arc::default(), to };
    let alterations = vec![alteration];
    rig.admin(Command::AlterConfigs(AlterConfigs {
        alterations,
        mode: Mode::Apply,
        max_groups: 0,
    }));
    let left = |rig: &Rig| {
        let configs = rig.image().broker_configs(None);
        let is_set = [leader, follower, TEMPORARY_THROTTLE].map(|name| configs.contains_key(name));
        (is_set, rig.image().topic("t1").unwrap().configs[list] == "7:1")
    };
    rig.run(9_000, &ALL);
    rig.reassign_to(Some([1, 2, 4]));
    rig.run(25_000, &ALL);
    assert_eq!(left(&rig), ([true; 3], false));
    rig.reassign_to(None);
    rig.fail_over();
    rig.run(11_000, &ALL);
    assert_eq!(left(&rig), ([true; 3], false));
    rig.run(10_000, &ALL);
    assert_eq!(left(&rig), ([false, true, false], true));
}
