//! The rescue files of logs that are gone. A start misses a file that the manifest names, so they
//! are removed once a manifest without their names has replaced it.
//!
//! If the partition's next log fails in the same start, its rescue file has the same name. So that
//! file is not written before the old one is gone, and until then no other shard gets the
//! partition.

use std::collections::BTreeSet;

use crate::file::RescueFile;
use crate::id::TopicPartition;
use crate::io::context::Context;
use crate::io::effect::FileAction;
use crate::storage::{Operation, Storage};

/// Those of one shard.
#[derive(Debug, Default)]
pub(super) struct SpentRescues {
    /// The manifest may name these.
    named: BTreeSet<RescueFile>,
    /// The manifest that is being written does not name these.
    omitted: BTreeSet<RescueFile>,
    /// The removals of these are in flight.
    removing: BTreeSet<RescueFile>,
    wants_manifest: bool,
}

impl SpentRescues {
    pub(super) fn add(&mut self, files: impl IntoIterator<Item = RescueFile>) {
        self.named.extend(files);
    }

    /// Has the manifest replaced, if that lets a file go.
    pub(super) fn request_manifest(&mut self) {
        self.wants_manifest = !self.named.is_empty();
    }

    pub(super) fn wants_manifest(&self) -> bool {
        self.wants_manifest
    }

    /// A new manifest lists its files.
    pub(super) fn omitted(&mut self) {
        self.omitted.append(&mut self.named);
        self.wants_manifest = false;
    }
}

impl Storage {
    /// Whether a partition has such a file, which is then removed as soon as the disk takes writes.
    pub(super) fn awaits_spent_rescue(&mut self, partition: TopicPartition) -> bool {
        let is_own = |file: &RescueFile| file.partition == partition;
        if self.flusher.releasing.spent.named.iter().any(is_own) && !self.is_out_of_space() {
            self.hasten_spent_rescues();
        }
        let SpentRescues { named, omitted, removing, .. } = &self.flusher.releasing.spent;
        named.iter().chain(omitted).chain(removing).any(is_own)
    }

    /// Whether a new rescue file must wait, because the manifest may give its name the length of an
    /// old one. A removal in flight is no obstacle, since a shard's actions on files keep their
    /// order.
    pub(super) fn is_rescue_name_taken(&mut self, file: RescueFile) -> bool {
        let spent = &self.flusher.releasing.spent;
        let (is_named, is_omitted) = (spent.named.contains(&file), spent.omitted.contains(&file));
        if is_named {
            self.hasten_spent_rescues();
        }
        is_named || is_omitted
    }

    fn hasten_spent_rescues(&mut self) {
        let spent = &mut self.flusher.releasing.spent;
        self.wants_turn |= !std::mem::replace(&mut spent.wants_manifest, true);
    }

    /// A new manifest is durable.
    pub(super) fn remove_spent_rescues(&mut self, cx: &mut Context<'_>) {
        let files = std::mem::take(&mut self.flusher.releasing.spent.omitted);
        if files.is_empty() {
            return;
        }
        for file in files {
            self.flusher.releasing.spent.removing.insert(file);
            let id = self.begin(Operation::SpentRescue(file), cx);
            cx.file(id, FileAction::RemoveRescue(file));
        }
        self.retry_rescues(cx);
    }

    /// A removal has ended. If it has failed, the next start removes the file.
    pub(super) fn on_spent_rescue(&mut self, file: RescueFile) {
        self.flusher.releasing.spent.removing.remove(&file);
    }
}
