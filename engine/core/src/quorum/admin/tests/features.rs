//! Feature updates.

use super::{Cluster, State, broker_config, broker_record, controller_record, ids, shown};
use crate::metadata::command::*;
use crate::metadata::image::{Features, METADATA_VERSION};
use crate::metadata::record::BrokerId;
use crate::metadata::refusal::FeatureFault;
use crate::quorum::admin::{enable_elr, features};
use crate::quorum::draft::Draft;
use crate::quorum::partitions::ELR_VERSION;
use crate::quorum::records::feature_level;
use crate::settings::controller::CORELOG_VERSION;
use crate::settings::controller::MIN_ISR;

fn update(updates: &[(&str, i16, bool)]) -> Command {
    let update = |&(name, level, is_downgrade): &(&str, i16, bool)| FeatureUpdate {
        name: name.to_owned(),
        level,
        is_downgrade,
    };
    Command::UpdateFeatures(updates.iter().map(update).collect(), Mode::Apply)
}

#[test]
fn a_level_needs_the_support_of_every_registered_broker_and_of_no_former_voter() {
    use FeatureFault::*;
    const TRANSACTIONS: &str = "transaction.version";
    // The updates, and the number of records or the fault.
    for (updates, expected) in [
        (vec![(TRANSACTIONS, 1, false), ("group.version", 0, true)], Ok(2)),
        (
            vec![("group.version", 0, true), (TRANSACTIONS, 2, false)],
            Err(Broker(BrokerId(5), 0..=1)),
        ),
        (vec![(ELR_VERSION, 1, false)], Ok(2)),
        (vec![(TRANSACTIONS, 3, false)], Err(Unsupported(0..=2))),
        (vec![("group.version", 0, false)], Err(Lower(1))),
        (vec![(TRANSACTIONS, 1, true)], Err(Higher(0))),
        (vec![("kraft.version", 1, false), ("metadata.version", 33, false)], Ok(0)),
        (vec![("kraft.version", 0, true)], Err(Unsupported(1..=1))),
        (vec![("metadata.version", 29, true)], Err(Unsupported(30..=33))),
        (vec![(CORELOG_VERSION, 4, false)], Err(Unsupported(5..=7))),
        (vec![("other.version", 1, false)], Err(Unknown)),
    ] {
        let mut cluster = Cluster::without_racks(&[State::Active]);
        let older = vec![(TRANSACTIONS, 0..=1), (ELR_VERSION, 0..=1)];
        cluster.replay([
            broker_record(5, None, State::Fenced, &older),
            controller_record(9, &vec![(TRANSACTIONS, 0..=2)]),
        ]);
        let (outcome, records) = cluster.run(&update(&updates));
        let Ok(Outcome::Features(result)) = outcome else { panic!("{outcome:?}") };
        assert!(result.is_ok() || records.is_empty(), "{updates:?}");
        let found = result.map(|()| records.len()).map_err(|refusal| refusal.fault);
        assert_eq!(found, expected, "{updates:?}");
    }
}

#[test]
fn the_metadata_version_rises_only_when_every_node_supports_it() {
    use FeatureFault::*;
    // The present and the wanted level; the newest of a fenced broker, and of the other voter.
    for (now, level, broker, voter, expected) in [
        (30, 33, 33, Some(33), Ok(())),
        (30, 31, 30, Some(33), Err(Broker(BrokerId(5), 7..=30))),
        (30, 33, 33, Some(30), Err(Controller(BrokerId(9), 30..=30))),
        (30, 33, 33, None, Err(SilentVoter(BrokerId(9)))),
        (30, 34, 34, Some(34), Err(Unsupported(30..=33))),
        (31, 30, 33, Some(33), Ok(())),
        (32, 31, 33, Some(33), Err(LosesMetadata)),
        (33, 30, 33, Some(33), Err(LosesMetadata)),
    ] {
        let mut cluster = Cluster::without_racks(&[State::Active]);
        cluster.replay([
            feature_level(METADATA_VERSION, now),
            broker_record(5, None, State::Fenced, &vec![(METADATA_VERSION, 7..=broker)]),
        ]);
        let voter = voter.map(|max| Features::from([(METADATA_VERSION.into(), 30..=max)]));
        let update =
            FeatureUpdate { name: METADATA_VERSION.into(), level, is_downgrade: level < now };
        let draft = Draft::new(&cluster.settings, cluster.image.clone());
        let (records, result) =
            features::decide(&draft, &[update], &[(BrokerId(9), voter.as_ref())]);
        assert_eq!(records.len(), usize::from(expected.is_ok()));
        assert_eq!(result.map_err(|refusal| refusal.fault), expected, "{now} to {level}");
    }
}

#[test]
fn enabling_elr_leaves_one_minimum_isr_and_no_stale_elr() {
    const FEATURE: &str = "eligible.leader.replicas.version=1";
    // The brokers with a value (7 is not registered), whether an ELR exists, and the records.
    let table: [(&[&str], bool, &[&str]); 4] = [
        (&[], false, &["/min.insync.replicas=2", FEATURE]),
        (&[""], false, &[FEATURE]),
        (&[""], true, &["clear_elr", FEATURE]),
        (
            &["", "0", "7"],
            false,
            &["0/min.insync.replicas=null", "7/min.insync.replicas=null", FEATURE],
        ),
    ];
    for (brokers, has_elr, expected) in table {
        let mut cluster = Cluster::without_racks(&[State::Active; 2]);
        cluster.add_topic("t", |state| state.eligible_leaders = has_elr.then(|| ids(&[1])));
        cluster.replay(brokers.iter().map(|broker| broker_config(broker, MIN_ISR, "3")));
        let mut draft = Draft::new(&cluster.settings, cluster.image.clone());
        enable_elr(&mut draft);
        assert_eq!(shown(&draft.finish().unwrap().batches[0]), expected, "{brokers:?}");
        let (_, records) = cluster.run(&update(&[(ELR_VERSION, 1, false)]));
        assert_eq!(shown(&records), expected, "{brokers:?}");
    }
}
