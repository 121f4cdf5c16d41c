//! Segments cannot tell offsets that were deleted from those of a lost file. The intact appends of
//! manifests can, even if the manifest as a whole is broken or outdated.

use std::collections::{BTreeMap, BTreeSet};

use crate::file::SegmentId;
use crate::id::{Offset, TopicPartition};
use crate::little_endian::Fields;
use crate::manifest::record::{APPEND_HEADER, Record, append_at, decode_body};

/// The offsets that a log is known to lack on purpose.
#[derive(Debug, Default)]
pub(super) struct Deletions {
    pub(super) log_start: Offset,
    /// Compacted segments, each with the base offset of the next segment.
    pub(super) compacted: BTreeSet<(SegmentId, Offset)>,
}

/// Adds the deletions that the bytes of a manifest prove.
pub(super) fn collect(mut manifest: &[u8], all: &mut BTreeMap<TopicPartition, Deletions>) {
    while let Some(length) = Fields::new(manifest).u32() {
        let records = append_at(manifest, 0).and_then(|(body, _)| decode_body(body));
        for record in records.into_iter().flatten() {
            match record {
                Record::Partition { partition, log_start: offset, .. }
                | Record::LogStart { partition, offset } => {
                    let known = &mut all.entry(partition).or_default().log_start;
                    *known = offset.max(*known);
                }
                Record::Closed { segment, end, .. } if segment.generation.cleaning > 0 => {
                    let log = all.entry(segment.partition).or_default();
                    log.compacted.insert((segment, end.next_offset));
                }
                _ => {}
            }
        }
        manifest = manifest.get(APPEND_HEADER + length as usize..).unwrap_or_default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::record::encode;

    #[test]
    fn only_intact_appends_prove_a_log_start() {
        let partition = TopicPartition::METADATA;
        let append = |at| encode(&[Record::LogStart { partition, offset: Offset(at) }]);
        let len = append(0).len();
        for (flipped, proven) in [(len - 1, 9), (len + 4, 9), (3 * len - 2, 6), (len, 3)] {
            let (mut bytes, mut all) = ([3, 6, 9].map(append).concat(), BTreeMap::new());
            bytes[flipped] ^= 1;
            collect(&bytes, &mut all);
            assert_eq!(all[&partition].log_start, Offset(proven), "byte {flipped}");
        }
    }
}
