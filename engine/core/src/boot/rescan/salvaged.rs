//! The rescan of logs in a salvage. A log continues from its manifest's state if the segments bear
//! that out, so that only its last segments are read.

use crate::boot::effect::{BootAnswer, BootEffect};
use crate::boot::replay::Replay;
use crate::boot::rescan::{Reading, Rescan};
use crate::boot::verify::{Verified, Verify};
use crate::file::{SegmentGeneration, SegmentId};
use crate::id::TopicPartition;
use crate::journal::scan::FoundEntry;
use crate::position::SegmentEnd;

impl Rescan {
    /// Takes in an answer for the log whose state is checked. Returns the next read of the check.
    pub(super) fn verify(&mut self, mut verify: Verify, answer: BootAnswer) -> Option<BootEffect> {
        let partition = verify.partition;
        let is_redundant = self.salvaged[&partition].is_redundant;
        let verified = match answer {
            BootAnswer::Segments(files) => verify.list(files),
            BootAnswer::Bytes(bytes) => verify.parse(&bytes),
            // The only copy is served by its manifest's state, and only the bad range fails.
            BootAnswer::Failed(_) if !is_redundant && verify.file().is_some() => {
                Verified::LacksFile
            }
            BootAnswer::Failed(error) => {
                self.begin_reading(partition);
                let file = verify.file();
                self.list_salvaged(partition, &mut verify.files);
                self.reading.as_mut().expect("a log is being read").fail(file, &error);
                return None;
            }
            other => unreachable!("a check of segments is answered {other:?}"),
        };
        let entries = self.entries.entry(partition).or_default();
        match verified {
            Verified::Read(read) => {
                self.verifying = Some(verify);
                return Some(read);
            }
            Verified::LacksFile => _ = self.states.insert(partition, verify.state),
            Verified::Holds if !Replay::new(partition, verify.state.clone()).lacks_cut(entries) => {
                self.reading =
                    Some(Reading { ends_at_error: !is_redundant, ..Reading::after(verify) });
            }
            Verified::Holds | Verified::Differs => {
                self.begin_reading(partition);
                self.take(BootAnswer::Segments(verify.files));
            }
        }
        None
    }

    /// Prepares a log that is read from its first segment on, once its files are known.
    pub(super) fn list_salvaged(
        &mut self,
        partition: TopicPartition,
        files: &mut Vec<(SegmentId, u64)>,
    ) {
        let (salvaged, entries) =
            (self.salvaged[&partition], self.entries.entry(partition).or_default());
        let reading = self.reading.as_mut().expect("a log is being read");
        reading.is_redundant = salvaged.is_redundant;
        let was_truncated = entries.iter().any(|entry| entry.head.version.change > 0)
            || files.iter().any(|(file, _)| file.generation.cut > 0);
        if salvaged.may_lack_records && was_truncated {
            // Nothing tells which generation of a segment the remaining entries belong to.
            entries.clear();
            reading.cut = None;
        } else if !salvaged.may_lack_records && reading.cut.is_none() {
            add_unwritten(files, entries);
        }
    }
}

/// A power cut may keep the file of a later segment and lose that of the first, which the journal
/// still has in full.
fn add_unwritten(files: &mut Vec<(SegmentId, u64)>, entries: &[FoundEntry]) {
    let first = files.first().map(|(file, _)| *file);
    let heads = entries.iter().map(|entry| entry.head);
    let earlier = heads.filter(|head| first.is_none_or(|file| head.position.segment < file.base));
    let whole = earlier.rev().take_while(|head| head.reference.is_none());
    if let Some(head) = whole.filter(|head| head.position.at == 0).last() {
        let generation = SegmentGeneration::appended(first.map_or(0, |file| file.generation.cut));
        let (partition, base) = (head.partition, head.position.segment);
        files.insert(0, (SegmentId { partition, base, generation }, 0));
    }
}

impl Reading {
    /// Continues after a state that holds.
    fn after(verify: Verify) -> Reading {
        let active = verify.state.segment_id(verify.partition, verify.state.end.position.segment);
        let first = (active, verify.len_of(active).unwrap_or(0));
        let Verify { partition, state, mut files, partial, .. } = verify;
        files.retain(|(file, _)| file.base > active.base && file.generation == active.generation);
        let segments = std::iter::once(first).chain(files).collect();
        Reading { image: state, partial, segments, ..Reading::new(partition) }
    }

    /// A log that ends in a compacted segment continues in a new file.
    pub(super) fn leave_compacted(&mut self) {
        let end = self.image.end;
        let active = self.image.segments.last_mut().expect("a log has an active segment");
        if end.position.at == 0 {
            active.generation.cleaning = 0;
        } else if active.generation.cleaning > 0 {
            self.partial.clear();
            self.image.roll(SegmentEnd { next_offset: end.offset, bytes: end.position.at });
        }
    }
}
