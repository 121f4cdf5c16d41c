//! Stored records for tests.

use corelog_core::id::Offset;
use corelog_core::record::{BatchBuilder, BatchHeader, Codec, NewRecord, Record, Records};

/// Shows the record to `look` as a consumer finds it at this offset.
pub(super) fn with_record<T>(
    offset: i64,
    record: NewRecord<'_>,
    look: impl FnOnce(&Record<'_>) -> T,
) -> T {
    let mut builder = BatchBuilder::new(Codec::None).base_offset(Offset(offset));
    builder.append(record);
    let batch = builder.build().expect("small");
    let header = BatchHeader::parse(&batch).expect("whole");
    let records = Records::open(&header, &batch, 1 << 20).expect("not compressed");
    let record = records.iter().next().expect("one record").expect("well formed");
    look(&record)
}
