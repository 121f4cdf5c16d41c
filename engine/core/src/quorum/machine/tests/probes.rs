//! Evidence of a broker's death.

use super::*;
use crate::quorum::io::Reachability::{self, Open, Refused as Closed, Unknown};

impl Rig {
    /// The brokers with a new probe.
    fn probes(&mut self) -> Vec<i32> {
        self.wait(0);
        self.take(|effect| if let Effect::Probe(id, _) = effect { Some(id.0) } else { None })
    }

    fn probed(&mut self, id: i32, result: Reachability) {
        self.step(Event::Probed(BrokerId(id), address(id as u16), result));
        self.commit();
    }

    /// Gives every probe its result for some time. Returns the number of those of broker 1.
    fn probe_for(&mut self, ms: u64, result_of_first: Reachability) -> usize {
        let mut count = 0;
        for _ in 0..ms / 5 {
            for id in self.probes() {
                count += usize::from(id == 1);
                self.probed(id, if id == 1 { result_of_first } else { Open });
            }
            self.wait(5);
        }
        count
    }
}

#[test]
fn only_a_refusal_at_an_address_that_was_open_fences_a_broker() {
    // The results before its connection ends, in the first 200 ms after that, and later.
    let rows = [
        ([Open, Closed, Closed], true),
        ([Open, Open, Closed], true),
        ([Open, Unknown, Closed], true),
        ([Unknown, Open, Closed], true),
        ([Open, Open, Open], false),
        ([Open, Unknown, Unknown], false),
        ([Closed, Closed, Closed], false),
        ([Unknown, Closed, Closed], false),
    ];
    for (results, is_fenced) in rows {
        let mut rig = Rig::cluster(settings());
        rig.probe_for(100, results[0]);
        rig.step(Event::Disconnected(ConnectionId(1)));
        rig.probe_for(200, results[1]);
        rig.probe_for(1_500, results[2]);
        assert_eq!(rig.fenced() == [1], is_fenced, "{results:?}");
        assert_eq!(rig.status().counters.dead_brokers, u64::from(is_fenced));
        assert_eq!(rig.register(registration(1, 2)).is_ok(), is_fenced, "the session has ended");
    }
}

#[test]
fn a_probe_says_nothing_about_a_broker_that_was_heard_from_since() {
    let rows: [(&str, Action, bool); 4] = [
        ("nothing", |_| {}, true),
        ("a heartbeat", |rig| _ = rig.beat(1, |_| {}), false),
        ("a resumption", |rig| _ = rig.register(registration(1, 1)), false),
        ("another leadership", Rig::fail_over, false),
    ];
    for (name, meanwhile, is_fenced) in rows {
        let mut rig = Rig::cluster(settings());
        assert_eq!(rig.probe_for(100, Open), 1);
        rig.step(Event::Disconnected(ConnectionId(1)));
        assert_eq!(rig.probes(), [1]);
        meanwhile(&mut rig);
        rig.probed(1, Closed);
        assert_eq!(rig.fenced() == [1], is_fenced, "{name}");
    }
}

#[test]
fn probing_backs_off_and_ends() {
    let mut rig = Rig::cluster(settings());
    rig.follow(Some(2));
    assert_eq!(rig.probe_for(5_000, Closed), 10, "a standby looks for an open port");
    assert_eq!(rig.probe_for(10_000, Open), 1);
    rig.fail_over();
    let suspected = rig.probe_for(1_200, Open);
    assert!((10..20).contains(&suspected), "{suspected}");
    assert_eq!(rig.probe_for(1_000, Closed), 0);
    rig.fail_over();
    rig.probe_for(5, Closed);
    assert_eq!(rig.fenced(), [1], "a new leader finds a broker that has died before");
}

#[test]
fn a_new_registration_must_be_seen_open_again() {
    let mut rig = Rig::cluster(settings());
    rig.probe_for(100, Open);
    rig.join(BrokerRegistration {
        previous_epoch: Some(rig.broker_epoch(1)),
        ..registration(1, 2)
    });
    rig.fail_over();
    assert!(rig.probe_for(1_000, Closed) > 0);
    assert_eq!(rig.fenced(), []);
}
