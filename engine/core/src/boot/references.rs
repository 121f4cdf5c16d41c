//! Whether the last commits of a journal are whole: those that nobody says were complete, and that
//! refer to blocks of segments. If these are not what was written, the commit never counted, and
//! none after it (docs/design/storage.md, commits).

use std::collections::BTreeMap;

use crate::boot::effect::{BootAnswer, BootEffect};
use crate::boot::manifest::ManifestState;
use crate::file::SegmentId;
use crate::id::TopicPartition;
use crate::journal::commit::Seq;
use crate::journal::scan::{Scan, Unsure};

/// Bytes that are read in one go, unless one reference has more.
const READ_AT_ONCE: u64 = 64 << 20;

/// References being checked.
#[derive(Debug, Default)]
pub(super) struct References {
    /// Those that are left, the next one last.
    unsure: Vec<Unsure>,
    reading: Vec<Unsure>,
    listing: Vec<TopicPartition>,
    /// Lengths of the files that there are.
    files: BTreeMap<SegmentId, u64>,
}

impl References {
    /// Those of commits that neither another one nor a manifest says were complete.
    /// `whole`: no manifest is lost, so that journals which none knows do not matter.
    pub(super) fn new(scan: &Scan, manifests: &[ManifestState], whole: bool) -> References {
        let mut unsure = scan.unsure(|incarnation| {
            let known = manifests.iter().find(|one| one.header.incarnation == incarnation);
            let durable = known.map(|manifest| manifest.durable);
            durable.or((!whole).then_some(Seq(0)))
        });
        unsure.reverse();
        let mut listing: Vec<_> = unsure.iter().map(|one| one.blocks.segment.partition).collect();
        listing.sort_unstable();
        listing.dedup();
        References { unsure, listing, ..References::default() }
    }

    /// Takes in what was read, and says what is to be read next; nothing when all are checked.
    pub(super) fn step(&mut self, answers: Vec<BootAnswer>, scan: &mut Scan) -> Vec<BootEffect> {
        for answer in &answers {
            if let BootAnswer::Segments(files) = answer {
                self.files.extend(files.iter().copied());
            }
        }
        for (unsure, answer) in std::mem::take(&mut self.reading).iter().zip(&answers) {
            if matches!(answer, BootAnswer::Bytes(bytes) if !unsure.blocks.are(bytes)) {
                scan.forget(unsure);
            }
        }
        if !self.listing.is_empty() {
            return self.listing.drain(..).map(BootEffect::ListSegments).collect();
        }
        let (mut effects, mut bytes) = (Vec::new(), 0);
        while let Some(unsure) = self.unsure.pop_if(|_| bytes < READ_AT_ONCE) {
            let blocks = unsure.blocks;
            // Its name was durable before: the topic is gone, or somebody has removed the file.
            // That concerns one partition, not all that the commit has.
            if self.files.contains_key(&blocks.segment) {
                bytes += u64::from(blocks.len);
                effects.push(BootEffect::ReadSegment(blocks.segment, blocks.at, blocks.len));
                self.reading.push(unsure);
            }
        }
        effects
    }
}

#[cfg(test)]
mod tests {
    use corelog_mem::{BLOCK, SlabWriter};

    use super::*;
    use crate::file::JournalFile;
    use crate::id::{Offset, ShardId};
    use crate::journal::commit::CommitBuilder;
    use crate::journal::entry::{EntryHead, EntryKind, Reference};
    use crate::journal::scan::tests::LIFE;
    use crate::manifest::record::{Header, Record};
    use crate::position::{LogVersion, Position};

    /// A journal of one commit, which refers to a block.
    fn journal() -> Scan {
        let head = EntryHead {
            kind: EntryKind::Data,
            partition: TopicPartition::METADATA,
            version: LogVersion::default(),
            position: Position::default(),
            next_offset: Offset(1),
            len: 4096,
            reference: Some(Reference { at: 0, len: 4096, cut: 0, checksum: 0 }),
        };
        let mut builder = CommitBuilder::new(SlabWriter::new(BLOCK));
        builder.push(&head, std::iter::empty());
        let mut scan = Scan::default();
        let file = JournalFile { shard: ShardId(0), slot: 0 };
        scan.file(file, builder.finish(LIFE, Seq(1), Seq(0)).bytes());
        scan
    }

    /// Once a manifest has it as complete, its blocks may have been cut off their segment.
    #[test]
    fn a_commit_is_checked_unless_a_manifest_says_that_it_was_complete() {
        let header = Header { start: 1, shard: ShardId(0), shards: 1, incarnation: LIFE };
        let manifest = ManifestState::replay(vec![Record::Header(header), Record::Needed(Seq(1))]);
        let manifest = manifest.expect("whole");
        let says = |durable| vec![ManifestState { durable: Seq(durable), ..manifest.clone() }];
        for (name, manifests, whole, checked) in [
            ("not known to be complete", says(0), true, 1),
            ("complete", says(1), true, 0),
            ("of a journal that does not matter", vec![], true, 0),
            ("its manifest may be lost", vec![], false, 1),
        ] {
            let references = References::new(&journal(), &manifests, whole);
            assert_eq!(references.unsure.len(), checked, "{name}");
        }
    }
}
