//! The judge against a noisy model of a cluster.

use std::ops::Range;

use bytes::BufMut;
use proptest::prelude::*;

use super::{Effort, Judge, Recent, Timings, WATCHED};
use crate::autopilot::history::Stance;
use crate::autopilot::settings::MODE;
use crate::id::{Instant, Now, Timestamp};
use crate::metadata::record::{BrokerId, ConfigRecord, ConfigResource};
use crate::metadata::{Image, Record};

const TICK_MS: u64 = 500;

/// The true state of a broker. Times are means in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
struct Machine {
    /// Of each response that it sends or receives.
    delay: u64,
    write: u64,
    /// In MiB/s.
    traffic: u64,
    is_catching_up: bool,
    /// Round trips between racks take so long at least.
    distance: u64,
    is_silent: bool,
    /// It says that this broker is slow, and that its other peers are fast.
    slanders: Option<usize>,
}

struct Model {
    random: u64,
    ms: u64,
    image: Image,
    judge: Judge,
    machines: Vec<Machine>,
    /// Of each broker: the shortest and the recent round trips to each of its peers.
    trips: Vec<[(u64, Recent); WATCHED]>,
    writes: Vec<Recent>,
    log: Vec<String>,
}

impl Model {
    /// A cluster that has been calm for a while.
    fn new(brokers: usize, seed: u64) -> Model {
        let mut model = Model {
            random: seed | 1,
            ms: 0,
            image: Image::default(),
            judge: Judge::new(5_000),
            machines: vec![Machine { write: 2, traffic: 20, ..Machine::default() }; brokers],
            trips: vec![[(u64::MAX, Recent::default()); WATCHED]; brokers],
            writes: vec![Recent::default(); brokers],
            log: Vec::new(),
        };
        (0..brokers).for_each(|at| model.register(at, 1, false));
        model.set_mode("on");
        model
    }

    fn register(&mut self, at: usize, epoch: i64, is_fenced: bool) {
        let mut out = vec![1, 0, 4];
        out.put_i32(at as i32);
        out.put_bytes(0, 17);
        out.put_i64(epoch);
        out.put_slice(&[1, 1, 0, is_fenced.into(), 0, 0]);
        self.image.replay(&Record::decode(&out).unwrap()).unwrap();
    }

    fn set_mode(&mut self, mode: &str) {
        let (resource, resource_name) = (ConfigResource::Broker, String::new());
        let (name, value) = (MODE.to_owned(), Some(mode.to_owned()));
        let record = Record::Config(ConfigRecord { resource, resource_name, name, value });
        self.image.replay(&record).unwrap();
    }

    fn draw(&mut self, range: Range<u64>) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        range.start + (self.random >> 8) % (range.end - range.start)
    }

    /// Microseconds around a mean, and now and then a second or two more.
    fn noisy(&mut self, ms: u64) -> u64 {
        let outlier = if self.draw(0..25) == 0 { self.draw(0..2_000_000) } else { 0 };
        100 + ms * self.draw(400..1_600) + outlier
    }

    fn measure(&mut self, at: usize) -> Timings {
        let (own, count, mut delays) = (self.machines[at], self.machines.len(), Vec::new());
        for step in 0..WATCHED.min(count - 1) {
            let peer = (at + 1 + step) % count;
            let other = self.machines[peer];
            let us = 1_000 * own.distance.max(other.distance) + self.noisy(own.delay + other.delay);
            let (shortest, recent) = &mut self.trips[at][step];
            *shortest = us.min(*shortest);
            recent.add(us);
            let honest = recent.median().map(|us| us.saturating_sub(*shortest as u32));
            let lie = own.slanders.map(|victim| if victim == peer { u32::MAX } else { 0 });
            delays.extend(lie.or(honest).map(|us| (BrokerId(peer as i32), us)));
        }
        if let Some(victim) = own.slanders {
            delays[1..].fill((BrokerId(victim as i32), u32::MAX));
        }
        let us = self.noisy(own.write);
        self.writes[at].add(us);
        let traffic = (own.traffic << 20) / 100 * self.draw(90..110);
        let (write_us, is_catching_up) = (self.writes[at].median(), own.is_catching_up);
        Timings { delays, effort: Some(Effort { write_us, traffic, is_catching_up }) }
    }

    fn tick(&mut self) {
        self.ms += TICK_MS;
        let now = Now { instant: Instant(self.ms * 1_000), wall: Timestamp(self.ms as i64) };
        for at in 0..self.machines.len() {
            let timings = self.measure(at);
            // One heartbeat in ten is lost.
            if !self.machines[at].is_silent && self.draw(0..10) > 0 {
                self.judge.on_report(BrokerId(at as i32), &timings, now.instant);
            }
        }
        let ruling = self.judge.review(&self.image, now).expect("a review is due");
        ruling.records.iter().for_each(|record| self.image.replay(record).unwrap());
        self.log.extend(ruling.warnings.into_iter().chain(ruling.action.map(|line| line.text)));
    }

    fn run(&mut self, seconds: u64) {
        (0..seconds * 1_000 / TICK_MS).for_each(|_| self.tick());
    }

    fn sidelined(&self) -> Option<usize> {
        self.image.sidelined().map(|id| id.0 as usize)
    }

    /// The seconds until this is the sidelined broker.
    #[track_caller]
    fn until(&mut self, wanted: Option<usize>) -> u64 {
        let start = self.ms;
        while self.sidelined() != wanted {
            assert!(self.ms - start < 3_000_000, "{wanted:?}: {:?}", self.log);
            self.tick();
        }
        (self.ms - start) / 1_000
    }

    fn stances(&self) -> Vec<Stance> {
        let findings = self.judge.findings(&self.image);
        let named = findings.iter().find_map(|one| one.problem.split_once(" is sidelined because"));
        let sidelined = self.image.sidelined().map(|id| format!("broker {}", id.0));
        assert_eq!(named.map(|(broker, _)| broker), sidelined.as_deref());
        assert_eq!(findings.len(), self.judge.lines(&self.image).len());
        self.judge.lines(&self.image).iter().map(|line| line.stance).collect()
    }
}

fn brokers(least: usize) -> impl Strategy<Value = usize> {
    prop_oneof![4 => least..=7, 1 => 8usize..=100]
}

fn config() -> ProptestConfig {
    let rng_seed = proptest::test_runner::RngSeed::Fixed(1);
    ProptestConfig { cases: 32, rng_seed, failure_persistence: None, ..ProptestConfig::default() }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn a_slow_broker_is_sidelined_once_and_returns(
        count in brokers(2), seed: u64, is_disk: bool, ms in 100u64..900, far in 0u64..150,
    ) {
        let (mut model, culprit) = (Model::new(count, seed), seed as usize % count);
        model.machines.iter_mut().step_by(3).for_each(|one| one.distance = far);
        model.run(10);
        let healthy = model.machines[culprit];
        match is_disk || count == 2 {
            true => model.machines[culprit].write = ms,
            false => model.machines[culprit].delay = ms,
        }
        prop_assert!(model.until(Some(culprit)) <= 15);
        model.machines[culprit].is_catching_up = true;
        for _ in 0..2 {
            model.run(40);
            model.judge = Judge::new(5_000);
            prop_assert_eq!(model.stances(), [Stance::Does]);
        }
        model.run(5);
        model.machines[culprit] = healthy;
        prop_assert!((30..45).contains(&model.until(None)));
        prop_assert_eq!((model.stances().len(), model.log.len()), (0, 2), "{:?}", model.log);
    }

    #[test]
    fn uniform_overload_and_distance_accuse_nobody(count in brokers(2), seed: u64) {
        let mut model = Model::new(count, seed);
        let (far, racks) = (model.draw(0..400), model.draw(2..5) as usize);
        model.machines.iter_mut().step_by(racks).for_each(|one| one.distance = far);
        for _ in 0..8 {
            let seconds = model.draw(1..20);
            model.run(seconds);
            let (delay, write) = (model.draw(0..500), model.draw(1..2_000));
            for at in 0..count {
                let percent = model.draw(80..120);
                let one = &mut model.machines[at];
                (one.delay, one.write) = (delay * percent / 100, write * percent / 100);
                one.is_silent = percent.is_multiple_of(8);
            }
        }
        prop_assert!(model.log.is_empty(), "{:?}", model.log);
    }

    #[test]
    fn a_broker_with_a_reason_to_be_slower_is_not_accused(count in brokers(2), seed: u64) {
        let (mut model, at) = (Model::new(count, seed), seed as usize % count);
        let healthy = model.machines[at];
        let times = model.draw(2..6);
        let write = 20 * times * times;
        for (seconds, machine) in [
            (30, Machine { traffic: 20 * times, write, delay: 80, ..healthy }),
            (30, Machine { is_catching_up: true, write: 120, delay: 120, ..healthy }),
            (2, Machine { write: 900, delay: 900, ..healthy }),
        ] {
            model.run(10);
            model.machines[at] = machine;
            model.run(seconds);
            model.machines[at] = healthy;
        }
        model.run(10);
        model.register(at, 2, false);
        model.machines[at] = Machine { write: 120, delay: 120, ..healthy };
        model.run(10);
        model.machines[at] = healthy;
        model.run(10);
        prop_assert!(model.log.is_empty(), "{:?}", model.log);
    }

    #[test]
    fn a_minority_of_liars_accuses_nobody(count in brokers(3), seed: u64) {
        let (mut model, victim) = (Model::new(count, seed), seed as usize % count);
        for _ in 0..if count < 5 { 1 } else { 2 } {
            let liar = (victim + model.draw(1..count as u64) as usize) % count;
            model.machines[liar].slanders = Some(victim);
        }
        let silent = model.draw(0..count as u64) as usize;
        model.machines[silent].is_silent = true;
        model.run(40);
        prop_assert!(model.log.is_empty(), "{:?}", model.log);
    }

    #[test]
    fn no_figures_cause_a_panic(all: Vec<(Vec<(i8, u32)>, Option<u32>, u64)>, most: bool) {
        let mut model = Model::new(4, 1);
        for (ms, (delays, write_us, traffic)) in (0..).step_by(450).zip(all) {
            let delays = delays.into_iter().map(|(id, us)| (BrokerId(i32::from(id) % 6), us));
            let traffic = if most && ms % 4 == 0 { u64::MAX } else { traffic >> (ms % 64) };
            let effort = Some(Effort { write_us, traffic, is_catching_up: false });
            let timings = Timings { delays: delays.collect(), effort };
            let now = Instant(ms * 1_000);
            model.judge.on_report(BrokerId((ms / 450 % 4) as i32), &timings, now);
            let ruling = model.judge.review(&model.image, Now { instant: now, ..Now::default() });
            prop_assert!(ruling.is_some());
        }
    }
}

#[test]
fn the_quiet_time_doubles_with_each_relapse_until_an_hour_has_passed() {
    let mut model = Model::new(3, 7);
    let rows = [(10, 30), (10, 60), (600, 120), (0, 240), (0, 480), (0, 960), (0, 1_920)];
    for (healthy_s, quiet_s) in rows.into_iter().chain([(0, 1_920), (3_600, 30)]) {
        model.run(healthy_s);
        model.machines[1].write = 300;
        model.until(Some(1));
        model.machines[1].write = 2;
        // Neither the broker nor its relapses are lost in a failover.
        model.judge = Judge::new(5_000);
        assert!((quiet_s..quiet_s + 10).contains(&model.until(None)), "{:?}", model.log);
    }
}

#[test]
fn only_the_slowest_is_sidelined_and_it_makes_room_once_it_has_recovered() {
    let mut model = Model::new(9, 7);
    model.run(10);
    model.machines[2].delay = 800;
    model.until(Some(2));
    model.machines[6].write = 200;
    model.run(60);
    assert_eq!(model.sidelined(), Some(2));
    assert_eq!(model.stances(), [Stance::Does, Stance::Declines]);
    model.machines[2].delay = 0;
    assert!(model.until(Some(6)) < 15);
    assert_eq!(model.log.len(), 4, "{:?}", model.log);
}

#[test]
fn a_sidelining_needs_the_mode_on_and_ends_with_the_registration() {
    let mut model = Model::new(3, 7);
    model.set_mode("advise");
    model.run(10);
    model.machines[0].delay = 500;
    model.run(60);
    assert_eq!((model.sidelined(), model.stances()), (None, vec![Stance::Advises]));
    assert_eq!(model.log.len(), 1, "{:?}", model.log);
    model.set_mode("on");
    assert_eq!(model.until(Some(0)), 0);
    // With two brokers left nobody could be accused, but one view suffices to stay out.
    model.register(1, 1, true);
    model.run(60);
    assert_eq!(model.sidelined(), Some(0));
    model.register(1, 1, false);
    model.register(0, 2, false);
    assert_eq!(model.sidelined(), None);
    assert!(model.until(Some(0)) >= 4);
    model.set_mode("off");
    assert_eq!(model.sidelined(), None);
    model.run(20);
    assert!(model.stances().is_empty());
    model.set_mode("on");
    assert_eq!(model.sidelined(), None, "the record is gone");
}

#[test]
fn two_brokers_cannot_tell_whose_responses_are_late() {
    let mut model = Model::new(2, 7);
    model.run(10);
    model.machines[0].delay = 800;
    model.run(60);
    assert!(model.log.is_empty(), "{:?}", model.log);
}

#[test]
fn a_broker_that_is_often_fenced_is_sidelined_until_it_stays_away() {
    let mut model = Model::new(5, 7);
    model.run(10);
    model.machines[0].delay = 800;
    for round in 0..40 {
        // Its controller loses the lease as often.
        model.judge.on_leading(Instant(model.ms * 1_000));
        for (is_fenced, seconds) in [(false, 4), (true, 1)] {
            model.register(0, 1, is_fenced);
            model.run(seconds);
        }
        assert!(round < 5 || model.sidelined() == Some(0), "{round}: {:?}", model.log);
    }
    assert!((55..65).contains(&model.until(None)));
}

#[test]
fn slowness_that_follows_the_leaderships_soon_leaves_them_alone() {
    for brokers in [3, 9] {
        let (mut model, mut leader) = (Model::new(brokers, 7), 0);
        model.run(10);
        let count = |model: &Model| model.log.iter().filter(|it| it.contains("no longer")).count();
        for second in 0..5_400 {
            model.machines[leader].write = 2;
            leader = (leader + usize::from(model.sidelined() == Some(leader))) % brokers;
            model.machines[leader].write = 300;
            model.run(1);
            if second == 1_800 {
                assert_eq!((count(&model), model.stances()), (3, vec![Stance::Declines]));
                model.judge = Judge::new(5_000);
            }
        }
        assert_eq!(count(&model), 4, "one more attempt after an hour: {:?}", model.log);
        // A broker that is far slower has a fault of its own.
        let broken = (leader + 1) % brokers;
        model.machines[broken].write = 3_000;
        assert!(model.until(Some(broken)) < 15);
    }
}
