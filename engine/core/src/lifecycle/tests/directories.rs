//! Which replicas get which directory.

use std::sync::Arc;

use super::controller::{Controller, DIRECTORY, INCARNATION, ME, first_start, partition};
use crate::id::{Instant, TopicPartition};
use crate::io::disk::Health;
use crate::io::lifecycle::MembershipSetup;
use crate::lifecycle::directories::Directories;
use crate::lifecycle::{Action, Step};
use crate::metadata::Record;
use crate::metadata::record::{BrokerId, ConfigRecord, ConfigResource, DirectoryId};
use crate::placement::{MIGRATING, Placement, UNASSIGNED, offline_id};

const SECOND: DirectoryId = DirectoryId([4; 16]);
const GONE: DirectoryId = DirectoryId([5; 16]);

struct Run {
    machine: Directories,
    controller: Controller,
    now: Instant,
}

impl Run {
    fn new(setup: MembershipSetup, lost: &[DirectoryId]) -> Run {
        let mut controller = Controller::new();
        controller.admit(ME, INCARNATION, &[DIRECTORY, SECOND]);
        Run {
            machine: Directories::new(&Arc::new(setup), lost.to_vec(), Some(2), None),
            controller,
            now: Instant(0),
        }
    }

    /// The assignments that the machine sends before it rests, or up to its first failure. The
    /// metadata do not show them.
    fn assignments(&mut self, result: &Result<(), String>) -> Vec<(TopicPartition, DirectoryId)> {
        let image = self.controller.image.clone();
        let placement = Placement::new(ME, 2, [DIRECTORY, SECOND].into(), image.clone());
        let (placement, mut all) = (placement.in_cluster(true), Vec::new());
        loop {
            let mut step = Step::at(self.now);
            self.machine.advance(&image, &placement, &mut step);
            match (step.actions.pop(), step.wake) {
                (Some(Action::Assign(replicas)), _) => {
                    all.extend(replicas);
                    self.machine.on_assigned(result.clone(), &mut step);
                    if result.is_err() {
                        break;
                    }
                }
                (_, Some(wake)) => self.now = wake,
                (_, None) => break,
            }
        }
        all.sort();
        all
    }

    fn configure(&mut self, resource: ConfigResource, of: &str, name: &str, value: Option<&str>) {
        let (resource_name, name, value) =
            (of.to_owned(), name.to_owned(), value.map(str::to_owned));
        self.controller.append(Record::Config(ConfigRecord {
            resource,
            resource_name,
            name,
            value,
        }));
    }
}

#[test]
fn a_replica_is_assigned_only_where_that_is_safe() {
    #[derive(PartialEq)]
    enum With {
        Nothing,
        MissingDisk,
        GivenUp,
        OfflineLog,
    }
    use With::{GivenUp, MissingDisk, Nothing, OfflineLog};
    // Its recorded directory, the replicas, the ISR, and the directory that it is assigned.
    type Row =
        (&'static str, DirectoryId, &'static [i32], &'static [i32], With, Option<DirectoryId>);
    let rows: [Row; 13] = [
        ("in place", SECOND, &[1, 2], &[1, 2], Nothing, None),
        ("another broker's", GONE, &[2], &[2], Nothing, None),
        ("new", UNASSIGNED, &[1, 2], &[1, 2], MissingDisk, Some(DIRECTORY)),
        ("older than assignments", MIGRATING, &[1, 2], &[1, 2], Nothing, Some(DIRECTORY)),
        ("replaced disk", GONE, &[1, 2], &[2], Nothing, Some(DIRECTORY)),
        ("replaced disk, only replica", GONE, &[1], &[], Nothing, Some(DIRECTORY)),
        ("replaced disk, no leader", GONE, &[1, 2], &[], Nothing, None),
        ("replaced disk, still in the ISR", GONE, &[1, 2], &[2, 1], Nothing, None),
        ("missing disk", GONE, &[1, 2], &[2], MissingDisk, None),
        ("given up", GONE, &[1, 2], &[], GivenUp, Some(DIRECTORY)),
        ("offline log", SECOND, &[1, 2], &[1, 2], OfflineLog, Some(offline_id(SECOND))),
        ("reported offline log", offline_id(SECOND), &[1, 2], &[2], OfflineLog, None),
        ("recovered log", offline_id(SECOND), &[1, 2], &[], Nothing, Some(SECOND)),
    ];
    for (name, recorded, replicas, isr, with, expected) in rows {
        let has_unusable_directories = matches!(with, MissingDisk | GivenUp);
        let lost: &[DirectoryId] = if with == GivenUp { &[GONE] } else { &[] };
        let mut run = Run::new(MembershipSetup { has_unusable_directories, ..first_start() }, lost);
        run.controller.add_partition(recorded, replicas, isr);
        if with == OfflineLog {
            run.machine.on_partition(partition(0), Health::Offline);
        }
        assert!(!run.machine.is_placed(), "{name}");
        let expected = Vec::from_iter(expected.map(|id| (partition(0), id)));
        assert_eq!(run.assignments(&Ok(())), expected, "{name}");
        assert!(run.machine.is_placed(), "{name}");
    }
}

#[test]
fn new_replicas_even_out_the_directories_and_keep_their_choice() {
    let mut run = Run::new(first_start(), &[]);
    let recorded = [DIRECTORY; 3].into_iter().chain([UNASSIGNED; 9]);
    recorded.for_each(|id| run.controller.add_partition(id, &[1, 2], &[1, 2]));
    let failed = run.assignments(&Err("refused".to_owned()));
    assert!(!failed.is_empty() && !run.machine.is_placed());
    let first = run.assignments(&Ok(()));
    assert!(first.len() == 9 && failed.iter().all(|one| first.contains(one)));
    assert!(first.iter().filter(|(_, id)| *id == SECOND).count() >= 6);
    // Another change arrives before those, and makes the other directory the better choice.
    (0..9).for_each(|_| run.controller.add_partition(SECOND, &[1, 2], &[1, 2]));
    assert_eq!(run.assignments(&Ok(())), first);
    run.controller.assign(&first);
    assert_eq!(run.assignments(&Ok(())), []);
}

#[test]
fn a_replica_that_another_run_has_had_returns_to_its_recovered_log() {
    let mut run = Run::new(first_start(), &[]);
    run.controller.add_partition(SECOND, &[1], &[1]);
    run.controller.add_partition(SECOND, &[1, 2], &[]);
    let placement = Placement::new(ME, 2, [DIRECTORY, SECOND].into(), run.controller.image.clone());
    run.machine = Directories::new(&first_start().into(), Vec::new(), Some(2), Some(placement));
    run.controller.assign(&[(partition(0), GONE), (partition(1), GONE)]);
    let first = run.assignments(&Ok(()));
    assert_eq!(first, [(partition(0), SECOND)]);
    run.controller.assign(&first);
    assert_eq!(run.assignments(&Ok(())), []);
    run.controller.elect(1, BrokerId(2));
    assert_eq!(run.assignments(&Ok(())), [(partition(1), SECOND)]);
}

#[test]
fn cordoned_directories_follow_the_configs_and_get_no_new_replica() {
    let rows: [(Option<&str>, &[DirectoryId], DirectoryId); 4] = [
        (None, &[DIRECTORY], SECOND),
        (Some("/x, /b/"), &[SECOND], DIRECTORY),
        (Some(""), &[], DIRECTORY),
        (Some("*"), &[DIRECTORY, SECOND], DIRECTORY),
    ];
    for (dynamic, cordoned, chosen) in rows {
        let mut run = Run::new(MembershipSetup { cordoned: vec![DIRECTORY], ..first_start() }, &[]);
        run.configure(ConfigResource::Broker, "1", "cordoned.log.dirs", dynamic);
        run.controller.add_partition(UNASSIGNED, &[1], &[1]);
        assert_eq!(run.assignments(&Ok(())), [(partition(0), chosen)], "{dynamic:?}");
        assert_eq!(run.machine.cordoned(), cordoned, "{dynamic:?}");
    }
}

#[test]
fn a_broker_is_dispensable_if_each_of_its_partitions_keeps_its_minimum_isr() {
    let rows: [(&[i32], &[i32], &str, bool); 6] = [
        (&[1, 2, 3], &[1, 2, 3], "2", true),
        (&[1, 2, 3], &[2, 1], "2", false),
        (&[1, 2, 3], &[1, 2], "1", true),
        (&[1, 2, 3], &[1, 2], "", false),
        (&[1], &[1], "1", false),
        (&[2], &[], "1", true),
    ];
    for (replicas, isr, min_isr, expected) in rows {
        let mut run = Run::new(first_start(), &[]);
        (0..4).for_each(|_| run.controller.add_partition(DIRECTORY, &[1, 2, 3], &[3, 2]));
        run.controller.add_partition(DIRECTORY, replicas, isr);
        let configured = Some(min_isr).filter(|text| !text.is_empty());
        run.configure(ConfigResource::Topic, "t", "min.insync.replicas", configured);
        run.assignments(&Ok(()));
        assert_eq!(run.machine.is_dispensable(), Some(expected), "{replicas:?} {isr:?} {min_isr}");
        run.controller.elect(0, BrokerId::NONE);
        run.assignments(&Ok(()));
        assert_eq!(run.machine.is_dispensable(), Some(false), "a partition has no leader");
    }
}
