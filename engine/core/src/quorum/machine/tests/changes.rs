//! The list of changes in a cluster.

use super::*;
use crate::metadata::changes::{self, Author, Signature};
use crate::quorum::request::{Election, Reassignments};

fn signed(request: Request) -> Request {
    request.by(Some(Arc::new(Signature { author: Author::default(), may_be_secret: |_| false })))
}

fn reassign(targets: &[(u8, Option<&[i32]>)]) -> Request {
    let target = |(topic, ids): &(u8, Option<&[i32]>)| {
        let partition = TopicPartition { topic: TopicId([*topic; 16]), ..PARTITION };
        (partition, ids.map(|ids| ids.iter().copied().map(BrokerId).collect()))
    };
    let targets = targets.iter().map(target).collect();
    signed(Request::Reassign(Reassignments { targets, may_change_factor: true, rate: None }))
}

/// The committed changes, the oldest first.
fn listed(rig: &Rig) -> Vec<String> {
    let all = changes::list(rig.image(), Timestamp(0), u64::MAX).map(|entry| {
        let fields = entry.change.fields.iter().map(|field| format!("; {field}"));
        entry.change.summary.clone() + &String::from_iter(fields)
    });
    Vec::from_iter(all).into_iter().rev().collect()
}

#[test]
fn an_operators_requests_are_listed_with_their_values() {
    let mut rig = Rig::cluster(settings());
    rig.admin(create_topic(2, &[&[1, 2]]));
    let elect = || signed(Request::ElectLeaders(Election::Preferred, None));
    for (request, expected) in [
        (
            reassign(&[(2, Some(&[1, 3]))]),
            "reassigned partitions of topic t2; partition 0: 1,2 -> 1,3",
        ),
        (signed(Request::ThrottleMoves(Some(9))), "set the throttle of moves; rate: (none) -> 9"),
        (reassign(&[(2, None)]), "reassigned partitions of topic t2; partition 0: 1,3 -> 1,2"),
        (reassign(&[(1, Some(&[3, 2, 1]))]), "of topic t1; partition 0: 1,2,3 -> 3,2,1"),
        (elect(), "elected leaders of topic t1; partition 0: 1 -> 3"),
        (elect(), ""),
        (signed(Request::Unregister(BrokerId(2))), "unregistered broker 2"),
    ] {
        let known = listed(&rig).len();
        let Ok(Response::By(_, changes)) = rig.call(request) else { panic!("{expected}") };
        let new = listed(&rig).split_off(known);
        assert_eq!((new.len(), new.is_empty()), (changes.len(), expected.is_empty()), "{new:?}");
        assert!(new.concat().contains(expected), "{new:?} lacks {expected}");
    }
}

#[test]
fn a_new_leader_lists_exactly_the_batches_that_it_has() {
    for committed in 0..=2 {
        let mut rig = Rig::cluster(ControllerSettings { batch_records: 1, ..settings() });
        rig.admin(create_topic(2, &[&[1, 2, 3]]));
        rig.send(reassign(&[(1, Some(&[3, 2, 1])), (2, Some(&[3, 2, 1]))]));
        (0..committed).for_each(|_| rig.commit_one());
        rig.fail_over();
        let partitions = rig.image().topics().filter_map(|it| it.partition(PartitionIndex(0)));
        let moved = partitions.filter(|state| state.replicas[0] == BrokerId(3)).count();
        assert_eq!((moved, listed(&rig).len()), (committed, committed));
    }
}

#[test]
fn the_leader_removes_old_changes() {
    let mut rig = Rig::active(settings());
    let command = set_broker_config(rig.image(), None, changes::RETENTION_MS, "900000");
    rig.call(signed(Request::Admin(command))).expect("it is valid");
    rig.fail_over();
    for has_changes in [true, false] {
        rig.wait(changes::EXPIRY_INTERVAL_MS + 1);
        assert_eq!(rig.image().has_changes(), has_changes);
    }
}
