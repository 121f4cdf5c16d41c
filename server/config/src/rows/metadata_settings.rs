//! The rows for the metadata log and its snapshots.

use crate::setting::{Form, INT_MAX, Kind, LONG_MAX, MIB, Setting, Unit, int, long, row};

pub(crate) const METADATA: &[Setting] = &[
    row("metadata.log.dir", Kind::Text(Form::File)).doc(
        "The directory of the metadata log and of a controller's files; unset, the first of \
         `log.dirs`. If `log.dirs` does not have it, it gets no partitions, a broker runs one \
         more shard for it, and a node that is only a controller uses no other directory. \
         Metadata that exist in another directory stay there, with a warning that says how to \
         move them.",
    ),
    row("metadata.log.max.record.bytes.between.snapshots", long(1, LONG_MAX).of(Unit::Bytes))
        .default("20MiB")
        .doc("A snapshot is written when the log has grown by this much; a start reads that part."),
    row("metadata.log.max.snapshot.interval.ms", long(0, LONG_MAX).of(Unit::Millis))
        .default("1h")
        .doc("A snapshot is written after this time if anything has changed; 0 for never."),
    row("metadata.log.segment.bytes", int(8 * MIB, INT_MAX).of(Unit::Bytes)).default("1GiB").doc(
        "The size at which a segment of the metadata log is closed; a snapshot closes it too.",
    ),
    row("metadata.log.segment.ms", long(1, LONG_MAX).of(Unit::Millis))
        .default("7d")
        .doc("The age at which a segment of the metadata log is closed."),
    row("metadata.max.retention.bytes", long(0, LONG_MAX).or_negative().of(Unit::Bytes))
        .default("100MiB")
        .doc(
            "After a snapshot, segments of the metadata log beyond this size are deleted if two \
         snapshots have their records; negative for no limit.",
        ),
    row("metadata.max.retention.ms", long(0, LONG_MAX).or_negative().of(Unit::Millis))
        .default("7d")
        .doc(
            "After a snapshot, segments of the metadata log beyond this age are deleted if two \
         snapshots have their records; negative for no limit.",
        ),
];
