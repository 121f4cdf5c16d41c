//! Leaders' ISR changes. They are sent together, and retried until the controller decides them.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::channel::link::{Link, mismatch};
use crate::id::{ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::message::Message;
use crate::io::peer::{Channel, IsrChange, PeerError, PeerFailure, PeerRequest, PeerResponse};
use crate::metadata::image::Address;
use crate::observer::Observer;
use crate::queue::Queue;
use crate::settings::cluster::ClusterSettings;

/// Partitions of one request.
const PARTITIONS: usize = 1_000;

/// The changes that are not decided, each with the shard of its leader.
#[derive(Debug)]
pub(super) struct IsrChanges {
    pub(super) link: Link,
    unsent: Queue<TopicPartition, (ShardId, IsrChange)>,
    sent: Vec<(ShardId, IsrChange)>,
}

impl IsrChanges {
    pub(super) fn new(settings: &Arc<ClusterSettings>) -> IsrChanges {
        let link = Link::new("AlterPartition", Channel::Controller, settings);
        IsrChanges { link, unsent: Queue::default(), sent: Vec::new() }
    }

    pub(super) fn propose(&mut self, from: ShardId, changes: Vec<IsrChange>) {
        changes.into_iter().for_each(|change| self.unsent.push(change.partition, (from, change)));
    }

    pub(super) fn send(&mut self, controller: &Address, cx: &mut Context<'_>) {
        if self.unsent.is_empty() || !self.link.is_ready() {
            return;
        }
        let next = std::iter::from_fn(|| self.unsent.pop()).take(PARTITIONS);
        self.sent = next.map(|(_, one)| one).collect();
        let changes = self.sent.iter().map(|(_, change)| change.clone()).collect();
        self.link.send(controller, PeerRequest::AlterPartition(cx.broker_epoch, changes), cx);
    }

    pub(super) fn on_response(
        &mut self,
        response: Result<PeerResponse, PeerFailure>,
        observer: &mut Observer,
        cx: &mut Context<'_>,
    ) {
        let (mut results, mut failure) = match response {
            Ok(PeerResponse::AlterPartition(results)) => (BTreeMap::from_iter(results), None),
            Ok(_) => (BTreeMap::new(), Some(mismatch())),
            Err(failure) => (BTreeMap::new(), Some(failure)),
        };
        let mut decided = BTreeMap::<_, Vec<_>>::new();
        for (shard, change) in std::mem::take(&mut self.sent) {
            match results.remove(&change.partition) {
                // The controller is behind this leader, so it is deposed (KAFKA-14154).
                Some(Err(error @ PeerError::NotController)) => {
                    failure = Some(PeerFailure::Refused(error));
                    self.retry(shard, change);
                }
                Some(result) => decided.entry(shard).or_default().push((change, result)),
                None => {
                    failure.get_or_insert_with(mismatch);
                    self.retry(shard, change);
                }
            }
        }
        decided.into_iter().for_each(|(shard, all)| cx.send(shard, Message::IsrAltered(all)));
        match failure {
            Some(failure) => self.link.fail(failure, observer, cx),
            None => self.link.finish(),
        }
    }

    /// Queues a change again, unless a later one has replaced it.
    fn retry(&mut self, shard: ShardId, change: IsrChange) {
        if self.unsent.get_mut(&change.partition).is_none() {
            self.unsent.push(change.partition, (shard, change));
        }
    }
}
