//! A single node's reports to the autopilot: what they say, and the steps that they take.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use corelog_core::autopilot::report::{LISTED, Report};
use corelog_core::id::{Instant, Now, PartitionIndex, ShardId, Ticket, TopicId, TopicPartition};
use corelog_core::io::effect::Effects;
use corelog_core::io::event::Event;
use corelog_core::io::report::FileSystem;
use corelog_core::io::request::{Reply, Request};
use corelog_core::io::setup::ShardSetup;
use corelog_core::metadata::record::DirectoryId;
use corelog_core::shard::Shard;

const FREE: u64 = 1 << 30;
const SPARE: u64 = 1 << 20;

struct Node {
    shards: Vec<Shard>,
    now: Now,
    replies: Vec<Reply>,
    /// The time of each step.
    steps: Vec<Duration>,
}

impl Node {
    /// Two shards, of which the second has the partitions.
    fn new(directories: u8, partitions: u32) -> Node {
        let directories: Arc<[_]> = (1..=directories).map(|id| DirectoryId([id; 16])).collect();
        let partition = |at| TopicPartition { topic: TopicId([7; 16]), index: PartitionIndex(at) };
        let shard = |id: u16| {
            let small = ShardSetup::small((0..partitions * u32::from(id)).map(partition));
            let directories = directories.clone();
            Shard::new(ShardSetup { id: ShardId(id), shards: 2, directories, ..small })
        };
        let mut node = Node {
            shards: vec![shard(0), shard(1)],
            now: Now::default(),
            replies: vec![],
            steps: vec![],
        };
        for at in 0..2 {
            let found = FileSystem { id: at.into(), capacity: 4 * FREE, spare_bytes: SPARE };
            node.step(ShardId(at), Event::DiskFree(FREE));
            node.step(ShardId(at), Event::FileSystem(found));
        }
        node
    }

    fn step(&mut self, shard: ShardId, event: Event) {
        let mut events = VecDeque::from([(shard, event)]);
        while let Some((at, event)) = events.pop_front() {
            let mut fx = Effects::default();
            let began = std::time::Instant::now();
            self.shards[usize::from(at.0)].step(self.now, event, &mut fx);
            self.steps.push(began.elapsed());
            events.extend(fx.messages.drain(..).map(|(to, it)| (to, Event::Message(at, it))));
            self.replies.extend(fx.replies.drain(..).map(|(_, reply)| reply));
        }
    }

    /// The latest report, and its age.
    fn report(&mut self) -> Option<(Arc<Report>, u64)> {
        self.step(ShardId(0), Event::Request(Ticket(1), Request::ClusterFacts));
        let Some(Reply::ClusterFacts(facts)) = self.replies.pop() else { panic!("no facts") };
        facts.autopilot.expect("shard 0 has them").report
    }
}

#[test]
fn a_report_is_bounded_and_takes_a_step_for_every_thousand_logs() {
    for partitions in [10_000, 100_000] {
        let mut node = Node::new(2, partitions);
        node.now.instant = Instant(0).plus_ms(1_000);
        node.step(ShardId(0), Event::Tick);
        let mut steps = 1;
        while node.report().is_none() && steps < partitions {
            assert!(node.shards[1].next_deadline().is_some_and(|at| at <= node.now.instant));
            node.step(ShardId(1), Event::Tick);
            steps += 1;
        }
        assert_eq!(steps, partitions / 1_000);
        let (report, _) = node.report().expect("the round has ended");
        let free = FREE + SPARE - ShardSetup::small([]).limits.reserved_disk_bytes(1);
        let disks = report.disks.iter().map(|it| (it.file_system, it.free, it.replicas));
        assert_eq!(Vec::from_iter(disks), [(0, free, 0), (1, free, partitions)]);
        assert_eq!(report.disks[1].listed.len(), 2 * LISTED);
    }
}

/// Each step counts with its best time in several rounds, since other programs disturb some.
#[test]
#[ignore = "for timing; scripts/soak reports"]
fn time_of_a_report() {
    for partitions in [10_000, 100_000] {
        let mut node = Node::new(2, partitions);
        let rounds = [1_000, 31_000, 61_000, 91_000, 121_000].map(|ms| {
            node.now.instant = Instant(0).plus_ms(ms);
            node.steps.clear();
            node.step(ShardId(0), Event::Tick);
            (1..partitions / 1_000).for_each(|_| node.step(ShardId(1), Event::Tick));
            let steps = node.steps.clone();
            assert_eq!(node.report().map(|(_, age)| age), Some(0));
            steps
        });
        let best = |step: usize| rounds.iter().filter_map(|all| all.get(step)).min().copied();
        let steps = Vec::from_iter((0..).map_while(best));
        let (longest, sum) = (steps.iter().max().expect("steps"), steps.iter().sum::<Duration>());
        let worst = rounds.iter().flatten().max().expect("steps");
        println!(
            "{partitions} logs on a shard: {} steps of {sum:.2?} in all, the longest {longest:.2?} \
             ({worst:.2?} in the worst round)",
            steps.len()
        );
    }
}

#[test]
fn only_a_node_with_something_to_balance_has_rounds() {
    // Its directories, and the age of its report at each of the times.
    for (directories, ages) in [(1, [None; 4]), (2, [None, Some(0), Some(29_999), Some(0)])] {
        let mut node = Node::new(directories, 3);
        let found = [999, 1_000, 30_999, 31_000].map(|ms| {
            node.now.instant = Instant(0).plus_ms(ms);
            node.step(ShardId(0), Event::Tick);
            node.report().map(|(_, age)| age)
        });
        assert_eq!(found, ages, "{directories} directories");
    }
}
