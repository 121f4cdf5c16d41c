//! Producers beyond the limit.

use super::*;

fn at(ms: u64) -> Now {
    Now { instant: Instant(1).plus_ms(ms), wall: Timestamp(NOW.0 + ms as i64) }
}

fn is_known(producers: &Producers, id: i64) -> bool {
    matches!(producers.check(&batch(id, 0, 0, 1, 0), Decision::default()), Verdict::Duplicate(_))
}

/// So many producers, each of which has written one batch at the offset of its id.
fn written(limit: usize, count: i64) -> Producers {
    let mut producers = Producers::new(limit);
    producers.set_time(at(0).instant);
    (0..count).for_each(|id| append(&mut producers, &batch(id, 0, 0, 1, id), None));
    producers
}

/// All that any decision depends on, parked or not.
fn whole(producers: &Producers) -> impl PartialEq + Debug + use<> {
    let mut all = producers.clone();
    all.unpark_since(Offset(i64::MIN));
    all.check_all(crate::id::TopicPartition::default(), END);
    (remembered(&all), Vec::from_iter(producers.last_offsets(None, END)))
}

#[test]
fn a_retry_is_recognized_after_any_number_of_others_and_a_restart() {
    let mut live = written(2, 300);
    let restarted = restored(&[live.take_dirty(Offset(200)), live.take_dirty(END)]);
    assert_eq!(live.take_dirty(END), []);
    for producers in [restored(&[live.take_all(END)]), restarted, live] {
        assert!((0..300).all(|id| is_known(&producers, id)));
        assert!(producers.len() <= 100);
    }
}

#[test]
fn producers_that_are_parked_in_any_order_are_found() {
    let mut parked = Parked::default();
    let all = written(1_000, 500);
    let shuffled = [0, 1, 2, 3, 4, 499].into_iter().chain((5..499).rev()).map(ProducerId);
    shuffled.for_each(|id| parked.insert(id, &all.entries[&id]));
    assert!(all.entries.iter().all(|(id, one)| parked.get(*id).unwrap().latest() == one.latest()));
    assert!(parked.encoded_since(Offset::ZERO).all(|chunk| chunk.len() < 500));
}

#[test]
fn a_parked_producer_is_forgotten_by_the_clock_of_the_broker() {
    const DAY: u64 = 86_400_000;
    // How long it is silent, how far its timestamps lie back, and how many are kept in any case.
    for (name, silent_ms, backdated_ms, kept, stays) in [
        ("it may retry", RETRY_MS - 1, 0, 0, true),
        ("it may retry, with old timestamps", RETRY_MS - 1, 9 * DAY, 0, true),
        ("its room is needed", RETRY_MS, 0, 0, false),
        ("there is room", DAY - 1, 9 * DAY, 100, true),
        ("it has expired", DAY + 100, 0, 100, false),
    ] {
        let mut producers = written(1, 20);
        let first = producers.take_dirty(END);
        let now = Now { wall: at(silent_ms + backdated_ms).wall, ..at(silent_ms) };
        producers.set_time(now.instant);
        assert!(producers.expire_parked(now, DAY as i64, kept));
        assert!(producers.expire(now.wall, DAY as i64));
        assert_eq!(is_known(&producers, 19), silent_ms < DAY, "{name}: the last is not parked");
        let restarted = restored(&[first, producers.take_dirty(END)]);
        assert_eq!([is_known(&producers, 0), is_known(&restarted, 0)], [stays; 2], "{name}");
    }
}

#[test]
fn producers_from_a_snapshot_may_retry_however_old_their_timestamps_are() {
    const DAY: u64 = 86_400_000;
    let mut seeded = restored(&[written(1, 20).take_all(END)]);
    seeded.set_limit(1);
    for (ms, stays) in [(DAY, true), (DAY + RETRY_MS - 1, true), (DAY + RETRY_MS, false)] {
        let now = Now { wall: at(9 * DAY).wall, ..at(ms) };
        seeded.set_time(now.instant);
        assert!(seeded.expire_parked(now, DAY as i64, 0) && seeded.expire(now.wall, DAY as i64));
        assert_eq!([is_known(&seeded, 0), is_known(&seeded, 19)], [stays; 2], "{ms}");
    }
}

#[test]
fn a_leader_takes_no_more_new_producers_than_are_kept_but_goes_on_taking_them() {
    let new = batch(1_000, 0, 0, 1, 0);
    for (is_crowded, share) in [(false, 1), (true, 10)] {
        let mut producers = written(1, 1);
        let mut taken_at = |ms| {
            let admits = || producers.admits(&new, at(ms).instant, is_crowded).then_some(());
            std::iter::from_fn(admits).count() as u64
        };
        assert_eq!(taken_at(0), NEW_AT_ONCE / share);
        assert_eq!([taken_at(1_000), taken_at(2_000)], [NEW_PER_SECOND / share; 2]);
        for other in [batch(0, 0, 1, 1, 0), marker(1_000, 0, 0), batch(-1, -1, -1, 1, 0)] {
            assert!(producers.admits(&other, at(2_000).instant, is_crowded), "{other:?}");
        }
    }
    const { assert!(NEW_AT_ONCE + NEW_PER_SECOND * RETRY_MS / 1_000 < MOST_PARKED as u64) };
    let mut successor = written(1, 101);
    let taken = std::iter::from_fn(|| successor.admits(&new, at(0).instant, false).then_some(()));
    assert_eq!(taken.count() as u64, NEW_AT_ONCE - 100, "the last leader may have taken those");
}

#[test]
fn a_replica_keeps_the_newest_producers_within_its_bound() {
    let mut producers = Producers { most: 50, ..Producers::new(5) };
    for id in 0..200 {
        append(&mut producers, &batch(id, 0, 0, 1, id), None);
        assert!(producers.len() + producers.parked() <= 50);
        assert!(is_known(&producers, (id - 40).max(0)));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn parking_changes_no_state_no_snapshot_and_no_cut(
        writes in proptest::collection::vec((0i64..9, 0u8..8, any::<bool>()), 1..60),
        lag in 0i64..10,
        back in 0usize..60,
    ) {
        let mut both = [Producers::new(100), Producers::new(1)];
        let (mut log, mut end, mut snapshots) = (Vec::new(), 0, [Vec::new(), Vec::new()]);
        for (offset, (id, what, snapshot)) in (0..).zip(writes) {
            let known = both[0].iter().find(|producer| producer.id.0 == id);
            let (epoch, open) = known.map_or((0, None), |known| (known.epoch.0, known.open));
            let next = known.and_then(|known| known.last).map_or(0, |last| last.last.0 + 1);
            let (header, ends) = match (what, open) {
                (0..5, Some(_)) => {
                    (marker(id, epoch + i16::from(snapshot), offset), Some(TransactionEnd::Aborted))
                }
                (0..6, None) => (batch(id, epoch, next, 1, offset), None),
                _ => (within(batch(id, epoch, next, 1, offset)), None),
            };
            log.push(header);
            end = if snapshot { (offset + 1 - lag).max(end) } else { end };
            for (producers, snapshots) in both.iter_mut().zip(&mut snapshots) {
                append(producers, &header, ends);
                if snapshot {
                    snapshots.push(producers.take_dirty(Offset(end)));
                    producers.recorded(Offset(end));
                }
            }
        }
        prop_assert_eq!(whole(&both[0]), whole(&both[1]));
        prop_assert_eq!(whole(&restored(&snapshots[0])), whole(&restored(&snapshots[1])));
        let (kept, truncated) = log.split_at(log.len().saturating_sub(back));
        let [roomy, tight] = both.map(|producers| {
            let mut rewind = producers.rewind(Offset(kept.len() as i64));
            rewind.take_truncated(truncated);
            rewind.take(Position::default(), kept);
            whole(&producers.rewound(rewind))
        });
        prop_assert_eq!(roomy, tight);
    }
}
