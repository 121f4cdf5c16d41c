//! Looks up offsets at the leaders of partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
};
use futures_util::future::join_all;
use tokio::time::Instant;

use super::client::Client;
use super::connector::Broker;
use super::error::Error;
use super::pool::Usage;
use super::routing::Target;
use super::wait::{BROKER_TIMEOUT_MS, Backoff, Wait};
use crate::escape::Escaped;
use crate::failure::Failure;

type Key<'a> = (&'a str, i32);
/// A result, and whether it is final.
type Found = (Result<i64, Error>, bool);

impl Client {
    /// For each partition the first offset whose timestamp is not before `timestamp`, or -1 if no
    /// record is so late. [`EARLIEST`](super::EARLIEST) stands for the log start offset and
    /// [`LATEST`](super::LATEST) for the high watermark. Leaders are asked at the same time.
    pub async fn list_offsets(
        &self,
        partitions: &[(&str, i32)],
        timestamp: i64,
    ) -> Result<Vec<Result<i64, Error>>, Error> {
        let deadline = self.deadline();
        let mut backoff = Backoff::until(deadline);
        let mut left = BTreeSet::from_iter(partitions.iter().copied());
        let mut results = BTreeMap::new();
        loop {
            for (key, (result, is_final)) in self.offsets_once(&left, timestamp, deadline).await {
                match result {
                    Err(error @ Error::Client(_)) if is_final => return Err(error),
                    _ if is_final => drop(left.remove(&key)),
                    _ => self.forget(key.0),
                }
                results.insert(key, result);
            }
            if left.is_empty() || !backoff.pause().await {
                return Ok(partitions.iter().map(|key| results[key].clone()).collect());
            }
        }
    }

    /// Has a result for each of `wanted`.
    async fn offsets_once<'a>(
        &self,
        wanted: &BTreeSet<Key<'a>>,
        timestamp: i64,
        deadline: Instant,
    ) -> Vec<(Key<'a>, Found)> {
        let mut found = Vec::new();
        let mut leaders: BTreeMap<i32, (Arc<Broker>, Vec<Key<'a>>)> = BTreeMap::new();
        for &key in wanted {
            match Box::pin(self.route(Target::Leader(key.0, key.1), deadline)).await {
                Ok(leader) => {
                    let leader = leader.expect("a leader has an address");
                    leaders.entry(leader.id).or_insert((leader, Vec::new())).1.push(key);
                }
                Err(error) => found.push((key, failed(error))),
            }
        }
        let mut asked = Vec::new();
        for (leader, keys) in leaders.into_values() {
            asked.push(self.offsets_at(leader, keys, timestamp, deadline));
        }
        found.extend(join_all(asked).await.into_iter().flatten());
        found
    }

    async fn offsets_at<'a>(
        &self,
        leader: Arc<Broker>,
        keys: Vec<Key<'a>>,
        timestamp: i64,
        deadline: Instant,
    ) -> Vec<(Key<'a>, Found)> {
        let request = request(&keys, timestamp);
        match self.send(Some(leader), &request, Usage::Request, Wait::attempt(deadline)).await {
            Ok(response) => answers(keys, &response),
            Err(error) => keys.into_iter().map(|key| (key, failed(error.clone()))).collect(),
        }
    }
}

fn failed(error: Error) -> Found {
    let is_final = !error.is_retriable();
    (Err(error), is_final)
}

/// `keys` are sorted.
fn request(keys: &[Key<'_>], timestamp: i64) -> ListOffsetsRequest {
    let partition = |key: &Key<'_>| ListOffsetsPartition {
        partition_index: key.1,
        timestamp,
        ..Default::default()
    };
    let topics = keys.chunk_by(|one, next| one.0 == next.0).map(|some| ListOffsetsTopic {
        name: some[0].0.into(),
        partitions: some.iter().map(partition).collect(),
    });
    let (topics, timeout_ms) = (topics.collect(), BROKER_TIMEOUT_MS);
    ListOffsetsRequest { replica_id: -1, topics, timeout_ms, ..Default::default() }
}

fn answers<'a>(keys: Vec<Key<'a>>, response: &ListOffsetsResponse) -> Vec<(Key<'a>, Found)> {
    let mut listed = BTreeMap::new();
    for topic in &response.topics {
        let name: &str = &topic.name;
        listed.extend(topic.partitions.iter().map(|one| ((name, one.partition_index), one)));
    }
    let answer = |key: Key<'a>| {
        let what = || format!("offsets of partition {} of `{}`", key.1, Escaped(key.0));
        let found = match listed.get(&key).map(|one| (one.error_code, one.offset)) {
            Some((ErrorCode::None, offset)) => (Ok(offset), true),
            Some((code, _)) => (Err(Error::refused(code, &what())), !code.retriable()),
            None => failed(Failure::NoAnswer { what: what() }.into()),
        };
        (key, found)
    };
    keys.into_iter().map(answer).collect()
}
