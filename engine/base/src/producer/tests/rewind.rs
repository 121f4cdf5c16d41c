//! A truncation whose search for earlier batches stops before it has seen them all.

use super::*;

/// The search stops at the log start, at the local start, or at its limit of bytes.
#[test]
fn a_producer_continues_if_the_search_finds_only_its_marker() {
    let data = |sequence, offset| within(batch(ID.0, 0, sequence, 1, offset));
    let out_of_order = |expected| Verdict::OutOfOrder { expected, got: Sequence(7) };
    // The batch at offset 0, the first offset searched, and the verdict on sequence 7.
    for (first, searched, verdict) in [
        (data(0, 0), 0, out_of_order(Sequence(1))),
        (data(0, 0), 1, Verdict::Accept),
        (batch(8, 0, 0, 1, 0), 1, out_of_order(Sequence(0))),
    ] {
        let (mut producers, kept) = (Producers::new(10), [first, marker(ID.0, 0, 1)]);
        append(&mut producers, &kept[0], None);
        append(&mut producers, &kept[1], Some(TransactionEnd::Committed));
        (1..7).for_each(|at| append(&mut producers, &data(at, i64::from(at) + 1), None));
        let mut rewind = producers.rewind(Offset(2));
        let from = Position { segment: Offset::ZERO, at: searched as u64 * 10 };
        rewind.take(from, &kept[searched..]);
        let found = producers.rewound(rewind).check(&batch(ID.0, 0, 7, 1, 2), Decision::default());
        assert_eq!(found, verdict, "{first:?} from {searched}");
    }
}
