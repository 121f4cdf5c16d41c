//! Fetches from the other replicas of a damaged log, whether they lead or follow.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::id::{EffectId, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::notice::repair::Obstacle;
use crate::io::peer::{
    Channel, PeerError, PeerFailure, PeerRequest, PeerResponse, ReplicaFetch, ReplicaFetchPart,
};
use crate::metadata::image::Address;
use crate::metadata::record::BrokerId;
use crate::partition::lost_replicas;
use crate::rewrite::{Input, PIECE_BYTES};
use crate::settings::cluster::ClusterSettings;

/// Milliseconds that a replica may wait for its high watermark to pass the offset.
const WAIT_MS: u32 = 100;
/// The longest wait for a response. All repairs of the shard wait meanwhile.
const TIMEOUT_MS: u64 = 10_000;

/// Another replica.
#[derive(Clone, Debug)]
pub(super) struct Peer {
    pub(super) id: BrokerId,
    /// Whether the own log may continue a copy of this replica. A log that is catching up gets
    /// compacted batches, which only fit those of its leader.
    pub(super) may_be_copied: bool,
    is_in_sync: bool,
    /// Whether it must have all records below the own high watermark.
    has_committed: bool,
    /// Whether the controller has recorded the replica as offline.
    is_offline: bool,
    address: Address,
    timeout_ms: u64,
}

impl Peer {
    /// The replicas on other unfenced brokers, the in-sync ones first.
    pub(super) fn all(
        partition: TopicPartition,
        cluster: Option<&ClusterSettings>,
        cx: &Context<'_>,
    ) -> Vec<Peer> {
        let (image, own) = (cx.placement.image(), cx.placement.broker());
        let Some((state, cluster)) = image.partition(partition).zip(cluster) else {
            return Vec::new();
        };
        let offline = lost_replicas(&cx.placement, partition);
        let peers = state.replicas.iter().filter(|id| **id != own).filter_map(|&id| {
            let is_in_sync = state.isr.contains(&id);
            let broker = image.broker(id).filter(|broker| is_in_sync || !broker.is_fenced)?;
            let has_committed = is_in_sync && state.isr.contains(&own);
            Some(Peer {
                id,
                may_be_copied: id == state.leader || has_committed,
                is_in_sync,
                has_committed,
                is_offline: offline.contains(&id),
                address: broker.address(&cluster.inter_broker_listener)?.clone(),
                timeout_ms: cluster.replication.socket_timeout_ms.min(TIMEOUT_MS),
            })
        });
        let mut peers = Vec::from_iter(peers);
        peers.sort_by_key(|peer| !peer.is_in_sync);
        peers
    }
}

/// The replicas of one attempt. The first is asked for as long as it has batches.
#[derive(Debug, Default)]
pub(super) struct Peers {
    all: VecDeque<Peer>,
    /// In a skip, which waits for every running replica: the own high watermark.
    skip_committed: Option<Offset>,
    /// Whether all have failed at the previous offset.
    is_probing: bool,
    /// How many have failed at the current offset.
    failed: usize,
    /// Whether one of those has not said if it has the offset.
    is_one_silent: bool,
    is_compacted: bool,
    unavailable: Option<Obstacle>,
    /// Those that have given batches.
    pub(super) used: Vec<BrokerId>,
    /// The offset of the last fetch.
    offset: Offset,
    /// The high watermark of the last response.
    pub(super) high_watermark: Offset,
    /// The purged offset of the last response.
    pub(super) purged: Offset,
    /// Whether a replica has dropped tombstones ahead of the fetches, after the first of them.
    pub(super) is_overtaken: bool,
}

impl Peers {
    pub(super) fn new(all: Vec<Peer>, skip_committed: Option<Offset>) -> Peers {
        Peers { all: all.into(), skip_committed, ..Peers::default() }
    }

    /// Asks the next replica. Fails once all have been asked for this offset.
    pub(super) fn fetch(
        &mut self,
        partition: TopicPartition,
        offset: Offset,
        cx: &mut Context<'_>,
    ) -> Result<EffectId, Obstacle> {
        if self.failed == self.all.len() {
            (self.failed, self.is_probing) = (0, true);
            return Err(match (std::mem::take(&mut self.is_compacted), self.unavailable.take()) {
                (_, Some(unavailable)) => unavailable,
                (true, None) => Obstacle::Compacted(offset),
                (false, None) => Obstacle::NoCopy(offset),
            });
        }
        self.offset = offset;
        let state = cx.placement.image().partition(partition).ok_or(Obstacle::Changed)?;
        let (epoch, max_bytes) =
            (state.epochs.leader, if self.is_probing { 1 } else { PIECE_BYTES });
        let (last_epoch, log_start) = (None, Offset(-1));
        let part = ReplicaFetchPart { partition, epoch, offset, last_epoch, log_start, max_bytes };
        let request = PeerRequest::FetchForRepair(ReplicaFetch {
            broker_epoch: cx.broker_epoch,
            max_wait_ms: WAIT_MS,
            min_bytes: 1,
            max_bytes,
            session_id: 0,
            session_epoch: -1,
            parts: vec![part],
            forgotten: Vec::new(),
        });
        let Peer { id, address, timeout_ms, .. } = self.all[0].clone();
        Ok(cx.send_to_peer(Channel::Repair(id), address, timeout_ms, request))
    }

    /// The rewrite's input for a response.
    pub(super) fn input(&mut self, result: Result<PeerResponse, PeerFailure>) -> Input {
        let (peer, nothing) = (&self.all[0], Input::Peer(Bytes::new(), Offset::ZERO));
        // A Java follower serves a committed record only once it has learnt the high watermark.
        let is_due = peer.has_committed && Some(self.offset) < self.skip_committed;
        let failure = match result {
            Ok(PeerResponse::Fetch(_, mut parts)) => match parts.pop() {
                Some((_, Ok(one)))
                    if is_due && one.records.is_empty() && one.high_watermark <= self.offset =>
                {
                    PeerFailure::Refused(PeerError::OffsetNotAvailable)
                }
                Some((_, Ok(fetched))) => {
                    self.is_overtaken |=
                        !self.used.is_empty() && fetched.purged > self.purged.max(self.offset);
                    self.purged = fetched.purged;
                    self.high_watermark = fetched.high_watermark;
                    return Input::Peer(fetched.records, fetched.purged);
                }
                Some((_, Err(error))) => match error {
                    PeerError::Other("CORRUPT_MESSAGE") | PeerError::OffsetOutOfRange => {
                        return Input::Missing;
                    }
                    PeerError::OffsetNotAvailable if !is_due => return nothing,
                    // An online replica has yet to locate its damage, which may be elsewhere.
                    PeerError::KafkaStorageError if peer.is_offline => return nothing,
                    error => PeerFailure::Refused(error),
                },
                // The replica has throttled the request.
                None => PeerFailure::TimedOut,
            },
            Ok(other) => unreachable!("a fetch is answered {other:?}"),
            Err(failure) => failure,
        };
        if peer.is_in_sync || self.skip_committed.is_some() {
            self.unavailable = Some(Obstacle::Unavailable(peer.id, failure));
        }
        self.is_one_silent = true;
        nothing
    }

    /// Whether every other replica has said what it has at the current offset, also those that are
    /// fenced or not in sync.
    pub(super) fn have_all_answered(&self, partition: TopicPartition, cx: &Context<'_>) -> bool {
        let replicas = cx.placement.image().partition(partition).map_or(0, |it| it.replicas.len());
        !self.is_one_silent && self.all.len() + 1 >= replicas
    }

    /// The last response was of use.
    pub(super) fn accept(&mut self) {
        (self.failed, self.is_compacted, self.unavailable) = (0, false, None);
        (self.is_probing, self.is_one_silent) = (false, false);
        if !self.used.contains(&self.all[0].id) {
            self.used.push(self.all[0].id);
        }
    }

    /// The last response was of no use.
    pub(super) fn reject(&mut self, is_compacted: bool) {
        self.is_compacted |= is_compacted;
        self.failed += 1;
        self.all.rotate_left(1);
    }
}
