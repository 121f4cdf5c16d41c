//! What holds for any response. The mutation test and the fuzz target share this file.

use bytes::Bytes;
use corelog_base::id::Timestamp;
use corelog_base::record::batch::crc_matches;
use corelog_base::record::split;

use super::{Comparison, Malformed, Run, compare, prepare};

pub(crate) const NOW: Timestamp = Timestamp(1_800_000_000_000);

/// Calls `prepare`, and asserts that the run is fit for an append.
pub(crate) fn checked(response: &[u8], end: i64) -> Result<Run, Malformed> {
    let response = Bytes::copy_from_slice(response);
    assert!(!matches!(compare(&response, &response), Ok(Comparison::Different(_))));
    let run = prepare(response.clone(), end, NOW)?;
    let (mut next, mut last_data) = (end, None);
    for batch in split(&run.batches) {
        let (header, batch) = batch.expect("a whole batch");
        assert!(crc_matches(&header, &batch) && header.last_offset_delta >= 0, "{header:?}");
        assert!(!(0..1 << 62).contains(&header.producer_id.0), "{header:?}");
        assert_eq!(header.base_offset.0, next);
        next = header.next_offset().0;
        if header.count() > 0 && !header.is_control() {
            last_data = Some(batch);
        }
    }
    assert_eq!((run.end, &run.last_data), (next, &last_data));
    let again = prepare(run.batches.clone(), end, NOW).expect("a mirror can be mirrored");
    assert_eq!(again.batches, run.batches);
    assert!(!matches!(compare(&run.batches, &response), Ok(Comparison::Different(_))));
    Ok(run)
}

/// Makes the outer CRCs match, so that damage reaches the code behind them.
pub(crate) fn renew_crcs(mut rest: &mut [u8]) {
    while let Some(&[.., a, b, c, d]) = rest.first_chunk::<12>()
        && let len @ 14.. = u32::from_be_bytes([a, b, c, d]) as usize
        && let Some(batch) = rest.split_off_mut(..12 + len)
    {
        if batch[16] == 2 {
            let crc = crc32c::crc32c(&batch[21..]);
            batch[17..21].copy_from_slice(&crc.to_be_bytes());
        } else {
            let mut crc = flate2::Crc::new();
            crc.update(&batch[16..]);
            batch[12..16].copy_from_slice(&crc.sum().to_be_bytes());
        }
    }
}
