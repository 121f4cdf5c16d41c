//! When the state of its shards makes a broker ask to be fenced.

use super::controller::settings;
use crate::id::{Instant, ShardId};
use crate::io::lifecycle::DiskState::{self, Full, Hung, Working};
use crate::io::notice::lifecycle::FenceReason::{self, FullDisk, HungDisk, SilentShard};
use crate::lifecycle::Step;
use crate::lifecycle::health::ShardHealth;

/// The second, the report of shard 1, whether the broker is dispensable, and the reason then.
type Row = (u64, Option<DiskState>, bool, Option<FenceReason>);

#[test]
fn hung_silent_and_full_shards_fence_the_broker_until_they_recover() {
    let second = ShardId(1);
    let stories: [(&str, &[Row]); 5] = [
        (
            "hung",
            &[(0, Some(Hung), false, Some(HungDisk(second))), (1, Some(Working), false, None)],
        ),
        (
            "silent",
            &[
                (0, None, true, None),
                (9, None, true, None),
                (10, None, true, Some(SilentShard(second))),
                (11, Some(Working), true, None),
            ],
        ),
        (
            "full",
            &[
                (0, Some(Full), true, None),
                (3, Some(Full), true, None),
                (4, Some(Full), true, Some(FullDisk)),
                (5, Some(Working), true, None),
            ],
        ),
        ("full and needed", &[(0, Some(Full), false, None), (60, Some(Full), false, None)]),
        (
            "full and needed back",
            &[
                (0, Some(Full), true, None),
                (4, Some(Full), true, Some(FullDisk)),
                (5, Some(Full), false, None),
                (60, Some(Full), true, None),
                (61, Some(Working), true, None),
                (62, Some(Full), true, None),
                (66, Some(Full), true, Some(FullDisk)),
            ],
        ),
    ];
    for (name, rows) in stories {
        let mut health = ShardHealth::new(&settings(), 2);
        for (at, report, is_dispensable, expected) in rows {
            report.iter().for_each(|state| _ = health.on_report(second, *state));
            let mut step = Step::at(Instant(0).plus_ms(at * 1_000));
            let reason = health.advance(false, Some(*is_dispensable), &mut step);
            assert_eq!(reason, *expected, "{name}, second {at}");
        }
    }
}
