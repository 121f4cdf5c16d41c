//! A share group whose log lacks records.

use super::*;

#[test]
fn a_worker_gets_its_partitions_and_their_state_stays() {
    let make = || {
        let mut world = world();
        let epoch = world.first("a").epoch;
        (world, epoch)
    };
    skipped::after_each_loss(make, |mut world, mut epoch| {
        let mut held = vec![0, 1];
        for _ in 0..4 {
            let asker = world.ask(if epoch.0 == 0 { join("a") } else { beat("a", epoch.0, None) });
            world.summarize(|_| Some(2));
            assert!(world.persists.is_empty(), "{:?}", world.persists);
            world.pass(2_000);
            (epoch, held) = match world.told(asker) {
                Some(Reply::Share(Err(_))) => (Epoch::JOINING, Vec::new()),
                reply => match standing(reply) {
                    told if told.assignment.is_some() => (told.epoch, assigned(&told)),
                    told => (told.epoch, held),
                },
            };
        }
        assert_eq!(held, [0, 1]);
    });
}
