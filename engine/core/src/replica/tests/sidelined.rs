//! Broker 3 is sidelined as slow.

use super::*;

fn sidelined(isr: &[i32], min_isr: u32) -> Rig {
    let mut rig = Rig::new(isr, min_isr, 0, 0);
    rig.facts.sidelined = Some(BrokerId(3));
    rig.update(&ids(isr), 0);
    rig
}

#[test]
fn it_is_in_the_isr_exactly_if_the_partition_needs_it() {
    // The other members, the minimum; the drained, added and removed replicas; whether it is in.
    type Row = (&'static [i32], u32, [&'static [i32]; 3], bool);
    let rows: [Row; 11] = [
        (&[1, 2], 2, [&[1], &[], &[]], true),
        (&[1, 2], 2, [&[], &[2], &[1]], true),
        (&[1, 2], 2, [&[], &[], &[]], false),
        (&[1, 2], 1, [&[], &[], &[]], false),
        (&[1, 2], 3, [&[], &[], &[]], true),
        (&[1], 1, [&[], &[], &[]], true),
        (&[1], 2, [&[], &[], &[]], true),
        (&[1, 2], 2, [&[2], &[], &[]], true),
        (&[1, 2], 2, [&[], &[3], &[]], true),
        (&[1, 2], 2, [&[], &[], &[2]], true),
        (&[1, 2], 2, [&[], &[], &[3]], false),
    ];
    for (others, min_isr, lists, is_needed) in rows {
        let (with, [drained, adding, removing]) = ([others, &[3]].concat(), lists.map(ids));
        for isr in [others, &with] {
            let (mut rig, members) = (sidelined(isr, min_isr), ids(isr));
            rig.facts.drained.clone_from(&drained);
            let state =
                PartitionState { adding: &adding, removing: &removing, ..state(&members, 0) };
            rig.leader.update((&state, &[]), &rig.facts.view());
            rig.fetch(3, 0);
            rig.pass(1);
            let wanted = ids(if is_needed { &with } else { others });
            let expected = Vec::from_iter((wanted != members).then_some(wanted));
            assert_eq!(rig.proposed(), expected, "{isr:?} {min_isr} {lists:?}");
        }
    }
}

#[test]
fn commits_wait_for_it_until_its_removal_is_committed() {
    let mut rig = sidelined(&[1, 2, 3], 2);
    rig.fetch(3, 0);
    rig.append(5);
    rig.fetch(2, 5);
    rig.pass(1);
    assert_eq!((rig.proposed(), rig.facts.high), (vec![ids(&[1, 2])], 0));
    rig.update(&ids(&[1, 2]), 1);
    assert_eq!(rig.facts.high, 5);
    rig.fetch(3, 5);
    rig.append(5);
    rig.fetch(2, 10);
    assert_eq!((rig.proposed().len(), rig.facts.high), (0, 10));
    // Broker 2 fails.
    rig.update(&ids(&[1]), 2);
    rig.fetch(3, 10);
    assert_eq!(rig.proposed(), [ids(&[1, 3])]);
}

#[test]
fn it_stays_if_the_other_follower_lags() {
    let mut rig = Rig::new(&[1, 2, 3], 2, 0, 0);
    rig.append(5);
    rig.facts.now = rig.facts.now.plus_ms(2 * LAG_MS);
    rig.fetch(3, 5);
    rig.facts.sidelined = Some(BrokerId(3));
    rig.update(&REPLICAS, 0);
    rig.pass(1);
    assert_eq!(rig.proposed(), [ids(&[1, 3])]);
}
