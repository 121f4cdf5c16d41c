//! Spare controllers in the place of absent voters.

use super::*;
use crate::autopilot::history::Stance;
use crate::autopilot::voters::Replacement;
use crate::quorum::io::Roll;
use crate::quorum::request::VoterChange;

impl Rig {
    /// It has led for long enough to replace a voter.
    fn impatient() -> Rig {
        let mut rig = Rig::active(settings());
        rig.configure("autopilot.replace.after.ms", "60000");
        rig.wait(60_000);
        rig
    }

    /// Gives it two rolls in which voter 3 has been silent for so long. Returns its changes.
    fn roll(&mut self, silent_ms: Option<u64>, spares: &[i32]) -> Vec<VoterChange> {
        for _ in 0..2 {
            let silent = Vec::from_iter(silent_ms.map(|ms| (voter(3).id, ms)));
            self.step(Event::Roll(Roll { silent, spares: voter_set(spares).to_vec() }));
            self.commit();
        }
        self.take(|effect| match effect {
            Effect::ChangeVoters(change, _) => Some(change.clone()),
            _ => None,
        })
    }

    fn changed(&mut self, voters: &[i32]) {
        self.step(Event::Voters(voter_set(voters)));
        self.step(Event::VotersChanged(Ok(())));
        self.commit();
    }
}

const EVER: Option<u64> = Some(u64::MAX);

#[test]
fn only_a_voter_that_this_leader_has_missed_for_long_gets_a_spare() {
    type Row = (&'static str, Action, u64, &'static [i32], Option<i32>, &'static str);
    let rows: [Row; 7] = [
        ("it is due", |_| {}, 60_000, &[5, 4], Some(4), ""),
        ("it is not", |_| {}, 59_999, &[4], None, ""),
        ("a new leader", Rig::fail_over, u64::MAX, &[4], None, ""),
        ("it is drained", |rig| rig.configure("drained.nodes", "3"), 60_000, &[4], None, ""),
        (
            "a drained spare",
            |rig| rig.configure("drained.nodes", "4"),
            60_000,
            &[4, 5],
            Some(5),
            "",
        ),
        ("no spare", |_| {}, 60_000, &[2], None, "runs; no further voter may fail"),
        ("a pause", |rig| rig.configure("autopilot", "advise"), 60_000, &[4], None, "should take"),
    ];
    for (name, first, silent_ms, spares, added, words) in rows {
        let mut rig = Rig::impatient();
        first(&mut rig);
        let expected = Vec::from_iter(added.map(voter).map(VoterChange::Add));
        assert_eq!(rig.roll(Some(silent_ms), spares), expected, "{name}");
        let problems = String::from_iter(rig.findings().into_iter().map(|one| one.problem));
        assert!(problems.contains(words) && problems.is_empty() == words.is_empty(), "{name}");
        assert_eq!(rig.status().tolerated_failures, Some(0), "{name}");
    }
}

#[test]
fn a_replacement_adds_before_it_removes_wherever_a_failover_falls() {
    for failover_at in 0..4 {
        let mut rig = Rig::impatient();
        let at = |rig: &mut Rig, step| (step == failover_at).then(|| rig.fail_over());
        assert_eq!(rig.roll(EVER, &[4]), [VoterChange::Add(voter(4))]);
        if at(&mut rig, 1).is_some() {
            rig.step(Event::VotersChanged(Err(PeerError::NotController.into())));
            assert_eq!(rig.roll(EVER, &[4]), [VoterChange::Add(voter(4))]);
        }
        rig.changed(&[1, 2, 3, 4]);
        at(&mut rig, 2);
        assert_eq!(rig.roll(EVER, &[5]), [VoterChange::Remove(voter(3).id)], "{failover_at}");
        rig.changed(&[1, 2, 4]);
        at(&mut rig, 3);
        assert_eq!(rig.roll(EVER, &[5]), []);
        assert_eq!((Replacement::of(rig.image()), rig.findings()), (None, Vec::new()));
        assert_eq!(rig.status().tolerated_failures, Some(1));
        let done = rig.lines().into_iter().filter(|(stance, _)| *stance == Stance::Did);
        assert_eq!(done.count(), 2, "{failover_at}");
    }
}

#[test]
fn a_failed_spare_gives_way_to_the_next_and_a_voter_that_returns_stays() {
    let mut rig = Rig::impatient();
    assert_eq!(rig.roll(EVER, &[4, 5]), [VoterChange::Add(voter(4))]);
    rig.wait(10_000);
    rig.step(Event::VotersChanged(Err(PeerError::InconsistentClusterId.into())));
    rig.wait(19_999);
    assert_eq!(rig.roll(EVER, &[4, 5]), []);
    rig.wait(1);
    assert_eq!(rig.roll(EVER, &[4, 5]), [VoterChange::Add(voter(5))]);
    assert!(rig.findings()[0].problem.contains("InconsistentClusterId"));
    rig.changed(&[1, 2, 3, 5]);
    assert_eq!(rig.roll(None, &[4]), []);
    assert_eq!((Replacement::of(rig.image()), rig.findings()), (None, Vec::new()));
}
