//! Lets a commit and its overwrites share one flush. They form a *group*. Once all have ended,
//! a *round* syncs the journal file, which flushes the device.
//!
//! Rounds do not overlap, since only one of two concurrent syncs learns of a failure. The groups
//! that are written during a round share the next.

use std::collections::VecDeque;
use std::mem;
use std::sync::Arc;

use corelog_core::id::EffectId;
use corelog_os::SharedFd;

#[derive(Default)]
struct Group {
    writing: Vec<EffectId>,
    written: Vec<EffectId>,
    files: Vec<SharedFd>,
}

/// The groups of a shard, oldest first, and the round in flight.
#[derive(Default)]
pub(super) struct FlushGroups {
    groups: VecDeque<Group>,
    /// The writes that the round makes durable.
    covered: Vec<EffectId>,
    syncs_in_flight: usize,
    /// No sync is trusted after one has failed.
    has_failed: bool,
}

impl FlushGroups {
    pub(super) fn is_empty(&self) -> bool {
        self.groups.is_empty() && self.syncs_in_flight == 0
    }

    /// Begins a group, with the journal files that it writes to.
    pub(super) fn begin(&mut self, writing: Vec<EffectId>, files: Vec<SharedFd>) {
        assert!(!files.is_empty(), "a group syncs its journal file");
        self.groups.push_back(Group { writing, written: Vec::new(), files });
    }

    /// A write has ended. The caller reports one that is not written in place.
    pub(super) fn write_ended(&mut self, write: EffectId, is_written: bool) {
        let group = self.groups.iter_mut().find(|group| group.writing.contains(&write));
        let group = group.expect("a write in flight has a group");
        group.writing.retain(|other| *other != write);
        group.written.extend(is_written.then_some(write));
    }

    /// The files to sync now.
    pub(super) fn next_round(&mut self) -> Vec<SharedFd> {
        let mut files = Vec::new();
        if self.syncs_in_flight == 0 {
            while let Some(group) = self.groups.pop_front_if(|group| group.writing.is_empty()) {
                self.covered.extend(group.written);
                files.extend(group.files);
            }
            files.sort_unstable_by_key(Arc::as_ptr);
            files.dedup_by(|one, other| Arc::ptr_eq(one, other));
            self.syncs_in_flight = files.len();
        }
        files
    }

    /// A sync has ended. Returns the writes to report, and whether they are durable.
    pub(super) fn sync_ended(&mut self, is_synced: bool) -> (Vec<EffectId>, bool) {
        self.syncs_in_flight -= 1;
        self.has_failed |= !is_synced;
        let is_over = self.syncs_in_flight == 0;
        (if is_over { mem::take(&mut self.covered) } else { Vec::new() }, !self.has_failed)
    }
}

#[cfg(test)]
mod tests {
    use corelog_os::event::EventFd;

    use super::*;

    #[test]
    fn a_write_is_reported_after_all_syncs_of_a_round_that_began_after_its_end() {
        // Groups ab, cd and ef; the last in the next file. A letter ends a write, in upper case
        // with an error; + and - end a sync. Then the syncs of each round, and the reported writes.
        for (name, events, expected) in [
            ("one flush for a group", "ab+", "1ab"),
            ("a write is in flight", "a", ""),
            ("groups wait for earlier ones", "cdab+", "1abcd"),
            ("written during a round", "abcd+", "1ab1"),
            ("the next round is shared", "abcdef+++", "1ab2cdef"),
            ("a sync is in flight", "abcdef++", "1ab2"),
            ("a failed write", "Ab+", "1b"),
            ("the file of a failed write is synced", "abcdEf+++", "1ab2cdf"),
            ("one sync of two fails", "abcdef+-+", "1ab2CDEF"),
            ("a failure lasts", "ab-cd+", "1AB1CD"),
        ] {
            let [first, next] = [(); 2].map(|()| EventFd::new().expect("eventfd").descriptor());
            let id = |letter: u8| EffectId(letter.to_ascii_lowercase().into());
            let (mut groups, mut found) = (FlushGroups::default(), String::new());
            for (writes, journal) in [(b"ab", &first), (b"cd", &first), (b"ef", &next)] {
                groups.begin(writes.map(id).into(), vec![journal.clone()]);
            }
            for event in events.bytes() {
                if event.is_ascii_alphabetic() {
                    groups.write_ended(id(event), event.is_ascii_lowercase());
                } else {
                    let (writes, is_durable) = groups.sync_ended(event == b'+');
                    let names = String::from_iter(writes.iter().map(|id| char::from(id.0 as u8)));
                    found += &if is_durable { names } else { names.to_uppercase() };
                }
                found += groups.next_round().len().to_string().trim_matches('0');
            }
            assert_eq!(found, expected, "{name}");
        }
    }
}
