//! The publisher, on shard 0: sends committed changes of the metadata to every shard, in order, and
//! tracks how far all have applied them. It does not know who committed them.
//!
//! Its input is a [`Delta`], which [`Delta::from_records`] or [`Delta::from_snapshot`] builds on a
//! helper thread, since that work grows with the change. The same job finds the default owners of
//! new replicas, by going on from the last placement that was published.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::id::ShardId;
use crate::io::context::Context;
use crate::io::message::{METADATA_SHARD, Message};
use crate::io::setup::ShardSetup;
use crate::metadata::{Delta, Image};
use crate::placement::{DefaultOwners, Placement};

/// Unapplied deltas with which a shard no longer counts as [behind](Publisher::behind).
const UNAPPLIED: usize = 2;

/// The images that were published and applied.
#[derive(Debug)]
pub(crate) struct Publisher {
    /// By shard: the image that it has applied, then those that it has been sent.
    shards: Vec<VecDeque<Arc<Image>>>,
    /// With the latest image that any shard has been sent.
    placement: Arc<Placement>,
}

impl Publisher {
    /// `None` on other shards than 0.
    pub(crate) fn new(setup: &ShardSetup) -> Option<Publisher> {
        let shards = vec![[setup.image.clone()].into(); usize::from(setup.shards)];
        (setup.id == METADATA_SHARD)
            .then(|| Publisher { shards, placement: setup.placement().into() })
    }

    /// The default owners that the next change must keep.
    pub(crate) fn placement(&self) -> &Arc<Placement> {
        &self.placement
    }

    /// Sends the next committed change to every shard. Earlier ones need not be applied yet.
    pub(crate) fn publish(
        &mut self,
        delta: &Arc<Delta>,
        defaults: &Arc<DefaultOwners>,
        cx: &mut Context<'_>,
    ) {
        self.publish_to(cx.placement.shards(), delta, defaults, cx);
    }

    /// The same for some shards, whose latest image is the one before the change.
    pub(crate) fn publish_to(
        &mut self,
        shards: impl IntoIterator<Item = ShardId>,
        delta: &Arc<Delta>,
        defaults: &Arc<DefaultOwners>,
        cx: &mut Context<'_>,
    ) {
        assert!(delta.version >= self.placement.image().version(), "the metadata go back");
        self.placement = self.placement.following(delta.image.clone(), defaults.clone()).into();
        for shard in shards {
            let images = &mut self.shards[usize::from(shard.0)];
            let (version, before) = (delta.version, latest(images).version());
            assert!(version > before, "metadata version {version} is published after {before}");
            images.push_back(delta.image.clone());
            cx.send(shard, Message::Publish(delta.clone(), defaults.clone()));
        }
    }

    /// Shards that lack this version and can take another delta, with the latest image of them all.
    /// A slow shard is left out, and later gets one delta for all that it has missed.
    pub(crate) fn behind(&self, version: u64) -> Option<(Arc<Image>, Vec<ShardId>)> {
        let ready = (0..).map(ShardId).zip(&self.shards).filter(|(_, all)| all.len() <= UNAPPLIED);
        let ready = ready.map(|(shard, images)| (shard, latest(images)));
        let behind = ready.filter(|(_, image)| image.version() < version);
        let (_, old) = behind.clone().min_by_key(|(_, image)| image.version())?;
        let same = behind.filter(|(_, image)| image.version() == old.version());
        Some((old.clone(), same.map(|(shard, _)| shard).collect()))
    }

    /// A shard has applied a change. Returns the version that every shard has applied.
    pub(crate) fn on_applied(&mut self, from: ShardId, version: u64) -> u64 {
        let images = &mut self.shards[usize::from(from.0)];
        while images.get(1).is_some_and(|next| next.version() <= version) {
            images.pop_front();
        }
        self.applied().version()
    }

    /// The oldest image that a shard still uses.
    pub(crate) fn applied(&self) -> &Arc<Image> {
        let applied = self.shards.iter().map(|images| &images[0]);
        applied.min_by_key(|image| image.version()).expect("there is a shard")
    }
}

fn latest(images: &VecDeque<Arc<Image>>) -> &Arc<Image> {
    images.back().expect("a shard has an image")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::Record;

    fn image(version: u64) -> Arc<Image> {
        let (mut image, record) =
            (Image::default(), Record::FeatureLevel { name: "f".into(), level: 1 });
        (0..version).for_each(|_| image.replay(&record).expect("a feature"));
        image.into()
    }

    fn publisher(shards: Vec<VecDeque<Arc<Image>>>) -> Publisher {
        Publisher { shards, placement: ShardSetup::small([]).placement().into() }
    }

    #[test]
    fn a_version_is_applied_when_the_slowest_shard_has_it() {
        let mut publisher = publisher(vec![[0, 4, 9].map(image).into(); 3]);
        // The shard, the version that it reports, and the version that all have then.
        let reports = [(0, 4, 0), (0, 9, 0), (1, 4, 0), (2, 4, 4), (2, 9, 4), (1, 9, 9)];
        for (shard, version, all) in reports {
            assert_eq!(publisher.on_applied(ShardId(shard), version), all, "{shard}: {version}");
        }
    }

    #[test]
    fn a_slow_shard_is_left_out_until_it_has_applied_a_delta() {
        let shards: [&[u64]; 4] = [&[4], &[0, 1, 2], &[3, 4], &[5]];
        let shards = shards.map(|all| all.iter().copied().map(image).collect()).into();
        let mut publisher = publisher(shards);
        let behind = |publisher: &Publisher, version| {
            publisher.behind(version).map(|(old, shards)| (old.version(), shards))
        };
        assert_eq!(behind(&publisher, 4), None);
        assert_eq!(behind(&publisher, 5), Some((4, vec![ShardId(0), ShardId(2)])));
        publisher.on_applied(ShardId(1), 1);
        assert_eq!(behind(&publisher, 4), Some((2, vec![ShardId(1)])));
    }
}
