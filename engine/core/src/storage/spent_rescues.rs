//! The rescue files of logs that are gone. A start misses a file that the manifest names, so they
//! are removed once a manifest without their names has replaced it.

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
    wants_manifest: bool,
}

impl SpentRescues {
    pub(super) fn add(&mut self, files: impl IntoIterator<Item = RescueFile>) {
        self.named.extend(files);
    }

    /// A partition has returned and failed again: its new rescue file has the same name.
    pub(super) fn keep(&mut self, file: RescueFile) {
        self.named.remove(&file);
        self.omitted.remove(&file);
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
    /// Whether a partition has such a file, which is then removed soon. Another shard would give
    /// its own rescue file the same name, so the log must not leave before.
    pub(super) fn awaits_spent_rescue(&mut self, partition: TopicPartition) -> bool {
        let spent = &mut self.flusher.releasing.spent;
        let is_own = |file: &RescueFile| file.partition == partition;
        let is_named = spent.named.iter().any(is_own);
        if is_named && !std::mem::replace(&mut spent.wants_manifest, true) {
            self.wants_turn = true;
        }
        is_named || spent.omitted.iter().any(is_own)
    }

    /// A new manifest is durable.
    pub(super) fn remove_spent_rescues(&mut self, cx: &mut Context<'_>) {
        for file in std::mem::take(&mut self.flusher.releasing.spent.omitted) {
            let id = self.begin(Operation::Nothing, cx);
            cx.file(id, FileAction::RemoveRescue(file));
        }
    }
}
