//! Repairs from the store.

use super::*;
use crate::io::request::{Delete, DeletedRange, Deletion};
use crate::io::verify::{Verified, Verify};

impl Tiered {
    fn verify(&mut self, from: Offset, is_remote: bool) -> Verified {
        let (partition, until) = (partition(0), Offset(i64::MAX));
        let verify = Verify { partition, from, until, max_bytes: u64::MAX, is_remote };
        let ticket = self.world.ask(Request::Verify(verify));
        let Reply::Verify(result) = self.reply(ticket) else { panic!("no verification") };
        result.expect("the log is online")
    }
}

#[test]
fn a_single_node_repairs_from_the_store_and_skips_only_what_that_lacks() {
    type Row = (&'static str, i64, fn(&mut Tiered), bool, Range<i64>, bool);
    let damage = |one: &mut Tiered| one.flip(&keys::object(partition(0), name(0)), 5 * BATCH);
    // The store's end and its fault, whether the operator skips, the offsets that are lost, and
    // whether the log stays damaged. The offsets 2 to 9 are damaged on the disk.
    let rows: [Row; 6] = [
        ("a repair", 12, |_| {}, false, 0..0, false),
        ("a needless skip", 12, Tiered::forget_manifest, true, 0..0, false),
        ("half uploaded", 6, |_| {}, false, 0..0, true),
        ("half uploaded, skipped", 6, |_| {}, true, 6..10, false),
        ("damage in both tiers", 12, damage, true, 4..8, false),
        ("an outage", 12, |one| one.is_down = true, true, 0..0, true),
    ];
    for (name, end, fault, skips, lost, stays_damaged) in rows {
        let mut tiered = Tiered::empty(1);
        tiered.produce(0, 0..12);
        tiered.upload(1, end);
        tiered.world.pass(10_000);
        let file = tiered.world.stored.values_mut().next().expect("it is flushed");
        file[2 * BATCH as usize..10 * BATCH as usize].fill(0);
        fault(&mut tiered);
        if skips {
            let limits = RemoteLimits { backup_interval_ms: Some(1), ..Tiered::limits() };
            tiered.partitions().set_remote_limits(&limits);
        }
        assert_eq!(tiered.verify(Offset::ZERO, false).damage.len(), 1, "{name}");
        if skips {
            let parts = vec![Deletion { partition: partition(0), range: DeletedRange::Damaged }];
            let deadline = tiered.world.now.instant.plus_ms(100_000);
            tiered.world.ask(Request::Delete(Delete { parts, deadline }));
        }
        tiered.pass(20_000);
        let log = tiered.world.shard.log(partition(0)).expect("it is online");
        assert_eq!(log.damage().next().is_some(), stays_damaged, "{name}");
        if !stays_damaged {
            let file = Bytes::from(tiered.world.stored[&log.segment_id(Offset::ZERO)].clone());
            let kept = Vec::from_iter(split(&file).map_while(Result::ok).map(|(_, batch)| batch));
            let missing = (0..12).filter(|offset| !kept.contains(&batch(*offset)));
            assert_eq!(Vec::from_iter(missing), Vec::from_iter(lost), "{name}");
        }
    }
}

#[test]
fn a_verification_names_each_unusable_object_even_if_it_is_cached() {
    let mut tiered = Tiered::new(1, 800);
    assert_eq!(tiered.read(0, 4), Ok(0..4));
    tiered.flip(&keys::object(partition(0), name(0)), 100);
    tiered.store.objects.remove(&keys::page(partition(0), name(2)));
    tiered.store.objects.remove(&keys::object(partition(0), name(5)));
    let (mut last, mut steps) = (Verified::default(), Vec::new());
    while !last.is_complete {
        last = tiered.verify(last.next, true);
        steps.push((last.next.0, last.unusable.is_none()));
    }
    let expected =
        [(128, false), (256, true), (512, false), (640, true), (768, false), (800, true)];
    assert_eq!(steps, expected);
    tiered.store.objects.remove(&keys::manifest(partition(0)));
    tiered.pass(1_500);
    let stall = tiered.verify(Offset::ZERO, true).unusable.expect("no manifest");
    assert!(stall.to_string().contains("manifest is unusable"), "{stall}");
}
