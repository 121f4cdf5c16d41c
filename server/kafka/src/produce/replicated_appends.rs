//! Appends with `acks=all` in a cluster, which wait for the ISR until the request's timeout.
//!
//! The engine replies when all appends of a request are decided. So the appends are grouped by
//! their ISR, and a follower that is late delays only the partitions that wait for it.

use corelog_core::id::Instant;
use corelog_core::io::request::{Append, AppendError, Appended, Reply, Request};
use corelog_core::metadata::Image;
use corelog_core::metadata::record::BrokerId;
use corelog_drive::{PendingReply, ShardHandle};

use crate::broker::Broker;

/// Engine requests for one Produce. Further ISRs share the last.
const GROUPS: usize = 8;

/// The result of each append; `None` if it has timed out.
pub(crate) type Results = Vec<Option<Result<Appended, AppendError>>>;

/// The appends of one Produce, submitted to the engine.
pub(crate) struct ReplicatedAppends {
    /// The group of each append.
    places: Vec<u8>,
    /// The followers of each group, and its reply.
    groups: Vec<(Followers, PendingReply)>,
    deadline: Instant,
}

/// A set of brokers, one bit for each id modulo 64.
type Followers = u64;

impl ReplicatedAppends {
    pub(crate) fn submit(broker: &Broker, appends: Vec<Append>, timeout_ms: i32) -> Self {
        let (image, own) = (broker.image(), BrokerId(broker.id()));
        let (places, groups) = group(appends, |append| followers(&image, own, append));
        let submit = |(followers, parts)| (followers, broker.shard.submit(Request::Produce(parts)));
        let deadline = broker.shard.instant().plus_ms(timeout_ms.max(0) as u64);
        ReplicatedAppends { places, groups: groups.into_iter().map(submit).collect(), deadline }
    }

    /// Waits for the results. As in Kafka, the timeout does not limit the leader's own write.
    pub(crate) async fn results(self, shard: &ShardHandle) -> Results {
        let mut groups = Vec::with_capacity(self.groups.len());
        for (followers, pending) in self.groups {
            let reply = match followers {
                0 => Some(pending.await),
                _ => shard.until(self.deadline, pending).await,
            };
            groups.push(match reply {
                Some(Reply::Produce(results)) => results.into_iter(),
                _ => Vec::new().into_iter(),
            });
        }
        self.places.into_iter().map(|group| groups[usize::from(group)].next()).collect()
    }
}

/// The followers that an append waits for. All, if this broker may only just become the leader.
fn followers(image: &Image, own: BrokerId, append: &Append) -> Followers {
    let Some(state) = image.partition(append.partition).filter(|state| state.leader == own) else {
        return Followers::MAX;
    };
    // A replica that is about to join the ISR is waited for, too.
    let brokers = if state.isr.len() > 1 { state.isr } else { state.replicas };
    brokers.iter().filter(|id| **id != own).fold(0, |set, id| set | 1 << (id.0 & 63))
}

/// Groups items by their followers, in order. Also returns the group of each item.
fn group<T>(items: Vec<T>, of: impl Fn(&T) -> Followers) -> (Vec<u8>, Vec<(Followers, Vec<T>)>) {
    let mut places = Vec::with_capacity(items.len());
    let mut groups: Vec<(Followers, Vec<T>)> = Vec::new();
    let mut shared = 0;
    for item in items {
        let followers = of(&item);
        let place = groups.iter().position(|(known, _)| *known == followers);
        let place = place.unwrap_or(groups.len().min(GROUPS - 1));
        if place == groups.len() {
            groups.push((followers, Vec::new()));
        }
        if place == GROUPS - 1 {
            shared |= followers;
        }
        groups[place].1.push(item);
        places.push(place as u8);
    }
    if let Some((followers, _)) = groups.get_mut(GROUPS - 1) {
        *followers = shared;
    }
    (places, groups)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appends_that_wait_for_the_same_followers_share_a_request() {
        let rows: [(&[Followers], &[u8], &[Followers]); 4] = [
            (&[], &[], &[]),
            (&[6, 6, 6], &[0, 0, 0], &[6]),
            (&[6, 0, 2, 6, 0], &[0, 1, 2, 0, 1], &[6, 0, 2]),
            (
                &[1, 2, 3, 4, 5, 6, 7, 0, 16, 1, 32, 0],
                &[0, 1, 2, 3, 4, 5, 6, 7, 7, 0, 7, 7],
                &[1, 2, 3, 4, 5, 6, 7, 48],
            ),
        ];
        for (followers, places, waits) in rows {
            let (found, groups) = group((0..followers.len()).collect(), |at| followers[*at]);
            assert_eq!(found, places);
            assert_eq!(groups.iter().map(|(set, _)| *set).collect::<Vec<_>>(), waits);
            let mut groups: Vec<_> = groups.into_iter().map(|(_, all)| all.into_iter()).collect();
            let joined = found.iter().filter_map(|group| groups[usize::from(*group)].next());
            assert!(joined.eq(0..followers.len()), "{followers:?}");
        }
    }
}
