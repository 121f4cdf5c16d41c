//! Topic patterns under an authorizer.

use std::sync::Arc;

use super::World;
use super::consumer::Consumer;
use crate::acl::{Acl, Operation, PatternType, Permission, ResourceType};
use crate::group::lookup::Viewer;
use crate::group::pattern::Pattern;
use crate::group::request::ConsumerHeartbeat;
use crate::metadata::image::acl_record;

impl World {
    fn grant(&mut self, id: u8, user: &str, topic: &str, permission: Permission) {
        let acl = Acl {
            resource_type: ResourceType::Topic,
            resource_name: topic.to_owned(),
            pattern_type: PatternType::Literal,
            principal: format!("User:{user}"),
            host: "*".to_owned(),
            operation: Operation::Describe,
            permission,
        };
        self.topics.replay(acl_record([id; 16], &acl));
    }

    fn subscriber(&mut self, user: &str) -> Consumer {
        let mut consumer = Consumer::new(user);
        let principal = format!("User:{user}").into();
        let viewer =
            Viewer { policy: Arc::default(), principal, groups: None, host: "127.0.0.1".into() };
        consumer.beat.viewer = Some(Arc::new(viewer));
        let beat = ConsumerHeartbeat { regex: Some(Pattern::new("t.*")), ..consumer.joining(&[]) };
        self.hear(&mut consumer, beat).expect("joined");
        consumer
    }

    /// Sends heartbeats for some seconds. Returns the topics that each member was ever assigned,
    /// and those that it has in the end.
    fn watch(&mut self, members: &mut [&mut Consumer]) -> Vec<(String, String)> {
        let mut seen = vec![(String::new(), String::new()); members.len()];
        for _ in 0..6 {
            self.pass(1_000);
            for (member, (ever, last)) in members.iter_mut().zip(&mut seen) {
                self.tells(member);
                let has =
                    |name: &&str| member.has.topics().any(|one| one.0 == self.topics.id(name));
                *last = ["t1", "t2"].into_iter().filter(has).collect();
                ever.push_str(last);
            }
        }
        seen
    }
}

#[test]
fn a_pattern_matches_the_topics_that_all_its_members_may_describe() {
    let mut world = World::prompt();
    world.topics.create("t1", 4);
    world.topics.create("t2", 4);
    world.grant(1, "a", "*", Permission::Allow);
    world.grant(2, "b", "t1", Permission::Allow);
    let mut a = world.subscriber("a");
    assert_eq!(world.watch(&mut [&mut a])[0].1, "t1t2");

    let mut b = world.subscriber("b");
    let seen = world.watch(&mut [&mut a, &mut b]);
    assert_eq!((&*seen[0].1, &*seen[1].1), ("t1", "t1"));
    assert!(!seen[1].0.contains("t2"), "{seen:?}");

    // The first heartbeat after a restart does not widen the pattern for the other member.
    world.restart();
    let seen = world.watch(&mut [&mut a, &mut b]);
    assert!(seen.iter().all(|(ever, last)| !ever.contains("t2") && last == "t1"), "{seen:?}");

    for (id, topic, permission, expected) in
        [(3, "t2", Permission::Allow, "t1t2"), (4, "t1", Permission::Deny, "t2")]
    {
        world.grant(id, "b", topic, permission);
        let seen = world.watch(&mut [&mut a, &mut b]);
        assert_eq!((&*seen[0].1, &*seen[1].1), (expected, expected));
    }
}

#[test]
fn a_classic_join_after_a_restart_does_not_widen_a_pattern() {
    let mut world = World::prompt();
    world.topics.create("t1", 4);
    world.topics.create("t2", 4);
    world.grant(1, "b", "t1", Permission::Allow);
    let mut b = world.subscriber("b");
    assert_eq!(world.watch(&mut [&mut b])[0].1, "t1");

    world.restart();
    world.topics.create("t3", 4);
    world.pass(1_000);
    let asker = world.enter(&mut super::Member::new("c"));
    world.joined(asker).expect("joined");
    world.tells(&mut b);
    assert_eq!(b.has.count(), 4);
    assert_eq!(world.watch(&mut [&mut b])[0].0, "t1".repeat(6));
}

#[test]
fn a_member_that_is_silent_after_a_restart_holds_up_its_pattern_only_for_its_session() {
    let mut world = World::prompt();
    world.topics.create("t1", 4);
    world.topics.create("t2", 4);
    world.grant(1, "a", "*", Permission::Allow);
    world.grant(2, "b", "t1", Permission::Allow);
    let mut a = world.subscriber("a");
    assert_eq!(world.watch(&mut [&mut a])[0].1, "t1t2");

    // The rights of `a` are unknown from now on, so the pattern cannot be looked up.
    world.restart();
    let mut b = world.subscriber("b");
    for _ in 1..world.settings.consumer.times.session_ms / 1_000 {
        world.pass(1_000);
        world.tells(&mut b);
        assert_eq!(b.has.count(), 0);
    }
    let (ever, last) = world.watch(&mut [&mut b]).remove(0);
    assert!(last == "t1" && !ever.contains("t2"), "{ever}");
}
