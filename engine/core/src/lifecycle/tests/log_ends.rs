//! Which log ends are reported, and when.

use super::controller::{Controller, DIRECTORY, ME};
use crate::id::{Instant, Offset};
use crate::io::lifecycle::LifecycleMessage;
use crate::io::log_end::LogEnd;
use crate::io::message::Message;
use crate::lifecycle::log_ends::LogEnds;
use crate::lifecycle::{Action, Step};
use crate::metadata::record::BrokerId;

#[derive(Default)]
struct Run {
    machine: LogEnds,
    controller: Controller,
    now: Instant,
    activation: Option<Offset>,
    /// A partition whose log no shard has.
    missing: Option<u32>,
}

impl Run {
    /// The partitions reported within a second, with a `+` if the replica has stayed up.
    fn reports(&mut self) -> String {
        let mut reports = Vec::new();
        for _ in 0..100 {
            self.now = self.now.plus_ms(10);
            let mut step = Step::at(self.now);
            self.machine.advance(&self.controller.image, ME, 2, &mut step);
            for action in step.actions {
                let Action::Broadcast(Message::Lifecycle(LifecycleMessage::FindLogEnds(all))) =
                    action
                else {
                    panic!("{action:?}");
                };
                let found = all.iter().filter(|(id, _)| Some(id.index.0) != self.missing);
                let log = |&(partition, leader_epoch): &_| LogEnd {
                    partition,
                    leader_epoch,
                    ..LogEnd::parse("1")
                };
                self.machine.on_found(found.map(log).collect(), self.now);
                assert!(self.machine.unsent().is_empty(), "one shard has not answered");
                self.machine.on_found(Vec::new(), self.now);
            }
            let sent = self.machine.unsent().to_vec();
            self.machine.on_sent(&sent);
            assert_eq!(self.machine.unsent(), sent, "a failed heartbeat is repeated");
            self.machine.on_reply(self.activation);
            reports.extend(sent.iter().map(|log| {
                format!("{}{}", log.partition.index.0, if log.has_stayed_up { "+" } else { "" })
            }));
        }
        reports.join(" ")
    }
}

#[test]
fn each_leaderless_replica_is_reported_once_to_each_controller() {
    let mut run = Run { controller: Controller::new(), ..Run::default() };
    for (index, replicas) in (0..).zip([&[1, 2][..], &[1, 2], &[1, 2], &[1], &[2, 3], &[1, 2]]) {
        run.controller.add_partition(DIRECTORY, replicas, &replicas[..1]);
        run.controller.elect(index, BrokerId::NONE);
    }
    type Change = fn(&mut Run);
    let steps: [(&str, Change, &str); 7] = [
        ("the start", |it| it.missing = Some(2), "0 1 5"),
        ("a log arrives on its shard", |it| it.missing = None, "2"),
        ("an election", |it| it.controller.elect(0, ME), ""),
        ("a fencing", |it| it.controller.elect(0, BrokerId::NONE), "0+"),
        ("another epoch without a leader", |it| it.controller.elect(1, BrokerId::NONE), "1"),
        ("another controller", |it| it.activation = Some(Offset(9)), "0+ 1 2 5"),
        ("another broker epoch", |it| it.machine.start_over(), "0+ 1 2 5"),
    ];
    for (name, change, expected) in steps {
        change(&mut run);
        assert_eq!(run.reports(), expected, "{name}");
    }
}
