//! Recognizes a request to or from a coordinator that a network partition may have delayed beyond
//! its retry.
//!
//! When the partition heals, the kernel delivers requests on connections that clients have given
//! up. If this broker is the coordinator again by then, an OffsetCommit would move an offset back,
//! and an EndTxn from before KIP-890 would end a later transaction. So the first such request of
//! a connection in a new leader epoch gets NOT_COORDINATOR, and so do those that were pipelined
//! behind it. A client that still waits retries them.

use crate::group::name::partition_of;
use crate::id::{Instant, LeaderEpoch, PartitionIndex, TopicPartition};
use crate::metadata::Image;
use crate::metadata::name::{CONSUMER_OFFSETS, TRANSACTION_STATE};
use crate::transaction::request::EndRequest;

/// Requests that arrive this soon after a refused one were delayed with it. Clients wait about
/// 100 ms before a retry.
const BURST_MS: u64 = 50;

/// The silence after which a client or a coordinator may have timed out.
const SILENCE_MS: u64 = 1_000;

/// From this transaction version on an end has a later epoch than the records (KIP-890).
pub const RAISES_FROM: i8 = 2;

/// Whether a peer has given its connection up, and may have retried its requests on another one.
/// `silent_ms` have passed since its last response.
pub fn is_abandoned(silent_ms: u64, has_hung_up: impl FnOnce() -> bool) -> bool {
    silent_ms >= SILENCE_MS && has_hung_up()
}

/// The time before a request in which its connection has carried no response.
#[derive(Clone, Copy, Debug)]
pub struct Silence {
    /// Its length.
    pub ms: u64,
    /// Whether the connection has ever been found [abandoned](is_abandoned).
    pub is_abandoned: bool,
}

/// The sender of transaction markers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coordinator {
    /// It does not reset a connection that has timed out. So after a network partition the kernel
    /// delivers its request, ahead of the hang-up.
    Java,
    /// One of Corelog's coordinators, or an admin client.
    Other,
}

/// What becomes of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It is handled as usual.
    Serve,
    /// It gets a retriable error, so it takes effect only if its sender still waits.
    Refuse,
    /// Its connection is closed.
    Close,
}

/// The history of one connection.
#[derive(Clone, Debug, Default)]
pub struct LateRequests {
    /// The coordinator's partition and its leader epoch at the latest commit or end.
    latest: Option<(TopicPartition, LeaderEpoch)>,
    refuses_until: Instant,
    /// Each doubles the permitted silence, so that retries over a slow link get through.
    refused_markers_in_a_row: u32,
}

impl LateRequests {
    /// Judges a commit of offsets outside a transaction.
    pub fn on_commit(&mut self, image: &Image, group: &str, now: Instant) -> Verdict {
        self.follow(image, (CONSUMER_OFFSETS, group), now)
    }

    /// Judges the end of a transaction. One that raises the epoch cannot end a later transaction.
    pub fn on_end(
        &mut self,
        image: &Image,
        end: &EndRequest,
        silence: Silence,
        now: Instant,
    ) -> Verdict {
        match (end.raises_epoch, silence.is_abandoned) {
            (true, _) => Verdict::Serve,
            (false, true) => Verdict::Close,
            (false, false) => self.follow(image, (TRANSACTION_STATE, &end.id.0), now),
        }
    }

    /// Judges markers by their transaction versions, which are 0 before Kafka 4.2. A refusal ends
    /// the silence, so a coordinator that still waits succeeds with its retry.
    pub fn on_markers(
        &mut self,
        sender: Coordinator,
        mut versions: impl Iterator<Item = i8>,
        silence: Silence,
    ) -> Verdict {
        if silence.is_abandoned {
            return Verdict::Close;
        } else if sender == Coordinator::Other || versions.all(|version| version >= RAISES_FROM) {
            return Verdict::Serve;
        }
        let refusals = self.refused_markers_in_a_row;
        let is_late = silence.ms >= SILENCE_MS.saturating_mul(2_u64.saturating_pow(refusals));
        self.refused_markers_in_a_row = if is_late { refusals.saturating_add(1) } else { 0 };
        if is_late { Verdict::Refuse } else { Verdict::Serve }
    }

    /// Records a request for a group or a transactional id, whose coordinator is in this topic.
    fn follow(&mut self, image: &Image, (topic, key): (&str, &str), now: Instant) -> Verdict {
        let Some(topic) = image.topic(topic) else { return Verdict::Serve };
        let index = PartitionIndex(partition_of(key, topic.partitions));
        self.record(TopicPartition { topic: topic.id, index }, topic.epochs(index).leader, now)
    }

    fn record(&mut self, partition: TopicPartition, epoch: LeaderEpoch, now: Instant) -> Verdict {
        let previous = self.latest.replace((partition, epoch));
        if previous.is_some_and(|previous| previous.0 == partition && previous.1 != epoch) {
            self.refuses_until = now.plus_ms(BURST_MS);
        }
        if now < self.refuses_until { Verdict::Refuse } else { Verdict::Serve }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markers_after_a_silence_are_refused_until_a_retry_is_quick_enough() {
        // The silence before each request of a connection, and whether the request is refused.
        let rows: [&[(u64, bool)]; 4] = [
            &[(0, false), (999, false), (1_000, true), (1, false), (1_000, true)],
            // A slow link.
            &[(2_500, true), (2_500, true), (2_500, false), (2_500, true)],
            // The retry is delayed too.
            &[(1_000, true), (30_000, true)],
            // A closed connection.
            &[(u64::MAX, true); 70],
        ];
        for row in rows {
            let mut connection = LateRequests::default();
            for &(ms, is_refused) in row {
                let silence = Silence { ms, is_abandoned: false };
                let verdict = connection.on_markers(Coordinator::Java, [1].into_iter(), silence);
                assert_eq!(verdict == Verdict::Refuse, is_refused, "{row:?}");
            }
        }
    }

    #[test]
    fn the_whole_burst_after_a_new_epoch_is_refused() {
        let mut connection = LateRequests::default();
        // The millisecond, the leader epoch, and whether the request is refused.
        let rows = [
            (0, 3, false),
            (1, 3, false),
            (9_000, 5, true),
            (9_000, 5, true),
            (9_049, 5, true),
            (9_050, 5, false),
            (9_051, 6, true),
        ];
        for (ms, epoch, is_refused) in rows {
            let now = Instant(0).plus_ms(ms);
            let verdict = connection.record(TopicPartition::METADATA, LeaderEpoch(epoch), now);
            assert_eq!(verdict == Verdict::Refuse, is_refused, "{ms}");
        }
    }
}
