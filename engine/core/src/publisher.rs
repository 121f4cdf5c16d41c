//! The publisher, on shard 0: sends committed changes of the metadata to every shard, in order, and
//! tracks how far all have applied them. It does not know who committed them.
//!
//! Its input is a [`Delta`], which [`Delta::from_records`] or [`Delta::from_snapshot`] builds on a
//! helper thread, since that work grows with the change.

use std::sync::Arc;

use crate::id::ShardId;
use crate::io::context::Context;
use crate::io::message::{METADATA_SHARD, Message};
use crate::io::setup::ShardSetup;
use crate::metadata::Delta;

/// The versions of the metadata that were published and applied.
#[derive(Debug)]
pub(crate) struct Publisher {
    published: u64,
    /// By shard.
    applied: Vec<u64>,
}

impl Publisher {
    /// `None` on other shards than 0.
    pub(crate) fn new(setup: &ShardSetup) -> Option<Publisher> {
        let published = setup.image.version();
        let applied = vec![published; usize::from(setup.shards)];
        (setup.id == METADATA_SHARD).then_some(Publisher { published, applied })
    }

    /// Sends the next committed change to every shard. Earlier ones need not be applied yet.
    pub(crate) fn publish(&mut self, delta: &Arc<Delta>, cx: &mut Context<'_>) {
        let (version, before) = (delta.version, self.published);
        assert!(version > before, "metadata version {version} is published after {before}");
        self.published = version;
        for shard in cx.placement.shards() {
            cx.send(shard, Message::Publish(delta.clone()));
        }
    }

    /// A shard has applied a change. Returns the version that every shard has applied.
    pub(crate) fn on_applied(&mut self, from: ShardId, version: u64) -> u64 {
        self.applied[usize::from(from.0)] = version;
        self.applied.iter().copied().fold(version, u64::min)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_is_applied_when_the_slowest_shard_has_it() {
        let setup = ShardSetup { shards: 3, ..ShardSetup::small([]) };
        let mut publisher = Publisher::new(&setup).expect("shard 0");
        // The shard, the version that it reports, and the version that all have then.
        let reports = [(0, 4, 0), (0, 9, 0), (1, 4, 0), (2, 4, 4), (2, 9, 4), (1, 9, 9)];
        for (shard, version, all) in reports {
            assert_eq!(publisher.on_applied(ShardId(shard), version), all, "{shard}: {version}");
        }
    }
}
