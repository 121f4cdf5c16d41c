//! Where a log without a manifest starts: its [start marker](LogImage::start_marker) tells. The
//! marker follows the manifest, so it may be behind, but never ahead.

use std::collections::BTreeMap;

use crate::boot::effect::{BootAnswer, BootEffect};
use crate::boot::replay::Offline;
use crate::file::SegmentId;
use crate::id::TopicPartition;
use crate::journal::scan::FoundEntry;
use crate::log::LogImage;

/// The markers of the logs that are rescanned.
#[derive(Debug, Default)]
pub(super) struct StartMarkers {
    all: BTreeMap<TopicPartition, SegmentId>,
    is_asked: bool,
}

impl StartMarkers {
    /// The first effect of a batch.
    pub(super) fn ask(&mut self, partition: TopicPartition) -> BootEffect {
        self.is_asked = true;
        BootEffect::ListStartMarkers(partition)
    }

    /// Returns the other answers. A directory that cannot be listed fails the list of segments too.
    pub(super) fn take_answer(&mut self, mut answers: Vec<BootAnswer>) -> Vec<BootAnswer> {
        if std::mem::take(&mut self.is_asked)
            && let BootAnswer::Segments(found) = answers.remove(0)
        {
            let found = found.into_iter().map(|(marker, _)| marker);
            let last = found.max_by_key(|marker| (marker.generation.cut, marker.base));
            self.all.extend(last.map(|marker| (marker.partition, marker)));
        }
        answers
    }

    /// The segment with which a log without any file begins. `None` also if the journal has live
    /// records of an earlier segment.
    pub(super) fn first_segment(
        &self,
        partition: TopicPartition,
        entries: &[FoundEntry],
    ) -> Option<SegmentId> {
        let marker = *self.all.get(&partition)?;
        let mut earlier = entries.iter().filter(|it| it.head.position.segment < marker.base);
        earlier.all(|entry| entry.head.next_offset <= marker.base).then_some(marker)
    }

    /// Raises the start of a replayed log. A truncation since the marker was made may have put
    /// other records below it, so the marker counts only if all segments there are older.
    pub(super) fn apply(
        &self,
        partition: TopicPartition,
        log: &mut LogImage,
    ) -> Result<(), Offline> {
        let Some(marker) = self.all.get(&partition) else { return Ok(()) };
        let mut below = log.segments.iter().take_while(|segment| segment.base < marker.base);
        if below.any(|segment| segment.generation.cut > marker.generation.cut) {
            return Ok(());
        }
        let (start, end) = (marker.base, log.end.offset);
        if end < start {
            return Err(Offline::Unknown(format!(
                "its manifest is lost, and its segments end at offset {end}, below its log start \
                 offset {start} (restore its files, or move its `.log` files away to continue \
                 with an empty log)"
            )));
        }
        log.log_start = log.log_start.max(start);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file::SegmentGeneration;
    use crate::id::Offset;
    use crate::position::{LogVersion, SegmentEnd};

    #[test]
    fn a_marker_raises_the_start_unless_a_truncation_has_followed_it() {
        let partition = TopicPartition::METADATA;
        // The log has the offsets 5 to 9, and one truncation. `None`: it is offline.
        for (name, found, expected) in [
            ("no marker", &[][..], Some(5)),
            ("behind the files", &[(3, 1)], Some(5)),
            ("inside the log", &[(7, 1)], Some(7)),
            ("at its end", &[(10, 1)], Some(10)),
            ("after its end", &[(11, 1)], None),
            ("before the truncation", &[(11, 0)], Some(5)),
            ("after a truncation that no file shows", &[(7, 2)], Some(7)),
            ("several", &[(9, 0), (7, 1), (6, 1)], Some(7)),
        ] {
            let found = found.iter().map(|&(base, cut)| {
                let generation = SegmentGeneration::appended(cut);
                (SegmentId { partition, base: Offset(base), generation }, 0)
            });
            let mut markers = StartMarkers::default();
            markers.ask(partition);
            assert!(markers.take_answer(vec![BootAnswer::Segments(found.collect())]).is_empty());
            let mut log = LogImage::starting(LogVersion::default(), Offset(5));
            log.end.offset = Offset(10);
            log.segments[0].generation.cut = 1;
            let start = markers.apply(partition, &mut log).ok().map(|()| log.log_start.0);
            assert_eq!(start, expected, "{name}");
        }
    }

    #[test]
    fn a_truncation_above_a_marker_brings_no_deleted_record_back() {
        let partition = TopicPartition::METADATA;
        // The log has the offsets 0 to 9. Those from 5 on were appended after a truncation.
        for (marked, expected) in [(3, 3), (5, 5), (6, 0)] {
            let mut log = LogImage::empty(LogVersion::default());
            log.roll(SegmentEnd { next_offset: Offset(5), bytes: 100 });
            log.end.offset = Offset(10);
            log.segments[1].generation.cut = 1;
            let all = [(partition, SegmentId::new(partition, Offset(marked)))].into();
            StartMarkers { all, is_asked: false }.apply(partition, &mut log).unwrap();
            assert_eq!(log.log_start, Offset(expected), "{marked}");
        }
    }
}
